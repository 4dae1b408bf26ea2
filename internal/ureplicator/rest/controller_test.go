package rest

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// deposed is a fake coordinator on which every write fails. It simulates a controller that has lost leadership without
// noticing.
type deposed struct {
	coordination.Coordinator
	coordination.Cluster

	state *coordination.State
}

func (d *deposed) Campaign(ctx context.Context, lead func(context.Context, coordination.Cluster) error) error {
	return lead(ctx, d)
}

func (d *deposed) State() *coordination.State                        { return d.state }
func (*deposed) Changed() <-chan struct{}                            { return nil }
func (*deposed) Create(context.Context, ...coordination.Topic) error { return route.ErrNotLeader }
func (*deposed) Write(context.Context, []coordination.Topic) error   { return route.ErrNotLeader }
func (*deposed) Drop(context.Context, ...string) error               { return route.ErrNotLeader }
func (*deposed) Drain(context.Context, string, bool) error           { return route.ErrNotLeader }
func (*deposed) SetBalancing(context.Context, bool) error            { return route.ErrNotLeader }

// uReplicator's clients retry after 503, but not after 500.
func TestRequestToADeposedLeaderIsUnavailable(t *testing.T) {
	d := &deposed{}
	log := hclog.NewNullLogger()
	reg := prometheus.NewRegistry()
	d.state = &coordination.State{
		Topics:  map[string]coordination.Topic{"a": {Name: "a", Partitions: 1, Assigned: coordination.Assignment{}}},
		Workers: map[string]coordination.Worker{"w1": {ID: "w1", Live: true}}, Balancing: true,
	}
	leader, err := controller.New(controller.DefaultConfig(), controller.Deps{
		Log: log, Registerer: reg, Coordinator: d, Events: events.NewLog(route.Route{}, "c1", 100, log, reg),
	})
	require.NoError(t, err)
	stopped := make(chan error, 1)
	go func() { stopped <- leader.Run(t.Context()) }() // the test's cleanup waits for this goroutine
	t.Cleanup(func() { require.NoError(t, <-stopped) })
	testkit.AwaitTrue(t, func() bool { _, err := leader.Term(); return err == nil })

	c := NewController(Config{}, leader.Term, log)
	for _, row := range [][3]string{
		{http.MethodPost, "/topics", `{"topic":"b","numPartitions":1}`},
		{http.MethodPut, "/topics", `{"topic":"a","numPartitions":2}`},
		{http.MethodDelete, "/topics/a", ""},
		{http.MethodPost, "/instances", ""},
		{http.MethodPost, "/instances/w1", ""},
		{http.MethodDelete, "/instances/w1", ""},
		{http.MethodPost, "/admin/disable_autobalancing", ""},
		{http.MethodPost, "/blacklist?topic=a&partition=0&opt=blacklist", ""},
	} {
		w := httptest.NewRecorder()
		c.ServeHTTP(w, httptest.NewRequest(row[0], row[1], strings.NewReader(row[2])))
		require.Equal(t, http.StatusServiceUnavailable, w.Code, "%v: %s", row, w.Body)
	}
}

func TestUnknownPathAndMethodAreRejectedWithoutLeader(t *testing.T) {
	c := NewController(Config{}, func() (*controller.Term, error) { return nil, route.ErrNotLeader }, hclog.NewNullLogger())
	for _, row := range []struct {
		method, path string
		code         int
		allow        string
	}{
		{http.MethodGet, "/", http.StatusNotFound, ""},
		{http.MethodGet, "/topics//", http.StatusNotFound, ""},
		{http.MethodGet, "/topics/a/b", http.StatusNotFound, ""},
		{http.MethodGet, "/admin/", http.StatusNotFound, ""},
		{http.MethodGet, "/offset/a", http.StatusNotFound, ""},
		{http.MethodPut, "/health", http.StatusMethodNotAllowed, "GET"},
		{http.MethodOptions, "/topics", http.StatusMethodNotAllowed, "GET, PUT, DELETE, POST"},
		{http.MethodPatch, "/topics", http.StatusServiceUnavailable, ""},
		{http.MethodHead, "/topics", http.StatusServiceUnavailable, ""},
	} {
		w := httptest.NewRecorder()
		c.ServeHTTP(w, httptest.NewRequest(row.method, row.path, http.NoBody))
		require.Equal(t, row.code, w.Code, row.path)
		require.Equal(t, row.allow, w.Header().Get("Allow"))
	}
}

func TestInvalidTopicBodyIsExplained(t *testing.T) {
	c := NewController(Config{}, func() (*controller.Term, error) { return &controller.Term{}, nil }, hclog.NewNullLogger())
	for _, row := range []struct{ method, accept, body, want string }{
		{http.MethodPost, "", `{"topic":"a"}`, "missing field: numPartitions"},
		{http.MethodPut, "", `{"numPartitions":1}`, "missing field: topic"},
		{http.MethodPost, "", `[]`, "JSON object"},
		{http.MethodPost, "", ``, "no body"},
		{http.MethodPost, "", `{"topic":"a","numPartitions":-1}`, "numPartitions: -1"},
		{http.MethodPost, "text/html", `{"topic":"a","numPartitions":"<b>"}`, "numPartitions: &lt;b&gt;"},
	} {
		w, r := httptest.NewRecorder(), httptest.NewRequest(row.method, "/topics", strings.NewReader(row.body))
		r.Header.Set("Accept", row.accept)
		c.ServeHTTP(w, r)
		require.Equal(t, http.StatusInternalServerError, w.Code, row)
		require.Contains(t, w.Body.String(), row.want)
	}
}
