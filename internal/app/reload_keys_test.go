package app

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/config/conf"
	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// liveMirror is a process that mirrors the topic orders between two embedded clusters. The source also has the topic
// clicks.
type liveMirror struct {
	*Route

	t        *testing.T
	process  *Process
	source   *kfake.Cluster
	producer *kgo.Client
}

func startLiveMirror(t *testing.T) *liveMirror {
	t.Helper()
	var clusters [2]*kfake.Cluster
	for i, id := range []string{"source", "target"} {
		c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.ClusterID(id), kfake.SeedTopics(1, "orders", "clicks"))
		require.NoError(t, err)
		t.Cleanup(c.Close)
		clusters[i] = c
	}
	f, prog := unreachable(t), bothRoles()
	f.Route.Source.Bootstrap, f.Route.Target.Bootstrap = clusters[0].ListenAddrs(), clusters[1].ListenAddrs()
	f.Route.TransactionStallTimeout = conf.Duration(time.Hour)
	prog.Log = f.Logger("causeway", t.Output())
	p, err := launch(t, f, prog)
	require.NoError(t, err)
	m := &liveMirror{t: t, process: p.Process, source: clusters[0]}
	m.Route, _ = p.routes.Route(route.DefaultName)
	m.producer = m.client()
	require.Eventually(t, func() bool { return m.partition("orders").State == status.StateMirroring }, time.Minute, 20*time.Millisecond)
	return m
}

func (m *liveMirror) client(options ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(append(options, kgo.SeedBrokers(m.source.ListenAddrs()...), kgo.DefaultProduceTopic("orders"))...)
	require.NoError(m.t, err)
	m.t.Cleanup(c.Close)
	return c
}

// partition returns the worker's status of a topic's only partition, or the zero value.
func (m *liveMirror) partition(topic string) status.Partition {
	for _, p := range m.Worker.Status().Partitions {
		if p.Topic == topic {
			return p
		}
	}
	return status.Partition{}
}

// rateLimited produces some records, and reports whether a rate limit holds them back.
func (m *liveMirror) rateLimited() bool {
	for range 20 {
		m.producer.Produce(context.Background(), kgo.StringRecord("record"), nil)
	}
	return strings.Contains(m.partition("orders").Reason, "limit")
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
				r.Name, r.Source, r.Target, r.Topics.Include = "added", "source", "target", []string{"clicks"}
				f.Routes = []config.NamedRoute{r}
			},
			func(m *liveMirror) bool { _, found := m.process.routes.Route("added"); return found },
		},
		"runtime_routes.allow": {
			func(_ *liveMirror, f *config.File) { f.RuntimeRoutes.Allow = config.AllowList{} },
			func(m *liveMirror) bool {
				return m.process.routes.Check(m.t.Context(), control.RouteSpec{Name: "added", Source: "source", Target: "target"}) != nil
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
		"route.topics.mapping": {
			func(_ *liveMirror, f *config.File) {
				f.Route.Topics.Include, f.Route.Topics.Mapping = []string{"orders", "clicks"}, map[string]string{"clicks": "renamed"}
			},
			renamed,
		},
		"route.topics.mapping_file": {
			func(m *liveMirror, f *config.File) {
				f.Route.Topics.Include, f.Route.Topics.MappingFile = []string{"orders", "clicks"}, filepath.Join(m.t.TempDir(), "mapping")
				require.NoError(m.t, os.WriteFile(f.Route.Topics.MappingFile, []byte("clicks=renamed\n"), 0o600))
			},
			renamed,
		},
		"route.topics.overrides": {
			func(_ *liveMirror, f *config.File) {
				f.Route.Topics.Overrides = map[string]handler.TopicConfig{"orders": {Limits: handler.Limits{RecordsPerSecond: 1}}}
			},
			(*liveMirror).rateLimited,
		},
		"route.transaction_stall_timeout": {
			func(m *liveMirror, f *config.File) {
				open := m.client(kgo.TransactionalID("open"), kgo.TransactionTimeout(5*time.Minute))
				require.NoError(m.t, open.BeginTransaction())
				require.NoError(m.t, open.ProduceSync(m.t.Context(), kgo.StringRecord("held back")).FirstErr())
				f.Route.TransactionStallTimeout = conf.Duration(time.Millisecond)
			},
			func(m *liveMirror) bool { return strings.Contains(m.partition("orders").Risk, "for more than 1ms") },
		},
		"route.readiness.ignore": {
			func(_ *liveMirror, f *config.File) { f.Route.Readiness.Ignore = []string{"group_not_selected:aud.*"} },
			func(m *liveMirror) bool {
				require.NoError(m.t, m.Route.source.Groups.CommitGroup(m.t.Context(), "audit", groups.Offsets{{Topic: "orders"}: {}}, false))
				readiness, err := m.Controller.API().Cutovers.Readiness(m.t.Context(), nil)
				return err == nil && readiness.Ready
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
			require.NoError(t, m.process.routes.reload(&next))
			require.Eventually(t, func() bool { return row.effect(m) }, 20*time.Second, 20*time.Millisecond)
		})
	}
}
