package offsets

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
)

// GapKind is the cause of a known gap.
type GapKind string

// The kinds of gaps.
const (
	// GapStranded is the end of a log that had not been mirrored at a cutover, or that was written after the cutover.
	GapStranded GapKind = "stranded"
	// GapTruncated is a range that the cluster deleted before it was mirrored.
	GapTruncated GapKind = "truncated"
	// GapSkipped holds records that a policy or an operator has skipped.
	GapSkipped GapKind = "skipped"
	// GapForeign holds records that applications wrote to a standby, between mirrored records.
	GapForeign GapKind = "foreign"
	// GapDeleted holds records whose copies the standby has deleted before they expired.
	GapDeleted GapKind = "deleted"
	// GapSurplus holds copies that the standby should not have: duplicates, and copies of records that the source has lost.
	GapSurplus GapKind = "surplus"
)

// Gap is a known gap: a range of offsets whose records one cluster of a route has or had, and the other cluster lacks.
type Gap struct {
	Kind GapKind `json:"kind"`
	// OnTarget is true if the target has the records, and false if the source has them. It changes at each failback.
	// TopicID, Partition and the offsets refer to that cluster.
	OnTarget  bool          `json:"on_target,omitempty"`
	TopicID   route.TopicID `json:"topic_id,omitzero"` // zero if unknown
	Partition int32         `json:"partition"`
	From      route.Offset  `json:"from"`
	// To is the offset after the gap. It is route.NoOffset while the end of a stranded tail cannot be read.
	To route.Offset `json:"to"`
	// Inexact is true if the other cluster may have some records of the range.
	Inexact  bool      `json:"inexact,omitempty"`
	At       time.Time `json:"at"`                // when the gap was found
	Accepted time.Time `json:"accepted,omitzero"` // when an operator accepted the gap; zero before that
	// NextLeaderEpoch is the first leader epoch that can have replaced the records of a stranded or foreign gap, or 0 if
	// that is unknown. Only a rebuild reads it, so that it never deletes other records than the operator has accepted.
	NextLeaderEpoch int32 `json:"next_leader_epoch,omitzero"`
}

// SeenIn reports whether the gap is known to describe the records that the leader of an epoch has at its offsets.
// That is assumed for the epoch -1, which a broker without leader epochs has.
func (g Gap) SeenIn(leaderEpoch int32) bool { return leaderEpoch < g.NextLeaderEpoch }

// Gaps returns the table of a route's known gaps. Its keys are source topics, also for the gaps on the target.
func Gaps(s DocumentStore) Table[[]Gap] { return Table[[]Gap]{Store: s, Name: "gaps"} }

// AddGaps stores gaps, by source topic. It is idempotent.
func AddGaps(ctx context.Context, s DocumentStore, found map[string][]Gap) error {
	return ChangeGaps(ctx, s, slices.Collect(maps.Keys(found)), func(topic string, known []Gap) []Gap {
		return WithGaps(known, found[topic]...)
	})
}

// FollowGaps is the ownership.Follow of the known gaps.
func FollowGaps(ctx context.Context, from, to DocumentStore, targets map[string]string) error {
	gaps, err := Gaps(from).Get(ctx, slices.Collect(maps.Keys(targets)))
	if err != nil {
		return fmt.Errorf("read the known gaps: %w", err)
	}
	return AddGaps(ctx, to, gaps)
}

// ChangeGaps replaces the gaps of some source topics. It calls change again after a concurrent update.
func ChangeGaps(ctx context.Context, s DocumentStore, topics []string, change func(topic string, known []Gap) []Gap) error {
	err := Gaps(s).Update(ctx, topics, func(topic string, known []Gap, _ bool) ([]Gap, bool) {
		known = change(topic, known)
		return known, len(known) > 0
	})
	if err != nil {
		return fmt.Errorf("store the known gaps: %w", err)
	}
	return nil
}

// A topic keeps maxGaps gaps, and gapsPerPartition more for each partition that has a gap. A gap takes up to 310 bytes.
const (
	maxGaps          = 200
	gapsPerPartition = 2
)

// WithGaps returns the gaps of a topic after an addition, sorted by partition and offset. It does not change its
// arguments.
//
// Only the offsets that no known gap covers are added, so an accepted gap never accepts the range next to it. Adjacent
// gaps become one if they are not accepted, and agree in Kind, Inexact and leader epoch.
// If the topic has too many gaps, the nearest
// ones are joined into Inexact gaps. A gap whose end is unknown is never changed, and covers no other gap.
func WithGaps(known []Gap, added ...Gap) []Gap {
	var open, closed []Gap
	for i, g := range slices.Concat(known, added) {
		switch {
		case g.To == route.NoOffset:
			if !slices.ContainsFunc(open, func(k Gap) bool { return k.sameLog(g) && k.From == g.From }) {
				open = append(open, g)
			}
		case i < len(known):
			closed = append(closed, g)
		default:
			closed = append(closed, g.Without(closed)...)
		}
	}
	all := append(joinGaps(closed), open...)
	slices.SortStableFunc(all, func(a, b Gap) int {
		return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.From, b.From))
	})
	return all
}

// Without returns the parts of the gap that none of the others covers.
func (g Gap) Without(others []Gap) (parts []Gap) {
	if g.From >= g.To {
		return nil
	}
	for i, k := range others {
		if k.sameLog(g) && k.From < g.To && g.From < k.To {
			before, after := g, g
			before.To = k.From
			after.From = k.To
			return append(before.Without(others[i+1:]), after.Without(others[i+1:])...)
		}
	}
	return []Gap{g}
}

// AfterTruncation corrects the gaps of a topic after the log of lost was truncated at lost.From. New records reuse the
// offsets from there on. That part of a gap still reports the loss, but is inexact. If it is accepted, it is removed,
// because the acceptance must not cover the new records.
func AfterTruncation(known []Gap, lost Gap) (corrected []Gap) {
	end := lost.From
	for _, gap := range known {
		if !gap.sameLog(lost) || end < 0 || gap.To <= end {
			corrected = append(corrected, gap)
			continue
		}

		if gap.From < end {
			kept := gap
			kept.To = end
			corrected = append(corrected, kept)
		}
		if gap.Accepted.IsZero() {
			gap.From = max(gap.From, end)
			gap.Inexact = true
			corrected = append(corrected, gap)
		}
	}
	return corrected
}

// joinGaps joins adjacent gaps, and then the nearest gaps until the limit is kept. It works in place.
func joinGaps(all []Gap) []Gap {
	slices.SortStableFunc(all, func(a, b Gap) int { return cmp.Or(compareLogs(a, b), cmp.Compare(a.From, b.From)) })
	joined := all[:0]
	partitions := map[int32]bool{}
	for _, g := range all {
		partitions[g.Partition] = true
		if n := len(joined) - 1; n >= 0 && joined[n].continuedBy(g) {
			joined[n] = joined[n].join(g)
		} else {
			joined = append(joined, g)
		}
	}

	for len(joined) > maxGaps+gapsPerPartition*len(partitions) {
		best := -1
		lowest := [3]int64{}
		for i := range len(joined) - 1 {
			cost := joinCost(joined[i], joined[i+1])
			if compareLogs(joined[i], joined[i+1]) == 0 && (best < 0 || slices.Compare(cost[:], lowest[:]) < 0) {
				best = i
				lowest = cost
			}
		}
		if best < 0 {
			break
		}
		joined = slices.Replace(joined, best, best+2, joined[best].join(joined[best+1]))
	}
	return joined
}

func (g Gap) continuedBy(next Gap) bool {
	sameEpoch := g.NextLeaderEpoch == next.NextLeaderEpoch || min(g.NextLeaderEpoch, next.NextLeaderEpoch) == 0
	return compareLogs(g, next) == 0 && next.From <= g.To && g.Kind == next.Kind && g.Inexact == next.Inexact &&
		g.Accepted.IsZero() && next.Accepted.IsZero() && sameEpoch
}

// joinCost ranks two neighbouring gaps. Gaps that differ in kind or acceptance are joined last. Otherwise the distance
// decides, because nothing is known about the offsets in between afterwards. Accepted gaps count as nearer, and of two
// equally near pairs the older one is joined.
func joinCost(a, b Gap) [3]int64 {
	const acceptedDiscount = 16
	var mixed int64
	distance := int64(b.From - a.To)
	if a.Kind != b.Kind || a.Accepted.IsZero() != b.Accepted.IsZero() {
		mixed = 1
	} else if !a.Accepted.IsZero() {
		distance /= acceptedDiscount
	}
	return [3]int64{mixed, distance, b.At.Unix()}
}

// join returns a gap that covers g and a later gap. It is accepted only if both are. Of two kinds, it has the one that
// suggests more strongly that the records can still be read.
func (g Gap) join(next Gap) Gap {
	kinds := []GapKind{GapTruncated, GapSurplus, GapDeleted, GapSkipped, GapForeign, GapStranded}
	if slices.Index(kinds, next.Kind) > slices.Index(kinds, g.Kind) {
		g.Kind = next.Kind
	}
	if next.At.Before(g.At) {
		g.At = next.At
	}
	if next.Accepted.IsZero() {
		g.Accepted = time.Time{}
	}
	if g.NextLeaderEpoch == 0 || next.NextLeaderEpoch > 0 && next.NextLeaderEpoch < g.NextLeaderEpoch {
		g.NextLeaderEpoch = next.NextLeaderEpoch
	}
	g.Inexact = g.Inexact || next.Inexact || g.To < next.From
	g.To = max(g.To, next.To)
	return g
}

// compareLogs orders gaps by their log. Unlike sameLog, it tells an unknown topic ID from a known one.
func compareLogs(a, b Gap) int {
	switch {
	case a.OnTarget == b.OnTarget:
		return cmp.Or(cmp.Compare(a.Partition, b.Partition), bytes.Compare(a.TopicID[:], b.TopicID[:]))
	case a.OnTarget:
		return 1
	}
	return -1
}

func (g Gap) sameLog(other Gap) bool {
	return g.OnTarget == other.OnTarget && g.Partition == other.Partition && !g.TopicID.Differs(other.TopicID)
}
