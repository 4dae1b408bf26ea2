package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
)

func newPartitionsReset(stdout io.Writer) *cobra.Command {
	var to resetTarget
	var p route.Partition
	var wholeTopic bool
	return mutation{
		use: "reset", short: "Reset a partition to a source offset (can skip records or copy them again)",
		example: "  causeway partitions reset --topic orders --partition 3 --to 2026-01-02T15:04:05Z\n" +
			"  causeway partitions reset --topic orders --to target",
		args: func(cmd *cobra.Command, positional []string) error {
			// Any other position could skip or repeat the records of a whole topic because of one forgotten flag.
			if to == control.Target {
				wholeTopic = !cmd.Flags().Changed("partition")
				return requireFlags(argsFromUsage, "topic")(cmd, positional)
			}
			return requireFlags(argsFromUsage, "to", "topic", "partition")(cmd, positional)
		},
		flags: func(cmd *cobra.Command) {
			cmd.Flags().StringVar(&p.Topic, "topic", "", "`NAME` of the topic")
			cmd.Flags().Var(number{&p.Partition, 0}, "partition", "`NUMBER` of the partition; with --to target, omit it to reset all partitions of the topic")
			cmd.Flags().Var(&to, "to", "new `POSITION`: earliest, latest, target (after the last record of the target partition), a source offset or a time (RFC 3339)")
			choices(cmd, "to", "earliest", "latest", "target")
		},
		do: func(ctx context.Context, c *client.Client, _ []string) (string, error) {
			if wholeTopic {
				return resetTopic(ctx, c, p.Topic, to)
			}
			done, err := reset(ctx, c, p, to)
			return p.String() + ": " + done, err
		},
	}.command(stdout)
}

// resetTopic resets every partition of a topic. A rejected reset does not stop the others.
func resetTopic(ctx context.Context, c *client.Client, topic string, to resetTarget) (string, error) {
	parts, err := partitionsOf(ctx, c, topic, url.Values{})
	if err != nil {
		return "", err
	}
	if len(parts) == 0 {
		return "", fmt.Errorf("topic %s: no partitions are listed yet; try again when `causeway partitions list` shows them", topic)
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
// the description includes the new offset from the worker's event. Otherwise the description says that the reset is
// pending.
func reset(ctx context.Context, c *client.Client, p route.Partition, to resetTarget) (done string, err error) {
	var before api.List[events.Event]
	newest := url.Values{"sort": {"-id"}, "limit": {"1"}}
	if err = c.Get(ctx, "/api/v1/events", newest, &before); err != nil {
		return "", err
	}
	if err = c.Send(ctx, http.MethodPost, partitionPath(p, "reset"), map[string]any{"to": to.json()}, nil); err != nil {
		return "", err
	}
	done = fmt.Sprintf("reset to %s requested; the worker applies it when both clusters are reachable "+
		"and emits a checkpoint_overridden event (in a cluster, see the events of the worker, not of the controller)", string(to))
	since := url.Values{"type": {string(events.CheckpointOverridden)}}
	for i := range before.Items {
		since.Set("since", strconv.FormatInt(before.Items[i].ID, 10))
	}
	emitted, err := client.All[events.Event](ctx, c, "/api/v1/events", since)
	if err != nil {
		return done, nil //nolint:nilerr // the reset was accepted; only its result is unknown
	}
	for i := range emitted {
		e := &emitted[i]
		if e.Topic == p.Topic && e.Partition != nil && *e.Partition == p.Partition && e.FirstOffset != nil {
			done = fmt.Sprintf("offset set to %d (%s)", *e.FirstOffset, e.Reason)
		}
	}
	return done, nil
}

// resetTarget is the value of --to: earliest, latest, target, an offset or a time. It implements pflag.Value, so an
// invalid value is a usage error.
type resetTarget string

// String implements pflag.Value.
func (p *resetTarget) String() string { return string(*p) }

// Type names the value in help texts.
func (*resetTarget) Type() string { return "position" }

// Set accepts the same values as the API.
func (p *resetTarget) Set(text string) error {
	_, err := control.ParseOffsetSpec(text)
	if invalid, ok := errors.AsType[*control.InvalidError](err); ok {
		return errors.New(invalid.Reason)
	}
	*p = resetTarget(text)
	return err
}

// json returns the value for the request body, where an offset is a JSON number.
func (p *resetTarget) json() any {
	if offset, err := strconv.ParseInt(string(*p), 10, 64); err == nil {
		return offset
	}
	return string(*p)
}
