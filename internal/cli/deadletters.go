package cli

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/human"
)

// logScanTimeout bounds a request for which the mirror reads a log. Servers give up sooner.
const logScanTimeout = 10 * time.Minute

func newDeadLetters(stdout io.Writer) *cobra.Command {
	return group("dead-letters", "Show records that the target refused, and put them back", newDeadLettersList(stdout), newDeadLettersRetry(stdout))
}

func newDeadLettersList(stdout io.Writer) *cobra.Command {
	var filter string
	return query[[]api.DeadLetter]{
		use: "list TOPIC", short: "List a topic's dead letters that were not put back",
		flags: func(set *pflag.FlagSet) {
			set.StringVar(&filter, "filter", "", "only letters whose reason or target topic contains this text")
		},
		get: func(ctx context.Context, c *client.Client, args []string) ([]api.DeadLetter, error) {
			letters, err := client.All[api.DeadLetter](ctx, c, "/api/v1/dead-letters/"+url.PathEscape(args[0]), filterQuery(filter))
			return letters, c.ExplainRole(ctx, err)
		},
		table: func(t *table, letters []api.DeadLetter) {
			t.row("TIME", "SOURCE", "OFFSET", "TARGET", "BYTES", "REASON")
			for i := range letters {
				l := &letters[i]
				t.row(l.Time.UTC().Format(time.RFC3339), fmt.Sprintf("%s-%d", l.Topic, l.Partition), human.Count(l.Offset),
					fmt.Sprintf("%s-%d", l.TargetTopic, l.TargetPartition), human.Count(l.Bytes), l.Reason)
			}
		},
	}.command(stdout)
}

func newDeadLettersRetry(stdout io.Writer) *cobra.Command {
	return verb{
		use: "retry TOPIC", short: "Write a topic's dead letters to where they were refused", args: asUsed,
		do: func(ctx context.Context, c *client.Client, args []string) (string, error) {
			var did api.DeadLetters
			err := c.Waiting(logScanTimeout).Send(ctx, http.MethodPost, "/api/v1/dead-letters/"+url.PathEscape(args[0])+"/retry", nil, &did)
			return fmt.Sprintf("%s: %s put back from %s, %d refused again, %d passed over that are none of its own",
				args[0], human.Plural(did.PutBack, "record"), did.DeadLetterTopic, did.Refused, did.Foreign), err
		},
	}.command(stdout)
}
