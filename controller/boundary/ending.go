package boundary

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Ending describes where the mirrored records of a fenced partition end on the target. It is stored with the promotion.
//
//	records before the checkpoint │ copies, and Foreign ranges │ markers │ records of applications
//	                              ▲ Checkpoint                 ▲ End     ▲ Next
type Ending struct {
	// Checkpoint is the target offset that corresponds to the checkpoint's source offset. The checkpoint's own target
	// offset can be stale after a takeover. It lies between End and Next if it has passed markers that fill a hole.
	Checkpoint route.Offset `json:"checkpoint"`
	End        route.Offset `json:"end"`  // after the last mirrored record
	Next       route.Offset `json:"next"` // after the markers that directly follow End
	// Copies is the number of mirrored records after the checkpoint.
	Copies int64 `json:"copies,omitempty"`
	// Foreign holds the records of other producers between Checkpoint and End. The last range may also have copies.
	Foreign []route.Range `json:"-"`
	// Gaps holds the known gaps for Foreign, and for such records before the checkpoint.
	Gaps []offsets.Gap `json:"-"`
	// Undecided holds the gaps that have no record unless an open transaction commits.
	Undecided []offsets.Gap `json:"-"`
	// Last identifies the record before End, so that it can be compared after compaction or retention has removed it. It
	// is zero if there is no such record.
	Last RecordID `json:"last,omitzero"`
}

// maxForeignRanges limits the known gaps that one partition adds.
const maxForeignRanges = 16

// RecordID identifies a record by its content.
type RecordID struct {
	Offset    route.Offset `json:"offset"`
	Digest    uint64       `json:"digest,string"`
	Timestamp int64        `json:"timestamp"` // in milliseconds; -1 if the target broker has replaced it
}

func targetRecord(b batch.Batch, r *batch.Record) RecordID {
	if b.AppendTime() {
		return RecordID{r.Offset, r.Digest(), -1}
	}
	return RecordID{r.Offset, r.Digest(), r.Timestamp}
}

// CutPartition is a fenced partition.
type CutPartition struct {
	Checkpoint offsets.Checkpoint // the sealed checkpoint
	Target     route.Partition
	Ending     Ending // the result of FindEndings
	// Gaps holds the source's gaps that were known before the promotion, such as the stranded tails of earlier cutovers.
	Gaps []offsets.Gap
	// Returned is nil unless a failback or an undo has started the direction.
	Returned *Returned
	// Drained is when a planned promote found every source record mirrored, or zero. Only FindBoundaries reads it.
	Drained time.Time
}

// FirstUnmirrored estimates the source offset at which the stranded tail starts, without reading the source. The true
// offset is later if transaction markers lie between the copies, and earlier if the source has lost records.
//
// After a compaction, the records after the checkpoint do not count. They may be a former owner's late batch, which repeats
// earlier records (see "Two owners" in mirror/DESIGN.md).
func (p *CutPartition) FirstUnmirrored() route.Offset {
	switch c := &p.Checkpoint; {
	case c.SourceOffset < 0:
		return c.Padding.To
	case p.lostBeforeCheckpoint():
		return p.originalOf(p.Ending.End)
	case c.Continuity.CompactedMs == 0:
		return c.SourceOffset + route.Offset(p.Ending.Copies)
	default:
		return c.SourceOffset
	}
}

// lostBeforeCheckpoint reports whether the target has lost offsets that the checkpoint has passed.
func (p *CutPartition) lostBeforeCheckpoint() bool {
	return max(p.Ending.End, p.Ending.Checkpoint) < p.Checkpoint.TargetOffset
}

// originalOf returns the source offset that corresponds to a target offset, or an earlier one.
func (p *CutPartition) originalOf(target route.Offset) route.Offset {
	reversed := (&Boundary{Checkpoint: p.Checkpoint}).ReverseSeed(p.Target, 0, p.Checkpoint.SourceOffset)
	return max(0, reversed.Translate(target).Offset)
}

// LostRecords returns the gap for the records that the target lost before it stored later ones. The comparison of the logs
// does not find them, because it stops at the last record that both logs have.
func (p *CutPartition) LostRecords() []offsets.Gap {
	c := &p.Checkpoint
	if c.LostOffsets == 0 {
		return nil
	}
	return []offsets.Gap{{
		Kind:      offsets.GapStranded,
		TopicID:   c.SourceTopicID,
		Partition: c.Partition.Partition,
		From:      c.OriginalOf(c.TargetOffset - c.LostOffsets),
		To:        c.SourceOffset,
		Inexact:   true,

		NextLeaderEpoch: c.LeaderEpoch + 1, // a failover cannot read the source
	}}
}

// Returned marks a topic that this direction mirrors because of a failback or an undo.
type Returned struct {
	// Starts holds the target offsets at which this direction began to write, by partition. The offset map has no
	// mirrored record for the markers and the known gaps before them.
	Starts   map[int32]route.Offset `json:"starts,omitempty"`
	TargetID route.TopicID          `json:"target_id,omitzero"` // the topic to which Starts refers
	At       time.Time              `json:"at,omitzero"`        // when both logs were compared up to Starts
}

// Start returns the offset at which the direction began to write to a partition of a target topic, or 0. r may be nil.
func (r *Returned) Start(topic route.TopicID, partition int32) route.Offset {
	if r == nil || r.TargetID.Differs(topic) {
		return 0
	}
	return r.Starts[partition]
}

// EachPartition calls find concurrently. Each source partition gets either a result or an error.
func EachPartition[R any](
	parts []CutPartition, find func(*CutPartition) (R, error),
) (map[route.Partition]R, map[route.Partition]error) {
	var mu sync.Mutex
	found := map[route.Partition]R{}
	failed := map[route.Partition]error{}
	Concurrently(parts, func(p CutPartition) {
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

func sidesOf(parts []CutPartition) (sources, targets []route.Partition) {
	for i := range parts {
		sources = append(sources, parts[i].Checkpoint.Partition)
		targets = append(targets, parts[i].Target)
	}
	return sources, targets
}

// FindEndings reads the end of the mirrored records from the target. Call it directly after Fence. Both results are by
// source partition. The zero ending means that the target has none of the mirrored records.
//
// A worker that crashes leaves acknowledged batches after its checkpoint. Normally the next worker reconciles them, but
// no worker starts without the source. Each batch has its producer ID and its first sequence number (KIP-98), and the
// checkpoint has the next sequence number. The log therefore shows which batches are copies, and how many records they
// have. The log end offset cannot replace that, because an application that has moved early may have written too.
func FindEndings(
	ctx context.Context, target *Cluster, parts []CutPartition,
) (map[route.Partition]Ending, map[route.Partition]error) {
	_, targets := sidesOf(parts)
	logs := logscan.OpenAll(ctx, target.Client, targets)
	defer logs.Close()

	return EachPartition(parts, func(part *CutPartition) (Ending, error) {
		ending, err := findEnding(ctx, logs, part, target)
		if err != nil {
			return Ending{}, fmt.Errorf("read target partition %s: %w", part.Target, err)
		}
		return ending, nil
	})
}

// findEnding returns the ending of one partition.
func findEnding(ctx context.Context, logs *logscan.Set, part *CutPartition, target *Cluster) (Ending, error) {
	log, err := logs.Log(part.Target, false)
	switch {
	case logscan.IsMissing(err):
		return Ending{}, nil
	case err != nil:
		return Ending{}, err
	case part.Checkpoint.TargetTopicID.Differs(log.TopicID): // the topic was recreated
		return Ending{}, nil
	}

	ending, err := readEnding(ctx, log, &part.Checkpoint, target.Filled)
	if err != nil {
		return Ending{}, err
	}

	ending.Gaps, ending.Undecided, err = target.ForeignGaps(ctx, logs, part, part.foreignBefore(&ending, log.Start))
	return ending, err
}

func readDenied(err error) bool { return errclass.Of(err) == errclass.Authorization }

// mayBeCopy reports whether a target batch after a checkpoint can hold the source records that follow the checkpoint.
func mayBeCopy(c *offsets.Checkpoint, b batch.Batch) bool {
	return c.HasProducerID() && c.HasProducer(b.ProducerID(), b.ProducerEpoch())
}

// recordsAfter returns the number of records from a checkpoint to the end of a batch of its producer epoch.
func recordsAfter(c *offsets.Checkpoint, b batch.Batch) int64 {
	return offsets.Ahead(c.Sequence, offsets.Plus(b.BaseSequence(), b.LastOffsetDelta()+1))
}

func readEnding(
	ctx context.Context, log logscan.Log, checkpoint *offsets.Checkpoint, filled bool,
) (ending Ending, err error) {
	known := checkpoint.MapBuilder()
	_, from := known.End()
	switch {
	case checkpoint.Padding.Active():
		from = max(checkpoint.Padding.From, log.Start)
	case checkpoint.SourceOffset >= 0 && checkpoint.TargetOffset < 0 && !checkpoint.HasProducerID(): // nothing else relates the two logs
		from = log.End
	}
	from = min(from, log.End)
	ending = Ending{Checkpoint: from, End: from, Next: from}
	if checkpoint.Clean && checkpoint.SourceOffset >= 0 {
		// Offsets after the copies that the standby has deleted already are nothing that a failback could miss.
		ending.Next = max(from, log.Start)
	}

	var foreign []route.Range
	log.Skipped = func(marker batch.Batch) {
		if marker.BaseOffset() == ending.Next {
			ending.Next++
		}
	}

	// The scan continues after the records of other producers, because a late worker may have written after them.
	err = log.Each(ctx, from, log.End, func(fetched batch.Batch) (bool, error) {
		filler := checkpoint.Padding.Active() && fetched.ProducerID() == checkpoint.Padding.ProducerID
		n := len(foreign)
		if !filler && !mayBeCopy(checkpoint, fetched) {
			if n > 0 && (foreign[n-1].From >= ending.End || n == maxForeignRanges) {
				foreign[n-1].To = fetched.NextOffset()
			} else {
				foreign = append(foreign, route.Range{From: max(from, fetched.BaseOffset()), To: fetched.NextOffset()})
			}
			return true, nil
		}

		ending.End = fetched.NextOffset()
		ending.Next = fetched.NextOffset()
		ending.Foreign = slices.Clone(foreign)
		switch after := recordsAfter(checkpoint, fetched); {
		case filler:
			ending.Checkpoint = ending.End
		case fetched.ProducerEpoch() != checkpoint.ProducerEpoch:
			ending.Copies += int64(fetched.NextOffset() - max(from, fetched.BaseOffset()))
		case after <= int64(fetched.LastOffsetDelta()): // the checkpoint has passed at least a part of this batch
			ending.Copies = max(0, after)
			ending.Checkpoint = ending.End - route.Offset(ending.Copies)
		default:
			ending.Copies = max(after, ending.Copies+int64(fetched.Records()))
		}
		return true, nil
	})

	log.Skipped = nil
	if err != nil || checkpoint.SourceOffset < 0 {
		return ending, err
	}
	return withLastRecord(ctx, log, checkpoint, ending, filled)
}

// withLastRecord completes an ending with the last record before it. With filled holes, markers can follow that
// record.
func withLastRecord(
	ctx context.Context, log logscan.Log, c *offsets.Checkpoint, ending Ending, filled bool,
) (_ Ending, err error) {
	if filled {
		if ending.End, err = log.StartOfMarkers(ctx, ending.End); err != nil {
			return ending, err
		}
	}

	err = log.Each(ctx, ending.End-1, ending.End, func(b batch.Batch) (bool, error) {
		// If the target has lost only markers, it has accepted the next batches at offsets before the checkpoint.
		after := recordsAfter(c, b)
		if filled && after > 0 && b.ProducerID() == c.ProducerID && b.ProducerEpoch() == c.ProducerEpoch {
			ending.Checkpoint = max(0, min(ending.Checkpoint, ending.End-route.Offset(after)))
			ending.Copies = max(ending.Copies, after)
		}
		return false, batch.Each(b, func(r *batch.Record) error {
			if r.Offset == ending.End-1 {
				ending.Last = targetRecord(b, r)
			}
			return nil
		})
	})
	return ending, err
}
