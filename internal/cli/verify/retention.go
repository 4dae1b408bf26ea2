package verify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// cleanup describes which records a topic keeps. The zero value is a topic whose configs cannot be read: no missing record is excused.
type cleanup struct {
	known     bool
	compacted bool
	expired   time.Time // retention.ms allows the broker to delete older records; zero if there is no time limit
	bytes     int64     // retention.bytes; 0 or less if there is no size limit
}

// expires reports whether the topic's broker may already delete a record with this timestamp, in milliseconds.
func (r cleanup) expires(timestamp int64) bool {
	return !r.expired.IsZero() && timestamp >= 0 && timestamp < r.expired.UnixMilli()
}

// satisfiedBy reports whether a partition of this size holds as much as retention.bytes keeps.
func (r cleanup) satisfiedBy(bytes int64) bool { return r.bytes > 0 && bytes >= r.bytes }

// topicConfigs are the effective configs of topics, by topic name.
type topicConfigs map[string]map[string]string

// configs reads the configs of topics. A topic for which the principal lacks the DescribeConfigs ACL is not in the result.
func (s *side) configs(ctx context.Context, topics []string) (topicConfigs, error) {
	all := topicConfigs{}
	if len(topics) == 0 {
		return all, nil
	}
	described, err := s.admin.DescribeTopicConfigs(ctx, topics...)
	if errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return s.configsOneByOne(ctx, topics) // kadm fails the whole request for one topic
	}
	if err != nil {
		return nil, fmt.Errorf("describe topic configs on the %s: %w", s.name, err)
	}
	for _, topic := range described {
		if topic.Err != nil {
			continue
		}
		all[topic.Name] = map[string]string{}
		for _, c := range topic.Configs {
			all[topic.Name][c.Key] = c.MaybeValue()
		}
	}
	return all, nil
}

func (s *side) configsOneByOne(ctx context.Context, topics []string) (topicConfigs, error) {
	all := topicConfigs{}
	if len(topics) == 1 {
		return all, nil
	}
	for _, topic := range topics {
		one, err := s.configs(ctx, []string{topic})
		if err != nil {
			return nil, err
		}
		maps.Copy(all, one)
	}
	return all, nil
}

// expectedCleanup returns what a copy must keep: what the source keeps, unless the route overrides the target's configs on purpose.
func expectedCleanup(source, overrides map[string]string, now time.Time) cleanup {
	value := func(key string) string { return cmp.Or(overrides[key], source[key]) }
	policy := value(topicconfig.CleanupPolicy)
	r := cleanup{known: source != nil, compacted: strings.Contains(policy+source[topicconfig.CleanupPolicy], "compact")}
	if !strings.Contains(policy, "delete") {
		return r
	}
	if ms, err := strconv.ParseInt(value(topicconfig.RetentionMs), 10, 64); err == nil && ms >= 0 && ms < now.UnixMilli() {
		r.expired = time.UnixMilli(now.UnixMilli() - ms)
	}
	if bytes, err := strconv.ParseInt(value(topicconfig.RetentionBytes), 10, 64); err == nil {
		r.bytes = bytes
	}
	return r
}

// readCleanup sets the expected cleanup of each pair. It returns a description of the first target topic that will delete data earlier than its
// source, or "". Configs that only decide when the log cleaner runs are left to `check`, because they do not change the table.
func (v *verification) readCleanup(ctx context.Context, source, target *side, pairs []pair) (conflict string, err error) {
	targetOf := map[string]string{}
	for i := range pairs {
		targetOf[pairs[i].source.Topic] = pairs[i].target.Topic
	}
	sources, err := source.configs(ctx, slices.Sorted(maps.Keys(targetOf)))
	if err != nil {
		return "", err
	}
	targets, err := target.configs(ctx, slices.Collect(maps.Values(targetOf)))
	if err != nil {
		return "", err
	}
	for i := range pairs {
		pairs[i].retention = expectedCleanup(sources[pairs[i].source.Topic], v.File.Route.Sync.Configs.Overrides, time.Now())
	}
	for _, name := range slices.Sorted(maps.Keys(sources)) {
		from := []topicconfig.Source{{Name: name, Partitions: 1, Configs: sources[name]}}
		conflicts := topicconfig.Deleting(v.File.Route.Sync.Configs.Conflicts(from, topicconfig.Target{Partitions: 1, Configs: targets[targetOf[name]]}))
		conflicts = slices.DeleteFunc(conflicts, func(c topicconfig.Conflict) bool {
			return c.Key != topicconfig.CleanupPolicy && c.Key != topicconfig.RetentionMs && c.Key != topicconfig.RetentionBytes
		})
		if len(conflicts) > 0 {
			return topicconfig.Describe(targetOf[name], conflicts), nil
		}
	}
	return "", nil
}
