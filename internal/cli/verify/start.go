package verify

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/route"
)

// Range is a range of offsets of a source partition. To is exclusive.
type Range struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	From      int64  `json:"from"`
	To        int64  `json:"to"`
}

// omit adds source offsets to BeforeStart. The range may be empty.
func (v *Result) omit(p route.Partition, from, to int64) {
	if from < to {
		v.BeforeStart = append(v.BeforeStart, Range{p.Topic, p.Partition, from, to})
	}
}

// findStarts applies Config.Since and Config.MirrorStart to the pairs.
func (v *verification) findStarts(ctx context.Context, source, target *side, pairs []pair) error {
	if v.Since.IsZero() && !v.MirrorStart || len(pairs) == 0 {
		return nil
	}
	if err := v.listStarts(ctx, source, target, pairs); err != nil {
		return err
	}

	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxConcurrentPartitions)
	for i := range pairs {
		p := &pairs[i]
		p.since = v.Since
		p.located = true
		group.Go(func() (err error) {
			if v.MirrorStart {
				return p.findMirrorStart(ctx, source, target)
			}
			// The listed offset can be that of a record without a copy, and older records can follow that record.
			p.sourceStart, err = p.firstSource(ctx, source, func(rec *kgo.Record) bool {
				return rec.Timestamp.UnixMilli() >= v.Since.UnixMilli()
			})
			return err
		})
	}
	return group.Wait()
}

// listStarts sets the start offsets of the pairs to the offsets that the brokers list for Config.Since.
func (v *verification) listStarts(ctx context.Context, source, target *side, pairs []pair) error {
	if v.Since.IsZero() {
		return nil
	}
	var sourceTopics, targetTopics []string
	for i := range pairs {
		sourceTopics = append(sourceTopics, pairs[i].source.Topic)
		targetTopics = append(targetTopics, pairs[i].target.Topic)
	}

	at := max(0, v.Since.UnixMilli()) // negative timestamps have special meanings in ListOffsets
	listAt := func(cluster *side, topics []string) (kadm.ListedOffsets, error) {
		listed, err := cluster.admin.ListOffsetsAfterMilli(ctx, at, slices.Compact(topics)...)
		if err != nil {
			return nil, err
		}
		return listed, listed.Error()
	}

	sources, err := listAt(source, sourceTopics)
	if err != nil {
		return fmt.Errorf("failed to list the offsets for the time of --from: %w", err)
	}
	targets, err := listAt(target, targetTopics)
	if err != nil {
		return fmt.Errorf("failed to list the offsets for the time of --from: %w", err)
	}

	for i := range pairs {
		p := &pairs[i]
		p.sourceStart = min(sources[p.source.Topic][p.source.Partition].Offset, p.sourceEnd)
		p.targetStart = min(targets[p.target.Topic][p.target.Partition].Offset, p.targetEnd)
	}
	return nil
}

// firstSource returns the offset of the first source record from sourceStart on that must have a copy, and for whose copy
// matches is true. It returns sourceEnd if there is none.
func (p *pair) firstSource(ctx context.Context, source *side, matches func(want *kgo.Record) bool) (int64, error) {
	r := source.read(p.source, max(p.sourceFrom, p.sourceStart), p.sourceGaps...)
	r.compacted = p.retention.compacted
	for {
		rec, _, err := r.peekShared(ctx, p.sourceEnd)
		if err != nil {
			return p.sourceEnd, r.unlessEnd(err, p.sourceEnd)
		}
		if want, keep, err := p.handle(rec); err != nil || keep && matches(want) {
			return rec.Offset, err
		}
		r.skip()
	}
}

// unlessEnd returns the error of a read, or nil if the reader has reached the end offset.
func (r *partitionReader) unlessEnd(err error, end int64) error {
	switch {
	case errors.Is(err, io.EOF):
		return nil
	case errors.Is(err, errIdle):
		return r.stalled(end)
	}
	return err
}

// findMirrorStart sets sourceStart to the first source record that equals the target's first record. The checkpoints
// cannot supply that offset, because another mirroring tool may have copied the record.
//
// If no source record is equal, the whole partition is compared: the source may have deleted the original, or the
// record is a difference. In a compacted partition, the timestamp of the record gives the start instead.
func (p *pair) findMirrorStart(ctx context.Context, source, target *side) error {
	r := target.read(p.target, p.targetFrom, p.targetGaps...)
	r.compacted = p.retention.compacted
	first, _, err := r.peekShared(ctx, p.targetEnd)
	if err == nil && p.targetCutover.passedBy(first.Offset) {
		err = io.EOF // the record is no copy
	}
	if err != nil {
		expected, sourceErr := p.firstSource(ctx, source, func(*kgo.Record) bool { return true })
		p.sourceStart = p.sourceEnd
		p.startUnknown = expected < p.sourceEnd
		if err = r.unlessEnd(err, p.targetEnd); err != nil {
			return err
		}
		return sourceErr
	}

	start, err := p.firstSource(ctx, source, func(want *kgo.Record) bool { return difference(want, first) == "" })
	if err != nil {
		return err
	}
	if start == p.sourceEnd && p.retention.compacted {
		start, err = p.firstSource(ctx, source, func(want *kgo.Record) bool {
			return !want.Timestamp.Before(first.Timestamp)
		})
	}
	if start < p.sourceEnd {
		p.sourceStart = start
	}
	return err
}

// fromStart returns the pair for a comparison record by record, which does not read the offsets before the start.
func (p *pair) fromStart() pair {
	rest := *p
	if p.sourceStart > p.sourceFrom {
		rest.sourceFrom = p.sourceStart
		rest.olderAllowed = false
	}
	if p.targetStart > p.targetFrom {
		rest.targetFrom = p.targetStart
		rest.targetDeleted = false
	}
	return rest
}

// mayPrecedeStart reports whether the original of a target record can be older than Config.Since.
func (p *pair) mayPrecedeStart(rec *kgo.Record) bool {
	return !p.since.IsZero() &&
		(rec.Timestamp.UnixMilli() < p.since.UnixMilli() || rec.Attrs.TimestampType() == appendTime)
}
