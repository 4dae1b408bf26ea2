package topics

import (
	"context"
	"fmt"
	"maps"

	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// compactWithDeleteRecords returns the configs with which a topic retains the same records as with
// cleanup.policy=compact, but accepts DeleteRecords. No record is lost if a crash leaves a topic with these configs.
func compactWithDeleteRecords() map[string]string {
	return map[string]string{topicconfig.CleanupPolicy: "compact,delete", topicconfig.RetentionMs: "-1", topicconfig.RetentionBytes: "-1"}
}

// AllowDeleteRecords makes a target topic with cleanup.policy=compact accept DeleteRecords. It returns a *status.HaltError if
// a retry cannot help.
func (m *Manager) AllowDeleteRecords(ctx context.Context, source, target string) error {
	original, err := m.compactedConfigs(ctx, source, target)
	if err == nil && original == nil {
		return status.TargetTopicUnusable.Haltf("the cleanup.policy of target topic %s rejects DeleteRecords (POLICY_VIOLATION) and differs from the source's; add delete to it", target)
	}
	if err == nil {
		err = m.setConfigs(ctx, target, compactWithDeleteRecords())
	}
	if rejected(err) {
		return status.TargetTopicUnusable.Haltf("compacted target topic %s rejects DeleteRecords, and its cleanup.policy cannot be changed: %w", target, err)
	}
	return err
}

// RestoreCleanupPolicy undoes AllowDeleteRecords. The original values are not stored, so it sets the values with which
// the topic would be created. If changed is false, it first checks that the topic has the temporary configs. That check
// is skipped otherwise, because a broker may not show the caller's own change yet.
func (m *Manager) RestoreCleanupPolicy(ctx context.Context, source, target string, changed bool) (err error) {
	defer func() {
		if rejected(err) { // either the change was rejected too, or the topic keeps configs that lose no record
			m.deps.Log.Warn("failed to restore the cleanup.policy of the target topic", "topic", target, "error", err)
			err = nil
		}
	}()
	if !changed {
		configs, errs := m.describeConfigs(ctx, m.deps.TargetAdmin, []string{target})
		for key, value := range compactWithDeleteRecords() {
			if configs[target][key] != value {
				return errs[target]
			}
		}
	}
	original, err := m.compactedConfigs(ctx, source, target)
	if original == nil {
		return err
	}
	return m.setConfigs(ctx, target, original)
}

// compactedConfigs returns the values of the configs that AllowDeleteRecords changes. It returns nil unless the route
// would create the target topic with cleanup.policy=compact.
func (m *Manager) compactedConfigs(ctx context.Context, source, target string) (map[string]string, error) {
	desired, err := m.desiredConfigs(ctx, source, target)
	maps.DeleteFunc(desired, func(key, _ string) bool { return compactWithDeleteRecords()[key] == "" })
	if desired[topicconfig.CleanupPolicy] != "compact" {
		desired = nil
	}
	return desired, err
}

// desiredConfigs returns the configs with which the route would create a target topic.
func (m *Manager) desiredConfigs(ctx context.Context, source, target string) (map[string]string, error) {
	sources := m.describeSources(ctx, Groups{target: {source}})[target]
	if sources.err != nil {
		return nil, fmt.Errorf("read the configs of source topic %s: %w", source, sources.err)
	}
	return m.cfg.Policy.Desired(sources.topics, topicconfig.Target{Partitions: sources.topics[0].Partitions}), nil
}

// setConfigs changes several configs of a target topic at once. Retention must never apply before or after the policy.
func (m *Manager) setConfigs(ctx context.Context, target string, configs map[string]string) error {
	return m.deps.TargetAdmin.AlterTopicConfigs(ctx, map[string]map[string]string{target: configs}, false)[target]
}
