package mirror

import "github.com/causeway-mirror/causeway/internal/route"

// Alignment states whether the records of a partition have the same offsets on the source and on the target.
type Alignment string

// The alignments, as the API and the metrics show them.
const (
	Identical Alignment = "identical" // every copied record has its source offset, and the next record will too
	Different Alignment = "different" // the next record gets another offset on the target
	Unproven  Alignment = "unknown"   // the offset map has no exact entry for some records, or the offsets differed earlier
)

// Alignment returns the lane's alignment, and the source offset and the target offset of its checkpoint.
func (l *Lane) Alignment() (a Alignment, source, target route.Offset) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := &l.pos.checkpoint
	switch source, target = c.SourceOffset, c.TargetOffset; {
	case source >= 0 && target >= 0 && source != target:
		return Different, source, target
	case c.WithMap(&l.pos.offsets.placed).Identical():
		return Identical, source, target
	}
	return Unproven, source, target
}
