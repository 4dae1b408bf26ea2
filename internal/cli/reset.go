package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
)

func newPartitionsReset(stdout io.Writer) *cobra.Command {
	var to resetTarget
	return partitionMutation{
		use: "reset", short: "Reset a partition to a source offset (can skip records or copy them again)",
		example: "  causeway partitions reset --topic orders --partition 3 --to 2026-01-02T15:04:05Z",
		args:    requireFlags(argsFromUsage, "to"),
		flags: func(cmd *cobra.Command) {
			cmd.Flags().Var(&to, "to", "new `POSITION`: earliest, latest, target (after the last record of the target partition), a source offset or a time (RFC 3339)")
			choices(cmd, "to", "earliest", "latest", "target")
		},
		do: func(ctx context.Context, c *client.Client, p route.Partition) (string, error) {
			return reset(ctx, c, p, to)
		},
	}.command(stdout)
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
