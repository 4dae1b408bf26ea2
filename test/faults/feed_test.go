package faults_test

import (
	"context"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kafkatest"
)

// feed produces to a source topic in the background until its end method is called.
type feed struct {
	stop    context.CancelFunc
	ended   chan struct{}
	written int64 // valid after the ended channel is closed
	err     error // valid after the ended channel is closed
}

// restartRate returns the records per second for a test that restarts brokers. A feed takes CPU time from a broker that is
// starting, and builds a backlog meanwhile. Only long runs, which have the machine to themselves, use the full rate.
func restartRate() int { return rounds(600, 3000) }

// startFeed produces about rate records per second, in one group of records per second. Rate-limited groups (small
// batches) alternate with bursts (large batches), and record sizes and codecs vary. Every fourth group uses
// transactions and aborts some of them. Producing stops when the test ends.
func startFeed(t *testing.T, bootstrap []string, topic string, rate int) *feed {
	t.Helper()
	return feedSteps(t, bootstrap, func(step int) kafkatest.LoadOptions {
		o := stepOptions(topic, step, rate)
		if step%4 == 3 {
			o.TxnRecords, o.AbortEvery = max(rate/6, 1), 3
		}
		return o
	})
}

// startPlainFeed is like startFeed but uses no transactions, because they would fail when a source broker is killed.
func startPlainFeed(t *testing.T, bootstrap []string, topic string, rate int) *feed {
	t.Helper()
	return feedSteps(t, bootstrap, func(step int) kafkatest.LoadOptions { return stepOptions(topic, step, rate) })
}

func feedSteps(t *testing.T, bootstrap []string, steps func(step int) kafkatest.LoadOptions) *feed {
	t.Helper()
	return feedWithPause(t, bootstrap, time.Second, steps)
}

// feedWithPause produces groups of records one after another. It pauses once for every two groups.
func feedWithPause(t *testing.T, bootstrap []string, pause time.Duration, steps func(step int) kafkatest.LoadOptions) *feed {
	t.Helper()
	stopping, stop := context.WithCancel(t.Context())
	f := &feed{stop: stop, ended: make(chan struct{})}
	// Always finish the current group of records, so that the record count is exact.
	ctx := context.WithoutCancel(t.Context())
	go func() { // the end method and the test cleanup wait for this goroutine
		defer close(f.ended)
		for step := 0; stopping.Err() == nil && f.err == nil; step++ {
			var res kafkatest.LoadResult
			res, f.err = kafkatest.Generate(ctx, bootstrap, steps(step))
			f.written += res.Committed
			if step%2 == 1 {
				await(stopping, pause)
			}
		}
	}()
	t.Cleanup(func() {
		stop()
		<-f.ended
	})
	return f
}

func stepOptions(topic string, step, rate int) kafkatest.LoadOptions {
	o := kafkatest.LoadOptions{
		Topic: topic, First: step * rate, Records: rate, ValueBytes: []int{30, 200, 1000}[step%3],
		Codec: []string{"lz4", "none", "zstd", "gzip", "snappy"}[step%5], BatchBytes: []int{2 << 10, 64 << 10, 8 << 10, 512 << 10}[step%4],
		Headers: step % 3,
	}
	if step%2 == 0 {
		// Tiny batches cost the shared broker most of its CPU time, and a slow broker slows down all tests.
		o.Rate, o.Linger = rate, time.Duration(rounds(15, 5))*time.Millisecond
	}
	return o
}

func await(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

// end stops producing after the current group of records, and returns the number of committed records.
func (f *feed) end(t *testing.T) int64 {
	t.Helper()
	f.stop()
	<-f.ended
	require.NoError(t, f.err)
	return f.written
}

// upTo returns a random duration shorter than limit.
func upTo(limit time.Duration) time.Duration { return rand.N(limit) }
