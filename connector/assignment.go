package connector

import (
	"context"
	"fmt"

	"github.com/causeway-mirror/causeway/internal/route"
)

// Assignment adds partitions to this worker and removes them. It implements statemodel.Partitions.
type Assignment struct {
	table       *partitionTable
	workerNames *workerNames
	drainer     *drainer
	limit       func(topic string) // applies the rate limits that the rules have for a topic
}

// Online records this worker as the owner in the partition's checkpoint, and assigns the partition to this worker. It
// waits only for the checkpoint store; the partition starts in the background. It returns an error only if ctx ends or
// the store has failed. Online is idempotent.
func (a *Assignment) Online(ctx context.Context, p route.Partition) error {
	if err := a.workerNames.record(ctx, p); err != nil {
		return fmt.Errorf("store the worker name in the checkpoint of %s: %w", p, err)
	}
	a.Add(p)
	return nil
}

// Add assigns partitions to this worker without recording the owner in their checkpoints first. It returns immediately
// and is idempotent.
func (a *Assignment) Add(parts ...route.Partition) {
	for _, source := range parts {
		a.limit(source.Topic)
	}

	a.table.mu.Lock()
	defer a.table.mu.Unlock()
	for _, source := range parts {
		if a.table.parts[source] == nil {
			a.table.putLocked(newPartition(source, make(chan struct{})))
		}
		a.table.parts[source].unassigned = false
	}
	a.table.requestStart()
}

// Offline stops fetching a partition, waits for its in-flight batches, commits its checkpoint, and removes it. After
// the shutdown timeout, Offline stops waiting and emits an event. It returns an error only if ctx ends; the partition
// is then still removed in the background. Offline is idempotent.
func (a *Assignment) Offline(ctx context.Context, source route.Partition) error {
	a.table.mu.Lock()
	p := a.table.parts[source]
	if p == nil {
		a.table.mu.Unlock()
		return nil
	}
	a.drainer.removeLocked(ctx, p)
	a.table.mu.Unlock()

	select {
	case <-p.removed:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("drain %s: %w", source, ctx.Err())
	}
}

// Suspend stops all sending until Resume is called, and all fetching except to the spill files. It is used while this
// worker does not know whether it still owns its partitions. It does not block.
func (a *Assignment) Suspend() { a.setSuspended(true) }

// Resume restarts fetching and sending after Suspend. Before the worker sends a partition's next batch, it checks again
// which sequence numbers the target already has.
func (a *Assignment) Resume() { a.setSuspended(false) }

func (a *Assignment) setSuspended(suspended bool) {
	a.table.mu.Lock()
	defer a.table.mu.Unlock()
	a.table.suspended = suspended
	for _, p := range a.table.parts {
		switch {
		case p.lane == nil:
		case suspended:
			p.lane.Suspend()
		default:
			p.lane.Resume()
		}
	}
}

// Empty reports whether this worker has no partition.
func (a *Assignment) Empty() bool {
	a.table.mu.Lock()
	defer a.table.mu.Unlock()
	return len(a.table.parts) == 0
}

// HasTopic reports whether a source topic has a partition on this worker.
func (a *Assignment) HasTopic(topic string) bool { return a.table.sourceTopics()[topic] }
