package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/apitest"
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
	report := &status.Report{Observation: none, Partitions: s.partitions}
	return status.Evaluate(&status.Facts{
		Process: status.Observed(now, s.conditions...), Source: none, Target: none, Topics: none, Groups: none, Inventory: none,
		Expected: report.Expected("w1"), CompleteAt: now, Reports: map[string]*status.Report{"w1": report},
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

// serveAPI runs a real API over a fake mirror.
func serveAPI(t *testing.T, partitions int) (base string, log *events.Log, mirror *fakeMirror) {
	t.Helper()
	r := route.Route{Source: "a", Target: "b", ID: "1"}
	reg := prometheus.NewRegistry()
	log = events.NewLog(r, "w1", 100, hclog.NewNullLogger(), reg)
	mirror = &fakeMirror{}
	for p := range partitions {
		mirror.partitions = append(mirror.partitions, status.Partition{
			Topic: "orders", Partition: int32(p), TargetTopic: "a.orders", TargetPartition: int32(p), Copying: true,
			SourceEnd: 1234, Acked: 1230, Committed: -1, LagRecords: 4, Path: "raw", RecordsPerSecond: 10, SpilledBytes: 2e6,
		})
	}
	server := apitest.New(t, api.DefaultConfig(), api.Deps{
		Log: hclog.NewNullLogger(), Mirror: mirror, Events: log, Registry: reg,
		Identity: api.Identity{Role: "controller", Version: "v1", Worker: "w1", Route: r, Started: time.Now()},
	})
	web := httptest.NewServer(server)
	t.Cleanup(web.Close)
	return web.URL, log, mirror
}

func TestReads(t *testing.T) {
	t.Parallel()
	base, log, _ := serveAPI(t, 3)
	p := route.Partition{Topic: "orders", Partition: 1}
	old := log.Emit(events.Of(p, events.RangeSkipped, events.Error, "range skipped").Range(5, 9).Because("retention"))
	log.Emit(events.Event{Type: events.TopicDiscovered, Severity: events.Info, Topic: "orders", Message: "topic found"})
	for _, row := range []struct {
		name       string
		args       []string
		has, lacks []string
	}{
		{"status", []string{"status"}, []string{"route default (a -> b): healthy", "3 mirroring", "12 records", "topic_discovered orders topic found", "range_skipped orders-1 range skipped (offsets 5 to 9): retention"}, nil},
		{"spill of the route", []string{"status"}, []string{"6.00 MB on disk"}, nil},
		{"spill of partitions", []string{"partitions", "list"}, []string{"SPILLED", "2.00 MB"}, nil},
		{"status json", []string{"status", "-o", "json"}, []string{`"role": "controller"`, `"recent_events": [`, `"mirroring": 3`}, nil},
		{"status yaml", []string{"status", "-o", "yaml"}, []string{"healthy: true\n", "role: controller\n", "lag_records: 12\n"}, []string{"{"}},
		{"topics", []string{"topics", "list"}, []string{"TOPIC", "orders", "a.orders", "3 mirroring"}, nil},
		{"topics filtered", []string{"topics", "list", "--filter", "zzz", "-o", "json"}, []string{"[]"}, []string{"orders"}},
		{"excluded topics", []string{"topics", "list", "--excluded"}, []string{"__internal", "internal topic"}, nil},
		{"one topic", []string{"topics", "describe", "orders"}, []string{"orders -> a.orders", "orders-2", "1,230", "raw"}, nil},
		{"partitions", []string{"partitions", "list", "--topic", "orders"}, []string{"PARTITION", "orders-0", "a.orders-2", "1,234"}, nil},
		{"no partition of a topic", []string{"partitions", "list", "--topic", "orders", "--filter", "zzz", "-o", "yaml"}, []string{"[]"}, nil},
		{"events", []string{"events"}, []string{"range_skipped", "range skipped (offsets 5 to 9): retention", "topic_discovered"}, nil},
		{"events by type", []string{"events", "--type", "topic_discovered", "-o", "json"}, []string{`"topic_discovered"`}, []string{"range_skipped"}},
		{"events after an id", []string{"events", "--since", id10(old.ID)}, []string{"topic_discovered"}, []string{"range_skipped"}},
		{"events of the last hour", []string{"events", "--since", "1h"}, []string{"range_skipped"}, nil},
		{"events since a future time", []string{"events", "--since", time.Now().Add(time.Hour).Format(time.RFC3339)}, []string{"ID"}, []string{"orders"}},
		{"wait with a zero timeout", []string{"wait", "--timeout", "0s"}, []string{"caught up"}, nil},
		{"wait for a pattern", []string{"wait", "--topics", "ord.*,orders", "-o", "json"}, []string{`"topic": "orders"`, `"route": "default"`}, nil},
		{"wait", []string{"wait", "--topic", "orders"}, []string{"caught up with the source as of "}, []string{"behind"}},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			code, stdout, stderr := command(t.Context(), append(row.args, "--api", base)...)
			require.Equal(t, 0, code, stderr)
			for _, text := range row.has {
				require.Contains(t, stdout, text)
			}
			for _, text := range row.lacks {
				require.NotContains(t, stdout, text)
			}
		})
	}
}

func TestReadsTakeTheAddressFromAFile(t *testing.T) {
	t.Parallel()
	base, _, _ := serveAPI(t, 1)
	_, port, _ := strings.Cut(strings.TrimPrefix(base, "http://"), ":")
	file := writeFile(t, "server: {listen: ':"+port+"'}")
	code, stdout, stderr := command(t.Context(), "status", "--config", file, "--log-level", "debug", "--log-format", "json")
	require.Equal(t, 0, code, stderr)
	require.Contains(t, stdout, "route default")
	require.Contains(t, stderr, `"url":"http://127.0.0.1:`+port+`/api/v1/routes"`)
	code, _, stderr = command(t.Context(), "status", "--config", file, "--api", "127.0.0.1:1")
	require.Equal(t, exitUnanswered, code, "a flag overrides the file")
	require.Contains(t, stderr, "causeway: cannot reach the mirror at --api http://127.0.0.1:1: connection refused; start the mirror, or set --api")
	code, _, stderr = command(t.Context(), "status", "--api", "http://missing.invalid:8080")
	require.Equal(t, exitUnanswered, code)
	require.Regexp(t, `cannot reach the mirror at --api http://missing\.invalid:8080: lookup missing\.invalid.*; start the mirror`, stderr)
	code, _, stderr = command(t.Context(), "status", "--log-level", "loud")
	require.Equal(t, exitUnanswered, code)
	require.Contains(t, stderr, `log.level (--log-level) "loud"`)
}

func TestReadsFailForUnknownTopic(t *testing.T) {
	t.Parallel()
	base, _, _ := serveAPI(t, 1)
	code, _, stderr := command(t.Context(), "topics", "describe", "a b", "--api", base)
	require.Equal(t, exitFailure, code)
	require.Contains(t, stderr, `topic "a b" is not mirrored (not_found, http 404)`)
	code, stdout, stderr := command(t.Context(), "partitions", "list", "--topic", "nope", "--api", base)
	require.Equal(t, exitFailure, code, "an empty table would suggest that the topic exists")
	require.Empty(t, stdout)
	require.Regexp(t, `"nope".* mirrored`, stderr)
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
	base, _, mirror := serveAPI(t, 1)
	mirror.lag = 7
	code, _, stderr := command(t.Context(), "wait", "--topic", "orders", "--timeout", "50ms", "--api", base)
	require.Equal(t, exitFailure, code)
	require.Equal(t, "causeway: timed out after 50ms: still 7 records behind (timeout, http 408)\n", stderr)
	code, stdout, _ := command(t.Context(), "wait", "--topic", "orders", "--lag", "7", "--timeout", "1m", "--api", base)
	require.Equal(t, exitOK, code)
	require.Regexp(t, `^7 records behind the source as of \d\d:\d\d:\d\d\n$`, stdout)
}

// Regression test: the status command must mention a configured topic that does not exist. It must not show an unknown
// lag as zero.
func TestStatusReportsMissingTopicAndUnknownLag(t *testing.T) {
	t.Parallel()
	base, _, mirror := serveAPI(t, 1)
	_, stdout, _ := command(t.Context(), "status", "--api", base)
	require.NotContains(t, stdout, "warning")
	mirror.excluded = []status.Excluded{{Topic: "order", Reason: selection.ReasonMissing}}
	mirror.conditions = []status.Condition{status.TopicMissing.Of(status.ScopeTopic, "order", selection.ReasonMissing)}
	mirror.partitions[0].Copying, mirror.partitions[0].LagRecords = false, -1
	mirror.partitions[0].Add(status.RecordTooLarge, "5 MB")
	code, stdout, stderr := command(t.Context(), "status", "--api", base)
	require.Equal(t, exitFailure, code, stderr)
	halt := status.RecordTooLarge.Entry()
	lines := strings.Split(stdout, "\n")
	require.Equal(t, "route default (a -> b): "+halt.Summary+" (orders-0)", lines[0])
	require.Contains(t, lines[1], halt.Remedy)
	require.Regexp(t, `^failover +not ready \(record_too_large, topic_missing\)$`, lines[2])
	require.Regexp(t, `^error +record_too_large: .*: 5 MB$`, lines[3])
	require.Regexp(t, `^\w+ +topic_missing: .*\(order\): does not exist on the source$`, lines[4])
	require.NotContains(t, stdout, "__internal")
	require.Regexp(t, `(?m)^lag +unknown$`, stdout)
	code, _, stderr = command(t.Context(), "wait", "--topic", "order", "--timeout", "1ms", "--api", base)
	require.Equal(t, exitFailure, code)
	require.Contains(t, stderr, `topic "order" is not mirrored: does not exist on the source`)
}

// After an interrupt, the error of the canceled request is not useful to the user.
func TestInterruptIsReportedAsInterrupted(t *testing.T) {
	t.Parallel()
	base, _, _ := serveAPI(t, 1)
	cluster := embedded(t, "orders").ListenAddrs()[0]
	ctx, interrupt := context.WithCancelCause(t.Context())
	interrupt(errors.New("interrupt signal received"))
	for line, want := range map[string]int{
		"wait --topic orders --api " + base:     exitFailure,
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

func TestEventTextFormatsOffsetAndRange(t *testing.T) {
	t.Parallel()
	e := events.Of(route.Partition{Topic: "orders"}, events.PartitionHalted, events.Error, "partition halted").Range(7, 7).Because("why")
	require.Equal(t, "partition halted (at offset 7): why", eventText(&events.Counted{Event: e}))
	e = e.Range(7, 9)
	require.Equal(t, "partition halted (offsets 7 to 9): why", eventText(&events.Counted{Event: e}))
}

// safeBuffer is a buffer that the program writes to while the test reads it.
type safeBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (b *safeBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

func (b *safeBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}

func TestFollowPrintsNewEventsUntilInterrupted(t *testing.T) {
	t.Parallel()
	base, log, _ := serveAPI(t, 1)
	log.Emit(events.Event{Type: events.RouteDegraded, Severity: events.Error, Message: "first"})
	ctx, cancel := context.WithCancel(t.Context())
	var out, errs safeBuffer
	done := make(chan int, 1)
	go func() { done <- Run(ctx, []string{"events", "--follow", "--api", base}, &out, &errs) }()
	require.Eventually(t, func() bool { return strings.Contains(out.String(), "first") }, 10*time.Second, time.Millisecond)
	log.Emit(events.Event{Type: events.RouteRecovered, Severity: events.Info, Message: "second"})
	require.Eventually(t, func() bool { return strings.Contains(out.String(), "second") }, 10*time.Second, time.Millisecond)
	cancel()
	require.Equal(t, exitOK, <-done)
	require.Equal(t, 1, strings.Count(out.String(), "first"))
}

func TestWatchShowsAgain(t *testing.T) {
	t.Parallel()
	base, _, _ := serveAPI(t, 1)
	ctx, cancel := context.WithCancel(t.Context())
	var out, errs safeBuffer
	done := make(chan int, 1)
	go func() { done <- Run(ctx, []string{"status", "--watch", "--api", base}, &out, &errs) }()
	require.Eventually(t, func() bool { return strings.Count(out.String(), "route default") >= 2 }, 10*time.Second, 10*time.Millisecond)
	cancel()
	require.Equal(t, exitOK, <-done)
	require.Regexp(t, `(?m)^--- \d{4}-\d\d-\d\dT`, out.String(), "each refresh starts with a timestamp")
}

func TestLongNamesDoNotWidenTables(t *testing.T) {
	t.Parallel()
	base, _, mirror := serveAPI(t, 1)
	mirror.partitions[0].Topic = "team." + strings.Repeat("x", 240)
	code, stdout, stderr := command(t.Context(), "partitions", "list", "--api", base)
	require.Equal(t, exitOK, code, stderr)
	require.Regexp(t, `(?m)^team\.x+…x+-0  +a\.orders-0 `, stdout)
	for line := range strings.Lines(stdout) {
		require.Less(t, len(line), 220)
	}
	_, stdout, _ = command(t.Context(), "partitions", "list", "--api", base, "-o", "json")
	require.Contains(t, stdout, mirror.partitions[0].Topic)
}

// A worker sees only its own partitions, so its good verdict says nothing about the route.
func TestAPartialViewIsMarked(t *testing.T) {
	t.Parallel()
	base, _, mirror := serveAPI(t, 1)
	mirror.conditions = []status.Condition{status.WorkerView.OfRoute("")}
	at := "--api=" + base
	require.Regexp(t, `(?m)^note +the view is partial`, exits(t, exitFailure, "status", at))
	exits(t, exitFailure, "status --route default", at)
	exits(t, exitFailure, "offsets export", at)
	for _, line := range []string{"wait", "wait --route default", "wait --topic orders"} {
		require.Contains(t, exits(t, exitFailure, line, at), partialView, line)
	}
	for _, line := range []string{"topics list", "topics describe orders", "partitions list", "offsets show"} {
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

func TestWaitNeedsAMatchForEachPattern(t *testing.T) {
	t.Parallel()
	base, _, _ := serveAPI(t, 1)
	require.Contains(t, exits(t, exitFailure, "wait --topics orders,pay.* --timeout 0s --api", base), `"pay.*"`)
	require.Contains(t, exits(t, exitUsage, "wait --topics ( --api", base), `--topics "("`)
}

func TestWaitNamesAnUnmatchedPatternIfItsLastAttemptTimesOut(t *testing.T) {
	t.Parallel()
	var attempts atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == routesPath:
			attempts.Add(1)
			fmt.Fprint(w, `{"routes":[{"name":"a","label":"a"},{"name":"b","label":"b"}]}`)
		case attempts.Load() > 1:
			w.WriteHeader(http.StatusServiceUnavailable)
		case r.URL.Query().Get("topic") == "typo":
			w.WriteHeader(http.StatusNotFound)
			fmt.Fprint(w, `{"error":{"code":"not_found","message":"unknown topic"}}`)
		default:
			fmt.Fprint(w, `{}`)
		}
	}))
	defer server.Close()
	require.Contains(t, exits(t, exitFailure, "wait --topics orders,typo --timeout 1s --api", server.URL), `"typo"`)
}
