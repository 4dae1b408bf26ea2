package logscan

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
)

// transactionPoll is the interval at which AwaitTransactions lists the last stable offsets.
const transactionPoll = 250 * time.Millisecond

// EndLister is a function that lists the end offsets of partitions. It returns last stable offsets if the argument
// stable is true, and log end offsets otherwise.
type EndLister func(ctx context.Context, stable bool) (map[route.Partition]int64, error)

// HeldBack describes records that a read_committed consumer cannot read because a transaction is open.
type HeldBack struct {
	partition  route.Partition
	lastStable int64
	records    int64
}

// String names the partition, the number of records and the last stable offset.
func (h HeldBack) String() string {
	return fmt.Sprintf("%s of %s held back by an open transaction on the source (last stable offset %d)",
		human.Plural(h.records, "record"), h.partition, h.lastStable)
}

// AwaitTransactions waits up to timeout for the currently open transactions to end. Transactions that stay open hide
// records from read_committed consumers. The result describes those records, sorted by partition. Transactions that
// start later are ignored, so a continuously busy producer is not reported.
func AwaitTransactions(ctx context.Context, list EndLister, timeout time.Duration) ([]HeldBack, error) {
	ends, err := list(ctx, false)
	if err != nil {
		return nil, fmt.Errorf("list the log end offsets of the source: %w", err)
	}
	partitions := slices.SortedFunc(maps.Keys(ends), route.Partition.Compare)
	deadline := time.Now().Add(timeout)
	for {
		stable, err := list(ctx, true)
		if err != nil {
			return nil, fmt.Errorf("list the last stable offsets of the source: %w", err)
		}
		var held []HeldBack
		for _, p := range partitions {
			if last, ok := stable[p]; ok && last < ends[p] {
				held = append(held, HeldBack{partition: p, lastStable: last, records: ends[p] - last})
			}
		}
		if len(held) == 0 || time.Now().After(deadline) || !backoff.Sleep(ctx, transactionPoll) {
			return held, nil
		}
	}
}
