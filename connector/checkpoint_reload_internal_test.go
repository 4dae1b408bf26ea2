package connector

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// damagedStore is a store in which some checkpoints are missing or unreadable.
type damagedStore struct {
	offsets.Store

	without map[string]error // the error that Load returns for each topic; nil simulates a missing checkpoint
}

func (s *damagedStore) Load(ctx context.Context, parts []route.Partition) (map[route.Partition]offsets.Checkpoint, error) {
	known, err := s.Store.Load(ctx, parts)
	for _, p := range parts {
		if damage, damaged := s.without[p.Topic]; damaged && damage != nil {
			return nil, damage
		} else if damaged {
			delete(known, p)
		}
	}
	return known, err
}

// restarted waits until all stopping partitions have stopped, and returns the topics whose partition is not running.
func restarted(c *Connector) []string {
	c.drainer.background.Wait()
	return c.starter.newAttempt().names()
}

// Regression test: the worker must notice a deleted checkpoint even if the partition is idle and commits nothing.
func TestCheckpointOfAnIdlePartitionIsReloaded(t *testing.T) {
	t.Parallel()
	store := &damagedStore{Store: newStore(t), without: map[string]error{}}
	c := idleOn(t, store, io.Discard)
	for _, name := range []string{"t", "u", "v", "w"} {
		topic, _ := assignTopic(t, c, name, nil)
		require.NoError(t, c.starter.startTopic(t.Context(), topic))
	}
	now := time.Now()
	reloadAfter := func(d time.Duration) []string {
		now = now.Add(d)
		c.reloader.tick(t.Context(), now)
		return restarted(c)
	}
	require.Empty(t, reloadAfter(0))
	store.without["t"] = nil
	require.Empty(t, reloadAfter(c.cfg.Timers.ReloadInterval), "too early")
	require.Equal(t, []string{"t"}, reloadAfter(time.Second))
	store.without["u"] = offsets.ErrCorrupt
	require.Equal(t, []string{"t", "u"}, reloadAfter(c.cfg.Timers.ReloadInterval+time.Second), "a corrupt checkpoint affects no other")
}

// Regression test: an operator resets a partition while a reload of its checkpoint is waiting for the store. The reload
// must not mistake the reset for a change by another worker, and must not restart the partition a second time.
func TestLateReloadDoesNotRestartTheNextLane(t *testing.T) {
	t.Parallel()
	c := idle(t, io.Discard)
	topic, old := assignOne(t, c, nil)
	require.NoError(t, c.starter.startTopic(t.Context(), topic))
	at, _ := old.lane.TakeReloadRequest()
	due := map[route.Partition]laneCheckpoint{old.source: {old, at}}
	c.table.mu.Lock()
	c.drainer.drainLocked(t.Context(), old)
	c.table.mu.Unlock()
	require.Equal(t, []string{"t"}, restarted(c))

	known, err := c.deps.Store.Load(t.Context(), []route.Partition{old.source})
	require.NoError(t, err)
	was := known[old.source]
	next := was
	next.ProducerEpoch++
	require.NoError(t, c.deps.Store.Begin(t.Context(), &was, next))
	topic.parts = []*partition{c.table.parts[old.source]}
	require.NoError(t, c.starter.startTopic(t.Context(), topic))

	require.NoError(t, c.reloader.reload(t.Context(), due))
	require.Empty(t, restarted(c))
}
