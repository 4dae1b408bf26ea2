package offsets

import (
	"fmt"

	"github.com/causeway-mirror/causeway/internal/route"
)

// Padding describes the filler records that advance the log end offset of a target partition to the source offset at
// which copying starts (route.preserve_offsets). It is stored before the first filler is written, so that every owner
// of the partition sends the same sequence number for the same offset. The zero value means no padding.
type Padding struct {
	// From is the log end offset of the target partition before the first filler. It has sequence number 0.
	From route.Offset `json:"from"`
	// To is the source offset at which copying starts. The last filler has the offset before it.
	To route.Offset `json:"to"`
	// ProducerID is used only for fillers, so that they do not affect the sequence numbers of copied records.
	ProducerID int64 `json:"producer_id"`
}

// Active reports whether the partition is being padded.
func (p Padding) Active() bool { return p != Padding{} }

// BeginPadding returns the checkpoint to store while the target partition is padded up to c.SourceOffset. The result has
// no offsets, so no reader can translate an offset of the partition or take it for caught up.
func (c Checkpoint) BeginPadding(producerID int64) Checkpoint {
	c.Padding = Padding{From: c.TargetOffset, To: c.SourceOffset, ProducerID: producerID}
	c.SourceOffset, c.TargetOffset, c.Map = route.NoOffset, route.NoOffset, Map{}
	return c
}

// EndPadding is the reverse of BeginPadding. end is the target offset that the padding has reached.
func (c Checkpoint) EndPadding(end route.Offset) Checkpoint {
	c.SourceOffset, c.TargetOffset, c.Padding = c.Padding.To, end, Padding{}
	return c
}

func (c Checkpoint) validatePadding() error {
	switch p := c.Padding; {
	case !p.Active():
		return nil
	case p.From < 0 || p.To <= p.From || p.ProducerID < 0:
		return fmt.Errorf("checkpoint %s: invalid padding from offset %d to offset %d with producer ID %d", c.Partition, p.From, p.To, p.ProducerID)
	case c.SourceOffset != route.NoOffset:
		return fmt.Errorf("checkpoint %s: source_offset is %d, must be -1 during padding", c.Partition, c.SourceOffset)
	}
	return nil
}
