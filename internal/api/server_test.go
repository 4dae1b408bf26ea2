package api

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestMain(m *testing.M) { testkit.Main(m) }

// fakeMirror evaluates the facts in its fields. WaitCaughtUp succeeds immediately if lag is low enough, and otherwise
// blocks until it times out.
type fakeMirror struct {
	partitions []status.Partition // the report of the only worker, sorted
	conditions []status.Condition // the conditions of the process
	partial    bool               // the process has no leader
	excluded   []status.Excluded
	lag        atomic.Int64
	err        error // the error of WaitCaughtUp
	lost       error // the error of ConfirmTarget

	differences []status.Condition // the status has them after ConfirmTarget
	compared    atomic.Bool
}

// partition returns a partition that has the given conditions. Without conditions, it is being copied.
func partition(topic string, n int32, lag int64, codes ...status.Code) status.Partition {
	p := status.UnknownPartition(route.Partition{Topic: topic, Partition: n})
	p.TargetTopic = "a." + topic
	p.LagRecords = lag
	p.RecoveryPointSeconds = 0
	p.Copying = len(codes) == 0
	for _, code := range codes {
		p.Add(code, "because of "+string(code))
	}
	return p
}

func (f *fakeMirror) Status() *status.Status {
	now := time.Now()
	fresh := status.Observed(now)
	report := &status.Report{Observation: fresh, Partitions: testkit.Pointers(f.partitions)}
	facts := status.Facts{
		Process: status.Observed(now, f.conditions...), Source: fresh, Target: fresh, Topics: fresh, Groups: fresh, Inventory: fresh,
		Comparison: status.Comparison{Differences: fresh, Blockers: fresh},
		Expected:   report.Expected("w1"), Reports: map[string]*status.Report{"w1": report},
	}
	for i := range facts.Expected { // the controller measures the same lag
		facts.Expected[i].Measured = new(status.UnknownPartition(facts.Expected[i].Source))
		facts.Expected[i].Measured.LagRecords = f.partitions[i].LagRecords
	}
	if f.compared.Load() {
		facts.Comparison.Differences = status.Observed(now, f.differences...)
	}
	if !f.partial {
		facts.CompleteAt = now
	}
	return status.Evaluate(&facts, now)
}

func (f *fakeMirror) Excluded() []status.Excluded { return f.excluded }

func (f *fakeMirror) ConfirmTarget(context.Context, string) error {
	f.compared.Store(true)
	return f.lost
}

func (f *fakeMirror) WaitCaughtUp(ctx context.Context, _ string, lag int64) (int64, bool, error) {
	if f.err != nil {
		return 0, false, f.err
	}
	if n := f.lag.Load(); n <= lag {
		return n, true, nil
	}
	<-ctx.Done()
	return f.lag.Load(), false, nil
}

// newServer returns the server of a process whose only route has the given dependencies. The process gets deps.Registry.
func newServer(t *testing.T, cfg Config, deps RouteDeps) *Server {
	t.Helper()
	if cfg.LeaderTimeout == DefaultConfig().LeaderTimeout {
		cfg.LeaderTimeout = testkit.Timeout // a busy machine can delay a response for several seconds
	}
	routes := &fakeRoutes{}
	s, err := New(cfg, Deps{Log: deps.Log, Identity: deps.Identity, Registry: deps.Registry, Routes: routes, Deployment: "causeway"})
	require.NoError(t, err)
	deps.Registry = prometheus.NewRegistry()
	spec := route.Spec{Name: deps.Identity.Route.ID().Name, Source: "a", Target: "b"}
	routes.hosted = []HostedRoute{{
		Spec: spec, Origin: route.OriginFile, Listed: true, Server: s.ForRoute(deps),
	}}
	return s
}

func routesOf(s *Server) *fakeRoutes { return s.deps.Routes.(*fakeRoutes) }

// routeOf returns the server of the first route of a process.
func routeOf(s *Server) *RouteServer { return routesOf(s).hosted[0].Server }

type harness struct {
	mirror *fakeMirror
	log    *events.Log
	reg    *prometheus.Registry
	server *Server
}

func newHarness(t *testing.T) harness {
	t.Helper()
	r := route.Route{Source: "a", Target: "b", Instance: "1"}
	reg := prometheus.NewRegistry()
	h := harness{
		reg: reg,
		log: events.NewLog(r, "w1", 100, hclog.NewNullLogger(), reg),
		mirror: &fakeMirror{
			partitions: []status.Partition{
				partition("bills", 0, 1), partition("orders", 2, 7, status.RecordTooLarge), partition("orders", 10, 5),
				partition("zebra", 0, 2, status.PartitionNotStarted),
			},
			excluded: []status.Excluded{{Topic: "__consumer_offsets", Reason: "internal topic"}, {Topic: "gone", Reason: "does not exist"}},
		},
	}
	parts := h.mirror.partitions
	parts[0].BytesPerSecond = 9
	parts[1].LagSeconds, parts[1].RecordsPerSecond = 4, 1
	parts[2].LagSeconds = 1
	parts[2].RecordsPerSecond = 2
	parts[2].BytesPerSecond = 3
	h.server = newServer(t, DefaultConfig(), RouteDeps{
		Log: hclog.NewNullLogger(), Mirror: h.mirror, Events: h.log, Registry: reg,
		Identity: Identity{Role: "controller", Version: "v1", Worker: "w1", Route: r, Started: time.Now()},
	})
	return h
}

func (h harness) do(t *testing.T, method, path string, header ...string) (int, http.Header, string) {
	t.Helper()
	r := httptest.NewRequestWithContext(t.Context(), method, path, http.NoBody)
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	w := httptest.NewRecorder()
	h.server.ServeHTTP(w, r)
	return w.Code, w.Header(), w.Body.String()
}

func TestResponses(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	for _, row := range []struct {
		name, method, path string
		code               int
		has, lacks         []string
	}{
		{"status", "GET", "/api/v1/status", 200, []string{`"role":"controller"`, `"leader":"w1"`, `"name":"default"`, `"healthy":false`, `"code":"record_too_large"`, `"state":"degraded"`, `"partitions":{"halted":1,"mirroring":2,"starting":1}`, `"lag_records":15`, `"records_per_second":3`, `"bytes_per_second":12`, `"workers":1`, `"uptime_seconds":`}, nil},
		{"topics sorted by name", "GET", "/api/v1/topics?limit=2", 200, []string{`{"items":[{"topic":"bills","target_topic":"a.bills","partition_count":1,`, `{"topic":"orders"`, `"next":"orders"`}, []string{`zebra`, `"partitions":`}},
		{"next page", "GET", "/api/v1/topics?limit=2&after=orders", 200, []string{`"topic":"zebra"`, `"next":""`}, []string{`"orders"`}},
		{"page after a removed topic", "GET", "/api/v1/topics?after=c", 200, []string{`{"items":[{"topic":"orders"`}, []string{"bills"}},
		{"page after the end", "GET", "/api/v1/topics?after=zzz", 200, []string{`{"items":[],"next":""}`}, nil},
		{"descending order", "GET", "/api/v1/topics?sort=-lag_records", 200, []string{`{"items":[{"topic":"orders"`}, nil},
		{"sorted, second page", "GET", "/api/v1/topics?sort=-lag_records&after=orders", 200, []string{`{"items":[{"topic":"zebra"`}, []string{`"orders"`}},
		{"filter by name", "GET", "/api/v1/topics?filter=ORD", 200, []string{`"orders"`}, []string{"bills"}},
		{"filter by state", "GET", "/api/v1/partitions?filter=halted", 200, []string{`"record_too_large"`}, []string{"bills"}},
		{"partitions by number", "GET", "/api/v1/partitions?topic=orders&limit=1", 200, []string{`"partition":2`, `"next":"orders/0000000002"`}, []string{`"partition":10`}},
		{"one topic", "GET", "/api/v1/topics/orders", 200, []string{`"partition_count":2`, `"partitions":[{"topic":"orders","partition":2,`, `"lag_seconds":4`, `"path":"raw"`, `"source_last_stable":-1`, `"last_error":""`}, nil},
		{"excluded", "GET", "/api/v1/excluded-topics", 200, []string{`{"topic":"gone","reason":"does not exist"}`}, nil},
		{"known type without events", "GET", "/api/v1/events?type=lease_lost", 200, []string{`"items":[]`}, nil},
		{"history without samples", "GET", "/api/v1/history?metric=lag_records", 200, []string{`"interval_seconds":10,"items":[]}`}, nil},
		{"healthz", "GET", "/healthz", 200, []string{`alive`}, nil},
		{"readyz lists halted partitions", "GET", "/readyz", 503, []string{`"ready":false`, `because of record_too_large`, `"halted":["orders-2"]`}, nil},
		{"web UI", "GET", "/ui/", 200, []string{`<title>Causeway</title>`}, nil},
		{"script", "GET", "/ui/app.js", 200, []string{`../api/v1/`}, nil},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			code, header, body := h.do(t, row.method, row.path)
			require.Equal(t, row.code, code, body)
			if strings.HasPrefix(row.path, "/api/") {
				require.Equal(t, "application/json", header.Get("Content-Type"))
				require.True(t, json.Valid([]byte(body)), body)
			}
			for _, text := range row.has {
				require.Contains(t, body, text)
			}
			for _, text := range row.lacks {
				require.NotContains(t, body, text)
			}
		})
	}
}

// outcome sends a request that is written as "METHOD PATH BODY". It returns the status, and the code and message of an error.
func outcome(t *testing.T, s *Server, request string) string {
	t.Helper()
	parts := append(strings.SplitN(request, " ", 3), "")
	w := sendAs(t, s, "", parts[0], parts[1], parts[2])
	if w.Code < http.StatusBadRequest {
		return strconv.Itoa(w.Code)
	}
	require.Equal(t, "application/json", w.Header().Get("Content-Type"), request)
	var failure ErrorResponse
	require.NoError(t, json.Unmarshal(w.Body.Bytes(), &failure), request)
	return fmt.Sprintf("%d %s: %s", w.Code, failure.Code, failure.Message)
}

// replay sends the requests that are in the golden file of a test.
func replay(t *testing.T, s *Server) {
	t.Helper()
	testkit.NewTranscript(t).Replay(func(request string) string { return outcome(t, s, request) })
}

func TestInvalidQueries(t *testing.T) {
	t.Parallel()
	replay(t, newHarness(t).server)
}

func TestRootRedirectsToUI(t *testing.T) {
	t.Parallel()
	code, header, _ := newHarness(t).do(t, "GET", "/")
	require.Equal(t, http.StatusFound, code)
	require.Equal(t, "/ui/", header.Get("Location"))
}

func TestMethodNotAllowedSetsAllowHeader(t *testing.T) {
	t.Parallel()
	_, header, _ := newHarness(t).do(t, "DELETE", "/api/v1/topics")
	require.Contains(t, header.Get("Allow"), "GET")
}

func TestWaitTimesOutWithCurrentLag(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.mirror.lag.Store(42)
	code, _, body := h.do(t, "GET", "/api/v1/wait?topic=orders&lag=41&timeout=10ms")
	require.Equal(t, http.StatusRequestTimeout, code)
	require.Contains(t, body, `"lag_records":42`)
	require.Contains(t, body, `"code":"timeout"`)
	h.mirror.partitions = []status.Partition{partition("orders", 0, 42)}
	code, _, body = h.do(t, "GET", "/api/v1/wait?topic=orders&lag=42&timeout=10ms")
	require.Equal(t, http.StatusOK, code)
	require.JSONEq(t, `{"topic":"orders","lag_records":42}`, body)
	h.mirror.err = errors.New("source unreachable")
	code, _, body = h.do(t, "GET", "/api/v1/wait?topic=orders")
	require.Equal(t, http.StatusServiceUnavailable, code)
	require.Contains(t, body, "source unreachable")
}

// A wait request can time out before the source has returned its log end offsets.
func TestWaitReportsUnknownLagOnEarlyTimeout(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.mirror.err = fmt.Errorf("list source offsets: dial a:9092: %w", context.DeadlineExceeded)
	code, _, body := h.do(t, "GET", "/api/v1/wait?topic=orders&timeout=0s")
	require.Equal(t, http.StatusRequestTimeout, code)
	require.Contains(t, body, h.mirror.err.Error())
	require.Contains(t, body, status.RecordTooLarge)
	require.Contains(t, body, `"lag_records":-1`)
}

func TestTopicTotalsAreUnknownIfOnePartitionIsUnknown(t *testing.T) {
	t.Parallel()
	topics := totalsOfTopics(status.Partitions{
		{Topic: "a", LagRecords: 3, RecoveryPointSeconds: 9},
		{Topic: "a", LagRecords: 1},
		{Topic: "b", LagRecords: -1, RecoveryPointSeconds: -1},
		{Topic: "b", LagRecords: 3, RecoveryPointSeconds: 3},
	}, nil)
	require.Len(t, topics, 2)
	require.Equal(t, []int64{4, -1}, []int64{topics[0].LagRecords, topics[1].LagRecords})
	require.Equal(t, []float64{9, -1}, []float64{topics[0].RecoveryPointSeconds, topics[1].RecoveryPointSeconds})
	require.Positive(t, compareRecoveryPoints(-1, 9), "an unknown recovery point is sorted as the worst one")
}

// Regression test: if a wait for catch-up times out, the message must name the cause and not only the lag.
func TestWaitTimeoutNamesTheCause(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.mirror.lag.Store(42)
	h.mirror.partitions = []status.Partition{partition("bills", 0, 0, status.ACLMissing), partition("orders", 0, 0), partition("orders", 1, 42)}
	const request = "GET /api/v1/wait?topic=orders&timeout=1ms"
	tr := testkit.NewTranscript(t)
	tr.Add("only another topic is halted", outcome(t, h.server, request))
	for _, code := range []status.Code{status.RecordTooLarge, status.PartitionPaused, status.RateLimited} {
		h.mirror.partitions[2] = partition("orders", 1, 42, code)
		h.mirror.partitions[2].Copying = code == status.RateLimited
		tr.Add(string(code), outcome(t, h.server, request))
	}
}

func TestNotFoundMentionsStartingMirror(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.mirror.partitions = nil
	tr := testkit.NewTranscript(t)
	for _, request := range []string{"GET /api/v1/topics/nope", "GET /api/v1/wait?topic=nope"} {
		h.mirror.conditions = nil
		tr.Add(request, outcome(t, h.server, request))
		h.mirror.conditions = []status.Condition{status.RouteStarting.OfRoute("listing the topics")}
		tr.Add(request+" during the start", outcome(t, h.server, request))
	}
}

func TestReadinessIsTheVerdict(t *testing.T) {
	t.Parallel()
	atRisk := partition("orders", 1, 0, status.ConfigConflict)
	atRisk.Copying = true
	for name, row := range map[string]struct {
		second status.Partition
		route  []status.Condition
		want   Readiness
	}{
		"mirroring":         {partition("orders", 1, 5), nil, Readiness{Ready: true}},
		"only informative":  {partition("orders", 1, 5), []status.Condition{status.Throttled.OfRoute("")}, Readiness{Ready: true}},
		"outage":            {partition("orders", 1, 5), []status.Condition{status.TargetUnreachable.OfRoute("refused")}, Readiness{}},
		"one is halted":     {partition("orders", 1, 5, status.ACLMissing), nil, Readiness{Halted: []string{"orders-1"}}},
		"one lacks records": {atRisk, nil, Readiness{AtRisk: []string{"orders-1"}}},
	} {
		h := newHarness(t)
		h.mirror.partitions, h.mirror.conditions = []status.Partition{partition("orders", 0, 0), row.second}, row.route
		code, got := get[Readiness](t, h.server, "/readyz")
		require.Equal(t, []bool{row.want.Ready, row.want.Ready}, []bool{code == http.StatusOK, got.Ready}, name)
		require.Equal(t, h.mirror.Status().Route.Reason, got.Reason, name)
		require.ElementsMatch(t, row.want.Halted, got.Halted, name)
		require.ElementsMatch(t, row.want.AtRisk, got.AtRisk, name)
	}
}

// get sends a GET request, and returns the HTTP status and the decoded body.
func get[T any](t *testing.T, s *Server, path string, header ...string) (code int, body T) {
	t.Helper()
	w := send(t, s, http.MethodGet, path, header...)
	require.NoError(t, json.Unmarshal(w.Body.Bytes(), &body), w.Body)
	return w.Code, body
}

func TestEventList(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	p := route.Partition{Topic: "orders", Partition: 3}
	first := h.log.Emit(events.Of(p, events.PartitionHalted, events.Error, "halted").Because("too large"))
	second := h.log.Emit(events.Of(p, events.PartitionRecovered, events.Info, "recovered"))
	third := h.log.Emit(events.Of(p, events.RangeSkipped, events.Error, "skipped").Range(5, 9))
	ids := func(query string) []int64 {
		code, _, body := h.do(t, "GET", "/api/v1/events"+query)
		require.Equal(t, http.StatusOK, code, body)
		var got List[events.Event]
		require.NoError(t, json.Unmarshal([]byte(body), &got))
		var out []int64
		for _, e := range got.Items {
			out = append(out, e.ID)
		}
		return out
	}
	require.Equal(t, []int64{first.ID, second.ID, third.ID}, ids(""))
	require.Equal(t, []int64{third.ID, second.ID}, ids("?sort=-id&limit=2"))
	require.Equal(t, []int64{second.ID}, ids("?type=partition_recovered"))
	require.Equal(t, []int64{first.ID}, ids("?filter=TOO+LARGE"))
	require.Equal(t, []int64{third.ID}, ids("?since="+id10(second.ID)))
	require.Empty(t, ids("?since="+id10(third.ID)+"&wait=5ms"))
	_, _, body := h.do(t, "GET", "/api/v1/events?limit=1")
	require.Contains(t, body, `"next":"`+id10(first.ID)+`"`)
	require.Equal(t, []int64{second.ID}, ids("?limit=1&after="+id10(first.ID)))

	again := h.log.Emit(first)
	require.Equal(t, []int64{second.ID, third.ID, again.ID}, ids(""), "a repeated event is listed once")
	_, _, body = h.do(t, "GET", "/api/v1/events?since="+id10(third.ID))
	require.Contains(t, body, `"count":2,"first_id":`+id10(first.ID))
}

func TestEventLongPollWakes(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	responses := make(chan string, 1)
	go func() {
		_, _, body := h.do(t, "GET", "/api/v1/events?type=disk_full&wait=10m")
		responses <- body
	}()
	h.log.Emit(events.Event{Type: events.TopicDiscovered, Severity: events.Info, Message: "not this"})
	h.log.Emit(events.Event{Type: events.DiskFull, Severity: events.Error, Message: "this"})
	body := testkit.Receive(t, responses)
	require.Contains(t, body, `"message":"this"`)
	require.NotContains(t, body, "not this")
}

// startServer runs the server on a free port and returns its address and a stop function that waits for Run.
func startServer(t *testing.T, h harness) (base string, stop func() error) {
	t.Helper()
	l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- h.server.Run(ctx, l) }()
	return "http://" + l.Addr().String(), func() error {
		cancel()
		return testkit.Receive(t, done)
	}
}

func TestEventStreamAndShutdown(t *testing.T) {
	t.Parallel()
	h := harnessWithConfig(t, func(c *Config) { c.DrainTimeout = time.Hour }) // an open stream must not delay the shutdown
	old := h.log.Emit(events.Event{Type: events.RouteDegraded, Severity: events.Error, Message: "old"})
	base, stop := startServer(t, h)
	client := &http.Client{Transport: &http.Transport{}}
	defer client.CloseIdleConnections()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, base+"/api/v1/events", http.NoBody)
	require.NoError(t, err)
	r.Header.Set("Accept", "text/event-stream")
	r.Header.Set("Last-Event-ID", id10(old.ID))
	resp, err := client.Do(r)
	require.NoError(t, err)
	defer resp.Body.Close()
	require.Equal(t, "text/event-stream", resp.Header.Get("Content-Type"))
	lines := bufio.NewReader(resp.Body)
	h.log.Emit(events.Event{Type: events.RouteRecovered, Severity: events.Info, Message: "new"})
	var text strings.Builder
	for !strings.Contains(text.String(), "\n\n") {
		line, readErr := lines.ReadString('\n')
		require.NoError(t, readErr)
		text.WriteString(line)
	}
	require.Contains(t, text.String(), "event: route_recovered\n")
	require.NotContains(t, text.String(), "old")
	require.NoError(t, stop())
	_, err = io.ReadAll(lines)
	require.NoError(t, err, "the stream ends cleanly")
}

func TestMetrics(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.do(t, "GET", "/api/v1/status")
	h.do(t, "GET", "/some/very/long/path")
	problems, err := testutil.GatherAndLint(h.reg)
	require.NoError(t, err)
	require.Empty(t, problems)
	code, _, body := h.do(t, "GET", "/metrics")
	require.Equal(t, http.StatusOK, code)
	require.Contains(t, body, `causeway_http_requests_total{code="200",pattern="GET /api/v1/status",route="default"} 1`)
	require.Contains(t, body, `causeway_http_requests_total{code="404",pattern="none",route="default"} 1`)
	require.Contains(t, body, `causeway_build_info{`)
}

func id10(n int64) string { return strconv.FormatInt(n, 10) }

// Regression test: if the listener fails, the server must also stop serving existing connections.
func TestListenerFailureClosesConnections(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	done := make(chan error, 1)
	go func() { done <- h.server.Run(t.Context(), l) }()
	conn, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", l.Addr().String())
	require.NoError(t, err)
	defer conn.Close()
	require.NoError(t, conn.SetDeadline(time.Now().Add(testkit.Timeout)))
	_, err = io.WriteString(conn, "GET /healthz HTTP/1.1\r\nHost: a\r\n\r\n")
	require.NoError(t, err)
	_, err = conn.Read(make([]byte, 1))
	require.NoError(t, err)
	require.NoError(t, l.Close())
	require.ErrorIs(t, <-done, net.ErrClosed)
	_, err = io.ReadAll(conn)
	require.NoError(t, err, "the connection is still open")
}
