package boundary

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Boundary is the pair of offsets up to which both logs hold the same records.
type Boundary struct {
	// Checkpoint is the sealed checkpoint, advanced or rewound to the boundary, with its offset map. The source's records
	// from SourceOffset on are stranded. The target's records from TargetOffset on are missing on the source.
	Checkpoint offsets.Checkpoint
	// Inexact means that the other cluster may have some of those records.
	Inexact bool
	// Reason says why the boundary is inexact, or why it lies before the end of the mirrored records. It is empty
	// otherwise.
	Reason string
	// Assumed means that the last source record before the boundary has no equal copy. Only the leader epoch, the log end
	// offset and its timestamp show that the source has not replaced that record.
	Assumed bool
}

// ErrSourceReplaced is an error of FindBoundaries that a retry cannot fix.
var ErrSourceReplaced = errors.New("the source topic was deleted or recreated after the cutover")

// FindBoundaries compares the logs of both clusters. Both results are by source partition. A partition without copies
// and without lost records costs one small fetch from each cluster.
//
// For example, the mirror has copied the offsets up to 99 when the source loses power. It returns with the offsets up to
// 89, and a producer that has missed the failover appends 20 records. The boundary is then at 90, not at 100. With the
// checkpoint's offsets, ten records of each cluster would be neither copied nor reported.
//
// Equal offsets prove nothing, because a source that has lost its newest records can grow again. The leader epoch shows
// such a loss after an unclean election (KIP-320), but not after a restored disk, so the records are compared too. A log
// only changes at its end, so one record that is equal on both sides proves the source records before it.
func FindBoundaries(
	ctx context.Context, source, target *Cluster, parts []CutPartition,
) (map[route.Partition]Boundary, map[route.Partition]error) {
	sources, targets := sidesOf(parts)
	sourceLogs := logscan.OpenAll(ctx, source.Client, sources)
	targetLogs := logscan.OpenAll(ctx, target.Client, targets)
	defer sourceLogs.Close()
	defer targetLogs.Close()
	copiedIn := map[route.Partition]int32{}
	for i := range parts {
		copiedIn[parts[i].Checkpoint.Partition] = parts[i].Checkpoint.LeaderEpoch
	}
	epochs := source.epochEnds(ctx, sourceLogs, copiedIn)

	return EachPartition(parts, func(part *CutPartition) (found Boundary, err error) {
		checkpoint := &part.Checkpoint
		compared := &comparison{CutPartition: part, filled: target.Filled}
		compared.source.Log, err = sourceLogs.Log(checkpoint.Partition, source.ReadCommitted)
		all, _ := sourceLogs.Log(checkpoint.Partition, false)
		switch epoch := epochs[checkpoint.Partition]; {
		case logscan.IsMissing(err), err == nil && checkpoint.SourceTopicID.Differs(compared.source.TopicID):
			err = ErrSourceReplaced
		case err != nil:
		case epoch.Err != nil:
			err = fmt.Errorf("find the end of leader epoch %d: %w", checkpoint.LeaderEpoch, epoch.Err)
		case compared.source.End < min(all.End, checkpoint.SourceOffset):
			err = fmt.Errorf("a transaction is open at offset %d, before the mirrored position", compared.source.End)
		}
		if err != nil {
			return found, fmt.Errorf("source partition %s: %w", checkpoint.Partition, err)
		}

		if compared.target, err = targetLogs.Log(part.Target, false); err != nil && !logscan.IsMissing(err) {
			return found, fmt.Errorf("target partition %s: %w", part.Target, err)
		}
		if source.Records != nil {
			compared.source.Records = source.Records(checkpoint.Partition.Topic)
		}

		if logscan.IsMissing(err) {
			compared.Ending = Ending{}
			return compared.at(compared.source.Start, 0, offsets.MapBuilder{}, "", false), nil
		} else if checkpoint.TargetTopicID.Differs(compared.target.TopicID) {
			// A recreated topic accepts the next batches of a running worker.
			compared.Ending = Ending{}
			found = compared.at(compared.source.Start, 0, offsets.MapBuilder{}, "", false)
			if found.Inexact, err = compared.overlap(ctx, compared.source.Start, found.Checkpoint.TargetOffset); found.Inexact {
				found.Reason = "the recreated target topic has some of the source's records"
			}
			return found, err
		}

		if err = compared.recheckEnding(ctx); err != nil && !readDenied(err) {
			return found, fmt.Errorf("target partition %s: %w", part.Target, err)
		}
		intact := compared.source.End
		if epoch, known := epochs[checkpoint.Partition]; known && epoch.End >= 0 {
			intact = min(intact, epoch.End)
		}
		if found, err = compared.findWithLaterCopies(ctx, intact); err != nil {
			return found, fmt.Errorf("compare %s with target partition %s: %w", checkpoint.Partition, part.Target, err)
		}
		return found, nil
	})
}

// IntactUntil returns the source offset before which the log is still the one that a checkpoint has passed. After an
// unclean leader election, a log can have other records from there on although it is as long as before (KIP-320).
// Each partition is in one of the two results.
func (c *Cluster) IntactUntil(
	ctx context.Context, checkpoints map[route.Partition]offsets.Checkpoint,
) (intact map[route.Partition]route.Offset, failed map[route.Partition]error) {
	epochs := map[route.Partition]int32{}
	intact = map[route.Partition]route.Offset{}
	failed = map[route.Partition]error{}
	for p, checkpoint := range checkpoints {
		epochs[p] = checkpoint.LeaderEpoch
		intact[p] = checkpoint.SourceOffset
	}
	if len(epochs) == 0 {
		return intact, failed
	}
	logs := logscan.OpenAll(ctx, c.Client, slices.Collect(maps.Keys(checkpoints)))
	defer logs.Close()

	for p, epoch := range c.epochEnds(ctx, logs, epochs) {
		if epoch.Err != nil {
			failed[p] = fmt.Errorf("find the end of the leader epoch of %s on %s: %w", p, c.Name, epoch.Err)
			delete(intact, p)
		} else if epoch.End >= 0 {
			intact[p] = min(intact[p], epoch.End)
		}
	}
	return intact, failed
}

// epochEnds returns the end offset of one leader epoch of each partition, where the brokers support leader epochs.
func (c *Cluster) epochEnds(
	ctx context.Context, logs *logscan.Set, epochs map[route.Partition]int32,
) map[route.Partition]wire.EpochEnd {
	byLeader := map[int32][]wire.EpochQuery{}
	ends := map[route.Partition]wire.EpochEnd{}
	for p, epoch := range epochs {
		switch log, err := logs.Log(p, false); {
		case epoch < 0 || logscan.IsMissing(err):
		case err != nil:
			ends[p] = wire.EpochEnd{Err: err}
		default:
			query := wire.EpochQuery{Partition: p, CurrentLeaderEpoch: -1, LeaderEpoch: epoch}
			byLeader[log.Leader()] = append(byLeader[log.Leader()], query)
		}
	}

	var mu sync.Mutex
	Concurrently(slices.Collect(maps.Keys(byLeader)), func(leader int32) {
		found, err := c.Client.OffsetsForLeaderEpoch(ctx, leader, byLeader[leader])
		mu.Lock()
		defer mu.Unlock()
		maps.Copy(ends, found)
		for _, query := range byLeader[leader] {
			if err != nil && !errors.Is(err, wire.ErrUnsupported) {
				ends[query.Partition] = wire.EpochEnd{Err: err}
			}
		}
	})
	return ends
}

// comparison finds the boundary of one partition.
type comparison struct {
	*CutPartition

	source logscan.Source
	target logscan.Log
	filled bool // see Cluster.Filled
	// unconfirmed is true if rewind has kept the checkpoint, although compaction has removed its evidence.
	unconfirmed bool
	assumed     bool // see Boundary.Assumed
	// endingLost is true if the target has lost its last copy since the cutover.
	endingLost bool
}

const (
	reasonLost      = "one of the logs has lost mirrored records"
	reasonRemoved   = "compaction or retention has removed the records that would show where the copy ends"
	reasonNoHistory = "the partition had no checkpoint, and both logs may have the same records"
	reasonUnfenced  = "a worker whose writes were not blocked may have copied records to the target after the cutover"
	// maxCompared limits the source records that one comparison holds in memory.
	maxCompared = 1 << 20
)

// recheckEnding corrects the ending if the target has lost its newest records since the cutover. Applications may have
// written other records to those offsets, so the log end offset does not show the loss.
func (s *comparison) recheckEnding(ctx context.Context) error {
	ending := &s.Ending
	log := s.target
	lost := log.End < ending.End
	log.Skipped = func(marker batch.Batch) {
		lost = lost || ending.Last.Digest != 0 && marker.BaseOffset() == ending.Last.Offset
	}

	err := log.Each(ctx, ending.End-1, min(ending.Next, log.End), func(b batch.Batch) (bool, error) {
		return true, batch.Each(b, func(r *batch.Record) error {
			if r.Offset >= ending.End {
				ending.Next = min(ending.Next, r.Offset)
			} else if r.Offset == ending.Last.Offset && ending.Last.Digest != 0 && targetRecord(b, r) != ending.Last {
				lost = true
			}
			return nil
		})
	})

	ending.Next = min(ending.Next, log.End)
	if lost {
		ending.End = min(ending.End, log.End)
		ending.Last = RecordID{}
		ending.Next = ending.End
		s.endingLost = true
	}

	// A failback may start at any of the markers. If it starts at the log end offset of the source, the offsets stay
	// identical, because the opposite direction fills the remaining markers like any other hole.
	ending.Checkpoint = min(ending.Checkpoint, ending.Next)
	if s.filled {
		ending.Next = min(ending.Next, max(ending.End, ending.Checkpoint, log.Start, s.source.End))
	}
	return err
}

// overlap reports whether the two logs may have a common record from a pair of offsets on. Two copies of one log that
// overlap have a common record near the start of one of them.
func (s *comparison) overlap(ctx context.Context, from, targetFrom route.Offset) (found bool, err error) {
	originals, compared := map[uint64]int64{}, 0 // the timestamps, by digest
	_, err = s.source.EachRecord(ctx, from, s.source.End, func(r *batch.Record) bool {
		originals[r.Digest()] = r.Timestamp
		return len(originals) < maxCompared
	})
	if err != nil || len(originals) == 0 {
		return false, err
	}

	err = s.target.Each(ctx, targetFrom, s.target.End, func(b batch.Batch) (bool, error) {
		err := batch.Each(b, func(r *batch.Record) error {
			timestamp, equal := originals[r.Digest()]
			found = found || equal && (b.AppendTime() || timestamp == r.Timestamp)
			compared++
			return nil
		})
		return !found && compared < maxCompared, err
	})
	return found || max(len(originals), compared) >= maxCompared, err
}

// findWithLaterCopies is like find, but the boundary is inexact if both logs have a record after it. A failback would
// copy that record to the source a second time. A worker that the fence could not stop can cause that, and so can a
// worker that has continued after one of the logs had lost records. No election has truncated the source before intact.
func (s *comparison) findWithLaterCopies(ctx context.Context, intact route.Offset) (Boundary, error) {
	b, err := s.find(ctx, min(s.Checkpoint.SourceOffset, intact))
	if err == nil {
		b, err = s.beforeLostCommits(ctx, b, intact)
	}
	b.Assumed = s.assumed
	if s.unconfirmed && !b.Inexact {
		b.Inexact = true
		b.Reason = reasonRemoved
	}
	unfenced := len(s.Checkpoint.Owners.List()) > 0
	at := &b.Checkpoint
	if err == nil && !b.Inexact && (unfenced || at.TargetOffset < s.Ending.End) {
		if b.Inexact, err = s.overlap(ctx, at.SourceOffset, at.TargetOffset); b.Inexact && unfenced {
			b.Reason = reasonUnfenced
		}
	}
	return b, err
}

// beforeLostCommits moves a boundary before the transactions whose commit markers the source may have lost.
//
// Such a transaction hangs until it is aborted. Its records precede the truncation, but consumers can then read them only
// on the target. The logs do not show whether a lost marker was a commit marker, so every such transaction counts.
func (s *comparison) beforeLostCommits(ctx context.Context, b Boundary, intact route.Offset) (Boundary, error) {
	found := &b.Checkpoint
	if found.SourceOffset < s.Checkpoint.SourceOffset { // a restored disk starts no leader epoch
		intact = min(intact, found.SourceOffset)
	}
	intact, err := s.limitToAbortedOriginal(ctx, intact)
	if err != nil {
		return b, err
	}
	first, err := s.source.StartOfAborted(ctx, intact)
	if err != nil {
		return b, err
	}

	first = max(first, s.source.Start, found.StartPosition().Source)
	copied := found.Translate(first)
	target := max(0, copied.Offset)
	if first >= min(intact, found.SourceOffset) || target >= min(found.TargetOffset, s.Ending.End) {
		return b, nil
	}
	return s.at(first, target, found.MapBuilder(), reasonLost, b.Inexact || copied.Precision != offsets.Exact), nil
}

// limitToAbortedOriginal lowers intact if one of the last mirrored transactions is aborted now. A restored disk that has
// lost only the commit marker has the same leader epoch, and the abort marker restores the log end offset.
func (s *comparison) limitToAbortedOriginal(ctx context.Context, intact route.Offset) (route.Offset, error) {
	checkpoint := &s.Checkpoint
	if s.Ending.Last.Digest == 0 {
		return intact, nil
	}
	end := min(s.originalOf(s.Ending.Last.Offset)+1, checkpoint.SourceOffset) // after the last mirrored record
	reported := slices.ContainsFunc(s.Gaps, func(g offsets.Gap) bool { return g.Kind == offsets.GapTruncated && g.To >= end })
	if end >= intact || reported {
		return intact, nil
	}
	first, err := s.source.StartOfAborted(ctx, end)
	if err != nil {
		return intact, err
	}

	copies := map[int64]route.Offset{} // one for each producer ID
	source := s.source.Log
	source.Skipped = func(aborted batch.Batch) {
		from := checkpoint.Translate(aborted.BaseOffset())
		to := checkpoint.Translate(aborted.NextOffset())
		exact := from.Precision == offsets.Exact && to.Precision == offsets.Exact
		if !aborted.Control() && exact && from.Offset < to.Offset {
			copies[aborted.ProducerID()] = from.Offset
		}
	}
	if err = source.Each(ctx, first, end, func(batch.Batch) (bool, error) { return true, nil }); err != nil {
		return intact, err
	}

	// With preserved offsets, the offset map also counts the markers in place of records that were never committed.
	for _, offset := range copies {
		err = s.target.Each(ctx, offset, offset+1, func(b batch.Batch) (bool, error) {
			return false, batch.Each(b, func(r *batch.Record) error {
				if r.Offset == offset && checkpoint.HasProducer(b.ProducerID(), b.ProducerEpoch()) {
					intact = end
				}
				return nil
			})
		})
		if err != nil {
			return intact, err
		}
	}
	return intact, nil
}

// findWithoutOffsets is find for a checkpoint that has no offsets. Nothing was mirrored, unless a padding has copied
// records or the checkpoint was lost.
func (s *comparison) findWithoutOffsets(ctx context.Context) (b Boundary, err error) {
	c := &s.Checkpoint
	e := &s.Ending
	b = s.at(min(max(s.source.Start, c.Padding.To), s.source.End), e.Next, offsets.MapBuilder{}, "", false)
	if c.Padding.Copies() && e.End > max(c.Padding.From, s.target.Start) {
		b.Inexact = true
		b.Reason = "the first copy of the compacted partition was incomplete, " +
			"so all its source records count as not mirrored, although the target has some of them"
	} else if !c.Padding.Active() && s.target.End > e.Next {
		if b.Inexact, err = s.overlap(ctx, s.source.Start, b.Checkpoint.TargetOffset); b.Inexact {
			b.Reason = reasonNoHistory
		}
	}
	return b, err
}

// find returns the boundary. The source may have lost the records from the offset limit on.
//
// A pair is a source record and its copy on the target. If the logs do not show where the copies end, find chooses the
// earlier offsets and marks the boundary as inexact. That can duplicate records, but a later boundary would omit
// records without a report.
func (s *comparison) find(ctx context.Context, limit route.Offset) (b Boundary, err error) {
	checkpoint := &s.Checkpoint
	ending := &s.Ending
	if checkpoint.SourceOffset < 0 {
		return s.findWithoutOffsets(ctx)
	}

	// A worker has crashed or was fenced after the target had appended its batches, and before it stored the
	// checkpoint. The number of those copies does not give the source offset, because transaction markers and filtered
	// records have no copy. They are therefore paired by content. If the source was truncated before the checkpoint, it
	// has none of their originals.
	copies := pairing{source: checkpoint.SourceOffset, target: ending.Checkpoint}
	if limit == checkpoint.SourceOffset && ending.Copies > 0 {
		if err = s.compare(ctx, &copies, s.source.End, ending.End, min(ending.Copies+1, maxCompared)); err != nil {
			return Boundary{}, err
		}
	}

	// A checkpoint that has passed no record, such as that of route.start, has nothing that the source could have lost.
	unused := checkpoint.Map == offsets.Map{} && checkpoint.Sequence == 0 && !checkpoint.Opened && limit == checkpoint.SourceOffset
	if len(copies.runs) == 0 && !unused {
		// No pair proves that the logs are equal up to the checkpoint. This is the normal case after a clean stop. But
		// a source with a restored disk can have other records at the same offsets, in the same leader epoch.
		if earlier, rewound, err := s.rewind(ctx, limit); rewound || err != nil {
			return earlier, err
		}
	}

	// The offset map gets the pairs too. A group that has read them would otherwise read them again after it moves.
	built := checkpoint.MapBuilder()
	built.MoveTo(checkpoint.SourceOffset, ending.Checkpoint)
	for _, r := range copies.runs {
		if s.filled {
			built.AddFilled(r.source, r.target, r.records)
		} else {
			built.Add(r.source, r.target, r.records)
		}
	}

	switch unpaired := route.Offset(copies.unpaired); {
	case copies.target >= ending.End:
		// The normal case: the last copy has its original, or no copy follows the checkpoint. The boundary also passes
		// the markers after the copies, such as that of the fence.
		return s.at(copies.source, ending.Next, built, "", false), nil
	case copies.doubtful && copies.next < s.source.End:
		// The source has another record, and it is unknown whether that record was mirrored. For example, applications
		// have written its key on the target since the cutover, and compaction may have removed its copy. If it counted
		// as mirrored, a record that only the source has could be missing from the stranded tail.
		return s.at(copies.source, copies.target, built, reasonRemoved, true), nil
	case copies.sourceRemoved && copies.next-copies.source >= unpaired && !copies.stuck:
		// Retention or compaction on the source has removed enough offsets to explain all copies without an original.
		// That is no loss. A failback that copied them would append expired records or outdated values to the source.
		built.MoveTo(copies.next, ending.End)
		return s.at(copies.next, ending.Next, built, "", false), nil
	}

	// The producer ID proves that the remaining records are copies. The source has lost their originals after a worker
	// had fetched them, for example in a power failure. Only the target has them, so a failback must start before them.
	return s.at(copies.source, copies.target, built, reasonLost, false), nil
}

// firstComparable returns the source offset before which a record without a copy is no sign of a loss. The two logs of a
// repartition topic are purged at different times, so they may have no common record. The leader epoch and the log end
// offset are then the only evidence, unless the ending has saved the last copy.
func (s *comparison) firstComparable() route.Offset {
	if saved := s.Checkpoint.Opened && s.Ending.Last.Digest != 0; saved || !groups.IsRepartition(s.Target.Topic) {
		return s.source.Start
	}
	return max(s.source.Start, s.originalOf(s.target.Start))
}

// rangeStart returns the first source offset of a range that rewind compares. No range crosses the offset at which a
// failback has started this direction. The earlier source records are copies, which added headers or LogAppendTime can
// make differ from their originals. A record without a pair would prevent all later pairs in its range.
func (s *comparison) rangeStart(to, size route.Offset) route.Offset {
	if returned := s.Returned.Start(s.Checkpoint.TargetTopicID, s.Checkpoint.Partition.Partition); returned > 0 {
		if first := s.originalOf(returned); first < to {
			return max(first, to-size)
		}
	}
	return to - size
}

// rewind compares the records before the checkpoint, in ranges that move backward and grow, until one record is equal.
// It reports false if the source has no record before the checkpoint that the target may lack.
//
// The first range has one offset, so intact logs cost one fetch. A range without a pair does not end the search. It may
// have only transaction markers and filtered records, or only records that were written after a truncation.
func (s *comparison) rewind(ctx context.Context, limit route.Offset) (found Boundary, rewound bool, err error) {
	checkpoint := &s.Checkpoint
	translate := func(offset route.Offset) route.Offset {
		return min(max(0, checkpoint.Translate(offset).Offset), s.Ending.Checkpoint)
	}

	pairs := pairing{source: limit, target: translate(limit)}
	unproven := false // a source record after the last pair has no copy
	doubtful := false // such a record may have had a copy
	var cleaned cleanerEvidence
	start := s.firstComparable()
	size := route.Offset(1)
	for to := limit; to > start && len(pairs.runs) == 0; size = min(8*size, maxCompared) {
		from := max(start, s.rangeStart(to, size))

		// The offset map has a size limit, so an old offset may translate to an earlier target offset than that of its
		// copy. As the end of the range, that offset would exclude copies. As the start, it includes copies of earlier
		// records, which must not count as records that the source has lost.
		end := s.Ending.Checkpoint
		if to < checkpoint.SourceOffset && checkpoint.Translate(to).Precision == offsets.Exact {
			end = translate(to)
		}
		loose := checkpoint.Translate(from).Precision != offsets.Exact
		pairs = pairing{source: from, target: translate(from), before: true, loose: loose}

		err = s.compare(ctx, &pairs, to, end, maxCompared)
		if err != nil {
			return found, false, err
		}

		if !unproven && s.confirmedEarlier(&pairs, limit) {
			s.assumed = pairs.next < to
			return found, false, nil
		}

		// The checkpoint has passed this offset, but the target lacks its record. A producer has written the record
		// after the source was truncated, or the target has lost or removed the copy.
		if pairs.next < to {
			unproven = true
			doubtful = doubtful || pairs.doubtful
		}
		cleaned.add(&pairs, s.Ending.Last)
		to = from
	}

	switch {
	case !unproven && limit == checkpoint.SourceOffset:
		// The source shows no truncation, and its newest record before the checkpoint has a copy, if there is such a
		// record. The checkpoint is correct.
		return found, false, nil
	case cleaned.explains() && limit == checkpoint.SourceOffset && !s.lostBeforeCheckpoint():
		// Both log cleaners have run, and nothing suggests a truncation. The last pair may be at the start of the log, and
		// a stranded tail from there would consist of mirrored records.
		s.unconfirmed = true
		return found, false, nil
	case !unproven && len(pairs.runs) == 0:
		// The source was truncated to limit, and has no earlier record to compare, for example because of retention.
		// The search has moved pairs to its first offset. A failback from there would also copy records that were not
		// lost.
		pairs.source = limit
		pairs.target = translate(limit)
	}

	// The logs differ after the last pair. The source's later records are stranded, and a failback copies the target's
	// later records. The cause decides whether the other cluster can have some of them already.
	reason := reasonLost
	switch {
	case s.lostBeforeCheckpoint():
		// The target has lost acknowledged batches, for example in an unclean leader election. Its copies end before
		// the checkpoint, so the loss is certain, even if no pair was found.
	case doubtful:
		// Compaction or retention has removed the target offsets at which the copies would be. The source records may
		// have been mirrored and consumed, so an operator who produces them again may duplicate them.
		reason = reasonRemoved
	case unproven && len(pairs.runs) == 0:
		// The source may have lost all mirrored records. But a transform that was changed after the copy has the same
		// effect, and a failback would then duplicate the whole partition.
		reason = "no source record equals its copy on the target"
		doubtful = true
	}
	return s.at(pairs.source, pairs.target, checkpoint.MapBuilder(), reason, doubtful), true, nil
}

// confirmedEarlier reports whether a cutover has shown that the checkpoint is correct, in the two cases in which an idle
// partition has no pair. newest has the last source records before the checkpoint. A record that has replaced one of
// them since that cutover has a later timestamp.
func (s *comparison) confirmedEarlier(newest *pairing, limit route.Offset) bool {
	checkpoint := &s.Checkpoint
	truncated := limit < checkpoint.SourceOffset || s.lostBeforeCheckpoint() || s.endingLost
	if truncated || len(newest.records) == 0 {
		return false
	}
	last := newest.records[len(newest.records)-1]
	precedes := func(cutover time.Time) bool {
		return last.Timestamp >= 0 && max(last.Timestamp, s.Ending.Last.Timestamp) <= cutover.UnixMilli()
	}

	// Retention or compaction had removed the last copy before a planned promote, whose drain found nothing left to copy.
	if s.Ending.Last.Digest == 0 && newest.removed > 0 && precedes(s.Drained) {
		return true
	}

	// This direction has copied nothing since a failback. The last record is a copy that the opposite direction has
	// written, so added headers or LogAppendTime can make it differ from its original.
	start := s.Returned.Start(checkpoint.TargetTopicID, checkpoint.Partition.Partition)
	original := checkpoint.Translate(last.Offset)
	if start <= 0 || original.Offset >= start || !precedes(s.Returned.At) {
		return false
	}
	// The filter can hide the newest copies, so the last record can be in an older, inexact range of the offset map.
	return original.Precision == offsets.Exact || last.Offset < s.originalOf(start)
}

// cleanerEvidence shows whether compaction explains the source records before the checkpoint that have no copy.
type cleanerEvidence struct{ sourceRemoved, contradicted bool }

// add adds a compared range. A record that was written after a truncation of the source is newer than the last copy.
func (e *cleanerEvidence) add(pairs *pairing, lastCopy RecordID) {
	e.sourceRemoved = e.sourceRemoved || pairs.sourceRemoved
	for _, unpaired := range pairs.records[pairs.paired:] {
		older := lastCopy.Digest != 0 && 0 <= unpaired.Timestamp && unpaired.Timestamp <= lastCopy.Timestamp
		e.contradicted = e.contradicted || !older || pairs.removed == 0
	}
}

func (e *cleanerEvidence) explains() bool { return e.sourceRemoved && !e.contradicted }

// at returns the boundary at a pair of offsets. No mirrored record may lie between the end of the map and the pair.
func (s *comparison) at(source, target route.Offset, built offsets.MapBuilder, reason string, inexact bool) Boundary {
	checkpoint := s.Checkpoint
	built.Add(source, target, 0)
	built.Thin(offsets.MaxMapBytes)
	if source != checkpoint.SourceOffset {
		checkpoint.LeaderEpoch = -1
		checkpoint.Continuity = checkpoint.Continuity.Interrupted(time.Now())
	}
	if source < checkpoint.SourceOffset {
		checkpoint.SourceMarks = route.LogMarks{}
	}

	checkpoint.SourceOffset = source
	checkpoint.TargetOffset = target
	checkpoint.Sequence = 0
	checkpoint.LostOffsets = 0
	checkpoint.Padding = offsets.Padding{}
	checkpoint.SourceTopicID = s.source.TopicID
	checkpoint.TargetTopicID = s.target.TopicID
	return Boundary{Checkpoint: checkpoint.WithMap(&built), Inexact: inexact, Reason: reason}
}

// pairing is the state of matching the records of two offset ranges, in order.
type pairing struct {
	source, target route.Offset // the offsets after the last pair; at first the starts of the ranges
	before         bool         // the ranges precede the checkpoint
	loose          bool         // the target range may start before the copy of the first source record

	runs          []pairedRun
	next          route.Offset // the first source record after the last pair, or the end of the range
	unpaired      int64        // copies after the last pair that have no source record
	removed       int64        // offsets after the last pair that the target has removed
	stuck         bool         // a copy equals the next source record, but the source has lost a record before it
	sourceRemoved bool         // compaction or retention has removed records from the source range
	doubtful      bool         // the source record at next may have been mirrored

	records  []RecordID       // of the source
	paired   int              // the number of records up to the last pair
	byDigest map[uint64][]int // indexes of records; built when the first record differs
}

// pairedRun is a series of pairs that have consecutive offsets in both logs.
type pairedRun struct {
	source, target route.Offset
	records        int64
}

// omitted returns a function that reports whether the route has passed a source record without copying it. The absence
// of such a record from the target is no sign of a loss. The offset map alone cannot tell it from a record that has
// replaced a lost transaction marker.
func (s *comparison) omitted() func(route.Offset) bool {
	c := &s.Checkpoint
	unmapped := slices.Collect(s.Checkpoint.Unmapped())
	return func(offset route.Offset) bool {
		gap := slices.IndexFunc(s.Gaps, func(g offsets.Gap) bool { return g.From <= offset && offset < g.To })
		inGap := gap >= 0
		skipped := inGap && s.Gaps[gap].Kind == offsets.GapSkipped && !s.Gaps[gap].Inexact
		if skipped && s.filled && !s.Gaps[gap].TopicID.Differs(c.SourceTopicID) {
			return true // the map counts the marker in place of the record as a record
		}
		if inGap && c.Translate(offset) == c.Translate(offset+1) {
			return true
		}
		return slices.ContainsFunc(unmapped, func(span offsets.Span) bool {
			return span.Source <= offset && offset < span.SourceEnd && (inGap || span.Target == span.TargetEnd)
		})
	}
}

// compare pairs at most limit source records with the target's records, up to the given end offsets.
func (s *comparison) compare(
	ctx context.Context, pairs *pairing, sourceEnd, targetEnd route.Offset, limit int64,
) (err error) {
	last := s.Ending.Last
	omitted := s.omitted()
	vary := false // the timestamps help to identify a record
	whole, err := s.source.EachRecord(ctx, pairs.source, sourceEnd, func(r *batch.Record) bool {
		if !pairs.before || !omitted(r.Offset) {
			pairs.records = append(pairs.records, RecordID{r.Offset, r.Digest(), r.Timestamp})
			vary = vary || r.Timestamp != pairs.records[0].Timestamp || r.Timestamp != last.Timestamp
		}
		return int64(len(pairs.records)) < limit
	})
	pairs.next = sourceEnd
	pairs.sourceRemoved = !whole
	if err != nil || pairs.before && len(pairs.records) == 0 {
		return err
	}

	// If the source has removed an original, a later record with the same content could be paired with its copy.
	if !pairs.before && !whole && len(pairs.records) > 0 && (!vary || last.Timestamp < 0) {
		pairs.next = pairs.records[0].Offset
		pairs.doubtful = true
		return nil
	}

	err = s.readTarget(ctx, pairs, targetEnd)
	if pairs.paired < len(pairs.records) {
		pairs.next = pairs.records[pairs.paired].Offset
	}

	// A purge removes only the start of a log. If the source has any record that was copied, it has the original of the
	// last copy.
	purged := last.Digest != 0 && groups.IsRepartition(s.Target.Topic)
	pairs.doubtful = pairs.removed > 0 && !purged || pairs.paired == maxCompared
	return err
}

// readTarget offers the target's records to a pairing, and counts the offsets that the target has removed.
func (s *comparison) readTarget(ctx context.Context, pairs *pairing, end route.Offset) error {
	checkpoint := &s.Checkpoint
	last := s.Ending.Last
	log := s.target
	next := pairs.target
	reach := func(offset, after route.Offset) {
		pairs.removed += int64(max(0, offset-next))
		next = max(next, after)
	}
	log.Skipped = func(marker batch.Batch) { reach(marker.BaseOffset(), marker.NextOffset()) }

	saved := last.Digest != 0 && last.Offset >= next && last.Offset < end
	readEnd := end
	if saved {
		readEnd = last.Offset
	}

	err := log.Each(ctx, next, readEnd, func(b batch.Batch) (bool, error) {
		return true, batch.Each(b, func(r *batch.Record) error {
			if r.Offset < next || r.Offset >= readEnd {
				return nil
			}
			// Before the checkpoint, copies can also have an earlier producer ID.
			reach(r.Offset, r.Offset+1)
			if pairs.before || mayBeCopy(checkpoint, b) {
				pairs.offer(targetRecord(b, r), b.ProducerID() == checkpoint.ProducerID)
			}
			return nil
		})
	})

	if saved {
		reach(last.Offset, end) // only markers follow the last record
		pairs.offer(last, true)
	}
	reach(min(end, max(next, log.End)), end)
	return err
}

// offer pairs a target record with the next equal source record. Records in between that only one log has must fit into
// the offsets that the other log has removed. Otherwise a record that a producer sent again after the source had lost
// it would prove the records before it.
func (m *pairing) offer(copied RecordID, own bool) {
	equal := func(i int) bool {
		return m.records[i].Digest == copied.Digest && (copied.Timestamp < 0 || m.records[i].Timestamp == copied.Timestamp)
	}

	i := m.paired
	if i == len(m.records) || !equal(i) {
		if m.byDigest == nil {
			m.byDigest = map[uint64][]int{}
			for n := range m.records {
				m.byDigest[m.records[n].Digest] = append(m.byDigest[m.records[n].Digest], n)
			}
		}
		same := m.byDigest[copied.Digest]
		split, _ := slices.BinarySearch(same, m.paired)
		reachable, _ := slices.BinarySearch(same, m.paired+int(m.removed)+1)
		n := slices.IndexFunc(same[split:reachable], equal)
		if n < 0 {
			if duplicate := split > 0 && equal(same[split-1]); own && !duplicate && !m.loose {
				m.unpaired++
			}
			return
		}
		i = same[split+n]
	}

	original := m.records[i].Offset
	m.stuck = m.stuck || int64(original-m.source) < m.unpaired+int64(i-m.paired)
	if m.stuck {
		return
	}

	// Compaction may have removed pairs from both logs, but no consumer can read them, so the map may omit them.
	if n := len(m.runs) - 1; n >= 0 && original == m.source && copied.Offset == m.target {
		m.runs[n].records++
	} else {
		m.runs = append(m.runs, pairedRun{original, copied.Offset, 1})
	}

	m.source = original + 1
	m.target = copied.Offset + 1
	m.paired = i + 1
	m.unpaired = 0
	m.removed = 0
	m.loose = false
}
