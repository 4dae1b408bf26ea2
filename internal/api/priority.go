package api

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
)

var errCutoverFirst = retrySoon("busy", "an operator's cutover has priority over this request; "+
	"retry later, or pass an operator token with --token-file")

// priorityPoll is how often a waiting request checks whether the cutovers have ended.
const priorityPoll = 200 * time.Millisecond

// cutoverPriority keeps readers out of the controller while an operator's cutover needs it.
//
// A dry run or a read of the clusters uses the same locks and connections as a cutover: those of discovery, group sync,
// the inventory, the worker polls and the admin client. If the source hangs, it holds them until a timeout. Canceling the
// request's context releases all of them, including those that are added later. The priority covers the whole process,
// because its routes share connections, and because a dry run also surveys the gateways of other routes.
type cutoverPriority struct {
	routes Routes

	mu      sync.Mutex
	claims  int
	readers map[*exchange]context.CancelCauseFunc
}

// claim cancels the running requests of readers, and blocks new ones until the operator's request ends. If that request
// has started a plan, they stay blocked while the plan is urgent.
func (p *cutoverPriority) claim(ex *exchange) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.claims++
	for _, cancel := range p.readers {
		cancel(errCutoverFirst)
	}
	ex.atEnd(func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.claims--
	})
}

// applies reports whether a cutover has priority now.
func (p *cutoverPriority) applies() bool {
	p.mu.Lock()
	claimed := p.claims > 0 // read first, because a request stores its plan before its claim ends
	p.mu.Unlock()
	return claimed || slices.ContainsFunc(p.routes.Hosted(), func(hosted HostedRoute) bool {
		return hosted.Server != nil && hosted.Server.deps.Cutovers != nil && hosted.Server.deps.Cutovers.Urgent()
	})
}

// enter waits until no cutover has priority, or until waiting ends. The next claim then cancels the request.
func (p *cutoverPriority) enter(waiting context.Context, ex *exchange) error {
	for p.applies() {
		if !backoff.Sleep(waiting, priorityPoll) {
			return errCutoverFirst
		}
	}

	cancel := ex.makeCancelable()
	p.mu.Lock()
	p.readers[ex] = cancel
	p.mu.Unlock()
	ex.atEnd(func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.readers, ex)
	})

	if p.applies() { // a claim has begun just before the request was listed
		return errCutoverFirst
	}
	return nil
}

// wasPreempted reports whether a claim has canceled a request.
func wasPreempted(ex *exchange) bool {
	return errors.Is(context.Cause(ex.request.Context()), errCutoverFirst)
}
