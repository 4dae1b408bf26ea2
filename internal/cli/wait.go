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

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/human"
)

// waitPoll is the longest single request of `wait`; retryPause lies between attempts at a mirror or topic that is not there yet.
const (
	waitPoll   = 5 * time.Minute
	retryPause = 250 * time.Millisecond
)

// oneLook is what the mirror is given by who does not want to wait: it has to ask the source for its ends before it can say yes.
const oneLook = 2 * time.Second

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
		Use: "wait", Short: "Wait until what is in the source now is on the target: exit 0 when it is, 1 when time ran out", Args: asUsed,
	}
	withClient(cmd, w.run)
	w.out.flag(cmd)
	cmd.Flags().StringVar(&w.topic, "topic", "", "the topic; all topics if left out")
	cmd.Flags().Int64Var(&w.lag, "lag", 0, "how many records may be missing")
	cmd.Flags().DurationVar(&w.timeout, "timeout", time.Minute, "how long to wait; 0s asks once")
	return cmd
}

func (w *waitCommand) run(ctx context.Context, c *client.Client, _ []string) error {
	var errs []error
	if w.lag < 0 {
		errs = append(errs, config.Fault("--lag", strconv.FormatInt(w.lag, 10), "must be 0 or more"))
	}
	if w.timeout < 0 {
		errs = append(errs, config.Fault("--timeout", w.timeout.String(), "must be 0s or more"))
	}
	if len(errs) > 0 {
		return errors.Join(errs...)
	}
	deadline := time.Now().Add(w.timeout)
	for {
		left := max(time.Until(deadline), 0)
		if w.timeout == 0 {
			left = oneLook
		}
		q := url.Values{"topic": {w.topic}, "lag": {strconv.FormatInt(w.lag, 10)}, "timeout": {min(left, waitPoll).String()}}
		var done api.Waited
		asked := time.Now() // the source's ends are read at the call
		err := c.Waiting(min(left, waitPoll)).Get(ctx, "/api/v1/wait", q, &done)
		if err == nil {
			return w.out.print(w.stdout, done, func(t *table) {
				t.row(caughtUp(done.LagRecords, asked))
				for _, warning := range done.Warnings {
					t.row("warning: " + warning)
				}
			})
		}
		if !client.Retriable(err) || ctx.Err() != nil {
			return err
		}
		if time.Now().Add(retryPause).After(deadline) {
			return fmt.Errorf("timed out after %s: %w", w.timeout, err)
		}
		backoff.Sleep(ctx, retryPause)
	}
}

// caughtUp words a success. What came after the call may lack, as a list of partitions beside it would show.
func caughtUp(behind int64, asked time.Time) string {
	then := "what the source had at " + asked.Format(time.TimeOnly)
	if behind > 0 {
		return human.Plural(behind, "record") + " behind " + then
	}
	return "caught up with " + then
}
