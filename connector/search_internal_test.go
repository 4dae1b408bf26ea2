package connector

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
)

// A partition without a checkpoint looks for evidence at every start attempt, before it continues a reset to the target.
func TestSlowResetToTargetSurvivesTheNextStartAttempt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := &Connector{kick: make(chan struct{}, 1), searchSlots: make(chan struct{})} // no search gets a slot
		p := &partition{source: route.Partition{Topic: "orders"}}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()

		c.startResumeSearch(ctx, &pair{}, p, noCheckpoint(p.source))
		c.startSearch(ctx, &pair{}, p, searchEvidence, nil)
		synctest.Wait()
		require.Empty(t, c.kick, "a search has ended")
	})
}
