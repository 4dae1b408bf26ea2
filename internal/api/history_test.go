package api

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// mutableMirror is a Mirror whose partitions the test can replace.
type mutableMirror struct {
	fakeMirror

	now atomic.Pointer[[]status.Partition]
}

func (c *mutableMirror) Status() *status.Status {
	parts := testkit.Pointers(*c.now.Load())
	return &status.Status{Route: status.Route{Totals: status.Sum(parts)}, Partitions: parts}
}

func (c *mutableMirror) set(parts ...status.Partition) { c.now.Store(&parts) }

// queryHistory sends GET /api/v1/history.
func queryHistory(t *testing.T, s *Server, query string) (int, History) {
	t.Helper()
	w := httptest.NewRecorder()
	s.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/api/v1/history?"+query, http.NoBody))
	var h History
	if w.Code == http.StatusOK {
		require.NoError(t, json.Unmarshal(w.Body.Bytes(), &h))
	}
	return w.Code, h
}

// values returns -1 for a sample that is null.
func values(h History) (out []float64) {
	for _, s := range h.Items {
		out = append(out, *cmp.Or(s.Value, new(-1.0)))
	}
	return out
}

func TestTheLastHourIsSampledEveryTenSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &mutableMirror{}
		s := newServer(t, DefaultConfig(), RouteDeps{Log: hclog.NewNullLogger(), Mirror: m, Registry: prometheus.NewRegistry()})
		ctx, cancel := context.WithCancel(t.Context())
		defer synctest.Wait()
		defer cancel()
		m.set(status.Partition{Topic: "a", LagRecords: 4, LagSeconds: 9, RecordsPerSecond: 1}, status.Partition{Topic: "a", Partition: 1, RecordsPerSecond: 2},
			status.Partition{Topic: "b", LagRecords: 5, LagSeconds: 3, BytesPerSecond: 7})
		go routeOf(s).Sample(ctx)
		start := time.Now()
		time.Sleep(historyInterval) // advances the simulated clock
		synctest.Wait()
		for query, want := range map[string]float64{
			"metric=records_per_second": 3, "metric=bytes_per_second": 7, "metric=lag_records": 9, "metric=lag_seconds": 9,
			"metric=records_per_second&topic=a": 3, "metric=lag_records&topic=a": 4, "metric=lag_seconds&topic=b": 3, "metric=bytes_per_second&topic=b": 7,
		} {
			code, h := queryHistory(t, s, query)
			require.Equal(t, http.StatusOK, code, query)
			require.Equal(t, []float64{want}, values(h), query)
			require.InDelta(t, 10, h.IntervalSeconds, 0)
			require.True(t, h.Items[0].Time.Equal(start.Add(historyInterval)))
		}

		m.set(status.Partition{Topic: "b", LagRecords: 6}) // topic a is removed
		time.Sleep(2 * historyInterval)
		synctest.Wait()
		_, h := queryHistory(t, s, "metric=lag_records&topic=b")
		require.Equal(t, []float64{5, 6, 6}, values(h))
		_, h = queryHistory(t, s, "metric=lag_records&since=15s")
		require.Equal(t, []float64{6, 6}, values(h))
		_, h = queryHistory(t, s, "metric=lag_records&since="+url.QueryEscape(start.Add(20*time.Second).Format(time.RFC3339)))
		require.Equal(t, []float64{6, 6}, values(h))
		_, h = queryHistory(t, s, "metric=lag_records&topic=a")
		require.Equal(t, []float64{4, -1, -1}, values(h), "the history of a removed topic is retained")

		m.set(status.Partition{Topic: "a", LagRecords: 1}, status.Partition{Topic: "b", LagRecords: 7}) // topic a is added again
		time.Sleep(historyInterval)
		synctest.Wait()
		_, h = queryHistory(t, s, "metric=lag_records&topic=a")
		require.Equal(t, []float64{4, -1, -1, 1}, values(h))
		require.Equal(t, 3*historyInterval, h.Items[3].Time.Sub(h.Items[0].Time))

		m.set(status.Partition{Topic: "b", LagRecords: 8})
		time.Sleep(historySpan)
		synctest.Wait()
		_, h = queryHistory(t, s, "metric=lag_records")
		require.Len(t, h.Items, historySamples)
		require.InDelta(t, 8, *h.Items[0].Value, 0)
		code, _ := queryHistory(t, s, "metric=lag_records&topic=a")
		require.Equal(t, http.StatusNotFound, code)
	})
}

// Regression test: an unknown lag was charted as zero.
func TestUnknownLagIsGapInHistory(t *testing.T) {
	t.Parallel()
	m := &mutableMirror{}
	s := newServer(t, DefaultConfig(), RouteDeps{Log: hclog.NewNullLogger(), Mirror: m, Registry: prometheus.NewRegistry()})
	m.set()
	for _, lag := range []int64{3, -1, 0} {
		routeOf(s).history.add(time.Now(), &status.Route{LagRecords: lag, RecoveryPointSeconds: float64(lag)},
			[]Topic{{Topic: "a", LagRecords: lag, LagSeconds: float64(min(lag, 0)), RecordsPerSecond: 1}, {Topic: "b", LagRecords: lag, LagSeconds: 2}})
	}
	for query, want := range map[string][]float64{
		"metric=lag_records": {3, -1, 0}, "metric=recovery_point_seconds": {3, -1, 0}, "metric=lag_records&topic=a": {3, -1, 0},
		"metric=lag_seconds&topic=a": {0, -1, 0}, "metric=lag_seconds&topic=b": {2, 2, 2}, "metric=records_per_second&topic=a": {1, 1, 1},
	} {
		_, h := queryHistory(t, s, query)
		require.Equal(t, want, values(h), query)
	}
	require.Equal(t, []*float64{new(3.0), nil, new(0.0)}, routeOf(s).history.trend("a", slices.Index(historyMetrics(), "lag_records")))
}

// namedTopics returns n topics that are numbered starting at from.
func namedTopics(from, n int) []Topic {
	out := make([]Topic, n)
	for i := range out {
		out[i] = Topic{Topic: fmt.Sprintf("topic-%06d", from+i), LagRecords: int64(from + i)}
	}
	return out
}

func TestHistoryMemoryIsBounded(t *testing.T) { // not parallel: it measures the heap
	testkit.SkipUnderRace(t)
	heap := func() uint64 {
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	before := heap()
	h := newHistory()
	for i := range historySamples {
		h.add(time.Unix(int64(i), 0), &status.Route{}, namedTopics(0, 3*historyTopics))
	}
	used := heap() - before
	runtime.KeepAlive(h)
	require.Less(t, used, uint64(18<<20))
	require.Len(t, h.topics, historyTopics)
}

func TestFullHistoryEvictsRemovedTopics(t *testing.T) {
	t.Parallel()
	h := newHistory()
	at := time.Unix(0, 0)
	h.add(at, &status.Route{}, namedTopics(0, historyTopics))
	h.add(at, &status.Route{}, namedTopics(5, historyTopics)) // five topics are removed and five are added
	_, found := h.read(fmt.Sprintf("topic-%06d", historyTopics), 0, time.Time{})
	require.False(t, found, "the history is full, and removed topics are evicted only at the next sample")
	h.add(at, &status.Route{}, namedTopics(5, historyTopics))
	items, found := h.read(fmt.Sprintf("topic-%06d", historyTopics+4), 2, time.Time{})
	require.True(t, found)
	require.Len(t, items, 1)
	require.InDelta(t, historyTopics+4, *items[0].Value, 0)
	_, found = h.read("topic-000000", 0, time.Time{})
	require.False(t, found)
}

// The topic list can include recent samples, so that the web UI draws all sparklines with one request.
func TestTopicListIncludesTrend(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	all := totalsOfTopics(h.mirror.Status().Partitions, nil) // bills, orders, zebra
	for range trendSamples {
		routeOf(h.server).history.add(time.Now(), &status.Route{}, all)
	}
	routeOf(h.server).history.add(time.Now(), &status.Route{}, all[:1])
	routeOf(h.server).history.add(time.Now(), &status.Route{}, all[:2])
	code, _, body := h.do(t, http.MethodGet, "/api/v1/topics?trend=lag_records&limit=2")
	require.Equal(t, http.StatusOK, code)
	var got List[Topic]
	require.NoError(t, json.Unmarshal([]byte(body), &got))
	require.Len(t, got.Items, 2)
	require.Equal(t, "orders", got.Next)
	orders := got.Items[1].Trend
	require.Len(t, orders, trendSamples)
	require.InDelta(t, 12, *orders[0], 0)
	require.Nil(t, orders[trendSamples-2])
	require.InDelta(t, 12, *orders[trendSamples-1], 0)

	_, _, body = h.do(t, http.MethodGet, "/api/v1/topics?trend=lag_records&topic=zebra")
	require.Contains(t, body, `"topic":"zebra"`)
	require.Contains(t, body, `null,null]`)
	require.NotContains(t, body, `"orders"`)
	_, _, body = h.do(t, http.MethodGet, "/api/v1/topics")
	require.NotContains(t, body, `"trend"`)
	code, _, body = h.do(t, http.MethodGet, "/api/v1/topics?trend=colour")
	require.Equal(t, http.StatusUnprocessableEntity, code)
	require.Contains(t, body, "colour")
}

func TestRoutesDivideTheHistory(t *testing.T) {
	t.Parallel()
	h := newHistory()
	h.add(time.Unix(0, 0), &status.Route{}, namedTopics(0, historyTopics))
	h.share(50)
	h.add(time.Unix(1, 0), &status.Route{}, namedTopics(0, historyTopics))
	require.Len(t, h.topics, historyTopics/50)
}
