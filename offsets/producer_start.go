package offsets

import "github.com/causeway-mirror/causeway/internal/route"

// ProducerStart is the target offset at which a checkpoint's producer ID came into use. It shows which batches the target
// must have: each copy from Offset on has that producer ID, and no batch before Offset has a later epoch than LeaderEpoch.
// Neither fact changes while records are copied, or after a clean leader election. The zero value fits a first copy.
type ProducerStart struct {
	Offset route.Offset `json:"offset"`
	// LeaderEpoch is a leader epoch by whose end the target had reached Offset (KIP-320), or -1 if unknown.
	LeaderEpoch int32 `json:"leader_epoch"`
	// ProducerEpoch is the producer epoch in which a rebuild began the copy, or 0.
	ProducerEpoch int16 `json:"producer_epoch,omitzero"`
}

// HasProducer reports whether a target batch with this producer ID and epoch can belong to the checkpoint's copy. An epoch
// from before a rebuild cannot: a frozen worker has sent that batch for the deleted topic.
func (c Checkpoint) HasProducer(id int64, epoch int16) bool {
	return id == c.ProducerID && (!c.Idempotent() || epoch >= c.ProducerStart.ProducerEpoch)
}

// NewProducerStart returns a ProducerStart. It is the zero value unless the offset is positive.
func NewProducerStart(offset route.Offset, leaderEpoch int32) ProducerStart {
	if offset <= 0 {
		return ProducerStart{}
	}
	return ProducerStart{Offset: offset, LeaderEpoch: leaderEpoch}
}

// Contradicts reports whether a batch with this offset and leader epoch proves a truncation below the start.
func (s ProducerStart) Contradicts(offset route.Offset, leaderEpoch int32) bool {
	return s.LeaderEpoch >= 0 && offset < s.Offset && leaderEpoch > s.LeaderEpoch
}

// ProducerStartAfter returns the ProducerStart for the first checkpoint of a producer epoch.
func (c Checkpoint) ProducerStartAfter(previous Checkpoint) ProducerStart {
	start := previous.ProducerStart
	otherLog := previous.TargetTopicID.Differs(c.TargetTopicID) || previous.TargetPartition() != c.TargetPartition()
	otherProducer := previous.Foreign || previous.ProducerID != c.ProducerID
	end := c.TargetOffset
	if end < 0 && !otherLog {
		known := previous.MapBuilder()
		_, end = known.End()
	}

	if otherLog || otherProducer && end > start.Offset {
		return NewProducerStart(end, -1)
	}
	next := NewProducerStart(min(start.Offset, end), start.LeaderEpoch)
	if !otherProducer {
		next.ProducerEpoch = start.ProducerEpoch
	}
	return next
}

// NextOwnCopy returns the first target offset, at or after from, that must hold a copy with the checkpoint's producer ID.
// Only the exact entries of the offset map count.
func (c Checkpoint) NextOwnCopy(from route.Offset) (offset route.Offset, found bool) {
	if !c.Idempotent() {
		return 0, false
	}
	next, found := c.NextCopy(max(from, c.ProducerStart.Offset))
	return next.Target, found
}

// NextCopy returns the offsets of the first copy with an exact entry in the offset map, at or after a target offset.
func (c Checkpoint) NextCopy(from route.Offset) (next route.OffsetPair, found bool) {
	first := int64(from)
	_, encoded := c.CurrentMap().split()
	var at position
	for run := range decodeSeries(encoded) {
		end := at.after(run.total())
		if run.exact && run.records > 0 && first < end.target {
			passed := max(0, first-at.target) / run.target
			end = at.after(series{run.segment, passed + 1}.total())
			rest := min(run.records, end.target-first)
			return route.OffsetPair{Source: route.Offset(end.source - rest), Target: route.Offset(end.target - rest)}, true
		}
		at = end
	}
	return next, false
}
