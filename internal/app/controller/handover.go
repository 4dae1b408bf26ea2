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
	handoverInterval = 100 * time.Millisecond // between two queries of a new owner
	handoverExpiry   = 10 * handoverInterval  // a handover is forgotten this long after the latest call of Started
)

// handovers finds out whether the new owners of moving partitions have started. It queries only the workers that
// Started was recently called for.
type handovers struct {
	workers *workerPool
	log     hclog.Logger

	mu      sync.Mutex
	pending map[assignment]*handover // guarded by mu
}

// assignment is a partition on its new owner.
type assignment struct {
	worker    string
	partition route.Partition
}

type handover struct {
	checked time.Time // the latest call of Started
	started bool
}

func newHandovers(workers *workerPool, log hclog.Logger) *handovers {
	return &handovers{workers: workers, log: log, pending: map[assignment]*handover{}}
}

// Started reports whether a worker is known to mirror a partition, or the partition is halted or paused there, so that
// further waiting would not help. It does not block.
func (h *handovers) Started(topic, partition, worker string) bool {
	n, err := strconv.ParseInt(partition, 10, 32)
	if err != nil {
		return true // not a Kafka partition
	}
	key := assignment{worker, route.Partition{Topic: topic, Partition: int32(n)}}
	h.mu.Lock()
	defer h.mu.Unlock()
	if old := h.pending[key]; old == nil || time.Since(old.checked) > handoverExpiry { // an earlier move does not count
		h.pending[key] = &handover{}
	}
	h.pending[key].checked = time.Now()
	return h.pending[key].started
}

// run queries the new owners until ctx ends.
func (h *handovers) run(ctx context.Context) {
	for backoff.Sleep(ctx, handoverInterval) {
		if err := h.query(ctx); err != nil {
			h.log.Debug("failed to query the new owners of moving partitions", "error", err)
		}
	}
}

// query sends one request for each worker and topic with a partition that has not started on its new owner.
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
