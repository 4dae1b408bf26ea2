package cli

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
)

// checkTransactionWait is how long `check` gives open transactions to end.
const checkTransactionWait = 3 * time.Second

// endLister lists the last stable offsets of partitions if stable is true, and otherwise their log end offsets.
type endLister func(ctx context.Context, stable bool) (map[route.Partition]int64, error)

// heldBack describes records that a read_committed consumer cannot read because a transaction is open.
type heldBack struct {
	partition  route.Partition
	lastStable int64
	records    int64
}

func (h heldBack) String() string {
	return fmt.Sprintf("%s of %s held back by an open transaction on the source (last stable offset %d)",
		plural(h.records, "record"), h.partition, h.lastStable)
}

// awaitTransactions waits up to timeout for the transactions that are open now. It returns the records that they still
// hold back, sorted by partition. Transactions that begin later are ignored, so a busy producer causes no finding.
func awaitTransactions(ctx context.Context, list endLister, timeout time.Duration) ([]heldBack, error) {
	ends, err := list(ctx, false)
	if err != nil {
		return nil, fmt.Errorf("list the log end offsets of the source: %w", err)
	}
	partitions := slices.SortedFunc(maps.Keys(ends), route.Partition.Compare)
	for deadline := time.Now().Add(timeout); ; {
		stable, err := list(ctx, true)
		if err != nil {
			return nil, fmt.Errorf("list the last stable offsets of the source: %w", err)
		}
		var held []heldBack
		for _, p := range partitions {
			if last, ok := stable[p]; ok && last < ends[p] {
				held = append(held, heldBack{partition: p, lastStable: last, records: ends[p] - last})
			}
		}
		if len(held) == 0 || time.Now().After(deadline) || !pause(ctx, retryPause) {
			return held, nil
		}
	}
}

// checkTransactions warns of source partitions that have records held back.
func (p *preflight) checkTransactions(ctx context.Context, source *checkedSide, pairs []*topicPair) {
	const key = "source transactions"
	if p.settings.Route.Isolation != connector.ReadCommitted {
		return
	}
	leaders := map[route.Partition]int32{}
	for _, t := range pairs {
		maps.Copy(leaders, t.source.leaders)
	}
	held, err := awaitTransactions(ctx, func(ctx context.Context, stable bool) (map[route.Partition]int64, error) {
		limited, cancel := context.WithTimeout(ctx, answerWithin)
		defer cancel()
		listed, err := source.client.ListOffsets(limited, leaders, wire.AtEnd, stable)
		offsets := map[route.Partition]int64{}
		for part, end := range listed {
			if end.Err == nil { // other checks report missing leaders and ACLs
				offsets[part] = int64(end.Offset)
			}
		}
		return offsets, err
	}, checkTransactionWait)
	if err != nil {
		p.add(point{warn, key, "unknown", err.Error(), "run the check again"})
	}
	for _, h := range held {
		p.add(point{warn, key, "open", h.String(), "if it does not end, find it with kafka-transactions.sh find-hanging"})
	}
}

// heldBack waits for open transactions in the source topics, and describes the records that cannot be compared yet.
func (v *verification) heldBack(ctx context.Context, source *side, topics []string) (notCompared []string, err error) {
	if !v.committed || len(topics) == 0 {
		return nil, nil
	}
	held, err := awaitTransactions(ctx, func(ctx context.Context, stable bool) (map[route.Partition]int64, error) {
		list := source.admin.ListEndOffsets
		if stable {
			list = source.admin.ListCommittedOffsets
		}
		listed, err := list(ctx, topics...)
		if err != nil {
			return nil, err
		}
		offsets := map[route.Partition]int64{}
		listed.Each(func(o kadm.ListedOffset) { offsets[route.Partition{Topic: o.Topic, Partition: o.Partition}] = o.Offset })
		return offsets, listed.Error()
	}, v.idle)
	for _, h := range held {
		notCompared = append(notCompared, h.String())
	}
	return notCompared, err
}
