package groupsync

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/causeway-mirror/causeway/internal/cmdline"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

const (
	reasonActive = "the group has members on the target"
	reasonStayed = "the group has not run on the source, and continues at its own offset on the target"
	reasonStale  = "the source offset is the last known one, and the group may have read further since then"
)

func reasonTargetWins(routeName, group string) string {
	return "a consumer or an operator has committed this offset on the target; " +
		"it is kept until the group moves past it on the source, or until you run " +
		cmdline.WithGroup(route.CommandLine(routeName, "groups sync GROUP --force --topics TOPIC"), group)
}

func reasonOtherRoute(routeName, group string) string {
	return "another route syncs this group to the same target partition; exclude the group from one of the routes, " +
		"or run " + cmdline.WithGroup(route.CommandLine(routeName, "groups sync GROUP --force"), group) +
		" if the other route no longer exists"
}

// plan holds the outcome of a round for one group.
type plan struct {
	*round

	name     string
	memory   *memory
	onTarget groups.Offsets
	obstacle Result // applies to all partitions; its state is empty if there is none

	stale        bool            // the source offsets are the last known ones
	ranOnSource  map[string]bool // by source topic; see hasRunOnSource
	sourceTopics map[string]bool // see readsOnSource

	rows        []Partition
	commits     groups.Offsets
	syncRecords syncRecords // the sync records of the commits
	unsynced    map[route.Partition]unsyncedRecord
}

func (p *plan) routeName() string { return p.deps.Route.ID().Name }

// plan decides about all offsets of a group.
func (r *round) plan(name string) *plan {
	p := &plan{round: r, name: name, memory: r.term.groups[name], commits: groups.Offsets{}, syncRecords: syncRecords{}}
	p.unsynced = map[route.Partition]unsyncedRecord{}
	var err error
	if p.onTarget, err = r.target.group(name); err != nil {
		p.obstacle = failure(TargetUnavailable, err)
	} else {
		p.obstacle = p.otherApplication()
	}
	if p.obstacle.State == "" && r.target.listing.Groups[name].Active() {
		p.obstacle = resultOf(ActiveOnTarget, reasonActive)
	}
	_, err = r.source.group(name)
	p.stale = err != nil
	p.rows = make([]Partition, 0, len(p.memory.commits))
	for _, source := range p.partitionsToSync() {
		if p.memory.commits[source].deletion != nil && !p.isPromoted(source.Topic) {
			p.planRemoval(source)
			continue
		}
		correct := p.planPartition(source)
		p.addUnsynced(source)
		p.renew(source, correct)
	}
	p.markPending()
	return p
}

// addRow adds a row, and returns it.
func (p *plan) addRow(source route.Partition, offset route.Offset, result Result, effect Effect) *Partition {
	target := p.partition(source).target
	p.rows = append(p.rows, Partition{
		Topic:           source.Topic,
		Partition:       source.Partition,
		SourceOffset:    p.memory.commits[source].offset,
		TargetTopic:     target.Topic,
		TargetPartition: target.Partition,
		TargetOffset:    offset,
		Result:          result,
		Effect:          effect,
		before:          effect,
		reversed:        p.topics[source.Topic].reversed,
		copyOnly:        p.topics[source.Topic].CopyOnly,
		cause:           result.Problem.cause(),
		ReadOnSource:    p.source.reads(p.name, source.Topic),
	})
	return &p.rows[len(p.rows)-1]
}

// partitionsToSync returns the source partitions for which the group needs an offset on the target. It adds the rows of
// the partitions whose target partition is unknown or shared.
func (p *plan) partitionsToSync() []route.Partition {
	out := make([]route.Partition, 0, len(p.memory.commits))
	moved := false // the group's offsets in the copies have then moved with it
	for source := range p.memory.commits {
		moved = moved || p.cutovers.Promoted[source.Topic]
	}
	for source, c := range p.memory.commits {
		if p.ignores(p.name, source.Topic) || moved && p.topics[source.Topic].reversed {
			continue
		}
		switch s := p.partition(source); {
		case c.synced && (p.topics[source.Topic].reversed || s.obstacle.Problem == TopicNotMirrored || s.obstacle.Problem == CopyOfTarget):
			// The topic is another route's copy, and no consumer has committed the offset.
		case s.shared != "":
			row := p.addRow(source, route.NoOffset, resultOf(SharedPartition, s.shared), UnknownEffect())
			if current, exists := p.onTarget[s.target]; exists {
				row.TargetOffset = current.Offset
			}
		case s.target.Partition >= 0:
			out = append(out, source)
		case !p.stale || !p.keepReversed(source, c):
			row := p.addRow(source, route.NoOffset, s.obstacle, UnknownEffect())
			row.routine = p.awaitsResume(row)
			// As in a partition that exists, no repair could sync the offset while the group has members on the target.
			_, mirrored := p.topics[source.Topic]
			row.byClient = mirrored && p.obstacle.Problem == ActiveOnTarget
		}
	}
	return out
}

// planPartition decides about the offset of one source partition, and adds its row. It reports whether the group's offset
// on the target is the one that group sync wants, unless a commit fails.
func (p *plan) planPartition(source route.Partition) (correct bool) {
	partition := p.partition(source)
	committed := p.memory.commits[source]
	facts := p.situationOf(source)
	moved := p.hasMoved(source, partition.target, &facts)
	position, problem := partition.translate(committed)
	if problem.State != "" {
		p.addUntranslated(source, &facts, problem, moved || facts.passedCopies())
		return false
	}
	p.adoptFormerSource(source, &facts)
	p.checkWrittenOffset(&facts)
	position, refining := p.refine(position, &facts)

	atGap := p.stopAtTargetGap(position, partition, &facts)
	translation := p.stopAtResults(atGap, source, &facts)
	cause := p.causeOf(source, atGap != position, refining || translation != atGap)
	log := partition.targetLog
	facts.want.offset = min(max(translation.Offset, log.Start), log.End)
	facts.want.exact = translation.Precision == offsets.Exact
	facts.logEnd = log.End
	if p.keepsOwnOffset(source, &facts) {
		p.addStayed(source, position, &facts)
		return false
	}
	facts.ownRecords = moved && partition.checkpoint.NextForeign(facts.current) < facts.want.offset

	wasExact := facts.alreadyExact() && facts.current >= log.Start
	if facts.keepsCurrent() && facts.current >= position.Offset && (facts.current > log.Start || wasExact) {
		position.Offset = facts.current
		if wasExact {
			position = offsets.Translation{Offset: facts.current, Precision: offsets.Exact}
		}
	}
	skips, missing := p.missingRecords(source, position, wasExact)
	row := p.addRow(source, facts.current, missing, Effect{Skips: skips})
	facts.incomplete = skips != 0

	end := outcome{decision: decide(&facts), position: position, translation: translation, cause: cause}
	// If only the leader has lost the source, the group may still run there. The evidence is kept for ownRecords,
	// because a worker can also be the first to reach a source that returns.
	end.moved = moved && !p.leaderCutOff
	end.offset = facts.current
	correct = p.obstacle.State == "" && end.problem == ""
	if correct {
		end.offset = end.result.offset
		end.dropsMetadata = p.addCommit(source, &end.decision, facts.written)
	}
	p.completeRow(row, &facts, &end)
	return correct
}

// addStayed adds the row of a partition in which the group keeps its own offset on the target.
func (p *plan) addStayed(source route.Partition, position offsets.Translation, facts *situation) {
	var effect Effect
	result := resultOf(CameFromTarget, reasonStayed)
	// Group sync has stopped before a known gap of the source, whose records the group cannot read on the target.
	if skips, missing := p.missingRecords(source, position, false); missing.Problem == RecordsNotMirrored {
		effect.Skips = skips
		result = missing
	}
	if p.stale && facts.current < facts.logEnd { // the group may have started on the source since the last round
		effect.Repeats = Unknown
	}
	p.addRow(source, facts.current, result, effect)
}

// situationOf returns the facts about a partition that do not depend on the translation of the group's offset.
func (p *plan) situationOf(source route.Partition) situation {
	partition := p.partition(source)
	committed := p.memory.commits[source]
	facts := situation{
		want: syncRecord{
			at:      p.start,
			cluster: committed.cluster,
			origin:  committed.origin,
			source:  sourceOffset{partition: source, offset: committed.offset, topicID: committed.topicID},
		},
		copiesEnd: max(0, partition.checkpoint.TargetOffset),
		current:   route.NoOffset,
		unsynced:  committed.unsynced,
		refresh:   p.term.refresh,
		force:     p.req.forces(p.name, source.Topic),
	}

	if current, exists := p.onTarget[partition.target]; exists {
		facts.current = current.Offset
		facts.written = p.target.syncRecords[p.name][partition.target]
		if facts.written != nil {
			p.memory.written[partition.target] = facts.written
		}
	}
	facts.lastWritten = p.memory.written[partition.target]
	return facts
}

// outcome is the result of planPartition.
type outcome struct {
	decision

	position    offsets.Translation // of the group's next mirrored record
	translation offsets.Translation // position, lowered for gaps and results
	cause       Cause               // why translation is not exact
	offset      route.Offset        // of the group after the round

	moved, dropsMetadata bool
}

// completeRow adds the outcome for a partition to its row, which so far describes only the missing records.
func (p *plan) completeRow(row *Partition, facts *situation, end *outcome) {
	partition := p.partition(row.source())
	position := end.position
	if position.Reason == offsets.ReasonApproximate && partition.lacksCopiesAround(row.SourceOffset) {
		position.Precision = offsets.Exact
	}
	// The group may have committed later offsets on the source. It cannot repeat anything at the end of the target's log.
	if p.stale && position.Precision == offsets.Exact && position.Offset < facts.logEnd {
		position.Precision = offsets.Earlier
		position.Reason = reasonStale
	}
	before := partition.effectAt(facts.current, position)
	after := partition.effectAt(end.offset, position)
	passed := end.problem == TargetOffsetWins && after.Skips != 0
	if passed && end.moved && end.offset >= partition.targetLog.Start && end.offset <= facts.logEnd {
		after.Skips = 0 // the application has read these records on the target
	}
	result, cause := p.explain(end, after, cmp.Or(end.translation.Reason, position.Reason))

	complete := row.State == "" // the target has all records that the group has not read
	row.dropsMetadata = end.dropsMetadata
	row.TargetOffset = end.offset
	row.before = row.Plus(before)
	row.Effect = row.Plus(after)
	row.passed = passed
	row.byClient = end.moved || facts.passedCopies() || complete && end.problem == TargetOffsetWins
	if complete {
		row.cause = cause
		row.routine = result.State == Earlier && after.Skips == 0 && end.translation.Precision == offsets.Clamped
	}
	if complete || p.obstacle.State != "" {
		row.Result = result
	}
}

// explain returns the result of an outcome with the given effect, and its cause. inexact is the reason of the translation.
func (p *plan) explain(end *outcome, effect Effect, inexact string) (Result, Cause) {
	switch {
	case p.obstacle.Problem == ActiveOnTarget && end.cause == CauseGap && end.problem == "":
		return resultOf(ActiveOnTarget, reasonActive+", and "+inexact), CauseGap // waiting for the members would be in vain
	case p.obstacle.State != "":
		return p.obstacle, p.obstacle.Problem.cause()
	case end.problem == OtherRoute:
		return resultOf(OtherRoute, reasonOtherRoute(p.routeName(), p.name)), CauseLasting
	case end.problem != "":
		result := resultOf(TargetOffsetWins, reasonTargetWins(p.routeName(), p.name))
		if end.moved {
			result.Reason = reasonMovedAlready
		}
		if end.cause == CauseLag && end.translation.Precision != offsets.Exact { // the translation may still reach the offset
			return result, CauseLag
		}
		return result, CauseTargetOffset
	case effect == Effect{}:
		return Result{State: Exact}, end.cause
	}
	return Result{State: Earlier, Reason: inexact}, end.cause
}

// causeOf returns why the translation for a source partition may be inexact. improves is true if a later round is
// expected to have a better one.
func (p *plan) causeOf(source route.Partition, stopsAtGap, improves bool) Cause {
	log, _ := p.source.log(source)
	partition := p.partition(source)
	committed := p.memory.commits[source].offset
	// A second copy that has reached the log end offset ends only when the worker has confirmed that offset.
	recopying := partition.lookUp(max(0, committed)).Reason == offsets.ReasonRecopy
	lags := recopying || partition.checkpoint.SourceOffset < max(log.End, committed)
	switch {
	case stopsAtGap:
		return CauseGap
	case improves || lags:
		return CauseLag
	}
	return CauseLasting
}

// adoptFormerSource recognizes an offset that this route has synced before its source cluster was replaced. The sync
// record has the old cluster ID, like that of another route. But the route has since copied the whole target partition to
// the new cluster, so the source offset covers all records up to where this direction has resumed.
func (p *plan) adoptFormerSource(source route.Partition, facts *situation) {
	partition := p.partition(source)
	if facts.written == nil || facts.written.cluster == facts.want.cluster ||
		!partition.failedBack || p.cutovers.Returned == nil {
		return
	}
	if facts.current <= p.cutovers.Returned(source, partition.checkpoint.TargetTopicID) {
		// Its source offset means nothing on the new cluster. Without a time, the sync record is committed again.
		facts.written = &syncRecord{offset: facts.current, id: facts.written.id, cluster: facts.want.cluster, outdated: true}
	}
}

// checkWrittenOffset marks the offset of an earlier round as outdated if it now skips a record. After a truncation of the
// target, a reset can copy the records to lower offsets than they had before.
func (p *plan) checkWrittenOffset(facts *situation) {
	source := facts.want.source
	if facts.written != nil && p.partition(source.partition).hasUnreadCopyBefore(source.offset, facts.current) {
		written := *facts.written
		written.outdated = true
		facts.written = &written
	}
}

// addCommit adds the commit of a decision, if the offset or its metadata must change. It reports whether the application
// loses its metadata.
func (p *plan) addCommit(source route.Partition, d *decision, written *syncRecord) (dropped bool) {
	target := p.partition(source).target
	committed := groups.Committed{Offset: d.result.offset}
	m := d.result
	committed.Metadata, dropped = p.metadataFor(source, committed.Offset)
	m.id = identity(committed)
	m.reversed = p.topics[source.Topic].reversed
	m.streams = p.memory.streams
	m.dropped = dropped
	if written != nil {
		m.previous = written.id
	}
	if d.commit || written != nil && (m.id != written.id || m.streams != written.streams || m.dropped != written.dropped) {
		p.commits[target] = committed
		p.syncRecords[target] = &m
	}
	return dropped
}

// addUntranslated adds the row of a partition for which the group's position is not known.
func (p *plan) addUntranslated(source route.Partition, facts *situation, problem Result, byClient bool) {
	effect := UnknownEffect()
	if problem.Problem == CameFromTarget && len(p.onTarget) > 0 { // the group has made its last commit on the target
		effect = Effect{}
	}
	if problem.Problem == BeyondSourceEnd && p.keepsSafeOffset(source, facts) {
		effect.Skips = 0 // any client can commit such an offset, and must not block a failover with it
	}
	// An empty partition that has not started must not make the group look unsynced.
	if log := p.partition(source).targetLog; p.memory.commits[source].offset >= 0 || log.Err != nil || log.Start < log.End {
		row := p.addRow(source, facts.current, cmp.Or(p.obstacle, problem), effect)
		row.byClient = byClient
	}
}

// keepsSafeOffset reports whether the group's offset on the target is the exact translation of an earlier commit, and the
// target lacks no later record.
func (p *plan) keepsSafeOffset(source route.Partition, facts *situation) bool {
	partition := p.partition(source)
	written := facts.written
	if written == nil || written.cluster != facts.want.cluster {
		return false
	}

	earlier := written.source
	sameLog := earlier.partition == source && earlier.topicID == partition.topicID
	translation := partition.checkpoint.Translate(max(0, earlier.offset))
	exact := translation.Precision == offsets.Exact && translation.Offset == facts.current
	unread := func(missing offsetRange) bool { return missing.to > earlier.offset }
	complete := len(p.cutovers.Gaps[source.Topic]) == 0 && !slices.ContainsFunc(partition.notMirrored, unread)
	return sameLog && exact && complete && facts.current >= partition.targetLog.Start
}

// refine replaces an inexact translation with the result of the refiner. It reports whether that result is still to come.
func (p *plan) refine(mapped offsets.Translation, facts *situation) (result offsets.Translation, refining bool) {
	source := facts.want.source
	if facts.alreadyExact() || mapped.Precision != offsets.Earlier || source.offset < 0 {
		return mapped, false
	}
	if p.topics[source.partition.Topic].reversed { // no worker of this route knows the partition
		return mapped, false
	}

	c := p.partition(source.partition).checkpoint
	key := refinement{source, c.TargetTopicID, c.ProducerID, c.ProducerEpoch}
	p.inexact[key] = true
	state := p.term.refiner.result(key)
	if state.found {
		return offsets.Translation{Offset: state.offset, Precision: offsets.Exact}, false
	}
	return mapped, !state.futile
}

// finish applies the result of the commits to the rows, and stores the rows in the group's memory.
func (p *plan) finish(failures groups.Failures) {
	remembered := p.memory
	for target, written := range p.syncRecords {
		if failures[target] != nil {
			continue
		}
		remembered.written[target] = written
		if written.removes { // commitUnsynced lets the sync record expire
			settled := *written
			settled.previous = ""
			p.unsynced[target] = unsyncedRecord{syncRecord: &settled}
		}
	}

	slices.SortFunc(p.rows, func(a, b Partition) int { return a.source().Compare(b.source()) })
	for i := range p.rows {
		row := &p.rows[i]
		target := route.Partition{Topic: row.TargetTopic, Partition: row.TargetPartition}
		if err := failures[target]; err != nil {
			row.Result = failure(TargetUnavailable, fmt.Errorf("commit the offset: %w", err))
			row.TargetOffset = route.NoOffset
			row.Effect = row.before
			row.cause = row.Problem.cause()
			row.routine = false
			row.pending = false
			row.obsolete = false
			remembered.expiring[row.source()] = true
			if before, exists := p.onTarget[target]; exists {
				row.TargetOffset = before.Offset
			}
		}
		row.byClient = row.byClient || p.obstacle.Problem == OtherApplication // a client must not block a failover
		row.RepeatsAtMost = p.partition(row.source()).repeatsAtMost(row)
		if !p.stale {
			remembered.inSync[target] = row.TargetOffset >= 0 && !row.passed
		}
		if row.Problem == "" && !p.stale {
			row.LastSync = p.start
		} else if j, found := slices.BinarySearchFunc(remembered.rows, row.source(), compareSource); found {
			row.LastSync = remembered.rows[j].LastSync
		}
	}
	hadRows := len(p.rows) > 0
	p.rows = slices.DeleteFunc(p.rows, func(row Partition) bool { return row.obsolete && !row.pending })
	remembered.removed = hadRows && len(p.rows) == 0
	p.markMembers()
	remembered.rows = p.rows
}

func compareSource(row Partition, p route.Partition) int {
	return cmp.Or(cmp.Compare(row.Topic, p.Topic), cmp.Compare(row.Partition, p.Partition))
}
