package controlplane

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

const (
	maxConcurrentWorkers = 16
	// maxReportAge is how long a report counts. It covers the time until the next poll, and the timeouts of that poll.
	maxReportAge = pollInterval + 2*workerTimeout
	// The pause of requestCommits grows between these values, so that a long wait causes few additional writes to the store.
	minCommitPause, maxCommitPause = 250 * time.Millisecond, 5 * time.Second
)

// workerPool holds the reports of the workers. It polls the workers of other processes over HTTP. It reads the worker of
// its own process on demand, so the status of that worker is never stale and does not depend on the network.
type workerPool struct {
	directory directory
	client    *http.Client // has no timeout, because each request sets its own
	route     string
	live      func() []string // the live workers according to the coordination state
	localID   string
	local     api.LocalWorker // nil if the process has no worker
	log       hclog.Logger
	polling   backoff.Mutex           // a lock that allows one poll at a time
	last      atomic.Pointer[reports] // never nil

	mu     sync.Mutex
	remote map[string]*httpClient // by worker; a client holds the latest report of its worker
}

func newWorkerPool(workers directory, client *http.Client, routeName string, live func() []string, log hclog.Logger) *workerPool {
	p := &workerPool{directory: workers, client: client, route: routeName, live: live, log: log}
	p.last.Store(&reports{})
	return p
}

// clients returns a client for each live worker that can be queried.
func (p *workerPool) clients(ctx context.Context) (map[string]workerClient, error) {
	endpoints, err := p.directory.Workers(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the workers: %w", err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	clients := make(map[string]workerClient, len(endpoints))
	next := make(map[string]*httpClient, len(endpoints))
	for id, endpoint := range endpoints {
		next[id] = p.remote[id]
		if next[id] == nil || next[id].endpoint != endpoint {
			next[id] = &httpClient{endpoint: endpoint, client: p.client, route: p.route}
		}
		clients[id] = next[id]
	}
	p.remote = next
	if p.local != nil {
		clients[p.localID] = localClient{p.local}
	}
	return clients, nil
}

// describe implements api.Deps.DescribeWorker. It does no I/O.
func (p *workerPool) describe(id string) (address, version string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c := p.remote[id]; c != nil {
		address = c.endpoint.Address
	}
	if r := p.last.Load().byWorker[id]; r != nil {
		version = r.Version
	}
	return address, version
}

// reports is the result of polling all workers once. It is immutable.
type reports struct {
	at         time.Time
	byWorker   map[string]*report
	withoutAPI []string // the live workers that have published no address
}

// report is the latest report of one worker. After a failed poll it has expired and has no partitions, because the worker
// may have crashed.
type report struct {
	status.Report

	at      time.Time         // time of the latest response; zero if the worker has never responded
	failed  bool              // the worker did not respond to the latest poll
	spilled []route.Partition // partitions with records on the worker's disk; kept even while the worker does not respond
}

func newReport(from status.Report) *report {
	r := &report{Report: from, at: time.Now()}
	r.ReceivedAt = r.at
	r.ValidUntil = r.at.Add(maxReportAge)
	for i := range r.Partitions {
		if p := &r.Partitions[i]; p.SpilledBytes > 0 {
			r.spilled = append(r.spilled, p.Source())
		}
	}
	return r
}

// failedReport returns the report that replaces previous, which may be nil, after a failed poll.
func failedReport(id string, previous *report, err error) *report {
	r := &report{failed: true}
	r.ValidUntil = time.Now()
	if previous != nil {
		r.at = previous.at
		r.spilled = previous.spilled
		if previous.failed {
			r.ValidUntil = previous.ValidUntil
		}
	}
	r.Conditions = []status.Condition{status.WorkerUnresponsive.OfRoute("worker " + id + ": " + err.Error())}
	return r
}

// silent reports whether the worker has stopped responding. A worker that has never responded is not silent and keeps
// getting partitions, because the likely cause is a wrong token, CA or advertised host.
func (r *report) silent() bool { return r.failed && !r.at.IsZero() }

// outage reports whether the worker cannot reach a cluster, or a broker of the source.
func (r *report) outage() bool {
	return r.sourceOutage() || status.Has(r.Conditions, status.TargetUnreachable)
}

func (r *report) sourceOutage() bool {
	return status.Has(r.Conditions, status.SourceUnreachable) || status.Has(r.Conditions, status.SourceBrokerUnreachable)
}

// of returns the status of a partition according to one worker, or nil.
func (r *reports) of(worker string, p route.Partition) *status.Partition {
	if w := r.byWorker[worker]; w != nil {
		return w.Find(p)
	}
	return nil
}

// targetName returns a topic's name on the target according to any worker, or "". The controller may lack the mapping file.
func (r *reports) targetName(topic string) string {
	for id := range r.byWorker {
		if p := r.of(id, route.Partition{Topic: topic}); p != nil && p.TargetTopic != "" {
			return p.TargetTopic
		}
	}
	return ""
}

// current returns the newest reports that are available without I/O.
func (p *workerPool) current() *reports {
	now := *p.last.Load()
	if p.local != nil {
		polled := now.byWorker
		now.byWorker = make(map[string]*report, len(polled)+1)
		maps.Copy(now.byWorker, polled)
		now.byWorker[p.localID] = newReport(*p.local.Report())
	}
	return &now
}

// excluded returns the reasons why the workers do not copy some assigned topics, by topic. It does no I/O. Unlike
// current, it does not read every partition of the local worker.
func (p *workerPool) excluded() map[string]string {
	var all []status.Excluded
	for id, r := range p.last.Load().byWorker {
		if id != p.localID {
			all = append(all, r.Excluded...)
		}
	}
	if p.local != nil {
		all = append(all, p.local.Excluded()...)
	}
	reasons := make(map[string]string, len(all))
	for _, e := range all {
		reasons[e.Topic] = e.Reason
	}
	return reasons
}

// poll queries all workers and stores the result. It fails if the workers cannot be listed, or if none responds.
func (p *workerPool) poll(ctx context.Context) error {
	if err := p.polling.Lock(ctx); err != nil {
		return err
	}
	defer p.polling.Unlock()
	live := p.live() // read first, because a worker that joins during the poll would seem to have no address
	clients, err := p.clients(ctx)
	if err != nil {
		return err
	}
	var (
		mu       sync.Mutex
		failures []error
		previous = p.last.Load().byWorker
		next     = map[string]*report{}
	)
	_ = eachWorker(clients, func(id string, c workerClient) error {
		response, err := c.Report(ctx)
		mu.Lock()
		defer mu.Unlock()
		if err == nil {
			next[id] = newReport(response)
		} else {
			next[id] = failedReport(id, previous[id], err)
			failures = append(failures, fmt.Errorf("worker %s: %w", id, err))
		}
		return nil
	})
	if ctx.Err() != nil { // the controller canceled the requests, so the errors do not mean that the workers failed
		return ctx.Err()
	}
	for id, r := range next {
		switch wasSilent := previous[id] != nil && previous[id].silent(); {
		case r.silent() && !wasSilent:
			p.log.Warn("worker is not responding", "worker", id, "last_response", r.at.Format(time.RFC3339))
		case wasSilent && !r.silent():
			p.log.Info("worker is responding again", "worker", id)
		}
	}
	// A worker that has just left has no address either. It had one at the previous poll.
	withoutAPI := slices.DeleteFunc(live, func(id string) bool { return clients[id] != nil || previous[id] != nil })
	p.last.Store(&reports{at: time.Now(), byWorker: next, withoutAPI: withoutAPI})
	if len(failures) == len(clients) {
		return errors.Join(failures...)
	}
	return nil
}

// eachWorker calls query for all workers concurrently, and returns the first error.
func eachWorker(clients map[string]workerClient, query func(id string, c workerClient) error) error {
	var group errgroup.Group
	group.SetLimit(maxConcurrentWorkers)
	for id, c := range clients {
		group.Go(func() error {
			if err := query(id, c); err != nil {
				return fmt.Errorf("worker %s: %w", id, err)
			}
			return nil
		})
	}
	return group.Wait()
}

// Poll implements controller.Liveness.
func (p *workerPool) Poll(ctx context.Context) error {
	err := p.poll(ctx)
	if ctx.Err() != nil || len(p.Silent()) == 0 {
		return err
	}
	return nil // unresponsive workers are not an error here; the method Silent reports them
}

// Silent implements controller.Liveness.
func (p *workerPool) Silent() map[string]time.Time {
	silent := map[string]time.Time{}
	for id, r := range p.last.Load().byWorker {
		if r.silent() {
			silent[id] = r.at
		}
	}
	return silent
}

// Degraded implements controller.Liveness.
func (p *workerPool) Degraded() (some, all bool) {
	connected := false
	for _, r := range p.last.Load().byWorker {
		some = some || r.outage()
		connected = connected || !r.outage() && len(r.Partitions) > 0
	}
	return some, some && !connected
}

// Spilled implements controller.Liveness.
func (p *workerPool) Spilled() map[string][]route.Partition {
	spilled := map[string][]route.Partition{}
	for id, r := range p.last.Load().byWorker {
		if len(r.spilled) > 0 {
			spilled[id] = r.spilled
		}
	}
	return spilled
}

// Rates implements controller.Workload. If two workers report a partition because it is moving, the higher rate is
// used.
func (p *workerPool) Rates(ctx context.Context) (map[route.Partition]controller.Rate, error) {
	if time.Since(p.last.Load().at) > maxReportAge {
		if err := p.poll(ctx); err != nil {
			return nil, err
		}
	}
	rates := map[route.Partition]controller.Rate{}
	for _, r := range p.current().byWorker {
		for i := range r.Partitions {
			if part := &r.Partitions[i]; part.BytesPerSecond >= rates[part.Source()].Bytes {
				rates[part.Source()] = controller.Rate{Bytes: part.BytesPerSecond, Messages: part.RecordsPerSecond}
			}
		}
	}
	return rates, nil
}

// commitCheckpoints makes the workers commit their checkpoints now. A worker that fails still commits at its own interval.
func (p *workerPool) commitCheckpoints(ctx context.Context, except ...string) {
	clients, _ := p.clients(ctx)
	for _, id := range except {
		delete(clients, id)
	}
	_ = eachWorker(clients, func(_ string, c workerClient) error {
		c.CommitCheckpoints(ctx)
		return nil
	})
}

// requestCommits makes the workers of other processes commit their checkpoints repeatedly, until ctx ends. A wait for
// catch-up reads their progress from the store, so it could otherwise take worker.commit_interval without any lag.
func (p *workerPool) requestCommits(ctx context.Context) {
	for pause := minCommitPause; backoff.Sleep(ctx, pause); pause = min(2*pause, maxCommitPause) {
		p.commitCheckpoints(ctx, p.localID) // withAcked covers the local worker
	}
}

// confirmTargets asks each of the given workers to check the target for lost records. It skips workers that serve no API.
func (p *workerPool) confirmTargets(ctx context.Context, workers map[string]bool, topic string) error {
	clients, err := p.clients(ctx)
	if err != nil {
		return err
	}
	maps.DeleteFunc(clients, func(id string, _ workerClient) bool { return !workers[id] })
	return eachWorker(clients, func(_ string, c workerClient) error { return c.ConfirmTarget(ctx, topic) })
}

// withAcked wraps the checkpoint store. For the partitions of this process's worker, the wrapper returns the acknowledged
// offsets instead of the committed offsets. A wait for catch-up then does not have to wait for the next commit.
func (p *workerPool) withAcked(store controller.Checkpoints) controller.Checkpoints {
	if p.local == nil {
		return store
	}
	return ackedCheckpoints{store, p.local}
}

type ackedCheckpoints struct {
	controller.Checkpoints

	worker api.LocalWorker
}

// Load implements controller.Checkpoints.
func (a ackedCheckpoints) Load(ctx context.Context, parts []route.Partition) (map[route.Partition]offsets.Checkpoint, error) {
	stored, err := a.Checkpoints.Load(ctx, parts)
	if len(stored) == 0 { // the usual case for idle partitions, for which the report would be the only work
		return stored, err
	}
	live := a.worker.Report()
	for p, c := range stored {
		if one := live.Find(p); one != nil && one.Acked > max(c.SourceOffset, 0) && one.SourceTopicID == c.SourceTopicID {
			c.SourceOffset = one.Acked
			stored[p] = c
		}
	}
	return stored, err
}
