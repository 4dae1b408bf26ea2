package cli

import (
	"context"
	"fmt"
	"io"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/human"
)

const recentEvents = "5"

// statusView is what `status` shows: the API's answer and the newest events.
type statusView struct {
	api.Status

	RecentEvents []events.Event `json:"recent_events"`
}

func newStatus(stdout io.Writer) *cobra.Command {
	return query[statusView]{
		use: "status", short: "Show the route, its partitions by state, lag, throughput and recent events",
		get: getStatus, table: statusRows,
	}.command(stdout)
}

func getStatus(ctx context.Context, c *client.Client, _ []string) (view statusView, err error) {
	if err = c.Get(ctx, "/api/v1/status", nil, &view.Status); err != nil {
		return view, err
	}
	var newest api.List[events.Event]
	err = c.Get(ctx, "/api/v1/events", url.Values{"sort": {"-id"}, "limit": {recentEvents}}, &newest)
	view.RecentEvents = newest.Items
	return view, err
}

func statusRows(t *table, view statusView) {
	r := view.Route
	t.row("route", routeText(r.Name))
	t.row("state", t.painted(routeState(r.State, r.Reason, r.Partitions)))
	t.row("partitions", t.painted(states(r.Partitions)))
	for _, warning := range r.Warnings {
		t.row("warning", warning)
	}
	t.row("lag", lagText(r.LagRecords))
	if r.HeldBackRecords > 0 {
		t.row("held back", human.Plural(r.HeldBackRecords, "record")+", by open transactions on the source")
	}
	if r.SpilledBytes > 0 {
		t.row("spilled", onDisk(r.SpilledBytes)+" wait on disk for the target")
	}
	t.row("throughput", rate(r.RecordsPerSecond)+", "+human.Throughput(r.BytesPerSecond))
	t.row("workers", human.Count(view.Workers))
	t.row("up", seconds(view.UptimeSeconds))
	t.row("version", view.Role+" "+view.Version)
	for i := range view.RecentEvents {
		e := &view.RecentEvents[i]
		t.row("event", e.Time.Format(time.RFC3339)+" "+string(e.Severity)+" "+string(e.Type)+" "+place(e)+" "+eventText(e))
	}
}

// routeState is the line that is read first. A route mirrors while any of its partitions does, so it names those that stand still.
func routeState(state, reason string, partitions map[string]int) string {
	if reason != "" {
		return state + ": " + reason
	}
	still := map[string]int{}
	for _, name := range []string{api.StateHalted, api.StateDegraded, api.StateUnassigned, api.StateSuspended, api.StatePaused} {
		if partitions[name] > 0 {
			still[name] = partitions[name]
		}
	}
	if state != api.StateMirroring || len(still) == 0 {
		return state
	}
	return state + ", but " + states(still)
}

// lagText is a lag in words; -1 is one that is not known.
func lagText(records int64) string {
	if records < 0 {
		return "unknown"
	}
	return human.Plural(records, "record")
}

// routeText is a route in words, with the name that metrics and logs have for it.
func routeText(name string) string {
	parts := strings.Split(name, "@") // @source@target@id
	if len(parts) != 4 {
		return name
	}
	return fmt.Sprintf("%s -> %s (%s)", parts[1], parts[2], name)
}

// place names what an event is about.
func place(e *events.Event) string {
	switch {
	case e.Topic == "":
		return e.Route
	case e.Partition == nil:
		return e.Topic
	default:
		return fmt.Sprintf("%s-%d", e.Topic, *e.Partition)
	}
}
