package mirror

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// A transform that changes every batch must not cause a second decode. If it stops changing batches, the lane must
// notice.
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
