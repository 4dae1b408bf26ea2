package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/state"
	"github.com/causeway-mirror/causeway/offsets"
)

// restore is the state.Guard of one call of Service.Restore.
type restore struct {
	deps       *Deps
	savedRoute string // the name of the route in the backup

	storeAdded bool
	outdated   []route.Partition // the partitions whose checkpoints in the backup are too old
	result     Restored
}

// Exclude stops and excludes topics, except those that an operator or a failback has added since the backup.
// Discovery adds a topic whose exclusion was lost, so other discovered topics are stopped.
func (r *restore) Exclude(ctx context.Context, names []string) (err error) {
	var failedBack []string
	if r.deps.FailedBack != nil && len(names) > 0 {
		failedBack, err = r.deps.FailedBack(ctx)
		if err != nil {
			return fmt.Errorf("restore the exclusions: %w", err)
		}
	}

	topics := r.deps.Cluster.State().Topics
	addedSince := func(name string) bool {
		topic, mirrored := topics[name]
		return mirrored && (topic.Origin != coordination.OriginDiscovered || slices.Contains(failedBack, name))
	}
	if err := r.deps.Leader.StopTopics(ctx, false, slices.DeleteFunc(slices.Clone(names), addedSince)); err != nil {
		return fmt.Errorf("restore the exclusions: %w", err)
	}
	return nil
}

// AddStore restores the checkpoint store. A store that does not fit this route causes only a warning, because the
// topics of a backup may still be useful for another route.
func (r *restore) AddStore(ctx context.Context, contents *offsets.Contents) error {
	if r.deps.Store == nil {
		r.warnStoreOmitted(fmt.Errorf("%w: they belong to route %s with its state in Kafka or in a directory",
			route.ErrUnsupported, r.savedRoute))
		return nil
	}

	outdated, err := r.deps.Store.restore(ctx, contents)
	if errors.Is(err, route.ErrUnsupported) {
		r.warnStoreOmitted(err)
		return nil
	}
	if err != nil {
		return err
	}
	r.outdated = outdated
	r.storeAdded = true
	return nil
}

func (r *restore) warnStoreOmitted(reason error) {
	warning := "the checkpoints and the promotions were not restored: " + reason.Error()
	r.result.Warnings = append(r.result.Warnings, warning)
}

// StoreAdded implements state.Guard.
func (r *restore) StoreAdded() bool { return r.storeAdded }

// AddTopics stops the running topics that the restored store shows to be promoted. It then restores the topics that
// are neither deselected nor promoted.
func (r *restore) AddTopics(ctx context.Context, topics []state.Topic) error {
	if r.storeAdded {
		if err := r.stopPromoted(ctx); err != nil {
			return err
		}
	}

	names := make([]string, len(topics))
	for i := range topics {
		names[i] = topics[i].Topic
	}
	promoted, err := r.deps.Leader.Promoted(ctx, names)
	if err != nil {
		return err
	}

	for _, topic := range topics {
		if reason := r.deps.Leader.SkipReason(topic.Topic, topic.Origin, promoted[topic.Topic]); reason != "" {
			r.reportSkipped(topic.Topic, reason)
			continue
		}
		if err := r.addTopic(ctx, topic); err != nil {
			return fmt.Errorf("restore topic %s: %w", topic.Topic, err)
		}
	}
	return nil
}

func (r *restore) stopPromoted(ctx context.Context) error {
	promoted, err := r.deps.Leader.Promoted(ctx, r.deps.Cluster.State().TopicNames())
	if err != nil {
		return err
	}

	// Both steps run even if one fails, because each stops other topics to which applications already write.
	storedErr := r.deps.Leader.StopTopics(ctx, true, slices.Collect(maps.Keys(promoted)))
	lostErr := r.deps.Leader.StopLostPromotions(ctx)
	return errors.Join(storedErr, lostErr)
}

func (r *restore) reportSkipped(topic, reason string) {
	message := "topic " + topic + " of the backup was not restored"
	r.result.Warnings = append(r.result.Warnings, message+": "+reason)
	r.result.Skipped = append(r.result.Skipped, topic)
	r.deps.Events.Emit(events.Event{
		Type:     events.TopicDeselected,
		Severity: events.Warning,
		Topic:    topic,
		Reason:   reason,
		Message:  message,
	})
}

// addTopic restores one topic. It writes the pins first, and creates the topic with its partitions
// already blacklisted, so that a paused partition never runs, even briefly.
func (r *restore) addTopic(ctx context.Context, saved state.Topic) error {
	return r.deps.Leader.Change(ctx, func(current *coordination.State) error {
		if current.Unreadable[saved.Topic] {
			return current.CheckTopic(saved.Topic)
		}
		for n, worker := range saved.Pins {
			if p := (route.Partition{Topic: saved.Topic, Partition: n}); current.Pins[p] == "" {
				if err := r.deps.Cluster.Pin(ctx, p, worker); err != nil {
					return err
				}
			}
		}

		topic, err := r.mergeTopic(current, saved)
		if err != nil {
			return err
		}
		if _, exists := current.Topics[saved.Topic]; exists {
			return r.deps.Cluster.Write(ctx, []coordination.Topic{topic})
		}
		var existsErr *route.ExistsError
		if err = r.deps.Cluster.Create(ctx, topic); errors.As(err, &existsErr) {
			return fmt.Errorf("%w: %w", route.ErrConflict, err)
		}
		return err
	})
}

// mergeTopic returns the stored topic merged with its backup. A partition is marked as blacklisted in the entry of its
// owner, so mergeTopic returns *route.InvalidError if a blacklisted partition has no owner.
func (r *restore) mergeTopic(current *coordination.State, saved state.Topic) (coordination.Topic, error) {
	topic := current.Topics[saved.Topic].Clone()
	topic.Name = saved.Topic
	topic.Partitions = max(topic.Partitions, saved.Partitions)
	topic.Origin = cmp.Or(topic.Origin, saved.Origin)
	for p, owner := range saved.Owners {
		if topic.Owner(p) == "" && current.Workers[owner].Usable() {
			topic.Assigned[p] = map[string]string{owner: coordination.Online}
		}
	}

	topic = r.deps.Leader.Place(current, topic)
	for _, p := range saved.Off {
		owner := cmp.Or(topic.Owner(p), saved.Owners[p])
		if owner == "" {
			return coordination.Topic{}, &route.InvalidError{
				Key:    "partition",
				Value:  p,
				Reason: "cannot be blacklisted, because the partition needs an owner and no worker is available",
			}
		}
		topic.Assigned[p] = map[string]string{owner: coordination.Offline}
	}
	return topic, nil
}

// concurrentResets limits the reset commands that a restore stores at the same time.
const concurrentResets = 64

// resetOutdated resets the partitions that have no usable checkpoint to the last record of the target. A partition
// stays halted if that record has no unique match in the source. A pending command of an operator is kept.
func (r *restore) resetOutdated(ctx context.Context) error {
	if len(r.outdated) == 0 {
		return nil
	}
	pending, err := r.deps.Cluster.Pending(ctx)
	if err != nil {
		return err
	}
	parts := slices.DeleteFunc(r.outdated, func(p route.Partition) bool {
		hasCommand := slices.ContainsFunc(pending, func(c coordination.Command) bool { return c.Partition == p })
		return hasCommand || r.deps.Cluster.State().CheckPartition(p) != nil
	})
	if len(parts) == 0 {
		return nil
	}

	r.result.Warnings = append(r.result.Warnings, fmt.Sprintf("the checkpoints of %s, such as %s, are too old; "+
		"they resume after the last record of the target, or stay halted if the source has no unique match for it",
		human.Plural(len(parts), "partition"), parts[0]))

	to, _ := route.ParseOffsetSpec("target") // a constant
	var resets errgroup.Group
	resets.SetLimit(concurrentResets)
	for _, p := range parts {
		resets.Go(func() error { return r.deps.Cluster.Command(ctx, p, route.Command{To: &to}) })
	}
	return resets.Wait()
}
