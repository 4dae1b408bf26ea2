package reports

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// RequestTimeout limits a request to a worker, except for an offset translation.
const RequestTimeout = 5 * time.Second

// Client is the interface through which the controller queries one worker.
type Client interface {
	// Report returns the worker's current status. The caller must not change the slices in it. Calls of Report never
	// overlap.
	Report(ctx context.Context) (status.Report, error)
	// ConfirmTarget checks that the target cluster still has the records that it acknowledged for a topic ("" means all
	// topics).
	ConfirmTarget(ctx context.Context, topic string) error
	// CommitCheckpoints makes the worker commit its checkpoints now. It ignores failures.
	CommitCheckpoints(ctx context.Context)
	// Translate returns the target offset that corresponds to a source offset.
	Translate(ctx context.Context, p route.Partition, offset route.Offset) (route.Translation, error)
}

// LocalWorker is the worker in the controller's process.
type LocalWorker interface {
	// Report returns the current status. It does no I/O, and the caller owns the result.
	Report() *status.Report
	// Excluded returns only that field of the report. Its cost does not depend on the number of partitions.
	Excluded() []status.Excluded

	// Client documents the remaining methods.
	ConfirmTarget(ctx context.Context, topic string) error
	CommitCheckpoints(ctx context.Context)
	Translate(ctx context.Context, p route.Partition, offset route.Offset) (route.Translation, error)
}

// localClient calls the worker in the controller's process directly.
type localClient struct{ LocalWorker }

// Report implements Client.
func (c localClient) Report(context.Context) (status.Report, error) {
	return *c.LocalWorker.Report(), nil
}

// Directory lists the addresses of the live workers. coordination.Coordinator implements it.
type Directory interface {
	Workers(ctx context.Context) (map[string]coordination.Endpoint, error)
}

// eachWorker calls query for all workers concurrently, and returns the first error.
func eachWorker(clients map[string]Client, query func(id string, c Client) error) error {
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
