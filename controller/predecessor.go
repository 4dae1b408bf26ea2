package controller

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/ownership"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/state/backup"
)

// predecessors lets a new route continue the routes that were removed. A route that continues all topics of another one
// has its whole state already (see coordination.RouteClient.FollowRename), except on ZooKeeper.
type predecessors struct {
	events        *events.Log
	config        *atomic.Pointer[Discovery]
	owners        *topicOwners
	assigner      *assigner
	backups       *backup.Service
	wakeDiscovery chan struct{}
}

// inherit takes over the changes that operators have made to the predecessors of a new route. A predecessor was renamed
// or removed while it mirrored one of the found topics. inherit reports whether there is one. It is idempotent.
func (p *predecessors) inherit(ctx context.Context, found []coordination.Topic) (bool, error) {
	owners, err := p.owners.others(ctx)
	if err != nil {
		return false, err
	}
	earlier := map[string]*ownership.Activity{}
	for _, topic := range found {
		if o := owners[topic.Name]; o.Gone && o.Assigned[topic.Name] {
			earlier[o.Route] = o.Activity
		}
	}

	for name, activity := range earlier {
		event := events.Event{
			Type:     events.ConfigChanged,
			Severity: events.Info,
			Message:  "this route continues route " + name,
		}
		if activity.Manual == nil {
			event.Severity = events.Warning
			event.Reason = "on ZooKeeper, repeat the commands that added, removed, paused or limited topics of that route"
		}

		// A promoted topic is not excluded, so that it halts and the status shows it.
		excluded := slices.DeleteFunc(slices.Collect(maps.Keys(activity.Excluded)), func(topic string) bool {
			o := owners[topic]
			return o.Promoted || earlier[o.Route] != nil && o.Assigned[topic]
		})
		if err = p.backups.Inherit(ctx, activity.Settings, excluded); err != nil {
			return false, fmt.Errorf("continue route %s: %w", name, err)
		}

		var manual []coordination.Topic
		cfg := p.config.Load()
		for topic, partitions := range activity.Manual {
			needsAdding := owners[topic].Route == name && cfg.unselected(topic) != ""
			if needsAdding && cfg.stopReason(topic, coordination.OriginManual) == "" {
				manual = append(manual, coordination.Topic{
					Name:       topic,
					Partitions: partitions,
					Origin:     coordination.OriginManual,
				})
			}
		}
		if err = p.assigner.adopt(ctx, manual); err != nil {
			return false, fmt.Errorf("continue route %s: %w", name, err)
		}
		p.events.Emit(event)
		backoff.Wake(p.wakeDiscovery) // the report of the running discovery lacks these changes
	}
	return len(earlier) > 0, nil
}

// inheritSettings gives new topics the pauses and the rate limits that they have in the routes that hand them over.
func (a *assigner) inheritSettings(ctx context.Context, topics []coordination.Topic) error {
	inherited, err := a.owners.settings(ctx, topics)
	if err != nil {
		return err
	}
	own := a.cluster.State().Settings
	for name, settings := range inherited {
		if settings.Equal(own[name]) {
			continue
		}
		if err := a.cluster.Configure(ctx, name, func(old *route.TopicSettings) { *old = settings }); err != nil {
			return fmt.Errorf("copy the pause and the rate limits of topic %s: %w", name, err)
		}
	}
	return nil
}
