package groupsync

import (
	"cmp"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/cmdline"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/route"
)

// An offset that was deleted on the source, or has expired there, must not stay in effect on the target. This file finds
// such offsets from the sync records, so it needs no memory of an earlier leader.
//
// Group sync removes an offset by committing -1, which Kafka and its clients treat as no offset. That needs only Read on the
// group, whereas OffsetDelete and DeleteGroups need Delete. The coordinator rejects it if the group has members.

const (
	reasonDeleted     = "the offset was deleted on the source, but the group still has one on the target"
	reasonUnconfirmed = "the source has no offset, and does not show yet whether it was deleted: "
)

func reasonKept(routeName, group string) string {
	return reasonDeleted + "; a consumer or an operator has committed offsets of the group on the target, " +
		"so it is kept until you run " +
		cmdline.WithGroup(route.CommandLine(routeName, "groups sync GROUP --force --topics TOPIC"), group)
}

// deletion describes an offset that the source no longer has.
type deletion struct {
	record *syncRecord // the latest sync record of the partition
	// unconfirmed is why the offset may be missing for another reason than its deletion, or "".
	unconfirmed string
}

// orphans returns the sync records of this route whose source offset the group does not have, by target partition.
func (r *round) orphans(name string, remembered *memory) syncRecords {
	read, err := r.source.group(name)
	if _, targetErr := r.target.group(name); err != nil || targetErr != nil {
		return nil
	}

	found := syncRecords{}
	cluster := digest(r.source.listing.ClusterID)
	add := func(target route.Partition, record *syncRecord) {
		source := record.source.partition
		_, committed := read[source]
		_, mirrored := r.copied[source.Topic]
		ofRoute := record.cluster == cluster && (mirrored || record.reversed) && !r.isPromoted(source.Topic)
		if ofRoute && !committed {
			found[target] = record
		} else {
			delete(found, target)
		}
	}

	// A round reads the sync records only if an offset has changed. Each of these sets is newer than the one before.
	if r.target.unsynced[name] == nil {
		for target, record := range remembered.written {
			add(target, record)
		}
		for target, stored := range remembered.unsynced {
			add(target, stored.syncRecord)
		}
	}
	for target, record := range r.target.unsynced[name] {
		add(target, record)
	}
	for target, record := range r.target.syncRecords[name] {
		add(target, record)
	}
	return found
}

func (r *round) isPromoted(topic string) bool {
	return r.cutovers.Ended || r.cutovers.Promoted[topic]
}

// hasPendingRemoval reports whether the target may have an offset or a sync record that the group has lost on the source.
func (r *round) hasPendingRemoval(name string, remembered *memory) bool {
	for target, record := range remembered.orphans {
		if !record.isSettledRemoval() || r.target.syncRecords[name][target] != nil {
			return true
		}
	}
	return false
}

// markDeleted adds the deleted offsets to the commits of a group. Call it between remember and addUncommitted.
func (r *round) markDeleted(name string) {
	remembered := r.term.groups[name]
	if len(remembered.orphans) == 0 {
		return
	}
	read := map[string]bool{} // the topics in which the group has a commit, or has had members without one
	for _, topic := range remembered.assigned {
		read[topic] = true
	}

	// A running member has a position without a commit, so its partition gets an offset from addUncommitted.
	orphans := maps.Clone(remembered.orphans)
	maps.DeleteFunc(orphans, func(target route.Partition, record *syncRecord) bool {
		running := slices.Contains(r.source.assigned[name], record.source.partition.Topic)
		return running || !r.hasSameLogs(record, target)
	})
	for _, record := range orphans {
		if record.hadCommit() {
			delete(read, record.source.partition.Topic)
		}
	}
	remembered.assigned = slices.DeleteFunc(remembered.assigned, func(topic string) bool { return !read[topic] })
	for source := range remembered.commits {
		read[source.Topic] = true
	}

	for target, record := range orphans {
		source := record.source.partition
		if !record.hadCommit() && read[source.Topic] { // the offset is from addUncommitted, and is still needed
			continue
		}
		if record.removes {
			remembered.written[target] = record
		}
		deleted := r.partition(source).template
		deleted.offset = route.NoOffset
		deleted.deletion = &deletion{record: record, unconfirmed: r.whyUnconfirmed(source)}
		remembered.commits[source] = deleted
	}
}

// isSettledRemoval reports whether a sync record is that of a completed removal, and will expire. The sync record that
// precedes the removal is a lasting commit, and always names a previous commit.
func (m *syncRecord) isSettledRemoval() bool { return m.removes && m.previous == "" }

// hadCommit reports whether the group has had a commit in the source partition of a sync record.
func (m *syncRecord) hadCommit() bool { return m.source.offset >= 0 || m.removes }

// hasSameLogs reports whether the route still copies the source topic of a sync record to its target partition. Kafka
// deletes the offsets with a topic, and omits those of a topic that the principal may not describe. The group then keeps
// its offsets in the copy, to which it can fail over.
func (r *round) hasSameLogs(record *syncRecord, target route.Partition) bool {
	source := record.source.partition
	topic := r.source.topics[source.Topic]
	if int(source.Partition) >= len(topic.Logs) || topic.Err != nil || topicDigest(topic.ID) != record.source.topicID {
		return false
	}
	partition := r.partition(source)
	return partition.target == target && partition.shared == ""
}

// whyUnconfirmed returns deletion.unconfirmed. Metadata can still show a topic that was just deleted, so the partition's
// leader must have responded too.
func (r *round) whyUnconfirmed(source route.Partition) string {
	log, _ := r.source.log(source)
	if err := cmp.Or(r.source.listing.Err, log.Err); err != nil {
		return err.Error()
	}
	return ""
}

// planRemoval decides about a partition whose offset was deleted on the source, and adds its row.
func (p *plan) planRemoval(source route.Partition) {
	partition := p.partition(source)
	deleted := p.memory.commits[source].deletion
	facts := p.situationOf(source)
	removal := facts.want
	removal.offset = route.NoOffset
	removal.id = identity(groups.Committed{Offset: route.NoOffset})
	removal.removes = true
	removal.reversed = p.topics[source.Topic].reversed

	// auto.offset.reset decides where the group would start on the source, so the effect of any offset is unknown.
	addProblem := func(problem Result) *Partition {
		return p.addRow(source, facts.current, problem, UnknownEffect())
	}
	_, targetErr := p.target.group(p.name)
	// If the group has moved to the target, its offset in an idle partition still looks like the synced one.
	mayHaveMoved := !p.readsOnSource(source.Topic) && p.hasOwnOffset()
	ownOffset := facts.current >= 0 && !facts.force && (facts.written == nil || mayHaveMoved)
	switch {
	case targetErr != nil:
		addProblem(p.obstacle)
	case ownOffset && p.livesOnTarget(source, &facts):
		p.addRemovalRecord(source, &removal)
	case facts.current < 0:
		p.addRemovalRecord(source, &removal)
		p.addRemovedRow(source)
	case deleted.unconfirmed != "":
		addProblem(resultOf(NotMirroring, reasonUnconfirmed+deleted.unconfirmed))
	case partition.obstacle.State != "":
		addProblem(partition.obstacle)
	case p.obstacle.State != "":
		addProblem(resultOf(p.obstacle.Problem, reasonDeleted+"; "+p.obstacle.Reason))
	case ownOffset:
		row := addProblem(resultOf(TargetOffsetWins, reasonKept(p.routeName(), p.name)))
		row.byClient = true
	default:
		removal.previous = removal.id // matches no offset; see isSettledRemoval
		if facts.written != nil {
			removal.previous = facts.written.id
		}
		p.commits[partition.target] = groups.Committed{Offset: route.NoOffset}
		p.syncRecords[partition.target] = &removal
		delete(p.memory.unsynced, partition.target)
		row := p.addRemovedRow(source)
		row.before = UnknownEffect()
	}
}

// livesOnTarget reports whether a group with its own offset on the target now reads the topic only there. Such an offset is
// no leftover of the deleted one.
func (p *plan) livesOnTarget(source route.Partition, facts *situation) bool {
	if p.readsOnSource(source.Topic) {
		return false
	}
	partition := p.partition(source)
	record := p.memory.commits[source].deletion.record
	// The group has not followed a cutover, so the source has only had an outdated copy of its own offset.
	stayed := record.origin == partition.targetOrigin && partition.lookUp(max(0, record.source.offset)).Offset != facts.current
	return facts.written == nil && (stayed || record.removes) || p.target.reads(p.name, partition.target.Topic)
}

// hasOwnOffset reports whether the group has an offset on the target that group sync has not written, in any topic.
func (p *plan) hasOwnOffset() bool {
	return len(p.onTarget) > len(p.target.syncRecords[p.name])
}

// readsOnSource reports whether the group has offsets in a source topic that were not deleted.
func (p *plan) readsOnSource(topic string) bool {
	if p.sourceTopics == nil {
		p.sourceTopics = map[string]bool{}
		for source, c := range p.memory.commits {
			p.sourceTopics[source.Topic] = p.sourceTopics[source.Topic] || c.deletion == nil
		}
	}
	return p.sourceTopics[topic]
}

// addRemovalRecord keeps a leader without the source from restoring the offset. If the group still reads the topic, the
// sync record must not expire, or the partition would get an offset from addUncommitted.
func (p *plan) addRemovalRecord(source route.Partition, removal *syncRecord) {
	partition := p.partition(source)
	deleted := p.memory.commits[source].deletion
	if p.stale || deleted.unconfirmed != "" || partition.obstacle.State != "" {
		return
	}

	stored := deleted.record
	aged := p.readsOnSource(source.Topic) && p.start.Sub(stored.at) >= p.term.refresh
	if !stored.isSettledRemoval() || aged {
		p.unsynced[partition.target] = unsyncedRecord{syncRecord: removal, targetOrigin: partition.targetOrigin}
	}
}

// addRemovedRow adds the row of a partition that has no offset on either cluster after the round.
func (p *plan) addRemovedRow(source route.Partition) *Partition {
	row := p.addRow(source, route.NoOffset, Result{State: Exact}, Effect{})
	row.obsolete = !p.readsOnSource(source.Topic)
	return row
}
