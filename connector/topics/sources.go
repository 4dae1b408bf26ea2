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

	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/provision"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/offsets"
)

// sourceSet is the source topics of one target topic, or the reason why their configs are unknown.
type sourceSet struct {
	policy  topicconfig.Policy // for the target topic
	topics  []topicconfig.Source
	names   []string // of topics
	cluster *route.ClusterIdentity
	err     error

	replicas       int    // see Topic.SourceReplicas
	declaredWriter string // the result of topicconfig.DeclaredWriter

	// These fields are set only in a reverse direction. They are used if the target topic does not exist.
	formerReplicas int               // the topic's former replication factor, or 0
	restored       map[string]string // see topicconfig.Policy.Restored
	unknown        []string
}

// describeSources reads the source topics of each target topic. That includes source topics that other workers mirror
// into the same target topic, because a new target topic must suit all of its source topics.
func (m *Manager) describeSources(ctx context.Context, groups Groups) map[string]sourceSet {
	byRename, err := m.mergedByRename(ctx, slices.Concat(slices.Collect(maps.Values(groups))...))
	if err != nil {
		return m.failedSourceSets(groups, err)
	}
	merged := Groups{}
	var names, needed []string
	for target, local := range groups {
		merged[target] = m.mergedSources(local, byRename)
		names = append(names, merged[target]...)
		if m.cfg.Policy.For(merged[target]...).NeedsSource() {
			needed = append(needed, merged[target]...)
		}
	}

	meta, err := m.deps.Source.Metadata(ctx, names...)
	if err != nil {
		return m.failedSourceSets(merged, fmt.Errorf("source: %w", err))
	}

	var configs map[string]map[string]string
	var errs map[string]error
	if len(needed) > 0 {
		configs, errs = m.describeConfigs(ctx, m.deps.SourceAdmin, needed)
	}
	originals := m.readOriginals(ctx, names, slices.Collect(maps.Keys(groups)))
	cluster := meta.Identity()
	sets := make(map[string]sourceSet, len(groups))
	for target, sources := range merged {
		sources = slices.DeleteFunc(sources, func(name string) bool { // the rules may list a topic that does not exist
			return len(meta.Topics[name].Partitions) == 0 && !slices.Contains(groups[target], name)
		})
		set := m.newSourceSet(sources)
		set.cluster = &cluster
		for _, name := range sources {
			partitions := int32(len(meta.Topics[name].Partitions))
			topic, _ := m.deps.Handler.Topic(name) // this cannot fail, because the topic is known to map to the target
			set.err = cmp.Or(set.err, errs[name])
			set.replicas = max(set.replicas, meta.Topics[name].LikelyReplicas(meta.Brokers))
			source := topicconfig.Source{Partitions: partitions, Configs: configs[name], Rewritten: topic.Records != nil}
			if m.cfg.Policy.IsReverse() {
				source = originals.apply(&set, source, name, target)
			}
			set.topics = append(set.topics, source)
		}
		sets[target] = set
	}
	return sets
}

// failedSourceSets is the result of describeSources if the source does not respond.
func (m *Manager) failedSourceSets(groups Groups, err error) map[string]sourceSet {
	sets := make(map[string]sourceSet, len(groups))
	for target, names := range groups {
		set := m.newSourceSet(names)
		set.err = err
		sets[target] = set
	}
	return sets
}

// newSourceSet returns a sourceSet with the fields that follow from the configuration.
func (m *Manager) newSourceSet(names []string) sourceSet {
	shared := slices.ContainsFunc(names, func(name string) bool {
		topic, _ := m.deps.Handler.Topic(name) // the topic is known to have a target topic
		return topic.Shared
	})
	return sourceSet{
		policy:         m.cfg.Policy.For(names...),
		names:          names,
		declaredWriter: topicconfig.DeclaredWriter(shared, m.cfg.DropLoops),
	}
}

// assumeUnknownConfigs replaces the configs of source topics whose brokers have no DescribeConfigs, so that the target
// topic can be created. The ConflictMonitor reports that the configs cannot be compared.
func (m *Manager) assumeUnknownConfigs(target string, set sourceSet) sourceSet {
	m.deps.Log.Warn("creating a target topic without the configs of its source topic",
		"target_topic", target, "hint", topicconfig.UnknownHint)
	for i := range set.topics {
		set.topics[i].Configs = topicconfig.Unknown()
	}
	return sourceSet{policy: set.policy, topics: set.topics, replicas: set.replicas}
}

// mergedSources returns all source topics that the route mirrors into the target topic of the local
// ones, including those on other workers.
func (m *Manager) mergedSources(local []string, byRename Groups) []string {
	sources := slices.Clone(local)
	named, derived := m.mergedWith(local[0], byRename)
	for _, name := range append(named, derived...) {
		// Without patterns, operators add topics by name. A topic that the configuration lists is then expected to be added.
		expected := len(m.selection.Load().Include) == 0 && slices.Contains(named, name)
		if !slices.Contains(sources, name) && (expected || m.selection.Load().Matches(name)) {
			sources = append(sources, name)
		}
	}
	slices.Sort(sources)
	return sources
}

// mergedWith returns the other source topics that the configuration merges with a topic, like handler.Handler.Sources.
// byRename is the result of mergedByRename.
func (m *Manager) mergedWith(source string, byRename Groups) (named, derived []string) {
	topic, _ := m.deps.Handler.Topic(source)
	if !topic.Merged {
		return nil, nil
	}
	named, derived = m.deps.Handler.Sources(topic.Target)
	derived = append(derived, byRename[topic.Target]...)
	separate := func(other string) bool { return other == source || !m.deps.Handler.Merged(source, other) }
	return slices.DeleteFunc(named, separate), slices.DeleteFunc(derived, separate)
}

// mergedByRename returns the existing source topics that have an irreversible rename, by target topic. The name orders
// does not lead back to eu.orders and us.orders, so it lists all topics of the source. It does that only if one of the
// given source topics can be merged with such a topic.
func (m *Manager) mergedByRename(ctx context.Context, sources []string) (Groups, error) {
	isMerged := func(name string) bool {
		topic, _ := m.deps.Handler.Topic(name) // the topic is known to have a target topic
		return topic.Merged
	}
	if m.deps.Handler.Reversible() || !slices.ContainsFunc(sources, isMerged) {
		return nil, nil
	}

	meta, err := m.deps.Source.Metadata(ctx)
	if err != nil {
		return nil, fmt.Errorf("source: %w", err)
	}
	found := Groups{}
	for name := range meta.Topics {
		if topic, err := m.deps.Handler.Topic(name); err == nil && topic.Irreversible != "" {
			found[topic.Target] = append(found[topic.Target], name)
		}
	}
	return found, nil
}

// findMerged sets Pair.merged. With the entry orders=sales in the mapping file, a source topic named sales would have the
// same target topic. It counts only if it exists, because otherwise no topic with an entry could keep its offsets.
func (m *Manager) findMerged(ctx context.Context, pairs []*Pair) error {
	sources := make([]string, len(pairs))
	for i, p := range pairs {
		sources[i] = p.Mapping.Source
	}
	byRename, err := m.mergedByRename(ctx, sources)
	if err != nil {
		return err
	}

	namesakes := map[string][]*Pair{}
	for _, p := range pairs {
		named, derived := m.mergedWith(p.Mapping.Source, byRename)
		p.merged = len(named) > 0
		for _, name := range derived {
			namesakes[name] = append(namesakes[name], p)
		}
	}
	if len(namesakes) == 0 {
		return nil
	}

	meta, err := m.deps.Source.Metadata(ctx, slices.Collect(maps.Keys(namesakes))...)
	if err != nil {
		return fmt.Errorf("source: %w", err)
	}
	for name, sharing := range namesakes {
		for _, p := range sharing {
			p.merged = p.merged || len(meta.Topics[name].Partitions) > 0
		}
	}
	return nil
}

// describeConfigs returns the configs that a topicconfig.Policy needs, or an error, for every topic.
func (m *Manager) describeConfigs(
	ctx context.Context, adminClient *admin.Client, names []string,
) (map[string]map[string]string, map[string]error) {
	return adminClient.DescribeTopicConfigs(ctx, m.cfg.Policy.Keys(), names...)
}

// recordCreation stores that this route is about to create topics, so that the controller syncs their configs. Only an
// unreachable store delays the creation, because the partitions could not start without the store anyway.
func (m *Manager) recordCreation(ctx context.Context, specs []admin.TopicSpec, sources map[string]sourceSet) error {
	// A topic with a filter or a transform gets a higher size limit than its source. A failover must restore the limit
	// even if the source is lost before the first round of config sync.
	withheld := map[string]map[string]string{}
	for _, spec := range specs {
		set := sources[spec.Name]
		limit := set.policy.Remaining(set.topics, topicconfig.Target{Partitions: spec.Partitions})[maxMessageBytes]
		if limit != "" && limit != spec.Configs[maxMessageBytes] {
			withheld[spec.Name] = map[string]string{maxMessageBytes: limit}
		}
	}

	keys := make(map[string][]string, len(specs))
	for _, spec := range specs {
		keys[spec.Name] = slices.Sorted(maps.Keys(spec.Configs))
	}
	err := topicconfig.Records(m.deps.Store).Update(ctx, slices.Collect(maps.Keys(keys)),
		func(name string, r topicconfig.Record, _ bool) (topicconfig.Record, bool) {
			if r.Withheld == nil {
				r.Withheld = withheld[name]
			}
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

// confirmCreation corrects the records of the created topics that are not known to have every config of the request.
func (m *Manager) confirmCreation(ctx context.Context, results map[string]provision.Result) {
	var names []string
	for name, result := range results {
		if result.Created {
			names = append(names, name)
		}
	}

	err := topicconfig.Records(m.deps.Store).Update(ctx, names,
		func(name string, r topicconfig.Record, _ bool) (topicconfig.Record, bool) {
			if created := results[name]; !r.Owns(created.ID, created.Overrides) {
				r = r.AfterCreate(created.ID, created.Overrides)
			}
			return r, true
		})
	if err != nil {
		m.deps.Log.Warn("failed to store which topics the route has created; their configs may not be synced", "error", err)
	}

	m.storeSetValues(ctx, names, func(name string, _ topicconfig.Holding) topicconfig.Holding {
		created := results[name]
		return topicconfig.Holding{TopicID: created.ID}.AfterWrite(nil, created.Overrides, created.Overrides)
	})
}

// syncView shows whether the route changes the configs of target topics. It reads the store and the lineage records at
// most once, and only if it is asked. After a failed read of the store, a topic counts as not synced, so that a
// difference is not left unreported.
type syncView struct {
	policy  topicconfig.Policy
	records func() map[string]topicconfig.Record
	lineage func() (lineage.Sources, error)
}

// lineageTimeout limits the reading of the lineage records, because all partitions of a start attempt wait for it.
const lineageTimeout = 2 * time.Second

func (m *Manager) newSyncView(ctx context.Context) syncView {
	return syncView{
		policy: m.cfg.Policy,
		records: sync.OnceValue(func() map[string]topicconfig.Record {
			records, _ := topicconfig.Records(m.deps.Store).Load(ctx)
			return records
		}),
		lineage: sync.OnceValues(func() (lineage.Sources, error) {
			limited, cancel := context.WithTimeout(ctx, lineageTimeout)
			defer cancel()
			return lineage.ReadSources(limited, m.deps.Lineage)
		}),
	}
}

// otherWriter describes another writer of a target topic. The result is empty if none is known.
func (v syncView) otherWriter(name string, sources sourceSet) (string, error) {
	if sources.declaredWriter != "" {
		return sources.declaredWriter, nil
	}
	found, err := v.lineage()
	return found.OtherWriter(name, sources.cluster, sources.names), err
}

// synced reports whether the controller syncs the configs of a target topic that has no other writer.
func (v syncView) synced(name string, id route.TopicID) bool {
	return v.policy.Enabled && v.policy.MayChange(v.records()[name].MayOwn(id), "")
}

// withoutSynced removes from the keys of changed configs those that now have the value that config sync sets. The
// controller reports such a change itself.
func (m *Manager) withoutSynced(ctx context.Context, target string, sources []string, now Snapshot, keys []string) []string {
	if len(keys) == 0 || !m.newSyncView(ctx).synced(target, now.ID) {
		return keys
	}
	set := m.describeSources(ctx, Groups{target: sources})[target]
	if set.err != nil {
		return keys
	}
	desired := set.policy.Desired(set.topics, topicconfig.Target{Partitions: now.Partitions})
	// While a change of the cleanup policy is held, config sync lifts the retention limits.
	_, held := set.policy.Hold(now.Configs, desired)
	return slices.DeleteFunc(keys, func(key string) bool {
		lifted := held[key] != "" && topicconfig.IsUnlimited(key, now.Configs[key])
		return lifted || topicconfig.SameValue(key, desired[key], now.Configs[key])
	})
}
