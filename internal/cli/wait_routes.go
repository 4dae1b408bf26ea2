package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/backoff"
)

// maxConcurrentWaits stays below the server's default limit of 100 connections from one address.
const maxConcurrentWaits = 64

var errNoRoutes = errors.New("there are no routes, so nothing is mirrored; add one with `causeway routes add`")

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
	waits.SetLimit(maxConcurrentWaits)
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
