package controlplane

import (
	"context"
	"fmt"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/deadletter"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
)

// newDeadLetterQueue returns nil if the target cluster is not configured.
func (c *Controller) newDeadLetterQueue() *deadletter.Queue {
	target := c.deps.Target
	name := c.file.RouteName().String()
	if target == nil {
		return nil
	}
	var claim func(ctx context.Context, source string, id int64) error
	if c.file.Loops == config.LoopsDrop {
		// The route in the opposite direction must recognize the producer ID of a replay, or it would copy the replayed
		// dead letters back to their source.
		claim = func(ctx context.Context, source string, id int64) error {
			return lineage.Claim(ctx, target.Groups, name, source, id)
		}
	}
	return deadletter.NewQueue(name, target.Control, target.Groups, claim)
}

// RetryDeadLetters implements api.DeadLetterStore.
func (c *Controller) RetryDeadLetters(ctx context.Context, topic string) (r api.DeadLetters, err error) {
	r.Topic = topic
	r.DeadLetterTopic = deadletter.Topic(c.file.DeadLetter.Topic, topic)
	if err = c.checkDeadLetters(topic); err != nil {
		return r, err
	}
	r.Result, err = c.deadLetters.Replay(ctx, topic, r.DeadLetterTopic)
	if r.Replayed > 0 || r.Rejected > 0 {
		c.deps.Log.Named("letters").Info("retried dead letters", "topic", topic, "dead_letter_topic", r.DeadLetterTopic,
			"replayed", r.Replayed, "rejected", r.Rejected)
		if err != nil {
			err = fmt.Errorf("the replay failed after %d dead letters were written and %d were rejected again: %w", r.Replayed, r.Rejected, err)
		}
	}
	return r, err
}

// DeadLetters implements api.DeadLetterStore.
func (c *Controller) DeadLetters(ctx context.Context, topic string) ([]deadletter.Letter, error) {
	if err := c.checkDeadLetters(topic); err != nil {
		return nil, err
	}
	return c.deadLetters.List(ctx, topic, deadletter.Topic(c.file.DeadLetter.Topic, topic))
}

// checkDeadLetters returns an error unless the topic is mirrored and its dead letters can be read.
func (c *Controller) checkDeadLetters(topic string) error {
	t, err := c.Term()
	if err != nil {
		return err
	}
	if _, _, err = t.Topic(topic); err == nil && c.deadLetters == nil {
		return fmt.Errorf("%w: the target cluster is not configured on the controller", route.ErrUnsupported)
	}
	return err
}
