package groupsync

import (
	"strings"

	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Unknown is the value of a field of Effect if the amount is not known. It may be 0.
const Unknown = -1

// Effect is what would happen if a group moved to the target now, compared with its committed offset on the source. The
// unit is offsets, which include transaction markers and compacted records. Records that the mirror has not copied yet
// do not count, because the recovery point covers them.
type Effect struct {
	Skips   int64 `json:"skips"`   // the group has not read them, and would not read them on the target
	Repeats int64 `json:"repeats"` // the group has read them, and would read them again
	// RepeatsAtMost equals Repeats if that is known. Otherwise it counts the offsets that the group would read on the target.
	RepeatsAtMost int64 `json:"repeats_at_most"`
}

// UnknownEffect returns the effect of a group whose offsets are not known.
func UnknownEffect() Effect { return Effect{Unknown, Unknown, Unknown} }

func sum(a, b int64) int64 {
	if a == Unknown || b == Unknown {
		return Unknown
	}
	return a + b
}

// Plus returns the total of two effects. A total is Unknown if one of its parts is.
func (e Effect) Plus(other Effect) Effect {
	return Effect{sum(e.Skips, other.Skips), sum(e.Repeats, other.Repeats), sum(e.RepeatsAtMost, other.RepeatsAtMost)}
}

// Describe returns a text such as "skips 90" or "may skip, repeats 3". It is empty if both amounts are 0.
func (e Effect) Describe() string {
	var parts []string
	add := func(verb string, n int64) {
		if n == Unknown {
			parts = append(parts, "may "+verb)
		} else if n > 0 {
			parts = append(parts, verb+"s "+human.Count(n))
		}
	}
	add("skip", e.Skips)
	if e.Repeats == Unknown && e.RepeatsAtMost > 0 {
		parts = append(parts, "repeats at most "+human.Count(e.RepeatsAtMost))
	} else {
		add("repeat", e.Repeats)
	}
	return strings.Join(parts, ", ")
}

// repeatsAtMost returns Effect.RepeatsAtMost of a finished row. A group cannot repeat more than it reads on the target. If its
// offset is outside the log, auto.offset.reset may move it to the log start offset.
func (s *sourcePartition) repeatsAtMost(row *Partition) int64 {
	log := s.targetLog
	switch {
	case row.Repeats != Unknown:
		return row.Repeats
	case s.target.Partition < 0 || log.Err != nil:
		return Unknown
	case row.TargetOffset < log.Start || row.TargetOffset > log.End:
		return int64(log.End - log.Start)
	}
	return int64(log.End - row.TargetOffset)
}

// effectAt is the one rule for all states and problems. It compares the offset that a group has on the target with the
// position of its next mirrored record. Unless position is exact, that record is at position or after it.
func (s *sourcePartition) effectAt(offset route.Offset, position offsets.Translation) Effect {
	log := s.targetLog
	exact := position.Precision == offsets.Exact
	next := max(position.Offset, log.Start)
	copies := func(from, to route.Offset) int64 {
		_, others := s.gaps.notCopies.within(from, to)
		return int64(max(0, to-from)) - others
	}
	switch {
	case log.Start == log.End && offset < 0 && exact: // every value of auto.offset.reset has the same result
		return Effect{}
	case offset < log.Start || offset > log.End: // auto.offset.reset decides
		return UnknownEffect()
	case exact:
		return Effect{Skips: copies(next, offset), Repeats: copies(offset, next)}
	case copies(next, offset) > 0:
		return UnknownEffect()
	}
	return Effect{Repeats: Unknown}
}
