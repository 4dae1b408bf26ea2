package app

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// fakeCluster holds the catalog of one cluster, for any number of processes.
type fakeCluster struct {
	mu       sync.Mutex
	down     bool
	hasTopic bool
	document []byte
	watchers []chan struct{}
}

// fakeCatalog is one process's connection to a fakeCluster. Like a location, it is notified only after its first use of
// the state topic.
type fakeCatalog struct {
	*fakeCluster

	changed chan struct{}
}

func (c fakeCatalog) connectLocked() error {
	if c.down {
		return errors.New("connection refused")
	}
	if c.hasTopic && !slices.Contains(c.watchers, c.changed) {
		c.watchers = append(c.watchers, c.changed)
	}
	return nil
}

func (c fakeCatalog) Read(context.Context) ([]byte, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.connectLocked(); err != nil || c.hasTopic {
		return c.document, err
	}
	return nil, ErrNoState
}

func (c fakeCatalog) Update(_ context.Context, change func([]byte) ([]byte, error)) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.hasTopic = c.hasTopic || !c.down
	if err := c.connectLocked(); err != nil {
		return err
	}
	next, err := change(c.document)
	if err == nil {
		c.document = next
		for _, w := range c.watchers {
			backoff.Wake(w)
		}
	}
	return err
}

func (c fakeCatalog) Changed() <-chan struct{} { return c.changed }

// perTarget is a scripted backend with one catalog for each cluster.
type perTarget struct {
	*scripted

	clusters map[string]*fakeCluster
}

func (b perTarget) Catalogs() map[string]coordination.Catalog {
	all := map[string]coordination.Catalog{}
	for name, c := range b.clusters {
		all[name] = fakeCatalog{c, make(chan struct{}, 1)}
	}
	return all
}

// catalogModel is a deployment whose file has one route to west. Run-time routes may write to any of three clusters.
type catalogModel struct {
	t         *testing.T
	random    *rand.Rand
	clusters  map[string]*fakeCluster
	processes [2]fixture
	down      string            // the one cluster that is down, or ""
	routes    map[string]string // the target of each route that was added and not removed
	forged    map[string]string // the cluster on which each forged route is stored
	used      map[string]bool   // the clusters for which a route was ever accepted
	steps     []string

	defaultAllow bool // new processes have no runtime_routes.allow
}

func (m *catalogModel) start(n int) {
	f := fileWith("orders")
	f.UseKafka()
	f.Clusters["north"] = cluster.Config{Bootstrap: []string{"127.0.0.1:3"}}
	if !m.defaultAllow {
		allowAllDirections(f)
	}
	script, prog := &scripted{member: untilStopped}, bothRoles()
	openLocal := script.opener(unreachable(m.t))
	prog.OpenBackend = func(ctx context.Context, f *config.File, self coordination.NodeConfig, log hclog.Logger) (Backend, error) {
		_, err := openLocal(ctx, f, self, log)
		return perTarget{script, m.clusters}, err
	}
	p, err := launch(m.t, f, prog)
	require.NoError(m.t, err)
	m.processes[n] = fixture{p.routes, p, script}
}

func (m *catalogModel) step() {
	names := []string{"east", "north", "west"}
	n, i := m.random.IntN(len(m.processes)), m.random.IntN(len(names))
	at := m.processes[n]
	target := names[i]
	source := names[(i+1)%len(names)]
	name := fmt.Sprint("r", len(m.steps))
	spec := route.Spec{Name: name, Source: source, Target: target, Topics: []string{name}}
	known := slices.Sorted(maps.Keys(m.routes))
	known = append(known, slices.Sorted(maps.Keys(m.forged))...)
	action := []string{"add", "add", "add invalid", "remove", "forge", "outage", "outage", "restart", "restart"}[m.random.IntN(9)]
	m.steps = append(m.steps, fmt.Sprintf("%s (process %d, route %s, cluster %s)", action, n, name, target))
	switch {
	case action == "add" && target == m.down:
		require.Error(m.t, at.Add(m.t.Context(), spec), m.steps)
	case action == "add" && m.down != "west": // see the last consequence in ADR 37
		require.NoError(m.t, at.Add(m.t.Context(), spec), m.steps)
		m.routes[name], m.used[target] = target, true
	case action == "add invalid":
		spec.Topics = []string{"("}
		require.Error(m.t, at.Add(m.t.Context(), spec), m.steps)
	case action == "remove" && len(known) > 0:
		name = known[m.random.IntN(len(known))]
		err := at.Remove(m.t.Context(), route.ID{Name: name})
		if m.routes[name]+m.forged[name] == m.down {
			require.Error(m.t, err, m.steps)
		} else {
			require.NoError(m.t, err, m.steps)
			delete(m.routes, name)
			delete(m.forged, name)
		}
	case action == "forge" && target != "west" && m.down != "west":
		m.forged[name] = "west"
		require.NoError(m.t, coordination.UpdateRoutes(m.t.Context(), fakeCatalog{m.clusters["west"], nil}, func(c *coordination.StoredRoutes) error {
			c.Routes = append(c.Routes, spec)
			return nil
		}))
	case action == "outage":
		if m.down != "" {
			target = ""
		}
		m.down = target
		for name, c := range m.clusters {
			c.mu.Lock()
			c.down = name == m.down
			c.mu.Unlock()
		}
	case action == "restart":
		at.stop()
		require.NoError(m.t, at.ended())
		m.start(n)
	}
}

func (m *catalogModel) check() {
	for name, c := range m.clusters {
		require.Equal(m.t, m.used[name], c.hasTopic, "only a target has a state topic: %s after %q", name, m.steps)
		var stored coordination.StoredRoutes
		if c.document != nil {
			require.NoError(m.t, json.Unmarshal(c.document, &stored))
		}
		for _, spec := range stored.Routes {
			require.Equal(m.t, name, m.routes[spec.Name]+m.forged[spec.Name], "route %s after %q", spec.Name, m.steps)
		}
	}
	for _, p := range m.processes {
		for name, target := range m.routes {
			_, running := p.Route(route.ID{Name: name})
			require.True(m.t, running || target == m.down && p.Problem() != nil, "route %s is missing without a report after %q", name, m.steps)
		}
		for _, hosted := range p.Hosted() {
			if m.forged[hosted.Name] != "" {
				require.True(m.t, hosted.Server == nil && hosted.Err != nil, "the forged route %s runs after %q", hosted.Name, m.steps)
			} else {
				require.True(m.t, hosted.Name == "a" || m.routes[hosted.Name] != "", "the removed route %s runs after %q", hosted.Name, m.steps)
			}
		}
		if !m.used[m.down] {
			require.NoError(m.t, p.Problem(), "no cluster with state is down after %q", m.steps)
		}
	}
}

func TestRunTimeRoutesSurviveTheLossOfAnyOtherCluster(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	seeds := uint64(3)
	if testkit.Long() {
		seeds = 30
	}
	for seed := range seeds {
		synctest.Test(t, func(t *testing.T) {
			m := &catalogModel{
				t: t, random: rand.New(rand.NewPCG(seed, 0)), routes: map[string]string{}, forged: map[string]string{},
				clusters: map[string]*fakeCluster{"east": {}, "north": {}, "west": {hasTopic: true}}, used: map[string]bool{"west": true},
			}
			m.start(0)
			m.start(1)
			for range 16 {
				m.step()
				<-time.After(searchInterval / 10) // longer than a retry, and too short for a search
				synctest.Wait()
				m.check()
			}
		})
	}
}

func TestRouteIntoAClusterThatIsNoLongerAllowedIsReported(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := &catalogModel{t: t, clusters: map[string]*fakeCluster{"east": {}, "north": {}, "west": {hasTopic: true}}}
		m.start(0)
		require.NoError(t, m.processes[0].Add(t.Context(), route.Spec{Name: "r", Source: "east", Target: "north", Topics: []string{"x"}}))
		m.defaultAllow = true
		m.start(1)
		<-time.After(searchInterval / 10)
		require.Len(t, m.processes[1].Hosted(), 2)
		require.ErrorIs(t, m.processes[1].Hosted()[1].Err, route.ErrNotAllowed)
	})
}

func allowAllDirections(f *config.File) {
	for source := range f.NamedClusters() {
		for target := range f.NamedClusters() {
			f.RuntimeRoutes.Allow = append(f.RuntimeRoutes.Allow, config.AllowedRoute{Source: source, Target: target})
		}
	}
}
