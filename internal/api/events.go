package api

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/events"
)

func eventOperations() []operation {
	return []operation{
		{
			pattern:  "GET /api/v1/events",
			scope:    scopeLeaderOrLocal,
			access:   accessRead,
			pool:     poolWaits,
			longPoll: eventsBlockingTime,
			handler:  respondsItself(parseEventsInput, newEventReader, eventReader.list),
		},
	}
}

// Events is the part of an event log that the API uses.
type Events interface {
	Emit(e events.Event) events.Event
	// Since returns the retained events whose ID is greater than id, oldest first.
	Since(id int64) []events.Event
	// Await calls the ready function immediately, and again after each event of the given type ("" means any type). It
	// returns true as soon as ready returns true. It returns false if ctx ends or limit elapses first. A limit of 0
	// means no timeout.
	Await(ctx context.Context, limit time.Duration, of events.Type, ready func() bool) bool
}

// heartbeat is the interval between keep-alive comments on an idle event stream. They stop proxies from closing the
// stream, and they detect disconnected clients.
const heartbeat = 15 * time.Second

type eventsInput struct {
	page         page
	filter       eventFilter
	since, after int64 // event IDs
	wait         time.Duration
}

func parseEventsInput(p *parser) eventsInput {
	input := eventsInput{page: parsePage(p)}
	if input.page.sort != "" && input.page.sort != "id" {
		p.failf("query parameter sort %q: must be id or -id", input.page.sort)
	}
	input.since = p.number("since", 0)
	input.after = p.number("after", 0)
	input.wait = p.waitTime("wait", 0)

	// An unknown type is an error, because an empty list would wrongly suggest that no such event occurred.
	kind := p.emptyOrOneOf("type", eventTypeNames())
	input.filter = eventFilter{kind: events.Type(kind), topic: topicInQuery(p), text: input.page.filter}
	return input
}

func eventsBlockingTime(p *parser) time.Duration {
	if wantsStream(p.request) {
		return p.maxWait // a forwarded stream is closed after this time, and the client reconnects with Last-Event-ID
	}
	return parseEventsInput(p).wait
}

func eventTypeNames() []string {
	var names []string
	for _, kind := range events.Types() {
		names = append(names, string(kind))
	}
	slices.Sort(names)
	return names
}

func wantsStream(r *http.Request) bool {
	return strings.Contains(r.Header.Get("Accept"), "text/event-stream")
}

// eventFilter selects the events that a client requested.
type eventFilter struct {
	kind  events.Type // "" matches all types
	topic string      // "" matches all events
	text  string      // lower-case substring to search for
}

func (f eventFilter) matches(e *events.Event) bool {
	if f.kind != "" && e.Type != f.kind || f.topic != "" && e.Topic != f.topic {
		return false
	}
	text := strings.ToLower(string(e.Type) + " " + e.Topic + " " + e.Message + " " + e.Reason)
	return f.text == "" || strings.Contains(text, f.text)
}

// eventReader lists and streams the events of a route.
type eventReader struct {
	events         Events
	view           *routeView
	reader         *readerCapacity // may be nil
	extendDeadline func(wait time.Duration)
}

func newEventReader(ex *exchange) eventReader {
	return eventReader{events: ex.route.deps.Events, view: ex.route.view, reader: ex.reader, extendDeadline: ex.extendDeadline}
}

// list responds with the events whose ID is greater than `since`, oldest first (newest first with sort=-id). Repeated
// events are counted. If there are no events, it waits up to `wait` for the first one. A client that accepts
// text/event-stream gets a stream instead.
func (h eventReader) list(w http.ResponseWriter, r *http.Request, input eventsInput) error {
	if wantsStream(r) {
		if last, err := strconv.ParseInt(r.Header.Get("Last-Event-ID"), 10, 64); err == nil {
			input.since = last // a reconnecting browser sends the last ID that it received
		}
		h.stream(w, r, input.since, input.filter)
		return nil
	}

	found := h.await(r.Context(), max(input.since, input.after), input.wait, input.filter)
	out := pageOfEvents(found, input.page)
	out.Partial = h.view.partial()
	respond(w, http.StatusOK, out)
	return nil
}

// await returns the matching events whose ID is greater than since. If there are none, it blocks for up to wait.
func (h eventReader) await(ctx context.Context, since int64, wait time.Duration, query eventFilter) []events.Counted {
	checked := since
	ready := func() bool {
		return slices.ContainsFunc(h.events.Since(checked), func(e events.Event) bool {
			if query.matches(&e) {
				return true
			}
			checked = e.ID
			return false
		})
	}
	if wait > 0 {
		h.events.Await(ctx, wait, query.kind, ready)
		_ = h.reader.pace(ctx, poolWaits) // each event of a cutover wakes all streams; after an error, the wait is over too
	}
	// The earlier events are counted too, so that an entry is the same for every value of since.
	return slices.DeleteFunc(events.Count(h.events.Since(0)), func(e events.Counted) bool {
		return e.ID <= since || !query.matches(&e.Event)
	})
}

func pageOfEvents(found []events.Counted, query page) List[events.Counted] {
	if query.descending {
		slices.Reverse(found)
	}
	out := List[events.Counted]{Items: found[:min(query.limit, len(found))]}
	if len(found) > query.limit && !query.descending {
		out.Next = strconv.FormatInt(out.Items[query.limit-1].ID, 10)
	}
	return out
}

// stream writes matching events as server-sent events until the client disconnects or the server stops.
func (h eventReader) stream(w http.ResponseWriter, r *http.Request, since int64, wanted eventFilter) {
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(http.StatusOK)
	control := http.NewResponseController(w)

	// Only the leader receives all events. Any other controller ends the stream soon, so that the client finds the leader.
	end := time.Now().Add(heartbeat)
	for r.Context().Err() == nil && (h.view.forwarder.leads() || time.Now().Before(end)) {
		h.extendDeadline(heartbeat)
		if control.Flush() != nil {
			return
		}
		found := h.await(r.Context(), since, heartbeat, wanted)
		if len(found) == 0 {
			if _, err := w.Write([]byte(": still here\n\n")); err != nil {
				return
			}
		}
		for i := range found {
			since = found[i].ID
			if writeEvent(w, &found[i]) != nil {
				return
			}
		}
	}
}

func writeEvent(w http.ResponseWriter, e *events.Counted) error {
	data, err := json.Marshal(e)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(w, "id: %d\nevent: %s\ndata: %s\n\n", e.ID, e.Type, withoutNeedlessRoute(w, data))
	return err
}
