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
	*process.Process

	// Worker provides the status of the partitions that this process mirrors.
	Worker *worker.Worker

	controller *controller.Controller
	check      routecheck.Checker
}

// Open opens the port and starts to read the state topic. It succeeds even if Kafka is down. The caller must call Run
// or Close.
func Open(ctx context.Context, cfg Config, log hclog.Logger) (*Node, error) {
	f := cfg.File
	// The role is controller, because the API of every process is that of a controller.
	p := process.New(process.Config{Role: "controller", ID: f.WorkerID("causeway"), Route: f.RouteName(), Server: f.Server}, log)
	n := &Node{Process: p}
	err := p.Listen(ctx)
	if err != nil && cfg.AnyPort {
		err = listenNextToPeer(ctx, p, f, err)
	}
	if err = errors.Join(err, p.LoadHandler(f)); err == nil {
		err = n.compose(ctx, f)
	}
	if err != nil {
		return nil, errors.Join(err, p.Close())
	}
	return n, nil
}

func (n *Node) compose(ctx context.Context, f *config.File) error {
	kafka, err := backend.OpenKafka(ctx, n.Process, f, backend.Roles{Worker: true, Controller: true})
	if err != nil {
		return err
	}
	member := kafka.Member()
	n.check = routecheck.ForController(member, f, n.Handler, n.Log)
	if n.Worker, err = worker.New(n.Process, f, worker.Deps{Store: kafka.Store, Member: member, WithController: true}); err != nil {
		return err
	}
	if n.controller, err = controller.New(n.Process, f, controller.OnKafka(n.Process, kafka)); err != nil {
		return err
	}
	deps := n.controller.API()
	deps.Address, deps.Deployment = n.Address(), deploymentID(f)
	deps.Worker = &api.LocalWorker{
		Mirror: n.Worker, Translator: n.Worker, CommitCheckpoints: n.Worker.CommitCheckpoints,
		Session: func() string { return member.Status().Session },
	}
	return n.Serve(deps)
}

// Run takes part in the deployment until ctx ends, then hands over the partitions and closes everything.
func (n *Node) Run(ctx context.Context) error {
	join := func(ctx context.Context) error { return n.controller.RunWith(ctx, n.Worker.Run) }
	return n.Process.Run(ctx, func(ctx context.Context) error { return n.check.Run(ctx, join) })
}
