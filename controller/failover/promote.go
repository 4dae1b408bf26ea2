package failover

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// checkPromotion checks a promote or a failover before it starts, and sets the forecast.
func (d *draft) checkPromotion(ctx context.Context) (*findings, error) {
	p := &d.plan
	d.deps.Mirror.CommitCheckpoints(ctx)
	o, err := d.observe(ctx, p.Mapping, true)
	if err != nil {
		return nil, err
	}
	synced, err := d.groupStatus()
	if err != nil {
		return nil, err
	}
	f := checkFailover(o)
	if p.Kind == Promote {
		f = checkPromote(o)
		d.checkStalledTransactions(ctx, f, openTransactions(o))
		if missing, found := status.Find(o.status.Route.Conditions, status.TopicMissing); found {
			d.notes = append(d.notes, finding{rule: rule{code: missing.Code}, condition: missing, examples: []string{missing.Message}})
		}
	}
	f.checkGroups(synced, o, p.Kind)
	f.checkEarlyWrites(o)
	p.WithSource = o.source.err == nil
	p.Partitions, p.Groups = partitionsOf(o.promotions(&p.Plan)), groupsOf(synced, o.topics, p.Kind == Promote)
	return f, nil
}

// groupStatus returns the latest result of group sync, or nil if group sync is off.
func (t *term) groupStatus() (synced *groupsync.Status, err error) {
	if t.deps.Groups != nil {
		synced, err = t.deps.Groups.Status()
	}
	return synced, err
}

// checkStalledTransactions refuses a promote if a transaction stays open for the quiet period. A producer that commits
// regularly also has open transactions, and the promote waits for that producer to stop.
func (d *draft) checkStalledTransactions(ctx context.Context, f *findings, open map[route.Partition]route.Offset) {
	for deadline := time.Now().Add(d.cfg.Quiet); len(open) > 0 && time.Now().Before(deadline) && backoff.Sleep(ctx, d.cfg.Poll); {
		now := d.deps.Source.describe(ctx, d.plan.Topics, d.cfg.ReadTimeout)
		maps.DeleteFunc(open, func(p route.Partition, stable route.Offset) bool { return now.of(p).LastStable > stable })
	}
	for _, p := range slices.SortedFunc(maps.Keys(open), route.Partition.Compare) {
		f.addPartition(rule{code: status.OpenTransaction, effect: refuses}, p, fmt.Sprintf("from offset %d", open[p]))
	}
}

// drain waits until the source has stopped growing and the stored checkpoints are at its end.
func (r *run) drain(ctx context.Context, p *storedPlan) (*findings, error) {
	_, f, err := r.checkDrained(ctx, p)
	return f, err
}

func (r *run) checkDrained(ctx context.Context, p *storedPlan) (*observation, *findings, error) {
	r.deps.Mirror.CommitCheckpoints(ctx)
	o, err := r.observe(ctx, p.Mapping, true)
	if err != nil {
		return nil, nil, err
	}
	// The producers come first in the message, because they are the cause of the other findings.
	f := &findings{}
	if !r.activity.check(f, o, time.Now(), r.cfg.Quiet, false) {
		err = errWatching
	}
	*f = append(*f, *checkPromote(o)...)
	return o, f, err
}

// flush waits until the target has acknowledged the records that the workers had fetched at the first attempt. After the
// deadline, unacknowledged records cause only a warning, because a failover must not fail.
func (r *run) flush(ctx context.Context, p *storedPlan) (*findings, error) {
	verdict, err := r.deps.Mirror.Status(ctx)
	if err != nil {
		return nil, err
	}
	if r.fetched == nil {
		r.fetched = map[route.Partition]route.Offset{}
		for i := range verdict.Partitions {
			r.fetched[verdict.Partitions[i].Source()] = verdict.Partitions[i].Position
		}
	}
	unwritten := rule{code: status.Lagging, effect: waits, summary: "workers hold records that the target has not acknowledged"}
	paused := rule{
		code: status.PartitionPaused, effect: waits, forceable: true, summary: "paused partitions have records in spill files",
		remedy: "Resume them, or add `--force`.",
	}
	if time.Now().After(p.Deadline) {
		unwritten.effect, paused.effect = warns, warns
	}
	f := &findings{}
	for _, name := range p.Topics {
		for n := range p.Mapping[name].Partitions {
			partition := route.Partition{Topic: name, Partition: n}
			s := find(verdict, partition)
			switch spilled := s.SpilledBytes > 0; {
			case sending(s) && s.Acked < min(s.Position, r.fetched[partition]):
				f.addPartition(unwritten, partition, "")
			case sending(s) || s.Acked >= max(0, s.Position):
			case s.State == status.StatePaused && spilled:
				f.addPartition(paused, partition, "")
			case spilled || r.cfg.Spills && s.State != status.StatePaused: // a partition cannot start without the source, so waiting is useless
				f.addPartition(rule{
					code: status.RecordsMissing, effect: warns,
					summary: "partitions are not running, so the records in their spill files were not written to the target",
					remedy:  "Keep `worker.spill.dir`, because it may have the only copy of these records.",
				}, partition, "")
			}
		}
	}
	return f, nil
}

// addNewTopics extends a plan by the selected topics that were created while it was waiting. The applications of these
// topics move too, and the topics would otherwise be neither drained nor promoted.
func (r *run) addNewTopics(ctx context.Context, p *storedPlan) error {
	r.discover(ctx)
	mirrored, err := r.topics(ctx)
	if err != nil {
		return err
	}
	promoted := r.state.Load().promoted
	// The names of the request are included, so that each pattern still matches a topic.
	names, err := match(p.Patterns, slices.Concat(p.Topics, slices.Collect(maps.Keys(promoted)), slices.Collect(maps.Keys(mirrored))))
	if err != nil {
		return err
	}
	p.Mapping = maps.Clone(p.Mapping)
	for _, name := range names {
		if _, planned := p.Mapping[name]; !planned && promoted[name] == nil {
			p.Mapping[name] = mirrored[name]
		}
	}
	p.Topics, p.Totals.Topics = slices.Sorted(maps.Keys(p.Mapping)), len(p.Mapping)
	return nil
}

// syncGroups runs the last round of group sync, and stores its result for the report.
func (r *run) syncGroups(ctx context.Context, p *storedPlan) (f *findings, err error) {
	if p.Kind == Promote {
		if err = r.addNewTopics(ctx, p); err != nil {
			return nil, err
		}
	}
	var synced *groupsync.Status
	if r.deps.Groups != nil {
		if synced, err = r.deps.Groups.SyncNow(ctx, groupsync.Request{}); err != nil {
			return nil, err
		}
	}
	var o *observation
	if p.Kind == Promote { // a producer may have started again
		o, f, err = r.checkDrained(ctx, p)
	} else if o, err = r.observe(ctx, p.Mapping, false); err == nil {
		f = checkFailover(o)
	}
	if err != nil {
		return f, err
	}
	f.checkGroups(synced, o, p.Kind)
	if len(f.list(waits, fails, p.Force)) > 0 {
		return f, nil
	}
	groups := groupsOf(synced, p.Mapping, p.Kind == Promote)
	p.Mapping = o.topics
	p.Totals.setGroups(groups)
	p.GroupChunks, err = r.saveReport(ctx, p.ID, partGroups, groups)
	return f, err
}

// stop marks the topics as promoted before it stops them, so that a stopped topic cannot be added again.
func (r *run) stop(ctx context.Context, p *storedPlan) (*findings, error) {
	promoted, topics := r.state.Load().promoted, maps.Clone(p.Mapping)
	maps.DeleteFunc(topics, func(name string, _ Topic) bool { return promoted[name] != nil })
	if len(topics) > 0 {
		o, err := r.observe(ctx, topics, false) // the last chance to get the source's log end offsets from the workers
		if err != nil {
			return nil, err
		}
		rows, now := map[string]row{}, time.Now().UTC()
		for name, one := range o.promotions(&p.Plan) {
			one.At, rows[keyPromoted+name] = now, row{Promoted: one}
		}
		if err := r.put(ctx, rows); err != nil {
			return nil, err
		}
	}
	return &findings{}, r.deps.Mirror.Stop(ctx, p.Topics)
}

// concurrentScans limits the partitions whose logs are read at the same time.
const concurrentScans = 8

// record stores the final cutover offsets, after the workers have stopped.
func (r *run) record(ctx context.Context, p *storedPlan) (*findings, error) {
	if err := r.deps.Mirror.Stopped(ctx, p.Topics); err != nil {
		return nil, err
	}
	o, err := r.observe(ctx, p.Mapping, p.WithSource)
	if err != nil {
		return nil, err
	}
	before, promoted, rows := r.state.Load().promoted, o.promotions(&p.Plan), map[string]row{}
	var scans errgroup.Group
	scans.SetLimit(concurrentScans)
	for name := range promoted {
		if before[name] == nil {
			return nil, refusal(rule{code: status.NotPromoted}, name)
		}
	}
	for name, one := range promoted {
		one.At, one.Recorded, rows[keyPromoted+name] = before[name].At, true, row{Promoted: one}
		for n := range one.Partitions {
			if c := &one.Partitions[n]; c.End < 0 && n < len(before[name].Partitions) {
				c.End = before[name].Partitions[n].End
			}
			scans.Go(func() error {
				return r.findCopies(ctx, o, route.Partition{Topic: name, Partition: int32(n)}, &one.Partitions[n])
			})
		}
	}
	if err = scans.Wait(); err != nil {
		return nil, err
	}
	if err = r.put(ctx, rows); err != nil {
		return nil, err
	}
	parts, f := partitionsOf(promoted), &findings{}
	f.checkEarlyWrites(o)
	limited, cancel := context.WithTimeout(ctx, r.cfg.ReadTimeout)
	defer cancel()
	if markErr := r.deps.Mirror.MarkPromoted(limited); markErr != nil { // a failover must not wait for a group coordinator
		f.add(rule{code: status.PromotionNotMarked, effect: warns}, markErr.Error())
	}
	for i := range parts {
		if one := &parts[i]; one.SourceEnd > one.SourceOffset {
			f.addPartition(rule{
				code: status.RecordsMissing, effect: warns, summary: "the source has records that were not mirrored",
				remedy: "`causeway failback --dry-run --export-stranded FILE` saves them.",
			}, one.source(), fmt.Sprintf("offsets %d to %d", one.SourceOffset, one.SourceEnd-1))
		}
	}
	p.Totals.setPartitions(parts)
	p.PartitionChunks, err = r.saveReport(ctx, p.ID, partPartitions, parts)
	return f, err
}

// findCopies moves the target offset of a cutover past the mirrored records that follow the checkpoint. A worker
// wrote those records and then crashed, and no later worker could compare them with the source.
func (r *run) findCopies(ctx context.Context, o *observation, p route.Partition, c *cutover) error {
	at, started := o.started(p)
	target := o.targetOf(p)
	log := o.target.of(target)
	switch {
	case !started || o.target.missing(target):
		return o.target.err
	case log.Err != nil:
		return fmt.Errorf("list the offsets of target partition %s: %w", target, log.Err)
	case log.End <= at.TargetOffset, at.Foreign, at.TargetOffset < 0 && !at.Idempotent(): // the last two have no target offset
		c.Target = log.End
		return nil
	case !at.Idempotent(): // nothing distinguishes the copies from the records of applications
		return nil
	}
	end, unconfirmed, err := r.deps.Target.endOfCopies(ctx, target, &at)
	if err != nil {
		return fmt.Errorf("read target partition %s: %w", target, err)
	}
	c.Target, c.Unconfirmed, c.Sequence = end, unconfirmed, offsets.Plus(at.Sequence, int32(unconfirmed))
	if at.TargetOffset < 0 {
		c.Sequence = -1
	}
	return nil
}

// releaseAttempts limits the attempts of the release step, because its error may be permanent and may concern a topic
// outside the plan.
const releaseAttempts = 5

// release applies the topic configs and ACLs that were withheld, and emits a topic_promoted event for each topic.
func (r *run) release(ctx context.Context, p *storedPlan) (*findings, error) {
	f := &findings{}
	if r.deps.Configs != nil {
		unapplied := rule{
			code: status.ConfigDiffers, effect: warns, summary: "topic configs or ACLs were not applied on the target",
			remedy: "Apply them manually.",
		}
		var topics []metasync.Topic
		for _, name := range p.Topics {
			if err := r.deps.Mirror.Permit(name, p.Mapping[name].Target); err != nil {
				f.add(unapplied, err.Error())
				continue
			}
			topics = append(topics, metasync.Topic{Source: name, Target: p.Mapping[name].Target, Partitions: p.Mapping[name].Partitions})
		}
		// The last attempt does not read the source, which may have been lost since the plan started.
		last := r.attempts >= releaseAttempts-1
		released, err := r.deps.Configs.Release(ctx, metasync.Request{Cutover: p.ID, Topics: topics, WithSource: p.WithSource && !last})
		blocked := released.Unapplied
		switch {
		case err != nil && !last:
			return nil, err
		case err != nil:
			f.add(unapplied, err.Error())
		case last && p.WithSource:
			f.add(unapplied, p.Steps[p.current()].Detail)
		}
		for i := range blocked {
			f.add(unapplied, blocked[i].String()+" ("+blocked[i].Reason+")")
		}
	}
	for _, name := range p.Topics {
		r.deps.Events.Emit(events.Event{
			Type: events.TopicPromoted, Severity: events.Info, Topic: name, Reason: "cutover " + p.ID,
			Message: fmt.Sprintf("topic %s is no longer mirrored; applications may now write to topic %s on %s", name, p.Mapping[name].Target, p.Target),
		})
	}
	return f, nil
}
