package app

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

const (
	// startupInterval is the time between two checks of a process that has not finished starting.
	startupInterval = 200 * time.Millisecond
	// reuseInterval is how long the results of selfCopy and promoted are reused, because they may list all topics.
	reuseInterval = 5 * time.Second
)

// awaitStartup runs until all routes have reached their clusters and joined the deployment, or until ctx ends. The result
// is the readiness of a pod, and never changes again. A rollout with a wrong address therefore stops at its first pod,
// and a later outage does not block a drain.
func (p *Process) awaitStartup(ctx context.Context) {
	for running := true; running; running = backoff.Sleep(ctx, startupInterval) {
		obstacle := p.routes.startupObstacle(ctx)
		p.starting.Store(&obstacle)
		if obstacle == "" {
			return
		}
	}
}

// startupObstacle returns why a route has not started yet, or "" if all have.
func (d *directory) startupObstacle(ctx context.Context) string {
	listed := d.listed.Load()
	lost := listed.lostClusters(ctx)
	for i := range listed.routes {
		hosted := &listed.routes[i]
		// Without the first exception, one stored record could block every rollout.
		if errors.Is(hosted.Err, route.ErrNotAllowed) || lost[hosted.Target] || !hosted.Listed {
			continue
		}
		if r := listed.built[hosted.ID()]; r == nil {
			return "route " + hosted.Name + ": " + hosted.StoppedStatus().Reason
		} else if obstacle := r.startupObstacle(ctx); obstacle != "" {
			return "route " + hosted.Name + ": " + obstacle
		}
	}
	// A restore needs a pod that is ready.
	if listed.catalogErr != nil && len(lost) == 0 && !errors.Is(listed.catalogErr, errLost) {
		return listed.catalogErr.Error()
	}
	return ""
}

// lostClusters returns the unusable clusters from which a route has failed over. They may be gone for good, so the
// routes that write to them must not keep every new pod from becoming ready.
func (l *listing) lostClusters(ctx context.Context) map[string]bool {
	lost := map[string]bool{}
	for _, r := range l.built {
		if status.HasAny(r.source.Status().Conditions, status.Code.CutsOffSource) && r.promoted(ctx) &&
			!status.Has(r.server.Status(ctx).Route.Conditions, status.FailedBack) {
			lost[r.initial.Source.Name] = true
		}
	}
	return lost
}

// promoted reports whether all topics of the route are promoted. A process without a controller never sees the leader's
// verdict, so it reads the owner records.
func (r *Route) promoted(ctx context.Context) bool {
	if r.Controller != nil {
		return r.server.Status(ctx).Route.Promoted
	}
	if time.Since(r.promotedAt) > reuseInterval && r.Worker.Session() != "" {
		ctx, cancel := context.WithTimeout(ctx, reuseInterval)
		defer cancel()
		r.onlyPromoted, _ = r.check.Owners.OnlyPromoted(ctx) // false after an error
		r.promotedAt = time.Now()
	}
	return r.onlyPromoted
}

func (r *Route) startupObstacle(ctx context.Context) string {
	if obstacle := unreached(r.target, status.TargetUnknown); obstacle != "" {
		return obstacle
	}
	joined := r.Worker == nil || r.Worker.Session() != ""
	if r.Controller != nil {
		joined = joined && r.Controller.LeaderWatch.Joined()
	}
	// After a failover of all topics, the old source may be gone for good.
	sourceObstacle := unreached(r.source, status.SourceUnknown)
	if sourceObstacle != "" && !r.promoted(ctx) {
		return sourceObstacle
	}
	if !joined {
		return "the process has not joined its deployment: " + r.mirror.Status().Route.Reason
	}
	if sourceObstacle != "" {
		return ""
	}
	if time.Since(r.selfCopyAt) > reuseInterval {
		r.selfCopyErr = r.selfCopy(ctx)
		r.selfCopyAt = time.Now()
	}
	if r.selfCopyErr != nil {
		return r.selfCopyErr.Error()
	}
	return ""
}

// selfCopy returns an error if the route would mirror a topic onto itself, or if that cannot be checked. The partitions
// of such a topic halt, but they may start only after the probe has passed, or in another process.
func (r *Route) selfCopy(ctx context.Context) error {
	if r.source == nil || r.target == nil || r.handler == nil {
		return nil
	}
	sourceID, sourceErr := r.source.Control.ClusterID(ctx)
	targetID, targetErr := r.target.Control.ClusterID(ctx)
	if err := errors.Join(sourceErr, targetErr); err != nil || sourceID != targetID {
		return err
	}
	source, sourceErr := r.source.Control.Metadata(ctx)
	target, targetErr := r.target.Control.Metadata(ctx)
	if err := errors.Join(sourceErr, targetErr); err != nil || !wire.SameCluster(source, target) {
		return err
	}
	filter, _ := r.file.Load().Filter() // ValidateRoute has already reported any error
	for name, t := range source.Topics {
		if filter.SkipReason(name, t.Internal) != "" || r.handler.TargetName(name) != name {
			continue
		}
		// Discovery skips the route's own target topics.
		named, derived := r.handler.Sources(name)
		isOriginal := func(other string) bool { return other != name && len(source.Topics[other].Partitions) > 0 }
		if len(named) == 0 && !slices.ContainsFunc(derived, isOriginal) {
			return fmt.Errorf("the source and target addresses lead to the same cluster, "+
				"so topic %s would be mirrored onto itself", name)
		}
	}
	return nil
}

// unreached returns why a cluster is not known to respond, or "". The cluster is nil if the configuration does not name
// it.
func unreached(cluster *clients.Set, unknown status.Code) string {
	observed := cluster.Status()
	if problems := observed.Current(time.Now(), unknown); cluster != nil && len(problems) > 0 {
		return problems[0].String()
	}
	return ""
}
