package logscan

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
)

// earlierSearchBytes limits one search of EarlierRecords. The partitions share the limit equally.
const earlierSearchBytes = 64 << 20

// EarlierRecords are the records that a target topic had before a route began to write to it. An earlier mirror may have
// written them. MirrorMaker 1 lets its producer choose the partition, so the copy of a record can be in any partition.
type EarlierRecords struct {
	Client  *wire.Client
	Leaders map[route.Partition]int32
	// Ends has the offset at which the earlier records end, for each target partition that has had any.
	Ends map[route.Partition]route.Offset
	// Ignored has the producer IDs whose records do not count.
	Ignored map[int64]bool
}

// EarlierRecord is a result of a search of EarlierRecords.
type EarlierRecord struct {
	Found        bool
	SourceOffset route.Offset // of the record that was searched for
	Partition    route.Partition
	Offset       route.Offset
}

// FindCopy searches for a copy of the first source record from an offset on. It reads the partitions from their ends,
// where an earlier mirror has written its last records, and it can miss a copy that is far from the end.
func (e EarlierRecords) FindCopy(ctx context.Context, source *Source, from route.Offset) (EarlierRecord, error) {
	return e.find(ctx, source, from, true)
}

// FindNotOlder searches for a record that is not older than the first source record from an offset on. If there is none,
// the source record was written after the earlier mirror's last copy, so the target has no copy of it or of a later record.
// FindCopy cannot prove that, because the earlier mirror may have started at a later offset.
func (e EarlierRecords) FindNotOlder(ctx context.Context, source *Source, from route.Offset) (EarlierRecord, error) {
	return e.find(ctx, source, from, false)
}

func (e EarlierRecords) find(ctx context.Context, source *Source, from route.Offset, equal bool) (EarlierRecord, error) {
	result := EarlierRecord{SourceOffset: route.NoOffset}
	if len(e.Ends) == 0 {
		return result, nil
	}
	var timestamp int64
	var digest uint64
	_, err := source.EachRecord(ctx, from, source.End, func(r *batch.Record) bool {
		result.SourceOffset = r.Offset
		timestamp = r.Timestamp
		digest = r.Digest()
		return false
	})
	if err != nil {
		return result, fmt.Errorf("source: %w", err)
	}
	if result.SourceOffset == route.NoOffset {
		return result, nil
	}

	matches := func(b batch.Batch, r *batch.Record) bool {
		hasTimes := timestamp >= 0 && !b.AppendTime()
		if equal {
			return r.Digest() == digest && (!hasTimes || r.Timestamp == timestamp)
		}
		return !hasTimes || r.Timestamp >= timestamp
	}
	if err := e.scan(ctx, timestamp, matches, &result); err != nil {
		return result, fmt.Errorf("target: %w", err)
	}
	return result, nil
}

// scan reads the earlier records that may have a timestamp or a later one, and adds the position of a match to result.
func (e EarlierRecords) scan(
	ctx context.Context, timestamp int64, matches func(batch.Batch, *batch.Record) bool, result *EarlierRecord,
) error {
	starts, err := e.startsAt(ctx, timestamp)
	if err != nil || len(starts) == 0 {
		return err
	}
	parts := slices.SortedFunc(maps.Keys(starts), route.Partition.Compare)
	logs := OpenAll(ctx, e.Client, parts)
	defer logs.Close()

	for _, p := range parts {
		log, err := logs.Log(p, true)
		if err != nil {
			return err
		}
		log.Start = max(log.Start, starts[p])
		limit := earlierSearchBytes / len(parts)
		done := func() bool { return result.Found || limit <= 0 }
		err = log.scanBackward(ctx, min(log.End, e.Ends[p]), func(b batch.Batch) (bool, error) {
			limit -= b.Len()
			if e.Ignored[b.ProducerID()] {
				return !done(), nil
			}
			err := batch.Each(b, func(r *batch.Record) error {
				if !result.Found && r.Offset >= log.Start && matches(b, r) {
					result.Found = true
					result.Partition = p
					result.Offset = r.Offset
				}
				return nil
			})
			return !done(), err
		}, done)
		if err != nil || result.Found {
			return err
		}
	}
	return nil
}

// startsAt returns the first offset with a timestamp or a later one, for the partitions in which that is an earlier record.
// ListOffsets finds that offset even if timestamps are out of order (KIP-33).
func (e EarlierRecords) startsAt(ctx context.Context, timestamp int64) (map[route.Partition]route.Offset, error) {
	if timestamp < 0 { // the record has no timestamp
		timestamp = wire.AtStart
	}
	leaders := map[route.Partition]int32{}
	for p := range e.Ends {
		leaders[p] = e.Leaders[p]
	}
	listed, err := e.Client.ListOffsets(ctx, leaders, timestamp, false)
	if err != nil {
		return nil, err
	}

	starts := map[route.Partition]route.Offset{}
	for p, first := range listed {
		if first.Err != nil {
			return nil, fmt.Errorf("%s: list the offset of timestamp %d: %w", p, timestamp, first.Err)
		}
		if first.Offset >= 0 && first.Offset < e.Ends[p] {
			starts[p] = first.Offset
		}
	}
	return starts, nil
}
