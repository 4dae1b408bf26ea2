package worker

import (
	"path/filepath"
	"runtime"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"
)

func TestStateDirectoryFreeSpaceMetric(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("free space is measured only on Linux")
	}
	require.Positive(t, testutil.ToFloat64(newDisk("@a@b@1", t.TempDir())))
	reg := prometheus.NewPedanticRegistry()
	reg.MustRegister(newDisk("@a@b@1", filepath.Join(t.TempDir(), "none")))
	found, err := reg.Gather()
	require.NoError(t, err)
	require.Empty(t, found, "no metric is reported for a missing directory")
}
