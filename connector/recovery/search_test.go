package recovery

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
)

// If a partition has no checkpoint, every start attempt searches the target for previously copied records. A reset with
// `--to target` runs a different search, and the start attempt must not replace that running search.
func TestSlowResetToTargetSurvivesTheNextStartAttempt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var finished atomic.Bool
		r := New(Config{}, Deps{Wake: func() { finished.Store(true) }})
		r.searchSlots = make(chan struct{}) // with a concurrency limit of 0, no search can run
		a, p := &attempt{Resolver: r}, &Partition{Source: route.Partition{Topic: "orders"}}

		a.startResumeSearch(t.Context(), p, -1)
		a.startSearch(t.Context(), p, searchEvidence, nil)
		synctest.Wait()
		require.False(t, finished.Load(), "a search has ended")
	})
}
