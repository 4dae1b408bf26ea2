package batch

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"slices"

	"github.com/causeway-mirror/causeway/internal/route"
)

// Verdict is what is to happen to a record.
type Verdict int8

// The verdicts. Changed must be said when any field of the record is another than before: a kept record is copied as it stood.
const (
	Keep Verdict = iota
	Changed
	Drop
)

// Options says what a rewrite is to do.
type Options struct {
	From       route.Offset                   // From is where to begin: records below it are left out, without asking Map.
	Codec      *Codec                         // Codec of the output; nil keeps that of the first input batch that has records.
	MaxBytes   int                            // MaxBytes bounds an output batch, in bytes on the wire; 0 asks for a single batch.
	MaxOutput  int                            // MaxOutput ends the rewrite early once the pieces use this many bytes (see Piece.Size); 0 is no limit.
	AppendTime bool                           // AppendTime gives the records of a batch with append time that time, so that the target's readers see what the source's see.
	Map        func(*Record) (Verdict, error) // Map decides on each record and may change it, but not its offset; nil keeps all.
}

// Piece is one output batch of a rewrite.
type Piece struct {
	Batch     Batch
	First     route.Offset // First is the source offset of the first record in it.
	Next      route.Offset // Next is the source offset after all that the piece covers, left-out records included: where to go on once it is stored.
	Oversized bool         // Oversized says that it is one record that does not fit MaxBytes.
}

// PieceOverhead estimates the bytes that are needed to keep track of one batch. It matters for very small batches.
const PieceOverhead = 256

// Size is the memory in bytes that the piece uses.
func (p Piece) Size() int { return len(p.Batch) + PieceOverhead }

const (
	markBytes = 32 // the size of a mark in memory
	// maxSplit bounds the number of pieces of one flush, because MaxOutput is checked only between flushes.
	maxSplit = 1024
)

// errOutputLimit ends a rewrite that has reached Options.MaxOutput.
var errOutputLimit = errors.New("output limit reached")

// Rewriter makes new batches of the records of others. The zero value is ready. Each call waits for its share of the memory budget, so a Map
// function must not block and must not decode another batch.
type Rewriter struct {
	// MaxDecoded is Reader.MaxDecoded for the input.
	MaxDecoded int
}

// workspace holds the buffers and the codec state for one call of Each, Rewrite or Scan. Later calls reuse them.
type workspace struct {
	reader Reader
	raw    []byte // the encoded records of the batch being made, as if it becomes one
	marks  []mark // one for each of them
	part   []byte // the encoded records of a part, when it has to be split
	header [HeaderSize]byte
	codec  Codec // of the output, when the options leave it to the input
	codecs compressor
}

// mark remembers of a record what is needed to move it to another batch.
type mark struct {
	offset    route.Offset // in the source's log
	timestamp int64
	body, end int // places in raw
}

// Rewrite makes as few batches as it can of the records of all input batches, which follow each other in one partition. Control batches are left out. If nothing is left there are
// no pieces; else the last piece's Next is that of the last input batch. Offsets in the output are dense from 0, the producer is none (Batch.Patch sets it), the CRC is computed.
// The pieces' memory is the caller's. The error is a *CorruptError or a *TooLargeError for the input, or that of Map with the record's offset; there are no pieces then.
//
// If MaxOutput ends the rewrite early, the last piece's Next is the offset of the first record that is not in any piece. A later call continues with that offset as From.
func (rw *Rewriter) Rewrite(in []Batch, o Options) ([]Piece, error) {
	w := processBudget().acquire(rw.MaxDecoded)
	defer w.release()
	pieces, next, err := w.rewrite(in, &o)
	if err != nil {
		return nil, err
	}
	for i := range slices.Backward(pieces) {
		pieces[i].Next, next = next, pieces[i].First
	}
	return pieces, nil
}

// rewrite returns the pieces and the source offset after them.
func (w *workspace) rewrite(in []Batch, o *Options) (pieces []Piece, next route.Offset, err error) {
	output := 0
	for _, b := range in {
		if err = b.Check(); err != nil {
			return nil, 0, err
		}
		if next = b.NextOffset(); b.Control() || b.Records() == 0 {
			continue // they are never compressed, so they have no say in the codec either
		}
		if o.Codec == nil {
			w.codec = b.Codec()
			o.Codec = &w.codec
		}
		err = w.read(b, o, func(offset route.Offset) (err error) {
			before := len(pieces)
			if pieces, err = w.flush(pieces, o); err != nil {
				return err
			}
			for _, p := range pieces[before:] {
				output += p.Size()
			}
			if o.MaxOutput > 0 && output >= o.MaxOutput {
				next = offset
				return errOutputLimit
			}
			return nil
		})
		if errors.Is(err, errOutputLimit) {
			return pieces, next, nil
		}
		if err != nil {
			return nil, 0, err
		}
	}
	pieces, err = w.flush(pieces, o)
	return pieces, next, err
}

// read adds the records of a batch to the output. It calls flush before a record that does not fit the buffer.
func (w *workspace) read(b Batch, o *Options, flush func(next route.Offset) error) error {
	r := &w.reader
	return r.each(b, func(record *Record) error {
		offset := record.Offset
		verdict, err := o.apply(b, record)
		if err != nil || verdict == Drop {
			return err
		}
		body, size := r.body, len(r.body)
		if verdict == Changed || body == nil {
			body, size = nil, record.bodySize()
		}
		if o.MaxBytes > 0 && len(w.marks) > 0 && w.buffered()+size > min(r.limits.buffer, maxSplit*min(o.MaxBytes, r.limits.buffer)) {
			if err = flush(offset); err != nil {
				return err
			}
		}
		need := w.buffered() + size
		if limit := 2 * r.limits.record; need > limit && b.Codec() != None { // uncompressed input is already in memory at this size
			return r.tooLarge("the rewritten batch", need, limit)
		}
		r.reserve(need)
		w.add(offset, record, body, size)
		return nil
	})
}

// buffered is the memory in bytes of the records that were added since the last flush.
func (w *workspace) buffered() int { return len(w.raw) + markBytes*len(w.marks) }

// apply changes a record of batch b according to the options.
func (o *Options) apply(b Batch, record *Record) (Verdict, error) {
	offset := record.Offset
	if offset < o.From {
		return Drop, nil
	}
	if o.AppendTime && b.AppendTime() {
		record.Timestamp = b.MaxTimestamp()
	}
	if o.Map == nil {
		return Keep, nil
	}
	verdict, err := o.Map(record)
	if err != nil {
		return Drop, fmt.Errorf("map record %d: %w", offset, err)
	}
	return verdict, nil
}

// add appends a record to the batch being made. Body is the record's as it was read, or nil if it has to be encoded.
func (w *workspace) add(offset route.Offset, r *Record, body []byte, size int) {
	base := r.Timestamp
	if len(w.marks) > 0 {
		base = w.marks[0].timestamp
	}
	w.raw = append(appendHead(w.raw, r.Timestamp-base, int64(len(w.marks)), size), body...)
	if body == nil {
		w.raw = r.appendBody(w.raw)
	}
	w.marks = append(w.marks, mark{offset: offset, timestamp: r.Timestamp, body: len(w.raw) - size, end: len(w.raw)})
}

// flush makes a piece, or as many as are needed, of what was added.
func (w *workspace) flush(pieces []Piece, o *Options) ([]Piece, error) {
	if len(w.marks) == 0 {
		return pieces, nil
	}
	codec, maxBytes := *o.Codec, o.MaxBytes
	if maxBytes <= 0 {
		maxBytes = math.MaxInt32
	}
	payload, err := w.codecs.compress(codec, w.raw)
	if err != nil {
		return nil, err
	}
	if size := HeaderSize + len(payload); size <= maxBytes || len(w.marks) == 1 {
		if pieces, err = w.finish(pieces, w.marks, codec, payload); err == nil {
			pieces[len(pieces)-1].Oversized = size > maxBytes
		}
	} else {
		pieces, err = w.split(pieces, codec, maxBytes, len(payload))
	}
	w.raw, w.marks = w.raw[:0], w.marks[:0]
	return pieces, err
}

// split cuts what was added into several batches. How many records fit cannot be known before they are compressed, so it is guessed from how well they were compressed before, a
// little low, and guessed again lower when it was too many.
func (w *workspace) split(pieces []Piece, codec Codec, maxBytes, compressed int) ([]Piece, error) {
	ratio := float64(len(w.raw)) / float64(max(compressed, 1))
	for rest := w.marks; len(rest) > 0; {
		room := float64(maxBytes-HeaderSize) * ratio * 0.98
		taken := fitting(rest, room)
		payload, err := w.assemble(rest[:taken], codec)
		for err == nil && HeaderSize+len(payload) > maxBytes && taken > 1 {
			room = float64(rest[taken-1].end-rest[0].body) * float64(maxBytes-HeaderSize) / float64(len(payload)) * 0.98
			taken = min(taken-1, fitting(rest[:taken], room))
			payload, err = w.assemble(rest[:taken], codec)
		}
		if err != nil {
			return nil, err
		}
		if pieces, err = w.finish(pieces, rest[:taken], codec, payload); err != nil {
			return nil, err
		}
		pieces[len(pieces)-1].Oversized = HeaderSize+len(payload) > maxBytes
		ratio = float64(len(w.part)) / float64(max(len(payload), 1))
		rest = rest[taken:]
	}
	return pieces, nil
}

// fitting is the number of records, one at least, that take no more than room before compression.
func fitting(marks []mark, room float64) int {
	for i := range marks {
		if float64(marks[i].end-marks[0].body) > room {
			return max(i, 1)
		}
	}
	return len(marks)
}

// assemble encodes records for a batch of their own and compresses them.
func (w *workspace) assemble(marks []mark, codec Codec) ([]byte, error) {
	w.part = w.part[:0]
	for i, m := range marks {
		w.part = append(appendHead(w.part, m.timestamp-marks[0].timestamp, int64(i), m.end-m.body), w.raw[m.body:m.end]...)
	}
	return w.codecs.compress(codec, w.part)
}

// finish puts the header before the payload, in new memory.
func (w *workspace) finish(pieces []Piece, marks []mark, codec Codec, payload []byte) ([]Piece, error) {
	size := HeaderSize + len(payload)
	if size > math.MaxInt32 {
		return nil, fmt.Errorf("encode batch at offset %d: %d bytes are more than the format holds", marks[0].offset, size)
	}
	latest := marks[0].timestamp
	for _, m := range marks {
		latest = max(latest, m.timestamp)
	}
	header := Batch(w.header[:])
	binary.BigEndian.PutUint64(header, 0)
	binary.BigEndian.PutUint32(header[lengthAt:], uint32(size-prefixSize))
	binary.BigEndian.PutUint32(header[epochAt:], ^uint32(0))
	header[magicAt] = 2
	binary.BigEndian.PutUint16(header[attrsAt:], uint16(codec))
	binary.BigEndian.PutUint32(header[lastDeltaAt:], uint32(len(marks)-1))
	binary.BigEndian.PutUint64(header[baseTimeAt:], uint64(marks[0].timestamp))
	binary.BigEndian.PutUint64(header[maxTimeAt:], uint64(latest))
	header.putProducer(Producer{ID: -1, Epoch: -1, Sequence: -1})
	binary.BigEndian.PutUint32(header[countAt:], uint32(len(marks)))
	b := make(Batch, 0, size)
	b = append(append(b, header...), payload...)
	binary.BigEndian.PutUint32(b[crcAt:], crc32.Checksum(b[attrsAt:], castagnoli))
	return append(pieces, Piece{Batch: b, First: marks[0].offset}), nil
}

// Scan shows every record to m and only looks at the answers, so that a batch whose records all pass unchanged may go raw. It says whether any record was changed or dropped and
// how many were not dropped. What m changes in a record is forgotten. The error is as for Rewrite.
func (rw *Rewriter) Scan(b Batch, m func(*Record) (Verdict, error)) (changed bool, kept int32, err error) {
	w := processBudget().acquire(rw.MaxDecoded)
	defer w.release()
	err = w.reader.each(b, func(record *Record) error {
		offset := record.Offset
		verdict, err := m(record)
		if err != nil {
			return fmt.Errorf("map record %d: %w", offset, err)
		}
		changed = changed || verdict != Keep
		if verdict != Drop {
			kept++
		}
		return nil
	})
	if err != nil {
		return false, 0, err
	}
	return changed, kept, nil
}
