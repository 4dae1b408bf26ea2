package controlplane

import (
	"context"
	"fmt"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/deadletter"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/route"
)

// deadLetters implements api.DeadLetterStore.
type deadLetters struct {
	log      hclog.Logger
	term     controller.CurrentTerm
	template string            // route.dead_letter.topic
	queue    *deadletter.Queue // nil without the target cluster
}

func newDeadLetters(f *config.Route, target *clients.Set, term controller.CurrentTerm, log hclog.Logger) *deadLetters {
	return &deadLetters{log: log, term: term, template: f.DeadLetter.Topic, queue: newDeadLetterQueue(f, target)}
}

// newDeadLetterQueue returns nil if the target cluster is not configured.
func newDeadLetterQueue(f *config.Route, target *clients.Set) *deadletter.Queue {
	if target == nil {
		return nil
	}
	return deadletter.NewQueue(f.RouteName().String(), target.Control, target.Groups)
}

// RetryDeadLetters implements api.DeadLetterStore.
func (d *deadLetters) RetryDeadLetters(ctx context.Context, topic string) (letters api.DeadLetters, err error) {
	letters.Topic = topic
	letters.DeadLetterTopic = deadletter.Topic(d.template, topic)
	if err = d.check(topic); err != nil {
		return letters, err
	}

	letters.Result, err = d.queue.Replay(ctx, topic, letters.DeadLetterTopic)
	if letters.Replayed > 0 || letters.Rejected > 0 {
		d.log.Info("retried dead letters", "topic", topic, "dead_letter_topic", letters.DeadLetterTopic,
			"replayed", letters.Replayed, "rejected", letters.Rejected)
		if err != nil {
			err = fmt.Errorf("the replay failed after %d dead letters were written and %d were rejected again: %w",
				letters.Replayed, letters.Rejected, err)
		}
	}
	return letters, err
}

// DeadLetters implements api.DeadLetterStore.
func (d *deadLetters) DeadLetters(ctx context.Context, topic string) ([]deadletter.Letter, error) {
	if err := d.check(topic); err != nil {
		return nil, err
	}
	return d.queue.List(ctx, topic, deadletter.Topic(d.template, topic))
}

// check returns an error unless the topic is mirrored and its dead letters can be read.
func (d *deadLetters) check(topic string) error {
	term, err := d.term()
	if err != nil {
		return err
	}
	if _, _, err = term.Topics.Topic(topic); err != nil {
		return err
	}
	if d.queue == nil {
		return fmt.Errorf("%w: the target cluster is not configured on the controller", route.ErrUnsupported)
	}
	return nil
}
