package cli

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

// serveRoutes starts a server for fixedResponses, and returns the flag --api.
func serveRoutes(t *testing.T, responses map[string]string) string {
	t.Helper()
	return "--api=" + serve(t, fixedResponses(responses))
}

// fixedResponses returns a server. A key is a path, followed by the route if the request names one, and by "reverse"
// for that direction. A response with an error code has the status 503, and a missing response has the status 404.
func fixedResponses(responses map[string]string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		key := strings.TrimSpace(strings.TrimPrefix(r.URL.Path, "/api/v1/") + " " + r.URL.Query().Get("route"))
		if r.URL.Query().Get("direction") == "reverse" {
			key += " reverse"
		}
		body, found := responses[key]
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
	})
}

const twoRoutes = `{"routes":[{"name":"a"},{"name":"b"}]}`

func TestCommandsCombineTheResponsesOfAllRoutes(t *testing.T) {
	t.Parallel()
	server := fixedResponses(map[string]string{
		"routes":           twoRoutes,
		"routes/b":         `{"name":"b"}`,
		"topics a":         `{"code":"unavailable","message":"not running"}`,
		"topics b":         `{"items":[{"topic":"orders","target_topic":"orders"}]}`,
		"partitions b":     `{"items":[{"topic":"orders","target_topic":"orders"}]}`,
		"groups/billing b": `{"group":"billing"}`,
		"wait a":           `{}`,
		"wait b":           `{}`,
		"workers a":        `{"items":[{"id":"w1","state":"standby"},{"id":"w2","state":"active","partitions":2}]}`,
		"workers b":        `{"items":[{"id":"w1","state":"active","partitions":1},{"id":"w2","state":"silent","partitions":3}]}`,

		"offsets/translate a": `{"items":[]}`,
		"offsets/translate b": `{"items":[]}`,
	})
	synctest.Test(t, func(t *testing.T) { newTranscriptOf(t, server).replay() })

	at := "--api=" + serve(t, server)
	code, stdout, _ := command(t.Context(), "topics", "list", "-o", "json", at)
	require.Equal(t, exitFailure, code)
	var topics []struct{ Route, Topic string }
	require.NoError(t, json.Unmarshal([]byte(stdout), &topics))
	require.Equal(t, []struct{ Route, Topic string }{{"b", "orders"}}, topics)
	require.Contains(t, exits(t, exitOK, "groups describe billing -o json", at), `"route": "b"`)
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

	p := start(t, "events", "--follow", at)
	p.awaitOutput(t, "third")
	require.Regexp(t, order, p.end(t))
}

func TestAnEmptyOrIncompleteListOfRoutesIsNotASuccess(t *testing.T) {
	t.Parallel()
	const healthy = `"routes":[{"name":"a","status":{"route":{"healthy":true}}}]`
	for list, want := range map[string]int{
		`{"healthy":true,` + healthy + `}`:                       exitOK,
		`{"routes":[]}`:                                          exitFailure,
		`{"problem":"ZooKeeper is unreachable",` + healthy + `}`: exitFailure,
	} {
		at := serveRoutes(t, map[string]string{"routes": list, "wait a": `{}`})
		exits(t, want, "status", at)
		exits(t, want, "wait --timeout 0s", at)
		exits(t, exitUnanswered, "status --route typo", at)
	}
}
