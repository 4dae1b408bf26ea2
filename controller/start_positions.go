package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// startPositions records to which topics the setting route.start applies. That setting can skip records, so it must not
// apply to a topic that this route or another route has copied before.
type startPositions struct {
	cluster      coordination.Cluster
	config       *atomic.Pointer[Discovery]
	source       Kafka
	target       Kafka
	checkpoints  Checkpoints
	owners       *topicOwners
	predecessors *predecessors

	firstSaved atomic.Bool // the result of the route's first discovery is already in the checkpoint store
}

// saveFirstDiscovery stores the topics that the route's first discovery finds. The setting route.start applies only to
// these topics; workers copy all other partitions from their first record. The parameter source holds the partition
// counts of the source cluster, and the parameter found holds the topics that are about to be added.
func (s *startPositions) saveFirstDiscovery(
	ctx context.Context, state *coordination.State, source map[string]int32, found []coordination.Topic,
) error {
	if !s.config.Load().usesPatterns() || s.checkpoints == nil || s.firstSaved.Load() {
		return nil
	}
	stored, err := s.checkpoints.Route(ctx)
	if err != nil {
		return fmt.Errorf("read the result of the first topic discovery from the checkpoint store: %w", err)
	}
	if stored.Discovered {
		s.firstSaved.Store(true)
		return nil
	}

	// Only a new route waits for its target cluster, so that a wrong address is noticed before anything is stored.
	// A route that has run before must start even if its target is down, because the source may delete records
	// during a long outage.
	if _, err = listTopics(ctx, s.target); err != nil {
		return err
	}

	var first map[string]int32 // stays empty for a renamed route, which has had its first start
	renamed, err := s.predecessors.inherit(ctx, found)
	if err != nil {
		return err
	}
	if !renamed {
		if first, err = s.firstTopics(ctx, state, source, found); err != nil {
			return err
		}
	}

	if err := offsets.SaveFirstDiscovery(ctx, s.checkpoints, stored, first); err != nil {
		return fmt.Errorf("save the result of the first topic discovery to the checkpoint store "+
			"(required before topics are added): %w", err)
	}
	s.firstSaved.Store(true)
	return nil
}

// firstTopics returns the partition counts of the topics to which the setting route.start applies. These are the
// mirrored and newly discovered topics without checkpoints. If a mirrored topic has a checkpoint, the route has run
// before, under uReplicator or without topic patterns. The newly discovered topics are then omitted, because this
// is not the route's first start.
func (s *startPositions) firstTopics(
	ctx context.Context, state *coordination.State, source map[string]int32, found []coordination.Topic,
) (map[string]int32, error) {
	first := map[string]int32{}
	for name := range state.Topics {
		if source[name] > 0 {
			first[name] = source[name]
		}
	}
	for _, topic := range found {
		first[topic.Name] = topic.Partitions
	}

	started, err := s.startedTopics(ctx, first)
	if err != nil {
		return nil, err
	}
	ranBefore := slices.ContainsFunc(state.TopicNames(), func(name string) bool { return started[name] })
	maps.DeleteFunc(first, func(name string, _ int32) bool {
		_, mirrored := state.Topics[name]
		return started[name] || ranBefore && !mirrored
	})
	return first, nil
}

// startedTopics returns the topics in counts that have a checkpoint, or that another route has copied. If a checkpoint is
// corrupt or lost, it returns all topics, so that route.start cannot cause any record to be skipped.
func (s *startPositions) startedTopics(ctx context.Context, counts map[string]int32) (map[string]bool, error) {
	var parts []route.Partition
	for name, n := range counts {
		for p := range n {
			parts = append(parts, route.Partition{Topic: name, Partition: p})
		}
	}

	stored, err := s.checkpoints.Load(ctx, parts)
	corrupt := errors.Is(err, offsets.ErrCorrupt)
	if err != nil && !corrupt {
		return nil, fmt.Errorf("load checkpoints: %w", err)
	}
	others, err := s.owners.others(ctx)
	if err != nil {
		return nil, err
	}

	started := map[string]bool{}
	for _, p := range parts {
		if _, ok := stored[p]; ok || corrupt || others[p.Topic].Route != "" {
			started[p.Topic] = true
		}
	}
	return started, nil
}

// saveAddedTopic makes route.start apply to a topic that an operator adds after the first discovery. It does nothing
// for a topic that the topic patterns select. Such a topic must start at the same offset whether discovery or the
// operator adds it first.
func (s *startPositions) saveAddedTopic(ctx context.Context, name string) error {
	_, mirrored := s.cluster.State().Topics[name]
	selected := s.config.Load().discovers(name)
	if mirrored || selected || s.checkpoints == nil || s.source == nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, addedTopicTimeout)
	defer cancel()
	r, err := s.checkpoints.Route(ctx)
	if err != nil || !r.Discovered {
		return err
	}
	counts, err := s.source.Counts(ctx, name)
	if err != nil || counts[name] == 0 {
		return err
	}
	started, err := s.startedTopics(ctx, counts)
	if err != nil || started[name] {
		return err
	}
	return offsets.AddFirstTopics(ctx, s.checkpoints, map[string]int32{name: counts[name]})
}
