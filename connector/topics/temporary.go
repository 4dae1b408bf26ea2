package topics

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// A padding changes some configs of a target topic temporarily. The topic's own values can differ from its source's, for
// example after a rebuild, so they are stored before the change. Any worker can then restore them after a crash.
//
// A row is never deleted, and temporary values are never stored. Workers therefore need no coordination, although a broker
// can show one worker the old values after another worker has changed them.

// temporaryConfigs is a group of configs that a padding changes together.
type temporaryConfigs struct {
	name string
	keys []string
	// inEffect reports whether the effective configs of a topic have the temporary values.
	inEffect func(configs map[string]string) bool
}

// ownValues is a row of the table "own-configs". docs/development/formats.md describes the format.
type ownValues struct {
	TopicID route.TopicID `json:"topic_id,omitzero"`
	// Set has the configs of the group that are set on the topic. The topic inherits the others from its broker.
	Set map[string]string `json:"set"`
}

// The names of the groups, which are part of the stored format.
const (
	groupCleanup       = "cleanup"
	groupCompactionLag = "compaction-lag"
)

func ownValuesIn(store offsets.DocumentStore) offsets.Table[ownValues] {
	return offsets.Table[ownValues]{Store: store, Name: "own-configs"}
}

func (m *Manager) ownValues() offsets.Table[ownValues] { return ownValuesIn(m.deps.Store) }

// FollowOwnConfigs is the ownership.Follow of the configs that a padding has replaced.
func FollowOwnConfigs(ctx context.Context, from, to offsets.DocumentStore, targets map[string]string) error {
	var keys []string
	for _, target := range targets {
		for _, group := range []string{groupCleanup, groupCompactionLag} {
			keys = append(keys, temporaryConfigs{name: group}.rowKey(target))
		}
	}
	return ownValuesIn(from).CopyTo(ctx, to, keys)
}

func (g temporaryConfigs) rowKey(target string) string { return g.name + "/" + target }

// observed is what a broker shows of a target topic.
type observed struct {
	ownValues

	effective map[string]string
}

func (m *Manager) observe(ctx context.Context, g temporaryConfigs, target string) (observed, error) {
	meta, err := m.deps.Target.Metadata(ctx, target)
	if err != nil {
		return observed{}, err
	}
	if err := meta.Topics[target].Err; err != nil {
		return observed{}, err
	}
	settings, errs := m.deps.TargetAdmin.DescribeTopicSettings(ctx, m.cfg.Policy.Keys(), target)
	if errs[target] != nil {
		return observed{}, errs[target]
	}

	set := settings[target].Overrides
	maps.DeleteFunc(set, func(key, _ string) bool { return !slices.Contains(g.keys, key) })
	return observed{ownValues{TopicID: meta.Topics[target].ID, Set: set}, settings[target].Effective}, nil
}

// changeTemporarily stores the topic's own values, and then sets the temporary ones.
func (m *Manager) changeTemporarily(
	ctx context.Context, g temporaryConfigs, target string, now observed, values map[string]string,
) error {
	if !g.inEffect(now.effective) {
		replace := func(string, ownValues, bool) (ownValues, bool) { return now.ownValues, true }
		if err := m.ownValues().Update(ctx, []string{g.rowKey(target)}, replace); err != nil {
			return fmt.Errorf("store the configs of target topic %s before the padding changes them: %w", target, err)
		}
	}
	return m.setConfigs(ctx, target, values)
}

// restoreOwnValues undoes the changeTemporarily of any worker. changed is set if the caller may have made a change,
// which a broker may not show yet. Values that an operator has set in the meantime are kept.
//
// unknown is true if the topic has temporary values, but this route has not stored its own.
func (m *Manager) restoreOwnValues(
	ctx context.Context, configSet temporaryConfigs, target string, changed bool,
) (unknown bool, err error) {
	now, err := m.observe(ctx, configSet, target)
	if err != nil {
		return false, err
	}

	temporary := configSet.inEffect(now.effective)
	if !temporary && !changed {
		return false, nil
	}

	rows, err := m.ownValues().Get(ctx, []string{configSet.rowKey(target)})
	if err != nil {
		return false, fmt.Errorf("read the stored configs of target topic %s: %w", target, err)
	}
	own, stored := rows[configSet.rowKey(target)]
	if !stored || own.TopicID.Differs(now.TopicID) {
		return temporary, nil
	}
	if !temporary && !maps.Equal(own.Set, now.Set) {
		return false, nil
	}

	values := map[string]string{}
	for _, key := range configSet.keys {
		values[key] = admin.Inherit
	}
	maps.Copy(values, own.Set)
	return false, m.setConfigs(ctx, target, values)
}

// setConfigs changes several configs of a target topic at once. Retention must never apply before or after the policy.
func (m *Manager) setConfigs(ctx context.Context, target string, configs map[string]string) error {
	return m.deps.TargetAdmin.AlterTopicConfigs(ctx, map[string]map[string]string{target: configs}, false)[target]
}
