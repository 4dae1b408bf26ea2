package cli

import (
	"context"
	"io"
	"net/url"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/route"
)

func newPartitions(stdout io.Writer) *cobra.Command {
	return group("partitions", "Show and change the partitions of the route",
		newPartitionsList(stdout), newPartitionsReset(stdout), newPartitionsRetry(stdout), newPartitionsMove(stdout),
		newPartitionsPause(stdout), newPartitionsResume(stdout), newPartitionsLimit(stdout),
	)
}

func newPartitionsList(stdout io.Writer) *cobra.Command {
	var topic, filter string
	return query[[]api.Partition]{
		use: "list", short: "List partitions with state, offsets and lag",
		flags: func(set *pflag.FlagSet) {
			set.StringVar(&topic, "topic", "", "only partitions of this topic")
			set.StringVar(&filter, "filter", "", "only partitions whose name or state contains this text")
		},
		get: func(ctx context.Context, c *client.Client, _ []string) ([]api.Partition, error) {
			return partitionsOf(ctx, c, topic, filterQuery(filter))
		},
		table: partitionRows,
	}.command(stdout)
}

// partitionsOf are those of a topic, or all. A topic that is not mirrored is an error.
func partitionsOf(ctx context.Context, c *client.Client, topic string, q url.Values) ([]api.Partition, error) {
	if topic != "" {
		q.Set("topic", topic)
	}
	parts, err := client.All[api.Partition](ctx, c, "/api/v1/partitions", q)
	if err == nil && topic != "" && len(parts) == 0 { // the topic is not mirrored, or the filter keeps nothing of it: the API knows
		err = c.Get(ctx, topicPath(topic), nil, &api.Topic{})
	}
	return parts, err
}

func partitionRows(t *table, parts []api.Partition) {
	t.spare = []string{"PATH", "COMMITTED", "TARGET", "ACKED", "END", "RECORDS"}
	t.row("PARTITION", "TARGET", "WORKER", t.painted("STATE"), "ACKED", "COMMITTED", "END", "LAG", "BEHIND", "RECORDS", "SPILLED", "PATH", "REASON")
	for i := range parts {
		p := &parts[i]
		source := route.Partition{Topic: p.Topic, Partition: p.Partition}
		target := route.Partition{Topic: p.TargetTopic, Partition: p.TargetPartition}
		reason := p.Reason
		if reason == "" {
			reason = p.LastError
		}
		t.row(source.String(), target.String(), p.Worker, t.painted(p.State), count(p.Acked), count(p.Committed), count(p.SourceEnd),
			count(p.LagRecords), behind(p.LagRecords, p.LagSeconds), rate(p.RecordsPerSecond), onDisk(p.SpilledBytes), p.Path, reason)
	}
}
