package app

import (
	"context"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/status"
)

// startupInterval is the time between two checks of a process that has not finished starting.
const startupInterval = 200 * time.Millisecond

// awaitStartup runs until all routes have reached their clusters and joined the deployment, or until ctx ends. The result
// is the readiness of a pod, and never changes again. A rollout with a wrong address therefore stops at its first pod,
// and a later outage does not block a drain.
func (p *Process) awaitStartup(ctx context.Context) {
	for running := true; running; running = backoff.Sleep(ctx, startupInterval) {
		obstacle := p.routes.startupObstacle(ctx)
		if p.starting.Store(&obstacle); obstacle == "" {
			return
		}
	}
}

// startupObstacle returns why a route has not started yet, or "" if all have.
func (rs *Routes) startupObstacle(ctx context.Context) string {
	l := rs.listed.Load()
	for i := range l.routes {
		hosted := &l.routes[i]
		if r := l.built[hosted.Name]; r == nil {
			return "route " + hosted.Name + ": " + hosted.StoppedStatus().Reason
		} else if obstacle := r.startupObstacle(ctx); obstacle != "" {
			return "route " + hosted.Name + ": " + obstacle
		}
	}
	if l.catalogErr != nil {
		return l.catalogErr.Error()
	}
	return ""
}

func (r *Route) startupObstacle(ctx context.Context) string {
	if obstacle := unreached(r.target, status.TargetUnknown); obstacle != "" {
		return obstacle
	}
	joined := r.Worker == nil || r.Worker.Session() != ""
	if r.Controller != nil {
		joined = joined && r.Controller.Joined()
	}
	// After a failover of all topics, the old source may be gone for good.
	if obstacle := unreached(r.source, status.SourceUnknown); obstacle != "" && !r.server.Status(ctx).Route.Promoted {
		return obstacle
	}
	if !joined {
		return "the process has not joined its deployment: " + r.mirror.Status().Route.Reason
	}
	return ""
}

// unreached returns why a cluster is not known to respond, or "". The cluster is nil if the configuration does not name it.
func unreached(cluster *clients.Set, unknown status.Code) string {
	observed := cluster.Status()
	if problems := observed.Current(time.Now(), unknown); cluster != nil && len(problems) > 0 {
		return problems[0].String()
	}
	return ""
}
