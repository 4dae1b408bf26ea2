package state

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
)

func exportTopics(_ context.Context, from source, into *Snapshot) error {
	if from.purpose == ForMigration { // a backup has its own check for completeness
		for name := range from.current.Unreadable {
			return from.current.CheckTopic(name)
		}
	}

	into.Topics = []Topic{}
	for _, name := range from.current.TopicNames() {
		stored := from.current.Topics[name]
		topic := Topic{Topic: name, Partitions: stored.Partitions, Origin: stored.Origin}
		if from.purpose == ForBackup {
			exportAssignment(from.current, &topic)
			if settings := from.current.Settings[name]; !settings.IsZero() {
				topic.Settings = &settings
			}
		}
		into.Topics = append(into.Topics, topic)
	}
	return nil
}

// exportAssignment fills the owners, the blacklisted partitions and the pins of a topic.
func exportAssignment(current *coordination.State, into *Topic) {
	stored := current.Topics[into.Topic]
	into.Owners = map[int32]string{}
	for partition := range stored.Partitions {
		if owner := stored.Owner(partition); owner != "" {
			into.Owners[partition] = owner
		}
		if stored.Blacklisted(partition) {
			into.Off = append(into.Off, partition)
		}
		if worker := current.Pins[route.Partition{Topic: into.Topic, Partition: partition}]; worker != "" {
			if into.Pins == nil {
				into.Pins = map[int32]string{}
			}
			into.Pins[partition] = worker
		}
	}
}

func validateTopics(s *Snapshot) error {
	for _, topic := range s.Topics {
		if err := topic.validate(); err != nil {
			return err
		}
	}
	return nil
}

// validate returns *route.InvalidError if the topic is invalid.
func (t Topic) validate() error {
	if err := coordination.ValidateTopic(t.Topic, t.Partitions); err != nil {
		return err
	}
	for _, p := range slices.Concat(t.Off, slices.Collect(maps.Keys(t.Owners)), slices.Collect(maps.Keys(t.Pins))) {
		if p < 0 || p >= t.Partitions {
			return &route.InvalidError{
				Key:    "partition",
				Value:  p,
				Reason: fmt.Sprintf("topic %s has %d partitions", t.Topic, t.Partitions),
			}
		}
	}
	for p, worker := range t.Pins {
		if worker == "" {
			return &route.InvalidError{Key: "pins", Value: p, Reason: "must name a worker"}
		}
	}
	if t.Settings != nil {
		if err := t.Settings.Validate(); err != nil {
			return fmt.Errorf("settings of topic %s: %w", t.Topic, err)
		}
	}
	return nil
}

func subtractTopics(s, existing *Snapshot) (err error) {
	key := func(t Topic) string { return t.Topic }
	equal := func(a, b Topic) bool { return a.Partitions == b.Partitions && a.Origin == b.Origin }
	s.Topics, err = subtractList("topic", s.Topics, existing.Topics, key, equal)
	return err
}

func addTopics(ctx context.Context, to Backend, s *Snapshot) error {
	if to.Guard != nil {
		return to.Guard.AddTopics(ctx, s.Topics)
	}
	unassigned := make([]coordination.Topic, len(s.Topics))
	for i, topic := range s.Topics {
		unassigned[i] = coordination.Topic{
			Name:       topic.Topic,
			Partitions: topic.Partitions,
			Origin:     topic.Origin,
			Assigned:   coordination.Assignment{},
		}
	}
	return to.Cluster.Create(ctx, unassigned...)
}
