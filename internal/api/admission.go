package api

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/network"
)

// pool names the limits that apply to an operation. Each role has its own pools; DESIGN.md lists their sizes.
type pool int

const (
	// poolRequests is for requests that need little or no I/O, and for commands.
	poolRequests pool = iota
	// poolWaits is for long polls, which can last for minutes, and must not starve other requests.
	poolWaits
	// poolCatchUps is for long polls that query the clusters and the workers.
	poolCatchUps
	// poolInspections is for other requests that query the clusters, the workers or the state.
	poolInspections
	// poolScans is for a handler of respondsJSON that reads Kafka logs. The handler also waits until fewer than maxScans
	// such handlers are running.
	poolScans
	// poolWorkerScans is like poolScans, for the scans that the leader requests from a worker.
	poolWorkerScans
	// poolMonitoring is for metric scrapes and the readiness of the routes, which must work when other pools are full.
	poolMonitoring
	// poolProbes is for probes that cost almost nothing. They are never rejected, because Kubernetes would stop the process.
	poolProbes
	// poolReports is for the reports of gateways.
	poolReports
)

const (
	maxHeaderBytes  = 64 << 10
	maxHeaderFields = 200

	// Rejections and probes use no pool. If they are more frequent than one per unpooledInterval, each response is delayed
	// by unpooledDelay. A connection has one request at a time, so that limits their rate. The delay is below the
	// default timeout of a Kubernetes probe.
	unpooledInterval = 10 * time.Millisecond
	unpooledDelay    = 500 * time.Millisecond
)

var errBusy = retrySoon("busy", "too many concurrent requests; retry later")

// admission gives operators, gateways, viewers and anonymous callers separate capacity, so that a caller that may not
// stop a cutover cannot stop it by overloading the server either. It decides from the headers alone.
type admission struct {
	hasTokens bool
	priority  *cutoverPriority
	unpooled  pacer

	// These limits apply to operators, and to the other processes of the deployment.
	requests, waits *network.Pool
	connections     network.Reservation
	expensive       expensiveLimits

	gateways           *gatewayCapacity
	viewers, anonymous *readerCapacity
}

func newAdmission(cfg Config, deps Deps, hasTokens bool) *admission {
	newPool := func(slots int, name string) *network.Pool {
		return network.NewPool(slots, name, deps.Identity.Route.ID().Name, deps.Registry)
	}
	created := &admission{
		hasTokens:   hasTokens,
		unpooled:    pacer{burst: time.Second},
		requests:    newPool(cfg.MaxRequests, "operator_requests"),
		waits:       newPool(cfg.MaxWaits, "operator_waits"),
		connections: network.Reservation{Size: cfg.MaxRequests + cfg.MaxWaits},
		expensive:   newExpensiveLimits(),
		gateways:    newGatewayCapacity(newPool(cfg.MaxWaits, "new_gateways"), hasTokens),
	}
	if hasTokens {
		created.priority = &cutoverPriority{routes: deps.Routes, readers: map[*exchange]context.CancelCauseFunc{}}
		created.viewers = newReaderCapacity(cfg, "viewer", newPool, created.priority)
		created.viewers.connections = &network.Reservation{Size: cfg.MaxRequests}
	}
	created.anonymous = newReaderCapacity(cfg, "anonymous", newPool, created.priority)
	return created
}

// admit takes the slots of a request until the exchange ends. The caller must be identified, but need not be authorized.
func (a *admission) admit(ex *exchange) error {
	r := ex.request
	role := ex.caller.Role
	kind := ex.op.pool
	switch {
	case len(r.Header) > maxHeaderFields:
		return invalidf("the request has more than %d header fields", maxHeaderFields)
	case kind == poolProbes:
		if a.hasTokens && role == Operator || ex.server.peers.proofFor(r) != "" {
			ex.markAdmitted(&a.connections)
		}
		return nil
	case kind == poolReports && role.includes(Gateway):
		return a.gateways.admit(ex)
	case role == Viewer:
		return a.viewers.admit(ex, kind)
	case role != Operator:
		return a.anonymous.admit(ex, kind)
	case a.hasTokens && r.Header.Get(forReaderHeader) != "":
		return a.viewers.admit(ex, poolMonitoring)
	case !a.hasTokens && !isWrite(r.Method) && ex.op.scope != scopeWorker: // reads must not starve commands
		return a.anonymous.admit(ex, kind)
	}
	return a.admitOperator(ex)
}

// operatorKey marks the context of an operator's request.
type operatorKey struct{}

func (a *admission) admitOperator(ex *exchange) error {
	slots := a.requests
	if ex.op.pool == poolWaits || ex.op.pool == poolCatchUps {
		slots = a.waits
	}
	if ex.op.pool != poolMonitoring {
		if !slots.TryAcquire() {
			return errBusy
		}
		ex.atEnd(slots.Release)
	}
	ex.markAdmitted(&a.connections)
	ex.request = ex.request.WithContext(context.WithValue(ex.request.Context(), operatorKey{}, true))
	return nil
}

// schedule returns when an admitted and authorized request may run.
func (a *admission) schedule(ex *exchange) error {
	if ex.reader != nil {
		return ex.reader.schedule(ex)
	}
	if ex.op.preemptsReaders && a.hasTokens {
		a.priority.claim(ex)
	}
	return nil
}

// finish releases the slots of a request. It may delay a short response, which the HTTP server sends only afterwards.
func (a *admission) finish(ex *exchange) {
	if !ex.admitted && ex.caller.Role != Operator && !a.unpooled.allows(unpooledInterval) {
		backoff.Sleep(ex.request.Context(), unpooledDelay)
	}
	for _, release := range ex.releases {
		release()
	}
	if conn := connectionOf(ex.request); conn != nil {
		conn.EndRequest()
	}
}

// connectionKey is the context key of a request's connection.
type connectionKey struct{}

// connectionOf returns nil unless Server.Run has received the request.
func connectionOf(r *http.Request) *network.ReservableConn {
	conn, _ := r.Context().Value(connectionKey{}).(*network.ReservableConn)
	return conn
}

// expensiveLimits are the semaphores for which the handlers of one role wait.
type expensiveLimits struct {
	// The leader holds a slot of scans while it waits for a worker's scan, so one semaphore for both could deadlock.
	scans, workerScans semaphore
	// verdicts limits the evaluations for other processes. An overloaded leader would otherwise hold the partitions of
	// hundreds of requests in memory, and would evaluate them for clients that have stopped waiting.
	verdicts semaphore
}

// maxScans is the maximum number of requests of one role that may read Kafka logs at the same time. Each such request
// holds a fetch response and decompressed batches in memory. That memory is then unavailable for mirroring.
const maxScans = 2

func newExpensiveLimits() expensiveLimits {
	return expensiveLimits{
		scans:       make(semaphore, maxScans),
		workerScans: make(semaphore, maxScans),
		verdicts:    make(semaphore, maxScans),
	}
}

// scansOf returns the semaphore for which the handlers of a pool wait, or nil if there is none.
func (l expensiveLimits) scansOf(kind pool) semaphore {
	switch kind {
	case poolScans:
		return l.scans
	case poolWorkerScans:
		return l.workerScans
	default:
		return nil
	}
}

// semaphore limits concurrent work, and serves the waiting callers in order. A nil semaphore has no limit.
type semaphore chan struct{}

func (s semaphore) acquire(ctx context.Context) error {
	if s == nil {
		return nil
	}
	select {
	case s <- struct{}{}:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("timed out waiting for other expensive requests, "+
			"such as scans of Kafka logs; retry later: %w", ctx.Err())
	}
}

func (s semaphore) release() {
	if s != nil {
		<-s
	}
}

// scan runs an expensive request. It first waits for a slot of limit.
func scan[T any](ctx context.Context, limit semaphore, read func() (T, error)) (zero T, _ error) {
	if err := limit.acquire(ctx); err != nil {
		return zero, err
	}
	defer limit.release()
	return read()
}
