package controller

import (
	"context"
	"errors"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
)

// maxConflictAttempts limits the attempts at a change that conflicts with another writer.
const maxConflictAttempts = 5

// writer makes the components of a term change the assignment (the Helix ideal states) one at a time. Each change is
// therefore computed from a state that includes all earlier changes of the term.
type writer struct {
	cluster coordination.Cluster
	pool    *Pool
	share   *share
	writing backoff.Mutex // the write lock; it is held during I/O
}

// change calls do with exclusive access to the ideal states. If do returns route.ErrConflict, change calls it again
// with the new state, which by then includes the other writer's change.
func (w *writer) change(ctx context.Context, do func(state *coordination.State) error) (err error) {
	if err := w.writing.Lock(ctx); err != nil {
		return err
	}
	defer w.writing.Unlock()
	defer w.pool.written(w.share)

	for range maxConflictAttempts {
		if err = do(w.cluster.State()); !errors.Is(err, route.ErrConflict) {
			return err
		}
	}
	return err
}
