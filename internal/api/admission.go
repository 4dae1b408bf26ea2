package api

import (
	"context"
	"fmt"
	"net/http"

	"github.com/causeway-mirror/causeway/internal/network"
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

// scans is a semaphore for expensive requests, such as those that read Kafka logs.
type scans chan struct{}

func newAdmission(cfg Config, deps Deps) *admission {
	name := deps.Identity.Route.Key()
	return &admission{
		requests:    network.NewPool(cfg.MaxRequests, "requests", name, deps.Registry),
		waits:       network.NewPool(cfg.MaxWaits, "waits", name, deps.Registry),
		scans:       make(scans, maxScans),
		workerScans: make(scans, maxScans),
		verdicts:    make(scans, maxScans),
	}
}

// maxScans is the maximum number of API requests that may read Kafka logs at the same time. Each such request holds a
// fetch response and decompressed batches in memory. That memory is then unavailable for mirroring.
const maxScans = 2

// scanPage is like pageOf, for a list that scan reads. It validates the query before the slow read.
func scanPage[T any](w http.ResponseWriter, r *http.Request, limit scans, l lister[T], read func() ([]T, error)) (List[T], bool) {
	if empty, ok := pageOf(w, r, l, nil); !ok {
		return empty, false
	}
	items, err := scan(r.Context(), limit, read)
	if err != nil {
		writeAdminError(w, err)
		return List[T]{}, false
	}
	return pageOf(w, r, l, items)
}

// scan runs an expensive request. It first waits until fewer than maxScans such requests are running.
func scan[T any](ctx context.Context, limit scans, read func() (T, error)) (none T, _ error) {
	select {
	case limit <- struct{}{}:
	case <-ctx.Done():
		return none, fmt.Errorf("timed out waiting for other expensive requests, such as scans of Kafka logs; retry later: %w", ctx.Err())
	}
	defer func() { <-limit }()
	return read()
}

// poolOf returns the semaphore that limits the concurrency of this kind of request. Long polls can last for minutes, so
// they have their own semaphore and cannot starve other requests. For health probes and metric scrapes poolOf returns
// nil, because they must work even when the process is overloaded.
func (a *admission) poolOf(r *http.Request) *network.Pool {
	switch r.URL.Path {
	case "/healthz", "/readyz", "/startupz", "/metrics":
		return nil
	case "/api/v1/wait", "/api/v1/events", gatewayReportsPath:
		return a.waits
	}
	return a.requests
}

// rejectBusy responds with an error to a request that exceeds the limit of concurrent requests.
func rejectBusy(w http.ResponseWriter) {
	w.Header().Set("Retry-After", "1")
	writeError(w, http.StatusServiceUnavailable, "busy", "too many concurrent requests; retry later")
}
