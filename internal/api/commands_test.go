package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/deadletter"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// fakeOperator records the commands that it receives, and returns err.
type fakeOperator struct {
	calls []string
	err   error
}

func (f *fakeOperator) record(format string, args ...any) error {
	f.calls = append(f.calls, fmt.Sprintf(format, args...))
	return f.err
}

func (f *fakeOperator) Reset(_ context.Context, p route.Partition, to route.OffsetSpec) error {
	return f.record("reset %s %s", p, to)
}

func (f *fakeOperator) RetryDeadLetters(_ context.Context, topic string) (DeadLetters, error) {
	return DeadLetters{Topic: topic, Replayed: 2}, f.record("letters %s", topic)
}

func (f *fakeOperator) DeadLetters(_ context.Context, topic string) ([]deadletter.Letter, error) {
	all := []deadletter.Letter{{DeadLetterPartition: 1, DeadLetterOffset: 4}, {DeadLetterOffset: 30, Reason: "refused: no key"}, {DeadLetterOffset: 4}}
	return all, f.record("list letters %s", topic)
}

func (f *fakeOperator) Retry(_ context.Context, p route.Partition) error {
	return f.record("retry %s", p)
}

func (f *fakeOperator) LimitTopic(_ context.Context, topic string, l route.Limits) error {
	return f.record("limit %s %g %g", topic, l.RecordsPerSecond, l.BytesPerSecond)
}

func (f *fakeOperator) LimitPartition(_ context.Context, p route.Partition, l route.Limits) error {
	return f.record("limit %s %g %g", p, l.RecordsPerSecond, l.BytesPerSecond)
}

func (f *fakeOperator) PauseTopic(_ context.Context, topic string, on bool) error {
	return f.record("pause %s %t", topic, on)
}

func (f *fakeOperator) PausePartition(_ context.Context, p route.Partition, on bool) error {
	return f.record("pause %s %t", p, on)
}

// noAdmin supplies the methods of the Admin interface that fakeOperator does not implement. It adds one level of struct
// embedding, so that Go uses the methods of fakeOperator where they exist.
type noAdmin struct{ Admin }

type operatorAdmin struct {
	noAdmin
	*fakeOperator
}

// operatorServer returns the API server of a leader. The server passes admin commands to o.
func operatorServer(t *testing.T, o *fakeOperator) *Server {
	t.Helper()
	r := route.Route{Source: "a", Target: "b", Instance: "1"}
	deps := RouteDeps{
		Log: hclog.NewNullLogger(), Registry: prometheus.NewRegistry(), DeadLetters: o, Leadership: leader{operatorAdmin{fakeOperator: o}},
		Identity: Identity{Role: "controller", Worker: "w1", Route: r},
		Mirror: &fakeMirror{partitions: []status.Partition{
			{Topic: "orders", Partition: 2, Copying: true, SourceStart: 100, SourceEnd: 200}, partition("orders", 3, -1),
		}},
	}
	s := newServer(t, DefaultConfig(), deps)
	return s
}

func call(t *testing.T, s *Server, method, path, body string) (int, string) {
	t.Helper()
	r := httptest.NewRequestWithContext(t.Context(), method, path, strings.NewReader(body))
	w := httptest.NewRecorder()
	s.ServeHTTP(w, r)
	return w.Code, w.Body.String()
}

func TestCommandsReachAdmin(t *testing.T) {
	t.Parallel()
	const part = "/api/v1/topics/orders/partitions/2"
	for _, row := range []struct{ method, path, body, want string }{
		{"POST", part + "/reset", `{"to":"earliest"}`, "reset orders-2 earliest"},
		{"POST", part + "/reset", `{"to":"latest"}`, "reset orders-2 latest"},
		{"POST", part + "/reset", `{"to":150}`, "reset orders-2 150"},
		{"POST", part + "/reset", `{"to":"150"}`, "reset orders-2 150"},
		{"POST", part + "/reset", `{"to":"2026-01-02T03:04:05Z"}`, "reset orders-2 2026-01-02T03:04:05Z"},
		{"POST", "/api/v1/topics/orders/partitions/3/reset", `{"to":5}`, "reset orders-3 5"},
		{"POST", part + "/retry", ``, "retry orders-2"},
		{"PUT", part + "/limits", `{"records_per_second":100,"bytes_per_second":1.5}`, "limit orders-2 100 1.5"},
		{"PUT", "/api/v1/topics/orders/limits", `{"records_per_second":0}`, "limit orders 0 0"},
		{"POST", "/api/v1/topics/orders/pause", ``, "pause orders true"},
		{"POST", "/api/v1/topics/orders/resume", ``, "pause orders false"},
		{"POST", part + "/pause", ``, "pause orders-2 true"},
		{"POST", part + "/resume", ``, "pause orders-2 false"},
	} {
		o := &fakeOperator{}
		s := operatorServer(t, o)
		code, body := call(t, s, row.method, row.path, row.body)
		require.Equal(t, http.StatusAccepted, code, "%s %s: %s", row.path, row.body, body)
		require.Empty(t, body)
		require.Equal(t, []string{row.want}, o.calls)
		for err, want := range map[error]int{
			route.ErrNotFound: 404, route.ErrInvalid: 422, route.ErrAlready: 409, route.ErrUnsupported: 409, errors.New("zookeeper is unreachable"): 503,
		} {
			o.err = err
			code, body = call(t, s, row.method, row.path, row.body)
			require.Equal(t, want, code)
			require.Contains(t, body, err.Error())
			o.err = fmt.Errorf("%w: this is why", err)
			_, body = call(t, s, row.method, row.path, row.body)
			require.Equal(t, want == http.StatusServiceUnavailable, strings.Contains(body, err.Error()), "the message omits the error kind if the error code already conveys it")
			require.Contains(t, body, "this is why")
		}
	}
}

func TestDeadLetterReplayReturnsCounts(t *testing.T) {
	t.Parallel()
	o := &fakeOperator{}
	s := operatorServer(t, o)
	code, body := call(t, s, "POST", "/api/v1/dead-letters/orders/retry", "")
	require.Equal(t, http.StatusOK, code)
	require.JSONEq(t, `{"topic":"orders","dead_letter_topic":"","put_back":2,"refused":0,"foreign":0}`, body)
	require.Equal(t, []string{"letters orders"}, o.calls)
	o.err = fmt.Errorf("%w: this is why", route.ErrNotFound)
	code, body = call(t, s, "POST", "/api/v1/dead-letters/orders/retry", "")
	require.Equal(t, http.StatusNotFound, code)
	require.Contains(t, body, "this is why")
}

// Dead letters are listed in offset order. An invalid query is rejected before the dead-letter topic is read.
func TestDeadLetterListIsPaginated(t *testing.T) {
	t.Parallel()
	o := &fakeOperator{}
	s := operatorServer(t, o)
	code, body := call(t, s, "GET", "/api/v1/dead-letters/orders?limit=2", "")
	require.Equal(t, http.StatusOK, code)
	require.Regexp(t, `"dead_letter_offset":4,.*"dead_letter_offset":30,.*"next":"0000000000/00000000000000000030"`, body)
	_, body = call(t, s, "GET", "/api/v1/dead-letters/orders?limit=2&after=0000000000/00000000000000000030", "")
	require.Regexp(t, `"items":\[\{[^}]*"dead_letter_partition":1,[^}]*\}\],"next":""`, body)
	_, body = call(t, s, "GET", "/api/v1/dead-letters/orders?filter=no+key", "")
	require.Regexp(t, `"items":\[\{[^}]*"dead_letter_offset":30,[^}]*\}\]`, body)
	calls := len(o.calls)
	code, _ = call(t, s, "GET", "/api/v1/dead-letters/orders?sort=colour", "")
	require.Equal(t, []any{http.StatusUnprocessableEntity, calls}, []any{code, len(o.calls)})
	o.err = fmt.Errorf("%w: this is why", route.ErrNotFound)
	code, body = call(t, s, "GET", "/api/v1/dead-letters/orders", "")
	require.Equal(t, http.StatusNotFound, code)
	require.Contains(t, body, "this is why")
}

func TestInvalidCommandsAreRejectedWithReason(t *testing.T) {
	t.Parallel()
	o := &fakeOperator{}
	replay(t, operatorServer(t, o))
	require.Empty(t, o.calls)
}

func TestWorkerDoesNotServeAdminCommands(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	code, _, _ := h.do(t, http.MethodPost, "/api/v1/topics/orders/partitions/2/retry")
	require.Equal(t, http.StatusNotFound, code)
}
