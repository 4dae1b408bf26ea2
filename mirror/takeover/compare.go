package takeover

import (
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/offsets"
)

// Comparison is the result of comparing the source records that are about to be skipped as already copied with the
// target's records.
type Comparison int8

// The possible results of Machine.Compare.
const (
	Match             Comparison = iota // the source records to skip are the same as the target's records
	LastRecordDiffers                   // the last source record to skip differs from the target's last record
	Unverifiable                        // the target's log does not show enough to decide; this is never treated as a match
	CompareAgain                        // some source records were freed before the target's log was read, so they must be fetched again
)

// Compare checks that the source records to skip, starting at the checkpoint's sequence, are the records in the
// target's log. The last batch in queued contains the last record to skip. Compare returns an error if a batch cannot
// be decoded.
//
// If the last record's timestamp identifies it, comparing that record is enough. Otherwise every record must be
// compared (ADR 19): after compaction has removed the copied records from the source, a newer record with the same key
// and value can be at the same position in the sequence, and all new records before it would be skipped.
func (m *Machine) Compare(from int32, queued []Batch) (Comparison, error) {
	if m.last.result.LastRecord.Digest == 0 { // the target's last record was deleted by retention or compaction, or cannot be read
		return Unverifiable, nil
	}
	same := false
	err := queued[len(queued)-1].each(func(sequence int32, rec *batch.Record) {
		same = same || m.StoredFrom(sequence) == 1 && m.looksLikeLast(rec)
	})
	if err != nil || !same {
		return LastRecordDiffers, err
	}
	if m.timestampIdentifies() {
		return Match, nil
	}
	counted := m.last.dropped
	for _, b := range queued {
		if err := m.addStored(&counted, b); err != nil {
			return Unverifiable, err
		}
	}
	switch {
	case m.last.undecodable:
		return Unverifiable, nil
	case counted.From != from || counted.Records != m.StoredFrom(from):
		return CompareAgain, nil
	case counted != m.last.result.Stored:
		return Unverifiable, nil
	}
	return Match, nil
}

// Dropped is called before the lane frees a batch that the target already has. It saves the information about the batch
// that Compare and Recount need later.
func (m *Machine) Dropped(b Batch) {
	switch {
	case m.last.result.LastRecord.Digest == 0:
	case m.timestampIdentifies():
		m.search(b)
	case m.addStored(&m.last.dropped, b) != nil:
		m.last.undecodable = true
	}
}

// Recount handles a source that has lost some of the records that were already copied, usually to compaction. If
// exactly one source record equals the target's last record, all later source records are new. The lane must then add
// shift to the checkpoint's sequence, and fetch from the checkpoint again.
func (m *Machine) Recount(now time.Time, queued []Batch) (shift int32, ok bool) {
	for _, b := range queued {
		m.search(b)
	}
	if m.last.matches != 1 || m.last.matchEnd == m.expected || !m.timestampIdentifies() {
		return 0, false
	}
	m.last.matches = 0
	m.enter(now, Reconciling)
	return int32(m.StoredFrom(m.last.matchEnd)), true
}

// timestampIdentifies reports whether a timestamp distinguishes the target's last record from another record with the
// same key, value and headers. It does not on a LogAppendTime target, or if the producer sets a constant.
func (m *Machine) timestampIdentifies() bool { return m.cfg.CreateTime && m.last.result.TimestampsVary }

func (m *Machine) looksLikeLast(rec *batch.Record) bool {
	last := m.last.result.LastRecord
	return last.Digest == rec.Digest() && (last.Timestamp == rec.Timestamp || !m.cfg.CreateTime)
}

func (m *Machine) addStored(run *offsets.Run, b Batch) error {
	return b.each(func(sequence int32, rec *batch.Record) {
		if m.StoredFrom(sequence) > 0 {
			run.Add(sequence, rec.Digest())
		}
	})
}

func (m *Machine) search(b Batch) {
	_ = b.each(func(sequence int32, rec *batch.Record) { // the error is ignored here because Compare reports undecodable batches
		if m.looksLikeLast(rec) {
			m.last.matches++
			m.last.matchEnd = offsets.Plus(sequence, 1)
		}
	})
}

func (b Batch) each(visit func(sequence int32, rec *batch.Record)) error {
	sequence := b.First
	return batch.Each(b.Data, func(rec *batch.Record) error {
		visit(sequence, rec)
		sequence = offsets.Plus(sequence, 1)
		return nil
	})
}
