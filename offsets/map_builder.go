package offsets

import (
	"slices"

	"github.com/causeway-mirror/causeway/internal/route"
)

// MapBuilder extends an offset map. The zero value is an empty map that ends at offset 0 of both logs. Adding records
// that continue the last segment does not allocate. A MapBuilder must not be copied while it is in use, and is not safe
// for concurrent use.
type MapBuilder struct {
	closed []byte  // the encoding of the series before last
	last   series  // may still get a higher count
	open   segment // follows last, and may still grow
	end    position
	again  recopy
}

func builderOf(m Map) MapBuilder {
	again, encoded := m.split()
	b := MapBuilder{again: again}
	for r := range decodeSeries(encoded) {
		b.addSeries(r)
	}
	return b
}

func (b *MapBuilder) snapshot() Map {
	if b.end == (position{}) || max(b.end.source, b.end.target) >= maxOffset {
		return Map{}
	}
	again := b.again
	if again.until <= b.end.source {
		again = recopy{}
	}
	return Map{string(b.appendSeries(appendNumbers(make([]byte, 0, b.Size()), again.until, again.floor)))}
}

// appendSeries appends the encoding of all series.
func (b *MapBuilder) appendSeries(to []byte) []byte {
	tail := MapBuilder{closed: append(to, b.closed...), last: b.last, open: b.open}
	tail.closeSegment()
	return tail.last.appendTo(tail.closed)
}

func (b *MapBuilder) allSeries() []series {
	return slices.Collect(decodeSeries(string(b.appendSeries(nil))))
}

// unencodedBytes is the most that the recopy, last and open can take in the encoding.
const unencodedBytes = 9 * (2 + 4 + 3)

// Size returns an upper bound for the size of the encoded map in bytes.
func (b *MapBuilder) Size() int { return len(b.closed) + unencodedBytes }

// End returns the source offset and the target offset at which the map ends.
func (b *MapBuilder) End() (source, target route.Offset) {
	return route.Offset(b.end.source), route.Offset(b.end.target)
}

func (b *MapBuilder) add(s segment) {
	if s.source == 0 && s.target == 0 {
		return
	}
	b.end = b.end.after(s)
	if b.open.continuedBy(s) {
		b.open = b.open.plus(s)
		return
	}
	b.closeSegment()
	b.open = s
}

func (b *MapBuilder) closeSegment() {
	switch b.open {
	case segment{}:
	case b.last.segment:
		b.last.count++
	default:
		b.closed = b.last.appendTo(b.closed)
		b.last = series{b.open, 1}
	}
	b.open = segment{}
}

func (b *MapBuilder) addSeries(r series) {
	for range min(r.count, 2) { // the first segment may be joined with the previous one
		b.add(r.segment)
	}
	more := series{r.segment, r.count - 2}
	switch {
	case more.count <= 0:
	case r.continuedBy(r.segment):
		b.add(segment{r.source * more.count, r.target * more.count, r.records * more.count, true})
	default:
		b.closeSegment()
		b.last.count += more.count - 1
		b.open = r.segment
		b.end = b.end.after(more.total())
	}
}

// Add adds records that have consecutive offsets in both logs, starting at the given offsets. The caller guarantees
// that no mirrored record lies between the end of the map and these offsets. With 0 records, Add adds only that hole.
// Offsets before the end of the map cut the map, as in MoveTo.
func (b *MapBuilder) Add(source, target route.Offset, records int64) {
	to := position{int64(source), int64(target)}
	if to.source < b.end.source || to.target < b.end.target {
		b.MoveTo(source, target)
	}
	b.add(segment{to.source - b.end.source + records, to.target - b.end.target + records, records, true})
}

// AddFilled is like Add, if the target has only markers between the end of the map and its offset. Markers that have the
// offsets of a source hole count as records. A partition with identical offsets thus needs only one segment, which Thin
// never makes inexact, and an offset inside a hole is translated to itself.
func (b *MapBuilder) AddFilled(source, target route.Offset, records int64) {
	if first := route.Offset(max(b.end.source, b.end.target)); source == target && first < source {
		records += int64(source - first)
		source = first
		target = first
	}
	b.Add(source, target, records)
}

// MoveTo makes the map end at the given offsets, when nothing is known about the records in between. A lower target
// offset means that the target was truncated. A lower source offset means that records will be copied again.
func (b *MapBuilder) MoveTo(source, target route.Offset) { b.Cover(source, target, 0) }

// Cover is like MoveTo, for a range that has at least the given number of mirrored records at unknown positions.
func (b *MapBuilder) Cover(source, target route.Offset, records int64) {
	to := position{int64(source), int64(target)}
	if b.again.until <= b.end.source {
		b.again = recopy{}
	}
	if to.target < b.end.target {
		b.cut(to.target, segment.reversed)
		b.again.floor = min(b.again.floor, b.end.target)
	}
	switch reached := b.end.source; {
	case to.source < reached:
		b.cut(to.source, segment.forward)
		if b.again.until == 0 || b.end.target < b.again.floor {
			b.again.floor = b.end.target
		}
		b.again.until = max(b.again.until, reached)
		records = 0
	case to.source > reached && b.again.until > 0:
		// The second copy may omit these records, so the new segment must include the first copy.
		b.cut(b.again.floor, segment.reversed)
		b.again.floor = b.end.target
		records = 0
	}

	s := segment{source: to.source - b.end.source, target: to.target - b.end.target}
	if records <= min(s.source, s.target) { // otherwise the target has lost some of the records
		s = approximate(s.source, s.target, records)
	}
	b.add(s)
}

// ExpectCopies notes that the target may already have the given number of records that follow the end of the map,
// somewhere from the target offset floor on. Translations do not pass floor until that many source offsets are added.
func (b *MapBuilder) ExpectCopies(floor route.Offset, records int64) {
	if b.again.until <= b.end.source || int64(floor) < b.again.floor {
		b.again.floor = min(int64(floor), b.end.target)
	}
	b.again.until = max(b.again.until, b.end.source+records)
}

// AwaitsCopies reports whether translations stay at a first copy, because the second copy is not known to be complete.
func (b *MapBuilder) AwaitsCopies() bool { return b.again.until > b.end.source }

// LimitCopies notes that the source has no record of the first copy from an offset on, so the second copy ends there.
// Translations would otherwise stay at the first copy until producers have filled all expected offsets.
func (b *MapBuilder) LimitCopies(end route.Offset) {
	b.again.until = min(b.again.until, int64(end))
}

// DismissCopies undoes ExpectCopies for a floor at which the target has turned out to have no records.
func (b *MapBuilder) DismissCopies(floor route.Offset) {
	if b.again.floor == int64(floor) {
		b.again = recopy{}
	}
}

// cut removes the records from an offset on. The offset is in the source range of the segments that orient returns.
// A segment that is not exact cannot be divided, so it is removed as a whole.
func (b *MapBuilder) cut(offset int64, orient func(segment) segment) {
	kept := MapBuilder{again: b.again}
	for _, r := range b.allSeries() {
		s := orient(r.segment)
		if offset >= s.source*r.count {
			kept.addSeries(r)
			offset -= s.source * r.count
			continue
		}
		kept.addSeries(series{r.segment, offset / s.source})
		if removed := s.source - offset%s.source; s.exact && removed < s.records {
			kept.add(orient(segment{s.source - removed, s.target - removed, s.records - removed, true}))
		}
		break
	}
	*b = kept
}

// Thin reduces the map to at most limit bytes, if it is larger. The limit must be at least MinMapBytes. The newest
// segments stay as they are. Older segments are joined, which makes their translations earlier but never later.
func (b *MapBuilder) Thin(limit int) {
	if b.Size() <= limit {
		return
	}
	// An eighth of the space is left free, so that the next segments do not cause another pass.
	all := b.allSeries()
	space := limit - unencodedBytes
	recent := len(all)
	buf := make([]byte, 0, limit)
	for recent > 0 {
		buf = all[recent-1].appendTo(buf)
		if len(buf) > space*3/4 {
			break
		}
		recent--
	}

	old := all[:recent]
	for fraction := 1.0 / 256; len(old) > 1; fraction *= 2 {
		old = joinOld(old, b.end, fraction)
		buf = buf[:0]
		for _, r := range old {
			buf = r.appendTo(buf)
		}
		if len(buf) <= space/8 {
			break
		}
	}

	thinned := MapBuilder{again: b.again, closed: buf[:0]}
	for _, r := range slices.Concat(old, all[recent:]) {
		thinned.addSeries(r)
	}
	*b = thinned
}

// joinOld joins neighbouring series, in place, as long as the result is shorter than a fraction of its distance from
// the end of the map. The records that a consumer reads again are thus a small part of its lag, and a long range
// without holes stays exact.
func joinOld(all []series, end position, fraction float64) []series {
	joined := all[:1]
	at := position{}.after(all[0].total())
	for _, r := range all[1:] {
		at = at.after(r.total())
		previous := &joined[len(joined)-1]
		if sum := previous.total().plus(r.total()); float64(sum.target) <= fraction*float64(end.target-at.target+1) {
			*previous = series{sum, 1}
		} else {
			joined = append(joined, r)
		}
	}
	return joined
}
