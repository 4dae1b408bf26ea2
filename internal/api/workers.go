package api

import (
	"cmp"
	"context"
	"net/http"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/route"
)

func workerOperations() []operation {
	return []operation{
		{
			pattern: "GET /api/v1/workers",
			scope:   scopeAdmin,
			access:  accessRead,
			handler: respondsJSON(http.StatusOK, workerLister().parsePage, newWorkerReader, workerReader.list),
		},
		{
			pattern:    "POST /api/v1/workers/{id}/drain",
			scope:      scopeAdmin,
			access:     accessOperator,
			directions: toEitherDirection,
			selection:  selectAnyRoute,
			handler:    respondsEmpty(http.StatusAccepted, inPath("id"), newAssigner, assigner.drain),
		},
		{
			pattern:    "POST /api/v1/workers/{id}/enable",
			scope:      scopeAdmin,
			access:     accessOperator,
			directions: toEitherDirection,
			selection:  selectAnyRoute,
			handler:    respondsEmpty(http.StatusAccepted, inPath("id"), newAssigner, assigner.enable),
		},
		{
			pattern:    "POST /api/v1/rebalance",
			scope:      scopeAdmin,
			access:     accessOperator,
			directions: toBothDirections,
			handler:    respondsEmpty(http.StatusAccepted, noInput, newAssigner, assigner.rebalance),
		},
		{
			pattern: "POST /api/v1/topics/{topic}/partitions/{partition}/move",
			scope:   scopeAdmin,
			access:  accessOperator,
			handler: respondsEmpty(http.StatusAccepted, parseMoveInput, newAssigner, assigner.move),
		},
	}
}

// WorkerAdmin is the part of Admin that assigns partitions to workers.
type WorkerAdmin interface {
	LiveWorkers() []string
	Loads() []controller.Load
	Drain(ctx context.Context, worker string, on bool) error
	Move(ctx context.Context, p route.Partition, worker string) error
	Rebalance(ctx context.Context) (moved int, err error)
}

// Worker describes a worker in the native API. Its rates include only the partitions that have been measured.
type Worker struct {
	ID               string  `json:"id"`
	State            string  `json:"state"` // active, standby, draining, silent, gone
	Partitions       int     `json:"partitions"`
	RecordsPerSecond float64 `json:"records_per_second"`
	BytesPerSecond   float64 `json:"bytes_per_second"`
	Reason           string  `json:"reason"` // why the worker is considered unresponsive
	Address          string  `json:"address,omitempty"`
	Version          string  `json:"version,omitempty"`
}

// Worker states.
const (
	WorkerActive   = "active"
	WorkerStandby  = "standby"
	WorkerDraining = "draining"
	WorkerSilent   = "silent" // has a ZooKeeper session but does not respond
	WorkerGone     = "gone"
)

// workerOf converts the controller's view of a worker to the API type.
func workerOf(load controller.Load) Worker {
	out := Worker{
		ID:               load.ID,
		State:            WorkerActive,
		Partitions:       len(load.Partitions),
		RecordsPerSecond: load.Rate.Messages,
		BytesPerSecond:   load.Rate.Bytes,
	}
	switch {
	case !load.Live:
		out.State = WorkerGone
	case load.Draining:
		out.State = WorkerDraining
	case load.Silent > 0:
		out.State = WorkerSilent
	case load.Spare:
		out.State = WorkerStandby
	}
	if load.Silent > 0 {
		out.Reason = "no response for " + load.Silent.String()
	}
	return out
}

func workerLister() lister[Worker] {
	return lister[Worker]{
		key:  func(w *Worker) string { return w.ID },
		text: func(w *Worker) []string { return []string{w.ID, w.State} },
		sorts: map[string]func(a, b *Worker) int{
			"id":                 func(a, b *Worker) int { return cmp.Compare(a.ID, b.ID) },
			"state":              func(a, b *Worker) int { return cmp.Compare(a.State, b.State) },
			"partitions":         func(a, b *Worker) int { return cmp.Compare(a.Partitions, b.Partitions) },
			"records_per_second": func(a, b *Worker) int { return cmp.Compare(a.RecordsPerSecond, b.RecordsPerSecond) },
			"bytes_per_second":   func(a, b *Worker) int { return cmp.Compare(a.BytesPerSecond, b.BytesPerSecond) },
		},
	}
}

// workerReader lists the workers of a route.
type workerReader struct {
	admin    WorkerAdmin
	local    *Worker                                   // the ID, address and version of this process's worker, or nil
	describe func(id string) (address, version string) // may be nil
}

func newWorkerReader(ex *exchange) workerReader {
	deps := &ex.route.deps
	reader := workerReader{admin: ex.admin, describe: deps.DescribeWorker}
	if deps.Worker != nil {
		reader.local = &Worker{ID: deps.Identity.Worker, Address: ex.server.peers.address, Version: deps.Identity.Version}
	}
	return reader
}

func (h workerReader) list(_ context.Context, wanted page) (List[Worker], error) {
	var workers []Worker
	for _, load := range h.admin.Loads() {
		worker := workerOf(load)
		if h.local != nil && load.ID == h.local.ID {
			worker.Address = h.local.Address
			worker.Version = h.local.Version
		} else if h.describe != nil {
			worker.Address, worker.Version = h.describe(load.ID)
		}
		workers = append(workers, worker)
	}
	return workerLister().list(workers, wanted)
}

// assigner changes the assignment of partitions to workers.
type assigner struct{ admin WorkerAdmin }

func newAssigner(ex *exchange) assigner { return assigner{admin: ex.admin} }

func (h assigner) drain(ctx context.Context, worker string) error {
	return h.admin.Drain(ctx, worker, true)
}

func (h assigner) enable(ctx context.Context, worker string) error {
	return h.admin.Drain(ctx, worker, false)
}

func (h assigner) rebalance(ctx context.Context, _ none) error {
	_, err := h.admin.Rebalance(ctx)
	return err
}

type moveInput struct {
	partition route.Partition
	worker    string // "" unpins the partition
}

func parseMoveInput(p *parser) moveInput {
	input := moveInput{partition: partitionInPath(p)}
	body := jsonBody[struct {
		Worker *string `json:"worker"`
	}](p)
	if body.Worker != nil {
		input.worker = *body.Worker
	} else if !p.failed() {
		p.failf(`field "worker" is required; use an empty string to unpin the partition`)
	}
	return input
}

func (h assigner) move(ctx context.Context, input moveInput) error {
	return h.admin.Move(ctx, input.partition, input.worker)
}
