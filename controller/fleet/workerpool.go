package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

const (
	maxConcurrentWorkers = 16
	// maxReportAge is the maximum age of the worker reports that are used for load balancing. If the reports are older,
	// the workers are polled again.
	maxReportAge = 2 * pollInterval
)

// workerPool tracks the state of the workers. It polls the workers of other processes over HTTP. It reads the worker of
// its own process on demand, so the status of that worker is never stale and does not depend on the network.
type workerPool struct {
	remote  httpWorkers
	localID string
	local   LocalWorker // nil if the process has no worker
	log     hclog.Logger
	polling chan struct{}           // a lock that allows one poll at a time
	last    atomic.Pointer[reports] // never nil
}

func newWorkerPool(workers httpWorkers, log hclog.Logger) *workerPool {
	p := &workerPool{remote: workers, log: log, polling: make(chan struct{}, 1)}
	p.last.Store(&reports{})
	return p
}

// clients returns a client for each live worker that can be queried.
func (p *workerPool) clients(ctx context.Context) (map[string]workerClient, error) {
	clients, err := p.remote.clients(ctx)
	if err == nil && p.local != nil {
		clients[p.localID] = localClient{p.local}
	}
	return clients, err
}

// reports is the result of polling all workers once. It is immutable.
type reports struct {
	at time.Time
	// byWorker holds the report of each worker that has responded at least once.
	byWorker map[string]*report
	// unreached holds the workers that have published an address but have never responded. They do not count as
	// unresponsive and keep getting partitions, because the likely cause is a wrong token, CA or advertised host. A
	// worker that serves no API is in neither byWorker nor unreached.
	unreached map[string]pollFailure
}

// pollFailure describes why a worker has never responded to a poll.
type pollFailure struct {
	since time.Time // time of the first poll
	err   error     // error of the latest poll
}

func (f pollFailure) String() string {
	return fmt.Sprintf("the leader has never reached the worker's API; check the token, the CA and the worker's address: %v", f.err)
}

// report is the state of one worker.
type report struct {
	api.Snapshot // empty while the worker does not respond, because the worker may have crashed

	at       time.Time // time of the latest response
	silent   bool      // the worker did not respond to the latest poll
	excluded []api.Excluded
	index    map[route.Partition]*api.Partition
	spilled  []route.Partition // partitions with records on the worker's disk; kept even while the worker does not respond
}

func newReport(s api.Snapshot, excluded []api.Excluded) *report {
	r := &report{Snapshot: s, at: time.Now(), excluded: excluded, index: make(map[route.Partition]*api.Partition, len(s.Partitions))}
	for i := range s.Partitions {
		p := &s.Partitions[i]
		id := route.Partition{Topic: p.Topic, Partition: p.Partition}
		if r.index[id] = p; p.SpilledBytes > 0 {
			r.spilled = append(r.spilled, id)
		}
	}
	return r
}

// partition returns the status of a partition as reported by the worker that owns it. During a move, the owner may not
// report the partition yet. In that case the status comes from the first worker, by name, that does report it. The
// result is the zero value if no worker reports the partition.
func (r *reports) partition(p route.Partition, owner string) (found api.Partition) {
	if own := r.byWorker[owner]; own != nil && own.index[p] != nil {
		return *own.index[p]
	}
	for id, other := range r.byWorker {
		if other.index[p] != nil && (found.Worker == "" || id < found.Worker) {
			found = *other.index[p]
		}
	}
	return found
}

// silentFor returns for how long a worker has not responded, or 0; see controller.SilentFor.
func (r *reports) silentFor(id string) time.Duration {
	if w := r.byWorker[id]; w != nil && w.silent {
		return controller.SilentFor(w.at)
	}
	return 0
}

// health returns two values: why the route is degraded, and which Kafka cluster is unreachable. Each is "" if it does
// not apply. If a worker cannot reach a cluster, the reason names that worker. Otherwise it names the first degraded
// worker.
func (r *reports) health() (reason, unreachable string) {
	first, affected := "", 0
	for _, id := range slices.Sorted(maps.Keys(r.byWorker)) {
		w := r.byWorker[id]
		problem := w.Reason
		if silent := r.silentFor(id); silent > 0 {
			problem = "no response for " + silent.String()
		} else if w.State != api.StateDegraded && w.State != api.StateSuspended {
			continue
		}
		if affected++; first == "" || unreachable == "" && w.Unreachable != "" {
			first, reason, unreachable = id, problem, w.Unreachable
		}
	}
	for _, id := range slices.Sorted(maps.Keys(r.unreached)) {
		if f := r.unreached[id]; controller.SilentFor(f.since) > 0 { // a worker that has just joined may not be serving its API yet
			if affected++; first == "" {
				first, reason = id, f.String()
			}
		}
	}
	switch affected {
	case 0:
		return "", ""
	case 1:
		return fmt.Sprintf("%s (worker %s)", reason, first), unreachable
	}
	return fmt.Sprintf("%s (worker %s; %d workers are affected)", reason, first, affected), unreachable
}

// current returns the newest state of the workers that is available without I/O.
func (p *workerPool) current() *reports {
	last := p.last.Load()
	if p.local == nil {
		return last
	}
	now := &reports{at: last.at, byWorker: map[string]*report{}, unreached: last.unreached}
	maps.Copy(now.byWorker, last.byWorker)
	now.byWorker[p.localID] = newReport(p.local.Snapshot(), p.local.Excluded())
	return now
}

// poll queries all workers and stores the result. It fails if the workers cannot be listed, or if none responds.
func (p *workerPool) poll(ctx context.Context) error {
	select {
	case p.polling <- struct{}{}:
		defer func() { <-p.polling }()
	case <-ctx.Done():
		return ctx.Err()
	}
	clients, err := p.clients(ctx)
	if err != nil {
		return err
	}
	var (
		mu        sync.Mutex
		failures  []error
		last      = p.last.Load()
		previous  = last.byWorker
		next      = map[string]*report{}
		unreached = map[string]pollFailure{}
	)
	_ = eachWorker(clients, func(id string, c workerClient) error {
		snapshot, excluded, err := c.Report(ctx)
		mu.Lock()
		defer mu.Unlock()
		if err == nil {
			next[id] = newReport(snapshot, excluded)
			return nil
		}
		failures = append(failures, fmt.Errorf("worker %s: %w", id, err))
		if old := previous[id]; old != nil {
			next[id] = &report{at: old.at, silent: true, spilled: old.spilled}
		} else {
			unreached[id] = pollFailure{since: cmp.Or(last.unreached[id].since, time.Now()), err: err}
		}
		return nil
	})
	if ctx.Err() != nil { // the controller canceled the requests, so the errors do not mean that the workers failed
		return ctx.Err()
	}
	for id, r := range next {
		switch wasSilent := previous[id] != nil && previous[id].silent; {
		case r.silent && !wasSilent:
			p.log.Warn("worker is not responding", "worker", id, "last_response", r.at.Format(time.RFC3339))
		case wasSilent && !r.silent:
			p.log.Info("worker is responding again", "worker", id)
		}
	}
	p.last.Store(&reports{at: time.Now(), byWorker: next, unreached: unreached})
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
	if err := p.poll(ctx); ctx.Err() != nil || len(p.Silent()) == 0 {
		return err
	}
	return nil // unresponsive workers are not an error here; the method Silent reports them
}

// Silent implements controller.Liveness.
func (p *workerPool) Silent() map[string]time.Time {
	silent := map[string]time.Time{}
	for id, r := range p.last.Load().byWorker {
		if r.silent {
			silent[id] = r.at
		}
	}
	return silent
}

// Degraded implements controller.Liveness.
func (p *workerPool) Degraded() (some, all bool) {
	connected := false
	for _, r := range p.last.Load().byWorker {
		if !r.silent {
			some = some || r.Unreachable != ""
			connected = connected || r.Unreachable == "" && len(r.Partitions) > 0
		}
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
		for id, part := range r.index {
			if part.BytesPerSecond >= rates[id].Bytes {
				rates[id] = controller.Rate{Bytes: part.BytesPerSecond, Messages: part.RecordsPerSecond}
			}
		}
	}
	return rates, nil
}

// commitCheckpoints makes all workers commit their checkpoints now. A worker that fails still commits at its own interval.
func (p *workerPool) commitCheckpoints(ctx context.Context) {
	clients, _ := p.clients(ctx)
	_ = eachWorker(clients, func(_ string, c workerClient) error { c.CommitCheckpoints(ctx); return nil })
}

// confirmTargets asks each of the given workers to check the target for lost records. It skips workers that serve no
// API. It fails if a worker has never responded to a poll, because the state of that worker's partitions is unknown.
func (p *workerPool) confirmTargets(ctx context.Context, workers map[string]bool, topic string) error {
	clients, err := p.clients(ctx)
	if err != nil {
		return err
	}
	known := p.last.Load()
	maps.DeleteFunc(clients, func(id string, _ workerClient) bool { return !workers[id] })
	return eachWorker(clients, func(id string, c workerClient) error {
		if f, ok := known.unreached[id]; ok {
			return errors.New(f.String())
		}
		if known.byWorker[id] == nil {
			return errors.New("the worker has just joined and has not been polled yet")
		}
		return c.ConfirmTarget(ctx, topic)
	})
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

	worker LocalWorker
}

// Load implements controller.Checkpoints.
func (a ackedCheckpoints) Load(ctx context.Context, parts []route.Partition) (map[route.Partition]offsets.Checkpoint, error) {
	stored, err := a.Checkpoints.Load(ctx, parts)
	live := newReport(a.worker.Snapshot(), nil).index
	for p, c := range stored {
		if one := live[p]; one != nil && one.Acked > max(c.SourceOffset, 0) && one.SourceTopicID == c.SourceTopicID.String() {
			c.SourceOffset = one.Acked
			stored[p] = c
		}
	}
	return stored, err
}
