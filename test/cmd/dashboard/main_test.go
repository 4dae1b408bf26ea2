package main

import (
	"bytes"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestMain(m *testing.M) { testkit.Main(m) }

// The checked-in file must match the generator's output.
func TestDashboardFileIsUpToDate(t *testing.T) {
	t.Parallel()
	var made bytes.Buffer
	require.NoError(t, write(&made))
	kept, err := os.ReadFile("../../../deploy/grafana/causeway.json")
	require.NoError(t, err)
	require.Equal(t, made.String(), string(kept), "run `make dashboard` to regenerate the file")
}
