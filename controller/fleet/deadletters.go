package fleet

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/deadletter"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/loops"
)

// deadLetterStore lists and retries dead letters.
type deadLetterStore struct {
	mirrored func(topic string) error // returns an error if the topic is not mirrored
	target   *clients.Set             // may be nil
	pattern  string                   // name pattern of the dead-letter topics
	route    string
	// drops is true if the setting route.loops is "drop". The route in the opposite direction must then recognize
	// replayed dead letters as records of this route, or it would copy them back to their source.
	drops     bool
	log       hclog.Logger
	replaying chan struct{}
}

func (c *Controller) newDeadLetterStore() *deadLetterStore {
	mirrored := func(topic string) error {
		t, err := c.Term()
		if err != nil {
			return err
		}
		_, _, err = t.Topic(topic)
		return err
	}
	return &deadLetterStore{
		mirrored: mirrored, target: c.deps.Target, pattern: c.file.Route.DeadLetter.Topic, route: c.file.RouteName().String(),
		drops: c.file.Route.Loops == config.LoopsDrop, log: c.deps.Log.Named("letters"), replaying: make(chan struct{}, 1),
	}
}

// RetryDeadLetters implements api.DeadLetterStore.
func (o *deadLetterStore) RetryDeadLetters(ctx context.Context, topic string) (api.DeadLetters, error) {
	result := api.DeadLetters{Topic: topic, DeadLetterTopic: deadletter.Topic(o.pattern, topic)}
	select {
	case o.replaying <- struct{}{}:
	default:
		return result, fmt.Errorf("%w: %w", control.ErrAlready, deadletter.ErrBusy)
	}
	defer func() { <-o.replaying }()
	var r deadletter.Result
	err := o.open(topic, func(queue *deadletter.Queue) (err error) {
		r, err = queue.Replay(ctx, topic, result.DeadLetterTopic)
		return err
	})
	result.Replayed, result.Rejected, result.Foreign = r.Replayed, r.Rejected, r.Foreign
	if r.Replayed > 0 || r.Rejected > 0 {
		o.log.Info("retried dead letters", "topic", topic, "dead_letter_topic", result.DeadLetterTopic, "replayed", r.Replayed, "rejected", r.Rejected)
		if err != nil {
			err = fmt.Errorf("the replay failed after %d dead letters were written and %d were rejected again: %w", r.Replayed, r.Rejected, err)
		}
	}
	return result, err
}

// DeadLetters implements api.DeadLetterStore.
func (o *deadLetterStore) DeadLetters(ctx context.Context, topic string) ([]api.DeadLetter, error) {
	var all []api.DeadLetter
	err := o.open(topic, func(queue *deadletter.Queue) error {
		found, err := queue.List(ctx, topic, deadletter.Topic(o.pattern, topic))
		for i := range found {
			l := &found[i]
			all = append(all, api.DeadLetter{
				DeadLetterTopic: l.At.Topic, DeadLetterPartition: l.At.Partition, DeadLetterOffset: int64(l.Offset),
				Topic: l.From.Source.Topic, Partition: l.From.Source.Partition, Offset: int64(l.From.Offset),
				TargetTopic: l.From.Target.Topic, TargetPartition: l.From.Target.Partition,
				Reason: l.From.Reason, Time: l.WrittenAt, Timestamp: l.Time, Bytes: l.Bytes,
			})
		}
		return err
	})
	return all, err
}

// open calls do with the route's dead-letter queue.
func (o *deadLetterStore) open(topic string, do func(*deadletter.Queue) error) error {
	if err := o.mirrored(topic); err != nil {
		return err
	}
	if o.target == nil {
		return fmt.Errorf("%w: the target cluster is not configured on the controller", control.ErrUnsupported)
	}
	err := do(deadletter.NewQueue(o.route, o.target.Control, o.target.Groups, o.claimFunc(o.target.Groups)))
	if errors.Is(err, deadletter.ErrNoTopic) {
		return fmt.Errorf("%w: %w", control.ErrNotFound, err)
	}
	return err
}

// claimFunc returns a function that publishes the producer ID of a dead-letter replay. The route in the opposite
// direction uses this producer ID to filter out the replayed records. claimFunc returns nil unless the setting
// route.loops is "drop".
func (o *deadLetterStore) claimFunc(target loops.MarkerStore) func(ctx context.Context, source string, id int64) error {
	if !o.drops {
		return nil
	}
	return func(ctx context.Context, source string, id int64) error {
		return loops.Claim(ctx, target, o.route, source, id)
	}
}
