package takeover

import (
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/offsets"
)

// Comparison is the result of comparing source records with target records. The lane compares them before it skips the
// source records as already copied.
type Comparison int8

// The possible results of Machine.Compare.
const (
	Match             Comparison = iota // the source records to skip are the same as the target's records
	LastRecordDiffers                   // the last source record to skip differs from the target's last record
	Unverifiable                        // the target's log does not show enough to decide; this is never treated as a match
	CompareAgain                        // some source records were freed before the target's log was read, so they must be fetched again
)

// Compare checks that the target's log really has the source records that the lane is about to skip. Those records
// start at the checkpoint's sequence number and end in the last queued batch. Compare returns an error if a batch
// cannot be decoded.
//
// If the last record has a distinctive timestamp, comparing that record is enough. Otherwise every record must be
// compared (ADR 19). The reason is that compaction may have removed the copied records from the source. A newer source
// record with the same key and value could then be mistaken for the target's last record, and all new records before it
// would be skipped.
func (m *Machine) Compare(from int32, queued []Batch) (Comparison, error) {
	if m.last.result.LastRecord.Digest == 0 {
		// The target's last record was deleted by retention or compaction, or cannot be read.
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

// Dropped is called before the worker frees a batch that is already on the target. It saves information about that
// batch, because Compare and Recount need it later.
func (m *Machine) Dropped(b Batch) {
	switch {
	case m.last.result.LastRecord.Digest == 0:
	case m.timestampIdentifies():
		m.search(b)
	case m.addStored(&m.last.dropped, b) != nil:
		m.last.undecodable = true
	}
}

// Recount corrects the number of source records to skip when some copied records are no longer on the source, usually
// because of compaction. It looks for the source record that equals the target's last record. If there is exactly one
// match, all later source records are new. The lane must then add the returned shift to the checkpoint's sequence
// number, and fetch from the checkpoint again.
func (m *Machine) Recount(now time.Time, queued []Batch) (shift int32, ok bool) {
	for _, b := range queued {
		m.search(b)
	}
	if m.last.matches != 1 || m.StoredFrom(m.last.matchEnd) <= 0 || !m.timestampIdentifies() {
		return 0, false
	}
	m.last.matches = 0
	m.enter(now, Reconciling)
	return int32(m.StoredFrom(m.last.matchEnd)), true
}

// timestampIdentifies reports whether the target's last record can be identified by its timestamp. This matters when
// several records have the same key, value and headers. The result is false if the target topic uses LogAppendTime, or
// if all records have the same timestamp. It is also false if another owner's batches may precede the last batch.
func (m *Machine) timestampIdentifies() bool {
	return m.KeepsTimestamps() && m.last.result.TimestampsVary && !m.errorState().interleaved
}

// KeepsTimestamps reports whether the target uses CreateTime. The log takes precedence over the topic's config, which
// may be unknown or out of date.
func (m *Machine) KeepsTimestamps() bool { return m.cfg.CreateTime && !m.appendTime }

// wroteLastBatch reports whether the target's last batch is one of the batches that the lane has sent.
func (m *Machine) wroteLastBatch(sent []Batch) bool {
	if m.errorState().interleaved {
		return false
	}
	stored := m.last.result.Timestamp
	return slices.ContainsFunc(sent, func(b Batch) bool {
		return b.End == m.expected && (stored < 0 || !m.KeepsTimestamps() || stored == b.Data.MaxTimestamp())
	})
}

// IsOtherBatch reports whether the target has acknowledged b as the duplicate of a batch with other records. A broker
// compares only the sequence numbers. stored is the maximum timestamp of the stored batch, or 0 if b was no duplicate.
func (m *Machine) IsOtherBatch(b Batch, stored int64) bool {
	if stored == 0 || stored == b.Data.MaxTimestamp() {
		return false
	}
	// The takeover has already verified a batch that it resends. Without the log, the cause could also be LogAppendTime.
	resent := m.state == Confirming && m.StoredFrom(b.First) > 0
	return !resent && !m.logDenied
}

func (m *Machine) looksLikeLast(rec *batch.Record) bool {
	last := m.last.result.LastRecord
	return last.Digest == rec.Digest() && (last.Timestamp == rec.Timestamp || !m.KeepsTimestamps())
}

func (m *Machine) addStored(run *offsets.Run, b Batch) error {
	return b.each(func(sequence int32, rec *batch.Record) {
		if m.StoredFrom(sequence) > 0 {
			run.Add(sequence, rec.Digest())
		}
	})
}

func (m *Machine) search(b Batch) {
	// The error is ignored here because Compare reports undecodable batches.
	_ = b.each(func(sequence int32, rec *batch.Record) {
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
