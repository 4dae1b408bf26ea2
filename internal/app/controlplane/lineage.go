package controlplane

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/ownership"
	"github.com/causeway-mirror/causeway/internal/route"
)

// The lineage record of a target topic also lists its promoted source topics. It is on the target, but outside the state
// topic, so it shows a promotion after the state was lost, truncated or restored from an older backup.

// lineageRenewalInterval is how often the leader commits the lineage records of the promoted topics again, so that they do not expire.
const lineageRenewalInterval = 10 * time.Minute

func (c *Controller) lineageGroup() string { return lineage.Group(c.file.RouteName().String()) }

// changeLineage reads the route's lineage records by target topic, and commits the lineage records that change returns.
func (c *Controller) changeLineage(ctx context.Context, change func(stored map[string]string) map[string]string) error {
	c.lineageMu.Lock()
	defer c.lineageMu.Unlock()
	stored, err := c.deps.Target.Groups.GroupMetadata(ctx, c.lineageGroup())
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
	return c.deps.Target.Groups.CommitGroup(ctx, c.lineageGroup(), commits, true)
}

// ignoreDenial returns nil if the principal may not use the lineage records. It has then not written any.
func ignoreDenial(err error) error {
	if err != nil && errclass.Of(err) == errclass.Authorization {
		return nil
	}
	return err
}

// sourceID returns the ID of the source cluster, or "" if the route has not stored it and the source is unreachable.
func (c *Controller) sourceID(ctx context.Context) string {
	if stored, err := c.deps.Store.Route(ctx); err == nil && stored.SourceCluster != "" {
		return stored.SourceCluster
	}
	ctx, cancel := context.WithTimeout(ctx, coordination.ProbeTimeout)
	defer cancel()
	id, _ := c.deps.Source.Control.ClusterID(ctx)
	return id
}

// MarkPromoted implements cutover.Mirror.
func (m *cutoverMirror) MarkPromoted(ctx context.Context) error {
	return m.controller.recordPromotions(ctx, nil)
}

// renewLineage also records the topics that the route selects and that a route which no longer exists has promoted. Without
// those lineage records, a renamed route would mirror the topics again after the loss of the state.
func (c *Controller) renewLineage(ctx context.Context) (err error) {
	var inherited []cutover.Promotion
	if c.deps.Owners != nil {
		var others map[string]ownership.Other
		others, err = c.deps.Owners.Others(ctx, c.targetName)
		for topic, o := range others {
			if o.Gone && o.Promoted && c.Selects(topic) {
				inherited = append(inherited, cutover.Promotion{Topic: topic, TargetTopic: c.targetName(topic)})
			}
		}
	}
	return errors.Join(err, ignoreDenial(c.recordPromotions(ctx, inherited)))
}

// recordPromotions adds the route's own promotions and the inherited ones to the lineage records.
func (c *Controller) recordPromotions(ctx context.Context, inherited []cutover.Promotion) error {
	if all, _ := c.cutovers.Promotions(); len(all)+len(inherited) == 0 {
		return nil
	}
	source := c.sourceID(ctx)
	return c.changeLineage(ctx, func(stored map[string]string) map[string]string {
		current, _ := c.cutovers.Promotions() // again under the lock, because a failback may have ended a promotion
		all := slices.Concat(inherited, current)
		changed := map[string]string{}
		for i := range all {
			target := all[i].TargetTopic
			own := lineage.Promotion{Cluster: source, Topic: all[i].Topic, Plan: all[i].Plan}
			others := slices.DeleteFunc(lineage.Promoted(stored[target]), func(p lineage.Promotion) bool { return p.Topic == own.Topic && p.From(source) })
			stored[target] = lineage.WithPromoted(stored[target], append(others, own))
			changed[target] = stored[target]
		}
		return changed
	})
}

// endPromotions records in the lineage records that a failback has ended the promotion of topics. The entries stay, so that
// a restore can recognize an ended promotion.
func (c *Controller) endPromotions(ctx context.Context, topics map[string]int32) error {
	source := c.sourceID(ctx)
	return ignoreDenial(c.changeLineage(ctx, func(stored map[string]string) map[string]string {
		changed := map[string]string{}
		for target, text := range stored {
			all := lineage.Promoted(text)
			for i, p := range all {
				if _, resumed := topics[p.Topic]; resumed && p.From(source) {
					all[i].Ended = true
					changed[target] = lineage.WithPromoted(text, all)
				}
			}
		}
		return changed
	}))
}

// DeleteLoopMarkers implements cutover.Mirror. The lineage records keep their promotions.
func (m *cutoverMirror) DeleteLoopMarkers(ctx context.Context, targets []string) error {
	err := ignoreDenial(m.controller.changeLineage(ctx, func(stored map[string]string) map[string]string {
		changed := map[string]string{}
		for _, target := range targets {
			if stored[target] != "" {
				changed[target] = lineage.WithPromoted("", lineage.Promoted(stored[target]))
			}
		}
		return changed
	}))
	if err != nil {
		return fmt.Errorf("delete the route's lineage records on the target: %w", err)
	}
	return nil
}

// readPromotions returns the promotions in the lineage records of a group that concern the route's source and target topics, by source topic.
func (c *Controller) readPromotions(ctx context.Context, group string) (map[string]lineage.Promotion, error) {
	stored, err := c.deps.Target.Groups.GroupMetadata(ctx, group)
	own := map[string]lineage.Promotion{}
	source := sync.OnceValue(func() string { return c.sourceID(ctx) })
	for target, text := range stored {
		for _, p := range lineage.Promoted(text) {
			if now := c.targetName(p.Topic); (now == "" || now == target) && p.From(source()) && (own[p.Topic].Topic == "" || !p.Ended) {
				own[p.Topic] = p
			}
		}
	}
	return own, err
}

// Marks implements cutover.Mirror.
func (m *cutoverMirror) Marks(ctx context.Context) (map[string]lineage.Promotion, error) {
	promotions, err := m.controller.readPromotions(ctx, m.controller.lineageGroup())
	return promotions, ignoreDenial(err)
}

// MarkedTopics implements cutover.Mirror. The latest promotion of a topic decides, because a route that was removed cannot
// end its own.
func (m *cutoverMirror) MarkedTopics(ctx context.Context, allRoutes bool) (topics []string, err error) {
	stopped, err := m.OnlyMarked(ctx) // it includes the topics that an operator has added
	names := []string{m.controller.lineageGroup()}
	latest := map[string]lineage.Promotion{}
	if err == nil && allRoutes {
		names, err = m.controller.deps.Target.Groups.Groups(ctx, lineage.GroupPrefix)
	}
	for _, group := range slices.DeleteFunc(names, func(name string) bool { return !lineage.HoldsRecords(name) }) {
		promotions, err := m.controller.readPromotions(ctx, group)
		if ignoreDenial(err) != nil {
			return nil, err
		}
		for name, p := range promotions {
			if p.Plan >= latest[name].Plan {
				latest[name] = p
			}
		}
	}
	for name, p := range latest {
		if !p.Ended && (m.controller.Selects(name) || stopped[name].Partitions > 0) {
			topics = append(topics, name)
		}
	}
	return topics, ignoreDenial(err)
}

// lineagePromoted implements controller.Deps.LineagePromoted.
func (c *Controller) lineagePromoted(ctx context.Context) (topics []string, err error) {
	promotions, err := c.readPromotions(ctx, c.lineageGroup())
	if err != nil && ignoreDenial(err) == nil && c.file.Start == connector.StartTarget {
		c.deps.Events.Emit(events.Event{
			Type:     events.LoopsUnseen,
			Severity: events.Warning,
			Reason:   err.Error(),
			Message: "cannot read this route's lineage records on the target, so `--start target` also resumes topics that were " +
				"promoted before the state was lost; " + controller.ExcludeRemedy,
		})
	}
	for name, p := range promotions {
		if !p.Ended {
			topics = append(topics, name)
		}
	}
	return topics, ignoreDenial(err)
}

// lineageTopics implements backup.Features.CopiedTopics. Another deployment can have a route with the same name and other
// topics, so a topic counts only if this route selects it, or if the lineage record was written with this route's patterns.
func (c *Controller) lineageTopics(ctx context.Context) (map[string]bool, error) {
	stored, err := c.deps.Target.Groups.GroupMetadata(ctx, c.lineageGroup())
	if err != nil {
		return nil, ignoreDenial(err)
	}
	source := c.sourceID(ctx)
	include := c.topicKeys.Load().Include

	topics := map[string]bool{}
	for target, text := range stored {
		record, _ := lineage.Parse(text) // an invalid lineage record is empty
		copiesHere := func(topic string) bool {
			name := c.targetName(topic)
			return name == "" || name == target
		}

		for _, hop := range lineage.Fresh(record.Hops) {
			samePatterns := hop.Selection != nil && slices.Equal(hop.Selection.Include, include)
			sameSource := source == "" || hop.Cluster == source
			if sameSource && copiesHere(hop.Topic) && (samePatterns || c.Selects(hop.Topic)) {
				topics[hop.Topic] = false
			}
		}
		for _, p := range record.Promoted {
			_, copied := topics[p.Topic]
			if !p.Ended && p.From(source) && copiesHere(p.Topic) && (copied || c.Selects(p.Topic)) {
				topics[p.Topic] = true
			}
		}
	}
	return topics, nil
}
