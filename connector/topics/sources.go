package topics

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/offsets"
)

// sourceSet is the source topics of one target topic, or the reason why their configs are unknown.
type sourceSet struct {
	topics []topicconfig.Source
	err    error
}

// describeSources reads the source topics of each target topic. That includes source topics that other workers mirror
// into the same target topic, because a new target topic must suit all of its source topics.
func (m *Manager) describeSources(ctx context.Context, groups Groups) map[string]sourceSet {
	merged, names := Groups{}, []string(nil)
	for target, local := range groups {
		merged[target] = m.mergedSources(target, local)
		names = append(names, merged[target]...)
	}
	sets := make(map[string]sourceSet, len(groups))
	meta, err := m.deps.Source.Metadata(ctx, names...)
	if err != nil {
		for target := range groups {
			sets[target] = sourceSet{err: fmt.Errorf("source: %w", err)}
		}
		return sets
	}
	var configs map[string]map[string]string
	var errs map[string]error
	if m.cfg.Policy.NeedsSource() {
		configs, errs = m.describeConfigs(ctx, m.deps.SourceAdmin, names)
	}
	for target, sources := range merged {
		var set sourceSet
		for _, name := range sources {
			partitions := int32(len(meta.Topics[name].Partitions))
			if partitions == 0 && !slices.Contains(groups[target], name) {
				continue // the mapping names a topic that does not exist
			}
			topic, _ := m.deps.Handler.Topic(name) // this cannot fail, because the topic is known to map to the target
			set.err = cmp.Or(set.err, errs[name])
			set.topics = append(set.topics, topicconfig.Source{
				Partitions: partitions, Configs: configs[name], Rewritten: topic.Records != nil,
			})
		}
		sets[target] = set
	}
	return sets
}

// assumeUnknownConfigs replaces the configs of source topics whose brokers have no DescribeConfigs, so that the target
// topic can be created. The ConflictMonitor reports that the configs cannot be compared.
func (m *Manager) assumeUnknownConfigs(target string, set sourceSet) sourceSet {
	m.deps.Log.Warn("creating a target topic without the configs of its source topic", "target_topic", target, "hint", topicconfig.UnknownHint)
	for i := range set.topics {
		set.topics[i].Configs = topicconfig.Unknown()
	}
	return sourceSet{topics: set.topics}
}

// mergedSources returns all source topics that the route mirrors into a target topic, including those on other workers.
func (m *Manager) mergedSources(target string, local []string) []string {
	mapped, renamed := m.deps.Handler.Sources(target)
	sources := slices.Clone(local)
	for _, name := range append(mapped, renamed...) {
		// Without patterns, operators add topics by name. A topic that has a mapping is then expected to be added.
		expected := len(m.selection.Load().Include) == 0 && slices.Contains(mapped, name)
		if !slices.Contains(sources, name) && (expected || m.selection.Load().Matches(name)) {
			sources = append(sources, name)
		}
	}
	slices.Sort(sources)
	return sources
}

// describeConfigs returns the configs that a topicconfig.Policy needs, or an error, for every topic.
func (m *Manager) describeConfigs(ctx context.Context, admin *cluster.Admin, names []string) (map[string]map[string]string, map[string]error) {
	return admin.DescribeTopicConfigs(ctx, m.cfg.Policy.Keys(), names...)
}

// RetainedSince returns a ListOffsets timestamp for a source topic. According to its retention configs, the target
// should still have all records that are newer than this timestamp. known is false if the topic configs do not
// determine that timestamp. It is also false if the source denies DescribeConfigs, which is reported separately by a
// config_conflict event.
func (m *Manager) RetainedSince(ctx context.Context, source string, now time.Time) (since int64, known bool, err error) {
	configs, errs := m.describeConfigs(ctx, m.deps.SourceAdmin, []string{source})
	if rejected(errs[source]) {
		return 0, false, nil
	}
	if errs[source] != nil {
		return 0, false, fmt.Errorf("source: %w", errs[source])
	}
	since, known = m.cfg.Policy.RetainedSince(configs[source], now)
	return since, known, nil
}

// recordCreation stores that this route is about to create topics, so that the controller syncs their configs. Only an
// unreachable store delays the creation, because the partitions could not start without the store anyway.
func (m *Manager) recordCreation(ctx context.Context, specs []cluster.TopicSpec) error {
	keys := make(map[string][]string, len(specs))
	for _, spec := range specs {
		keys[spec.Name] = slices.Sorted(maps.Keys(spec.Configs))
	}
	err := topicconfig.Records(m.deps.Store).Update(ctx, slices.Collect(maps.Keys(keys)),
		func(name string, r topicconfig.Record, _ bool) (topicconfig.Record, bool) {
			return r.BeforeCreate(keys[name]), true
		})
	if errors.Is(err, offsets.ErrUnavailable) || err != nil && ctx.Err() != nil {
		return fmt.Errorf("store which topics the route creates: %w", err)
	}
	if err != nil {
		m.deps.Log.Warn("failed to store which topics the route creates; their configs will not be synced", "error", err)
	}
	return nil
}

// syncedTopics returns a function that reports whether the controller syncs the configs of a target topic. The function
// reads the store at most once. If that fails, it returns false, so that a difference is not left unreported.
func (m *Manager) syncedTopics(ctx context.Context) func(target string, id route.TopicID) bool {
	load := sync.OnceValue(func() map[string]topicconfig.Record {
		records, _ := topicconfig.Records(m.deps.Store).Load(ctx)
		return records
	})
	return func(target string, id route.TopicID) bool {
		return m.cfg.Policy.Enabled && (m.cfg.Policy.ExistingTopics || load()[target].MayOwn(id))
	}
}

// withoutSynced removes from the keys of changed configs those that now have the value that config sync sets. The
// controller reports such a change itself.
func (m *Manager) withoutSynced(ctx context.Context, target string, sources []string, now Snapshot, keys []string) []string {
	if len(keys) == 0 || !m.syncedTopics(ctx)(target, now.ID) {
		return keys
	}
	set := m.describeSources(ctx, Groups{target: sources})[target]
	if set.err != nil {
		return keys
	}
	desired := m.cfg.Policy.Desired(set.topics, topicconfig.Target{Partitions: now.Partitions})
	return slices.DeleteFunc(keys, func(key string) bool { return desired[key] == now.Configs[key] })
}
