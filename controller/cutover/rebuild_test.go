package cutover

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/controller/cutover/check"
	"github.com/causeway-mirror/causeway/controller/cutover/copyscan"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// oldSource is cluster a of a pair, with a topic that has settings of its own. It implements TopicAdmin.
type oldSource struct {
	*admin.Client

	t           *testing.T
	fake        *kfake.Cluster
	pair        *pair
	onTarget    map[string]string // the configs of cluster b
	afterDelete func()
	isTarget    bool // see newStandby
}

// fixedConfigs is the TopicAdmin of cluster b.
type fixedConfigs struct{ *oldSource }

func (f fixedConfigs) DescribeTopicSettings(context.Context, []string, ...string) (map[string]admin.TopicSettings, map[string]error) {
	return map[string]admin.TopicSettings{"orders": {Effective: f.onTarget}}, nil
}

func ownSettings() admin.TopicSpec {
	return admin.TopicSpec{
		Name: "orders", Partitions: 2, ReplicationFactor: 2,
		Configs: map[string]string{"min.insync.replicas": "2", "retention.ms": "-1"},
	}
}

// newPromotedPair returns a pair whose topic is promoted. Two of the five records of cluster a have no copy on b.
func newPromotedPair(t *testing.T) *oldSource {
	t.Helper()
	a := newOldSource(t)
	a.pair.run(Options{Kind: Failover, Accept: status.Accepted{status.RiskSourceReachable}})
	return a
}

func newOldSource(t *testing.T) *oldSource {
	t.Helper()
	fake := kfaketest.NewCluster(t, kfake.NumBrokers(2))
	cfg := cluster.Config{Name: "a", Bootstrap: fake.ListenAddrs()}
	a := &oldSource{Client: admin.New(cfg, hclog.NewNullLogger()), t: t, fake: fake, afterDelete: func() {}}
	t.Cleanup(func() { require.NoError(t, a.Close()) })
	require.NoError(t, a.CreateTopic(t.Context(), ownSettings()))
	a.produce(5)

	a.pair = newPair(t, connect(t, cfg), newCluster(t, 3, 1))
	a.pair.sourceAdmin = a
	a.pair.targetAdmin = fixedConfigs{a}
	return a
}

// produce appends records that equal those of newCluster.
func (a *oldSource) produce(n int) {
	producer := kfaketest.NewClient(a.t, a.fake, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	for range n {
		record := &kgo.Record{Topic: "orders", Value: make([]byte, 1), Timestamp: time.UnixMilli(1)}
		require.NoError(a.t, producer.ProduceSync(a.t.Context(), record).FirstErr())
	}
}

func (a *oldSource) DeleteTopic(ctx context.Context, topic string) error {
	defer a.afterDelete()
	return a.Client.DeleteTopic(ctx, topic)
}

func (a *oldSource) logs() *logscan.Snapshot {
	own := a.pair.a
	if a.isTarget {
		own = a.pair.b
	}
	return logscan.Describe(a.t.Context(), own.Client, []string{"orders"}, time.Minute)
}

func (a *oldSource) requireRebuilt(at string) {
	a.t.Helper()
	logs := a.logs()
	require.True(a.t, logs.Empty("orders"), at)
	require.Len(a.t, logs.Partitions("orders"), 2, at)
	require.Len(a.t, logs.Topics["orders"].Partitions[0].Replicas, 2, at)
	settings, failed := a.DescribeTopicSettings(a.t.Context(), nil, "orders")
	require.Empty(a.t, failed, at)
	require.Equal(a.t, ownSettings().Configs, settings["orders"].Overrides, at)
	require.True(a.t, a.pair.reverse.assigned.Load() != a.isTarget && a.pair.forward.assigned.Load() == a.isTarget, at)
}

func (a *oldSource) dryRun(req Request) Plan {
	a.t.Helper()
	ctx, cancel := context.WithCancel(a.t.Context())
	defer a.pair.start(ctx).Wait()
	defer cancel()
	req.DryRun = true
	plan, err := a.pair.forward.manager.Start(ctx, req)
	require.NoError(a.t, err)
	return plan
}

func rebuildRequest(accepted ...status.Code) Request {
	return Request{Kind: Failback, Rebuild: true, Accept: status.RisksOf(accepted...)}
}

func codesOf(findings []finding.Finding) (codes []status.Code) {
	for i := range findings {
		codes = append(codes, findings[i].Code)
	}
	return codes
}

func TestRebuildIsBlockedByEachKindOfUniqueRecordSeparately(t *testing.T) {
	t.Parallel()
	a := newPromotedPair(t)
	a.produce(1)

	plan := a.dryRun(rebuildRequest())
	id := a.logs().Topics["orders"].ID
	require.Equal(t, []copyscan.UniqueRange{
		{Topic: "orders", TopicID: id, From: 3, To: 5, Records: 2, Code: status.OnlyCopy, NextLeaderEpoch: 1},
		{Topic: "orders", TopicID: id, From: 5, To: 6, Records: 1, Code: status.StrandedRecords, NextLeaderEpoch: 1},
	}, plan.UniqueRecords)
	require.Equal(t, []status.Code{status.OnlyCopy, status.StrandedRecords}, codesOf(plan.Blockers))
	require.Equal(t, []status.Code{status.OnlyCopy}, codesOf(a.dryRun(rebuildRequest(status.StrandedRecords, status.KnownGaps)).Blockers))

	exported := rebuildRequest(status.StrandedRecords)
	exported.Discard = plan.UniqueRecords
	require.Empty(t, a.dryRun(exported).Blockers)
	a.produce(1)
	require.Equal(t, []status.Code{status.StrandedRecords}, codesOf(a.dryRun(exported).Blockers), "a record after the export")
}

func TestRebuildDoesNotRelyOnCopiesThatAreAboutToExpire(t *testing.T) {
	t.Parallel()
	a := newPromotedPair(t)
	a.onTarget = map[string]string{"cleanup.policy": "delete", "retention.ms": "86400000"}
	listed := a.dryRun(rebuildRequest()).UniqueRecords
	require.Len(t, listed, 1)
	require.EqualValues(t, 5, listed[0].Records)

	exported := rebuildRequest()
	exported.Discard = listed
	plan, _ := a.pair.lead(exported)
	require.Equal(t, planstate.Done, plan.State, plan.Reason)
	require.Equal(t, listed, plan.UniqueRecords)
}

func TestCopiesThatAreLostDuringARebuildBecomeAKnownGap(t *testing.T) {
	t.Parallel()
	a := newPromotedPair(t)
	a.afterDelete = func() {
		b, err := a.pair.b.Open(t.Context(), orders(), false)
		require.NoError(t, err)
		require.NoError(t, a.pair.b.Client.DeleteRecords(t.Context(), b.Leader(), map[route.Partition]route.Offset{orders(): 2}))
	}
	a.pair.run(rebuildRequest(status.OnlyCopy).Options)
	gaps, err := offsets.Gaps(a.pair.reverse).Load(t.Context())
	require.NoError(t, err)
	require.Len(t, gaps["orders"], 1)
	require.EqualValues(t, 2, gaps["orders"][0].To)
	require.Zero(t, gaps["orders"][0].Accepted)
}

func TestDryRunDoesNotTakeAnUnknownReverseStateForEmpty(t *testing.T) {
	t.Parallel()
	a := newPromotedPair(t)
	a.pair.reverse.follower = true
	require.Contains(t, codesOf(a.dryRun(rebuildRequest(status.OnlyCopy)).Warnings), status.PromotionsUnknown)
}

func TestRebuildKeepsATopicThatAnOperatorHasCreated(t *testing.T) {
	t.Parallel()
	a := newPromotedPair(t)
	a.afterDelete = func() { a.pair.kill() }
	req := rebuildRequest(status.OnlyCopy)
	req.TimeoutSeconds = 0.001
	_, survived := a.pair.lead(req)
	require.False(t, survived)
	manual := admin.TopicSpec{Name: "orders", Partitions: 6, ReplicationFactor: 1, Configs: map[string]string{"segment.ms": "1000"}}
	require.NoError(t, a.CreateTopic(t.Context(), manual))

	plan, _ := a.pair.lead(req)
	require.Equal(t, []status.Code{status.TopicSettingsLost}, codesOf(plan.Blockers), plan.Reason)
	require.Equal(t, []status.Code{status.TopicSettingsLost}, codesOf(a.dryRun(req).Blockers))
	a.pair.run(rebuildRequest(status.TopicSettingsLost).Options)
	require.Len(t, a.logs().Partitions("orders"), 6)
}

func TestRebuildKeepsARecordThatIsWrittenAfterItsStart(t *testing.T) {
	t.Parallel()
	a := newPromotedPair(t)
	written := false
	a.pair.reverse.wrote = func() { // the step "delete" stops the opposite direction
		if !written {
			written = true
			a.produce(1)
		}
	}
	plan, _ := a.pair.lead(rebuildRequest(status.OnlyCopy, status.StrandedRecords))
	require.Equal(t, planstate.Failed, plan.State)
	require.EqualValues(t, 6, a.logs().Of(orders()).End)
}

func TestRebuildReportsSettingsThatTheClusterReplacesAtTheCreation(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*kmsg.CreateTopicsRequestTopic){
		"partitions":         func(topic *kmsg.CreateTopicsRequestTopic) { topic.NumPartitions = 3 },
		"replication factor": func(topic *kmsg.CreateTopicsRequestTopic) { topic.ReplicationFactor = 1 },
		"config":             func(topic *kmsg.CreateTopicsRequestTopic) { topic.Configs[0].Value = new("1") },
	} {
		a := newPromotedPair(t)
		a.fake.ControlKey(int16(kmsg.CreateTopics), func(request kmsg.Request) (kmsg.Response, error, bool) {
			if create, ok := request.(*kmsg.CreateTopicsRequest); ok {
				change(&create.Topics[0])
			}
			return nil, nil, false
		})
		replacer := newTopicReplacer(adminCluster{admin: a, timeout: time.Minute})
		saved := &topicstate.Definition{Partitions: 2, ReplicationFactor: 2, Configs: ownSettings().Configs}
		require.Empty(t, replacer.replace(t.Context(), "orders", "orders", saved), name)

		topics := map[string]check.RebuiltTopic{"orders": {OnStandby: "orders", Saved: saved, MayDelete: true}}
		found := replacer.previewFinish(t.Context(), &check.Rebuild{Standby: a.logs(), Topics: topics})
		require.True(t, found.Has(status.TopicSettingsLost), name)
	}
}

func TestRebuildDoesNotDeleteATopicThatItsPlanKeeps(t *testing.T) {
	t.Parallel()
	refused := false
	for writes := int64(1); ; writes++ {
		a := newPromotedPair(t)
		b := &oldSource{t: t, fake: kfaketest.NewCluster(t)} // the topic is missing
		a.pair.b = connect(t, cluster.Config{Name: "b", Bootstrap: b.fake.ListenAddrs()})
		var written atomic.Int64
		a.pair.forward.wrote = func() {
			if written.Add(1) == writes {
				require.NoError(t, b.fake.CreateTopic("orders", 2, nil))
				b.produce(5) // the comparison finds a copy of each record
			}
		}

		plan, _ := a.pair.lead(rebuildRequest())
		at := fmt.Sprintf("created after write %d: %s", writes, plan.Reason)
		require.Equal(t, plan.RebuiltTopics()["orders"], a.logs().Empty("orders"), at)
		if plan.State != planstate.Done {
			refused = true
			require.Equal(t, []status.Code{status.TopicRecreated}, codesOf(plan.Blockers), at)
			require.False(t, a.pair.reverse.assigned.Load(), at)
			a.pair.run(rebuildRequest().Options) // the remedy
			a.requireRebuilt(at)
		}
		if written.Load() < writes {
			require.True(t, refused, "a full copy must not follow the old records")
			return
		}
	}
}

func TestRebuildDeletesNothingThatItCannotRead(t *testing.T) {
	t.Parallel()
	for _, key := range []kmsg.Key{kmsg.Fetch, kmsg.DescribeConfigs, kmsg.CreateTopics} {
		a := newPromotedPair(t)
		a.pair.forward.wrote = func() { // the first write stores the plan
			a.fake.Fault(kfake.Fault{Keys: []kmsg.Key{key}, Err: kerr.TopicAuthorizationFailed, Count: -1})
		}
		req := rebuildRequest(status.OnlyCopy)
		req.TimeoutSeconds = 0.001
		plan, _ := a.pair.lead(req)
		require.Equal(t, planstate.TimedOut, plan.State, key.Name())
		require.EqualValues(t, 5, a.logs().Of(orders()).End, key.Name())
	}
}

func TestRebuiltTopicHasItsOwnSettingsAfterEveryWrite(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	for writes := int64(1); ; writes++ {
		a := newPromotedPair(t)
		a.afterDelete = a.pair.forward.wrote
		a.pair.writesLeft.Store(writes)
		plan, survived := a.pair.lead(rebuildRequest(status.OnlyCopy))
		if !survived {
			plan, _ = a.pair.lead(rebuildRequest(status.OnlyCopy))
		}
		at := fmt.Sprintf("killed after write %d", writes)
		require.Equal(t, planstate.Done, plan.State, "%s: %s", at, plan.Reason)
		a.requireRebuilt(at)
		if survived {
			require.Greater(t, writes, int64(10))
			return
		}
	}
}

func TestRebuildIsBlockedByATopicThatABrokerHasCreatedAutomatically(t *testing.T) {
	t.Parallel()
	a := newPromotedPair(t)
	a.afterDelete = func() { a.pair.kill() }
	_, survived := a.pair.lead(rebuildRequest(status.OnlyCopy))
	require.False(t, survived)
	a.afterDelete = func() {}
	require.NoError(t, a.CreateTopic(t.Context(), admin.TopicSpec{Name: "orders", Partitions: 1, ReplicationFactor: 1}))

	ctx, stop := context.WithCancel(t.Context())
	defer a.pair.start(ctx).Wait()
	defer stop()
	latest := func() Plan {
		plans, _ := a.pair.forward.manager.Plans(ctx)
		if len(plans) == 0 {
			return Plan{}
		}
		return plans[len(plans)-1]
	}
	testkit.AwaitTrue(t, func() bool {
		return slices.ContainsFunc(latest().Blockers, func(f finding.Finding) bool { return f.Code == status.TopicSettingsLost })
	}, "the plan does not report the other settings")

	require.NoError(t, a.DeleteTopic(t.Context(), "orders"))
	testkit.AwaitTrue(t, func() bool { return latest().State == planstate.Done }, "the plan has not finished")
	a.requireRebuilt("after the operator has deleted the topic")
}

func TestRepeatedRebuildKeepsChangesToTheNewTopic(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		partitions int
		configs    map[string]string
		empty      bool
	}{
		"grown, without configs": {partitions: 3},
		"grown and empty":        {partitions: 3, empty: true},
		"changed config":         {partitions: 2, configs: map[string]string{"min.insync.replicas": "1", "retention.ms": "-1"}},
		"added config":           {partitions: 2, configs: topicconfig.With(ownSettings().Configs, map[string]string{"segment.ms": "9000"})},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := newPromotedPair(t)
			a.afterDelete = sync.OnceFunc(func() {
				require.NoError(t, a.CreateTopic(t.Context(), ownSettings()))
				if !test.empty {
					a.produce(4) // these records end the plan
				}
			})
			a.pair.forward.wrote = func() {
				stored := topicstate.NewStore(a.pair.forward, nil)
				require.NoError(t, stored.Load(t.Context()))
				if saved := stored.Table().Rebuilt("orders"); test.empty && saved != nil && !saved.Created.IsZero() {
					a.pair.kill()
				}
			}
			req := rebuildRequest(status.OnlyCopy, status.StrandedRecords)
			plan, _ := a.pair.lead(req)
			require.NotEqual(t, planstate.Done, plan.State)
			a.pair.forward.wrote = func() {}

			operator := kadm.NewClient(kfaketest.NewClient(t, a.fake))
			_, err := operator.UpdatePartitions(t.Context(), test.partitions, "orders")
			require.NoError(t, err)
			var configs []kadm.AlterConfig
			for key, value := range test.configs {
				configs = append(configs, kadm.AlterConfig{Name: key, Value: &value})
			}
			_, err = operator.AlterTopicConfigsState(t.Context(), configs, "orders")
			require.NoError(t, err)

			a.pair.run(req.Options)
			require.True(t, a.logs().Empty("orders"))
			require.Len(t, a.logs().Partitions("orders"), test.partitions)
			settings, failed := a.DescribeTopicSettings(t.Context(), nil, "orders")
			require.Empty(t, failed)
			require.Equal(t, fmt.Sprint(test.configs), fmt.Sprint(settings["orders"].Overrides))
		})
	}
}

func TestRebuildCanBeRepeatedAndKeepsTheRecordsWrittenSinceAFailback(t *testing.T) {
	t.Parallel()
	a := newPromotedPair(t)
	a.pair.run(Options{Kind: Failback})
	a.fake.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DeleteTopics}, Err: kerr.TopicAuthorizationFailed, Count: -1})
	req := rebuildRequest(status.OnlyCopy)
	req.TimeoutSeconds = 0.001
	for range 2 {
		plan, _ := a.pair.lead(req)
		require.Equal(t, planstate.TimedOut, plan.State)
		require.Equal(t, []status.Code{status.TopicNotDeleted}, codesOf(plan.Blockers))
	}
	a.produce(1)
	require.Equal(t, []status.Code{status.StrandedRecords}, codesOf(a.dryRun(req).Blockers))
}

func TestRebuiltTopicIsSyncedOnlyIfItWasBefore(t *testing.T) {
	t.Parallel()
	for _, created := range []bool{false, true} {
		a := newPromotedPair(t)
		records := topicconfig.Records(a.pair.reverse)
		require.NoError(t, records.Update(t.Context(), []string{"orders"}, func(string, topicconfig.Record, bool) (topicconfig.Record, bool) {
			return topicconfig.Record{Created: a.logs().Topics["orders"].ID}, created
		}))
		a.pair.run(rebuildRequest(status.OnlyCopy).Options)
		stored, err := records.Load(t.Context())
		require.NoError(t, err)
		require.Equal(t, created, stored["orders"].Owns(a.logs().Topics["orders"].ID, nil))
	}
}

// newStandby returns a pair that has had no cutover, and whose target is the cluster with the settings of its own.
func newStandby(t *testing.T) (*oldSource, Request) {
	t.Helper()
	standby := newOldSource(t)
	standby.isTarget = true
	p := standby.pair
	p.a, p.b = p.b, p.a
	p.sourceAdmin, p.targetAdmin = p.targetAdmin, p.sourceAdmin
	return standby, Request{Kind: Rebuild, Accept: status.Accepted{status.RiskRecordsDeleted}, Topics: []string{"orders"}}
}

func TestRebuildOfAMirroredTopicFinishesAfterEveryWrite(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	for writes := int64(1); ; writes++ {
		standby, req := newStandby(t)
		standby.afterDelete = standby.pair.forward.wrote
		standby.pair.writesLeft.Store(writes)
		plan, survived := standby.pair.lead(req)
		if !survived {
			plan, _ = standby.pair.lead(req)
		}
		at := fmt.Sprintf("killed after write %d", writes)
		require.Equal(t, planstate.Done, plan.State, "%s: %s", at, plan.Reason)
		standby.requireRebuilt(at)
		if survived {
			require.Greater(t, writes, int64(10))
			return
		}
	}
}

func TestRebuildFinishesDespiteAnAcceptedHangingTransaction(t *testing.T) {
	t.Parallel()
	a := newOldSource(t)
	producer := kfaketest.NewClient(t, a.fake, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.TransactionalID("hanging"))
	require.NoError(t, producer.BeginTransaction())
	require.NoError(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: make([]byte, 1), Timestamp: time.UnixMilli(1)}).FirstErr())
	a.pair.b = newCluster(t, 6, 1)
	stored, err := a.pair.forward.Load(t.Context(), []route.Partition{orders()})
	require.NoError(t, err)
	afterMarker := offsets.Checkpoint{Partition: orders(), SourceOffset: 7, TargetOffset: 6, ProducerID: 7, ProducerEpoch: 1, LeaderEpoch: -1, Clean: true}
	require.NoError(t, a.pair.forward.Begin(t.Context(), new(stored[orders()]), afterMarker))
	a.pair.run(Options{Kind: Failover, Accept: status.Accepted{status.RiskSourceReachable}})

	require.Contains(t, finding.Messages(a.dryRun(rebuildRequest()).Warnings), "abort --topic orders --partition 0 --start-offset 5")
	ctx, stop := context.WithCancel(t.Context())
	running := a.pair.start(ctx)
	testkit.AwaitTrue(t, func() bool {
		_, conditions := a.pair.forward.manager.Facts(nil)
		return status.Has(conditions, status.OpenTransaction)
	})
	stop()
	running.Wait()

	plan := a.pair.run(Options{Kind: Failback, Accept: status.Accepted{status.RiskOpenTransaction, status.RiskTopicRebuilt}})
	require.Empty(t, plan.UniqueRecords)
	a.requireRebuilt("")
}

func TestInterruptedRebuildIsWatchedWithoutRequests(t *testing.T) {
	t.Parallel()
	p := newPair(t, newCluster(t, 5, 1), newCluster(t, 3, 1))
	p.forward.excluded = true
	ctx, stop := context.WithCancel(t.Context())
	defer p.start(ctx).Wait()
	defer stop()
	current, err := p.forward.manager.leading(ctx)
	require.NoError(t, err)
	stopped := map[string]*topicstate.Rebuild{"orders": {Target: "orders", Stopped: true, Ends: []route.Offset{5}}}
	require.NoError(t, current.records.Put(ctx, topicstate.Change{Rebuilds: stopped}))

	stop() // every request fails from now on
	require.NoError(t, current.rebuilds.update(ctx))
}
