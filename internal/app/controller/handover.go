package controller

import (
	"context"
	"maps"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/route"
)

const (
	handoverInterval = 100 * time.Millisecond // interval between two queries of a partition's new owner
	handoverExpiry   = 10 * handoverInterval  // a partition move is no longer tracked if Started is not called for this long
)

// handovers tracks partitions that are moving between workers, and finds out whether the new worker has started to
// mirror them. It queries a worker only if the method Started was recently called for that worker.
type handovers struct {
	workers *workerPool
	log     hclog.Logger

	mu      sync.Mutex
	pending map[assignment]*handover // guarded by mu
}

// assignment identifies a partition and the worker that it is moving to.
type assignment struct {
	worker    string
	partition route.Partition
}

type handover struct {
	checked time.Time // time of the latest call of Started
	started bool
}

func newHandovers(workers *workerPool, log hclog.Logger) *handovers {
	return &handovers{workers: workers, log: log, pending: map[assignment]*handover{}}
}

// Started reports whether the worker is known to be mirroring the partition. It also returns true if the partition is
// halted or paused on that worker, because further waiting would not help. It does not block.
func (h *handovers) Started(topic, partition, worker string) bool {
	n, err := strconv.ParseInt(partition, 10, 32)
	if err != nil {
		return true // not a Kafka partition
	}
	key := assignment{worker, route.Partition{Topic: topic, Partition: int32(n)}}
	h.mu.Lock()
	defer h.mu.Unlock()
	if old := h.pending[key]; old == nil || time.Since(old.checked) > handoverExpiry { // ignore the result of an earlier move to the same worker
		h.pending[key] = &handover{}
	}
	h.pending[key].checked = time.Now()
	return h.pending[key].started
}

// run queries the new owners of moving partitions until ctx ends.
func (h *handovers) run(ctx context.Context) {
	for backoff.Sleep(ctx, handoverInterval) {
		if err := h.query(ctx); err != nil {
			h.log.Debug("failed to query the new owners of moving partitions", "error", err)
		}
	}
}

// query asks the new owners about the moving partitions that have not started yet. It sends one request for each
// combination of worker and topic.
func (h *handovers) query(ctx context.Context) error {
	type request struct{ worker, topic string }
	requests := map[request]bool{}
	h.mu.Lock()
	maps.DeleteFunc(h.pending, func(_ assignment, one *handover) bool { return time.Since(one.checked) > handoverExpiry })
	for key, one := range h.pending {
		if !one.started {
			requests[request{key.worker, key.partition.Topic}] = true
		}
	}
	h.mu.Unlock()
	if len(requests) == 0 {
		return nil
	}
	clients, err := h.workers.clients(ctx)
	if err != nil {
		return err
	}
	var group errgroup.Group
	group.SetLimit(maxConcurrentWorkers)
	for r := range requests {
		if client := clients[r.worker]; client != nil {
			group.Go(func() error {
				parts, err := client.Partitions(ctx, r.topic)
				h.record(r.worker, parts)
				return err
			})
		}
	}
	return group.Wait()
}

func (h *handovers) record(worker string, parts []api.Partition) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i := range parts {
		p := &parts[i]
		started := p.State == api.StateMirroring || p.State == api.StateHalted || p.State == api.StatePaused || p.DegradedOnlyByRisk()
		if one := h.pending[assignment{worker, route.Partition{Topic: p.Topic, Partition: p.Partition}}]; one != nil && started {
			one.started = true
		}
	}
}
