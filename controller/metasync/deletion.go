package metasync

import (
	"cmp"
	"context"
	"fmt"
	"strconv"

	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// Deletion describes what a topic would delete with other configs. The numbers count offsets, so they are upper limits. A
// broker also deletes only whole segments.
type Deletion struct {
	Records int64 `json:"records"`         // in the topic now
	Expired int64 `json:"expired_records"` // those that are older than the new retention.ms
	// Effects has one phrase for each way in which the topic would delete records.
	Effects []string `json:"effects"`
}

// measureDeletion reads a target topic, and describes the change from the current configs to the wanted ones.
func (s *Syncer) measureDeletion(ctx context.Context, topic string, current, wanted map[string]string) (Deletion, error) {
	logs := logscan.Describe(ctx, s.deps.Target.Control, []string{topic}, s.cfg.Timeout)
	if err := cmp.Or(logs.Err, logs.Topics[topic].Err); err != nil {
		return Deletion{}, err
	}
	deletion := Deletion{Effects: []string{}}
	for _, p := range logs.Partitions(topic) {
		log := logs.Of(p)
		if log.Err != nil {
			return Deletion{}, log.Err
		}
		deletion.Records += int64(log.End - log.Start)
	}
	total := human.Plural(deletion.Records, "record")
	add := func(format string, args ...any) {
		deletion.Effects = append(deletion.Effects, fmt.Sprintf(format, args...))
	}

	if age, limited := topicconfig.TimeRetention(wanted); limited {
		cutoff := s.clock().Add(-age)
		expired, err := s.countBefore(ctx, logs, max(0, cutoff.UnixMilli()))
		if err != nil {
			return Deletion{}, err
		}
		deletion.Expired = expired
		add("retention deletes %s of %s now, which are older than %s", human.Count(expired), total, human.Time(cutoff))
	}
	if limit, err := strconv.ParseInt(wanted[topicconfig.RetentionBytes], 10, 64); err == nil && limit >= 0 && topicconfig.Deletes(wanted) {
		add("retention deletes the oldest records of each partition above %s, %s", human.Bytes(limit), s.describeExcess(ctx, logs, limit))
	}
	switch {
	case !topicconfig.Compacts(wanted):
	case topicconfig.Compacts(current):
		add("compaction removes the older values and the tombstones among %s according to the new limits", total)
	default:
		add("compaction keeps only the latest value of each key among %s, and removes the records without a key", total)
	}
	if topicconfig.Tiered(current) && !topicconfig.Tiered(wanted) {
		add("the brokers delete every record that is only in tiered storage, among %s", total)
	}
	return deletion, nil
}

// countBefore returns the number of offsets that precede the first record with at least the given timestamp.
func (s *Syncer) countBefore(ctx context.Context, logs *logscan.Snapshot, timestamp int64) (count int64, err error) {
	firsts, err := s.deps.Target.Control.ListOffsets(ctx, logs.Leaders(), timestamp, false)
	if err != nil {
		return 0, err
	}
	for p, first := range firsts {
		if first.Err != nil {
			return 0, first.Err
		}
		log := logs.Of(p)
		end := log.End
		if first.Offset >= 0 {
			end = min(end, first.Offset)
		}
		count += int64(max(0, end-log.Start))
	}
	return count, nil
}

// describeExcess describes by how much the partitions exceed a size. The request needs an ACL that the mirror may lack.
func (s *Syncer) describeExcess(ctx context.Context, logs *logscan.Snapshot, limit int64) string {
	byLeader := map[int32][]route.Partition{}
	for p, leader := range logs.Leaders() {
		byLeader[leader] = append(byLeader[leader], p)
	}
	var excess, total int64
	for leader, parts := range byLeader {
		sizes, err := s.deps.Target.Control.LogSizes(ctx, leader, parts)
		if err != nil || len(sizes) < len(parts) {
			return "which is an unknown amount, because the sizes of the partitions cannot be read"
		}
		for _, size := range sizes {
			excess += max(0, size-limit)
			total += size
		}
	}
	return fmt.Sprintf("which is %s of the %s on the brokers' disks now", human.Bytes(excess), human.Bytes(total))
}
