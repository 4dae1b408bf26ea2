package cutover

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/failover"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

const (
	// forward and reverse always select the same direction of the route.
	forward = "default.forward"
	reverse = "default.reverse"

	group       = "billing"
	waitTimeout = 90 * time.Second
	all         = 1 << 30 // the number of records for site.consume
)

// programs is the directory of the binaries under test.
var programs string

func TestMain(m *testing.M) {
	kafkatest.Main(testkit.Built{M: m, Programs: []string{"causeway", "worker", "controller"}, Use: func(dir string) { programs = dir }})
}

// await polls until check succeeds, and fails the test with the last error.
func await(t *testing.T, check func() error) {
	t.Helper()
	deadline, tick := time.Now().Add(waitTimeout), time.Tick(50*time.Millisecond)
	for err := check(); err != nil; err = check() {
		require.True(t, time.Now().Before(deadline), err.Error())
		<-tick
	}
}

// world is a route from site a to site b.
type world struct {
	t    *testing.T
	a, b *site
	dir  string
	// topics is the section route.topics, and extra holds further sections of the configuration file.
	topics, extra string
	route         string // one further line of the section route
	worker        string // further keys of the section worker
	source        string // the address of site a, if the next process must not connect directly
	file          string // if it is set, it replaces the whole configuration file
	started       int
}

// runsPrograms makes a test parallel, and skips it in short mode.
func runsPrograms(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("builds and runs the programs")
	}
	t.Parallel()
}

func newWorld(t *testing.T) *world {
	t.Helper()
	runsPrograms(t)
	w := &world{t: t, a: newSite(t, "a"), b: newSite(t, "b"), dir: t.TempDir(), topics: `include: [".*"]`}
	w.extra = fmt.Sprintf("offsets: {dir: %q}", filepath.Join(w.dir, "state"))
	return w
}

func (w *world) useZooKeeper() {
	w.extra = fmt.Sprintf("coordination: {zookeeper: %q, cluster: %s, session_timeout: 6s}\noffsets: {group: %[2]s}",
		kafkatest.SharedZooKeeper(w.t).Addr(), kafkatest.Name(w.t, "mirror"))
}

// process is a running program. Its methods use the route Client.Route.
type process struct {
	*client.Client

	t    *testing.T
	run  *kafkatest.Program
	base string
}

func (w *world) configFile() string {
	w.t.Helper()
	w.started++
	path := filepath.Join(w.dir, fmt.Sprint("config", w.started, ".yaml"))
	if w.file != "" {
		require.NoError(w.t, os.WriteFile(path, []byte(w.file), 0o600))
		return path
	}
	require.NoError(w.t, os.WriteFile(path, fmt.Appendf(nil, `route:
  source: {name: a, bootstrap: [%s]}
  target: {name: b, bootstrap: [%s]}
  topics: {discover_interval: 1s, %s}
  sync: {groups: {include: [%s], interval: 200ms}}
  %s
worker: {memory: 128MiB, commit_interval: 10m, %s}
server: {listen: "127.0.0.1:0"}
%s
`, cmp.Or(w.source, w.a.address), w.b.address, w.topics, group, w.route, w.worker, w.extra), 0o600))
	return path
}

func (w *world) start(program string, args ...string) *process {
	w.t.Helper()
	args = slices.Concat([]string{filepath.Join(programs, program)}, args, []string{"--config", w.configFile()})
	p := &process{t: w.t, run: kafkatest.NewProgram(fmt.Sprint(program, w.started), w.t.TempDir(), args...)}
	require.NoError(w.t, p.run.Start())
	w.t.Cleanup(func() {
		if require.NoError(w.t, p.run.Kill()); w.t.Failed() {
			w.t.Log(p.run.Log())
		}
	})
	address := regexp.MustCompile(`(?:api=|UI at )(http://[0-9.]+:[0-9]+)`)
	await(w.t, func() error {
		found := address.FindStringSubmatch(p.run.Log())
		if found == nil {
			require.True(w.t, p.run.Running())
			return errors.New("the process has not logged its address")
		}
		p.base = found[1]
		return nil
	})
	return p.on(route.DefaultName)
}

// run starts `causeway run`, by default with a state directory.
func (w *world) run() *process { return w.start("causeway", "run") }

// on returns a client for another route of the process.
func (p *process) on(name string) *process {
	other := *p
	other.Client = client.New(client.Config{URL: p.base, Token: func() (string, error) { return "", nil }}, hclog.NewNullLogger())
	other.Route = name
	p.t.Cleanup(other.Close)
	return &other
}

// caughtUp waits until the target has all records of the route.
func (p *process) caughtUp() {
	p.t.Helper()
	await(p.t, func() error { return p.wait("") })
}

func (p *process) wait(topic string) error {
	return p.Get(p.t.Context(), "/api/v1/wait", url.Values{"topic": {topic}, "timeout": {"1s"}}, nil)
}

func (p *process) post(path string, body any) error {
	return p.Send(p.t.Context(), http.MethodPost, "/api/v1/"+path, body, nil)
}

// request is failover.Request without its embedded struct, which would make each literal long.
type request struct {
	Kind                     failover.Kind
	Accept                   []status.Code
	Topics                   []string
	TimeoutSeconds           float64
	Reverse, Rebuild, DryRun bool
}

// request sends a request, and repeats it while the API is unavailable.
func (p *process) request(req request) (plan failover.Plan, err error) {
	p.t.Helper()
	await(p.t, func() error {
		plan, err = p.StartCutover(p.t.Context(), failover.Request{
			Options: failover.Options{Kind: req.Kind, Accept: req.Accept, Reverse: req.Reverse, Rebuild: req.Rebuild},
			Topics:  req.Topics, TimeoutSeconds: req.TimeoutSeconds, DryRun: req.DryRun,
		})
		if failed, ok := errors.AsType[*client.Error](err); ok && failed.Status != http.StatusServiceUnavailable {
			return nil
		}
		return err
	})
	return plan, err
}

// finish waits for the end of a plan.
func (p *process) finish(plan failover.Plan) failover.Plan {
	p.t.Helper()
	await(p.t, func() error {
		if plan.State.Finished() {
			return nil
		}
		next, err := p.Cutover(p.t.Context(), plan.ID)
		if err == nil {
			plan = next
		}
		return errors.Join(err, fmt.Errorf("the plan is not finished: %+v", plan))
	})
	return plan
}

// do runs a cutover without options, and requires it to succeed.
func (p *process) do(kind failover.Kind, topics ...string) failover.Plan {
	p.t.Helper()
	return p.complete(request{Kind: kind, Topics: topics})
}

// complete runs a cutover, and requires it to succeed.
func (p *process) complete(req request) failover.Plan {
	p.t.Helper()
	return p.requireDone(p.begin(req))
}

// begin starts a cutover, and requires that it is not refused.
func (p *process) begin(req request) (plan failover.Plan) {
	p.t.Helper()
	await(p.t, func() (err error) { // a client fails for a moment after its cluster has come back
		if plan, err = p.request(req); codeOf(err) != string(status.SourceUnreachable) {
			require.NoError(p.t, err)
		}
		return err
	})
	return plan
}

func (p *process) requireDone(plan failover.Plan) failover.Plan {
	p.t.Helper()
	plan = p.finish(plan)
	require.Equal(p.t, failover.Done, plan.State, plan.Reason)
	return plan
}

// accepting returns a request that accepts blockers.
func accepting(kind failover.Kind, accepted ...status.Code) request {
	return request{Kind: kind, Accept: accepted}
}

// failOverEarly fails the route over while its source is up. The records that the source gets afterwards are stranded.
func (p *process) failOverEarly() failover.Plan {
	p.t.Helper()
	p.caughtUp()
	return p.complete(accepting(failover.Failover, status.SourceReachable))
}

// promoteAndReverse is `causeway promote --reverse`.
func (p *process) promoteAndReverse() failover.Plan {
	p.t.Helper()
	return p.complete(request{Kind: failover.Promote, Reverse: true})
}

func codeOf(err error) string {
	if failed, ok := errors.AsType[*client.Error](err); ok {
		return failed.Code
	}
	return ""
}

// refused waits until a dry run has a blocker, and then requires the request to be refused because of it.
func (p *process) refused(code status.Code, kind failover.Kind, topics ...string) {
	p.t.Helper()
	p.refuses(code, request{Kind: kind, Topics: topics})
}

// refuses is like refused, for a request with options.
func (p *process) refuses(code status.Code, req request) {
	p.t.Helper()
	dryRun := req
	dryRun.DryRun = true
	await(p.t, func() error {
		plan, err := p.request(dryRun)
		if err == nil && (len(plan.Blockers) == 0 || plan.Blockers[0].Code != code) {
			err = fmt.Errorf("the blockers are %+v instead of %s", plan.Blockers, code)
		}
		return err
	})
	await(p.t, func() error { // a client fails for a moment after its cluster has come back
		_, err := p.request(req)
		if codeOf(err) == string(status.SourceUnreachable) && code != status.SourceUnreachable {
			return err
		}
		require.Equal(p.t, string(code), codeOf(err), err)
		return nil
	})
}

func codes(findings []failover.Finding) (all []status.Code) {
	for _, f := range findings {
		all = append(all, f.Code)
	}
	return all
}

// awaitStatus waits until the route has a state, a number of promoted partitions, and exactly the given warnings and
// errors. It returns that status.
func (p *process) awaitStatus(state status.State, promoted int, problems ...status.Code) status.Route {
	p.t.Helper()
	var s api.Status
	await(p.t, func() error {
		s = api.Status{}
		err := p.Get(p.t.Context(), "/api/v1/status", nil, &s)
		r := &s.Route
		found := conditionCodes(slices.DeleteFunc(slices.Clone(r.Conditions), func(c status.Condition) bool { return c.Severity == status.Info }))
		if err == nil && (r.State != state || r.Partitions[status.StatePromoted] != promoted || !slices.Equal(found, problems)) {
			err = fmt.Errorf("the status is %+v", r)
		}
		return err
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
	found, err := client.All[events.Counted](p.t.Context(), p.Client, "/api/v1/events", url.Values{"type": {string(kind)}})
	require.NoError(p.t, err)
	for i := range found {
		n += found[i].Count
	}
	return n
}

func (p *process) awaitEvent(kind events.Type) {
	p.t.Helper()
	await(p.t, func() error {
		if p.count(kind) == 0 {
			return fmt.Errorf("no event %s", kind)
		}
		return nil
	})
}

// awaitSync waits until the group's offset on a site has a value.
func awaitSync(s *site, topic string, want int64) {
	s.t.Helper()
	await(s.t, func() error {
		if got := s.committed(topic); got != want {
			return fmt.Errorf("the group is at offset %d of topic %s on site %s instead of %d", got, topic, s.name, want)
		}
		return nil
	})
}

// stranded returns the values of the records in the known gaps of a topic.
func (p *process) stranded(topic string) (values []string) {
	p.t.Helper()
	await(p.t, func() error {
		values = nil
		gaps, err := p.Gaps(p.t.Context())
		for _, g := range slices.DeleteFunc(gaps, func(g failover.Gap) bool { return g.Topic != topic }) {
			err = errors.Join(err, p.GapRecords(p.t.Context(), g, func(page failover.GapPage) error {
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

func (p *process) gaps() []failover.Gap {
	p.t.Helper()
	gaps, err := p.Gaps(p.t.Context())
	require.NoError(p.t, err)
	return gaps
}

// awaitProblems waits until exactly the given conditions limit the readiness for a failover. Without any, the route is ready.
func (p *process) awaitProblems(want ...status.Code) {
	p.t.Helper()
	await(p.t, func() error {
		r, err := p.Readiness(p.t.Context(), nil)
		if err == nil && (r.Ready != (len(want) == 0) || !slices.Equal(conditionCodes(r.Problems), want)) {
			err = fmt.Errorf("the route is %q with the problems %+v instead of %v", r.Failover, r.Problems, want)
		}
		return err
	})
}

// awaitRoutes waits until the process lists exactly the given directions, each as "LABEL SOURCE>TARGET".
func (p *process) awaitRoutes(want ...string) (list api.RouteList) {
	p.t.Helper()
	await(p.t, func() error {
		list = api.RouteList{}
		err := p.ForRoute("").Get(p.t.Context(), "/api/v1/routes", nil, &list)
		var got []string
		for i := range list.Routes {
			got = append(got, fmt.Sprintf("%s %s>%s", list.Routes[i].Label, list.Routes[i].Source, list.Routes[i].Target))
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
