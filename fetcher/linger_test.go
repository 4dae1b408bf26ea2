package fetcher

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
)

func TestOnlyFetchersThatHaveCaughtUpLinger(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	for name, row := range map[string]struct {
		progress                progress
		elapsed, interval, want time.Duration
	}{
		"caught up":          {progress{data: true}, 43 * ms, 20 * ms, 17 * ms},
		"later response":     {progress{data: true}, 55 * ms, 20 * ms, 5 * ms},
		"backlog":            {progress{data: true, backlog: true}, 43 * ms, 20 * ms, 0},
		"empty response":     {progress{}, 43 * ms, 20 * ms, 0},
		"linger is disabled": {progress{data: true}, 43 * ms, 0, 0},
	} {
		require.Equal(t, row.want, row.progress.delay(row.elapsed, row.interval), name)
	}
}

func TestLingerGrowsWithThePartitionsOfABroker(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	for partitions, want := range map[int]time.Duration{1: 20 * ms, 499: 20 * ms, 3000: 140 * ms, 100_000: maxLinger} {
		require.Equal(t, want, lingerInterval(20*ms, partitions), partitions)
		require.Zero(t, lingerInterval(0, partitions))
	}
	require.Less(t, maxLinger, DefaultConfig().ColdAfter)
}

// Regression test: with many quiet partitions, each move between the two fetch loops ended the linger.
func TestOnlyPartitionsThatNoLoopFetchesEndTheLinger(t *testing.T) {
	t.Parallel()
	box, moving := mailbox{signal: make(chan struct{}, 1)}, &member{}
	moving.owner.Store(&loop{})
	box.put(msgOffer, moving)
	box.put(msgLeft, moving)
	require.False(t, box.urgent())
	for kind, m := range map[messageKind]*member{msgOffer: {}, msgWoke: moving} {
		box.put(kind, m)
		require.True(t, box.urgent())
		box.take()
		require.False(t, box.urgent())
	}
}

func TestLingerDoesNotDelayABacklog(t *testing.T) {
	t.Parallel()
	cfg := fast()
	cfg.Linger, cfg.ColdAfter = time.Hour, time.Hour
	r := newRig(t, kfaketest.NewCluster(t, kfake.SeedTopics(1, "a")), cfg, 1<<20)
	r.produce("a", 0, 0, 20)
	l := newLane(0)
	l.capacity = 1 // one batch per response
	r.add("a", 0, l).requireValues(t, values(0, 20))
}

func TestSteadyRecordsShareFetchRequests(t *testing.T) {
	t.Parallel()
	cfg, started := fast(), time.Now()
	cfg.Linger, cfg.ColdAfter = 100*time.Millisecond, time.Hour
	r := newRig(t, kfaketest.NewCluster(t, kfake.SeedTopics(1, "a")), cfg, 1<<20)
	l := r.add("a", 0, newLane(0))
	r.produce("a", 0, 0, 1)
	l.requireValues(t, values(0, 1))
	r.produce("a", 0, 1, 100)
	l.requireValues(t, values(0, 101))
	const startup = 5 // partial intervals, and the messages that assign the partition to its fetcher
	l.with(func() { require.LessOrEqual(t, l.appends, int(time.Since(started)/cfg.Linger)+startup) })
}
