package node

import (
	"context"
	"errors"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/app/backend"
	"github.com/causeway-mirror/causeway/internal/app/controller"
	"github.com/causeway-mirror/causeway/internal/app/process"
	"github.com/causeway-mirror/causeway/internal/app/routecheck"
	"github.com/causeway-mirror/causeway/internal/app/routes"
	"github.com/causeway-mirror/causeway/internal/app/worker"
	"github.com/causeway-mirror/causeway/internal/config"
)

// Config describes a process of a deployment.
type Config struct {
	File *config.File // validated
	// AnyPort makes the process use a free port if another process of its deployment uses the port of server.listen.
	AnyPort bool
}

// Node is a process of a deployment.
type Node struct {
	*backend.Deployment

	pool controller.Pool
}

// Open opens the port and starts to read the state topic. It succeeds even if Kafka is down. The caller must call Run
// or Close.
func Open(ctx context.Context, cfg Config, log hclog.Logger) (*Node, error) {
	f := cfg.File
	// The role is controller, because the API of every process is that of a controller.
	n := &Node{Deployment: backend.NewDeployment(process.Config{Role: "controller", ID: f.WorkerID("causeway")}, f, log)}
	err := n.Listen(ctx)
	if err != nil && cfg.AnyPort {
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

func (n *Node) build(_ context.Context, p *process.Route, f *config.File) (routes.Instance, error) {
	if err := p.LoadHandler(f); err != nil {
		return routes.Instance{}, err
	}
	kafka := n.Kafka.Route(p)
	member := kafka.Coordinator.Member()
	w, err := worker.New(p, f, worker.Deps{Store: kafka.Store, Member: member, WithController: true, Resources: n.Resources})
	if err != nil {
		return routes.Instance{}, err
	}
	inputs := controller.OnKafka(p, kafka)
	inputs.Routes, inputs.Pool = controller.RoutesOf(n.Host), &n.pool
	c, err := controller.New(p, f, inputs)
	if err != nil {
		return routes.Instance{}, err
	}
	deps := c.API()
	deps.Worker = &api.LocalWorker{
		Mirror: w, Translator: w, CommitCheckpoints: w.CommitCheckpoints, Session: func() string { return member.Status().Session },
	}
	p.Serve(deps)
	instance := c.Instance(routecheck.ForController(member, f, p.Handler, p.Log), w.Run)
	instance.Progress = w.Snapshot
	return instance, nil
}
