package producer

import (
	"context"
	"encoding/binary"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// fakeLane sends numbered batches. After an error, it queries the producer state and resumes after the last
// acknowledged batch.
type fakeLane struct {
	slot *Slot
	size int

	mu          sync.Mutex
	needsQuery  bool
	querying    bool // a producer state query is in progress
	ready       int
	sent        int
	acked       int
	inFlight    []int
	errs        []*route.PartitionError
	results     int
	maxInFlight int // highest number of batches in flight
	violation   string

	onResponse func() // called in HandleResponse

	queryKind offsets.QueryKind       // 0 = QueryState
	result    offsets.QueryResult     // the last query result
	queryErrs []*route.PartitionError // errors of queries
}

func (l *fakeLane) Next() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.needsQuery && !l.querying:
		return -1
	case l.needsQuery || l.sent == l.ready:
		return 0
	}
	return l.size
}

func (l *fakeLane) Take() batch.Batch {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.needsQuery || l.sent == l.ready {
		return nil
	}
	l.inFlight = append(l.inFlight, l.sent)
	l.maxInFlight = max(l.maxInFlight, len(l.inFlight))
	b := make([]byte, l.size)
	binary.BigEndian.PutUint64(b, uint64(l.sent))
	l.sent++
	l.slot.Wake() // simulates a new batch arriving while the request is being built
	return b
}

func (l *fakeLane) HandleResponse(base route.Offset, f *route.PartitionError) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.inFlight) == 0 {
		l.violation = "response without a batch in flight"
		return
	}
	n := l.inFlight[0]
	l.inFlight = l.inFlight[1:]
	if l.onResponse != nil {
		l.onResponse()
	}
	switch {
	case f != nil:
		l.errs = append(l.errs, f)
		l.needsQuery = true
	case !l.needsQuery:
		if base != route.Offset(n) {
			l.violation = "response for a different batch"
		}
		l.acked = n + 1
	}
	if l.needsQuery && len(l.inFlight) == 0 {
		l.sent = l.acked
		l.slot.Wake()
	}
}

func (l *fakeLane) NextQuery() (q offsets.Query, due time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.needsQuery || l.querying || len(l.inFlight) > 0 {
		return q, due
	}
	l.querying = true
	return offsets.Query{Kind: max(l.queryKind, offsets.QueryState), ProducerID: 7}, due
}

func (l *fakeLane) HandleQueryResult(h offsets.QueryResult, f *route.PartitionError) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.querying = false
	l.results++
	l.needsQuery, l.result = f != nil, h
	if f != nil {
		l.queryErrs = append(l.queryErrs, f)
	}
	l.slot.Wake()
}

// add makes n more batches ready.
func (l *fakeLane) add(n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ready += n
	l.slot.Wake()
}

func (l *fakeLane) with(fn func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	fn()
}

func (l *fakeLane) done() (done bool) {
	l.with(func() { done = l.acked == l.ready && len(l.inFlight) == 0 })
	return done
}

// rig is a test fixture that runs a producer against a fake target cluster.
type rig struct {
	t    testing.TB
	k    *target
	p    *Producer
	reg  *prometheus.Registry
	stop func()
}

func newRig(t testing.TB, brokers int, change func(*Config)) *rig {
	t.Helper()
	k := newTarget(t, brokers)
	cfg := DefaultConfig()
	cfg.RequestTimeout = time.Hour
	cfg.Late = time.Hour // a stall of the machine must not move a partition to a dedicated link
	if change != nil {
		change(&cfg)
	}
	wcfg := wire.DefaultConfig()
	wcfg.RedialBackoff, wcfg.RedialLimit = 5*time.Millisecond, 50*time.Millisecond
	client, err := wire.New(cluster.Config{Name: "target", Bootstrap: k.addrs}, wcfg, hclog.NewNullLogger())
	require.NoError(t, err)
	reg := prometheus.NewPedanticRegistry()
	r := &rig{t: t, k: k, reg: reg, p: New(cfg, Deps{Client: client, Log: hclog.NewNullLogger(), Registerer: reg, Route: "@a@b@1"})}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- r.p.Run(ctx) }() // the stop method waits for this goroutine
	r.stop = sync.OnceFunc(func() {
		cancel()
		require.NoError(t, <-ended)
		client.Close()
	})
	t.Cleanup(r.stop)
	return r
}

// lane attaches a lane that writes to a partition with the given leader.
func (r *rig) lane(part, leader int32) *fakeLane {
	l := r.unattached(part, leader)
	l.slot.Attach(l)
	return l
}

func (r *rig) unattached(part, leader int32) *fakeLane {
	p := route.Partition{Topic: "t", Partition: part}
	r.k.with(func() { r.k.leaders[p] = leader })
	return &fakeLane{slot: r.p.Slot(p), size: 100, needsQuery: true}
}

func (r *rig) finish(lanes ...*fakeLane) {
	r.t.Helper()
	for _, l := range lanes {
		testkit.AwaitTrue(r.t, l.done, "all batches of the lane are acknowledged")
		require.Empty(r.t, l.violation)
	}
}

func (*fakeLane) HandleTimestamp(int64)                             {}
func (*fakeLane) TakeMarkers() offsets.Markers                      { return offsets.Markers{} }
func (*fakeLane) HandleMarkers(route.Offset, *route.PartitionError) {}
