package process

import (
	"bytes"
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/program"
)

// runningOrders is a fake mirror that reports the topic "orders" as running.
type runningOrders struct{ api.Mirror }

func (runningOrders) Snapshot() api.Snapshot {
	return api.Snapshot{Partitions: []api.Partition{{Topic: "orders"}}}
}

func newProcess(t *testing.T, log hclog.Logger) (*Route, *config.File) {
	t.Helper()
	f := config.Default()
	f.Server.Listen = "127.0.0.1:0"
	p := New(Config{Role: "worker", ID: "w1", Route: f.RouteName(), Server: f.Server}, log)
	require.NoError(t, p.Serve(api.Deps{Mirror: runningOrders{}}))
	r := p.NewRoute(&f)
	require.NoError(t, r.LoadHandler(&f))
	r.Serve(api.Deps{Mirror: runningOrders{}})
	return r, &f
}

func TestFailedAPIServerStopsTheProcessWithAnInternalError(t *testing.T) {
	t.Parallel()
	r, _ := newProcess(t, hclog.NewNullLogger())
	p := r.process
	require.NoError(t, p.Listen(t.Context()))
	require.NoError(t, p.listener.Close())
	closed := false
	p.OnClose(func() error { closed = true; return nil })
	err := p.Run(t.Context(), func(ctx context.Context) error { <-ctx.Done(); return nil })
	require.ErrorIs(t, err, program.ErrInternal)
	require.True(t, closed)
}

// Regression test: with 50 routes, the leader's connections locked its own host out of every worker's API.
func TestRoutesShareALimitedNumberOfConnectionsToAWorker(t *testing.T) {
	t.Parallel()
	var connections atomic.Int32
	worker := httptest.NewUnstartedServer(http.NotFoundHandler())
	worker.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			connections.Add(1)
		}
	}
	worker.Start()
	defer worker.Close()
	first, f := newProcess(t, hclog.NewNullLogger())
	defer func() { require.NoError(t, first.process.Close()) }()
	var requests errgroup.Group
	for range 2 * f.Server.MaxConnectionsPerAddress {
		client := &http.Client{Transport: first.process.NewRoute(f).Workers()}
		requests.Go(func() error {
			response, err := client.Head(worker.URL)
			if err == nil {
				err = response.Body.Close()
			}
			return err
		})
	}
	require.NoError(t, requests.Wait())
	require.Less(t, int(connections.Load()), f.Server.MaxConnectionsPerAddress)
}

func TestReloadAppliesAllOrNothing(t *testing.T) {
	t.Parallel()
	filter := handler.TopicConfig{Filter: &handler.FilterConfig{Tombstones: handler.DropTombstones}}
	override := func(topic string, c handler.TopicConfig) func(*config.File) {
		return func(f *config.File) { f.Route.Topics.Overrides = map[string]handler.TopicConfig{topic: c} }
	}
	for name, row := range map[string]struct {
		change   func(*config.File)
		rejected []string
	}{
		"patterns":                  {func(f *config.File) { f.Route.Topics.Include, f.Route.Topics.Exclude = []string{"a"}, []string{"b"} }, nil},
		"route limits":              {func(f *config.File) { f.Route.Limits.RecordsPerSecond = 5 }, nil},
		"limits of a running topic": {override("orders", handler.TopicConfig{Limits: handler.Limits{RecordsPerSecond: 5}}), nil},
		"filter of another topic":   {override("clicks", filter), nil},
		"filter of a running topic": {override("orders", filter), []string{"route.topics.overrides.orders"}},
		"target of a running topic": {func(f *config.File) { f.Route.Topics.Mapping["orders"] = "x" }, []string{"route.topics.mapping"}},
		"second source of a target": {func(f *config.File) { f.Route.Topics.Mapping["x"] = "orders" }, []string{"route.topics.mapping"}},
		"rename":                    {func(f *config.File) { f.Route.Topics.Rename = "x.{topic}" }, []string{"route.topics.rename"}},
		"cluster and secret": {
			func(f *config.File) {
				f.Route.Source.Bootstrap, f.Route.Target.SASL.Password = []string{"a:1"}, "s3cret"
			},
			[]string{"route.source.bootstrap", "route.target.sasl.password"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var text bytes.Buffer
			next := config.Default()
			p, initial := newProcess(t, next.Logger("causeway", &text))
			component, applied := p.Log.Named("component"), false
			p.OnReload(func(*config.File) { applied = true })
			next.Server, next.Log.Level, next.Route.Topics.Mapping = initial.Server, "debug", map[string]string{"new": "renamed"}
			row.change(&next)
			apply, err := p.PrepareReload(initial, &next)
			if row.rejected == nil {
				require.NoError(t, err)
				apply()
			} else {
				var restart *RestartError
				require.ErrorAs(t, err, &restart)
				require.Equal(t, row.rejected, restart.Keys)
			}
			require.Equal(t, err == nil, applied)
			require.Equal(t, applied, component.IsDebug())
			require.Equal(t, applied, p.Handler.TargetName("new") == "renamed")
		})
	}
}
