package groups

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"regexp"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Kafka Streams purges its repartition topics: it deletes the records below its committed offsets with DeleteRecords.
// This file defines which topics those are, which group purges them, and which deletions are a purge.

// repartitionSuffix also matches the two topics of a named and of an unnamed foreign-key join. The names are those of
// StreamsResetter.matchesInternalTopicFormat in Kafka.
var repartitionSuffix = regexp.MustCompile(
	`-(repartition|subscription-(registration|response)-topic|KTABLE-FK-JOIN-SUBSCRIPTION-(REGISTRATION|RESPONSE)-\d+-topic)$`,
)

// IsRepartition reports whether a topic has the name of a repartition topic.
func IsRepartition(topic string) bool { return repartitionSuffix.MatchString(topic) }

// PurgingGroups returns the groups that may purge a topic, or nil if it is not a repartition topic.
func PurgingGroups(topic string) []string { return prefixesBefore(repartitionSuffix, topic) }

// changelogSuffix includes the end of the store's name, so that the topic orders-changelog belongs to no group.
var changelogSuffix = regexp.MustCompile(`-[^-]+-changelog$`)

// StreamsGroups returns the groups of the Kafka Streams applications whose internal topic a topic may be, shortest first.
func StreamsGroups(topic string) []string {
	return append(PurgingGroups(topic), prefixesBefore(changelogSuffix, topic)...)
}

// prefixesBefore returns the possible group IDs in a topic name with a suffix. The name of an internal topic starts
// with the application.id and a hyphen. The application.id is also the group ID, and may contain hyphens.
func prefixesBefore(suffix *regexp.Regexp, topic string) (names []string) {
	if found := suffix.FindStringIndex(topic); found != nil {
		for i := 1; i <= found[0]; i++ {
			if topic[i] == '-' {
				names = append(names, topic[:i])
			}
		}
	}
	return names
}

// Purged returns the partitions whose deleted records were purged. starts holds the log start offsets. A deletion is a
// purge if the application's group has committed an offset at or above the log start offset of a repartition topic.
//
// With an error, the result may lack partitions. A group that the principal may not describe is no evidence and no error.
func (c *Client) Purged(
	ctx context.Context, starts map[route.Partition]route.Offset,
) (purged map[route.Partition]bool, err error) {
	var names []string
	for p := range starts {
		names = append(names, PurgingGroups(p.Topic)...)
	}
	if len(names) == 0 {
		return nil, nil //nolint:nilnil // no partition was purged
	}

	fetched := c.Fetch(ctx, slices.Compact(slices.Sorted(slices.Values(names))))
	purged = map[route.Partition]bool{}
	for p, start := range starts {
		var failure error
		for _, name := range PurgingGroups(p.Topic) {
			if committed, exists := fetched[name].Offsets[p]; exists && committed.Offset >= start {
				purged[p] = true
			} else if errclass.Of(fetched[name].Err) != errclass.Authorization {
				failure = cmp.Or(failure, fetched[name].Err)
			}
		}
		if !purged[p] {
			err = cmp.Or(err, failure)
		}
	}
	return purged, err
}

// Purge describes the copies that may be deleted from a partition.
type Purge struct {
	// Before is the offset below which the source has deleted the originals.
	Before route.Offset
	// Checkpoint belongs to the source partition. Its producer ID identifies the copies.
	Checkpoint offsets.Checkpoint
	// Returned is the offset at which the route began to write after a failback, or 0. The cutovers have compared the
	// records before it with the other cluster, and have listed the differences as known gaps.
	Returned route.Offset
}

// ErrNotACopy means that a purge has stopped at a record that the route has not written.
var ErrNotACopy = errors.New("another producer has written a record, which may have no other copy; " +
	"if it is not needed, delete it with kafka-delete-records.sh")

const (
	// purgeScanTimeout limits how long a purge reads logs. The next purge continues where this one has stopped.
	purgeScanTimeout = 5 * time.Second
	concurrentScans  = 8
)

// PurgeCopies deletes the copies at the start of each partition. DeleteRecords can only delete a prefix of a log, so it
// stops at the first record of an application or of another route, and then returns ErrNotACopy.
func (c *Client) PurgeCopies(ctx context.Context, purges map[route.Partition]Purge) error {
	logs := logscan.OpenAll(ctx, c.wire, slices.Collect(maps.Keys(purges)))
	defer logs.Close()
	scanning, cancel := context.WithTimeout(ctx, purgeScanTimeout)
	defer cancel()

	var mu sync.Mutex
	byLeader := map[int32]map[route.Partition]route.Offset{}
	var scans errgroup.Group
	scans.SetLimit(concurrentScans)
	for p, purge := range purges {
		scans.Go(func() error {
			log, err := logs.Log(p, false)
			if err != nil {
				return err
			}
			end, err := purge.endOfCopies(scanning, log)
			if end > log.Start {
				mu.Lock()
				defer mu.Unlock()
				if byLeader[log.Leader()] == nil {
					byLeader[log.Leader()] = map[route.Partition]route.Offset{}
				}
				byLeader[log.Leader()][p] = end
			}
			return err
		})
	}
	scanErr := scans.Wait()

	var requests errgroup.Group
	for leader, before := range byLeader {
		requests.Go(func() error { return c.wire.DeleteRecords(ctx, leader, before) })
	}
	return errors.Join(scanErr, requests.Wait())
}

// endOfCopies returns the offset below which a log is known to have only copies, but at most p.Before. The offset is also
// valid together with an error.
func (p Purge) endOfCopies(ctx context.Context, log logscan.Log) (route.Offset, error) {
	limit := min(p.Before, log.End)
	end := min(limit, max(log.Start, p.Returned))
	err := log.Each(ctx, end, limit, func(b batch.Batch) (bool, error) {
		if b.ProducerID() != p.Checkpoint.ProducerID {
			return false, ErrNotACopy
		}
		end = min(limit, b.NextOffset())
		return !isContiguousUpTo(&p.Checkpoint, b), nil
	})
	if err != nil {
		return end, err
	}
	return limit, nil
}

// isContiguousUpTo reports whether the route's sequence numbers account for every offset from one of its batches to its
// checkpoint. No other producer can then have written in between, so the usual purge reads only one batch.
func isContiguousUpTo(c *offsets.Checkpoint, b batch.Batch) bool {
	sameEpoch := c.HasProducerID() && b.ProducerEpoch() == c.ProducerEpoch
	return sameEpoch && offsets.Ahead(b.BaseSequence(), c.Sequence) == int64(c.TargetOffset-b.BaseOffset())
}
