package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/apitest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// fakeMirror is an api.Mirror with fixed facts.
type fakeMirror struct {
	partitions []status.Partition // as the worker w1 reports them
	conditions []status.Condition
	lag        int64
	excluded   []status.Excluded
}

func (s *fakeMirror) Status() *status.Status {
	now := time.Now()
	none := status.Observed(now)
	report := &status.Report{Observation: none, Partitions: testkit.Pointers(s.partitions)}
	return status.Evaluate(&status.Facts{
		Process: status.Observed(now, s.conditions...), Source: none, Target: none, Topics: none, Groups: none, Inventory: none,
		Comparison: status.Comparison{Differences: none, Blockers: none},
		Expected:   report.Expected("w1"), CompleteAt: now, Reports: map[string]*status.Report{"w1": report},
	}, now)
}

func (*fakeMirror) ConfirmTarget(context.Context, string) error { return nil }

func (s *fakeMirror) Excluded() []status.Excluded {
	return append([]status.Excluded{{Topic: "__internal", Reason: "internal topic"}}, s.excluded...)
}

func (s *fakeMirror) WaitCaughtUp(ctx context.Context, _ string, lag int64) (int64, bool, error) {
	if err := ctx.Err(); err != nil { // a real mirror has to query the source first
		return 0, false, err
	}
	if s.lag <= lag {
		return s.lag, true, nil
	}
	<-ctx.Done()
	return s.lag, false, nil
}

// serveAPI is like newAPI, but returns the URL of the server.
func serveAPI(t *testing.T, partitions int) (base string, log *events.Log, mirror *fakeMirror) {
	t.Helper()
	server, log, mirror := newAPI(t, partitions)
	return serve(t, server), log, mirror
}

// newAPI returns a real API over a fake mirror.
func newAPI(t *testing.T, partitions int) (server *api.Server, log *events.Log, mirror *fakeMirror) {
	t.Helper()
	r := route.Route{Source: "a", Target: "b", Instance: "1"}
	reg := prometheus.NewRegistry()
	log = events.NewLog(r, "w1", 100, hclog.NewNullLogger(), reg)
	mirror = &fakeMirror{}
	for p := range partitions {
		mirror.partitions = append(mirror.partitions, status.Partition{
			Topic: "orders", Partition: int32(p), TargetTopic: "a.orders", TargetPartition: int32(p), Copying: true,
			SourceEnd: 1234, Acked: 1230, Committed: -1, LagRecords: 4, Path: "raw", RecordsPerSecond: 10, SpilledBytes: 2e6,
		})
	}
	server = apitest.New(t, api.DefaultConfig(), api.RouteDeps{
		Log: hclog.NewNullLogger(), Mirror: mirror, Events: log, Registry: reg,
		Identity: api.Identity{Role: "controller", Version: "v1", Worker: "w1", Route: r, Started: time.Now()},
	})
	return server, log, mirror
}

func TestReadCommands(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		server, log, _ := newAPI(t, 3)
		p := route.Partition{Topic: "orders", Partition: 1}
		log.Emit(events.Of(p, events.RangeSkipped, events.Error, "range skipped").Range(5, 9).Because("retention"))
		time.Sleep(time.Second)
		log.Emit(events.Of(p, events.PartitionHalted, events.Error, "partition halted").Range(7, 7).Because("why"))
		newTranscriptOf(t, server).replay()

		// The tests of package api cover the other fields.
		for form, want := range map[string][]string{
			"json": {`"role": "controller"`, `"headline": "`, `"mirroring": 3`},
			"yaml": {"healthy: true\n", "role: controller\n", "lag_records: 12\n"},
		} {
			_, stdout, _ := command(withServer(t.Context(), server), "status", "-o", form)
			for _, field := range want {
				require.Contains(t, stdout, field)
			}
		}
	})
}

func TestReadsTakeTheAddressFromAFile(t *testing.T) {
	t.Parallel()
	base, _, _ := serveAPI(t, 1)
	_, port, _ := strings.Cut(strings.TrimPrefix(base, "http://"), ":")
	file := writeFile(t, "server: {listen: ':"+port+"'}")
	code, stdout, stderr := command(t.Context(), "status", "--config", file, "--log-level", "debug", "--log-format", "json")
	require.Equal(t, 0, code, stderr)
	require.NotEmpty(t, stdout)
	require.Contains(t, stderr, `"url":"http://127.0.0.1:`+port+`/api/v1/routes"`)
	exits(t, exitUnanswered, "status --api 127.0.0.1:1 --config", file) // a flag overrides the file
	require.Contains(t, exits(t, exitUnanswered, "status --api http://missing.invalid:8080"), "lookup missing.invalid")
}

func TestListsReadEveryPage(t *testing.T) {
	t.Parallel()
	base, _, _ := serveAPI(t, 2500)
	code, stdout, stderr := command(t.Context(), "partitions", "list", "--api", base)
	require.Equal(t, 0, code, stderr)
	require.Equal(t, 2501, strings.Count(stdout, "\n"), "a header and every partition")
	require.Equal(t, 1, strings.Count(stdout, "\norders-2499 "), "no partition is repeated across pages")
}

func TestWaitTimesOut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		server, _, mirror := newAPI(t, 1)
		mirror.lag = 7
		newTranscriptOf(t, server).run("wait --topics orders --timeout 50ms", "wait --topics orders --lag 7")
	})
}

// Regression test: the status command must mention a configured topic that does not exist. It must not show an unknown
// lag as zero.
func TestStatusReportsMissingTopicAndUnknownLag(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		server, _, mirror := newAPI(t, 1)
		mirror.excluded = []status.Excluded{{Topic: "order", Reason: selection.ReasonMissing}}
		mirror.conditions = []status.Condition{status.TopicMissing.Of(status.ScopeTopic, "order", selection.ReasonMissing)}
		mirror.partitions[0].Copying, mirror.partitions[0].LagRecords = false, -1
		mirror.partitions[0].Add(status.RecordTooLarge, "5 MB")
		newTranscriptOf(t, server).run("status", "wait --topics order --timeout 0s")
	})
}

// After an interrupt, the error of the canceled request is not useful to the user.
func TestInterruptIsReportedAsInterrupted(t *testing.T) {
	t.Parallel()
	base, _, _ := serveAPI(t, 1)
	cluster := embedded(t, "orders").ListenAddrs()[0]
	ctx, interrupt := context.WithCancelCause(t.Context())
	interrupt(errors.New("interrupt signal received"))
	for line, want := range map[string]int{
		"wait --topics orders --api " + base:    exitFailure,
		"topics pause orders --api " + base:     exitFailure,
		"partitions list -o json --api " + base: exitFailure,
		"verify --topics orders --target-name b --rename x.{topic} --source " + cluster + " --target " + cluster: exitIncomparable,
	} {
		code, stdout, stderr := command(ctx, words(line)...)
		require.Equal(t, want, code, line)
		require.Empty(t, stdout, line)
		require.Equal(t, "causeway: interrupted\n", stderr, line)
	}
}

func TestFollowPrintsNewEventsUntilInterrupted(t *testing.T) {
	t.Parallel()
	base, log, _ := serveAPI(t, 1)
	log.Emit(events.Event{Type: events.RouteDegraded, Severity: events.Error, Message: "first"})
	p := start(t, "events", "--follow", "--api", base)
	p.awaitOutput(t, "first")
	log.Emit(events.Event{Type: events.RouteRecovered, Severity: events.Info, Message: "second"})
	p.awaitOutput(t, "second")
	require.Equal(t, 1, strings.Count(p.end(t), "first"))
}

func TestWatchShowsAgain(t *testing.T) {
	t.Parallel()
	base, _, _ := serveAPI(t, 1)
	p := start(t, "status", "--watch", "--api", base)
	p.awaitOutput(t, `(?s)(--- \d{4}-\d\d-\d\dT.*healthy.*){2}`) // each refresh starts with a timestamp
	p.end(t)
}

func TestLongNamesDoNotWidenTables(t *testing.T) {
	t.Parallel()
	base, _, mirror := serveAPI(t, 1)
	mirror.partitions[0].Topic = "team." + strings.Repeat("x", 240)
	newTranscript(t, "--api", base).run("partitions list")
	require.Contains(t, exits(t, exitOK, "partitions list -o json --api", base), mirror.partitions[0].Topic)
}

// A worker sees only its own partitions, so its good verdict says nothing about the route.
func TestAPartialViewIsMarked(t *testing.T) {
	t.Parallel()
	base, _, mirror := serveAPI(t, 1)
	mirror.conditions = []status.Condition{status.WorkerView.OfRoute("")}
	at := "--api=" + base
	require.Contains(t, exits(t, exitFailure, "status --details", at), status.WorkerView)
	require.Contains(t, exits(t, exitFailure, "status --route default", at), "partial")
	exits(t, exitFailure, "offsets export", at)
	for _, line := range []string{"wait", "wait --route default", "wait --topics orders"} {
		require.Contains(t, exits(t, exitFailure, line, at), partialView, line)
	}
	for _, line := range []string{"topics list", "topics describe orders", "partitions list"} {
		code, stdout, stderr := command(t.Context(), append(words(line), at, "-o", "json")...)
		require.Equal(t, exitOK, code, stderr)
		require.Contains(t, stdout, `"partial": true`, line)
		require.Contains(t, stderr, partialView, line)
	}
	path := filepath.Join(t.TempDir(), "bundle.tar.gz")
	require.Contains(t, exits(t, exitFailure, "support-bundle --file "+path, at), partialView)
	files := readBundle(t, path)
	require.Contains(t, files["failures.txt"], partialView)
	require.Contains(t, files["route-default/partitions.json"], "orders")
}

func TestWaitNamesAnUnmatchedPatternIfItsLastAttemptTimesOut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { // the timeout must leave time for a second attempt
		var attempts atomic.Int32
		server := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.URL.Path == routesPath:
				attempts.Add(1)
				fmt.Fprint(w, twoRoutes)
			case attempts.Load() > 1:
				w.WriteHeader(http.StatusServiceUnavailable)
			case r.URL.Query().Get("topic") == "typo":
				w.WriteHeader(http.StatusNotFound)
				fmt.Fprint(w, `{"error":{"code":"not_found","message":"unknown topic"}}`)
			default:
				fmt.Fprint(w, `{}`)
			}
		})
		code, _, stderr := command(withServer(t.Context(), server), words("wait --topics orders,typo --timeout 1s")...)
		require.Equal(t, exitFailure, code)
		require.Contains(t, stderr, `"typo"`)
	})
}
