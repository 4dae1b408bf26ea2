package topicstate

import (
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// KindPromote is Promotion.Kind after a planned cutover.
const KindPromote = "promote"

// Promotion describes the cutover that has moved a topic to the target.
type Promotion struct {
	// State and Target repeat those of the Record. A Change ignores them.
	State  `json:"-"`
	Target string `json:"-"`

	Kind     string        `json:"kind"`
	Plan     string        `json:"plan"` // empty for a topic that was created on the target
	At       time.Time     `json:"at"`   // only for reports, like RetiredAt
	SourceID route.TopicID `json:"source_topic_id"`
	TargetID route.TopicID `json:"target_topic_id"`
	Recorded bool          `json:"recorded"` // the workers are fenced, so each partition has its ending
	// RecoveryPoint is a time before which the target has every record of the source. It is zero if it is unknown.
	RecoveryPoint time.Time `json:"recovery_point,omitzero"`

	Failback   string    `json:"failback,omitempty"` // the ID of the plan that has handed the topic to the opposite direction
	RetiredAt  time.Time `json:"retired_at,omitzero"`
	Partitions []Offsets `json:"partitions"` // by number

	// Rebuilt is stored before a rebuild stops or deletes the topic on the source, and is removed when the topic is
	// failed back. It is not part of the plan, because another plan has to create the topic if this one ends early.
	Rebuilt *Definition `json:"rebuilt,omitempty"`
}

// Clone returns a copy whose fields and partitions may be changed.
func (p *Promotion) Clone() *Promotion {
	next := *p
	next.Partitions = slices.Clone(p.Partitions)
	return &next
}

// Settled reports whether the topic has left the phase Promoted. The source is then no longer watched.
func (p *Promotion) Settled() bool { return p.Phase != Promoted }

// FailedBack reports whether the opposite direction has written to the source since the cutover, so that the cutover
// offsets are outdated. That stays true after a retirement.
func (p *Promotion) FailedBack() bool { return p.Failback != "" || p.Plan == "" }

// Rebuilding reports whether a rebuild of a topic that was failed back has begun, and is neither done nor given up.
func (p *Promotion) Rebuilding() bool { return p.Phase == Mirrored && p.Rebuilt != nil }

// Planned reports whether a promote has moved the topic, so that the source had no stranded tail.
func (p *Promotion) Planned() bool { return p.Kind == KindPromote }

// Written returns the number of source offsets that producers have written since the cutover, or 0 if the topic is
// settled.
func (p *Promotion) Written() (n int64) {
	for i := 0; i < len(p.Partitions) && !p.Settled(); i++ {
		cut := &p.Partitions[i]
		n += int64(max(0, cut.End-max(cut.Reported, cut.Source)))
	}
	return n
}

// UnknownTails returns a gap without an end for each partition whose source could not be read at the latest attempt.
// These gaps are stored only if the source is given up.
func (p *Promotion) UnknownTails() (gaps []offsets.Gap) {
	for n := range p.Partitions {
		if cut := &p.Partitions[n]; !cut.Measured {
			gap := offsets.Gap{
				Kind:      offsets.GapStranded,
				TopicID:   p.SourceID,
				Partition: int32(n),
				From:      cut.Source,
				To:        route.NoOffset,
				At:        p.At,
			}
			gap.Inexact = !cut.Proven
			if cut.Proven {
				gap.From = max(cut.Source, cut.End)
			}
			gaps = append(gaps, gap)
		}
	}
	return gaps
}

// AbandonedTails returns the unknown tails of the partitions whose source has not been read since the cutover, as
// accepted gaps.
func (p *Promotion) AbandonedTails() []offsets.Gap {
	gaps := slices.DeleteFunc(p.UnknownTails(), func(gap offsets.Gap) bool { return p.Partitions[gap.Partition].Proven })
	for i := range gaps {
		gaps[i].Accepted = time.Now().UTC()
	}
	return gaps
}

// Offsets holds the cutover offsets of a partition. The JSON names are short, because a topic must fit into one row.
type Offsets struct {
	// Source and Target are the boundary if Proven is true. Until the source has been read, they follow from Ending, and
	// the boundary is before them if the source has lost records.
	Source route.Offset `json:"s"`
	Target route.Offset `json:"t"`
	Proven bool         `json:"v,omitempty"`
	// Assumed is boundary.Boundary.Assumed.
	Assumed bool `json:"a,omitempty"`
	// End is the last known log end offset of the source, and Reported is the offset before which no producer has written
	// since the cutover. They are -1 if unknown.
	End      route.Offset `json:"e"`
	Reported route.Offset `json:"r"`
	// Measured is true if the latest attempt to read End has succeeded. Otherwise End shows only the minimum of what is
	// missing.
	Measured bool            `json:"m,omitempty"`
	Ending   boundary.Ending `json:"x,omitzero"`
}

// SourceEnd returns the last known log end offset of the source, or -1.
func (o *Offsets) SourceEnd() route.Offset {
	if o.End < 0 {
		return route.NoOffset
	}
	return max(o.End, o.Source)
}

// Missing returns the number of source offsets that are not on the target, or -1 if the source could not be read.
func (o *Offsets) Missing() int64 {
	if !o.Measured {
		return -1
	}
	return int64(o.SourceEnd() - o.Source)
}

// Partitions returns the source partitions of some promoted topics in order, with their cutover offsets.
func Partitions(promoted map[string]*Promotion) iter.Seq2[route.Partition, *Offsets] {
	return func(yield func(route.Partition, *Offsets) bool) {
		for _, name := range slices.Sorted(maps.Keys(promoted)) {
			for n := range promoted[name].Partitions {
				if !yield(route.Partition{Topic: name, Partition: int32(n)}, &promoted[name].Partitions[n]) {
					return
				}
			}
		}
	}
}

// WaveOf returns the topics that an undo of a promotion's cutover must name, sorted. An undo of the whole route would also take
// back the topics of other cutovers, whose applications have moved. The result is nil if there are no such topics, or if the
// promotion is nil.
func WaveOf(promotion *Promotion, promoted map[string]*Promotion) (topics []string) {
	if promotion == nil {
		return nil
	}

	others := false
	for name, record := range promoted {
		switch {
		case record.Settled():
		case record.Plan == promotion.Plan:
			topics = append(topics, name)
		default:
			others = true
		}
	}
	if !others {
		return nil
	}
	slices.Sort(topics)
	return topics
}
