package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/events"
)

// heartbeat is the interval between keep-alive comments on an idle event stream. They stop proxies from closing the
// stream, and they detect disconnected clients.
const heartbeat = 15 * time.Second

// events handles GET /api/v1/events. It lists the events whose ID is greater than `since`, oldest first (newest first
// with sort=-id). Repeated events are counted. If there are no events, it waits up to `wait` for the first one. A
// client that accepts text/event-stream gets a stream instead.
func (s *Server) events(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	query, err := parsePage(q)
	since, err2 := parseNumber(q, "since", 0)
	after, err3 := parseNumber(q, "after", 0)
	wait, err4 := s.parseWait(q, "wait", 0)
	if query.sort != "" && query.sort != "id" {
		err = errors.Join(err, fmt.Errorf("query parameter sort %q: must be id or -id", query.sort))
	}
	if err = errors.Join(err, err2, err3, err4, validateEventType(q.Get("type"))); err != nil {
		writeError(w, http.StatusUnprocessableEntity, "invalid", err.Error())
		return
	}
	wanted := eventFilter{events.Type(q.Get("type")), query.filter}
	if wantsStream(r) {
		if last, lastErr := strconv.ParseInt(r.Header.Get("Last-Event-ID"), 10, 64); lastErr == nil {
			since = last // a reconnecting browser sends the last ID that it received
		}
		s.stream(w, r, since, wanted)
		return
	}
	s.extendDeadline(w, wait)
	found := s.await(r.Context(), max(since, after), wait, wanted)
	out := pageOfEvents(found, query)
	out.Partial = s.partial()
	respond(w, http.StatusOK, out)
}

func wantsStream(r *http.Request) bool {
	return strings.Contains(r.Header.Get("Accept"), "text/event-stream")
}

// validateEventType rejects an unknown event type. An empty list would wrongly suggest that no such event occurred.
func validateEventType(kind string) error {
	types := events.Types()
	if kind == "" || slices.Contains(types, events.Type(kind)) {
		return nil
	}
	names := make([]string, len(types))
	for i, t := range types {
		names[i] = string(t)
	}
	slices.Sort(names)
	return fmt.Errorf("query parameter type %q: must be one of %s", kind, strings.Join(names, ", "))
}

// eventFilter selects the events that a client requested.
type eventFilter struct {
	kind events.Type // "" matches all types
	text string      // lower-case substring to search for
}

func (f eventFilter) matches(e *events.Event) bool {
	if f.kind != "" && e.Type != f.kind {
		return false
	}
	text := strings.ToLower(string(e.Type) + " " + e.Topic + " " + e.Message + " " + e.Reason)
	return f.text == "" || strings.Contains(text, f.text)
}

// await returns the matching events whose ID is greater than since. If there are none, it blocks for up to wait.
func (s *Server) await(ctx context.Context, since int64, wait time.Duration, query eventFilter) []events.Counted {
	ready := func() bool {
		return slices.ContainsFunc(s.deps.Events.Since(since), func(e events.Event) bool { return query.matches(&e) })
	}
	if wait > 0 {
		s.deps.Events.Await(ctx, wait, query.kind, ready)
	}
	// The earlier events are counted too, so that an entry is the same for every value of since.
	return slices.DeleteFunc(events.Count(s.deps.Events.Since(0)), func(e events.Counted) bool {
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
func (s *Server) stream(w http.ResponseWriter, r *http.Request, since int64, wanted eventFilter) {
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(http.StatusOK)
	control := http.NewResponseController(w)
	// Only the leader receives all events. Any other controller ends the stream soon, so that the client finds the leader.
	for end := time.Now().Add(heartbeat); r.Context().Err() == nil && (s.leads() || time.Now().Before(end)); {
		s.extendDeadline(w, heartbeat) // with HTTP/2 the write deadline also closes an idle stream
		if control.Flush() != nil {
			return
		}
		found := s.await(r.Context(), since, heartbeat, wanted)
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
	_, err = fmt.Fprintf(w, "id: %d\nevent: %s\ndata: %s\n\n", e.ID, e.Type, data)
	return err
}
