package cutover

import (
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/cutover/plan"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/storetest"
)

func TestRestoreDoesNotResumeAPlan(t *testing.T) {
	t.Parallel()
	saved := offsets.Documents{}
	finished := plan.NewDone(planData{Kind: Retire}, []string{"orders"})
	finished.ID = "1"
	running := plan.New(planData{Kind: Failback}, []string{"orders"})
	running.ID = "2"
	running.State = planstate.Running
	plans := plan.NewStore[planData](saved, hclog.NewNullLogger(), func() bool { return true })
	require.NoError(t, plans.Put(t.Context(), finished))
	require.NoError(t, plans.Put(t.Context(), running))
	storePromotion(t, saved, &topicstate.Promotion{Plan: "1"})
	store, err := storetest.OpenDir(t.TempDir())
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, store.Close()) })
	deps := Deps{Store: store, Log: hclog.NewNullLogger(), Selection: &fakeRoute{}, Source: &boundary.Cluster{}, Target: &boundary.Cluster{}}
	current := newLeader(t.Context(), DefaultConfig(), deps, nil)

	require.NoError(t, current.restore(t.Context(), saved, nil))
	restored := current.own.snapshot()
	require.Empty(t, restored.plans.Running())
	require.NotNil(t, restored.plans.Get("1"))
	require.Contains(t, restored.Promoted, "orders")
}
