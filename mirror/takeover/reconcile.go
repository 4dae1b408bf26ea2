package takeover

import (
	"fmt"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// lastBatch holds the latest query result about the producer's last batch on the target. It also tracks how far the
// source records have been compared with the target's records.
type lastBatch struct {
	result  offsets.QueryResult
	trimmed bool // the target's log start offset is past the checkpoint
	expired bool // the producer ID has expired or may expire at any time, so a resent batch could be stored twice

	dropped     offsets.Run // hash of the source records that were skipped and freed since the query
	undecodable bool        // a freed batch could not be decoded, so the hash lacks its records
	matches     int         // number of source records that equal the target's last record
	matchEnd    int32       // the sequence after the latest matching source record
}

// visible reports whether a read of the target's log found the last batch. The batch is then below the high watermark,
// and so is replicated.
func (b *lastBatch) visible() bool { return b.result.Read && b.result.First >= 0 }

// LastBatchStart returns the base sequence of the target's last batch. It returns -1 if that sequence is unknown, or if
// the batch cannot be resent safely.
func (m *Machine) LastBatchStart() int32 {
	if m.last.expired || !m.last.result.Read {
		return -1
	}
	return m.last.result.First
}

// LastBatchEnd returns the offset after the target's last batch, or 0 if that batch was not found in the log.
func (m *Machine) LastBatchEnd() route.Offset { return m.last.result.After }

// CanResend reports whether the target's last batch may be resent from this lane's queue to verify the sequence.
func (m *Machine) CanResend() bool { return !m.noResend }

// Batch is a queued batch with at least one record.
type Batch struct {
	Data       batch.Batch
	First, End int32 // the batch's sequence numbers: First is inclusive, End is exclusive
}

// Step is the lane's next action while it skips the source records that the target already has.
type Step int8

// The possible results of Machine.Reconcile. Below, "the last batch" is the newest queued batch whose records are all
// on the target.
const (
	KeepReading Step = iota // free the batches that the target already has, and wait for more source records
	SendNext                // send the first batch that the target lacks, leaving out any records that it already has
	ResendLast              // resend the target's last batch, which the broker acknowledges as a duplicate
	RebuildLast             // rebuild the target's last batch with the boundaries that an earlier worker used, and resend it
	AcceptLog               // the last batch cannot be resent: move the checkpoint to LastBatchEnd instead
)

// Reconcile chooses the next action while the worker skips already copied records. The argument last is the newest
// queued batch that is completely on the target, or nil. hasNext is true if the queue has a record that is not on the
// target yet. head is the sequence of the first queued record. The caller must call BeginConfirm after every result
// except KeepReading.
//
// The checkpoint may move past the skipped records only when they are known to be replicated, and a query result does
// not show that. The cases below are the ways to get that proof, the cheapest first.
func (m *Machine) Reconcile(head int32, last *Batch, hasNext bool) Step {
	atEnd := last != nil && last.End == m.expected
	replicated := (m.last.expired || m.last.visible()) && m.LastBatchEnd() > 0
	switch {
	case atEnd && replicated && m.last.expired && m.needsNewEpoch():
		// A broker before KIP-360 has forgotten the producer ID and would reject the next batch. Accept the log, so that
		// the new producer epoch starts after the stored records instead of copying them again.
	case hasNext:
		// The broker appends this batch only directly after the skipped records, so its acknowledgement covers them.
		return SendNext
	case !atEnd:
		return KeepReading
	case !m.noResend || last.First == m.LastBatchStart():
		// There is no new record, and an idle partition may not get one for days. The broker recognizes the resent batch,
		// appends nothing, and responds when the original is replicated.
		return ResendLast
	case m.LastBatchStart() >= 0 && offsets.Ahead(head, m.LastBatchStart()) >= 0:
		// The broker has rejected the resent batch, and the log shows that the original has other boundaries.
		return RebuildLast
	case !replicated:
		return KeepReading // nothing can be resent safely, so wait for a new source record
	}

	// The producer ID may have expired, or the queue has too few records to rebuild the batch. For example, compaction
	// has removed some of them from the source.
	m.errorState().failures = 0
	return AcceptLog
}

// RequireLog checks that the producer's last batch was found in the target's log. It returns the action Wait if the
// batch was found. It also returns Wait if further searching is pointless, for example because retention has deleted
// the batch. Otherwise it schedules another read of the log or halts the partition.
func (m *Machine) RequireLog(now time.Time, c *offsets.Checkpoint) Decision {
	switch {
	case m.logDenied, m.last.visible():
		return Decision{}
	case !m.last.result.Read:
		return m.ScheduleLogRead(now)
	}
	return m.awaitLastBatch(now, c)
}

// ScheduleLogRead enters the state Querying, and makes the next query a read of the target's log. The producer does the
// read when the lane calls NextQuery.
func (m *Machine) ScheduleLogRead(now time.Time) Decision {
	m.readLog = true
	m.enter(now, Querying)
	return Decision{Action: Query}
}

const (
	// MaxReadsIfTrimmed is the maximum number of searches for the producer's last batch in the
	// target's log. It applies when retention may have deleted that batch.
	MaxReadsIfTrimmed = 20
	// MaxReads is the maximum number of times that the worker searches the target's log for the producer's last batch.
	// After that, the partition halts. A stalled follower can keep the batch invisible until the follower leaves the
	// ISR (replica.lag.time.max.ms). The searches take more than a minute in total, which is longer than the default of
	// that setting.
	MaxReads = 60
)

// awaitLastBatch handles the case that DescribeProducers reports a last batch, but the batch is not found in the
// target's log. Usually the batch is not replicated yet, so the log is read again. awaitLastBatch returns Wait if
// retention has probably deleted the batch.
//
// If retention has deleted nothing after the checkpoint and the batch still does not appear, the partition halts. There
// are two possible causes. Replication on the target may be stalled. Or the checkpoint reuses an old producer epoch,
// and the batch is older than the checkpoint. In the second case, relying on the target's last sequence would skip
// records that were never copied.
func (m *Machine) awaitLastBatch(now time.Time, c *offsets.Checkpoint) Decision {
	t := m.errorState()
	t.logReads++
	switch {
	case m.last.trimmed && t.logReads >= MaxReadsIfTrimmed:
		return Decision{}
	case t.logReads >= MaxReads:
		return m.haltWithoutLastBatch(now, c)
	}
	t.failures++
	m.backOff(now, 0, 20*time.Millisecond)
	d := m.ScheduleLogRead(now)
	d.Reason = "the target's last batch is not replicated yet"
	return d
}

// haltWithoutLastBatch halts a partition whose last batch is not in the target's log after the checkpoint.
func (m *Machine) haltWithoutLastBatch(now time.Time, c *offsets.Checkpoint) Decision {
	t := m.errorState()
	t.err = &route.PartitionError{Class: route.Order, Code: CodeLastBatch, Err: fmt.Errorf( //nolint:err113 // only displayed
		"the target broker has records of producer ID %d, epoch %d, that are not in the log of %s after offset %d: "+
			"check that the target partition is fully replicated; if it is, run %s",
		c.ProducerID, c.ProducerEpoch, m.cfg.Target, c.TargetOffset,
		route.ResetCommand(m.cfg.Route, c.Partition, "target"),
	)}
	return m.halt(now, t.err)
}

// SourceExhausted notes that the lane has reached the end of the source before finding all records that the target
// already has.
func (m *Machine) SourceExhausted(now time.Time, end route.Offset) {
	if t := m.errorState(); t.shortSince.IsZero() || t.shortAt != end {
		t.shortSince = now
		t.shortAt = end
	}
}

// SourceEndListed processes a ListOffsets result after SourceExhausted. It reports whether the source's end offset has
// been unchanged for long enough to be trusted. The wait is needed because a new leader's high watermark can lag.
func (m *Machine) SourceEndListed(now time.Time, unchanged bool) bool {
	if !unchanged {
		m.errorState().shortSince = now
	}
	return now.Sub(m.errorState().shortSince) >= StaleViewTimeout
}
