package offsets

import (
	"encoding/binary"
	"errors"
	"iter"
)

// segment is one entry of an offset map. It covers the next source offsets and the next target offsets after the
// previous segment. Mirrored records of its source range are in its target range, in the same order.
type segment struct {
	source, target int64 // lengths of the two ranges
	// records is the number of mirrored records. In a segment that is not exact, it is a lower bound.
	records int64
	// exact is true if the records have the last offsets of both ranges. The offsets before them are a hole: transaction
	// markers or removed records on the source, and records of other producers on the target.
	exact bool
}

// approximate returns a segment in which the positions of the records are unknown. The segment is exact nevertheless
// if the records fill both ranges.
func approximate(source, target, records int64) segment {
	return segment{source, target, records, source == records && target == records}
}

// plus returns the segment that covers s and the following segment.
func (s segment) plus(next segment) segment {
	sum := approximate(s.source+next.source, s.target+next.target, s.records+next.records)
	sum.exact = sum.exact || s.continuedBy(next)
	return sum
}

// continuedBy reports whether s and the following segment form one exact segment.
func (s segment) continuedBy(next segment) bool {
	return s.exact && next.exact && (s.records == 0 || next.source == next.records && next.target == next.records)
}

// locate returns the position in the target range that corresponds to a position in the source range. In a segment that
// is not exact, it returns the lowest position that is possible.
func (s segment) locate(source int64) int64 {
	remaining := min(s.records, s.source-source) // at most this many records are at or after the position
	if s.exact {
		return s.target - remaining
	}
	return s.records - remaining
}

// knownHole returns the number of source offsets at the start of the segment that are known to have no mirrored record.
func (s segment) knownHole() int64 {
	if s.exact {
		return s.source - s.records
	}
	return 0
}

// forward returns the segment unchanged. It is the counterpart of reversed.
func (s segment) forward() segment { return s }

// reversed returns the segment with source and target exchanged.
func (s segment) reversed() segment { return segment{s.target, s.source, s.records, s.exact} }

// series is a segment that occurs count times in a row. A producer that commits transactions of a fixed size needs only
// one series.
type series struct {
	segment
	count int64
}

// total returns one segment that covers the whole series.
func (r series) total() segment {
	if r.count == 1 {
		return r.segment
	}
	return approximate(r.source*r.count, r.target*r.count, r.records*r.count)
}

// The encoding of a series starts with an unsigned varint. Its two low bits are one of these tags, and the other bits
// are a number. docs/development/formats.md describes the encoding.
const (
	tagMarker  = 0 // the number of records after a source hole of one offset
	tagHole    = 1 // the number of records; the length of the source hole follows
	tagRepeat  = 2 // the count of the series; its segment follows
	tagGeneral = 3 // twice the number of records, plus 1 if exact; the source hole and the target hole follow

	tagBits = 2
)

// maxOffset limits the offsets in a map, so that no sum or tagged number overflows.
const maxOffset = 1 << 60

var errMalformedMap = errors.New("the offset map is malformed")

// appendTo appends the encoding of the series. A series with count 0 has an empty encoding.
func (r series) appendTo(buf []byte) []byte {
	if r.count == 0 {
		return buf
	}
	if r.count > 1 {
		buf = appendNumbers(buf, r.count<<tagBits|tagRepeat)
	}
	hole := r.source - r.records
	switch {
	case !r.exact:
		return appendNumbers(buf, 2*r.records<<tagBits|tagGeneral, hole, r.target-r.records)
	case r.target != r.records:
		return appendNumbers(buf, (2*r.records+1)<<tagBits|tagGeneral, hole, r.target-r.records)
	case hole == 1:
		return appendNumbers(buf, r.records<<tagBits|tagMarker)
	}
	return appendNumbers(buf, r.records<<tagBits|tagHole, hole)
}

func appendNumbers(b []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, uint64(n))
	}
	return b
}

// decoder reads the encoding of a map. After malformed input, failed is true and the results are meaningless.
type decoder struct {
	rest   string
	failed bool
}

// varint reads an unsigned varint of at most 63 bits.
func (d *decoder) varint() (n int64) {
	for i := range min(len(d.rest), 9) {
		c := d.rest[i]
		n |= int64(c&0x7f) << (7 * i)
		if c < 0x80 {
			d.rest = d.rest[i+1:]
			return n
		}
	}
	d.rest = ""
	d.failed = true
	return 0
}

// offset reads an offset or a length.
func (d *decoder) offset() int64 {
	n := d.varint()
	d.failed = d.failed || n >= maxOffset
	return n
}

func (d *decoder) series() series {
	run := series{count: 1}
	first := d.varint()
	if first&(1<<tagBits-1) == tagRepeat {
		run.count = first >> tagBits
		first = d.varint()
	}
	run.records = first >> tagBits
	run.exact = true
	switch first & (1<<tagBits - 1) {
	case tagMarker:
		run.source = 1
	case tagHole:
		run.source = d.offset()
	case tagGeneral:
		run.exact = run.records%2 == 1
		run.records /= 2
		run.source = d.offset()
		run.target = d.offset()
	default:
		d.failed = true
	}

	run.source += run.records
	run.target += run.records
	d.failed = d.failed || run.count == 0 || run.source+run.target == 0
	return run
}

// decodeSeries returns the series in an encoding that is known to be valid.
func decodeSeries(encoded string) iter.Seq[series] {
	return func(yield func(series) bool) {
		for d := (decoder{rest: encoded}); d.rest != ""; {
			if !yield(d.series()) {
				return
			}
		}
	}
}
