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

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/copyscan"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// fakeCutovers serves one plan, which has finished at the first successful poll.
type fakeCutovers struct {
	refuses bool // the start fails with the blockers

	result   planstate.State
	change   func(direction string, p *cutover.Plan) // changes each plan; may be nil
	blockers []finding.Finding
	routes   string             // the list of routes, as JSON; the default is one route
	removed  string             // a direction that does not know the plan after its start
	gaps     []gaps.Gap         // the default is a stranded tail of two records
	deleted  int64              // offsets of the stranded tail
	polls    []http.HandlerFunc // the responses to the first polls
	noLeader int                // the number of requests that are rejected before a leader accepts one

	mu        sync.Mutex
	options   cutover.Options
	started   []cutover.Request // without dry runs
	direction string            // of the last request in started
	accepted  []gaps.Gap
}

func strandedGap(topic string, to route.Offset) gaps.Gap {
	return gaps.Gap{
		Kind: offsets.GapStranded, From: 40, To: to, Topic: topic, Cluster: "a", ClusterTopic: topic, Code: status.StrandedRecords,
	}
}

func (f *fakeCutovers) plan(r *http.Request, state planstate.State) cutover.Plan {
	p := cutover.Plan{
		ID: "7", Options: f.options, State: state, Source: "a", Target: "b", Blockers: f.blockers, Topics: []string{"orders"},
		Steps: []planstate.Step{{Description: "Drain", State: state}},
		Partitions: []cutover.Partition{
			{Topic: "orders", TargetTopic: "orders", SourceOffset: 40, TargetOffset: 30, SourceEnd: 42, Missing: 2},
		},
	}
	if f.change != nil {
		f.change(r.URL.Query().Get("direction"), &p)
	}
	return p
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
	handle("POST /api/v1/cutovers", func(w http.ResponseWriter, r *http.Request) any {
		direction := r.URL.Query().Get("direction")
		f.noLeader--
		if f.noLeader >= 0 {
			w.WriteHeader(http.StatusServiceUnavailable)
			return api.ErrorResponse{Code: "no_leader", Message: "cluster b is unreachable"}
		}
		var request cutover.Request
		_ = json.NewDecoder(r.Body).Decode(&request)
		f.options = request.Options
		if request.DryRun {
			return f.plan(r, planstate.Planned)
		}
		if f.refuses {
			w.WriteHeader(http.StatusConflict)
			return api.ErrorResponse{Code: string(f.blockers[0].Code), Message: finding.Messages(f.blockers), Blockers: f.blockers}
		}
		f.started, f.direction = append(f.started, request), direction
		return f.plan(r, planstate.Running)
	})
	handle("GET /api/v1/cutovers", func(w http.ResponseWriter, r *http.Request) any {
		if len(f.polls) == 0 {
			return api.List[cutover.Plan]{}
		}
		next := f.polls[0]
		f.polls = f.polls[1:]
		next(w, r)
		return nil
	})
	handle("GET /api/v1/routes", func(http.ResponseWriter, *http.Request) any {
		return json.RawMessage(cmp.Or(f.routes, `{"routes":[{"name":"default","direction":"forward"}]}`))
	})
	handle("GET /api/v1/routes/default", func(http.ResponseWriter, *http.Request) any {
		return json.RawMessage(`{"name":"default","direction":"forward"}`)
	})
	handle("GET /api/v1/cutovers/7", func(w http.ResponseWriter, r *http.Request) any {
		if direction := r.URL.Query().Get("direction"); direction == f.removed {
			w.WriteHeader(http.StatusNotFound)
		} else if f.removed == "" && direction != "forward" { // after a failback, the name selects the other direction
			w.WriteHeader(http.StatusBadRequest)
		}
		return f.plan(r, f.result)
	})
	handle("GET /api/v1/readiness", func(http.ResponseWriter, *http.Request) any {
		return cutover.Readiness{Failover: status.Ready}
	})
	handle("GET /api/v1/gaps", func(http.ResponseWriter, *http.Request) any {
		if f.gaps == nil {
			return api.List[gaps.Gap]{Items: []gaps.Gap{strandedGap("orders", 42)}}
		}
		return api.List[gaps.Gap]{Items: f.gaps}
	})
	handle("POST /api/v1/gaps/accept", func(_ http.ResponseWriter, r *http.Request) any {
		var request api.AcceptGaps
		_ = json.NewDecoder(r.Body).Decode(&request)
		f.accepted = append(f.accepted, request.Gaps...)
		return request
	})
	handle("POST /api/v1/gaps/records", func(_ http.ResponseWriter, r *http.Request) any {
		var g gaps.Gap
		_ = json.NewDecoder(r.Body).Decode(&g)
		if g.From == 40 {
			return boundary.GapPage{Records: []boundary.GapRecord{{Offset: 40}}, Next: 41, Deleted: f.deleted}
		}
		return boundary.GapPage{Records: []boundary.GapRecord{{Offset: 41}}, Next: -1}
	})
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.URL
}

// run runs a command against the fake. It returns after the server has handled all requests.
func (f *fakeCutovers) run(t *testing.T, line string) (code int, stdout, stderr string) {
	t.Helper()
	code, stdout, stderr = command(t.Context(), append(strings.Fields(line), "--api", f.serve(t))...)
	f.requests()
	return code, stdout, stderr
}

func (f *fakeCutovers) requests() []cutover.Request {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.started
}

func TestCutoverFollowsItsPlanThroughALeaderChange(t *testing.T) {
	t.Parallel()
	f := &fakeCutovers{result: planstate.Done, polls: []http.HandlerFunc{
		func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
		func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) },
	}}
	file := filepath.Join(t.TempDir(), "report.json")
	code, stdout, stderr := f.run(t, "promote --topics a{1,2},b --timeout 90s --accept group_repeats_records,records_lost --reverse --yes -o json --report "+file)
	require.Equal(t, exitOK, code, stderr)
	options := cutover.Options{Kind: cutover.Promote, Accept: status.Accepted{status.RiskGroupRepeatsRecords, status.RiskRecordsLost}, Reverse: true}
	options.TimeoutSeconds = 90
	require.Equal(t, []cutover.Request{{Options: options, Topics: []string{"a{1,2}", "b"}}}, f.requests())
	saved, err := os.ReadFile(file)
	require.NoError(t, err)
	require.JSONEq(t, stdout, string(saved))
	require.Contains(t, stdout, `"state": "done"`)
	require.NotContains(t, stderr, "Drain", "the steps need --details")
}

func TestCutoverFollowsItsPlanAfterItsDirectionWasRemoved(t *testing.T) {
	t.Parallel()
	f := &fakeCutovers{result: planstate.Done, removed: "reverse", routes: `{"routes":[{"name":"default","direction":"reverse"}]}`}
	f.change = func(_ string, p *cutover.Plan) { p.Direction = route.Reverse }
	code, _, stderr := f.run(t, "promote --reverse --yes")
	require.Equal(t, exitOK, code, stderr)
}

func TestCutoverLeavesTheDirectionToTheServerAndPinsTheDestination(t *testing.T) {
	t.Parallel()
	f := &fakeCutovers{
		result: planstate.Done,
		routes: `{"routes":[{"name":"r","direction":"reverse","source":"b","target":"a"}]}`,
		change: func(_ string, p *cutover.Plan) { p.To = "b" },
	}
	code, _, stderr := f.run(t, "promote --yes")
	require.Equal(t, exitOK, code, stderr)
	require.Empty(t, f.direction)
	require.Equal(t, "b", f.requests()[0].To)
}

func TestCutoverFailsUnlessAllTopicsAreComplete(t *testing.T) {
	t.Parallel()
	const next = "Start the clients."
	for name, change := range map[string]func(*cutover.Plan){
		"missing records": func(p *cutover.Plan) { p.Totals.Missing = -1 },
		"overdue": func(p *cutover.Plan) {
			p.State = planstate.Running
			p.Deadline = time.Now().Add(-time.Minute)
			p.Topics = []string{"clicks", "orders"}
			p.Remaining = []string{"clicks"}
		},
	} {
		f := &fakeCutovers{result: planstate.Done, change: func(_ string, p *cutover.Plan) { p.Next = next; change(p) }}
		code, stdout, stderr := f.run(t, "promote --yes")
		require.Equal(t, exitFailure, code, name)
		require.True(t, strings.HasSuffix(stdout, "\n"+next+"\n"), stdout)
		require.Equal(t, name == "overdue", strings.Contains(stderr, next), stderr)
	}
}

func TestDryRunFailsIfAnOfflinePartitionWouldDelayATopic(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]int{"failover --dry-run": exitFailure, "failover --dry-run --accept clients_locked_out": exitOK} {
		f := &fakeCutovers{change: func(_ string, p *cutover.Plan) {
			var found finding.Set
			found.AddTopic(finding.Of(status.TargetPartitionOffline), "orders", "")
			p.Warnings = found.List(finding.Context{Policy: p.Policy()}, finding.Warns, finding.Waits)
		}}
		code, _, stderr := f.run(t, line)
		require.Equal(t, want, code, stderr)
	}
}

func TestFailoverDryRunFailsOnlyForABlockerOtherThanAReachableSource(t *testing.T) {
	t.Parallel()
	f := &fakeCutovers{blockers: []finding.Finding{{Condition: status.SourceReachable.OfRoute(""), Acceptable: true}}}
	exits(t, exitOK, "failover --dry-run --api", f.serve(t))
	f.blockers = append(f.blockers, finding.Finding{Condition: status.TargetUnreachable.OfRoute("")})
	require.Contains(t, exits(t, exitFailure, "failover --dry-run --api", f.serve(t)), status.TargetUnreachable)
	require.Empty(t, f.requests())
}

func TestDetailsShowTheAgeOfTheInventoryDuringAnOutage(t *testing.T) {
	t.Parallel()
	read := time.Now().Add(-5 * time.Minute)
	for _, reachable := range []bool{false, true} {
		var rows table
		report := cutoverReport{Readiness: &cutover.Readiness{InventoryReadAt: read, SourceReachable: reachable}}
		report.detailRows(&rows)
		require.Equal(t, !reachable, strings.Contains(fmt.Sprint(rows), human.Time(read)))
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

func TestFailoverDryRunNamesTheRoutesThatItOmits(t *testing.T) {
	t.Parallel()
	f := &fakeCutovers{routes: `{"routes":[{"name":"east","source":"a","target":"b"},
		{"name":"east","direction":"reverse","source":"b","target":"a"},{"name":"west","source":"b","target":"a"}]}`}
	code, stdout, stderr := f.run(t, "failover --dry-run --to b")
	require.Equal(t, exitOK, code, stderr)
	require.Contains(t, stdout, "east")
	require.Contains(t, stderr, "--route west")
	require.NotContains(t, stderr, "--route east")
}

func TestRepeatedPromoteStillReportsMissingRecords(t *testing.T) {
	t.Parallel()
	for _, missing := range []int64{-1, 0, 2} {
		f := &fakeCutovers{change: func(_ string, p *cutover.Plan) {
			p.State = planstate.Done
			p.Unchanged = true
			p.Totals = cutover.Totals{Partitions: 1, Missing: missing}
		}}
		code, _, stderr := f.run(t, "promote --to b --yes -o json")
		require.Equal(t, exitOK, code, stderr)
		require.Equal(t, missing != 0, strings.Contains(stderr, "causeway gaps list"), stderr)
	}
}

func TestRebuildRunsInTheConfirmedDirectionIfTheClustersHaveOneName(t *testing.T) {
	t.Parallel()
	f := &fakeCutovers{
		routes: `{"routes":[{"name":"r","direction":"reverse","source":"a","target":"a"}]}`,
		result: planstate.Done,
		change: func(_ string, p *cutover.Plan) { p.Target = "a" },
	}
	code, _, stderr := f.run(t, "failback --rebuild --yes")
	require.Equal(t, "forward", f.direction)
	require.Equal(t, exitOK, code, stderr)
}

func TestChangesNeedYesWithoutATerminal(t *testing.T) {
	t.Parallel()
	for _, line := range []string{"promote", "failover", "failback", "cutovers undo", "cutovers retire", "gaps accept"} {
		f := &fakeCutovers{result: planstate.Done}
		code, _, stderr := f.run(t, line)
		require.Equal(t, exitFailure, code, line)
		require.Regexp(t, `(?s)orders.*--yes`, stderr)
		require.Zero(t, len(f.started)+len(f.accepted), line)
		code, _, stderr = f.run(t, line+" --yes")
		require.Equal(t, exitOK, code, stderr)
		require.Equal(t, 1, len(f.started)+len(f.accepted), line)
	}
}

func TestCutoverDoesNotStartWithInvalidFlags(t *testing.T) {
	t.Parallel()
	f, dir := &fakeCutovers{}, t.TempDir()
	address := f.serve(t)
	for _, args := range [][]string{
		{"promote", "--timeout", "0s"},
		{"promote", "--report", filepath.Join(dir, "missing", "report.json")},
		{"failback", "--export-stranded", dir},
		{"failback", "--report", dir + "/./saved.json", "--export-stranded", filepath.Join(dir, "saved.json")},
	} {
		code, _, stderr := command(t.Context(), append(args, "--api", address)...)
		require.Equal(t, exitFailure, code, args)
		require.Contains(t, stderr, args[1])
	}
	exits(t, exitUsage, "failover --yes --topics= --api", address)
	require.Empty(t, f.requests())
}

func TestCutoverNeedsConfirmationOnATerminal(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		typed       string
		yes, starts bool
	}{{"", false, false}, {"\n", false, false}, {"no\n", false, false}, {"Y\n", false, true}, {"no\n", true, true}} {
		f := &fakeCutovers{result: planstate.Done}
		var shown bytes.Buffer
		c := cutoverCommand{yes: row.yes, terminal: strings.NewReader(row.typed), stderr: &shown, out: "table", stdout: io.Discard}
		c.request.Kind = cutover.Promote
		mirror := client.New(client.Config{URL: f.serve(t), Token: func() (string, error) { return "", nil }}, hclog.NewNullLogger())
		t.Cleanup(mirror.Close)
		err := c.run(t.Context(), mirror)
		require.Equal(t, row.starts, err == nil, "%+v: %v", row, err)
		require.Equal(t, row.starts, len(f.requests()) == 1, "%+v", row)
		require.Equal(t, !row.yes, strings.Contains(shown.String(), "orders"), "the plan precedes the question")
	}
}

func TestInterruptedCutoverSaysHowToCancelIt(t *testing.T) {
	t.Parallel()
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	f := &fakeCutovers{polls: []http.HandlerFunc{func(http.ResponseWriter, *http.Request) { interrupt() }}}
	code, _, stderr := command(ctx, "promote", "--yes", "--api", f.serve(t))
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
	require.Equal(t, exitFailure, export(&fakeCutovers{blockers: []finding.Finding{{Condition: status.SourceUnreachable.OfRoute("")}}}))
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

func TestFailbackAcceptsOnlyTheExportedGaps(t *testing.T) {
	t.Parallel()
	knownGaps := []gaps.Gap{strandedGap("orders", 42), strandedGap("other", 42)}
	for flags, accepted := range map[string][]gaps.Gap{"": nil, "--accept stranded_records": knownGaps[:1]} {
		f := &fakeCutovers{result: planstate.Done, gaps: knownGaps}
		file := filepath.Join(t.TempDir(), "stranded.jsonl")
		code, _, stderr := f.run(t, "failback --yes --export-stranded "+file+" "+flags)
		require.Equal(t, exitOK, code, stderr)
		require.Equal(t, accepted, f.accepted, flags)
		require.Empty(t, f.options.Accept, flags)
		require.FileExists(t, file, flags)
	}
}

func TestFailbackAdvisesAnotherExportOnlyIfTheFileLacksRecords(t *testing.T) {
	t.Parallel()
	for end, lacks := range map[route.Offset]bool{42: false, 45: true} {
		f := &fakeCutovers{result: planstate.Done}
		f.change = func(_ string, p *cutover.Plan) {
			if p.State == planstate.Done { // a producer may have written after the export
				f.gaps = []gaps.Gap{strandedGap("orders", end)}
				p.Next = "Save the records that only a has with `causeway gaps export FILE`, and then run `causeway gaps accept`."
			}
		}
		code, stdout, stderr := f.run(t, "failback --yes --export-stranded "+filepath.Join(t.TempDir(), "stranded.jsonl"))
		require.Equal(t, exitOK, code, stderr)
		require.Equal(t, lacks, strings.Contains(stdout, "causeway gaps export"), stdout)
		require.Contains(t, stdout, "causeway gaps accept")
	}
}

func TestDryRunWithAnExportAdvisesNoOtherExport(t *testing.T) {
	t.Parallel()
	for state, advice := range map[planstate.State]string{
		planstate.Planned: "causeway cutovers undo",
		planstate.Done:    "causeway gaps accept",
	} {
		f := &fakeCutovers{gaps: []gaps.Gap{strandedGap("orders", 42)}}
		f.change = func(_ string, p *cutover.Plan) {
			p.State = state
			p.Warnings = []finding.Finding{{Condition: status.StrandedRecords.OfRoute(""), Effect: finding.Warns}}
			p.Warnings[0].Remedy = "Save them with `causeway gaps export FILE`."
			if state == planstate.Done {
				p.Next = "Save the records that only a has with `causeway gaps export FILE`, and then run `causeway gaps accept`."
			}
		}
		code, stdout, stderr := f.run(t, "failback --dry-run --export-stranded "+filepath.Join(t.TempDir(), "stranded.jsonl"))
		require.Equal(t, exitOK, code, stderr)
		require.NotContains(t, stdout, "causeway gaps export")
		require.Contains(t, stdout, advice)
	}
}

func TestRepeatedFailbackThatAcceptsGapsIsNotReportedAsUnchanged(t *testing.T) {
	t.Parallel()
	for flags, accepts := range map[string]bool{"": false, "--accept stranded_records": true} {
		f := &fakeCutovers{result: planstate.Done}
		f.change = func(_ string, p *cutover.Plan) { p.Unchanged = p.State == planstate.Done }
		file := filepath.Join(t.TempDir(), "stranded.jsonl")
		code, stdout, stderr := f.run(t, "failback --yes --export-stranded "+file+" "+flags)
		require.Equal(t, exitOK, code, stderr)
		require.Equal(t, !accepts, strings.Contains(stdout+stderr, cutover.NothingChanged), stderr)
	}
}

func TestForecastNamesTheFileThatSavesTheStrandedRecords(t *testing.T) {
	t.Parallel()
	f := &fakeCutovers{result: planstate.Done}
	stranded := status.StrandedRecords.OfRoute("")
	stranded.Remedy = "Export them by hand."
	f.change = func(_ string, p *cutover.Plan) { p.Warnings = []finding.Finding{{Condition: stranded}} }
	file := filepath.Join(t.TempDir(), "stranded.jsonl")
	code, stdout, stderr := f.run(t, "failback --dry-run --accept stranded_records --export-stranded "+file)
	require.Equal(t, exitOK, code, stderr)
	require.Contains(t, stdout, file)
	require.NotContains(t, stdout, "by hand")
}

func TestRebuildDiscardsOnlyTheRecordsThatItHasExported(t *testing.T) {
	t.Parallel()
	onlyCopy := []finding.Finding{{Condition: status.OnlyCopy.OfRoute(""), Acceptable: true}}
	recreated := []finding.Finding{{Condition: status.TopicRecreated.OfRoute("")}}
	for name, row := range map[string]struct {
		blockers     []finding.Finding
		listed       int64 // the range has two records
		slow, failed bool  // the comparison
		starts, file bool
	}{
		"exported":          {blockers: onlyCopy, listed: 2, starts: true, file: true},
		"slow comparison":   {blockers: onlyCopy, listed: 2, slow: true, starts: true, file: true},
		"failed comparison": {listed: 2, failed: true},
		"incomplete export": {blockers: onlyCopy, listed: 3, file: true},
		"other blocker":     {blockers: recreated, listed: 2, file: true},
	} {
		unique := []copyscan.UniqueRange{{Topic: "orders", From: 40, To: 42, Records: row.listed, Code: status.OnlyCopy}}
		f := &fakeCutovers{result: planstate.Done, blockers: row.blockers, deleted: 7} // compaction has removed offsets
		f.change = func(_ string, p *cutover.Plan) {
			if row.slow {
				p.Warnings = []finding.Finding{{Condition: status.ComparingRecords.OfRoute("")}}
				row.slow = false
				return
			}
			p.UniqueRecords = unique
			p.Compared = !row.failed
		}
		file := filepath.Join(t.TempDir(), "unique.jsonl")

		code, _, stderr := f.run(t, "failback --rebuild --accept records_deleted --yes --export-stranded "+file)
		require.Equal(t, row.starts, code == exitOK, "%s: %s", name, stderr)
		require.Equal(t, row.starts, len(f.started) == 1, name)
		if row.starts {
			require.Equal(t, unique, f.started[0].Discard, name)
		}
		_, err := os.Stat(file)
		require.Equal(t, row.file, err == nil, name)
	}
}

func TestGapsCommandsSelectGapsAndRejectAnUnknownEnd(t *testing.T) {
	t.Parallel()
	accepted := strandedGap("orders", 42)
	old := strandedGap("old", 42)
	truncated := strandedGap("orders", 42)
	accepted.Accepted, old.Accepted, truncated.Kind = time.Now(), time.Now(), offsets.GapTruncated
	f := &fakeCutovers{gaps: []gaps.Gap{strandedGap("orders", 42), truncated, accepted, old, strandedGap("lost", route.NoOffset)}}
	for flags, want := range map[string]struct{ code, records int }{
		"--topics orders": {exitOK, 2}, "--topics orders --all": {exitOK, 4}, "": {exitFailure, 2},
	} {
		file := filepath.Join(t.TempDir(), "gaps.jsonl")
		code, _, stderr := f.run(t, "gaps export "+file+" "+flags)
		require.Equal(t, want.code, code, stderr)
		lines, err := os.ReadFile(file)
		require.NoError(t, err)
		require.Equal(t, want.records, bytes.Count(lines, []byte("\n")), flags)

		code, _, stderr = f.run(t, "gaps export "+file+" --topics old")
		require.Equal(t, exitOK, code, stderr)
		kept, err := os.ReadFile(file)
		require.NoError(t, err)
		require.Equal(t, lines, kept, "an empty export does not replace records")
	}
	code, _, stderr := f.run(t, "gaps accept --yes")
	require.Equal(t, exitFailure, code, stderr)
	require.Empty(t, f.accepted)
	code, _, stderr = f.run(t, "gaps accept --yes --topics orders")
	require.Equal(t, exitOK, code, stderr)
	require.Equal(t, f.gaps[:2], f.accepted)
}

func TestDryRunPrintsAFindingOnce(t *testing.T) {
	t.Parallel()
	group := status.GroupNotSelected.Of(status.ScopeGroup, "audit", "")
	found := []finding.Finding{{Condition: group}}
	for _, r := range []cutoverReport{
		{State: planstate.Planned, Warnings: found, Readiness: &cutover.Readiness{Problems: []status.Condition{group}}},
		{State: planstate.Planned, Blockers: found},
	} {
		for _, r.details = range []bool{false, true} {
			var shown strings.Builder
			require.NoError(t, new(output("table")).print(&shown, r, r.rows))
			fmt.Fprintln(&shown, r.refusal("table", io.Discard))
			require.Equal(t, 1, strings.Count(shown.String(), string(group.Code)), shown.String())
		}
	}
}

func TestCutoverIgnoresAReverseDirectionThatWasJustRemoved(t *testing.T) {
	t.Parallel()
	at := serveRoutes(t, map[string]string{
		"routes":     `{"routes":[{"name":"a","direction":"forward"},{"name":"a","direction":"reverse"}]}`,
		"cutovers a": `{"kind":"failback","state":"planned","topics":["orders"]}`,
	})
	require.Contains(t, exits(t, exitOK, "failback --dry-run", at), "orders")
}

func TestCutoverOutput(t *testing.T) {
	t.Parallel()
	tr := newTranscript(t)
	run := func(f *fakeCutovers, lines ...string) {
		tr.flags = []string{"--api", f.serve(t)}
		tr.run(lines...)
	}
	blocker := func(c status.Condition) []finding.Finding {
		return []finding.Finding{{Condition: c, Acceptable: true}}
	}

	withClients := &fakeCutovers{result: planstate.Done, change: func(_ string, p *cutover.Plan) {
		p.Gateways = []string{"up:1"}
		p.Clients = []clientswitch.Move{{ClientID: "shop", Outcome: "needs_restart"}}
		p.Next = "Start the clients."
	}}
	run(withClients, "promote --dry-run", "promote", "promote --yes --details")
	require.Len(t, withClients.requests(), 1)

	run(&fakeCutovers{blockers: blocker(status.GroupActive.OfRoute(""))}, "promote --dry-run")
	run(&fakeCutovers{blockers: blocker(status.SourceReachable.OfRoute(""))}, "failover --dry-run", "failover --dry-run --details")
	timedOut := &fakeCutovers{result: planstate.TimedOut, blockers: blocker(status.SourceStillWritten.OfRoute("orders/3"))}
	timedOut.change = func(_ string, p *cutover.Plan) { p.Reason = "the reason of the plan" }
	run(timedOut, "promote --yes")
	run(&fakeCutovers{result: planstate.Done, noLeader: 2}, "failover --yes") // the reason for the wait is printed once

	var found finding.Set
	found.AddGroup(finding.Of(status.GroupNotHandedOff), "queue", "")
	found.Add(finding.Of(status.NotPromoted), "")
	inPromote := finding.Context{Procedure: status.InPromote}
	run(&fakeCutovers{refuses: true, blockers: found.List(inPromote, finding.Refuses, finding.Fails)}, "promote", "promote --yes --details")
}

func TestRefusalWithJSONOutputPrintsOnlyToStderr(t *testing.T) {
	t.Parallel()
	for _, blocker := range []status.Code{status.DestinationRequired, status.NotMirroredBack} {
		fake := &fakeCutovers{refuses: true, blockers: []finding.Finding{{Condition: blocker.OfRoute("")}}}
		code, stdout, stderr := fake.run(t, "promote --yes -o json")
		require.Equal(t, 1, code)
		require.Empty(t, stdout)
		require.Contains(t, stderr, string(blocker))
	}
}

func TestRetriesOfACutoverEndAtItsTimeout(t *testing.T) {
	t.Parallel()
	server := &fakeCutovers{noLeader: 5, result: planstate.Done}
	code, _, stderr := command(t.Context(), "failover", "--to", "b", "--yes", "--timeout", "1ms", "--api", server.serve(t))
	require.Equal(t, 1, code, stderr)
	require.Contains(t, stderr, "no_leader")
	require.Empty(t, server.started)
}
