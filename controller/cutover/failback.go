package cutover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/boundary"
	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// includeNewTopics extends a failback that ends the promotion of a whole route by the topics that were created since.
func (t *term) includeNewTopics(ctx context.Context, a *attempt) error {
	if _, err := t.topics(ctx); err != nil {
		return err
	}
	s := t.state.Load()
	whole := true
	for _, name := range s.unsettled() {
		_, planned := a.Progress[name]
		switch one := s.promoted[name]; {
		case planned:
		case (a.WholeRoute || len(a.Patterns) == 0) && one.Recorded && !s.busy(name):
			a.include(name, Topic{Target: one.Target})
		default:
			whole = false
		}
	}
	if !whole || !t.holdsPatterns(s) {
		return nil
	}
	a.WholeRoute = a.WholeRoute || t.mirrorsNothing(s) // otherwise the cutover has ended early, and discovery stays in this direction
	found, err := t.targetTopics(ctx, s)
	if err != nil { // checkClusters describes an unreachable cluster
		a.add(rule{
			code:    status.TopicsUnknown,
			effect:  waits,
			summary: "the topics that were created on {target} are unknown",
		}, err.Error())
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(found.created)) {
		if _, planned := a.Progress[name]; !planned {
			a.include(name, found.created[name])
		}
	}
	for _, name := range found.clashing {
		a.addTopic(rule{
			code:    status.RouteConflict,
			summary: "both clusters have topics that were never mirrored, so the route leaves them out",
			remedy:  "To mirror such a topic, delete it on {source}, and run `causeway topics add TOPIC`.",
		}, name, "")
	}
	return nil
}

// observePromoted observes the topics of a failback or of an undo. A topic that was created on the target has no promotion.
func (t *term) observePromoted(ctx context.Context, a *attempt) (*observation, error) {
	s := t.state.Load()
	topics := a.topics()
	for name, topic := range topics {
		switch one := s.promoted[name]; {
		case one == nil && (a.WholeRoute || a.Kind == Failback) && t.holdsPatterns(s):
			topics[name] = Topic{Target: topic.Target}
		case one == nil || one.Target != topic.Target || !one.Recorded:
			return nil, refusal(rule{code: status.NotPromoted}, name)
		default:
			topics[name] = Topic{Target: topic.Target, Partitions: int32(len(one.Partitions))}
		}
	}
	return t.observeLogs(ctx, topics, true)
}

// failback is the result of checkFailback.
type failback struct {
	*measurement

	// inFull holds the topics that are copied from their start, or that the target has deleted. The measurement omits them.
	inFull map[string]Topic
	// deleted holds the ranges that the target has deleted before they could be copied, by source topic.
	deleted map[string][]offsets.Gap
}

// checkFailback checks that the opposite direction can start without losing or duplicating a record, and sets the report. It
// returns nil if a cluster is unreachable. With errWatching, the source has not been observed for long enough.
func (t *term) checkFailback(ctx context.Context, a *attempt) (*failback, error) {
	o, err := t.observePromoted(ctx, a)
	if err != nil {
		return nil, err
	}
	remedy := "A failback writes to {source}, so wait until it is back. If it is lost for good, run `causeway cutovers retire`."
	if o.replacement != nil && a.Rebuild {
		o.source = o.replacement
	} else if o.replacement != nil {
		remedy = "Correct its address. If {source} was replaced, `" + RebuildCommand(a.names()) + "` copies the topics to the new cluster."
	}
	if !a.checkClusters(o, remedy) {
		return nil, nil //nolint:nilnil // the findings have the cause
	}
	a.delayOffline(o, &a.Plan)
	b := &failback{inFull: map[string]Topic{}, deleted: map[string][]offsets.Gap{}}
	mirrored := map[string]bool{} // the source grows, and its records are no gaps
	for name, topic := range o.topics {
		mirrored[name] = t.mirrorsBack(topic.Target)
		if mirrored[name] && a.Rebuild {
			b.inFull[name] = topic
		} else if mirrored[name] {
			a.addTopic(rule{
				code:    status.RouteConflict,
				effect:  fails,
				summary: "the route mirrors the topics from {target} to {source} already",
				remedy:  "`causeway failback --rebuild --topics TOPIC` replaces that copy.",
			}, name, "")
		}
	}
	o.omit(mirrored)
	if b.measurement, err = t.measure(ctx, o, forSeeding); err != nil {
		return nil, err
	}
	if !a.Rebuild || a.Steps[a.position].Name != "offsets" { // the report keeps the stranded tails that the rebuild has deleted
		a.setPartitions(b.promoted)
	}
	// A source that has not grown since the cutover needs no further observation.
	unchanged := !slices.ContainsFunc(partitionsOf(b.promoted), func(p Partition) bool { return p.Missing != 0 && !o.source.Empty(p.Topic) })
	if !a.activity.check(&a.findings, o, time.Now(), t.cfg.Quiet, true) && !unchanged {
		err = errWatching
	}
	if !a.Rebuild {
		a.checkGaps(o, warns)
	}
	t.checkTopics(a, b)
	if a.Rebuild {
		if err := t.checkRebuild(ctx, a, b); err != nil {
			return nil, err
		}
	}
	a.checkBoundaries(b.measurement, &a.Plan)
	return b, cmp.Or(t.checkPartitions(ctx, a, b), err)
}

// checkNewFailback is checkFailback, and the checks that no step repeats in the same way.
func (d *draft) checkNewFailback(ctx context.Context) error {
	a := d.plan
	if err := d.includeNewTopics(ctx, a); err != nil {
		return err
	}
	b, err := d.checkFailback(ctx, a)
	if b == nil || err != nil && !isProgress(err) {
		return err
	}

	d.checkPartitionCounts(b.observation)
	if a.Rebuild {
		definitions := d.checkDefinitions(ctx, b)
		expiredBefore := d.checkTargetConfigs(ctx, b, definitions)
		d.listUniqueRecords(ctx, b, expiredBefore)
	}
	return ctx.Err()
}

// checkPartitionCounts announces what the opposite direction does with topics that have fewer partitions on the source.
func (d *draft) checkPartitionCounts(o *observation) {
	fewer := rule{code: status.PartitionsAdded}
	if !d.cfg.AddsPartitions {
		fewer = rule{
			code:    status.ConfigDiffers,
			summary: "topics need more partitions on {source}, and the route does not add any",
			remedy:  "Add them. Otherwise the topics halt, or share partitions if `route.topics.partition_mismatch` is `modulo`.",
		}
	}
	topics := d.plan.topics()
	for _, name := range d.plan.names() {
		have := len(o.source.Partitions(name))
		if saved := o.state.rebuilt(name); saved != nil && o.source.Recreated(name, saved.ID) {
			have = int(saved.Partitions)
		}
		want := len(o.target.Partitions(topics[name].Target))
		if 0 < have && have < want {
			d.notes.addTopic(fewer, name, fmt.Sprintf("from %d to %d on {source}", have, want))
		}
	}
}

// checkTopics decides which topics are copied in full, and checks that the others are the topics that were promoted.
func (t *term) checkTopics(a *attempt, b *failback) {
	sources, omitted := map[string]int{}, map[string]bool{} // sources is by target topic
	all := maps.Clone(*cmp.Or(t.watch.mirrored.Load(), &map[string]Topic{}))
	for name, one := range b.state.promoted {
		all[name] = Topic{Target: one.Target}
	}
	for _, topic := range all {
		sources[topic.Target]++
	}
	for _, name := range slices.Sorted(maps.Keys(b.topics)) {
		one := b.promoted[name]
		target := b.topics[name].Target
		if b.state.promoted[name] == nil {
			a.addTopic(rule{code: status.TopicCreatedOnTarget}, name, "")
		}
		omitted[name] = true
		switch {
		case sources[target] > 1:
			a.addTopic(cannotReverse(), name, "it shares its target topic with another topic")
		case b.target.Missing(route.Partition{Topic: target}):
			b.inFull[name] = b.topics[name]
			a.addTopic(rule{
				code:    status.TopicMissing,
				summary: "{target} lacks topics, so they are not copied",
				remedy:  "None. {source} keeps its records.",
			}, name, "")
		case a.Rebuild || one == nil && b.source.Empty(name):
			b.inFull[name] = b.topics[name]
		case one == nil || b.sourceRecreated(name):
			a.addTopic(rule{
				code:    status.TopicRecreated,
				effect:  fails,
				summary: "topics were deleted or recreated on {source}",
				remedy:  "Copy them in full with `causeway failback --rebuild --topics TOPIC`.",
			}, name, "")
		case b.target.Recreated(target, one.TargetID):
			a.addTopic(rule{
				code:       status.TopicRecreated,
				effect:     fails,
				acceptable: true,
				summary:    "topics were recreated on {target}, so their records would follow those of the old topics on {source}",
				remedy:     "Replace the old topics with `causeway failback --rebuild --topics TOPIC`.",
			}, name, "")
			fallthrough
		default:
			omitted[name] = false
		}
	}
	b.omit(omitted)
}

// seedOf returns the first checkpoint of the opposite direction for a partition that has a boundary, and whether it exists on
// the target.
func (b *failback) seedOf(p route.Partition) (seed offsets.Checkpoint, exists bool) {
	at := b.boundaries[p]
	to := b.targetOf(p)
	return at.ReverseSeed(to, b.target.Of(to).Start, b.source.Of(p).End), b.target.Of(to).Err == nil
}

// checkPartitions checks the partitions that continue at their cutover offsets.
func (t *term) checkPartitions(ctx context.Context, a *attempt, b *failback) error {
	starts := map[route.Partition]route.Offset{}
	for _, p := range b.parts {
		if to := b.targetOf(p); b.boundaries[p].Checkpoint.TargetOffset < b.target.Of(to).Start {
			starts[to] = b.target.Of(to).Start
		}
	}
	purged, err := t.deps.PurgedOnTarget(ctx, starts)
	if err != nil {
		return fmt.Errorf("read the committed offsets on %s: %w", a.Target, err)
	}
	for _, p := range b.parts {
		seed, exists := b.seedOf(p)
		if seed.Partition.Partition != p.Partition {
			a.addPartition(cannotReverse(), p, "it was mirrored to a partition with another number")
		}
		if !exists {
			continue
		}
		if from := b.boundaries[p].Checkpoint.TargetOffset; from < seed.SourceOffset && !purged[seed.Partition] {
			g := offsets.Gap{
				Kind:      offsets.GapTruncated,
				OnTarget:  true,
				TopicID:   seed.SourceTopicID,
				Partition: p.Partition,
				From:      from,
				To:        seed.SourceOffset,
			}
			g.At = time.Now().UTC()
			g.Accepted = time.Now().UTC()
			b.deleted[p.Topic] = append(b.deleted[p.Topic], g)
			a.addPartition(rule{
				code:       status.LogTruncated,
				effect:     fails,
				acceptable: true,
				summary:    "{target} has deleted records that {source} lacks",
				remedy:     "They cannot be copied.",
			}, p, fmt.Sprintf("offsets %d to %d", g.From, g.To-1))
		}
		t.checkSeed(a, p, &seed, b.target.Of(seed.Partition).Start, "Group sync translates the offsets. "+t.realignHint())
	}
	return nil
}

// gapsOf returns the current gaps of a topic. The opposite direction has them after a failback, unless its state was lost.
func (t *term) gapsOf(name, target string) []offsets.Gap {
	one := t.state.Load().promoted[name]
	opposite := t.oppositeTerm()
	if one != nil && one.Failback != "" && opposite != nil {
		if gaps := opposite.knownGaps()[target]; len(gaps) > 0 {
			return flipped(gaps)
		}
	}
	return slices.Clone(t.knownGaps()[name])
}

// findForeignOnSource stores the records that applications have written to the source since a failback, as gaps of the
// opposite direction. That direction may not have found them yet, and a rebuild lists them as stranded.
func (t *term) findForeignOnSource(ctx context.Context, opposite *term, b *failback) error {
	back := map[route.Partition]route.Partition{}
	for name, topic := range b.inFull {
		if one := b.state.promoted[name]; one != nil && one.Failback != "" && b.deletes(name) && !t.promotedBack(topic.Target, one.At) {
			for _, p := range b.source.Partitions(name) {
				back[route.Partition{Topic: topic.Target, Partition: p.Partition}] = p
			}
		}
	}
	gaps, failed, err := opposite.findForeign(ctx, t.deps.Source, b.source, back)
	if err != nil {
		return err
	}
	for p, to := range back {
		b.failed[to] = failed[p]
	}
	return opposite.addGaps(ctx, gaps)
}

// checkRebuild checks that the topics on the source can be replaced. Their records and their settings have separate checks.
func (t *term) checkRebuild(ctx context.Context, a *attempt, b *failback) error {
	opposite := t.oppositeTerm()
	if opposite != nil {
		if err := t.findForeignOnSource(ctx, opposite, b); err != nil {
			return err
		}
	}
	if b.replacement != nil && !t.mirrorsNothing(b.state) {
		a.add(rule{
			code:    status.NotPromoted,
			effect:  fails,
			summary: "{source} was replaced, but the route still has topics that are not promoted",
			remedy:  "Run `causeway failover` for them first.",
		}, "")
	}
	for _, name := range slices.Sorted(maps.Keys(b.inFull)) {
		one := b.state.promoted[name]
		target := b.inFull[name].Target
		if one != nil && len(one.abandonedTails()) > 0 && b.source.Recreated(name, one.SourceID) {
			a.addTopic(rule{
				code:    status.StrandedUnknown,
				summary: "the records that {source} had not mirrored are lost",
				remedy:  "None.",
			}, name, "")
		}
		switch {
		case one != nil && t.promotedBack(target, one.At):
			a.addTopic(cannotReverse(), name, "it was promoted to {source} in the meantime")
		case !b.deletes(name):
			continue
		case one == nil || one.Failback != "" && opposite == nil:
			a.addTopic(cannotReverse(), name, "{source} may have newer records than {target}; delete the topic on {source} if that is wrong")
		case one.mergesPartitions():
			a.addTopic(cannotReverse(), name, "partitions were mirrored to other numbers, so their keys would not return to them")
		case !t.cfg.CreatesTopics:
			a.addTopic(cannotReverse(), name, "route.topics.create is false, so the rebuild may not create the topic; recreate it on {source} yourself")
		}
		a.addTopic(rule{code: status.TopicRebuilt}, name, "")
		for _, p := range b.source.Partitions(name) {
			if err := cmp.Or(b.failed[p], b.source.Offline(p)); err != nil {
				a.addPartition(notCompared(), p, err.Error())
			}
		}
	}
	return nil
}

// deletes reports whether a rebuild deletes a topic on the source. The source keeps a topic that the target lacks.
func (b *failback) deletes(name string) bool {
	return !b.source.Empty(name) && !b.target.Missing(route.Partition{Topic: b.inFull[name].Target})
}

// topicsToDelete returns the topics that a rebuild has yet to delete, sorted.
func (b *failback) topicsToDelete() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(b.inFull)), func(name string) bool { return !b.deletes(name) })
}

// awaitSource waits until the stranded tails have stopped growing.
func (r *run) awaitSource(ctx context.Context, a *attempt) error {
	err := errors.Join(r.findUnmirrored(ctx), r.includeNewTopics(ctx, a))
	if err == nil {
		_, err = r.checkFailback(ctx, a)
	}
	return err
}

// seedOpposite replaces the checkpoints and the gaps of the opposite direction, which mirrors the topics after the next step.
func (r *run) seedOpposite(ctx context.Context, a *attempt) error {
	opposite, err := r.opposite(ctx, a)
	if err == nil && a.Reverse {
		err = errors.Join(r.findUnmirrored(ctx), r.includeNewTopics(ctx, a))
	}
	if err != nil {
		return err
	}
	b, err := r.checkFailback(ctx, a)
	if err != nil || a.blocks(&a.Plan) {
		return err
	}
	gaps, delayed := map[string][]offsets.Gap{}, a.delayed(&a.Plan) // gaps is by target topic
	for name, topic := range b.topics {
		gaps[topic.Target] = flipped(offsets.WithGaps(r.gapsOf(name, topic.Target), b.deleted[name]...))
	}
	var seeds []offsets.Checkpoint
	for _, p := range b.parts {
		if seed, exists := b.seedOf(p); exists {
			seeds = append(seeds, seed)
			gaps[seed.Partition.Topic] = withoutCopied(gaps[seed.Partition.Topic], &seed)
		}
	}
	for name, topic := range b.inFull {
		if delayed[name] {
			continue
		} else if a.Rebuild && b.deletes(name) {
			a.addTopic(rule{
				code:    status.SourceStillWritten,
				effect:  fails,
				summary: "producers have written to {source} since the topics were deleted",
				remedy:  "Stop them, and run `causeway failback --rebuild --topics TOPIC`.",
			}, name, "")
			return nil
		}
		sealed := cmp.Or(opposite.state.Load().promoted[topic.Target], &promotion{}).Partitions
		for n := range int32(max(len(sealed), len(b.target.Partitions(topic.Target)))) {
			seeds = append(seeds, boundary.FullCopySeed(route.Partition{Topic: topic.Target, Partition: n}))
		}
		own := slices.DeleteFunc(r.gapsOf(name, topic.Target), func(g offsets.Gap) bool { return g.OnTarget }) // they are copied now
		b.state.rebuilt(name).acceptDeleted(own)
		own = append(own, b.state.rebuilt(name).lostCopies(b.target, topic.Target)...)
		gaps[topic.Target] = flipped(offsets.WithGaps(own, cmp.Or(b.promoted[name], &promotion{}).abandonedTails()...))
	}
	targets := slices.Sorted(maps.Keys(gaps))
	if err = opposite.deps.Mirror.Stop(ctx, targets); err != nil {
		return err
	}
	// A cluster may have been replaced since the opposite direction last ran. checkFailback has verified both cluster IDs.
	if err = opposite.deps.Mirror.Rebind(ctx); err != nil {
		return err
	}
	if err = opposite.changeGaps(ctx, targets, func(topic string, _ []offsets.Gap) []offsets.Gap { return gaps[topic] }); err != nil {
		return err
	}
	return opposite.seed(ctx, seeds)
}

// seed replaces checkpoints of this direction. They get a new producer ID, because the target may still have the producer
// state or the fence from the last time that this direction mirrored the topics.
func (t *term) seed(ctx context.Context, seeds []offsets.Checkpoint) (err error) {
	id := int64(-1)
	if !t.cfg.AtLeastOnce {
		if id, _, err = t.deps.Target.Client.InitProducerID(ctx); err != nil {
			return fmt.Errorf("allocate a producer ID on %s: %w", t.deps.Route.Target, err)
		}
	}
	parts := make([]route.Partition, len(seeds))
	rows := map[string]row{}
	for i := range seeds {
		p := seeds[i].Partition
		parts[i] = p
		if rows[keyReturned+p.Topic].Returned == nil {
			rows[keyReturned+p.Topic] = row{Returned: &boundary.Returned{Starts: map[int32]route.Offset{}}}
		}
		one := rows[keyReturned+p.Topic].Returned
		one.Starts[p.Partition] = seeds[i].TargetOffset
		one.TargetID = cmp.Or(one.TargetID, seeds[i].TargetTopicID)
	}
	stored, unreadable := boundary.LoadEach(ctx, t.deps.Store, parts)
	requests := make([]offsets.BeginRequest, len(seeds))
	for i, p := range parts {
		err = unreadable[p]
		if err != nil && !errors.Is(err, offsets.ErrMissing) {
			return fmt.Errorf("read the checkpoint of %s: %w", p, err)
		}
		requests[i] = (offsets.BeginRequest{Next: seeds[i], ReplacesMissing: err != nil})
		if seeds[i].SourceOffset >= 0 {
			requests[i].Next.ProducerID = id
		}
		if old, exists := stored[p]; exists {
			requests[i].Old = &old
		}
	}
	if err = t.deps.Store.BeginAll(ctx, requests); err != nil {
		return fmt.Errorf("store the checkpoints for mirroring to %s: %w", t.deps.Route.Target, err)
	}
	return t.put(ctx, rows)
}

// startOpposite lets the opposite direction mirror the topics. If that direction has promoted them before, the promotion ends.
func (r *run) startOpposite(ctx context.Context, a *attempt) error {
	opposite, err := r.opposite(ctx, a)
	if err != nil {
		return err
	}
	topics := a.topics()
	target := r.deps.Target.Describe(ctx, targetsOf(topics), r.cfg.ReadTimeout)
	counts := map[string]int32{}
	failedBack := map[string]row{}
	s := r.state.Load()
	for name, topic := range topics {
		counts[topic.Target] = int32(len(target.Partitions(topic.Target)))
		if counts[topic.Target] == 0 && !target.Empty(topic.Target) {
			return fmt.Errorf("describe topic %s on %s: %w", topic.Target, a.Target, target.Of(route.Partition{Topic: topic.Target}).Err)
		}
		if s.promoted[name] == nil && s.patterns == patternsHere {
			return refusal(rule{code: status.NotPromoted}, name)
		}
		next := cmp.Or(s.promoted[name], &promotion{
			Target:   topic.Target,
			Kind:     a.Kind,
			Plan:     a.ID,
			At:       a.Started,
			Recorded: true,
		}).clone()
		next.Failback = a.ID
		next.Retired = time.Time{}
		next.Rebuilt = nil
		failedBack[keyPromoted+name] = row{Promoted: next}
	}
	if err = r.deps.Mirror.DeleteLoopMarkers(ctx, targetsOf(topics)); err != nil {
		return err
	}
	if err = r.deps.Mirror.Stop(ctx, a.names()); err != nil {
		return err
	}
	// The opposite direction needs the gateways before it has topics, because its failover cannot read this direction's state.
	if err = r.gateways.HandOver(ctx, opposite.gateways, (*gateways.View).Moved); err != nil {
		return err
	}
	// These rows are stored before the opposite direction starts. Otherwise its records would count as stranded.
	if err = r.put(ctx, failedBack); err != nil {
		return err
	}
	if opposite.idle(opposite.state.Load()) { // a direction is listed before it writes
		if err = r.deps.Opposite.SetShare(ctx, route.ShareSome); err != nil {
			return err
		}
	}
	// The step is repeated after an outage of the target, during which the opposite direction may have failed over.
	maps.DeleteFunc(counts, func(target string, _ int32) bool { return r.promotedBack(target, a.Started) })
	if len(counts) == 0 {
		return r.updateShare(ctx, opposite)
	}
	if err = r.reclaim(ctx, a, opposite, counts); err != nil {
		return err
	}
	if err = opposite.endPromotions(ctx, counts); err != nil {
		return err
	}
	if err = r.resumeDiscovery(ctx, opposite); err != nil {
		return err
	}
	opposite.refreshVerdict(ctx)
	return r.updateShare(ctx, opposite)
}

// endPromotions mirrors topics again, from the checkpoints that seed has stored. The argument holds the partition counts.
func (t *term) endPromotions(ctx context.Context, counts map[string]int32) error {
	rows := map[string]row{}
	for name := range counts {
		rows[keyPromoted+name] = row{}
	}
	if err := t.put(ctx, rows); err != nil {
		return err
	}
	if err := t.deps.Mirror.Resume(ctx, counts); err != nil {
		return err
	}
	_, err := t.topics(ctx)
	return err
}

// refreshVerdict repeats the checks whose latest results lack the topics that have just been resumed. The verdict reports a
// failure of these checks.
func (t *term) refreshVerdict(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, t.cfg.ReadTimeout)
	defer cancel()
	_ = t.deps.Mirror.Discover(ctx)
	if t.deps.Groups != nil {
		_, _ = t.deps.Groups.SyncNow(ctx, groupsync.Request{})
	}
	if t.deps.Inventory != nil {
		_ = t.deps.Inventory.Refresh(ctx)
	}
	t.checkClientBlockers(ctx)
}
