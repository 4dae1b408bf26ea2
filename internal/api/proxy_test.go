package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
)

// standby implements Leadership for a standby controller.
type standby struct{ leader string }

func (standby) Admin() (Admin, bool) { return nil, false }

func (s standby) Leader(context.Context) coordination.Leader {
	return coordination.Leader{ID: "other", Address: s.leader}
}

func TestPreferredType(t *testing.T) {
	for accept, want := range map[string]string{
		"": "application/json", "*/*": "application/json", "application/json": "application/json", "image/png": "application/json",
		"text/html": "text/html", "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8": "text/html",
		"text/html;q=0.1, application/json": "application/json", "text/html;q=0, */*": "application/json",
		"application/xml": "application/xml", "TEXT/PLAIN": "text/plain", "text/plain;q=x": "text/plain",
	} {
		require.Equal(t, want, PreferredType(&http.Request{Header: http.Header{"Accept": {accept}}}), accept)
	}
}

func TestStandbyForwardsRequestUnchanged(t *testing.T) {
	var got *http.Request
	leader := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		got = r
		w.Header().Set("Content-Type", "text/plain;charset=utf-8")
		w.WriteHeader(http.StatusTeapot)
		_, _ = w.Write([]byte("from the leader"))
	}))
	defer leader.Close()
	c := standbyOf(t, leader.URL, unchanged)
	w := httptest.NewRecorder()
	c.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/blacklist?topic=a&partition=0&opt=blacklist", strings.NewReader("")))
	require.Equal(t, http.StatusTeapot, w.Code)
	require.Equal(t, "from the leader", w.Body.String())
	require.Equal(t, "text/plain;charset=utf-8", w.Header().Get("Content-Type"))
	require.Equal(t, "/blacklist?topic=a&partition=0&opt=blacklist", got.RequestURI)
	require.NotEmpty(t, got.Header.Get(forwardedHeader))
}

func TestRequestIsForwardedAtMostOnce(t *testing.T) {
	var second http.Handler
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { second.ServeHTTP(w, r) }))
	defer server.Close()
	second = standbyOf(t, server.URL, unchanged)
	for _, c := range []http.Handler{
		second, // this server forwards to itself, and must not forward the request again
		standbyOf(t, "", unchanged),
		standbyOf(t, "http://127.0.0.1:1", unchanged),
		standbyOf(t, "no url", unchanged),
	} {
		w := httptest.NewRecorder()
		c.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/topics", http.NoBody))
		require.Equal(t, http.StatusServiceUnavailable, w.Code)
	}
}

// Regression test: a controller must not forward write requests to itself in a loop. That used to happen while the
// controller was gaining or losing leadership.
func TestControllerDoesNotForwardToItself(t *testing.T) {
	s := serverOf(t, "controller", registeredLeader{"w1", "http://me:8080"}, unchanged)
	s.peers.address = "http://me:8080"
	for _, row := range [][2]string{{"DELETE", "/api/v1/topics/x"}, {"POST", "/api/v1/topics/x/pause"}, {"GET", "/api/v1/workers"}} {
		w := send(t, s, row[0], row[1])
		require.Equal(t, http.StatusServiceUnavailable, w.Code, row)
		require.Empty(t, w.Header().Get("Location"))
		require.Contains(t, w.Body.String(), `"code":"no_leader"`)
	}
}

// registeredLeader is a Leadership that returns a leader's ID and address but does not serve admin commands.
type registeredLeader struct{ id, address string }

func (registeredLeader) Admin() (Admin, bool) { return nil, false }

func (l registeredLeader) Leader(context.Context) coordination.Leader {
	return coordination.Leader{ID: l.id, Address: l.address}
}

// deadlineRecorder records the write deadline on the standby and the deadline of the forwarded request.
type deadlineRecorder struct {
	*httptest.ResponseRecorder

	writeTimeout, forwardTimeout time.Duration
}

func (p *deadlineRecorder) SetWriteDeadline(at time.Time) error {
	p.writeTimeout = time.Until(at)
	return nil
}

func (p *deadlineRecorder) RoundTrip(r *http.Request) (*http.Response, error) {
	at, _ := r.Context().Deadline()
	p.forwardTimeout = time.Until(at)
	return nil, errors.New("connection closed")
}

// Regression test: a long poll that a standby controller forwarded to the leader failed with no_leader after 30
// seconds.
func TestForwardedWaitHonorsRequestedTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for query, least := range map[string]time.Duration{
			"wait?topic=x&timeout=5m": 5 * time.Minute, "wait?topic=x": defaultWaitTimeout, "wait?topic=x&timeout=long": forwardTimeout,
			"workers?timeout=5m": forwardTimeout, "events?wait=2m&limit=x": 2 * time.Minute, "dead-letters/x": DefaultConfig().MaxWait,
		} {
			p := &deadlineRecorder{ResponseRecorder: httptest.NewRecorder()}
			s := serverOf(t, "controller", standby{"http://leader"}, unchanged)
			s.peers.transport = p
			s.ServeHTTP(p, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/api/v1/"+query, http.NoBody))
			require.GreaterOrEqual(t, p.forwardTimeout, least, query)
			require.Greater(t, p.writeTimeout, p.forwardTimeout, query)
		}
	})
}

func TestForwardingErrorsAreJSON(t *testing.T) {
	s := serverOf(t, "controller", standby{"http://127.0.0.1:1"}, unchanged)
	w := send(t, s, "GET", "/api/v1/workers")
	require.Equal(t, http.StatusServiceUnavailable, w.Code)
	require.Equal(t, "application/json", w.Header().Get("Content-Type"), w.Body.String())
}

func TestRequestToADeposedLeaderIsUnavailable(t *testing.T) {
	s := serverOf(t, "controller", leader{fakeAdmin{err: route.ErrNotLeader}}, unchanged)
	w := send(t, s, "DELETE", "/api/v1/topics/x")
	require.Equal(t, http.StatusServiceUnavailable, w.Code)
	require.Contains(t, w.Body.String(), "no_leader")
}

// threePartitionAdmin is an Admin whose source topics have three partitions. The topic "absent" does not exist, and the
// lookup of "unreachable" fails.
type threePartitionAdmin struct {
	Admin

	calls *[]string
}

func (threePartitionAdmin) Topic(string) (coordination.Topic, coordination.Assignment, error) {
	return coordination.Topic{Partitions: 2}, nil, nil
}

func (threePartitionAdmin) InSource(_ context.Context, topic string) (int32, error) {
	switch topic {
	case "absent":
		return 0, route.ErrAbsent
	case "unreachable":
		return 0, errors.New("the source is unreachable")
	}
	return 3, nil
}

func (s threePartitionAdmin) Add(_ context.Context, topic string, n int32) error {
	*s.calls = append(*s.calls, fmt.Sprintf("add %s %d", topic, n))
	return nil
}

func (s threePartitionAdmin) Expand(_ context.Context, topic string, n int32) error {
	*s.calls = append(*s.calls, fmt.Sprintf("expand %s %d", topic, n))
	return nil
}

// Regression test: a topic could be given more partitions than it has on the source. That halted the whole topic, and
// the partition count could not be reduced again.
func TestPartitionCountAboveSourceIsRejected(t *testing.T) {
	var calls []string
	s := serverOf(t, "controller", leader{threePartitionAdmin{calls: &calls}}, unchanged)
	replay(t, s)
	require.Equal(t, []string{"add absent 9", "add orders 3", "expand orders 3"}, calls)
}

// Two controllers on one host have the same default ID.
func TestStandbyForwardsToALeaderWithTheSameID(t *testing.T) {
	s := serverOf(t, "controller", registeredLeader{"w1", "http://me:8081"}, unchanged)
	require.Equal(t, "w1", s.deps.Identity.Worker)
	s.peers.address = "http://me:8080"
	leader, _, ok := routeOf(s).forwarder.leaderURL(t.Context())
	require.True(t, ok)
	require.Equal(t, "me:8081", leader.Host)
}

func TestWorkerRejectsARequestForAnotherSession(t *testing.T) {
	s := serverOf(t, "worker", nil, unchanged)
	commits := routeOf(s).deps.Worker.(fakeWorker).commits
	for _, row := range []struct {
		session       string
		code, commits int
	}{{"s0", http.StatusMisdirectedRequest, 0}, {"s1", http.StatusNoContent, 1}} {
		w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodPost, CommitPath, http.NoBody)
		r.Header.Set(SessionHeader, row.session)
		s.ServeHTTP(w, r)
		require.Equal(t, []int{row.code, row.commits}, []int{w.Code, *commits})
	}
}
