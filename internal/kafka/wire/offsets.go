package wire

import (
	"cmp"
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
// The offsets come from three requests. They are listed in ascending order, so that Start <= LastStable <= End holds
// even while retention and producers change the log. A partition is left out of the remaining requests after its first
// error, so a broker that does not respond delays the call by only one timeout.
func (c *Client) LogOffsets(ctx context.Context, leaders map[route.Partition]int32) map[route.Partition]LogOffsets {
	remaining := maps.Clone(leaders)
	list := func(at int64, committed bool) map[route.Partition]ListedOffset {
		listed, _ := c.ListOffsets(ctx, remaining, at, committed) // each entry has its own error
		maps.DeleteFunc(remaining, func(p route.Partition, _ int32) bool { return listed[p].Err != nil })
		return listed
	}

	starts := list(AtStart, false)
	stable := list(AtEnd, true)
	ends := list(AtEnd, false)
	out := make(map[route.Partition]LogOffsets, len(leaders))
	for p := range leaders {
		log := route.LogOffsets{Start: starts[p].Offset, LastStable: stable[p].Offset, End: ends[p].Offset}
		err := cmp.Or(starts[p].Err, stable[p].Err, ends[p].Err)
		if err != nil { // an unknown offset must not look like offset 0
			log = route.LogOffsets{Start: route.NoOffset, LastStable: route.NoOffset, End: route.NoOffset}
		}
		out[p] = LogOffsets{log, err}
	}
	return out
}

// FindLeaders sends a Metadata request, and returns the broker IDs of the leaders of the given partitions. It omits
// partitions that do not exist or have no leader.
func (c *Client) FindLeaders(ctx context.Context, parts []route.Partition) (map[route.Partition]int32, *Metadata, error) {
	topics := slices.AppendSeq([]string{}, maps.Keys(byTopic(parts)))
	m, err := c.metadata(ctx, topics)
	if err != nil {
		return nil, nil, err
	}
	all := m.Leaders(topics)
	leaders := make(map[route.Partition]int32, len(parts))
	for _, p := range parts {
		if leader, exists := all[p]; exists && leader >= 0 {
			leaders[p] = leader
		}
	}
	return leaders, m, nil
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
	leaders, m, err := c.FindLeaders(ctx, parts)
	if err != nil {
		return nil, nil, err
	}
	listed, err := c.ListOffsets(ctx, leaders, AtEnd, stable)
	ends := make(map[route.Partition]route.Offset, len(listed))
	for p, end := range listed {
		if end.Err == nil {
			ends[p] = end.Offset
		}
	}
	return ends, m, err
}
