package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/yamlconf"
)

func newPartitions() *cobra.Command {
	return group("partitions", "List and manage mirrored partitions",
		newPartitionsList(), newPartitionsReset(), newPartitionsMove(), newPartitionsLimit(),
		partitionAction("retry", "Retry a halted partition now", "retry requested").command(),
		partitionAction("pause", "Pause mirroring of a partition", "paused").command(),
		partitionAction("resume", "Resume mirroring of a paused partition", "resumed").command(),
	)
}

func newPartitionsList() *cobra.Command {
	var topics topicPatterns
	var filter string
	return routeQuery[status.Partition]{
		use:   "list",
		short: "List partitions with their state, offsets and lag",
		flags: func(set *pflag.FlagSet) {
			topics.flag(set)
			set.StringVar(&filter, "filter", "", "show only partitions whose name or state contains this `TEXT`")
		},
		get: func(ctx context.Context, c *client.Client, _ []string) ([]status.Partition, error) {
			parts, err := client.All[status.Partition](ctx, c, "/api/v1/partitions", url.Values{"filter": {filter}})
			return slices.DeleteFunc(parts, func(p status.Partition) bool { return !topics.selects(p.Topic) }), err
		},
		check: func(ctx context.Context, c *client.Client, parts []routed[status.Partition]) error {
			return topics.requireKnown(ctx, c, namesOf(parts, func(p *routed[status.Partition]) string {
				return p.item.Topic
			}), "topics")
		},
		table: partitionRows,
	}.command()
}

// partitionsOf returns the partitions of a topic, or all partitions if topic is empty. It returns an error if the topic
// is not mirrored.
func partitionsOf(ctx context.Context, c *client.Client, topic string) ([]status.Partition, error) {
	parts, err := client.All[status.Partition](ctx, c, "/api/v1/partitions", url.Values{"topic": {topic}})
	if err == nil && topic != "" && len(parts) == 0 { // the list is also empty for an unknown topic
		err = c.Get(ctx, topicPath(topic), nil, &api.Topic{})
	}
	return parts, err
}

func partitionRows(out *table, parts []routed[status.Partition]) {
	out.optional = []string{"PATH", "COMMITTED", "TARGET", "ACKED", "LOG-END", "RECORD-RATE", "SPILLED"}
	out.row("ROUTE", "PARTITION", "TARGET", "WORKER", out.colorize("STATE"), "ACKED", "COMMITTED", "LOG-END",
		"LAG", "RECOVERY-POINT",
		"RECORD-RATE", "SPILLED", "PATH", "OFFSETS", "REASON")
	for i := range parts {
		p := &parts[i].item
		target := route.Partition{Topic: p.TargetTopic, Partition: p.TargetPartition}
		out.row(parts[i].route, p.Source().String(), target.String(), p.Worker, out.colorize(string(p.State)),
			countText(p.Acked), countText(p.Committed),
			countText(p.SourceEnd), countText(p.LagRecords), recoveryPointText(p.RecoveryPointSeconds),
			rate(p.RecordsPerSecond),
			human.Bytes(p.SpilledBytes), p.Path, p.Offsets, cmp.Or(p.Reason, p.LastError, p.OffsetsReason))
	}
	if !slices.ContainsFunc(parts, func(p routed[status.Partition]) bool { return p.item.Offsets != "" }) {
		out.drop("OFFSETS") // no route preserves offsets
	}
}

// partitionMutation is a command that changes the partition that --topic and --partition select.
type partitionMutation struct {
	use, short string
	args       cobra.PositionalArgs     // argument checks in addition to those for --topic and --partition
	flags      func(cmd *cobra.Command) // registers additional flags; may be nil
	do         func(ctx context.Context, c *client.Client, p route.Partition) (done string, err error)
}

func (v partitionMutation) command() *cobra.Command {
	var partition route.Partition
	if v.args == nil {
		v.args = argsFromUsage
	}
	return mutation{
		use:   v.use,
		short: v.short,
		args:  requireFlags(v.args, "topic", "partition"),
		flags: func(cmd *cobra.Command) {
			cmd.Flags().StringVar(&partition.Topic, "topic", "", "`NAME` of the topic")
			cmd.Flags().Func("partition", "`NUMBER` of the partition", number(&partition.Partition, 0))
			if v.flags != nil {
				v.flags(cmd)
			}
		},
		do: func(ctx context.Context, c *client.Client, _ []string) (string, error) {
			done, err := v.do(ctx, c, partition)
			return partition.String() + ": " + done, err
		},
	}.command()
}

// partitionPath returns the API path of an action on a partition.
func partitionPath(p route.Partition, subpath string) string {
	return fmt.Sprintf("%s/partitions/%d/%s", topicPath(p.Topic), p.Partition, subpath)
}

// partitionAction returns a command that posts an action on a partition, without a request body.
func partitionAction(use, short, done string) partitionMutation {
	return partitionMutation{
		use:   use,
		short: short,
		do: func(ctx context.Context, c *client.Client, p route.Partition) (string, error) {
			return done, c.Send(ctx, http.MethodPost, partitionPath(p, use), nil, nil)
		},
	}
}

func newPartitionsMove() *cobra.Command {
	var to struct {
		Worker string `json:"worker"`
	}
	return partitionMutation{
		use:   "move",
		short: "Move a partition to a worker and pin it there",
		args:  requireFlags(argsFromUsage, "worker"),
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
	}.command()
}

func newPartitionsLimit() *cobra.Command {
	var l limits
	return partitionMutation{
		use:   "limit",
		short: "Set the rate limit of a partition",
		args:  requireAnyFlag(argsFromUsage, limitFlags()...),
		flags: l.flag,
		do: func(ctx context.Context, c *client.Client, p route.Partition) (string, error) {
			return l.String(), c.Send(ctx, http.MethodPut, partitionPath(p, "limits"), l, nil)
		},
	}.command()
}

const resetWarning = "A later offset skips records, and an earlier offset copies records again."

func newPartitionsReset() *cobra.Command {
	var to resetTarget
	var partition route.Partition
	var wholeTopic bool
	return mutation{
		use:          "reset",
		severalLines: true,
		short:        "Reset a partition to a source offset",
		warning:      resetWarning,
		args: func(cmd *cobra.Command, positional []string) error {
			// Any other position could skip or repeat the records of a whole topic because of one forgotten flag.
			if to == route.OffsetTarget {
				wholeTopic = !cmd.Flags().Changed("partition")
				return requireFlags(argsFromUsage, "topic")(cmd, positional)
			}
			return requireFlags(argsFromUsage, "to", "topic", "partition")(cmd, positional)
		},
		flags: func(cmd *cobra.Command) {
			cmd.Flags().StringVar(&partition.Topic, "topic", "", "`NAME` of the topic")
			cmd.Flags().Func("partition", "`NUMBER` of the partition", number(&partition.Partition, 0))
			cmd.Flags().Func("to",
				"new `POSITION`: earliest, latest, target (after the last record of the target partition), "+
					"a source offset or a time (RFC 3339)", to.set)
			choices(cmd, "to", "earliest", "latest", "target")
		},
		do: func(ctx context.Context, c *client.Client, _ []string) (string, error) {
			if wholeTopic {
				return resetTopic(ctx, c, partition.Topic, to)
			}
			done, err := reset(ctx, c, partition, to)
			return partition.String() + ": " + done, err
		},
	}.command()
}

// resetTopic resets every partition of a topic. A rejected reset does not stop the others.
func resetTopic(ctx context.Context, c *client.Client, topic string, to resetTarget) (string, error) {
	parts, err := partitionsOf(ctx, c, topic)
	if err != nil {
		return "", err
	}
	if len(parts) == 0 {
		return "", fmt.Errorf("topic %s: no partitions are listed yet; try again when `causeway partitions list` shows them",
			topic)
	}

	var results []string
	var errs []error
	for i := range parts {
		p := route.Partition{Topic: topic, Partition: parts[i].Partition}
		if done, err := reset(ctx, c, p, to); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", p, err))
		} else {
			results = append(results, p.String()+": "+done)
		}
	}
	if len(errs) > 0 {
		return "", fmt.Errorf("reset %d of %d partitions: %w", len(results), len(parts), errors.Join(errs...))
	}
	return strings.Join(results, "\n"), nil
}

// reset requests an offset reset and returns a description of the result. If the worker has already applied the reset,
// the description includes the new offset from the worker's event, and a warning if records are skipped or stored twice.
// Otherwise the description says that the reset is pending.
func reset(
	ctx context.Context, apiClient *client.Client, partition route.Partition, to resetTarget,
) (done string, err error) {
	var before api.List[events.Event]
	newest := url.Values{"topic": {partition.Topic}, "sort": {"-id"}, "limit": {"1"}}
	if err = apiClient.Get(ctx, eventsPath, newest, &before); err != nil {
		return "", err
	}
	err = apiClient.Send(ctx, http.MethodPost, partitionPath(partition, "reset"), map[string]any{"to": to}, nil)
	if err != nil {
		return "", err
	}

	done = fmt.Sprintf("reset to %s requested; the worker applies it when both clusters are reachable; "+
		"`causeway events` then shows range_skipped or duplicates_possible if records are skipped or stored twice",
		string(to))
	if to == route.OffsetLatest {
		done += "; warning: latest is the end offset at the time when the worker applies the reset, " +
			"so records that are produced until then are skipped too; `causeway gaps list` shows their offsets"
	}

	since := url.Values{"topic": {partition.Topic}}
	for i := range before.Items {
		since.Set("since", strconv.FormatInt(before.Items[i].ID, 10))
	}

	emitted, err := client.All[events.Event](ctx, apiClient, eventsPath, since)
	if err != nil {
		return done, nil //nolint:nilerr // the reset was accepted; only its result is unknown
	}
	var warnings []string
	for i := range emitted {
		switch e := &emitted[i]; {
		case e.Topic != partition.Topic || e.Partition == nil || *e.Partition != partition.Partition:
		case e.Type == events.CheckpointOverridden && e.FirstOffset != nil:
			done = fmt.Sprintf("offset set to %d (%s)", *e.FirstOffset, e.Reason)
		case e.Type == events.DuplicatesPossible || e.Type == events.RangeSkipped:
			warnings = append(warnings, "; warning: "+e.Message)
		}
	}
	return done + strings.Join(warnings, ""), nil
}

// resetTarget is the value of --to: earliest, latest, target, an offset or a time.
type resetTarget string

// set parses the flag, so that an invalid value is a usage error. It accepts the same values as the API.
func (p *resetTarget) set(text string) error {
	_, err := route.ParseOffsetSpec(text)
	if invalid, ok := errors.AsType[*route.InvalidError](err); ok {
		return errors.New(invalid.Reason)
	}
	*p = resetTarget(text)
	return err
}

// limits is the rate limit of a topic or partition, in the API's format. 0 means no limit.
type limits struct {
	Records int32 `json:"records_per_second"`
	Bytes   int64 `json:"bytes_per_second"`
}

func limitFlags() []string { return []string{"records-per-second", "bytes-per-second"} }

func (l *limits) flag(cmd *cobra.Command) {
	names := limitFlags()
	cmd.Flags().Func(names[0], "limit of `N` records per second; 0 or unset means no limit", number(&l.Records, 0))
	cmd.Flags().Var((*yamlconf.Bytes)(&l.Bytes), names[1],
		"limit of `SIZE` bytes per second, such as 10MiB; 0 or unset means no limit")
}

// String describes the limits.
func (l *limits) String() string {
	var parts []string
	if l.Records > 0 {
		parts = append(parts, human.Count(int64(l.Records))+" records/s")
	}
	if l.Bytes > 0 {
		text := yamlconf.Bytes(l.Bytes).String()
		if !strings.HasSuffix(text, "B") { // the size is not a multiple of any unit
			text += " bytes"
		}
		parts = append(parts, text+"/s")
	}
	if parts == nil {
		return "no limit"
	}
	return "at most " + strings.Join(parts, " and ")
}
