package verify

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// cleanup describes which records a topic retains. The zero value is used for a topic whose configs cannot be read.
// With the zero value, every missing record counts as a difference.
type cleanup struct {
	known     bool
	compacted bool
	expired   time.Time // the broker may delete records older than this time (retention.ms); zero if there is no time limit
	bytes     int64     // retention.bytes; 0 or less if there is no size limit
}

// expires reports whether the topic's broker may already delete a record with this timestamp, in milliseconds.
func (r cleanup) expires(timestamp int64) bool {
	return !r.expired.IsZero() && timestamp >= 0 && timestamp < r.expired.UnixMilli()
}

// satisfiedBy reports whether a partition of this size holds at least retention.bytes.
func (r cleanup) satisfiedBy(bytes int64) bool { return r.bytes > 0 && bytes >= r.bytes }

// expectedCleanup returns the retention that the target must provide. It is the source's retention, unless the route
// overrides a config, or excludes it and so leaves it to the target.
func expectedCleanup(rules topicconfig.Policy, source, target map[string]string, now time.Time) cleanup {
	value := func(key string) string {
		if slices.Contains(rules.Exclude, key) {
			return cmp.Or(target[key], source[key])
		}
		return cmp.Or(rules.Overrides[key], source[key])
	}
	policy := value(topicconfig.CleanupPolicy)
	r := cleanup{known: source != nil, compacted: strings.Contains(policy+source[topicconfig.CleanupPolicy], "compact")}
	if !strings.Contains(policy, "delete") {
		return r
	}
	ms, err := strconv.ParseInt(value(topicconfig.RetentionMs), 10, 64)
	if err == nil && ms >= 0 && ms < now.UnixMilli() {
		r.expired = time.UnixMilli(now.UnixMilli() - ms)
	}
	if bytes, err := strconv.ParseInt(value(topicconfig.RetentionBytes), 10, 64); err == nil {
		r.bytes = bytes
	}
	return r
}

// findPurged sets pair.purged. Before a cutover, the target must have every record that the source has not purged.
func (v *verification) findPurged(ctx context.Context, target *side, pairs []pair) error {
	starts := map[route.Partition]route.Offset{}
	for i := range pairs {
		latest := v.promotionOf(pairs[i].source.Topic)
		promoted := latest.Reversed || latest.Offsets != nil
		if pairs[i].targetDeleted && promoted {
			starts[pairs[i].target] = route.Offset(pairs[i].targetFrom)
		}
	}
	purged, err := target.explain.Groups.Purged(ctx, starts)
	if err != nil {
		return fmt.Errorf("failed to read the committed offsets on the target: %w", err)
	}
	for i := range pairs {
		pairs[i].purged = purged[pairs[i].target]
	}
	return nil
}

// checkRetention reports the standby's topics that will delete data earlier than their originals. Such a copy can be
// equal now and incomplete after the standby's next retention check. It returns the expected cleanup of each copy, by
// source topic.
func (v *verification) checkRetention(
	ctx context.Context, source, target *side, found *Result,
) (map[string]cleanup, error) {
	var names []string
	sourcesOf := map[string][]string{} // by target topic
	for _, name := range slices.Sorted(maps.Keys(source.partitions)) {
		t, err := v.handler.Topic(name)
		if _, exists := target.partitions[t.Target]; err == nil && exists && v.topics.SkipReason(name, false) == "" {
			names = append(names, name)
			sourcesOf[t.Target] = append(sourcesOf[t.Target], name)
		}
	}

	policies := v.Route.ConfigPolicy(v.handler.Configs)
	targets := slices.Sorted(maps.Keys(sourcesOf))
	sourceConfigs, sourceErrs := source.explain.Admin.DescribeTopicConfigs(ctx, topicconfig.Keys(), names...)
	targetConfigs, targetErrs := target.explain.Admin.DescribeTopicConfigs(ctx, topicconfig.Keys(), targets...)
	expected := map[string]cleanup{}
	for _, name := range targets {
		policy := policies.For(sourcesOf[name]...)
		err := targetErrs[name]
		var sources []topicconfig.Source
		for _, s := range sourcesOf[name] {
			err = cmp.Or(err, sourceErrs[s])
			expected[s] = expectedCleanup(policy, sourceConfigs[s], targetConfigs[name], time.Now())
			sources = append(sources, topicconfig.Source{Partitions: source.partitions[s], Configs: sourceConfigs[s]})
		}

		if class := errclass.Of(err); class == errclass.Authorization || class == errclass.Invalid {
			found.Warnings = append(found.Warnings,
				fmt.Sprintf("the retention of target topic %s was not compared: %v", name, err))
			continue
		}
		if err != nil {
			return nil, err
		}

		standby := topicconfig.Target{Partitions: target.partitions[name], Configs: targetConfigs[name]}
		rules := policy
		if v.promotionOf(sourcesOf[name][0]).Reversed { // a failback needs a target topic that has only one source topic
			sources = []topicconfig.Source{{Partitions: standby.Partitions, Configs: standby.Configs}}
			original := v.Originals[name]
			name = sourcesOf[name][0]
			standby = topicconfig.Target{Partitions: source.partitions[name], Configs: sourceConfigs[name]}
			rules = policy.Reverse()
			sources[0] = rules.WithoutStandbySettings(sources[0], original, standby.Configs)
		}
		conflicts := rules.Conflicts(sources, standby)
		if risk := topicconfig.Describe(name, topicconfig.Deleting(conflicts)); risk != "" {
			found.AtRisk = append(found.AtRisk, risk)
		}
	}
	return expected, nil
}
