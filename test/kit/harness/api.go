package harness

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// API is a client of an HTTP server, usually the REST API of a Causeway process. Each request uses a new connection, so
// the client still works after a restart of the server.
type API struct {
	URL    string       // the scheme, host and port
	Header http.Header  // is sent with each request; the default Content-Type of a change is application/json
	Client *http.Client // a test can set its Transport or CheckRedirect

	t testing.TB
}

// NewAPI returns a client for a URL, or for HOST:PORT without TLS.
func NewAPI(t testing.TB, address string) API {
	t.Helper()
	if !strings.Contains(address, "://") {
		address = "http://" + address
	}
	return API{URL: address, Header: http.Header{}, Client: &http.Client{Timeout: testkit.Timeout}, t: t}
}

// Response is the outcome of a request. Without a response, Status is 0 and Body is the text of the error.
type Response struct {
	Request string // the method and the URL
	Status  int
	Header  http.Header
	Body    string
}

// Err returns an error with the body, or nil if the status is 2xx.
func (r Response) Err() error {
	if r.Status >= http.StatusOK && r.Status < http.StatusMultipleChoices {
		return nil
	}
	return fmt.Errorf("%s: status %d: %s", r.Request, r.Status, r.Body)
}

// Decode parses the JSON body of a successful response. For any other response, it returns Err.
func (r Response) Decode(into any) error {
	if err := r.Err(); err != nil {
		return err
	}
	return json.Unmarshal([]byte(r.Body), into)
}

// Send sends one request. The path may have a query.
func (a API) Send(method, path, body string) Response {
	response := Response{Request: method + " " + a.URL + path}
	ctx := context.WithoutCancel(a.t.Context()) // also for cleanup functions
	req, err := http.NewRequestWithContext(ctx, method, a.URL+path, strings.NewReader(body))
	if err != nil {
		response.Body = err.Error()
		return response
	}
	req.Close = true
	req.Header = a.Header.Clone()
	req.Host = a.Header.Get("Host") // if empty, the host of the URL is sent
	if method != http.MethodGet && req.Header.Get("Content-Type") == "" {
		req.Header.Set("Content-Type", "application/json")
	}

	resp, err := a.Client.Do(req)
	if err != nil {
		response.Body = err.Error()
		return response
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		response.Body = err.Error()
		return response
	}
	response.Status = resp.StatusCode
	response.Header = resp.Header
	response.Body = string(text)
	return response
}

// Get sends one GET request.
func (a API) Get(path string) Response { return a.Send(http.MethodGet, path, "") }

// Await repeats a request until it succeeds.
func (a API) Await(method, path, body string) Response {
	a.t.Helper()
	var response Response
	testkit.Await(a.t, func() error {
		response = a.Send(method, path, body)
		return response.Err()
	})
	return response
}

// AwaitReady waits until /readyz succeeds.
func (a API) AwaitReady() {
	a.t.Helper()
	a.Await(http.MethodGet, "/readyz", "")
}

// RequireNotReady waits until the reason in /readyz contains a text. Every response until then must have status 503.
func (a API) RequireNotReady(text string) {
	a.t.Helper()
	testkit.Await(a.t, func() error {
		body := a.Require(http.StatusServiceUnavailable, http.MethodGet, "/readyz", "")
		if !strings.Contains(body, text) {
			return fmt.Errorf("no %q in %s", text, body)
		}
		return nil
	})
}

// AwaitCaughtUp waits until the target has every record that the source topic has now. An empty topic means all topics.
func (a API) AwaitCaughtUp(topic string) {
	a.t.Helper()
	query := url.Values{"topic": {topic}, "lag": {"0"}, "timeout": {"10s"}}
	a.Await(http.MethodGet, "/api/v1/wait?"+query.Encode(), "")
}

// Metric waits until /metrics has a series whose name and labels start with the prefix, and returns the sum of such series.
func (a API) Metric(prefix string) (sum float64) {
	a.t.Helper()
	testkit.AwaitTrue(a.t, func() (found bool) {
		sum, found = a.LookupMetric(prefix)
		return found
	}, "no series starts with %s", prefix)
	return sum
}

// LookupMetric is like Metric, but it does not wait. Without a series, the sum is 0.
func (a API) LookupMetric(prefix string) (sum float64, found bool) {
	a.t.Helper()
	for line := range strings.Lines(a.Await(http.MethodGet, "/metrics", "").Body) {
		if !strings.HasPrefix(line, prefix) {
			continue
		}
		fields := strings.Fields(line)
		value, err := strconv.ParseFloat(fields[len(fields)-1], 64)
		require.NoError(a.t, err)
		sum += value
		found = true
	}
	return sum, found
}

// CLI runs `causeway` with the given arguments against this API. It adds --details to a command that takes it.
func (a API) CLI(args ...string) Result {
	a.t.Helper()
	command := Command{Line: append([]string{"causeway"}, testkit.WithDetails(args)...), Env: []string{"CAUSEWAY_API=" + a.URL}}
	return command.Run(a.t)
}
