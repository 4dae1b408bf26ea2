package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
)

// assigner adds topics to the assignment and removes them. It keeps the fingerprints and the owner records consistent
// with the assignment. Its callers decide whether a topic should be mirrored.
type assigner struct {
	events         *events.Log
	cluster        coordination.Cluster
	writer         *writer
	planner        *planner
	agreement      *agreement
	owners         *topicOwners
	checkAuthority func() error // see Deps.CheckAuthority
}

// create assigns and creates new topics. The caller must hold the write lock.
func (a *assigner) create(ctx context.Context, state *coordination.State, topics ...coordination.Topic) error {
	if a.checkAuthority != nil {
		if err := a.checkAuthority(); err != nil {
			return err
		}
	}
	for _, topic := range topics {
		if _, ok := state.Topics[topic.Name]; ok {
			return &route.ExistsError{Topic: topic.Name}
		}
		if state.Unreadable[topic.Name] {
			return state.CheckTopic(topic.Name)
		}
	}

	if err := a.inheritSettings(ctx, topics); err != nil {
		return err
	}
	if err := a.agreement.publishLocked(ctx, state, topics); err != nil {
		return err
	}
	return a.cluster.Create(ctx, a.planner.place(state, topics)...)
}

// adopt adds discovered topics to the route. An operator may have added or removed some of these topics since they were
// listed. adopt therefore skips the topics that are now excluded. If one of the topics already exists, adopt adds the
// others one at a time.
func (a *assigner) adopt(ctx context.Context, found []coordination.Topic) error {
	err := a.writer.change(ctx, func(state *coordination.State) error {
		found = slices.DeleteFunc(found, func(topic coordination.Topic) bool { return state.Excluded[topic.Name] })
		return a.create(ctx, state, found...)
	})
	switch _, exists := errors.AsType[*route.ExistsError](err); {
	case exists && len(found) > 1:
		errs := make([]error, len(found))
		for i, topic := range found {
			errs[i] = a.adopt(ctx, []coordination.Topic{topic})
		}
		return errors.Join(errs...)
	case exists:
		return nil
	case err != nil:
		return fmt.Errorf("add %d discovered topics: %w", len(found), err)
	}

	for _, topic := range found {
		e := events.Event{Type: events.TopicDiscovered, Severity: events.Info, Topic: topic.Name}
		e.Message = fmt.Sprintf("topic %s with %d partitions was discovered", topic.Name, topic.Partitions)
		a.events.Emit(e)
	}
	return nil
}

// drop removes topics from the assignment. It changes the owner records first, so that the call can be repeated after a
// failure, and so that no other route can take over a topic that is being promoted. The caller must hold the write lock.
func (a *assigner) drop(ctx context.Context, promoted bool, topics ...string) error {
	if err := a.owners.release(ctx, topics, promoted); err != nil {
		return err
	}
	return a.cluster.Drop(ctx, topics...)
}

// stop excludes topics from discovery and removes them from the assignment. It is idempotent.
func (a *assigner) stop(ctx context.Context, promoted bool, topics []string) error {
	return a.writer.change(ctx, func(state *coordination.State) error {
		if err := a.cluster.Exclude(ctx, true, topics...); err != nil {
			return fmt.Errorf("exclude the topics from discovery: %w", err)
		}
		assigned := slices.DeleteFunc(slices.Clone(topics), func(name string) bool {
			return isNotFound(state.CheckTopic(name))
		})
		if len(assigned) == 0 {
			return nil
		}
		return a.drop(ctx, promoted, assigned...)
	})
}
