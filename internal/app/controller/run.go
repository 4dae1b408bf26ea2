package controller

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/app/backend"
	"github.com/causeway-mirror/causeway/internal/app/process"
	"github.com/causeway-mirror/causeway/internal/app/routecheck"
	"github.com/causeway-mirror/causeway/internal/app/routes"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/ureplicator/options"
	"github.com/causeway-mirror/causeway/internal/ureplicator/rest"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkoffsets"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zookeeper"
)

// Run implements the program causeway-controller, which runs a controller with the ZooKeeper or the Kafka backend.
// It returns the exit code.
func Run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	return run(ctx, options.Controller(), args, stdout, stderr)
}

// RunManager implements the program causeway-manager. It returns the exit code.
func RunManager(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	return run(ctx, options.Manager(), args, stdout, stderr)
}

func run(ctx context.Context, p options.Program, args []string, stdout, stderr io.Writer) int {
	return program.Program{Name: p.Name, Usage: p.Usage()}.Run(args, stdout, stderr, func() error {
		s, err := read(p, args)
		if err == nil {
			err = serve(ctx, s, stderr)
		}
		return program.WithLogFormat(s.file.Log.Format, err)
	})
}

// serve runs the controller until ctx ends. It starts even if ZooKeeper or Kafka is down.
func serve(ctx context.Context, s settings, stderr io.Writer) error {
	queue := program.NewOutputQueue()
	defer queue.Serve()(program.LogFlushTimeout)
	log := s.file.Logger("causeway", queue.To(stderr))
	for _, warning := range s.warnings {
		log.Warn("legacy option ignored or overridden", "warning", warning)
	}
	var d *deployment
	var err error
	if s.federated == nil {
		d, err = open(ctx, &s, api.Deps{}, log)
	} else {
		d, err = openFederated(ctx, &s, log)
	}
	if err != nil {
		return program.UnlessStopped(ctx, err)
	}
	log.Info("serving", "api", d.Address(), "cluster", s.coordination.Cluster, "id", d.ID(), "version", program.Version())
	return d.Run(ctx)
}

// deployment is a process that runs the controllers of its routes, and no worker.
type deployment struct {
	*backend.Deployment

	settings *settings
	election *zookeeper.Election // nil on the Kafka backend
	pool     Pool
}

// open builds the process. served holds the process-wide dependencies of the API server. The caller must call Run or Close.
func open(ctx context.Context, s *settings, served api.Deps, log hclog.Logger) (*deployment, error) {
	f := s.file
	d := &deployment{settings: s}
	d.Deployment = backend.NewDeployment(process.Config{Role: "controller", ID: s.coordination.Name, Hostname: f.Compat.Hostname}, f, log)
	err := d.Listen(ctx)
	if err == nil {
		if f.OnZooKeeper() {
			d.elect(f)
		}
		err = d.Open(ctx, backend.Config{
			Config: routes.Config{File: f, Build: d.build}, Roles: backend.Roles{Controller: true}, Fixed: f.Compat.NoCatalog, API: served,
		})
	}
	if err != nil {
		return nil, errors.Join(config.StripFlagNames(err), d.Close())
	}
	d.Host.ReloadOnSIGHUP(s.reload)
	return d, nil
}

// elect sets up the leader election of a deployment on ZooKeeper. If there is a default route, its controller takes part
// in that election.
func (d *deployment) elect(f *config.File) {
	d.election = zookeeper.NewElection()
	if f.HasRoute(route.DefaultName) {
		return
	}
	main := zookeeper.NewCoordinator(d.settings.coordination, d.Address(), d.Log.Named("helix"), prometheus.NewRegistry())
	d.OnClose(func() error { main.Close(); return nil })
	elected := d.election.Main(main)
	d.Go(func(ctx context.Context) {
		idle := func(term context.Context, _ coordination.Cluster) error { <-term.Done(); return nil }
		for again := true; again; again = backoff.Sleep(ctx, pollInterval) {
			if err := elected.Campaign(ctx, idle); err != nil && ctx.Err() == nil {
				d.Log.Error("leader election failed; retrying", "error", err, "backoff", pollInterval)
			}
		}
	})
}

// routeChecker returns a checker that compares this controller's configuration with the route that is recorded in
// the backend. If the controller is configured with uReplicator's options, only the source and target cluster IDs are
// compared.
func routeChecker(store coordination.RouteStore, s *settings, log hclog.Logger) routecheck.Checker {
	if !s.file.Compat.ClustersOnly {
		return routecheck.ForController(store, s.file, s.handler, log)
	}
	probe := func(at endpoint) routecheck.Probe {
		if !at.known() {
			return nil
		}
		return func(ctx context.Context) (string, error) {
			cfg, err := at.cluster.Resolve(ctx)
			if err != nil {
				return "", err
			}
			return routecheck.ClusterID(cfg)(ctx)
		}
	}
	return routecheck.Checker{Store: store, Source: probe(s.source), Target: probe(s.target), Log: log}
}

// build adds the controller and its API to a route.
func (d *deployment) build(ctx context.Context, p *process.Route, f *config.File) (routes.Instance, error) {
	if d.settings.federated != nil {
		if err := d.settings.federated.AdaptRoute(f); err != nil {
			return routes.Instance{}, err
		}
	}
	own, err := fileSettings(f, p.ID())
	if err != nil {
		return routes.Instance{}, err
	}
	s := &own
	p.Handler = s.handler
	deps, err := d.connect(ctx, p, s)
	if err != nil {
		return routes.Instance{}, err
	}
	deps.Routes, deps.Pool = RoutesOf(d.Host), &d.pool
	c, err := New(p, s.file, deps)
	if err != nil {
		return routes.Instance{}, err
	}
	served := c.API()
	served.Fallback = rest.NewController(rest.ConfigOf(f), c.Term, p.Log.Named("api"))
	p.Serve(served)
	return c.Instance(routeChecker(deps.Coordinator, s, p.Log), nil), nil
}

// connect returns the parts of a route's controller that depend on the backend.
func (d *deployment) connect(ctx context.Context, p *process.Route, s *settings) (Deps, error) {
	if d.State != nil {
		return OnState(p, d.State, d.StateRoute(p)), nil
	}
	labelled := prometheus.WrapRegistererWith(prometheus.Labels{"route": s.route.String()}, p.Registry)
	coordinator := zookeeper.NewCoordinator(s.coordination, p.Address(), p.Log.Named("helix"), labelled)
	p.OnClose(func() error { coordinator.Close(); return nil })
	p.Go(func(ctx context.Context) { zkconn.Audit(ctx, p.Log.Named("zookeeper"), s.trees.InUse()...) })
	deps := Deps{Coordinator: d.election.Follow(coordinator)}
	if p.Name().Key() == route.DefaultName {
		deps.Coordinator = d.election.Main(coordinator)
	}
	if s.checkpoints.Address != "" {
		store, err := zkoffsets.Open(ctx, s.checkpoints, p.Log.Named("offsets"))
		if err != nil {
			return Deps{}, fmt.Errorf("open the checkpoint store: %w", err)
		}
		deps.Store = store
		p.OnClose(store.Close)
		p.Go(func(ctx context.Context) { p.History.Follow(ctx, store, pollInterval) })
	}
	return deps, nil
}

// OnState returns the dependencies of a controller on a kv.Store, and makes the process follow the stored events.
func OnState(p *process.Route, state *backend.State, stored *backend.StateRoute) Deps {
	p.Go(func(ctx context.Context) { p.History.Follow(ctx, stored.Store, pollInterval) })
	return Deps{Coordinator: stored, Store: stored.Store, Backend: state, IgnoredPatterns: stored.IgnoredPatterns}
}
