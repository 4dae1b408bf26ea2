package finding

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMessageHasEachCauseOnce(t *testing.T) {
	t.Parallel()
	examples := []example{{"a-0", "x"}, {"b-0", "y"}, {"a-1", "x"}, {"c", ""}, {"d", ""}, {"", "z"}, {"", "z"}}
	require.Equal(t, "a-0 and a-1 (x), b-0 (y), c, d, z", joinExamples(examples))
}
