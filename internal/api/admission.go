package api

import (
	"context"
	"fmt"

	"github.com/causeway-mirror/causeway/internal/network"
)

// pool names the limit of concurrent requests that applies to an operation.
type pool int

const (
	// poolRequests has Config.MaxRequests slots.
	poolRequests pool = iota //nolint:unused // the default of operation.pool
	// poolWaits has Config.MaxWaits slots. Long polls can last for minutes, and must not starve other requests.
	poolWaits
	// poolUnlimited is for health probes and metric scrapes, which must work even when the process is overloaded.
	poolUnlimited
	// poolScans is poolRequests for a handler of respondsJSON that reads Kafka logs. The handler also waits until fewer
	// than maxScans such handlers are running.
	poolScans
	// poolWorkerScans is like poolScans, for the scans that the leader requests from a worker.
	poolWorkerScans
)

// admission limits the number of concurrent requests, so that the server stays responsive under load. The connection
// limits are not enough, because one HTTP/2 connection can carry many requests.
type admission struct {
	requests, waits *network.Pool
	// The leader holds a slot of scans while it waits for a worker's scan, so one semaphore for both could deadlock.
	scans, workerScans scans
	// verdicts limits the evaluations for other processes. An overloaded leader would otherwise hold the partitions of
	// hundreds of requests in memory, and would evaluate them for clients that have stopped waiting.
	verdicts scans
}

func newAdmission(cfg Config, deps Deps) *admission {
	name := deps.Identity.Route.ID().Name
	return &admission{
		requests:    network.NewPool(cfg.MaxRequests, "requests", name, deps.Registry),
		waits:       network.NewPool(cfg.MaxWaits, "waits", name, deps.Registry),
		scans:       make(scans, maxScans),
		workerScans: make(scans, maxScans),
		verdicts:    make(scans, maxScans),
	}
}

// slotsOf returns the semaphore that admits the requests of a pool, or nil if they are not limited.
func (a *admission) slotsOf(kind pool) *network.Pool {
	switch kind {
	case poolUnlimited:
		return nil
	case poolWaits:
		return a.waits
	default:
		return a.requests
	}
}

// scansOf returns the semaphore for which the handlers of a pool wait, or nil if there is none.
func (a *admission) scansOf(kind pool) scans {
	switch kind {
	case poolScans:
		return a.scans
	case poolWorkerScans:
		return a.workerScans
	default:
		return nil
	}
}

// scans is a semaphore for expensive requests, such as those that read Kafka logs.
type scans chan struct{}

// maxScans is the maximum number of API requests that may read Kafka logs at the same time. Each such request holds a
// fetch response and decompressed batches in memory. That memory is then unavailable for mirroring.
const maxScans = 2

// scan runs an expensive request. It first waits for a slot of limit, unless limit is nil.
func scan[T any](ctx context.Context, limit scans, read func() (T, error)) (zero T, _ error) {
	if limit == nil {
		return read()
	}
	select {
	case limit <- struct{}{}:
	case <-ctx.Done():
		return zero, fmt.Errorf("timed out waiting for other expensive requests, "+
			"such as scans of Kafka logs; retry later: %w", ctx.Err())
	}
	defer func() { <-limit }()
	return read()
}
