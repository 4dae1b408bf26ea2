package padding

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

const (
	// MinMissingOffsets and MinHoles are the thresholds for copying a compacted partition with fillers. Below both, the
	// lane's markers are faster than a wait for the log cleaner.
	MinMissingOffsets = 100_000
	// MinHoles counts ranges of missing offsets. Each costs a lane one round trip.
	MinHoles = 5_000
	// CompactedOffsetsPerSecond is a cautious estimate of the rate at which fillers are appended and cleaned.
	CompactedOffsetsPerSecond = 200_000

	// The copy ends in a hole, and leaves some of its offsets for the last filler and the markers that roll the segment.
	minReserve, maxReserve = 4, 32
	// A survey reads this many samples of an offset range, with this many records each.
	samples, sampleRecords = 16, 1000
)

// survey decides whether a compacted partition is copied with fillers, and up to which offset. It writes nothing.
func (c *copier) survey(ctx context.Context, target logscan.Log) (Result, error) {
	result := Result{End: c.From}
	if c.Cancel != "" || target.Start != c.From || target.End != c.From { // a log with records may have consumers
		return result, nil
	}
	source, err := c.openSource(ctx)
	if err != nil {
		return result, err
	}

	found, err := c.sample(ctx, source, c.To, source.End)
	if err != nil || found.missing < MinMissingOffsets && found.holes < MinHoles {
		return result, err
	}
	var copyTo route.Offset
	for found.copyTo > 0 { // the unread offsets after the last hole may have more holes
		copyTo = found.copyTo
		if found, err = c.sample(ctx, source, found.unreadFrom, found.unreadTo); err != nil {
			return result, err
		}
	}

	if err = c.checkTarget(ctx, target); status.IsHalt(err) || wire.MarkersRefused(err) {
		result.Reason = "the holes of the compacted partition cannot be padded with filler records: " + err.Error()
		return result, nil
	}
	if err != nil || copyTo <= c.To {
		return result, err
	}

	result.CopyTo = copyTo
	result.LeaderEpoch = -1
	source.Skipped = func(b batch.Batch) { result.LeaderEpoch = b.LeaderEpoch() }
	err = source.Each(ctx, copyTo, source.End, func(b batch.Batch) (bool, error) {
		source.Skipped(b)
		return false, nil
	})
	return result, err
}

// checkTarget tests the requests that remove the fillers, before any filler is written.
func (c *copier) checkTarget(ctx context.Context, target logscan.Log) error {
	conn, err := c.deps.Target.Dial(ctx, target.Leader())
	if err != nil {
		return fmt.Errorf("target: %w", err)
	}
	defer conn.Close()
	const metadata, kafka31 = 3, 12 // the release that added the delete horizon also added Metadata v12
	if conn.MaxVersion(metadata) < kafka31 {
		return status.ConfigurationInvalid.Haltf("the target is older than Kafka 3.1")
	}
	// A broker that recompresses the last filler drops its delete horizon.
	if name := c.Configs[topicconfig.CompressionType]; name != "producer" && c.writer.format.codec != codecFor(name, nil, false) {
		return status.ConfigurationInvalid.Haltf("the route does not send batches in the target topic's compression.type %s",
			name)
	}
	if err := c.deps.Target.CheckMarkers(ctx); err != nil {
		return err
	}
	return c.deps.Policies.CheckCompactionLag(ctx, c.Target.Topic)
}

// estimate describes the holes in a range of source offsets.
type estimate struct {
	missing, holes float64
	// copyTo is an offset in the last sampled hole that is large enough to end the copy, or 0. The offsets from unreadFrom
	// to unreadTo lie between that sample and the next one.
	copyTo, unreadFrom, unreadTo route.Offset
}

// sample reads evenly spaced parts of a range, so that a large partition without holes is not read twice. It stops at a
// record that is younger than min.compaction.lag.ms, because the log cleaner would skip the segment with that record.
func (c *copier) sample(ctx context.Context, source logscan.Source, from, to route.Offset) (found estimate, err error) {
	cleanable := c.cleanableBefore()
	young := false
	for at := max(from, source.Start); at < to && !young; {
		next := at
		records := 0
		holes := 0
		before := found.copyTo
		reach := func(offset route.Offset) {
			if offset-next >= minReserve {
				found.copyTo = max(next, offset-maxReserve)
			}
			holes += int(min(1, offset-next))
			next = offset
		}
		if _, err = source.EachRecord(ctx, at, to, func(r *batch.Record) bool {
			reach(r.Offset)
			next++
			records++
			young = r.Timestamp > cleanable || r.Timestamp < 0
			return records < sampleRecords && !young
		}); err != nil {
			return found, fmt.Errorf("source: %w", err)
		}
		if records < sampleRecords && !young {
			reach(to)
		}
		end := min(to, max(next, at+(to-from)/samples))
		scale := float64(end-at) / float64(next-at)
		found.missing += scale * float64(int(next-at)-records)
		found.holes += scale * float64(holes)
		at = end
		if found.copyTo != before {
			found.unreadFrom = next - 1 // the next sample sees whether the last record was young
			found.unreadTo = end
		}
	}
	return found, nil
}

// cleanableBefore returns the latest record timestamp that the target's log cleaner does not skip.
func (c *copier) cleanableBefore() int64 {
	lag, _ := strconv.ParseInt(c.Configs[topicconfig.MinCompactionLagMs], 10, 64)
	return time.Now().UnixMilli() - lag
}
