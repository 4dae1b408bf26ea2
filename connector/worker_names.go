package connector

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// workerNames stores the name of the owning worker in each checkpoint. The name is informational and does not fence other
// workers; sequence numbers prevent duplicates. The updates are batched: one caller reads and writes the checkpoints
// for all waiting callers.
type workerNames struct {
	store  offsets.Store
	worker string
	writer chan struct{} // a semaphore, held by the caller that writes the pending updates

	mu      sync.Mutex
	waiting []*nameUpdate // guarded by mu
}

type nameUpdate struct {
	partition route.Partition
	done      chan struct{} // closed when err is set
	err       error
}

func newWorkerNames(store offsets.Store, worker string) *workerNames {
	return &workerNames{store: store, worker: worker, writer: make(chan struct{}, 1)}
}

const (
	storeNameBase  = 50 * time.Millisecond
	storeNameLimit = 2 * time.Second
)

// record stores this worker as the writer in a partition's checkpoint, if the partition has one. It waits while the
// store is unavailable.
func (c *workerNames) record(ctx context.Context, p route.Partition) error {
	own := &nameUpdate{partition: p, done: make(chan struct{})}
	c.put(own)
	pause := backoff.New(storeNameBase, storeNameLimit)
	for {
		select {
		case <-own.done:
			return own.err
		case <-ctx.Done():
			return ctx.Err()
		case c.writer <- struct{}{}:
		}
		// After a failure, keep the lock during the backoff, because other callers would get the same store error.
		if !c.serve(ctx) {
			_ = pause.Wait(ctx) // the select above handles a canceled ctx
		}
		<-c.writer
	}
}

func (c *workerNames) put(all ...*nameUpdate) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.waiting = append(c.waiting, all...)
}

// serve writes all pending owner updates to the store. If the store is unavailable or ctx has ended, it queues the
// updates again and returns false.
func (c *workerNames) serve(ctx context.Context) bool {
	c.mu.Lock()
	all := c.waiting
	c.waiting = nil
	c.mu.Unlock()
	if len(all) == 0 {
		return true
	}
	parts := make([]route.Partition, len(all))
	for i := range all {
		parts[i] = all[i].partition
	}
	err := c.write(ctx, parts)
	if ctx.Err() != nil || errors.Is(err, offsets.ErrUnavailable) {
		c.put(all...)
		return false
	}
	for _, one := range all {
		one.err = err
		close(one.done)
	}
	return true
}

// write records this worker as the owner in the checkpoints of the partitions. It ignores errors that affect a single
// checkpoint, because they are reported when that partition starts.
func (c *workerNames) write(ctx context.Context, parts []route.Partition) error {
	known, err := c.store.Load(ctx, parts)
	if _, failed := errors.AsType[*offsets.StorageError](err); failed || errors.Is(err, offsets.ErrUnavailable) {
		return err
	}
	var own []offsets.Checkpoint
	for _, at := range known {
		if !at.Foreign && at.Writer != c.worker {
			at.Writer = c.worker
			own = append(own, at)
		}
	}
	if len(own) == 0 {
		return nil
	}
	// A conflict means that another owner has stored a newer checkpoint, which the partition loads when it starts.
	if err := c.store.Save(ctx, own); !errors.Is(err, offsets.ErrConflict) {
		return err
	}
	return nil
}

// markInUse clears the Clean flag of the checkpoints, and stores this worker as their Writer and as one of their Owners.
// It must succeed before the first batch is sent, so that after a crash the next owner knows that batches may have been
// in flight, and so that a cutover fences this worker. A conflict is an error, because the checkpoint may be sealed.
func (c *workerNames) markInUse(ctx context.Context, checkpoints map[route.Partition]offsets.Checkpoint) error {
	var changed []offsets.Checkpoint
	for _, at := range checkpoints {
		at.Clean = false
		at.Writer = c.worker
		changed = append(changed, at)
	}
	if len(changed) == 0 {
		return nil
	}
	err := c.store.Save(ctx, changed)
	if err != nil && !errors.Is(err, offsets.ErrConflict) {
		return offsets.WrapError("store checkpoints", err)
	}
	return err
}
