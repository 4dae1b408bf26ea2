package cli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/failover"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/testkit"
)

// fakeCutovers serves one plan, which has finished at the first successful poll.
type fakeCutovers struct {
	result   failover.State
	blockers []failover.Finding
	routes   string             // the list of routes, as JSON; the default is one route
	deleted  int64              // offsets of the stranded tail
	polls    []http.HandlerFunc // the responses to the first polls
	noLeader int                // the number of requests that are rejected before a leader accepts one

	mu      sync.Mutex
	kind    failover.Kind
	started []failover.Request // without dry runs
}

func (f *fakeCutovers) serve(t *testing.T) string {
	t.Helper()
	mux := http.NewServeMux()
	handle := func(pattern string, respond func(w http.ResponseWriter, r *http.Request) any) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			f.mu.Lock()
			defer f.mu.Unlock()
			if body := respond(w, r); body != nil {
				_ = json.NewEncoder(w).Encode(body)
			}
		})
	}
	plan := func(state failover.State) failover.Plan {
		return failover.Plan{
			ID: "7", Kind: f.kind, State: state, Blockers: f.blockers, Topics: []string{"orders"}, Steps: []failover.Step{{Description: "Drain", State: state}},
			Partitions: []failover.Partition{{Topic: "orders", SourceOffset: 40, SourceEnd: 42, Missing: 2}},
		}
	}
	handle("POST /api/v1/cutovers", func(w http.ResponseWriter, r *http.Request) any {
		if f.noLeader--; f.noLeader >= 0 {
			w.WriteHeader(http.StatusServiceUnavailable)
			return api.ErrorResponse{Code: "no_leader", Message: "cluster b is unreachable"}
		}
		var request failover.Request
		_ = json.NewDecoder(r.Body).Decode(&request)
		if f.kind = request.Kind; request.DryRun {
			return plan(failover.Planned)
		}
		f.started = append(f.started, request)
		return plan(failover.Running)
	})
	handle("GET /api/v1/cutovers", func(w http.ResponseWriter, r *http.Request) any {
		if len(f.polls) == 0 {
			return api.List[failover.Plan]{}
		}
		next := f.polls[0]
		f.polls = f.polls[1:]
		next(w, r)
		return nil
	})
	handle("GET /api/v1/routes", func(http.ResponseWriter, *http.Request) any {
		return json.RawMessage(cmp.Or(f.routes, `{"routes":[{"name":"default"}]}`))
	})
	handle("POST /api/v1/cutovers/retire", func(_ http.ResponseWriter, r *http.Request) any {
		var request failover.RetireRequest
		_ = json.NewDecoder(r.Body).Decode(&request)
		if !request.DryRun {
			f.started = append(f.started, failover.Request{Topics: request.Topics})
		}
		return failover.Retirement{Topics: []string{"orders"}, Totals: failover.Totals{Missing: -1}}
	})
	handle("GET /api/v1/cutovers/7", func(w http.ResponseWriter, r *http.Request) any {
		if r.URL.Query().Get("route") != "default" { // as after a failback, which adds a route
			w.WriteHeader(http.StatusBadRequest)
		}
		return plan(f.result)
	})
	handle("GET /api/v1/readiness", func(http.ResponseWriter, *http.Request) any { return failover.Readiness{RecoveryPointRecords: 1234} })
	handle("POST /api/v1/promotions/orders/partitions/0/stranded", func(_ http.ResponseWriter, r *http.Request) any {
		if r.URL.Query().Get("offset") == "" {
			return failover.StrandedPage{Records: []failover.StrandedRecord{{Offset: 40}}, Next: 41, Deleted: f.deleted}
		}
		return failover.StrandedPage{Records: []failover.StrandedRecord{{Offset: 41}}, Next: -1}
	})
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.URL
}

func (f *fakeCutovers) requests() []failover.Request {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.started
}

func TestCutoverFollowsItsPlanThroughALeaderChange(t *testing.T) {
	t.Parallel()
	f := &fakeCutovers{result: failover.Done, polls: []http.HandlerFunc{
		func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
		func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) },
	}}
	file := filepath.Join(t.TempDir(), "report.json")
	code, stdout, stderr := command(t.Context(), "promote", "--topics", "a{1,2},b", "--timeout", "90s", "--force", "--report", file, "-o", "json", "--api", f.serve(t))
	require.Equal(t, exitOK, code, stderr)
	require.Equal(t, []failover.Request{{Kind: failover.Promote, Topics: []string{"a{1,2}", "b"}, TimeoutSeconds: 90, Force: true}}, f.requests())
	saved, err := os.ReadFile(file)
	require.NoError(t, err)
	require.JSONEq(t, stdout, string(saved))
	require.Contains(t, stdout, `"state": "done"`)
	require.Contains(t, stderr, "Drain")
}

func TestCutoverPrintsOnceWhyItWaitsForALeader(t *testing.T) {
	t.Parallel()
	f := &fakeCutovers{result: failover.Done, noLeader: 2}
	code, _, stderr := command(t.Context(), "failover", "--api", f.serve(t))
	require.Equal(t, exitOK, code, stderr)
	require.Equal(t, 1, strings.Count(stderr, "cluster b is unreachable"), stderr)
}

func TestCutoverExitCodes(t *testing.T) {
	t.Parallel()
	reachable := failover.Finding{Condition: status.SourceReachable.OfRoute(""), Forceable: true}
	active := failover.Finding{Condition: status.GroupActive.OfRoute(""), Forceable: true}
	for _, row := range []struct {
		args     string
		blockers []failover.Finding
		code     int
		printed  string
	}{
		{"promote", []failover.Finding{{Condition: status.SourceStillWritten.OfRoute("orders/3")}}, exitFailure, "orders/3"},
		{"promote --dry-run", nil, exitOK, "orders-0"},
		{"promote --dry-run", []failover.Finding{active}, exitFailure, string(status.GroupActive)},
		{"failover --dry-run", []failover.Finding{reachable}, exitOK, "1,234 records"},
		{"failover --dry-run", []failover.Finding{reachable, {Condition: status.TargetUnreachable.OfRoute("")}}, exitFailure, string(status.TargetUnreachable)},
	} {
		f := &fakeCutovers{result: failover.TimedOut, blockers: row.blockers}
		code, stdout, stderr := command(t.Context(), append(strings.Fields(row.args), "--api", f.serve(t))...)
		require.Equal(t, row.code, code, "%s: %s", row.args, stderr)
		require.Contains(t, stdout, row.printed, row.args)
		require.Equal(t, strings.Contains(row.args, "--dry-run"), len(f.requests()) == 0, row.args)
	}
}

func TestReadinessShowsTheAgeOfTheInventoryDuringAnOutage(t *testing.T) {
	t.Parallel()
	now := time.Now()
	for _, reachable := range []bool{false, true} {
		var rows table
		readinessRows(&rows, &failover.Readiness{At: now, InventoryReadAt: now.Add(-5 * time.Minute), SourceReachable: reachable})
		require.Equal(t, !reachable, strings.Contains(fmt.Sprint(rows), "5 min ago"))
	}
}

func TestFailoverDryRunCoversAllRoutesThatHaveNotEnded(t *testing.T) {
	t.Parallel()
	f := &fakeCutovers{routes: `{"routes":[{"name":"east","status":{"route":{"failover":"ready"}}},
		{"name":"ended","status":{"route":{"failover":""}}},{"name":"west","status":{"route":{"failover":"not ready"}}}]}`}
	code, stdout, stderr := command(t.Context(), "failover", "--dry-run", "-o", "json", "--api", f.serve(t))
	require.Equal(t, exitOK, code, stderr)
	require.Regexp(t, `(?s)"route": "east".*"route": "west"`, stdout)
	require.NotContains(t, stdout, "ended")
}

func TestRetireNeedsYesWithoutATerminal(t *testing.T) {
	t.Parallel()
	if isTerminal(os.Stdin) {
		t.Skip("the command would ask for confirmation")
	}
	f := &fakeCutovers{}
	address := f.serve(t)
	for flag, want := range map[string]int{"--topics=orders": exitFailure, "--dry-run": exitOK} {
		code, stdout, stderr := command(t.Context(), "cutovers", "retire", flag, "--api", address)
		require.Equal(t, want, code, stderr)
		require.Contains(t, stdout+stderr, "unknown")
	}
	require.Empty(t, f.requests())
	code, _, stderr := command(t.Context(), "cutovers", "retire", "--topics", "orders", "--yes", "--api", address)
	require.Equal(t, exitOK, code, stderr)
	require.Equal(t, []failover.Request{{Topics: []string{"orders"}}}, f.requests())
}

func TestCutoverDoesNotStartWithInvalidFlags(t *testing.T) {
	t.Parallel()
	f, dir := &fakeCutovers{}, t.TempDir()
	address := f.serve(t)
	for _, args := range [][]string{
		{"failover", "--topics", ""},
		{"promote", "--timeout", "0s"},
		{"promote", "--report", filepath.Join(dir, "missing", "report.json")},
		{"failback", "--export-stranded", dir},
	} {
		code, _, stderr := command(t.Context(), append(args, "--api", address)...)
		require.Equal(t, exitFailure, code, args)
		require.Contains(t, stderr, args[1])
	}
	require.Empty(t, f.requests())
}

func TestCutoverNeedsConfirmationOnATerminal(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		typed       string
		yes, starts bool
	}{{"", false, false}, {"\n", false, false}, {"no\n", false, false}, {"Y\n", false, true}, {"no\n", true, true}} {
		f := &fakeCutovers{result: failover.Done}
		var shown bytes.Buffer
		c := cutoverCommand{
			request: failover.Request{Kind: failover.Promote}, yes: row.yes, out: "table", terminal: strings.NewReader(row.typed), stdout: io.Discard, stderr: &shown,
		}
		mirror := client.New(client.Config{URL: f.serve(t), Token: func() (string, error) { return "", nil }}, hclog.NewNullLogger())
		t.Cleanup(mirror.Close)
		err := c.run(t.Context(), mirror)
		require.Equal(t, row.starts, err == nil, "%+v: %v", row, err)
		require.Equal(t, row.starts, len(f.requests()) == 1, "%+v", row)
		require.Contains(t, shown.String(), "orders")
	}
}

func TestInterruptedCutoverSaysHowToCancelIt(t *testing.T) {
	t.Parallel()
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	f := &fakeCutovers{polls: []http.HandlerFunc{func(http.ResponseWriter, *http.Request) { interrupt() }}}
	code, _, stderr := command(ctx, "promote", "--api", f.serve(t))
	require.Equal(t, exitFailure, code)
	require.Contains(t, stderr, "causeway cutovers cancel 7")
}

func TestExportOfStrandedRecordsIsNeverSilentlyIncomplete(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "stranded.jsonl")
	export := func(f *fakeCutovers) int {
		code, _, _ := command(t.Context(), "failback", "--dry-run", "--export-stranded", file, "--api", f.serve(t))
		return code
	}
	require.Equal(t, exitFailure, export(&fakeCutovers{blockers: []failover.Finding{{Condition: status.SourceUnreachable.OfRoute("")}}}))
	require.NoFileExists(t, file)

	require.Equal(t, exitOK, export(&fakeCutovers{}))
	lines, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Regexp(t, `^\{.*"offset":40,.*\}\n\{.*"offset":41,.*\}\n$`, string(lines))

	require.NoError(t, os.WriteFile(file, []byte("earlier"), 0o600))
	require.Equal(t, exitFailure, export(&fakeCutovers{deleted: 5}))
	lines, err = os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, "earlier", string(lines))
}

func TestFailoverDemo(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	code, stdout, stderr := command(t.Context(), "demo", "--failover", "--for", "1s", "--rate", "500", "--listen", "127.0.0.1:0")
	require.Equal(t, exitOK, code, stdout+stderr)
	require.Contains(t, stdout, "verdict: the group missed none")
}
