package api

import (
	"cmp"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"
)

// operation declares one method of one path, with all of its policy. The stages of a request read these fields, and
// never the path. To add an operation, add it to the list of its resource, and describe it in openapi.yaml. Tests
// compare the two.
type operation struct {
	pattern string // the method and the path, in the syntax of http.ServeMux; also the label of the request metric
	scope   scope
	handler handler

	// selection chooses the route. It is ignored for scopeProcess.
	selection selectionRule
	// directions serves a request that names no direction, if the route has topics in both. If it is nil, the request
	// goes to the direction that has the topic of its path or query. A request without a topic is then rejected.
	directions directionRule
	// includesUnlisted applies directions also if one of the two directions has no topics. A request that goes to
	// the direction of its topic does not need it.
	includesUnlisted bool
	// includesSingle applies directions also if the route has only one direction.
	includesSingle bool
	// ifStopped returns the response for a route that is not running. If it is nil, the response is 503.
	ifStopped func(Identity, *HostedRoute) Status
	// createsState first starts a route whose state was lost with a replaced cluster.
	createsState bool
	// requires returns an error if the process lacks the feature. It runs before the input is parsed.
	requires func(*exchange) error

	access access
	hosts  hostRule
	// isDryRun reports whether the body of a write asks only for a plan. Such a request needs only the viewer role.
	isDryRun func(body io.Reader) bool
	// ignoresReadOnly allows a write although server.read_only is set.
	ignoresReadOnly bool
	audit           auditRule

	// preemptsReaders gives the request of an operator priority; see cutoverPriority.
	preemptsReaders bool

	pool    pool
	maxBody int64 // in bytes; 0 means maxBodyBytes
	// timeout ends the context of the handler. If it is 0, only Config.WriteTimeout applies. See also untilMaxWait.
	timeout time.Duration
	// longPoll returns how long the client asks the handler to block. The handler ends that wait itself.
	longPoll func(*parser) time.Duration
}

// allOperations returns the native API.
func allOperations() []operation {
	return slices.Concat(
		staticOperations(),
		probeOperations(),
		metricOperations(),
		diagnosticOperations(),
		routeOperations(),
		statusOperations(),
		waitOperations(),
		eventOperations(),
		historyOperations(),
		topicOperations(),
		topicAdminOperations(),
		settingOperations(),
		workerOperations(),
		localWorkerOperations(),
		translateOperations(),
		groupOperations(),
		deadLetterOperations(),
		syncPlanOperations(),
		schemaOperations(),
		cutoverOperations(),
		gapOperations(),
		gatewayOperations(),
		backupOperations(),
	)
}

// fallbackOperation returns the policy for a request to uReplicator's API, which has its own router.
func fallbackOperation(r *http.Request) *operation {
	op := &operation{pattern: "compatible", scope: scopeFallback, selection: selectDefaultRoute}
	switch {
	case isWrite(r.Method):
		op.access = accessOperator
	case r.URL.Path == "/health", r.URL.Path == "/health/":
		op.access = accessPublic
		op.hosts = hostsOfProbe
		op.pool = poolProbes
	case strings.HasPrefix(r.URL.Path, "/validation"): // can list the topics of the source
		op.access = accessRead
		op.pool = poolInspections
	default:
		op.access = accessRead
	}
	return op
}

// scope says which processes have an operation, and which process runs its handler.
type scope int

const (
	// scopeProcess concerns no single route, and runs in the process that receives the request.
	scopeProcess scope = iota
	// scopeRoute concerns one route, and runs in the process that receives the request.
	scopeRoute
	// scopeWorker is like scopeRoute, but exists only if the process has a worker.
	scopeWorker
	// scopeLeader runs on the route's leader. A process without a controller responds for its own partitions.
	scopeLeader
	// scopeLeaderOrLocal is like scopeLeader. If no leader responds, the handler runs in the receiving process, so
	// that operators can see the route during the outage that has ended its leadership.
	scopeLeaderOrLocal
	// scopeAdmin is like scopeLeader, but exists only if the process has a controller. The handler can use Admin.
	scopeAdmin
	// scopeFallback is uReplicator's API, which runs on the leader.
	scopeFallback
)

// Size limits for request bodies.
const (
	maxBodyBytes      = 1 << 20
	maxLargeBodyBytes = 64 << 20
)

func (op *operation) bodyLimit() int64 { return cmp.Or(op.maxBody, maxBodyBytes) }

// untilMaxWait is the value of operation.timeout that stands for Config.MaxWait.
const untilMaxWait time.Duration = -1

// blockingTime returns how long the handler may block before it responds. Invalid parameters are ignored here, because
// the process that runs the handler rejects them.
func (op *operation) blockingTime(r *http.Request, maxWait time.Duration) time.Duration {
	switch {
	case op.longPoll != nil:
		return op.longPoll(newParser(r, maxWait))
	case op.timeout == untilMaxWait:
		return maxWait
	}
	return op.timeout
}

// isWrite reports whether an HTTP method can modify state.
func isWrite(method string) bool {
	return method != http.MethodGet && method != http.MethodHead && method != http.MethodOptions
}
