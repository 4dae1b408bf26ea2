package api

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Mirror gives the API read access to the running mirror.
type Mirror interface {
	// Status returns what this process knows about the route and its partitions. It does no I/O.
	Status() *status.Status
	// Excluded lists the source topics that are not mirrored, each with the reason.
	Excluded() []status.Excluded
	// WaitCaughtUp blocks until a topic ("" means all topics) lags by at most lag records. The lag is measured against
	// the source's log end offsets at the time of the call. A record counts as copied when the target has acknowledged
	// it. If ctx ends first, ok is false and remaining is the current lag. An error means that the lag could not be
	// determined. After a success, Status is at least as new as the offsets that were compared.
	WaitCaughtUp(ctx context.Context, topic string, lag int64) (remaining int64, ok bool, err error)
	// ConfirmTarget checks that the target still has the records that it acknowledged for a topic ("" means all topics).
	ConfirmTarget(ctx context.Context, topic string) error
}

// routeView is a route as this process sees it.
type routeView struct {
	mirror          Mirror
	identity        Identity
	forwarder       *forwarder
	onLeaderVerdict func(status.Route, time.Time) // may be nil
}

// status is RouteServer.Status. For a sample, the leader's verdict may be up to historyInterval old.
func (v *routeView) status(ctx context.Context, forSample bool) Status {
	if v.forwarder.leads() {
		return v.ownStatus()
	}

	notBefore := time.Now()
	if forSample {
		notBefore = notBefore.Add(-historyInterval)
	}
	ofLeader, err := v.forwarder.statusOfLeader(ctx, forSample)
	if err != nil || ofLeader.Route.Partial {
		return v.ownStatus()
	}
	if v.onLeaderVerdict != nil {
		v.onLeaderVerdict(ofLeader.Route, notBefore)
	}
	return withIdentity(ofLeader, v.identity)
}

func (v *routeView) ownStatus() Status {
	own := v.mirror.Status()
	out := Status{Route: own.Route, own: own}
	out.Route.Name = v.identity.Route.ID().Name

	admin, leads := v.forwarder.admin()
	switch {
	case !leads:
		out.Workers = -1
	case admin == nil: // the process has only a worker
		out.Leader = v.identity.Worker
		out.Workers = 1
	default:
		out.Leader = v.identity.Worker
		out.Workers = len(admin.LiveWorkers())
	}
	return withIdentity(out, v.identity)
}

// partial reports whether this process sees only the partitions of its own worker, and only its own events.
func (v *routeView) partial() bool { return !v.forwarder.leads() || v.identity.Role == "worker" }

// noLeaderError returns the error for a request that needs a leader while there is none.
func (v *routeView) noLeaderError() error {
	verdict := &v.mirror.Status().Route
	reason := verdict.Reason
	if cause, found := status.Find(verdict.Conditions, status.StateUnavailable); found { // Reason may be a lost source
		reason = cause.String()
	}
	return retrySoon("no_leader", reason+"; "+errNoLeader.Error())
}

// partitionsOf returns the partitions of a topic. If there are none, the error gives the reason.
func (v *routeView) partitionsOf(current *status.Status, topic string) (status.Partitions, error) {
	if parts := current.Of(topic); len(parts) > 0 {
		return parts, nil
	}
	if !v.forwarder.leads() { // another process may have the topic
		return nil, v.noLeaderError()
	}

	var names []string
	for i := range current.Partitions {
		names = append(names, current.Partitions[i].Topic)
	}
	message := fmt.Sprintf("topic %q is not mirrored", topic)
	excluded := v.mirror.Excluded()
	if i := slices.IndexFunc(excluded, func(e status.Excluded) bool { return e.Topic == topic }); i >= 0 {
		message += ": " + excluded[i].Reason
	} else if hint := selection.NameHint(topic, slices.Compact(names)); hint != "" {
		message += "; " + hint
	}
	if current.Route.State == status.StateStarting || len(names) == 0 && current.Route.CutOffFrom() != "" {
		message += "; the mirror is still starting: " + current.Route.Reason
	}
	return nil, notFoundf("%s", message)
}
