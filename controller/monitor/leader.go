package monitor

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/coordination"
)

const (
	// lookupInterval is the time between two lookups of the leader, and lookupTimeout limits one lookup.
	lookupInterval = time.Second
	lookupTimeout  = 2 * time.Second
)

// The limits of Await. The timeout covers the route check while a cluster is unreachable.
const (
	leaderTimeout      = coordination.ProbeTimeout + time.Second
	leaderPollInterval = 10 * time.Millisecond
)

// Election is the leader election of a route. *controller.Controller implements it and documents the methods.
type Election interface {
	Term() (*controller.Term, error)
	Leader(ctx context.Context) (coordination.Leader, error)
	Elected() <-chan struct{}
}

// LeaderWatch looks up the leader of a route periodically. It is safe for concurrent use.
type LeaderWatch struct {
	id       string
	election Election
	latest   atomic.Pointer[leaderLookup] // never nil
}

// leaderLookup is the result of looking up the leader.
type leaderLookup struct {
	found bool
	err   error
	seen  bool // the process has found a leader at least once
}

// NewLeaderWatch returns the LeaderWatch of the process with the given ID.
func NewLeaderWatch(id string, election Election) *LeaderWatch {
	w := &LeaderWatch{id: id, election: election}
	w.latest.Store(&leaderLookup{})
	return w
}

// run looks up the leader until ctx ends.
func (w *LeaderWatch) run(ctx context.Context) {
	backoff.Every(ctx, lookupInterval, func() { w.latest.Store(w.lookUp(ctx)) })
}

func (w *LeaderWatch) lookUp(ctx context.Context) *leaderLookup {
	if w.leads() {
		return &leaderLookup{found: true, seen: true}
	}

	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	leader, err := w.election.Leader(ctx)
	found := err == nil && leader.ID != ""
	return &leaderLookup{found: found, err: err, seen: found || w.latest.Load().seen}
}

func (w *LeaderWatch) leads() bool {
	_, err := w.election.Term()
	return err == nil
}

// Await waits briefly until this process or another one leads a route that has just started.
func (w *LeaderWatch) Await(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	for {
		if leader, _ := w.election.Leader(ctx); leader.ID != "" && leader.ID != w.id {
			return
		}
		select {
		case <-w.election.Elected():
			return
		case <-ctx.Done():
			return
		case <-time.After(leaderPollInterval):
		}
	}
}

// Joined reports whether this process has seen a leader. It does no I/O.
func (w *LeaderWatch) Joined() bool { return w.leads() || w.latest.Load().seen }

// Follows reports whether another process was the leader at the latest lookup. It does no I/O.
func (w *LeaderWatch) Follows() bool { return !w.leads() && w.latest.Load().found }
