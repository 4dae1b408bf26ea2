package api

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// RouteDeps are the dependencies of a RouteServer. Each handler gets only those of its resource.
type RouteDeps struct {
	Log        hclog.Logger
	Identity   Identity
	Registry   *prometheus.Registry // the route's own registry, which is served at /metrics
	Mirror     Mirror
	Events     Events
	Translator Translator
	// Ready, if set, delays all requests for the route until it is closed. Requests for Worker are not delayed.
	Ready <-chan struct{}
	// Fallback handles all non-native paths. If it is nil, they return 404.
	Fallback http.Handler
	// Config returns the effective configuration, as a value whose YAML encoding masks all secrets. It is nil if the
	// process has no YAML configuration.
	Config func() any
	// DefaultConfig is what Config would return if no key were set.
	DefaultConfig any

	// Worker is nil unless a worker runs in this process.
	Worker LocalWorker

	// Leadership is set if the process has a controller. The fields below it are used only in that case.
	Leadership  Leadership
	DeadLetters DeadLetterStore
	// Groups is nil if consumer group sync is off.
	Groups GroupSyncer
	// SyncPlanner is nil if the controller has no configuration file.
	SyncPlanner SyncPlanner
	// Schemas is nil if the route does not sync schemas.
	Schemas SchemaReporter
	// Cutovers, Gaps and Gateways are all nil if the controller lacks the address of a cluster or of the checkpoint
	// store.
	Cutovers Cutovers
	Gaps     Gaps
	Gateways Gateways
	// Outage, if set, returns an error while ZooKeeper is unreachable. It does no I/O.
	Outage func() error
	// OnLeaderVerdict, if set, gets each complete verdict that this process reads from the leader. The verdict is not
	// older than the time.
	OnLeaderVerdict func(status.Route, time.Time)
	// MeasuredLag returns the lag in offsets that the controller has measured. It is empty unless the process is the leader.
	MeasuredLag func() map[route.Partition]int64
	// DescribeWorker returns the API address and the version of a worker in another process. Unknown values are empty.
	DescribeWorker func(id string) (address, version string)
}

// RouteServer serves the requests for one direction of a route, or forwards them to the leader of that direction.
type RouteServer struct {
	deps      RouteDeps
	routes    Routes
	router    *router // the operations that exist for the roles of this process
	forwarder *forwarder
	view      *routeView
	history   *history
	reports   *reportRevisions
}

func newRouteServer(deps RouteDeps, others *peers, routes Routes) *RouteServer {
	exportBuildInfo(deps.Registry, deps.Identity)
	served := slices.DeleteFunc(allOperations(), func(op operation) bool {
		return op.scope == scopeWorker && deps.Worker == nil || op.scope == scopeAdmin && deps.Leadership == nil
	})
	toLeader := &forwarder{peers: others, leadership: deps.Leadership, route: &deps.Identity.Route, log: deps.Log}
	return &RouteServer{
		deps:      deps,
		routes:    routes,
		router:    newRouter(served),
		forwarder: toLeader,
		history:   newHistory(),
		reports:   &reportRevisions{},
		view: &routeView{
			mirror:          deps.Mirror,
			identity:        deps.Identity,
			forwarder:       toLeader,
			onLeaderVerdict: deps.OnLeaderVerdict,
		},
	}
}

// Status returns the verdict on the server's route. A process that is not the leader returns the leader's verdict, or its
// own partial one if no leader responds. Every endpoint and metric that shows a verdict gets it here.
func (s *RouteServer) Status(ctx context.Context) Status { return s.view.status(ctx, false) }

// Sample records samples until ctx is canceled. A standby records the totals of the leader, so that the history of the
// route survives a change of leader. It has no samples of topics.
func (s *RouteServer) Sample(ctx context.Context) {
	ticker := time.NewTicker(historyInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-ticker.C:
			current := s.view.status(ctx, true)
			var partitions status.Partitions
			if current.own != nil {
				partitions = current.own.Partitions
			}
			if current.own != nil && !current.Route.Partial {
				totals := current
				totals.own = nil
				s.history.sampled.Store(&sampledStatus{totals, now})
			}
			if status.Has(current.Route.Conditions, status.PartialView) { // the sums of one process would look like a drop
				current.Route.RecordsPerSecond = -1
				current.Route.BytesPerSecond = -1
				partitions = nil
			}
			s.history.share(len(s.routes.Hosted()))
			s.history.add(now, &current.Route, totalsOfTopics(partitions, nil))
		}
	}
}

// receives waits until the route is ready for a request. It returns false if the request is meant for another session
// of the worker, and has then written the error response.
func (s *RouteServer) receives(ex *exchange) bool {
	if ex.op.scope == scopeWorker {
		return s.deps.Worker == nil || isRecipient(ex, s.deps.Worker.Session())
	}
	if s.deps.Ready != nil {
		select {
		case <-s.deps.Ready:
		case <-ex.request.Context().Done():
		}
	}
	return true
}

// serve runs the handler or forwards the request, as the scope of the operation requires.
func (s *RouteServer) serve(ex *exchange) {
	switch ex.op.scope {
	case scopeProcess, scopeRoute, scopeWorker:
		ex.runHandler()

	case scopeLeader, scopeAdmin:
		admin, leads := s.forwarder.admin()
		if !leads {
			s.forwarder.forwardOrReject(ex, func() { writeFailure(ex.response, s.view.noLeaderError()) })
			return
		}
		ex.admin = admin
		ex.runHandler()

	case scopeLeaderOrLocal:
		if s.forwarder.leads() || !s.forwarder.tryForward(ex) {
			ex.runHandler()
		}

	case scopeFallback:
		s.forwarder.serveFallback(ex, s.deps.Fallback)
	}
}
