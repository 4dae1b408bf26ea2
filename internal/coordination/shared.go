package coordination

import (
	"context"

	"github.com/causeway-mirror/causeway/internal/kv"
	"github.com/causeway-mirror/causeway/internal/ownership"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/offsets/kvstore"
)

// shared implements ownership.Store.
type shared struct {
	kv.Store

	node *Node
}

// Shared returns the state that the route shares with the other routes of its store.
func (r *RouteClient) Shared() ownership.Store { return shared{r.node.state, r.node} }

// Inspect implements ownership.Store.
func (s shared) Inspect(ctx context.Context, name string) (ownership.Activity, error) {
	activity := ownership.Activity{Assigned: map[string]bool{}, Running: map[string]bool{}}
	entries, err := s.Get(ctx, KeyCatalog)
	if err != nil {
		return activity, err
	}
	catalog, err := decodeRoutes(entries[KeyCatalog].Value)
	if err != nil {
		return activity, err
	}
	now, err := s.node.stateOf(ctx, name)
	if err != nil {
		return activity, err
	}
	activity.Stored = catalog.Has(route.ParseStorageKey(name))
	activity.Manual = map[string]int32{}
	activity.Excluded = now.Excluded
	activity.Settings = now.SettingsWithPauses()
	for topic, assigned := range now.Topics {
		activity.Assigned[topic] = true
		if assigned.Origin == OriginManual {
			activity.Manual[topic] = assigned.Partitions
		}
	}
	for topic, views := range now.views { // State.Views omits a worker that has left the route and is still draining
		for _, view := range views {
			activity.Running[topic] = activity.Running[topic] || now.roster.has(view.Session)
		}
	}
	return activity, nil
}

// Checkpoints implements ownership.Store.
func (s shared) Checkpoints(_ context.Context, name string) (offsets.Store, error) {
	return kvstore.New(s.Store, name), nil
}

// SettingsWithPauses returns a copy of the settings that also has the pauses that are stored in the assignment.
func (s *State) SettingsWithPauses() map[string]route.TopicSettings {
	all := map[string]route.TopicSettings{}
	for name, settings := range s.Settings {
		all[name] = settings.Clone()
	}
	for name, topic := range s.Topics {
		for partition := range topic.Assigned {
			if topic.Blacklisted(partition) {
				settings := all[name]
				settings.Pause(partition, true)
				all[name] = settings
			}
		}
	}
	return all
}
