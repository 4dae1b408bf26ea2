package controller

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Controller takes part in leader election and manages the route while it is the leader.
type Controller struct {
	cfg     Config
	deps    Deps
	metrics *metrics
	term    atomic.Pointer[Term]

	elected   chan struct{} // closed when this controller first becomes the leader
	first     sync.Once
	discovery atomic.Pointer[Discovery] // the current discovery configuration; use it instead of cfg.Discovery
}

// New validates the configuration and returns a controller. It opens no connections.
func New(cfg Config, deps Deps) (*Controller, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if deps.Pool == nil {
		deps.Pool = &Pool{}
	}
	if deps.Differences == nil {
		deps.Differences = func() map[string][]string { return nil }
	}

	c := &Controller{cfg: cfg, deps: deps, elected: make(chan struct{})}
	c.metrics = newMetrics(deps.Registerer, deps.Route.ID().Name)
	c.SetDiscovery(cfg.Discovery)
	return c, nil
}

// Run takes part in leader election until ctx ends. It returns an error only if a retry cannot help.
func (c *Controller) Run(ctx context.Context) error {
	c.deps.Pool.running.Add(1)
	defer c.deps.Pool.running.Add(-1)
	if err := c.deps.Coordinator.Campaign(ctx, c.lead); err != nil && ctx.Err() == nil {
		return fmt.Errorf("run the controller: %w", err)
	}
	return nil
}

// lead does the leader's work, from the election until ctx ends.
func (c *Controller) lead(ctx context.Context, cluster coordination.Cluster) error {
	term := newTerm(c, cluster)
	term.prepare(ctx)

	c.deps.Pool.enter(term.share)
	defer c.deps.Pool.leave(term.share)
	runJobs := startJobs(ctx, term.jobs(&c.cfg, &c.deps), c.deps.Log, c.metrics.jobErrors)
	c.term.Store(term)
	c.first.Do(func() { close(c.elected) })
	c.deps.Log.Info("elected as leader", "id", c.deps.ID)
	defer c.deps.Log.Info("no longer the leader", "id", c.deps.ID)
	c.deps.Events.Emit(events.Event{
		Type:     events.LeaderChanged,
		Severity: events.Info,
		Message:  c.deps.ID + " is now the leading controller of the route",
	})

	runJobs()
	c.term.Store(nil)
	c.metrics.forget()
	return nil
}

// CurrentTerm is the type of Controller.Term. Components that outlive a term use it to find the current one.
type CurrentTerm func() (*Term, error)

// Term returns the current term of leadership, or route.ErrNotLeader.
func (c *Controller) Term() (*Term, error) {
	if term := c.term.Load(); term != nil {
		return term, nil
	}
	return nil, route.ErrNotLeader
}

// Elected returns a channel that is closed when this controller first becomes the leader.
func (c *Controller) Elected() <-chan struct{} { return c.elected }

// Leader returns the current leader.
func (c *Controller) Leader(ctx context.Context) (coordination.Leader, error) {
	return c.deps.Coordinator.Leader(ctx)
}

// SetDiscovery replaces the topic selection and starts a topic discovery. d.Interval and d.First must keep their
// previous values.
func (c *Controller) SetDiscovery(d Discovery) {
	d.loaded = time.Now()
	previous := c.discovery.Swap(&d)
	if term := c.term.Load(); term != nil {
		term.Selection.recordReload(previous)
		backoff.Wake(term.Discoverer.wake)
	}
}

// DiscoverSoon starts the next topic discovery early. It does not shorten the configured delay of the first one.
func (c *Controller) DiscoverSoon() {
	if term := c.term.Load(); term != nil && term.Selection.validUntil.Load() != nil {
		backoff.Wake(term.Discoverer.wake)
	}
}

// Selects reports whether the patterns of the route select a topic.
func (c *Controller) Selects(topic string) bool { return c.discovery.Load().unselected(topic) == "" }

// Permit returns an error if the configuration does not allow copying a source topic to a target topic.
func (c *Controller) Permit(topic, target string) error {
	return c.discovery.Load().permit(topic, target)
}

// Outdated reports whether the configuration of this process is older than the one that a state of the route shows.
func (c *Controller) Outdated(s *coordination.State) bool {
	return len(c.discovery.Load().outdated(s)) > 0
}
