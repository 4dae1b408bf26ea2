package offsets

import (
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
}

// Gaps returns the table of a route's known gaps. Its keys are source topics, also for the gaps on the target.
func Gaps(s DocumentStore) Table[[]Gap] { return Table[[]Gap]{Store: s, Name: "gaps"} }

// AddGaps stores gaps, by source topic. It is idempotent.
func AddGaps(ctx context.Context, s DocumentStore, found map[string][]Gap) error {
	err := Gaps(s).Update(ctx, slices.Collect(maps.Keys(found)), func(topic string, known []Gap, _ bool) ([]Gap, bool) {
		known = WithGaps(known, found[topic]...)
		return known, len(known) > 0
	})
	if err != nil {
		return fmt.Errorf("store the known gaps: %w", err)
	}
	return nil
}

// WithGaps returns the sorted gaps of a topic after an addition. The end of each added gap must be known.
func WithGaps(known []Gap, added ...Gap) []Gap {
	all := slices.Clone(known)
	for _, g := range added {
		if !slices.ContainsFunc(all, func(k Gap) bool { return k.sameLog(g) && k.From <= g.From && g.To <= k.To }) {
			all = append(all, g)
		}
	}
	slices.SortStableFunc(all, func(a, b Gap) int { return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.From, b.From)) })
	return all
}

func (g Gap) sameLog(other Gap) bool {
	return g.OnTarget == other.OnTarget && g.Partition == other.Partition && !g.TopicID.Differs(other.TopicID)
}
