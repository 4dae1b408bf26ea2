package boundary

import (
	"context"
	"fmt"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
)

// No batch header identifies the copies of at-least-once delivery, of a padding or of an earlier producer ID. The leader
// epochs do not show their loss either, because a Produce response does not have the leader epoch of the batch. This file
// therefore compares the first of those copies in a leader epoch with their originals.

// comparedOffsets is the number of target offsets that one step of replacedByContent compares.
const comparedOffsets = 256

// unidentifiedEnd returns the target offset before which no batch header can contradict the checkpoint.
func (p *CutPartition) unidentifiedEnd() route.Offset {
	switch c := &p.Checkpoint; {
	case c.IsSeed(): // the cutover has compared the logs
		return 0
	case !c.Idempotent():
		return c.TargetOffset
	case c.ProducerStart.LeaderEpoch < 0:
		return c.ProducerStart.Offset
	default:
		return 0
	}
}

// replacedByContent returns the target offsets from the start of a leader epoch to the last record that differs from its
// original. It stops after the first step without a difference.
func (p *CutPartition) replacedByContent(
	ctx context.Context, source *Cluster, log logscan.Log, epochStart route.Offset,
) (replaced route.Range, err error) {
	end := p.unidentifiedEnd()
	first, found := p.Checkpoint.NextCopy(max(epochStart, log.Start))
	for next := first; found && next.Target < end; {
		step := route.Range{From: next.Target, To: min(end, next.Target+comparedOffsets)}
		if log.End < step.To {
			return replaced, fmt.Errorf("the high watermark %d is below the checkpoint", log.End)
		}
		differsUntil, err := p.compareCopies(ctx, source, log, step)
		if err != nil || differsUntil == 0 {
			return replaced, err
		}
		replaced = route.Range{From: first.Target, To: differsUntil}
		next, found = p.Checkpoint.NextCopy(step.To)
	}
	return replaced, nil
}

// compareCopies returns the offset after the last record of a target range that differs from its original, or 0. It omits
// the records that either cluster has removed.
func (p *CutPartition) compareCopies(
	ctx context.Context, source *Cluster, log logscan.Log, within route.Range,
) (differsUntil route.Offset, err error) {
	copies := map[route.Offset]RecordID{} // by source offset
	var originals route.Range
	target := &logscan.Source{Log: log}
	_, err = target.EachRecord(ctx, within.From, within.To, func(r *batch.Record) bool {
		pair, found := p.Checkpoint.NextCopy(r.Offset)
		if found && pair.Target == r.Offset && string(r.Key) != logscan.FillerKey {
			if len(copies) == 0 {
				originals.From = pair.Source
			}
			originals.To = pair.Source + 1
			copies[pair.Source] = RecordID{Offset: r.Offset, Digest: keyAndValue(r)}
		}
		return true
	})
	if err != nil || len(copies) == 0 {
		return 0, err
	}

	err = p.eachOriginal(ctx, source, originals, func(r *batch.Record) {
		if copied, found := copies[r.Offset]; found && copied.Digest != keyAndValue(r) {
			differsUntil = copied.Offset + 1
		}
	})
	return differsUntil, err
}

// replacedByMarkers returns the part of a target range in which transaction markers have the offsets of copies. Only the
// source shows that, because the offset map also counts the markers that fill a hole as records.
func (p *CutPartition) replacedByMarkers(
	ctx context.Context, source *Cluster, log logscan.Log, within route.Range,
) (replaced route.Range, err error) {
	for from := within.From; from < within.To && err == nil; from += comparedOffsets {
		markers := map[route.Offset]route.Offset{} // target offsets by source offset
		var originals route.Range
		log.Skipped = func(marker batch.Batch) {
			if pair, found := p.Checkpoint.NextCopy(marker.BaseOffset()); found && pair.Target == marker.BaseOffset() {
				markers[pair.Source] = pair.Target
				originals = spanning(originals, route.Range{From: pair.Source, To: pair.Source + 1})
			}
		}
		err = log.Each(ctx, from, min(within.To, from+comparedOffsets), func(batch.Batch) (bool, error) { return true, nil })
		if err != nil || len(markers) == 0 {
			continue
		}
		err = p.eachOriginal(ctx, source, originals, func(r *batch.Record) {
			if offset, found := markers[r.Offset]; found {
				replaced = spanning(replaced, route.Range{From: offset, To: offset + 1})
			}
		})
	}
	return replaced, err
}

// eachOriginal visits the mirrored records in a range of the source, unless the source topic was recreated.
func (p *CutPartition) eachOriginal(
	ctx context.Context, source *Cluster, originals route.Range, visit func(*batch.Record),
) error {
	opened, err := logscan.Open(ctx, source.Client, p.Checkpoint.Partition, source.ReadCommitted)
	if err == nil && !p.Checkpoint.SourceTopicID.Differs(opened.TopicID) {
		mirrored := &logscan.Source{Log: opened}
		if source.Records != nil {
			mirrored.Records = source.Records(p.Checkpoint.Partition.Topic)
		}
		_, err = mirrored.EachRecord(ctx, originals.From, originals.To, func(r *batch.Record) bool {
			visit(r)
			return true
		})
	}
	if err != nil {
		return fmt.Errorf("read the originals on %s: %w", source.Name, err)
	}
	return nil
}

// keyAndValue returns a digest without the headers, because the route may have added other headers to an old copy.
func keyAndValue(r *batch.Record) uint64 {
	return (&batch.Record{Key: r.Key, Value: r.Value}).Digest()
}
