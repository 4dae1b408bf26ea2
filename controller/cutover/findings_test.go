package cutover

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/cutover/boundary"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

func TestFindingOfTwoChecksIsListedOnce(t *testing.T) {
	t.Parallel()
	var f findings
	f.addUncovered([]status.Condition{status.GroupNotSelected.Of(status.ScopeGroup, "audit", "")}, Promote)
	for _, group := range []string{"audit", "billing"} {
		f.addSubject(rule{code: status.GroupNotSelected, effect: fails, acceptable: true}, status.ScopeGroup, group, "a client")
	}
	all := f.list(&Plan{}, refuses, fails)
	require.Len(t, all, 1)
	require.Equal(t, []string{"audit", "billing"}, all[0].Subjects)
	require.Equal(t, 2, all[0].Count)
}

func TestFillersBetweenRecordsDelayOnlyTheirTopic(t *testing.T) {
	t.Parallel()
	checkpoint := offsets.NotStarted(orders())
	checkpoint.Padding = offsets.Padding{ProducerID: 7, CopyTo: 2}
	for _, filler := range []error{errors.New("a filler"), nil} {
		o := &observation{
			topics: map[string]Topic{"orders": {Target: "orders"}, "other": {Target: "other"}}, parts: []route.Partition{orders()},
			checkpoints: map[route.Partition]offsets.Checkpoint{orders(): checkpoint}, status: &status.Status{},
			source: &boundary.Logs{Err: errNotRead}, target: &boundary.Logs{}, fillers: map[route.Partition]error{orders(): filler},
		}
		plan := &Plan{Options: Options{Kind: Failover, Accept: []status.Code{status.PartitionPadding}}}
		f := checkFailover(o, plan)
		require.Equal(t, filler != nil, f.delayed(plan)["orders"])
		require.False(t, f.blocks(plan) || f.delayed(plan)["other"])
	}
}
