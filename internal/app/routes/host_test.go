package routes

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/app/process"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/test/coordinationtest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

func TestMain(m *testing.M) { testkit.Main(m) }

type idleMirror struct{ api.Mirror }

func (idleMirror) Snapshot() api.Snapshot { return api.Snapshot{State: api.StateMirroring} }

// fileWith returns a configuration with one route for each pattern. The routes are called a, b and so on.
func fileWith(patterns ...string) *config.File {
	f := config.Default()
	f.Clusters = map[string]cluster.Config{"east": {Bootstrap: []string{"east:1"}}, "west": {Bootstrap: []string{"west:1"}}}
	for i, pattern := range patterns {
		var r config.NamedRoute
		r.SetDefaults()
		r.Name, r.Source, r.Target, r.Topics.Include = string(rune('a'+i)), "east", "west", []string{pattern}
		f.Routes = append(f.Routes, r)
	}
	return &f
}

// fixture is a running host whose routes call a function of the test.
type fixture struct {
	*Host

	stop  func()
	ended func() error // waits for Run
}

func start(t *testing.T, f *config.File, run func(ctx context.Context, name string, drained func()) error) fixture {
	t.Helper()
	p := process.New(process.Config{ID: "p1", Server: f.Server}, hclog.NewNullLogger())
	build := func(_ context.Context, r *process.Route, f *config.File) (Instance, error) {
		r.Serve(api.Deps{Mirror: idleMirror{}})
		return Instance{Component: r, Run: func(ctx context.Context, drained func()) error { return run(ctx, r.Name().Key(), drained) }}, r.LoadHandler(f)
	}
	h := New(p, Config{File: f, Catalog: coordination.NewCatalog(coordinationtest.OpenStore(t, t.TempDir())), Build: build})
	require.NoError(t, p.Serve(api.Deps{Routes: h}))
	require.NoError(t, h.Open(t.Context()))
	ctx, stop := context.WithCancel(t.Context())
	result := make(chan error, 1)
	go func() { result <- p.Run(ctx, h.Run) }() // the cleanup waits for this goroutine
	ended := sync.OnceValue(func() error { return <-result })
	t.Cleanup(func() { _ = ended() })
	synctest.Wait()
	return fixture{h, stop, ended}
}

func untilStopped(ctx context.Context, _ string, _ func()) error { <-ctx.Done(); return nil }

func TestFailedRouteIsReportedAndRetriedWhileTheOthersContinue(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		failure, attempts := errors.New("other cluster"), 0
		h := start(t, fileWith("one", "two"), func(ctx context.Context, name string, _ func()) error {
			if name == "b" {
				if attempts++; attempts == 1 {
					return failure
				}
			}
			return untilStopped(ctx, name, nil)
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
		h := start(t, fileWith("one", "two"), func(context.Context, string, func()) error { return failure })
		require.ErrorIs(t, h.ended(), failure)
		h = start(t, fileWith("one", "two"), func(ctx context.Context, name string, _ func()) error {
			if name == "b" {
				return coordination.ErrRefused
			}
			return untilStopped(ctx, name, nil)
		})
		require.ErrorIs(t, h.ended(), coordination.ErrRefused)
	})
}

func TestControllersRunUntilTheSlowestWorkerHasDrained(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var fastEnded time.Time
		h := start(t, fileWith("one", "two"), func(ctx context.Context, name string, drained func()) error {
			if <-ctx.Done(); name == "b" {
				<-time.After(time.Minute)
			}
			if drained(); name == "a" {
				fastEnded = time.Now()
			}
			return nil
		})
		began := time.Now()
		h.stop()
		require.NoError(t, h.ended())
		require.Equal(t, time.Minute, fastEnded.Sub(began))
	})
}

func TestCheckRejectsARouteThatExceedsTheLimit(t *testing.T) {
	t.Parallel()
	f, tooMany := fileWith("one"), errors.New("too many routes")
	p := process.New(process.Config{ID: "p1", Server: f.Server}, hclog.NewNullLogger())
	h := New(p, Config{File: f, Catalog: coordination.NewCatalog(coordinationtest.OpenStore(t, t.TempDir())), CheckCount: func(int) error { return tooMany }})
	back := control.RouteSpec{Name: "back", Source: "west", Target: "east"}
	require.ErrorIs(t, h.Add(t.Context(), back), tooMany)
	require.ErrorIs(t, h.Check(t.Context(), back), tooMany)
}

func TestUnsafeChangesOfRoutesAreRejected(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h, ctx := start(t, fileWith("ord.*"), untilStopped), t.Context()
		back := control.RouteSpec{Name: "back", Source: "west", Target: "east"}
		require.NoError(t, h.Add(ctx, back))
		require.NoError(t, h.Update(ctx, "back", func(s *control.RouteSpec) { s.Topics = []string{"clicks"} }))
		require.Equal(t, []string{"clicks"}, h.Component("back").(*process.Route).File().Route.Topics.Include)
		require.ErrorIs(t, h.Add(ctx, back), control.ErrExists)
		require.ErrorIs(t, h.Remove(ctx, "a"), control.ErrUnsupported)
		require.NoError(t, h.Remove(ctx, "back"))
		for _, spec := range []control.RouteSpec{
			{Name: "back", Source: "east", Target: "west"}, // has the checkpoints of the other direction
			{Name: "default", Source: "west", Target: "east"},
			{Name: "../x", Source: "west", Target: "east"},
			{Name: "x", Source: "attacker:9092", Target: "east"},
			{Name: "x", Source: "east", Target: "west", Topics: []string{"orders"}},
			{Name: "x", Source: "west", Target: "east", Topics: []string{"("}},
		} {
			require.ErrorIs(t, h.Add(ctx, spec), control.ErrInvalid, spec)
		}
		require.Len(t, h.Entries(), 1)
		require.NoError(t, h.Add(ctx, back))
	})
}

func TestNewTopicThatTwoRoutesSelectIsRejected(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := start(t, fileWith("ord.*", ".*ers"), untilStopped)
		record := coordinationtest.NewLocal(t, coordinationtest.OpenStore(t, t.TempDir())).Coordinator("c1", "")
		check := coordination.RouteCheck{Store: record}
		_, err := check.Admit(t.Context(), "s", "t", map[string]string{"ordered-users": "ordered-users"})
		require.NoError(t, err)
		check.Overlaps = h.Component("a").(*process.Route).Overlaps
		rejected, err := check.Admit(t.Context(), "s", "t", map[string]string{"orders": "orders", "ordinals": "ordinals", "ordered-users": "ordered-users"})
		require.NoError(t, err)
		require.Len(t, rejected, 1)
		require.ErrorIs(t, rejected["orders"], coordination.ErrOverlap)
	})
}

func TestRejectedReloadChangesNoRoute(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h, next := start(t, fileWith("one", "two"), untilStopped), fileWith("changed", "two", "three")
		next.Routes[1].Isolation = "read_uncommitted"
		require.ErrorAs(t, h.reload(func() (*config.File, error) { return next, nil }), new(*process.RestartError))
		invalid := errors.New("invalid")
		require.ErrorIs(t, h.reload(func() (*config.File, error) { return fileWith("changed"), invalid }), invalid)
		synctest.Wait()
		require.Len(t, h.Entries(), 2)
		require.Equal(t, []string{"one"}, h.Component("a").(*process.Route).File().Route.Topics.Include)
	})
}

func TestRouteThatIsAddedAgainWhileItDrainsGetsAnotherInstance(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := start(t, fileWith(), func(ctx context.Context, _ string, _ func()) error {
			<-ctx.Done()
			<-time.After(time.Second)
			return nil
		})
		spec := control.RouteSpec{Name: "a", Source: "east", Target: "west"}
		require.NoError(t, h.Add(t.Context(), spec))
		draining := h.Component("a")
		require.NoError(t, h.Remove(t.Context(), "a"))
		require.NoError(t, h.Add(t.Context(), spec))
		require.NotSame(t, draining, h.Component("a"))
		h.stop()
		require.NoError(t, h.ended())
	})
}
