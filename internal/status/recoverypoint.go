package status

import (
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
)

// This file combines the proofs of package lag and of the listings of the source's topics into the recovery points of the
// topics and of the route. Every time is zero if it is unknown. An earlier time is always true, so a set has the earliest
// time of its members, and of two proofs for the same set the later one counts.

// Listed has the latest times at which the source had nothing that the route should mirror and has not assigned.
type Listed struct {
	Partitions time.Time // no assigned topic had further partitions
	Topics     time.Time // also, no further topic was selected
}

// Earliest returns the recovery point of two sets of records together.
func Earliest(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// Latest returns the better one of two recovery points of the same records.
func Latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// RoundDown returns a recovery point as it is shown and stored.
func RoundDown(point time.Time) time.Time { return point.UTC().Truncate(time.Millisecond) }

// proofs is what a Status keeps for the recovery points.
type proofs struct {
	// completeUntil has Expected.CompleteUntil for each element of Status.Partitions. It is not a field of Partition, because
	// it also advances while a partition is idle.
	completeUntil []time.Time
	listed        Listed
	earlier       time.Time            // Facts.ProvenEarlier
	void          map[string]bool      // the topics for which no proof counts
	returning     map[string]time.Time // see Facts
	// hidesPromoted is true if the view is partial, and the route had promoted topics at the last complete verdict.
	hidesPromoted bool
}

// voidsProofs reports whether a condition shows that the target may lack records that it has acknowledged.
func voidsProofs(code Code) bool {
	return code == TargetDeletedRecords || code == TargetLostRecords || code == TargetMayLackRecords ||
		code == RebuildIncomplete || code == RebuildInterrupted
}

// lacksTopics reports whether a condition shows a topic that should have a copy, and that may not be assigned.
func lacksTopics(code Code) bool {
	return code == TopicNotMirrored || code == TopicOnBothClusters || code == RebuildIncomplete || code == RebuildInterrupted
}

// OffsetsMayBeStale reports whether the partition is halted for a reason that may make its offsets refer to a deleted topic or
// to another target cluster.
func (p *Partition) OffsetsMayBeStale() bool {
	halt := p.Halt()
	return halt != nil && !slices.Contains([]Code{ACLMissing, RecordTooLarge, RecordRejected, BatchCorrupt}, halt.Code)
}

// setRecoveryPoint sets the recovery point of the route, and prepares those of its topics.
func (s *Status) setRecoveryPoint(facts *Facts, conditions []Condition) {
	s.listed = facts.Listed
	s.earlier = facts.ProvenEarlier
	s.returning = facts.Returning
	s.hidesPromoted = facts.Last != nil && facts.Last.Partitions[StatePromoted] > 0
	s.void = map[string]bool{}
	for _, topic := range facts.Comparison.ChangedLogs {
		s.void[topic] = true
	}
	for i := range conditions {
		c := &conditions[i]
		if voidsProofs(c.Code) {
			for _, topic := range c.SourceTopics() {
				s.void[topic] = true
			}
		}
		if lacksTopics(c.Code) {
			s.listed.Topics = time.Time{}
			s.earlier = time.Time{}
		}
	}

	point := s.listed.Topics
	mirrored, void := false, false
	for i, p := range s.Partitions {
		if p.TargetLost() || p.OffsetsMayBeStale() {
			s.void[p.Topic] = true
		}
		if !p.Promoted() && !Has(p.Conditions, SourceTopicDeleted) {
			mirrored = true
			void = void || s.void[p.Topic]
			point = Earliest(point, s.completeUntil[i])
		}
	}

	switch {
	case void || s.Route.Promoted:
	case mirrored:
		s.Route.RecoveryPoint = RoundDown(Latest(point, s.earlier))
	default: // a process without a stored assignment has no partitions until the source responds
		s.Route.RecoveryPoint = RoundDown(s.earlier)
	}
}

// RecoveryPointOf returns a time before which every record of a topic is proven to be on the target, or in a known gap. For a
// promoted topic, it is the time in the report of its cutover.
func (s *Status) RecoveryPointOf(topic string) time.Time {
	first, assigned := s.Partitions.index(route.Partition{Topic: topic})
	known := assigned && first < len(s.completeUntil)
	switch {
	case known && s.Partitions[first].Promoted():
		return s.completeUntil[first]
	case s.void[topic]:
		return time.Time{}
	case !known:
		return RoundDown(s.earlier)
	}

	point := s.listed.Partitions
	for i := first; i < len(s.Partitions) && s.Partitions[i].Topic == topic; i++ {
		point = Earliest(point, s.completeUntil[i])
	}
	return RoundDown(Latest(point, s.earlier))
}

// ProtectedUntil returns a time before which every record has a second copy. Unlike Route.RecoveryPoint, it also covers the
// promoted topics, from their cutover until their failback has caught up. needed is false if no topic should have a copy.
func (s *Status) ProtectedUntil() (until time.Time, needed bool) {
	if s.hidesPromoted {
		return time.Time{}, true
	}
	include := func(point time.Time) {
		if !needed || point.Before(until) {
			until = point
		}
		needed = true
	}

	// While a failback catches up, the route has no recovery point, but its other topics may have one.
	catchingUp := s.Route.RecoveryPoint.IsZero() && len(s.returning) > 0
	for i, p := range s.Partitions {
		switch {
		case p.Partition > 0 || Has(p.Conditions, Retired) || Has(p.Conditions, SourceTopicDeleted):
		case p.Promoted():
			include(s.completeUntil[i])
		case catchingUp:
			include(Latest(s.RecoveryPointOf(p.Topic), s.returning[p.Topic]))
		default:
			include(s.Route.RecoveryPoint)
		}
	}
	if !catchingUp && !s.Route.Promoted && (s.Route.Partial || s.listed.Topics.IsZero()) { // there may be further topics
		include(s.Route.RecoveryPoint)
	}
	return until, needed
}

// VoidsProofs reports whether a topic has a problem because of which its offsets prove no recovery point.
func (s *Status) VoidsProofs(topic string) bool { return s.void[topic] }

// AllTopicsUntil returns a time before which no selected topic without a copy had a record. It limits the recovery point of a
// cutover of the whole route.
func (s *Status) AllTopicsUntil() time.Time { return RoundDown(Latest(s.listed.Topics, s.earlier)) }

// CompleteUntil returns a time before which all source records of a partition are proven to be on the target, and whether
// such a time is known.
func (s *Status) CompleteUntil(source route.Partition) (time.Time, bool) {
	i, found := s.Partitions.index(source)
	if !found || i >= len(s.completeUntil) || s.void[source.Topic] || s.Partitions[i].Promoted() {
		return time.Time{}, false
	}
	until := Latest(s.completeUntil[i], s.earlier)
	return until, !until.IsZero()
}
