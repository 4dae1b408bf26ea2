package cutover

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// ending describes where the mirrored records of a fenced partition end on the target. It is stored with the promotion.
//
//	records before the checkpoint │ copies, and Foreign ranges │ markers │ records of applications
//	                              ▲ Checkpoint                 ▲ End     ▲ Next
type ending struct {
	// Checkpoint is the target offset that corresponds to the checkpoint's source offset. The checkpoint's own target
	// offset can be stale after a takeover. It lies between End and Next if it has passed markers that fill an offset gap.
	Checkpoint route.Offset `json:"checkpoint"`
	End        route.Offset `json:"end"`  // after the last mirrored record
	Next       route.Offset `json:"next"` // after the markers that directly follow End
	// Copies is the number of mirrored records after the checkpoint. With at-least-once delivery it is an upper bound,
	// because every record without a producer ID counts.
	Copies int64 `json:"copies,omitempty"`
	// Foreign holds the records of other producers between Checkpoint and End. The last range may also have copies.
	Foreign []route.Range `json:"-"`
	// Gaps holds the known gaps for Foreign, and for such records before the checkpoint.
	Gaps []offsets.Gap `json:"-"`
	// Last identifies the record before End, so that it can be compared after compaction or retention has removed it. It
	// is zero if there is no such record.
	Last recordID `json:"last,omitzero"`
}

// maxForeignRanges limits the known gaps that one partition adds.
const maxForeignRanges = 16

// recordID identifies a record by its content.
type recordID struct {
	Offset    route.Offset `json:"offset"`
	Digest    uint64       `json:"digest,string"`
	Timestamp int64        `json:"timestamp"` // in milliseconds; -1 if the target broker has replaced it
}

func targetRecord(b batch.Batch, r *batch.Record) recordID {
	if b.AppendTime() {
		return recordID{r.Offset, r.Digest(), -1}
	}
	return recordID{r.Offset, r.Digest(), r.Timestamp}
}

// cutPartition is a fenced partition.
type cutPartition struct {
	Checkpoint offsets.Checkpoint // the sealed checkpoint
	Target     route.Partition
	Ending     ending // the result of findEndings; only findBoundaries reads it
	// Gaps holds the source's gaps that were known before the promotion, such as the stranded tails of earlier cutovers.
	Gaps []offsets.Gap
	// Returned is nil unless a failback or an undo has started the direction. Only findEndings reads it.
	Returned *returned
}

// firstUnmirrored estimates the source offset at which the stranded tail starts, without reading the source. The true offset
// is later if transaction markers lie between the copies, and earlier if the source has lost records.
func (p *cutPartition) firstUnmirrored() route.Offset {
	switch c := &p.Checkpoint; {
	case c.SourceOffset < 0:
		return c.Padding.To
	case p.lostBeforeCheckpoint():
		return p.originalOf(p.Ending.End)
	case c.Idempotent():
		return c.SourceOffset + route.Offset(p.Ending.Copies)
	default:
		return c.SourceOffset
	}
}

// lostBeforeCheckpoint reports whether the target has lost offsets that the checkpoint has passed.
func (p *cutPartition) lostBeforeCheckpoint() bool {
	return max(p.Ending.End, p.Ending.Checkpoint) < p.Checkpoint.TargetOffset
}

// originalOf returns the source offset that corresponds to a target offset, or an earlier one.
func (p *cutPartition) originalOf(target route.Offset) route.Offset {
	reversed := (&boundary{Checkpoint: p.Checkpoint}).reverseSeed(p.Target, 0, p.Checkpoint.SourceOffset)
	return max(0, reversed.Translate(target).Offset)
}

// foreignGaps returns the records that applications have written to the target between mirrored records. A failback starts
// after them, so the source never gets them. start is the log start offset of the target.
func (p *cutPartition) foreignGaps(e *ending, start route.Offset) (gaps []offsets.Gap) {
	c := &p.Checkpoint
	if c.TwoWay() || !c.Idempotent() { // another route copies those records, or they may be duplicates
		return nil
	}
	gaps = c.ForeignRanges(max(start, p.Returned.start(c.TargetTopicID, c.Partition.Partition)))
	for i, r := range e.Foreign {
		gaps = append(gaps, offsets.Gap{From: r.From, To: r.To, Inexact: i == maxForeignRanges-1})
	}
	for i := range gaps {
		g := &gaps[i]
		g.Kind = offsets.GapForeign
		g.OnTarget = true
		g.TopicID = c.TargetTopicID
		g.Partition = p.Target.Partition
		g.To = min(g.To, e.End)
	}
	return gaps
}

// deleteFillers deletes the records of an interrupted padding, which consumers of the promoted topic would read. The
// partition comes from stored state, so permit (Mirror.Permit) must allow its topic.
func (c *Cluster) deleteFillers(ctx context.Context, p *cutPartition, permit func(topic, target string) error) error {
	padding := p.Checkpoint.Padding
	if !padding.Active() || p.Ending.End <= padding.From {
		return nil
	} else if padding.Copies() { // only the log cleaner can remove fillers between records
		return logscan.CheckNoFillers(ctx, c.Client, p.Target)
	}
	log, err := c.open(ctx, p.Target, false)
	if err != nil {
		return err
	}

	// The checkpoint may be older than the log, for example after a restore. The ending then includes copied records, which
	// the lost source may no longer have. Only the log shows which batches are fillers.
	fillersEnd := log.Start
	sawRecord := false
	err = log.Each(ctx, log.Start, p.Ending.End, func(b batch.Batch) (bool, error) {
		switch {
		case b.ProducerID() != padding.ProducerID:
			sawRecord = true
		case sawRecord:
			return false, errors.New("records lie between the fillers")
		default:
			fillersEnd = b.NextOffset()
		}
		return true, nil
	})
	if err != nil || fillersEnd == log.Start {
		return err
	}

	if err := permit(p.Checkpoint.Partition.Topic, p.Target.Topic); err != nil {
		return err
	}
	return c.Client.DeleteRecords(ctx, log.Leader(), map[route.Partition]route.Offset{p.Target: fillersEnd})
}

// eachPartition calls find concurrently. Each source partition gets either a result or an error.
func eachPartition[R any](parts []cutPartition, find func(*cutPartition) (R, error)) (map[route.Partition]R, map[route.Partition]error) {
	var mu sync.Mutex
	found := map[route.Partition]R{}
	failed := map[route.Partition]error{}
	concurrently(parts, func(p cutPartition) {
		result, err := find(&p)
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			failed[p.Checkpoint.Partition] = err
		} else {
			found[p.Checkpoint.Partition] = result
		}
	})
	return found, failed
}

func sidesOf(parts []cutPartition) (sources, targets []route.Partition) {
	for i := range parts {
		sources = append(sources, parts[i].Checkpoint.Partition)
		targets = append(targets, parts[i].Target)
	}
	return sources, targets
}

// findEndings reads the end of the mirrored records from the target. Call it directly after fence. Both results are by
// source partition. The zero ending means that the target has none of the mirrored records.
func findEndings(ctx context.Context, target *Cluster, parts []cutPartition) (map[route.Partition]ending, map[route.Partition]error) {
	_, targets := sidesOf(parts)
	logs := logscan.OpenAll(ctx, target.Client, targets)
	defer logs.Close()
	return eachPartition(parts, func(p *cutPartition) (ending, error) {
		log, err := logs.Log(p.Target, false)
		if logscan.IsMissing(err) || err == nil && p.Checkpoint.TargetTopicID.Differs(log.TopicID) {
			return ending{}, nil
		}
		var e ending
		if err == nil {
			e, err = readEnding(ctx, log, &p.Checkpoint, target.Filled)
		}
		// The offset map does not distinguish the records of applications from surplus markers.
		e.Gaps = slices.DeleteFunc(p.foreignGaps(&e, log.Start), func(g offsets.Gap) (onlyMarkers bool) {
			onlyMarkers = target.Filled
			if onlyMarkers && err == nil {
				err = log.Each(ctx, g.From, g.To, func(batch.Batch) (bool, error) {
					onlyMarkers = false
					return false, nil
				})
			}
			return onlyMarkers
		})
		if err != nil && (p.Checkpoint.Idempotent() || !readDenied(err) || log.End == 0) { // at-least-once delivery needs no Read ACL
			return e, fmt.Errorf("read target partition %s: %w", p.Target, err)
		}
		return e, nil
	})
}

func readDenied(err error) bool { return errclass.Of(err) == errclass.Authorization }

// mayBeCopy reports whether a target batch after a checkpoint can hold the source records that follow the checkpoint.
func mayBeCopy(c *offsets.Checkpoint, b batch.Batch) bool {
	return b.ProducerID() == c.ProducerID && (c.Idempotent() || !c.Clean && c.SourceOffset >= 0)
}

// recordsAfter returns the number of records from a checkpoint to the end of a batch of its producer epoch.
func recordsAfter(c *offsets.Checkpoint, b batch.Batch) int64 {
	return offsets.Ahead(c.Sequence, offsets.Plus(b.BaseSequence(), b.LastOffsetDelta()+1))
}

func readEnding(ctx context.Context, log logscan.Log, c *offsets.Checkpoint, filled bool) (e ending, err error) {
	known := c.MapBuilder()
	_, from := known.End()
	switch {
	case c.Padding.Active():
		from = max(c.Padding.From, log.Start)
	case c.SourceOffset >= 0 && c.TargetOffset < 0 && !c.Idempotent(): // nothing else relates the two logs
		from = log.End
	}
	from = min(from, log.End)
	e = ending{Checkpoint: from, End: from, Next: from}
	var foreign []route.Range
	log.Skipped = func(marker batch.Batch) {
		if marker.BaseOffset() == e.Next {
			e.Next++
		}
	}
	// The scan continues after the records of other producers, because a late worker may have written after them.
	err = log.Each(ctx, from, log.End, func(b batch.Batch) (bool, error) {
		filler := c.Padding.Active() && b.ProducerID() == c.Padding.ProducerID
		n := len(foreign)
		if !filler && !mayBeCopy(c, b) {
			if n > 0 && (foreign[n-1].From >= e.End || n == maxForeignRanges) {
				foreign[n-1].To = b.NextOffset()
			} else {
				foreign = append(foreign, route.Range{From: max(from, b.BaseOffset()), To: b.NextOffset()})
			}
			return true, nil
		}
		e.End = b.NextOffset()
		e.Next = b.NextOffset()
		e.Foreign = slices.Clone(foreign)
		switch after := recordsAfter(c, b); {
		case filler:
			e.Checkpoint = e.End
		case !c.Idempotent() || b.ProducerEpoch() != c.ProducerEpoch:
			e.Copies += int64(b.NextOffset() - max(from, b.BaseOffset()))
		case after <= int64(b.LastOffsetDelta()): // the checkpoint has passed at least a part of this batch
			e.Copies = max(0, after)
			e.Checkpoint = e.End - route.Offset(e.Copies)
		default:
			e.Copies = max(after, e.Copies+int64(b.Records()))
		}
		return true, nil
	})
	log.Skipped = nil
	if err != nil || c.SourceOffset < 0 {
		return e, err
	}
	return withLastRecord(ctx, log, c, e, filled)
}

// withLastRecord completes an ending with the last record before it. With filled offset gaps, markers can follow that record.
func withLastRecord(ctx context.Context, log logscan.Log, c *offsets.Checkpoint, e ending, filled bool) (_ ending, err error) {
	if filled {
		if e.End, err = log.StartOfMarkers(ctx, e.End); err != nil {
			return e, err
		}
	}
	err = log.Each(ctx, e.End-1, e.End, func(b batch.Batch) (bool, error) {
		// If the target has lost only markers, it has accepted the next batches at offsets before the checkpoint.
		if after := recordsAfter(c, b); filled && after > 0 && b.ProducerID() == c.ProducerID && b.ProducerEpoch() == c.ProducerEpoch {
			e.Checkpoint = max(0, min(e.Checkpoint, e.End-route.Offset(after)))
			e.Copies = max(e.Copies, after)
		}
		return false, batch.Each(b, func(r *batch.Record) error {
			if r.Offset == e.End-1 {
				e.Last = targetRecord(b, r)
			}
			return nil
		})
	})
	return e, err
}

// boundary is the pair of offsets up to which both logs hold the same records.
type boundary struct {
	// Checkpoint is the sealed checkpoint, advanced or rewound to the boundary, with its offset map. The source's records
	// from SourceOffset on are stranded. The target's records from TargetOffset on are missing on the source.
	Checkpoint offsets.Checkpoint
	// Inexact means that the other cluster may have some of those records.
	Inexact bool
	// Reason says why the boundary is inexact, or why it lies before the end of the mirrored records. It is empty otherwise.
	Reason string
}

// errSourceReplaced is an error of findBoundaries that a retry cannot fix.
var errSourceReplaced = errors.New("the source topic was deleted or recreated after the cutover")

// findBoundaries compares the logs of both clusters. Both results are by source partition. A partition without copies
// and without lost records costs one small fetch from each cluster.
//
// Equal offsets prove nothing, because a source that has lost its newest records can grow again. The leader epoch shows
// such a loss after an unclean election (KIP-320), but not after a restored disk, so the records are compared too. A log
// only changes at its end, so one record that is equal on both sides proves the source records before it.
func findBoundaries(ctx context.Context, source, target *Cluster, parts []cutPartition) (map[route.Partition]boundary, map[route.Partition]error) {
	sources, targets := sidesOf(parts)
	sourceLogs := logscan.OpenAll(ctx, source.Client, sources)
	targetLogs := logscan.OpenAll(ctx, target.Client, targets)
	defer sourceLogs.Close()
	defer targetLogs.Close()
	epochs := source.epochEnds(ctx, sourceLogs, parts)
	return eachPartition(parts, func(p *cutPartition) (b boundary, err error) {
		c := &p.Checkpoint
		s := &comparison{cutPartition: p, filled: target.Filled}
		s.source.Log, err = sourceLogs.Log(c.Partition, source.ReadCommitted)
		all, _ := sourceLogs.Log(c.Partition, false)
		switch epoch := epochs[c.Partition]; {
		case logscan.IsMissing(err), err == nil && c.SourceTopicID.Differs(s.source.TopicID):
			err = errSourceReplaced
		case err != nil:
		case epoch.Err != nil:
			err = fmt.Errorf("find the end of leader epoch %d: %w", c.LeaderEpoch, epoch.Err)
		case s.source.End < min(all.End, c.SourceOffset):
			err = fmt.Errorf("a transaction is open at offset %d, before the mirrored position", s.source.End)
		}
		if err != nil {
			return b, fmt.Errorf("source partition %s: %w", c.Partition, err)
		}
		if s.target, err = targetLogs.Log(p.Target, false); err != nil && !logscan.IsMissing(err) {
			return b, fmt.Errorf("target partition %s: %w", p.Target, err)
		}
		if source.Records != nil {
			s.source.Records = source.Records(c.Partition.Topic)
		}
		if logscan.IsMissing(err) {
			s.Ending = ending{}
			return s.at(s.source.Start, 0, offsets.MapBuilder{}, "", false), nil
		} else if c.TargetTopicID.Differs(s.target.TopicID) { // a recreated topic accepts the next batches of a running worker
			s.Ending = ending{}
			b = s.at(s.source.Start, 0, offsets.MapBuilder{}, "", false)
			if b.Inexact, err = s.overlap(ctx, s.source.Start, b.Checkpoint.TargetOffset); b.Inexact {
				b.Reason = "the recreated target topic has some of the source's records"
			}
			return b, err
		}
		if err = s.recheckEnding(ctx); err != nil && !readDenied(err) {
			return b, fmt.Errorf("target partition %s: %w", p.Target, err)
		}
		limit := min(c.SourceOffset, s.source.End)
		if epoch, known := epochs[c.Partition]; known && epoch.End >= 0 {
			limit = min(limit, epoch.End)
		}
		if b, err = s.findWithLaterCopies(ctx, limit); err != nil {
			return b, fmt.Errorf("compare %s with target partition %s: %w", c.Partition, p.Target, err)
		}
		return b, nil
	})
}

// epochEnds returns the end offsets of the checkpoints' leader epochs, where the brokers support leader epochs.
func (c *Cluster) epochEnds(ctx context.Context, logs *logscan.Set, parts []cutPartition) map[route.Partition]wire.EpochEnd {
	byLeader := map[int32][]wire.EpochQuery{}
	ends := map[route.Partition]wire.EpochEnd{}
	for i := range parts {
		at := &parts[i].Checkpoint
		if log, err := logs.Log(at.Partition, false); err == nil && at.LeaderEpoch >= 0 {
			query := wire.EpochQuery{Partition: at.Partition, CurrentLeaderEpoch: -1, LeaderEpoch: at.LeaderEpoch}
			byLeader[log.Leader()] = append(byLeader[log.Leader()], query)
		}
	}
	var mu sync.Mutex
	concurrently(slices.Collect(maps.Keys(byLeader)), func(leader int32) {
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
	*cutPartition

	source logscan.Source
	target logscan.Log
	filled bool // see Cluster.Filled
}

const (
	reasonLost      = "one of the logs has lost mirrored records"
	reasonRemoved   = "compaction or retention has removed the records that would show where the copy ends"
	reasonNoHistory = "the partition had no checkpoint, and both logs may have the same records"
	reasonUnfenced  = "a worker that was not fenced may have written stranded records to the target after the cutover"
	// maxCompared limits the source records that one comparison holds in memory.
	maxCompared = 1 << 20
)

// recheckEnding corrects the ending if the target has lost its newest records since the cutover. Applications may have
// written other records to those offsets, so the log end offset does not show the loss.
func (s *comparison) recheckEnding(ctx context.Context) error {
	e := &s.Ending
	log := s.target
	lost := log.End < e.End
	log.Skipped = func(marker batch.Batch) { lost = lost || e.Last.Digest != 0 && marker.BaseOffset() == e.Last.Offset }
	err := log.Each(ctx, e.End-1, min(e.Next, log.End), func(b batch.Batch) (bool, error) {
		return true, batch.Each(b, func(r *batch.Record) error {
			if r.Offset >= e.End {
				e.Next = min(e.Next, r.Offset)
			} else if r.Offset == e.Last.Offset && e.Last.Digest != 0 && targetRecord(b, r) != e.Last {
				lost = true
			}
			return nil
		})
	})
	e.Next = min(e.Next, log.End)
	if lost {
		e.End = min(e.End, log.End)
		e.Last = recordID{}
		e.Next = e.End
	}
	// A failback may start at any of the markers. If it starts at the log end offset of the source, the offsets stay identical,
	// because the opposite direction fills the remaining markers like any other offset gap.
	e.Checkpoint = min(e.Checkpoint, e.Next)
	if s.filled {
		e.Next = min(e.Next, max(e.End, e.Checkpoint, log.Start, s.source.End))
	}
	return err
}

// overlap reports whether the two logs may have a common record from a pair of offsets on. Two copies of one log that overlap
// have a common record near the start of one of them.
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
			compared = compared + 1
			return nil
		})
		return !found && compared < maxCompared, err
	})
	return found || max(len(originals), compared) >= maxCompared, err
}

// findWithLaterCopies is like find, but the boundary is inexact if both logs have a record after it. A failback would copy
// that record to the source a second time. A worker that the fence could not stop can cause that, and so can a worker that has
// continued after one of the logs had lost records.
func (s *comparison) findWithLaterCopies(ctx context.Context, limit route.Offset) (boundary, error) {
	b, err := s.find(ctx, limit)
	unfenced := len(s.Checkpoint.Owners.List()) > 0
	at := &b.Checkpoint
	if err == nil && !b.Inexact && (unfenced || at.TargetOffset < s.Ending.End) {
		if b.Inexact, err = s.overlap(ctx, at.SourceOffset, at.TargetOffset); b.Inexact && unfenced {
			b.Reason = reasonUnfenced
		}
	}
	return b, err
}

// findWithoutOffsets is find for a checkpoint that has no offsets. Nothing was mirrored, unless a padding has copied records or
// the checkpoint was lost.
func (s *comparison) findWithoutOffsets(ctx context.Context) (b boundary, err error) {
	c := &s.Checkpoint
	e := &s.Ending
	b = s.at(min(max(s.source.Start, c.Padding.To), s.source.End), e.Next, offsets.MapBuilder{}, "", false)
	if c.Padding.Copies() && e.End > max(c.Padding.From, s.target.Start) {
		b.Inexact = true
		b.Reason = "the first copy of the compacted partition was incomplete, so all its source records count as stranded, " +
			"although the target has some of them"
	} else if !c.Padding.Active() && s.target.End > e.Next {
		if b.Inexact, err = s.overlap(ctx, s.source.Start, b.Checkpoint.TargetOffset); b.Inexact {
			b.Reason = reasonNoHistory
		}
	}
	return b, err
}

// find returns the boundary. The source may have lost the records from the offset limit on.
func (s *comparison) find(ctx context.Context, limit route.Offset) (b boundary, err error) {
	c := &s.Checkpoint
	e := &s.Ending
	if c.SourceOffset < 0 {
		return s.findWithoutOffsets(ctx)
	}
	copies := pairing{source: c.SourceOffset, target: e.Checkpoint}
	if limit == c.SourceOffset && e.Copies > 0 {
		if err = s.compare(ctx, &copies, s.source.End, e.End, min(e.Copies+1, maxCompared)); err != nil {
			return boundary{}, err
		}
	}
	// A checkpoint that has passed no record, such as that of route.start, has nothing that the source could have lost.
	unused := c.Map == offsets.Map{} && c.Sequence == 0 && !c.Opened && limit == c.SourceOffset
	if len(copies.runs) == 0 && !unused {
		if earlier, rewound, err := s.rewind(ctx, limit); rewound || err != nil {
			return earlier, err
		}
	}
	built := c.MapBuilder()
	built.MoveTo(c.SourceOffset, e.Checkpoint)
	for _, r := range copies.runs {
		if s.filled {
			built.AddFilled(r.source, r.target, r.records)
		} else {
			built.Add(r.source, r.target, r.records)
		}
	}
	switch unpaired := route.Offset(copies.unpaired); {
	case copies.target >= e.End:
		return s.at(copies.source, e.Next, built, "", false), nil
	case copies.doubtful && copies.next < s.source.End:
		return s.at(copies.source, copies.target, built, reasonRemoved, true), nil
	case copies.sourceRemoved && copies.next-copies.source >= unpaired && !copies.stuck: // the source has removed the originals
		built.MoveTo(copies.next, e.End)
		return s.at(copies.next, e.Next, built, "", false), nil
	case !c.Idempotent():
		return s.at(copies.source, copies.target, built, "records without a producer ID follow the copy, and the source lacks them", true), nil
	}
	return s.at(copies.source, copies.target, built, reasonLost, false), nil
}

// firstComparable returns the source offset before which a record without a copy is no sign of a loss. The two logs of a
// repartition topic are purged at different times, so they may have no common record. The leader epoch and the log end offset
// are then the only evidence, unless the ending has saved the last copy.
func (s *comparison) firstComparable() route.Offset {
	if saved := s.Checkpoint.Opened && s.Ending.Last.Digest != 0; saved || !groups.IsRepartition(s.Target.Topic) {
		return s.source.Start
	}
	return max(s.source.Start, s.originalOf(s.target.Start))
}

// rewind compares the records before the checkpoint, in ranges that move backward and grow, until one record is equal.
// It reports false if the source has no record before the checkpoint that the target may lack.
func (s *comparison) rewind(ctx context.Context, limit route.Offset) (b boundary, rewound bool, err error) {
	c := &s.Checkpoint
	translate := func(offset route.Offset) route.Offset {
		return min(max(0, c.Translate(offset).Offset), s.Ending.Checkpoint)
	}
	m := pairing{source: limit, target: translate(limit)}
	unproven := false
	doubtful := false
	start := s.firstComparable()
	for to, size := limit, route.Offset(1); to > start && len(m.runs) == 0; size = min(8*size, maxCompared) {
		from := max(start, to-size)
		end := s.Ending.Checkpoint
		if to < c.SourceOffset && c.Translate(to).Precision == offsets.Exact {
			end = translate(to)
		}
		m = pairing{source: from, target: translate(from), before: true, loose: c.Translate(from).Precision != offsets.Exact}
		if err = s.compare(ctx, &m, to, end, maxCompared); readDenied(err) && !c.Idempotent() {
			return s.at(limit, translate(limit), c.MapBuilder(), "the records cannot be compared: "+err.Error(), true), true, nil
		} else if err != nil {
			return b, false, err
		}
		if m.next < to {
			unproven = true
			doubtful = doubtful || m.doubtful
		}
		to = from
	}
	switch {
	case !unproven && limit == c.SourceOffset:
		return b, false, nil
	case !unproven && len(m.runs) == 0:
		m.source, m.target = limit, translate(limit)
	}
	reason := reasonLost
	switch {
	case s.lostBeforeCheckpoint(): // the target is shorter, so the loss is certain
	case doubtful:
		reason = reasonRemoved
	case unproven && len(m.runs) == 0: // a changed transform has the same effect as the loss of all records
		reason = "no source record equals its copy on the target"
		doubtful = true
	}
	return s.at(m.source, m.target, c.MapBuilder(), reason, doubtful), true, nil
}

// at returns the boundary at a pair of offsets. No mirrored record may lie between the end of the map and the pair.
func (s *comparison) at(source, target route.Offset, built offsets.MapBuilder, reason string, inexact bool) boundary {
	c := s.Checkpoint
	built.Add(source, target, 0)
	built.Thin(offsets.MaxMapBytes)
	if source != c.SourceOffset {
		c.LeaderEpoch = -1
	}
	if source < c.SourceOffset {
		c.SourceMarks = route.LogMarks{}
	}
	c.SourceOffset = source
	c.TargetOffset = target
	c.Sequence = 0
	c.Padding = offsets.Padding{}
	c.SourceTopicID = s.source.TopicID
	c.TargetTopicID = s.target.TopicID
	return boundary{Checkpoint: c.WithMap(&built), Inexact: inexact, Reason: reason}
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

	records  []recordID       // of the source
	paired   int              // the number of records up to the last pair
	byDigest map[uint64][]int // indexes of records; built when the first record differs
}

// pairedRun is a series of pairs that have consecutive offsets in both logs.
type pairedRun struct {
	source, target route.Offset
	records        int64
}

// omitted returns a function that reports whether the route has passed a source record without copying it. The absence of
// such a record from the target is no sign of a loss. The offset map alone cannot tell it from a record that has replaced
// a lost transaction marker.
func (s *comparison) omitted() func(route.Offset) bool {
	c := &s.Checkpoint
	unmapped := slices.Collect(s.Checkpoint.Unmapped())
	return func(offset route.Offset) bool {
		gap := slices.IndexFunc(s.Gaps, func(g offsets.Gap) bool { return g.From <= offset && offset < g.To })
		inGap := gap >= 0
		if inGap && s.filled && !s.Gaps[gap].Inexact && !s.Gaps[gap].TopicID.Differs(c.SourceTopicID) && s.Gaps[gap].Kind == offsets.GapSkipped {
			return true // the map counts the marker in place of the record as a record
		}
		return (inGap || c.TwoWay()) && c.Translate(offset) == c.Translate(offset+1) || slices.ContainsFunc(unmapped, func(span offsets.Span) bool {
			return span.Source <= offset && offset < span.SourceEnd && (inGap || span.Target == span.TargetEnd)
		})
	}
}

// compare pairs at most limit source records with the target's records, up to the given end offsets.
func (s *comparison) compare(ctx context.Context, m *pairing, sourceEnd, targetEnd route.Offset, limit int64) (err error) {
	c := &s.Checkpoint
	last := s.Ending.Last
	omitted := s.omitted()
	vary := false // the timestamps help to identify a record
	whole, err := s.source.EachRecord(ctx, m.source, sourceEnd, func(r *batch.Record) bool {
		if !m.before || !omitted(r.Offset) {
			m.records = append(m.records, recordID{r.Offset, r.Digest(), r.Timestamp})
			vary = vary || r.Timestamp != m.records[0].Timestamp || r.Timestamp != last.Timestamp
		}
		return int64(len(m.records)) < limit
	})
	m.next = sourceEnd
	m.sourceRemoved = !whole
	if err != nil || m.before && len(m.records) == 0 {
		return err
	}
	// If the source has removed an original, a later record with the same content could be paired with its copy.
	if !m.before && !whole && len(m.records) > 0 && (!vary || last.Timestamp < 0) {
		m.next = m.records[0].Offset
		m.doubtful = true
		return nil
	}
	err = s.readTarget(ctx, m, targetEnd)
	if m.paired < len(m.records) {
		m.next = m.records[m.paired].Offset
	}
	// A purge removes only the start of a log. If the source has any record that was copied, it has the original of the last copy.
	purged := last.Digest != 0 && groups.IsRepartition(s.Target.Topic)
	m.doubtful = m.removed > 0 && !purged || m.paired == maxCompared || c.TwoWay()
	return err
}

// readTarget offers the target's records to a pairing, and counts the offsets that the target has removed.
func (s *comparison) readTarget(ctx context.Context, m *pairing, end route.Offset) error {
	c := &s.Checkpoint
	last := s.Ending.Last
	log := s.target
	next := m.target
	reach := func(offset, after route.Offset) {
		m.removed = m.removed + int64(max(0, offset-next))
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
			if m.before || mayBeCopy(c, b) {
				m.offer(targetRecord(b, r), b.ProducerID() == c.ProducerID)
			}
			return nil
		})
	})
	if saved {
		reach(last.Offset, end) // only markers follow the last record
		m.offer(last, true)
	}
	reach(min(end, max(next, log.End)), end)
	return err
}

// offer pairs a target record with the next equal source record. Records in between that only one log has must fit into
// the offsets that the other log has removed. Otherwise a record that a producer sent again after the source had lost
// it would prove the records before it.
func (m *pairing) offer(copied recordID, own bool) {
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

// reverseSeed returns the first checkpoint of the opposite direction, for the target partition. targetStart is the log
// start offset of that partition, and sourceEnd is the log end offset of the old source. The caller sets the producer ID.
func (b *boundary) reverseSeed(target route.Partition, targetStart, sourceEnd route.Offset) offsets.Checkpoint {
	c := &b.Checkpoint
	built := c.ReversedMap(c.SourceOffset, c.TargetOffset)
	seed := offsets.Checkpoint{
		Partition:     target,
		SourceOffset:  max(c.TargetOffset, targetStart),
		TargetOffset:  sourceEnd,
		ProducerID:    -1,
		LeaderEpoch:   -1,
		SourceTopicID: c.TargetTopicID,
		TargetTopicID: c.SourceTopicID,
		Fingerprint:   offsets.SeedFingerprint,
		Clean:         true,
	}
	built.Add(seed.SourceOffset, seed.TargetOffset, 0) // the stranded tail has no mirrored record
	return seed.WithMap(&built)
}

// undoSeed returns the checkpoint at which the same direction resumes. targetEnd is the log end offset of the target
// partition. The caller sets a new producer ID, because the old one may be fenced.
func (b *boundary) undoSeed(targetEnd route.Offset) offsets.Checkpoint {
	seed := b.Checkpoint
	built := b.Checkpoint.MapBuilder()
	built.Add(seed.SourceOffset, targetEnd, 0)
	seed.TargetOffset = targetEnd
	seed.ProducerID = -1
	seed.ProducerEpoch = 0
	seed.Fingerprint = offsets.SeedFingerprint
	seed.Sealed = false
	seed.Opened = false
	seed.Clean = true
	if n := b.Checkpoint.TargetPartition(); n != seed.Partition.Partition {
		seed.Fingerprint += offsets.TargetMark + strconv.Itoa(int(n))
	}
	return seed.WithMap(&built)
}

// fullCopySeed returns the checkpoint with which a partition is copied from its log start offset, like a new partition.
func fullCopySeed(p route.Partition) offsets.Checkpoint {
	seed := offsets.NotStarted(p)
	seed.Fingerprint = offsets.SeedFingerprint
	return seed
}
