package controller

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// After a reload, the discovery can take long, and it fails for as long as the source is down.
func TestListingDoesNotCoverATopicThatAReloadHasSelected(t *testing.T) {
	for name, row := range map[string]struct {
		next    Discovery
		widened bool
	}{
		"existing topic": {selecting([]string{"orders", "clicks"}), true},
		"same topics":    {selecting([]string{"orders"}, "clicks"), false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := discoveryRig(t, selecting([]string{"orders"}), "orders", "clicks")
				term := r.lead(t)
				pass(time.Second)
				require.NotZero(t, term.Selection.Listing().Topics)

				require.NoError(t, term.Discoverer.running.Lock(t.Context()))
				r.SetDiscovery(row.next)
				require.Equal(t, row.widened, term.Selection.Listing().Topics.IsZero())
				require.NoError(t, term.Selection.List(t.Context()))
				require.Equal(t, row.widened, term.Selection.Listing().Topics.IsZero(), "a listing assigns no topic")
				require.Equal(t, row.widened, term.Selection.Listing().Widened)
				require.NotZero(t, term.Selection.Listing().Partitions, "the assigned topics keep their proof")

				term.Discoverer.running.Unlock()
				pass(time.Second)
				require.NoError(t, term.Selection.List(t.Context()))
				require.Equal(t, time.Now(), term.Selection.Listing().Topics)
			})
		})
	}
}
