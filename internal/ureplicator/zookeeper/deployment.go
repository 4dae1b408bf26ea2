package zookeeper

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/ownership"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/state/convert"
	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkoffsets"
)

const (
	// minStoreSession is the minimum ZooKeeper session timeout for the checkpoint store. The store has no ephemeral
	// nodes, so a short timeout has no benefit.
	minStoreSession = 10 * time.Second
	// campaignRetryDelay is the pause after a failed election of the deployment's leader.
	campaignRetryDelay = 5 * time.Second
)

// Process identifies a worker or a controller. With this backend, no process is both.
type Process struct {
	ID         string
	Address    string // base URL of the API; empty if the process serves no API
	Session    string // see coordination.Leader
	Controller bool   // false for a worker
}

// Deployment is the connection of one process to a deployment on ZooKeeper.
type Deployment struct {
	*Election // nil in a worker

	// Catalog holds the routes that were added at run time. It is nil with config.Compat.NoCatalog.
	Catalog coordination.Catalog

	stored  convert.Value // Catalog, without the conversion
	main    helix.Cluster
	tree    zkconn.Tree // of main
	process Process
	log     hclog.Logger
	// idle takes part in the election if the deployment has no default route, whose controller would do that.
	idle    coordination.Coordinator
	probes  probes
	closers []func()
}

// NewDeployment returns the deployment that file describes. It does no network I/O. The caller must call Close.
func NewDeployment(file *config.File, p Process, log hclog.Logger) (*Deployment, error) {
	trees, err := TreesOf(file.SectionRoute())
	if err != nil {
		return nil, err
	}
	deployment := &Deployment{main: helix.Cluster(file.Coordination.Cluster), tree: trees.Coordination, process: p, log: log}
	cfg := helixConfig(&file.Coordination, trees)
	if p.Controller {
		deployment.Election = NewElection()
	}
	if p.Controller && !file.HasRoute(route.DefaultName) {
		coordinator, err := deployment.newCoordinator(cfg, prometheus.NewRegistry(), log)
		if err != nil {
			return nil, err
		}
		deployment.idle = deployment.Main(coordinator)
		deployment.closers = append(deployment.closers, coordinator.Close)
	}
	if !file.Compat.NoCatalog {
		catalog := NewCatalog(cfg, log.Named("routes"))
		deployment.stored = catalog
		deployment.Catalog = convert.Catalog(catalog)
		deployment.closers = append(deployment.closers, catalog.Close)
	}
	return deployment, nil
}

func helixConfig(section *config.Coordination, trees Trees) helix.Config {
	return helix.Config{
		ZooKeeper:      section.ZooKeeper,
		Cluster:        helix.Cluster(section.Cluster),
		Security:       trees.Coordination.Security,
		SessionTimeout: section.SessionTimeout.Duration(),
	}
}

func (d *Deployment) newCoordinator(
	common helix.Config, reg prometheus.Registerer, log hclog.Logger,
) (*Coordinator, error) {
	cfg := helix.DefaultControllerConfig()
	cfg.Config = common
	cfg.Name = d.process.ID
	if err := cfg.Validate(); err != nil {
		return nil, config.PrefixEach(err, "coordination.")
	}
	c := NewCoordinator(cfg, d.process.Address, log.Named("helix"), reg)
	c.process = d.process.Session
	return c, nil
}

// Run takes part in the election of the deployment's leader until ctx ends. It returns at once in a worker, and if the
// controller of the default route takes part instead.
func (d *Deployment) Run(ctx context.Context) {
	lead := func(term context.Context, _ coordination.Cluster) error {
		<-term.Done()
		return nil
	}
	for again := d.idle != nil; again; again = backoff.Sleep(ctx, campaignRetryDelay) {
		if err := d.idle.Campaign(ctx, lead); err != nil && ctx.Err() == nil {
			d.log.Error("leader election failed; retrying", "error", err, "backoff", campaignRetryDelay)
		}
	}
}

// Close closes the ZooKeeper sessions of the deployment. Each Route has its own sessions.
func (d *Deployment) Close() error {
	for _, closeSession := range d.closers {
		closeSession()
	}
	d.probes.close()
	return nil
}

// Route is the connection of one process to the Helix cluster and the checkpoints of one route.
type Route struct {
	Store       *zkoffsets.Store         // nil with config.Compat.NoCheckpoints
	Coordinator coordination.Coordinator // nil in a worker
	Member      coordination.Member      // nil in a controller
	// Alone is like Coordinator, but leads the route even if this process does not lead the deployment.
	Alone  *Coordinator
	Shared ownership.Store

	place convert.Place
	trees Trees
	log   hclog.Logger
}

// Route connects to the route that routeConfig describes. It succeeds even if ZooKeeper is down. The caller must call
// Close.
func (d *Deployment) Route(
	ctx context.Context, routeConfig *config.Route, reg prometheus.Registerer, log hclog.Logger,
) (*Route, error) {
	trees, err := TreesOf(routeConfig)
	if err != nil {
		return nil, err
	}
	opened := &Route{trees: trees, log: log}
	name := routeConfig.RouteName()
	reg = prometheus.WrapRegistererWith(prometheus.Labels{"route": name.ID().Name}, reg)
	common := shared{
		main:    d.main,
		cfg:     helixConfig(&routeConfig.Coordination, trees),
		catalog: d.Catalog,
		stored:  d.stored,
		log:     log,
		open: func(ctx context.Context, group string) (*zkoffsets.Store, error) {
			// Without a recorded group, there is nothing to inherit.
			return openOffsets(ctx, routeConfig, trees, cmp.Or(group, routeConfig.Group()), log)
		},
	}
	if d.process.Controller {
		if opened.Alone, err = d.newCoordinator(common.cfg, reg, log); err != nil {
			return nil, err
		}
		opened.Coordinator = d.Follow(opened.Alone)
		if name.ID() == (route.ID{Name: route.DefaultName}) {
			opened.Coordinator = d.Main(opened.Alone)
		}
		common.session = opened.Alone.withSession
	} else {
		cfg := helix.DefaultParticipantConfig()
		cfg.Config = common.cfg
		cfg.Instance = d.process.ID
		if err = cfg.Validate(); err != nil {
			return nil, config.PrefixEach(err, "coordination: ")
		}
		member := NewMember(cfg, d.process.Address, log, reg)
		opened.Member = member
		common.session = member.withSession
	}

	opened.Shared = common
	if trees.Offsets.Address != "" {
		if opened.Store, err = openOffsets(ctx, routeConfig, trees, routeConfig.Group(), log); err != nil {
			return nil, config.PrefixEach(err, "offsets.") // the coordinator and the member have not connected yet
		}
	}
	opened.place = common.place(name.ID().StorageKey(), common.cfg.Cluster, opened.Store)
	return opened, nil
}

func openOffsets(
	ctx context.Context, f *config.Route, trees Trees, group string, log hclog.Logger,
) (*zkoffsets.Store, error) {
	cfg := zkoffsets.DefaultConfig()
	cfg.Address = trees.Offsets.Address
	cfg.Group = group
	cfg.Security = trees.Offsets.Security
	cfg.SessionTimeout = max(f.Coordination.SessionTimeout.Duration(), minStoreSession)
	return zkoffsets.Open(ctx, cfg, log.Named("offsets"))
}

// Run warns about znodes of the route that have an open ACL. It returns at the latest when ctx ends.
func (r *Route) Run(ctx context.Context) {
	zkconn.Audit(ctx, r.log.Named("zookeeper"), r.trees.InUse()...)
}

// Close closes the ZooKeeper sessions of the route.
func (r *Route) Close() error {
	if r.Alone != nil {
		r.Alone.Close()
	}
	if r.Store != nil {
		return r.Store.Close()
	}
	return nil
}

// Secure applies the configured ACL to the znodes that hold the coordination data and the offsets of all routes, and
// calls secured for each tree. It fails if the ACL cannot be applied to one of those trees.
func Secure(ctx context.Context, file *config.File, oldPassword string, secured func(zkconn.Tree, zkconn.Report)) error {
	trees, err := TreesOf(file.SectionRoute())
	if err != nil {
		return err
	}
	var errs []error
	done := map[[2]string]bool{}
	secure := func(trees ...zkconn.Tree) {
		for _, tree := range trees {
			if done[[2]string{tree.Address, tree.Path}] {
				continue
			}
			done[[2]string{tree.Address, tree.Path}] = true
			if report, err := tree.Secure(ctx, oldPassword); err != nil {
				errs = append(errs, fmt.Errorf("failed to secure %s in ZooKeeper %s: %w", tree.Path, tree.Address, err))
			} else {
				secured(tree, report)
			}
		}
	}

	// The deployment's own tree comes first. It holds the routes that were added at run time, and after a password change
	// it is unreadable until it has the new ACL.
	specs := file.RouteSpecs()
	secure(trees.Coordination)
	if len(errs) == 0 {
		catalog := NewCatalog(helixConfig(&file.Coordination, trees), hclog.NewNullLogger())
		defer catalog.Close()
		readCtx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		stored, err := coordination.ReadRoutes(readCtx, convert.Catalog(catalog))
		specs = append(specs, stored.Routes...)
		errs = append(errs, err)
	}

	for i := range specs {
		prefix := "route " + specs[i].ID().String() + ": "
		one, err := file.ForRoute(&specs[i])
		if err != nil {
			errs = append(errs, config.PrefixEach(err, prefix))
			continue
		}
		trees, err = TreesOf(one)
		if err != nil {
			errs = append(errs, config.PrefixEach(err, prefix))
			continue
		}
		secure(trees.InUse()...)
	}
	return errors.Join(errs...)
}

// Election makes one process the leader of all routes of a deployment. Each route is a Helix cluster with its own
// leader election. Only the process that leads the deployment's main Helix cluster takes part in the other elections.
type Election struct {
	mu      sync.Mutex
	main    coordination.Coordinator
	over    <-chan struct{} // closed at the end of the latest term; nil before the first term
	elected chan struct{}   // closed and replaced at the start of each term
}

// NewElection returns an election. Call Main before any coordinator of the election is used.
func NewElection() *Election { return &Election{elected: make(chan struct{})} }

// Main returns a coordinator for the main Helix cluster, which is that of the default route if there is one. Its terms
// are the terms of the whole deployment.
func (e *Election) Main(c coordination.Coordinator) coordination.Coordinator {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.main = c
	return mainCoordinator{c, e}
}

type mainCoordinator struct {
	coordination.Coordinator

	election *Election
}

// Campaign implements coordination.Coordinator.
func (m mainCoordinator) Campaign(ctx context.Context, lead func(context.Context, coordination.Cluster) error) error {
	e := m.election
	return m.Coordinator.Campaign(ctx, func(term context.Context, c coordination.Cluster) error {
		term, end := context.WithCancel(term)
		defer end()
		e.mu.Lock()
		e.over = term.Done()
		close(e.elected)
		e.elected = make(chan struct{})
		e.mu.Unlock()
		return lead(term, c)
	})
}

// Leads reports whether this process leads the deployment.
func (e *Election) Leads() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	select {
	case <-e.over:
		return false
	default:
		return e.over != nil
	}
}

// Leader returns the leader of the deployment.
func (e *Election) Leader(ctx context.Context) (coordination.Leader, error) {
	e.mu.Lock()
	main := e.main
	e.mu.Unlock()
	return main.Leader(ctx)
}

// awaitTerm waits until this process leads, and returns a channel that is closed at the end of the term. It returns nil
// if ctx ends first.
func (e *Election) awaitTerm(ctx context.Context) <-chan struct{} {
	for ctx.Err() == nil {
		e.mu.Lock()
		over := e.over
		elected := e.elected
		e.mu.Unlock()
		select {
		case <-over:
		default:
			if over != nil {
				return over
			}
		}
		select {
		case <-elected:
		case <-ctx.Done():
		}
	}
	return nil
}

// Follow returns a coordinator for another route, which leads only while this process leads the main Helix cluster.
func (e *Election) Follow(c coordination.Coordinator) coordination.Coordinator {
	return follower{c, e}
}

type follower struct {
	coordination.Coordinator

	election *Election
}

// Leader implements coordination.Coordinator.
func (f follower) Leader(ctx context.Context) (coordination.Leader, error) {
	return f.election.Leader(ctx)
}

// Campaign implements coordination.Coordinator.
func (f follower) Campaign(ctx context.Context, lead func(context.Context, coordination.Cluster) error) error {
	for over := f.election.awaitTerm(ctx); over != nil; over = f.election.awaitTerm(ctx) {
		term, end := context.WithCancel(ctx)
		var watching sync.WaitGroup
		watching.Go(func() {
			defer end()
			select {
			case <-over:
			case <-term.Done():
			}
		})
		err := f.Coordinator.Campaign(term, lead)
		failed := term.Err() == nil
		end()
		watching.Wait()
		if failed {
			return err
		}
	}
	return nil
}
