package schemasync_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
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
	"github.com/causeway-mirror/causeway/test/kit/registrytest"
	"github.com/causeway-mirror/causeway/test/kit/storetest"
)

// The benchmarks use fake registries over loopback HTTP. Each of these variables replaces one fake with the URL of a real
// registry, which must be empty. The benchmarks empty it again at their end.
const (
	benchSourceVariable = "BENCH_SOURCE_REGISTRY"
	benchTargetVariable = "BENCH_TARGET_REGISTRY"
)

const (
	benchSubjects           = 1000
	benchVersionsPerSubject = 10
	benchVersions           = benchSubjects * benchVersionsPerSubject
)

// BenchmarkCopy compares the first copy with a loop that sends the same requests one after the other. The loop does not
// decode the responses.
func BenchmarkCopy(b *testing.B) {
	pair := newBenchPair(b, registrytest.Confluent, registrytest.Confluent)
	copyAll := func() (time.Duration, []benchRequest) {
		pair.empty(pair.target)
		started := time.Now()
		stop := pair.startSync()
		defer stop()
		pair.awaitCopy()
		return time.Since(started), pair.recorder.take()
	}
	_, requests := copyAll() // this copy also warms up a real registry

	var ofLoop, ofSync time.Duration
	for b.Loop() {
		pair.empty(pair.target)
		started := time.Now()
		for _, request := range requests {
			pair.send(request, io.Discard)
		}
		ofLoop += time.Since(started)

		elapsed, _ := copyAll()
		ofSync += elapsed
	}

	copied := float64(b.N * benchVersions)
	b.ReportMetric(0, "ns/op") // it would include both copies
	b.ReportMetric(copied/ofSync.Seconds(), "sync-versions/s")
	b.ReportMetric(copied/ofLoop.Seconds(), "loop-versions/s")
	b.ReportMetric(100*ofLoop.Seconds()/ofSync.Seconds(), "percent-of-loop")
	b.ReportMetric(float64(len(requests))/benchVersions, "requests/version")
}

// BenchmarkIdleRound counts the requests of a round without changes. It reports the highest counts of all rounds.
func BenchmarkIdleRound(b *testing.B) {
	if os.Getenv(benchSourceVariable) != "" || os.Getenv(benchTargetVariable) != "" {
		b.Run("real", func(b *testing.B) { measureIdleRound(b, registrytest.Confluent, registrytest.Confluent) })
		return
	}
	for _, source := range registrytest.Products {
		target := source
		if source.RejectsModeChanges { // it cannot be a standby
			target = registrytest.Confluent
		}
		b.Run(source.Name, func(b *testing.B) { measureIdleRound(b, source, target) })
	}
}

func measureIdleRound(b *testing.B, source, target registrytest.Product) {
	b.Helper()
	pair := newBenchPair(b, source, target)
	stop := pair.startSync()
	defer stop()
	pair.awaitCopy()
	// The round after the copy reads each version of a target whose list is incomplete.
	require.Empty(b, pair.syncer.CatchUp(b.Context(), nil, false))
	pair.recorder.take()

	var toSource, toTarget, writes int
	for b.Loop() {
		require.Empty(b, pair.syncer.CatchUp(b.Context(), nil, false))
		requests := pair.recorder.take()
		ofSource := countRequests(requests, func(r benchRequest) bool { return strings.HasPrefix(r.url, pair.source+"/") })
		toSource = max(toSource, ofSource)
		toTarget = max(toTarget, len(requests)-ofSource)
		writes = max(writes, countRequests(requests, benchRequest.isWrite))
	}
	b.ReportMetric(float64(toSource), "source-requests")
	b.ReportMetric(float64(toTarget), "target-requests")
	b.ReportMetric(float64(writes), "writes")
}

// BenchmarkNewSchema measures the time from a registration until the target returns the schema. Each registration
// follows the previous copy at once. That is nearly the worst case, because a round has just read the source.
func BenchmarkNewSchema(b *testing.B) {
	pair := newBenchPair(b, registrytest.Confluent, registrytest.Confluent)
	stop := pair.startSync()
	defer stop()
	pair.awaitCopy()

	var longest time.Duration
	for version := benchVersionsPerSubject; b.Loop(); version++ {
		started := time.Now()
		id := pair.register(0, version)
		lookup := benchRequest{method: http.MethodGet, url: fmt.Sprintf("%s/schemas/ids/%d", pair.target, id)}
		pair.await(func() bool { return pair.send(lookup, io.Discard) == http.StatusOK })
		longest = max(longest, time.Since(started))
	}
	b.ReportMetric(longest.Seconds(), "max-s")
}

type benchRequest struct {
	method, url string
	body        []byte
}

// isWrite is false for a lookup (POST /subjects/SUBJECT), which changes nothing.
func (r benchRequest) isWrite() bool {
	if r.method == http.MethodPost {
		return strings.HasSuffix(r.url, "/versions")
	}
	return r.method != http.MethodGet
}

func countRequests(requests []benchRequest, matches func(benchRequest) bool) (count int) {
	for _, request := range requests {
		if matches(request) {
			count++
		}
	}
	return count
}

// benchRecorder is an http.RoundTripper that keeps the requests of the sync.
type benchRecorder struct {
	next http.RoundTripper

	mu       sync.Mutex
	requests []benchRequest
}

func (r *benchRecorder) RoundTrip(request *http.Request) (*http.Response, error) {
	recorded := benchRequest{method: request.Method, url: request.URL.String()}
	if request.GetBody != nil { // the body is in memory, so neither call can fail
		body, _ := request.GetBody()
		recorded.body, _ = io.ReadAll(body)
	}

	r.mu.Lock()
	r.requests = append(r.requests, recorded)
	r.mu.Unlock()
	return r.next.RoundTrip(request)
}

// take returns the requests since the previous call.
func (r *benchRecorder) take() []benchRequest {
	r.mu.Lock()
	defer r.mu.Unlock()
	taken := r.requests
	r.requests = nil
	return taken
}

// benchPair is a source registry with benchVersions versions, and a target registry.
type benchPair struct {
	b              *testing.B
	source, target string // URLs
	client         *http.Client
	recorder       *benchRecorder
	syncer         *schemasync.Syncer
}

func newBenchPair(b *testing.B, source, target registrytest.Product) *benchPair {
	b.Helper()
	transport := &http.Transport{MaxIdleConnsPerHost: 8}
	b.Cleanup(transport.CloseIdleConnections)
	pair := &benchPair{b: b, client: &http.Client{Transport: transport}, recorder: &benchRecorder{next: transport}}
	pair.source = pair.open(benchSourceVariable, source)
	pair.target = pair.open(benchTargetVariable, target)

	for subject := range benchSubjects {
		for version := range benchVersionsPerSubject {
			pair.register(subject, version)
		}
	}
	return pair
}

// open returns the URL of an empty registry.
func (p *benchPair) open(variable string, product registrytest.Product) string {
	url := strings.TrimSuffix(os.Getenv(variable), "/")
	if url == "" {
		server := httptest.NewServer(registrytest.New(product))
		p.b.Cleanup(server.Close)
		return server.URL
	}
	require.Empty(p.b, p.subjects(url), "the registry in %s must be empty, because the benchmark deletes all subjects", variable)
	p.b.Cleanup(func() { p.empty(url) })
	return url
}

// send returns the HTTP status. It also works in a cleanup function, when the context of the benchmark has ended.
func (p *benchPair) send(request benchRequest, responseBody io.Writer) int {
	ctx := context.WithoutCancel(p.b.Context())
	prepared, err := http.NewRequestWithContext(ctx, request.method, request.url, bytes.NewReader(request.body))
	require.NoError(p.b, err)
	prepared.Header.Set("Content-Type", "application/json")

	response, err := p.client.Do(prepared)
	require.NoError(p.b, err)
	defer response.Body.Close()
	_, err = io.Copy(responseBody, response.Body)
	require.NoError(p.b, err)
	return response.StatusCode
}

// call requires that a request succeeds, and returns the body of the response.
func (p *benchPair) call(method, url, body string) []byte {
	var response bytes.Buffer
	code := p.send(benchRequest{method: method, url: url, body: []byte(body)}, &response)
	require.Equal(p.b, http.StatusOK, code, "%s %s: %s", method, url, &response)
	return response.Bytes()
}

func (p *benchPair) subjects(url string) (names []string) {
	require.NoError(p.b, json.Unmarshal(p.call(http.MethodGet, url+"/subjects?deleted=true", ""), &names))
	return names
}

// empty deletes all subjects permanently, so that their IDs can be imported again.
func (p *benchPair) empty(url string) {
	for _, subject := range p.subjects(url) {
		p.call(http.MethodDelete, url+"/subjects/"+subject, "")
		p.call(http.MethodDelete, url+"/subjects/"+subject+"?permanent=true", "")
	}
}

func benchTopic(number int) string { return fmt.Sprintf("topic%d", number) }

// register adds a version to the source, and returns its ID. The default makes all versions of a subject compatible.
func (p *benchPair) register(subject, version int) int {
	const format = `{"type":"record","name":"Record%d","fields":[{"name":"field%d","type":"int","default":0}]}`
	body := fmt.Sprintf(`{"schema":%q}`, fmt.Sprintf(format, subject, version))
	response := p.call(http.MethodPost, p.source+"/subjects/"+benchTopic(subject)+"-value/versions", body)

	var registered struct{ ID int }
	require.NoError(p.b, json.Unmarshal(response, &registered))
	return registered.ID
}

// startSync starts a Syncer without stored state.
func (p *benchPair) startSync() (stop func()) {
	mirrored := map[string]string{}
	for subject := range benchSubjects {
		mirrored[benchTopic(subject)] = benchTopic(subject)
	}
	client := &http.Client{Transport: p.recorder}
	p.syncer = schemasync.New(schemasync.Config{}, schemasync.Deps{
		Sampler: &fakeSampler{},
		Events:  events.NewLog(route.Route{}, "leader", 100, hclog.NewNullLogger(), prometheus.NewRegistry()),
		Source:  schemasync.Registry{Cluster: "a", URL: p.source, HTTP: client},
		Target:  schemasync.Registry{Cluster: "b", URL: p.target, HTTP: client},
		Store:   &storetest.Documents{},
		Usage:   func(context.Context) (companion.Usage, error) { return usage{Mirrored: mirrored}, nil },
	})

	ctx, cancel := context.WithCancel(p.b.Context())
	var running sync.WaitGroup
	running.Go(p.syncer.Start(ctx, func(err error) { p.b.Error(err) }))
	return func() {
		cancel()
		running.Wait()
	}
}

// awaitCopy polls the report, because CatchUp could add a round to the measurement.
func (p *benchPair) awaitCopy() {
	p.await(func() bool {
		report := p.syncer.Report()
		return len(report.Subjects) == benchSubjects && len(report.Conditions) == 0
	})
}

// await polls a condition. A real registry can need longer for a copy than testkit.Await allows.
func (p *benchPair) await(condition func() bool) {
	deadline := time.Now().Add(20 * time.Minute)
	ticker := time.NewTicker(10 * time.Millisecond)
	defer ticker.Stop()
	for !condition() {
		require.False(p.b, p.b.Failed(), "the sync has failed")
		require.True(p.b, time.Now().Before(deadline), "the sync has not finished")
		<-ticker.C
	}
}
