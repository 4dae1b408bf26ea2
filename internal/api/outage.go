package api

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/status"
)

// CodeStateUnavailable is the error code of a request that has failed because ZooKeeper is unreachable.
const CodeStateUnavailable = string(status.StateUnavailable)

const outageAdvice = "No cutover can run until it is back. If it is lost with the active cluster, stop all controllers " +
	"and workers, and start the clients on the standby: see docs/guides/zookeeper.md#if-zookeeper-is-lost-with-sjc1"

// outagePoll is how often a running request checks for an outage. A faster request does not need ZooKeeper.
const outagePoll = time.Second

// outage returns the response for RouteDeps.Outage, or nil. A request without a route has an outage only if all routes
// have one, because each route can have its checkpoints in another ensemble.
func (s *Server) outage(selected *RouteServer) (outage error) {
	if selected != nil {
		return selected.outage()
	}
	for _, hosted := range s.deps.Routes.Hosted() {
		if hosted.Server == nil {
			continue
		}
		if outage = hosted.Server.outage(); outage == nil {
			return nil
		}
	}
	return outage
}

func (s *RouteServer) outage() error {
	if s.deps.Outage == nil {
		return nil
	}
	cause := s.deps.Outage()
	if cause == nil {
		return nil
	}
	return retrySoon(CodeStateUnavailable, cause.Error()+". "+outageAdvice)
}

// mayWaitForState reports whether a request may read or write the stored state. A gateway's report is long, and its end
// would only make the gateway send it again.
func mayWaitForState(ex *exchange) bool {
	scope := ex.op.scope
	changesProcess := scope == scopeProcess && isWrite(ex.request.Method)
	return changesProcess || (scope == scopeLeader || scope == scopeAdmin) && ex.op.pool != poolReports
}

// failDuringOutage makes a request end soon while ZooKeeper is unreachable, with an error that names the outage instead of
// its consequences. The caller must call stop after the response.
func (s *Server) failDuringOutage(ex *exchange) (stop func()) {
	selected := ex.route
	ctx, cancel := context.WithCancelCause(ex.request.Context())
	ex.request = ex.request.WithContext(ctx)

	ex.response.replace = func(code int) error {
		// A canceled handler can respond with anything. A dry run would report that the clusters are unreachable.
		if cause, canceled := errors.AsType[*responseError](context.Cause(ctx)); canceled && cause.code == CodeStateUnavailable {
			return cause
		}
		if code == http.StatusServiceUnavailable {
			return s.outage(selected)
		}
		return nil
	}
	go func() { // ends with ctx
		for backoff.Sleep(ctx, outagePoll) {
			if outage := s.outage(selected); outage != nil {
				cancel(outage)
			}
		}
	}()
	return func() { cancel(nil) }
}
