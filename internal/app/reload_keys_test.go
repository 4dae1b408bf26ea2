package app

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/yamlconf"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// liveMirror is a process that mirrors the topic orders between two embedded clusters. The source also has the topic
// clicks.
type liveMirror struct {
	*Route

	t        *testing.T
	process  *Process
	onSource *kafkatest.Site
}

func startLiveMirror(t *testing.T) *liveMirror {
	t.Helper()
	source := embedded(t, "source", 1, "orders", "clicks")
	target := embedded(t, "target", 1, "orders", "clicks")
	f, prog := unreachable(t), bothRoles()
	f.Route.Source.Bootstrap = source.ListenAddrs()
	f.Route.Target.Bootstrap = target.ListenAddrs()
	f.Route.TransactionStallTimeout = yamlconf.Duration(time.Hour)
	prog.Log = f.Log.Logger("causeway", t.Output())
	p, err := launch(t, f, prog)
	require.NoError(t, err)
	m := &liveMirror{t: t, process: p.Process, onSource: kafkatest.NewSite(t, source.ListenAddrs())}
	m.Route, _ = p.routes.Route(route.ID{Name: route.DefaultName})
	testkit.AwaitTrue(t, func() bool { return m.partition("orders").State == status.StateMirroring })
	return m
}

// partition returns the worker's status of a topic's only partition, or the zero value.
func (m *liveMirror) partition(topic string) status.Partition {
	for _, p := range m.Worker.Status().Partitions {
		if p.Topic == topic {
			return *p
		}
	}
	return status.Partition{}
}

// rateLimited produces some records, and reports whether a rate limit holds them back.
func (m *liveMirror) rateLimited() bool {
	m.onSource.Produce("orders", slices.Repeat([]string{"record"}, 20)...)
	return status.Has(m.partition("orders").Conditions, status.RateLimited)
}

// syncs commits an offset of a group on the source, and reports whether the next round of group sync has the group.
func (m *liveMirror) syncs(group string) bool {
	m.onSource.Commit(group, "orders", 0, 0)
	synced, err := m.Controller.API().Groups.SyncNow(m.t.Context(), groupsync.Request{})
	if err != nil {
		return false
	}
	_, found := synced.Group(group)
	return found
}

// Every key that claims to reload needs a row here, which shows its effect on a running mirror.
func TestEveryReloadableKeyTakesEffect(t *testing.T) {
	t.Parallel()
	renamed := func(m *liveMirror) bool { return m.partition("clicks").TargetTopic == "renamed" }
	rows := map[string]struct {
		change func(m *liveMirror, f *config.File)
		effect func(m *liveMirror) bool
	}{
		"log.level": {
			func(_ *liveMirror, f *config.File) { f.Log.Level = "error" },
			func(m *liveMirror) bool { return !m.Log.IsWarn() && !m.process.log.IsWarn() },
		},
		"routes": {
			func(_ *liveMirror, f *config.File) {
				var r config.NamedRoute
				r.SetDefaults()
				r.Name = "added"
				r.Source = "source"
				r.Target = "target"
				r.Topics.Include = []string{"clicks"}
				f.Routes = []config.NamedRoute{r}
			},
			func(m *liveMirror) bool { _, found := m.process.routes.Route(route.ID{Name: "added"}); return found },
		},
		"runtime_routes.allow": {
			func(_ *liveMirror, f *config.File) { f.RuntimeRoutes.Allow = config.AllowList{} },
			func(m *liveMirror) bool {
				return m.process.routes.Check(m.t.Context(), route.Spec{Name: "added", Source: "source", Target: "target"}) != nil
			},
		},
		"route.topics.include": {
			func(_ *liveMirror, f *config.File) { f.Route.Topics.Include = []string{"orders", "clicks"} },
			func(m *liveMirror) bool { return m.partition("clicks").Topic != "" },
		},
		"route.topics.exclude": {
			func(_ *liveMirror, f *config.File) { f.Route.Topics.Exclude = []string{"ord.*"} },
			func(m *liveMirror) bool { return m.partition("orders").Topic == "" },
		},
		"route.topics.mapping_file": {
			func(m *liveMirror, f *config.File) {
				f.Route.Topics.Include, f.Route.Topics.MappingFile = []string{"orders", "clicks"}, filepath.Join(m.t.TempDir(), "mapping")
				require.NoError(m.t, os.WriteFile(f.Route.Topics.MappingFile, []byte("clicks=renamed\n"), 0o600))
			},
			renamed,
		},
		"route.topics.shared": {
			func(_ *liveMirror, f *config.File) { f.Route.Topics.Shared = true },
			func(m *liveMirror) bool { return m.mirror.Status().Route.Failover == status.NotAssessed },
		},
		"route.topics.rules": {
			func(_ *liveMirror, f *config.File) {
				f.Route.Topics.Include = []string{"orders", "clicks"}
				f.Route.Topics.Rules = []handler.Rule{
					{Match: "clicks", Rename: "renamed"},
					{Match: "orders", Limits: &handler.Limits{RecordsPerSecond: 1}},
				}
			},
			func(m *liveMirror) bool { return renamed(m) && m.rateLimited() },
		},
		"route.sync.groups.include": {
			func(_ *liveMirror, f *config.File) { f.Route.Sync.Groups.Include = []string{".*"} },
			func(m *liveMirror) bool { return m.syncs("audit") },
		},
		"route.sync.groups.exclude": {
			func(_ *liveMirror, f *config.File) {
				f.Route.Sync.Groups.Include = []string{".*"}
				f.Route.Sync.Groups.Exclude = []string{"audit"}
			},
			func(m *liveMirror) bool { return m.syncs("billing") && !m.syncs("audit") },
		},
		"route.transaction_stall_timeout": {
			func(m *liveMirror, f *config.File) {
				m.onSource.Begin("orders", "held back")
				f.Route.TransactionStallTimeout = yamlconf.Duration(time.Millisecond)
			},
			func(m *liveMirror) bool {
				return status.Has(m.partition("orders").Conditions, status.TransactionStalled)
			},
		},
		"route.readiness.ignore": {
			func(_ *liveMirror, f *config.File) { f.Route.Readiness.Ignore = []string{"group_not_selected:aud.*"} },
			func(m *liveMirror) bool {
				require.NoError(m.t, m.Route.source.Groups.CommitGroup(m.t.Context(), "audit", groups.Offsets{{Topic: "orders"}: {}}, false))
				dryRun := cutover.Request{Kind: cutover.Promote, DryRun: true}
				plan, err := m.Controller.API().Cutovers.Start(m.t.Context(), dryRun)
				return err == nil && len(plan.Blockers) == 0
			},
		},
		"route.limits.records_per_second": {
			func(_ *liveMirror, f *config.File) { f.Route.Limits.RecordsPerSecond = 1 },
			(*liveMirror).rateLimited,
		},
		"route.limits.bytes_per_second": {
			func(_ *liveMirror, f *config.File) { f.Route.Limits.BytesPerSecond = 10 },
			(*liveMirror).rateLimited,
		},
	}
	var reloadable []string
	for _, k := range new(config.File).Keys() {
		if len(k.ReloadedBy()) > 0 {
			reloadable = append(reloadable, k.Name)
		}
	}
	require.ElementsMatch(t, reloadable, slices.Collect(maps.Keys(rows)))
	for key, row := range rows {
		t.Run(key, func(t *testing.T) {
			t.Parallel()
			m := startLiveMirror(t)
			require.False(t, row.effect(m), "before the reload")
			next := *m.process.initial
			row.change(m, &next)
			require.NoError(t, m.process.supervisor.reload(&next))
			testkit.AwaitTrue(t, func() bool { return row.effect(m) })
		})
	}
}
