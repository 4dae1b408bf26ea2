package batch

import (
	"encoding/binary"
	"hash/crc32"
)

// Builder encodes records into new batches. The zero value is ready to use. The pending records do not count toward the
// shared memory budget, so the caller must limit Size.
type Builder struct{ pending workspace }

// Add appends a copy of a record.
func (b *Builder) Add(r *Record) { b.pending.add(r.Offset, r, nil, r.bodySize()) }

// Size returns the memory in bytes that the pending records use.
func (b *Builder) Size() int { return b.pending.buffered() }

// Flush returns the pending records as batches, and empties the Builder. maxBytes is like Options.MaxBytes. Piece.Next
// is not set. Flush waits for its share of the memory budget.
func (b *Builder) Flush(codec Codec, maxBytes int) ([]Piece, error) {
	w := processBudget().acquire(0)
	p := &b.pending
	defer w.release()
	w.reader.reserve(b.Size())
	w.raw = append(w.raw, p.raw...)
	w.marks = append(w.marks, p.marks...)
	p.raw = p.raw[:0]
	p.marks = p.marks[:0]
	return w.flush(nil, &Options{Codec: &codec, MaxBytes: maxBytes})
}

// SetDeleteHorizon marks the base timestamp of a v2 batch as the time from which the log cleaner may remove the batch's
// tombstones (KIP-534). Call it after Patch, which clears the flag.
func (b Batch) SetDeleteHorizon() {
	binary.BigEndian.PutUint16(b[attrsAt:], uint16(b.int16(attrsAt)|deleteHorizonBit))
	binary.BigEndian.PutUint32(b[crcAt:], crc32.Checksum(b[attrsAt:], castagnoli))
}
