package worker

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/storetest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// joined is a Member that has always joined.
type joined struct{ coordination.Member }

func (joined) Status() coordination.Membership { return coordination.Membership{Session: "1"} }

// failingStore reports an error while failing is set.
type failingStore struct {
	offsets.Store

	failing atomic.Bool
}

func (s *failingStore) LastError() error {
	if s.failing.Load() {
		return errors.New("no leader")
	}
	return nil
}

// idleWorker returns a healthy worker that mirrors one empty partition, and its clusters by role.
func idleWorker(t testing.TB, store *failingStore) (*Worker, map[string]*kfake.Cluster) {
	t.Helper()
	dir, err := storetest.OpenDir(t.TempDir())
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, dir.Close()) })
	store.Store = dir
	f := config.Default()
	log := hclog.NewNullLogger()
	fakes := map[string]*kfake.Cluster{}
	connect := func(role string) *clients.Set {
		fakes[role] = kfaketest.NewCluster(t, kfake.ClusterID(role), kfake.SeedTopics(1, "idle"))
		set, newErr := clients.New(role, cluster.Config{Bootstrap: fakes[role].ListenAddrs()}, log)
		require.NoError(t, newErr)
		t.Cleanup(set.Close)
		return set
	}
	deps := Deps{
		Log: log, Registry: prometheus.NewRegistry(), ID: "w1", Store: store, Member: joined{}, Resources: NewResources(&f),
		Source: connect(cluster.RoleSource), Target: connect(cluster.RoleTarget),
	}
	deps.Events = events.NewLog(route.Route{}, "w1", 100, log, deps.Registry)
	deps.Handler, err = handler.New(handler.DefaultConfig(), "source", "target")
	require.NoError(t, err)
	w, err := New(f.SectionRoute(), deps)
	require.NoError(t, err)
	require.False(t, w.Status().Route.Healthy, "nothing is known about the clusters yet")
	var running sync.WaitGroup
	for _, job := range []func(context.Context){deps.Source.Watch, deps.Target.Watch, w.Monitor, func(ctx context.Context) { _ = w.Mirror(ctx) }} {
		running.Go(func() { job(t.Context()) })
	}
	t.Cleanup(running.Wait)
	w.data.Assignment.Add(route.Partition{Topic: "idle"})
	testkit.AwaitTrue(t, func() bool { return w.Status().Route.CaughtUp && w.Status().Route.Healthy })
	return w, fakes
}

// awaitEvent waits for an event. The limit is on simulated time.
func awaitEvent(t testing.TB, w *Worker, kind events.Type) (found events.Event) {
	t.Helper()
	require.True(t, w.deps.Events.Await(t.Context(), 20*time.Second, kind, func() bool {
		for _, found = range w.deps.Events.Since(0) {
			if found.Type == kind {
				return true
			}
		}
		return false
	}), kind)
	return found
}

// The leader polls the report with an entity tag, which helps only if the report does not change by itself.
func TestReportsOfAnIdleWorkerAreEqual(t *testing.T) {
	t.Parallel()
	kfaketest.Simulate(t, func(t *kfaketest.T) {
		w, _ := idleWorker(t, &failingStore{})
		require.Zero(t, w.Report().Partitions[0].RecoveryPointSeconds)
		require.NoError(t, w.ConfirmTarget(t.Context(), "idle"))
		require.NoError(t, w.ConfirmTarget(t.Context(), "on-another-worker"))
		w.data.Commands.Configure("idle", route.TopicSettings{Paused: true}) // conditions must not change either
		encoded := func() string {
			text, err := json.Marshal(w.Report())
			require.NoError(t, err)
			return string(text)
		}
		first := encoded()
		require.Contains(t, first, status.PartitionPaused)
		require.Never(t, func() bool { return encoded() != first }, time.Second, 50*time.Millisecond)
	})
}

func TestIdleWorkerReportsAnUnreachableCluster(t *testing.T) {
	t.Parallel()
	for role, code := range map[string]status.Code{cluster.RoleSource: status.SourceUnreachable, cluster.RoleTarget: status.TargetUnreachable} {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			kfaketest.Simulate(t, func(t *kfaketest.T) {
				w, fakes := idleWorker(t, &failingStore{})
				fakes[role].Close()
				require.Contains(t, awaitEvent(t, w, events.RouteDegraded).Message, code.Entry().Summary)
				report, s := w.Report(), w.Status()
				require.True(t, report.Partitions[0].Copying, "the condition of the worker covers its partitions")
				require.Empty(t, report.Partitions[0].Conditions)
				require.Equal(t, code, s.Route.Conditions[0].Code)
				require.Equal(t, status.StateDegraded, s.Partitions[0].State)
				require.Negative(t, s.Route.RecoveryPointSeconds)
			})
		})
	}
}

// The source of a retired route may be switched off.
func TestWorkerWithoutPartitionsAnnouncesNoOutageOfTheSource(t *testing.T) {
	t.Parallel()
	kfaketest.Simulate(t, func(t *kfaketest.T) {
		w, fakes := idleWorker(t, &failingStore{})
		require.NoError(t, w.data.Assignment.Offline(t.Context(), route.Partition{Topic: "idle"}))
		fakes[cluster.RoleSource].Close()
		require.Never(t, func() bool {
			return slices.ContainsFunc(w.deps.Events.Since(0), func(e events.Event) bool { return e.Type == events.RouteDegraded })
		}, 30*time.Second, time.Second)
		require.True(t, status.Has(w.Report().Conditions, status.SourceUnreachable))
	})
}

func TestStoreFailureIsAConditionOnlyIfItLasts(t *testing.T) {
	t.Parallel()
	kfaketest.Simulate(t, func(t *kfaketest.T) {
		store := &failingStore{}
		w, _ := idleWorker(t, store)
		store.failing.Store(true)
		require.Empty(t, w.Report().Conditions)
		awaitEvent(t, w, events.RouteDegraded)
		require.True(t, status.Has(w.Report().Conditions, status.StateUnavailable))
		store.failing.Store(false)
		awaitEvent(t, w, events.RouteRecovered)
	})
}

func TestMetricsCountPartitionsAsTheAPIShowsThem(t *testing.T) {
	t.Parallel()
	report := func() *status.Report {
		r := &status.Report{}
		for n := range int32(4) {
			r.Partitions = append(r.Partitions, new(status.UnknownPartition(route.Partition{Topic: "t", Partition: n})))
		}
		r.Partitions[0].Copying, r.Partitions[1].Copying = true, true
		r.Partitions[1].Add(status.TransactionStalled, "")
		r.Partitions[2].Add(status.ACLMissing, "")
		return r
	}
	require.NoError(t, testutil.CollectAndCompare(newReportMetrics("r", report), strings.NewReader(`
# HELP causeway_partitions Partitions by state.
# TYPE causeway_partitions gauge
causeway_partitions{route="r",state="degraded"} 1
causeway_partitions{route="r",state="draining"} 0
causeway_partitions{route="r",state="halted"} 1
causeway_partitions{route="r",state="mirroring"} 1
causeway_partitions{route="r",state="padding"} 0
causeway_partitions{route="r",state="paused"} 0
causeway_partitions{route="r",state="starting"} 1
causeway_partitions{route="r",state="stopped"} 0
causeway_partitions{route="r",state="suspended"} 0
# HELP causeway_partitions_at_risk Partitions with an open_transaction or a config_conflict. Absent unless there are any.
# TYPE causeway_partitions_at_risk gauge
causeway_partitions_at_risk{kind="open_transaction",route="r",topic="t"} 1
`)))
}
