package controller

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/deadletter"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/loops"
)

// deadLetterStore lists and retries dead letters. It connects for each request, because requests are rare.
type deadLetterStore struct {
	mirrored func(topic string) error // fails for a topic that is not mirrored
	target   endpoint
	pattern  string // of the dead-letter topics' names
	route    string
	drops    bool // the route back must know what is put back for this route's, or it copies it to where it came from
	log      hclog.Logger
	turn     chan struct{}
}

func newDeadLetterStore(s *settings, c *controller.Controller, log hclog.Logger) *deadLetterStore {
	mirrored := func(topic string) error {
		t, err := c.Term()
		if err != nil {
			return err
		}
		_, _, err = t.Topic(topic)
		return err
	}
	return &deadLetterStore{mirrored: mirrored, target: s.target, pattern: s.deadLetter, route: s.route.String(), drops: s.dropsLoops, log: log, turn: make(chan struct{}, 1)}
}

// RetryDeadLetters implements api.DeadLetterStore.
func (o *deadLetterStore) RetryDeadLetters(ctx context.Context, topic string) (api.DeadLetters, error) {
	did := api.DeadLetters{Topic: topic, DeadLetterTopic: deadletter.Topic(o.pattern, topic)}
	select {
	case o.turn <- struct{}{}:
	default:
		return did, fmt.Errorf("%w: %w", control.ErrAlready, deadletter.ErrBusy)
	}
	defer func() { <-o.turn }()
	var r deadletter.Result
	err := o.open(ctx, topic, func(box *deadletter.Box) (err error) {
		r, err = box.PutBack(ctx, topic, did.DeadLetterTopic)
		return err
	})
	did.PutBack, did.Refused, did.Foreign = r.PutBack, r.Refused, r.Foreign
	if r.PutBack > 0 || r.Refused > 0 {
		o.log.Info("retried dead letters", "topic", topic, "dead_letter_topic", did.DeadLetterTopic, "put_back", r.PutBack, "refused", r.Refused)
		if err != nil {
			err = fmt.Errorf("after %d records were written and %d were rejected again: %w", r.PutBack, r.Refused, err)
		}
	}
	return did, err
}

// DeadLetters implements api.DeadLetterStore.
func (o *deadLetterStore) DeadLetters(ctx context.Context, topic string) ([]api.DeadLetter, error) {
	var all []api.DeadLetter
	err := o.open(ctx, topic, func(box *deadletter.Box) error {
		found, err := box.List(ctx, topic, deadletter.Topic(o.pattern, topic))
		for i := range found {
			l := &found[i]
			all = append(all, api.DeadLetter{
				DeadLetterTopic: l.At.Topic, DeadLetterPartition: l.At.Partition, DeadLetterOffset: int64(l.Offset),
				Topic: l.From.Source.Topic, Partition: l.From.Source.Partition, Offset: int64(l.From.Offset),
				TargetTopic: l.From.Target.Topic, TargetPartition: l.From.Target.Partition,
				Reason: l.From.Reason, Time: l.Buried, Timestamp: l.Time, Bytes: l.Bytes,
			})
		}
		return err
	})
	return all, err
}

// open lets something be done with the route's letters over connections of its own.
func (o *deadLetterStore) open(ctx context.Context, topic string, do func(*deadletter.Box) error) error {
	if err := o.mirrored(topic); err != nil {
		return err
	}
	if !o.target.known() {
		return fmt.Errorf("%w: the target cluster is not configured on the controller", control.ErrImpossible)
	}
	cfg, err := o.target.config(ctx)
	if err != nil {
		return err
	}
	cfg = cfg.WithRole(cluster.RoleTarget)
	client, err := wire.NewClient(cfg, o.log)
	if err != nil {
		return fmt.Errorf("cluster %s: %w", cfg.Name, err)
	}
	defer client.Close()
	admin := cluster.NewAdmin(cfg, o.log)
	err = do(deadletter.NewBox(o.route, client, admin, o.claiming(admin)))
	if closeErr := admin.Close(); closeErr != nil {
		o.log.Debug("connection of administration did not close well", "err", closeErr)
	}
	if errors.Is(err, deadletter.ErrNone) {
		return fmt.Errorf("%w: %w", control.ErrNotFound, err)
	}
	return err
}

// claiming is what makes the producer id of letters known to the route back; nil where none must know.
func (o *deadLetterStore) claiming(target loops.MarkerStore) func(ctx context.Context, source string, id int64) error {
	if !o.drops {
		return nil
	}
	return func(ctx context.Context, source string, id int64) error {
		return loops.Claim(ctx, target, o.route, source, id)
	}
}
