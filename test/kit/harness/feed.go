package harness

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// Feed produces records in the background, until End is called or the test ends.
type Feed struct {
	t       testing.TB
	stop    context.CancelFunc
	ended   chan struct{}
	written int64 // valid after ended is closed
	err     error // valid after ended is closed
}

// StartFeed runs one load after another. The function load returns the options of each step, starting with step 0. A
// step should take less than a second, because End waits for it.
func StartFeed(t testing.TB, cluster *kafkatest.Cluster, load func(step int) kafkatest.LoadOptions) *Feed {
	t.Helper()
	ctx := t.Context()
	stopping, stop := context.WithCancel(ctx)
	f := &Feed{t: t, stop: stop, ended: make(chan struct{})}
	go func() {
		defer close(f.ended)
		for step := 0; stopping.Err() == nil && f.err == nil; step++ {
			// End does not interrupt a step, so that the number of written records is exact.
			var result kafkatest.LoadResult
			result, f.err = kafkatest.Generate(ctx, cluster.Bootstrap(), load(step))
			f.written += result.Committed
		}
	}()
	t.Cleanup(func() { <-f.ended })
	return f
}

// End stops the feed after the current step, and returns the number of committed records.
func (f *Feed) End() int64 {
	f.t.Helper()
	f.stop()
	testkit.Receive(f.t, f.ended, "the end of the feed")
	require.NoError(f.t, f.err)
	return f.written
}
