package helix

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/internal/backoff"
)

// Partition identifies a partition of a Helix resource.
type Partition struct{ Resource, Name string }

func (p Partition) String() string { return p.Resource + "/" + p.Name }

// Transition is a state change of a partition. The valid transitions are OFFLINE→ONLINE, ONLINE→OFFLINE,
// OFFLINE→DROPPED, ERROR→OFFLINE and ERROR→DROPPED.
type Transition struct {
	Partition

	From, To State
}

// Handler executes the state transitions of a participant.
type Handler interface {
	// Transition moves a partition to the state t.To and returns when it has reached that state. An error puts the
	// partition in the ERROR state, which it leaves through ERROR→OFFLINE or ERROR→DROPPED. Calls for different
	// partitions are concurrent, but calls for the same partition never overlap. If the session ends or the participant
	// stops, ctx is canceled and the result of the call is ignored.
	Transition(ctx context.Context, t Transition) error
	// Reset moves partitions from any state to OFFLINE. It is called when the session ends, when the participant stops,
	// and when a message requests an invalid transition. No Transition call for these partitions runs at the same time.
	// At the end of a session, canceling Run does not cancel ctx, so the handler must apply its own timeout.
	Reset(ctx context.Context, partitions []Partition)
	// Suspend is called when ZooKeeper has not responded for too long. The session may soon expire, and the partitions
	// may then be assigned to another instance. It must not block.
	Suspend()
	// Resume undoes Suspend, and must not block. It is called in two cases. Either ZooKeeper responds again and the
	// session still owns the live instance znode, or the participant has rejoined with a new session after a Reset.
	Resume()
}

// ParticipantConfig configures a Participant.
type ParticipantConfig struct {
	Config

	// Instance is the instance name in the cluster, by convention <host>_<port>.
	Instance string
	// Concurrency is the maximum number of transitions that run at the same time.
	Concurrency int
	// CommitDelay is how long the participant collects finished transitions before it reports them in one transaction.
	CommitDelay time.Duration
	// TakeoverGrace applies if a live instance znode with this participant's name already exists. Such a znode usually
	// belongs to a previous run of the same process. The participant waits for the znode to expire, for at most the
	// session timeout plus TakeoverGrace.
	TakeoverGrace time.Duration
	// RetryMin is how long a partition stays in ERROR after its first failure. The participant then moves it to
	// OFFLINE, so that the controller can bring it ONLINE again. The delay doubles with each consecutive failure, up to
	// RetryMax. If RetryMin is 0, the partition stays in ERROR until it is reset externally, as with Java participants.
	RetryMin, RetryMax time.Duration
}

// DefaultParticipantConfig returns the default settings. The caller must set ZooKeeper, Cluster and Instance.
func DefaultParticipantConfig() ParticipantConfig {
	return ParticipantConfig{
		Config:        DefaultConfig(),
		Concurrency:   1000,
		CommitDelay:   10 * time.Millisecond,
		TakeoverGrace: 5 * time.Second,
		RetryMin:      time.Second,
		RetryMax:      time.Minute,
	}
}

// Validate returns an error that lists every invalid setting that users can change.
func (c ParticipantConfig) Validate() error {
	return errors.Join(c.Config.Validate(), checkName("instance", c.Instance))
}

// retryBackoff returns how long a partition stays in ERROR, given its number of previous consecutive failures.
func (c ParticipantConfig) retryBackoff(before int) time.Duration {
	const maxDoublings = 20 // avoids an overflow
	return min(c.RetryMin<<min(before, maxDoublings), c.RetryMax)
}

// ParticipantDeps holds the dependencies of a Participant.
type ParticipantDeps struct {
	Handler    Handler
	Log        hclog.Logger
	Registerer prometheus.Registerer
	// Joined is an optional callback for work that lasts as long as the ZooKeeper session. It runs in its own goroutine
	// after each join. Its context is canceled when the session ends or the participant stops. The participant then
	// waits for Joined to return.
	Joined func(ctx context.Context, s *Session)
	// NotSetUp is an optional callback for a join attempt that fails because znodes are missing. Either the cluster
	// does not exist, or the instance does not exist and auto-join is disabled. If NotSetUp is set, Run keeps retrying
	// instead of returning the error.
	NotSetUp func(err error)
}

// Participant is a Helix instance. It joins a cluster, executes state transition messages and reports its current
// states. It rejoins after losing its session.
type Participant struct {
	cfg     ParticipantConfig
	deps    ParticipantDeps
	log     hclog.Logger
	metrics *participantMetrics
	session atomic.Pointer[Session] // nil unless the instance has joined
	// suspended is true between Handler.Suspend and Handler.Resume. It needs no lock: only Run and watchSilence use it,
	// and never at the same time.
	suspended bool
}

// NewParticipant returns a Participant, which is idle until Run is called.
func NewParticipant(cfg ParticipantConfig, deps ParticipantDeps) *Participant {
	log := deps.Log.With("instance", cfg.Instance)
	return &Participant{cfg: cfg, deps: deps, log: log, metrics: newParticipantMetrics(deps.Registerer)}
}

// Session returns the session with which the instance has joined the cluster, or nil if it is not a member right now.
func (p *Participant) Session() *Session { return p.session.Load() }

// Backoff between attempts to join the cluster. setUpLimit is the maximum backoff while the cluster is not set up yet.
const (
	rejoinBase  = 100 * time.Millisecond
	rejoinLimit = 10 * time.Second
	setUpLimit  = 3 * time.Second
)

// Run keeps the instance in the cluster until ctx is canceled. It then moves all partitions to OFFLINE, leaves the
// cluster and returns nil. While ZooKeeper is unreachable, Run keeps retrying.
//
// Run returns an *InstanceInUseError if another live process has the same instance name. Before the first join, Run can
// also return ErrNotSetUp: either the cluster does not exist, or the instance does not exist and auto-join is disabled.
// If the NotSetUp callback is set, Run retries instead.
func (p *Participant) Run(ctx context.Context) error {
	retry := backoff.New(rejoinBase, rejoinLimit)
	joined := false
	for {
		wasMember, err := p.serve(ctx)
		if ctx.Err() != nil {
			return nil //nolint:nilerr // cancellation is a normal shutdown
		}
		_, taken := errors.AsType[*InstanceInUseError](err)
		if taken || !joined && !wasMember && errors.Is(err, ErrNotSetUp) {
			return err
		}
		if wasMember {
			joined = true
			retry.Reset()
		}
		if errors.Is(err, ErrDenied) && p.cfg.Waiting != nil {
			p.cfg.Waiting(err)
		}
		p.log.Warn("not a member of the Helix cluster; rejoining", "error", err)
		_ = retry.Wait(ctx) // the next iteration checks for cancellation
	}
}

// serve opens a session, joins the cluster and processes messages until the session ends or ctx is canceled. The first
// result reports whether the join succeeded.
func (p *Participant) serve(ctx context.Context) (wasMember bool, err error) {
	session, err := Open(ctx, p.cfg.Config, p.log)
	if err != nil {
		return false, err
	}
	defer session.Close()
	joined := newParticipantSession(p, session)
	if err := p.join(ctx, joined); err != nil {
		return false, fmt.Errorf("join cluster %s: %w", p.cfg.Cluster, err)
	}

	p.metrics.joins.Inc()
	p.log.Info("joined the cluster",
		"cluster", string(p.cfg.Cluster), "session", session.ID(), "partitions", len(joined.states))
	p.session.Store(session)
	defer p.session.Store(nil)
	if p.suspended {
		p.resume()
	}

	err = joined.run(ctx)
	drain := context.WithoutCancel(ctx)
	if toReset := joined.partitionsToReset(); len(toReset) > 0 {
		p.deps.Handler.Reset(drain, toReset)
	}
	if ctx.Err() != nil {
		joined.leave(drain)
	}
	return true, err
}

// join joins the cluster. If NotSetUp is set, it waits for the cluster to be set up. It retries within the same
// session, because creating a session for every attempt would put unnecessary load on ZooKeeper.
func (p *Participant) join(ctx context.Context, t *participantSession) error {
	retry := backoff.New(rejoinBase, setUpLimit)
	for {
		err := t.join(ctx)
		if p.deps.NotSetUp == nil || !errors.Is(err, ErrNotSetUp) {
			return err
		}
		p.deps.NotSetUp(err)
		if err := retry.Wait(ctx); err != nil {
			return err
		}
	}
}

func (p *Participant) suspend() {
	p.suspended = true
	p.metrics.suspended.Set(1)
	p.log.Warn("ZooKeeper is not responding; suspending partitions")
	p.deps.Handler.Suspend()
}

func (p *Participant) resume() {
	p.suspended = false
	p.metrics.suspended.Set(0)
	p.log.Info("ZooKeeper is responding again; resuming partitions")
	p.deps.Handler.Resume()
}
