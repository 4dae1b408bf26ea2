package operations

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/simulation"
	"github.com/causeway-mirror/causeway/test/kit/testbed"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestMain(m *testing.M) { simulation.Main(m) }

const (
	stateTopic = "__causeway-state-causeway"
	// unreachable is an address at which nothing listens.
	unreachable = "10.9.9.9:9092"
)

// The exit codes of the CLI.
const (
	exitOK           = 0
	exitFailure      = 1
	exitIncomparable = 2
)

// deployment has three empty clusters. Its commands go to the process that was started last.
type deployment struct {
	*process

	t       *testing.T
	bed     *testbed.Testbed
	a, b, c *cluster
	// stateDir is the state directory of new processes. If it is empty, they keep their state in Kafka.
	stateDir string
	backup   string // a path for a backup
}

// simulate runs a test with a new deployment on the simulated clock.
func simulate(t *testing.T, test func(*testing.T, *deployment)) {
	t.Helper()
	testkit.NotShort(t)
	simulateShort(t, test)
}

// simulateShort is like simulate, but the test also runs in `make race`, which uses short mode.
func simulateShort(t *testing.T, test func(*testing.T, *deployment)) {
	t.Helper()
	simulation.Test(t, func(t *testing.T) {
		d := &deployment{t: t, bed: testbed.New(t), backup: filepath.Join(t.TempDir(), "backup.json")}
		d.a = d.newCluster()
		d.b = d.newCluster()
		d.c = d.newCluster()
		test(t, d)
	})
}

// simulateEach runs a subtest with a new deployment for each row of a table.
func simulateEach[Row any](t *testing.T, rows map[string]Row, test func(*testing.T, *deployment, Row)) {
	t.Helper()
	for name, row := range rows {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, d *deployment) { test(t, d, row) })
		})
	}
}

func (d *deployment) useStateDir() { d.stateDir = filepath.Join(d.t.TempDir(), "state") }

// file writes a temporary file, and returns its path.
func (d *deployment) file(text string) string {
	path := filepath.Join(d.t.TempDir(), "file")
	require.NoError(d.t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func (d *deployment) read(path string) string {
	d.t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(d.t, err)
	return string(text)
}

// config returns the flag --config for a file with the given text.
func (d *deployment) config(text string) string { return " --config " + d.file(text) }

// routes returns the flag --config for a file with the clusters a, b and c, a list of routes, and more sections.
func (d *deployment) routes(routes string, more ...string) string {
	clusters := fmt.Sprintf("clusters: {a: {bootstrap: [%q]}, alias: {bootstrap: [%q]}, b: {bootstrap: [%q]}, c: {bootstrap: [%q]}}",
		d.a.address, d.a.secondAddress(), d.b.address, d.c.address)
	return d.config(strings.Join(append(more, clusters, "routes: ["+routes+"]"), "\n"))
}

// aToB returns the flags for a route from cluster a to cluster b.
func (d *deployment) aToB() string { return " --source " + d.a.address + " --target " + d.b.address }

// start starts a process with a route from a to b, and waits for its API.
func (d *deployment) start(flags string) *process {
	d.t.Helper()
	return d.startWith(d.aToB() + " " + flags)
}

// startRoutes starts a process whose file has a list of routes and more sections, and waits for its API.
func (d *deployment) startRoutes(routes string, more ...string) *process {
	d.t.Helper()
	return d.startWith(d.routes(routes, more...))
}

// startWith starts `causeway run`, and waits until its API responds or the process has exited.
func (d *deployment) startWith(flags string) *process {
	d.t.Helper()
	p := &process{t: d.t, bed: d.bed, address: d.bed.FreeAddress()}

	// The memory limit applies to the whole test, and near that limit the garbage collector would use all the time.
	line := "causeway run --memory 2GiB --listen " + p.address + " " + flags
	if d.stateDir != "" {
		line += " --state " + d.stateDir
	}
	p.Process = d.bed.Start(p.address, strings.Fields(line)...)

	testkit.AwaitTrue(d.t, func() bool { return !p.Running() || p.get("/healthz").Status == http.StatusOK })
	d.process = p
	return p
}

// requireEqual requires that a and b have the same records. The command gets no API, so no known gap excuses a difference.
func (d *deployment) requireEqual(topics string) {
	d.t.Helper()
	d.bed.Run(strings.Fields("verify --topics " + topics + d.aToB())...).OK(d.t)
}

// process is a process of `causeway run`.
type process struct {
	*testbed.Process

	t       *testing.T
	bed     *testbed.Testbed
	address string // of the API
}

// awaitFailure waits until the process has exited with code 1, and returns its log.
func (p *process) awaitFailure() string {
	p.t.Helper()
	testkit.AwaitTrue(p.t, func() bool { return !p.Running() }, "the process is still running")
	require.Equal(p.t, exitFailure, p.Wait())
	return p.Log()
}

// try runs a command against the process. No word of the command line can have a space.
func (p *process) try(line string) harness.Result {
	args := testkit.WithDetails(strings.Fields(line))
	if args[0] != "check" { // it reads only the clusters
		args = append(args, "--api", p.address)
	}
	return p.bed.Run(args...)
}

// exits runs a command, requires an exit code, and returns the standard output followed by the standard error.
func (p *process) exits(code int, line string) string {
	p.t.Helper()
	result := p.try(line)
	require.Equal(p.t, code, result.Code, "%s", result)
	return result.Stdout + result.Stderr
}

// run runs commands that must succeed, and returns the output of the last one.
func (p *process) run(lines ...string) (output string) {
	p.t.Helper()
	for _, line := range lines {
		output = p.exits(exitOK, line)
	}
	return output
}

// refused runs a command that must fail, and returns its output.
func (p *process) refused(line string) string {
	p.t.Helper()
	return p.exits(exitFailure, line)
}

// decode runs a command that must succeed, and parses its JSON output.
func (p *process) decode(line string, into any) {
	p.t.Helper()
	require.NoError(p.t, json.Unmarshal([]byte(p.try(line+" -o json").OK(p.t)), into))
}

// awaitExit repeats a command until it has an exit code.
func (p *process) awaitExit(code int, line string) {
	p.t.Helper()
	testkit.Await(p.t, func() error {
		if result := p.try(line); result.Code != code {
			return errors.New(result.String())
		}
		return nil
	})
}

// awaitOutput repeats a command until its output contains a text.
func (p *process) awaitOutput(text, line string) {
	p.t.Helper()
	testkit.Await(p.t, func() error {
		if result := p.try(line); !strings.Contains(result.Stdout+result.Stderr, text) {
			return fmt.Errorf("no %s in %s", text, result)
		}
		return nil
	})
}

// awaitCondition waits until the status has a condition. The flags are those of `causeway status`.
func (p *process) awaitCondition(code status.Code, flags ...string) {
	p.t.Helper()
	p.awaitOutput(strconv.Quote(string(code)), "status -o json "+strings.Join(flags, " "))
}

// awaitLog waits until the log contains a text at least n times.
func (p *process) awaitLog(text string, n int) {
	p.t.Helper()
	testkit.AwaitTrue(p.t, func() bool { return strings.Count(p.Log(), text) >= n }, "the log lacks %s", text)
}

// awaitStatusOf waits until the status of one direction contains a text.
func (p *process) awaitStatusOf(name string, direction route.Direction, text string) {
	p.t.Helper()
	path := "/api/v1/status?route=" + name + "&direction=" + direction.String()
	testkit.AwaitTrue(p.t, func() bool { return strings.Contains(p.get(path).Body, text) }, "%s lacks %s", path, text)
}

func (p *process) get(path string) harness.Response { return p.send(http.MethodGet, path) }

// send sends a request without a body to the API. Without a response, the status is 0.
func (p *process) send(method, path string) harness.Response {
	request, err := http.NewRequestWithContext(p.t.Context(), method, "http://"+p.address+path, http.NoBody)
	require.NoError(p.t, err)
	response, err := p.bed.HTTPClient().Do(request)
	if err != nil {
		return harness.Response{Request: path, Body: err.Error()}
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	require.NoError(p.t, err)
	return harness.Response{Request: path, Status: response.StatusCode, Body: string(body)}
}

// awaitProbe waits until /readyz or /startupz succeeds.
func (p *process) awaitProbe(path string) {
	p.t.Helper()
	testkit.Await(p.t, func() error { return p.get(path).Err() })
}

// awaitNotReady waits until /readyz fails with a reason that contains a text.
func (p *process) awaitNotReady(text string) {
	p.t.Helper()
	testkit.AwaitTrue(p.t, func() bool { return p.get("/readyz").Status == http.StatusServiceUnavailable }, "still ready")
	p.requireNotReady(text)
}

// requireNotReady waits until the reason in /readyz contains a text. Every response until then must have status 503.
func (p *process) requireNotReady(text string) {
	p.t.Helper()
	testkit.Await(p.t, func() error {
		response := p.get("/readyz")
		require.Equal(p.t, http.StatusServiceUnavailable, response.Status, response.Body)
		if !strings.Contains(response.Body, text) {
			return fmt.Errorf("no %s in %v", text, response)
		}
		return nil
	})
}
