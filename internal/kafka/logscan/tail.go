package logscan

import (
	"context"
	"fmt"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Unlimited is the byte limit to pass if a search may read the whole log.
const Unlimited = 1 << 62

// contextOffsets is the number of additional offsets to read before the target's last batch. These earlier records help
// to verify which source record the target's last record was copied from.
const contextOffsets = 1000

// Tail describes the last record of a target partition, so that Source.Locate can find it in the source.
type Tail struct {
	// Found is false if the log has no matching record. The other fields are then zero.
	Found bool
	// ProducerID and ProducerEpoch are those of the record's batch; -1 if it has none.
	ProducerID    int64
	ProducerEpoch int16
	// Sequence is the record's sequence number. It is valid only if the record has a producer ID.
	Sequence int32
	// Offset is the record's offset on the target.
	Offset route.Offset
	// Timestamp is the record's timestamp in ms, or -1 if it has none or the target broker has replaced it.
	Timestamp int64

	digest         uint64
	earlier        map[uint64]bool // digests of the preceding records
	timestampsVary bool
}

// Tail finds the last record in the log from certain producers. The function accept selects those producers by ID. Tail
// reads the log backward and stops after about limit bytes.
func (l Log) Tail(ctx context.Context, accept func(producerID int64) bool, limit int64) (Tail, error) {
	// The offset range of the last batch from one of the selected producers.
	first := route.NoOffset
	last := route.NoOffset
	err := l.scanBackward(ctx, l.End, func(b batch.Batch) (bool, error) {
		limit -= int64(b.Len())
		if accept(b.ProducerID()) {
			first = b.BaseOffset()
			last = b.LastOffset()
		}
		return true, nil
	}, func() bool { return last >= 0 || limit <= 0 })
	if err != nil || last < 0 {
		return Tail{}, err
	}

	t := Tail{earlier: map[uint64]bool{}}
	records := Source{Log: l}
	err = l.Each(ctx, first-contextOffsets, last+1, func(b batch.Batch) (bool, error) {
		if !accept(b.ProducerID()) {
			return true, nil
		}
		return true, records.decode(b, func(r *batch.Record) { t.add(b, r) })
	})
	return t, err
}

// add appends a record to the tail.
func (t *Tail) add(current batch.Batch, record *batch.Record) {
	timestamp := record.Timestamp
	if current.AppendTime() {
		timestamp = -1
	}
	if t.Found {
		if len(t.earlier) >= 2*contextOffsets { // one batch can have millions of records
			clear(t.earlier)
		}
		t.earlier[t.digest] = true
		t.timestampsVary = t.timestampsVary || timestamp != t.Timestamp
	}

	t.Found = true
	t.ProducerID = current.ProducerID()
	t.ProducerEpoch = current.ProducerEpoch()
	t.Sequence = offsets.Plus(current.BaseSequence(), int32(record.Offset-current.BaseOffset()))
	t.Offset = record.Offset
	t.Timestamp = timestamp
	t.digest = record.Digest()
}

// confirmedBy checks a source record that has the same contents as the target's last record. It reports whether the
// target's record was really copied from this source record. The argument previous is the digest of the preceding
// source record, or 0 if there is none.
//
// Retention or compaction may have removed the original source record. The source may still have a newer record with
// the same key and value. Resuming after the newer record would skip records that were never copied. Comparing
// timestamps normally prevents this mistake. If timestamps are missing or constant, the preceding source record must
// also be found on the target.
func (t *Tail) confirmedBy(previous uint64) bool {
	return t.IdentifiedByTimestamp() || previous == 0 || t.earlier[previous]
}

// IdentifiedByTimestamp reports whether the timestamp distinguishes the record from others with the same contents.
func (t *Tail) IdentifiedByTimestamp() bool {
	return t.Timestamp >= 0 && (t.timestampsVary || len(t.earlier) == 0)
}

// Match is the result of a search for a target's last record in the source.
type Match struct {
	// Count is the number of matching source records. The search stops at the second match.
	Count int
	// Confirmed is true if the target's last record is known to be a copy of the matching source record. Equal contents
	// alone do not prove that.
	Confirmed bool
	// After is the source offset after the first match.
	After route.Offset
}

// Locate searches the source for the target's last record. It applies the route's filter and transform to each source
// record, and then compares the key, value, headers and timestamp. It reads at most about limit bytes.
func (s *Source) Locate(ctx context.Context, tail Tail, limit int64) (Match, error) {
	var match Match
	from, err := s.searchStart(ctx, tail)
	if err != nil || from < 0 {
		return match, err
	}
	var previous uint64
	err = s.Each(ctx, from, s.End, func(b batch.Batch) (bool, error) {
		limit -= int64(b.Len())
		if tail.IdentifiedByTimestamp() && b.MaxTimestamp() < tail.Timestamp {
			return limit > 0, nil
		}
		err := s.decode(b, func(r *batch.Record) {
			timestamp := r.Timestamp
			digest := r.Digest()
			if b.AppendTime() {
				timestamp = b.MaxTimestamp()
			}
			if r.Offset < s.Start {
				return
			}
			if digest == tail.digest && (tail.Timestamp < 0 || timestamp == tail.Timestamp) {
				match.Count++
				if match.Count == 1 {
					match.After = r.Offset + 1
				}
				match.Confirmed = match.Confirmed || tail.confirmedBy(previous)
			}
			previous = digest
		})
		return match.Count < 2 && limit > 0, err
	})
	return match, err
}

// searchStart returns the source offset where the search for the target's last record starts. The offset is negative if
// the source cannot contain that record.
func (s *Source) searchStart(ctx context.Context, t Tail) (route.Offset, error) {
	if !t.IdentifiedByTimestamp() {
		return s.Start, nil
	}
	// ListOffsets returns the first offset with an equal or later timestamp, even if timestamps are out of order
	// (KIP-33).
	found, err := s.client.ListOffsets(ctx, map[route.Partition]int32{s.partition: s.broker}, t.Timestamp, s.committed)
	if err != nil {
		return 0, fmt.Errorf("%s: list the offset of timestamp %d: %w", s.partition, t.Timestamp, err)
	}
	if err = found[s.partition].Err; err != nil {
		return 0, fmt.Errorf("%s: list the offset of timestamp %d: %w", s.partition, t.Timestamp, err)
	}
	return found[s.partition].Offset, nil
}
