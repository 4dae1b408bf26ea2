package standalone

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
	"github.com/causeway-mirror/causeway/internal/coordination/local"
	"github.com/causeway-mirror/causeway/internal/route"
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
	*backend.Deployment

	// Route provides the status of the default route. It is nil if there is no such route.
	Route api.Mirror

	cfg  Config
	pool controller.Pool
}

// Open opens the port and the state directory, and reports all errors at once. The caller must call Run or Close.
func Open(ctx context.Context, cfg Config, log hclog.Logger) (*Mirror, error) {
	f := cfg.File
	m := &Mirror{Deployment: backend.NewDeployment(process.Config{Role: "standalone", ID: f.WorkerID("standalone")}, f, log), cfg: cfg}
	err := errors.Join(m.Listen(ctx), m.Deployment.Open(ctx, backend.Config{
		Config: routes.Config{File: f, Build: m.build}, Roles: backend.Roles{Standalone: true},
	}))
	if err == nil {
		err = m.Host.Refresh(ctx) // an unreadable list of routes must not look like an empty one
	}
	if err != nil {
		return nil, errors.Join(err, m.Close())
	}
	return m, nil
}

func (m *Mirror) build(ctx context.Context, p *process.Route, f *config.File) (routes.Instance, error) {
	store, err := bolt.Open(f.Offsets.Dir)
	if err == nil {
		p.OnClose(store.Close)
	} else {
		err = config.InvalidValue(m.cfg.StateKey, f.Offsets.Dir, err.Error())
	}
	if err = errors.Join(err, p.LoadHandler(f)); err != nil {
		return routes.Instance{}, err
	}
	files, err := local.Open(f.Offsets.Dir)
	if err != nil {
		return routes.Instance{}, err
	}
	if err = p.History.Load(ctx, store); err != nil { // load before any new event is emitted, so that event IDs keep increasing
		return routes.Instance{}, err
	}
	w, err := worker.New(p, f, worker.Deps{Store: store, Member: files.Member(p.ID(), ""), Standalone: true, Resources: m.Resources})
	if err != nil {
		return routes.Instance{}, err
	}
	c, err := controller.New(p, f, controller.Deps{
		Coordinator: files.Coordinator(p.ID(), ""), Checkpoints: store, Worker: w, ResetError: m.cfg.ResetError,
		Routes: controller.RoutesOf(m.Host), Pool: &m.pool,
	})
	if err != nil {
		return routes.Instance{}, err
	}
	deps := c.API()
	deps.Ready = c.Elected()
	p.Serve(deps)
	if p.Name().Key() == route.DefaultName {
		m.Route = deps.Mirror
	}
	instance := c.Instance(routecheck.New(files, f, p.Handler, p.Log), w.Run)
	instance.Progress = deps.Mirror.Snapshot
	return instance, nil
}
