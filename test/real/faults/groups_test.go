package faults_test

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// awaitGroup waits until the mirror reports the given state and problem for a group.
func awaitGroup(t *testing.T, m *harness.Process, group, state, problem string) {
	t.Helper()
	testkit.Await(t, func() error {
		var reported groupsync.Group
		m.API().Read("/api/v1/groups/"+group, &reported)
		cause := cmp.Or(reported.SourceFailure.Problem, reported.Problem)
		if string(reported.State) != state || string(cause) != problem {
			return fmt.Errorf("group %s is %+v instead of %s %s", group, reported, state, problem)
		}
		return nil
	})
}

// awaitRounds waits for a round of group sync that starts after the call.
func awaitRounds(t *testing.T, m *harness.Process) {
	t.Helper()
	const rounds = "causeway_group_sync_round_seconds_count"
	before := m.API().Metric(rounds)
	testkit.AwaitTrue(t, func() bool { return m.API().Metric(rounds) >= before+2 }, "group sync has stopped")
}

// consumeInGroup joins a group, reads n records and commits. On Kafka 4 the consumer uses the new group protocol
// (KIP-848). The consumer stays in the group until the caller closes it.
func consumeInGroup(t *testing.T, k *kafkatest.Cluster, group, topic string, n int) (*kgo.Client, []*kgo.Record) {
	t.Helper()
	opts := []kgo.Opt{kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(), kgo.FetchMaxWait(100 * time.Millisecond)}
	if k.Version() == kafkatest.Kafka4 {
		opts = append(opts, kgo.ServerSideBalancer())
	}
	consumer := k.Client(t, opts...)
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
	defer cancel()
	var read []*kgo.Record
	for len(read) < n {
		read = append(read, consumer.PollRecords(ctx, n-len(read)).Records()...)
		require.NoError(t, ctx.Err())
	}
	require.NoError(t, consumer.CommitRecords(ctx, read...))
	if k.Version() == kafkatest.Kafka4 {
		described, err := kadm.NewClient(consumer).DescribeConsumerGroups(ctx, group)
		require.NoError(t, err)
		require.Len(t, described[group].Members, 1, "the group does not use the new protocol")
	}
	return consumer, read
}

// groupRoute is a mirror of one topic whose source log starts at offset 1000, so that its offsets differ from the
// target's. The topic has 100 records.
type groupRoute struct {
	*harness.Process

	src, dst      *kafkatest.Cluster
	topic, copied string
	prefix        string // of the selected groups
}

func newGroupRoute(t *testing.T, src, dst *kafkatest.Cluster) *groupRoute {
	t.Helper()
	topic := kafkatest.Name(t, "orders")
	r := &groupRoute{src: src, dst: dst, topic: topic, copied: topic + ".copy", prefix: kafkatest.Name(t, "g-")}
	src.CreateTopic(t, topic, 1, nil)
	src.Load(t, topic, 0, 1100)
	r.src.DeleteRecords(t, r.topic, 1000)
	// With this commit interval, the checkpoints are current only if group sync asks for them.
	r.Process = newMirror(t, "mirror", routeFlags(src.ProxyBootstrap(), dst.Bootstrap(), topic,
		"--rename", "{topic}.copy", "--sync-interval", "100ms", "--commit-interval", "1h")...)
	return r
}

// targetOffset returns the committed offset of a group on the target. Its field At is -1 if there is none.
func (r *groupRoute) targetOffset(t *testing.T, group string) kadm.Offset {
	t.Helper()
	all, _ := kadm.NewClient(r.dst.Client(t)).FetchOffsets(t.Context(), group) // an unknown group can be an error
	if one, found := all.Lookup(r.copied, 0); found {
		return one.Offset
	}
	return kadm.Offset{At: -1}
}

func (r *groupRoute) startSync() { r.Start("--groups", r.prefix+".*") }

func TestGroupContinuesOnTarget(t *testing.T) {
	t.Parallel()
	groupContinuesOnTarget(t, kafkatest.Shared(t, kafkatest.Kafka3), kafkatest.Shared(t, kafkatest.Kafka4))
}

// The source group uses the new consumer protocol, and the target group uses the classic protocol.
func TestGroupContinuesOnOlderTarget(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	groupContinuesOnTarget(t, kafkatest.Shared(t, kafkatest.Kafka4), kafkatest.Shared(t, kafkatest.Kafka3))
}

// groupContinuesOnTarget moves a group to the target. The group must continue with its next record. Its offset on the
// target must not change while it runs there, and must not move back afterwards unless an operator forces that.
func groupContinuesOnTarget(t *testing.T, src, dst *kafkatest.Cluster) {
	t.Helper()
	r := newGroupRoute(t, src, dst)
	group := r.prefix + "billing"
	consumer, _ := consumeInGroup(t, src, group, r.topic, 50)
	consumer.Close()
	r.startSync()
	awaitGroup(t, r.Process, group, "exact", "")
	require.Equal(t, int32(-1), r.targetOffset(t, group).LeaderEpoch)
	commits := r.API().Metric("causeway_group_sync_commits_total")
	require.Positive(t, commits)
	awaitRounds(t, r.Process)
	require.InDelta(t, commits, r.API().Metric("causeway_group_sync_commits_total"), 0, "an unchanged round has committed offsets")

	r.src.CommitOffset(t, group, r.topic, 1020) // a rewind is followed while the target has the synced offset
	r.dst.AwaitCommittedOffset(t, group, r.copied, 20)
	r.src.CommitOffset(t, group, r.topic, 1050)
	r.dst.AwaitCommittedOffset(t, group, r.copied, 50)

	consumer, read := consumeInGroup(t, dst, group, r.copied, 10)
	require.Equal(t, kafkatest.Records(t, src.Bootstrap(), r.topic)[0][50].Value, read[0].Value)
	for _, offset := range []int64{1090, 1010} {
		r.src.CommitOffset(t, group, r.topic, offset)
		awaitRounds(t, r.Process)
		awaitGroup(t, r.Process, group, "skipped", "active_on_target")
		require.Equal(t, int64(60), r.targetOffset(t, group).At)
	}
	require.Error(t, r.API().CLI("groups", "sync", group, "--force").Err(), "a group with members was forced")

	consumer.Close()
	awaitGroup(t, r.Process, group, "skipped", "target_offset_wins")
	require.Equal(t, int64(60), r.targetOffset(t, group).At)
	require.Regexp(t, `-0 +1,010 +\S+-0 +60 +skipped`, r.API().CLI("groups", "describe", group).OK(t))
	r.API().CLI("groups", "sync", group, "--force").OK(t)
	require.Equal(t, int64(10), r.targetOffset(t, group).At)
	require.Regexp(t, `billing +exact`, r.API().CLI("groups", "list").OK(t))
}

// Brokers before Kafka 2.6 do not list the state of a group, so only the coordinator protects a group with members.
// They also need one OffsetFetch request per group.
func TestActiveGroupIsProtectedByItsCoordinator(t *testing.T) {
	t.Parallel()
	dst := kafkatest.Shared(t, kafkatest.Kafka4)
	const offsetCommit, offsetFetch, findCoordinator, listGroups = 8, 9, 10, 16
	dst.Broker(0).Proxy().LimitVersions(map[int16]int16{offsetCommit: 3, offsetFetch: 3, findCoordinator: 1, listGroups: 1})
	r := newGroupRoute(t, kafkatest.Shared(t, kafkatest.Kafka3), dst)
	r.Args = append(r.Args, "--target", strings.Join(dst.ProxyBootstrap(), ","))
	group := r.prefix + "billing"
	r.src.CommitOffset(t, group, r.topic, 1000)
	r.startSync()
	r.dst.AwaitCommittedOffset(t, group, r.copied, 0)
	consumeInGroup(t, dst, group, r.copied, 10)
	r.src.CommitOffset(t, group, r.topic, 1090)
	awaitGroup(t, r.Process, group, "skipped", "active_on_target")
	require.Equal(t, int64(10), r.targetOffset(t, group).At)
}

// All records are deleted before the mirror starts. A target offset of 100 would be a negative lag.
func TestGroupOffsetStaysInsideTargetLog(t *testing.T) {
	t.Parallel()
	r := newGroupRoute(t, kafkatest.Shared(t, kafkatest.Kafka3), kafkatest.Shared(t, kafkatest.Kafka4))
	r.src.DeleteRecords(t, r.topic, 1100)
	other := kafkatest.Name(t, "unmirrored")
	r.src.CreateTopic(t, other, 1, nil)
	r.src.CommitOffset(t, r.prefix+"at-end", r.topic, 1100)
	r.src.CommitOffset(t, r.prefix+"expired", r.topic, 1050)
	r.src.CommitOffset(t, r.prefix+"beyond", r.topic, 5000)
	r.src.CommitOffset(t, r.prefix+"unmirrored", other, 0)
	r.Start("--groups", r.prefix+".*|"+r.prefix+"unmirrored") // a group without a mirrored topic is listed only if it is named
	r.dst.AwaitCommittedOffset(t, r.prefix+"at-end", r.copied, 0)
	r.dst.AwaitCommittedOffset(t, r.prefix+"expired", r.copied, 0)
	awaitGroup(t, r.Process, r.prefix+"beyond", "skipped", "beyond_source_end")
	awaitGroup(t, r.Process, r.prefix+"unmirrored", "skipped", "topic_not_mirrored")
	require.Equal(t, int64(-1), r.targetOffset(t, r.prefix+"beyond").At)
	awaitRounds(t, r.Process)
	reported := r.API().Body("/api/v1/events?type=group_sync_failed")
	for _, problem := range []string{"beyond_source_end", "topic_not_mirrored"} {
		require.Equal(t, 1, strings.Count(reported, problem), reported)
	}
}

// The group is ahead of the mirror when its offset is last read. A new process corrects the offset without the source.
func TestClampedGroupIsCorrectedWithoutSource(t *testing.T) {
	t.Parallel()
	r := newGroupRoute(t, kafkatest.Shared(t, kafkatest.Kafka3), kafkatest.Shared(t, kafkatest.Kafka4))
	group := r.prefix + "billing"
	r.startSync()
	r.API().AwaitCaughtUp(r.topic)
	r.API().CLI("topics", "pause", r.topic).OK(t)
	r.API().AwaitState(r.topic, 1, "paused")
	r.src.Load(t, r.topic, 1100, 100)
	r.src.CommitOffset(t, group, r.topic, 1170)
	r.dst.AwaitCommittedOffset(t, group, r.copied, 100)
	awaitGroup(t, r.Process, group, "earlier", "")
	r.Kill()

	r.Start() // copies the remaining records, without group sync
	r.API().AwaitState(r.topic, 1, "paused")
	r.API().CLI("topics", "resume", r.topic).OK(t)
	r.API().AwaitCaughtUp(r.topic)
	r.Stop()
	require.Equal(t, int64(100), r.targetOffset(t, group).At)

	r.src.Broker(0).Proxy().Refuse()
	r.startSync()
	r.dst.AwaitCommittedOffset(t, group, r.copied, 170)
	awaitGroup(t, r.Process, group, "earlier", "source_unavailable")
}

// groupSyncWithSourceBrokerDown makes one of three source brokers unreachable, and later stops it. The groups of the
// other coordinators must keep syncing.
func groupSyncWithSourceBrokerDown(t *testing.T, src *kafkatest.Cluster) {
	t.Helper()
	r := newGroupRoute(t, src, kafkatest.Shared(t, kafkatest.Kafka4))
	var all, healthy, affected []string
	for i := range 12 {
		all = append(all, fmt.Sprintf("%s%d", r.prefix, i))
	}
	advance := func(offset int64, expected []string) {
		for _, group := range all {
			r.src.CommitOffset(t, group, r.topic, 1000+offset)
		}
		for _, group := range expected {
			r.dst.AwaitCommittedOffset(t, group, r.copied, offset)
		}
	}
	r.startSync()
	r.API().AwaitCaughtUp(r.topic)
	advance(10, all)
	coordinators := kadm.NewClient(src.Client(t)).FindGroupCoordinators(t.Context(), all...)
	require.NoError(t, coordinators.Error())
	down := src.Broker(int(coordinators[all[0]].NodeID))
	for _, group := range all {
		if int(coordinators[group].NodeID) == down.ID() {
			affected = append(affected, group)
		} else {
			healthy = append(healthy, group)
		}
	}
	require.NotEmpty(t, healthy)

	down.Proxy().Blackhole()
	unreachable := time.Now()
	for offset := range testkit.Size[int64](1, 3) {
		advance(20+offset, healthy)
	}
	for _, group := range affected {
		awaitGroup(t, r.Process, group, "earlier", "source_unavailable")
	}
	awaitGroup(t, r.Process, healthy[0], "exact", "")
	elapsed := time.Since(unreachable).Seconds()
	require.GreaterOrEqual(t, r.API().Metric("causeway_group_sync_age_seconds"), elapsed)
	require.NoError(t, down.Proxy().Heal())
	advance(30, all)

	require.NoError(t, down.Stop()) // another broker becomes the coordinator of the affected groups
	advance(40, all)
	require.NoError(t, down.Start(t.Context()))
	src.AwaitInSync(t, "__consumer_offsets")
}

// groupSyncACLs grants the ACLs of group sync one after the other. Both `causeway check` and the running mirror must
// name the ACL that is still missing.
func groupSyncACLs(t *testing.T, g *securedCluster) {
	t.Helper()
	const topic, group = "grouped", "billing"
	g.CreateTopic(t, topic, 1, map[string]string{"min.insync.replicas": "1"})
	g.Load(t, topic, 0, 10)
	g.CommitOffset(t, group, topic, 5)
	flags := []string{"--config", g.path("causeway.yaml"), "--source-name", "groups", "--topics", topic, "--groups", group, "--sync-interval", "100ms"}
	m := newMirror(t, "groups", flags...)
	m.Start()
	check := func() string {
		return harness.Run(t, append([]string{"causeway", "check", "--state", "state"}, flags...)...).String()
	}
	for _, missing := range []struct {
		name, principal string
		op              kadm.ACLOperation
	}{{"Describe", reader, kadm.OpDescribe}, {"Read", writer, kadm.OpRead}} {
		denial := cluster.Identity{Principal: principal(missing.principal)}.Denial(cluster.GroupACL(missing.name, group))
		require.Contains(t, check(), denial)
		awaitGroup(t, m, group, "failed", "unauthorized")
		g.allow(t, kadm.NewACLs().Groups(group).Allow(principal(missing.principal)).Operations(missing.op))
	}
	// Source and target are one cluster here, so the group is exact for only one round. The next round finds the offset of the
	// copy, which is not mirrored.
	g.AwaitCommittedOffset(t, group, "copy."+topic, 5)
	syncRecordACL := cluster.GroupACL("Read", lineage.SyncPrefix+group).String()
	require.Contains(t, check(), syncRecordACL)
	g.allow(t, kadm.NewACLs().Groups(lineage.SyncPrefix+group).Allow(principal(writer)).Operations(kadm.OpRead))
	testkit.AwaitTrue(t, func() bool { return !strings.Contains(check(), syncRecordACL) })
}
