package worker

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/config/agreement"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/ownership"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/statemodel"
)

// Store keeps the checkpoints and the error events of a route.
type Store interface {
	offsets.Store
	// LastError returns the reason why the store is unusable at the moment, or nil. It does no I/O.
	LastError() error
}

// Deps are the dependencies of a Worker. The caller closes them after the worker.
type Deps struct {
	Log            hclog.Logger
	Registry       prometheus.Registerer
	Events         *events.Log
	ID             string // the ID of this process
	Handler        *handler.Handler
	Source, Target *clients.Set
	Store          Store
	Member         coordination.Member
	Admit          connector.AdmitFunc
	Owners         *ownership.Table
	Resources      *Resources // shared with the workers of the process's other routes
}

// Worker runs the partitions of one route that the controller assigns to it. It implements api.Mirror and
// api.Translator. The caller runs Mirror, Participate and Monitor at the same time.
type Worker struct {
	deps     Deps
	settings atomic.Pointer[config.Route] // the latest accepted configuration
	reload   func(*config.Route)
	share    *share
	data     *connector.Connector
	model    *statemodel.Model
	mapped   atomic.Pointer[selection.Lists] // the source topics in the topic mapping file
	mappings selection.Reporter
	expiry   expiryMonitor
	draining atomic.Bool

	comparison comparison

	since status.Tracker // gives the start times to the conditions of the worker
}

// New builds the worker of a route. It does no network I/O. The caller must call Close.
func New(settings *config.Route, deps Deps) (*Worker, error) {
	cfg, err := Config(settings, time.Now())
	if err != nil {
		return nil, err
	}

	worker := &Worker{deps: deps, comparison: comparison{own: settings}}
	name := settings.RouteName()
	worker.reload = config.Hooks(config.InWorker, worker.reloadHooks()...)
	worker.expiry.log = deps.Events
	worker.expiry.clusters = []cluster.Config{settings.Source, settings.Target}
	worker.settings.Store(settings)
	worker.readMappingFile(settings)
	if worker.share, err = deps.Resources.join(); err != nil {
		return nil, err
	}

	worker.data = connector.New(cfg, connector.Deps{
		Log:        deps.Log,
		Registerer: deps.Registry,
		Route:      name,
		Worker:     deps.ID,
		Source:     deps.Source,
		Target:     deps.Target,
		Store:      deps.Store,
		Events:     deps.Events,
		Handler:    deps.Handler,
		Admit:      deps.Admit,
		Owners:     deps.Owners,
		Buffers:    worker.share.buffers,
		SpillSpace: worker.share.spill,
	})
	worker.model = statemodel.New(statemodel.Deps{Partitions: worker.data.Assignment, Events: deps.Events, Log: deps.Log.Named("states")})
	deps.Registry.MustRegister(newCertificates(name.ID().Name, worker.expiry.clusters...),
		newReportMetrics(name.ID().Name, worker.Report))
	if settings.Coordination.OnDisk() {
		deps.Registry.MustRegister(newDisk(name.ID().Name, settings.Offsets.Dir))
	}
	for _, c := range worker.expiry.clusters {
		if len(c.Ignored) > 0 {
			deps.Log.Warn("ignoring Kafka client properties that do not apply to Causeway", "cluster", c.Name,
				"keys", strings.Join(c.Ignored, ","))
		}
	}
	// The controller reads the stored events, so these warnings are stored like errors.
	deps.Events.SetStore(deps.Store, offsets.MaxEvents)
	deps.Events.StoreWarnings(events.DuplicatesPossible, events.TopicRecreated, events.TransactionStalled,
		events.OffsetsDiverged)
	return worker, nil
}

// SpillWithoutState spills until ctx ends, while the process waits for the state. It may open the spill directory, so the
// caller must then call Mirror or CloseSpill.
func (w *Worker) SpillWithoutState(ctx context.Context) { w.data.SpillWithoutState(ctx) }

// CloseSpill closes the spill directory of a worker that does not run Mirror.
func (w *Worker) CloseSpill() error { return w.data.CloseSpill() }

// OpenSpill opens the spill directory. After it has succeeded, the caller must run Mirror, which closes the directory.
func (w *Worker) OpenSpill() error { return w.data.OpenSpill() }

// Mirror runs the data path until ctx ends. It then stops the remaining partitions and commits their checkpoints. An
// error wraps program.ErrInternal.
func (w *Worker) Mirror(ctx context.Context) error { return w.exitError(w.data.Run(ctx)) }

// exitError converts the error that the data path returned into the error that the process exits with.
func (w *Worker) exitError(err error) error {
	switch {
	case err == nil, errors.Is(err, context.Canceled):
		return nil
	case errors.Is(err, offsets.ErrUnavailable):
		w.deps.Log.Warn("failed to store the final checkpoints; the next owner will recover the progress from the target",
			"error", err)
		return nil
	}
	return fmt.Errorf("%w: mirror stopped: %w", program.ErrInternal, err)
}

// Participate joins the deployment, and executes the controller's transitions and commands until ctx ends. It then
// releases the partitions and leaves. Mirror must run until Participate has returned.
func (w *Worker) Participate(ctx context.Context) error {
	h := newHandler(w.model, w.data.Commands, w.deps.Log)
	h.agree = func(leader route.Fingerprints) { w.compare(ctx, func(c *comparison) { c.leader = leader }) }
	return w.deps.Member.Run(ctx, h)
}

// comparison holds the two configurations that must agree on a topic before the worker copies it.
type comparison struct {
	mu     sync.Mutex
	own    *config.Route
	leader route.Fingerprints
}

// Published returns the leader's fingerprints, as far as the worker has received them.
func (w *Worker) Published() route.Fingerprints {
	w.comparison.mu.Lock()
	defer w.comparison.mu.Unlock()
	return w.comparison.leader
}

// compare changes one side of the comparison, and starts and stops partitions accordingly.
func (w *Worker) compare(ctx context.Context, change func(*comparison)) {
	c := &w.comparison
	c.mu.Lock()
	defer c.mu.Unlock()
	change(c)
	w.data.Commands.SetAgreement(ctx, agreement.Disagreement(c.own, w.deps.Handler, c.leader))
}

// Session returns the ID of the worker's session, or "" while the worker has not joined.
func (w *Worker) Session() string { return w.deps.Member.Status().Session }

// SetDraining makes the status show that the worker is stopping, and starts worker.shutdown_timeout.
func (w *Worker) SetDraining() {
	w.data.BeginShutdown()
	w.draining.Store(true)
	w.deps.Log.Info("draining")
}

// Close gives the worker's share of the Resources to the other routes.
func (w *Worker) Close() { w.share.leave() }

// Reconfigure applies a reloaded configuration.
func (w *Worker) Reconfigure(settings *config.Route) { w.reload(settings) }

// reloadHooks lists the keys that a running worker applies.
func (w *Worker) reloadHooks() []config.Hook[config.Route] {
	return []config.Hook[config.Route]{
		{Keys: config.TopicKeys(), Apply: func(settings *config.Route) { w.data.Reconfigure(Selection(settings)) }},
		{
			Keys: config.TopicKeys(),
			Apply: func(settings *config.Route) {
				w.compare(context.Background(), func(c *comparison) { c.own = settings }) //nolint:forbidigo // a drain has its own deadline
			},
		},
		{Keys: []string{"route.topics.mapping_file"}, Apply: w.readMappingFile},
		{
			Keys: []string{"route.transaction_stall_timeout"},
			Apply: func(settings *config.Route) {
				w.data.SetTransactionStallTimeout(settings.TransactionStallTimeout.Duration())
			},
		},
		{
			Keys: []string{"route.limits.records_per_second", "route.limits.bytes_per_second"},
			Apply: func(settings *config.Route) {
				if w.settings.Swap(settings).Limits != settings.Limits { // otherwise a limit from SetRecordRate stays in effect
					w.SetRecordRate(settings.Limits.RecordsPerSecond)
				}
			},
		},
	}
}

// SetRecordRate overrides the configured rate limit route.limits.records_per_second.
func (w *Worker) SetRecordRate(perSecond float64) {
	w.data.Commands.SetLimits(mirror.Limits{
		RecordsPerSecond: perSecond,
		BytesPerSecond:   float64(w.settings.Load().Limits.BytesPerSecond),
	})
}

// CommitCheckpoints commits the changed checkpoints now, and waits until that has been attempted or ctx ends.
func (w *Worker) CommitCheckpoints(ctx context.Context) { w.data.Commands.CommitCheckpoints(ctx) }
