package check

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

func TestEffectOfALimitOnThePromoteOfOneTopic(t *testing.T) {
	t.Parallel()
	observed := drained().Without(map[string]bool{"bills": true})
	observed.Promotions = &topicstate.Table{}
	user := status.ScramUserMissing.Of(status.ScopeResource, "shop", "")
	missing := status.TopicMissing.Of(status.ScopeTopic, "typo", "")
	otherWorker := status.WorkerUnresponsive.OfRoute("")
	otherWorker.Workers = []string{"other"}

	for want, limits := range map[finding.Effect][]status.Condition{
		finding.Refuses: {user, user.For("bills", "orders"), status.OffsetsDiffer.OfPartition(orders(), "")},
		finding.Waits:   {status.InventoryUnknown.OfRoute(""), status.ConfigConflict.OfPartition(orders(), "")},
		finding.Warns:   {missing, status.SyncFailed.OfRoute(""), status.StateOnSource.OfRoute("")},
		"":              {user.For("bills"), otherWorker, status.ConfigConflict.OfPartition(route.Partition{Topic: "bills"}, "")},
	} {
		for _, limit := range limits {
			var effect finding.Effect
			for _, item := range Limits(observed, []status.Condition{limit}, false) {
				effect = promote().EffectOf(&item)
				require.Equal(t, finding.Warns, promote(limit.Code).EffectOf(&item))
				require.Equal(t, finding.Warns, failover().EffectOf(&item))
			}
			require.Equal(t, want, effect, limit)
		}
	}
	require.True(t, Limits(observed, []status.Condition{missing}, true).Blocks(promote()))
}
