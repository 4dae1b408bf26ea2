package producer

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func (l *fakeLane) tooLarge() (found *RequestTooLargeError) {
	l.with(func() {
		for _, f := range l.errs {
			if err, ok := f.Err.(*RequestTooLargeError); ok && f.Class == route.Rejected { //nolint:errorlint // it is not wrapped
				found = err
			}
		}
	})
	return found
}

func TestRequestsShrinkAfterDisconnectsCausedByTheirSize(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, func(c *Config) { c.Late = time.Hour }) // a late response would close the connection too
	r.k.maxRequest.Store(50_000)
	var lanes []*fakeLane
	for i := range int32(40) {
		l := r.unattached(i, 0)
		l.size = 20_000
		l.slot.Attach(l)
		lanes = append(lanes, l)
	}
	for _, l := range lanes {
		l.add(20)
	}
	r.finish(lanes...)
	for _, l := range lanes {
		require.Nil(t, l.tooLarge())
	}
	// Count the disconnects on the broker side. The client side sees one error per in-flight batch, not one per
	// disconnect.
	require.Positive(t, r.k.oversized.Load())
	require.LessOrEqual(t, int(r.k.oversized.Load()), probeAfter)
}

func TestBatchAboveTheRequestLimitFailsAloneUntilTheLimitIsRaised(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, nil)
	r.k.maxRequest.Store(50_000)
	large, small := r.unattached(0, 0), r.lane(1, 0)
	large.size = 90_000
	large.slot.Attach(large)
	large.add(1)
	testkit.AwaitTrue(t, func() bool { return large.tooLarge() != nil }, "the batch is rejected")
	require.Equal(t, 50_000, large.tooLarge().Limit)

	var before int
	small.with(func() { before = len(small.errs) })
	small.add(100)
	r.finish(small)
	require.Len(t, small.errs, before)

	r.k.maxRequest.Store(100_000)
	r.k.drop(0) // simulates a broker restart
	r.finish(large)
}

func TestRepeatedDisconnectsAreNotMistakenForARequestLimit(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, nil)
	cuts := 5 * probeAfter
	r.k.with(func() { r.k.cut = func(int32) bool { cuts--; return cuts >= 0 } })
	l := r.unattached(0, 0)
	l.size = 90_000
	l.slot.Attach(l)
	l.add(1)
	r.finish(l)
	require.NotEmpty(t, l.errs)
	require.False(t, slices.ContainsFunc(l.errs, func(f *route.PartitionError) bool { return f.Class != route.Ambiguous }))
}
