package helix

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/internal/backoff"
)

// ControllerDeps holds the dependencies of a Controller.
type ControllerDeps struct {
	Log        hclog.Logger
	Registerer prometheus.Registerer
	// Lead is called each time this controller becomes the leader, after the cluster state has been loaded. It must
	// return promptly when its context is canceled. That happens when leadership is lost, when ZooKeeper has not
	// responded for too long, or when the context of Run is canceled. If Lead returns earlier, the controller logs the
	// error and gives up leadership so that another process can become the leader.
	Lead func(ctx context.Context, t *Term) error
}

// Controller takes part in the leader election of a cluster. While it is the leader, it sends participants the state
// transitions that the ideal states require, and it writes the external views.
type Controller struct {
	cfg     ControllerConfig
	deps    ControllerDeps
	metrics *controllerMetrics

	mu     sync.Mutex
	leader string   // guarded by mu; last known leader
	open   *Session // guarded by mu; the latest ZooKeeper session, or nil if none was opened yet
	denied error    // guarded by mu; the ACL error that ended the last session, if any
}

// NewController returns a Controller, which is idle until Run is called. cfg must be valid.
func NewController(cfg ControllerConfig, deps ControllerDeps) *Controller {
	return &Controller{cfg: cfg, deps: deps, metrics: newControllerMetrics(deps.Registerer)}
}

// Leader returns the name of the last known leader, which may be this controller. It is empty if no leader is known.
func (c *Controller) Leader() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.leader
}

// ConnectionError returns the latest ZooKeeper connection error. If an ACL error ended the last session, it returns
// that error. It returns nil if the last connection attempt succeeded.
func (c *Controller) ConnectionError() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open == nil || c.denied != nil {
		return c.denied
	}
	return c.open.ConnectionError()
}

func (c *Controller) setLeader(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.leader != name {
		c.deps.Log.Info("leader changed", "leader", name)
	}
	c.leader = name
}

// recordDenied checks whether a session ended with an ACL error. If so, it stores the error for ConnectionError.
func (c *Controller) recordDenied(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.denied = nil
	if errors.Is(err, ErrDenied) {
		c.denied = err
	}
}

// Backoff between attempts after a session has ended with an error.
const (
	retryBase  = 100 * time.Millisecond
	retryLimit = 5 * time.Second
)

// Run takes part in the election until ctx is canceled. It then gives up leadership and returns nil. Errors are logged
// and retried.
func (c *Controller) Run(ctx context.Context) error {
	retry := backoff.New(retryBase, retryLimit)
	lastLogged := ""
	for {
		err := c.runSession(ctx, retry)
		c.setLeader("")
		c.recordDenied(err)
		if ctx.Err() != nil {
			return nil //nolint:nilerr // cancellation is a normal shutdown
		}
		if text := fmt.Sprint(err); text != lastLogged { // log a repeated error only once
			c.deps.Log.Warn("controller session ended; retrying", "error", err)
			lastLogged = text
		}
		_ = retry.Wait(ctx) // the next iteration checks for cancellation
	}
}

// runSession opens a session and takes part in elections until the session ends, ctx is canceled or an error occurs.
func (c *Controller) runSession(ctx context.Context, retry *backoff.Backoff) error {
	s, err := Open(ctx, c.cfg.Config, c.deps.Log)
	if err != nil {
		return err
	}
	defer s.Close()
	c.mu.Lock()
	c.open = s
	c.mu.Unlock()
	// Cancel pending requests when the session ends.
	ctx, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel(nil)
	watching.Go(func() {
		select {
		case <-s.Done():
			cancel(s.Err())
		case <-ctx.Done():
		}
	})
	if err := NewAdmin(s, c.cfg.Cluster).CheckCluster(ctx); err != nil {
		return err
	}
	for {
		guard, err := c.elect(ctx, s)
		if err != nil {
			return err
		}
		c.recordDenied(nil)
		err = c.term(ctx, s, guard)
		c.setLeader("") // the new leader is not known yet
		if err != nil && !errors.Is(err, errSilent) && !errors.Is(err, errNotLeader) {
			return err
		}
		retry.Reset()
	}
}

// errSilent means that ZooKeeper has not responded for too long: the session has expired or soon will. The leader then
// gives up leadership.
var errSilent = errors.New("no response from ZooKeeper; the session may have expired")

// errNotLeader makes the leader give up leadership when the LEADER znode was deleted or belongs to another session.
var errNotLeader = errors.New("the LEADER znode is not owned by this session")

// term acts as the leader until leadership ends, and returns the reason why it ended.
func (c *Controller) term(ctx context.Context, s *Session, guard Guard) error {
	ctx, cancel := context.WithCancelCause(ctx)
	var children sync.WaitGroup
	defer children.Wait()
	defer cancel(nil)
	children.Go(func() { cancel(watchSilence(ctx, s)) })
	children.Go(func() { cancel(c.watchLeader(ctx, s)) })
	t := newTerm(c, s, guard)
	c.deps.Log.Info("became the leader", "epoch", t.Epoch(), "session", s.ID())
	defer c.deps.Log.Info("no longer the leader", "epoch", t.Epoch(), "session", s.ID())
	err := t.prepare(ctx)
	if err == nil {
		c.metrics.leader.Set(1)
		defer c.metrics.leader.Set(0)
		if c.deps.Lead != nil {
			children.Go(func() {
				err := c.deps.Lead(ctx, t)
				if ctx.Err() == nil {
					cancel(fmt.Errorf("lead: %w", cmp.Or(err, errors.New("the leadership callback returned early, while this controller was still the leader"))))
				}
			})
		}
		err = t.run(ctx)
	}
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return err
}

// silenceChecks is the number of times per SilenceLimit interval that the leader checks whether ZooKeeper still
// responds.
const silenceChecks = 20

// watchSilence returns errSilent when ZooKeeper has not responded for SilenceLimit, so that the leader stops before its
// session can expire. The time is measured from when the last successful request was sent.
func watchSilence(ctx context.Context, s *Session) error {
	ticker := time.NewTicker(s.SilenceLimit() / silenceChecks)
	defer ticker.Stop()
	for s.Silence() < s.SilenceLimit() {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return nil
		}
	}
	return errSilent
}

// watchLeader returns errNotLeader when this session no longer owns the LEADER znode.
func (c *Controller) watchLeader(ctx context.Context, s *Session) error {
	for {
		changed := make(chan struct{}, 1)
		_, stat, err := s.Get(ctx, c.cfg.Cluster.leader(), func(Event) { changed <- struct{}{} })
		switch {
		case errors.Is(err, ErrNotFound), err == nil && stat.Owner != s.ID():
			return errNotLeader
		case err != nil:
			return err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}
