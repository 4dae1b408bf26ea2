package cutover

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/storetest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestMain(m *testing.M) { testkit.Main(m) }

func orders() route.Partition { return route.Partition{Topic: "orders"} }

// newCluster returns a cluster whose topic orders has n records of a size in bytes.
func newCluster(t *testing.T, n, size int) *boundary.Cluster {
	t.Helper()
	fake := kfaketest.NewCluster(t, kfake.SeedTopics(1, "orders"))
	producer := kfaketest.NewClient(t, fake, kgo.DefaultProduceTopic("orders"), kgo.ProducerLinger(0))
	for range n { // all records are equal, also between two clusters
		require.NoError(t, producer.ProduceSync(t.Context(), &kgo.Record{Value: make([]byte, size), Timestamp: time.UnixMilli(1)}).FirstErr())
	}
	return connect(t, cluster.Config{Name: "c", Bootstrap: fake.ListenAddrs()})
}

func connect(t *testing.T, cfg cluster.Config) *boundary.Cluster {
	t.Helper()
	client, err := wire.NewClient(cfg, hclog.NewNullLogger())
	require.NoError(t, err)
	t.Cleanup(client.Close)
	coordinators, err := groups.NewClient(cfg, time.Minute, hclog.NewNullLogger())
	require.NoError(t, err)
	t.Cleanup(coordinators.Close)
	return &boundary.Cluster{ReadCommitted: true, Client: client, Groups: coordinators}
}

// fakeRoute is the durable state of a route. It implements the interfaces of Deps, and calls wrote after each write.
type fakeRoute struct {
	*storetest.Dir

	wrote    func()
	assigned atomic.Bool
	manager  *Manager
	unmapped bool // the target topic is unknown
	excluded bool
	follower bool                  // another process leads the direction
	onRemove func(context.Context) // may be nil
}

func (r *fakeRoute) write(ctx context.Context, do func() error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	defer r.wrote()
	return do()
}

func (r *fakeRoute) SwapDocument(ctx context.Context, name string, old, next []byte) error {
	return r.write(ctx, func() error { return r.Store.SwapDocument(ctx, name, old, next) })
}

func (r *fakeRoute) BeginAll(ctx context.Context, all []offsets.BeginRequest) error {
	return r.write(ctx, func() error { return r.Store.BeginAll(ctx, all) })
}

func (r *fakeRoute) Stop(ctx context.Context, _ []string) error {
	return r.write(ctx, func() error { r.assigned.Store(false); return nil })
}

func (r *fakeRoute) Resume(ctx context.Context, _ map[string]int32) error {
	return r.write(ctx, func() error { r.assigned.Store(true); return nil })
}

func (r *fakeRoute) Topics(context.Context) (map[string]observe.Topic, error) {
	topics := map[string]observe.Topic{"orders": {Target: "orders", Partitions: 1}}
	if r.unmapped {
		topics["orders"] = observe.Topic{}
	}
	maps.DeleteFunc(topics, func(string, observe.Topic) bool { return !r.assigned.Load() })
	return topics, nil
}

func (r *fakeRoute) Status(ctx context.Context) (*status.Status, error) {
	return r.LastStatus(), ctx.Err()
}

func (*fakeRoute) LastStatus() *status.Status {
	p := status.UnknownPartition(orders())
	p.State = status.StateMirroring
	return &status.Status{Partitions: status.Partitions{&p}}
}

func (*fakeRoute) LostPromotions(context.Context) (map[string]observe.Topic, error) {
	return map[string]observe.Topic{}, nil
}

func (*fakeRoute) All(context.Context) (map[string]lineage.Promotion, error) {
	return map[string]lineage.Promotion{}, nil
}

func (*fakeRoute) SelectedPromoted(context.Context, bool) ([]string, error) { return nil, nil }

func (*fakeRoute) Permit(string, string) error                      { return nil }
func (*fakeRoute) Targets(context.Context) (map[string]bool, error) { return map[string]bool{}, nil }

func (*fakeRoute) Reverse() route.ReverseState                             { return route.ReverseState{} }
func (*fakeRoute) Unselected(map[string]observe.Topic) []string            { return nil }
func (*fakeRoute) Paused() bool                                            { return false }
func (*fakeRoute) Others() Others                                          { return Others{} }
func (*fakeRoute) Allows(map[string]observe.Topic) error                   { return nil }
func (*fakeRoute) Discover(context.Context) error                          { return nil }
func (*fakeRoute) CommitCheckpoints(context.Context)                       {}
func (*fakeRoute) Stopped(context.Context, []string) error                 { return nil }
func (*fakeRoute) Record(context.Context) error                            { return nil }
func (*fakeRoute) DeleteHops(context.Context, map[string]string) error     { return nil }
func (*fakeRoute) Prepare(context.Context, map[string]observe.Topic) error { return nil }
func (*fakeRoute) Rebind(context.Context) error                            { return nil }
func (*fakeRoute) SetUses(context.Context, route.Uses) error               { return nil }
func (r *fakeRoute) RemoveReverse(ctx context.Context) error {
	if r.onRemove != nil {
		r.onRemove(ctx)
	}
	return nil
}
func (*fakeRoute) Check(context.Context, map[string]observe.Topic) error { return nil }
func (*fakeRoute) Select([]string) (map[string]string, error)            { return map[string]string{}, nil }
func (*fakeRoute) CopyOnly() map[string]route.CopyOnly                   { return nil }
func (*fakeRoute) CopyOnlyByConfig(string) route.CopyOnly                { return "" }
func (*fakeRoute) IsCopyOnlyTarget(string) bool                          { return false }
func (r *fakeRoute) Excluded(string) bool                                { return r.excluded }
func (r *fakeRoute) Manager() (*Manager, bool)                           { return r.manager, true }

func (*fakeRoute) Obstacles(context.Context, map[string]observe.Topic) (map[string]error, error) {
	return map[string]error{}, nil
}

func (r *fakeRoute) OwnObstacles(ctx context.Context, topics map[string]observe.Topic) (map[string]error, error) {
	return r.Obstacles(ctx, topics)
}

// pair is a route that has mirrored the source offsets 2 to 4 to the target offsets 0 to 2, and its reverse direction.
type pair struct {
	t                *testing.T
	a, b             *boundary.Cluster
	forward, reverse *fakeRoute
	writesLeft       atomic.Int64 // the leader is killed when this reaches 0
	kill             func()

	sourceAdmin, targetAdmin TopicAdmin
	configs                  ConfigSyncer // may be nil
}

func newPair(t *testing.T, a, b *boundary.Cluster) *pair {
	t.Helper()
	p := &pair{t: t, a: a, b: b, sourceAdmin: fixedConfigs{&oldSource{}}, targetAdmin: fixedConfigs{&oldSource{}}}
	open := func() *fakeRoute {
		store, err := storetest.OpenDir(t.TempDir())
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, store.Close()) })
		return &fakeRoute{Dir: store, wrote: func() {
			if p.writesLeft.Add(-1) == 0 {
				p.kill()
			}
		}}
	}
	p.forward, p.reverse = open(), open()
	p.forward.assigned.Store(true)
	var m offsets.MapBuilder
	m.Add(2, 0, 3)
	require.NoError(t, p.forward.Begin(t.Context(), nil, offsets.Checkpoint{Partition: orders(), SourceOffset: 5, TargetOffset: 3, ProducerID: 7, LeaderEpoch: -1, Clean: true}.WithMap(&m)))
	return p
}

// start starts a new leader, which runs until ctx ends.
func (p *pair) start(ctx context.Context) *sync.WaitGroup {
	var leader sync.WaitGroup
	cfg := DefaultConfig()
	cfg.Quiet = 0
	cfg.Poll = time.Millisecond
	cfg.ReadTimeout = time.Minute
	cfg.CreatesTopics = true
	manage := func(way route.Direction, r, other *fakeRoute, source, target *boundary.Cluster) {
		log, reg := hclog.NewNullLogger(), prometheus.NewRegistry()
		r.manager = New(cfg, Deps{
			PurgedOnTarget: new(groups.Client).Purged, // it sends no request without a repartition topic

			Log: log, Registerer: reg, Events: events.NewLog(route.Route{}, "", 10, log, reg),
			Route: route.Route{Name: "a-b", Direction: way}, Store: r, Mirror: r, Selection: r, Assignment: r, Lineage: r,
			Ignored: func() []status.Ignore { return nil }, Opposite: other, Source: source, Target: target,
			Configs:        p.configs,
			GroupSelection: groupsync.New(groupsync.DefaultConfig(), groupsync.Deps{Registerer: reg}),
			TargetName:     func(topic string) string { return topic },
			SourceAdmin:    p.sourceAdmin, TargetAdmin: p.targetAdmin, AddedHeaders: func(string) []batch.Header { return nil },
		})
	}
	manage(route.Forward, p.forward, p.reverse, p.a, p.b)
	manage(route.Reverse, p.reverse, p.forward, p.b, p.a)
	runs := []func(context.Context) error{p.forward.manager.Lead(ctx)}
	if !p.reverse.follower {
		runs = append(runs, p.reverse.manager.Lead(ctx))
	}
	for _, run := range runs {
		leader.Go(func() { _ = run(ctx) })
	}
	_, _ = p.reverse.manager.leading(ctx) // Start reports the end of the term
	return &leader
}

// lead runs a cutover with a new leader. It returns false if the leader was killed.
func (p *pair) lead(req Request) (Plan, bool) {
	ctx, kill := context.WithCancel(p.t.Context())
	p.kill = kill
	defer p.start(ctx).Wait()
	defer kill()
	plan, err := p.forward.manager.Start(ctx, req)
	testkit.AwaitTrue(p.t, func() bool {
		if err == nil && plan.State == planstate.Running {
			plan, err = p.forward.manager.Plan(ctx, plan.ID)
		}
		return err != nil || plan.State.Finished()
	})
	if ctx.Err() != nil {
		return plan, false
	}
	require.NoError(p.t, err)
	return plan, true
}

func TestNextLeaderFinishesAfterEveryWrite(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	a, b := newCluster(t, 5, 1), newCluster(t, 3, 1)
	for writes := int64(1); ; writes++ {
		p := newPair(t, a, b)
		p.writesLeft.Store(writes)
		for _, kind := range []Kind{Promote, Undo, Promote, Failback} {
			req := Request{Kind: kind}
			plan, survived := p.lead(req)
			if !survived {
				plan, _ = p.lead(req)
			}
			at := fmt.Sprintf("%s, killed after write %d", kind, writes)
			require.Equal(t, planstate.Done, plan.State, at)
			require.Equal(t, []Partition{{Topic: "orders", TargetTopic: "orders", SourceOffset: 5, TargetOffset: 3, SourceEnd: 5}}, plan.Partitions, at)
			require.Equal(t, kind == Undo, p.forward.assigned.Load(), at)
			require.Equal(t, kind == Failback, p.reverse.assigned.Load(), at)
		}
		stored, err := p.reverse.Load(t.Context(), []route.Partition{orders()})
		require.NoError(t, err)
		require.EqualValues(t, 3, stored[orders()].SourceOffset)
		require.Equal(t, offsets.Translation{Offset: 3, Precision: offsets.Exact}, stored[orders()].Translate(1))
		if p.writesLeft.Load() > 0 {
			require.Greater(t, writes, int64(20))
			return
		}
	}
}

// run runs a cutover that must finish.
func (p *pair) run(o Options) Plan {
	p.t.Helper()
	plan, _ := p.lead(Request{Options: o})
	require.Equal(p.t, planstate.Done, plan.State, plan.Reason)
	return plan
}

// storePromotion promotes the topic orders in the stored records, without a plan.
func storePromotion(t *testing.T, documents offsets.DocumentStore, promotion *topicstate.Promotion) {
	t.Helper()
	store := topicstate.NewStore(documents, func() bool { return true })
	require.NoError(t, store.Load(t.Context()))
	next, err := store.Table().Records["orders"].After(topicstate.Promote, topicstate.State{})
	require.NoError(t, err)
	require.NoError(t, store.Put(t.Context(), topicstate.Change{
		Transitions: map[string]topicstate.Transition{"orders": {State: next, Target: "orders"}},
		Promoted:    map[string]*topicstate.Promotion{"orders": promotion},
	}))
}

func TestRepeatedFailbackKeepsALaterFailoverOfTheOppositeDirection(t *testing.T) {
	t.Parallel()
	p := newPair(t, newCluster(t, 5, 1), newCluster(t, 3, 1))
	p.run(Options{Kind: Promote})
	p.reverse.wrote = func() {
		if p.reverse.assigned.Load() {
			p.kill()
		}
	}
	_, survived := p.lead(Request{Kind: Failback})
	require.False(t, survived)
	p.reverse.wrote = func() {}
	p.reverse.assigned.Store(false)
	storePromotion(t, p.reverse, &topicstate.Promotion{Plan: "later"})
	ctx, cancel := context.WithCancel(t.Context())
	defer p.start(ctx).Wait()
	defer cancel()
	testkit.AwaitTrue(t, func() bool {
		plans, err := p.forward.manager.Plans(ctx)
		return err == nil && plans[len(plans)-1].State == planstate.Done
	})
	require.False(t, p.reverse.assigned.Load())
}

func TestFailoverRecordsAPromotionWhosePlanWasLost(t *testing.T) {
	t.Parallel()
	p := newPair(t, newCluster(t, 5, 1), newCluster(t, 3, 1))
	storePromotion(t, p.forward, &topicstate.Promotion{Plan: "lost", Partitions: make([]topicstate.Offsets, 1)})
	p.run(Options{Kind: Failover, Accept: status.Accepted{status.RiskSourceReachable}})
	p.run(Options{Kind: Failback})
}

func TestPromotionsAreUnknownUntilTheyHaveBeenRead(t *testing.T) {
	t.Parallel()
	m := New(DefaultConfig(), Deps{Registerer: prometheus.NewRegistry()})
	m.Lead(t.Context())
	_, ofRoute := m.Facts([]string{"orders"})
	require.True(t, status.Has(ofRoute, status.PromotionsUnknown))
}

func TestOppositeDirectionThatIsStartingIsNoLossOfLeadership(t *testing.T) {
	t.Parallel()
	starting := &fakeRoute{manager: New(DefaultConfig(), Deps{Registerer: prometheus.NewRegistry()})}
	_, err := new(Deps{Opposite: starting}).awaitOpposite(t.Context())
	require.Error(t, err)
	require.NotErrorIs(t, err, route.ErrNotLeader)
}

func TestRefusalsOfAFailoverReachTheVerdict(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 0, 0)
	forward := newPair(t, c, c).forward
	m := New(DefaultConfig(), Deps{
		Registerer: prometheus.NewRegistry(), Store: forward, Mirror: forward, Opposite: forward, Source: c, Target: c,
		Selection: forward, Ignored: func() []status.Ignore { return nil },
	})
	m.Lead(t.Context())
	leader := m.active()
	require.NoError(t, leader.load(t.Context()))
	blocked := func(target string) bool {
		forward.unmapped = target == ""
		m.Compare(t.Context())
		return len(m.Comparison([]string{"orders"}).Blockers.Conditions) > 0
	}
	require.False(t, blocked("orders"))
	require.True(t, blocked(""), "the target topic is unknown")
	written := offsets.NoRoute()
	written.TargetCluster = "another"
	require.NoError(t, forward.SaveRoute(t.Context(), written))
	require.True(t, blocked("orders"), "the target has another cluster ID")
}

func TestMissingIsExactOnlyIfTheSourceWasRead(t *testing.T) {
	t.Parallel()
	measured := topicstate.Offsets{Source: 5, End: 7, Measured: true}
	lastKnown := topicstate.Offsets{Source: 5, End: 5}
	unknown := topicstate.Offsets{Source: 5, End: -1}
	type missing struct{ exactly, atLeast int64 }
	for want, parts := range map[missing][]topicstate.Offsets{
		{4, 4}:  {measured, measured},
		{-1, 2}: {measured, unknown},
		{-1, 0}: {lastKnown},
	} {
		var totals Totals
		totals.setPartitions(partitionsOf(map[string]*topicstate.Promotion{"orders": {Partitions: parts}}))
		require.Equal(t, want, missing{totals.Missing, totals.MissingAtLeast})
	}
}

func TestMissingIsUnknownIfTheTargetLacksAcknowledgedRecords(t *testing.T) {
	t.Parallel()
	source := newCluster(t, 3, 1)
	intact := newCluster(t, 3, 1)
	truncated := newCluster(t, 2, 1)
	for name, test := range map[string]struct {
		target *boundary.Cluster
		topic  string
		code   status.Code
		want   int64
	}{
		"intact":        {intact, "orders", status.Throttled, 0},
		"deleted topic": {intact, "deleted", status.Throttled, -1},
		"truncated":     {truncated, "orders", status.Throttled, -1},
		"lost records":  {intact, "orders", status.TargetLostRecords, -1},
	} {
		p := status.UnknownPartition(orders())
		p.Add(test.code, "")
		var r Readiness
		r.setForecast(&observe.Observation{
			Topics: map[string]observe.Topic{"orders": {Target: test.topic, Partitions: 1}}, Partitions: []route.Partition{orders()},
			Status:      &status.Status{Partitions: status.Partitions{&p}},
			StatusAt:    time.Now(),
			Promotions:  &topicstate.Table{},
			Checkpoints: map[route.Partition]*offsets.Checkpoint{orders(): {Partition: orders(), SourceOffset: 3, TargetOffset: 3}},
			Source:      logscan.Describe(t.Context(), source.Client, []string{"orders"}, time.Minute),
			Target:      logscan.Describe(t.Context(), test.target.Client, []string{test.topic}, time.Minute),
		}, nil)
		require.Equal(t, test.want, r.Totals.Missing, name)
		require.Equal(t, test.want < 0, r.Totals.RecoveryPoint.IsZero(), name)
	}
}

func TestTheMarkerACLIsNoDifference(t *testing.T) {
	t.Parallel()
	found := differences(metasync.Plan{Changes: []metasync.Change{{Kind: metasync.ACLs, DirectionTag: true}, {Kind: metasync.ACLs}}}, nil)
	require.Len(t, found, 1)
}

func TestReadinessPromisesNoChangeOfADisabledSync(t *testing.T) {
	t.Parallel()
	for _, planned := range []metasync.Status{metasync.Pending, metasync.Waiting, metasync.Withheld} {
		changes := []metasync.Change{{Kind: metasync.Configs, Status: planned}, {Kind: metasync.ACLs, Status: planned}}
		for disabled, plan := range []metasync.Plan{{ACLs: metasync.State{Enabled: true}}, {Configs: metasync.State{Enabled: true}}} {
			plan.Changes = changes
			found := differences(plan, nil)
			require.Equal(t, string(metasync.Skipped), found[disabled].Status)
			require.Contains(t, found[disabled].Reason, "route.sync."+found[disabled].Kind)
			require.Equal(t, string(planned), found[1-disabled].Status)
		}
	}
}

func TestRemovalOfTheReverseDirectionDoesNotDelayAFailover(t *testing.T) {
	t.Parallel()
	p := newPair(t, newCluster(t, 5, 1), newCluster(t, 3, 1))
	removing := make(chan struct{})
	signal := sync.OnceFunc(func() { close(removing) })
	p.reverse.onRemove = func(ctx context.Context) { // the source has the catalog entry, and does not respond
		signal()
		<-ctx.Done()
	}
	ctx, stop := context.WithTimeout(t.Context(), 30*time.Second)
	running := p.start(ctx)
	defer running.Wait()
	defer stop()

	current, err := p.forward.manager.leading(ctx)
	require.NoError(t, err)
	running.Go(func() { current.checkPromoted(ctx) })
	select {
	case <-removing:
	case <-ctx.Done():
		t.Fatal("the leader has not removed the reverse direction")
	}

	_, err = p.forward.manager.Start(ctx, Request{Kind: Failover, Accept: status.Accepted{status.RiskSourceReachable}})
	require.NoError(t, err)
}

// The route's name selects the opposite direction before a failback has ended, and has copied its plans there.
func TestOppositeDirectionListsThePlansDuringAFailback(t *testing.T) {
	t.Parallel()
	p := newPair(t, newCluster(t, 5, 1), newCluster(t, 3, 1))
	promote := p.run(Options{Kind: Promote})
	listed := make(chan []Plan, 1)
	p.reverse.wrote = sync.OnceFunc(func() {
		plans, _ := p.reverse.manager.Plans(t.Context())
		listed <- plans
	})
	failback := p.run(Options{Kind: Failback})

	states := map[string]planstate.State{}
	for _, plan := range <-listed {
		states[plan.ID] = plan.State
	}
	require.Equal(t, map[string]planstate.State{promote.ID: planstate.Done, failback.ID: planstate.Running}, states)
}
