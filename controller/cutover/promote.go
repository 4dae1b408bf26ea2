package cutover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/boundary"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// checkPromotion checks a promote or a failover before it starts, and sets the forecast.
func (d *draft) checkPromotion(ctx context.Context) error {
	a := d.plan
	var reading sync.WaitGroup
	defer reading.Wait()
	if a.Kind == Promote && d.deps.Inventory != nil {
		reading.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, d.cfg.ReadTimeout)
			defer cancel()
			_ = d.deps.Inventory.Refresh(ctx) // Uncovered reports a result that is too old
		})
	}
	o, err := d.observeCommitted(ctx, a)
	if err = cmp.Or(err, d.readGaps(ctx)); err != nil {
		return err
	}
	o.gaps = d.knownGaps()
	a.WithSource = o.source.Err == nil
	a.setPartitions(o.promotions(&a.Plan))
	if a.Reverse {
		d.checkPartitionCounts(o)
	}
	if a.Kind == Failover {
		a.findings = *checkFailover(o.findFillers(ctx, d.deps.Target, d.cfg.ReadTimeout), &a.Plan)
	} else {
		a.findings = *checkPromote(o, &a.Plan)
		if !a.movesClients() { // the clients of gateways write until the hold
			a.activity.check(new(findings), o, time.Now(), d.cfg.Quiet, false)
			d.checkStalledTransactions(ctx, refuses, openTransactions(o))
		} else if d.req.DryRun { // awaitReady waits for them
			d.checkStalledTransactions(ctx, waits, openTransactions(o))
		}
		if missing, found := status.Find(o.status.Route.Conditions, status.TopicMissing); found {
			d.notes.addCondition(rule{}, &missing)
		}
	}
	if o.target.Err != nil || a.Kind == Promote && !a.WithSource { // the other findings would only be consequences
		return nil
	}
	synced, err := d.syncNow(ctx, a.storedPlan)
	if err != nil {
		return err
	}
	d.checkOffsets(a, o, nil)
	a.delayApplications(synced, o)
	a.checkGroups(synced, o, a.Kind, d.recordEnds(ctx, a, o))
	a.addGroups(groupsIn(synced, o.selects, a.Kind == Promote))
	d.checkOtherGateways(ctx, o)
	d.checkApplications(synced, o)
	if a.movesClients() {
		if a.Kind == Promote {
			a.omitRunningClients()
		}
		if a.Kind == Promote && !d.req.DryRun {
			d.notes.omit(status.OffsetMetadataDropped) // drainHeld reports it for the last commits
		}
		d.surveyClients(ctx, a, o, synced)
	}
	reading.Wait()
	if d.deps.Inventory != nil {
		d.notes.addUncovered(d.deps.Inventory.Uncovered(a.names()), a.Kind)
	}
	if d.req.DryRun {
		d.checkConnectors(ctx, a, o.completeUntil())
		ctx, cancel := context.WithTimeout(ctx, d.cfg.ReadTimeout)
		defer cancel()
		if err := d.applyWithheld(ctx, a, metasync.Request{WithSource: a.WithSource, DryRun: true}); err != nil {
			a.add(rule{
				code:    status.SyncFailed,
				summary: "the changes of topic configs and ACLs cannot be listed",
			}, err.Error())
		}
	}
	return nil
}

// syncNow runs a round of group sync. It returns nil if group sync is off.
func (t *term) syncNow(ctx context.Context, p *storedPlan) (synced *groupsync.Status, err error) {
	if t.deps.Groups != nil {
		synced, err = t.deps.Groups.SyncNow(ctx, groupsync.Request{WithoutSource: !p.WithSource})
	}
	return synced, err
}

// checkStalledTransactions adds the transactions that stay open for the quiet period. A producer that commits
// regularly also has open transactions, and the promote waits for that producer to stop.
func (d *draft) checkStalledTransactions(ctx context.Context, e effect, open map[route.Partition]route.Offset) {
	for deadline := time.Now().Add(d.cfg.Quiet); len(open) > 0 && time.Now().Before(deadline) && backoff.Sleep(ctx, d.cfg.Poll); {
		now := d.deps.Source.Describe(ctx, d.plan.names(), d.cfg.ReadTimeout)
		maps.DeleteFunc(open, func(p route.Partition, stable route.Offset) bool { return now.Of(p).LastStable > stable })
	}
	for _, p := range slices.SortedFunc(maps.Keys(open), route.Partition.Compare) {
		d.plan.addPartition(rule{code: status.OpenTransaction, effect: e}, p, fmt.Sprintf("from offset %d", open[p]))
	}
}

// drain waits until the source has stopped growing and the stored checkpoints are at its end.
func (r *run) drain(ctx context.Context, a *attempt) error {
	_, err := r.checkDrained(ctx, a)
	return err
}

func (r *run) checkDrained(ctx context.Context, a *attempt) (*observation, error) {
	o, err := r.observeCommitted(ctx, a)
	if err != nil {
		return nil, err
	}
	f := checkPromote(o, &a.Plan)
	if !a.activity.check(&a.findings, o, time.Now(), r.cfg.Quiet, false) {
		err = errWatching
	}
	a.findings = append(a.findings, *f...) // the producers come first, because they are the cause of the other findings
	return o, err
}

// flush waits until the target has acknowledged the records that the workers had fetched at the first attempt. After the
// deadline, unacknowledged records cause only a warning, because a failover must not fail.
func (r *run) flush(ctx context.Context, a *attempt) error {
	verdict, err := r.deps.Mirror.Status(ctx)
	if err != nil {
		return err
	}
	if r.fetched == nil {
		r.fetched = map[route.Partition]route.Offset{}
		for i := range verdict.Partitions {
			r.fetched[verdict.Partitions[i].Source()] = verdict.Partitions[i].Position
		}
	}
	unwritten := rule{
		code:    status.Lagging,
		effect:  delays,
		summary: "workers hold records that {target} has not acknowledged",
	}
	paused := rule{
		code:       status.PartitionPaused,
		effect:     delays,
		acceptable: true,
		summary:    "paused partitions have records in spill files",
		remedy:     "Resume them.",
	}
	if time.Now().After(a.Deadline) {
		unwritten.effect, paused.effect = warns, warns
	}
	f := &a.findings
	topics := a.topics()
	for _, name := range a.names() {
		for n := range topics[name].Partitions {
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
					code:    status.RecordsMissing,
					effect:  warns,
					summary: "partitions are not running, so the records in their spill files were not written to the target",
					remedy:  "Keep `worker.spill.dir`, because it may have the only copy of these records.",
				}, partition, "")
			}
		}
	}
	return nil
}

// addNewTopics extends a plan by the selected topics that were created while it was waiting. The applications of these
// topics move too, and the topics would otherwise be neither drained nor promoted.
func (r *run) addNewTopics(ctx context.Context, a *attempt) error {
	if a.Kind == Promote {
		_ = r.discover(ctx)
	}
	mirrored, err := r.topics(ctx)
	if err != nil {
		return err
	}
	s := r.state.Load()
	// The names of the request are included, so that each pattern still matches a topic.
	names, err := match(a.Patterns, slices.Concat(a.Topics, slices.Collect(maps.Keys(s.promoted)), slices.Collect(maps.Keys(mirrored))))
	for _, name := range names {
		_, planned := a.Progress[name]
		if !planned && s.promoted[name] == nil && !s.busy(name) {
			a.include(name, mirrored[name])
		}
	}
	return err
}

// syncGroups runs the last round of group sync, and adds its result to the report.
func (r *run) syncGroups(ctx context.Context, a *attempt) error {
	if err := r.addNewTopics(ctx, a); err != nil {
		return err
	}
	synced, err := r.syncNow(ctx, a.storedPlan)
	if err != nil {
		return err
	}
	var o *observation
	if a.Kind == Promote { // a producer may have started again
		o, err = r.checkDrained(ctx, a)
	} else if o, err = r.observe(ctx, a.topics(), false); err == nil {
		a.findings, r.complete = *checkFailover(o.findFillers(ctx, r.deps.Target, r.cfg.ReadTimeout), &a.Plan), o.completeUntil()
	}
	if err != nil || len(o.topics) == 0 {
		return err
	}
	a.delayApplications(synced, o)
	a.checkGroups(synced, o, a.Kind, r.recordEnds(ctx, a, o))
	a.addGroups(groupsIn(synced, o.selects, a.Kind == Promote))
	for name, topic := range o.topics {
		a.include(name, topic)
	}
	return nil
}

// promotePatterns ends discovery if a plan covers the whole route.
func (t *term) promotePatterns(ctx context.Context, p *Plan) error {
	return t.update(ctx, func(s *state) (rows map[string]row, _ error) {
		if p.WholeRoute && s.patterns == patternsHere {
			rows = map[string]row{keyRoute: {Patterns: patternsPromoted}}
		}
		return rows, nil
	})
}

// stop marks the topics as promoted before it stops them, so that a stopped topic cannot be added again.
func (r *run) stop(ctx context.Context, a *attempt) error {
	if err := r.promotePatterns(ctx, &a.Plan); err != nil {
		return err
	}
	promoted := r.state.Load().promoted
	topics := a.topics()
	maps.DeleteFunc(topics, func(name string, _ Topic) bool { return promoted[name] != nil })
	if len(topics) > 0 {
		o, err := r.observe(ctx, topics, false) // the last chance to get the source's log end offsets from the workers
		if err != nil {
			return err
		}
		rows := map[string]row{}
		now := time.Now().UTC()
		for name, one := range o.promotions(&a.Plan) {
			one.At, rows[keyPromoted+name] = now, row{Promoted: one}
		}
		if err := r.put(ctx, rows); err != nil {
			return err
		}
	}
	return r.deps.Mirror.Stop(ctx, a.names())
}

// record fences the workers, and stores where the mirrored records end.
func (r *run) record(ctx context.Context, a *attempt) error {
	// A worker that confirms its stop needs no fence, which would take a target offset.
	if remaining := time.Until(r.waiting[a.position].since.Add(r.cfg.StopTimeout)); remaining > 0 {
		limited, cancel := context.WithTimeout(ctx, remaining)
		defer cancel()
		if err := r.deps.Mirror.Stopped(limited, a.names()); err != nil && limited.Err() == nil {
			return err
		}
	}
	topics, err := r.promotedTopics(a.topics())
	if err != nil {
		return err
	}
	o, err := r.observeLogs(ctx, topics, false)
	if err != nil || !a.checkTarget(o) {
		return err
	}
	parts, err := r.fenceWorkers(ctx, a, o)
	if err != nil {
		return err
	}
	if err = r.recordEndings(ctx, a, o, parts); err != nil || len(o.topics) == 0 {
		return err
	}
	for i := range parts {
		o.checkpoints[parts[i].Checkpoint.Partition] = parts[i].Checkpoint
	}
	limited, cancel := context.WithTimeout(ctx, r.cfg.ReadTimeout)
	defer cancel()
	if err := r.deps.Mirror.MarkPromoted(limited); err != nil { // a failover must not wait for a group coordinator
		a.add(rule{code: status.PromotionNotMarked, effect: warns}, err.Error())
	}
	if a.movesClients() { // they do not wait for the comparison of the logs
		return nil
	}
	return r.reportOffsets(ctx, a, o)
}

// reportOffsets adds the cutover offsets of recorded topics to the report. With the source, it proves them first.
func (r *run) reportOffsets(ctx context.Context, a *attempt, o *observation) (err error) {
	m := &measurement{}
	if a.WithSource { // the watcher repeats a failed measurement
		if o, err = r.observeLogs(ctx, o.topics, true); err == nil {
			m, err = r.measure(ctx, o, forReport)
		}
		if err != nil {
			return err
		}
	}
	promoted := maps.Clone(r.state.Load().promoted)
	maps.DeleteFunc(promoted, func(name string, _ *promotion) bool { return !o.selects(name) })
	a.setPartitions(promoted)
	o.gaps = r.knownGaps()
	a.checkGaps(o, warns)
	r.checkOffsets(a, o, m.boundaries)
	for _, p := range partitionsOf(promoted) {
		if p.Missing < 0 && (p.SourceEnd > p.SourceOffset || a.Kind == Promote) {
			a.addPartition(rule{code: status.StrandedUnknown}, p.source(), fmt.Sprintf("from offset %d", p.SourceOffset))
		}
	}
	return nil
}

// promotedTopics returns topics with the partition counts of their promotions. Stored plans must not touch other topics.
func (t *term) promotedTopics(topics map[string]Topic) (map[string]Topic, error) {
	stored := t.state.Load().promoted
	for name, topic := range topics {
		if stored[name] == nil || stored[name].Target != topic.Target {
			return nil, refusal(rule{code: status.NotPromoted}, name)
		}
		topics[name] = Topic{Target: topic.Target, Partitions: int32(len(stored[name].Partitions))}
	}
	return topics, nil
}

// cannotRecord is the rule for a partition that delays its topic in a step that must be finished.
func cannotRecord() rule {
	return rule{
		code:    status.TargetPartitionOffline,
		effect:  delays,
		summary: "partitions cannot be read or fenced on {target}",
		remedy:  "Repair {target}.",
	}
}

// fenceWorkers fences the observed partitions. It delays the topics for which that fails, and omits them from the observation.
func (t *term) fenceWorkers(ctx context.Context, a *attempt, o *observation) (parts []boundary.CutPartition, err error) {
	for _, p := range o.parts {
		if err := o.target.Offline(o.targetOf(p)); err != nil {
			a.addPartition(cannotRecord(), p, err.Error())
		}
	}
	o.omit(a.delayed(&a.Plan))
	targets := map[route.Partition]route.Partition{}
	for _, p := range o.parts {
		if to := o.targetOf(p); t.deps.Mirror.Permit(p.Topic, to.Topic) == nil { // stored state must not fence the producers of other topics
			targets[p] = to
		}
	}
	results := boundary.Fence(ctx, t.deps.Store, t.deps.Target, targets)
	unfenced := map[string]string{}
	for _, p := range o.parts {
		result, permitted := results[p]
		if !permitted || errors.Is(result.Err, offsets.ErrCorrupt) { // no retry can help, and no worker can start the partition
			reason := cmp.Or(result.Err, route.ErrNotAllowed).Error()
			result = boundary.Fenced{Checkpoint: o.checkpointOf(p), Unfenced: []string{"of partition " + p.String()}, Reason: reason}
		} else if result.Err != nil {
			a.addPartition(cannotRecord(), p, result.Err.Error())
		}
		for _, worker := range result.Unfenced {
			unfenced[worker] = result.Reason
		}
		parts = append(parts, boundary.CutPartition{
			Checkpoint: result.Checkpoint,
			Target:     o.targetOf(p),
			Returned:   o.state.returned[p.Topic],
		})
	}
	if len(unfenced) > 0 { // the end of a worker's session is then the best evidence that it has stopped
		if err = t.deps.Mirror.Stopped(ctx, a.names()); err != nil {
			return nil, err
		}
	}
	for _, worker := range slices.Sorted(maps.Keys(unfenced)) {
		a.add(rule{
			code:    status.FenceUnavailable,
			summary: "workers have not confirmed their stop and are not fenced, so they could still write to {target}",
			remedy:  "Make sure that these processes have exited before applications write to {target}.",
		}, "worker "+worker+" ("+unfenced[worker]+")")
	}
	o.omit(a.delayed(&a.Plan))
	return slices.DeleteFunc(parts, func(p boundary.CutPartition) bool { return !o.selects(p.Checkpoint.Partition.Topic) }), nil
}

// recordEndings stores the endings of fenced partitions, and the gaps before them.
func (t *term) recordEndings(ctx context.Context, a *attempt, o *observation, parts []boundary.CutPartition) error {
	limited, cancel := context.WithTimeout(ctx, attemptTimeout*3/4) // a long search for fillers must not fail the other topics
	defer cancel()
	endings, failed := boundary.FindEndings(limited, t.deps.Target, parts)
	_, readable := boundary.EachPartition(parts, func(p *boundary.CutPartition) (struct{}, error) {
		p.Ending = endings[p.Checkpoint.Partition]
		return struct{}{}, t.deps.Target.DeleteFillers(limited, p, t.deps.Mirror.Permit)
	})
	for i := range parts {
		part := &parts[i]
		p := parts[i].Checkpoint.Partition
		part.Ending = endings[p]
		if failed[p] != nil {
			a.addPartition(cannotRecord(), p, failed[p].Error())
		} else if err := readable[p]; err != nil {
			a.addPartition(readableFillers(part.Checkpoint.Padding), p, fmt.Sprintf("offset %d: %v", part.Ending.End, err))
		}
	}
	o.omit(a.delayed(&a.Plan))
	s := t.state.Load()
	rows := map[string]row{}
	gaps := map[string][]offsets.Gap{}
	for name := range o.topics {
		one := s.promoted[name].clone()
		one.Recorded, rows[keyPromoted+name] = true, row{Promoted: one}
	}
	for i := range parts {
		part := &parts[i]
		p := parts[i].Checkpoint.Partition
		if !o.selects(p.Topic) {
			continue
		}
		c := &rows[keyPromoted+p.Topic].Promoted.Partitions[p.Partition]
		*c = cutoverOffsets{
			Source:          part.FirstUnmirrored(),
			Target:          part.Ending.Next,
			End:             c.End,
			Reported:        c.End,
			TargetPartition: part.Target.Partition,
			Ending:          part.Ending,
		}
		gaps[p.Topic] = append(gaps[p.Topic], part.Ending.Gaps...)
	}
	if err := t.addGaps(ctx, gaps); err != nil {
		return err
	}
	return t.put(ctx, rows)
}

// releaseAttempts limits the attempts of the release step, because its error may be permanent and may concern a topic
// outside the plan.
const releaseAttempts = 5

func unapplied() rule {
	return rule{
		code:    status.ConfigDiffers,
		summary: "topic configs or ACLs are not applied on {target}",
		remedy:  "Apply them manually.",
	}
}

// release applies the topic configs and ACLs that were withheld, and emits a topic_promoted event for each topic.
func (r *run) release(ctx context.Context, a *attempt) error {
	// The last attempt does not read the source, which may have been lost since the plan started.
	last := r.waiting[a.position].attempts >= releaseAttempts-1
	switch err := r.applyWithheld(ctx, a, metasync.Request{Cutover: a.ID, WithSource: a.WithSource && !last}); {
	case err != nil && !last:
		return err
	case err != nil:
		a.add(unapplied(), err.Error())
	case last && a.WithSource:
		a.add(unapplied(), a.Steps[a.position].Detail)
	}
	if err := r.moveWithoutGateways(ctx, a); err != nil {
		return err
	}
	r.checkConnectors(ctx, a, r.complete)
	topics := a.topics()
	for i, name := range a.names() {
		emitForTopic(r.deps.Events, i, events.Event{
			Type:     events.TopicPromoted,
			Severity: events.Info,
			Topic:    name,
			Reason:   "cutover " + a.ID,
			Message:  fmt.Sprintf("topic %s is no longer mirrored; applications may now write to topic %s on %s", name, topics[name].Target, a.Target),
		})
	}
	return nil
}

// maxStoredTopicEvents limits the events that one cutover stores, so that they do not displace the stored errors.
const maxStoredTopicEvents = 20

// emitForTopic emits the event of the topic with the given index in a cutover. A stored event survives a leader change.
func emitForTopic(log *events.Log, index int, e events.Event) {
	if index < maxStoredTopicEvents {
		log.EmitStored(e)
	} else {
		log.Emit(e)
	}
}

// checkConnectors lists the source connectors that must be rewound after a failover. It covers all topics of the plan,
// because the offsets and the records of a connector may be at different steps.
func (t *term) checkConnectors(ctx context.Context, a *attempt, complete map[route.Partition]time.Time) {
	if a.Kind != Failover || t.deps.Inventory == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, t.cfg.ReadTimeout)
	defer cancel()
	times := map[route.Partition]time.Time{}
	maps.Copy(times, complete)
	var topics []metasync.Topic
	for name, at := range a.Progress {
		topics = append(topics, metasync.Topic{Source: name, Target: at.Target, Partitions: at.Partitions})
	}
	for _, c := range t.deps.Inventory.ConnectorsAhead(ctx, topics, times) { // one finding each, because a finding omits examples
		a.addCondition(rule{summary: "source connector " + cmp.Or(strings.Join(c.Subjects, ""), "offsets") + " may be ahead of the mirrored records"}, &c)
	}
}

// applyWithheld calls ConfigSyncer.Release for the topics of a step, and adds the result to the plan.
func (t *term) applyWithheld(ctx context.Context, a *attempt, req metasync.Request) error {
	if t.deps.Configs == nil {
		return nil
	}
	topics := a.topics()
	req.WholeRoute = a.WholeRoute
	for _, name := range a.names() {
		if err := t.deps.Mirror.Permit(name, topics[name].Target); err != nil {
			a.add(unapplied(), err.Error())
		} else {
			req.Topics = append(req.Topics, metasync.Topic{
				Source:     name,
				Target:     topics[name].Target,
				Partitions: topics[name].Partitions,
			})
		}
	}
	released, err := t.deps.Configs.Release(ctx, req)
	for i := range released.Changes {
		a.Changes = append(a.Changes, differenceOf(&released.Changes[i]))
	}
	a.addUnapplied(unapplied(), released.Unapplied)
	for i := range released.Warnings {
		a.addCondition(rule{}, &released.Warnings[i])
	}
	return err
}

func (f *findings) addUnapplied(r rule, changes []metasync.Change) {
	for i := range changes {
		f.add(r, changes[i].String()+" ("+changes[i].Reason+")")
	}
}

// reclaim prepares the target topics of a direction that is about to mirror the given source topics again. Like the release
// step, it continues with a warning after several errors.
func (r *run) reclaim(ctx context.Context, a *attempt, direction *term, counts map[string]int32) error {
	if direction.deps.Configs == nil {
		return nil
	}
	var topics []metasync.Topic
	for name := range counts {
		if target := direction.deps.TargetName(name); target != "" && direction.deps.Mirror.Permit(name, target) == nil {
			topics = append(topics, metasync.Topic{Source: name, Target: target, Rebuilt: a.Rebuild})
		}
	}
	ctx, cancel := context.WithTimeout(ctx, r.cfg.ReadTimeout)
	defer cancel()
	blocked, err := direction.deps.Configs.Reclaim(ctx, topics)
	if err != nil && r.waiting[a.position].attempts < releaseAttempts-1 {
		return err
	}
	limits := rule{
		code:    status.ConfigDiffers,
		summary: "the timestamp configs of the new standby could not be reset, so it may reject mirrored records",
		remedy:  "`causeway sync plan` shows the configs that need a change.",
	}
	a.addUnapplied(limits, blocked)
	if err != nil {
		a.add(limits, err.Error())
	}
	return nil
}
