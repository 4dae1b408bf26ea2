package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/human"
)

// waitPoll is the maximum duration of one request of `wait`. retryPause is the delay between attempts while the mirror
// or the topic is not available yet.
const (
	waitPoll   = 5 * time.Minute
	retryPause = 250 * time.Millisecond
)

// singleCheckTimeout is how long the wait command waits for the mirror's response with --timeout 0s. It cannot be zero,
// because the mirror must query the source's log end offsets before it can respond.
const singleCheckTimeout = 2 * time.Second

type waitCommand struct {
	out     output
	topic   string
	lag     int64
	timeout time.Duration
	stdout  io.Writer
}

func newWait(stdout io.Writer) *cobra.Command {
	w := &waitCommand{stdout: stdout}
	cmd := &cobra.Command{
		Use: "wait", Short: "Wait until the target has all records that the source has now (exits with 1 on timeout)", Args: argsFromUsage,
	}
	withClient(cmd, w.run)
	w.out.flag(cmd)
	cmd.Flag("route").Usage = "`NAME` of the route to wait for (default: all routes)"
	cmd.Flags().StringVar(&w.topic, "topic", "", "topic to wait for (default: all topics)")
	cmd.Flags().Int64Var(&w.lag, "lag", 0, "maximum lag, in records, that counts as caught up")
	cmd.Flags().DurationVar(&w.timeout, "timeout", time.Minute, "how long to wait; 0s checks once")
	return cmd
}

func (w *waitCommand) run(ctx context.Context, c *client.Client, _ []string) error {
	var errs []error
	if w.lag < 0 {
		errs = append(errs, config.InvalidValue("--lag", strconv.FormatInt(w.lag, 10), "must be 0 or more"))
	}
	if w.timeout < 0 {
		errs = append(errs, config.InvalidValue("--timeout", w.timeout.String(), "must be 0s or more"))
	}
	if len(errs) > 0 {
		return errors.Join(errs...)
	}
	deadline := time.Now().Add(w.timeout)
	result, err := w.waitFor(ctx, c, deadline)
	// With --topic, the user must select the route. A route that has not discovered the topic yet looks the same as a
	// route that does not mirror the topic.
	if routeRequired(err) && w.topic == "" {
		return w.waitForAll(ctx, c, deadline)
	}
	if err != nil {
		return err
	}
	return w.out.print(w.stdout, result, func(t *table) { result.rows(t, "") })
}

// waitFor waits for the client's route.
func (w *waitCommand) waitFor(ctx context.Context, c *client.Client, deadline time.Time) (caughtUpResult, error) {
	for {
		left := time.Until(deadline)
		if left <= 0 {
			left = singleCheckTimeout
		}
		q := url.Values{"topic": {w.topic}, "lag": {strconv.FormatInt(w.lag, 10)}, "timeout": {min(left, waitPoll).String()}}
		result := caughtUpResult{requested: time.Now()}
		err := c.Waiting(min(left, waitPoll)).Get(ctx, "/api/v1/wait", q, &result.WaitResponse)
		if err == nil || !client.Retriable(err) || ctx.Err() != nil {
			return result, err
		}
		if time.Now().Add(retryPause).After(deadline) {
			return result, fmt.Errorf("timed out after %s: %w", w.timeout, err)
		}
		backoff.Sleep(ctx, retryPause)
	}
}

// caughtUp returns the success message. It includes the time of the request, because records produced later may not be
// on the target yet.
func caughtUp(lag int64, requested time.Time) string {
	then := "the source as of " + requested.Format(time.TimeOnly)
	if lag > 0 {
		return human.Plural(lag, "record") + " behind " + then
	}
	return "caught up with " + then
}

// routeWait is the result of `wait` for one of several routes.
type routeWait struct {
	Route string `json:"route"`

	caughtUpResult
}

// waitForAll waits for all routes at the same time, so that each route is compared with its source as of the start of
// the command. The server does not report a paused or failed route as caught up.
func (w *waitCommand) waitForAll(ctx context.Context, c *client.Client, deadline time.Time) error {
	routes, err := completeRoutes(ctx, c)
	for client.Retriable(err) && time.Until(deadline) > retryPause && backoff.Sleep(ctx, retryPause) {
		routes, err = completeRoutes(ctx, c)
	}
	if err != nil {
		return err
	}
	if len(routes) == 0 {
		return errNoRoutes
	}
	results, errs := make([]routeWait, len(routes)), make([]error, len(routes))
	var waits errgroup.Group
	waits.SetLimit(maxConcurrentRoutes)
	for i := range routes {
		waits.Go(func() error {
			name := routes[i].Name
			result, err := w.waitFor(ctx, c.ForRoute(name), deadline)
			results[i] = routeWait{name, result}
			if err != nil {
				errs[i] = fmt.Errorf("route %s: %w", name, err)
			}
			return nil
		})
	}
	_ = waits.Wait() // the errors are in errs
	if err = errors.Join(errs...); err != nil {
		return err
	}
	return w.out.print(w.stdout, results, func(t *table) {
		for i := range results {
			results[i].rows(t, results[i].Route+": ")
		}
	})
}

// caughtUpResult is the response to a successful wait.
type caughtUpResult struct {
	api.WaitResponse

	requested time.Time // the mirror reads the source's log end offsets when the request arrives
}

func (r *caughtUpResult) rows(t *table, prefix string) {
	t.row(prefix + caughtUp(r.LagRecords, r.requested))
	for _, warning := range r.Warnings {
		t.row(prefix + "warning: " + warning)
	}
}
