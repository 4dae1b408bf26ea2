package mirror

import (
	"fmt"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Sequences are counted in records. What was stored beyond the checkpoint is found by counting again in what the source gives now, and that is
// right only if the source still has the same records: a cleaner may have taken some away between a crash and the restart, or an unclean
// election may have cut the log, and new records would be taken for stored ones, and lost.

// countedLocked says that the walk may be believed; if not, it has done what is to be done instead. last is the last entry that is wholly
// stored, if one was found, and i the first that is not.
func (l *Lane) countedLocked(last, i uint64, found bool) bool {
	o := &l.out
	q := &o.queue
	if found && !q.at(last).sent.IsZero() {
		return true // it was this lane that sent it, in this form
	}
	end := last
	if i < q.tail && offsets.Ahead(q.at(i).seq, o.walkTo) > 0 {
		end = i
	} else if !found {
		return true // nothing is stored beyond the checkpoint
	}
	e, c := q.at(end), &l.pos.checkpoint
	whole := int64(e.next-c.SourceOffset) == offsets.Ahead(c.Sequence, e.end())
	if whole && e.epoch == c.LeaderEpoch && c.Opened {
		return true // each offset is a record, so none was taken away; all are of one leader's reign, so none was replaced
	}
	// Offsets are missing, as in a compacted or transactional topic or with a filter, or another leader wrote them, or no
	// acknowledgement has shown yet that the target's epoch began at this checkpoint. The records must be compared.
	if !l.shownLocked() {
		return false
	}
	result, err := l.compareRecordsLocked(end)
	switch {
	case err != nil:
		l.haltLocked(decodeFault(fmt.Errorf("look for the target's last record in batch at source offset %d: %w", e.first, err)))
	case result == recordsMatch:
		return true
	case o.trail.joining:
		l.partsLocked()
	case result == compareAgain:
		l.compareLocked()
	case result == unverifiable:
		l.uncountedLocked("the records that the target has after the checkpoint cannot be matched with the source's records")
	case whole:
		l.replacedLocked(e)
	default:
		l.recountLocked(end)
	}
	return false
}

// comparison is the result of comparing the source records that a walk has counted with the target's records.
type comparison int8

const (
	recordsMatch      comparison = iota // the counted records are the ones that the target has
	lastRecordDiffers                   // the last counted record is not the target's last record
	unverifiable                        // the target's log does not show enough to decide; this never counts as a match
	compareAgain                        // some records were dropped before the target's log was read, so the walk must be repeated
)

// compareRecordsLocked compares the counted records, of which entry end holds the last, with the target's log.
//
// The last record alone is enough if its timestamp identifies it. Otherwise it is not: after compaction has removed
// the stored records from the source, a newer record with the same key and value can be at the counted position, and
// all new records before it would be skipped. Every counted record must then equal the target's record.
func (l *Lane) compareRecordsLocked(end uint64) (comparison, error) {
	o := &l.out
	t, q := &o.tail, &o.queue
	if t.mark.Digest == 0 { // deleted by retention or compaction on the target, or not readable
		return unverifiable, nil
	}
	if same, err := l.sameLocked(q.at(end)); err != nil || !same {
		return lastRecordDiffers, err
	}
	if l.timestampIdentifiesLocked() {
		return recordsMatch, nil
	}
	counted := t.dropped
	for i := q.head; i <= end; i++ {
		if err := l.addToRunLocked(&counted, q.at(i)); err != nil {
			return unverifiable, err
		}
	}
	switch from := l.pos.checkpoint.Sequence; {
	case t.undecodable:
		return unverifiable, nil
	case counted.From != from || counted.Records != offsets.Ahead(from, o.walkTo):
		return compareAgain, nil
	case counted != t.stored:
		return unverifiable, nil
	}
	return recordsMatch, nil
}

// timestampIdentifiesLocked reports whether a timestamp distinguishes the target's last record from another record
// with the same key, value and headers. It does not on a LogAppendTime target, or if the producer sets a constant.
func (l *Lane) timestampIdentifiesLocked() bool {
	return l.plan.KeepAppendTime && l.out.tail.timestampsVary
}

// addToRunLocked adds the records of an entry that the target has to run.
func (l *Lane) addToRunLocked(run *offsets.Run, e *entry) error {
	if e.records == 0 {
		return nil
	}
	return l.eachRecordLocked(e.batch, func(n int64, rec *batch.Record) {
		if sequence := offsets.Plus(e.seq, int32(n-1)); offsets.Ahead(sequence, l.out.walkTo) > 0 {
			run.Add(sequence, rec.Digest())
		}
	})
}

// noteDroppedLocked keeps what a later comparison needs of an entry that the walk is about to drop.
func (l *Lane) noteDroppedLocked(e *entry) {
	switch t := &l.out.tail; {
	case t.mark.Digest == 0:
	case l.timestampIdentifiesLocked():
		l.searchLocked(e)
	case l.addToRunLocked(&t.dropped, e) != nil:
		t.undecodable = true
	}
}

// replacedLocked halts before entry e of a source whose log was cut behind the checkpoint and has grown again: nothing is missing there, and the
// target's last record is not in its place. What the source has lost stands on the target, and which of them is right, nobody here can say.
func (l *Lane) replacedLocked(e *entry) {
	c := &l.pos.checkpoint
	f := &route.Fault{Class: route.SourceChanged, Code: codeDiverged, Err: fmt.Errorf( //nolint:err113 // only ever shown
		"the target holds %d records beyond source offset %d, of which the last is not the one that the source has there in leader epoch %d",
		offsets.Ahead(c.Sequence, l.out.walkTo), c.SourceOffset, e.epoch)}
	l.divergedLocked(c.SourceOffset, f)
	l.supersededLocked(f)
}

// shownLocked says that the target's log was read up to its last batch of ours, which is replicated then, or can't be; if not, it has it read.
func (l *Lane) shownLocked() bool {
	o := &l.out
	switch {
	case o.noLog, o.tail.read && !o.tail.lost:
		return true
	case !o.tail.read:
		l.compareLocked()
		return false
	}
	return !l.awaitLastBatchLocked()
}

// codeLastBatchMissing is our name for a target whose producer state names a batch that its log does not show.
const codeLastBatchMissing = "LAST_BATCH_MISSING"

// awaitLastBatchLocked handles a target log that does not show the last batch in the broker's producer state. Usually
// that batch is not replicated yet, and the log is read again. It returns false if the lane should stop waiting,
// because retention has probably deleted the batch.
//
// If nothing after the checkpoint was deleted and the batch still does not appear, the lane halts. Either replication
// is stalled, or the batch is before the checkpoint's target offset because the checkpoint reuses a producer epoch. In
// the second case, counting the target's sequences would skip records that were never copied.
func (l *Lane) awaitLastBatchLocked() bool {
	o, c := &l.out, &l.pos.checkpoint
	o.misses++
	switch {
	case o.tail.trimmed && o.misses >= mostReads:
		return false
	case o.misses >= haltAfterReads:
		o.fault = &route.Fault{Class: route.Order, Code: codeLastBatchMissing, Err: fmt.Errorf( //nolint:err113 // only ever shown
			"the target broker has records of producer ID %d, epoch %d, that are not in the log of %s after offset %d: "+
				"check that the target partition is fully replicated; if it is, run `causeway partitions reset --to target`",
			c.ProducerID, c.ProducerEpoch, l.plan.Target, c.TargetOffset)}
		l.haltLocked(o.fault)
	default:
		l.compareLocked()
		l.readAgainLocked()
	}
	return true
}

// compareLocked reads the target's log before anything more is believed.
func (l *Lane) compareLocked() {
	o := &l.out
	o.askLog = true
	if o.holed {
		l.resetLocked()
	}
	l.enterLocked(asking)
	l.wake.Sink()
}

// sameLocked reports whether the record of entry e that was counted to looks like the target's last record.
func (l *Lane) sameLocked(e *entry) (same bool, err error) {
	nth := offsets.Ahead(e.seq, l.out.walkTo)
	err = l.eachRecordLocked(e.batch, func(n int64, rec *batch.Record) {
		same = same || n == nth && l.looksLikeLocked(rec)
	})
	return same, err
}

// looksLikeLocked says that a record looks like the target's last one of ours.
func (l *Lane) looksLikeLocked(rec *batch.Record) bool {
	m := l.out.tail.mark
	return m.Digest == rec.Digest() && (m.Timestamp == rec.Timestamp || !l.plan.KeepAppendTime)
}

// eachRecordLocked shows the records of a batch, the first with n = 1.
func (*Lane) eachRecordLocked(b batch.Batch, show func(n int64, rec *batch.Record)) error {
	n := int64(0)
	return batch.Each(b, func(rec *batch.Record) error {
		n++
		show(n, rec)
		return nil
	})
}

// searchLocked notes which records of an entry look like the target's last one.
func (l *Lane) searchLocked(e *entry) {
	t := &l.out.tail
	if t.mark.Digest == 0 || e.records == 0 {
		return
	}
	_ = l.eachRecordLocked(e.batch, func(n int64, rec *batch.Record) { // what can't be decoded is found again where it matters
		if l.looksLikeLocked(rec) {
			t.places++
			t.place = offsets.Plus(e.seq, int32(n))
		}
	})
}

// recountLocked is for a source that no longer has all that was counted once, up to entry end. If the target's last record is still there, all
// after it is new: the count is set right and the walk begins again. Otherwise the partition is started anew, in a new epoch from the
// checkpoint on.
func (l *Lane) recountLocked(end uint64) {
	o, c := &l.out, &l.pos.checkpoint
	for i := o.queue.head; i <= end && i < o.queue.tail; i++ {
		l.searchLocked(o.queue.at(i))
	}
	if t := &o.tail; t.places == 1 && t.place != o.walkTo && l.timestampIdentifiesLocked() {
		c.Sequence = offsets.Plus(c.Sequence, int32(offsets.Ahead(t.place, o.walkTo)))
		t.places, l.pos.shifted = 0, true
		l.resetLocked()
		l.enterLocked(walking)
		return
	}
	l.uncountedLocked("the source no longer holds what was counted beyond the checkpoint")
}

// uncountedLocked stops the lane and requests a new producer epoch at the checkpoint. The records after the checkpoint
// are then copied again, and the connector reports possible duplicates.
func (l *Lane) uncountedLocked(why string) {
	l.anewLocked(Anew{Cause: Uncounted, Why: why})
	l.enterLocked(halted)
	l.pos.lastError = why + "; a new epoch begins"
	l.resetLocked()
}
