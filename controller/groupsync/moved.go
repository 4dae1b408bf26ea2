package groupsync

import (
	"cmp"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
)

// A client can commit on the target before a cutover. If that was a trial, the group would later skip the records that
// the trial has read. If the application has moved, it has processed them. The offsets look the same, so this file
// decides from when and where the group has run. Without that evidence, the records count as skipped.

// SessionLimit is how long a coordinator is assumed to list a member that has stopped. Kafka does not reveal the session
// timeout of a member. The default is 45 s, and brokers allow at most 60 s for KIP-848 by default. A coordinator that
// restarts begins all sessions again.
const SessionLimit = time.Minute

const reasonMovedAlready = "the group has moved to the target, and continues at its own offset there"

// moveEvidence is what a leader has seen of the clusters on which a group runs.
type moveEvidence struct {
	// onTargetSince is the time since which the group has had members on the target, or zero.
	onTargetSince time.Time
	// ranOnSource holds when the group last had members or a new commit in each source topic.
	ranOnSource map[string]time.Time
	// inSync holds the target partitions in which no client was ahead when the source was last read.
	inSync map[route.Partition]bool
	// leftInOutage holds the source partitions in which a client has continued from there while the source was down.
	leftInOutage map[route.Partition]bool
	// stale is true if the previous round could not read the group on the source.
	stale bool
}

func newMoveEvidence() moveEvidence {
	return moveEvidence{
		ranOnSource:  map[string]time.Time{},
		inSync:       map[route.Partition]bool{},
		leftInOutage: map[route.Partition]bool{},
	}
}

// trackSource records where a group runs on the source. Call it before remember.
func (r *round) trackSource(name string) {
	group := r.term.groups[name]
	read, err := r.source.group(name)
	for p, committed := range read {
		// A source that returns can have a last commit from before its outage.
		if before, known := group.commits[p]; known && before.offset != committed.Offset && !group.stale {
			group.ranOnSource[p.Topic] = r.start
			delete(group.leftInOutage, p)
		}
	}
	for _, topic := range r.source.assigned[name] {
		group.ranOnSource[topic] = r.start
	}
	group.stale = err != nil
}

// reads reports whether members of a group may read a topic. A classic group has no assignment during a rebalance.
func (s *side) reads(group, topic string) bool {
	topics := s.assigned[group]
	return slices.Contains(topics, topic) || len(topics) == 0 && s.listing.Groups[group].Active()
}

// hasLiveMembers reports whether the group has had members on the target for longer than a crashed member stays.
func (p *plan) hasLiveMembers() bool {
	return p.start.Sub(cmp.Or(p.memory.onTargetSince, p.start)) > SessionLimit
}

// hasMoved reports whether the application has moved to a target partition, and updates the evidence for that.
func (p *plan) hasMoved(source, target route.Partition, facts *situation) bool {
	seen := &p.memory.moveEvidence
	if facts.current < 0 || facts.written != nil || facts.force {
		delete(seen.leftInOutage, source)
		return false
	}
	// A commit alone could be a reset. Members, or a position in the records of the target's producers, show an
	// application.
	hadMembers := p.target.reads(p.name, target.Topic) || !seen.onTargetSince.IsZero()
	outage := p.stale && !p.leaderCutOff
	if outage && seen.inSync[target] && (hadMembers || facts.passedCopies()) {
		seen.leftInOutage[source] = true
	}
	leftSource := !p.source.reads(p.name, source.Topic) && p.start.Sub(seen.ranOnSource[source.Topic]) > SessionLimit
	return seen.leftInOutage[source] || leftSource && p.hasLiveMembers() && p.target.reads(p.name, target.Topic)
}

// markMembers completes the rows of a group with members on the target. Call it after the commits, because only their
// errors reveal the members before Kafka 2.6.
func (p *plan) markMembers() {
	if !slices.ContainsFunc(p.rows, func(row Partition) bool { return row.Problem == ActiveOnTarget }) {
		p.memory.onTargetSince = time.Time{}
		return
	}
	p.memory.onTargetSince = cmp.Or(p.memory.onTargetSince, p.start)
	for i := range p.rows {
		row := &p.rows[i]
		if row.Problem != ActiveOnTarget {
			continue
		}
		row.byClient = true
		switch {
		case row.cause != CauseMembers:
		case p.hasLiveMembers():
			row.cause = CauseLiveMembers
		default: // the application may be moving, or its members from before a cutover may be expiring
			row.routine = !row.ReadOnSource && row.Skips == 0
		}
	}
}
