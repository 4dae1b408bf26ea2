package api

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const cutoversPath = "/api/v1/cutovers"

// withNamedTokens configures the tokens that sendAs calls own, viewer, operator and gateway.
func withNamedTokens(t *testing.T) func(*Config, *fakeMirror) {
	t.Helper()
	own := tokenFile(t, "own-s3cret")
	named := []Token{{"dashboard", Viewer, tokenFile(t, "viewer-s3cret")}, {"on-call", Operator, tokenFile(t, "operator-s3cret")}}
	named = append(named, Token{"edge", Gateway, tokenFile(t, "gateway-s3cret")})
	return func(c *Config, _ *fakeMirror) {
		c.TokenFile = own
		c.Tokens = named
		c.Pprof = true
	}
}

// sendAs serves one request with the token CALLER-s3cret, or without a token if caller is empty.
func sendAs(t *testing.T, s *Server, caller, method, path, body string) *httptest.ResponseRecorder { //nolint:revive // the parts of one request
	t.Helper()
	r, w := httptest.NewRequestWithContext(t.Context(), method, path, strings.NewReader(body)), httptest.NewRecorder()
	if caller != "" {
		r.Header.Set("Authorization", "Bearer "+caller+"-s3cret")
	}
	s.ServeHTTP(w, r)
	return w
}

// actors returns the actor of each command in the events of the first route.
func actors(s *Server) []string {
	names := []string{}
	for _, e := range routeOf(s).deps.Events.Since(0) {
		if e.Type == events.CommandAccepted {
			names = append(names, e.Actor)
		}
	}
	return names
}

func TestEveryOperationNeedsItsDocumentedRoleAndNamesItsActor(t *testing.T) {
	testkit.SkipUnderRace(t)
	t.Parallel()
	_, operations := readDescription(t)
	tokens := withNamedTokens(t)
	for _, protected := range []bool{false, true} {
		rejections := map[any]map[string]int{
			"public":   {},
			"read":     {},
			"metrics":  {},
			"viewer":   {"": 401, "wrong": 401, "gateway": 403},
			"gateway":  {"": 401, "wrong": 401, "viewer": 403},
			"operator": {"": 401, "wrong": 401, "viewer": 403, "gateway": 403},
		}
		if protected {
			rejections["read"] = rejections["viewer"]
			rejections["metrics"] = rejections["viewer"]
		}
		for _, o := range operations {
			require.Contains(t, rejections, o.node["x-access"], "%s %s", o.method, o.path)
			in := requestFor(t, o, http.StatusOK)
			for _, process := range o.roles {
				s := serverOf(t, process, in.lead, func(c *Config, m *fakeMirror) {
					tokens(c, m)
					in.change(c, m)
					c.ProtectReads = protected
				})
				checkAccess(t, s, o, in, rejections[o.node["x-access"]])
			}
		}
	}
}

// checkAccess sends a valid request as every caller. rejections has the status for each caller that must be rejected.
func checkAccess(t *testing.T, s *Server, o documentedOperation, in request, rejections map[string]int) {
	t.Helper()
	at := fmt.Sprintf("%s %s on a %s, protect_reads %t", o.method, o.path, s.deps.Identity.Role, s.cfg.ProtectReads)
	for _, caller := range []string{"", "wrong", "viewer", "gateway", "operator", "own"} {
		w := sendAs(t, s, caller, o.method, strings.Replace(in.path, "{profile}", "heap", 1), in.body)
		if want, rejected := rejections[caller]; rejected {
			require.Equal(t, want, w.Code, "%s, caller %q", at, caller)
		} else {
			require.Less(t, w.Code, http.StatusBadRequest, "%s, caller %q: %s", at, caller, w.Body)
		}
	}
	if o.method == http.MethodGet || slices.Contains([]string{CommitPath, "/api/v1/gateway-reports", "/api/v1/gaps/records"}, o.path) {
		require.Empty(t, actors(s), at)
	} else {
		require.Equal(t, []string{"on-call", "deployment"}, actors(s), at)
	}
}

func TestUndocumentedWritesNeedTheOperatorRole(t *testing.T) {
	t.Parallel()
	s := serverOf(t, "controller", nil, withNamedTokens(t))
	routeOf(s).deps.Fallback = http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	for i, method := range []string{"POST", "PUT", "PATCH", "DELETE", "get"} {
		require.Equal(t, http.StatusForbidden, sendAs(t, s, "viewer", method, "/topics/a", `{"dry_run":true}`).Code, method)
		require.Equal(t, http.StatusOK, sendAs(t, s, "operator", method, "/topics/a", "").Code, method)
		require.Len(t, actors(s), i+1)
	}
	require.Equal(t, http.StatusUnprocessableEntity, sendAs(t, s, "operator", "POST", "/api/v1/topics", "{").Code)
	require.Len(t, actors(s), 5, "a failed command has no event")
}

// dryRunsOnly fails the test if a real cutover starts.
type dryRunsOnly struct {
	fakeCutovers

	t *testing.T
}

func (d dryRunsOnly) Start(_ context.Context, req cutover.Request) (cutover.Plan, error) {
	require.True(d.t, req.DryRun)
	return samplePlan(), nil
}

func TestAViewerCanStartOnlyDryRuns(t *testing.T) {
	t.Parallel()
	s := serverOf(t, "controller", nil, withNamedTokens(t))
	routeOf(s).deps.Cutovers = dryRunsOnly{t: t}
	const dry = `{"kind":"failover","dry_run":true}`
	for _, body := range []string{dry, `{"dry_run":false,"DRY_RUN":true}`, `{"dry_run":true,"dry_run":null}`} {
		require.Equal(t, http.StatusOK, sendAs(t, s, "viewer", "POST", cutoversPath, body).Code, body)
	}
	padding := strings.Repeat(" ", maxBodyBytes)
	for i, body := range []string{
		"", `{"kind":"failover"}`, `{"dry_run":true,"dry_run":false}`, `{"dry_run":true,"Dry_Run":false}`, `{"dry_run":"true"}`,
		`{"dry_run":true,"dry\u005frun":false}`, dry + "{}", "{}" + dry, dry + padding + "{}", `{"dry_run":true` + padding + `,"dry_run":false}`,
	} {
		require.Equal(t, http.StatusForbidden, sendAs(t, s, "viewer", "POST", cutoversPath+"?dry_run=true", body).Code, i)
	}
	for _, path := range []string{cutoversPath + "/p1/cancel", cutoversPath + "/../rebalance", "/api/v1/rebalance"} {
		require.Equal(t, http.StatusForbidden, sendAs(t, s, "viewer", "POST", path, dry).Code, path)
	}
	require.Equal(t, http.StatusUnauthorized, sendAs(t, s, "", "POST", cutoversPath, dry).Code)
	require.Equal(t, http.StatusOK, sendAs(t, s, "operator", "POST", cutoversPath, dry).Code)
	s.guard.cfg.ReadOnly = true
	require.Equal(t, http.StatusOK, sendAs(t, s, "viewer", "POST", cutoversPath, dry).Code)
	require.Empty(t, actors(s))
}

func TestAGatewayTokenOpensNoDryRunNoFallbackAndNoProbeDetails(t *testing.T) {
	t.Parallel()
	s := serverOf(t, "controller", nil, withNamedTokens(t))
	s.guard.cfg.ProtectReads = true
	s.deps.Startup = func() string { return "kafka-a:9092" }
	routeOf(s).deps.Fallback = http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	require.Equal(t, http.StatusForbidden, sendAs(t, s, "gateway", "POST", cutoversPath, `{"dry_run":true}`).Code)
	require.Equal(t, http.StatusForbidden, sendAs(t, s, "gateway", "GET", "/topics", "").Code)
	require.Equal(t, http.StatusForbidden, sendAs(t, s, "gateway", "DELETE", "/topics/a", "").Code)
	require.NotContains(t, sendAs(t, s, "gateway", "GET", "/startupz", "").Body.String(), "kafka-a")
	require.Contains(t, sendAs(t, s, "viewer", "GET", "/startupz", "").Body.String(), "kafka-a")
}

func TestTheLeaderAuthenticatesAForwardedRequestItself(t *testing.T) {
	t.Parallel()
	leading := serverOf(t, "controller", nil, withNamedTokens(t))
	leading.peers.address = newRecordedPeer(t, leading).URL
	s := standbyOf(t, leading.peers.address, withNamedTokens(t))
	require.Equal(t, http.StatusOK, sendAs(t, s, "viewer", "POST", cutoversPath, `{"dry_run":true}`).Code)
	require.Equal(t, http.StatusOK, sendAs(t, s, "operator", "POST", cutoversPath, `{"kind":"failover"}`).Code)
	s.guard.tokens[0].Role = Operator
	require.Equal(t, http.StatusForbidden, sendAs(t, s, "viewer", "POST", cutoversPath, `{"kind":"failover"}`).Code)
	require.Equal(t, []string{"on-call"}, actors(leading))
	require.Empty(t, actors(s))

	impostor := memberWith(t, "viewer-s3cret")
	sendAs(t, standbyOf(t, impostor.URL, withNamedTokens(t)), "viewer", "GET", "/api/v1/topics", "")
	require.NotContains(t, impostor.headers(), "s3cret", "a viewer's token does not prove that a process is a member")
}

func TestNamedTokensRotateIndependently(t *testing.T) {
	t.Parallel()
	s := serverOf(t, "controller", nil, withNamedTokens(t))
	whoIs := func(caller string) string { return sendAs(t, s, caller, "GET", "/api/v1/whoami", "").Body.String() }
	const unknown = `{"name":"anonymous","role":"none"}`
	file := s.cfg.Tokens[0].File
	require.NoError(t, os.WriteFile(file, []byte("new-s3cret"), 0o600))
	require.JSONEq(t, `{"name":"dashboard","role":"viewer"}`, whoIs("new"))
	require.JSONEq(t, unknown, whoIs("viewer"))
	require.NoError(t, os.WriteFile(file, []byte("operator-s3cret"), 0o600))
	require.JSONEq(t, unknown, whoIs("operator"), "a value that two tokens share has no role")
	require.NoError(t, os.Remove(file))
	require.JSONEq(t, `{"name":"on-call","role":"operator"}`, whoIs("operator"))

	s = serverOf(t, "controller", nil, unchanged)
	require.JSONEq(t, `{"name":"anonymous","role":"operator"}`, whoIs(""))
}
