package schemasync_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/cutover/companion"
	"github.com/causeway-mirror/causeway/controller/schemasync"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/registrytest"
	"github.com/causeway-mirror/causeway/test/kit/storetest"
)

// importers are the products that can be a standby.
var importers = []registrytest.Product{registrytest.Confluent, registrytest.AxonOps}

// forEachPair runs a test for each combination of a source and a target product.
func forEachPair(t *testing.T, sources []registrytest.Product, test func(t *testing.T, a, b *registry)) {
	t.Helper()
	for _, source := range sources {
		for _, target := range importers {
			t.Run(source.Name+" to "+target.Name, func(t *testing.T) {
				t.Parallel()
				test(t, newRegistry(t, "a", source), newRegistry(t, "b", target))
			})
		}
	}
}

// registry is a fake registry that is reached without a network.
type registry struct {
	*registrytest.Registry

	t    *testing.T
	name string
	path string // of the URL

	product registrytest.Product

	mu sync.Mutex
	// intercept handles a request in place of the registry if it returns true.
	intercept func(http.ResponseWriter, *http.Request) bool
}

func newRegistry(t *testing.T, name string, product registrytest.Product) *registry {
	t.Helper()
	return &registry{Registry: registrytest.New(product), t: t, name: name, product: product}
}

func (r *registry) setIntercept(intercept func(http.ResponseWriter, *http.Request) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.intercept = intercept
}

// RoundTrip implements http.RoundTripper.
func (r *registry) RoundTrip(request *http.Request) (*http.Response, error) {
	r.mu.Lock()
	intercept := r.intercept
	r.mu.Unlock()

	request = request.Clone(request.Context())
	if request.Body == nil {
		request.Body = http.NoBody
	}
	response := httptest.NewRecorder()
	if intercept == nil || !intercept(response, request) {
		r.ServeHTTP(response, request)
	}
	if err := request.Context().Err(); err != nil {
		return nil, err
	}
	return response.Result(), nil
}

// replace sends all further requests to an empty registry, and returns that one.
func (r *registry) replace(product registrytest.Product) *registry {
	replacement := newRegistry(r.t, r.name, product)
	r.setIntercept(func(w http.ResponseWriter, request *http.Request) bool {
		replacement.ServeHTTP(w, request)
		return true
	})
	return replacement
}

func (r *registry) address() schemasync.Registry {
	return schemasync.Registry{Cluster: r.name, URL: "http://" + r.name + r.path, HTTP: &http.Client{Transport: r}}
}

// inContext returns the same registry under a URL that names a context.
func (r *registry) inContext(name string) *registry {
	return &registry{Registry: r.Registry, t: r.t, name: r.name, path: "/contexts/" + name}
}

// add registers an Avro record with one field. Records with different names are compatible in the fake.
func (r *registry) add(subject, record string) int {
	r.t.Helper()
	return r.addSchema(subject, registrytest.Avro(record, "f"))
}

func (r *registry) addSchema(subject string, schema registrytest.Schema) int {
	r.t.Helper()
	id, err := r.Register(subject, schema)
	require.NoError(r.t, err)
	return id
}

// send sends a request that must succeed, and returns the response.
func (r *registry) send(method, path, body string) string {
	r.t.Helper()
	request := httptest.NewRequestWithContext(r.t.Context(), method, path, strings.NewReader(body))
	request.Header.Set("Content-Type", "application/json")
	response := httptest.NewRecorder()
	r.ServeHTTP(response, request)
	require.Equal(r.t, http.StatusOK, response.Code, response.Body.String())
	return response.Body.String()
}

// places lists the versions as "SUBJECT VERSION ID", without the placeholders.
func (r *registry) places() (all []string) {
	for _, v := range r.Versions() {
		place := fmt.Sprintf("%s %d %d", v.Subject, v.Version, v.ID)
		if v.Deleted {
			place += " deleted"
		}
		if !strings.HasSuffix(v.Subject, "causeway-reserved-ids") {
			all = append(all, place)
		}
	}
	return all
}

// requireRecord checks that an ID stands for the Avro record with a name.
func (r *registry) requireRecord(id int, record string) {
	r.t.Helper()
	schema, found := r.SchemaByID(id)
	require.True(r.t, found, "registry %s lacks ID %d", r.name, id)
	require.Contains(r.t, schema.Text, `"`+record+`"`)
}

// usage is companion.Usage.
type usage = companion.Usage

// topics returns topics that keep their names.
func topics(names ...string) map[string]string {
	all := map[string]string{}
	for _, name := range names {
		all[name] = name
	}
	return all
}

// direction is a Syncer with its stored state.
type direction struct {
	*schemasync.Syncer

	t              *testing.T
	cfg            schemasync.Config
	source, target *registry
	records        fakeSampler
	store          storetest.Documents
	metrics        *prometheus.Registry
	events         *events.Log
	stop           func()

	mu    sync.Mutex
	usage usage
}

func start(t *testing.T, cfg schemasync.Config, source, target *registry, mirrored map[string]string) *direction {
	t.Helper()
	d := &direction{t: t, cfg: cfg, source: source, target: target, usage: usage{Mirrored: mirrored}}
	d.lead()
	t.Cleanup(func() { d.stop() })
	return d
}

// mirror starts a direction for the topic "orders".
func mirror(t *testing.T, source, target *registry) *direction {
	t.Helper()
	return start(t, schemasync.Config{}, source, target, topics("orders"))
}

// lead starts a new leader, which knows only the stored state.
func (d *direction) lead() {
	d.metrics = prometheus.NewRegistry()
	d.events = events.NewLog(route.Route{}, "leader", 100, hclog.NewNullLogger(), prometheus.NewRegistry())
	d.Syncer = schemasync.New(d.cfg, schemasync.Deps{
		Events:     d.events,
		Registerer: d.metrics,
		Source:     d.source.address(),
		Target:     d.target.address(),
		Sampler:    &d.records,
		Store:      &d.store,
		Usage: func(context.Context) (companion.Usage, error) {
			d.mu.Lock()
			defer d.mu.Unlock()
			return d.usage, nil
		},
	})

	ctx, cancel := context.WithCancel(d.t.Context())
	var running sync.WaitGroup
	running.Go(d.Start(ctx, func(error) {}))
	d.stop = func() {
		cancel()
		running.Wait()
	}
}

func (d *direction) changeLeader() {
	d.stop()
	d.lead()
}

// move changes where the topics are, as a cutover does.
func (d *direction) move(next usage) companion.Outcome {
	d.mu.Lock()
	d.usage = next
	d.mu.Unlock()
	return d.Follow(d.t.Context(), next.HasPromoted)
}

func (d *direction) promote() companion.Outcome { return d.move(usage{HasPromoted: true}) }

// round waits for a round, and returns the codes of its conditions.
func (d *direction) round() []status.Code { return codesOf(d.CatchUp(d.t.Context(), nil, false)) }

func (d *direction) thoroughRound() []status.Code {
	return codesOf(d.CatchUp(d.t.Context(), nil, true))
}

func (d *direction) subject(name string) schemasync.Subject {
	d.t.Helper()
	subjects := d.Report().Subjects
	at := slices.IndexFunc(subjects, func(s schemasync.Subject) bool { return s.Name == name })
	require.GreaterOrEqual(d.t, at, 0, "the report lacks subject %s", name)
	return subjects[at]
}

// requireIdle checks that two more rounds write nothing.
func (d *direction) requireIdle() {
	d.t.Helper()
	before := d.target.Writes()
	d.round()
	d.round()
	require.Equal(d.t, before, d.target.Writes())
}

// letTimePass advances the clock of package synctest.
func letTimePass(t *testing.T, duration time.Duration) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), duration)
	defer cancel()
	<-ctx.Done()
}

func codesOf(conditions []status.Condition) (codes []status.Code) {
	for i := range conditions {
		codes = append(codes, conditions[i].Code)
	}
	slices.Sort(codes)
	return slices.Compact(codes)
}

func codes(all ...status.Code) []status.Code { return slices.Sorted(slices.Values(all)) }
