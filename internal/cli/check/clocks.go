package check

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/human"
)

// clockSlack is how far in the future a record's timestamp may be before it is reported. It exceeds requestTimeout, so
// that a record written during the request is not reported.
const clockSlack = 30 * time.Second

// checkClocks detects clocks that are ahead, by looking for records with future timestamps. No Kafka request returns a
// broker's time. A clock that is behind cannot be detected, because its old timestamps look like an idle topic.
func (p *checker) checkClocks(ctx context.Context, source, target *clusterInfo, pairs []*topicPair) {
	var sources, stamped []*topicInfo
	bounded := map[int64][]*topicInfo{} // key: how far in the future the target topic allows timestamps, in ms
	for _, t := range pairs {
		sources = append(sources, &t.source)
		// Only LogAppendTime timestamps come from the clock of the target brokers.
		if t.target.configs["message.timestamp.type"] == "LogAppendTime" {
			stamped = append(stamped, &t.target)
		} else if bound, ok := t.target.maxTimestampAhead(); ok {
			bounded[bound] = append(bounded[bound], &t.source)
		}
	}

	reason := fmt.Sprintf("record timestamps are more than %s ahead of this host's clock", clockSlack)
	if topics, responded := source.futureTopics(ctx, sources, clockSlack); len(topics) > 0 {
		p.add(result{
			Severity: Warning,
			Key:      "source clock",
			Value:    "ahead",
			Reason:   reason,
			Fix:      "check the clocks of the producers, the brokers and this host",
		}, topics...)
	} else if responded > 0 {
		p.add(result{
			Severity: OK,
			Key:      "source clock",
			Value:    "not ahead",
			Reason: "no future timestamps in " + human.Plural(responded, "partition") +
				"; a slow clock cannot be detected",
		})
	}
	if topics, _ := target.futureTopics(ctx, stamped, clockSlack); len(topics) > 0 {
		p.add(result{
			Severity: Warning,
			Key:      "target clock",
			Value:    "ahead",
			Reason:   reason,
			Fix:      "check the clocks of the target brokers and this host",
		}, topics...)
	}

	for _, bound := range slices.Sorted(maps.Keys(bounded)) {
		margin := time.Duration(bound) * time.Millisecond
		if topics, _ := source.futureTopics(ctx, bounded[bound], max(margin, clockSlack)); len(topics) > 0 {
			p.add(result{
				Severity: Warning,
				Key:      "target timestamp bound",
				Value:    margin.String(),
				Reason: "the source has timestamps further in the future than the target accepts; " +
					"such a record halts its partition (route.on.refused)",
				Fix: "increase message.timestamp.after.max.ms (before Kafka 3.6: message.timestamp.difference.max.ms)",
			}, topics...)
		}
	}
}

// maxTimestampAhead returns how many milliseconds in the future the topic accepts a timestamp, and false if there is no
// limit.
func (t *topicInfo) maxTimestampAhead() (int64, bool) {
	const unbounded = 100 * 365 * 24 * time.Hour // Kafka uses the largest int64, which overflows a Duration
	for _, name := range []string{"message.timestamp.after.max.ms", "message.timestamp.difference.max.ms"} {
		if bound, ok := t.intConfig(name); ok && bound < unbounded.Milliseconds() {
			return bound, true
		}
	}
	return 0, false
}

// futureTopics returns the topics with a record timestamp that is in the future by at least the given margin. It also
// returns the number of partitions that responded.
func (s *clusterInfo) futureTopics(
	ctx context.Context, topics []*topicInfo, margin time.Duration,
) (names []string, responded int) {
	from := time.Now().Add(margin).UnixMilli()
	listed, _ := s.listOffsets(ctx, topics, from, false) // partitions that did not respond are skipped
	for part, first := range listed {
		if first.Offset >= 0 && first.Timestamp >= from {
			names = append(names, part.Topic)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), len(listed)
}
