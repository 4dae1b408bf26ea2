package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/causeway-mirror/causeway/connector/topics"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
)

// wrap adds a prefix to an error. It returns nil for nil.
func wrap(prefix string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", prefix, err)
}

type (
	listed = map[route.Partition]wire.ListedOffset
	// lister is the ListOffsets method of a wire.Client.
	lister func(ctx context.Context, leaders map[route.Partition]int32, at int64, committed bool) (listed, error)
)

// offsetsAt lists source offsets for a ListOffsets timestamp. A partition with no record at or after the timestamp gets
// its end offset. The end offsets are listed first, because a record that is appended between the requests must not be
// skipped.
func offsetsAt(ctx context.Context, list lister, leaders map[route.Partition]int32, at int64, committed bool) (listed, error) {
	var ends listed
	if at >= 0 {
		var err error
		if ends, err = list(ctx, leaders, wire.AtEnd, committed); err != nil {
			return nil, fmt.Errorf("source: %w", err)
		}
	}
	found, err := list(ctx, leaders, at, committed)
	for p, o := range found {
		if at >= 0 && o.Err == nil && o.Offset < 0 {
			found[p] = ends[p]
		}
	}
	return found, wrap("source", err)
}

// sourceOffset returns the source partition's offset for a ListOffsets timestamp, at the route's isolation level.
func (d *decision) sourceOffset(ctx context.Context, at int64) (route.Offset, error) {
	broker, err := topics.Leader(d.pair.Source, d.source)
	if err != nil {
		return 0, fmt.Errorf("source: %w", err)
	}
	found, err := offsetsAt(ctx, d.deps.Source.ListOffsets, map[route.Partition]int32{d.source: broker}, at, d.cfg.ReadCommitted)
	return found[d.source].Offset, cmp.Or(err, wrap("source", found[d.source].Err))
}

// moveToTargetEnd sets the target offset of d.next to the target partition's log end offset.
func (d *decision) moveToTargetEnd(ctx context.Context) error {
	broker, err := topics.Leader(d.pair.Target, d.target)
	if err != nil {
		return fmt.Errorf("target: %w", err)
	}
	ends, err := d.deps.Target.ListOffsets(ctx, map[route.Partition]int32{d.target: broker}, wire.AtEnd, false)
	d.next.TargetOffset = ends[d.target].Offset
	return wrap("target", cmp.Or(err, ends[d.target].Err))
}

// openSource opens a source partition's log with the route's isolation level and record filter.
func (a *attempt) openSource(ctx context.Context, p route.Partition) (*logscan.Source, error) {
	log, err := logscan.Open(ctx, a.deps.Source, p, a.cfg.ReadCommitted)
	return &logscan.Source{Log: log, Records: a.pair.Mapping.Records}, wrap("source", err)
}

// openTarget opens the target partition's log, including the records after an open transaction.
func (d *decision) openTarget(ctx context.Context) (logscan.Log, error) {
	log, err := logscan.Open(ctx, d.deps.Target, d.target, false)
	return log, wrap("target", err)
}

// producerState returns the last batch of a producer ID on the target partition's leader. The batch may not be
// replicated yet. If there is no such batch, or on an error, the returned epoch and sequence number are -1.
func (d *decision) producerState(ctx context.Context, id int64) (wire.ActiveProducer, error) {
	none := wire.ActiveProducer{ID: id, Epoch: -1, LastSequence: -1}
	broker, err := topics.Leader(d.pair.Target, d.target)
	if err != nil {
		return none, fmt.Errorf("target: %w", err)
	}
	all, err := d.deps.Target.DescribeProducers(ctx, broker, []route.Partition{d.target})
	for _, producer := range all[d.target].Active {
		if producer.ID == id {
			return producer, nil
		}
	}
	return none, wrap("target", cmp.Or(err, all[d.target].Err))
}

// cannotDescribe reports whether DescribeProducers (KIP-664) is unavailable: before Kafka 2.8, or without the Read ACL.
func cannotDescribe(err error) bool { return errors.Is(err, wire.ErrUnsupported) || denied(err) }

func denied(err error) bool { return cluster.Classify(err) == cluster.Authorization }
