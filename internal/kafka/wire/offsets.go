package wire

import (
	"context"
	"slices"

	"github.com/causeway-mirror/causeway/internal/route"
)

// LogOffsets holds the log start offset, the last stable offset and the high watermark of a partition.
type LogOffsets struct {
	route.LogOffsets

	Err error // why the offsets are unknown
}

// LogOffsets returns an entry for each partition. The argument leaders maps the partitions to broker IDs.
//
// Start <= LastStable <= End always holds, and LastStable < End only if a transaction is open. The offsets come from three
// requests, between which producers may write. The last stable offset is therefore listed last: if it is lower than the
// earlier high watermark, a transaction holds it back. If it is higher, the high watermark has advanced at least as far.
// A transaction that is open during the whole call is never missed.
//
// A partition is left out of the remaining requests after its first error, so a broker that does not respond delays the
// call by only one timeout.
func (c *Client) LogOffsets(ctx context.Context, leaders map[route.Partition]int32) map[route.Partition]LogOffsets {
	logs := make(logsByPartition, len(leaders))
	c.listLogs(ctx, groupByLeader(leaders), logs, listStart, listEnd, listLastStable)
	return logs
}

// LogRanges is like LogOffsets for all partitions of some topics, without the request for the last stable offsets, which
// are route.NoOffset. The result is by topic and partition number. If skip returns an error for a broker, that broker gets
// no request, and its partitions have the error.
func (c *Client) LogRanges(ctx context.Context, topics map[string]TopicMetadata, skip func(broker int32) error) map[string][]LogOffsets {
	logs := make(logsByTopic, len(topics))
	topicsByLeader := map[int32]map[string][]int32{}
	for name, topic := range topics {
		logs[name] = make([]LogOffsets, len(topic.Partitions))
		for n := range int32(len(topic.Partitions)) {
			p := route.Partition{Topic: name, Partition: n}
			leader := topic.partition(n).Leader
			if err := skip(leader); err != nil {
				logs.set(p, LogOffsets{Err: err})
			} else {
				addPartition(topicsByLeader, leader, p)
			}
		}
	}
	c.listLogs(ctx, topicsByLeader, logs, listStart, listEnd)
	return logs
}

// logTable receives the results of listLogs.
type logTable interface {
	get(p route.Partition) LogOffsets
	set(p route.Partition, log LogOffsets)
}

type logsByPartition map[route.Partition]LogOffsets

func (t logsByPartition) get(p route.Partition) LogOffsets      { return t[p] }
func (t logsByPartition) set(p route.Partition, log LogOffsets) { t[p] = log }

type logsByTopic map[string][]LogOffsets

func (t logsByTopic) get(p route.Partition) LogOffsets      { return t[p.Topic][p.Partition] }
func (t logsByTopic) set(p route.Partition, log LogOffsets) { t[p.Topic][p.Partition] = log }

// logRequest is one of the ListOffsets requests that describe a log.
type logRequest int

const (
	listStart logRequest = iota
	listEnd
	listLastStable
)

// listLogs sends the requests one after the other. The first one must be listStart.
func (c *Client) listLogs(ctx context.Context, remaining map[int32]map[string][]int32, logs logTable, requests ...logRequest) {
	unknown := route.LogOffsets{Start: route.NoOffset, LastStable: route.NoOffset, End: route.NoOffset}
	for _, request := range requests {
		at := AtEnd
		if request == listStart {
			at = AtStart
		}
		failed := false
		c.listOffsetsOn(ctx, remaining, at, request == listLastStable, func(p route.Partition, listed ListedOffset) {
			log := logs.get(p)
			switch {
			case listed.Err != nil: // an unknown offset must not look like offset 0
				log = LogOffsets{unknown, listed.Err}
				failed = true
			case request == listStart:
				log.LogOffsets = unknown
				log.Start = listed.Offset
			case request == listEnd:
				log.End = listed.Offset
			default:
				log.LastStable = listed.Offset
				log.End = max(log.End, listed.Offset)
			}
			logs.set(p, log)
		})

		if failed {
			remaining = withoutFailed(remaining, logs)
		}
	}
}

func withoutFailed(topicsByLeader map[int32]map[string][]int32, logs logTable) map[int32]map[string][]int32 {
	answering := map[int32]map[string][]int32{}
	for leader, topics := range topicsByLeader {
		for name, partitions := range topics {
			for _, n := range partitions {
				if p := (route.Partition{Topic: name, Partition: n}); logs.get(p).Err == nil {
					addPartition(answering, leader, p)
				}
			}
		}
	}
	return answering
}

// FindLeaders sends a Metadata request, and returns the broker IDs of the leaders of the given partitions. It omits
// partitions that do not exist or have no leader.
func (c *Client) FindLeaders(ctx context.Context, parts []route.Partition) (map[route.Partition]int32, *Metadata, error) {
	leaders := make(map[route.Partition]int32, len(parts))
	m, err := c.eachLeader(ctx, parts, func(p route.Partition, leader int32) { leaders[p] = leader })
	if err != nil {
		return nil, nil, err
	}
	return leaders, m, nil
}

// eachLeader is FindLeaders with a callback.
func (c *Client) eachLeader(ctx context.Context, parts []route.Partition, found func(route.Partition, int32)) (*Metadata, error) {
	topics := []string{}
	for i, p := range parts {
		if i == 0 || p.Topic != parts[i-1].Topic {
			topics = append(topics, p.Topic)
		}
	}
	slices.Sort(topics)
	m, err := c.metadata(ctx, slices.Compact(topics))
	if err != nil {
		return nil, err
	}

	for _, p := range parts {
		topic := m.Topics[p.Topic]
		if i := topic.index(p.Partition); i >= 0 && topic.Partitions[i].Leader >= 0 {
			found(p, topic.Partitions[i].Leader)
		}
	}
	return m, nil
}

// EndOffsets looks up the leaders of the partitions, and lists their last stable offsets if stable is true, and
// otherwise their high watermarks. It omits partitions that do not exist or have an error. It also returns the
// metadata, which has the topic IDs. If ctx ends, EndOffsets returns the offsets that it has, together with the error.
func (c *Client) EndOffsets(
	ctx context.Context, parts []route.Partition, stable bool,
) (map[route.Partition]route.Offset, *Metadata, error) {
	if len(parts) == 0 {
		return map[route.Partition]route.Offset{}, &Metadata{}, nil
	}
	topicsByLeader := map[int32]map[string][]int32{}
	m, err := c.eachLeader(ctx, parts, func(p route.Partition, leader int32) { addPartition(topicsByLeader, leader, p) })
	if err != nil {
		return nil, nil, err
	}
	for _, topics := range topicsByLeader {
		for name, partitions := range topics { // a broker rejects a partition that a request has twice
			slices.Sort(partitions)
			topics[name] = slices.Compact(partitions)
		}
	}

	ends := make(map[route.Partition]route.Offset, len(parts))
	c.listOffsetsOn(ctx, topicsByLeader, AtEnd, stable, func(p route.Partition, end ListedOffset) {
		if end.Err == nil {
			ends[p] = end.Offset
		}
	})
	return ends, m, ctx.Err()
}
