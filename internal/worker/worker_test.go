package worker

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/program"
)

func TestFailedDataPathIsAnInternalError(t *testing.T) {
	t.Parallel()
	failure := errors.New("disk full")
	err := new(Worker).exitError(failure)
	require.ErrorIs(t, err, program.ErrInternal)
	require.ErrorIs(t, err, failure)
}
