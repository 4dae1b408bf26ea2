package controlplane

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/controller/lag"
	"github.com/causeway-mirror/causeway/internal/route"
)

// progress converts the report of a partition's owner. Without a recent report, the result has no offsets.
func (r *reports) progress(p route.Partition, owner string, now time.Time) lag.Progress {
	out := lag.Progress{Partition: p, Acked: route.NoOffset, End: route.NoOffset, At: now}
	w := r.byWorker[owner]
	one := r.of(owner, p)
	if one == nil || now.After(w.ValidUntil) {
		return out
	}
	mirroring := one.Copying && !w.outage() && !one.Troubled()
	out.Acked = one.Acked
	out.End = one.SourceEnd
	out.Halted = one.Halt() != nil
	out.SourceUnreachable = w.sourceOutage()
	out.CaughtUp = mirroring && one.LagRecords == 0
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
func (c *Controller) recoveryPointSeconds(p lag.Progress) float64 {
	if age := c.recovery.Age(p); age != lag.Unknown {
		return age.Round(time.Millisecond).Seconds()
	}
	return -1
}

// PartitionCount implements lag.Route.
func (c *Controller) PartitionCount() int {
	t, err := c.Term()
	if err != nil {
		return len(c.ownProgress())
	}
	return t.State().PartitionCount()
}

// Progress implements lag.Route.
func (c *Controller) Progress(ctx context.Context) []lag.Progress {
	t, err := c.Term()
	if err != nil {
		return c.ownProgress()
	}
	return c.progressOf(ctx, t)
}

// ownProgress returns the progress of the partitions in this process while the route has no leader to measure them.
func (c *Controller) ownProgress() (all []lag.Progress) {
	if c.workers.local == nil || c.leader.Load().found {
		return nil
	}
	known := c.workers.current()
	id := c.workers.localID
	now := time.Now()
	for i, own := 0, known.byWorker[id].Partitions; i < len(own); i++ {
		all = append(all, known.progress(own[i].Source(), id, now))
	}
	return all
}

// progressOf returns the progress of all partitions. It reads only the checkpoints of partitions that no worker reports.
func (c *Controller) progressOf(ctx context.Context, t *controller.Term) []lag.Progress {
	s := t.State()
	known := c.workers.current()
	now := time.Now()
	parts := s.Partitions()
	all := make([]lag.Progress, len(parts))
	unreported := map[route.Partition]*lag.Progress{}
	for i, p := range parts {
		all[i] = known.progress(p, s.Topics[p.Topic].Owner(p.Partition), now)
		if all[i].Acked < 0 {
			unreported[p] = &all[i]
		}
	}
	if len(unreported) == 0 || c.deps.Store == nil {
		return all
	}
	ctx, cancel := context.WithTimeout(ctx, lag.MaxInterval)
	defer cancel()
	stored, err := c.deps.Store.Load(ctx, slices.Collect(maps.Keys(unreported)))
	if err != nil { // the lag measurement reports this failure
		c.deps.Log.Named("progress").Debug("failed to read checkpoints; retrying", "error", err)
	}
	for p, progress := range unreported {
		if checkpoint, ok := stored[p]; ok {
			progress.Acked = checkpoint.SourceOffset
		}
		progress.NeverStarted = progress.Acked < 0 && err == nil
	}
	return all
}

// groupState returns the state for the progress group. It returns false if this controller is not the leader,
// and while the route is starting.
// Before the first topic discovery, the offsets of all topics would be deleted as no longer mirrored.
func (c *Controller) groupState(ctx context.Context) (lag.GroupState, bool) {
	t, err := c.Term()
	if err != nil || !t.Discovered() {
		return lag.GroupState{}, false
	}
	stored, err := c.deps.Store.Route(ctx)
	if err != nil || stored.TargetCluster == "" {
		c.deps.Log.Named("progress").Debug("the target's cluster ID is not known yet; the progress is not committed", "error", err)
		return lag.GroupState{}, false
	}
	state := lag.GroupState{
		Tag:     lag.Tag(c.file.RouteName(), stored.TargetCluster),
		Offsets: map[route.Partition]route.Offset{},
	}
	for _, p := range c.progressOf(ctx, t) {
		state.Offsets[p.Partition] = p.Acked
	}
	return state, true
}
