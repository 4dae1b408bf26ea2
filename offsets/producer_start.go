package offsets

import "github.com/causeway-mirror/causeway/internal/route"

// ProducerStart is the target offset at which a checkpoint's producer ID came into use. Each later copy has that producer
// ID, so a later batch with another ID is a foreign record. The zero value fits a first copy.
type ProducerStart struct {
	Offset route.Offset `json:"offset"`
	// ProducerEpoch is the producer epoch in which a rebuild began the copy, or 0.
	ProducerEpoch int16 `json:"producer_epoch,omitzero"`
}

// HasProducer reports whether a target batch with this producer ID and epoch can belong to the checkpoint's copy. An epoch
// from before a rebuild cannot: a frozen worker has sent that batch for the deleted topic.
func (c Checkpoint) HasProducer(id int64, epoch int16) bool {
	return id == c.ProducerID && (!c.HasProducerID() || epoch >= c.ProducerStart.ProducerEpoch)
}

// NewProducerStart returns a ProducerStart. It is the zero value unless the offset is positive.
func NewProducerStart(offset route.Offset) ProducerStart {
	return ProducerStart{Offset: max(0, offset)}
}

// ProducerStartAfter returns the ProducerStart for the first checkpoint of a producer epoch.
func (c Checkpoint) ProducerStartAfter(previous Checkpoint) ProducerStart {
	otherLog := previous.TargetTopicID.Differs(c.TargetTopicID) || previous.TargetPartition() != c.TargetPartition()
	otherProducer := previous.Foreign || previous.ProducerID != c.ProducerID
	end := c.TargetOffset
	if end < 0 && !otherLog {
		known := previous.MapBuilder()
		_, end = known.End()
	}

	if otherLog || otherProducer {
		return NewProducerStart(end)
	}
	start := previous.ProducerStart
	start.Offset = min(start.Offset, max(0, end))
	return start
}
