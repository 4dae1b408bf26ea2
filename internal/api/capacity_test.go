package api

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/network"
)

const (
	failoverBody = `{"kind":"failover"}`
	dryRunBody   = `{"kind":"failover","dry_run":true}`
	reportsPath  = "/api/v1/gateway-reports"
)

// hangingSource has a lock that dry runs and reads hold until they are canceled, and that a cutover needs.
type hangingSource struct {
	fakeCutovers

	lock   backoff.Mutex
	urgent atomic.Bool
	reads  atomic.Int32
}

func (h *hangingSource) Urgent() bool { return h.urgent.Load() }

func (h *hangingSource) Start(ctx context.Context, req cutover.Request) (cutover.Plan, error) {
	if err := h.lock.Lock(ctx); err != nil {
		return cutover.Plan{}, err
	}
	defer h.lock.Unlock()
	if req.DryRun {
		h.reads.Add(1)
		<-ctx.Done()
	} else {
		h.urgent.Store(true)
	}
	return samplePlan(), nil
}

func (h *hangingSource) Readiness(ctx context.Context, _ []string) (cutover.Readiness, error) {
	_, err := h.Start(ctx, cutover.Request{DryRun: true})
	return cutover.Readiness{}, err
}

// inBackground calls do in several goroutines, which must end with the context of the test.
func inBackground(t *testing.T, goroutines int, do func()) {
	t.Helper()
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	for range goroutines {
		running.Go(do)
	}
	synctest.Wait()
}

func smallServer(t *testing.T, tokens func(*Config, *fakeMirror)) *Server {
	t.Helper()
	return serverOf(t, "controller", nil, func(c *Config, m *fakeMirror) {
		tokens(c, m)
		c.MaxRequests = 5
		c.MaxWaits = 5
		c.Connections = network.Quotas{PerAddress: 5, Total: 10}
		c.HeaderTimeout = time.Hour
	})
}

func reportOf(instance string) string { return fmt.Sprintf(`{"id":"one","instance":%q}`, instance) }

func sendReport(t *testing.T, s *Server, instance string, body io.Reader) int {
	t.Helper()
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, reportsPath, body)
	r.Header.Set("Authorization", "Bearer gateway-s3cret")
	r.Header.Set(InstanceHeader, instance)
	w := httptest.NewRecorder()
	s.ServeHTTP(w, r)
	return w.Code
}

func TestReadersCannotFillThePoolsOfOthers(t *testing.T) {
	t.Parallel()
	for _, tokens := range []func(*Config, *fakeMirror){withNamedTokens(t), unchanged} {
		synctest.Test(t, func(t *testing.T) {
			s := smallServer(t, tokens)
			routeOf(s).deps.Cutovers = &hangingSource{}
			for _, caller := range []string{"", "viewer", "gateway"} {
				for _, path := range []string{"/api/v1/events?since=999999999999999999&wait=5m", "/api/v1/readiness"} {
					inBackground(t, 5, func() { sendAs(t, s, caller, "GET", path, "") })
					require.Equal(t, http.StatusServiceUnavailable, sendAs(t, s, caller, "GET", path, "").Code)
				}
			}

			began := time.Now()
			require.Equal(t, http.StatusOK, sendAs(t, s, "gateway", "POST", reportsPath, reportOf("a")).Code)
			require.Equal(t, http.StatusOK, sendAs(t, s, "operator", "POST", cutoversPath+"/p1/cancel", "").Code)
			for _, path := range []string{"/healthz", "/metrics", "/ui/", statusPath} {
				require.Equal(t, http.StatusOK, sendAs(t, s, "", "GET", path, "").Code, path)
			}
			require.Zero(t, time.Since(began))
		})
	}
}

func TestACutoverCancelsReadersAndKeepsThemOutUntilItEnds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := smallServer(t, withNamedTokens(t))
		source := &hangingSource{}
		routeOf(s).deps.Cutovers = source
		codes := make(chan int, 2)
		inBackground(t, 1, func() { codes <- sendAs(t, s, "viewer", "POST", cutoversPath, dryRunBody).Code })
		inBackground(t, 1, func() { codes <- sendAs(t, s, "", "GET", "/api/v1/readiness", "").Code })

		began := time.Now()
		require.Equal(t, http.StatusOK, sendAs(t, s, "operator", "POST", cutoversPath, failoverBody).Code)
		require.Zero(t, time.Since(began))
		for range 2 {
			require.Equal(t, http.StatusServiceUnavailable, <-codes, "the result of a canceled request is not served")
		}

		source.reads.Store(0)
		inBackground(t, 1, func() { sendAs(t, s, "viewer", "POST", cutoversPath, dryRunBody) })
		time.Sleep(time.Second)
		require.Zero(t, source.reads.Load())
		require.Equal(t, http.StatusOK, sendAs(t, s, "viewer", "GET", cutoversPath+"/p1", "").Code)
		source.urgent.Store(false)
		time.Sleep(time.Second)
		require.EqualValues(t, 1, source.reads.Load())
	})
}

func TestOnlyOperatorsAreServedAtAnyRate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := smallServer(t, withNamedTokens(t))
		source := &hangingSource{}
		source.urgent.Store(true)
		routeOf(s).deps.Cutovers = source
		flood := func(caller, path string) time.Duration {
			began := time.Now()
			for range 250 {
				sendAs(t, s, caller, "GET", path, "")
			}
			return time.Since(began)
		}
		for _, path := range []string{"/api/v1/whoami", "/api/v1/unknown", "/healthz"} {
			for _, caller := range []string{"", "wrong", "viewer", "gateway"} {
				require.GreaterOrEqual(t, flood(caller, path), time.Second, "%s as %q", path, caller)
			}
			require.Zero(t, flood("operator", path), path)
		}
	})
}

func TestAKnownGatewayReportsWhileItsTokenIsAbused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := smallServer(t, withNamedTokens(t))
		report := func(instance string, padding int) int {
			return sendReport(t, s, instance, strings.NewReader(reportOf(instance)+strings.Repeat(" ", padding)))
		}
		require.Equal(t, http.StatusOK, report("real", 0))
		require.Equal(t, http.StatusUnprocessableEntity, sendReport(t, s, "other", strings.NewReader(reportOf("real"))))

		stalled, sender := io.Pipe()
		defer sender.Close()
		for i := range maxKnownGateways + 1 {
			instance := fmt.Sprint("forged-", i)
			require.Equal(t, http.StatusOK, report(instance, 0))
			inBackground(t, 1, func() { sendReport(t, s, instance, stalled) })
		}
		inBackground(t, 5, func() { sendReport(t, s, "", stalled) })
		require.Equal(t, http.StatusServiceUnavailable, report("new", 0))

		began := time.Now()
		require.Equal(t, http.StatusOK, report("real", mediumReportBytes))
		require.Zero(t, time.Since(began))
	})
}

func TestOnlyAReportWithAnOperatorTokenCausesAWarning(t *testing.T) {
	t.Parallel()
	s := smallServer(t, withNamedTokens(t))
	warning := func(caller string) string {
		return sendAs(t, s, caller, "POST", reportsPath, reportOf("a")).Header().Get(ExcessRoleHeader)
	}
	require.NotEmpty(t, warning("operator"))
	require.Empty(t, warning("gateway"))
	s = smallServer(t, unchanged)
	require.Empty(t, warning(""))
}

func TestReportsThatExpandAreRejectedBeforeDecoding(t *testing.T) {
	t.Parallel()
	survey := func(client string) string {
		return `{"survey":{"clients":[` + strings.Repeat(client+",", 5000) + client + `]}}`
	}
	for _, client := range []string{`{}`, `0`, `null`, `""`, `[]`, `"\":"`} {
		require.Error(t, checkExpansion([]byte(survey(client))), client)
	}
	s := smallServer(t, unchanged)
	require.Equal(t, http.StatusUnprocessableEntity, sendReport(t, s, "", strings.NewReader(survey(`{}`))))
	require.Equal(t, http.StatusOK, sendReport(t, s, "", strings.NewReader(survey(`{"client_id":"\"},,,,,,,,,,,,"}`))))
}

func TestOnlyOperatorsCanSendExpensivePatterns(t *testing.T) {
	t.Parallel()
	s := smallServer(t, withNamedTokens(t))
	const path = "/api/v1/readiness?topics="
	require.Equal(t, http.StatusOK, sendAs(t, s, "", "GET", path+"orders-[0-9]{1,3}", "").Code)
	require.Equal(t, http.StatusUnprocessableEntity, sendAs(t, s, "", "GET", path+"(.*){1000}", "").Code)
	require.Equal(t, http.StatusOK, sendAs(t, s, "operator", "GET", path+"(.*){1000}", "").Code)
	const body = `{"kind":"failover","dry_run":true,"topics":["(.*){1000}"]}`
	require.Equal(t, http.StatusUnprocessableEntity, sendAs(t, s, "viewer", "POST", cutoversPath, body).Code)
}

func TestUnreadResponsesHaveLimitedMemory(t *testing.T) {
	t.Parallel()
	s := smallServer(t, withNamedTokens(t))
	request := func() *exchange {
		return s.newExchange(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, statusPath, http.NoBody))
	}
	unread := request()
	require.NoError(t, s.admission.anonymous.reserveResponse(unread, 2*maxUnsentBytes))
	require.Error(t, s.admission.anonymous.reserveResponse(request(), 1<<20))
	require.NoError(t, s.admission.anonymous.reserveResponse(request(), 1<<10))
	s.admission.finish(unread)
	require.NoError(t, s.admission.anonymous.reserveResponse(request(), 1<<20))
}

// All connections have the same address.
func TestStalledConnectionsNeitherBlockNorEvictAnOperator(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"",
		"GET /healthz HTTP/1.1\r\nHost: a\r\nX-Slow: ",
		"POST /api/v1/cutovers HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer viewer-s3cret\r\nContent-Length: 99\r\n\r\n{",
		"GET /ui/app.js HTTP/1.1\r\nHost: a\r\n\r\n", // the response is never read
	} {
		synctest.Test(t, func(t *testing.T) {
			dial := serveInMemory(t, smallServer(t, withNamedTokens(t)))
			transport := &http.Transport{DialContext: dial}
			defer transport.CloseIdleConnections()
			for range 2 {
				for range 30 {
					conn, err := dial(t.Context(), "tcp", "localhost:80")
					require.NoError(t, err)
					t.Cleanup(func() { _ = conn.Close() })
					_, _ = io.WriteString(conn, text)
				}

				began := time.Now()
				r, err := http.NewRequest(http.MethodPost, "http://localhost"+cutoversPath, strings.NewReader(failoverBody))
				require.NoError(t, err)
				r.Header.Set("Authorization", "Bearer operator-s3cret")
				resp, err := transport.RoundTrip(r)
				require.NoError(t, err, text)
				_, _ = io.Copy(io.Discard, resp.Body)
				require.NoError(t, resp.Body.Close())
				require.Equal(t, http.StatusOK, resp.StatusCode)
				require.Less(t, time.Since(began), time.Second)
				transport.DialContext = func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }
			}
		})
	}
}

func TestUnfinishedHeadersHaveLimitedMemory(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dial := serveInMemory(t, serverOf(t, "worker", nil, unchanged))
		var closed atomic.Int32
		for range 100 {
			conn, err := dial(t.Context(), "tcp", "localhost:80")
			require.NoError(t, err)
			_, _ = io.WriteString(conn, "GET / HTTP/1.1\r\nX: "+strings.Repeat("x", 60_000))
			inBackground(t, 1, func() {
				_, _ = io.Copy(io.Discard, conn)
				closed.Add(1)
			})
		}
		require.InDelta(t, 30, closed.Load(), 5)
	})
}
