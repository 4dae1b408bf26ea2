package standalone

import (
	"context"
	"errors"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/app/controller"
	"github.com/causeway-mirror/causeway/internal/app/process"
	"github.com/causeway-mirror/causeway/internal/app/routecheck"
	"github.com/causeway-mirror/causeway/internal/app/worker"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination/local"
	"github.com/causeway-mirror/causeway/offsets/bolt"
)

// Config describes a standalone mirror.
type Config struct {
	File     *config.File // validated
	StateKey string       // the name of the state directory setting, for use in error messages
	// ResetError, if set, disables offset resets: every request to reset a partition fails with this error.
	ResetError error
}

// Mirror is a standalone mirror.
type Mirror struct {
	*process.Process

	// Route provides the route's status to the API.
	Route api.Mirror

	controller *controller.Controller
	worker     *worker.Worker
	check      routecheck.Checker
}

// Open opens the port and the state directory, and reports all errors at once. The caller must call Run or Close.
func Open(ctx context.Context, cfg Config, log hclog.Logger) (*Mirror, error) {
	f := cfg.File
	p := process.New(process.Config{Role: "standalone", ID: f.WorkerID("standalone"), Route: f.RouteName(), Server: f.Server}, log)
	m := &Mirror{Process: p}
	store, err := bolt.Open(f.Offsets.Dir)
	if err == nil {
		p.OnClose(store.Close)
	} else {
		err = config.InvalidValue(cfg.StateKey, f.Offsets.Dir, err.Error())
	}
	if err = errors.Join(p.Listen(ctx), err, p.LoadHandler(f)); err == nil {
		err = m.compose(ctx, cfg, store)
	}
	if err != nil {
		return nil, errors.Join(err, p.Close())
	}
	return m, nil
}

func (m *Mirror) compose(ctx context.Context, cfg Config, store *bolt.Store) error {
	backend, err := local.Open(cfg.File.Offsets.Dir)
	if err != nil {
		return err
	}
	if err = m.History.Load(ctx, store); err != nil { // load before any new event is emitted, so that event IDs keep increasing
		return err
	}
	m.check = routecheck.New(backend, cfg.File, m.Handler, m.Log)
	m.worker, err = worker.New(m.Process, cfg.File, worker.Deps{Store: store, Member: backend.Member(m.ID(), ""), Standalone: true})
	if err != nil {
		return err
	}
	m.controller, err = controller.New(m.Process, cfg.File, controller.Deps{
		Coordinator: backend.Coordinator(m.ID(), ""), Checkpoints: store, Worker: m.worker, ResetError: cfg.ResetError,
	})
	if err != nil {
		return err
	}
	deps := m.controller.API()
	m.Route = deps.Mirror
	m.ServeAfter(m.controller.Elected())
	return m.Serve(deps)
}

// Run mirrors until ctx ends, then drains the partitions and closes everything. An error wraps program.ErrInternal if
// it is an internal error of the process.
func (m *Mirror) Run(ctx context.Context) error {
	mirror := func(ctx context.Context) error { return m.controller.RunWith(ctx, m.worker.Run) }
	return m.Process.Run(ctx, func(ctx context.Context) error { return m.check.Run(ctx, mirror) })
}
