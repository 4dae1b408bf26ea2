package fetcher

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/slab"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// fakeLane records what it receives, and any violations of the Lane contract.
type fakeLane struct {
	mu           sync.Mutex
	position     route.Offset
	epoch        int32 // leader epoch of the record before the position
	generation   uint32
	capacity     int32
	values       []string
	wants        int
	appends      int
	bytes        int64
	errs         []*route.PartitionError
	extent       route.LogOffsets
	violations   []string
	closed       bool         // if set, any call violates the Lane contract
	inAppend     func()       // called at the start of Append, without the lock
	keep         []*slab.Slab // Fetch response buffers that are retained while keeping is true
	keeping      bool
	reader       batch.Reader
	skipDecoding bool // do not decode the batches
}

func newLane(from route.Offset) *fakeLane {
	return &fakeLane{position: from, epoch: -1, capacity: 1 << 20, generation: 1}
}

func (l *fakeLane) Want() (route.Position, uint32, int32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.wants++
	l.called("Want")
	return route.Position{Offset: l.position, LeaderEpoch: l.epoch}, l.generation, l.capacity
}

func (l *fakeLane) called(what string) {
	if l.closed {
		l.violations = append(l.violations, what+" after Remove")
	}
}

func (l *fakeLane) Append(generation uint32, s *slab.Slab, batches []batch.Batch, at route.Position, x route.LogOffsets) {
	if l.inAppend != nil {
		l.inAppend()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.called("Append")
	if generation != l.generation {
		return
	}
	l.appends++
	l.extent = x
	if (s == nil) != (len(batches) == 0) {
		l.violations = append(l.violations, "the slab must be nil exactly when there are no batches")
	}
	floor, next := l.position, at.Offset
	for i, b := range batches {
		if b.NextOffset() <= floor || i > 0 && b.BaseOffset() < floor {
			l.violations = append(l.violations, fmt.Sprintf("batch %d..%d at position %d", b.BaseOffset(), b.LastOffset(), floor))
		}
		if b.Control() || b.Records() == 0 {
			l.violations = append(l.violations, fmt.Sprintf("batch %d must not be forwarded", b.BaseOffset()))
		}
		l.bytes += int64(len(b))
		if !l.skipDecoding {
			l.decode(b)
		}
		floor = b.NextOffset()
		if l.keeping {
			s.Retain(1)
			l.keep = append(l.keep, s)
		}
	}
	if next < floor || next <= l.position {
		l.violations = append(l.violations, fmt.Sprintf("next %d after %d at position %d", next, floor, l.position))
	}
	l.position, l.epoch = next, at.LeaderEpoch
}

func (l *fakeLane) decode(b batch.Batch) {
	if err := l.reader.Reset(b); err != nil {
		l.violations = append(l.violations, err.Error())
		return
	}
	for {
		r, err := l.reader.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		if err != nil {
			l.violations = append(l.violations, err.Error())
			return
		}
		if r.Offset >= l.position {
			l.values = append(l.values, string(r.Value))
		}
	}
}

func (l *fakeLane) Extent(x route.LogOffsets) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.called("Extent")
	l.extent = x
}

func (l *fakeLane) Fail(generation uint32, f *route.PartitionError) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.called("Fail")
	if generation == l.generation {
		l.errs = append(l.errs, f)
	}
}

// with runs fn under the lane's lock.
func (l *fakeLane) with(fn func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	fn()
}

func (l *fakeLane) count() (n int) {
	l.with(func() { n = len(l.values) })
	return n
}

func (l *fakeLane) lastError() (f *route.PartitionError) {
	l.with(func() {
		if n := len(l.errs); n > 0 {
			f = l.errs[n-1]
		}
	})
	return f
}

// rig is a test fixture that runs Fetchers against a cluster.
type rig struct {
	t      testing.TB
	addrs  []string
	f      *Fetchers
	cl     *kgo.Client // used by produce
	budget *slab.Budget
	lanes  []*fakeLane
	stop   context.CancelFunc
	done   chan struct{}
}

func fast() Config {
	c := DefaultConfig()
	c.Fetchers = 2
	c.ColdWait = 100 * time.Millisecond
	c.ColdAfter = 200 * time.Millisecond
	c.RetryMax = 200 * time.Millisecond
	c.MetadataMin = 10 * time.Millisecond
	c.RecreatedAfter = 50 * time.Millisecond

	// Only the tests of these timers shorten them. In the others, they would expire on a busy machine or hide a failure.
	c.GoneAfter = time.Hour
	c.RequestTimeout = time.Hour
	c.MetadataEvery = time.Hour
	return c
}

func newRig(t testing.TB, kc *kfake.Cluster, cfg Config, budgetBytes int64) *rig {
	t.Helper()
	return newRigAt(t, kc.ListenAddrs(), cfg, budgetBytes)
}

func newRigAt(t testing.TB, addrs []string, cfg Config, budgetBytes int64) *rig {
	t.Helper()
	r := &rig{t: t, addrs: addrs}
	wcfg := wire.DefaultConfig()
	wcfg.RedialBackoff, wcfg.RedialLimit = 10*time.Millisecond, 100*time.Millisecond
	client, err := wire.New(cluster.Config{Name: "source", Bootstrap: addrs}, wcfg, hclog.NewNullLogger())
	require.NoError(t, err)
	r.budget = slab.NewBudget(budgetBytes)
	pool := slab.NewPool(r.budget, 1<<20)
	if _, bench := t.(*testing.B); !bench {
		pool.Poison()
	}
	r.f = New(cfg, Deps{Client: client, Pool: pool, Log: hclog.NewNullLogger(), Route: "@a@b@1"})
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	r.stop, r.done = cancel, make(chan struct{})
	go func() { // the test cleanup waits for this goroutine
		defer close(r.done)
		_ = r.f.Run(ctx)
	}()
	t.Cleanup(func() {
		cancel()
		<-r.done
		client.Close()
		for _, l := range r.lanes {
			for _, s := range l.keep {
				s.Release()
			}
			require.Empty(t, l.violations)
		}
		require.Zero(t, r.budget.Used(), "memory was not returned to the budget")
	})
	return r
}

func (r *rig) add(topic string, partition int32, l *fakeLane) *fakeLane {
	r.lanes = append(r.lanes, l)
	r.f.Add(route.Partition{Topic: topic, Partition: partition}, route.TopicID{}, l)
	return l
}

func (r *rig) wake(topic string, partition int32) {
	r.f.Wake(route.Partition{Topic: topic, Partition: partition})
}

func (r *rig) client(opts ...kgo.Opt) *kgo.Client {
	r.t.Helper()
	return newKgo(r.t, r.addrs, opts...)
}

func newKgo(t testing.TB, addrs []string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(addrs...), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	require.NoError(t, err)
	t.Cleanup(cl.Close)
	return cl
}

// produce writes n numbered records, one batch each.
func (r *rig) produce(topic string, partition int32, from, n int) {
	r.t.Helper()
	if r.cl == nil {
		r.cl = r.client()
	}
	for i := from; i < from+n; i++ {
		rec := &kgo.Record{Topic: topic, Partition: partition, Value: []byte(value(i))}
		require.NoError(r.t, r.cl.ProduceSync(context.Background(), rec).FirstErr())
	}
}

func value(i int) string { return fmt.Sprintf("value-%d", i) }

func values(from, n int) []string {
	var vs []string
	for i := from; i < from+n; i++ {
		vs = append(vs, value(i))
	}
	return vs
}

func (l *fakeLane) requireValues(t testing.TB, want []string) {
	t.Helper()
	testkit.AwaitTrue(t, func() bool { return l.count() >= len(want) }, fmt.Sprintf("expected %d records", len(want)))
	l.with(func() {
		require.Equal(t, want, l.values)
		require.Empty(t, l.violations)
	})
}
