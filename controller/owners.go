package controller

import (
	"context"
	"sync/atomic"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/ownership"
	"github.com/causeway-mirror/causeway/internal/route"
)

// topicOwners is the leader's access to the records of which route copies a topic (see package ownership). The workers
// claim the topics that they start. The leader records the other changes.
type topicOwners struct {
	table  *ownership.Table // nil if no other route can write to the target
	config *atomic.Pointer[Discovery]
}

// release records that the route no longer copies topics.
func (o *topicOwners) release(ctx context.Context, topics []string, promoted bool) error {
	if o.table == nil {
		return nil
	}
	return o.table.Release(ctx, topics, promoted)
}

// others returns the other routes that have copied source topics to the target topics of this route, by topic.
func (o *topicOwners) others(ctx context.Context) (map[string]ownership.Other, error) {
	targetName := o.config.Load().TargetName
	if o.table == nil || targetName == nil {
		return map[string]ownership.Other{}, nil
	}
	return o.table.Others(ctx, targetName)
}

// settings returns the settings that topics have in the other routes that own them.
func (o *topicOwners) settings(ctx context.Context, topics []coordination.Topic) (map[string]route.TopicSettings, error) {
	targetName := o.config.Load().TargetName
	if o.table == nil || targetName == nil {
		return map[string]route.TopicSettings{}, nil
	}

	targets := make(map[string]string, len(topics))
	for _, topic := range topics {
		targets[topic.Name] = targetName(topic.Name)
	}
	return o.table.Settings(ctx, targets)
}

// rejectTaken returns a *route.InvalidError if another route copies a topic to the same target topic.
func (o *topicOwners) rejectTaken(ctx context.Context, name string) error {
	targetName := o.config.Load().TargetName
	if o.table == nil || targetName == nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, addedTopicTimeout)
	defer cancel()
	// After an error, the topic is added. The worker checks it again before it starts.
	conflicts, _ := o.table.Conflicts(ctx, map[string]string{name: targetName(name)})
	if err := conflicts[name]; err != nil {
		return &route.InvalidError{Key: "topic", Value: name, Reason: err.Error()}
	}
	return nil
}

// claimReturned makes the route the owner of the topics of a failback.
func (o *topicOwners) claimReturned(ctx context.Context, counts map[string]int32) error {
	targetName := o.config.Load().TargetName
	if o.table == nil || targetName == nil {
		return nil
	}

	targets := make(map[string]string, len(counts))
	for name := range counts {
		targets[name] = targetName(name)
	}
	return o.table.ClaimReturned(ctx, targets)
}

// forgetDeleted deletes the owner records of the topics that have left the route and that the source no longer has. An
// unhealthy cluster may omit topics from its metadata, so a topic must be missing from two lists.
func (o *topicOwners) forgetDeleted(ctx context.Context, before, now map[string]int32) {
	if o.table != nil && len(before) > 0 && len(now) > 0 {
		// After an error, the next discovery repeats the call.
		_ = o.table.Forget(ctx, func(topic string) bool { return before[topic] == 0 && now[topic] == 0 })
	}
}
