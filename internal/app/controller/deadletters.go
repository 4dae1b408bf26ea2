package controller

import (
	"context"
	"fmt"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/app/httpd"
	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/deadletter"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/loops"
)

// postOffice puts the dead letters of the route back, one call at a time. It connects for each: this is rare.
type postOffice struct {
	target  endpoint
	pattern string // of the dead-letter topics' names
	route   string
	drops   bool // the route back must know what is put back for this route's, or it copies it to where it came from
	log     hclog.Logger
	turn    chan struct{}
}

func newPostOffice(s *settings, log hclog.Logger) *postOffice {
	return &postOffice{target: s.target, pattern: s.deadLetter, route: s.route.String(), drops: s.dropsLoops, log: log, turn: make(chan struct{}, 1)}
}

func (o *postOffice) putBack(ctx context.Context, topic string) (api.DeadLetters, error) {
	did := api.DeadLetters{Topic: topic, DeadLetterTopic: deadletter.Topic(o.pattern, topic)}
	if !o.target.known() {
		return did, fmt.Errorf("%w: the controller was not told where the target is", control.ErrImpossible)
	}
	select {
	case o.turn <- struct{}{}:
	default:
		return httpd.DeadLetters(o.log, did, deadletter.Result{}, deadletter.ErrBusy)
	}
	defer func() { <-o.turn }()
	var r deadletter.Result
	err := o.open(ctx, func(box *deadletter.Box) (err error) {
		r, err = box.PutBack(ctx, topic, did.DeadLetterTopic)
		return err
	})
	return httpd.DeadLetters(o.log, did, r, err)
}

// list gives the letters of a source topic that were not put back.
func (o *postOffice) list(ctx context.Context, topic string) ([]api.DeadLetter, error) {
	if !o.target.known() {
		return nil, fmt.Errorf("%w: the controller was not told where the target is", control.ErrImpossible)
	}
	var found []deadletter.Letter
	err := o.open(ctx, func(box *deadletter.Box) (err error) {
		found, err = box.List(ctx, topic, deadletter.Topic(o.pattern, topic))
		return err
	})
	return httpd.ListDeadLetters(found, err)
}

// open lets something be done with the route's letters over connections of its own.
func (o *postOffice) open(ctx context.Context, do func(*deadletter.Box) error) error {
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
	return err
}

// claiming is what makes the producer id of letters known to the route back; nil where none must know.
func (o *postOffice) claiming(target loops.Notes) func(ctx context.Context, source string, id int64) error {
	if !o.drops {
		return nil
	}
	return func(ctx context.Context, source string, id int64) error {
		return loops.Claim(ctx, target, o.route, source, id)
	}
}
