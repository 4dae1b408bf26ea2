package api

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
)

// queryParameters returns the names of the documented query parameters of an operation.
func (d description) queryParameters(t *testing.T, o documentedOperation) (names []string) {
	t.Helper()
	all, _ := o.node["parameters"].([]any)
	for _, node := range all {
		parameter, err := d.resolve(node.(map[string]any))
		require.NoError(t, err)
		if parameter["in"] == "query" {
			names = append(names, parameter["name"].(string))
		}
	}
	return names
}

func TestDeclaredInputsMatchOpenAPI(t *testing.T) {
	t.Parallel()
	d, operations := readDescription(t)
	all := newRouter(allOperations())
	for _, o := range operations {
		op := all.match(httptest.NewRequestWithContext(t.Context(), o.method, o.path, http.NoBody))
		require.Equal(t, o.node["requestBody"] != nil, op.handler.inputs.hasBody, op.pattern)

		declared := op.handler.inputs.queryParameters()
		documented := d.queryParameters(t, o)
		require.Subset(t, declared, documented, op.pattern)
		if o.path == WorkerTranslatePath { // its description refers to the parameters of another operation
			continue
		}
		if slices.Contains(documented, "limit") { // a list without sort keys reads the parameter only to reject it
			documented = append(documented, "sort")
		}
		require.Subset(t, documented, declared, op.pattern)
	}
}

func TestEveryWriteExceptAReportNeedsTheOperatorRole(t *testing.T) {
	t.Parallel()
	for _, op := range allOperations() {
		if method, _, _ := strings.Cut(op.pattern, " "); isWrite(method) {
			needed := accessOperator
			if op.pool == poolReports {
				needed = accessGateway
			}
			require.Equal(t, needed, op.access, op.pattern)
			require.Equal(t, hostsAllowed, op.hosts, op.pattern)
			require.NotEqual(t, scopeLeaderOrLocal, op.scope, "%s could run on the leader and again here", op.pattern)
		}
	}
}

// Regression test: the name became part of a ZooKeeper path, and the response was 503.
func TestEveryOperationRejectsAnIllegalTopicName(t *testing.T) {
	t.Parallel()
	d, operations := readDescription(t)
	for _, o := range operations {
		if !strings.Contains(o.path, "{topic}") && !slices.Contains(d.queryParameters(t, o), "topic") {
			continue
		}
		in := requestFor(t, o, http.StatusOK)
		if !strings.Contains(in.path, "orders") {
			in.path += "?topic=orders"
		}
		s := serverOf(t, o.roles[0], in.lead, in.change)
		for _, name := range []string{"a%00b", "a%2Fb", "a*", strings.Repeat("a", 250)} {
			code, body := call(t, s, o.method, strings.Replace(in.path, "orders", name, 1), in.body)
			want := http.StatusUnprocessableEntity
			if o.node["operationId"] == "removeTopic" { // another tool may have stored such a topic
				want = http.StatusNoContent
			}
			if o.path == "/api/v1/wait" { // `causeway wait` also sends patterns
				want = http.StatusNotFound
			}
			require.Equal(t, want, code, "%s %s with %s: %s", o.method, o.path, name, body)
		}
	}
	code, body := call(t, serverOf(t, "controller", nil, unchanged), http.MethodPost, "/api/v1/topics", `{"topic":"a/b"}`)
	require.Equal(t, http.StatusUnprocessableEntity, code, body)
}

// Regression test: the key of the previous page was looked up before the list was read.
func TestSortedScanHasASecondPage(t *testing.T) {
	t.Parallel()
	s := serverOf(t, "worker", nil, unchanged)
	code, list := get[List[route.Translation]](t, s, "/api/v1/offsets/translate?group=a&sort=topic&after=orders/0000000000")
	require.Equal(t, http.StatusOK, code)
	require.Len(t, list.Items, 2)
}

// Regression test: a second topic was rejected as a repeated parameter.
func TestForcedGroupSyncAcceptsSeveralTopics(t *testing.T) {
	t.Parallel()
	s := serverOf(t, "controller", nil, unchanged)
	path := "/api/v1/groups/" + groupFor(http.StatusOK) + "/sync?force=true"
	require.Equal(t, http.StatusOK, send(t, s, http.MethodPost, path+"&topics=a&topics=b").Code)
	require.Equal(t, http.StatusUnprocessableEntity, send(t, s, http.MethodPost, path+"&force=false").Code)
}

func TestUnnormalizedPathIsRedirected(t *testing.T) {
	t.Parallel()
	s := serverOf(t, "controller", nil, unchanged)
	for path, want := range map[string]string{"/ui": "/ui/", "/api/v1//topics": "/api/v1/topics", "/api//x": "/api/x"} {
		require.Equal(t, want, send(t, s, http.MethodGet, path).Header().Get("Location"), path)
	}
}
