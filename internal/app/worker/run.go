package worker

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/app/backend"
	"github.com/causeway-mirror/causeway/internal/app/process"
	"github.com/causeway-mirror/causeway/internal/app/routes"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/internal/ureplicator/options"
	"github.com/causeway-mirror/causeway/internal/ureplicator/rest"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkoffsets"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zookeeper"
	engine "github.com/causeway-mirror/causeway/internal/worker"
)

// minStoreSession is the minimum ZooKeeper session timeout for the checkpoint store. The store has no ephemeral nodes,
// so a short timeout has no benefit.
const minStoreSession = 10 * time.Second

// errNoLimiter rejects a request to change the rate limit when no limit is configured. uReplicator's worker also
// rejects such a request.
var errNoLimiter = errors.New("no rate limiter: consumer.num.of.messages.rate is not set")

// Run implements the program causeway-worker, which runs a worker with the ZooKeeper or the Kafka backend. It
// returns the exit code.
func Run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	return program.Program{Name: "causeway-worker", Usage: options.Worker().Usage()}.Run(args, stdout, stderr, func() (err error) {
		s, err := read(args)
		defer func() { err = program.WithLogFormat(s.Log.Format, err) }()
		if err != nil {
			return err
		}
		engine.LimitMemory(&s.File)
		queue := program.NewOutputQueue()
		defer queue.Serve()(program.LogFlushTimeout)
		log := s.Logger("causeway", queue.To(stderr))
		for _, warning := range s.warnings {
			log.Warn("legacy option ignored or overridden", "warning", warning)
		}
		if s.federated != nil {
			if err := s.federated.Open(ctx, &s.File, nil, log); err != nil {
				return program.UnlessStopped(ctx, err)
			}
		}
		p, err := setUp(ctx, &s, log)
		if err != nil {
			return err
		}
		log.Info("starting worker", "api", p.Address(), "cluster", s.ClusterName(), "id", s.id, "version", program.Version())
		return p.Run(ctx)
	})
}

// setUp builds the process and reports all errors at once. It succeeds even if ZooKeeper or Kafka is down.
func setUp(ctx context.Context, s *settings, log hclog.Logger) (*backend.Deployment, error) {
	d := backend.NewDeployment(process.Config{Role: "worker", ID: s.id, Hostname: s.Compat.Hostname}, &s.File, log)
	var err error
	if !s.Compat.NoServer {
		err = d.Listen(ctx)
	}
	build := func(ctx context.Context, p *process.Route, f *config.File) (routes.Instance, error) {
		own := *s
		own.File = *f
		if s.federated != nil {
			if err := s.federated.AdaptRoute(&own.File); err != nil {
				return routes.Instance{}, err
			}
		}
		deps, err := connect(ctx, p, &own, d)
		if err = errors.Join(err, p.LoadHandler(&own.File)); err != nil {
			return routes.Instance{}, err
		}
		deps.Resources = d.Resources
		return assemble(p, &own, deps)
	}
	err = errors.Join(err, d.Open(ctx, backend.Config{
		Config: routes.Config{File: &s.File, Build: build}, Roles: backend.Roles{Worker: true}, Fixed: s.Compat.NoCatalog,
	}))
	if err != nil {
		return nil, errors.Join(config.StripFlagNames(err), d.Close())
	}
	d.Host.ReloadOnSIGHUP(s.reload)
	return d, nil
}

// connect returns the parts of a route's worker that depend on the backend.
func connect(ctx context.Context, p *process.Route, s *settings, d *backend.Deployment) (Deps, error) {
	if d.State == nil {
		return onZooKeeper(ctx, p, s)
	}
	route := d.StateRoute(p)
	return Deps{Store: route.Store, Member: route.Member()}, nil
}

func onZooKeeper(ctx context.Context, p *process.Route, s *settings) (Deps, error) {
	trees, err := s.ZooKeeperTrees()
	if err != nil {
		return Deps{}, err
	}
	p.Go(func(ctx context.Context) { zkconn.Audit(ctx, p.Log.Named("zookeeper"), trees.InUse()...) })
	store, err := openStore(ctx, p, s, trees.Offsets.Security)
	if err != nil {
		return Deps{}, err
	}
	cfg := helix.DefaultParticipantConfig()
	cfg.ZooKeeper, cfg.Cluster, cfg.Instance = s.Coordination.ZooKeeper, helix.Cluster(s.Coordination.Cluster), s.id
	cfg.SessionTimeout, cfg.Security = s.Coordination.SessionTimeout.Duration(), trees.Coordination.Security
	if err := cfg.Validate(); err != nil {
		return Deps{}, config.PrefixEach(err, "coordination: ")
	}
	labelled := prometheus.WrapRegistererWith(prometheus.Labels{"route": s.RouteName().String()}, p.Registry)
	return Deps{Store: store, Member: zookeeper.NewMember(cfg, p.Address(), p.Log, labelled)}, nil
}

func openStore(ctx context.Context, p *process.Route, s *settings, security zkconn.Security) (Store, error) {
	cfg := zkoffsets.DefaultConfig()
	cfg.Address, cfg.Group, cfg.Security = s.OffsetsZooKeeper(), s.Group(), security
	cfg.SessionTimeout = max(s.Coordination.SessionTimeout.Duration(), minStoreSession)
	store, err := zkoffsets.Open(ctx, cfg, p.Log.Named("offsets"))
	if err != nil {
		return nil, config.PrefixEach(err, "offsets.")
	}
	p.OnClose(store.Close)
	return store, nil
}

// assemble adds the worker and its API to a route.
func assemble(p *process.Route, s *settings, deps Deps) (routes.Instance, error) {
	w, err := New(p, &s.File, deps)
	if err != nil {
		return routes.Instance{}, err
	}
	rateLimiter := rest.NewRateLimiter(func(recordsPerSecond float64) error { // implements the rate limit endpoint of uReplicator's worker
		if s.Compat.FixedRate {
			return errNoLimiter
		}
		w.engine.SetRecordRate(recordsPerSecond)
		p.Log.Info("rate set", "records_per_second", recordsPerSecond)
		return nil
	})
	p.Serve(api.Deps{
		Mirror: w, Translator: w, Fallback: rateLimiter, Session: func() string { return deps.Member.Status().Session },
		CommitCheckpoints: w.CommitCheckpoints,
	})
	return routes.Instance{Component: w, Run: func(ctx context.Context, _ func()) error { return w.Run(ctx) }}, nil
}
