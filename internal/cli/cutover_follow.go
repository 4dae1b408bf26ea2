package cli

// This file starts a plan and follows it, also through a leader change.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/summary"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/cmdline"
)

const (
	// cutoverPoll is the interval at which the progress of a cutover is read.
	cutoverPoll = 100 * time.Millisecond
	// leaderChangeTimeout is how long a cutover command retries while no leader responds.
	leaderChangeTimeout = 2 * time.Minute
	// zooKeeperRestartTimeout replaces leaderChangeTimeout before the start of a plan, while ZooKeeper is unreachable. The
	// server reports that only after some seconds, and a longer outage needs the operator.
	zooKeeperRestartTimeout = 6 * time.Second
	// deadlineGracePeriod is how long a command follows a plan after its deadline. A step that makes changes never times out.
	deadlineGracePeriod = 10 * time.Second
)

// start sends the request. The server returns the same plan if it has already received the request.
func (c *cutoverCommand) start(ctx context.Context, mirror *client.Client, dryRun bool) (cutover.Plan, error) {
	request := c.request
	request.DryRun = dryRun
	plan, err := retryUnavailable(ctx, c, func() (cutover.Plan, error) { return mirror.StartCutover(ctx, request) })
	if err == nil {
		c.clusters = summary.Context{Source: plan.Source, Target: plan.Target}
	}
	return plan, err
}

// retryUnavailable repeats a request during a leader change or a restart of ZooKeeper, but not beyond --timeout. It prints
// the reason for the wait.
func retryUnavailable[T any](ctx context.Context, c *cutoverCommand, send func() (T, error)) (T, error) {
	progress := newWaitLine(c.stderr, time.Now())
	deadline := time.Now().Add(min(c.timeout, leaderChangeTimeout))
	var outageBegan time.Time
	for {
		response, err := send()
		now := time.Now()
		if !lacksZooKeeper(err) {
			outageBegan = now
		}
		outageBegan = cmp.Or(outageBegan, now)

		exhausted := now.After(deadline) || now.Sub(outageBegan) >= zooKeeperRestartTimeout
		if !hasStatus(err, http.StatusServiceUnavailable) || exhausted || !backoff.Sleep(ctx, retryPause) {
			return response, err
		}
		progress.report("retrying: "+err.Error(), time.Now())
	}
}

// lacksZooKeeper reports whether a request has failed because ZooKeeper is unreachable.
func lacksZooKeeper(err error) bool {
	rejected, ok := errors.AsType[*client.Error](err)
	return ok && rejected.Status == http.StatusServiceUnavailable && rejected.Code == api.CodeStateUnavailable
}

// follow prints the progress of a plan until it has finished or is overdue, and returns its report.
func (c *cutoverCommand) follow(ctx context.Context, mirror *client.Client, started *cutover.Plan) (cutover.Plan, error) {
	progress := planProgress{waitLine: newWaitLine(c.stderr, time.Now()), details: c.details}
	defer progress.clear()
	progress.update(started, time.Now())

	deadline := started.Deadline
	for responded := time.Now(); backoff.Sleep(ctx, cutoverPoll); {
		overdue := !deadline.IsZero() && time.Since(deadline) > deadlineGracePeriod
		plan, err := readProgress(ctx, mirror, started.ID, overdue)
		if client.IsNotFound(err) { // a reverse direction is removed after it has returned its topics and copied its plans
			plan, err = readProgress(ctx, mirror.ForRoute(mirror.Route), started.ID, overdue)
		}
		if err == nil {
			responded = time.Now()
			deadline = plan.Deadline // a repeated command can change it
			progress.update(&plan, responded)
			if plan.State.Finished() || overdue {
				return plan, nil
			}
			continue
		}

		// A process that is killed can break the connection at any point, so every error without a response is retried.
		rejected, ok := errors.AsType[*client.Error](err)
		permanent := ok && rejected.Status < http.StatusInternalServerError && !client.Retriable(err)
		if permanent || overdue && lacksZooKeeper(err) || time.Since(responded) > leaderChangeTimeout {
			return plan, fmt.Errorf("failed to read the progress of %s %s, which may still be running; see `causeway cutovers list`: %w", started.Kind, started.ID, err)
		}
		if ctx.Err() == nil {
			progress.report("retrying: "+err.Error(), time.Now())
		}
	}

	progress.clear()
	cancel := cmdline.Scope{Route: c.route}.Line("cutovers cancel " + started.ID)
	fmt.Fprintf(c.stderr, "The %s continues on the server. Follow it with `%s`, or stop it with `%s`.\n",
		started.Kind, mirror.Complete("causeway cutovers list"), mirror.Complete(cancel))
	return cutover.Plan{}, ctx.Err()
}

// readProgress returns a running plan from the list of plans, which is small, and a finished or overdue plan with
// all details.
func readProgress(ctx context.Context, mirror *client.Client, id string, overdue bool) (cutover.Plan, error) {
	plans, err := mirror.Cutovers(ctx)
	if err != nil {
		return cutover.Plan{}, err
	}
	for i := range plans {
		if plans[i].ID == id && !plans[i].State.Finished() && !overdue {
			return plans[i], nil
		}
	}
	return mirror.Cutover(ctx, id)
}
