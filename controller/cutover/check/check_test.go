package check

import (
	"context"
	"errors"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

func orders() route.Partition { return route.Partition{Topic: "orders"} }

// promote and failover return the policies that accept the risks of some reasons.
func promote(accepted ...status.Code) finding.Policy {
	return finding.Policy{Procedure: status.InPromote, Accepted: status.RisksOf(accepted...)}
}

func failover(accepted ...status.Code) finding.Policy {
	return finding.Policy{Procedure: status.InFailover, Accepted: status.RisksOf(accepted...)}
}

// drained returns the observation of two empty topics that are mirrored.
func drained() *observe.Observation {
	observed := &observe.Observation{
		Topics: map[string]observe.Topic{}, Partitions: []route.Partition{{Topic: "bills"}, orders()},
		Status: &status.Status{}, Checkpoints: map[route.Partition]*offsets.Checkpoint{},
		Source: &logscan.Snapshot{Offsets: map[route.Partition]wire.LogOffsets{}},
		Target: &logscan.Snapshot{Offsets: map[route.Partition]wire.LogOffsets{}},
	}
	for _, p := range observed.Partitions {
		reported := status.UnknownPartition(p)
		reported.State = status.StateMirroring
		observed.Status.Partitions = append(observed.Status.Partitions, &reported)
		observed.Topics[p.Topic] = observe.Topic{Target: p.Topic, Partitions: 1}
		observed.Checkpoints[p] = &offsets.Checkpoint{Partition: p}
		observed.Source.Offsets[p] = wire.LogOffsets{}
		observed.Target.Offsets[p] = wire.LogOffsets{}
	}
	return observed
}

func TestOnlyOfflinePartitionsLetTheOtherTopicsContinue(t *testing.T) {
	t.Parallel()
	bills := route.Partition{Topic: "bills"}
	for name, c := range map[string]struct {
		billsErr  error
		billsEnd  route.Offset
		added     int // partitions that discovery has not found yet
		remaining []string
	}{
		"drained": {remaining: nil},
		"offline": {billsErr: kerr.LeaderNotAvailable, remaining: []string{"bills"}},
		"lagging": {billsEnd: 1, remaining: []string{"bills", "orders"}},
		"grown":   {added: 1, remaining: []string{"bills", "orders"}},
	} {
		build := func() *observe.Observation {
			observed := drained()
			observed.Source.Offsets[bills] = wire.LogOffsets{End: c.billsEnd}
			observed.Source.Topics = map[string]wire.TopicMetadata{"bills": {Partitions: make([]wire.PartitionMetadata, 1+c.added)}}
			observed.Target.Offsets[bills] = wire.LogOffsets{Err: c.billsErr}
			return observed
		}
		observed := build()
		remaining := observed.Names()
		if found := Drained(observed); !found.Blocks(promote()) {
			remaining = slices.Sorted(maps.Keys(found.Delayed(promote())))
		}
		require.Equal(t, c.remaining, remaining, name)

		SourceLost(observed, failover(), false)
		require.Equal(t, build(), observed, "a check has changed its input")
	}
}

func TestFailoverIsRefusedWhileAWorkerReachesTheSource(t *testing.T) {
	t.Parallel()
	blockers := func(reachedBy string, sourceErr error, accept ...status.Code) []finding.Finding {
		o := &observe.Observation{Status: &status.Status{SourceReachedBy: reachedBy}, Source: &logscan.Snapshot{Err: sourceErr}, Target: &logscan.Snapshot{}}
		return SourceLost(o, failover(accept...), false).List(finding.Context{Policy: failover(accept...)}, finding.Waits, finding.Fails)
	}
	refused := blockers("b", context.DeadlineExceeded)
	require.Len(t, refused, 1)
	require.Equal(t, status.SourceReachable, refused[0].Code)
	require.Empty(t, blockers("b", context.DeadlineExceeded, status.SourceReachable))
	require.NotEmpty(t, blockers("b", context.DeadlineExceeded, status.KnownGaps), "a risk accepts only its own blocker")
	require.Empty(t, blockers("", context.DeadlineExceeded))
	require.Empty(t, blockers("b", observe.ErrNotRead), "a failover that has started does not depend on the source")
}

func TestFillersBetweenRecordsDelayOnlyTheirTopic(t *testing.T) {
	t.Parallel()
	checkpoint := offsets.NotStarted(orders())
	checkpoint.Padding = offsets.Padding{ProducerID: 7, CopyTo: 2}
	accepted := failover(status.KnownGaps, status.KeysDiffer)
	for _, filler := range []error{errors.New("a filler"), nil} {
		observed := drained()
		observed.Source = &logscan.Snapshot{Err: observe.ErrNotRead}
		observed.Checkpoints[orders()] = &checkpoint
		observed.Fillers = map[route.Partition]error{orders(): filler}
		found := SourceLost(observed, accepted, false)
		require.Equal(t, filler != nil, found.Delayed(accepted)["orders"])
		require.False(t, found.Blocks(accepted) || found.Delayed(accepted)["bills"])
	}
}

func TestFindingOfTwoChecksIsListedOnce(t *testing.T) {
	t.Parallel()
	f := Limits(drained(), []status.Condition{status.GroupNotSelected.Of(status.ScopeGroup, "audit", "")}, true)
	for _, group := range []string{"audit", "billing"} {
		f.AddGroup(finding.Of(status.GroupNotSelected), group, "a client")
	}
	all := f.List(finding.Context{Policy: promote()}, finding.Refuses, finding.Fails)
	require.Len(t, all, 1)
	require.Equal(t, []string{"audit", "billing"}, all[0].Subjects)
	require.Equal(t, 2, all[0].Count)
}

func TestRemedyForSeveralGroupsNamesTheFirstWithItsOwnTopics(t *testing.T) {
	t.Parallel()
	reason := finding.Of(status.GroupRepeatsRecords).In(status.CaseTargetOffset)
	found := finding.Set{
		{Reason: reason, Scope: status.ScopeGroup, Subject: "billing", Topics: []string{"orders"}},
		{Reason: reason, Scope: status.ScopeGroup, Subject: "search", Topics: []string{"items"}},
	}
	blockers := found.List(finding.Context{Policy: promote()}, finding.Fails, finding.Fails)
	require.Equal(t, []string{"causeway groups sync billing --force --topics orders"}, blockers[0].Commands)
}
