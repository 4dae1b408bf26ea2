package cutover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/simulation"
	"github.com/causeway-mirror/causeway/test/kit/testbed"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const (
	group = "billing"
	all   = 1 << 30 // the number of records for site.consume
)

// preserveOffsets is a value for world.route. The fillers must not use zstd; see package simulation.
const preserveOffsets = "preserve_offsets: true\n  target_codecs: [none, gzip, snappy]"

// world is a route from site a to site b.
type world struct {
	platform

	t    *testing.T
	bed  *testbed.Testbed // nil in real time
	a, b *site
	// topics is the section route.topics, and extra holds further sections of the configuration file. In all parts of the
	// file, $DIR is the directory of the platform.
	topics, extra string
	route         string // one further line of the section route
	worker        string // further keys of the section worker
	server        string // further keys of the section server
	token         string // the token of the API clients
	file          string // if it is set, it replaces the whole configuration file

	discoverInterval time.Duration // 0 means one second
}

// simulate runs a test on the simulated clock, with two embedded clusters.
func simulate(t *testing.T, test func(*testing.T, *world)) {
	t.Helper()
	simulation.Test(t, func(t *testing.T) { test(t, newSimulatedWorld(t).withSites()) })
}

func newWorld(t *testing.T, on platform) *world {
	return &world{platform: on, t: t, topics: `include: [".*"]`, extra: "offsets: {dir: $DIR/state}"}
}

// newSimulatedWorld returns a world without sites. Use it only within simulation.Test.
func newSimulatedWorld(t *testing.T) *world {
	t.Helper()
	bed := testbed.New(t)
	w := newWorld(t, simulated{bed})
	w.bed = bed
	return w
}

// withSites starts embedded clusters for the sites a and b.
func (w *world) withSites() *world {
	w.t.Helper()
	w.a = w.newSite("a")
	w.b = w.newSite("b")
	return w
}

// newZooKeeperWorld returns a world of real programs that keep their state in ZooKeeper.
func newZooKeeperWorld(t *testing.T) *world {
	t.Helper()
	w := newWorld(t, newOperatingSystem(t)).withSites()
	w.extra = fmt.Sprintf("coordination: {zookeeper: %q, zookeeper_site: independent, cluster: %s, session_timeout: 6s}\noffsets: {group: %[2]s}",
		kafkatest.SharedZooKeeper(t).Addr(), kafkatest.Name(t, "mirror"))
	return w
}

// process is a running program. Its methods use the route Client.Route.
type process struct {
	*client.Client
	stoppable

	t        *testing.T
	platform platform
	host     string
	base     string // the URL of the API
	token    string

	file, serverSection string // the path of its configuration, and the part of it that only this process has
}

// memory is worker.memory. In a simulation, that limit applies to the whole test process.
const memory = "2GiB"

// configFile writes the configuration with further sections to a new file, and returns its path.
func (w *world) configFile(sections ...string) string {
	w.t.Helper()
	text := cmp.Or(w.file, fmt.Sprintf(`route:
  source: {name: a, bootstrap: [%s]}
  target: {name: b, bootstrap: [%s]}
  topics: {discover_interval: %s, %s}
  sync: {groups: {include: [%s], interval: 200ms}}
  %s
worker: {memory: %s, commit_interval: 10m, %s}
%s
`, w.a.address, w.b.address, cmp.Or(w.discoverInterval, time.Second), w.topics, group, w.route, memory, w.worker, w.extra))
	text = strings.Join(append(sections, text), "\n")
	text = strings.ReplaceAll(text, "$DIR", w.directory())

	path := filepath.Join(w.t.TempDir(), "causeway.yaml")
	require.NoError(w.t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// start starts a program, and waits until its API responds.
func (w *world) start(line ...string) *process {
	w.t.Helper()
	address := w.freeAddress()
	p := &process{t: w.t, platform: w.platform, host: line[0] + "@" + address, base: "http://" + address, token: w.token}
	p.serverSection = fmt.Sprintf("server: {listen: %q, %s}", address, w.server)
	p.file = w.configFile(p.serverSection)
	p.stoppable = w.launch(p.host, append(line, "--config", p.file)...)

	p = p.on(route.DefaultName)
	p.awaitProbe("/healthz")
	return p
}

// run starts `causeway run`, by default with a state directory.
func (w *world) run() *process { return w.start("causeway", "run") }

// verify requires that `causeway verify` finds the topics equal.
func (w *world) verify(p *process) {
	w.t.Helper()
	p.succeed("verify", "--config", w.configFile())
}

// in returns a client for one direction of the route.
func (p *process) in(direction route.Direction) *process {
	other := *p
	other.Client = p.ForDirection(route.ID{Name: p.Route, Direction: direction})
	return &other
}

// on returns a client for another route of the process.
func (p *process) on(name string) *process {
	other := *p
	other.Client = client.New(client.Config{URL: p.base, Token: func() (string, error) { return p.token, nil }}, hclog.NewNullLogger())
	other.Route = name
	p.t.Cleanup(other.Close)
	return &other
}

// ctx returns the context for API requests.
func (p *process) ctx() context.Context { return p.platform.hostContext(testbed.Operator) }

// command runs a causeway command against the process.
func (p *process) command(args ...string) harness.Result {
	p.t.Helper()
	return p.platform.causeway(append(testkit.WithDetails(args), "--api", p.base)...)
}

// succeed runs a command once, and returns its standard output. It must exit with 0.
func (p *process) succeed(args ...string) []byte {
	p.t.Helper()
	return []byte(p.command(args...).OK(p.t))
}

func (p *process) awaitProbe(path string) {
	p.t.Helper()
	testkit.Await(p.t, func() error { return p.Send(p.ctx(), http.MethodGet, path, nil, nil) })
}

// caughtUp waits until the target has all records of the route.
func (p *process) caughtUp() {
	p.t.Helper()
	testkit.Await(p.t, func() error { return p.wait("") })
}

func (p *process) wait(topic string) error {
	return p.Get(p.ctx(), "/api/v1/wait", url.Values{"topic": {topic}, "timeout": {"1s"}}, nil)
}

func (p *process) post(path string, body any) error {
	return p.Send(p.ctx(), http.MethodPost, "/api/v1/"+path, body, nil)
}

// request is cutover.Request without its embedded struct, which would make each literal long.
type request struct {
	Kind                     cutover.Kind
	Accept                   status.Accepted
	Topics                   []string
	TimeoutSeconds           float64
	Reverse, Rebuild, DryRun bool
}

// request sends a request, and repeats it while the API is unavailable. The destination is the target of the direction
// that the client selects.
func (p *process) request(req request) (plan cutover.Plan, err error) {
	p.t.Helper()
	var selected api.RouteInfo
	if req.Kind.HasDestination() {
		testkit.Await(p.t, func() error { return p.Get(p.ctx(), "/api/v1/routes/"+p.Route, nil, &selected) })
	}
	testkit.Await(p.t, func() error {
		plan, err = p.StartCutover(p.ctx(), cutover.Request{
			Kind: req.Kind, To: selected.Target, Accept: req.Accept, Reverse: req.Reverse, Rebuild: req.Rebuild,
			TimeoutSeconds: req.TimeoutSeconds,
			Topics:         req.Topics, DryRun: req.DryRun,
		})
		if failed, ok := errors.AsType[*client.Error](err); ok && failed.Status != http.StatusServiceUnavailable {
			return nil
		}
		return err
	})
	return plan, err
}

// awaitPlan waits until a plan satisfies a condition, and returns that version of the plan.
func (p *process) awaitPlan(id string, ok func(*cutover.Plan) bool) (plan cutover.Plan) {
	p.t.Helper()
	testkit.Await(p.t, func() (err error) {
		plan, err = p.Cutover(p.ctx(), id)
		if err == nil && !ok(&plan) {
			err = fmt.Errorf("the plan is %+v", plan)
		}
		return err
	})
	return plan
}

// awaitBlocker waits until a running plan waits because of a blocker.
func (p *process) awaitBlocker(plan cutover.Plan, code status.Code) {
	p.t.Helper()
	p.awaitPlan(plan.ID, func(now *cutover.Plan) bool {
		require.False(p.t, now.State.Finished(), now.Reason)
		return slices.Contains(codes(now.Blockers), code)
	})
}

// finish waits for the end of a plan.
func (p *process) finish(plan cutover.Plan) cutover.Plan {
	p.t.Helper()
	if plan.State.Finished() {
		return plan
	}
	return p.awaitPlan(plan.ID, func(now *cutover.Plan) bool { return now.State.Finished() })
}

// do runs a cutover without options, and requires it to succeed.
func (p *process) do(kind cutover.Kind, topics ...string) cutover.Plan {
	p.t.Helper()
	return p.complete(request{Kind: kind, Topics: topics})
}

// complete runs a cutover, and requires it to succeed.
func (p *process) complete(req request) cutover.Plan {
	p.t.Helper()
	return p.requireDone(p.begin(req))
}

// begin starts a cutover, and requires that it is not refused.
func (p *process) begin(req request) (plan cutover.Plan) {
	p.t.Helper()
	testkit.Await(p.t, func() (err error) { // a client fails for a moment after its cluster has come back
		if plan, err = p.request(req); codeOf(err) != string(status.SourceUnreachable) {
			require.NoError(p.t, err)
		}
		return err
	})
	return plan
}

func (p *process) requireDone(plan cutover.Plan) cutover.Plan {
	p.t.Helper()
	plan = p.finish(plan)
	require.Equal(p.t, planstate.Done, plan.State, plan.Reason)
	return plan
}

// accepting returns a request that accepts blockers.
// accepting returns a request that accepts the risks of some reasons.
func accepting(kind cutover.Kind, reasons ...status.Code) request {
	return request{Kind: kind, Accept: status.RisksOf(reasons...)}
}

// failOverEarly fails the route over while its source is up. The records that the source gets afterwards are stranded.
func (p *process) failOverEarly() cutover.Plan {
	p.t.Helper()
	p.caughtUp()
	return p.complete(accepting(cutover.Failover, status.SourceReachable))
}

// promoteAndReverse is `causeway promote --reverse`.
func (p *process) promoteAndReverse() cutover.Plan {
	p.t.Helper()
	return p.complete(request{Kind: cutover.Promote, Reverse: true})
}

func codeOf(err error) string {
	if failed, ok := errors.AsType[*client.Error](err); ok {
		return failed.Code
	}
	return ""
}

// refused waits until a dry run has a blocker, and then requires the request to be refused because of it.
func (p *process) refused(code status.Code, kind cutover.Kind, topics ...string) {
	p.t.Helper()
	p.refuses(code, request{Kind: kind, Topics: topics})
}

// refuses is like refused, for a request with options.
func (p *process) refuses(code status.Code, req request) {
	p.t.Helper()
	dryRun := req
	dryRun.DryRun = true
	testkit.Await(p.t, func() error {
		plan, err := p.request(dryRun)
		if err == nil && (len(plan.Blockers) == 0 || plan.Blockers[0].Code != code) {
			err = fmt.Errorf("the blockers are %+v instead of %s", plan.Blockers, code)
		}
		for _, blocker := range plan.Blockers {
			if blocker.Code != status.NothingMirrored && blocker.Code != status.CopyOnly { // the operator chooses a topic or a group
				require.NotRegexp(p.t, `\b(TOPIC|GROUP|ROUTE|SOURCE|TARGET)\b`, strings.Join(blocker.Commands, "; "))
			}
		}
		return err
	})
	testkit.Await(p.t, func() error { // a client fails for a moment after its cluster has come back
		_, err := p.request(req)
		if codeOf(err) == string(status.SourceUnreachable) && code != status.SourceUnreachable {
			return err
		}
		require.Equal(p.t, string(code), codeOf(err), err)
		return nil
	})
}

func codes(findings []finding.Finding) (all []status.Code) {
	for _, f := range findings {
		all = append(all, f.Code)
	}
	return all
}

// awaitVerdict waits until the status of a route satisfies a condition, and returns that status.
func (p *process) awaitVerdict(name string, ok func(*api.Status) bool) (s api.Status) {
	p.t.Helper()
	testkit.Await(p.t, func() error {
		s = api.Status{}
		c := p.Client // keeps the direction
		if name != p.Route {
			c = p.ForRoute(name)
		}
		err := c.Get(p.ctx(), "/api/v1/status", nil, &s)
		if err == nil && !ok(&s) {
			err = fmt.Errorf("unexpected status of route %s at %s: %+v", name, p.host, s)
		}
		return err
	})
	return s
}

// awaitStatus waits until the route has a state, a number of promoted partitions, and exactly the given warnings and
// errors. It returns that status.
func (p *process) awaitStatus(state status.State, promoted int, problems ...status.Code) status.Route {
	p.t.Helper()
	isInfo := func(c status.Condition) bool { return c.Severity == status.Info }
	s := p.awaitVerdict(p.Route, func(s *api.Status) bool {
		found := conditionCodes(slices.DeleteFunc(slices.Clone(s.Route.Conditions), isInfo))
		return s.Route.State == state && s.Route.Partitions[status.StatePromoted] == promoted && slices.Equal(found, problems)
	})
	require.Equal(p.t, len(problems) == 0, s.Route.Healthy)
	return s.Route
}

func conditionCodes(conditions []status.Condition) (all []status.Code) {
	for _, c := range conditions {
		all = append(all, c.Code)
	}
	return all
}

func (p *process) count(kind events.Type) (n int) {
	p.t.Helper()
	found, err := client.All[events.Counted](p.ctx(), p.Client, "/api/v1/events", url.Values{"type": {string(kind)}})
	require.NoError(p.t, err)
	for i := range found {
		n += found[i].Count
	}
	return n
}

func (p *process) awaitEvent(kind events.Type) {
	p.t.Helper()
	testkit.AwaitTrue(p.t, func() bool { return p.count(kind) > 0 }, "no event %s", kind)
}

// stranded returns the values of the records in the known gaps of a topic.
func (p *process) stranded(topic string) (values []string) {
	p.t.Helper()
	testkit.Await(p.t, func() error {
		values = nil
		knownGaps, err := p.Gaps(p.ctx())
		for _, g := range slices.DeleteFunc(knownGaps, func(g gaps.Gap) bool { return g.Topic != topic }) {
			err = errors.Join(err, p.GapRecords(p.ctx(), g, func(page boundary.GapPage) error {
				for _, r := range page.Records {
					values = append(values, string(r.Value))
				}
				return nil
			}))
		}
		return err
	})
	return values
}

func (p *process) gaps() []gaps.Gap {
	p.t.Helper()
	knownGaps, err := p.Gaps(p.ctx())
	require.NoError(p.t, err)
	return knownGaps
}

// awaitProblems waits until exactly the given conditions limit the readiness for a failover. Without any, the route is ready.
func (p *process) awaitProblems(want ...status.Code) {
	p.t.Helper()
	testkit.Await(p.t, func() error {
		r, err := p.Readiness(p.ctx(), nil)
		if err == nil && (r.Ready != (len(want) == 0) || !slices.Equal(conditionCodes(r.Problems), want)) {
			err = fmt.Errorf("the route is %q with the problems %+v instead of %v", r.Failover, r.Problems, want)
		}
		return err
	})
}

// awaitRoutes waits until the process lists exactly the given directions, each as "NAME SOURCE>TARGET".
func (p *process) awaitRoutes(want ...string) (list api.RouteList) {
	p.t.Helper()
	testkit.Await(p.t, func() error {
		list = api.RouteList{}
		err := p.ForRoute("").Get(p.ctx(), "/api/v1/routes", nil, &list)
		var got []string
		for i := range list.Routes {
			got = append(got, fmt.Sprintf("%s %s>%s", list.Routes[i].Name, list.Routes[i].Source, list.Routes[i].Target))
		}
		if err == nil && !slices.Equal(got, want) {
			err = fmt.Errorf("the routes are %q instead of %q", got, want)
		}
		return err
	})
	return list
}

// requireNoSurprise requires that the route has reported no loss, no duplicate and no second writer.
func (p *process) requireNoSurprise() {
	p.t.Helper()
	for kind := range strings.FieldsSeq("range_skipped duplicates_possible foreign_writer loop_refused partition_halted " +
		"target_changed source_written_after_cutover") {
		require.Zero(p.t, p.count(events.Type(kind)), kind)
	}
}
