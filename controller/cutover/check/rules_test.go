package check

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/controller/cutover/copyscan"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/controller/keys"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// effectsOf returns a line such as "lagging orders-0: waits" for each fact.
func effectsOf(found finding.Set, policy finding.Policy) (lines []string) {
	for i := range found {
		lines = append(lines, fmt.Sprintf("%s %s: %s", found[i].Code, found[i].Subject, policy.EffectOf(&found[i])))
	}
	return lines
}

func logUntil(stable, end route.Offset) wire.LogOffsets {
	return wire.LogOffsets{LastStable: stable, End: end}
}

// copiedUntil lets both logs of orders, and its checkpoint, end at an offset.
func copiedUntil(observed *observe.Observation, end route.Offset) {
	observed.Source.Offsets[orders()] = logUntil(end, end)
	observed.Target.Offsets[orders()] = logUntil(end, end)
	observed.Checkpoints[orders()] = &offsets.Checkpoint{Partition: orders(), SourceOffset: end, TargetOffset: end}
}

func TestFactsOfAPromoteAndOfAFailover(t *testing.T) {
	t.Parallel()
	type observation = observe.Observation
	withGap := func(gap offsets.Gap) func(*observation) {
		return func(o *observation) { o.Gaps = map[string][]offsets.Gap{"orders": {gap}} }
	}
	startsFail := func(err error) func(*observation) {
		return func(o *observation) { o.StartsNotCompared = map[route.Partition]error{orders(): err} }
	}

	for name, test := range map[string]struct {
		change                func(*observation)
		inPromote, inFailover string
	}{
		"drained": {change: func(*observation) {}},
		"target down": {
			func(o *observation) { o.Target.Err = kerr.BrokerNotAvailable },
			"target_unreachable : refuses", "target_unreachable : refuses",
		},
		"other target": {
			func(o *observation) { o.Route.TargetCluster = "other" },
			"target_unreachable : refuses", "target_unreachable : refuses",
		},
		"source down": {func(o *observation) { o.Source.Err = kerr.BrokerNotAvailable }, "source_unreachable : refuses", ""},
		"offline on the source": {
			func(o *observation) { o.Source.Offsets[orders()] = wire.LogOffsets{Err: kerr.LeaderNotAvailable} },
			"source_partition_offline orders-0: delays", "",
		},
		"offline on the target": {
			func(o *observation) { o.Target.Offsets[orders()] = wire.LogOffsets{Err: kerr.LeaderNotAvailable} },
			"target_partition_offline orders-0: delays", "target_partition_offline orders-0: delays",
		},
		"lag": {func(o *observation) { o.Source.Offsets[orders()] = logUntil(11, 11) }, "lagging orders-0: waits", ""},
		"paused without lag": {
			func(o *observation) { o.Reported(orders()).State = status.StatePaused }, "", "partition_paused orders-0: warns",
		},
		"paused with lag": {
			func(o *observation) {
				o.Reported(orders()).State = status.StatePaused
				o.Source.Offsets[orders()] = logUntil(11, 11)
			},
			"partition_paused orders-0: refuses", "partition_paused orders-0: warns",
		},
		"no checkpoint": {
			func(o *observation) { delete(o.Checkpoints, orders()) },
			"partition_not_started orders-0: waits", "partition_not_started orders-0: warns",
		},
		"truncated target": {
			func(o *observation) { o.Target.Offsets[orders()] = logUntil(5, 5) },
			"log_truncated orders-0: fails", "log_truncated orders-0: warns",
		},
		"failing worker": {
			func(o *observation) {
				o.Reported(orders()).Conditions = []status.Condition{status.TargetFailing.OfPartition(orders(), "")}
			},
			"target_failing orders-0: waits", "",
		},
		"hanging transaction on the target": {
			func(o *observation) { o.Target.Offsets[orders()] = logUntil(5, 10) },
			"target_transaction_open orders-0: refuses", "target_transaction_open orders-0: warns",
		},
		"gap":          {withGap(offsets.Gap{Kind: offsets.GapTruncated, To: 1}), "known_gaps orders: fails", "known_gaps orders: warns"},
		"accepted gap": {change: withGap(offsets.Gap{Kind: offsets.GapTruncated, To: 1, Accepted: time.Unix(1, 0)})},
		"originals on the target": {
			withGap(offsets.Gap{Kind: offsets.GapForeign, OnTarget: true, To: 1}),
			"known_gaps orders: warns", "known_gaps orders: warns",
		},
		"stranded records": {
			withGap(offsets.Gap{Kind: offsets.GapStranded, To: 1}),
			"stranded_records orders-0: fails", "stranded_records orders-0: warns",
		},
		"log starts unread": {
			startsFail(kerr.RequestTimedOut),
			"log_starts_not_compared orders-0: waits", "log_starts_not_compared orders-0: warns",
		},
		"log starts denied": {
			startsFail(kerr.TopicAuthorizationFailed),
			"log_starts_not_compared orders-0: refuses", "log_starts_not_compared orders-0: warns",
		},
		"suspect keys": {
			func(o *observation) { o.Keys = map[route.Partition]keys.Verdict{orders(): {}} },
			"keys_not_compared orders-0: waits", "keys_not_compared orders-0: warns",
		},
		"keys differ": {
			func(o *observation) { o.Keys = map[route.Partition]keys.Verdict{orders(): {Differing: 1}} },
			"keys_differ orders-0: fails", "keys_differ orders-0: warns",
		},
		"unfinished search": {
			func(o *observation) { o.Search = observe.Search{orders(): "50 %"} },
			"clusters_not_compared orders-0: warns", "clusters_not_compared orders-0: warns",
		},
	} {
		observed := drained()
		observed.Promotions = &topicstate.Table{}
		copiedUntil(observed, 10)
		test.change(observed)
		require.Equal(t, linesOf(test.inPromote), effectsOf(Drained(observed), promote()), name)

		observed.Groups = &groupsync.Status{}
		lost := observed.WithoutSource()
		require.Equal(t, linesOf(test.inFailover), effectsOf(SourceLost(lost, failover(), true), failover()), name)
	}
}

func linesOf(line string) []string {
	if line == "" {
		return nil
	}
	return []string{line}
}

func TestLagIsNoFactWhileTheProducersRun(t *testing.T) {
	t.Parallel()
	observed := drained()
	observed.Source.Offsets[orders()] = logUntil(5, 5)
	require.True(t, Drained(observed).Has(status.Lagging))
	require.Empty(t, Mirroring(observed))
}

func TestOnlyAFailbackCanAcceptASourceThatIsInUse(t *testing.T) {
	t.Parallel()
	observed := drained()
	observed.Source.Offsets[orders()] = logUntil(3, 5)
	growing := map[route.Partition]bool{orders(): true}
	policy := promote(status.SourceStillWritten, status.OpenTransaction)
	require.Equal(t, []string{"source_still_written orders-0: waits", "open_transaction orders-0: waits"},
		effectsOf(Quiet(observed, growing), policy))

	policy.Procedure = status.InFailback
	require.Equal(t, []string{"source_still_written orders-0: warns", "open_transaction orders-0: warns"},
		effectsOf(Abandoned(observed, growing), policy))
}

func TestEffectOfTheRiskOfAGroup(t *testing.T) {
	t.Parallel()
	const skips, repeats, notSynced = status.GroupSkipsRecords, status.GroupRepeatsRecords, status.GroupNotSynced
	for name, test := range map[string]struct {
		risk                  groupsync.Risk
		inPromote, inFailover finding.Effect
	}{
		"skips":         {groupsync.Risk{Code: skips, MaySkip: true}, finding.Fails, finding.Fails},
		"repeats":       {groupsync.Risk{Code: repeats}, finding.Fails, finding.Warns},
		"ahead":         {groupsync.Risk{Code: repeats, Cause: groupsync.CauseLag}, finding.Waits, finding.Warns},
		"target fails":  {groupsync.Risk{Code: notSynced, Cause: groupsync.CauseTarget}, finding.Waits, finding.Waits},
		"may skip":      {groupsync.Risk{Code: notSynced, MaySkip: true}, finding.Fails, finding.Fails},
		"skips nothing": {groupsync.Risk{Code: notSynced}, finding.Fails, finding.Warns},
		"live members on the target": {
			groupsync.Risk{Code: skips, Cause: groupsync.CauseLiveMembers, MaySkip: true, ByClient: true},
			finding.Refuses, finding.Warns,
		},
	} {
		afterDrain := finding.Fact{Reason: riskAfterDrain(&groupsync.Group{}, &test.risk)}
		withoutSource := finding.Fact{Reason: riskWithoutSource(&test.risk)}
		require.Equal(t, test.inPromote, promote().EffectOf(&afterDrain), name)
		require.Equal(t, test.inFailover, failover().EffectOf(&withoutSource), name)
	}
}

func TestFailbackEndsOnlyForConsumersThatAreKnownToRun(t *testing.T) {
	t.Parallel()
	overlaps := []groupsync.Overlap{{Group: "stopped"}, {Group: "live"}, {Group: "live", Live: true}}
	found := OneCluster(overlaps, errors.New("timeout"), "a", nil)
	require.Equal(t, []string{
		"group_on_both_clusters live: fails", "group_on_both_clusters stopped: waits", "group_on_both_clusters : waits",
	}, effectsOf(found, finding.Policy{Procedure: status.InFailback}))
}

func TestNoRiskDeletesRecordsThatTheOperatorHasNotSeen(t *testing.T) {
	t.Parallel()
	var everything status.Accepted
	for _, risk := range status.Risks() {
		everything = everything.With(risk.Risk)
	}

	for _, in := range []status.Procedure{status.InFailback, status.InUndo, status.InRebuild} {
		for _, code := range []status.Code{status.StrandedRecords, status.OnlyCopy} {
			unique := copyscan.UniqueRange{Code: code}
			unique.Topic = "orders"
			unique.OnTarget = in != status.InFailback
			unique.To = 5
			ranges := []copyscan.UniqueRange{unique}
			discarded := NewDiscarded(ranges, &Rebuild{})
			plain := finding.Policy{Procedure: in}
			accepting := finding.Policy{Procedure: in, Accepted: everything}

			require.True(t, UniqueRecords(ranges, nil).Blocks(plain), "%s %s", in, code)
			require.False(t, UniqueRecords(ranges, nil).Blocks(accepting), "%s %s", in, code)
			require.False(t, UniqueRecords(ranges, discarded).Blocks(plain), "%s %s", in, code)
			require.True(t, UnlistedRecords(ranges, nil).Blocks(accepting), "%s %s", in, code)
			require.Empty(t, UnlistedRecords(ranges, discarded), "%s %s", in, code)
		}
	}
}

func TestOutageOfTheStateMakesAFailoverWait(t *testing.T) {
	t.Parallel()
	observed := &observe.Observation{Status: &status.Status{}, Source: &logscan.Snapshot{Err: observe.ErrNotRead}}
	observed.Status.Limits = []status.Condition{status.StateUnavailable.OfRoute(""), status.InventoryUnknown.OfRoute("")}
	found := append(Outages(observed), Limits(observed, observed.Status.Limits, true)...)
	require.Equal(t, []string{"state_unavailable : waits", "inventory_unknown : warns"},
		effectsOf(found.Distinct(failover(), nil), failover()))
}
