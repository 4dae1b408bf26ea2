package topics

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// errUnconfirmed delays the start until a later attempt, which reads the new configs and so confirms the change.
var errUnconfirmed = errors.New("the brokers have not confirmed the new configs of the target topic yet")

// BeforeFirstRecord checks the target topics to which the route is about to write its first records. Mirrored records
// can be old, so a topic with a shorter retention would delete them before config sync has run.
//
//   - If the topic has another writer, an operator must raise its limits, and the error is a *status.HaltError.
//   - If the route manages the topic alone, BeforeFirstRecord raises the limits.
//   - Any other topic starts, and the ConflictMonitor reports the conflict. So do all topics of a route without config
//     sync, which leaves the configs to the operator.
//
// It returns the source topics that must not start yet. Call it after the route has written its lineage records, because
// they keep the config sync of another route from reverting the operator's change.
func (m *Manager) BeforeFirstRecord(ctx context.Context, pairs []*Pair) (held map[string]error) {
	if !m.cfg.Policy.Enabled {
		return nil
	}
	held = map[string]error{}
	pairs = slices.DeleteFunc(slices.Clone(pairs), func(p *Pair) bool { return p.Configs == nil })
	for chunk := range slices.Chunk(pairs, MaxPerRequest) {
		maps.Copy(held, m.prepareChunk(ctx, chunk))
	}
	return held
}

func (m *Manager) prepareChunk(ctx context.Context, pairs []*Pair) (held map[string]error) {
	ctx, cancel := context.WithTimeout(ctx, m.cfg.RequestTimeout)
	defer cancel()
	groups := Groups{}
	targets := map[string]*Pair{}
	for _, p := range pairs {
		groups[p.Mapping.Target] = append(groups[p.Mapping.Target], p.Mapping.Source)
		targets[p.Mapping.Target] = p
	}

	held = map[string]error{}
	view := m.newSyncView(ctx)
	for name, sources := range m.describeSources(ctx, groups) {
		if err := m.prepareTarget(ctx, view, targets[name], sources); err != nil {
			for _, source := range groups[name] {
				held[source] = err
			}
		}
	}
	return held
}

// prepareTarget returns why the route must not write to the target topic of a pair yet, or nil.
func (m *Manager) prepareTarget(ctx context.Context, view syncView, pair *Pair, sources sourceSet) error {
	name := pair.Mapping.Target
	policy := sources.policy
	if sources.err != nil {
		return unlessRejected(sources.err)
	}
	target := topicconfig.Target{Partitions: int32(len(pair.Target.Partitions)), Configs: pair.Configs}
	raises := policy.Raises(sources.topics, target)
	prerequisites := policy.Prerequisites(sources.topics, target)
	if len(raises)+len(prerequisites) == 0 {
		return nil
	}

	writer, err := view.otherWriter(name, sources)
	if err = unlessRejected(err); err != nil {
		return err
	}
	if writer != "" {
		return m.hold(name, writer, prerequisites)
	}

	settings, failed := m.deps.TargetAdmin.DescribeTopicSettings(ctx, nil, name)
	if failed[name] != nil {
		return unlessRejected(failed[name])
	}
	record, err := topicconfig.Records(m.deps.Store).Get(ctx, []string{name})
	if err != nil {
		return fmt.Errorf("read whether the route has created target topic %s: %w", name, err)
	}
	switch set := settings[name].Overrides; {
	case policy.ExistingTopics || record[name].Owns(pair.Target.ID, set):
		return m.raise(ctx, pair, raises)
	case record[name].SuggestsOtherCreator(set):
		// Two routes often start together, and the one that has created the topic may not have a lineage record yet.
		return m.hold(name, "its timestamp configs show that another route has created it", prerequisites)
	}
	return nil
}

// unlessRejected drops an error that a retry cannot resolve. A route may run without the ACLs for topic configs and for
// lineage records, and reports that elsewhere.
func unlessRejected(err error) error {
	if rejected(err) {
		return nil
	}
	return err
}

// hold returns the error of a topic with another writer, or nil if there are no prerequisites.
func (m *Manager) hold(name, writer string, prerequisites []topicconfig.Conflict) error {
	if len(prerequisites) == 0 {
		return nil
	}
	first := prerequisites[0]
	return status.ConfigConflict.Haltf(
		"target topic %s has another writer (%s), and its %s=%s %s; mirroring starts after you run `%s`; %s",
		name, writer, first.Key, first.Value, first.Reason,
		topicconfig.AlterCommand(m.cfg.TargetBootstrap, name, topicconfig.Resolving(prerequisites)),
		topicconfig.IntendedHint,
	)
}

// raise changes the configs of a pair's target topic. If the target rejects them, waiting cannot help, and the topic starts.
func (m *Manager) raise(ctx context.Context, pair *Pair, changes map[string]string) error {
	if len(changes) == 0 {
		return nil
	}
	name := pair.Mapping.Target
	m.mu.Lock()
	repeated := maps.Equal(m.raised[name], changes)
	delete(m.raised, name)
	m.mu.Unlock()
	if repeated { // a broker can accept a value and apply another one, which must not delay the start forever
		return nil
	}

	err := m.deps.TargetAdmin.AlterTopicConfigs(ctx, map[string]map[string]string{name: changes}, false)[name]
	if rejected(err) {
		m.deps.Log.Warn("failed to change the configs of a target topic", "topic", name, "error", err)
		return nil
	}
	if err != nil {
		return fmt.Errorf("change the configs of target topic %s: %w", name, err)
	}

	m.mu.Lock()
	m.raised[name] = changes
	m.mu.Unlock()

	var texts []string
	for _, key := range slices.Sorted(maps.Keys(changes)) {
		texts = append(texts, fmt.Sprintf("%s=%s (was %s)", key, changes[key], pair.Configs[key]))
	}
	m.deps.Events.EmitStored(events.Event{
		Type:     events.ConfigSynced,
		Severity: events.Info,
		Topic:    pair.Mapping.Source,
		Message:  "a config of the target topic was changed",
		Reason:   fmt.Sprintf("set %s on target topic %s before the route's first record", strings.Join(texts, ", "), name),
	})
	return errUnconfirmed
}
