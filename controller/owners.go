package controller

import (
	"context"

	"github.com/causeway-mirror/causeway/internal/route"
)

// The workers claim the topics that they start (see package ownership). The leader records the other changes.

// drop removes topics from the assignment. It changes the owner records first, so that the call can be repeated after a
// failure, and so that no other route can take over a topic that is being promoted.
func (t *Term) drop(ctx context.Context, promoted bool, topics ...string) error {
	if t.deps.Owners != nil {
		if err := t.deps.Owners.Release(ctx, topics, promoted); err != nil {
			return err
		}
	}
	return t.cluster.Drop(ctx, topics...)
}

// rejectTaken returns a *route.InvalidError if another route copies a topic to the same target topic.
func (t *Term) rejectTaken(ctx context.Context, name string) error {
	targetName := t.discovery.config.Load().TargetName
	if t.deps.Owners == nil || targetName == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, addedTopicTimeout)
	defer cancel()
	// After an error, the topic is added. The worker checks it again before it starts.
	if reason, _ := t.deps.Owners.Conflict(ctx, map[string]string{name: targetName(name)}); reason != "" {
		return &route.InvalidError{Key: "topic", Value: name, Reason: reason}
	}
	return nil
}

// claimReturned makes the route the owner of the topics of a failback.
func (t *Term) claimReturned(ctx context.Context, counts map[string]int32) error {
	targetName := t.discovery.config.Load().TargetName
	if t.deps.Owners == nil || targetName == nil {
		return nil
	}
	targets := make(map[string]string, len(counts))
	for name := range counts {
		targets[name] = targetName(name)
	}
	return t.deps.Owners.ClaimReturned(ctx, targets)
}

// forgetDeleted deletes the owner records of the topics that have left the route and that the source no longer has. An
// unhealthy cluster may omit topics from its metadata, so a topic must be missing from two lists.
func (t *Term) forgetDeleted(ctx context.Context, before, now map[string]int32) {
	if t.deps.Owners != nil && len(before) > 0 && len(now) > 0 {
		// After an error, the next discovery repeats the call.
		_ = t.deps.Owners.Forget(ctx, func(topic string) bool { return before[topic] == 0 && now[topic] == 0 })
	}
}
