package recovery

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
)

// A partition without a checkpoint looks for evidence at every start attempt, before it continues a reset to the target.
func TestSlowResetToTargetSurvivesTheNextStartAttempt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var finished atomic.Bool
		r := New(Config{}, Deps{Wake: func() { finished.Store(true) }})
		r.searchSlots = make(chan struct{}) // no search gets a slot
		a, p := &attempt{Resolver: r}, &Partition{Source: route.Partition{Topic: "orders"}}

		a.startResumeSearch(t.Context(), p, -1)
		a.startSearch(t.Context(), p, searchEvidence, nil)
		synctest.Wait()
		require.False(t, finished.Load(), "a search has ended")
	})
}
