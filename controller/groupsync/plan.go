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

	stale bool // the source offsets are the last known ones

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
	} else if r.target.listing.Groups[name].Active() {
		p.obstacle = resultOf(ActiveOnTarget, reasonActive)
	}
	_, err = r.source.group(name)
	p.stale = err != nil
	p.rows = make([]Partition, 0, len(p.memory.commits))
	for target, sources := range p.byTarget() {
		p.planTarget(target, sources)
		p.addUnsynced(target, sources)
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
		cause:           result.Problem.cause(),
		ReadOnSource:    p.source.reads(p.name, source.Topic),
	})
	return &p.rows[len(p.rows)-1]
}

// byTarget returns the sorted source partitions of each target partition in which the group needs an offset. It adds the
// rows of partitions without a target partition.
func (p *plan) byTarget() map[route.Partition][]route.Partition {
	out := make(map[route.Partition][]route.Partition, len(p.memory.commits))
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
		case s.target.Partition >= 0:
			out[s.target] = append(out[s.target], source)
		case !p.stale || !p.keepReversed(source, c):
			row := p.addRow(source, route.NoOffset, s.obstacle, UnknownEffect())
			row.routine = p.awaitsResume(row)
			// As in a partition that exists, no repair could sync the offset while the group has members on the target.
			_, mirrored := p.topics[source.Topic]
			row.byClient = mirrored && p.obstacle.Problem == ActiveOnTarget
		}
	}
	for _, sources := range out {
		slices.SortFunc(sources, route.Partition.Compare)
	}
	return out
}

// planTarget decides about one target partition, and adds the rows of its source partitions.
func (p *plan) planTarget(target route.Partition, sources []route.Partition) {
	facts := situation{current: route.NoOffset, refresh: p.term.refresh, force: p.req.forces(p.name, sources[0].Topic)}
	if current, exists := p.onTarget[target]; exists {
		facts.current = current.Offset
		facts.written = p.target.syncRecords[p.name][target]
		if facts.written != nil {
			p.memory.written[target] = facts.written
		}
	}
	facts.lastWritten = p.memory.written[target]
	p.otherSources.disown(&facts)
	for _, source := range sources {
		facts.copiesEnd = max(facts.copiesEnd, p.partition(source).checkpoint.TargetOffset)
		facts.unsynced = facts.unsynced || p.memory.commits[source].unsynced
	}

	all, problem := p.translate(sources, &facts)
	moved := p.hasMoved(sources[0], target, &facts)
	if problem.State != "" {
		p.addUntranslated(sources, &facts, problem, moved || facts.passedCopies())
		return
	}
	p.adoptFormerSource(sources[0], &facts)
	p.checkWrittenOffset(&facts)
	refining := p.refine(sources, all, &facts)

	partition := p.partition(sources[0])
	position := p.holdForStoppedTopics(p.combine(sources, all), sources, &facts)
	position = p.holdForFormerSources(position, &facts)
	position = stopAtOppositeRecords(position, partition, &facts)
	atGap := p.stopAtTargetGap(position, partition, &facts)
	translation := p.stopAtResults(atGap, sources, &facts)
	cause := p.causeOf(sources, atGap != position, refining || translation != atGap)
	log := partition.targetLog
	facts.want.offset = min(max(translation.Offset, log.Start), log.End)
	facts.want.exact = translation.Precision == offsets.Exact
	facts.logEnd = log.End
	facts.ownRecords = moved && partition.checkpoint.NextForeign(facts.current) < facts.want.offset

	wasExact := facts.alreadyExact() && facts.current >= log.Start
	if facts.keepsCurrent() && facts.current >= position.Offset && (facts.current > log.Start || wasExact) {
		position.Offset = facts.current
		if wasExact {
			position = offsets.Translation{Offset: facts.current, Precision: offsets.Exact}
		}
		if len(all) == 1 {
			all[0] = position
		}
	}
	rows := len(p.rows)
	for i, source := range sources {
		skips, missing := p.missingRecords(source, all[i], wasExact)
		p.addRow(source, facts.current, missing, Effect{Skips: skips})
		facts.incomplete = facts.incomplete || skips != 0
	}

	end := outcome{decision: decide(&facts), position: position, translation: translation, cause: cause}
	// If only the leader has lost the source, the group may still run there. The evidence is kept for ownRecords,
	// because a worker can also be the first to reach a source that returns.
	end.moved = moved && !p.leaderCutOff
	end.offset = facts.current
	if p.obstacle.State == "" && end.problem == "" {
		end.offset = end.result.offset
		end.dropsMetadata = p.addCommit(target, sources, &end.decision, facts.written)
	}
	p.completeRows(p.rows[rows:], &facts, &end)
}

// outcome is the result of planTarget.
type outcome struct {
	decision

	position    offsets.Translation // of the group's next mirrored record
	translation offsets.Translation // position, lowered for gaps and results
	cause       Cause               // why translation is not exact
	offset      route.Offset        // of the group after the round

	moved, dropsMetadata bool
}

// completeRows adds the outcome for a target partition to its rows, which so far describe only the missing records.
func (p *plan) completeRows(rows []Partition, facts *situation, end *outcome) {
	partition := p.partition(rows[0].source())
	position := end.position
	if position.Reason == offsets.ReasonApproximate && partition.lacksCopiesAround(rows[0].SourceOffset) {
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
	byClient := end.moved || facts.passedCopies()

	for i := range rows {
		row := &rows[i]
		complete := row.State == "" // the target has all records that the group has not read
		row.dropsMetadata = end.dropsMetadata
		row.TargetOffset = end.offset
		row.before = row.Plus(before)
		row.Effect = row.Plus(after)
		row.passed = passed
		row.byClient = byClient || complete && end.problem == TargetOffsetWins
		if complete {
			row.cause = cause
			row.routine = result.State == Earlier && after.Skips == 0 && end.translation.Precision == offsets.Clamped
		}
		if complete || p.obstacle.State != "" {
			row.Result = result
		}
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

// causeOf returns why the translation for some source partitions may be inexact. improves is true if a later round is
// expected to have a better one.
func (p *plan) causeOf(sources []route.Partition, stopsAtGap, improves bool) Cause {
	lags := slices.ContainsFunc(sources, func(source route.Partition) bool {
		log, _ := p.source.log(source)
		partition := p.partition(source)
		committed := p.memory.commits[source].offset
		// A second copy that has reached the log end offset ends only when the worker has confirmed that offset.
		recopying := partition.lookUp(max(0, committed)).Reason == offsets.ReasonRecopy
		return recopying || partition.checkpoint.SourceOffset < max(log.End, committed)
	})
	switch {
	case stopsAtGap:
		return CauseGap
	case improves || lags:
		return CauseLag
	}
	return CauseLasting
}

// combine returns the position of a group in a target partition. If several source partitions share it, only a group that
// has read all their records has an exact position. Later records follow that position, because the log end offsets were
// read after the checkpoints.
func (p *plan) combine(sources []route.Partition, all []offsets.Translation) offsets.Translation {
	end := offsets.Translation{Precision: offsets.Exact}
	for i, source := range sources {
		checkpoint := &p.partition(source).checkpoint
		log, known := p.source.log(source)
		mirrored := known && checkpoint.SourceOffset >= log.End
		if !mirrored || all[i].Precision != offsets.Exact || all[i].Offset < checkpoint.TargetOffset {
			return lowest(all)
		}
		end.Offset = max(end.Offset, all[i].Offset)
	}
	return end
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
		// Its source offsets mean nothing on the new cluster. Without a time, the sync record is committed again.
		facts.written = &syncRecord{offset: facts.current, id: facts.written.id, cluster: facts.want.cluster, outdated: true}
	}
}

// checkWrittenOffset marks the offset of an earlier round as outdated if it now skips a record. After a truncation of the
// target, a reset can copy the records to lower offsets than they had before.
func (p *plan) checkWrittenOffset(facts *situation) {
	skips := func(source sourceOffset) bool {
		return p.partition(source.partition).hasUnreadCopyBefore(source.offset, facts.current)
	}
	if facts.written != nil && slices.ContainsFunc(facts.want.sources, skips) {
		written := *facts.written
		written.outdated = true
		facts.written = &written
	}
}

// addCommit adds the commit of a decision, if the offset or its metadata must change. It reports whether the application
// loses its metadata.
func (p *plan) addCommit(target route.Partition, sources []route.Partition, d *decision, written *syncRecord) (dropped bool) {
	committed := groups.Committed{Offset: d.result.offset}
	m := d.result
	committed.Metadata, dropped = p.metadataFor(target, sources, committed.Offset)
	m.id = identity(committed)
	m.reversed = p.topics[sources[0].Topic].reversed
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

// addUntranslated adds the rows of a target partition for which the group's position is not known.
func (p *plan) addUntranslated(sources []route.Partition, facts *situation, problem Result, byClient bool) {
	effect := UnknownEffect()
	if problem.Problem == CameFromTarget && len(p.onTarget) > 0 { // the group has made its last commit on the target
		effect = Effect{}
	}
	if problem.Problem == BeyondSourceEnd && len(sources) == 1 && p.keepsSafeOffset(sources[0], facts) {
		effect.Skips = 0 // any client can commit such an offset, and must not block a failover with it
	}
	for _, source := range sources {
		// An empty partition that has not started must not make the group look unsynced.
		if log := p.partition(source).targetLog; p.memory.commits[source].offset >= 0 || log.Err != nil || log.Start < log.End {
			row := p.addRow(source, facts.current, cmp.Or(p.obstacle, problem), effect)
			row.byClient = byClient
		}
	}
}

// keepsSafeOffset reports whether the group's offset on the target is the exact translation of an earlier commit, and the
// target lacks no later record.
func (p *plan) keepsSafeOffset(source route.Partition, facts *situation) bool {
	partition := p.partition(source)
	written := facts.written
	if written == nil || written.cluster != facts.want.cluster || len(written.sources) != 1 {
		return false
	}

	earlier := written.sources[0]
	sameLog := earlier.partition == source && earlier.topicID == partition.topicID
	translation := partition.checkpoint.Translate(max(0, earlier.offset))
	exact := translation.Precision == offsets.Exact && translation.Offset == facts.current
	unread := func(missing offsetRange) bool { return missing.to > earlier.offset }
	complete := len(p.cutovers.Gaps[source.Topic]) == 0 && !slices.ContainsFunc(partition.notMirrored, unread)
	return sameLog && exact && complete && facts.current >= partition.targetLog.Start
}

// translate translates the offsets of the source partitions of one target partition, and describes them in facts.want.
func (p *plan) translate(sources []route.Partition, facts *situation) ([]offsets.Translation, Result) {
	facts.want.at = p.start
	all := make([]offsets.Translation, len(sources))
	for i, source := range sources {
		c := p.memory.commits[source]
		if i == 0 || c.offset >= 0 {
			facts.want.cluster = c.cluster
			facts.want.origin = c.origin
		}
		facts.want.sources = append(facts.want.sources, sourceOffset{partition: source, offset: c.offset, topicID: c.topicID})
		var problem Result
		all[i], problem = p.partition(source).translate(c)
		if problem.State != "" {
			return nil, problem
		}
	}
	return all, Result{}
}

// refine replaces an inexact translation with the result of the refiner. It reports whether that result is still to come.
func (p *plan) refine(sources []route.Partition, all []offsets.Translation, facts *situation) bool {
	if facts.alreadyExact() || len(sources) > 1 || all[0].Precision != offsets.Earlier || facts.want.sources[0].offset < 0 {
		return false
	}
	if p.topics[sources[0].Topic].reversed { // no worker of this route knows the partition
		return false
	}
	c := &p.partition(sources[0]).checkpoint
	key := refinement{facts.want.sources[0], c.TargetTopicID, c.ProducerID, c.ProducerEpoch}
	p.inexact[key] = true
	state := p.term.refiner.result(key)
	if state.found {
		all[0] = offsets.Translation{Offset: state.offset, Precision: offsets.Exact}
	}
	return !state.found && !state.futile
}

// finish applies the result of the commits to the rows, and stores the rows in the group's memory.
func (p *plan) finish(failures groups.Failures) {
	remembered := p.memory
	for target, written := range p.syncRecords {
		if failures[target] == nil {
			remembered.written[target] = written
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
			if before, exists := p.onTarget[target]; exists {
				row.TargetOffset = before.Offset
			}
		}
		if !p.stale {
			remembered.inSync[target] = row.TargetOffset >= 0 && !row.passed
		}
		if row.Problem == "" && !p.stale {
			row.LastSync = p.start
		} else if j, found := slices.BinarySearchFunc(remembered.rows, row.source(), compareSource); found {
			row.LastSync = remembered.rows[j].LastSync
		}
	}
	p.markMembers()
	remembered.rows = p.rows
}

func compareSource(row Partition, p route.Partition) int {
	return cmp.Or(cmp.Compare(row.Topic, p.Topic), cmp.Compare(row.Partition, p.Partition))
}
