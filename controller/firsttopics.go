package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// addedTopicTimeout limits how long an unreachable offset store delays a request to add a topic.
const addedTopicTimeout = 5 * time.Second

// saveFirstDiscovery stores the topics that the route's first discovery finds. The setting route.start applies only to
// these topics; workers copy all other partitions from their first record. The parameter source holds the partition
// counts of the source cluster, and the parameter found holds the topics that are about to be added.
func (t *Term) saveFirstDiscovery(ctx context.Context, s *coordination.State, source map[string]int32, found []coordination.Topic) error {
	if !t.discovers() || t.deps.Checkpoints == nil || t.discovery.firstSaved.Load() {
		return nil
	}
	r, err := t.deps.Checkpoints.Route(ctx)
	if err != nil {
		return fmt.Errorf("read the result of the first topic discovery from the offset store: %w", err)
	}
	if !r.Discovered {
		// Only a new route waits for its target cluster, so that a wrong address is noticed before anything is stored.
		// A route that has run before must start even if its target is down, because the source may delete records
		// during a long outage.
		if _, err = t.listTopics(ctx, t.deps.Target); err != nil {
			return err
		}
		first, err := t.firstTopics(ctx, s, source, found)
		if err != nil {
			return err
		}
		if err := offsets.SaveFirstDiscovery(ctx, t.deps.Checkpoints, r, first); err != nil {
			return fmt.Errorf("save the result of the first topic discovery to the offset store (required before topics are added): %w", err)
		}
	}
	t.discovery.firstSaved.Store(true)
	return nil
}

// firstTopics returns the partition counts of the topics to which the setting route.start applies. These are the
// mirrored and newly discovered topics without checkpoints. If a mirrored topic has a checkpoint, the route has run
// before, under uReplicator or without topic patterns. The newly discovered topics are then omitted, because this
// is not the route's first start.
func (t *Term) firstTopics(ctx context.Context, s *coordination.State, source map[string]int32, found []coordination.Topic) (map[string]int32, error) {
	first := map[string]int32{}
	for name := range s.Topics {
		if source[name] > 0 {
			first[name] = source[name]
		}
	}
	for _, topic := range found {
		first[topic.Name] = topic.Partitions
	}
	started, err := t.startedTopics(ctx, first)
	if err != nil {
		return nil, err
	}
	ranBefore := slices.ContainsFunc(s.TopicNames(), func(name string) bool { return started[name] })
	maps.DeleteFunc(first, func(name string, _ int32) bool {
		_, mirrored := s.Topics[name]
		return started[name] || ranBefore && !mirrored
	})
	return first, nil
}

// startedTopics returns the topics in counts that have a checkpoint. If a checkpoint is corrupt or lost, it returns all
// topics, so that route.start cannot cause any record to be skipped.
func (t *Term) startedTopics(ctx context.Context, counts map[string]int32) (map[string]bool, error) {
	var parts []route.Partition
	for name, n := range counts {
		for p := range n {
			parts = append(parts, route.Partition{Topic: name, Partition: p})
		}
	}
	stored, err := t.deps.Checkpoints.Load(ctx, parts)
	corrupt := errors.Is(err, offsets.ErrCorrupt)
	if err != nil && !corrupt {
		return nil, fmt.Errorf("load checkpoints: %w", err)
	}
	started := map[string]bool{}
	for _, p := range parts {
		if _, ok := stored[p]; ok || corrupt {
			started[p.Topic] = true
		}
	}
	return started, nil
}

// saveAddedTopic makes route.start apply to a topic that an operator adds after the first discovery. It does nothing
// for a topic that the topic patterns select. Such a topic must start at the same offset whether discovery or the
// operator adds it first.
func (t *Term) saveAddedTopic(ctx context.Context, name string) error {
	_, mirrored := t.cluster.State().Topics[name]
	selected := t.discovers() && t.discovery.config.Load().unselected(name) == ""
	if mirrored || selected || t.deps.Checkpoints == nil || t.deps.Source == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, addedTopicTimeout)
	defer cancel()
	r, err := t.deps.Checkpoints.Route(ctx)
	if err != nil || !r.Discovered {
		return err
	}
	counts, err := t.deps.Source.Counts(ctx, name)
	if err != nil || counts[name] == 0 {
		return err
	}
	started, err := t.startedTopics(ctx, counts)
	if err != nil || started[name] {
		return err
	}
	return offsets.AddFirstTopic(ctx, t.deps.Checkpoints, r, name, counts[name])
}
