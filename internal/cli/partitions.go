package cli

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/human"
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
		t.row(source.String(), target.String(), p.Worker, t.painted(p.State), human.Count(p.Acked), human.Count(p.Committed), human.Count(p.SourceEnd),
			human.Count(p.LagRecords), behind(p.LagRecords, p.LagSeconds), rate(p.RecordsPerSecond), onDisk(p.SpilledBytes), p.Path, reason)
	}
}

// partitionVerb is a verb of one partition, which flags name.
type partitionVerb struct {
	use, short string
	example    string
	args       cobra.PositionalArgs     // beside those that name the partition
	flags      func(cmd *cobra.Command) // nil: none of its own
	do         func(ctx context.Context, c *client.Client, p route.Partition) (done string, err error)
}

func (v partitionVerb) command(stdout io.Writer) *cobra.Command {
	var p route.Partition
	if v.args == nil {
		v.args = asUsed
	}
	return verb{
		use: v.use, short: v.short, example: v.example, args: with(v.args, "topic", "partition"),
		flags: func(cmd *cobra.Command) {
			cmd.Flags().StringVar(&p.Topic, "topic", "", "`NAME` of the topic")
			cmd.Flags().Var(number{&p.Partition, 0}, "partition", "`NUMBER` of the partition")
			if v.flags != nil {
				v.flags(cmd)
			}
		},
		do: func(ctx context.Context, c *client.Client, _ []string) (string, error) {
			done, err := v.do(ctx, c, p)
			return p.String() + ": " + done, err
		},
	}.command(stdout)
}

// partitionPath is where the API has what belongs to a partition.
func partitionPath(p route.Partition, below string) string {
	return topicPath(p.Topic, "partitions", strconv.FormatInt(int64(p.Partition), 10), below)
}

// plain is a verb that needs nothing but the partition's name.
func plain(use, short, done string) partitionVerb {
	return partitionVerb{
		use: use, short: short,
		do: func(ctx context.Context, c *client.Client, p route.Partition) (string, error) {
			return done, c.Send(ctx, http.MethodPost, partitionPath(p, use), nil, nil)
		},
	}
}

func newPartitionsRetry(stdout io.Writer) *cobra.Command {
	return plain("retry", "Try a halted partition at once", "will be tried at once").command(stdout)
}

func newPartitionsPause(stdout io.Writer) *cobra.Command {
	return plain("pause", "Stop copying a partition until it is resumed", "paused").command(stdout)
}

func newPartitionsResume(stdout io.Writer) *cobra.Command {
	return plain("resume", "Let a paused partition go on where it was", "resumed").command(stdout)
}

func newPartitionsMove(stdout io.Writer) *cobra.Command {
	var to struct {
		Worker string `json:"worker"`
	}
	return partitionVerb{
		use: "move", short: "Bring a partition to a worker and keep it there", args: with(asUsed, "worker"),
		flags: func(cmd *cobra.Command) {
			cmd.Flags().StringVar(&to.Worker, "worker", "", "`ID` of the worker; an empty one lets the partition be placed as balance needs it")
		},
		do: func(ctx context.Context, c *client.Client, p route.Partition) (string, error) {
			done := "moves to " + to.Worker + ", and stays there until it is freed by an empty --worker"
			if to.Worker == "" {
				done = "freed; it goes where balance needs it"
			}
			return done, c.Send(ctx, http.MethodPost, partitionPath(p, "move"), to, nil)
		},
	}.command(stdout)
}

func newPartitionsLimit(stdout io.Writer) *cobra.Command {
	var l limits
	return partitionVerb{
		use: "limit", short: "Copy a partition no faster than so much a second", args: withAny(asUsed, limitFlags()...), flags: l.flag,
		do: func(ctx context.Context, c *client.Client, p route.Partition) (string, error) {
			return l.String(), c.Send(ctx, http.MethodPut, partitionPath(p, "limits"), l, nil)
		},
	}.command(stdout)
}
