package topics

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/kafka/provision"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// errReadAgain delays the start until a later attempt, so that the partitions start with the new configs.
var errReadAgain = errors.New("the configs of the target topic have just been changed")

// BeforeFirstRecord checks the target topics to which the route is about to write its first records. Mirrored records
// can be old, so a topic with a shorter retention would delete them before config sync has run.
//
//   - If the topic has another writer, an operator must raise its limits.
//   - If the route manages the topic alone, BeforeFirstRecord raises the limits.
//   - If the route has created the topic or could not raise a limit, and the effective configs still delete records earlier
//     than the source, an operator must decide.
//   - Any other topic starts, and the ConflictMonitor reports the conflict. A route without config sync changes no config.
//
// It returns the source topics that must not start yet. The error is a *status.HaltError if an operator has to act.
func (m *Manager) BeforeFirstRecord(ctx context.Context, pairs []*Pair) (held map[string]error) {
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
	view := m.newSyncView(ctx)
	groups := Groups{}
	targets := map[string]*Pair{}
	for _, p := range pairs {
		if !m.cfg.Policy.Enabled && !view.records()[p.Mapping.Target].MayOwn(p.Target.ID) {
			continue
		}
		groups[p.Mapping.Target] = append(groups[p.Mapping.Target], p.Mapping.Source)
		targets[p.Mapping.Target] = p
	}

	if len(groups) == 0 {
		return nil
	}

	held = map[string]error{}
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
	conflicts := policy.Conflicts(sources.topics, target)
	if len(conflicts) == 0 {
		return nil
	}

	writer, err := view.otherWriter(name, sources)
	if err = unlessRejected(err); err != nil {
		return err
	}
	prerequisites := policy.Prerequisites(sources.topics, target)
	if writer != "" && policy.Enabled {
		return m.hold(name, writer, prerequisites)
	}

	settings, failed := m.deps.TargetAdmin.DescribeTopicSettings(ctx, nil, name)
	if failed[name] != nil {
		return unlessRejected(failed[name])
	}
	records, err := topicconfig.Records(m.deps.Store).Get(ctx, []string{name})
	if err != nil {
		return fmt.Errorf("read whether the route has created target topic %s: %w", name, err)
	}
	set := settings[name].Overrides
	created := records[name].Owns(pair.Target.ID, set)

	isPolicy := func(c topicconfig.Conflict) bool { return c.Key == topicconfig.CleanupPolicy }
	_, raisesPolicy := policy.Raises(sources.topics, target)[topicconfig.CleanupPolicy]
	var raised provision.Result
	switch {
	case created && !raisesPolicy && slices.ContainsFunc(topicconfig.Deleting(conflicts), isPolicy):
		// The target has not accepted the policy. An unlimited retention would hide that, and the topic would grow for ever.
	case policy.Enabled && policy.MayChange(created, writer):
		if raised, err = m.raiseBeforeStart(ctx, name, topicPair{sources, target, pair.Target.ID}); err != nil {
			return err
		}
	case !created && records[name].SuggestsOtherCreator(set):
		// Two routes often start together, and the one that has created the topic may not have a lineage record yet.
		return m.hold(name, "its timestamp configs show that another route has created it", prerequisites)
	}

	for _, conflict := range topicconfig.Deleting(conflicts) {
		difference, notRaised := raised.Difference(conflict.Key)
		if created || notRaised {
			return m.holdUnapplied(name, conflict, cmp.Or(difference.Reason, "the target has not applied that value"))
		}
	}
	return nil
}

// raiseBeforeStart returns errReadAgain if it has changed a config. Otherwise the result has the changes that the target
// has not applied.
func (m *Manager) raiseBeforeStart(ctx context.Context, name string, pair topicPair) (provision.Result, error) {
	raised := m.raise(ctx, map[string]topicPair{name: pair})[name]
	switch {
	case unlessRejected(raised.Err) != nil:
		return raised.Result, fmt.Errorf("change the configs of target topic %s: %w", name, raised.Err)
	case len(raised.applied) > 0:
		return raised.Result, errReadAgain
	}
	return raised.Result, nil
}

// holdUnapplied returns the error of a topic that would lose records because the target does not apply a config.
func (m *Manager) holdUnapplied(name string, conflict topicconfig.Conflict, reason string) error {
	return status.ConfigConflict.Haltf(
		"target topic %s has %s=%s, which %s; to accept that, add the config to route.sync.configs.exclude; "+
			"otherwise let the target allow %s, and run `%s` (%s)",
		name, conflict.Key, conflict.Value, conflict.Reason, conflict.Want,
		topicconfig.AlterCommand(m.cfg.TargetBootstrap, name, map[string]string{conflict.Key: conflict.Want}), reason,
	)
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
