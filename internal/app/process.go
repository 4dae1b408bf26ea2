package app

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/controller/keys"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/network"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/worker"
)

// maxWorkerConnections limits the connections from the leader to one worker, for all routes together.
const maxWorkerConnections = 32

// Program is what distinguishes the programs from each other. All their settings are in the configuration.
type Program struct {
	// Worker and Controller are the roles that the process has for each route. At least one is set.
	Worker, Controller bool

	ID  string // the name of the process in its deployment
	Log hclog.Logger
	// OpenBackend is OpenState, or a function that opens the ZooKeeper backend.
	OpenBackend func(ctx context.Context, f *config.File, self coordination.NodeConfig, log hclog.Logger) (Backend, error)
	// Started runs in its own goroutine once the process is built. Its context ends when the process begins to stop.
	Started func(ctx context.Context, p *Process)

	// The remaining fields are optional.

	// Hangups receives SIGHUP. Each signal calls Reload, which reads and validates the configuration again.
	Hangups <-chan os.Signal
	Reload  func() (*config.File, error)
	// AnyPort makes the process use a free port if another process of its deployment uses the port of server.listen.
	AnyPort bool
	// ResetError disables offset resets: every request to reset a partition fails with this error.
	ResetError error
	// AdaptRoute completes the configuration of one route before the route is built.
	AdaptRoute func(f *config.Route) error
	// ProcessAPI and RouteAPI add uReplicator's REST API to the API servers of the process and of each route. The demo
	// adds its page with ProcessAPI.
	ProcessAPI func(routes *Routes) api.Deps
	RouteAPI   func(f *config.Route, r *Route) http.Handler
}

// Process holds what all routes of one process share.
type Process struct {
	program  Program
	initial  *config.File // the configuration that the process started with
	log      hclog.Logger
	registry *prometheus.Registry
	reloaded prometheus.Gauge // whether the last reload was accepted
	started  time.Time
	self     *coordination.Process
	// All routes share these transports. With idle connections for each route, the leader would exceed the other
	// processes' server.max_connections_per_address, and they would reject every further connection from its host.
	peers, workers *http.Transport
	toWorkers      http.RoundTripper // workers, with the API token
	monitor        *network.Monitor  // watches the Kafka connections of all routes
	resources      *worker.Resources // the memory and spill limits of the workers
	pool           controller.Pool   // balances all routes over the same workers
	keyBudget      *keys.Budget
	hasReloaded    atomic.Bool // at least one reload was accepted
	configReads    configReads

	starting atomic.Pointer[string] // why the process has not finished starting; see awaitStartup

	// Process.open sets these fields, in this order.
	listener   net.Listener // nil if the process serves no HTTP
	backend    Backend
	routes     *Routes
	supervisor *supervisor
	server     *api.Server
}

// newProcess does no I/O.
func newProcess(file *config.File, prog Program) *Process {
	process := &Process{
		program:   prog,
		initial:   file,
		log:       prog.Log,
		registry:  prometheus.NewRegistry(),
		started:   time.Now(),
		self:      coordination.NewProcess(),
		peers:     api.NewPeerTransport(file.Server.TLS.CAFile, file.Server.TLS.PeerName),
		resources: worker.NewResources(file),
		keyBudget: keys.NewBudget(keys.DefaultConfig(int64(file.Worker.Memory))),
	}
	process.monitor = network.NewMonitor(network.DefaultMonitorConfig(), process.log.Named("network"))
	process.starting.Store(new("the process is starting"))
	process.registry.MustRegister(collectors.NewGoCollector())
	process.registry.MustRegister(collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	process.reloaded = newReloadedGauge(process.registry, process.label())
	process.workers = process.peers.Clone()
	process.workers.MaxConnsPerHost = maxWorkerConnections
	process.workers.MaxIdleConnsPerHost = maxWorkerConnections
	process.toWorkers = api.WithToken(process.workers, apiConfig(file.Server))
	return process
}

// Routes returns the routes of the process.
func (p *Process) Routes() *Routes { return p.routes }

func (p *Process) openBackend(ctx context.Context) error {
	self := coordination.NodeConfig{
		ID:        p.program.ID,
		Address:   p.Address(),
		Worker:    p.program.Worker,
		Candidate: p.program.Controller,
	}
	self.Process = p.self
	backend, err := p.program.OpenBackend(ctx, p.initial, self, p.log)
	if err != nil {
		return err
	}
	p.backend = backend
	p.routes, p.supervisor = newRoutes(p, backend.Catalogs())
	return nil
}

// buildServer builds the API server of the process, which passes most requests to the server of a route.
func (p *Process) buildServer() (err error) {
	var deps api.Deps
	if p.program.ProcessAPI != nil {
		deps = p.program.ProcessAPI(p.routes)
	}
	deps.Log = p.log.Named("api")
	deps.Registry = p.registry
	deps.Identity = p.identity(p.label())
	deps.Peers = p.peers
	deps.Routes = p.routes
	deps.Address = p.Address()
	deps.Session = p.self.Session()
	deps.Deployment = p.deploymentID()
	deps.Startup = func() string { return *p.starting.Load() }
	p.server, err = api.New(apiConfig(p.initial.Server), deps)
	return err
}

// label returns the label route of the process's own metrics, such as those of its listener.
func (p *Process) label() route.Route {
	if one, err := p.initial.ForRoute(&route.Spec{Name: route.DefaultName}); err == nil {
		return one.RouteName()
	}
	return route.Route{Name: p.initial.Coordination.ClusterName()}
}

func (p *Process) identity(r route.Route) api.Identity {
	role := "worker"
	if p.program.Controller { // a process with both roles has the API of a controller
		role = "controller"
	}
	return api.Identity{
		Role:     role,
		Version:  program.Version(),
		Revision: program.Revision(),
		Worker:   p.program.ID,
		Route:    r,
		Started:  p.started,
	}
}

// serve serves the API until ctx ends.
func (p *Process) serve(ctx context.Context) error {
	if p.listener == nil {
		<-ctx.Done()
	} else if err := p.server.Run(ctx, p.listener); err != nil {
		return fmt.Errorf("%w: %w", program.ErrInternal, err)
	}
	return nil
}

func (p *Process) closeConnections() {
	p.peers.CloseIdleConnections()
	p.workers.CloseIdleConnections()
}

// abandon closes a process that was only partly built, and has not run.
func (p *Process) abandon() error {
	if p.listener != nil {
		_ = p.listener.Close() // the listener was never used, so the error does not matter
	}
	if p.backend == nil {
		return nil
	}
	// The backend must be closed even if a route fails to close.
	routesErr := p.supervisor.stopControllers()
	closeErr := p.backend.Close()
	return errors.Join(routesErr, closeErr)
}

// checkRouteCount returns an error if the process cannot run that many routes. Only workers need memory for each route.
func (p *Process) checkRouteCount(routes int) error {
	if !p.program.Worker {
		return nil
	}
	return p.initial.Worker.CheckMemory(routes)
}
