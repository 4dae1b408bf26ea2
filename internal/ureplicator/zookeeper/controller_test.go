package zookeeper

import (
	"context"
	"encoding/json"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/format"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/state"
	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// idle is a worker whose partition state transitions succeed immediately.
type idle struct{}

func (idle) Transition(context.Context, helix.Transition) error { return nil }
func (idle) Reset(context.Context, []helix.Partition)           {}
func (idle) Suspend()                                           {}
func (idle) Resume()                                            {}

// fixture is a controller on a real ZooKeeper.
type fixture struct {
	*controller.Controller

	backend   *spy
	zookeeper string
	cluster   helix.Cluster
	session   *helix.Session // for inspecting the tree and for simulating other writers
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	r := &fixture{zookeeper: kafkatest.SharedZooKeeper(t).Addr() + "/" + kafkatest.Name(t, "root"), cluster: "mirrors"}
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
	defer cancel()
	cfg := helix.DefaultConfig()
	cfg.ZooKeeper, cfg.Cluster = r.zookeeper, r.cluster
	var err error
	r.session, err = helix.Open(ctx, cfg, hclog.NewNullLogger())
	require.NoError(t, err)
	t.Cleanup(r.session.Close)
	return r
}

// start runs the controller until the test ends, and returns its Term once it is the leader.
func (r *fixture) start(t *testing.T) *controller.Term {
	t.Helper()
	cfg := helix.DefaultControllerConfig()
	cfg.ZooKeeper = r.zookeeper
	cfg.Cluster = r.cluster
	cfg.Name = "c1"
	h := NewCoordinator(cfg, "http://c1", hclog.NewNullLogger(), prometheus.NewRegistry())
	t.Cleanup(h.Close)
	r.backend = &spy{Coordinator: h}
	registry := prometheus.NewRegistry()
	who := route.Route{Source: "a", Target: "b", Instance: "1"}
	var err error
	r.Controller, err = controller.New(controller.DefaultConfig(), controller.Deps{
		Log: hclog.NewNullLogger(), Registerer: registry, Route: who, ID: "c1", Coordinator: r.backend,
		Events: events.NewLog(who, "c1", 100, hclog.NewNullLogger(), registry),
	})
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- r.Run(ctx) }() // the test's cleanup waits for this goroutine
	t.Cleanup(func() {
		cancel()
		require.NoError(t, <-done)
	})
	var term *controller.Term
	testkit.AwaitTrue(t, func() bool {
		term, err = r.Term()
		return err == nil
	})
	return term
}

// join runs a worker until the test ends.
func (r *fixture) join(t *testing.T, name string) {
	t.Helper()
	cfg := helix.DefaultParticipantConfig()
	cfg.ZooKeeper = r.zookeeper
	cfg.Cluster = r.cluster
	cfg.Instance = name
	p := helix.NewParticipant(cfg, helix.ParticipantDeps{Handler: idle{}, Log: hclog.NewNullLogger(), Registerer: prometheus.NewRegistry()})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- p.Run(ctx) }() // the test's cleanup waits for this goroutine
	t.Cleanup(func() {
		cancel()
		<-done
	})
}

// online waits until the given number of partitions is online.
func online(t *testing.T, term *controller.Term, partitions int) {
	t.Helper()
	testkit.AwaitTrue(t, func() bool { return term.Validator.Validate().Online == partitions }, "%d partitions online", partitions)
}

func TestExistingUReplicatorClusterIsAdopted(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	ctx := t.Context()
	admin := helix.NewAdmin(r.session, r.cluster)
	require.NoError(t, admin.CreateCluster(ctx, map[string]string{"allowParticipantAutoJoin": "true", "AutoBalancing": "enable"}))
	ideal := helix.NewIdealState("orders", 3, 1)
	ideal.Assign("0", "w_1", helix.Online)
	ideal.Assign("1", "w_1", helix.Offline) // blacklisted
	require.NoError(t, admin.AddResource(ctx, ideal))
	require.NoError(t, r.session.CreateAll(ctx, r.cluster.Root()+"/BLACKLISTED_TOPICS/gone", nil))
	for path, text := range map[string]string{ // znodes that other tools may have left
		"/IDEALSTATES/cut":   `{"id":"cut","simpleF`,
		"/IDEALSTATES/other": `{"id":"other","simpleFields":{"REBALANCE_MODE":"FULL_AUTO","STATE_MODEL_DEF_REF":"MasterSlave"},"mapFields":{},"listFields":{}}`,
		"/IDEALSTATES/odd":   `{"id":"odd","simpleFields":{"REBALANCE_MODE":"CUSTOMIZED","STATE_MODEL_DEF_REF":"OnlineOffline","NUM_PARTITIONS":"x"},"mapFields":{"odd_0":{"w_1":"ONLINE"}},"listFields":{}}`,
	} {
		require.NoError(t, r.session.CreateAll(ctx, r.cluster.Root()+path, []byte(text)))
	}
	r.join(t, "w_1")
	term := r.start(t)
	testkit.AwaitTrue(t, func() bool {
		topic, view, err := term.Topics.Topic("orders")
		return err == nil && topic.Owner(2) == "w_1" && view[0]["w_1"] == coordination.Online && view[2]["w_1"] == coordination.Online
	}, "a partition without a worker gets one")
	require.Equal(t, []route.Partition{part("orders", 1)}, term.Partitions.Blacklisted())
	require.Equal(t, map[string]bool{"gone": true}, term.State().Excluded)
	require.NoError(t, term.Topics.Add(ctx, "payments", 2))
	online(t, term, 4)
}

// Regression test: a controller must be able to become the leader even if the cluster settings are unreadable.
func TestMalformedSettingsDoNotPreventLeadership(t *testing.T) {
	t.Parallel()
	for name, text := range map[string]string{"cut": `{"id":"mirrors","simpleF`, "empty": ""} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newFixture(t)
			ctx := t.Context()
			require.NoError(t, helix.NewAdmin(r.session, r.cluster).CreateCluster(ctx, map[string]string{"allowParticipantAutoJoin": "true"}))
			require.NoError(t, r.session.Put(ctx, r.cluster.Root()+"/CONFIGS/PARTICIPANT/w_1", []byte(`{"id":"w_1"}`)))
			for _, dir := range []string{"MESSAGES", "CURRENTSTATES", "ERRORS", "STATUSUPDATES"} {
				require.NoError(t, r.session.Put(ctx, r.cluster.Root()+"/INSTANCES/w_1/"+dir, nil))
			}
			require.NoError(t, r.session.Put(ctx, r.cluster.Root()+"/CONFIGS/CLUSTER/mirrors", []byte(text)))
			r.join(t, "w_1")
			term := r.start(t)
			require.True(t, term.Rebalancer.Balancing())
			require.NoError(t, term.Topics.Add(ctx, "orders", 1))
			online(t, term, 1)
		})
	}
}

// Regression test: the controller must not overwrite a topic's unreadable ideal state, and must still rebalance the
// other topics.
func TestUnreadableIdealStateIsKeptAndBlocksNoOtherTopic(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	ctx := t.Context()
	admin := helix.NewAdmin(r.session, r.cluster)
	require.NoError(t, admin.CreateCluster(ctx, map[string]string{"allowParticipantAutoJoin": "true"}))
	const unreadable = `{"id":"before","simpleFields":{"NUM_PARTITIONS":"2"`
	require.NoError(t, r.session.CreateAll(ctx, r.cluster.Root()+"/IDEALSTATES/before", []byte(unreadable)))
	term := r.start(t)
	r.join(t, "w_1")
	testkit.AwaitTrue(t, func() bool { return term.State().Workers["w_1"].Usable() })
	var invalid *route.InvalidError
	require.ErrorAs(t, term.Topics.Expand(ctx, "before", 2), &invalid, "as discovery does")
	require.ErrorAs(t, term.Topics.Add(ctx, "before", 2), &invalid)
	require.ErrorAs(t, term.Workers.Move(ctx, part("before", 0), "w_1"), &invalid)

	require.NoError(t, term.Topics.Add(ctx, "later", 1))
	require.NoError(t, term.Topics.Add(ctx, "good", 1))
	online(t, term, 2)
	_, err := r.session.Set(ctx, r.cluster.Root()+"/IDEALSTATES/later", []byte(unreadable), helix.AnyVersion)
	require.NoError(t, err)
	r.join(t, "w_2")
	testkit.AwaitTrue(t, func() bool { return term.State().Workers["w_2"].Usable() })
	require.NoError(t, term.Workers.Drain(ctx, "w_1", true))
	_, err = term.Rebalancer.Rebalance(ctx)
	require.NoError(t, err)
	require.Equal(t, "w_2", term.State().Topics["good"].Owner(0))
	require.Equal(t, map[string]bool{"before": true, "later": true}, term.State().Unreadable)
	for _, name := range []string{"before", "later"} {
		text, _, err := r.session.Get(ctx, r.cluster.Root()+"/IDEALSTATES/"+name, nil)
		require.NoError(t, err)
		require.Len(t, text, len(unreadable), name)
		require.False(t, json.Valid(text), "%s was overwritten", name)
	}

	repaired, err := helix.NewIdealState("later", 3, 1).Record.Encode()
	require.NoError(t, err)
	_, err = r.session.Set(ctx, r.cluster.Root()+"/IDEALSTATES/later", repaired, helix.AnyVersion)
	require.NoError(t, err)
	require.NoError(t, term.Topics.Delete(ctx, "before"))
	testkit.AwaitTrue(t, func() bool {
		s := term.State()
		return len(s.Unreadable) == 0 && s.Topics["later"].Partitions == 3
	})
	require.NoError(t, term.Topics.Add(ctx, "before", 2))
}

// Regression test: a mistyped partition count exhausted the leader's memory.
func TestAnIdealStateOfTwoBillionPartitionsIsBounded(t *testing.T) {
	c := &cluster{warned: map[string]bool{}, log: hclog.NewNullLogger()}
	ideal := helix.NewIdealState("t", 2_000_000_000, 1)
	ideal.Assign("2", "w1", helix.Online)
	ideal.Assign("2000000000", "w1", helix.Online)
	topic := c.topicLocked("t", ideal)
	require.EqualValues(t, 3, topic.Partitions)
	require.Len(t, topic.Assigned, 1)
}

// Regression test: an update must replace a malformed ZooKeeper record instead of failing.
func TestAdminWritesReplaceUnreadableRecords(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	ctx := t.Context()
	term := r.start(t)
	r.join(t, "w_1")
	testkit.AwaitTrue(t, func() bool { return term.State().Workers["w_1"].Usable() })
	require.NoError(t, term.Topics.Add(ctx, "orders", 1))
	for _, path := range []string{"topics/orders", "commands/orders/0", "pins/orders/0"} {
		require.NoError(t, r.session.CreateAll(ctx, r.cluster.Property(propertyNode)+"/"+path, []byte(`{"id":"x"`)))
	}
	require.NoError(t, term.Partitions.PauseTopic(ctx, "orders", true))
	require.NoError(t, term.Partitions.Retry(ctx, part("orders", 0)))
	require.NoError(t, term.Workers.Move(ctx, part("orders", 0), "w_1"))
	for _, path := range []string{"topics/orders", "commands/orders/0", "pins/orders/0"} {
		_, _, err := r.session.GetRecord(ctx, r.cluster.Property(propertyNode)+"/"+path, nil)
		require.NoError(t, err, path)
	}
}

// Regression test: a former leader could still exclude topics.
func TestFormerLeaderCannotExcludeTopics(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	ctx := t.Context()
	term := r.start(t)
	require.NoError(t, term.Topics.Exclude(ctx, "before", true))
	require.NoError(t, term.Topics.Exclude(ctx, "before", true), "repeating the call is not an error")
	at := r.cluster.Property(propertyNode, "epoch")
	text, _, err := r.session.Get(ctx, at, nil)
	require.NoError(t, err)
	_, err = r.session.Set(ctx, at, text, helix.AnyVersion) // simulates the next leader
	require.NoError(t, err)
	require.ErrorIs(t, term.Topics.Exclude(ctx, "x", true), route.ErrNotLeader)
	require.ErrorIs(t, term.Topics.Exclude(ctx, "before", false), route.ErrNotLeader)
	names, err := r.session.Children(ctx, r.cluster.Root()+"/BLACKLISTED_TOPICS", nil)
	require.NoError(t, err)
	require.Equal(t, []string{"before"}, names)
}

// Regression test: while one caller is connecting to ZooKeeper, other callers must still return when their own timeouts
// expire.
func TestLeaderLookupHonorsItsTimeoutWithoutZooKeeper(t *testing.T) {
	cfg := helix.DefaultControllerConfig()
	cfg.ZooKeeper = "127.0.0.1:1"
	cfg.Cluster = "mirrors"
	cfg.Name = "c1"
	h := NewCoordinator(cfg, "http://c1", hclog.NewNullLogger(), prometheus.NewRegistry())
	<-h.connecting // simulates another caller that is connecting
	short, stop := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer stop()
	_, err := h.Workers(short)
	require.ErrorIs(t, err, context.DeadlineExceeded)
	_, err = h.Leader(short)
	require.NoError(t, err)
	h.connecting <- struct{}{}
	h.Close()
}

func TestOthersWritesAreSeenAndNotUndone(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	term := r.start(t)
	r.join(t, "w_1")
	ctx := t.Context()
	admin := helix.NewAdmin(r.session, r.cluster)
	require.NoError(t, term.Topics.Add(ctx, "orders", 2))
	online(t, term, 2)
	require.NoError(t, r.session.Update(ctx, r.cluster.Root()+"/IDEALSTATES/orders", "orders", func(record *helix.Record) error {
		s := helix.IdealState{Record: record}
		s.Record.Simple["OWN"] = "kept"
		s.Assign("0", "w_1", helix.Offline)
		return nil
	}))
	require.NoError(t, term.Topics.Expand(ctx, "orders", 3))
	ideal, err := admin.IdealState(ctx, "orders")
	require.NoError(t, err)
	require.Equal(t, 3, ideal.Partitions())
	require.Equal(t, "kept", ideal.Record.Simple["OWN"])
	require.Equal(t, map[string]string{"w_1": "OFFLINE"}, ideal.Record.Map["0"])

	require.NoError(t, admin.SetConfig(ctx, map[string]string{"AutoBalancing": "disable"}))
	testkit.AwaitTrue(t, func() bool { return !term.Rebalancer.Balancing() })
	require.NoError(t, admin.AddTag(ctx, "w_1", "blacklisted"))
	testkit.AwaitTrue(t, func() bool { return term.State().Workers["w_1"].Draining })
	require.NoError(t, r.session.CreateAll(ctx, r.cluster.Root()+"/BLACKLISTED_TOPICS/x", nil))
	testkit.AwaitTrue(t, func() bool { return term.State().Excluded["x"] })
	require.NoError(t, term.Topics.Exclude(ctx, "x", false))
	require.NoError(t, term.Topics.Delete(ctx, "orders"))
	require.NoError(t, term.Topics.Add(ctx, "orders", 1), "a topic may be added again at once")
	require.ErrorIs(t, term.Workers.Drain(ctx, "nosuch", true), route.ErrNotFound)
}

// Regression test: it must be possible to move a partition to a worker that was just enabled. A late watch event may
// still report that worker as draining.
func TestEnabledWorkerDoesNotDrainAgain(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	term := r.start(t)
	r.join(t, "w_1")
	testkit.AwaitTrue(t, func() bool { return term.State().Workers["w_1"].Usable() })
	for range 20 {
		require.NoError(t, term.Workers.Drain(t.Context(), "w_1", true))
		require.NoError(t, term.Workers.Drain(t.Context(), "w_1", false))
		r.backend.cluster.Load().refresh() // applies the ZooKeeper watch events that have arrived so far
		require.False(t, term.State().Workers["w_1"].Draining)
	}
	require.NoError(t, helix.NewAdmin(r.session, r.cluster).AddTag(t.Context(), "w_1", drainTag))
	testkit.AwaitTrue(t, func() bool { return term.State().Workers["w_1"].Draining }, "a change by another writer takes effect")
}

func TestPinsOutliveATerm(t *testing.T) { //nolint:tparallel // the subtest is the first term
	t.Parallel()
	r := newFixture(t)
	ctx := t.Context()
	t.Run("first", func(t *testing.T) {
		term := r.start(t)
		r.join(t, "w_1")
		r.join(t, "w_2")
		testkit.AwaitTrue(t, func() bool {
			s := term.State()
			return s.Workers["w_1"].Usable() && s.Workers["w_2"].Usable()
		})
		require.NoError(t, term.Topics.Add(ctx, "orders", 4))
		for p := range int32(4) {
			require.NoError(t, term.Workers.Move(ctx, part("orders", p), "w_2"))
		}
		online(t, term, 4)
	})
	r.join(t, "w_1")
	r.join(t, "w_2")
	term := r.start(t)
	online(t, term, 4)
	require.Len(t, term.State().Pins, 4)
	_, err := term.Rebalancer.Rebalance(ctx)
	require.NoError(t, err)
	require.Equal(t, map[string]int{"w_2": 4}, term.Validator.Validate().Ideal)
	require.NoError(t, term.Workers.Move(ctx, part("orders", 0), ""))
	require.Len(t, term.State().Pins, 3)
}

// Regression test: after a topic is deleted and added again, its partitions must no longer be pinned to their old
// workers.
func TestPinsAreDeletedWithTheirTopic(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	term := r.start(t)
	r.join(t, "w_1")
	testkit.AwaitTrue(t, func() bool { return term.State().Workers["w_1"].Usable() })
	for _, name := range []string{"orders", "payments"} {
		require.NoError(t, term.Topics.Add(t.Context(), name, 1))
		require.NoError(t, term.Workers.Move(t.Context(), part(name, 0), "w_1"))
	}
	require.NoError(t, term.Topics.Delete(t.Context(), "orders"))
	require.Equal(t, map[route.Partition]string{part("payments", 0): "w_1"}, term.State().Pins)
	topics, err := r.session.Children(t.Context(), r.cluster.Property(propertyNode, pinsNode), nil)
	require.NoError(t, err)
	require.Equal(t, []string{"payments"}, topics)
}

func TestAddingATopicDoesNotDisturbManyRunningTopics(t *testing.T) {
	t.Parallel()
	topics, partitions := 100, int32(10)
	if testkit.Long() {
		topics = 1000
	}
	r := newFixture(t)
	term := r.start(t)
	for _, name := range []string{"w_1", "w_2", "w_3"} {
		r.join(t, name)
	}
	testkit.AwaitTrue(t, func() bool {
		s := term.State()
		return s.Workers["w_1"].Usable() && s.Workers["w_2"].Usable() && s.Workers["w_3"].Usable()
	})
	all := state.Snapshot{Version: format.Version}
	for i := range topics {
		all.Topics = append(all.Topics, state.Topic{Topic: "topic-" + partitionName(int32(i)), Partitions: partitions})
	}
	_, restoreErr := term.Backups.Restore(t.Context(), all)
	require.NoError(t, restoreErr)
	online(t, term, topics*int(partitions))
	before := term.State().Topics
	require.NoError(t, term.Topics.Add(t.Context(), "one-more", 3))
	online(t, term, topics*int(partitions)+3)
	for name, topic := range before {
		require.Equal(t, topic.Version, term.State().Topics[name].Version, name)
	}
}

// Regression test: the controller must keep watching the settings after they are deleted and recreated, for example by
// a restore.
func TestRecreatedSettingsAreWatched(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	ctx := t.Context()
	term := r.start(t)
	settings := r.cluster.Root() + "/CONFIGS/CLUSTER/mirrors"
	require.NoError(t, r.session.CreateAll(ctx, r.cluster.Root()+"/BLACKLISTED_TOPICS/before", nil))
	testkit.AwaitTrue(t, func() bool { return term.State().Excluded["before"] })
	require.NoError(t, r.session.DeleteTree(ctx, settings))
	for _, name := range []string{"one", "two"} { // excluded topics are read together with the cluster settings
		require.NoError(t, r.session.CreateAll(ctx, r.cluster.Root()+"/BLACKLISTED_TOPICS/"+name, nil))
		testkit.AwaitTrue(t, func() bool { return term.State().Excluded[name] })
	}
	require.NoError(t, r.session.CreateAll(ctx, settings, []byte(`{"id":"mirrors","simpleFields":{"AutoBalancing":"disable"},"mapFields":{},"listFields":{}}`)))
	testkit.AwaitTrue(t, func() bool { return !term.Rebalancer.Balancing() })
}

// Only the leader writes settings and commands. They are stored where the workers read them, and they survive a change
// of leader.
func TestSettingsAndCommandsAreStoredInZooKeeper(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	ctx := t.Context()
	term := r.start(t)
	require.NoError(t, term.Topics.Add(ctx, "orders", 2))
	require.NoError(t, term.Partitions.PauseTopic(ctx, "orders", true))
	require.NoError(t, term.Partitions.LimitPartition(ctx, part("orders", 1), route.Limits{RecordsPerSecond: 5}))
	record, _, err := r.session.GetRecord(ctx, r.cluster.Property("causeway", "topics", "orders"), nil)
	require.NoError(t, err)
	require.Equal(t, "orders", record.ID)
	require.Equal(t, map[string]string{"paused": "true"}, record.Simple)
	require.Equal(t, map[string]map[string]string{"1": {"records_per_second": "5"}}, record.Map)

	command := func() map[string]string {
		record, _, err := r.session.GetRecord(ctx, r.cluster.Property("causeway", "commands", "orders", "0"), nil)
		require.NoError(t, err)
		return record.Simple
	}
	require.NoError(t, term.Partitions.Retry(ctx, part("orders", 0)))
	require.Equal(t, map[string]string{"command": "retry"}, command())
	require.NoError(t, term.Partitions.Reset(ctx, part("orders", 0), offsetSpec(t, "7")))
	require.NoError(t, term.Partitions.Retry(ctx, part("orders", 0)))
	require.Equal(t, map[string]string{"command": "reset", "to": "7"}, command(), "a retry does not replace a reset")

	// other tools may store arbitrary data
	require.NoError(t, r.session.CreateAll(ctx, r.cluster.Property("causeway", "topics", "cut"), []byte("{")))
	h := &cluster{term: r.backend.cluster.Load().term, cluster: r.cluster, log: hclog.NewNullLogger()}
	require.NoError(t, h.readSettings(ctx))
	require.Equal(t, term.State().Settings, h.settings, "the next leader reads the same")

	require.NoError(t, term.Topics.Delete(ctx, "orders"))
	require.True(t, term.State().Paused("orders"), "the pause lasts while the partitions go offline")
	require.NoError(t, term.Topics.Add(ctx, "orders", 2))
	require.Empty(t, term.State().Settings)
	require.NoError(t, h.readSettings(ctx))
	require.True(t, h.settings["orders"].IsZero(), "a topic that is added again starts without stored settings")
	pending, _, err := r.session.Exists(ctx, r.cluster.Property("causeway", "commands", "orders"), nil)
	require.NoError(t, err)
	require.False(t, pending, "a topic that is added again starts without commands")
	_, err = r.session.Set(ctx, r.cluster.Property("causeway", "epoch"), nil, helix.AnyVersion) // simulates an election
	require.NoError(t, err)
	require.ErrorIs(t, r.backend.cluster.Load().Configure(ctx, "late", func(t *route.TopicSettings) { t.Paused = true }), route.ErrNotLeader)
	require.ErrorIs(t, r.backend.cluster.Load().Command(ctx, part("late", 0), route.Command{}), route.ErrNotLeader)
}

func part(topic string, p int32) route.Partition { return route.Partition{Topic: topic, Partition: p} }

func offsetSpec(t *testing.T, text string) route.OffsetSpec {
	t.Helper()
	p, err := route.ParseOffsetSpec(text)
	require.NoError(t, err)
	return p
}

// spy records the coordination.Cluster that the latest leader election provided.
type spy struct {
	*Coordinator

	cluster atomic.Pointer[cluster]
}

func (s *spy) Campaign(ctx context.Context, lead func(context.Context, coordination.Cluster) error) error {
	return s.Coordinator.Campaign(ctx, func(ctx context.Context, c coordination.Cluster) error {
		s.cluster.Store(c.(*cluster))
		return lead(ctx, c)
	})
}

// Regression test: the coordinator of a route campaigns again in each term of the deployment. The second campaign
// registered the metrics again, and the process panicked.
func TestCoordinatorCampaignsAgain(t *testing.T) {
	t.Parallel()
	r, cfg := newFixture(t), helix.DefaultControllerConfig()
	cfg.ZooKeeper = r.zookeeper
	cfg.Cluster = r.cluster
	cfg.Name = "c1"
	h := NewCoordinator(cfg, "http://c1", hclog.NewNullLogger(), prometheus.NewRegistry())
	t.Cleanup(h.Close)
	var terms []int
	for campaign := range 2 {
		ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
		require.NoError(t, h.Campaign(ctx, func(context.Context, coordination.Cluster) error {
			terms = append(terms, campaign)
			cancel()
			return nil
		}))
		cancel()
	}
	require.Equal(t, []int{0, 1}, terms)
}
