package failover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// observation is a snapshot of some topics: their status on the workers, their checkpoints, and their log offsets.
type observation struct {
	topics         map[string]Topic
	parts          []route.Partition // sorted
	status         *status.Status
	checkpoints    map[route.Partition]offsets.Checkpoint
	route          offsets.Route
	source, target *logs
	returned       map[string]*returned
	late           map[route.Partition]int64 // set only for a failback; see findLateCopies
}

var errNotRead = errors.New("the source cluster was unreachable when the failover started")

// observe reads the workers, the checkpoints and the clusters, in that order. A checkpoint beyond a log end offset is
// therefore never the result of a race.
func (t *term) observe(ctx context.Context, topics map[string]Topic, withSource bool) (*observation, error) {
	o := &observation{topics: maps.Clone(topics), source: &logs{err: errNotRead}, returned: t.state.Load().returned}
	var err error
	if o.status, err = t.deps.Mirror.Status(ctx); err != nil {
		return nil, err
	}
	for name, topic := range topics { // a topic may have grown since the plan started
		o.topics[name] = Topic{Target: topic.Target, Partitions: max(topic.Partitions, int32(len(o.status.Of(name))))}
	}
	names, targets := slices.Sorted(maps.Keys(o.topics)), map[string]bool{}
	for _, name := range names {
		for n := range o.topics[name].Partitions {
			o.parts = append(o.parts, route.Partition{Topic: name, Partition: n})
		}
		if target := o.topics[name].Target; target != "" {
			targets[target] = true
		}
	}
	if o.checkpoints, err = t.deps.Store.Load(ctx, o.parts); err != nil && !errors.Is(err, offsets.ErrCorrupt) {
		return nil, fmt.Errorf("read the checkpoints: %w", err)
	} else if err != nil { // a corrupt checkpoint must not prevent the failover of the other partitions
		o.checkpoints = map[route.Partition]offsets.Checkpoint{}
		for _, p := range o.parts {
			one, err := t.deps.Store.Load(ctx, []route.Partition{p})
			if err != nil && !errors.Is(err, offsets.ErrCorrupt) {
				return nil, fmt.Errorf("read the checkpoints: %w", err)
			}
			maps.Copy(o.checkpoints, one)
		}
	}
	if o.route, err = t.deps.Store.Route(ctx); err != nil {
		return nil, fmt.Errorf("read the route's state: %w", err)
	}
	var reading sync.WaitGroup
	if withSource {
		reading.Go(func() { o.source = t.deps.Source.describe(ctx, names, t.cfg.ReadTimeout) })
	}
	o.target = t.deps.Target.describe(ctx, slices.Collect(maps.Keys(targets)), t.cfg.ReadTimeout)
	reading.Wait()
	return o, ctx.Err()
}

// find returns the status of a partition. Everything is unknown for a partition that is not part of the assignment.
func find(s *status.Status, p route.Partition) *status.Partition {
	if found := (&status.Report{Partitions: s.Partitions}).Find(p); found != nil {
		return found
	}
	return new(status.UnknownPartition(p))
}

// reported returns the status of a partition.
func (o *observation) reported(p route.Partition) *status.Partition { return find(o.status, p) }

// sending reports whether a worker has started a partition, and sends the records that it holds. A partition that is
// degraded, for example by an outage of the source, still does that.
func sending(p *status.Partition) bool {
	return p.State == status.StateMirroring || p.State == status.StateDegraded && p.Acked >= 0
}

// riskOf explains why the target may lack records of a partition whatever its offsets show, or returns "". A pause is no
// such reason, because a cutover compares the checkpoint with the source itself.
func riskOf(p *status.Partition) string {
	for _, c := range p.Conditions {
		if e := c.Code.Entry(); e.Records && e.State != status.StatePaused {
			return c.String()
		}
	}
	return ""
}

// started returns the checkpoint of a partition, and whether it has a source offset.
func (o *observation) started(p route.Partition) (offsets.Checkpoint, bool) {
	c, stored := o.checkpoints[p]
	return c, stored && c.SourceOffset >= 0
}

// targetOf returns the target partition of a source partition.
func (o *observation) targetOf(p route.Partition) route.Partition {
	target := route.Partition{Topic: o.topics[p.Topic].Target, Partition: p.Partition}
	if c, ok := o.started(p); ok {
		target.Partition = c.TargetPartition()
	}
	return target
}

// cutover returns the cutover offsets that follow from the checkpoint of a partition.
func (o *observation) cutover(p route.Partition) cutover {
	out := cutover{End: o.reported(p).SourceEnd, TargetPartition: o.targetOf(p).Partition}
	if c, ok := o.started(p); ok {
		out.Source, out.Target, out.Sequence = c.SourceOffset, c.TargetOffset, c.Sequence
	} else if c.Padding.Active() { // the filler records must not be copied back
		out.Target = o.target.of(o.targetOf(p)).End
	}
	out.measure(o.source.of(p))
	out.Measured = out.Measured && !o.targetLost(p)
	return out
}

// targetLost reports whether the target may lack records before the checkpoint of a partition. It also reads the target's
// offsets, because the worker may have stopped, or may not have noticed the loss yet.
func (o *observation) targetLost(p route.Partition) bool {
	c, started := o.started(p)
	to := o.targetOf(p)
	log := o.target.of(to)
	return o.reported(p).TargetLost() ||
		started && (o.target.missing(to) || c.TargetTopicID.Differs(o.target.topics[to.Topic].ID) || log.Err == nil && log.End < c.TargetOffset)
}

// promotions returns the rows that would be stored if the observed topics were promoted now.
func (o *observation) promotions(plan *Plan) map[string]*promotion {
	all := make(map[string]*promotion, len(o.topics))
	for name, topic := range o.topics {
		all[name] = &promotion{Target: topic.Target, Kind: plan.Kind, Plan: plan.ID}
	}
	for _, p := range o.parts {
		one, c := all[p.Topic], o.checkpoints[p]
		one.Partitions = append(one.Partitions, o.cutover(p))
		one.SourceID, one.TargetID = cmp.Or(one.SourceID, c.SourceTopicID), cmp.Or(one.TargetID, c.TargetTopicID)
	}
	return all
}
