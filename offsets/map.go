package offsets

import (
	"encoding/base64"
	"fmt"
	"iter"

	"github.com/causeway-mirror/causeway/internal/route"
)

// Map is the offset map of a partition. It records at which target offset each mirrored source record is stored. A Map
// is immutable and comparable. Read it with [Checkpoint.Translate], and extend it with a [MapBuilder].
//
// A map starts at offset 0 of both logs and has its own end position. It therefore stays correct if its checkpoint
// moves without it: the offsets between the two positions are translated conservatively.
type Map struct {
	encoded string // the two numbers of a recopy, and then the series; empty for the zero Map
}

// The limits for the size of an encoded map, in bytes. A hole in the source offsets takes one or two bytes.
const (
	MinMapBytes = 256
	MaxMapBytes = 16 << 10
)

// position is a pair of a source offset and a target offset.
type position struct{ source, target int64 }

func (p position) after(s segment) position {
	return position{p.source + s.source, p.target + s.target}
}

// recopy describes source records that are being copied a second time, after a reset to an earlier offset or an epoch
// bump. Until the second copy is complete, some records exist only in the first copy, and a consumer must start there.
type recopy struct {
	until int64 // the source offset that the first copy had reached; 0 if no records are being copied again
	floor int64 // the target offset at which the first copy of these records starts
}

// Size returns the size of the encoded map in bytes.
func (m Map) Size() int { return len(m.encoded) }

// HasRecords reports whether the map shows that the target has held a mirrored record.
func (m Map) HasRecords() bool {
	_, encoded := m.split()
	for r := range decodeSeries(encoded) {
		if r.records > 0 {
			return true
		}
	}
	return false
}

// split returns the two parts of the encoding.
func (m Map) split() (again recopy, encodedSeries string) {
	d := decoder{rest: m.encoded}
	again = recopy{until: d.offset(), floor: d.offset()}
	return again, d.rest
}

// MarshalText returns the encoded map in base64.
func (m Map) MarshalText() ([]byte, error) {
	return base64.StdEncoding.AppendEncode(nil, []byte(m.encoded)), nil
}

// UnmarshalText decodes and validates the result of MarshalText.
func (m *Map) UnmarshalText(text []byte) error {
	raw, err := base64.StdEncoding.AppendDecode(nil, text)
	if err != nil {
		return fmt.Errorf("%w: %w", errMalformedMap, err)
	}
	read := Map{string(raw)}
	if !read.valid() {
		return errMalformedMap
	}
	*m = read
	return nil
}

func (m Map) valid() bool {
	if m.encoded == "" {
		return true
	}
	d := decoder{rest: m.encoded}
	d.offset()
	floor := d.offset()
	var end position
	for d.rest != "" {
		r := d.series()
		if d.failed || r.source > (maxOffset-1-end.source)/r.count || r.target > (maxOffset-1-end.target)/r.count {
			return false
		}
		end = end.after(r.total())
	}
	return !d.failed && floor <= end.target
}

// Precision states how a translated offset relates to the consumer's next record. No precision allows a consumer to
// skip a mirrored record.
type Precision string

// The precisions of a translation.
const (
	// Exact means that the consumer continues with the first mirrored record that it has not read.
	Exact Precision = "exact"
	// Earlier means that the consumer may read some records again.
	Earlier Precision = "earlier"
	// Clamped means that the consumer is ahead of the checkpoint, and the result is the mirrored position. Translate
	// the offset again when the checkpoint has advanced.
	Clamped Precision = "clamped"
	// Unknown means that there is no result.
	Unknown Precision = "unknown"
)

// Translation is the offset at which a consumer continues on the other cluster.
type Translation struct {
	// Offset is route.NoOffset if Precision is Unknown. It can be below the log start offset, which the map does not
	// know. The caller must then use the log start offset.
	Offset    route.Offset
	Precision Precision
	Reason    string // why the result is not exact; empty if it is
}

// ReasonApproximate is the Reason of a result that can be improved by reading the two logs.
const ReasonApproximate = "the offset map has no exact entry for this offset"

// ReasonRecopy is the Reason of a result that stays at a first copy until the worker has finished the second copy.
const ReasonRecopy = "records are being copied again after a reset or a producer epoch bump"

const (
	reasonNotStarted = "no records of the partition have been mirrored yet"
	reasonNegative   = "the offset is negative"
	reasonAhead      = "the offset is ahead of the mirrored position"
)

// Translate returns the target offset for a consumer whose committed source offset is given. The offset may be in a
// hole, such as a transaction marker. Translate reads neither log, so it cannot notice that a topic was recreated or
// truncated after the checkpoint was written. Compare the topic IDs and TargetOffset with the clusters for that.
func (c Checkpoint) Translate(source route.Offset) Translation {
	again, encoded := c.CurrentMap().split()
	t := c.lookup(encoded, source)
	if int64(source) < again.until && int64(t.Offset) > again.floor {
		return Translation{route.Offset(again.floor), Earlier, ReasonRecopy}
	}
	if t.Precision == Clamped && source <= c.SourceOffset { // the checkpoint has no target offset
		return Translation{t.Offset, Earlier, ReasonApproximate}
	}
	return t
}

// lookup translates a source offset with the encoded segments.
func (c Checkpoint) lookup(encoded string, offset route.Offset) Translation {
	switch {
	case offset < 0:
		return Translation{route.NoOffset, Unknown, reasonNegative}
	case encoded == "" && !c.positioned():
		return Translation{route.NoOffset, Unknown, reasonNotStarted}
	}

	var at position
	stale := false // the checkpoint has passed stored records without learning their target offsets
	for r := range decodeSeries(encoded) {
		stale = !r.exact && r.target == 0 && c.Sequence > 0
		into := int64(offset) - at.source
		if into >= r.source*r.count {
			at = at.after(r.total())
			continue
		}
		result := route.Offset(at.target + into/r.source*r.target + r.locate(into%r.source))
		if !r.exact && offset > 0 { // a consumer at offset 0 has read nothing that it could read again
			return Translation{result, Earlier, ReasonApproximate}
		}
		return Translation{Offset: result, Precision: Exact}
	}

	switch {
	case int64(offset) > at.source:
		return Translation{route.Offset(at.target), Clamped, reasonAhead}
	case stale:
		return Translation{route.Offset(at.target), Earlier, ReasonApproximate}
	}
	return Translation{Offset: route.Offset(at.target), Precision: Exact}
}

// Identical reports whether every mirrored record has the same offset on the source and on the target, and the next
// record will too. It is false if that cannot be proven.
func (c Checkpoint) Identical() bool {
	return c.positioned() && c.SourceOffset == c.TargetOffset && len(c.Shifted(0)) == 0
}

// Shifted returns the ranges of source offsets whose records have, or may have, other offsets on the target. It omits the
// ranges that end at or before from.
func (c Checkpoint) Shifted(from route.Offset) (shifts []route.Shift) {
	_, encoded := c.CurrentMap().split()
	var at position
	joins := false // no record with an identical offset follows the last range
	pass := func(run series) {
		first := at.source
		padding := at == position{} && run.source == run.target
		at = at.after(run.total())
		if run.exact {
			first += run.source - run.records
		}
		end := route.Offset(at.source)
		n := len(shifts)
		switch {
		case run.count == 0, end <= from, run.records == 0 && (run.exact || padding || run.source == 0 || run.target == 0):
		case run.exact && at.source == at.target:
			joins = false
		case joins && shifts[n-1].Inexact != run.exact:
			shifts[n-1].To = end
		default:
			shifts = append(shifts, route.Shift{From: route.Offset(first), To: end, Inexact: !run.exact})
			joins = true
		}
	}
	for r := range decodeSeries(encoded) {
		// If each segment changes the difference between the offsets, only segment number k can have identical offsets.
		if step := r.source - r.target; step != 0 {
			if k := (at.target - at.source) / step; k >= 1 && k <= r.count {
				pass(series{r.segment, k - 1})
				pass(series{r.segment, 1})
				r.count -= k
			}
		}
		pass(r)
	}
	return shifts
}

// positioned reports whether the checkpoint has a pair of corresponding offsets.
func (c Checkpoint) positioned() bool {
	return !c.Foreign && c.SourceOffset >= 0 && c.TargetOffset >= 0 && max(c.SourceOffset, c.TargetOffset) < maxOffset
}

// CurrentMap returns the checkpoint's map, extended or cut so that it ends at the checkpoint.
func (c Checkpoint) CurrentMap() Map {
	if c.Map == (Map{}) {
		return c.impliedMap()
	}
	_, encoded := c.Map.split()
	var end position
	for r := range decodeSeries(encoded) {
		end = end.after(r.total())
	}
	if !c.positioned() || end == (position{int64(c.SourceOffset), int64(c.TargetOffset)}) {
		return c.Map
	}
	b := builderOf(c.Map)
	b.MoveTo(c.SourceOffset, c.TargetOffset)
	return b.snapshot()
}

// impliedMap returns the map that follows from the other fields of the checkpoint. The current producer epoch has
// copied Sequence records before the checkpoint. If that number equals both offsets, the offsets are identical.
func (c Checkpoint) impliedMap() Map {
	if !c.positioned() {
		return Map{}
	}
	records := int64(c.Sequence)
	if c.ProducerID < 0 {
		records = 0
	}
	var b MapBuilder
	b.Cover(c.SourceOffset, c.TargetOffset, records)
	return b.snapshot()
}

// MapBuilder returns a builder that continues the checkpoint's map at the checkpoint's position.
func (c Checkpoint) MapBuilder() MapBuilder { return builderOf(c.CurrentMap()) }

// ReversedMap returns a builder for the map of the opposite direction. The argument is the pair of offsets at which
// mirroring has ended, in this checkpoint's direction. Any target offsets between the checkpoint and that pair must hold
// mirrored records.
func (c Checkpoint) ReversedMap(source, target route.Offset) MapBuilder {
	var forward, reversed MapBuilder
	var records int64
	if c.positioned() {
		forward = c.MapBuilder()
		records = int64(max(0, target-c.TargetOffset))
	}
	forward.Cover(source, target, records)
	for _, r := range forward.allSeries() {
		reversed.addSeries(series{r.reversed(), r.count})
	}
	reversed.Thin(MaxMapBytes)
	return reversed
}

// WithMap returns the checkpoint with the builder's map. Call it after setting the other fields. If those fields imply
// the same map, Map is left zero, which keeps the stored checkpoint small.
func (c Checkpoint) WithMap(b *MapBuilder) Checkpoint {
	c.Map = b.snapshot()
	if c.Map == c.impliedMap() {
		c.Map = Map{}
	}
	return c
}

// Continuing returns the checkpoint with the map of the checkpoint that it replaces. The map is not kept if the two
// checkpoints refer to different logs.
func (c Checkpoint) Continuing(previous Checkpoint) Checkpoint {
	c.Map = Map{}
	moved := !previous.Foreign && previous.TargetPartition() != c.TargetPartition() // a foreign checkpoint has no mode
	if moved || previous.SourceTopicID.Differs(c.SourceTopicID) || previous.TargetTopicID.Differs(c.TargetTopicID) {
		return c
	}
	b := previous.MapBuilder()
	if c.positioned() {
		// The target has stored later records at the offsets of the lost copies, so its log end offset does not show where
		// the loss starts. With the old entries, a consumer would skip those later records.
		if previous.positioned() && previous.LostOffsets > c.LostOffsets {
			previous.TargetOffset = max(0, previous.TargetOffset-previous.LostOffsets)
			b.MoveTo(previous.SourceOffset, previous.TargetOffset)
		}
		// Records after the previous checkpoint that were in flight may be copied again.
		surplus := c.TargetOffset - previous.TargetOffset
		if previous.positioned() && surplus > max(0, c.SourceOffset-previous.SourceOffset) {
			b.ExpectCopies(previous.TargetOffset, int64(surplus))
		}
		b.MoveTo(c.SourceOffset, c.TargetOffset)
	}
	b.Thin(MaxMapBytes)
	return c.WithMap(&b)
}

// Span is a range of source offsets and the range of target offsets that holds their mirrored records. The ends are
// exclusive.
type Span struct {
	Source, SourceEnd route.Offset
	Target, TargetEnd route.Offset
}

// Unmapped returns the longest spans for which the map has no exact entries, in ascending order. If the target range of
// a span is empty, the route has skipped its source records, for example because of a start position or a reset.
func (c Checkpoint) Unmapped() iter.Seq[Span] {
	return func(yield func(Span) bool) {
		_, encoded := c.CurrentMap().split()
		var from, at position
		span := func() Span {
			return Span{route.Offset(from.source), route.Offset(at.source), route.Offset(from.target), route.Offset(at.target)}
		}
		for r := range decodeSeries(encoded) {
			if r.exact && at.source > from.source && !yield(span()) {
				return
			}
			at = at.after(r.total())
			if r.exact {
				from = at
			}
		}
		// After a takeover, the checkpoint can pass stored records before it learns their target offsets.
		if stale := at.target == from.target && c.Sequence > 0; at.source > from.source && !stale {
			yield(span())
		}
	}
}

// NextForeign returns the lowest target offset, at or after from, that may hold a record that was not copied from this
// source partition. The result is at most the end of the map, unless from is higher.
func (c Checkpoint) NextForeign(from route.Offset) route.Offset {
	_, encoded := c.CurrentMap().split()
	at := route.Offset(0)
	for r := range decodeSeries(encoded) {
		length := route.Offset(r.target)
		hole := route.Offset(r.target - r.records)
		end := at + length*route.Offset(r.count)
		from = max(from, at)
		if hole > 0 && from < end {
			into := (from - at) % length
			if into < hole || !r.exact {
				return from
			}
			if next := from - into + length; next < end {
				return next
			}
		}
		at = end
	}
	return max(from, at)
}
