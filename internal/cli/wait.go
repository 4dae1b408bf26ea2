package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/causeway-mirror/causeway/controller/summary"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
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

var errPartialWait = errors.New(partialView +
	"; its own partitions have caught up, but other partitions may lag or be missing; set --api to a controller")

type waitCommand struct {
	cmd      *cobra.Command
	out      output
	patterns topicPatterns
	lag      int64
	timeout  time.Duration
	deadline time.Time
	responds atomic.Bool           // the latest request for the routes has succeeded
	outage   atomic.Pointer[error] // the error of the latest attempt, if ZooKeeper was unreachable
}

// caughtUp is the result for one route. With several topics, Topic is a comma-separated list and LagRecords is the
// maximum.
type caughtUp struct {
	api.WaitResponse

	topics    []string
	requested time.Time // the mirror reads the source's log end offsets when the request arrives
}

func newWait() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "wait",
		Short: "Wait until the target has all records that the source has now",
		Args:  argsFromUsage,
	}
	w := &waitCommand{cmd: cmd}
	withClient(cmd, w.run)
	w.out.flag(cmd)
	set := cmd.Flags()
	w.patterns.flag(set)
	set.Int64Var(&w.lag, "lag", 0, "maximum lag, in records, that counts as caught up")
	set.DurationVar(&w.timeout, "timeout", time.Minute, "how long to wait; 0s checks once")
	return coversAllRoutes(cmd)
}

func (w *waitCommand) validate() error {
	var errs []error
	if w.lag < 0 {
		errs = append(errs, config.InvalidValue("--lag", strconv.FormatInt(w.lag, 10), "must be 0 or more"))
	}
	if w.timeout < 0 {
		errs = append(errs, config.InvalidValue("--timeout", w.timeout.String(), "must be 0s or more"))
	}
	return errors.Join(errs...)
}

// cause says what the command is waiting for.
func (w *waitCommand) cause() string {
	switch outage := w.outage.Load(); {
	case outage != nil:
		return "retrying: " + (*outage).Error()
	case !w.responds.Load():
		return "waiting for the mirror to respond"
	case len(w.patterns.texts) > 0:
		return "waiting for the mirror to catch up with " + human.FirstNames(w.patterns.texts)
	}
	return "waiting for the mirror to catch up"
}

func (w *waitCommand) run(ctx context.Context, c *client.Client, _ []string) error {
	w.deadline = time.Now().Add(w.timeout)
	if err := w.validate(); err != nil {
		return err
	}

	stopShowing := showWait(ctx, w.cmd.ErrOrStderr(), w.cause, w.deadline)
	found, err := w.waitForRoutes(ctx, c)
	var previous error
	for w.retries(ctx, err) {
		previous = err
		found, err = w.waitForRoutes(ctx, c)
	}
	stopShowing()

	if client.Retriable(err) && ctx.Err() == nil {
		// The last attempt can reach the deadline before it finds that a pattern matches nothing.
		if client.IsNotFound(previous) && previous.Error() != err.Error() {
			err = errors.Join(err, fmt.Errorf("the previous attempt ended with: %w", previous))
		}
		return fmt.Errorf("timed out after %s: %w", w.timeout, err)
	} else if err != nil {
		return err
	}
	found.objects = true
	return found.print(w.cmd, w.out, caughtUpRows)
}

// retries reports whether a request that has failed is sent again. If so, it pauses first.
func (w *waitCommand) retries(ctx context.Context, err error) bool {
	var outage *error
	if lacksZooKeeper(err) {
		outage = &err
	}
	w.outage.Store(outage)
	return client.Retriable(err) && time.Until(w.deadline) > retryPause && backoff.Sleep(ctx, retryPause)
}

// waitForRoutes waits for all routes at the same time, so that each route is compared with its source as of the start of
// the command. Each pattern must match a topic in at least one route.
func (w *waitCommand) waitForRoutes(ctx context.Context, c *client.Client) (found routeResults[caughtUp], err error) {
	list, err := selectedRoutes(ctx, c)
	w.responds.Store(err == nil)
	if err != nil {
		return found, err
	}
	if err = addNextWaves(ctx, c, &list); err != nil {
		return found, err
	}
	found, _ = readEach(c, &list, func(c *client.Client) ([]caughtUp, error) { return w.waitForRoute(ctx, c) })
	if found.err != nil {
		return found, found.err
	}
	if err = incomplete(&list); err != nil {
		return found, err
	}

	var topics []string
	for i := range found.items {
		if found.items[i].item.Partial {
			return found, fmt.Errorf("route %s: %w", found.items[i].route, errPartialWait)
		}
		topics = append(topics, found.items[i].item.topics...)
	}
	return found, w.patterns.requireMatches(topics)
}

// addNextWaves adds each unlisted forward direction that discovers a topic now. After all topics of a route have moved,
// the list has only the reverse direction, which knows nothing of a new topic on the configured source.
func addNextWaves(ctx context.Context, c *client.Client, list *api.RouteList) error {
	for i := range slices.Backward(list.Routes) {
		forward := route.ID{Name: list.Routes[i].Name}
		if list.Has(forward) {
			continue
		}

		placement, err := c.ForDirection(forward).Discover(ctx)
		if err != nil && !client.IsNotFound(err) {
			return fmt.Errorf("look for new topics of route %s: %w", forward.Name, err)
		}
		if !placement.MayMirror() {
			continue
		}

		info, err := getDirection(ctx, c, forward)
		if err != nil {
			return err
		}
		list.Routes = slices.Insert(list.Routes, i, info)
	}
	return nil
}

// waitForRoute waits for the selected topics of the client's route. The error has the status 404 if the route has none.
func (w *waitCommand) waitForRoute(ctx context.Context, apiClient *client.Client) ([]caughtUp, error) {
	result := caughtUp{requested: time.Now()}
	if len(w.patterns.texts) == 0 {
		var err error
		result.WaitResponse, err = w.request(ctx, apiClient, "")
		return []caughtUp{result}, err
	}

	// Each pattern is first sent as a topic name. The mirror then looks for new topics, so its list is complete
	// afterwards.
	missing, err := w.waitForTopics(ctx, apiClient, w.patterns.texts, &result)
	if err != nil {
		return nil, err
	}
	names, err := listNames(ctx, apiClient, "topics")
	if err != nil {
		return nil, err
	}

	for _, pattern := range w.patterns.texts {
		if _, err = w.waitForTopics(ctx, apiClient, selection.Matching(pattern, names), &result); err != nil {
			return nil, err
		}
	}

	result.Topic = strings.Join(result.topics, ",")
	if result.Topic == "" && missing != nil {
		return nil, missing
	}
	return []caughtUp{result}, nil
}

// waitForTopics adds topics to a result. missing is the response to the first topic that the route does not mirror.
func (w *waitCommand) waitForTopics(
	ctx context.Context, c *client.Client, topics []string, result *caughtUp,
) (missing, err error) {
	for _, topic := range topics {
		if slices.Contains(result.topics, topic) {
			continue
		}
		switch response, err := w.request(ctx, c, topic); {
		case client.IsNotFound(err):
			missing = cmp.Or(missing, err)
		case err != nil:
			return nil, err
		default:
			result.topics = append(result.topics, topic)
			result.Message = response.Message
			result.LagRecords = max(result.LagRecords, response.LagRecords)
			result.Warnings = response.Warnings
			result.Partial = result.Partial || response.Partial
		}
	}
	return missing, nil
}

// request waits for one topic, or for the whole route if topic is "". It does not retry a 404, because another route may
// have the topic.
func (w *waitCommand) request(
	ctx context.Context, c *client.Client, topic string,
) (response api.WaitResponse, err error) {
	for {
		left := min(time.Until(w.deadline), waitPoll)
		if left <= 0 {
			left = singleCheckTimeout
		}
		q := url.Values{"topic": {topic}, "lag": {strconv.FormatInt(w.lag, 10)}, "timeout": {left.String()}}
		if err = c.Waiting(left).Get(ctx, "/api/v1/wait", q, &response); client.IsNotFound(err) || !w.retries(ctx, err) {
			return response, err
		}
	}
}

// caughtUpRows includes the time of the request, because records produced later may not be on the target yet.
func caughtUpRows(t *table, results []routed[caughtUp]) {
	for i := range results {
		r := &results[i].item
		prefix := ""
		if !t.oneRoute {
			prefix = results[i].route + ": "
		}
		text := "caught up with"
		if r.LagRecords > 0 {
			text = human.Plural(r.LagRecords, "record") + " behind"
		}
		t.row(prefix + cmp.Or(r.Message, text+" the source as of "+summary.Clock(r.requested, time.Now())))
		for _, warning := range r.Warnings {
			t.row(prefix + "warning: " + warning)
		}
	}
}
