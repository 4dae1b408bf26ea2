package takeover

import (
	"fmt"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// lastBatch is what the latest query showed of the target's last batch, and the comparison of source records with it.
type lastBatch struct {
	result  offsets.QueryResult
	trimmed bool // the target's log start offset is past the checkpoint
	expired bool // the broker has forgotten the producer ID or may do so at any time, so it would store a duplicate

	dropped     offsets.Run // hash of the source records that the lane has dropped since the query
	undecodable bool        // a dropped batch could not be decoded, so dropped is incomplete
	matches     int         // source records that look like the target's last record
	matchEnd    int32       // the sequence after the latest of them
}

// visible reports whether the log showed the batch. It is then below the high watermark, and so replicated.
func (b *lastBatch) visible() bool { return b.result.Read && b.result.First >= 0 }

// LastBatchStart returns the base sequence with which the target's last batch can be resent, or -1 if there is none.
func (m *Machine) LastBatchStart() int32 {
	if m.last.expired || !m.last.result.Read {
		return -1
	}
	return m.last.result.First
}

// LastBatchEnd returns the target offset after the last batch, or 0 if the log did not show it.
func (m *Machine) LastBatchEnd() route.Offset { return m.last.result.After }

// CanResend reports whether the lane's own copy of the target's last batch may serve as the confirming batch.
func (m *Machine) CanResend() bool { return !m.noResend }

// Batch is a queued batch with at least one record.
type Batch struct {
	Data       batch.Batch
	First, End int32 // its sequences are from First up to, not including, End
}

// Step is how the lane continues in Reconciling.
type Step int8

// The steps. "Last" is the newest queued batch that the target has completely.
const (
	KeepReading Step = iota // drop the batches before the last one, and wait for more source records
	SendNext                // confirm with the first batch that the target lacks, without the records that it has
	ResendLast              // confirm with the last batch, which the broker acknowledges as a duplicate
	RebuildLast             // as ResendLast, but from LastBatchStart: an earlier owner split or merged differently
	AcceptLog               // a resent batch would be stored twice: move the checkpoint to LastBatchEnd instead
)

// Reconcile chooses the next step. last is nil if the target has no queued batch completely. hasNext is true if the
// queue has a batch that the target lacks at least in part. The lane calls BeginConfirm after every step but KeepReading.
func (m *Machine) Reconcile(last *Batch, hasNext bool) Step {
	atEnd := last != nil && last.End == m.expected
	replicated := m.last.expired && m.LastBatchEnd() > 0
	switch {
	case atEnd && replicated && m.needsNewEpoch():
	case hasNext:
		return SendNext
	case !atEnd:
		return KeepReading
	case !m.noResend || last.First == m.LastBatchStart():
		return ResendLast
	case m.LastBatchStart() >= 0:
		return RebuildLast
	case !replicated:
		return KeepReading // only the next source record can confirm
	}
	m.errs.failures = 0
	return AcceptLog
}

// RequireLog returns Wait if the log has shown the target's last batch or never will. Otherwise it leaves Reconciling.
func (m *Machine) RequireLog(now time.Time, c *offsets.Checkpoint) Decision {
	switch {
	case m.logDenied, m.last.visible():
		return Decision{}
	case !m.last.result.Read:
		return m.ReadLog(now)
	}
	return m.awaitLastBatch(now, c)
}

// ReadLog returns to Querying to read the target's log.
func (m *Machine) ReadLog(now time.Time) Decision {
	m.readLog = true
	m.enter(now, Querying)
	return Decision{Action: Query}
}

const (
	// MaxReadsIfTrimmed limits the reads of a log from which retention may have deleted the last batch.
	MaxReadsIfTrimmed = 20
	// MaxReads limits the reads of any other log. With the backoff they take more than a minute, which is longer than a
	// stalled follower stays in the ISR by default (replica.lag.time.max.ms).
	MaxReads = 60
)

// awaitLastBatch handles a log that does not show the last batch in the broker's producer state. Usually that batch is
// not replicated yet, and the log is read again. It returns Wait if retention has probably deleted the batch.
//
// If nothing after the checkpoint was deleted and the batch still does not appear, the lane halts. Either replication
// is stalled, or the batch is before the checkpoint's target offset because the checkpoint reuses a producer epoch. In
// the second case, counting the target's sequences would skip records that were never copied.
func (m *Machine) awaitLastBatch(now time.Time, c *offsets.Checkpoint) Decision {
	t := &m.errs
	t.logReads++
	switch {
	case m.last.trimmed && t.logReads >= MaxReadsIfTrimmed:
		return Decision{}
	case t.logReads >= MaxReads:
		t.err = &route.PartitionError{Class: route.Order, Code: CodeLastBatch, Err: fmt.Errorf( //nolint:err113 // only displayed
			"the target broker has records of producer ID %d, epoch %d, that are not in the log of %s after offset %d: "+
				"check that the target partition is fully replicated; if it is, run `causeway partitions reset --to target`",
			c.ProducerID, c.ProducerEpoch, m.cfg.Target, c.TargetOffset)}
		return m.halt(now, t.err)
	}
	t.failures++
	m.backOff(now, 0, 20*time.Millisecond)
	d := m.ReadLog(now)
	d.Reason = "the target's last batch is not replicated yet"
	return d
}

// SourceExhausted records that the lane has read the source up to its end, and that the target has more records.
func (m *Machine) SourceExhausted(now time.Time, end route.Offset) {
	if t := &m.errs; t.shortSince.IsZero() || t.shortAt != end {
		t.shortSince, t.shortAt = now, end
	}
}

// SourceEndListed processes a ListOffsets result after SourceExhausted. It reports whether the source has ended there for
// long enough to be believed: a new leader's high watermark can lag.
func (m *Machine) SourceEndListed(now time.Time, unchanged bool) bool {
	if !unchanged {
		m.errs.shortSince = now
	}
	return now.Sub(m.errs.shortSince) >= StaleViewTimeout
}
