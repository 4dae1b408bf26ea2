package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/human"
)

func newTopics(stdout io.Writer) *cobra.Command {
	return group("topics", "List and manage mirrored topics",
		newTopicsList(stdout), newTopicsDescribe(stdout), newTopicsAdd(stdout), newTopicsRemove(stdout), newTopicsExpand(stdout),
		newTopicsLimit(stdout),
		topicAction("pause", "Pause mirroring of a topic", "paused").command(stdout),
		topicAction("resume", "Resume mirroring of a paused topic", "resumed").command(stdout),
	)
}

func newTopicsList(stdout io.Writer) *cobra.Command {
	var (
		filter   string
		excluded bool
	)
	return query[any]{
		use: "list", short: "List mirrored topics with their lag and throughput",
		flags: func(set *pflag.FlagSet) {
			set.StringVar(&filter, "filter", "", "show only topics whose name or state contains this text")
			set.BoolVar(&excluded, "excluded", false, "list the topics that are not mirrored, with the reason")
		},
		get: func(ctx context.Context, c *client.Client, _ []string) (any, error) {
			if excluded {
				return client.All[api.Excluded](ctx, c, "/api/v1/excluded-topics", filterQuery(filter))
			}
			return client.All[api.Topic](ctx, c, "/api/v1/topics", filterQuery(filter))
		},
		table: topicRows,
	}.command(stdout)
}

func topicRows(t *table, list any) {
	switch topics := list.(type) {
	case []api.Excluded:
		t.row("TOPIC", "REASON")
		for _, e := range topics {
			t.row(e.Topic, e.Reason)
		}
	case []api.Topic:
		t.optional = []string{"TARGET", "PARTITIONS", "ORIGIN"}
		t.row("TOPIC", "TARGET", "PARTITIONS", t.colorize("STATES"), "LAG", "RECOVERY-POINT", "RECORD-RATE", "BYTE-RATE", "ORIGIN")
		for i := range topics {
			p := &topics[i]
			t.row(p.Topic, p.TargetTopic, strconv.Itoa(p.PartitionCount), t.colorize(states(p.States)), human.Count(p.LagRecords),
				recoveryPointText(p.RecoveryPointSeconds), rate(p.RecordsPerSecond), human.Throughput(p.BytesPerSecond), cmp.Or(p.Origin, "-"))
		}
	}
}

func newTopicsDescribe(stdout io.Writer) *cobra.Command {
	return query[api.Topic]{
		use: "describe TOPIC", short: "Show one topic and its partitions",
		get: func(ctx context.Context, c *client.Client, args []string) (topic api.Topic, err error) {
			err = c.Get(ctx, topicPath(args[0]), nil, &topic)
			return topic, err
		},
		table: func(t *table, topic api.Topic) {
			t.row("topic", topic.Topic+" -> "+topic.TargetTopic)
			t.row("origin", cmp.Or(topic.Origin, "-"))
			t.row("partitions", t.colorize(states(topic.States)))
			t.row("lag", fmt.Sprintf("%s, %s", lagText(topic.LagRecords), lagDuration(topic.LagRecords, topic.LagSeconds)))
			t.row("recovery point", recoveryPointText(topic.RecoveryPointSeconds))
			t.row("throughput", rate(topic.RecordsPerSecond)+", "+human.Throughput(topic.BytesPerSecond))
			t.row("")
			partitionRows(t, topic.Partitions)
		},
	}.command(stdout)
}

func filterQuery(filter string) url.Values {
	if filter == "" {
		return url.Values{}
	}
	return url.Values{"filter": {filter}}
}

// topicPath returns the API path of a topic, or of a resource under it.
func topicPath(topic string, subpath ...string) string {
	parts := []string{"/api/v1/topics", url.PathEscape(topic)}
	for _, part := range subpath {
		parts = append(parts, url.PathEscape(part))
	}
	return strings.Join(parts, "/")
}

// topicPartitions is the request and response body for adding or expanding a topic.
type topicPartitions struct {
	Topic      string `json:"topic,omitempty"`
	Partitions int32  `json:"partitions,omitempty"`
}

func newTopicsAdd(stdout io.Writer) *cobra.Command {
	var partitions int32
	return mutation{
		use: "add TOPIC", short: "Start mirroring a topic, including one that was removed",
		flags: func(cmd *cobra.Command) {
			cmd.Flags().Var(number{&partitions, 1}, "partitions", "mirror `N` partitions (default: all partitions of the source topic)")
		},
		do: func(ctx context.Context, c *client.Client, args []string) (string, error) {
			var added topicPartitions
			err := c.Send(ctx, http.MethodPost, "/api/v1/topics", topicPartitions{args[0], partitions}, &added)
			return args[0] + ": added with " + human.Plural(added.Partitions, "partition"), err
		},
	}.command(stdout)
}

func newTopicsRemove(stdout io.Writer) *cobra.Command {
	return mutation{
		use: "remove TOPIC", short: "Stop mirroring a topic until it is added again",
		do: func(ctx context.Context, c *client.Client, args []string) (string, error) {
			err := c.Send(ctx, http.MethodDelete, topicPath(args[0]), nil, nil)
			return args[0] + ": removed; its checkpoints and the target topic are kept", err
		},
	}.command(stdout)
}

func newTopicsExpand(stdout io.Writer) *cobra.Command {
	var partitions int32
	return mutation{
		use: "expand TOPIC", short: "Increase the number of mirrored partitions of a topic", args: requireFlags(argsFromUsage, "partitions"),
		flags: func(cmd *cobra.Command) {
			cmd.Flags().Var(number{&partitions, 1}, "partitions", "new total of `N` partitions; cannot be less than the current number")
		},
		do: func(ctx context.Context, c *client.Client, args []string) (string, error) {
			err := c.Send(ctx, http.MethodPost, topicPath(args[0], "expand"), topicPartitions{Partitions: partitions}, nil)
			return args[0] + ": " + human.Plural(partitions, "partition"), err
		},
	}.command(stdout)
}

// topicAction returns a command that posts an action on a topic, without a request body.
func topicAction(action, short, done string) mutation {
	return mutation{
		use: action + " TOPIC", short: short,
		do: func(ctx context.Context, c *client.Client, args []string) (string, error) {
			return args[0] + ": " + done, c.Send(ctx, http.MethodPost, topicPath(args[0], action), nil, nil)
		},
	}
}

func newTopicsLimit(stdout io.Writer) *cobra.Command {
	var l limits
	return mutation{
		use: "limit TOPIC", short: "Set the rate limit of a topic", args: requireAnyFlag(argsFromUsage, limitFlags()...),
		example: "  causeway topics limit orders --records-per-second 5000 --bytes-per-second 10MiB",
		flags:   l.flag,
		do: func(ctx context.Context, c *client.Client, args []string) (string, error) {
			return args[0] + ": " + l.String(), c.Send(ctx, http.MethodPut, topicPath(args[0], "limits"), l, nil)
		},
	}.command(stdout)
}
