package zookeeper

import (
	"context"
	"sync"

	"github.com/causeway-mirror/causeway/internal/coordination"
)

// Election makes one process the leader of all routes of a deployment. Each route is a Helix cluster with its own
// leader election. Only the process that leads the deployment's main Helix cluster takes part in the other elections.
type Election struct {
	mu      sync.Mutex
	main    coordination.Coordinator
	over    <-chan struct{} // closed at the end of the latest term; nil before the first term
	elected chan struct{}   // closed and replaced at the start of each term
}

// NewElection returns an election. Call Main before any coordinator of the election is used.
func NewElection() *Election { return &Election{elected: make(chan struct{})} }

// Main returns a coordinator for the main Helix cluster, which is that of the default route if there is one. Its terms
// are the terms of the whole deployment.
func (e *Election) Main(c coordination.Coordinator) coordination.Coordinator {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.main = c
	return mainCoordinator{c, e}
}

type mainCoordinator struct {
	coordination.Coordinator

	election *Election
}

// Campaign implements coordination.Coordinator.
func (m mainCoordinator) Campaign(ctx context.Context, lead func(context.Context, coordination.Cluster) error) error {
	e := m.election
	return m.Coordinator.Campaign(ctx, func(term context.Context, c coordination.Cluster) error {
		term, end := context.WithCancel(term)
		defer end()
		e.mu.Lock()
		e.over = term.Done()
		close(e.elected)
		e.elected = make(chan struct{})
		e.mu.Unlock()
		return lead(term, c)
	})
}

// Leads reports whether this process leads the deployment.
func (e *Election) Leads() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	select {
	case <-e.over:
		return false
	default:
		return e.over != nil
	}
}

// Leader returns the leader of the deployment.
func (e *Election) Leader(ctx context.Context) (coordination.Leader, error) {
	e.mu.Lock()
	main := e.main
	e.mu.Unlock()
	return main.Leader(ctx)
}

// awaitTerm waits until this process leads, and returns a channel that is closed at the end of the term. It returns nil
// if ctx ends first.
func (e *Election) awaitTerm(ctx context.Context) <-chan struct{} {
	for ctx.Err() == nil {
		e.mu.Lock()
		over, elected := e.over, e.elected
		e.mu.Unlock()
		select {
		case <-over:
		default:
			if over != nil {
				return over
			}
		}
		select {
		case <-elected:
		case <-ctx.Done():
		}
	}
	return nil
}

// Follow returns a coordinator for another route, which leads only while this process leads the main Helix cluster.
func (e *Election) Follow(route coordination.Coordinator) coordination.Coordinator {
	return follower{route, e}
}

type follower struct {
	coordination.Coordinator

	election *Election
}

// Leader implements coordination.Coordinator.
func (f follower) Leader(ctx context.Context) (coordination.Leader, error) {
	return f.election.Leader(ctx)
}

// Campaign implements coordination.Coordinator.
func (f follower) Campaign(ctx context.Context, lead func(context.Context, coordination.Cluster) error) error {
	for over := f.election.awaitTerm(ctx); over != nil; over = f.election.awaitTerm(ctx) {
		term, end := context.WithCancel(ctx)
		var watching sync.WaitGroup
		watching.Go(func() {
			defer end()
			select {
			case <-over:
			case <-term.Done():
			}
		})
		err := f.Coordinator.Campaign(term, lead)
		failed := term.Err() == nil
		end()
		if watching.Wait(); failed {
			return err
		}
	}
	return nil
}
