package worker

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zookeeper"
	"github.com/causeway-mirror/causeway/statemodel"
	"github.com/causeway-mirror/causeway/test/kit/kafkad"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// recorder is a fake data path that records its calls and can inject failures.
type recorder struct {
	mu        sync.Mutex
	running   map[route.Partition]bool
	suspended bool
	resumed   int
	breaks    int // number of remaining calls of Online that fail

	settings map[string]route.TopicSettings
	done     []string // the commands that were executed
	reset    map[route.Partition]bool
	cut      int // number of upcoming offset resets that are stored but still return an error
}

func (r *recorder) Online(_ context.Context, p route.Partition) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.breaks > 0 {
		r.breaks--
		return errors.New("an invariant is broken")
	}
	r.running[p] = true
	return nil
}

func (r *recorder) Offline(_ context.Context, p route.Partition) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.running, p)
	return nil
}

func (r *recorder) Suspend() { r.hold(true) }
func (r *recorder) Resume()  { r.hold(false) }

func (r *recorder) hold(on bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.suspended = on
	if !on {
		r.resumed++
	}
}

func (r *recorder) look(f func(*recorder) bool) func() bool {
	return func() bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		return f(r)
	}
}

func (r *recorder) runs(n int) func() bool {
	return r.look(func(r *recorder) bool { return len(r.running) == n && !r.suspended })
}

// fixture is a worker and a controller on a real ZooKeeper. The worker connects through a proxy.
type fixture struct {
	*recorder

	cluster string
	proxy   *kafkatest.Proxy
	member  *zookeeper.Member
	model   *statemodel.Model
	session *helix.Session
	admin   *helix.Admin
	end     func() error
}

// A test that cuts the worker off from ZooKeeper uses shortSession.
const shortSession, longSession = 2 * time.Second, time.Minute

func newMember(address, cluster string, session time.Duration) *zookeeper.Member {
	cfg := helix.DefaultParticipantConfig()
	cfg.ZooKeeper = address
	cfg.Cluster = helix.Cluster(cluster)
	cfg.SessionTimeout = session
	cfg.Instance = "w1"
	return zookeeper.NewMember(cfg, "http://w1:8080", hclog.NewNullLogger(), prometheus.NewRegistry())
}

func newFixture(t *testing.T, cluster string, session time.Duration) *fixture {
	t.Helper()
	server := kafkatest.SharedZooKeeper(t)
	proxy := server.Proxy()
	st := &fixture{cluster: cluster, proxy: proxy, recorder: &recorder{
		running: map[route.Partition]bool{}, settings: map[string]route.TopicSettings{}, reset: map[route.Partition]bool{},
	}}
	at := helix.Config{ZooKeeper: server.Addr(), Cluster: helix.Cluster(cluster), SessionTimeout: time.Minute}
	var err error
	st.session, err = helix.Open(t.Context(), at, hclog.NewNullLogger())
	require.NoError(t, err)
	t.Cleanup(st.session.Close)
	st.admin = helix.NewAdmin(st.session, at.Cluster)

	happened := events.NewLog(route.Route{}, "w1", 10, hclog.NewNullLogger(), prometheus.NewRegistry())
	st.model = statemodel.New(statemodel.Deps{Partitions: st.recorder, Events: happened, Log: hclog.NewNullLogger()})
	st.member = newMember(proxy.Addr(), cluster, session)
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	ended := make(chan error, 1)
	go func() { ended <- st.member.Run(ctx, newHandler(st.model, st.recorder, hclog.NewNullLogger())) }() // the test waits for this goroutine
	st.end = sync.OnceValue(func() error { cancel(); return <-ended })
	t.Cleanup(func() { require.NoError(t, st.end()) })
	return st
}

// lead creates the cluster and runs a Helix controller until the test ends.
func (st *fixture) lead(t *testing.T, address string) {
	t.Helper()
	require.NoError(t, st.admin.CreateCluster(t.Context(), map[string]string{"allowParticipantAutoJoin": "true"}))
	cfg := helix.DefaultControllerConfig()
	cfg.Config, cfg.Name = helix.Config{ZooKeeper: address, Cluster: helix.Cluster(st.cluster), SessionTimeout: time.Minute}, "c"
	c := helix.NewController(cfg, helix.ControllerDeps{
		Log: hclog.NewNullLogger(), Registerer: prometheus.NewRegistry(),
		Lead: func(ctx context.Context, _ *helix.Leadership) error { <-ctx.Done(); return nil },
	})
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	ended := make(chan error, 1)
	go func() { ended <- c.Run(ctx) }() // the test's cleanup waits for this goroutine
	t.Cleanup(func() { cancel(); require.NoError(t, <-ended) })
}

func (st *fixture) assign(t *testing.T, topic string, partitions int) {
	t.Helper()
	is := helix.NewIdealState(topic, partitions, 1)
	for p := range partitions {
		is.Assign(strconv.Itoa(p), "w1", helix.Online)
	}
	require.NoError(t, st.admin.AddResource(t.Context(), is))
}

func (st *fixture) states(t *testing.T, topic string) []string {
	t.Helper()
	states, err := st.admin.CurrentStates(t.Context(), "w1", topic)
	if err != nil {
		return nil
	}
	var all []string
	for p, s := range states {
		all = append(all, p+" "+string(s))
	}
	slices.Sort(all)
	return all
}

// Regression test: if the worker cannot join the cluster, /readyz must say why.
func TestZooKeeperConnectionErrorIsReportedImmediately(t *testing.T) {
	t.Parallel()
	ports, err := kafkad.FreePorts(1)
	require.NoError(t, err)
	address := "127.0.0.1:" + strconv.Itoa(ports[0])
	m := newMember(address, "mirrors", longSession)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- m.Run(ctx, nil) }() // the test waits for this goroutine below
	testkit.AwaitTrue(t, func() bool {
		why := m.Status().Reason
		return strings.Contains(why, address) && strings.Contains(why, "connection refused")
	})
	cancel()
	require.NoError(t, <-ended)
}

func TestMemberFollowsTheAssignment(t *testing.T) {
	t.Parallel()
	st := newFixture(t, "member-does", longSession)
	require.Empty(t, st.member.Status().Session)
	require.Contains(t, st.member.Status().Reason, st.proxy.Addr())
	testkit.AwaitTrue(t, func() bool {
		return strings.Contains(st.member.Status().Reason, "controller")
	}, "the reason must say that no controller has set up the cluster")
	st.lead(t, kafkatest.SharedZooKeeper(t).Addr())
	st.assign(t, "orders", 5)
	testkit.AwaitTrue(t, st.runs(5))
	address := helix.Cluster(st.cluster).Property("causeway", "workers", "w1")
	testkit.AwaitTrue(t, func() bool {
		record, stat, err := st.session.GetRecord(t.Context(), address, nil)
		return err == nil && record.Simple["address"] == "http://w1:8080" && stat.Owner != ""
	})

	require.NoError(t, st.admin.DropResource(t.Context(), "orders"))
	testkit.AwaitTrue(t, st.runs(0))
	testkit.AwaitTrue(t, func() bool { return len(st.model.States()) == 0 }, "a dropped topic must be forgotten")

	st.assign(t, "again", 3)
	testkit.AwaitTrue(t, st.runs(3))
	require.NoError(t, st.end())
	require.True(t, st.runs(0)(), "partitions must stop when the member leaves")
	found, _, err := st.session.Exists(t.Context(), address, nil)
	require.NoError(t, err)
	require.False(t, found)
}

func TestMemberLeavesErrorByItself(t *testing.T) {
	t.Parallel()
	st := newFixture(t, "member-error", longSession)
	st.lead(t, kafkatest.SharedZooKeeper(t).Addr())
	st.mu.Lock()
	st.breaks = 4
	st.mu.Unlock()
	st.assign(t, "broken", 2)
	testkit.AwaitTrue(t, st.runs(2))
	testkit.AwaitTrue(t, func() bool { return slices.Equal(st.states(t, "broken"), []string{"0 ONLINE", "1 ONLINE"}) })
	st.mu.Lock()
	defer st.mu.Unlock()
	require.Zero(t, st.breaks)
}

// The tests of package helix show that the suspension comes before the session can expire.
func TestSilentZooKeeperSuspendsThePartitions(t *testing.T) {
	t.Parallel()
	st := newFixture(t, "member-silent", shortSession)
	st.lead(t, kafkatest.SharedZooKeeper(t).Addr())
	st.assign(t, "quiet", 3)
	testkit.AwaitTrue(t, st.runs(3))

	st.proxy.Blackhole()
	suspended := st.look(func(r *recorder) bool { return r.suspended })
	testkit.AwaitTrue(t, suspended)
	require.NoError(t, st.proxy.Heal())
	testkit.AwaitTrue(t, st.runs(3))

	st.proxy.Refuse()
	testkit.AwaitTrue(t, suspended)
	testkit.AwaitTrue(t, func() bool {
		live, err := st.session.Children(t.Context(), "/"+st.cluster+"/LIVEINSTANCES", nil)
		return err == nil && len(live) == 0
	})
	require.NoError(t, st.proxy.Heal())
	testkit.AwaitTrue(t, st.runs(3), "the worker must rejoin")
	testkit.AwaitTrue(t, func() bool { return len(st.states(t, "quiet")) == 3 })
}
