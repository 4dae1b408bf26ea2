package topics

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/offsets"
)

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
