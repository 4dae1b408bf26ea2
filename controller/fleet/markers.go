package fleet

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/loops"
	"github.com/causeway-mirror/causeway/internal/route"
)

// The loop marker of a target topic also lists its promoted source topics. It is on the target, but outside the state
// topic, so it shows a promotion after the state was lost, truncated or restored from an older backup.

// markInterval is how often the leader commits the markers of the promoted topics again, so that they do not expire.
const markInterval = 10 * time.Minute

func (c *Controller) markerGroup() string { return loops.Group(c.file.RouteName().String()) }

// changeMarkers reads the route's loop markers by target topic, and commits the markers that change returns.
func (c *Controller) changeMarkers(ctx context.Context, change func(stored map[string]string) map[string]string) error {
	c.marking.Lock()
	defer c.marking.Unlock()
	stored, err := c.deps.Target.Groups.GroupMetadata(ctx, c.markerGroup())
	if err != nil {
		return err
	}
	commits := groups.Offsets{}
	for topic, text := range change(stored) {
		commits[route.Partition{Topic: topic}] = groups.Committed{Metadata: text}
	}
	if len(commits) == 0 {
		return nil
	}
	return c.deps.Target.Groups.CommitGroup(ctx, c.markerGroup(), commits, true)
}

// ignoreDenial returns nil if the principal may not use the loop markers. It has then not written any.
func ignoreDenial(err error) error {
	if err != nil && cluster.Classify(err) == cluster.Authorization {
		return nil
	}
	return err
}

// MarkPromoted implements failover.Mirror.
func (m *cutoverMirror) MarkPromoted(ctx context.Context) error {
	if all, _ := m.controller.cutovers.Promotions(); len(all) == 0 {
		return nil
	}
	return m.controller.changeMarkers(ctx, func(stored map[string]string) map[string]string {
		all, _ := m.controller.cutovers.Promotions() // again under the lock, because a failback may have ended a promotion
		changed := map[string]string{}
		for i := range all {
			target := all[i].TargetTopic
			stored[target] = loops.WithPromoted(stored[target], append(loops.Promoted(stored[target]), all[i].Topic))
			changed[target] = stored[target]
		}
		return changed
	})
}

// unmarkPromoted removes topics from the loop markers, after a failback has ended their promotion.
func (c *Controller) unmarkPromoted(ctx context.Context, topics map[string]int32) error {
	return ignoreDenial(c.changeMarkers(ctx, func(stored map[string]string) map[string]string {
		changed := map[string]string{}
		for target, text := range stored {
			before := loops.Promoted(text)
			if left := slices.DeleteFunc(slices.Clone(before), func(name string) bool { return topics[name] > 0 }); len(left) < len(before) {
				changed[target] = loops.WithPromoted(text, left)
			}
		}
		return changed
	}))
}

// DeleteLoopMarkers implements failover.Mirror. The topics stay marked as promoted.
func (m *cutoverMirror) DeleteLoopMarkers(ctx context.Context, targets []string) error {
	err := ignoreDenial(m.controller.changeMarkers(ctx, func(stored map[string]string) map[string]string {
		changed := map[string]string{}
		for _, target := range targets {
			if stored[target] != "" {
				changed[target] = loops.WithPromoted("", loops.Promoted(stored[target]))
			}
		}
		return changed
	}))
	if err != nil {
		return fmt.Errorf("delete the route's loop markers on the target: %w", err)
	}
	return nil
}

// markedPromoted implements controller.Deps.MarkedPromoted.
func (c *Controller) markedPromoted(ctx context.Context) (topics []string, err error) {
	stored, err := c.deps.Target.Groups.GroupMetadata(ctx, c.markerGroup())
	if err != nil && ignoreDenial(err) == nil && c.file.Route.Start == connector.StartTarget {
		c.deps.Events.Emit(events.Event{
			Type: events.LoopsUnseen, Severity: events.Warning, Reason: err.Error(),
			Message: "cannot read this route's loop markers on the target, so `--start target` also resumes topics that were " +
				"promoted before the state was lost; add such topics to route.topics.exclude",
		})
	}
	for target, text := range stored {
		for _, name := range loops.Promoted(text) {
			if now := c.targetName(name); now == "" || now == target {
				topics = append(topics, name)
			}
		}
	}
	return topics, ignoreDenial(err)
}
