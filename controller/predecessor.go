package controller

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/ownership"
)

// otherOwners returns the other routes that have copied source topics to the target topics of this route, by topic.
func (t *Term) otherOwners(ctx context.Context) (map[string]ownership.Other, error) {
	targetName := t.discovery.config.Load().TargetName
	if t.deps.Owners == nil || targetName == nil {
		return map[string]ownership.Other{}, nil
	}
	return t.deps.Owners.Others(ctx, targetName)
}

// inherit takes over the changes that operators have made to the predecessors of a new route. A predecessor was renamed or
// removed while it mirrored one of the found topics. inherit reports whether there is one. It is idempotent.
func (t *Term) inherit(ctx context.Context, found []coordination.Topic) (bool, error) {
	owners, err := t.otherOwners(ctx)
	if err != nil {
		return false, err
	}
	predecessors := map[string]*ownership.Activity{}
	for _, topic := range found {
		if o := owners[topic.Name]; o.Gone && o.Assigned[topic.Name] {
			predecessors[o.Route] = o.Activity
		}
	}
	for name, a := range predecessors {
		e := events.Event{Type: events.ConfigChanged, Severity: events.Info, Message: "this route continues route " + name}
		if a.Manual == nil {
			e.Severity = events.Warning
			e.Reason = "on ZooKeeper, repeat the commands that added, removed, paused or limited topics of that route"
		}
		// A promoted topic is not excluded, so that it halts and the status shows it.
		excluded := slices.DeleteFunc(slices.Collect(maps.Keys(a.Excluded)), func(topic string) bool {
			o := owners[topic]
			return o.Promoted || predecessors[o.Route] != nil && o.Assigned[topic]
		})
		if err = t.Backups.Inherit(ctx, a.Settings, excluded); err != nil {
			return false, fmt.Errorf("continue route %s: %w", name, err)
		}
		var manual []coordination.Topic
		d := t.discovery.config.Load()
		for topic, partitions := range a.Manual {
			if owners[topic].Route == name && d.unselected(topic) != "" && d.stopReason(topic, coordination.OriginManual) == "" {
				manual = append(manual, coordination.Topic{
					Name:       topic,
					Partitions: partitions,
					Origin:     coordination.OriginManual,
				})
			}
		}
		if err = t.adopt(ctx, manual); err != nil {
			return false, fmt.Errorf("continue route %s: %w", name, err)
		}
		t.deps.Events.Emit(e)
		backoff.Wake(t.discovery.wake) // the report of the running discovery lacks these changes
	}
	return len(predecessors) > 0, nil
}
