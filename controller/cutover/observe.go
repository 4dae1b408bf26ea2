package cutover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/boundary"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// observation is a snapshot of some topics: their status on the workers, their checkpoints, and their log offsets.
type observation struct {
	topics         map[string]Topic
	parts          []route.Partition // sorted
	status         *status.Status
	statusAt       time.Time // before the status was read
	checkpoints    map[route.Partition]offsets.Checkpoint
	route          offsets.Route
	source, target *boundary.Logs
	state          *state // before the logs were read
	gaps           map[string][]offsets.Gap
	fillers        map[route.Partition]error // the result of findFillers
	// replacement is set if another cluster is at the source's address. The source then counts as unreachable.
	replacement *boundary.Logs
}

var errNotRead = errors.New("the source cluster was unreachable when the failover started")

// observe reads the workers, the checkpoints and the clusters, in that order. A checkpoint beyond a log end offset is
// therefore never the result of a race.
func (t *term) observe(ctx context.Context, topics map[string]Topic, withSource bool) (*observation, error) {
	start := time.Now()
	verdict, err := t.deps.Mirror.Status(ctx)
	if err != nil {
		return nil, err
	}
	topics = maps.Clone(topics)
	for name, topic := range topics { // a topic may have grown since the plan started
		topics[name] = Topic{Target: topic.Target, Partitions: max(topic.Partitions, int32(len(verdict.Of(name))))}
	}
	o, err := t.observeLogs(ctx, topics, withSource)
	if err == nil {
		o.status = verdict
		o.statusAt = start
	}
	return o, err
}

// observeCommitted observes the topics of a step on both clusters, after the workers have stored their checkpoints.
func (t *term) observeCommitted(ctx context.Context, a *attempt) (*observation, error) {
	t.deps.Mirror.CommitCheckpoints(ctx)
	return t.observe(ctx, a.topics(), true)
}

// observeLogs is like observe, but does not query the workers.
func (t *term) observeLogs(ctx context.Context, topics map[string]Topic, withSource bool) (o *observation, err error) {
	o = &observation{
		topics: topics,
		status: &status.Status{},
		source: &boundary.Logs{Err: errNotRead},
		state:  t.state.Load(),
		gaps:   t.knownGaps(),
	}
	names := slices.Sorted(maps.Keys(topics))
	for _, name := range names {
		for n := range topics[name].Partitions {
			o.parts = append(o.parts, route.Partition{Topic: name, Partition: n})
		}
	}
	var unreadable map[route.Partition]error
	o.checkpoints, unreadable = boundary.LoadEach(ctx, t.deps.Store, o.parts)
	for _, err := range unreadable {
		if !errors.Is(err, offsets.ErrCorrupt) { // a corrupt checkpoint must not prevent the failover of the other partitions
			return nil, fmt.Errorf("read the checkpoints: %w", err)
		}
	}
	if o.route, err = t.deps.Store.Route(ctx); err != nil {
		return nil, fmt.Errorf("read the route's state: %w", err)
	}
	var reading sync.WaitGroup
	if withSource {
		reading.Go(func() { o.source = t.deps.Source.Describe(ctx, names, t.cfg.ReadTimeout) })
	}
	o.target = t.deps.Target.Describe(ctx, targetsOf(topics), t.cfg.ReadTimeout)
	reading.Wait()
	was := o.route.SourceCluster
	now := o.source.ClusterID
	if coordination.IsReplaced(was, now) {
		o.replacement = o.source
		o.source = &boundary.Logs{Err: fmt.Errorf("its cluster ID is %s, but the route has copied from cluster %s", now, was)}
	}
	return o, ctx.Err()
}

// targetsOf returns the known target topics, sorted.
func targetsOf(topics map[string]Topic) (targets []string) {
	for _, topic := range topics {
		if topic.Target != "" {
			targets = append(targets, topic.Target)
		}
	}
	slices.Sort(targets)
	return slices.Compact(targets)
}

func (o *observation) selects(topic string) bool {
	_, selected := o.topics[topic]
	return selected
}

// omit removes topics from the observation.
func (o *observation) omit(topics map[string]bool) {
	maps.DeleteFunc(o.topics, func(name string, _ Topic) bool { return topics[name] })
	o.parts = slices.DeleteFunc(o.parts, func(p route.Partition) bool { return topics[p.Topic] })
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

// completeUntil returns the recovery points that are known, as times.
func (o *observation) completeUntil() map[route.Partition]time.Time {
	times := map[route.Partition]time.Time{}
	for _, p := range o.parts {
		if seconds := o.reported(p).RecoveryPointSeconds; seconds >= 0 {
			times[p] = o.statusAt.Add(-time.Duration(seconds * float64(time.Second)))
		}
	}
	return times
}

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

// checkpointOf returns the checkpoint of a partition, which has no offsets if none is stored or readable.
func (o *observation) checkpointOf(p route.Partition) offsets.Checkpoint {
	if c, stored := o.checkpoints[p]; stored {
		return c
	}
	return offsets.NotStarted(p)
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
func (o *observation) cutover(p route.Partition) cutoverOffsets {
	out := cutoverOffsets{End: o.reported(p).SourceEnd, TargetPartition: o.targetOf(p).Partition}
	if c, ok := o.started(p); ok {
		out.Source = c.SourceOffset
		out.Target = c.TargetOffset
	}
	if log := o.source.Of(p); log.Err == nil {
		out.End, out.Measured = log.End, !o.targetLost(p)
	}
	return out
}

// targetLost reports whether the target may lack records before the checkpoint of a partition. It also reads the target's
// offsets, because the worker may have stopped, or may not have noticed the loss yet.
func (o *observation) targetLost(p route.Partition) bool {
	c, started := o.started(p)
	fit := c.Fit(offsets.LogState{}, o.target.StateOf(o.targetOf(p))) // a change of the source loses no copied record
	return o.reported(p).TargetLost() || started && fit.Target != offsets.LogUnchanged
}

// promotions returns the rows that would be stored if the observed topics were promoted now.
func (o *observation) promotions(plan *Plan) map[string]*promotion {
	all := make(map[string]*promotion, len(o.topics))
	for name, topic := range o.topics {
		all[name] = &promotion{Target: topic.Target, Kind: plan.Kind, Plan: plan.ID}
	}
	for _, p := range o.parts {
		one := all[p.Topic]
		c := o.checkpoints[p]
		one.Partitions = append(one.Partitions, o.cutover(p))
		one.SourceID = cmp.Or(one.SourceID, c.SourceTopicID)
		one.TargetID = cmp.Or(one.TargetID, c.TargetTopicID)
	}
	return all
}
