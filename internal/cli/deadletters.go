package cli

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/deadletter"
	"github.com/causeway-mirror/causeway/internal/human"
)

// logScanTimeout limits a request that makes the mirror scan a Kafka log. The server's own timeout is shorter.
const logScanTimeout = 10 * time.Minute

func newDeadLetters() *cobra.Command {
	return group("dead-letters", "List and replay records that the target rejected", newDeadLettersList(),
		newDeadLettersRetry())
}

func newDeadLettersList() *cobra.Command {
	var filter string
	return routeQuery[deadletter.Letter]{
		use:   "list TOPIC",
		short: "List the dead letters of a topic that have not been replayed",
		flags: func(set *pflag.FlagSet) {
			set.StringVar(&filter, "filter", "",
				"show only dead letters whose reason or target topic contains this `TEXT`")
		},
		get: func(ctx context.Context, c *client.Client, args []string) ([]deadletter.Letter, error) {
			path := "/api/v1/dead-letters/" + url.PathEscape(args[0])
			letters, err := client.All[deadletter.Letter](ctx, c.Waiting(logScanTimeout), path,
				url.Values{"filter": {filter}})
			return letters, c.ExplainRole(ctx, err)
		},
		table: func(t *table, letters []routed[deadletter.Letter]) {
			t.row("ROUTE", "TIME", "SOURCE", "OFFSET", "TARGET", "SIZE", "REASON")
			for i := range letters {
				l := &letters[i].item
				t.row(letters[i].route, l.Time.UTC().Format(time.RFC3339), fmt.Sprintf("%s-%d", l.Topic, l.Partition),
					countText(l.Offset),
					fmt.Sprintf("%s-%d", l.TargetTopic, l.TargetPartition), human.Bytes(l.Bytes), l.Reason)
			}
		},
	}.command()
}

func newDeadLettersRetry() *cobra.Command {
	return mutation{
		use:   "retry TOPIC",
		short: "Replay the dead letters of a topic to their target partitions",
		do: func(ctx context.Context, c *client.Client, args []string) (string, error) {
			var result api.DeadLetters
			err := c.Waiting(logScanTimeout).Send(ctx, http.MethodPost,
				"/api/v1/dead-letters/"+url.PathEscape(args[0])+"/retry", nil, &result)
			return fmt.Sprintf("%s: replayed %s from %s; %d rejected again, "+
				"%d skipped because they are not dead letters of this topic",
				args[0], human.Plural(result.Replayed, "record"), result.DeadLetterTopic, result.Rejected,
				result.Foreign), err
		},
	}.command()
}
