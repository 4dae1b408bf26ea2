package groups

import (
	"cmp"
	"context"
	"maps"
	"regexp"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Kafka Streams purges its repartition topics: it deletes the records below its committed offsets with DeleteRecords.
// This file defines which topics those are, which group purges them, and which deletions are a purge.

// repartitionSuffix also matches the two topics of a named and of an unnamed foreign-key join. The names are those of
// StreamsResetter.matchesInternalTopicFormat in Kafka.
var repartitionSuffix = regexp.MustCompile(
	`-(repartition|subscription-(registration|response)-topic|KTABLE-FK-JOIN-SUBSCRIPTION-(REGISTRATION|RESPONSE)-\d+-topic)$`)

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

// prefixesBefore returns the possible group IDs in a topic name with a suffix. The name of an internal topic starts with the
// application.id and a hyphen. The application.id is also the group ID, and may contain hyphens.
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

// Purged returns the partitions whose deleted records were purged. starts holds the log start offsets. A deletion is a purge
// if the application's group has committed an offset at or above the log start offset of a repartition topic.
//
// With an error, the result may lack partitions. A group that the principal may not describe is no evidence and no error.
func (c *Client) Purged(ctx context.Context, starts map[route.Partition]route.Offset) (purged map[route.Partition]bool, err error) {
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
			} else if cluster.Classify(fetched[name].Err) != cluster.Authorization {
				failure = cmp.Or(failure, fetched[name].Err)
			}
		}
		if !purged[p] {
			err = cmp.Or(err, failure)
		}
	}
	return purged, err
}

// DeleteRecords deletes the records below the given offsets, with one request to each leader.
func (c *Client) DeleteRecords(ctx context.Context, before map[route.Partition]route.Offset) error {
	topics := map[string]bool{}
	for p := range before {
		topics[p.Topic] = true
	}
	names := slices.Collect(maps.Keys(topics))
	m, err := c.metadata(ctx, names)
	if err != nil {
		return err
	}
	byLeader := map[int32]map[route.Partition]route.Offset{}
	for p, leader := range m.Leaders(names) {
		if offset, wanted := before[p]; wanted && byLeader[leader] == nil {
			byLeader[leader] = map[route.Partition]route.Offset{p: offset}
		} else if wanted {
			byLeader[leader][p] = offset
		}
	}
	var requests errgroup.Group
	for leader, some := range byLeader {
		requests.Go(func() error { return c.wire.DeleteRecords(ctx, leader, some) })
	}
	return requests.Wait()
}
