package app

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
)

// fileWith returns a configuration with one route for each pattern. The routes are called a, b and so on.
func fileWith(patterns ...string) *config.File {
	f := config.Default()
	f.Compat.NoServer = true
	f.Clusters = map[string]cluster.Config{"east": {Bootstrap: []string{"127.0.0.1:1"}}, "west": {Bootstrap: []string{"127.0.0.1:2"}}}
	f.RuntimeRoutes.Allow = config.AllowList{{Source: "east", Target: "west"}, {Source: "west", Target: "east"}}
	for i, pattern := range patterns {
		var r config.NamedRoute
		r.SetDefaults()
		r.Name = string(rune('a' + i))
		r.Source = "east"
		r.Target = "west"
		r.Topics.Include = []string{pattern}
		f.Routes = append(f.Routes, r)
	}
	return &f
}

// scripted is a local backend whose members call a function of the test, and whose coordinators never lead.
type scripted struct {
	Backend

	member   func(ctx context.Context, route string) error
	resigned sync.Map // the time at which the controller of a route has left the election, by route
}

type scriptedMember struct {
	coordination.Member

	run func(context.Context) error
}

func (m scriptedMember) Run(ctx context.Context, _ coordination.Handler) error { return m.run(ctx) }

type idleCoordinator struct {
	coordination.Coordinator

	resign func()
}

func (c idleCoordinator) Campaign(ctx context.Context, _ func(context.Context, coordination.Cluster) error) error {
	<-ctx.Done()
	c.resign()
	return nil
}

// opener returns a Program.OpenBackend that uses the state directory of local.
func (s *scripted) opener(local *config.File) func(context.Context, *config.File, coordination.NodeConfig, hclog.Logger) (Backend, error) {
	return func(ctx context.Context, _ *config.File, self coordination.NodeConfig, log hclog.Logger) (_ Backend, err error) {
		s.Backend, err = OpenState(ctx, local, self, log)
		return s, err
	}
}

func (s *scripted) OpenRoute(ctx context.Context, f *config.Route, reg prometheus.Registerer, log hclog.Logger) (*RouteBackend, error) {
	r, err := s.Backend.OpenRoute(ctx, f, reg, log)
	name := f.RouteName().ID().StorageKey()
	if err == nil {
		r.Member = scriptedMember{r.Member, func(ctx context.Context) error { return s.member(ctx, name) }}
		r.Coordinator = idleCoordinator{r.Coordinator, func() { s.resigned.Store(name, time.Now()) }}
	}
	return r, err
}

// fixture is a running process on a scripted backend.
type fixture struct {
	*Routes
	running

	script *scripted
}

// startScripted must be called in a synctest bubble. It returns when all routes have passed their route check.
func startScripted(t *testing.T, f *config.File, member func(ctx context.Context, name string) error) fixture {
	t.Helper()
	script, prog := &scripted{member: member}, bothRoles()
	prog.OpenBackend = script.opener(unreachable(t))
	p, err := launch(t, f, prog)
	require.NoError(t, err)
	<-time.After(coordination.ProbeTimeout)
	synctest.Wait()
	return fixture{p.routes, p, script}
}

func (h fixture) built(t *testing.T, name string) *Route {
	t.Helper()
	r, found := h.Route(route.ID{Name: name})
	require.True(t, found, name)
	return r
}

func untilStopped(ctx context.Context, _ string) error { <-ctx.Done(); return nil }

func TestFailedRouteIsReportedAndRetriedWhileTheOthersContinue(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		failure, attempts := errors.New("other cluster"), 0
		h := startScripted(t, fileWith("one", "two"), func(ctx context.Context, name string) error {
			if name == "b" {
				attempts++
				if attempts == 1 {
					return failure
				}
			}
			return untilStopped(ctx, name)
		})
		require.NotNil(t, h.Hosted()[0].Server)
		require.ErrorIs(t, h.Hosted()[1].Err, failure)
		<-time.After(2 * retryInterval)
		require.NotNil(t, h.Hosted()[1].Server)
		h.stop()
		require.NoError(t, h.ended())
	})
}

func TestProcessExitsIfItIsRefusedOrNoRouteOfItsFileCanRun(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		failure := errors.New("other cluster")
		h := startScripted(t, fileWith("one", "two"), func(context.Context, string) error { return failure })
		require.ErrorIs(t, h.ended(), failure)
		h = startScripted(t, fileWith("one", "two"), func(ctx context.Context, name string) error {
			if name == "b" {
				return coordination.ErrRefused
			}
			return untilStopped(ctx, name)
		})
		require.ErrorIs(t, h.ended(), coordination.ErrRefused)
	})
}

func TestControllersRunUntilTheSlowestWorkerHasDrained(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const slow = 10 * time.Second
		h := startScripted(t, fileWith("one", "two"), func(ctx context.Context, name string) error {
			<-ctx.Done()
			if name == "b" {
				<-time.After(slow)
			}
			return nil
		})
		began := time.Now()
		h.stop()
		require.NoError(t, h.ended())
		resigned, _ := h.script.resigned.Load("a")
		require.Equal(t, slow, resigned.(time.Time).Sub(began))
	})
}

func TestUnsafeChangesOfRoutesAreRejected(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h, ctx := startScripted(t, fileWith("ord.*"), untilStopped), t.Context()
		back := route.Spec{Name: "back", Source: "west", Target: "east"}
		require.NoError(t, h.Add(ctx, back))
		require.ErrorIs(t, h.Add(ctx, back), route.ErrExists)
		require.ErrorIs(t, h.Remove(ctx, route.ID{Name: "a"}), route.ErrUnsupported)
		require.NoError(t, h.Remove(ctx, route.ID{Name: "back"}))
		for _, spec := range []route.Spec{
			{Name: "back", Source: "east", Target: "west"}, // has the checkpoints of the other direction
			{Name: "default", Source: "west", Target: "east"},
			{Name: "../x", Source: "west", Target: "east"},
			{Name: "x", Source: "attacker:9092", Target: "east"},
			{Name: "x", Source: "east", Target: "west", Topics: []string{"ord.*"}},
			{Name: "x", Source: "west", Target: "east", Topics: []string{"("}},
		} {
			require.ErrorIs(t, h.Add(ctx, spec), route.ErrInvalid, spec)
		}
		require.Len(t, h.Entries(), 1)
		require.NoError(t, h.Add(ctx, back))
	})
}

func TestRejectedReloadChangesNoRoute(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h, next := startScripted(t, fileWith("one", "two"), untilStopped), fileWith("changed", "two", "three")
		next.Routes[1].Isolation = "read_uncommitted"
		require.ErrorAs(t, h.process.supervisor.reload(next), new(*restartError))
		synctest.Wait()
		require.Len(t, h.Entries(), 2)
		require.Equal(t, []string{"one"}, h.built(t, "a").file.Load().Topics.Include)
	})
}

func TestRouteThatIsAddedAgainWhileItDrainsGetsAnotherInstance(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := startScripted(t, fileWith(), func(ctx context.Context, _ string) error {
			<-ctx.Done()
			<-time.After(time.Second)
			return nil
		})
		spec := route.Spec{Name: "a", Source: "east", Target: "west"}
		require.NoError(t, h.Add(t.Context(), spec))
		synctest.Wait() // the worker joins
		draining := h.built(t, "a")
		require.NoError(t, h.Remove(t.Context(), route.ID{Name: "a"}))
		require.NoError(t, h.Add(t.Context(), spec))
		require.NotSame(t, draining, h.built(t, "a"))
		h.stop()
		require.NoError(t, h.ended())
	})
}

func TestRouteIsRefusedIfTheMemoryLimitIsTooSmallForIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := fileWith("one")
		f.Worker.Memory = 64 << 20
		h := startScripted(t, f, untilStopped)
		add := func(n int) error {
			name := fmt.Sprint("r", n)
			return h.Add(t.Context(), route.Spec{Name: name, Source: "east", Target: "west", Topics: []string{name}})
		}
		for n := range 15 {
			require.NoError(t, add(n))
		}
		err := add(15)
		require.ErrorIs(t, err, route.ErrInvalid)
		require.ErrorContains(t, err, "worker.memory")
		require.ErrorContains(t, h.Check(t.Context(), route.Spec{Name: "back", Source: "west", Target: "east"}), "worker.memory")

		require.NoError(t, h.Remove(t.Context(), route.ID{Name: "r0"}))
		synctest.Wait()
		require.NoError(t, add(15))
		for _, r := range h.Hosted() {
			require.NoError(t, r.Err, "the removed route has left its share")
		}
		h.stop()
		require.NoError(t, h.ended())
	})
}

func TestFileWithMoreRoutesThanTheMemoryLimitAllowsIsRejected(t *testing.T) {
	t.Parallel()
	f := unreachable(t)
	f.Routes = make([]config.NamedRoute, 64) // and the default route
	err := Run(t.Context(), f, bothRoles())
	require.ErrorContains(t, err, "worker.memory")
	require.ErrorContains(t, err, "260MiB")
}

func TestUnusableSpillDirectoryFailsOnlyItsRoute(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := fileWith("one", "two")
		f.Worker.Spill.Dir, f.Worker.Spill.MaxBytes = t.TempDir(), 1<<30
		obstacle := filepath.Join(f.Worker.Spill.Dir, "routes", "b")
		require.NoError(t, os.Mkdir(filepath.Dir(obstacle), 0o700))
		require.NoError(t, os.WriteFile(obstacle, nil, 0o600))
		h := startScripted(t, f, untilStopped)
		require.NotNil(t, h.Hosted()[0].Server)
		require.ErrorContains(t, h.Hosted()[1].Err, "worker.spill.dir")
		require.ErrorContains(t, h.Hosted()[1].Err, obstacle)

		require.NoError(t, os.Remove(obstacle))
		<-time.After(3 * retryInterval)
		require.NotNil(t, h.Hosted()[1].Server)
		h.stop()
		require.NoError(t, h.ended())
	})
}
