package cli

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// serveRoutes serves fixed responses. A key is a path, followed by the route if the request names one. A response with an
// error code has the status 503, and a missing response has the status 404. The result is the flag --api.
func serveRoutes(t *testing.T, responses map[string]string) string {
	t.Helper()
	return "--api=" + serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, found := responses[strings.TrimSpace(strings.TrimPrefix(r.URL.Path, "/api/v1/")+" "+r.URL.Query().Get("route"))]
		switch {
		case !found:
			w.WriteHeader(http.StatusNotFound)
			body = `{"code":"not_found","message":"not here"}`
		case strings.HasPrefix(body, `{"code"`):
			w.WriteHeader(http.StatusServiceUnavailable)
		case r.URL.Query().Has("since") && r.URL.Query().Get("since") != "0":
			body = `{"items":[]}`
		}
		_, _ = io.WriteString(w, body)
	}))
}

const twoRoutes = `{"routes":[{"name":"a","label":"a"},{"name":"b","label":"b"}]}`

func TestARouteThatFailsDoesNotHideTheOthers(t *testing.T) {
	t.Parallel()
	at := serveRoutes(t, map[string]string{
		"routes": twoRoutes, "routes/b": `{"name":"b","label":"b"}`,
		"topics a": `{"code":"unavailable","message":"not running"}`, "topics b": `{"items":[{"topic":"orders"}]}`,
	})
	for line, want := range map[string]int{"topics list": exitFailure, "topics list --route b": exitOK} {
		code, stdout, stderr := command(t.Context(), append(words(line), "-o", "json", at)...)
		require.Equal(t, want, code, stderr)
		require.Equal(t, want == exitFailure, strings.Contains(stderr, "route a: not running"), stderr)
		var topics []struct{ Route, Topic string }
		require.NoError(t, json.Unmarshal([]byte(stdout), &topics))
		require.Equal(t, []struct{ Route, Topic string }{{"b", "orders"}}, topics)
	}
	require.Regexp(t, `^ROUTE +TOPIC .*\nb +orders `, exits(t, exitFailure, "topics list", at))
	require.Regexp(t, `^TOPIC .*\norders `, exits(t, exitOK, "topics list --route b", at))
}

func TestAnObjectIsMissingOnlyIfNoRouteHasIt(t *testing.T) {
	t.Parallel()
	at := serveRoutes(t, map[string]string{"routes": twoRoutes, "groups/billing b": `{"group":"billing"}`})
	require.Contains(t, exits(t, exitOK, "groups describe billing -o json", at), `"route": "b"`)
	require.Regexp(t, `(?s)route a: not here.*route b: not here`, exits(t, exitFailure, "groups describe other", at))
}

func TestAWorkerIsListedOnce(t *testing.T) {
	t.Parallel()
	at := serveRoutes(t, map[string]string{
		"routes":    twoRoutes,
		"workers a": `{"items":[{"id":"w1","state":"standby"},{"id":"w2","state":"active","partitions":2}]}`,
		"workers b": `{"items":[{"id":"w1","state":"active","partitions":1},{"id":"w2","state":"silent","partitions":3}]}`,
	})
	require.Regexp(t, `^WORKER .*\nw1 +active +1 .*\nw2 +silent +5 .*\n$`, exits(t, exitOK, "workers list", at))
	require.Equal(t, "[]\n", exits(t, exitOK, "workers list --filter standby -o json", at))
}

func TestEventsOfAllRoutesAreInTimeOrder(t *testing.T) {
	t.Parallel()
	at := serveRoutes(t, map[string]string{
		"routes": twoRoutes,
		"events a": `{"items":[{"id":1,"route":"a","time":"2026-01-01T00:00:03Z","message":"third"},
			{"id":2,"route":"a","time":"2026-01-01T00:00:01Z","message":"first"}]}`,
		"events b": `{"items":[{"id":1,"route":"b","time":"2026-01-01T00:00:02Z","message":"second"}]}`,
	})
	const order = `(?s)first.*second.*third`
	require.Regexp(t, order, exits(t, exitOK, "events", at))
	require.Equal(t, 3, strings.Count(exits(t, exitOK, "events -o json", at), `"route"`))

	ctx, cancel := context.WithCancel(t.Context())
	var out, errs safeBuffer
	done := make(chan int, 1)
	go func() { done <- Run(ctx, []string{"events", "--follow", at}, &out, &errs) }()
	require.Eventually(t, func() bool { return strings.Contains(out.String(), "third") }, 10*time.Second, time.Millisecond)
	cancel()
	require.Equal(t, exitOK, <-done)
	require.Regexp(t, order, out.String())
}
