package node

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/app/backend"
	"github.com/causeway-mirror/causeway/internal/app/controller"
	"github.com/causeway-mirror/causeway/internal/app/process"
	"github.com/causeway-mirror/causeway/internal/app/routecheck"
	"github.com/causeway-mirror/causeway/internal/app/routes"
	"github.com/causeway-mirror/causeway/internal/app/worker"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Config describes a process of a deployment.
type Config struct {
	File *config.File // validated
	// AnyPort makes the process use a free port if another process of its deployment uses the port of server.listen.
	AnyPort bool
	// ResetError, if set, disables offset resets: every request to reset a partition fails with this error.
	ResetError error
}

// Node is a process of a deployment.
type Node struct {
	*backend.Deployment

	// Route provides the status of the default route. It is nil if there is no such route.
	Route api.Mirror

	cfg  Config
	pool controller.Pool
}

// Open opens the port and the state. It succeeds even if Kafka is down. The caller must call Run
// or Close.
func Open(ctx context.Context, cfg Config, log hclog.Logger) (*Node, error) {
	f := cfg.File
	// The role is controller, because the API of every process is that of a controller.
	n := &Node{Deployment: backend.NewDeployment(process.Config{Role: "controller", ID: f.WorkerID("causeway")}, f, log), cfg: cfg}
	err := n.Listen(ctx)
	if err != nil && cfg.AnyPort && !f.OnDisk() { // a state directory has only one process
		err = listenNextToPeer(ctx, n.Process, f, err)
	}
	if err == nil {
		err = n.Deployment.Open(ctx, backend.Config{
			Config: routes.Config{File: f, Build: n.build}, Roles: backend.Roles{Worker: true, Controller: true},
			API: api.Deps{Deployment: deploymentID(f)},
		})
	}
	if err != nil {
		return nil, errors.Join(err, n.Close())
	}
	return n, nil
}

func (n *Node) build(ctx context.Context, p *process.Route, f *config.File) (routes.Instance, error) {
	if err := p.LoadHandler(f); err != nil {
		return routes.Instance{}, err
	}
	stored := n.StateRoute(p)
	member := stored.Member()
	w, err := worker.New(p, f, worker.Deps{Store: stored.Store, Member: member, WithController: true, Resources: n.Resources})
	if err != nil {
		return routes.Instance{}, err
	}
	inputs := controller.OnState(p, n.State, stored)
	inputs.Routes, inputs.Pool, inputs.ResetError = controller.RoutesOf(n.Host), &n.pool, n.cfg.ResetError
	if f.OnDisk() {
		inputs.Worker = w
	}
	c, err := controller.New(p, f, inputs)
	if err != nil {
		return routes.Instance{}, err
	}
	deps := c.API()
	deps.Worker = &api.LocalWorker{
		Mirror: w, Translator: w, CommitCheckpoints: w.CommitCheckpoints, Session: func() string { return member.Status().Session },
	}
	ready := make(chan struct{})
	p.Go(func(ctx context.Context) {
		defer close(ready)
		awaitLeader(ctx, stored, p.ID(), c.Elected())
	})
	deps.Ready = ready
	p.Serve(deps)
	if p.Name().Key() == route.DefaultName {
		n.Route = deps.Mirror
	}
	instance := c.Instance(routecheck.ForController(member, f, p.Handler, p.Log), w.Run)
	instance.Progress = func() api.Snapshot {
		if workers, _ := stored.Workers(ctx); len(workers) == 1 && isLeader(c) {
			return deps.Mirror.Snapshot() // the process has all partitions, and only the controller knows the route's problems
		}
		return w.Snapshot()
	}
	return instance, nil
}

func isLeader(c *controller.Controller) bool {
	_, err := c.Term()
	return err == nil
}

// The limits of awaitLeader. The timeout covers the route check while a cluster is unreachable.
const (
	leaderTimeout      = coordination.ProbeTimeout + time.Second
	leaderPollInterval = 10 * time.Millisecond
)

// awaitLeader waits briefly until this process or another one leads a route that has just started. The API holds its
// requests meanwhile, so that a command that directly follows the start does not fail for lack of a leader.
func awaitLeader(ctx context.Context, c coordination.Coordinator, id string, elected <-chan struct{}) {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	for {
		if leader, _ := c.Leader(ctx); leader.ID != "" && leader.ID != id {
			return
		}
		select {
		case <-elected:
			return
		case <-ctx.Done():
			return
		case <-time.After(leaderPollInterval):
		}
	}
}
