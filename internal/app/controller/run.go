package controller

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/internal/api/ureplicator"
	"github.com/causeway-mirror/causeway/internal/app/backend"
	"github.com/causeway-mirror/causeway/internal/app/process"
	"github.com/causeway-mirror/causeway/internal/app/program"
	"github.com/causeway-mirror/causeway/internal/app/routecheck"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/coordination/zookeeper"
	"github.com/causeway-mirror/causeway/internal/graphite"
	"github.com/causeway-mirror/causeway/internal/lines"
	"github.com/causeway-mirror/causeway/internal/zkconn"
	"github.com/causeway-mirror/causeway/offsets/zk"
)

// Run implements the program causeway-controller, which runs a controller with the ZooKeeper or the Kafka backend.
// It returns the exit code.
func Run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	return program.Program{Name: "causeway-controller", Options: options}.Run(args, stdout, stderr, func() error {
		s, err := read(args)
		if err == nil {
			err = serve(ctx, s, stderr)
		}
		return program.WithLogFormat(s.log.Format, err)
	})
}

// serve runs the controller until ctx ends. It starts even if ZooKeeper or Kafka is down.
func serve(ctx context.Context, s settings, stderr io.Writer) error {
	queue := lines.NewQueue()
	defer queue.Serve()(program.LogFlushTimeout)
	log := s.logger(queue.To(stderr))
	for _, warning := range s.warnings {
		log.Warn("legacy option ignored or overridden", "warning", warning)
	}
	p := process.New(process.Config{Role: "controller", ID: s.coordination.Name, Route: s.route, Server: s.server, Hostname: s.hostname}, log)
	p.Handler = s.handler
	p.ReloadOnSIGHUP(s.file, s.reload)
	c, err := assemble(ctx, p, &s)
	if err != nil {
		return errors.Join(config.StripFlagNames(err), p.Close())
	}
	log.Info("serving", "api", p.Address(), "cluster", s.coordination.Cluster, "id", p.ID(), "version", program.Version())
	check := routeChecker(c.coordinator, &s, log)
	return p.Run(ctx, func(ctx context.Context) error { return check.Run(ctx, c.Run) })
}

// routeChecker returns a checker that compares this controller's configuration with the route that is recorded in
// the backend. If the controller is configured with uReplicator's options, only the source and target cluster IDs are
// compared.
func routeChecker(store coordination.RouteStore, s *settings, log hclog.Logger) routecheck.Checker {
	if s.file != nil {
		return routecheck.ForController(store, s.file, s.handler, log)
	}
	probe := func(at endpoint) routecheck.Probe {
		if !at.known() {
			return nil
		}
		return func(ctx context.Context) (string, error) {
			cfg, err := at.config(ctx)
			if err != nil {
				return "", err
			}
			return routecheck.ClusterID(cfg)(ctx)
		}
	}
	return routecheck.Checker{Store: store, Source: probe(s.source), Target: probe(s.target), Log: log}
}

// assemble adds the controller, its API and its Graphite reporter to the process.
func assemble(ctx context.Context, p *process.Process, s *settings) (*Controller, error) {
	if err := p.Listen(ctx); err != nil {
		return nil, err
	}
	var started *handovers
	if s.coordination.Overlap {
		s.coordination.Started = func(topic, partition, worker string) bool { return started.Started(topic, partition, worker) }
	}
	connect := onZooKeeper
	if s.file != nil && s.file.OnKafka() {
		connect = onKafka
	}
	deps, err := connect(ctx, p, s)
	if err != nil {
		return nil, err
	}
	c, err := newController(p, s, deps)
	if err != nil {
		return nil, err
	}
	if s.coordination.Overlap {
		started = newHandovers(c.workers, p.Log.Named("handovers"))
		p.Go(started.run)
	}
	if s.graphite.Address != "" {
		p.Go(graphite.New(s.graphite, p.Log.Named("graphite"), newGraphiteMetrics(c.Controller, time.Now()).read).Run)
	}
	if interval := s.controller.Lag.Interval; interval > 0 && deps.Checkpoints != nil && s.source.known() {
		s.compat.MaxLagAge = max(2*interval, requestTimeout)
	}
	served := c.API()
	served.Address, served.Fallback = p.Address(), ureplicator.NewController(s.compat, c.Term, p.Log.Named("api"))
	return c, p.Serve(served)
}

func onZooKeeper(ctx context.Context, p *process.Process, s *settings) (Deps, error) {
	labelled := prometheus.WrapRegistererWith(prometheus.Labels{"route": s.route.String()}, p.Registry)
	coordinator := zookeeper.NewCoordinator(s.coordination, p.Address(), p.Log.Named("helix"), labelled)
	p.OnClose(func() error { coordinator.Close(); return nil })
	p.Go(func(ctx context.Context) { zkconn.Audit(ctx, p.Log.Named("zookeeper"), s.trees.InUse()...) })
	deps := Deps{Coordinator: coordinator}
	if s.checkpoints.Address != "" {
		store, err := zk.Open(ctx, s.checkpoints, p.Log.Named("offsets"))
		if err != nil {
			return Deps{}, fmt.Errorf("open the checkpoint store: %w", err)
		}
		deps.Checkpoints = store
		p.OnClose(store.Close)
		p.Go(func(ctx context.Context) { p.History.Follow(ctx, store, pollInterval) })
	}
	return deps, nil
}

func onKafka(ctx context.Context, p *process.Process, s *settings) (Deps, error) {
	kafka, err := backend.OpenKafka(ctx, p, s.file, backend.Roles{Controller: true})
	if err != nil {
		return Deps{}, err
	}
	return OnKafka(p, kafka), nil
}

// OnKafka returns the dependencies of a controller on the Kafka backend, and makes the process follow the stored events.
func OnKafka(p *process.Process, kafka *backend.Kafka) Deps {
	p.Go(func(ctx context.Context) { p.History.Follow(ctx, kafka.Store, pollInterval) })
	return Deps{Coordinator: kafka.Coordinator(), Checkpoints: kafka.Store, Backend: kafka, IgnoredPatterns: kafka.IgnoredPatterns}
}
