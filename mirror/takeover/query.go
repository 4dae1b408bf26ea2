package takeover

import (
	"fmt"
	"time"

	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Error codes. The first five are Kafka's.
const (
	CodeUnknownTopic    = "UNKNOWN_TOPIC_OR_PARTITION"
	CodeTopicID         = "INCONSISTENT_TOPIC_ID"
	CodeFenced          = "INVALID_PRODUCER_EPOCH"
	CodeUnknownProducer = "UNKNOWN_PRODUCER_ID"
	CodeOutOfOrder      = "OUT_OF_ORDER_SEQUENCE_NUMBER"
	CodeTargetLost      = "TARGET_LOST"        // the target lacks records that it acknowledged
	CodeLastBatch       = "LAST_BATCH_MISSING" // DescribeProducers reports a last batch, but it was not found in the log
	CodeOtherBatch      = "OTHER_BATCH"        // the target acknowledged a batch as the duplicate of a different batch
	// CodeLogLong means that the target's log is too long to read in one query, so another query is needed.
	CodeLogLong = "LOG_LONG"
)

// StaleViewTimeout is how long a broker may keep reporting an outdated end offset or sequence number. Such values can
// come from a lagging follower, or from a former leader that has not yet learned of the election.
const StaleViewTimeout = time.Minute

// WantsQuery reports whether NextQuery would return a query, now or after the backoff.
func (m *Machine) WantsQuery() bool { return m.state == Querying && !m.queryInFlight }

// QueryDue reports whether neither a backoff nor the wait for late writes delays a query.
func (m *Machine) QueryDue(now time.Time, checkpoint *offsets.Checkpoint) bool {
	return !now.Before(m.queryAt) && !m.AwaitsLateWrites(now, checkpoint)
}

// NextQuery starts a query. If the backoff has not ended, it returns no query and the time at which to call again.
func (m *Machine) NextQuery(now time.Time, checkpoint *offsets.Checkpoint) (query offsets.Query, due time.Time) {
	if !m.WantsQuery() {
		return query, due
	}
	if now.Before(m.queryAt) {
		return query, m.queryAt
	}
	if m.AwaitsLateWrites(now, checkpoint) {
		return query, m.lateUntil
	}

	m.queryInFlight = true
	m.queryStarted = now
	if !checkpoint.HasProducerID() {
		return offsets.Query{Kind: offsets.QueryEnd, ProducerID: checkpoint.ProducerID}, due
	}
	query = offsets.Query{
		Kind:          offsets.QueryState,
		ProducerID:    checkpoint.ProducerID,
		ProducerEpoch: checkpoint.ProducerEpoch,
		From:          checkpoint.TargetOffset,
		Sequence:      checkpoint.Sequence,
		Markers:       m.cfg.Markers,
	}
	// The record before the checkpoint shows whether the target's log still has the last acknowledged record. It can also
	// belong to a last batch that an earlier read did not find, for example one that was appended to a truncated log.
	lastBatchMissing := m.errorState().logReads > 0
	if (checkpoint.Opened || lastBatchMissing) && checkpoint.TargetOffset > 0 {
		query.From--
	}
	if m.readLog {
		query.Kind = offsets.QueryLog
	}
	return query, due
}

// AwaitsLateWrites reports whether a lane without a producer ID must wait, because the target may still append a batch
// from a closed connection. The broker would store that old batch after the lane's newer batches.
func (m *Machine) AwaitsLateWrites(now time.Time, c *offsets.Checkpoint) bool {
	return !c.HasProducerID() && now.Before(m.lateUntil)
}

// NeedsLog reports whether the next query reads the target's log.
func (m *Machine) NeedsLog() bool { return m.readLog }

// HandleResult processes the result of a query, or its error if err is not nil. It returns false, and ignores the
// result, if the machine is no longer in Querying.
func (m *Machine) HandleResult(
	now time.Time, v View, r offsets.QueryResult, err *route.PartitionError,
) (d Decision, ok bool) {
	m.queryInFlight = false
	switch {
	case m.state != Querying:
		return d, false
	case err != nil:
		d = m.queryFailed(now, &v, err)
	default:
		d = m.querySucceeded(now, &v, &r)
	}
	d.Refetch = v.discarded
	return d, true
}

func (m *Machine) queryFailed(now time.Time, v *View, err *route.PartitionError) Decision {
	if v.Large && now.Sub(m.entered) > m.cfg.KeepFor {
		// Free the queued batches. Otherwise the partitions of one dead broker would use up the worker's memory.
		v.discard()
	}
	// A broker that has just started reports every topic as unknown, so the topic may still exist.
	if err.Code == CodeUnknownTopic {
		return m.suspectLoss(now, CodeUnknownTopic, fmt.Sprintf("target partition %s does not exist", m.cfg.Target))
	}

	t := m.errorState()
	t.err = err
	t.lossSince = time.Time{}
	if err.Code != CodeLogLong || t.failures == 0 { // reading a long log takes several queries, which must not increase the backoff
		t.failures++
	}
	switch {
	case err.Class != route.Rejected:
	case !m.readLog:
		return m.halt(now, err)
	case m.logDenied:
		return m.halt(now, &route.PartitionError{
			Class: err.Class,
			Code:  err.Code,
			Err: fmt.Errorf(
				"to take over the partition, the worker must read the target's log, "+
					"which requires the READ ACL on the topic: %w; %s", err, route.AtLeastOnceHint,
			),
		})
	default:
		m.readLog = false // the log cannot be read, but DescribeProducers may be enough
		m.logDenied = true
	}
	m.backOff(now, 0, 20*time.Millisecond)
	return Decision{Reason: err.Error()}
}

// querySucceeded compares the target's producer state with the checkpoint. The cases that can show data loss come first,
// because the sequence alone can look right on a target that has lost records (see lostOffsets).
func (m *Machine) querySucceeded(now time.Time, view *View, result *offsets.QueryResult) Decision {
	checkpoint := &view.Checkpoint
	fromLog := m.readLog
	m.readLog = false
	m.contact = m.queryStarted
	m.errorState().rejected.verify(result)
	if result.Known {
		m.timestamp = result.Timestamp
	}
	sameEpoch := result.Known && result.Epoch == checkpoint.ProducerEpoch
	if view.Incomplete && !sameEpoch {
		// The lane freed some records because an earlier query found them on the target. The target no longer reports
		// those records, so they must be fetched again.
		view.discard()
	}
	switch {
	case result.TopicID != checkpoint.TargetTopicID && !result.TopicID.IsZero() && !checkpoint.TargetTopicID.IsZero():
		return m.suspectLoss(now, CodeTopicID, fmt.Sprintf(
			"the target topic was recreated: its ID is %s, but the checkpoint has %s",
			result.TopicID, checkpoint.TargetTopicID,
		))
	case checkpoint.LostOffsets > 0:
		return m.knownLoss(now, checkpoint, checkpoint.LostOffsets)
	case !checkpoint.HasProducerID(): // the end offset can show data loss, but not which records after the checkpoint are stored
		m.expected = checkpoint.Sequence
		if result.End < checkpoint.TargetOffset {
			return m.endsTooEarly(now, checkpoint, result)
		}
		return m.BeginConfirm(now)
	case sameEpoch && lostOffsets(checkpoint, result) > 0:
		if !checkpoint.Opened && result.After <= checkpoint.TargetOffset {
			// The batch may be older than a checkpoint from a backup, so it does not prove a loss.
			return m.haltWithoutLastBatch(now, checkpoint)
		}
		return m.knownLoss(now, checkpoint, lostOffsets(checkpoint, result))
	case sameEpoch && m.cfg.Markers && !result.Read && !m.logDenied && mayHaveMarkers(checkpoint, result):
		m.readLog = true // the offset map needs the position of each marker
		return Decision{}
	case sameEpoch:
		return m.sequenceFound(now, view, result)
	case result.Known && result.Epoch > checkpoint.ProducerEpoch:
		// This may be temporary: an unreplicated epoch bump is lost if the leader fails.
		d := m.suspectLoss(now, CodeFenced, fmt.Sprintf("another owner began producer epoch %d, and the checkpoint has %d; "+
			"if the checkpoint is from a backup, run %s",
			result.Epoch, checkpoint.ProducerEpoch, route.ResetCommand(m.cfg.Route, checkpoint.Partition, "target")))
		d.ReloadCheckpoint = true
		return d
	case fromLog:
		return m.sequenceNotFound(now, checkpoint, result)
	case !checkpoint.Opened && checkpoint.Sequence == 0 && result.End == checkpoint.TargetOffset: // nothing was ever stored in this epoch
		m.expected = checkpoint.Sequence
		return m.BeginConfirm(now)
	}

	// DescribeProducers (KIP-664) shows only the broker's producer state, which can expire while the log still has the
	// batches. If the lane concluded that nothing was stored after the checkpoint, it would send those batches again, and
	// the broker would accept them (KIP-360). Only the log can show what was stored.
	m.readLog = true
	return Decision{}
}

// mayHaveMarkers reports whether the replicated log after the checkpoint can hold more than the producer's records.
func mayHaveMarkers(c *offsets.Checkpoint, r *offsets.QueryResult) bool {
	return r.End > c.TargetOffset && int64(max(r.End, r.LogEnd)-c.TargetOffset) != offsets.Ahead(c.Sequence, r.Last)+1
}

// lostOffsets returns how many offsets are missing between the checkpoint and the end of the target's last batch, or 0. The
// records with the sequences after the checkpoint must fit into that range. They do not if a batch was written to a truncated
// log or a recreated topic. So every owner finds such a loss, also if the previous one got no response or has crashed.
func lostOffsets(c *offsets.Checkpoint, r *offsets.QueryResult) route.Offset {
	records := route.Offset(offsets.Ahead(c.Sequence, r.Last) + 1)
	if r.First < 0 || r.After <= 0 || c.TargetOffset < 0 || records <= 0 {
		return 0
	}
	return max(0, c.TargetOffset+records+r.Markers.Count(c.TargetOffset, r.After)-r.After)
}

// sequenceFound handles a result that has the last sequence of the checkpoint's producer epoch.
func (m *Machine) sequenceFound(now time.Time, view *View, result *offsets.QueryResult) Decision {
	checkpoint := &view.Checkpoint
	next := offsets.Plus(result.Last, 1)
	if offsets.Ahead(checkpoint.Sequence, next) < 0 {
		return m.suspectLoss(now, CodeTargetLost, fmt.Sprintf(
			"the target expects sequence number %d next, but it had already acknowledged all sequence numbers below %d",
			next, checkpoint.Sequence,
		))
	}
	m.errorState().lossSince = time.Time{}
	hasNewBatch := next != m.expected
	if hasNewBatch { // the attempts with the previous last batch no longer count
		m.expected = next
		m.noResend = false
		m.errorState().logReads = 0
	}

	// If only the log shows the producer ID, the broker has no state for it and cannot recognize a duplicate. Resending
	// the last batch would then store it twice. The same is true if the ID may expire before the resent batch arrives.
	m.last = lastBatch{
		result:  *result,
		trimmed: result.Start > max(checkpoint.TargetOffset, 0),
		dropped: offsets.Run{From: result.Stored.From},
		expired: result.FromLogOnly || result.After > 0 && m.MayExpire(now, result.Timestamp),
	}
	m.noResend = m.noResend || m.last.expired
	if result.First >= 0 { // other queries do not show the timestamp type
		m.appendTime = result.LogAppendTime
	}
	if m.last.visible() {
		m.errorState().logReads = 0
	}
	if view.Incomplete && m.StoredFrom(view.Head) < 0 {
		view.discard() // the target has lost records that were already freed from the queue, so fetch them again
	}
	if next == checkpoint.Sequence {
		return m.BeginConfirm(now)
	}
	if hasNewBatch && view.HasSent && !m.wroteLastBatch(view.Sent) {
		// Another owner has written. The source may have changed between its fetch and the lane's, and the two then give the
		// same sequence numbers to different records. Only a later fetch shows whether a comparison is required.
		view.discard()
	}
	return m.beginReconcile(now, checkpoint, result)
}

// beginReconcile enters the state Reconciling, unless the target's log must be read first.
//
// The log is read to prove that the records to skip are replicated: a read ends at the high watermark. Without that
// proof, the current leader might be the only replica with batches of this producer ID. If that leader failed, the new
// leader would not know the producer ID and would accept any sequence. The skipped records would then be lost without
// an error. The read also shows the first and last sequence of the target's last batch.
func (m *Machine) beginReconcile(now time.Time, c *offsets.Checkpoint, r *offsets.QueryResult) Decision {
	switch {
	case r.FromLogOnly, !m.noResend && m.knownToAllReplicas(now, c):
		// The result already comes from the log, or no read of the log is needed.
	case !r.Read && !m.logDenied:
		m.readLog = true
		return Decision{}
	case r.Read && !m.last.visible():
		if d := m.awaitLastBatch(now, c); d.Action != Wait {
			return d
		}
	}
	m.enter(now, Reconciling)
	return Decision{Action: Reconcile}
}

// sequenceNotFound handles a query that found no batch of the checkpoint's producer epoch. Neither the broker's
// producer state nor the target's log after the checkpoint has such a batch.
func (m *Machine) sequenceNotFound(now time.Time, checkpoint *offsets.Checkpoint, result *offsets.QueryResult) Decision {
	switch {
	case result.End < checkpoint.TargetOffset:
		return m.endsTooEarly(now, checkpoint, result)
	case checkpoint.Opened && result.Replaced:
		// The log is long enough, but another producer's records have taken the place of the lost records.
		return m.suspectLoss(now, CodeTargetLost, fmt.Sprintf(
			"the target's record at offset %d differs from the record that was acknowledged at that offset",
			checkpoint.TargetOffset-1,
		))
	case checkpoint.TargetOffset < 0 && m.knownToAllReplicas(now, checkpoint):
		// The checkpoint has no target offset to check. But a recent batch was replicated, so every replica that a clean
		// election can choose must know the producer ID.
		return m.suspectLoss(now, CodeTargetLost, "the target no longer knows the producer ID")
	}
	m.expected = checkpoint.Sequence
	d := m.BeginConfirm(now)
	// Duplicates are possible if retention has deleted the target records that would show what was stored.
	d.DuplicatesPossible = checkpoint.Opened && result.Start > checkpoint.TargetOffset &&
		checkpoint.TargetOffset >= 0
	return d
}

func (m *Machine) endsTooEarly(now time.Time, c *offsets.Checkpoint, r *offsets.QueryResult) Decision {
	return m.suspectLoss(now, CodeTargetLost, fmt.Sprintf(
		"the target ends at offset %d, but it had acknowledged all records before offset %d", r.End, c.TargetOffset,
	))
}

// knownLoss halts the partition for a loss that the offset of a stored batch has proven, which needs no grace period.
func (m *Machine) knownLoss(now time.Time, c *offsets.Checkpoint, lost route.Offset) Decision {
	err := LossError(c, lost)
	m.errorState().err = &route.PartitionError{Class: route.Order, Code: CodeTargetLost, Err: err}
	m.Halt(now)
	return Decision{Action: TargetLost, Err: m.errorState().err, Reason: err.Error(), LostOffsets: lost}
}

// LossError describes a batch that the target has stored at a lower offset than the checkpoint predicts.
func LossError(c *offsets.Checkpoint, lost route.Offset) error {
	return fmt.Errorf("the target has lost records: it had acknowledged all records before offset %d, "+ //nolint:err113 // only displayed
		"but a later batch is stored %s too early", c.TargetOffset, human.Plural(int64(lost), "offset"))
}

// suspectLoss handles a query result in which the target lacks records that the checkpoint shows as acknowledged. A
// single result may be stale (see StaleViewTimeout), and acting on it would duplicate records. The query is therefore
// repeated, and data loss is reported only if every result shows it for the whole grace period.
func (m *Machine) suspectLoss(now time.Time, code, reason string) Decision {
	t := m.errorState()
	t.failures++
	t.err = &route.PartitionError{Class: route.Order, Code: code, Err: fmt.Errorf("%s (attempt %d)", reason, t.failures)}
	if t.lossSince.IsZero() || now.Sub(t.lossSeen) > StaleViewTimeout/2 { // restart the grace period after a long time without queries
		t.lossSince = now
	}
	t.lossSeen = now
	if now.Sub(t.lossSince) < m.cfg.DataLossGracePeriod {
		m.backOff(now, 0, 50*time.Millisecond)
		return Decision{Reason: t.err.Error()}
	}
	// lossSince stays set, so a retry that still finds the loss halts again at once. With another grace period after each
	// retry, the partition would be degraded most of the time, and its status would not name the command that fixes it.
	m.Halt(now)
	return Decision{Action: TargetLost, Err: t.err, Reason: reason}
}
