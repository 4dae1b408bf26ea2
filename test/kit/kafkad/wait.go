package kafkad

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
)

const (
	// ReadyWithin is how long a server may take to become ready. It is generous, because several JVMs may be starting
	// on a small machine.
	ReadyWithin = 2 * time.Minute
	// StartTries is the maximum number of start attempts, each with different ports.
	StartTries = 3
	// tailLines is the number of log lines that Tail returns.
	tailLines = 40
)

// Until waits until the given readiness check succeeds. It fails immediately if the process exits.
func (p *Process) Until(ctx context.Context, probe func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	err := Poll(ctx, ReadyWithin, func(ctx context.Context) error {
		if !p.Running() {
			cancel(fmt.Errorf("%s exited before it was ready", p.Name))
			return context.Cause(ctx)
		}
		return probe(ctx)
	})
	if err != nil {
		return fmt.Errorf("start %s: %w\n%s", p.Name, err, p.Tail())
	}
	return nil
}

// FailedTransiently reports whether the server's log shows a startup failure that a retry might avoid. There are two
// such failures: a port was in use, or the ZooKeeper session expired because the machine was busy.
func (p *Process) FailedTransiently() bool {
	log := p.Log()
	return strings.Contains(log, "Address already in use") || p.LostSession()
}

// LostSession reports whether the log of this run or an earlier run shows an expired ZooKeeper session.
func (p *Process) LostSession() bool {
	log := p.Log()
	return strings.Contains(log, "Session expired either before or while waiting") || strings.Contains(log, "KeeperErrorCode = Session expired")
}

// Poll calls the probe function until it returns nil. If ctx is canceled or the time limit expires, Poll returns the
// function's last error.
func Poll(ctx context.Context, within time.Duration, probe func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	var last error
	for {
		err := probe(ctx)
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil { // an earlier error is more useful than the timeout
			last = err
		}
		if !backoff.Sleep(ctx, 50*time.Millisecond) {
			return fmt.Errorf("%w (waited: %w)", last, context.Cause(ctx))
		}
	}
}
