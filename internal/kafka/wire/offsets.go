package wire

import (
	"context"
	"maps"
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
	return c.listLogs(ctx, leaders, listStart, listEnd, listLastStable)
}

// LogRanges is like LogOffsets without the request for the last stable offsets, which are route.NoOffset.
func (c *Client) LogRanges(ctx context.Context, leaders map[route.Partition]int32) map[route.Partition]LogOffsets {
	return c.listLogs(ctx, leaders, listStart, listEnd)
}

// logRequest is one of the ListOffsets requests that describe a log.
type logRequest int

const (
	listStart logRequest = iota
	listEnd
	listLastStable
)

// listLogs sends the requests one after the other. The first one must be listStart.
func (c *Client) listLogs(
	ctx context.Context, leaders map[route.Partition]int32, requests ...logRequest,
) map[route.Partition]LogOffsets {
	unknown := route.LogOffsets{Start: route.NoOffset, LastStable: route.NoOffset, End: route.NoOffset}
	logs := make(map[route.Partition]LogOffsets, len(leaders))
	remaining := groupByLeader(leaders)

	for _, request := range requests {
		at := AtEnd
		if request == listStart {
			at = AtStart
		}
		failed := false
		c.listOffsetsOn(ctx, remaining, at, request == listLastStable, func(p route.Partition, listed ListedOffset) {
			log := logs[p]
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
			logs[p] = log
		})

		if failed {
			answering := maps.Clone(leaders)
			maps.DeleteFunc(answering, func(p route.Partition, _ int32) bool { return logs[p].Err != nil })
			remaining = groupByLeader(answering)
		}
	}
	return logs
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
