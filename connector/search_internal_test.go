package connector

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/connector/recovery"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
)

// Regression test: a search for the resume offset must stop when its partition goes offline. The search can read a
// whole log, and a worker runs only a few searches at a time.
func TestOfflineCancelsTheSearchesOfAPartition(t *testing.T) {
	t.Parallel()
	kfaketest.Simulate(t, func(t *kfaketest.T) {
		c, broker := idleWithBroker(t)
		topic, part := assignOne(t, c, nil)
		to, err := route.ParseOffsetSpec("target")
		require.NoError(t, err)
		part.resume.Reset.Store(&recovery.ResetRequest{To: to, Result: make(chan error, 1)})
		searching := make(chan struct{})
		broker.ControlKey(kmsg.ListOffsets.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
			close(searching)
			return nil, nil, true // no response, so the search hangs until its request times out
		})
		require.NoError(t, c.starter.startTopic(t.Context(), topic))
		<-searching
		require.Equal(t, starting, part.state)

		require.NoError(t, c.Assignment.Offline(t.Context(), part.source))
		started := time.Now()
		c.recovery.Wait()
		require.Less(t, time.Since(started), requestTimeout/2, "the search has waited for its request timeout")
	})
}

// The next start attempt of every topic waits until startTopic has returned.
func TestHungLeaderEpochReadDoesNotDelayOtherTopics(t *testing.T) {
	t.Parallel()
	kfaketest.Simulate(t, func(t *kfaketest.T) {
		c, broker := idleWithBroker(t)
		topic, part := assignOne(t, c, func(at *offsets.Checkpoint) {
			at.Opened = false
			at.Sequence = 0
		})
		var responds atomic.Bool
		broker.ControlKey(kmsg.ListOffsets.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
			broker.KeepControl()
			return nil, nil, !responds.Load()
		})
		attempt := func() time.Duration {
			started := time.Now()
			topic.parts = []*partition{part}
			require.NoError(t, c.starter.startTopic(t.Context(), topic))
			return time.Since(started)
		}
		<-c.table.startRequests // from the assignment

		require.LessOrEqual(t, attempt(), time.Second)
		require.Zero(t, attempt(), "the read is still running")
		<-c.table.startRequests
		require.Zero(t, attempt(), "the read has timed out")
		require.Zero(t, attempt(), "the read is retried")
		require.Nil(t, part.lane)
		require.Contains(t, part.reason, "read the leader epoch before offset 5")

		<-c.table.startRequests
		responds.Store(true)
		retry := time.NewTicker(c.starter.maxBackoff)
		defer retry.Stop()
		for since := time.Now(); part.lane == nil; <-retry.C { // the client must first replace the hung connection
			require.Less(t, time.Since(since), 4*requestTimeout, part.reason)
			attempt()
		}
	})
}
