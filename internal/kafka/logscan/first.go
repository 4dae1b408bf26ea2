package logscan

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/slab"
)

// firstFetchBytes is the size of a Fetch request of FirstRecords. A broker returns the first batch even if the batch is
// larger (KIP-74).
const firstFetchBytes = 4 << 10

// Range is the offsets of a partition from From up to, but not including, To.
type Range struct {
	From, To route.Offset
	// SkipDeleted ignores the offsets before the log start offset. Otherwise a deleted record counts as a record.
	SkipDeleted bool
}

// First describes the first record in a Range.
type First struct {
	// Offset is the offset before which the range has no records.
	Offset route.Offset
	// Found is false if the range has only transaction markers and empty batches.
	Found bool
	// Time is the timestamp of the first record of the batch, or zero if it has none. For a deleted record, it is the
	// timestamp of the first remaining record.
	Time time.Time
}

// FirstRecords finds the first record of each range, including records of open and aborted transactions. It usually
// fetches one batch for each partition. FirstRecords returns the results of the partitions that succeeded, and one of
// the errors. It omits partitions without a leader.
func FirstRecords(
	ctx context.Context, client *wire.Client, ranges map[route.Partition]Range,
) (map[route.Partition]First, error) {
	leaders, _, err := client.FindLeaders(ctx, slices.Collect(maps.Keys(ranges)))
	if err != nil {
		return nil, err
	}
	byBroker := map[int32]map[route.Partition]Range{}
	for p, broker := range leaders {
		if byBroker[broker] == nil {
			byBroker[broker] = map[route.Partition]Range{}
		}
		byBroker[broker][p] = ranges[p]
	}

	var (
		mu       sync.Mutex
		brokers  sync.WaitGroup
		found    = map[route.Partition]First{}
		firstErr error
	)
	for broker, ranges := range byBroker {
		brokers.Go(func() {
			err := firstRecordsAt(ctx, client, broker, ranges, func(p route.Partition, f First) {
				mu.Lock()
				defer mu.Unlock()
				found[p] = f
			})
			mu.Lock()
			defer mu.Unlock()
			firstErr = cmp.Or(firstErr, err)
		})
	}
	brokers.Wait()
	return found, firstErr
}

// firstRecordsAt reads the partitions of one broker, one at a time and in random order.
func firstRecordsAt(
	ctx context.Context,
	client *wire.Client,
	broker int32,
	ranges map[route.Partition]Range,
	found func(route.Partition, First),
) error {
	leaders := make(map[route.Partition]int32, len(ranges))
	for p := range ranges {
		leaders[p] = broker
	}
	starts, err := client.ListOffsets(ctx, leaders, wire.AtStart, false)
	if err != nil {
		return err
	}

	conn, err := client.Dial(ctx, broker)
	if err != nil {
		return err
	}
	defer conn.Close()
	pool := slab.NewPool(slab.NewBudget(fetchBytes), fetchBytes)
	readFirst := func(p route.Partition, r Range) (First, error) {
		if err := ctx.Err(); err != nil {
			return First{}, err
		}
		if err := starts[p].Err; err != nil {
			return First{}, err
		}
		return firstRecord(ctx, conn, wire.SingleFetch{
			Partition: p,
			At:        max(r.From, starts[p].Offset),
			Pool:      pool,
			Bytes:     firstFetchBytes,
		}, r.To)
	}

	var firstErr error
	for p, r := range ranges {
		first, err := readFirst(p, r)
		if err != nil {
			firstErr = cmp.Or(firstErr, fmt.Errorf("cannot read %s at offset %d: %w", p, r.From, err))
			continue
		}
		if r.From < starts[p].Offset && !r.SkipDeleted {
			first.Offset = r.From
			first.Found = true
		}
		found(p, first)
	}
	return firstErr
}

// firstRecord fetches until it finds a record or reaches the offset to.
func firstRecord(ctx context.Context, conn *wire.Conn, fetch wire.SingleFetch, to route.Offset) (First, error) {
	var first First
	r := scanner{
		to: to,
		visit: func(b batch.Batch) (bool, error) {
			first.Found = true
			first.Time = b.FirstTime()
			return false, nil
		},
	}

	for fetch.At < to && !first.Found {
		response, buffer, err := conn.FetchOne(ctx, fetch)
		if err != nil {
			return first, err
		}
		next, err := r.scan(response.RecordBatches, fetch.At)
		buffer.Release()
		if err != nil {
			return first, err
		}
		// An empty response does not prove that the range has no record: the broker may be throttling this client.
		first.Found = first.Found || next == fetch.At
		fetch.At = next
	}
	first.Offset = fetch.At
	return first, nil
}
