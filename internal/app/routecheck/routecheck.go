package routecheck

import (
	"context"
	"errors"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
)

// Checker is a route check.
type Checker = coordination.RouteCheck

// Probe reads a cluster ID.
type Probe = coordination.Probe

// ClusterID returns a function that reads the Kafka cluster ID. The function opens a new broker connection for each
// call.
func ClusterID(cfg cluster.Config) Probe {
	return func(ctx context.Context) (string, error) {
		client, err := wire.NewClient(cfg, hclog.NewNullLogger()) // the data path reports connection errors
		if err != nil {
			return "", err
		}
		defer client.Close()
		return client.ClusterID(ctx)
	}
}

// New returns the checker for a process. The configuration file f must be validated. h is nil if the process does not
// have the topic mapping file.
func New(store coordination.RouteStore, f *config.File, h *handler.Handler, log hclog.Logger) Checker {
	c := Checker{
		Store: store, Route: coordination.Route{Rename: f.RenamePattern()}, Log: log,
		Source: ClusterID(f.Route.Source), Target: ClusterID(f.Route.Target),
	}
	switch {
	case f.OnZooKeeper():
		c.Route.Group = f.Group()
	case f.OnDisk():
		c.Route.ID, c.Hint = f.Route.ID, mismatchHint("state directory (--state)")
	default:
		c.Route.ID, c.Hint = f.Route.ID, mismatchHint("coordination.name (--name)")
	}
	filter, _ := f.Filter() // ValidateRoute has already reported any error
	c.TargetTopic = func(topic string) string {
		// Skip topics that the configuration does not select, because an operator may remove a topic's mapping together
		// with its include pattern. Admit checks the topics that were added by hand.
		if h == nil || filter.Exclusion(topic) != "" || len(f.Route.Topics.Include) > 0 && filter.SkipReason(topic, false) != "" {
			return ""
		}
		return h.TargetName(topic)
	}
	return c
}

// mismatchHint returns the advice for a process that has found the state of another route. setting selects the state.
func mismatchHint(setting string) string {
	return "Correct the configuration, or give this route its own " + setting + ". To change a route on purpose, stop " +
		"all of its processes, and start them with a new " + setting + " and with route.start (--start) set to target"
}

// ForController is like New, for a process that can become the leader of a cluster.
func ForController(store coordination.RouteStore, f *config.File, h *handler.Handler, log hclog.Logger) Checker {
	c := New(store, f, h, log)
	c.SourceBootstrap, c.TargetBootstrap = f.Route.Source.Bootstrap, f.Route.Target.Bootstrap
	return c
}

// Run calls join while the configuration matches the stored route record.
func Run(ctx context.Context, c *Checker, join func(context.Context) error) error {
	if err := c.Verify(ctx); err != nil || ctx.Err() != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	mismatch := make(chan error, 1)
	go func() { mismatch <- c.Watch(ctx); cancel() }() // Run waits for this goroutine
	err := join(ctx)
	cancel()
	return errors.Join(<-mismatch, err)
}
