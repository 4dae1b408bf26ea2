package boundary

import (
	"context"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// ForeignRanges returns the other target offsets that the offset map has between the copies. start is the log start
// offset of the target.
func (p *CutPartition) ForeignRanges(start route.Offset) []offsets.ForeignRange {
	c := &p.Checkpoint
	return c.ForeignRanges(max(start, p.Returned.Start(c.TargetTopicID, c.Partition.Partition)))
}

// foreignBefore returns the foreign ranges before an ending. A failback starts after them, so the source never gets their
// records.
func (p *CutPartition) foreignBefore(ending *Ending, start route.Offset) []offsets.ForeignRange {
	if !p.Checkpoint.HasProducerID() { // no worker has written the offset map yet
		return nil
	}
	ranges := p.ForeignRanges(start)
	for i, r := range ending.Foreign {
		ranges = append(ranges, offsets.ForeignRange{From: r.From, To: r.To, Inexact: i == maxForeignRanges-1})
	}
	for i := range ranges {
		ranges[i].To = min(ranges[i].To, ending.End)
	}
	return ranges
}

// ForeignGaps returns a gap for each range of a target partition in which consumers find a record of another producer, or a
// surplus copy. Transaction markers and aborted records are no gaps. The ranges that an open transaction keeps from being
// read are undecided.
func (c *Cluster) ForeignGaps(
	ctx context.Context, logs *logscan.Set, part *CutPartition, ranges []offsets.ForeignRange,
) (gaps, undecided []offsets.Gap, err error) {
	log, err := logs.Log(part.Target, c.ReadCommitted)
	if err != nil {
		return nil, nil, err
	}
	if ranges, err = narrowUnproven(ctx, log, &part.Checkpoint, ranges); err != nil {
		return nil, nil, err
	}

	for _, foreign := range ranges {
		gap := part.foreignGap(foreign)
		kind := offsets.GapForeign
		if len(gaps) < maxForeignRanges { // a busy producer must not delay a failover
			if kind, err = kindOf(ctx, log, &part.Checkpoint, foreign); err != nil {
				return nil, nil, err
			}
		}

		if kind != "" {
			gap.Kind = kind
			gap.Inexact = gap.Inexact || kind == offsets.GapSurplus
			gaps = append(gaps, gap)
		} else if max(gap.From, log.End) < gap.To {
			undecided = append(undecided, gap)
		}
	}
	return gaps, undecided, nil
}

func (p *CutPartition) foreignGap(foreign offsets.ForeignRange) offsets.Gap {
	return offsets.Gap{
		Kind:      offsets.GapForeign,
		OnTarget:  true,
		TopicID:   p.Checkpoint.TargetTopicID,
		Partition: p.Target.Partition,
		From:      foreign.From,
		To:        foreign.To,
		Inexact:   foreign.Inexact,
	}
}

// maxUnprovenOffsets limits what ForeignGaps reads of an unproven range. In a thinned offset map, the range can cover most
// of the log, and reading it would delay a failover. ContinueSearch reads longer ranges in the background.
const maxUnprovenOffsets = 1 << 14

// narrowUnproven replaces each unproven range with the batches of other producers in it. If an open transaction begins in
// the range, the rest cannot be read and stays in the result.
func narrowUnproven(
	ctx context.Context, log logscan.Log, checkpoint *offsets.Checkpoint, ranges []offsets.ForeignRange,
) (narrowed []offsets.ForeignRange, err error) {
	for _, foreign := range ranges {
		if !foreign.Unproven {
			narrowed = append(narrowed, foreign)
			continue
		}

		var others route.Ranges
		err = log.Each(ctx, foreign.From, min(foreign.To, foreign.From+maxUnprovenOffsets), func(b batch.Batch) (bool, error) {
			if !checkpoint.HasProducer(b.ProducerID(), b.ProducerEpoch()) {
				others = others.With(route.Range{From: max(foreign.From, b.BaseOffset()), To: min(foreign.To, b.NextOffset())})
			}
			return true, nil
		})
		if err != nil {
			return nil, err
		}

		for _, other := range others {
			narrowed = append(narrowed, offsets.ForeignRange{From: other.From, To: other.To})
		}
		if foreign.From <= log.End && log.End < foreign.To {
			narrowed = append(narrowed, offsets.ForeignRange{From: log.End, To: foreign.To, Inexact: true})
		}
	}
	return narrowed, nil
}

// maxCopiesRead limits the copies that kindOf reads in one range. The rest may then have records of other producers.
const maxCopiesRead = 1 << 17

// kindOf returns the kind of gap that a range is, or "".
func kindOf(
	ctx context.Context, log logscan.Log, checkpoint *offsets.Checkpoint, foreign offsets.ForeignRange,
) (kind offsets.GapKind, err error) {
	var copies int64
	err = log.Each(ctx, foreign.From, foreign.To, func(b batch.Batch) (bool, error) {
		copies += int64(min(foreign.To, b.NextOffset()) - max(foreign.From, b.BaseOffset()))
		switch {
		case !checkpoint.HasProducerID() || !checkpoint.HasProducer(b.ProducerID(), b.ProducerEpoch()):
			kind = offsets.GapForeign
		case copies > foreign.Copies:
			kind = offsets.GapSurplus
		case copies > maxCopiesRead:
			kind = offsets.GapForeign
		}
		return kind == "", nil
	})
	if readDenied(err) {
		return offsets.GapForeign, nil
	}
	return kind, err
}
