package check

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/human"
)

// clockSlack is how far in the future a timestamp may be. It exceeds requestTimeout, so that a record written during the request is not reported.
const clockSlack = 30 * time.Second

// checkClocks finds records with future timestamps. No request returns a broker's time, and a slow clock looks like an idle topic.
func (p *checker) checkClocks(ctx context.Context, source, target *clusterInfo, pairs []*topicPair) {
	var sources, stamped []*topicInfo
	bounded := map[int64][]*topicInfo{} // source topics, by how far in the future their target accepts a timestamp
	for _, t := range pairs {
		sources = append(sources, &t.source)
		if t.target.configs["message.timestamp.type"] == "LogAppendTime" { // only these timestamps come from the target's clock
			stamped = append(stamped, &t.target)
		} else if bound, ok := t.target.maxTimestampAhead(); ok {
			bounded[bound] = append(bounded[bound], &t.source)
		}
	}
	reason := fmt.Sprintf("records lie more than %s in the future of this host", clockSlack)
	if topics, answered := source.ahead(ctx, sources, clockSlack); len(topics) > 0 {
		p.add(result{Warning, "source clock", "ahead", reason, "compare the clocks of its producers, its brokers and this host"}, topics...)
	} else if answered > 0 {
		p.add(result{OK, "source clock", "not ahead", "no record of " + human.Plural(answered, "partition") + " lies in the future; a clock that is behind can't be told", ""})
	}
	if topics, _ := target.ahead(ctx, stamped, clockSlack); len(topics) > 0 {
		p.add(result{Warning, "target clock", "ahead", reason, "compare the clocks of its brokers and this host"}, topics...)
	}
	for _, bound := range slices.Sorted(maps.Keys(bounded)) {
		by := time.Duration(bound) * time.Millisecond
		if topics, _ := source.ahead(ctx, bounded[bound], max(by, clockSlack)); len(topics) > 0 {
			p.add(result{
				Warning, "target timestamp bound", by.String(), "the source has records farther ahead of this host, which halt their partition (route.on.refused)",
				"raise message.timestamp.after.max.ms (before Kafka 3.6: message.timestamp.difference.max.ms)",
			}, topics...)
		}
	}
}

// maxTimestampAhead is how many milliseconds a record may lie in the future, if that is bounded.
func (t *topicInfo) maxTimestampAhead() (int64, bool) {
	const unbounded = 100 * 365 * 24 * time.Hour // Kafka uses the largest int64, which overflows a Duration
	for _, name := range []string{"message.timestamp.after.max.ms", "message.timestamp.difference.max.ms"} {
		if bound, ok := t.setting(name); ok && bound < unbounded.Milliseconds() {
			return bound, true
		}
	}
	return 0, false
}

// ahead returns the topics with a record that is at least by in the future, and the number of partitions that responded.
func (s *clusterInfo) ahead(ctx context.Context, topics []*topicInfo, by time.Duration) (names []string, answered int) {
	from := time.Now().Add(by).UnixMilli()
	listed, _ := s.listOffsets(ctx, topics, from, false) // a partial result is still useful
	for part, first := range listed {
		if first.Offset >= 0 && first.Timestamp >= from {
			names = append(names, part.Topic)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), len(listed)
}
