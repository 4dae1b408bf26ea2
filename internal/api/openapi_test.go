package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"mime"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/deadletter"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/state"
	"github.com/causeway-mirror/causeway/internal/state/backup"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// documentedOperation is one method of one path in the OpenAPI document.
type documentedOperation struct {
	method, path string
	roles        []string
	node         map[string]any
}

// roles returns the process roles that serve the API.
func roles() []string { return []string{"worker", "controller"} }

// parsedDocument is shared by all tests, which must not change it.
var parsedDocument = sync.OnceValues(func() (root map[string]any, err error) {
	err = yaml.Unmarshal(document, &root)
	return root, err
})

func readDescription(t *testing.T) (description, []documentedOperation) {
	t.Helper()
	root, err := parsedDocument()
	require.NoError(t, err)
	d := description{root}
	var all []documentedOperation
	for path, item := range table(d.root, "paths") {
		for method, node := range item.(map[string]any) {
			if method == "parameters" {
				continue
			}
			o := documentedOperation{method: strings.ToUpper(method), path: path, node: node.(map[string]any)}
			for _, role := range o.node["x-roles"].([]any) {
				o.roles = append(o.roles, role.(string))
			}
			all = append(all, o)
		}
	}
	slices.SortFunc(all, func(a, b documentedOperation) int { return strings.Compare(a.path+a.method, b.path+b.method) })
	return d, all
}

// fakeAdmin returns err from every command.
type fakeAdmin struct {
	err error
}

func (f fakeAdmin) Topic(string) (coordination.Topic, coordination.Assignment, error) {
	if errors.Is(f.err, route.ErrNotFound) {
		return coordination.Topic{}, nil, f.err
	}
	return coordination.Topic{Partitions: 3}, nil, nil
}

func (f fakeAdmin) Add(context.Context, string, int32) error             { return f.err }
func (f fakeAdmin) AddExistingCopy(context.Context, string, int32) error { return f.err }
func (f fakeAdmin) AddFromSource(context.Context, string) (int32, error) {
	return 3, f.err
}
func (f fakeAdmin) InSource(context.Context, string) (int32, error)     { return 100, f.err }
func (f fakeAdmin) Expand(context.Context, string, int32) error         { return f.err }
func (f fakeAdmin) Delete(context.Context, string) error                { return f.err }
func (f fakeAdmin) Drain(context.Context, string, bool) error           { return f.err }
func (f fakeAdmin) Move(context.Context, route.Partition, string) error { return f.err }
func (fakeAdmin) Backup(context.Context) (state.Snapshot, error) {
	return state.Snapshot{Version: 1}, nil
}

func (f fakeAdmin) Restore(context.Context, state.Snapshot) (backup.Restored, error) {
	return backup.Restored{}, f.err
}
func (f fakeAdmin) Reset(context.Context, route.Partition, route.OffsetSpec) error { return f.err }
func (f fakeAdmin) Retry(context.Context, route.Partition) error                   { return f.err }
func (f fakeAdmin) LimitTopic(context.Context, string, route.Limits) error         { return f.err }
func (f fakeAdmin) LimitPartition(context.Context, route.Partition, route.Limits) error {
	return f.err
}

func (f fakeAdmin) RetryDeadLetters(_ context.Context, topic string) (DeadLetters, error) {
	return DeadLetters{Topic: topic, DeadLetterTopic: topic + ".dead-letter", Replayed: 3, Rejected: 1}, f.err
}

func (f fakeAdmin) DeadLetters(_ context.Context, topic string) ([]deadletter.Letter, error) {
	return []deadletter.Letter{{DeadLetterTopic: topic + ".dead-letter", Topic: topic, Offset: 6, Reason: "oversized"}}, f.err
}

func (f fakeAdmin) PauseRoute(context.Context, bool) error                      { return f.err }
func (f fakeAdmin) PauseTopic(context.Context, string, bool) error              { return f.err }
func (f fakeAdmin) PausePartition(context.Context, route.Partition, bool) error { return f.err }
func (f fakeAdmin) Rebalance(context.Context) (int, error)                      { return 0, f.err }
func (fakeAdmin) Loads() []controller.Load {
	return []controller.Load{
		{ID: "w1", Live: true, Partitions: []route.Partition{{Topic: "orders"}}, Rate: controller.Rate{Bytes: 1.5, Messages: 2}},
		{ID: "w2"},
	}
}

// fakeTranslator translates the offsets of the topic orders.
type fakeTranslator struct{}

func (fakeTranslator) Translate(_ context.Context, p route.Partition, offset route.Offset) (route.Translation, error) {
	t := route.Translation{Topic: p.Topic, Partition: p.Partition, Offset: int64(offset), TargetTopic: p.Topic, TargetPartition: p.Partition, TargetOffset: int64(offset) - 1, Exact: true}
	if p.Topic != "orders" {
		return t, route.ErrNotFound
	}
	return t, nil
}

func (d fakeTranslator) TranslateGroup(ctx context.Context, group string) (all []route.Translation, err error) {
	for p := range int32(3) {
		one, _ := d.Translate(ctx, route.Partition{Topic: "orders", Partition: p}, route.Offset(10*p+int32(len(group))))
		all = append(all, one)
	}
	return all, nil
}

// fakeWorker is the worker of a fakeMirror.
type fakeWorker struct {
	fakeTranslator

	mirror  *fakeMirror
	commits *int
}

func (fakeWorker) Excluded() []status.Excluded { return nil }

func (w fakeWorker) Report() *status.Report {
	return &status.Report{Partitions: testkit.Pointers(w.mirror.partitions), Excluded: w.mirror.excluded}
}

func (w fakeWorker) ConfirmTarget(context.Context, string) error { return w.mirror.lost }
func (w fakeWorker) CommitCheckpoints(context.Context)           { *w.commits++ }
func (fakeWorker) Session() string                               { return "s1" }

// leader implements Leadership for a controller that is the leader.
type leader struct{ admin Admin }

func (l leader) Admin() (Admin, bool) { return l.admin, true }
func (leader) Leader(context.Context) coordination.Leader {
	return coordination.Leader{ID: "c1", Address: "http://c1:8080"}
}

// serverOf returns a server for a role, with sample partitions, events and history.
func serverOf(t *testing.T, role string, lead Leadership, change func(*Config, *fakeMirror)) *Server {
	t.Helper()
	h := newHarness(t)
	h.log.Emit(events.Of(route.Partition{Topic: "orders", Partition: 3}, events.RangeSkipped, events.Error, "skipped").Range(5, 9).Because("gone"))
	cfg := DefaultConfig()
	change(&cfg, h.mirror)
	id := h.server.deps.Identity
	id.Role = role
	deps := RouteDeps{Log: hclog.NewNullLogger(), Mirror: h.mirror, Events: h.log, Registry: prometheus.NewRegistry(), Identity: id}
	if role != "worker" {
		deps.Leadership = cmp.Or[Leadership](lead, leader{fakeAdmin{}})
		l, _ := deps.Leadership.(leader)
		deps.DeadLetters, _ = l.admin.(DeadLetterStore)
		admin, _ := l.admin.(fakeAdmin)
		deps.Cutovers = fakeCutovers(admin)
		deps.Gaps = fakeCutovers(admin)
		deps.Gateways = fakeCutovers(admin)
		if !errors.Is(admin.err, route.ErrExists) {
			deps.SyncPlanner = fakeSyncPlanner(admin)
		}
	} else {
		deps.Worker = fakeWorker{commits: new(0), mirror: h.mirror}
	}
	deps.Translator = fakeTranslator{}
	deps.Groups = fakeGroups{}
	deps.Schemas = sampleSchemas()
	s := newServer(t, cfg, deps)
	switch l := lead.(type) { // changes of the routes fail in the same way as the other commands
	case standby:
		routesOf(s).err = context.DeadlineExceeded
		s.deps.Startup = func() string { return "the process has not joined its deployment" }
	case leader:
		admin, _ := l.admin.(fakeAdmin)
		routesOf(s).err = admin.err
	}
	routeOf(s).history.add(time.Now(), &status.Route{}, totalsOfTopics(h.mirror.Status().Partitions, nil))
	return s
}

func unchanged(*Config, *fakeMirror) {}

func TestOpenAPIMatchesRoutesOfEachRole(t *testing.T) {
	t.Parallel()
	_, operations := readDescription(t)
	for _, role := range roles() {
		var documented []string
		for _, o := range operations {
			if slices.Contains(o.roles, role) {
				pattern := o.method + " " + o.path
				if o.path == "/" {
					pattern += "{$}"
				}
				documented = append(documented, pattern)
			}
		}
		require.ElementsMatch(t, documented, slices.Collect(maps.Keys(routeOf(serverOf(t, role, leader{fakeAdmin{}}, unchanged)).router.operations)), role)
	}
}

func TestOpenAPIIsWellFormed(t *testing.T) {
	t.Parallel()
	d, operations := readDescription(t)
	names := map[any]bool{}
	for _, o := range operations {
		require.NotEmpty(t, o.node["summary"], o.path)
		require.NotEmpty(t, o.roles, o.path)
		require.Subset(t, roles(), o.roles, o.path)
		require.False(t, names[o.node["operationId"]], "duplicate operationId: %v", o.node["operationId"])
		names[o.node["operationId"]] = true
		require.Equal(t, isWrite(o.method), o.node["security"] != nil, "%s %s", o.method, o.path)
		declared := map[string]bool{}
		own, _ := o.node["parameters"].([]any)
		shared, _ := table(table(d.root, "paths"), o.path)["parameters"].([]any)
		for _, p := range append(own, shared...) {
			parameter, err := d.resolve(p.(map[string]any))
			require.NoError(t, err, o.path)
			if parameter["in"] == "path" {
				declared["{"+parameter["name"].(string)+"}"] = true
			}
		}
		for part := range strings.SplitSeq(o.path, "/") {
			require.Equal(t, strings.HasPrefix(part, "{"), declared[part], "%s: %s", o.path, part)
		}
	}
	d.schemas(func(at string, schema map[string]any) {
		for keyword := range schema {
			require.Contains(t, keywords(), keyword, at)
		}
		_, err := d.resolve(schema)
		require.NoError(t, err, at)
	})
	var types []any
	for _, kind := range events.Types() {
		types = append(types, string(kind))
	}
	require.Equal(t, types, table(table(table(d.root, "components"), "schemas"), "EventType")["enum"])
}

// request describes the setup and the request that produce one documented response.
type request struct {
	lead   Leadership
	change func(*Config, *fakeMirror)
	path   string
	body   string
}

// exampleBody returns the example of an operation's request body, or "" if it has none.
func exampleBody(t *testing.T, o documentedOperation) string {
	t.Helper()
	example := table(table(table(o.node, "requestBody"), "content"), "application/json")["example"]
	if example == nil {
		return ""
	}
	text, err := json.Marshal(example)
	require.NoError(t, err)
	return string(text)
}

// queries returns the query string that makes a GET request return the given HTTP status.
func queries(path string, code int) string {
	if path == WorkerTranslatePath {
		path = "/api/v1/offsets/translate"
	}
	switch {
	case path == "/api/v1/groups/{group}/sync" && code == http.StatusUnprocessableEntity:
		return "?force=x"
	case path == "/api/v1/worker/report" && code == http.StatusUnprocessableEntity:
		return "?since=1&since=2"
	case code == http.StatusUnprocessableEntity:
		return map[string]string{"/api/v1/events": "?since=x", "/api/v1/history": "?since=x", "/api/v1/wait": "?lag=x", "/api/v1/offsets/translate": "?offset=x"}[path]
	case path == "/api/v1/history" && code != http.StatusOK:
		return "?metric=lag_seconds&topic=nosuch"
	case path == "/api/v1/history":
		return "?metric=lag_seconds&topic=orders&since=1h"
	case path == "/api/v1/offsets/translate":
		return map[bool]string{true: "?topic=nosuch&offset=5", false: "?topic=orders&partition=2&offset=5"}[code == http.StatusNotFound]
	case path == "/api/v1/wait" && code == http.StatusNotFound:
		return "?topic=nosuch"
	case path == "/api/v1/wait":
		return "?topic=orders&timeout=1ms"
	}
	return ""
}

// requestFor returns a request that makes the server respond with the given HTTP status.
func requestFor(t *testing.T, o documentedOperation, code int) request {
	t.Helper()
	topic := "orders"
	if (code == http.StatusNotFound || code == http.StatusServiceUnavailable) && o.method == http.MethodGet {
		topic = "nosuch"
	}
	name := map[bool]string{true: "nosuch", false: route.DefaultName}[code == http.StatusNotFound || code == http.StatusServiceUnavailable]
	r := request{
		lead: leader{fakeAdmin{}}, change: unchanged, body: exampleBody(t, o),
		path: strings.NewReplacer("{topic}", topic, "{partition}", "2", "{id}", "w1", "{name}", name, "{group}", groupFor(code)).Replace(o.path) + queries(o.path, code),
	}
	switch code {
	case http.StatusOK:
		if o.path == "/api/v1/wait" || o.path == "/readyz" {
			r.change = func(_ *Config, m *fakeMirror) { m.partitions = []status.Partition{partition("orders", 0, 0)} }
		}
	case http.StatusUnauthorized, http.StatusForbidden:
		r.change = withNamedTokens(t)
	case http.StatusNotFound:
		r.lead = leader{fakeAdmin{err: route.ErrNotFound}}
	case http.StatusConflict:
		r.lead = leader{fakeAdmin{err: route.ErrExists}}
	case http.StatusUnprocessableEntity:
		r.lead = leader{fakeAdmin{err: route.ErrInvalid}}
		if o.method == http.MethodGet && !strings.Contains(r.path, "?") {
			r.path = strings.Replace(r.path, "orders", "a*", 1) + "?limit=x&topic=a*"
		}
	case http.StatusRequestTimeout:
		r.change = func(_ *Config, m *fakeMirror) { m.lag.Store(42) }
	case http.StatusServiceUnavailable:
		r.lead = standby{""}
		r.change = func(_ *Config, m *fakeMirror) { m.partial, m.lost = true, errors.New("lost") }
	}
	return r
}

// The test triggers every response that the OpenAPI document lists, for every process role, and validates the response
// against the document.
func TestResponsesMatchOpenAPI(t *testing.T) {
	testkit.SkipUnderRace(t)
	t.Parallel()
	d, operations := readDescription(t)
	for _, o := range operations {
		for text, node := range table(o.node, "responses") {
			code, err := strconv.Atoi(text)
			require.NoError(t, err)
			response, err := d.resolve(node.(map[string]any))
			require.NoError(t, err)
			for _, role := range o.roles {
				if testedInDiagnostics(o) || role != "controller" && needsLeader(o, code) {
					continue
				}
				t.Run(role+" "+o.method+" "+o.path+" "+text, func(t *testing.T) {
					t.Parallel()
					in := requestFor(t, o, code)
					r := httptest.NewRequestWithContext(t.Context(), o.method, in.path, strings.NewReader(in.body))
					if code == http.StatusForbidden {
						r.Header.Set("Authorization", "Bearer viewer-s3cret")
					}
					w := httptest.NewRecorder()
					serverOf(t, role, in.lead, in.change).ServeHTTP(w, r)
					require.Equal(t, code, w.Code, w.Body)
					for name := range table(response, "headers") {
						require.NotEmpty(t, w.Header().Get(name), name)
					}
					d.compare(t, table(response, "content"), w)
				})
			}
		}
	}
}

// needsLeader reports whether a response means that the leader is unavailable. Only a controller returns such a
// response.
func needsLeader(o documentedOperation, code int) bool {
	return code == http.StatusServiceUnavailable && !slices.Contains([]string{"/readyz", "/startupz", ConfirmTargetPath}, o.path)
}

// compare validates a response against its documented content.
func (d description) compare(t *testing.T, content map[string]any, w *httptest.ResponseRecorder) {
	t.Helper()
	if len(content) == 0 {
		if w.Code != http.StatusFound { // net/http adds an HTML body to redirects
			require.Empty(t, w.Body.String())
		}
		return
	}
	kind, _, err := mime.ParseMediaType(w.Header().Get("Content-Type"))
	require.NoError(t, err)
	require.Contains(t, slices.Collect(maps.Keys(content)), kind)
	if kind != "application/json" {
		require.NotEmpty(t, w.Body.String())
		return
	}
	var value any
	decoder := json.NewDecoder(w.Body)
	decoder.UseNumber()
	require.NoError(t, decoder.Decode(&value))
	require.Empty(t, d.check(table(table(content, kind), "schema"), value, "response"))
}

func TestSchemaCheckDetectsViolations(t *testing.T) {
	t.Parallel()
	d, _ := readDescription(t)
	for text, want := range map[string]string{
		`{"code":"x","message":"y"}`:          "",
		`{"code":"x"}`:                        "message is missing",
		`{"code":1,"message":"y"}`:            "response.code: 1 is not of type string",
		`{"code":"x","message":"y","more":0}`: "more is not described",
		`[]`:                                  "is not an object",
	} {
		errs := d.check(map[string]any{"$ref": "#/components/schemas/Failure"}, decoded(t, text), "response")
		if want == "" {
			require.Empty(t, errs)
			continue
		}
		require.Len(t, errs, 1, text)
		require.Contains(t, errs[0], want)
	}
	for name, text := range map[string]string{
		"Offset": "-2", "EventType": `"nosuch"`, "Next": "3", "Status": `{}`, "TopicList": `{"items":[3],"next":""}`, "RouteState": `"x"`, "Nosuch": "1",
	} {
		require.NotEmpty(t, d.check(map[string]any{"$ref": "#/components/schemas/" + name}, decoded(t, text), "response"), name)
	}
	require.NotEmpty(t, d.check(map[string]any{"type": "integer"}, decoded(t, "1.5"), "response"))
	require.NotEmpty(t, d.check(map[string]any{"type": "string", "format": "date-time"}, decoded(t, `"today"`), "response"))
}

func decoded(t *testing.T, text string) (value any) {
	t.Helper()
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	require.NoError(t, decoder.Decode(&value))
	return value
}

func TestSortKeysMatchOpenAPI(t *testing.T) {
	t.Parallel()
	_, operations := readDescription(t)
	for path, names := range map[string][]string{
		"/api/v1/topics": topicLister().sortNames(), "/api/v1/partitions": partitionLister().sortNames(),
		"/api/v1/excluded-topics": excludedLister().sortNames(), "/api/v1/workers": workerLister().sortNames(),
		"/api/v1/sync/plan":            changeLister().sortNames(),
		"/api/v1/dead-letters/{topic}": deadLetterLister().sortNames(), "/api/v1/offsets/translate": translationLister().sortNames(),
		"/api/v1/groups": groupLister().sortNames(), "/api/v1/schemas": subjectLister().sortNames(),
	} {
		at := slices.IndexFunc(operations, func(o documentedOperation) bool { return o.path == path && o.method == http.MethodGet })
		var documented []string
		for _, p := range operations[at].node["parameters"].([]any) {
			if parameter := p.(map[string]any); parameter["name"] == "sort" {
				for _, name := range table(parameter, "schema")["enum"].([]any) {
					documented = append(documented, name.(string))
				}
			}
		}
		for _, name := range names {
			require.Contains(t, documented, name, path)
			require.Contains(t, documented, "-"+name, path)
		}
		require.Len(t, documented, 2*len(names), path)
	}
}

func TestOpenAPIIsServed(t *testing.T) {
	t.Parallel()
	code, header, body := newHarness(t).do(t, http.MethodGet, "/api/v1/openapi.yaml")
	require.Equal(t, http.StatusOK, code)
	require.Equal(t, "application/yaml", header.Get("Content-Type"))
	require.Contains(t, body, "openapi: 3.0.3")
}

func (f fakeAdmin) LiveWorkers() (ids []string) {
	for _, l := range f.Loads() {
		if l.Live {
			ids = append(ids, l.ID)
		}
	}
	return ids
}
