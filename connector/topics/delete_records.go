package topics

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// compactWithDeleteRecords returns the configs with which a topic retains the same records as with
// cleanup.policy=compact, but accepts DeleteRecords. No record is lost if a crash leaves a topic with these configs.
func compactWithDeleteRecords() map[string]string {
	return map[string]string{
		topicconfig.CleanupPolicy:  "compact,delete",
		topicconfig.RetentionMs:    "-1",
		topicconfig.RetentionBytes: "-1",
	}
}

func cleanupConfigs() temporaryConfigs {
	values := compactWithDeleteRecords()
	inEffect := func(configs map[string]string) bool {
		for key, value := range values {
			if configs[key] != value {
				return false
			}
		}
		return true
	}
	return temporaryConfigs{name: groupCleanup, keys: slices.Collect(maps.Keys(values)), inEffect: inEffect}
}

// AllowDeleteRecords makes a target topic with cleanup.policy=compact accept DeleteRecords. It returns a
// *status.HaltError if a retry cannot help.
func (m *Manager) AllowDeleteRecords(ctx context.Context, target string) error {
	group := cleanupConfigs()
	now, err := m.observe(ctx, group, target)
	switch policy := now.effective[topicconfig.CleanupPolicy]; {
	case err != nil, group.inEffect(now.effective): // the leader of the partition applies the change a little later
	case policy == "compact":
		err = m.changeTemporarily(ctx, group, target, now, compactWithDeleteRecords())
	default:
		return status.ConfigurationInvalid.Haltf(
			"target topic %s rejects DeleteRecords (POLICY_VIOLATION), although its cleanup.policy is %s", target, policy,
		)
	}
	if rejected(err) {
		return status.ConfigurationInvalid.Haltf(
			"compacted target topic %s rejects DeleteRecords, and its cleanup.policy cannot be changed: %w", target, err,
		)
	}
	return err
}

// RestoreCleanupPolicy undoes the AllowDeleteRecords of any worker. changed is set if the caller may have made the change.
// Without stored values it does nothing, because the temporary values may be the topic's own.
func (m *Manager) RestoreCleanupPolicy(ctx context.Context, target string, changed bool) error {
	_, err := m.restoreOwnValues(ctx, cleanupConfigs(), target, changed)
	if rejected(err) { // either the change was rejected too, or the topic keeps configs that lose no record
		m.deps.Log.Warn("failed to restore the cleanup.policy of the target topic", "topic", target, "error", err)
		return nil
	}
	return err
}

// desiredConfigs returns the configs with which the route would create a target topic.
func (m *Manager) desiredConfigs(ctx context.Context, source, target string) (map[string]string, error) {
	sources := m.describeSources(ctx, Groups{target: {source}})[target]
	if sources.err != nil {
		return nil, fmt.Errorf("read the configs of source topic %s: %w", source, sources.err)
	}
	return sources.policy.Desired(sources.topics, topicconfig.Target{Partitions: sources.topics[0].Partitions}), nil
}
