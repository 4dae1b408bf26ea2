package faults_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/loops"
	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

// groupStatus is a consumer group in an API response.
type groupStatus struct {
	State, Problem string
	LastSync       time.Time `json:"last_sync"`
}

// awaitGroup waits until the mirror reports the given state and problem for a group.
func (m *mirrorProcess) awaitGroup(t *testing.T, group, state, problem string) (g groupStatus) {
	t.Helper()
	for deadline := time.Now().Add(catchUpTimeout); ; sleep(t, 50*time.Millisecond) {
		code, body := get(t, m.api(t)+"/api/v1/groups/"+group)
		if code == http.StatusOK && json.Unmarshal([]byte(body), &g) == nil && g.State == state && g.Problem == problem {
			return g
		}
		require.True(t, time.Now().Before(deadline), "group %s is not %s %s: %s", group, state, problem, body)
	}
}

// cli runs a command of the causeway program against the mirror.
func (m *mirrorProcess) cli(t *testing.T, args ...string) (string, error) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), program, append(args, "--api", m.api(t))...).CombinedOutput()
	return string(out), err
}

// groupSyncMetric returns the value of a metric of group sync that has only the route label.
func (m *mirrorProcess) groupSyncMetric(t *testing.T, name string) float64 {
	t.Helper()
	_, body := get(t, m.api(t)+"/metrics")
	match := regexp.MustCompile(`(?m)^causeway_group_sync_` + name + `\{.*\} (\S+)$`).FindStringSubmatch(body)
	require.NotNil(t, match, name)
	value, err := strconv.ParseFloat(match[1], 64)
	require.NoError(t, err)
	return value
}

// awaitRounds waits for a round of group sync that starts after the call.
func (m *mirrorProcess) awaitRounds(t *testing.T) {
	t.Helper()
	rounds := m.groupSyncMetric(t, "round_seconds_count")
	for deadline := time.Now().Add(catchUpTimeout); m.groupSyncMetric(t, "round_seconds_count") < rounds+2; sleep(t, 50*time.Millisecond) {
		require.True(t, time.Now().Before(deadline), "group sync has stopped")
	}
}

// groupAdmin reads and commits the offsets of partition 0 of a topic with an independent client.
type groupAdmin struct {
	*kadm.Client

	topic string
}

func newGroupAdmin(t *testing.T, k *kafkatest.Cluster, topic string) groupAdmin {
	t.Helper()
	return groupAdmin{kadm.NewClient(k.Client(t)), topic}
}

func (a groupAdmin) commit(t *testing.T, group string, offset int64) {
	t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(a.topic, 0, offset, -1)
	for deadline := time.Now().Add(catchUpTimeout); ; sleep(t, 50*time.Millisecond) {
		err := a.CommitAllOffsets(t.Context(), group, offsets)
		if err == nil {
			return
		}
		require.True(t, time.Now().Before(deadline), "commit for group %s: %v", group, err)
	}
}

// offset returns the committed offset, whose field At is -1 if there is none.
func (a groupAdmin) offset(t *testing.T, group string) kadm.Offset {
	t.Helper()
	all, _ := a.FetchOffsets(t.Context(), group) // the callers poll, or expect an offset
	if one, found := all.Lookup(a.topic, 0); found {
		return one.Offset
	}
	return kadm.Offset{At: -1}
}

func (a groupAdmin) await(t *testing.T, group string, offset int64) {
	t.Helper()
	for deadline := time.Now().Add(catchUpTimeout); a.offset(t, group).At != offset; sleep(t, 50*time.Millisecond) {
		require.True(t, time.Now().Before(deadline), "group %s is at offset %d, expected %d", group, a.offset(t, group).At, offset)
	}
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
	ctx, cancel := context.WithTimeout(t.Context(), catchUpTimeout)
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

// purge deletes the records of partition 0 before an offset, as retention does.
func (a groupAdmin) purge(t *testing.T, before int64) {
	t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(a.topic, 0, before, -1)
	deleted, err := a.DeleteRecords(t.Context(), offsets)
	require.NoError(t, err)
	require.NoError(t, deleted.Error())
}

// groupRoute is a mirror of one topic whose source log starts at offset 1000, so that its offsets differ from the
// target's. The topic has 100 records.
type groupRoute struct {
	*mirrorProcess

	src, dst       *kafkatest.Cluster
	source, target groupAdmin
	prefix         string // of the selected groups
}

func newGroupRoute(t *testing.T, src, dst *kafkatest.Cluster) *groupRoute {
	t.Helper()
	topic := kafkatest.Name(t, "orders")
	r := &groupRoute{
		src: src, dst: dst, prefix: kafkatest.Name(t, "g-"), source: newGroupAdmin(t, src, topic), target: newGroupAdmin(t, dst, topic+".copy"),
	}
	src.CreateTopic(t, topic, 1, nil)
	load(t, src, topic, 0, 1100)
	r.source.purge(t, 1000)
	// With this commit interval, the checkpoints are current only if group sync asks for them.
	r.mirrorProcess = newMirrorProcess(t, "mirror", routeFlags(src.ProxyBootstrap(), dst.Bootstrap(), topic,
		"--rename", "{topic}.copy", "--sync-interval", "100ms", "--commit-interval", "1h")...)
	return r
}

func (r *groupRoute) startSync(t *testing.T) {
	t.Helper()
	r.start(t, "--groups", r.prefix+".*")
}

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
	consumer, _ := consumeInGroup(t, src, group, r.source.topic, 50)
	consumer.Close()
	r.startSync(t)
	r.awaitGroup(t, group, "exact", "")
	require.Equal(t, int32(-1), r.target.offset(t, group).LeaderEpoch)
	commits := r.groupSyncMetric(t, "commits_total")
	r.awaitRounds(t)
	require.InDelta(t, commits, r.groupSyncMetric(t, "commits_total"), 0, "an unchanged round has committed offsets")

	r.source.commit(t, group, 1020) // a rewind is followed while the target has the synced offset
	r.target.await(t, group, 20)
	r.source.commit(t, group, 1050)
	r.target.await(t, group, 50)

	consumer, read := consumeInGroup(t, dst, group, r.target.topic, 10)
	require.Equal(t, kafkatest.Records(t, src.Bootstrap(), r.source.topic)[0][50].Value, read[0].Value)
	for _, offset := range []int64{1090, 1010} {
		r.source.commit(t, group, offset)
		r.awaitRounds(t)
		r.awaitGroup(t, group, "skipped", "active_on_target")
		require.Equal(t, int64(60), r.target.offset(t, group).At)
	}
	_, err := r.cli(t, "groups", "sync", group, "--force")
	require.Error(t, err, "a group with members was forced")

	consumer.Close()
	r.awaitGroup(t, group, "skipped", "target_offset_wins")
	require.Equal(t, int64(60), r.target.offset(t, group).At)
	out, err := r.cli(t, "groups", "describe", group)
	require.NoError(t, err, out)
	require.Regexp(t, `-0 +1,010 +\S+-0 +60 +skipped`, out)
	out, err = r.cli(t, "groups", "sync", group, "--force")
	require.NoError(t, err, out)
	require.Equal(t, int64(10), r.target.offset(t, group).At)
	out, err = r.cli(t, "groups", "list")
	require.NoError(t, err, out)
	require.Regexp(t, `billing +exact`, out)
}

// Brokers before Kafka 2.6 do not list the state of a group, so only the coordinator protects a group with members.
// They also need one OffsetFetch request per group.
func TestActiveGroupIsProtectedByItsCoordinator(t *testing.T) {
	t.Parallel()
	dst := kafkatest.Shared(t, kafkatest.Kafka4)
	const offsetCommit, offsetFetch, findCoordinator, listGroups = 8, 9, 10, 16
	dst.Broker(0).Proxy().LimitVersions(map[int16]int16{offsetCommit: 3, offsetFetch: 3, findCoordinator: 1, listGroups: 1})
	r := newGroupRoute(t, kafkatest.Shared(t, kafkatest.Kafka3), dst)
	r.args = append(r.args, "--target", strings.Join(dst.ProxyBootstrap(), ","))
	group := r.prefix + "billing"
	r.source.commit(t, group, 1000)
	r.startSync(t)
	r.target.await(t, group, 0)
	consumeInGroup(t, dst, group, r.target.topic, 10)
	r.source.commit(t, group, 1090)
	r.awaitGroup(t, group, "skipped", "active_on_target")
	require.Equal(t, int64(10), r.target.offset(t, group).At)
}

// All records are deleted before the mirror starts. A target offset of 100 would be a negative lag.
func TestGroupOffsetStaysInsideTargetLog(t *testing.T) {
	t.Parallel()
	r := newGroupRoute(t, kafkatest.Shared(t, kafkatest.Kafka3), kafkatest.Shared(t, kafkatest.Kafka4))
	r.source.purge(t, 1100)
	other := newGroupAdmin(t, r.src, kafkatest.Name(t, "unmirrored"))
	r.src.CreateTopic(t, other.topic, 1, nil)
	r.source.commit(t, r.prefix+"at-end", 1100)
	r.source.commit(t, r.prefix+"expired", 1050)
	r.source.commit(t, r.prefix+"beyond", 5000)
	other.commit(t, r.prefix+"unmirrored", 0)
	r.startSync(t)
	r.target.await(t, r.prefix+"at-end", 0)
	r.target.await(t, r.prefix+"expired", 0)
	r.awaitGroup(t, r.prefix+"beyond", "skipped", "beyond_source_end")
	r.awaitGroup(t, r.prefix+"unmirrored", "skipped", "topic_not_mirrored")
	require.Equal(t, int64(-1), r.target.offset(t, r.prefix+"beyond").At)
	r.awaitRounds(t)
	_, reported := get(t, r.api(t)+"/api/v1/events?type=group_sync_failed")
	for _, problem := range []string{"beyond_source_end", "topic_not_mirrored"} {
		require.Equal(t, 1, strings.Count(reported, problem), reported)
	}
}

// The group is ahead of the mirror when its offset is last read. A new process corrects the offset without the source.
func TestClampedGroupIsCorrectedWithoutSource(t *testing.T) {
	t.Parallel()
	r := newGroupRoute(t, kafkatest.Shared(t, kafkatest.Kafka3), kafkatest.Shared(t, kafkatest.Kafka4))
	group := r.prefix + "billing"
	r.startSync(t)
	r.caughtUp(t, r.source.topic)
	out, err := r.cli(t, "topics", "pause", r.source.topic)
	require.NoError(t, err, out)
	require.Eventually(t, func() bool { return r.partitions(t, r.source.topic)[0].State == "paused" }, catchUpTimeout, 20*time.Millisecond)
	load(t, r.src, r.source.topic, 1100, 100)
	r.source.commit(t, group, 1170)
	r.target.await(t, group, 100)
	r.awaitGroup(t, group, "earlier", "")
	r.kill(t)

	r.start(t) // copies the remaining records, without group sync
	require.Eventually(t, func() bool { return len(r.partitions(t, r.source.topic)) == 1 }, catchUpTimeout, 20*time.Millisecond)
	out, err = r.cli(t, "topics", "resume", r.source.topic)
	require.NoError(t, err, out)
	r.caughtUp(t, r.source.topic)
	r.stop(t)
	require.Equal(t, int64(100), r.target.offset(t, group).At)

	r.src.Broker(0).Proxy().Refuse()
	r.startSync(t)
	r.target.await(t, group, 170)
	r.awaitGroup(t, group, "failed", "source_unavailable")
}

// groupSyncWithSourceBrokerDown makes one of three source brokers unreachable, and later stops it. The groups of the
// other coordinators must keep syncing.
func groupSyncWithSourceBrokerDown(t *testing.T, src *kafkatest.Cluster) {
	t.Helper()
	r := newGroupRoute(t, src, kafkatest.Shared(t, kafkatest.Kafka4))
	var all, healthy, affected []string
	for i := range 30 {
		all = append(all, fmt.Sprintf("%s%d", r.prefix, i))
	}
	advance := func(offset int64, expected []string) {
		for _, group := range all {
			r.source.commit(t, group, 1000+offset)
		}
		for _, group := range expected {
			r.target.await(t, group, offset)
		}
	}
	r.startSync(t)
	r.caughtUp(t, r.source.topic)
	advance(10, all)
	coordinators := r.source.FindGroupCoordinators(t.Context(), all...)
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
	for offset := range int64(3) {
		advance(20+offset, healthy)
	}
	for _, group := range affected {
		r.awaitGroup(t, group, "failed", "source_unavailable")
	}
	r.awaitGroup(t, healthy[0], "exact", "")
	elapsed := time.Since(unreachable).Seconds()
	require.GreaterOrEqual(t, r.groupSyncMetric(t, "age_seconds"), elapsed)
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
	load(t, g.Cluster, topic, 0, 10)
	newGroupAdmin(t, g.Cluster, topic).commit(t, group, 5)
	flags := []string{"--config", g.path("causeway.yaml"), "--source-name", "groups", "--topics", topic, "--groups", group, "--sync-interval", "100ms"}
	m := newMirrorProcess(t, "groups", flags...)
	m.start(t)
	check := func() string {
		out, _ := exec.CommandContext(t.Context(), program, append([]string{"check", "--state", "state"}, flags...)...).CombinedOutput()
		return string(out)
	}
	for _, missing := range []struct {
		name, principal string
		op              kadm.ACLOperation
	}{{"Describe", reader, kadm.OpDescribe}, {"Read", writer, kadm.OpRead}} {
		denial := fmt.Sprintf("denies %s on group %s to principal %s", missing.name, group, principal(missing.principal))
		require.Contains(t, check(), denial)
		m.awaitGroup(t, group, "failed", "unauthorized")
		g.allow(t, kadm.NewACLs().Groups(group).Allow(principal(missing.principal)).Operations(missing.op))
	}
	// Source and target are one cluster here, so the group is exact for only one round. The next round finds the offset of the
	// copy, which is not mirrored.
	newGroupAdmin(t, g.Cluster, "copy."+topic).await(t, group, 5)
	require.Contains(t, check(), "denies Read on group "+loops.SyncPrefix+group)
	g.allow(t, kadm.NewACLs().Groups(loops.SyncPrefix+group).Allow(principal(writer)).Operations(kadm.OpRead))
	require.Eventually(t, func() bool { return !strings.Contains(check(), "no Read on groups") }, catchUpTimeout, 50*time.Millisecond)
}
