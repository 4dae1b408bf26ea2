package cutover

import (
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/storetest"
)

func TestRestoreDoesNotResumeAPlan(t *testing.T) {
	t.Parallel()
	saved, rows := offsets.Documents{}, map[string]row{
		keyPlan + "1":          {Plan: &storedPlan{Plan: Plan{ID: "1", Options: Options{Kind: Retire}, Steps: []Step{{}}, State: Done}}},
		keyPlan + "2":          {Plan: &storedPlan{Plan: Plan{ID: "2", Options: Options{Kind: Failback}, State: Running}}},
		keyPromoted + "orders": {Promoted: &promotion{Target: "orders", Plan: "1"}},
	}
	for key, r := range rows {
		require.NoError(t, cutovers(saved).Update(t.Context(), []string{key}, func(string, row, bool) (row, bool) { return r, true }))
	}
	store, err := storetest.OpenDir(t.TempDir())
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, store.Close()) })
	leader := &term{Manager: &Manager{deps: Deps{Store: store, Log: hclog.NewNullLogger()}}, gateways: gateways.New(store, route.Route{})}
	leader.state.Store(&state{})

	require.NoError(t, leader.restoreDocuments(t.Context(), saved, nil))
	s := leader.state.Load()
	require.Nil(t, s.running())
	require.Contains(t, s.plans, "1")
	require.Contains(t, s.promoted, "orders")
}
