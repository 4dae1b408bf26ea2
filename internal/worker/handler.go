package worker

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/statemodel"
)

const (
	// saveFromTimeout is how long an offset reset waits to save the producer epoch in the stored reset command.
	saveFromTimeout   = 5 * time.Second
	commandRetryDelay = time.Second
)

// dataPath applies settings and commands. *connector.Commands implements it.
type dataPath interface {
	Configure(topic string, t route.TopicSettings)
	Has(p route.Partition) bool
	Retry(p route.Partition) bool
	Reset(ctx context.Context, p route.Partition, r connector.Reset) error
}

// clusterHandler implements coordination.Handler for every coordination backend. The methods Reset, Suspend and Resume
// come from the embedded state model.
type clusterHandler struct {
	*statemodel.Model

	data     dataPath
	log      hclog.Logger
	agree    func(route.Fingerprints)       // receives the leader's fingerprints after each change
	started  chan struct{}                  // signals that a partition has started, which a command may be waiting for
	settings map[string]route.TopicSettings // the topic settings that were last applied
}

func newHandler(model *statemodel.Model, data dataPath, log hclog.Logger) *clusterHandler {
	return &clusterHandler{Model: model, data: data, log: log.Named("commands"), started: make(chan struct{}, 1)}
}

// Transition implements coordination.Handler.
func (h *clusterHandler) Transition(ctx context.Context, p route.Partition, from, to string) error {
	err := h.Model.Transition(ctx, p, statemodel.State(from), statemodel.State(to))
	if to == coordination.Online {
		backoff.Wake(h.started)
	}
	return err
}

// Configure implements coordination.Handler.
func (h *clusterHandler) Configure(settings map[string]route.TopicSettings) {
	published := false
	apply := func(key string, t route.TopicSettings) {
		if route.IsFingerprint(key) {
			published = true
		} else {
			h.data.Configure(key, t)
		}
	}
	for key := range h.settings {
		if _, ok := settings[key]; !ok {
			apply(key, route.TopicSettings{})
		}
	}
	for key, t := range settings {
		if !t.Equal(h.settings[key]) {
			apply(key, t)
		}
	}
	if published {
		h.agree(route.PublishedFingerprints(settings))
	}
	h.settings = settings
}

// ServeCommands implements coordination.Handler. It executes the commands of the partitions that run on this worker,
// one at a time for each partition. Other commands stay pending.
func (h *clusterHandler) ServeCommands(ctx context.Context, commands coordination.Commands) error {
	var work sync.WaitGroup
	defer work.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	running := map[route.Partition]bool{}
	ended := make(chan route.Partition)
	for {
		select {
		case <-commands.Changed():
		case <-h.started:
		case p := <-ended:
			delete(running, p)
		case <-ctx.Done():
			return ctx.Err()
		}
		pending, err := commands.Pending(ctx)
		if err != nil {
			return err
		}
		for _, c := range pending {
			if running[c.Partition] || !h.data.Has(c.Partition) {
				continue
			}
			running[c.Partition] = true
			work.Go(func() {
				h.run(ctx, commands, c)
				select {
				case ended <- c.Partition:
				case <-ctx.Done():
				}
			})
		}
	}
}

// run executes a command and marks it as completed. After a retriable error the command stays pending.
func (h *clusterHandler) run(ctx context.Context, commands coordination.Commands, c coordination.Command) {
	log := h.log.With("partition", c.Partition.String(), "command", c.String())
	rejection := ""
	err := h.execute(ctx, commands, &c)
	if connector.ResetRejected(err) { // the connector has already reported the rejection as an event
		rejection = err.Error()
		err = nil
	}
	if err == nil {
		err = commands.Complete(ctx, c, rejection)
	}
	switch {
	case ctx.Err() != nil:
	case err == nil && rejection != "":
		log.Warn("command rejected", "error", rejection)
	case err == nil:
		log.Info("command executed")
	case errors.Is(err, route.ErrConflict):
		log.Info("the admin command was replaced or removed in the meantime")
	default:
		log.Warn("command failed; retrying", "error", err, "backoff", commandRetryDelay)
		backoff.Sleep(ctx, commandRetryDelay)
	}
}

func (h *clusterHandler) execute(ctx context.Context, commands coordination.Commands, c *coordination.Command) error {
	if c.To == nil {
		h.data.Retry(c.Partition)
		return nil
	}
	saveFrom := func(ctx context.Context, from route.ProducerEpoch) error {
		ctx, cancel := context.WithTimeout(ctx, saveFromTimeout)
		defer cancel()
		return commands.SaveFrom(ctx, c, from)
	}
	return h.data.Reset(ctx, c.Partition, connector.Reset{To: *c.To, From: c.From, SaveFrom: saveFrom})
}
