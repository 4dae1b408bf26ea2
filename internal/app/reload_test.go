package app

import (
	"errors"
	"io"
	"os"
	"slices"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/testkit"
)

// runningOrders is a fake mirror that reports the topic "orders" as running.
type runningOrders struct{ api.Mirror }

func (runningOrders) Status() *status.Status {
	return &status.Status{Partitions: []status.Partition{{Topic: "orders"}}}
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
			initial, prog := unreachable(t), bothRoles()
			prog.Log = initial.Log.Logger("causeway", io.Discard)
			p := open(t, initial, prog)
			r, _ := p.routes.Route(route.ID{Name: route.DefaultName})
			r.mirror = runningOrders{}
			component, next := r.Log.Named("component"), *initial
			next.Log.Level, next.Route.Topics.Mapping = "debug", map[string]string{"new": "renamed"}
			row.change(&next)
			err := p.supervisor.reload(&next)
			if row.rejected == nil {
				require.NoError(t, err)
			} else {
				var restart *restartError
				require.ErrorAs(t, err, &restart)
				require.Equal(t, row.rejected, restart.keys)
			}
			applied := err == nil
			require.Equal(t, applied, r.file.Load() != r.initial)
			require.Equal(t, applied, component.IsDebug())
			require.Equal(t, applied, r.handler.TargetName("new") == "renamed")
		})
	}
}

func TestInvalidFileIsReportedAndChangesNothing(t *testing.T) {
	t.Parallel()
	hangups := make(chan os.Signal)
	prog := bothRoles()
	next := unreachable(t)
	prog.Hangups, prog.Reload = hangups, func() (*config.File, error) { return next, errors.New("invalid") }
	p, err := launch(t, unreachable(t), prog)
	require.NoError(t, err)
	r, _ := p.routes.Route(route.ID{Name: route.DefaultName})
	hangups <- syscall.SIGHUP
	failed := func(e events.Event) bool { return e.Type == events.ConfigReloadFailed && e.Reason == "invalid" }
	require.True(t, r.events.Await(t.Context(), testkit.Timeout, "", func() bool { return slices.ContainsFunc(r.events.Since(0), failed) }))
	require.Same(t, r.initial, r.file.Load())
}
