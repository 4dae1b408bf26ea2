package topics

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/provision"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// topicPair holds the configs of a target topic and of its source topics.
type topicPair struct {
	sources sourceSet
	target  topicconfig.Target
	id      route.TopicID // of the target topic
}

// raiseResult is the result of raise for one target topic.
type raiseResult struct {
	provision.Result

	applied map[string]string // the changed configs
}

// raise lets target topics keep and accept all records of their sources, and emits an event for each changed topic. The
// changes delete nothing. They can revert the temporary configs of a padding, which then sets them again. The route must manage
// the topics alone.
func (m *Manager) raise(ctx context.Context, pairs map[string]topicPair) map[string]raiseResult {
	changes := make(map[string]map[string]string, len(pairs))
	for name, pair := range pairs {
		changes[name] = pair.sources.policy.Raises(pair.sources.topics, pair.target)
	}
	writer := provision.Writer{Admin: m.deps.TargetAdmin}

	results := make(map[string]raiseResult, len(pairs))
	var reports []events.Event
	var changed []string
	for name, result := range writer.Alter(ctx, changes) {
		if result.Err != nil {
			m.deps.Log.Warn("failed to change the configs of a target topic", "topic", name, "error", result.Err)
			results[name] = raiseResult{Result: result}
			continue
		}
		applied := changes[name]
		for _, difference := range result.Differences {
			delete(applied, difference.Key)
		}
		results[name] = raiseResult{Result: result, applied: applied}
		if len(applied) > 0 {
			reports = append(reports, raisedEvent(name, pairs[name], applied))
			changed = append(changed, name)
		}
	}
	m.storeEvents(ctx, reports)
	m.storeSetValues(ctx, changed, func(name string, stored topicconfig.Holding) topicconfig.Holding {
		pair := pairs[name]
		desired := pair.sources.policy.Desired(pair.sources.topics, pair.target)
		return stored.Of(pair.id).AfterWrite(pair.target.Configs, results[name].applied, desired)
	})
	return results
}

// storeSetValues stores which configs of target topics the mirror has set. A failure only makes config sync leave the next
// change that deletes earlier to an operator.
func (m *Manager) storeSetValues(
	ctx context.Context, topics []string, change func(string, topicconfig.Holding) topicconfig.Holding,
) {
	err := topicconfig.Holdings(m.deps.Store).Update(ctx, topics,
		func(name string, stored topicconfig.Holding, _ bool) (topicconfig.Holding, bool) {
			return change(name, stored), true
		})
	if err != nil {
		m.deps.Log.Warn("failed to store which topic configs the mirror has set", "error", err)
	}
}

func raisedEvent(name string, pair topicPair, applied map[string]string) events.Event {
	var texts []string
	for _, key := range slices.Sorted(maps.Keys(applied)) {
		texts = append(texts, topicconfig.DescribeChange(name, key, pair.target.Configs[key], applied[key]))
	}
	return events.OfSyncedConfig(pair.sources.names[0]).Because(strings.Join(texts, "; "))
}

// raiseSynced calls raise for those topics whose configs the route is known to sync. It omits a topic for which that
// cannot be read, because the caller then reports the conflict.
func (m *Manager) raiseSynced(
	ctx context.Context, view syncView, meta *wire.Metadata, pairs map[string]topicPair,
) map[string]raiseResult {
	if len(pairs) == 0 {
		return nil
	}
	settings, failed := m.deps.TargetAdmin.DescribeTopicSettings(ctx, nil, slices.Collect(maps.Keys(pairs))...)
	synced := map[string]topicPair{}
	for name, pair := range pairs {
		writer, err := view.otherWriter(name, pair.sources)
		known := unlessRejected(err) == nil && failed[name] == nil
		created := view.records()[name].Owns(meta.Topics[name].ID, settings[name].Overrides)
		if known && view.policy.MayChange(created, writer) {
			synced[name] = pair
		}
	}
	return m.raise(ctx, synced)
}
