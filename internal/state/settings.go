package state

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
)

// This file holds the decisions of operators: pauses and rate limits, exclusions, balancing and pending commands.

func exportSettings(_ context.Context, from source, into *Snapshot) error {
	if from.purpose == ForMigration {
		into.Settings = settingsToMigrate(from.current)
		return nil
	}

	into.Settings = OperatorSettings(from.current.Settings)
	for name := range from.current.Topics { // a backup has these settings in Topic.Settings
		delete(into.Settings, name)
	}
	return nil
}

// OperatorSettings returns the settings of a route without the empty entries and those that belong to the leader.
func OperatorSettings(all map[string]route.TopicSettings) map[string]route.TopicSettings {
	selected := maps.Clone(all)
	maps.DeleteFunc(selected, func(name string, settings route.TopicSettings) bool {
		return settings.IsZero() || validateSettingsKey(name) != nil
	})
	return selected
}

func settingsToMigrate(current *coordination.State) map[string]route.TopicSettings {
	all := current.SettingsWithPauses() // the assignment is not migrated
	maps.DeleteFunc(all, func(name string, settings route.TopicSettings) bool {
		return settings.IsZero() || route.IsFingerprint(name) // the next leader publishes its own fingerprints
	})
	return all
}

// validateSettingsKey accepts the keys that an operator can set. The leader stores its own entries under other keys.
func validateSettingsKey(name string) error {
	if name == route.AllTopics {
		return nil
	}
	return coordination.ValidateTopic(name, 0)
}

func validateSettings(s *Snapshot) error {
	for name, settings := range s.Settings {
		if err := settings.Validate(); err != nil {
			return err
		}
		if err := validateSettingsKey(name); err != nil {
			return err
		}
	}
	return nil
}

func subtractSettings(s, existing *Snapshot) (err error) {
	s.Settings, err = subtractMap("settings of topic", s.Settings, existing.Settings, route.TopicSettings.Equal)
	return err
}

func addSettings(ctx context.Context, to Backend, s *Snapshot) error {
	all := map[string]route.TopicSettings{}
	maps.Copy(all, s.Settings)
	for _, topic := range s.Topics {
		if topic.Settings != nil {
			all[topic.Topic] = *topic.Settings
		}
	}

	for name, settings := range all {
		if !to.Cluster.State().Settings[name].IsZero() {
			continue
		}
		err := to.Cluster.Configure(ctx, name, func(stored *route.TopicSettings) { *stored = settings.Clone() })
		if err != nil {
			return fmt.Errorf("store the settings of topic %s: %w", name, err)
		}
	}
	return nil
}

func exportExclusions(_ context.Context, from source, into *Snapshot) error {
	into.Excluded = slices.AppendSeq([]string{}, maps.Keys(from.current.Excluded))
	slices.Sort(into.Excluded)
	return nil
}

func validateExclusions(s *Snapshot) error {
	for _, name := range s.Excluded {
		if err := coordination.ValidateTopic(name, 0); err != nil {
			return err
		}
	}
	return nil
}

func subtractExclusions(s, existing *Snapshot) (err error) {
	key := func(name string) string { return name }
	equal := func(a, b string) bool { return a == b }
	s.Excluded, err = subtractList("removed topic", s.Excluded, existing.Excluded, key, equal)
	return err
}

func addExclusions(ctx context.Context, to Backend, s *Snapshot) error {
	if to.Guard != nil {
		return to.Guard.Exclude(ctx, s.Excluded)
	}
	for _, name := range s.Excluded {
		if err := to.Cluster.Exclude(ctx, true, name); err != nil {
			return err
		}
	}
	return nil
}

func exportBalancing(_ context.Context, from source, into *Snapshot) error {
	into.BalancingOff = !from.current.Balancing
	into.Draining = []string{}
	for _, id := range slices.Sorted(maps.Keys(from.current.Workers)) {
		if from.current.Workers[id].Draining {
			into.Draining = append(into.Draining, id)
		}
	}
	return nil
}

func addBalancing(ctx context.Context, to Backend, s *Snapshot) error {
	if s.BalancingOff && to.Cluster.State().Balancing {
		if err := to.Cluster.SetBalancing(ctx, false); err != nil {
			return fmt.Errorf("store the setting that disables balancing: %w", err)
		}
	}

	for _, id := range s.Draining {
		err := to.Cluster.Drain(ctx, id, true)
		_, neverJoined := errors.AsType[*route.NotFoundError](err)
		if err != nil && !neverJoined {
			return fmt.Errorf("store the draining state of worker %s: %w", id, err)
		}
	}
	return nil
}

func exportCommands(ctx context.Context, from source, into *Snapshot) error {
	pending, err := from.Cluster.Pending(ctx)
	if err != nil {
		return err
	}
	into.Commands = map[route.Partition]route.Command{}
	for _, command := range pending {
		into.Commands[command.Partition] = command.Command
	}
	return nil
}

func subtractCommands(s, existing *Snapshot) (err error) {
	equal := func(a, b route.Command) bool { return a.String() == b.String() }
	s.Commands, err = subtractMap("command for", s.Commands, existing.Commands, equal)
	return err
}

func addCommands(ctx context.Context, to Backend, s *Snapshot) error {
	for partition, command := range s.Commands {
		if err := to.Cluster.Command(ctx, partition, command); err != nil {
			return err
		}
	}
	return nil
}
