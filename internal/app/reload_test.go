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
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// runningOrders is a fake mirror that reports the topic "orders" as running.
type runningOrders struct{ api.Mirror }

func (runningOrders) Status() *status.Status {
	return &status.Status{Partitions: status.Partitions{{Topic: "orders"}}}
}

func TestReloadAppliesAllOrNothing(t *testing.T) {
	t.Parallel()
	filter := &handler.FilterConfig{Tombstones: handler.DropTombstones}
	adding := func(rule handler.Rule) func(*config.File) {
		return func(f *config.File) { f.Route.Topics.Rules = append(f.Route.Topics.Rules, rule) }
	}
	rules := []string{route.KeyRules}
	for name, row := range map[string]struct {
		change       func(*config.File)
		needsRestart []string // the keys
		cannotStart  string   // the key of a change that a restart cannot apply either
	}{
		"patterns":                  {change: func(f *config.File) { f.Route.Topics.Include, f.Route.Topics.Exclude = []string{"a"}, []string{"b"} }},
		"route limits":              {change: func(f *config.File) { f.Route.Limits.RecordsPerSecond = 5 }},
		"limits of a running topic": {change: adding(handler.Rule{Match: "orders", Limits: &handler.Limits{RecordsPerSecond: 5}})},
		"filter of another topic":   {change: adding(handler.Rule{Match: "clicks", Filter: filter})},
		"filter of a running topic": {change: adding(handler.Rule{Match: "orders", Filter: filter}), needsRestart: rules},
		"target of a running topic": {change: adding(handler.Rule{Match: "orders", Rename: "x"}), cannotStart: route.KeyRules},
		"second source of a target": {change: adding(handler.Rule{Match: "x|orders", Rename: "orders"}), needsRestart: rules},
		"rename":                    {change: func(f *config.File) { f.Route.Topics.Rename = "x.{topic}" }, cannotStart: "route.topics.rename"},
		"cluster and secret": {
			change: func(f *config.File) {
				f.Route.Source.Bootstrap, f.Route.Target.SASL.Password = []string{"a:1"}, "s3cret"
			},
			needsRestart: []string{"route.source.bootstrap", "route.target.sasl.password"},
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
			next.Log.Level = "debug"
			next.Route.Topics.Rules = []handler.Rule{{Match: "new", Rename: "renamed"}}
			row.change(&next)
			err := p.supervisor.reload(&next)
			var restart *restartError
			switch {
			case row.needsRestart != nil:
				require.ErrorAs(t, err, &restart)
				require.Equal(t, row.needsRestart, restart.keys)
			case row.cannotStart != "":
				require.ErrorContains(t, err, row.cannotStart)
				require.NotErrorAs(t, err, &restart)
			default:
				require.NoError(t, err)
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
