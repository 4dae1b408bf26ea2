package ureplicator

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/app"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/ureplicator/federation"
	"github.com/causeway-mirror/causeway/internal/ureplicator/options"
	"github.com/causeway-mirror/causeway/internal/ureplicator/rest"
	"github.com/causeway-mirror/causeway/internal/worker"
)

// errNoLimiter rejects a request to change the rate limit when no limit is configured. uReplicator's worker also
// rejects such a request.
var errNoLimiter = errors.New("no rate limiter: consumer.num.of.messages.rate is not set")

// RunWorker implements the program causeway-worker. It returns the exit code.
func RunWorker(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	return workerCommand().run(ctx, args, stdout, stderr)
}

// RunController implements the program causeway-controller. It returns the exit code.
func RunController(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	return controllerCommand(options.Controller()).run(ctx, args, stdout, stderr)
}

// RunManager implements the program causeway-manager, which is a controller that has the options of uReplicator's
// manager. It returns the exit code.
func RunManager(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	return controllerCommand(options.Manager()).run(ctx, args, stdout, stderr)
}

// command is one of the three programs.
type command struct {
	options options.Program
	program app.Program
}

func workerCommand() *command {
	return &command{options.Worker(), app.Program{Worker: true, RouteAPI: rateLimiter}}
}

func controllerCommand(o options.Program) *command {
	return &command{o, app.Program{Controller: true, RouteAPI: controllerAPI}}
}

func (c *command) run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	return program.Program{Name: c.options.Name, Usage: c.options.Usage()}.Run(args, stdout, stderr, func() error {
		parsed, err := c.read(args)
		if parsed.File == nil {
			return err
		}
		if err != nil {
			return program.WithLogFormat(parsed.File.Log.Format, err)
		}

		err = c.serve(ctx, parsed, stderr)
		return program.WithLogFormat(parsed.File.Log.Format, err)
	})
}

// read parses the command line, which has either a YAML file or uReplicator's options. Only a file can be reloaded.
func (c *command) read(args []string) (options.Result, error) {
	native, ok := c.options.ParseNative(args)
	if !ok {
		return c.options.Parse(args)
	}
	c.program.Reload = func() (*config.File, error) { return c.load(native) }
	f, err := c.load(native)
	return options.Result{File: f}, err
}

// load reads a YAML configuration, and reports all errors at once. The result is never nil, because even an invalid file
// may set the format of the error message.
func (c *command) load(native options.Native) (*config.File, error) {
	f := config.Default()
	f.Compat.NoFlags = true
	fileErr := f.Load(native.Config)

	f.Server.Listen = cmp.Or(native.Listen, f.Server.Listen)
	var validateRole func() error
	if c.program.Worker {
		f.Worker.ID = cmp.Or(native.ID, f.Worker.ID)
		validateRole = f.ValidateWorker
	} else {
		f.Controller.ID = cmp.Or(native.ID, f.Controller.ID)
		validateRole = f.Controller.Validate
	}

	invalid := errors.Join(f.ValidateRoute(), validateRole(), f.ValidateCoordination(), f.ValidateOffsets(),
		f.Server.Validate(), f.Log.Validate())
	return &f, config.JoinFileErrors(native.Config, fileErr, invalid)
}

// serve runs the process until ctx ends.
func (c *command) serve(ctx context.Context, parsed options.Result, stderr io.Writer) (err error) {
	file := parsed.File
	prog := c.program
	queue := program.NewOutputQueue()
	flush := queue.Serve()
	defer flush(program.LogFlushTimeout)
	log := file.Log.Logger("causeway", queue.To(stderr))
	for _, warning := range parsed.Warnings {
		log.Warn("legacy option ignored or overridden", "warning", warning)
	}

	message := "serving"
	prog.ID = file.ControllerID("controller")
	if prog.Worker {
		message = "starting worker"
		prog.ID = file.WorkerID("worker")
		stopLimiting := worker.LimitMemory(ctx, file)
		defer stopLimiting()
	}

	prog.Log = log
	prog.Hangups = program.HostOf(ctx).Hangups()
	started := false
	prog.Started = func(_ context.Context, p *app.Process) {
		started = true
		log.Info(message, "api", p.Address(), "cluster", file.Coordination.ClusterName(), "id", prog.ID,
			"version", program.Version())
	}

	onZooKeeper := &backend{}
	prog.OpenBackend = app.OpenState
	if file.Coordination.OnZooKeeper() {
		prog.OpenBackend = onZooKeeper.open
	}
	if fed := parsed.Federation; fed != nil {
		// Unlike any other process, a federated one waits for ZooKeeper, because it must not start beside uReplicator.
		routes := &ledRoutes{backend: onZooKeeper}
		if err = fed.Open(ctx, file, routes, log); err != nil {
			return program.UnlessStopped(ctx, err)
		}
		defer func() { err = errors.Join(err, fed.Close()) }()
		federate(&prog, fed, routes)
	}

	err = app.Run(ctx, file, prog)
	if !started {
		return config.WithoutFlags(err) // these programs do not have the flags of `causeway run`
	}
	return err
}

// federate adds federated mode to a program.
func federate(prog *app.Program, fed federation.Process, routes *ledRoutes) {
	announce := prog.Started
	prog.AdaptRoute = fed.AdaptRoute
	prog.Started = func(ctx context.Context, p *app.Process) {
		announce(ctx, p)
		fed.Run(ctx)
	}
	if prog.Controller {
		prog.ProcessAPI = func(all *app.Routes) api.Deps {
			routes.Routes = all
			return api.Deps{Fallback: fed.Handler(), Leadership: routes}
		}
	}
}

// controllerAPI returns the REST API of uReplicator's controller for a route.
func controllerAPI(f *config.Route, r *app.Route) http.Handler {
	return rest.NewController(rest.ConfigOf(f), r.Controller.Term, r.Log.Named("api"))
}

// rateLimiter returns the REST API of uReplicator's worker for a route. Its only endpoint sets the rate limit.
func rateLimiter(f *config.Route, r *app.Route) http.Handler {
	return rest.NewRateLimiter(func(recordsPerSecond float64) error {
		if f.Compat.FixedRate {
			return errNoLimiter
		}
		r.Worker.SetRecordRate(recordsPerSecond)
		r.Log.Info("rate set", "records_per_second", recordsPerSecond)
		return nil
	})
}
