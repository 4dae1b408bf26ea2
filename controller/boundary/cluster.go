package boundary

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Cluster reads the logs of a Kafka cluster.
type Cluster struct {
	Name   string
	Client *wire.Client
	Groups *groups.Client
	// ReadCommitted is true if the route omits aborted transactions.
	ReadCommitted bool
	// Filled is true if the workers fill the holes of the source with abort markers (route.preserve_offsets). It is
	// set only for the target.
	Filled bool
	// Records returns the filter and transform of a topic, or nil. It is set only for the source, and may be nil.
	Records func(topic string) func(*batch.Record) (batch.Verdict, error)
	// Fingerprint identifies the result of Records. It is nil if that is.
	Fingerprint func(topic string) string
}

// Open opens a partition for reading. With committed, it reads like a consumer with read_committed.
func (c *Cluster) Open(ctx context.Context, p route.Partition, committed bool) (logscan.Log, error) {
	return logscan.Open(ctx, c.Client, p, committed)
}

// EndOfRecords returns the offset after the last record that a consumer can read, or could have read, between two
// offsets. It returns from if the range has only transaction markers and aborted records.
func (c *Cluster) EndOfRecords(
	ctx context.Context, logs *logscan.Set, p route.Partition, from, to route.Offset,
) (route.Offset, error) {
	log, err := logs.Log(p, c.ReadCommitted)
	if err != nil || log.End < to { // an open transaction may still commit
		return to, err
	}
	source := logscan.Source{Log: log}
	start := min(max(from, log.Start), to)
	first, _, err := source.First(ctx, start, to)
	if err != nil || first < 0 {
		return start, err
	}
	last, err := source.Back(ctx, to, 1)
	return max(first, last.First) + 1, err
}

// Members returns the members of the consumer groups that exist, and names one that is rebalancing. It omits the groups
// that it may not describe.
func (c *Cluster) Members(
	ctx context.Context, names []string,
) (members map[string][]groups.Member, rebalancing string, err error) {
	described, err := c.Groups.Describe(ctx, names)
	members = map[string][]groups.Member{}
	for name, group := range described {
		if group.ProtocolType == "streams" || group.ProtocolType == "share" { // a client switch does not move these groups
			continue
		}
		if group.ProtocolType == "consumer" || group.State == "Empty" {
			members[name] = group.Members
		}
		if len(group.Members) > 0 && group.State != "Stable" {
			rebalancing = name
		}
	}
	if err != nil && !readDenied(err) {
		return members, rebalancing, fmt.Errorf("describe the consumer groups on %s: %w", c.Name, err)
	}
	return members, rebalancing, nil
}

// Producers returns the producer state of topics. It omits the partitions on brokers before Kafka 2.8.
func (c *Cluster) Producers(ctx context.Context, topics []string) (map[route.Partition][]wire.ActiveProducer, error) {
	m, err := c.Client.Metadata(ctx, topics...)
	if err != nil {
		return nil, err
	}
	all := map[route.Partition][]wire.ActiveProducer{}
	for p, found := range c.Client.ActiveProducers(ctx, m.Leaders(topics)) {
		if found.Err == nil {
			all[p] = found.Active
		} else if !errors.Is(found.Err, wire.ErrUnsupported) {
			return nil, fmt.Errorf("describe the producers of %s on %s: %w", p, c.Name, found.Err)
		}
	}
	return all, nil
}

// concurrentReads limits the logs that are read at the same time. Each read needs a connection.
const concurrentReads = 32

// Concurrently calls do for each item, with a limited number of calls at a time.
func Concurrently[T any](items []T, do func(T)) {
	var group errgroup.Group
	group.SetLimit(concurrentReads)
	for _, item := range items {
		group.Go(func() error {
			do(item)
			return nil
		})
	}
	_ = group.Wait() // no call returns an error
}
