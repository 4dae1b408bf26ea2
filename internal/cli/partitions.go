package cli

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
)

func newPartitions(stdout io.Writer) *cobra.Command {
	return group("partitions", "List and manage mirrored partitions",
		newPartitionsList(stdout), newPartitionsReset(stdout), newPartitionsRetry(stdout), newPartitionsMove(stdout),
		newPartitionsPause(stdout), newPartitionsResume(stdout), newPartitionsLimit(stdout),
	)
}

func newPartitionsList(stdout io.Writer) *cobra.Command {
	var topic, filter string
	return query[[]api.Partition]{
		use: "list", short: "List partitions with their state, offsets and lag",
		flags: func(set *pflag.FlagSet) {
			set.StringVar(&topic, "topic", "", "show only the partitions of this topic")
			set.StringVar(&filter, "filter", "", "show only partitions whose name or state contains this text")
		},
		get: func(ctx context.Context, c *client.Client, _ []string) ([]api.Partition, error) {
			return partitionsOf(ctx, c, topic, filterQuery(filter))
		},
		table: partitionRows,
	}.command(stdout)
}

// partitionsOf returns the partitions of a topic, or all partitions if topic is empty. It returns an error if the topic
// is not mirrored.
func partitionsOf(ctx context.Context, c *client.Client, topic string, q url.Values) ([]api.Partition, error) {
	if topic != "" {
		q.Set("topic", topic)
	}
	parts, err := client.All[api.Partition](ctx, c, "/api/v1/partitions", q)
	if err == nil && topic != "" && len(parts) == 0 { // distinguish an unknown topic from a filter that matches nothing
		err = c.Get(ctx, topicPath(topic), nil, &api.Topic{})
	}
	return parts, err
}

func partitionRows(t *table, parts []api.Partition) {
	t.optional = []string{"PATH", "COMMITTED", "TARGET", "ACKED", "LOG-END", "RECORD-RATE", "SPILLED"}
	preserved := slices.ContainsFunc(parts, func(p api.Partition) bool { return p.Offsets != "" })
	row := func(cells ...string) {
		if !preserved { // the column OFFSETS is shown only for a route that preserves offsets
			cells = slices.Delete(cells, len(cells)-2, len(cells)-1)
		}
		t.row(cells...)
	}
	row("PARTITION", "TARGET", "WORKER", t.colorize("STATE"), "ACKED", "COMMITTED", "LOG-END", "LAG", "RECOVERY-POINT",
		"RECORD-RATE", "SPILLED", "PATH", "OFFSETS", "REASON")
	for i := range parts {
		p := &parts[i]
		source := route.Partition{Topic: p.Topic, Partition: p.Partition}
		target := route.Partition{Topic: p.TargetTopic, Partition: p.TargetPartition}
		row(source.String(), target.String(), p.Worker, t.colorize(p.State), human.Count(p.Acked), human.Count(p.Committed), human.Count(p.SourceEnd),
			human.Count(p.LagRecords), recoveryPointText(p.RecoveryPointSeconds), rate(p.RecordsPerSecond), formatBytes(p.SpilledBytes), p.Path,
			p.Offsets, cmp.Or(p.Reason, p.LastError, p.OffsetsReason))
	}
}

// partitionMutation is a command that changes the partition that --topic and --partition select.
type partitionMutation struct {
	use, short string
	example    string
	args       cobra.PositionalArgs     // argument checks in addition to those for --topic and --partition
	flags      func(cmd *cobra.Command) // registers additional flags; may be nil
	do         func(ctx context.Context, c *client.Client, p route.Partition) (done string, err error)
}

func (v partitionMutation) command(stdout io.Writer) *cobra.Command {
	var p route.Partition
	if v.args == nil {
		v.args = argsFromUsage
	}
	return mutation{
		use: v.use, short: v.short, example: v.example, args: requireFlags(v.args, "topic", "partition"),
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

// partitionPath returns the API path of an action on a partition.
func partitionPath(p route.Partition, subpath string) string {
	return topicPath(p.Topic, "partitions", strconv.FormatInt(int64(p.Partition), 10), subpath)
}

// simpleMutation returns a command that posts an action without a request body.
func simpleMutation(use, short, done string) partitionMutation {
	return partitionMutation{
		use: use, short: short,
		do: func(ctx context.Context, c *client.Client, p route.Partition) (string, error) {
			return done, c.Send(ctx, http.MethodPost, partitionPath(p, use), nil, nil)
		},
	}
}

func newPartitionsRetry(stdout io.Writer) *cobra.Command {
	return simpleMutation("retry", "Retry a halted partition now", "retry requested").command(stdout)
}

func newPartitionsPause(stdout io.Writer) *cobra.Command {
	return simpleMutation("pause", "Pause mirroring of a partition", "paused").command(stdout)
}

func newPartitionsResume(stdout io.Writer) *cobra.Command {
	return simpleMutation("resume", "Resume mirroring of a paused partition", "resumed").command(stdout)
}

func newPartitionsMove(stdout io.Writer) *cobra.Command {
	var to struct {
		Worker string `json:"worker"`
	}
	return partitionMutation{
		use: "move", short: "Move a partition to a worker and pin it there", args: requireFlags(argsFromUsage, "worker"),
		flags: func(cmd *cobra.Command) {
			cmd.Flags().StringVar(&to.Worker, "worker", "", "`ID` of the worker; an empty value unpins the partition")
		},
		do: func(ctx context.Context, c *client.Client, p route.Partition) (string, error) {
			done := "pinned to " + to.Worker + "; use --worker '' to unpin it"
			if to.Worker == "" {
				done = "unpinned; the balancer may move it again"
			}
			return done, c.Send(ctx, http.MethodPost, partitionPath(p, "move"), to, nil)
		},
	}.command(stdout)
}

func newPartitionsLimit(stdout io.Writer) *cobra.Command {
	var l limits
	return partitionMutation{
		use: "limit", short: "Set the rate limit of a partition", args: requireAnyFlag(argsFromUsage, limitFlags()...), flags: l.flag,
		do: func(ctx context.Context, c *client.Client, p route.Partition) (string, error) {
			return l.String(), c.Send(ctx, http.MethodPut, partitionPath(p, "limits"), l, nil)
		},
	}.command(stdout)
}
