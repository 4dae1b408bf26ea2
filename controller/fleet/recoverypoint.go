package fleet

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/controller/lag"
	"github.com/causeway-mirror/causeway/internal/route"
)

// progress converts the report of a partition's owner. Without a recent report, the result has no offsets.
func (r *reports) progress(p route.Partition, owner string, now time.Time) lag.Progress {
	out := lag.Progress{Partition: p, Acked: route.NoOffset, End: route.NoOffset, At: now}
	w, one := r.byWorker[owner], r.of(owner, p)
	if one == nil || now.After(w.ValidUntil) {
		return out
	}
	mirroring := one.Copying && !w.outage() && !one.Troubled()
	out.Acked, out.End, out.Halted = one.Acked, one.SourceEnd, one.Halt() != nil
	out.SourceUnreachable, out.CaughtUp = w.sourceOutage(), mirroring && one.LagRecords == 0
	out.Oldest, out.LaggingSince = secondsBefore(w.at, one.RecoveryPointSeconds), secondsBefore(w.at, one.LagSeconds)
	if mirroring { // the worker has probably copied more records since its report
		out.At = w.at
	}
	return out
}

// secondsBefore converts an age to a time. It returns the zero time if the age is 0 or unknown.
func secondsBefore(t time.Time, age float64) time.Time {
	if age <= 0 {
		return time.Time{}
	}
	return t.Add(-time.Duration(age * float64(time.Second)))
}

// recoveryPointSeconds returns the recovery point of a partition, or -1 if it is unknown.
func (v *view) recoveryPointSeconds(p lag.Progress) float64 {
	if age := v.recovery.Age(p); age != lag.Unknown {
		return age.Round(time.Millisecond).Seconds()
	}
	return -1
}

// routeProgress implements lag.Route.
type routeProgress struct {
	view        *view
	checkpoints controller.Checkpoints // may be nil
	log         hclog.Logger
}

// PartitionCount implements lag.Route.
func (r routeProgress) PartitionCount() (n int) {
	t, err := r.view.controller.Term()
	if err != nil {
		return len(r.ofOwnWorker())
	}
	for _, topic := range t.State().Topics {
		n += int(topic.Partitions)
	}
	return n
}

// Progress implements lag.Route.
func (r routeProgress) Progress(ctx context.Context) []lag.Progress {
	t, err := r.view.controller.Term()
	if err != nil {
		return r.ofOwnWorker()
	}
	return r.of(ctx, t)
}

// ofOwnWorker returns the progress of the partitions in this process while the route has no leader to measure them.
func (r routeProgress) ofOwnWorker() (all []lag.Progress) {
	if r.view.workers.local == nil || r.view.leader.Load().found {
		return nil
	}
	known, id, now := r.view.workers.current(), r.view.workers.localID, time.Now()
	for i, own := 0, known.byWorker[id].Partitions; i < len(own); i++ {
		all = append(all, known.progress(own[i].Source(), id, now))
	}
	return all
}

// of returns the progress of all partitions. It reads only the checkpoints of partitions that no worker reports.
func (r routeProgress) of(ctx context.Context, t *controller.Term) []lag.Progress {
	s, known, now := t.State(), r.view.workers.current(), time.Now()
	parts := s.Partitions()
	all, unreported := make([]lag.Progress, len(parts)), map[route.Partition]*lag.Progress{}
	for i, p := range parts {
		if all[i] = known.progress(p, s.Topics[p.Topic].Owner(p.Partition), now); all[i].Acked < 0 {
			unreported[p] = &all[i]
		}
	}
	if len(unreported) == 0 || r.checkpoints == nil {
		return all
	}
	ctx, cancel := context.WithTimeout(ctx, lag.MaxInterval)
	defer cancel()
	stored, err := r.checkpoints.Load(ctx, slices.Collect(maps.Keys(unreported)))
	if err != nil { // the lag measurement reports this failure
		r.log.Debug("failed to read checkpoints; retrying", "error", err)
	}
	for p, progress := range unreported {
		if c, ok := stored[p]; ok {
			progress.Acked = c.SourceOffset
		}
		progress.NeverStarted = progress.Acked < 0 && err == nil
	}
	return all
}

// published returns the state for the progress group. It returns false if this controller is not the leader,
// and while the route is starting.
// Before the first topic discovery, the offsets of all topics would be deleted as no longer mirrored.
func (r routeProgress) published(ctx context.Context, name route.Route) (lag.GroupState, bool) {
	t, err := r.view.controller.Term()
	if err != nil || !t.Discovered() {
		return lag.GroupState{}, false
	}
	stored, err := r.checkpoints.Route(ctx)
	if err != nil || stored.TargetCluster == "" {
		r.log.Debug("the target's cluster ID is not known yet; the progress is not committed", "error", err)
		return lag.GroupState{}, false
	}
	state := lag.GroupState{Tag: lag.Tag(name, stored.TargetCluster), Offsets: map[route.Partition]route.Offset{}}
	for _, p := range r.of(ctx, t) {
		state.Offsets[p.Partition] = p.Acked
	}
	return state, true
}
