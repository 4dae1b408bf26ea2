package coordination_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/config/agreement"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/kafka/statelog"
	"github.com/causeway-mirror/causeway/internal/kv"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/coordinationtest"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// embedded is a deployment on an embedded cluster. Its nodes share one store, unless a test opens another.
type embedded struct {
	deployment

	fake  *kfake.Cluster
	store kv.Store
}

func newEmbedded(t *testing.T) *embedded {
	t.Helper()
	fake := kfaketest.NewCluster(t, kfake.GroupMinSessionTimeout(time.Millisecond))
	d := deployment{t: t, state: statelog.DefaultConfig(), node: coordination.DefaultNodeConfig(), group: coordination.DefaultKafkaGroup()}
	d.state.Topic = "state"
	d.group.Name = "group"
	d.group.HeartbeatInterval = 50 * time.Millisecond
	d = d.via(fake.ListenAddrs())
	return &embedded{deployment: d, fake: fake, store: d.nodes().Store()}
}

// running is a node with both roles, and its worker.
type running struct {
	*coordination.Node

	route  *coordination.RouteClient
	member coordination.Member
	work   counter
	exit   atomic.Pointer[error] // the result of Member.Run
}

func (e *embedded) start(id string, process *coordination.Process, routes ...map[string]route.Digests) *running {
	cfg := e.node
	cfg.ID = id
	cfg.Process = process
	cfg.Worker = true
	cfg.Candidate = true
	cfg.Address = "http://" + id
	r := &running{Node: coordination.NewNode(e.t.Context(), cfg, e.store, e.group, hclog.NewNullLogger())}
	for _, digests := range routes {
		r.Describe(digests)
	}
	r.route = r.Route(coordinationtest.RouteName)
	r.member = r.route.Member()
	e.t.Cleanup(func() { r.route.Close(); r.Close() })
	background(e.t, func(ctx context.Context) { r.exit.Store(new(r.member.Run(ctx, &r.work))) })
	return r
}

// awaitRoster waits until each node names the leader and counts the given number of workers.
func awaitRoster(t *testing.T, leader string, workers int, nodes ...*running) {
	t.Helper()
	for _, n := range nodes {
		testkit.AwaitTrue(t, func() bool {
			found, _ := n.route.Leader(t.Context())
			endpoints, _ := n.route.Workers(t.Context())
			return n.exit.Load() != nil || found.ID == leader && len(endpoints) == workers
		})
		require.Nil(t, n.exit.Load(), "the worker has stopped")
	}
}

func (e *embedded) client(id string) *kgo.Client {
	client := kfaketest.NewClient(e.t, e.fake, kgo.ClientID(id))
	return client
}

func (e *embedded) describe() kmsg.DescribeGroupsResponseGroup {
	response, err := (&kmsg.DescribeGroupsRequest{Groups: []string{e.group.Name}}).RequestWith(e.t.Context(), e.client("test"))
	require.NoError(e.t, err)
	return response.Groups[0]
}

// intrude joins the group as a client that cannot write to the state topic, and returns after the rebalance.
func (e *embedded) intrude(protocolType, metadata string) *kmsg.JoinGroupResponse {
	client, request := e.client("intruder"), kmsg.NewPtrJoinGroupRequest()
	request.Group = e.group.Name
	request.ProtocolType = protocolType
	request.SessionTimeoutMillis = 120_000
	request.RebalanceTimeoutMillis = 120_000
	request.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "roster-v1", Metadata: []byte(metadata)}}
	for {
		response, err := request.RequestWith(e.t.Context(), client)
		require.NoError(e.t, err)
		request.MemberID = response.MemberID
		if response.ErrorCode != kerr.MemberIDRequired.Code {
			require.NoError(e.t, kerr.ErrorForCode(response.ErrorCode))
			return response
		}
	}
}

// evict removes members from the group, which needs only Read on the group.
func (e *embedded) evict(members ...string) {
	request := &kmsg.LeaveGroupRequest{Group: e.group.Name}
	for _, id := range members {
		request.Members = append(request.Members, kmsg.LeaveGroupRequestMember{MemberID: id})
	}
	_, err := request.RequestWith(e.t.Context(), e.client("test"))
	require.NoError(e.t, err)
}

func TestGroupMemberCannotEndOrReplaceAProcess(t *testing.T) {
	t.Parallel()
	for _, metadata := range []string{`{"id":"p0","session":"0","worker":true,"candidate":true,"leading":true,"admitted":true,"known":true}`, "no JSON"} {
		e := newEmbedded(t)
		p0 := e.start("p0", nil)
		awaitRoster(t, "p0", 1, p0)
		e.intrude("causeway", metadata)
		testkit.AwaitTrue(t, func() bool { return e.describe().State == "Stable" })
		require.Never(t, func() bool {
			leader, _ := p0.route.Leader(t.Context())
			return p0.exit.Load() != nil || p0.Problem() != nil || leader.Address != "http://p0"
		}, 300*time.Millisecond, 10*time.Millisecond)
	}
}

// The group coordinator stores the metadata and the assignments of all members in one record of at most 1 MiB.
func TestFiftyProcessesWithALongIncludeListLeaveTheGroupMetadataEmpty(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	e, f := newEmbedded(t), config.DefaultForRun()
	e.group.HeartbeatInterval = 250 * time.Millisecond
	for i := range 600 {
		f.Route.Topics.Include = append(f.Route.Topics.Include, fmt.Sprintf("%s-%03d", strings.Repeat("t", 46), i))
	}
	nodes := make([]*running, 50)
	for i := range nodes {
		nodes[i] = e.start(fmt.Sprintf("p%02d", i), nil, map[string]route.Digests{coordinationtest.RouteName: agreement.Fingerprints(f.SectionRoute(), nil)[route.AllTopics]})
	}
	awaitRoster(t, "p00", len(nodes), nodes...)
	var group kmsg.DescribeGroupsResponseGroup
	testkit.AwaitTrue(t, func() bool { group = e.describe(); return group.State == "Stable" })
	require.Len(t, group.Members, len(nodes))
	for _, member := range group.Members {
		require.LessOrEqual(t, len(member.ProtocolMetadata)+len(member.MemberAssignment), 1)
	}
}

func TestMemberThatStallsTheRebalanceIsNamed(t *testing.T) {
	t.Parallel()
	e := newEmbedded(t)
	e.group.SessionTimeout = time.Second
	intruder := e.intrude("causeway", "") // it never joins again, so the next rebalance waits for it
	p0 := e.start("p0", nil)
	testkit.AwaitTrue(t, func() bool { return strings.Contains(fmt.Sprint(p0.Problem()), `"intruder" on 127.0.0.1`) })
	e.evict(intruder.MemberID)
	awaitRoster(t, "p0", 1, p0)
	testkit.AwaitTrue(t, func() bool { return p0.Problem() == nil })
}

func TestMissingGroupCoordinatorIsNamed(t *testing.T) {
	t.Parallel()
	e := newEmbedded(t)
	var repaired atomic.Bool
	e.fake.ControlKey(int16(kmsg.FindCoordinator), func(r kmsg.Request) (kmsg.Response, error, bool) {
		e.fake.KeepControl()
		missing := kmsg.FindCoordinatorResponseCoordinator{Key: e.group.Name, NodeID: -1, ErrorCode: kerr.CoordinatorNotAvailable.Code}
		return &kmsg.FindCoordinatorResponse{Version: r.GetVersion(), Coordinators: []kmsg.FindCoordinatorResponseCoordinator{missing}}, nil, !repaired.Load()
	})
	p0 := e.start("p0", nil)
	testkit.AwaitTrue(t, func() bool { return p0.Problem() != nil })
	require.ErrorIs(t, p0.Problem(), kerr.CoordinatorNotAvailable)
	require.ErrorContains(t, p0.Problem(), "offsets.topic.replication.factor")
	repaired.Store(true)
	awaitRoster(t, "p0", 1, p0)
}

func TestForeignProtocolRefusesOnlyAProcessThatWasNeverAdmitted(t *testing.T) {
	t.Parallel()
	own := newEmbedded(t)
	taken := newEmbedded(t)
	process := coordination.NewProcess()
	awaitRoster(t, "p0", 1, own.start("p0", process))
	consumer := taken.intrude("consumer", "")
	admitted, fresh := taken.start("p0", process), taken.start("p1", nil)
	testkit.AwaitTrue(t, func() bool { return fresh.exit.Load() != nil && admitted.Problem() != nil })
	require.ErrorIs(t, *fresh.exit.Load(), coordination.ErrRefused)
	require.ErrorIs(t, admitted.Problem(), kerr.InconsistentGroupProtocol)
	taken.evict(consumer.MemberID)
	_, err := (&kmsg.DeleteGroupsRequest{Groups: []string{taken.group.Name}}).RequestWith(t.Context(), taken.client("test"))
	require.NoError(t, err) // unlike a broker, the embedded cluster keeps the protocol type of an empty group
	awaitRoster(t, "p0", 1, admitted)
}

// Two names in the configuration can lead to the same cluster.
func TestTwoNodesOfOneProcessInOneGroupAreOneProcess(t *testing.T) {
	t.Parallel()
	e, process := newEmbedded(t), coordination.NewProcess()
	first := e.start("p0", process)
	second := e.start("p0", process)
	other := e.start("p1", nil)
	awaitRoster(t, "p0", 2, first, second, other)
	first.Close()
	awaitRoster(t, "p0", 2, second, other)
	require.NoError(t, second.Problem())
}

func TestOldestProcessLeadsAgainAfterAnEviction(t *testing.T) {
	t.Parallel()
	e := newEmbedded(t)
	oldest := e.start("z", nil)
	awaitRoster(t, "z", 1, oldest)
	member := e.describe().Members[0].MemberID
	younger := e.start("a", nil)
	awaitRoster(t, "z", 2, oldest, younger)
	e.evict(member)
	testkit.AwaitTrue(t, func() bool { g := e.describe(); return g.State == "Stable" && len(g.Members) == 2 })
	awaitRoster(t, "z", 2, oldest, younger)
	testkit.AwaitTrue(t, func() bool {
		keys, err := e.store.Keys(t.Context(), "nodes/")
		return err == nil && len(keys) == 2
	}, "the record of the evicted member is never deleted")
}

func TestAdmittedProcessWithADuplicateIDKeepsRunningButStartsNothing(t *testing.T) {
	t.Parallel()
	e, ctx := newEmbedded(t), t.Context()
	leader := campaign(t, e.nodes(), "controller")()
	older := coordination.NewProcess()
	awaitRoster(t, "w", 1, newEmbedded(t).start("w", older))
	younger := e.start("w", nil)
	create := func(names ...string) {
		for _, name := range names {
			topic := orders("w")
			topic.Name = name
			require.NoError(t, leader.Create(ctx, topic))
		}
	}
	awaitOnline := func(c *counter, n int32) {
		t.Helper()
		testkit.AwaitTrue(t, func() bool { return c.online.Load() == n })
	}
	create("dropped", "paused", "kept")
	awaitOnline(&younger.work, 3)

	winner := coordination.NewNode(ctx, coordination.NodeConfig{Process: older, ID: "w", Worker: true}, e.store, e.group, hclog.NewNullLogger())
	t.Cleanup(winner.Close)
	winner.Join()
	testkit.AwaitTrue(t, func() bool { return errors.Is(younger.Problem(), coordination.ErrDuplicateID) })
	testkit.AwaitTrue(t, func() bool { return errors.Is(winner.Conflict(), coordination.ErrDuplicateID) })
	create("new")
	require.NoError(t, leader.Drop(ctx, "dropped"))
	require.NoError(t, leader.Configure(ctx, "paused", func(s *route.TopicSettings) { s.Paused = true }))
	testkit.AwaitTrue(t, func() bool { return (*younger.work.settings.Load())["paused"].Paused })
	awaitOnline(&younger.work, 2)
	require.EqualValues(t, 1, younger.work.interruptions.Load())

	client, work := winner.Route(coordinationtest.RouteName), &counter{}
	t.Cleanup(client.Close)
	background(t, func(ctx context.Context) { _ = client.Member().Run(ctx, work) })
	awaitOnline(work, 3)
	awaitOnline(&younger.work, 0)

	winner.Close()
	awaitOnline(&younger.work, 3)
	require.NoError(t, younger.Problem())
	require.Nil(t, younger.exit.Load())
}

func TestProcessWhoseRecordIsRejectedReportsIt(t *testing.T) {
	t.Parallel()
	p0 := newEmbedded(t).start(strings.Repeat("p", kv.MaxEntryBytes), nil)
	testkit.AwaitTrue(t, func() bool { return errors.Is(p0.Problem(), kv.ErrRejected) })
}

func TestRoutesOfTwoNodesOfOneProcessAreComparedTogether(t *testing.T) {
	t.Parallel()
	e := newEmbedded(t)
	var nodes []*running
	for _, id := range []string{"p0", "p1"} {
		process := coordination.NewProcess()
		for _, name := range []string{coordinationtest.RouteName, "other"} {
			nodes = append(nodes, e.start(id, process))
			nodes[len(nodes)-1].Describe(map[string]route.Digests{name: {}})
		}
	}
	testkit.AwaitTrue(t, func() bool {
		return len(nodes[0].RoutesOfOthers()) == 2 && len(nodes[0].route.Differences()) == 0
	})
}

func TestClosedConnectionOfAMemberIsNotBlamedOnTheSecuritySettings(t *testing.T) {
	t.Parallel()
	e := newEmbedded(t)
	p0 := e.start("p0", nil)
	awaitRoster(t, "p0", 1, p0)
	e.fake.ControlKey(int16(kmsg.Heartbeat), func(kmsg.Request) (kmsg.Response, error, bool) {
		e.fake.KeepControl()
		return nil, errors.New("close the connection"), true
	})
	testkit.AwaitTrue(t, func() bool { return errors.Is(p0.Problem(), io.EOF) })
	require.NotErrorAs(t, p0.Problem(), new(*kgo.ErrFirstReadEOF))
}
