package cli

import (
	"context"
	"fmt"
	"io"
	"net/url"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
)

func newTopics(stdout io.Writer) *cobra.Command {
	return group("topics", "Show and change the topics of the route",
		newTopicsList(stdout), newTopicsDescribe(stdout), newTopicsAdd(stdout), newTopicsRemove(stdout), newTopicsExpand(stdout),
		newTopicsPause(stdout), newTopicsResume(stdout), newTopicsLimit(stdout),
	)
}

func newTopicsList(stdout io.Writer) *cobra.Command {
	var (
		filter   string
		excluded bool
	)
	return query[any]{
		use: "list", short: "List mirrored topics with their totals",
		flags: func(set *pflag.FlagSet) {
			set.StringVar(&filter, "filter", "", "only topics whose name or state contains this text")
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
		t.spare = []string{"TARGET", "PARTITIONS"}
		t.row("TOPIC", "TARGET", "PARTITIONS", t.painted("STATES"), "LAG", "BEHIND", "RECORDS", "BYTES")
		for i := range topics {
			p := &topics[i]
			t.row(p.Topic, p.TargetTopic, strconv.Itoa(p.PartitionCount), t.painted(states(p.States)), count(p.LagRecords),
				behind(p.LagRecords, p.LagSeconds), rate(p.RecordsPerSecond), megabytes(p.BytesPerSecond))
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
			t.row("partitions", t.painted(states(topic.States)))
			t.row("lag", fmt.Sprintf("%s, %s", lagText(topic.LagRecords), behind(topic.LagRecords, topic.LagSeconds)))
			t.row("throughput", rate(topic.RecordsPerSecond)+", "+megabytes(topic.BytesPerSecond))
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

// topicPath is where the API has a topic, or what belongs to it.
func topicPath(topic string, below ...string) string {
	parts := []string{"/api/v1/topics", url.PathEscape(topic)}
	for _, part := range below {
		parts = append(parts, url.PathEscape(part))
	}
	return strings.Join(parts, "/")
}
