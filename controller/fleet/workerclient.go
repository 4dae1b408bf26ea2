package fleet

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Limits of the requests to workers.
const (
	workerTimeout    = 5 * time.Second
	translateTimeout = 2 * time.Minute // translating an offset may require scanning a partition's log
	maxResponseBytes = 64 << 20
	pageSize         = 100_000 // the largest page size that the API allows; large pages are cheaper, because a worker rebuilds its list for each page
)

// workerClient is the interface through which the controller queries one worker.
type workerClient interface {
	// Report returns the worker's current state, and the assigned topics that the worker does not mirror.
	Report(ctx context.Context) (api.Snapshot, []api.Excluded, error)
	// ConfirmTarget checks that the target cluster still has the records that it acknowledged for a topic ("" means all
	// topics).
	ConfirmTarget(ctx context.Context, topic string) error
	// CommitCheckpoints makes the worker commit its checkpoints now. It ignores failures.
	CommitCheckpoints(ctx context.Context)
	// Translate returns the target offset that corresponds to a source offset.
	Translate(ctx context.Context, p route.Partition, offset route.Offset) (api.Translation, error)
}

// LocalWorker is a worker that runs in the controller's process.
type LocalWorker interface {
	api.Mirror
	api.Translator
	CommitCheckpoints(ctx context.Context)
}

// localClient calls a LocalWorker directly.
type localClient struct{ LocalWorker }

// Report implements workerClient.
func (c localClient) Report(context.Context) (api.Snapshot, []api.Excluded, error) {
	return c.Snapshot(), c.Excluded(), nil
}

// ConfirmTarget implements workerClient.
func (c localClient) ConfirmTarget(ctx context.Context, topic string) error {
	if !slices.ContainsFunc(c.Snapshot().Partitions, func(p api.Partition) bool { return topic == "" || p.Topic == topic }) {
		return nil // all partitions are paused, and the controller has already checked their states
	}
	_, _, err := c.WaitCaughtUp(ctx, topic, math.MaxInt64)
	return err
}

// directory lists the addresses of the live workers. coordination.Coordinator implements it.
type directory interface {
	Workers(ctx context.Context) (map[string]coordination.Endpoint, error)
}

// httpWorkers gives access to the workers of a route over HTTP. The HTTP client must have no timeout, because each
// request sets its own timeout.
type httpWorkers struct {
	directory directory
	client    *http.Client
	lists     *partitionLists
}

func newHTTPWorkers(d directory, client *http.Client) httpWorkers {
	return httpWorkers{directory: d, client: client, lists: &partitionLists{}}
}

func (h httpWorkers) clients(ctx context.Context) (map[string]workerClient, error) {
	endpoints, err := h.directory.Workers(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the workers: %w", err)
	}
	clients := make(map[string]workerClient, len(endpoints))
	for id, last := range h.lists.of(slices.Collect(maps.Keys(endpoints))) {
		clients[id] = httpClient{endpoints[id], h.client, last}
	}
	return clients, nil
}

// forRoute adds the name of the route to each request, because a worker may run several routes.
type forRoute struct {
	name string
	next http.RoundTripper
}

// RoundTrip implements http.RoundTripper.
func (t forRoute) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	query := r.URL.Query()
	query.Set(api.RouteParameter, t.name)
	r.URL.RawQuery = query.Encode()
	return t.next.RoundTrip(r)
}

// httpClient queries a worker's REST API.
type httpClient struct {
	endpoint coordination.Endpoint
	client   *http.Client
	last     *lastPartitions
}

// errSuccessor means that the worker was killed, its session has not expired yet, and a new process is listening at the
// worker's address.
var errSuccessor = errors.New("another process responds at the worker's address")

// Report implements workerClient.
func (c httpClient) Report(ctx context.Context) (api.Snapshot, []api.Excluded, error) {
	parts, err := c.allPartitions(ctx)
	if err != nil {
		return api.Snapshot{}, nil, err
	}
	var status api.Status
	if err = c.get(ctx, workerTimeout, "/api/v1/status", &status); err != nil {
		return api.Snapshot{}, nil, err
	}
	s := api.Snapshot{State: status.Route.State, Reason: status.Route.Reason, Unreachable: status.Route.Unreachable, Partitions: parts}
	// A worker reports itself as degraded if all its partitions may be missing data on the target. Ignore that report,
	// because the controller evaluates this condition for the whole route.
	if s.State == api.StateDegraded && s.Reason == api.AllAtRisk(len(parts)) {
		s.State, s.Reason = api.StateMirroring, ""
	}
	excluded, err := listAll[api.Excluded](ctx, c, "/api/v1/excluded-topics", url.Values{})
	return s, excluded, err
}

// ConfirmTarget makes the worker check the target for lost records. It calls the worker's wait endpoint and allows any
// lag, so that the endpoint runs its checks without waiting for catch-up.
func (c httpClient) ConfirmTarget(ctx context.Context, topic string) error {
	const timeout = workerTimeout * 4 / 5 // the worker must respond before the client gives up
	query := url.Values{"topic": {topic}, "lag": {strconv.FormatInt(math.MaxInt64, 10)}, "timeout": {timeout.String()}}
	err := c.get(ctx, workerTimeout, "/api/v1/wait?"+query.Encode(), &api.WaitResponse{})
	if failed, ok := errors.AsType[*statusError](err); ok {
		if failed.status == http.StatusNotFound || failed.status == http.StatusRequestTimeout && failed.body.LagRecords >= 0 {
			return nil // the worker does not run some partitions, such as paused ones; the controller has checked their states
		}
	}
	return err
}

// Translate implements workerClient.
func (c httpClient) Translate(ctx context.Context, p route.Partition, offset route.Offset) (api.Translation, error) {
	query := url.Values{"topic": {p.Topic}, "partition": {strconv.Itoa(int(p.Partition))}, "offset": {strconv.FormatInt(int64(offset), 10)}}
	var list struct{ Items [1]api.Translation }
	err := c.get(ctx, translateTimeout, "/api/v1/offsets/translate?"+query.Encode(), &list)
	if err == nil && list.Items[0].Topic != p.Topic {
		err = fmt.Errorf("the worker's response has no translated offset for %s", p)
	}
	return list.Items[0], err
}

func (c httpClient) get(ctx context.Context, timeout time.Duration, path string, into any) error {
	_, err := c.getUnless(ctx, timeout, path, "", into)
	return err
}

// getUnless decodes the response to a GET request, and returns its headers. It fails unless the expected process has
// responded. If tag is not empty and is the entity tag of the response, the error has the status 304.
func (c httpClient) getUnless(ctx context.Context, timeout time.Duration, path, tag string, into any) (http.Header, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.endpoint.Address+path, http.NoBody)
	if err != nil {
		return nil, err
	}
	req.Header.Set(api.WorkerHeader, "true")
	if tag != "" {
		req.Header.Set("If-None-Match", tag)
	}
	resp, err := c.client.Do(req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	// An error response from a proxy or from the HTTP server itself has no session header.
	if session := resp.Header.Get(api.SessionHeader); session != "" && session != c.endpoint.Session {
		return nil, errSuccessor
	}
	decoder := json.NewDecoder(io.LimitReader(resp.Body, maxResponseBytes))
	if resp.StatusCode != http.StatusOK {
		failed := &statusError{status: resp.StatusCode, body: api.WaitResponse{LagRecords: -1}}
		_ = decoder.Decode(&failed.body) // if the body cannot be decoded, the HTTP status is enough
		return nil, failed
	}
	if err = decoder.Decode(into); err != nil {
		return nil, fmt.Errorf("%s: %w", req.URL, err)
	}
	return resp.Header, nil
}

// listAll reads all pages of a list.
func listAll[T any](ctx context.Context, c httpClient, path string, query url.Values) ([]T, error) {
	var all []T
	query.Set("limit", strconv.Itoa(pageSize))
	for {
		var page api.List[T]
		if err := c.get(ctx, workerTimeout, path+"?"+query.Encode(), &page); err != nil {
			return nil, err
		}
		if all = append(all, page.Items...); page.Next == "" {
			return all, nil
		}
		query.Set("after", page.Next)
	}
}

// statusError is a response with a status other than 200.
type statusError struct {
	status int
	body   api.WaitResponse // has all fields of api.Failure, so it can also decode an error response
}

func (e *statusError) Error() string { return fmt.Sprintf("HTTP %d: %s", e.status, e.body.Message) }

// CommitCheckpoints implements workerClient.
func (c httpClient) CommitCheckpoints(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, workerTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.endpoint.Address+api.CommitPath, http.NoBody)
	if err != nil {
		return
	}
	req.Header.Set(api.WorkerHeader, "true")
	if resp, err := c.client.Do(req); err == nil {
		_ = resp.Body.Close()
	}
}

// lastPartitions is a worker's latest list of all its partitions. The worker sends the list again only if it has changed.
type lastPartitions struct {
	mu   sync.Mutex // held during a request
	tag  string     // the entity tag of list; empty if the list is unknown
	list []api.Partition
}

// partitionLists holds the lastPartitions of the live workers, by ID.
type partitionLists struct {
	mu       sync.Mutex
	byWorker map[string]*lastPartitions
}

// of returns the lists of the given workers, and forgets those of all others.
func (l *partitionLists) of(workers []string) map[string]*lastPartitions {
	l.mu.Lock()
	defer l.mu.Unlock()
	next := make(map[string]*lastPartitions, len(workers))
	for _, id := range workers {
		if next[id] = l.byWorker[id]; next[id] == nil {
			next[id] = &lastPartitions{}
		}
	}
	l.byWorker = next
	return next
}

// allPartitions returns the worker's partitions. The caller must not change the result.
func (c httpClient) allPartitions(ctx context.Context) ([]api.Partition, error) {
	last := c.last
	last.mu.Lock()
	defer last.mu.Unlock()
	var page api.List[api.Partition]
	query := url.Values{"limit": {strconv.Itoa(pageSize)}}
	header, err := c.getUnless(ctx, workerTimeout, "/api/v1/partitions?"+query.Encode(), last.tag, &page)
	switch failed, rejected := errors.AsType[*statusError](err); {
	case rejected && failed.status == http.StatusNotModified:
	case err != nil:
		return nil, err
	case page.Next != "":
		return listAll[api.Partition](ctx, c, "/api/v1/partitions", url.Values{})
	default:
		last.tag, last.list = header.Get("ETag"), page.Items
	}
	return last.list, nil
}
