package controller

import (
	"context"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
)

// pooledRoute is a route with one topic, whose writes take time.
type pooledRoute struct {
	*fakeCluster
	fakeLiveness

	term   *Term
	rate   float64 // of each partition
	outage bool
	delay  time.Duration // of each write
}

func (r *pooledRoute) Campaign(ctx context.Context, lead func(context.Context, coordination.Cluster) error) error {
	return lead(ctx, r)
}

func (r *pooledRoute) await(ctx context.Context) {
	select {
	case <-time.After(r.delay):
	case <-ctx.Done():
	}
}

func (r *pooledRoute) Create(ctx context.Context, topics ...coordination.Topic) error {
	r.await(ctx)
	return r.fakeCluster.Create(ctx, topics...)
}

func (r *pooledRoute) Write(ctx context.Context, topics []coordination.Topic) error {
	r.await(ctx)
	return r.fakeCluster.Write(ctx, topics)
}

func (r *pooledRoute) Degraded() (some, all bool) { return r.outage, r.outage }

func (r *pooledRoute) Rates(context.Context) (map[route.Partition]Rate, error) {
	rates := map[route.Partition]Rate{}
	for _, p := range r.State().Partitions() {
		rates[p] = Rate{Bytes: r.rate}
	}
	return rates, nil
}

type pooledRoutes struct {
	pool Pool
	all  []*pooledRoute
}

// start starts routes on the workers w0 to w2, and adds a topic to all of them at the same time.
func (p *pooledRoutes) start(t *testing.T, partitions int32, routes ...*pooledRoute) {
	t.Helper()
	for _, r := range routes {
		rig := newRig(t, DefaultConfig(), "w0", "w1", "w2")
		r.fakeCluster, r.delay = rig.cluster, max(r.delay, 20*time.Millisecond)
		rig.deps.Coordinator = r
		rig.deps.Workload = r
		rig.deps.Liveness = r
		rig.deps.Pool = &p.pool
		r.term = rig.lead(t)
	}
	var adding sync.WaitGroup
	for _, r := range routes {
		adding.Go(func() { _ = r.term.Topics.Add(t.Context(), "orders", partitions) }) // the callers count the partitions
	}
	adding.Wait()
	p.all = append(p.all, routes...)
}

func (p *pooledRoutes) startIdle(t *testing.T, n int) {
	t.Helper()
	routes := make([]*pooledRoute, n)
	for i := range routes {
		routes[i] = &pooledRoute{}
	}
	p.start(t, 1, routes...)
}

func (p *pooledRoutes) live(id string, on bool) {
	for _, r := range p.all {
		r.live(id, on)
	}
}

func (p *pooledRoutes) owners() map[string]int {
	total := map[string]int{}
	for _, r := range p.all {
		for id, n := range r.owners() {
			total[id] += n
		}
	}
	return total
}

func (p *pooledRoutes) counts() []int { return slices.Sorted(maps.Values(p.owners())) }

func (p *pooledRoutes) written() (n int) {
	for _, r := range p.all {
		n += r.written()
	}
	return n
}

func TestSmallRoutesAreSpreadOverThePool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &pooledRoutes{}
		p.startIdle(t, 50)
		require.Equal(t, []int{16, 17, 17}, p.counts())
		pass(5 * time.Second)
		p.live("w3", true)
		pass(time.Second)
		require.Equal(t, []int{12, 12, 13, 13}, p.counts())
		p.live("w0", false)
		pass(time.Second)
		require.Equal(t, []int{16, 17, 17}, p.counts())
		before := p.written()
		pass(2 * time.Minute)
		require.Equal(t, before, p.written())
	})
}

func TestHeavyRouteIsAloneOnItsWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, heavy := &pooledRoutes{}, &pooledRoute{rate: 1e8}
		p.start(t, 1, heavy)
		p.startIdle(t, 8)
		pass(3 * time.Minute)
		require.Equal(t, []int{1, 4, 4}, p.counts())
		require.Equal(t, 1, p.owners()[heavy.State().Topics["orders"].Owner(0)])
		before := p.written()
		pass(10 * time.Minute)
		require.Equal(t, before, p.written())
	})
}

func TestFailingRouteDoesNotStopTheBalancingOfOthers(t *testing.T) {
	for name, failing := range map[string]*pooledRoute{"outage": {outage: true}, "stalled writes": {delay: time.Hour}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := &pooledRoutes{}
				p.start(t, 3, failing)
				p.startIdle(t, 9)
				pass(5 * time.Second)
				failing.live("w0", false) // the route starts to write a new assignment
				pass(time.Second)
				p.live("w3", true)
				pass(2 * time.Minute)
				require.Zero(t, failing.owners()["w3"])
				require.Equal(t, 3, p.owners()["w3"])
			})
		})
	}
}

func TestDrainAppliesToAllRoutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &pooledRoutes{}
		p.startIdle(t, 6)
		require.NoError(t, p.all[0].term.Workers.Drain(t.Context(), "w1", true))
		pass(time.Second)
		require.Equal(t, map[string]int{"w0": 3, "w2": 3}, p.owners())

		p.startIdle(t, 6)
		pass(2 * time.Minute)
		require.Equal(t, map[string]int{"w0": 6, "w2": 6}, p.owners(), "routes that were added after the drain")
		require.True(t, p.all[11].term.Workers.Loads()[1].Draining)

		require.NoError(t, p.all[11].term.Workers.Drain(t.Context(), "w1", false))
		pass(2 * time.Minute)
		require.Equal(t, []int{4, 4, 4}, p.counts())
	})
}
