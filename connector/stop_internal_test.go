package connector

import (
	"context"
	"fmt"
	"io"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// saveStore calls save in place of Save, once it is set.
type saveStore struct {
	offsets.Store

	save atomic.Pointer[func(context.Context) error]
}

func (s *saveStore) Save(ctx context.Context, cs []offsets.Checkpoint) error {
	if save := s.save.Load(); save != nil {
		return (*save)(ctx)
	}
	return s.Store.Save(ctx, cs)
}

// blockUntilDone simulates a Save on an unreachable store: it waits until ctx ends.
func blockUntilDone(ctx context.Context) error {
	<-ctx.Done()
	return fmt.Errorf("%w: %w", offsets.ErrUnavailable, ctx.Err())
}

// withLanes returns an idle connector with running lanes, and its store.
func withLanes(t *testing.T, lanes int) (*Connector, *saveStore) {
	t.Helper()
	store := &saveStore{Store: newStore(t)}
	c := idleOn(t, store, io.Discard)
	for i := range lanes {
		topic := fmt.Sprint("t", i)
		pair, part := assignTopic(t, c, topic, nil)
		require.NoError(t, c.starter.startTopic(t.Context(), pair))
		require.NotNil(t, part.lane)
	}
	return c, store
}

// Regression test: if the store is unavailable at shutdown, all partitions must share one commit timeout. They must not
// time out one after another.
func TestShutdownIsBoundedForAllLanesTogether(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, store := withLanes(t, 8)
		save := blockUntilDone
		store.save.Store(&save)
		c.drainer.timeout = 100 * time.Millisecond
		started := time.Now()
		require.NoError(t, c.drainer.drainAll(t.Context()))
		require.Less(t, time.Since(started), 2*finalCommitTimeout)
	})
}

// Regression test: the final commit got a new timeout after the worker had left the cluster.
func TestDrainsOfAShutdownShareOneDeadline(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := &Connector{drainer: &drainer{timeout: 30 * time.Second}}
		started := time.Now()
		c.BeginShutdown()
		for range 2 {
			_, commit, cancel := c.drainer.deadlines(t.Context())
			<-commit.Done()
			cancel()
		}
		require.Less(t, time.Since(started), c.drainer.timeout)
	})
}

// A lane that is drained at shutdown must not be drained again by Offline, because the data path and the store are
// closed.
func TestOfflineDuringShutdownDoesNotDrainTwice(t *testing.T) {
	t.Parallel()
	c, store := withLanes(t, 1)
	p := route.Partition{Topic: "t0"}
	before := c.table.parts[p]
	offlineErr := make(chan error, 1)
	save := func(context.Context) error { // called while the partition is draining
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		offlineErr <- c.Assignment.Offline(ctx, p)
		return nil
	}
	store.save.Store(&save)
	require.NoError(t, c.drainer.drainAll(t.Context()))
	require.ErrorIs(t, <-offlineErr, context.Canceled, "the partition is not removed yet")
	c.drainer.background.Wait()
	require.Same(t, before, c.table.parts[p], "drained twice")

	ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
	defer cancel()
	require.NoError(t, c.Assignment.Offline(ctx, p))
	require.Same(t, before, c.table.parts[p], "drained again after the shutdown")
}

// Regression test: if the disk is full at the final commit, the shutdown must return an error.
func TestStoreFailureAtFinalCommitIsReturned(t *testing.T) {
	t.Parallel()
	c, store := withLanes(t, 2)
	full := func(context.Context) error {
		return &offsets.StorageError{Op: "save checkpoints", Path: "state", Err: syscall.ENOSPC}
	}
	store.save.Store(&full)
	require.ErrorIs(t, c.drainer.drainAll(t.Context()), syscall.ENOSPC)
}
