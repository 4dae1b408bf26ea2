package cutover

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/simulation"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// scripted sends the reports of a gateway. It has no clients and confirms every hold, unless its script changes the reports.
type scripted struct {
	t    *testing.T
	stop func()

	mu        sync.Mutex
	api       *process
	script    func(clientswitch.Phase, *clientswitch.Report)
	directive *clientswitch.Directive
	interrupt func()
}

// gateway starts a scripted gateway, and waits for its first directive.
func (p *process) gateway(id string) *scripted {
	p.t.Helper()
	ctx, cancel := context.WithCancel(p.ctx())
	var running sync.WaitGroup
	g := &scripted{t: p.t, api: p, stop: func() { cancel(); running.Wait() }}
	p.t.Cleanup(g.stop)
	running.Go(func() {
		for n, instance := int64(1), rand.Text(); ctx.Err() == nil; n++ {
			g.report(ctx, &clientswitch.Report{ID: id, Instance: instance, Number: n, HighestEpoch: 7})
			backoff.Sleep(ctx, simulation.Latency) // the simulated clock would not advance while each report gets a response at once
		}
	})
	g.awaits(func(*clientswitch.Directive) bool { return true })
	return g
}

func (g *scripted) report(ctx context.Context, r *clientswitch.Report) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	g.mu.Lock()
	api, d := g.api, g.directive
	g.interrupt = cancel
	if d != nil {
		r.Applied = new(d.Version)
		r.OnTarget = d.OnTarget
		r.SurveyID = d.SurveyID
		r.Confirmed = d.Hold != nil
		r.Survey = &clientswitch.Survey{ID: d.SurveyID, Generation: d.Generation, Standby: clientswitch.Upstream{ClusterID: d.Standby.Name}}
		r.Survey.Standby.Listener = &clientswitch.Listener{}
		if g.script != nil {
			g.script(cmp.Or(d.Hold, &clientswitch.Hold{}).Phase, r)
		}
	}
	g.mu.Unlock()
	next, err := api.ReportGateway(ctx, r)
	if err != nil {
		backoff.Sleep(ctx, 50*time.Millisecond)
		return
	}
	if d != nil && next.Compare(d.Version) < 0 {
		g.t.Errorf("the version went back from %v to %v", d.Version, next.Version)
	} else if d != nil {
		next.Switch = cmp.Or(next.Switch, d.Switch)
	}
	g.change(func() { g.directive = next })
}

func (g *scripted) change(do func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	do()
	g.interrupt()
}

func (g *scripted) follows(script func(clientswitch.Phase, *clientswitch.Report)) {
	g.change(func() { g.script = script })
}

// serves makes the surveys list one connected client.
func (g *scripted) serves(c clientswitch.Client) {
	c.ClientID = "app"
	c.Host = "host"
	c.Software = cmp.Or(c.Software, "kgo 1")
	c.Connections = 1
	g.follows(func(_ clientswitch.Phase, r *clientswitch.Report) { r.Survey.Clients = []clientswitch.Client{c} })
}

// stalls makes the gateway confirm every phase except one.
func (g *scripted) stalls(in clientswitch.Phase) {
	g.follows(func(phase clientswitch.Phase, r *clientswitch.Report) { r.Confirmed = r.Confirmed && phase != in })
}

func (g *scripted) awaits(wanted func(*clientswitch.Directive) bool) (d *clientswitch.Directive) {
	g.t.Helper()
	testkit.Await(g.t, func() error {
		g.mu.Lock()
		defer g.mu.Unlock()
		if d = g.directive; d == nil || !wanted(d) {
			return fmt.Errorf("the directive is %+v", d)
		}
		return nil
	})
	return d
}

func (g *scripted) forwardsTo(cluster string, generation int32) *clientswitch.Switch {
	g.t.Helper()
	return g.awaits(func(d *clientswitch.Directive) bool {
		return d.Hold == nil && d.Active.Name == cluster && d.OnTarget == (cluster == "b") && d.Generation == generation
	}).Switch
}

func (g *scripted) holds(phase clientswitch.Phase) {
	g.t.Helper()
	g.awaits(func(d *clientswitch.Directive) bool { return d.Hold != nil && d.Hold.Phase == phase })
}

// withGateway mirrors the topic orders, with three records.
func (w *world) withGateway() (*process, *scripted) {
	w.t.Helper()
	w.a.create("orders", 1)
	w.a.produce("orders", 3)
	m := w.run()
	m.caughtUp()
	g := m.gateway("one")
	return m, g
}

func TestGatewaysFollowEveryCutover(t *testing.T) {
	testkit.Race(t)
	simulate(t, func(t *testing.T, w *world) {
		w.extra = "" // each direction has its state on its own target
		m, g := w.withGateway()
		id, epoch, err := w.a.Client.ProducerID(t.Context())
		require.NoError(t, err)
		last := clientswitch.Sequence{ID: id, Epoch: epoch, Last: 2}
		shift := int32(7)
		w.a.consume("orders", 2)
		for i, to := range []*site{w.b, w.a, w.b} {
			plan := m.promoteAndReverse()
			require.Equal(t, []string{"one"}, plan.Gateways)
			if i == 0 { // the records are older than the gateway
				require.Equal(t, []status.Code{status.ClientListIncomplete, status.GatewayBypassed}, codes(plan.Warnings))
			} else { // the scripted gateway always reports that it has just started
				require.Equal(t, []status.Code{status.ClientListIncomplete}, codes(plan.Warnings))
			}
			totals := cutover.Totals{Topics: 1, Partitions: 1, Groups: 1, ExactGroups: 1, RecoveryPoint: plan.Totals.RecoveryPoint}
			require.Equal(t, totals, plan.Totals)
			require.NotZero(t, plan.Totals.RecoveryPoint)
			s := g.forwardsTo(to.name, int32(i+1))
			topic := s.Topics["orders"]
			require.EqualValues(t, w.a.fake.TopicInfo("orders").TopicID, topic.PublicID)
			require.EqualValues(t, to.fake.TopicInfo("orders").TopicID, topic.ID)
			require.Equal(t, []route.Offset{3}, topic.Offsets)
			require.Contains(t, topic.Sequences, last)
			require.True(t, s.Drained)
			require.Greater(t, s.EpochShift, shift)
			require.EqualValues(t, 2, to.committed("orders"))
			shift = s.EpochShift
		}
		require.Equal(t, "conflict", codeOf(m.in(route.Reverse).Send(m.ctx(), http.MethodDelete, "/api/v1/routes/default", nil, nil)))
		other := w.run().in(route.Forward).gateway("two") // that process forwards the reports to the other direction of the leader

		m.caughtUp()
		w.b.lose()
		testkit.Await(t, func() error { _, err := m.request(request{Kind: cutover.Failover}); return err })
		require.Equal(t, []string{"one", "two"}, m.do(cutover.Failover).Gateways)
		s := g.forwardsTo("a", 4)
		require.False(t, s.Drained)
		require.Empty(t, s.Topics["orders"].Sequences)
		require.Equal(t, s, other.forwardsTo("a", 4))
		require.Equal(t, s, m.gateway("three").forwardsTo("a", 4))
	})
}

func TestGatewaysFollowARouteOnZooKeeper(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	w := newZooKeeperWorld(t)
	w.a.create("orders", 1)
	w.a.produce("orders", 3)
	m := w.start("causeway-controller")
	w.start("causeway-worker")
	g := m.gateway("one")
	for i, to := range []string{"b", "a"} {
		m.caughtUp()
		m.do(cutover.Rebuild, "orders")
		m.caughtUp()
		m.promoteAndReverse()
		require.Equal(t, []route.Offset{3}, g.forwardsTo(to, int32(i+1)).Topics["orders"].Offsets)
	}
}

func TestFirstGatewayFindsTheActiveClusterAndUndoNeedsItsRemoval(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 1)
		written := w.a.produce("orders", 3)
		m := w.run()
		m.failOverEarly()
		g := m.gateway("one")
		g.forwardsTo("b", 0)
		written = append(written, w.a.produce("orders", 2)...)
		m.refused(status.TopicUsedByGateway, cutover.Undo)

		g.stop()
		testkit.Await(t, func() error { return m.RemoveGateway(m.ctx(), "one") })
		m.do(cutover.Undo)
		topic := m.gateway("one").forwardsTo("a", 1).Topics["orders"]
		require.EqualValues(t, w.b.fake.TopicInfo("orders").TopicID, topic.PublicID)
		require.Equal(t, []route.Offset{3}, topic.Offsets)
		w.b.AwaitValues("orders", written)
	})
}

func TestCommandsOfARefusedUndoMoveTheClientsBack(t *testing.T) {
	for name, move := range map[string]request{
		"promote":     {Kind: cutover.Promote},
		"false alarm": accepting(cutover.Failover, status.SourceReachable),
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				w.route = preserveOffsets
				m := w.runWithStateOnStandby()
				g := w.proxy(1, true, m).writesTo(w.a)
				m.caughtUp()
				m.complete(move)
				g.writesTo(w.b)

				undo := accepting(cutover.Undo, status.TopicUsedByGateway)
				m.refuses(status.TopicUsedByGateway, undo)
				undo.DryRun = true
				refused, err := m.request(undo)
				require.NoError(t, err)

				m.runRemedy(refused.Blockers, "failback")
				m.runRemedy(refused.Blockers, "promote")
				g.writesTo(w.a)
				w.b.AwaitValues("orders", w.a.Values("orders"))
				require.Len(t, w.a.Values("orders"), 3)
			})
		})
	}
}

func TestClientsReturnAfterAFalseAlarmWithStrandedRecords(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.route = preserveOffsets
		m := w.runWithStateOnStandby()
		g := w.proxy(1, true, m).writesTo(w.a)
		m.caughtUp()
		m.succeed("topics", "pause", "orders")
		g.writesTo(w.a)
		stranded := w.a.Values("orders")[1:]
		m.complete(accepting(cutover.Failover, status.SourceReachable))
		require.Equal(t, 1, m.count(events.ClientsSwitched))
		g.writesTo(w.b)

		file := filepath.Join(t.TempDir(), "stranded.jsonl")
		m.failBackAsInTheGuide(file)
		require.Equal(t, stranded, valuesInExport(t, file))
		m.succeed("promote", "--reverse", "--to", "a", "--yes")
		w.a.Reconnect()
		g.writesTo(w.a)
		w.b.AwaitValues("orders", w.a.Values("orders"))
	})
}

// The positions of a consumer refer to other records in a copy-only topic, so the consumer could skip records there.
func TestConsumerOfACopyOnlyTopicBlocksASwitch(t *testing.T) {
	for name, move := range map[string]request{
		"promote":  {Kind: cutover.Promote},
		"failover": accepting(cutover.Failover, status.SourceReachable),
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				w.topics = "include: [orders, logs], rules: [{match: logs, shared: true}]"
				w.a.create("logs", 1)
				w.a.produce("logs", 2)
				m, g := w.withGateway()

				g.serves(clientswitch.Client{Consumes: []string{"logs", "orders"}})
				m.refuses(status.TopicNotMoved, move)
				m.awaitCondition(status.FailoverBlocked, true)

				g.serves(clientswitch.Client{Consumes: []string{"orders"}})
				m.awaitCondition(status.FailoverBlocked, false)
				require.Contains(t, codes(m.complete(move).Warnings), status.CopyOnly)
				require.NotContains(t, g.forwardsTo("b", 1).Topics, "logs")
			})
		})
	}
}

func TestBlockersOfASwitch(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.topics = `include: [orders, renamed], rules: [{match: renamed, rename: copy}]`
		w.route = `readiness: {ignore: ["group_not_selected:ignored"]}`
		w.a.create("renamed", 1)
		w.a.create("unmirrored", 1)
		m, g := w.withGateway()
		member := func(group, protocol string) []clientswitch.Member {
			return []clientswitch.Member{{Group: group, ID: "m", Protocol: protocol}}
		}
		check := func(c clientswitch.Client, req request, outcome string, blockers ...status.Code) {
			t.Helper()
			g.serves(c)
			req.Kind, req.DryRun = cmp.Or(req.Kind, cutover.Promote), true
			plan, err := m.request(req)
			require.NoError(t, err)
			require.Equal(t, blockers, codes(plan.Blockers))
			require.Equal(t, outcome, plan.Clients[0].Outcome)
		}
		orders, forced := []string{"orders"}, accepting(cutover.Failover, status.SourceReachable, status.OffsetsDiffer)
		check(clientswitch.Client{Produces: []string{"deleted", route.TopicID(w.a.fake.TopicInfo("orders").TopicID).String()}}, request{}, "continues")
		check(clientswitch.Client{Produces: orders}, forced, "may_repeat")
		for software, outcome := range map[string]string{
			"sarama 1": "needs_restart", "librdkafka 2.0.2": "needs_restart", "confluent-kafka-python 2.16.0-rdkafka-2.16.0": "continues",
		} {
			check(clientswitch.Client{Consumes: orders, Software: software}, forced, outcome)
		}
		check(clientswitch.Client{Produces: orders, NoAcks: true}, request{}, "may_lose")
		check(clientswitch.Client{Produces: orders, TransactionalIDs: orders}, request{}, "reinitializes")
		check(clientswitch.Client{Produces: []string{"unmirrored"}}, request{}, "blocks", status.TopicNotMoved)
		check(clientswitch.Client{Produces: []string{"unmirrored"}}, forced, "needs_restart")
		check(clientswitch.Client{Consumes: []string{"renamed"}}, request{}, "blocks", status.TopicNotMoved)
		check(clientswitch.Client{Consumes: orders, Members: member("other", "classic")}, request{}, "blocks", status.GroupNotSelected)
		check(clientswitch.Client{Consumes: orders, Members: member("ignored", "classic")}, request{}, "may_lose")
		check(clientswitch.Client{Members: member(group, "share")}, request{}, "blocks", status.GroupNotHandedOff)
		check(clientswitch.Client{Consumes: orders, Members: member(group, "consumer")}, request{}, "may_repeat") // it has no commit
		w.a.consume("orders", 3)
		check(clientswitch.Client{Consumes: orders, Members: member(group, "consumer")}, request{}, "rejoins")
		m.refused(status.TopicUsedByGateway, cutover.Promote, "orders")

		g.follows(func(_ clientswitch.Phase, r *clientswitch.Report) { // the client has lost its connections
			r.Survey.Clients = []clientswitch.Client{{Consumes: []string{"renamed"}}}
		})
		m.refuses(status.TopicNotMoved, forced)
		m.succeed("topics", "remove", "renamed", "--yes") // the standby keeps an old copy
		m.refuses(status.TopicNotMoved, forced)

		for _, standby := range []clientswitch.Upstream{{Error: "connection refused"}, {ClusterID: "c"}} {
			g.follows(func(_ clientswitch.Phase, r *clientswitch.Report) { r.Survey.Standby = standby })
			m.refused(status.GatewayMisconfigured, cutover.Promote)
		}
		g.follows(func(_ clientswitch.Phase, r *clientswitch.Report) { r.Survey.Active.ClusterID = "b" })
		m.refused(status.GatewayMisconfigured, cutover.Promote)
		listed, err := m.Gateways(m.ctx())
		require.NoError(t, err)
		require.Equal(t, "misconfigured", listed[0].State)
		g.follows(func(_ clientswitch.Phase, r *clientswitch.Report) { r.Applied.Generation = 5 })
		m.refused(status.GatewayMisconfigured, cutover.Promote)

		id, _, err := w.a.Client.ProducerID(t.Context())
		require.NoError(t, err)
		w.a.produce("orders", 1)
		notIdempotent := w.a.Connect(kgo.DisableIdempotentWrite())
		require.NoError(t, notIdempotent.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
		for _, known := range [][]int64{{id}, {-1}, {-1, id}} {
			g.follows(func(_ clientswitch.Phase, r *clientswitch.Report) {
				r.Survey.ObservedSeconds, r.Survey.Clients = 100, []clientswitch.Client{{ProducerIDs: known, Produces: orders}, {ClientID: "other", ProducerIDs: []int64{-1}}}
			})
			plan, err := m.request(request{Kind: cutover.Promote, DryRun: true})
			require.NoError(t, err)
			require.Equal(t, len(known) == 1, slices.Contains(codes(plan.Blockers), status.GatewayBypassed), known)
			require.Equal(t, known[0] == -1, slices.Contains(codes(plan.Warnings), status.GatewayBypassed), known)
		}

		w.a.transact("orders")
		m.caughtUp()
		accepted := accepting(cutover.Promote, status.OffsetsDiffer)
		for _, members := range [][]clientswitch.Member{nil, member(group, "classic")} {
			check(clientswitch.Client{Consumes: orders, Members: members}, accepted, "blocks", status.OffsetsDiffer)
			check(clientswitch.Client{Consumes: orders, Members: members}, forced, "needs_restart")
		}
	})
}

func TestHoldEndsWithItsPlan(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.topics = `include: [orders]`
		w.a.create("unmirrored", 1)
		m, g := w.withGateway()
		promote := request{Kind: cutover.Promote}
		ends := func(plan cutover.Plan, state planstate.State) []status.Code {
			t.Helper()
			plan = m.finish(plan)
			require.Equal(t, state, plan.State, plan.Reason)
			g.forwardsTo("a", 0)
			return codes(plan.Blockers)
		}
		g.stalls(clientswitch.HoldAll)
		ends(m.begin(request{Kind: cutover.Promote, TimeoutSeconds: 1}), planstate.TimedOut)

		plan := m.begin(promote)
		g.holds(clientswitch.HoldAll)
		require.True(t, status.Has(m.awaitStatus(status.StateMirroring, 0).Conditions, status.ClientsHeld))
		_, err := m.CancelCutover(m.ctx(), plan.ID)
		require.NoError(t, err)
		ends(plan, planstate.Canceled)

		g.follows(func(phase clientswitch.Phase, r *clientswitch.Report) { r.Abandoned = phase != "" })
		ends(m.begin(promote), planstate.Failed)

		g.follows(func(phase clientswitch.Phase, r *clientswitch.Report) {
			if phase == clientswitch.HoldAll {
				r.Survey.Clients = []clientswitch.Client{{Connections: 1, Produces: []string{"unmirrored"}}}
			}
		})
		require.Contains(t, ends(m.begin(promote), planstate.Failed), status.TopicNotMoved)

		g.follows(func(phase clientswitch.Phase, r *clientswitch.Report) {
			if phase == clientswitch.HoldAll { // this keeps the plan waiting
				r.Survey.Standby.Error = "connection refused"
			}
		})
		plan = m.begin(promote)
		m.awaitBlocker(plan, status.GatewayMisconfigured)
		w.a.produce("orders", 1)
		require.Contains(t, ends(plan, planstate.Failed), status.GatewayBypassed)
		w.b.AwaitValues("orders", w.a.Values("orders"))
	})
}

func TestSwitchWaitsForMembersTransactionsAndTheNextLeader(t *testing.T) {
	testkit.Race(t)
	simulate(t, func(t *testing.T, w *world) {
		w.route = "preserve_offsets: true"
		m, g := w.withGateway()
		g.follows(func(_ clientswitch.Phase, r *clientswitch.Report) {
			r.Members = []clientswitch.Member{{Group: "workers", ID: "m"}}
		})
		plan := m.begin(request{Kind: cutover.Promote})
		m.awaitBlocker(plan, status.GroupKeepsPartitions)
		_, end := w.a.begin("orders", 2)
		twin := m.gateway("one")
		twin.holds(clientswitch.HoldGroups)
		twin.stalls(clientswitch.HoldAll)
		g.follows(nil)
		g.awaits(func(d *clientswitch.Directive) bool { return d.Hold != nil && len(d.Hold.Finishing) == 1 })
		end(kgo.TryCommit)
		g.holds(clientswitch.HoldAll)
		m.awaitBlocker(plan, status.GatewayUnresponsive)

		m.Kill()
		m = w.run()
		g.change(func() { g.api = m })
		twin.change(func() { twin.api, twin.script = m, nil })
		m.requireDone(plan)
		require.Equal(t, []route.Offset{6}, twin.forwardsTo("b", 1).Topics["orders"].Offsets)
	})
}

func TestStoppedGatewayBlocksUntilItIsRemoved(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m, g := w.withGateway()
		m.gateway("two").stop()
		m.gateway("three").stop()
		require.Equal(t, "conflict", codeOf(m.RemoveGateway(m.ctx(), "one")))
		require.Equal(t, "not_found", codeOf(m.RemoveGateway(m.ctx(), "four")))
		require.NoError(t, m.RemoveGateway(m.ctx(), "three"))
		m.awaitProblems(status.GatewayUnresponsive)
		m.refused(status.GatewayUnresponsive, cutover.Promote)
		m.refuses(status.GatewayUnresponsive, accepting(cutover.Failover, status.SourceReachable))
		plan := m.complete(accepting(cutover.Failover, status.SourceReachable, status.GatewayUnresponsive))
		require.Equal(t, []string{"two"}, plan.Warnings[slices.Index(codes(plan.Warnings), status.GatewayUnresponsive)].Subjects)
		g.forwardsTo("b", 1)
		listed, err := m.Gateways(m.ctx())
		require.NoError(t, err)
		require.Len(t, listed, 1)
	})
}

// useRoutes makes the next process run routes from site a to site b. The argument holds their sections "topics" by name.
func (w *world) useRoutes(topics map[string]string) {
	w.file = fmt.Sprintf("clusters: {a: {bootstrap: [%s]}, b: {bootstrap: [%s]}}\nworker: {memory: %s}\n%s\nroutes:\n",
		w.a.address, w.b.address, memory, w.extra)
	for name, section := range topics {
		w.file += fmt.Sprintf("  - {name: %s, source: a, target: b, topics: {%s}}\n", name, section)
	}
}

func TestGatewayGetsNoDirectiveWithoutTheStateOfAPromotion(t *testing.T) {
	for name, tc := range map[string]struct {
		route    string
		newState bool
	}{"renamed route": {"renamed", false}, "renamed mirror": {route.DefaultName, true}, "both": {"renamed", true}} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				m, g := w.withGateway()
				m.do(cutover.Promote)
				g.stop()
				if tc.newState {
					w.extra = ""
				}
				restart := func(topics string) {
					m.Stop()
					w.useRoutes(map[string]string{tc.route: topics})
					m = w.run().on(tc.route)
				}
				restart(w.topics)
				if !tc.newState { // the state has moved to the new name
					m.gateway("new").forwardsTo("b", 1)
					return
				}
				for _, stored := range []*clientswitch.Version{{}, nil} {
					testkit.Await(t, func() error {
						_, err := m.ReportGateway(m.ctx(), &clientswitch.Report{ID: "new", Instance: "new", Applied: stored})
						require.Error(t, err)
						if strings.Contains(err.Error(), "orders") {
							return nil
						}
						return err
					})
				}

				restart(w.topics + ", exclude: [orders]")
				m.gateway("new").forwardsTo("a", 0)
			})
		})
	}
}

func TestPromoteFindsClientsOfAnotherRoute(t *testing.T) {
	simulate(t, func(_ *testing.T, w *world) {
		w.a.create("orders", 1)
		w.a.create("other", 1)
		w.useRoutes(map[string]string{"one": "include: [orders]", "two": "include: [other]"})
		one := w.run().on("one")
		two := one.on("two")
		one.caughtUp()
		two.caughtUp()
		two.gateway("g").serves(clientswitch.Client{Produces: []string{"orders"}})
		one.refused(status.TopicUsedByOtherGateway, cutover.Promote)
		two.complete(accepting(cutover.Promote, status.TopicNotMoved))
		one.do(cutover.Promote) // the client is on the target now
	})
}

func TestRouteIsNotReadyIfClientsWouldBlockAFailover(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.route = `readiness: {ignore: ["dependency_not_mirrored:local"]}`
		m, g := w.withGateway()
		w.a.consume("orders", 3)
		m.awaitProblems()
		g.serves(clientswitch.Client{Produces: []string{"unmirrored"}})
		m.awaitProblems(status.TopicNotMoved)
		require.True(t, m.awaitStatus(status.StateMirroring, 0).FailoverPossible)
		g.serves(clientswitch.Client{Produces: []string{"local"}})
		m.awaitProblems()
		g.follows(nil)
		w.a.transact("orders")
		w.a.produce("orders", 1)
		m.caughtUp()
		m.refuses(status.OffsetsDiffer, accepting(cutover.Failover, status.SourceReachable))
		m.awaitProblems(status.FailoverBlocked)
	})
}

func TestGatewayThatMissesTheEndOfAHoldIsReported(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m, g := w.withGateway()
		g.stalls(clientswitch.HoldAll)
		plan := m.begin(request{Kind: cutover.Promote})
		g.holds(clientswitch.HoldAll)
		g.change(func() { g.api = m.on("unknown") })
		plan, err := m.CancelCutover(m.ctx(), plan.ID)
		require.NoError(t, err)
		require.Contains(t, codes(plan.Warnings), status.GatewayHolding)

		m.Kill()
		m = w.run()
		m.awaitStatus(status.StateDegraded, 0, status.GatewayHolding)
		g.change(func() { g.api = m })
		m.awaitStatus(status.StateMirroring, 0)
	})
}

func TestLongTransactionEndsBeforeTheHold(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.route = "preserve_offsets: true"
		m, g := w.withGateway()
		_, end := w.a.begin("orders", 2)
		plan, err := m.request(request{Kind: cutover.Promote, DryRun: true})
		require.NoError(t, err)
		require.Contains(t, codes(plan.Warnings), status.OpenTransaction)
		plan = m.begin(request{Kind: cutover.Promote})
		m.awaitBlocker(plan, status.OpenTransaction)
		require.Zero(t, g.awaits(func(*clientswitch.Directive) bool { return true }).Revision)
		end(kgo.TryCommit)
		require.NotContains(t, codes(m.requireDone(plan).Warnings), status.OpenTransaction)
	})
}

func TestMemberThatKeepsItsPartitionsMayRepeat(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m, g := w.withGateway()
		g.follows(func(_ clientswitch.Phase, r *clientswitch.Report) {
			r.Members = []clientswitch.Member{{Group: "workers", ID: "1", Released: true}, {Group: "workers", ID: "2"}}
			for i, member := range r.Members {
				r.Survey.Clients = append(r.Survey.Clients, clientswitch.Client{ClientID: member.ID, Software: "kgo 1", Connections: 1, Members: r.Members[i : i+1]})
			}
		})
		clients := m.complete(accepting(cutover.Promote, status.GroupKeepsPartitions)).Clients
		require.Equal(t, []string{"rejoins", "may_repeat"}, []string{clients[0].Outcome, clients[1].Outcome})
	})
}

func TestClientThatTheStandbyWouldRejectBlocksASwitch(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m, g := w.withGateway()
		w.a.consume("orders", 3)
		client := clientswitch.Client{Connections: 1, Produces: []string{"orders"}, Mechanism: "SCRAM-SHA-256", User: "shop"}
		g.serves(client)
		m.refused(status.ProtocolUnsupported, cutover.Promote)
		m.awaitProblems(status.ProtocolUnsupported)

		g.follows(func(_ clientswitch.Phase, r *clientswitch.Report) {
			r.Survey.Clients = []clientswitch.Client{client}
			r.Survey.Standby.Listener = &clientswitch.Listener{SASL: true, Mechanisms: []string{client.Mechanism}}
		})
		m.refused(status.ScramUserMissing, cutover.Promote)
		require.True(t, status.Has(m.awaitStatus(status.StateMirroring, 0).Conditions, status.ClientListIncomplete))

		w.a.lose()
		report := m.do(cutover.Failover)
		require.Subset(t, codes(report.Warnings), []status.Code{status.ScramUserMissing, status.ClientListIncomplete})
		require.Equal(t, "needs_restart", report.Clients[0].Outcome)
	})
}

func TestFirstRecordOfAPartitionDoesNotChangeThePredictedOutcome(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 2)
		write := func(partition int32) {
			producer := w.a.Connect(kgo.RecordPartitioner(kgo.ManualPartitioner()))
			require.NoError(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Partition: partition}).FirstErr())
		}
		write(0)
		require.NoError(t, w.a.Admin.CommitAllOffsets(t.Context(), group, kadm.Offsets{"orders": {0: {At: 1, LeaderEpoch: -1}}}))
		m := w.run()
		m.caughtUp()
		g := m.gateway("one")
		stalled := true
		g.follows(func(_ clientswitch.Phase, r *clientswitch.Report) {
			r.Confirmed = r.Confirmed && !stalled
			r.Survey.Clients = []clientswitch.Client{
				{Connections: 1, Software: "kgo 1", Consumes: []string{"orders"}, Members: []clientswitch.Member{{Group: group, ID: "m"}}},
			}
		})

		plan := m.begin(request{Kind: cutover.Promote})
		require.Equal(t, "rejoins", plan.Clients[0].Outcome)
		g.holds(clientswitch.HoldGroups)
		write(1)
		g.change(func() { stalled = false })
		move := m.requireDone(plan).Clients[0]
		require.Equal(t, "rejoins", move.Outcome, move.Detail)
	})
}
