package groupsync

import (
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
)

// situation is everything that the decision for one group and one target partition depends on.
type situation struct {
	// want holds the source offset and its translation, which is inside the target's log.
	want       syncRecord
	logEnd     route.Offset // of the target partition
	copiesEnd  route.Offset // the target offset of the checkpoint, or 0
	incomplete bool         // the target lacks records that the group has not read

	current route.Offset // the group's offset on the target; route.NoOffset if it has none
	written *syncRecord  // the sync record of current; nil if group sync did not commit it
	// lastWritten is the latest sync record that this leader has seen on the partition, even if it has been replaced
	// since.
	lastWritten *syncRecord
	// unsynced is true if an earlier leader has read the source offset, so a client's commit may be newer than it.
	unsynced bool

	// ownRecords is true if the group has moved, and the target may have records of producers between current and want.
	ownRecords bool

	refresh time.Duration // the age at which an unchanged offset is committed again
	force   bool          // replace the offset, even if another client committed it
}

// decision is the outcome for one group and one target partition.
type decision struct {
	result  syncRecord // the group's offset on the target after the round; valid if problem is empty
	commit  bool       // result must be committed
	problem Problem
}

// decide applies the rules of group sync.
func decide(facts *situation) decision {
	keeps := facts.keepsCurrent()
	facts.want.exact = facts.want.exact && !facts.incomplete
	switch {
	case facts.force || facts.current < 0:
		return decision{result: facts.want, commit: true}
	case facts.written == nil:
		return decideAfterConsumer(facts)
	case !sameRoute(facts.written, &facts.want):
		// Each route knows only its own records, so the routes would overwrite each other in every round.
		return decision{problem: OtherRoute}
	}
	result := facts.want
	unchanged := facts.written.source == facts.want.source || !facts.written.hasSource()
	if keeps {
		result.offset = facts.current
		result.exact = unchanged && facts.written.exact && !facts.incomplete
	}
	unchanged = unchanged && result.offset == facts.current && result.exact == facts.written.exact
	return decision{result: result, commit: !unchanged || facts.want.at.Sub(facts.written.at) >= facts.refresh}
}

// keepsCurrent reports whether the offset that group sync wrote earlier is still safe, and at least as good as the
// translation. A translation can get worse although the group has not moved back: the offset map is thinned over time,
// and a refined result is not in the map.
func (s *situation) keepsCurrent() bool {
	return !s.force && !s.want.exact && s.written != nil && s.current >= s.want.offset && s.current <= s.logEnd &&
		sameRoute(s.written, &s.want) && !rewound(s.written, &s.want)
}

// alreadyExact reports whether an earlier round has written the exact translation of the same source offset.
func (s *situation) alreadyExact() bool {
	return s.written != nil && s.written.exact && !s.written.outdated && s.written.source == s.want.source
}

// passedCopies reports whether a client has committed an offset on the target that is beyond the mirrored records.
func (s *situation) passedCopies() bool {
	return s.written == nil && s.current > s.copiesEnd
}

// decideAfterConsumer decides about an offset that a consumer, an operator or another tool has committed.
func decideAfterConsumer(s *situation) decision {
	// If the group has not moved on the source since the last sync, the target's commit is the newer one. An operator
	// who resets the group on the target after a failover must not have that reset undone.
	newer := s.unsynced || s.lastWritten != nil && s.lastWritten.source == s.want.source
	// If the source returns after the applications have moved, its last records are copied after theirs. The group may have
	// read those on the source, but must not skip the records in between.
	if s.current > s.want.offset || s.current < s.want.offset && (newer || s.ownRecords) {
		return decision{problem: TargetOffsetWins}
	}
	return decision{result: s.want, commit: s.current < s.want.offset}
}

// sameRoute reports whether two sync records describe offsets of the same source cluster and topic.
func sameRoute(written, want *syncRecord) bool {
	sameTopic := !written.hasSource() || written.source.partition.Topic == want.source.partition.Topic
	return written.cluster == want.cluster && sameTopic
}

// rewound reports whether the written offset may skip records that the group now needs. That is the case if the source
// offset has decreased, or if the written offset belongs to another source log.
func rewound(written, want *syncRecord) bool {
	before := written.source
	now := want.source
	return written.outdated || before.partition != now.partition || before.topicID != now.topicID || before.offset > now.offset
}
