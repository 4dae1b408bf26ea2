package takeover

import (
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/offsets"
)

// Comparison is the result of comparing the source records that the lane has counted with the target's records.
type Comparison int8

// The results.
const (
	Match             Comparison = iota // the counted records are the ones that the target has
	LastRecordDiffers                   // the last counted record is not the target's last record
	Unverifiable                        // the target's log does not show enough to decide; this never counts as a match
	CompareAgain                        // some records were dropped before the log was read, so they must be refetched
)

// Compare compares the records from the checkpoint's sequence on with the target's log. queued ends with the batch that
// holds the last counted record. The error is that of decoding a batch.
//
// The last record alone is enough if its timestamp identifies it. Otherwise it is not: after compaction has removed
// the stored records from the source, a newer record with the same key and value can be at the counted position, and
// all new records before it would be skipped. Every counted record must then equal the target's record (ADR 19).
func (m *Machine) Compare(from int32, queued []Batch) (Comparison, error) {
	if m.last.result.LastRecord.Digest == 0 { // deleted by retention or compaction on the target, or not readable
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

// Dropped keeps what Compare and Recount need of a stored batch that the lane is about to drop.
func (m *Machine) Dropped(b Batch) {
	switch {
	case m.last.result.LastRecord.Digest == 0:
	case m.timestampIdentifies():
		m.search(b)
	case m.addStored(&m.last.dropped, b) != nil:
		m.last.undecodable = true
	}
}

// Recount handles a source that has lost some of the stored records, usually to compaction. If exactly one source record
// is the target's last record, all later ones are new. The lane then adds shift to the checkpoint's sequence and
// refetches, and Reconciling starts again.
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
	_ = b.each(func(sequence int32, rec *batch.Record) { // Compare reports a batch that cannot be decoded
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
