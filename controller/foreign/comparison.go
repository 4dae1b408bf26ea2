package foreign

import (
	"cmp"
	"context"
	"slices"

	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
)

const (
	// comparedPartitions is the number of target partitions whose last record is searched for.
	comparedPartitions = 3
	// These constants limit how many bytes one search reads.
	timestampSearchBytes = 4 << 20 // the search starts at the record's timestamp
	contentSearchBytes   = 16 << 20
	// A search without a timestamp starts this many offsets before the log end offset, and then at multiples of that distance.
	firstSearchOffsets = 1000
	searchGrowth       = 16

	startEarliest = "earliest"
	startTarget   = "target"
)

// comparison searches one source topic for the last records of its target topic.
type comparison struct {
	*Finder

	topic          string
	source, target *logscan.Snapshot
}

// findsCopy reports whether the logs show that the target topic is an earlier copy of the source topic.
func (c comparison) findsCopy(ctx context.Context, targetName string) (bool, error) {
	if c.source.Missing(route.Partition{Topic: c.topic}) {
		return false, nil
	}
	unreadable := cmp.Or(readError(c.source, c.topic), readError(c.target, targetName))
	parts := slices.DeleteFunc(written(c.target, targetName), func(p route.Partition) bool { return !hasRecords(c.target, p) })
	if len(parts) == 0 {
		return unreadable == nil && c.Start == startTarget && c.expiredOnBoth(targetName), unreadable
	}

	// An idle source partition may have deleted all originals, so the other partitions come first.
	var active, idle []route.Partition
	for _, p := range parts {
		if hasRecords(c.source, c.sourceOf(p)) {
			active = append(active, p)
		} else {
			idle = append(idle, p)
		}
	}
	for _, p := range slices.Concat(active, idle)[:min(len(parts), comparedPartitions)] {
		if found, err := c.findsLastRecord(ctx, p); found || err != nil {
			return found, err
		}
	}
	return false, unreadable
}

func hasRecords(cluster *logscan.Snapshot, p route.Partition) bool {
	log := cluster.Of(p)
	return log.Err == nil && log.Start < log.End
}

// sourceOf returns the source partition that has the number of a target partition.
func (c comparison) sourceOf(p route.Partition) route.Partition {
	return route.Partition{Topic: c.topic, Partition: p.Partition}
}

// expiredOnBoth reports whether a target topic without records looks like the copy of an idle topic. Both topics then have the
// same partitions, and each partition that has lost its records on the target has also lost them on the source.
func (c comparison) expiredOnBoth(targetName string) bool {
	differs := func(p route.Partition) bool {
		return c.source.Of(c.sourceOf(p)).End == 0 || hasRecords(c.source, c.sourceOf(p))
	}
	samePartitions := len(c.source.Partitions(c.topic)) == len(c.target.Partitions(targetName))
	return samePartitions && !slices.ContainsFunc(written(c.target, targetName), differs)
}

// findsLastRecord reports whether the source has the last record of a target partition.
func (c comparison) findsLastRecord(ctx context.Context, p route.Partition) (bool, error) {
	log, err := logscan.Open(ctx, c.Target.Control, p, true)
	if err != nil {
		return false, err
	}
	tail, err := log.Tail(ctx, func(int64) bool { return true }, contentSearchBytes)
	if err != nil || !tail.Found {
		return false, err
	}

	found, err := c.inPartition(ctx, c.sourceOf(p), tail)
	if found || err != nil || c.Start == startEarliest {
		return found, err
	}

	// MirrorMaker 1 does not keep the partitions. With `start: earliest`, the workers would copy such a topic again.
	originals := logscan.EarlierRecords{
		Client:  c.Source.Control,
		Leaders: c.source.Leaders(),
		Ends:    map[route.Partition]route.Offset{},
	}
	for _, from := range written(c.source, c.topic) {
		originals.Ends[from] = c.source.Of(from).End
	}
	original, err := originals.FindCopy(ctx, &logscan.Source{Log: log}, tail.Offset)
	return original.Found, err
}

// inPartition searches a source partition for the last record of a target partition.
func (c comparison) inPartition(ctx context.Context, from route.Partition, tail logscan.Tail) (bool, error) {
	if c.source.Missing(from) {
		return false, nil
	}
	mapped, err := c.Mapping(c.topic)
	if err != nil {
		return false, err
	}
	log, err := logscan.Open(ctx, c.Source.Control, from, false) // another mirror may have copied aborted records
	if err != nil {
		return false, err
	}
	source := logscan.Source{Log: log, Records: mapped.Records}
	if tail.IdentifiedByTimestamp() {
		match, err := source.Locate(ctx, tail, timestampSearchBytes)
		return match.Confirmed, err
	}

	// Without a timestamp, the search starts at the log start offset. A mirror has usually stopped near the end of the log, so
	// shorter ends of the log are searched first.
	for length := route.Offset(firstSearchOffsets); ; length *= searchGrowth {
		source.Start = max(log.Start, log.End-length)
		match, err := source.Locate(ctx, tail, contentSearchBytes)
		if match.Confirmed || err != nil || source.Start == log.Start {
			return match.Confirmed, err
		}
	}
}
