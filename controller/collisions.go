package controller

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/selection"
)

// collisions returns why some new topics must not be mirrored: a rule gives them a target topic that belongs to another
// source topic. Their records would be mixed, and no failback could separate them again.
//
// A target topic belongs to a source topic that is mirrored, that is about to be added, or that a cutover, a rebuild or an
// operator has stopped. It also belongs to the topic whose old copy it is, whatever the configuration says by now.
func (o *topicOwners) collisions(ctx context.Context, state *coordination.State, added []string) (map[string]string, error) {
	cfg := o.config.Load()
	reasons := map[string]string{}
	if cfg.Merged == nil || len(added) == 0 {
		return reasons, nil
	}

	holders := state.TopicNames()
	for _, name := range slices.Sorted(maps.Keys(state.Excluded)) {
		if cfg.unselected(name) == "" {
			holders = append(holders, name)
		}
	}
	sources := map[string][]string{} // by target topic
	for _, name := range append(holders, added...) {
		target := cfg.TargetName(name)
		sources[target] = append(sources[target], name)
	}
	copied, err := o.copiedTo(ctx, added)
	if err != nil {
		return nil, fmt.Errorf("find out which topics the target topics are copies of: %w", err)
	}

	for _, name := range added {
		target := cfg.TargetName(name)
		if target == "" { // the worker halts such a topic
			continue
		}
		isRival := func(other string) bool { return other != name && !cfg.Merged(name, other) }
		if i := slices.IndexFunc(sources[target], isRival); i >= 0 {
			reasons[name] = selection.CollisionReason(sources[target][i], target) + "; " + selection.CollisionHint(name)
		} else if i = slices.IndexFunc(copied[target], isRival); i >= 0 {
			reasons[name] = fmt.Sprintf("its target topic %s is an old copy of topic %s; delete that copy, %s",
				target, copied[target][i], selection.CollisionHint(name))
		}
	}
	return reasons, nil
}

// copiedTo returns the source topics that the route has copied to the target topics of the given topics, by target topic.
func (o *topicOwners) copiedTo(ctx context.Context, topics []string) (map[string][]string, error) {
	if o.table == nil {
		return map[string][]string{}, nil
	}
	targets := make(map[string]string, len(topics))
	for _, name := range topics {
		targets[name] = o.config.Load().TargetName(name)
	}
	return o.table.Predecessors(ctx, targets)
}
