package app

import (
	"context"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/ownership"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// replace puts a cluster with another ID at the address of an embedded cluster. Its topic orders is empty.
func replace(t *testing.T, c **kfake.Cluster, id string) {
	t.Helper()
	port := int(netip.MustParseAddrPort((*c).ListenAddrs()[0]).Port())
	(*c).Close()
	next, err := kfake.NewCluster(kfake.Ports(port), kfake.ClusterID(id), kfake.SeedTopics(rolloutPartitions, "orders"))
	require.NoError(t, err)
	t.Cleanup(next.Close)
	*c = next
}

// writeOrders writes n records to partition 0 of orders.
func writeOrders(t *testing.T, c *kfake.Cluster, n int) {
	t.Helper()
	kafkatest.NewSite(t, c.ListenAddrs()).Produce("orders", make([]string, n)...)
}

func ordersOn(c *kfake.Cluster) int64 { return c.PartitionInfo("orders", 0).HighWatermark }

func termOf(t *testing.T, r *Route) (term *controller.Term) {
	t.Helper()
	testkit.AwaitTrue(t, func() bool {
		term, _ = r.Controller.Term()
		return term != nil
	}, "the route has a leader")
	return term
}

func awaitCondition(t *testing.T, r *Route, code status.Code) {
	t.Helper()
	testkit.AwaitTrue(t, func() bool { return status.Has(r.Mirror().Status().Route.Conditions, code) }, string(code))
}

// resumeOrders does what a failback does after Rebind: it seeds checkpoints at offset 0 of the source, and resumes the topic.
func resumeOrders(t *testing.T, r *Route) {
	t.Helper()
	ctx, store := t.Context(), r.backend.Store
	require.NoError(t, r.Controller.Rebinder.Rebind(ctx))
	var source, target *wire.Metadata
	testkit.AwaitTrue(t, func() bool {
		source, _ = r.source.Control.Metadata(ctx, "orders")
		target, _ = r.target.Control.Metadata(ctx, "orders")
		return source != nil && target != nil
	}, "the leader reaches both clusters")
	id, _, err := r.target.Control.InitProducerID(ctx)
	require.NoError(t, err)
	for p, log := range r.target.Control.LogOffsets(ctx, target.Leaders([]string{"orders"})) {
		stored, err := store.Load(ctx, []route.Partition{p})
		require.NoError(t, err)
		require.NoError(t, store.Begin(ctx, new(stored[p]), offsets.Checkpoint{
			Partition: p, TargetOffset: log.End, LeaderEpoch: -1, Mode: offsets.Mode{Seed: true}, Clean: true, ProducerID: id,
			SourceTopicID: source.Topics["orders"].ID, TargetTopicID: target.Topics["orders"].ID,
		}))
	}
	require.NoError(t, termOf(t, r).Promotions.ResumeTopics(ctx, map[string]int32{"orders": rolloutPartitions}))
}

func withRoles(id string, worker, leads bool) Program {
	prog := bothRoles()
	prog.ID = id
	prog.Worker = worker
	prog.Controller = leads
	return prog
}

// The worker runs throughout, and the controller starts when the source has already been replaced.
func TestReplacedSourceIsALostSourceUntilTheRouteIsRebound(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	ctx := t.Context()
	d := newRollout(t, "orders")
	orders := including("orders")
	first, worker := d.startAs(withRoles("c1", false, true), orders), d.startAs(withRoles("w1", true, false), orders)
	writeOrders(t, d.source, 3)
	testkit.AwaitTrue(t, func() bool { return ordersOn(d.target) == 3 }, "the records are mirrored")
	first.end(t)
	replace(t, &d.source, "rebuilt")
	writeOrders(t, d.source, 5)

	leader, err := launch(t, d.file(orders), withRoles("c2", false, true))
	require.NoError(t, err)
	r, _ := leader.routes.Route(route.ID{Name: route.DefaultName})
	termOf(t, r)
	awaitCondition(t, r, status.SourceUnreachable)
	awaitCondition(t, worker.route, status.SourceUnreachable)
	require.NotEmpty(t, *leader.starting.Load(), "a rollout must stop")
	id, err := r.source.Unbound.ClusterID(ctx)
	require.NoError(t, err)
	require.Equal(t, "rebuilt", id)
	require.ErrorIs(t, r.Controller.Rebinder.Rebind(ctx), route.ErrInvalid)

	testkit.AwaitTrue(t, func() bool {
		_, err := r.Controller.API().Cutovers.Start(ctx, cutover.Request{Kind: cutover.Failover})
		return err == nil
	}, "the failover starts")
	marks := func() []lineage.Promotion {
		stored, _ := r.target.Groups.GroupMetadata(ctx, lineage.Group(r.initial.RouteName().String()))
		return lineage.Promoted(stored["orders"])
	}
	testkit.AwaitTrue(t, func() bool {
		verdict := r.Mirror().Status().Route
		return verdict.Promoted && !status.Has(verdict.Conditions, status.CutoverInProgress) && len(marks()) > 0 && *leader.starting.Load() == ""
	}, "the failover ends")
	require.False(t, status.Has(r.Mirror().Status().Route.Conditions, status.SourceUnreachable))
	d.startAs(withRoles("w2", true, false), orders, func(f *config.File) { f.Route.Source.Bootstrap = []string{"127.0.0.1:1"} }).end(t)
	require.EqualValues(t, 3, ordersOn(d.target), "nothing was copied from the new cluster")

	require.NoError(t, r.Controller.Rebinder.Rebind(ctx))
	require.True(t, marks()[0].From("rebuilt"))
	rival := &ownership.Table{
		Route: "rival", Store: r.backend.Shared, Scope: r.check.Scope, Source: topicIDs(r.source), Target: topicIDs(r.target),
		InFile: func(string) bool { return true },
	}
	others, err := rival.Others(ctx, func(topic string) string { return topic })
	require.NoError(t, err)
	require.True(t, others["orders"].Promoted, "another route must not write to the promoted topic")

	resumeOrders(t, r)
	testkit.AwaitTrue(t, func() bool { return ordersOn(d.target) == 8 }, "the old worker mirrors from the new cluster")
	require.NoError(t, r.Controller.Rebinder.Rebind(ctx), "nothing has changed")
	worker.end(t)
}

func TestRouteWithStateElsewhereIsReboundToAReplacedTarget(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	ctx := t.Context()
	d := newRollout(t, "orders")
	dir := t.TempDir()
	edits := []fileEdit{including("orders"), func(f *config.File) { f.Offsets.Dir = dir }}
	first := d.start("p1", edits...)
	writeOrders(t, d.source, 3)
	testkit.AwaitTrue(t, func() bool { return ordersOn(d.target) == 3 }, "the records are mirrored")
	first.end(t)
	replace(t, &d.target, "rebuilt")

	p, err := launch(t, d.file(edits...), bothRoles())
	require.NoError(t, err)
	r, _ := p.routes.Route(route.ID{Name: route.DefaultName})
	awaitCondition(t, r, status.TargetUnreachable)
	require.Zero(t, ordersOn(d.target))
	require.NoError(t, termOf(t, r).Promotions.StopTopics(ctx, []string{"orders"}))
	require.NoError(t, r.Controller.Rebinder.Rebind(ctx))
	stored, err := r.backend.Store.Route(ctx)
	require.NoError(t, err)
	require.Equal(t, "rebuilt", stored.TargetCluster)
	require.EqualValues(t, -1, stored.ProducerID)
	testkit.AwaitTrue(t, func() bool { return len(r.Worker.Report().Partitions) == 0 }, "the worker has stopped the topic")
	resumeOrders(t, r)
	testkit.AwaitTrue(t, func() bool { return ordersOn(d.target) == 3 }, "the new target has all records")
}

func TestRouteCanBeAddedAgainAfterTheClusterWithItsStateWasReplaced(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	ctx, d := t.Context(), newRollout(t, "orders")
	edits := []fileEdit{including("orders"), allowAllDirections}
	processes := []*mirrorProcess{d.start("p1", edits...), d.start("p2", edits...)}
	own := processes[0].route.initial.RouteSection
	back := route.Spec{Name: "back", Source: own.Target.Name, Target: own.Source.Name}
	onAll := func(what string, holds func(*mirrorProcess) bool) {
		t.Helper()
		testkit.AwaitTrue(t, func() bool { return holds(processes[0]) && holds(processes[1]) }, what)
	}
	addBack := func() {
		t.Helper()
		require.NoError(t, processes[0].routes.Add(ctx, back))
		onAll("the route runs, and the list is complete", func(p *mirrorProcess) bool {
			r, running := p.routes.Route(route.ID{Name: back.Name})
			return running && r.Worker.Session() != "" && r.Controller.LeaderWatch.Joined() && p.routes.Problem() == nil
		})
	}
	addBack()
	onAll("the other catalog names the cluster", func(p *mirrorProcess) bool {
		p.supervisor.mu.Lock()
		defer p.supervisor.mu.Unlock()
		return slices.ContainsFunc(p.supervisor.defs.catalogs, func(c *catalog) bool { return c.named && len(c.stored.Routes) > 0 })
	})
	replace(t, &d.source, "rebuilt")
	onAll("the route has ended", func(p *mirrorProcess) bool { return len(p.routes.Hosted()) == 1 })
	require.ErrorIs(t, processes[0].routes.Problem(), errLost)
	require.Nil(t, d.source.TopicInfo(processes[0].initial.Coordination.StateName()))
	addBack()
	for _, p := range processes {
		r, _ := p.routes.Route(route.ID{Name: route.DefaultName})
		require.Same(t, p.route, r, "the route to the other cluster was not restarted")
		p.end(t)
	}
}

func TestRouteOfTheFileWaitsAfterTheClusterWithItsStateWasReplaced(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	d := newRollout(t, "orders")
	p := d.start("p1", including("orders"))
	writeOrders(t, d.source, 3)
	testkit.AwaitTrue(t, func() bool { return ordersOn(d.target) == 3 }, "the records are mirrored")
	replace(t, &d.target, "rebuilt")
	testkit.AwaitTrue(t, func() bool { return p.routes.Hosted()[0].Err != nil }, "the route has failed")
	require.ErrorIs(t, p.routes.Hosted()[0].Err, errReplaced)
	require.Nil(t, d.target.TopicInfo(p.initial.Coordination.StateName()))
	require.Zero(t, ordersOn(d.target))

	ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
	defer cancel()
	require.NoError(t, p.routes.CreateState(ctx, p.route.initial.Target.Name))
	testkit.AwaitTrue(t, func() bool { return ordersOn(d.target) == 3 }, "the new target has all records")
	p.end(t)
}
