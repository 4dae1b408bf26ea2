package mirror

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// A partition that was idle for ten minutes has committed everything. The commit age metric must start from the next
// acknowledged record, and not include the idle time.
func TestIdleTimeDoesNotCountAsUncommitted(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	r.confirmFirst()
	r.commit()
	r.after(10 * time.Minute)
	r.feed(3, batchSpec{base: 2, numbers: []int{2}})
	r.take(2, 2)
	r.ok(2)
	require.Zero(t, r.lane.uncommittedFor())
	r.after(3 * time.Second)
	require.Equal(t, 3*time.Second, r.lane.uncommittedFor())

	r.saveErr = errDisk
	require.ErrorIs(t, r.mirror.Commit(t.Context()), errDisk)
	r.after(3 * time.Second)
	require.Equal(t, 6*time.Second, r.lane.uncommittedFor(), "the age counts from the acknowledgement, not from the failed commit")
	r.saveErr = nil
	r.commit()
	require.Zero(t, r.lane.uncommittedFor())
}

// Records that are acknowledged during a commit wait for the next commit.
func TestAcknowledgementDuringACommitStaysUncommitted(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	r.confirmFirst()
	c, changed := r.lane.takeCheckpoint()
	require.True(t, changed)
	r.after(time.Second)
	require.Equal(t, time.Second, r.lane.uncommittedFor(), "a commit in progress does not count as stored")
	r.feed(3, batchSpec{base: 2, numbers: []int{2}})
	r.take(2, 2)
	r.ok(2)
	r.lane.handleCommitResult(c, false, nil)
	r.after(time.Second)
	require.Equal(t, time.Second, r.lane.uncommittedFor())
	r.commit()
	require.Zero(t, r.lane.uncommittedFor())
}

// If the checkpoint store rejects a commit, the commit age metric keeps growing.
func TestRejectedCommitDoesNotCountAsStored(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	r.confirmFirst()
	r.commit()
	require.Zero(t, r.lane.uncommittedFor())

	before := r.lane.Status().Committed
	r.saveErr = &offsets.ConflictError{Rejected: []offsets.Rejection{{Checkpoint: firstAt(0), Reason: "no checkpoint exists"}}}
	for n := 2; n < 4; n++ {
		r.after(time.Minute)
		r.feed(route.Offset(n+1), batchSpec{base: route.Offset(n), numbers: []int{n}})
		r.take(int32(n), n)
		r.ok(route.Offset(n))
		require.NoError(t, r.mirror.Commit(t.Context()))
		_, reload := r.lane.TakeReloadRequest()
		require.True(t, reload)
	}
	r.after(time.Minute)
	r.feed(5, batchSpec{base: 4, numbers: []int{4}})
	r.take(4, 4)
	r.ok(4)
	require.Equal(t, 2*time.Minute, r.lane.uncommittedFor())
	require.Equal(t, before, r.lane.Status().Committed)
}

// hangingEventStore signals each call, and never responds.
type hangingEventStore struct {
	offsets.DocumentStore

	called chan struct{}
}

func (s hangingEventStore) SaveEvent(ctx context.Context, _ []byte) error {
	s.called <- struct{}{}
	<-ctx.Done()
	return ctx.Err()
}

// Regression test: during an outage of the store, a drain waited for the periodic commits of all streams, whatever its own
// deadline was. The process then exceeded its shutdown timeout and exited with an internal error.
func TestDrainDoesNotWaitForAHangingCommitAfterItsDeadline(t *testing.T) {
	t.Parallel()
	r, store := newRig(t, firstAt(0), Plan{}), hangingEventStore{called: make(chan struct{}, 1)}
	r.confirmFirst()
	log := r.lane.stream.deps.Events
	log.SetStore(store, 10)
	log.Emit(events.Event{Type: events.RouteDegraded, Severity: events.Error})
	var periodic sync.WaitGroup
	t.Cleanup(periodic.Wait)
	periodic.Go(func() { _ = r.mirror.Commit(t.Context()) })
	<-store.called
	expired, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorIs(t, r.mirror.Drain(expired, expired, r.lane), context.Canceled)
	require.ErrorIs(t, r.mirror.Commit(expired), context.Canceled)
	require.ErrorIs(t, log.Flush(expired), context.Canceled, "the commit of another stream")
}
