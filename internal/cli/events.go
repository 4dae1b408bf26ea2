package cli

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/printable"
	"github.com/causeway-mirror/causeway/internal/redact"
	"github.com/causeway-mirror/causeway/internal/route"
)

const eventsPath = "/api/v1/events"

type eventsCommand struct {
	cmd    *cobra.Command
	out    output
	follow bool
	since  string
	kind   string

	// The events after firstID and from are listed. lastID holds the ID of the last listed event of each route.
	firstID int64
	from    time.Time
	lastID  map[route.ID]int64
}

func newEvents() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "events",
		Short: "List events, such as halted partitions, skipped offsets and truncated logs",
		Args:  argsFromUsage,
	}
	e := &eventsCommand{cmd: cmd, lastID: map[route.ID]int64{}}
	withClient(cmd, e.run)
	e.out.flag(cmd)
	cmd.Flags().BoolVar(&e.follow, "follow", false, "keep printing new events until interrupted")
	cmd.Flags().StringVar(&e.since, "since", "",
		"show only events since this `POSITION`: a duration ago (1h), a time (RFC 3339) or an event ID")
	cmd.Flags().StringVar(&e.kind, "type", "", "show only events of this `TYPE`")
	return coversAllRoutes(cmd)
}

func (e *eventsCommand) run(ctx context.Context, c *client.Client, _ []string) (err error) {
	if e.firstID, e.from, err = parseSince(e.since, time.Now()); err != nil {
		return err
	}
	found, err := e.next(ctx, c)
	switch {
	case err != nil:
		return err
	case e.follow:
		return e.tail(ctx, c, found)
	}

	return found.print(e.cmd, e.out, func(t *table, list []routed[events.Counted]) {
		t.row("ID", "TIME", "ROUTE", "SEVERITY", "TYPE", "WHERE", "MESSAGE")
		for i := range list {
			ev := &list[i].item
			t.row(strconv.FormatInt(ev.ID, 10), ev.Time.Format(time.RFC3339), list[i].route,
				string(ev.Severity), string(ev.Type),
				eventSubject(ev), eventText(ev))
		}
	})
}

// next returns the events that no earlier call has returned, in time order.
func (e *eventsCommand) next(ctx context.Context, c *client.Client) (routeResults[events.Counted], error) {
	found, err := readRoutes(ctx, c, func(c *client.Client) ([]events.Counted, error) {
		since := max(e.firstID, e.lastID[c.RouteID()])
		return client.All[events.Counted](ctx, c, eventsPath, url.Values{
			"since": {strconv.FormatInt(since, 10)},
			"type":  {e.kind},
		})
	})
	for i := range found.items {
		e.lastID[found.items[i].id] = max(e.lastID[found.items[i].id], found.items[i].item.ID)
	}
	found.items = slices.DeleteFunc(found.items, func(ev routed[events.Counted]) bool {
		return ev.item.Time.Before(e.from)
	})
	sortEvents(found.items)
	return found, err
}

// sortEvents sorts by time. The API sorts by ID, and a leader gives the events of other processes their IDs late.
func sortEvents(list []routed[events.Counted]) {
	slices.SortStableFunc(list, func(a, b routed[events.Counted]) int { return a.item.Time.Compare(b.item.Time) })
}

// tail prints events as they arrive, also those of routes that are added later. It continues while the mirror restarts,
// because event IDs keep increasing across restarts. It prints a problem only when the problem changes.
func (e *eventsCommand) tail(
	ctx context.Context, apiClient *client.Client, found routeResults[events.Counted],
) (err error) {
	reported := ""
	for ctx.Err() == nil {
		if err != nil && !client.Retriable(err) {
			return err
		}
		for i := range found.items {
			if err := e.line(&found.items[i], found.several); err != nil {
				return err
			}
		}

		var problems strings.Builder
		routesErr := found.finish(printable.Writer{To: &problems})
		if failed := cmp.Or(err, routesErr); failed != nil {
			fmt.Fprintln(printable.Writer{To: &problems}, "warning:", redact.Text(failed.Error()))
		}
		if problems.String() != reported {
			reported = problems.String()
			fmt.Fprint(printable.Raw(e.cmd.ErrOrStderr()), reported)
		}
		backoff.Sleep(ctx, watchInterval/2)
		found, err = e.next(ctx, apiClient)
	}
	return nil // an interrupt is the normal way to end --follow
}

// line prints one event of --follow. In the table and JSON formats, each event is one line.
func (e *eventsCommand) line(r *routed[events.Counted], severalRoutes bool) error {
	text, err := encodeJSON(r, "")
	if err != nil {
		return err
	}

	switch e.out {
	case "table":
		ev := &r.item
		text = ev.Time.AppendFormat(nil, time.RFC3339)
		if severalRoutes {
			text = append(text, "  "+r.route...)
		}
		text = fmt.Appendf(text, "  %-7s  %-20s  %s  %s", ev.Severity, ev.Type, eventSubject(ev), eventText(ev))
	case "yaml":
		text, err = jsonToYAML(text)
		if err != nil {
			return err
		}
		return printable.WriteDocument(e.cmd.OutOrStdout(), fmt.Appendf(nil, "---\n%s\n", text))
	}
	_, err = fmt.Fprintf(e.cmd.OutOrStdout(), "%s\n", text)
	return err
}

// eventSubject returns the route, the topic or the partitions that an event refers to.
func eventSubject(e *events.Counted) string {
	switch {
	case e.Topic == "":
		return e.Route
	case e.Partition == nil:
		return e.Topic
	case len(e.Partitions) > 1:
		return human.AndMore(fmt.Sprintf("%s-%d", e.Topic, *e.Partition), len(e.Partitions)-1)
	default:
		return fmt.Sprintf("%s-%d", e.Topic, *e.Partition)
	}
}

// eventText returns the message of an event with its offsets, its reason and its count.
func eventText(event *events.Counted) string {
	text := event.Message
	first := event.FirstOffset
	last := event.LastOffset
	switch {
	case first == nil || last == nil:
	case *first == *last:
		text += fmt.Sprintf(" (at offset %d)", *first)
	default:
		text += fmt.Sprintf(" (offsets %d to %d)", *first, *last)
	}
	if event.Reason != "" {
		text += ": " + event.Reason
	}
	if event.Count > 1 {
		text += fmt.Sprintf(" (%s times since %s)", human.Count(event.Count), event.FirstTime.Format(time.RFC3339))
	}
	return text
}

// parseSince parses an event ID, a duration before now, or a time. A time is not converted to an event ID, because
// event IDs correspond only roughly to timestamps.
func parseSince(text string, now time.Time) (id int64, from time.Time, err error) {
	if text == "" {
		return 0, time.Time{}, nil
	}
	if id, err = strconv.ParseInt(text, 10, 64); err == nil {
		return id, time.Time{}, nil
	}
	if d, durationErr := time.ParseDuration(text); durationErr == nil && d >= 0 {
		return 0, now.Add(-d), nil
	}
	if from, err = time.Parse(time.RFC3339, text); err == nil {
		return 0, from, nil
	}
	return 0, time.Time{}, fmt.Errorf("--since %q: must be a duration (1h), a time (RFC 3339) or an event ID", text)
}
