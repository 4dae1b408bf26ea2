package mirror

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// If a transform changes every batch, the batches must not be decoded twice. If the transform stops changing batches,
// the lane must detect that.
func TestScanIsSkippedWhenTheHandlerChangesEveryBatch(t *testing.T) {
	t.Parallel()
	var h rewriteStats
	reads := func(changed bool) (n int) {
		for range 10 * rescanEvery {
			if !h.skipScan() {
				h.record(changed)
				n++
			}
		}
		return n
	}
	require.Equal(t, skipScanAfter+9, reads(true))
	require.Greater(t, reads(false), 9*rescanEvery-rescanEvery, "unchanged batches are still rewritten")
}
