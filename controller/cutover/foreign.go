package cutover

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/controller/cutover/boundary"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// After a failback or an undo, a producer that has missed the cutover writes to the standby. A worker notices that only
// when it writes to the same partition, which it never does if all producers have missed the cutover.

// standbyWatchFactor is the interval of checkStandby, as a multiple of Config.WatchInterval. That check never ends.
const standbyWatchFactor = 3

// checkStandby stores the records that applications have written to the target since a failback or an undo, as known gaps.
// Unless all is set, it does not read a topic that has such a gap already, because that topic may keep growing.
func (t *term) checkStandby(ctx context.Context, all bool) error {
	s := t.state.Load()
	topics := map[string]Topic{}
	for name := range s.returned {
		if mirrored := t.watch.mirrored.Load(); mirrored != nil && (*mirrored)[name].Target != "" && (all || !t.standbyWritten(s, name)) {
			topics[name] = (*mirrored)[name]
		}
	}
	maps.DeleteFunc(topics, func(name string, _ Topic) bool { return s.promoted[name] != nil || s.busy(name) })
	if len(topics) == 0 {
		return nil
	}
	o, err := t.observeLogs(ctx, topics, false)
	if err == nil { // after the logs, so that the workers have seen the acknowledgements of their own records
		o.status, err = t.deps.Mirror.Status(ctx)
	}
	if err != nil {
		return err
	}
	suspects := map[route.Partition]route.Partition{}
	for _, p := range o.parts {
		c, started := o.started(p)
		to := o.targetOf(p)
		reported := o.reported(p)
		part := boundary.CutPartition{Checkpoint: c, Target: to, Returned: s.returned[p.Topic]}
		switch log := o.target.Of(to); {
		case !started || !c.Idempotent() || c.TwoWay() || log.Err != nil || !sending(reported) || o.targetLost(p):
		case log.End > reported.TargetEnd && reported.TargetEnd >= 0, part.HasForeignRanges(log.Start):
			suspects[p] = to // other offsets follow the copies, or the offset map has them between the copies
		}
	}
	gaps, _, err := t.findForeign(ctx, t.deps.Target, o.target, suspects) // the next check repeats a failed read
	if err != nil {
		return err
	}
	return t.update(ctx, func(now *state) (map[string]row, error) {
		for name := range topics {
			if now.promoted[name] != nil || now.returned[name] != s.returned[name] {
				delete(gaps, name) // a cutover has moved the applications in the meantime
			}
		}
		return map[string]row{}, t.addGaps(ctx, gaps)
	})
}

// standbyWritten reports whether a topic has a gap that checkStandby has found, and that is not accepted.
func (t *term) standbyWritten(s *state, name string) bool {
	since := s.returned[name]
	return since != nil && s.promoted[name] == nil && slices.ContainsFunc(t.knownGaps()[name], func(g offsets.Gap) bool {
		return g.OnTarget && g.Kind == offsets.GapForeign && g.Accepted.IsZero() && g.To > since.Start(g.TopicID, g.Partition)
	})
}

// findForeign returns the records of applications in some target partitions, as gaps by source topic. parts maps source
// partitions to target partitions, and listed has their offsets. The errors of single partitions are by source partition.
func (t *term) findForeign(ctx context.Context, target *boundary.Cluster, listed *boundary.Logs, parts map[route.Partition]route.Partition) (
	gaps map[string][]offsets.Gap, failed map[route.Partition]error, err error,
) {
	gaps = map[string][]offsets.Gap{}
	if len(parts) == 0 {
		return gaps, nil, nil
	}
	// The checkpoints are newer than the listed offsets, so they have the producer IDs of all copies before those offsets.
	stored, unreadable := boundary.LoadEach(ctx, t.deps.Store, slices.Collect(maps.Keys(parts)))
	var cut []boundary.CutPartition
	for p, to := range parts {
		if err := unreadable[p]; err != nil && !errors.Is(err, offsets.ErrCorrupt) {
			return nil, nil, fmt.Errorf("read the checkpoint of %s: %w", p, err)
		}
		c, exists := stored[p]
		if !exists { // no record is then known to be a copy
			c = offsets.NotStarted(p)
		}
		cut = append(cut, boundary.CutPartition{Checkpoint: c, Target: to, Returned: t.state.Load().returned[p.Topic]})
	}
	endings, failed := boundary.FindEndings(ctx, target, cut)
	for i := range cut {
		part := &cut[i]
		p := cut[i].Checkpoint.Partition
		log := listed.Of(part.Target)
		part.Ending = endings[p]
		if failed[p] == nil && log.Err == nil {
			gaps[p.Topic] = append(gaps[p.Topic], part.Ending.Gaps...)
			gaps[p.Topic] = append(gaps[p.Topic], offsets.Gap{ // the records after the last copy
				Kind:      offsets.GapForeign,
				OnTarget:  true,
				TopicID:   listed.Topics[part.Target.Topic].ID,
				Partition: p.Partition,
				From:      max(log.Start, part.Ending.Next),
				To:        log.End,
			})
		}
	}
	return gaps, failed, nil
}
