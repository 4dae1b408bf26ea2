package cutover

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/simulation"
	"github.com/causeway-mirror/causeway/test/kit/testbed"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// Each topic has its own consumer group; see readers.
const (
	orders  = "orders"
	replies = "replies"
)

func readers(topic string) string { return topic + "-readers" }

// killedSite is a real broker that is lost by SIGKILL.
func killedSite(t *testing.T, name string) *site {
	t.Helper()
	// A busy machine must not fence the only broker. A restart waits for this timeout.
	c := kafkatest.Start(t, kafkatest.Options{Heap: "256m", Config: map[string]string{"broker.session.timeout.ms": "15000"}})
	broker := c.Broker(0)
	s := siteAt(t, name, broker.Addr())
	s.create = func(topic string, partitions int32) { c.CreateTopic(t, topic, int(partitions), nil) }
	s.lose = func() { require.NoError(t, broker.Kill()) }
	s.restore = func() { require.NoError(t, broker.Start(t.Context())) }
	return s
}

// stream is a topic with its producer and its consumer group. The clients use the source of the route.
type stream struct {
	topic, route string
	from, to     *site
	written      []string // the committed records that both sites must have
	read         []string // the records that the group has processed, on any site
}

// produce writes plain and transactional records, so that the offsets on the two sites differ.
func (s *stream) produce() {
	s.written = slices.Concat(s.written, s.from.produce(s.topic, 4), s.from.transact(s.topic))
	s.from.AwaitValues(s.topic, s.written) // a real coordinator writes the last marker after it has responded
}

// consume lets the group process all records but the given number.
func (s *stream) consume(left int) {
	s.read = append(s.read, s.from.consume(s.topic, len(s.written)-len(s.read)-left)...)
	require.Equal(s.from.t, s.written[:len(s.written)-left], s.read, "the group of topic %s on site %s", s.topic, s.from.name)
}

// deployment is processes of `causeway run` that keep their state in Kafka. Tests operate it with the command line.
type deployment struct {
	world

	startSite func(name string) *site
	sites     []*site
	streams   []*stream
	processes []*process
	// commitInterval is so long by default that the checkpoints are older than the target when the processes are killed.
	commitInterval time.Duration
}

func newDeployment(w world, startSite func(name string) *site) *deployment {
	d := &deployment{world: w, startSite: startSite, commitInterval: 10 * time.Minute}
	d.a = d.addSite("a")
	d.b = d.addSite("b")
	return d
}

// simulateDeployment runs a test on the simulated clock. All links of a lost site get the given state.
func simulateDeployment(t *testing.T, lost simulation.LinkState, test func(*testing.T, *deployment)) {
	t.Helper()
	simulation.Test(t, func(t *testing.T) {
		bed := testbed.New(t)
		w := world{platform: simulated{bed}, t: t, bed: bed}
		test(t, newDeployment(w, func(name string) *site {
			s := w.newSite(name)
			s.lose = func() { bed.Network.Set(name, "*", lost) }
			s.restore = func() { bed.Network.Set(name, "*", simulation.Up) }
			return s
		}))
	})
}

// newRealDeployment uses the real programs and real brokers.
func newRealDeployment(t *testing.T) *deployment {
	t.Helper()
	w := world{platform: newOperatingSystem(t), t: t}
	return newDeployment(w, func(name string) *site { return killedSite(t, name) })
}

func (d *deployment) addSite(name string) *site {
	s := d.startSite(name)
	s.groupOf = readers
	d.sites = append(d.sites, s)
	return s
}

// addStream creates a topic with a few records. Its route is part of the file if the processes have not started yet.
func (d *deployment) addStream(topic string, from, to *site) *stream {
	s := &stream{topic: topic, route: from.name + "-to-" + to.name, from: from, to: to}
	from.create(topic, 3)
	s.produce()
	s.consume(3)
	d.streams = append(d.streams, s)
	return s
}

// processSections returns the sections of the file that do not depend on the routes.
func (d *deployment) processSections() string {
	return fmt.Sprintf(`worker: {memory: %s, commit_interval: %s}
controller: {rebalance: {settle_time: 1s}}
`, memory, d.commitInterval)
}

// startRoutes starts processes whose file has a route for each stream.
func (d *deployment) startRoutes(processes int, coordination string, sections ...string) {
	var file strings.Builder
	fmt.Fprintf(&file, "%scoordination: {%s}\nclusters:\n", d.processSections(), coordination)
	for _, s := range d.sites {
		fmt.Fprintf(&file, "  %s: {bootstrap: [%s]}\n", s.name, s.address)
	}
	file.WriteString("routes:\n")
	for _, s := range d.streams {
		fmt.Fprintf(&file, "  - {name: %s, source: %s, target: %s, topics: {include: [%s]}, sync: {groups: {include: [%q], interval: 200ms}}}\n",
			s.route, s.from.name, s.to.name, s.topic, readers(".*"))
	}
	d.startFile(processes, file.String()+strings.Join(sections, "\n"))
}

// startOneRoute starts processes whose file has only the section route, for the first stream.
func (d *deployment) startOneRoute(processes int) {
	s := d.streams[0]
	s.route = "default"
	d.startFile(processes, fmt.Sprintf(`route:
  source: {name: %s, bootstrap: [%s]}
  target: {name: %s, bootstrap: [%s]}
  topics: {include: [%s]}
  sync: {groups: {include: [%s], interval: 200ms}}
coordination: {backend: kafka}
%s`, s.from.name, s.from.address, s.to.name, s.to.address, s.topic, readers(s.topic), d.processSections()))
}

func (d *deployment) startFile(processes int, file string) {
	d.file = file
	for range processes {
		d.processes = append(d.processes, d.run())
	}
	for _, s := range d.streams {
		d.awaitMirrored(s)
	}
}

// last returns the newest process, which is normally not the leader.
func (d *deployment) last() *process { return d.processes[len(d.processes)-1] }

// cutover runs promote, failover or failback once. The command itself must wait for a leader.
func (p *process) cutover(kind cutover.Kind, route string, flags ...string) (plan cutover.Plan) {
	p.t.Helper()
	args := append([]string{string(kind), "--route", route, "--yes", "-o", "json"}, flags...)
	require.NoError(p.t, json.Unmarshal(p.succeed(args...), &plan))
	require.Equal(p.t, planstate.Done, plan.State, plan.Reason)
	return plan
}

// awaitMirrored waits until the target has the records of a stream, and all processes work for its healthy route.
func (d *deployment) awaitMirrored(s *stream) {
	d.t.Helper()
	s.to.AwaitValues(s.topic, s.written)
	for _, p := range d.processes {
		p.awaitVerdict(s.route, func(v *api.Status) bool { return v.Route.Healthy && v.Route.CaughtUp && v.Workers == len(d.processes) })
	}
}

// readiness returns the verdict of `causeway failover --dry-run`.
func (d *deployment) readiness(s *stream) (cutover.Readiness, error) {
	var report struct {
		Readiness cutover.Readiness `json:"readiness"`
	}
	result := d.last().command("failover", "--dry-run", "--route", s.route, "--to", s.to.name, "-o", "json")
	if err := result.Err(); err != nil {
		return cutover.Readiness{}, err
	}
	err := json.Unmarshal([]byte(result.Stdout), &report)
	return report.Readiness, err
}

// awaitReady waits until a dry run promises that a failover of the stream would be exact.
func (d *deployment) awaitReady(s *stream) {
	d.t.Helper()
	d.last().succeed("groups", "sync", readers(s.topic), "--route", s.route)
	testkit.Await(d.t, func() error {
		r, err := d.readiness(s)
		if err == nil && r.Failover != status.Ready {
			err = fmt.Errorf("route %s is %s: %+v", s.route, r.Failover, r.Problems)
		}
		return err
	})
}

// useTarget moves the clients of a stream to the target. The group must continue with exactly its next record.
func (s *stream) useTarget() {
	s.from, s.to = s.to, s.from
	s.produce()
	s.consume(5)
}

// promote moves the clients of a stream in a planned cutover.
func (d *deployment) promote(s *stream) {
	d.t.Helper()
	d.awaitReady(s)
	d.last().cutover(cutover.Promote, s.route, "--to", s.to.name)
	s.useTarget()
}

// failBack reverses the route of a stream whose clients have moved.
func (d *deployment) failBack(s *stream) {
	d.t.Helper()
	d.last().cutover(cutover.Failback, s.route)
	d.awaitMirrored(s)
}

// loseSite kills all processes together with a site. A new process then fails over every route from that site. With
// tail, the site has records that were never mirrored.
func (d *deployment) loseSite(lost *site, tail bool) {
	d.t.Helper()
	affected := slices.DeleteFunc(slices.Clone(d.streams), func(s *stream) bool { return s.from != lost })
	require.NotEmpty(d.t, affected)
	for _, s := range affected {
		s.produce()
		s.consume(2)
		d.awaitMirrored(s)
		d.awaitReady(s)
		s.produce() // the synced commit is now in the middle of the log
		s.to.AwaitValues(s.topic, s.written)
	}
	for _, p := range d.processes {
		p.Kill()
	}
	for _, s := range affected {
		if tail {
			lost.produce(s.topic, 2)
		}
	}
	lost.lose()

	d.processes = []*process{d.run()}
	for _, s := range affected {
		if !strings.HasSuffix(s.route, "-to-"+s.to.name) && s.to == d.a { // the route was reversed
			refusal := d.last().command("failover", "--route", s.route, "--yes")
			require.Contains(d.t, refusal.Stderr, "`causeway failover --to a")
		}
		d.last().cutover(cutover.Failover, s.route, "--to", s.to.name)
		s.useTarget()
		d.last().awaitVerdict(s.route, func(v *api.Status) bool {
			return v.Route.Promoted && !v.Route.Healthy && status.Has(v.Route.Conditions, status.FailedOver)
		})
	}
	// The pod must become ready, although its routes into the lost site cannot start.
	d.last().awaitProbe("/startupz")
}

// requireFinalFailover lets a lost site return. Its stranded tail must not follow the new records on the other site,
// and the routes into the site must continue by themselves.
func (d *deployment) requireFinalFailover(lost *site, moved ...*stream) {
	d.t.Helper()
	lost.restore()
	for _, s := range d.streams {
		if slices.Contains(moved, s) {
			d.last().awaitVerdict(s.route, func(v *api.Status) bool { return status.Has(v.Route.Conditions, status.StrandedRecords) })
		} else {
			s.produce()
			d.awaitMirrored(s)
		}
	}
	for _, s := range d.streams {
		s.consume(0)
		require.Equal(d.t, s.written, s.from.Values(s.topic))
	}
}

// requireNoState requires that a site has neither a state topic nor the group of the processes.
func (s *site) requireNoState() {
	s.t.Helper()
	topics, err := s.Admin.ListTopicsWithInternal(s.t.Context())
	require.NoError(s.t, err)
	for _, name := range topics.Names() {
		require.NotContains(s.t, name, "causeway", "a topic on site %s", s.name)
	}
	groups, err := s.Admin.ListGroups(s.t.Context())
	require.NoError(s.t, err)
	for name, g := range groups {
		require.NotEqual(s.t, "causeway", g.ProtocolType, "group %s on site %s", name, s.name)
	}
}

// bothDirections starts two processes that mirror one topic from a to b, and another topic from b to a.
func (d *deployment) bothDirections() (there, back *stream) {
	there = d.addStream(orders, d.a, d.b)
	back = d.addStream(replies, d.b, d.a)
	d.startRoutes(2, "backend: kafka")
	return there, back
}

// oneDirection starts two processes that mirror one topic from a to b.
func (d *deployment) oneDirection() *stream {
	s := d.addStream(orders, d.a, d.b)
	d.startOneRoute(2)
	return s
}

func loseFirstOfTwoActiveSites(d *deployment) {
	there, _ := d.bothDirections()
	d.loseSite(d.a, true)
	d.requireFinalFailover(d.a, there)
}

func loseSecondOfTwoActiveSites(d *deployment) {
	_, back := d.bothDirections()
	d.loseSite(d.b, true)
	d.requireFinalFailover(d.b, back)
}

// After the failback, both routes mirror from b when that site is lost.
func loseSiteAfterAFailbackWithBothDirections(d *deployment) {
	there, back := d.bothDirections()
	d.promote(there)
	d.failBack(there)
	d.loseSite(d.b, true)
	d.requireFinalFailover(d.b, there, back)
}

// The new process can learn of the reverse direction only from site a, which is not the target of any route in its file.
func loseSiteAfterAFailbackWithOneRoute(d *deployment) {
	s := d.oneDirection()
	d.promote(s)
	d.a.requireNoState()
	d.failBack(s)
	d.loseSite(d.b, true)
	d.requireFinalFailover(d.b, s)
}

// The process that starts the reverse direction has never reached site a before. The forward direction is in use again
// when site a is lost for the second time.
func loseEachSiteInTurn(d *deployment) {
	s := d.oneDirection()
	for _, lost := range []*site{d.a, d.b} {
		d.loseSite(lost, false)
		lost.restore()
		testkit.Await(d.t, func() error { // the command is refused until the process has noticed that the site is back
			return d.last().command("failback", "--dry-run", "--route", s.route).Err()
		})
		d.failBack(s)
	}
	d.loseSite(d.a, true)
	d.requireFinalFailover(d.a, s)
}

// The lost site is the target of the first route by name, which must not be needed to handle a command.
func loseOneOfTwoTargets(d *deployment) {
	t := d.t
	d.commitInterval = time.Second // the command wait reads the checkpoints of other processes
	c := d.addSite("c")
	cutOff := d.addStream(orders, d.a, d.b)
	other := d.addStream(replies, d.a, c)
	d.startRoutes(3, "backend: kafka")
	testkit.Await(t, func() error { // a route is not healthy while a partition moves
		owners := append(d.last().owners(cutOff.route), d.last().owners(other.route)...)
		slices.Sort(owners) // each of the three workers needs two of the six partitions
		if len(owners) != 6 || owners[0] == "" || owners[1] == owners[2] || owners[3] == owners[4] {
			return fmt.Errorf("the partitions are not balanced: %v", owners)
		}
		return nil
	})
	d.awaitMirrored(other)

	d.b.lose()
	cutOff.produce()
	for _, p := range d.processes {
		p.awaitVerdict(cutOff.route, func(v *api.Status) bool {
			var unaffected api.Status
			require.NoError(t, p.ForRoute(other.route).Get(p.ctx(), "/api/v1/status", nil, &unaffected))
			require.True(t, unaffected.Route.Healthy, "%+v", unaffected.Route.Conditions)
			return v.Route.Partial && !v.Route.Healthy // the session on the lost site has expired
		})
	}
	d.processes[0].Kill() // the leader is replaced during the outage
	d.processes = append(d.processes[1:], d.run())
	d.awaitMirrored(other)
	for _, p := range d.processes {
		other.produce()
		p.succeed("wait", "--route", other.route)
		require.Equal(t, other.written, c.Values(other.topic))
		testkit.Await(t, func() error { // a partition may still be moving to the new process
			return p.command("status", "--route", other.route).Err()
		})
		whole := p.command("status")
		require.Equal(t, 1, whole.Code, "the deployment as a whole is not healthy: %s", whole)
	}
	d.requireChangesWork(other)

	d.b.restore()
	for _, s := range d.streams {
		s.produce()
	}
	for _, s := range d.streams {
		d.awaitMirrored(s)
	}
	d.a.requireNoState()
}

// owners returns the ID of the worker of each partition of a route.
func (p *process) owners(route string) (ids []string) {
	p.t.Helper()
	var list api.List[status.Partition]
	require.NoError(p.t, p.ForRoute(route).Get(p.ctx(), "/api/v1/partitions", nil, &list))
	for i := range list.Items {
		ids = append(ids, list.Items[i].Worker)
	}
	return ids
}

// requireChangesWork lets each process pause the route of a stream, drain one of its workers, and add a route between
// the same sites. Another process then shows the effect, and reverts it.
func (d *deployment) requireChangesWork(s *stream) {
	d.t.Helper()
	for i, p := range d.processes {
		next := d.processes[(i+1)%len(d.processes)]
		p.succeed("routes", "pause", s.route)
		next.awaitVerdict(s.route, func(v *api.Status) bool { return v.Route.Paused })
		next.succeed("routes", "resume", s.route)

		drained := slices.Max(p.owners(s.route))
		p.succeed("workers", "drain", drained)
		next.awaitVerdict(s.route, func(*api.Status) bool { return !slices.Contains(next.owners(s.route), drained) })
		next.succeed("workers", "enable", drained)

		added := d.addStream(fmt.Sprint("added", i), s.from, s.to)
		added.route = added.topic
		p.succeed("routes", "add", added.route, "--source", s.from.name, "--target", s.to.name, "--topics", added.topic)
		s.to.AwaitValues(added.topic, added.written)
	}
	s.produce()
	d.awaitMirrored(s)
}

// siteLosses lists the scenarios. Only the clients of the test judge the records and the groups.
var siteLosses = []struct {
	name string
	run  func(*deployment)
	// lost is the state of the links of a lost site in a simulation. The long tests use both states. A site without power
	// or network sends no reset, so every request to it ends only by its timeout.
	lost simulation.LinkState
}{
	{"first of two active sites", loseFirstOfTwoActiveSites, simulation.Refused},
	{"second of two active sites", loseSecondOfTwoActiveSites, simulation.Hanging},
	{"after a failback with both directions", loseSiteAfterAFailbackWithBothDirections, simulation.Refused},
	{"after a failback with one route", loseSiteAfterAFailbackWithOneRoute, simulation.Hanging},
	{"each site in turn", loseEachSiteInTurn, simulation.Refused},
	{"one of two targets", loseOneOfTwoTargets, simulation.Hanging},
}

func TestLossOfASite(t *testing.T) {
	testkit.NotShort(t)
	for _, scenario := range siteLosses {
		for name, lost := range map[string]simulation.LinkState{"silent": simulation.Hanging, "refused": simulation.Refused} {
			if testkit.Long() || lost == scenario.lost {
				t.Run(scenario.name+", "+name, func(t *testing.T) {
					simulateDeployment(t, lost, func(_ *testing.T, d *deployment) { scenario.run(d) })
				})
			}
		}
	}
}

func TestLossOfASiteWhoseBrokerIsKilled(t *testing.T) { //nolint:tparallel // each scenario has its own brokers
	testkit.LongOnly(t)
	t.Parallel()
	for _, scenario := range siteLosses {
		t.Run(scenario.name, func(t *testing.T) { scenario.run(newRealDeployment(t)) })
	}
}

func TestRouteWithItsStateOnTheSourceIsNotReady(t *testing.T) {
	simulateDeployment(t, simulation.Refused, func(t *testing.T, d *deployment) {
		there := d.addStream(orders, d.a, d.b)
		back := d.addStream(replies, d.b, d.a)
		d.startRoutes(1, "backend: kafka, kafka: {cluster: b}")
		d.awaitReady(there)
		testkit.Await(t, func() error {
			r, err := d.readiness(back)
			require.NoError(t, err)
			require.Equal(t, status.NotReady, r.Failover)
			if !slices.Equal(conditionCodes(r.Problems), []status.Code{status.StateOnSource}) {
				return fmt.Errorf("the problems are %+v", r.Problems)
			}
			return nil
		})
		d.a.requireNoState()
	})
}

// The source and the target of the new route are two names for one cluster, so each partition halts when it starts.
func TestRouteThatHaltsAtOnceIsNeverHealthy(t *testing.T) {
	simulateDeployment(t, simulation.Refused, func(t *testing.T, d *deployment) {
		d.bed.Network.AddName("b.example", "127.0.0.1")
		otherName := strings.Replace(d.b.address, "127.0.0.1", "b.example", 1)
		d.sites = append(d.sites, &site{name: "alias", address: otherName})
		d.addStream(orders, d.a, d.b)
		d.b.create(replies, 3)
		d.b.produce(replies, 3)
		d.startRoutes(2, "backend: kafka", "runtime_routes: {allow: [{source: alias, target: b}]}")

		d.last().succeed("routes", "add", "self", "--source", "alias", "--target", "b", "--topics", replies)
		testkit.Await(t, func() (err error) {
			for _, p := range d.processes {
				var s api.Status
				require.NoError(t, p.ForRoute("self").Get(p.ctx(), "/api/v1/status", nil, &s))
				require.False(t, s.Route.Healthy || s.Route.CaughtUp || s.Route.Failover == status.Ready, "%+v", s.Route)
				if s.Route.Partitions[status.StateHalted] != 3 {
					err = fmt.Errorf("the status is %+v", s.Route)
				}
			}
			return err
		})
	})
}
