package producer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// accepted returns the batch numbers that the brokers received, by partition. It fails the test if a request had two
// batches for one partition.
func (r *rig) accepted() map[route.Partition][]uint64 {
	r.t.Helper()
	numbers := map[route.Partition][]uint64{}
	in := map[string]bool{}
	for _, g := range r.k.received() {
		key := fmt.Sprintf("%d %s", g.request, g.part)
		require.False(r.t, in[key], "two batches of %s in one request", g.part)
		in[key] = true
		numbers[g.part] = append(numbers[g.part], g.number)
	}
	return numbers
}

func TestOrderIsKeptAndRequestsAreShared(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2, nil)
	var lanes []*fakeLane
	for i := range int32(40) {
		lanes = append(lanes, r.lane(i, i%2))
	}
	for range 50 { // add a few batches at a time, so that Wake is called while requests are built
		for _, l := range lanes {
			l.add(4)
		}
	}
	r.finish(lanes...)
	for part, numbers := range r.accepted() {
		require.Len(t, numbers, 200, "batches of %s", part)
		for i, n := range numbers {
			require.Equal(t, uint64(i), n, "order of %s", part)
		}
	}
	batches := 40 * 200
	require.Less(t, r.k.requests, batches/4, "too few batches per request")
	for _, l := range lanes {
		require.Empty(t, l.errs)
		require.Equal(t, 1, l.results)
	}
	require.LessOrEqual(t, r.k.describeCalls, 40)
	problems, err := testutil.GatherAndLint(r.reg)
	require.NoError(t, err)
	require.Empty(t, problems)
}

// Regression test: when two source partitions map to one target partition, their batches must go into separate
// requests. The mapping can arise later, when the source topic gains partitions. Both batches used to share a request.
// The broker stored only one, but both were treated as acknowledged.
func TestLanesWithSameTargetNeverShareARequest(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, nil)
	a := r.lane(0, 0)
	a.add(2)
	r.finish(a)
	b := r.lane(0, 0)
	for range 100 {
		a.add(2)
		b.add(2)
	}
	r.finish(a, b)
	require.Len(t, r.accepted()[route.Partition{Topic: "t"}], 402)
	for _, l := range []*fakeLane{a, b} {
		l.slot.Detach()
		l.slot.Detach()
	}
	require.Empty(t, r.p.slotCount)
}

// A lane must never receive the result of another lane's batch.
func TestResponseEntryGoesToOneLane(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		name    string
		entries []int64 // base offsets in the response, all for the same partition
		want    []route.Offset
	}{
		{"one entry for two batches", []int64{7}, []route.Offset{route.NoOffset, route.NoOffset}},
		{"one entry per batch", []int64{7, 8}, []route.Offset{7, 8}},
		{"no entry", nil, []route.Offset{route.NoOffset, route.NoOffset}},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			p := New(DefaultConfig(), Deps{Log: hclog.NewNullLogger(), Registerer: prometheus.NewRegistry()})
			r := p.request(newLink(p, 0))
			var lanes []*recordingLane
			for range 2 {
				l := &recordingLane{}
				s := p.Slot(route.Partition{Topic: "t"})
				s.lane = l
				lanes = append(lanes, l)
				r.add(s, make([]byte, 100))
			}
			resp := &kmsg.ProduceResponse{Topics: []kmsg.ProduceResponseTopic{{Topic: "t"}}}
			for _, base := range row.entries {
				resp.Topics[0].Partitions = append(resp.Topics[0].Partitions, kmsg.ProduceResponseTopicPartition{BaseOffset: base})
			}
			r.complete(resp, nil)
			for i, l := range lanes {
				require.Equal(t, row.want[i], l.base)
				require.Equal(t, row.want[i] < 0, l.err != nil)
			}
		})
	}
}

// recordingLane stores its last result.
type recordingLane struct {
	fakeLane
	base route.Offset
	err  *route.PartitionError
}

func (l *recordingLane) HandleResponse(base route.Offset, f *route.PartitionError) {
	l.base, l.err = base, f
}

// A lane moves its checkpoint at every response, which is safe only with acks=all.
func TestEveryRequestUsesAcksAll(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, nil)
	l := r.lane(0, 0)
	l.add(50)
	r.finish(l)
	require.NotEmpty(t, r.k.received())
	for _, g := range r.k.received() {
		require.Equal(t, int16(-1), g.acks)
	}
}

func TestInFlightIsBounded(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, func(c *Config) { c.InFlightBytes, c.MaxRequestBytes = 1000, 100 })
	hold := make(chan struct{})
	r.k.with(func() {
		r.k.before = func(int32, *kmsg.ProduceRequest) func(route.Partition) error {
			<-hold
			return func(route.Partition) error { return nil }
		}
	})
	l := r.lane(0, 0)
	l.add(100)
	testkit.AwaitTrue(t, func() (full bool) { l.with(func() { full = len(l.inFlight) == 10 }); return full }, "the in-flight limit is reached")
	close(hold)
	r.finish(l)
	require.LessOrEqual(t, l.maxInFlight, 11, "one more batch may be taken while a response is being delivered")
}

func TestLostConnectionFailsAllInFlightBatches(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, nil)
	n := 0
	r.k.with(func() {
		r.k.cut = func(int32) bool { n++; return n%7 == 0 && n < 100 }
	})
	var lanes []*fakeLane
	for i := range int32(5) {
		l := r.lane(i, 0)
		l.add(300)
		lanes = append(lanes, l)
	}
	r.finish(lanes...)
	faults := 0
	for _, l := range lanes {
		for _, f := range l.errs {
			require.Equal(t, route.Ambiguous, f.Class)
		}
		faults += len(l.errs)
	}
	require.Positive(t, faults)
}

func TestLaneFollowsItsLeader(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2, nil)
	l, other := r.lane(0, 0), r.lane(1, 0)
	l.add(10)
	r.finish(l)
	r.k.with(func() { r.k.leaders[l.slot.target] = 1 })
	l.add(10)
	other.add(10)
	r.finish(l, other)
	require.NotEmpty(t, l.errs)
	require.Equal(t, route.Moved, l.errs[0].Class)
	last := received{}
	for _, g := range r.k.received() {
		if g.part == l.slot.target {
			last = g
		}
	}
	require.Equal(t, int32(1), last.broker)
	require.Empty(t, other.errs, "another partition on the same broker got an error")
}

func TestErrorAffectsOnlyItsPartition(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, nil)
	var mu sync.Mutex
	refused := 0
	r.k.with(func() {
		r.k.before = func(int32, *kmsg.ProduceRequest) func(route.Partition) error {
			return func(p route.Partition) error {
				mu.Lock()
				defer mu.Unlock()
				if p.Partition == 0 && refused < 3 {
					refused++
					return kerr.OutOfOrderSequenceNumber
				}
				if p.Partition == 1 {
					return kerr.DuplicateSequenceNumber
				}
				return nil
			}
		}
	})
	bad := r.lane(0, 0)
	dup := r.lane(1, 0)
	good := r.lane(2, 0)
	for _, l := range []*fakeLane{bad, dup, good} {
		l.add(20)
	}
	r.finish(bad, dup, good)
	require.NotEmpty(t, bad.errs)
	require.Equal(t, route.Order, bad.errs[0].Class)
	require.Empty(t, dup.errs, "a duplicate counts as success")
	require.Empty(t, good.errs)
	n, err := testutil.GatherAndCount(r.reg, "causeway_produce_errors_total")
	require.NoError(t, err)
	require.Equal(t, 1, n)
}

func TestSlowPartitionMovesToDedicatedLinkAndBack(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, func(c *Config) { c.Late = 200 * time.Millisecond })
	slow, quick := r.lane(0, 0), r.lane(1, 0)
	slow.add(1)
	quick.add(1)
	r.finish(slow, quick)
	release := make(chan struct{})
	r.k.with(func() {
		r.k.before = func(_ int32, q *kmsg.ProduceRequest) func(route.Partition) error {
			for _, p := range q.Topics[0].Partitions {
				if p.Partition == 0 {
					select {
					case <-release:
					case <-r.k.done:
					}
				}
			}
			return func(route.Partition) error { return nil }
		}
	})
	slow.add(1)
	testkit.AwaitTrue(t, func() (sent bool) { slow.with(func() { sent = len(slow.inFlight) == 1 }); return sent }, "the slow partition's batch is sent")
	quick.add(50)
	r.finish(quick)
	require.False(t, slow.done())
	testkit.AwaitTrue(t, func() bool { return slow.slot.dedicated.Load() }, "the slow partition moves to a dedicated link")
	close(release)
	r.finish(slow)
	conns := map[int32]int32{} // the connection of each partition's latest batch
	// The partition returns to the shared connection once its responses are fast.
	for range 20 {
		slow.add(1)
		quick.add(1)
		r.finish(slow, quick)
		for _, g := range r.k.received() {
			conns[g.part.Partition] = g.conn
		}
		if conns[0] == conns[1] {
			break
		}
	}
	require.Equal(t, conns[1], conns[0], "the partition did not return to the shared connection")
}

// Regression test: a partition must stay on its dedicated connection until it has received its last response there.
// Otherwise the next batch could use the shared connection, and the responses could arrive out of order.
func TestPartitionLeavesDedicatedLinkOnlyAfterItsResponses(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, nil)
	l := r.unattached(0, 0)
	l.slot.dedicated.Store(true)
	early := false
	l.onResponse = func() { early = early || l.slot.link.Load().redirect(l.slot) }
	l.slot.Attach(l)
	for i := range 20 {
		l.add(1)
		r.finish(l)
		if !l.slot.dedicated.Load() {
			break
		}
		require.Less(t, i, 19)
	}
	l.with(func() { require.False(t, early) })
}

// Regression test: requests that are delayed by broker throttling must not count as slow. The producer used to close
// the connection and move the partitions to dedicated connections, which the broker throttled too.
func TestThrottledPartitionIsNotLate(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, func(c *Config) { c.Late, c.MaxRequestBytes = 1500*time.Millisecond, 100 })
	lanes := []*fakeLane{r.lane(0, 0), r.lane(1, 0), r.lane(2, 0)}
	for _, l := range lanes {
		l.add(1)
	}
	r.finish(lanes...)
	hold := make(chan struct{})
	r.k.with(func() {
		r.k.throttle = 2 * time.Second
		r.k.before = func(int32, *kmsg.ProduceRequest) func(route.Partition) error {
			<-hold
			r.k.with(func() { r.k.throttle = 0 }) // only the first response throttles
			return func(route.Partition) error { return nil }
		}
	})
	for _, l := range lanes { // one request per lane; throttling delays the second request, which blocks the third
		l.add(1)
	}
	testkit.AwaitTrue(t, func() bool {
		sent := 0
		for _, l := range lanes {
			l.with(func() { sent += len(l.inFlight) })
		}
		return sent == len(lanes)
	}, "all batches are in flight")
	close(hold)
	r.finish(lanes...)
	for _, l := range lanes {
		require.False(t, l.slot.dedicated.Load())
		require.Empty(t, l.errs)
	}
}

// The throttle time of all clients of a user grows with the bytes by which the producer exceeds the quota.
func TestLongThrottleTimeLimitsTheBytesInFlight(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, nil)
	l := r.lane(0, 0)
	l.with(func() { l.size = 64 << 10 })
	r.k.with(func() { r.k.throttle = longThrottle })
	l.add(1)
	r.finish(l)
	r.k.with(func() { r.k.throttle = 0 })
	l.add(8)
	r.finish(l)
	require.LessOrEqual(t, l.maxInFlight, 2, "one more batch may be taken while a response is being delivered")
}

func TestLimitOfAThrottledConnectionEndsWithTheQuota(t *testing.T) {
	t.Parallel()
	var w window
	w.observeThrottle(1<<20, longThrottle/2)
	require.Zero(t, w.quotaBytes, "a high quota must not limit the connection")
	for range 10 {
		w.observeThrottle(1<<20, longThrottle)
	}
	require.Equal(t, minQuotaBytes, w.quotaBytes)
	for range 100 {
		w.observeThrottle(w.quotaBytes, 0)
	}
	require.Zero(t, w.quotaBytes)
}

// Regression test: closing a connection must not block the partitions. Closing a TLS connection takes seconds if the
// peer does not read. The producer used to hold link.mu during that time, which blocked every call to Wake.
func TestSlowConnectionIsNotClosedUnderLock(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, func(c *Config) { c.Late = 20 * time.Millisecond })
	r.k.with(func() {
		r.k.before = func(int32, *kmsg.ProduceRequest) func(route.Partition) error {
			<-r.k.done
			return func(route.Partition) error { return nil }
		}
	})
	conn, err := r.p.client.Dial(t.Context(), 0)
	require.NoError(t, err)
	l := newLink(r.p, 0) // not registered with the control loop
	l.setConn(conn)
	for i := range int32(2) {
		s := r.p.Slot(route.Partition{Topic: "t", Partition: i})
		s.lane = &recordingLane{}
		q := r.p.request(l)
		q.add(s, make([]byte, 100))
		l.seal(q, nil)
		require.NoError(t, conn.Produce(&q.wire, q.done))
	}
	var slots []*Slot
	testkit.AwaitTrue(t, func() bool { slots, _, _ = l.findSlow(); return len(slots) == 1 }, "the first request counts as slow")
	require.NoError(t, conn.Err())
	conn.Close()
}

func TestDetachedLaneIsNotServed(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, nil)
	l, other := r.lane(0, 0), r.lane(1, 0)
	l.add(5)
	r.finish(l)
	l.slot.Detach()
	l.add(5)
	other.add(5)
	r.finish(other)
	l.with(func() { require.Equal(t, 5, l.sent) })
}

// Regression test: the in-flight requests metric must count all connections to a broker, and must omit brokers that
// have left the cluster.
func TestInFlightMetricSumsOpenConnections(t *testing.T) {
	t.Parallel()
	p := New(DefaultConfig(), Deps{Log: hclog.NewNullLogger(), Registerer: prometheus.NewRegistry()})
	shared, own := p.link(linkKey{broker: 7}), p.dedicatedLink(7, route.Partition{Topic: "t"})
	shared.conn, own.conn = &wire.Conn{}, &wire.Conn{}
	shared.requests, own.requests = []*request{{}, {}}, []*request{{}}
	require.Equal(t, map[int32]int{7: 3}, p.inFlightRequests())

	r := newRig(t, 1, nil)
	reported := func() (brokers []string) {
		families, err := r.reg.Gather()
		require.NoError(t, err)
		for _, f := range families {
			if f.GetName() == "causeway_in_flight_requests" {
				for _, m := range f.GetMetric() {
					brokers = append(brokers, m.GetLabel()[0].GetValue())
				}
			}
		}
		return brokers
	}
	l := r.lane(0, 0)
	l.add(2)
	r.finish(l)
	require.Equal(t, []string{"0"}, reported())
	r.k.drop(0)
	testkit.AwaitTrue(t, func() bool { return len(reported()) == 0 })
}

func TestStopFailsInFlightBatches(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, nil)
	r.k.with(func() {
		r.k.before = func(int32, *kmsg.ProduceRequest) func(route.Partition) error {
			<-r.k.done
			return func(route.Partition) error { return nil }
		}
	})
	l := r.lane(0, 0)
	l.add(3)
	testkit.AwaitTrue(t, func() (sent bool) { l.with(func() { sent = len(l.inFlight) == 3 }); return sent }, "all batches are in flight")
	r.stop()
	l.with(func() {
		require.Empty(t, l.inFlight)
		require.Len(t, l.errs, 3)
	})
}

func TestUnreachableClusterIsReported(t *testing.T) {
	t.Parallel()
	p := New(DefaultConfig(), Deps{Registerer: prometheus.NewRegistry()})
	slot := p.Slot(route.Partition{Topic: "t"})
	_, down := p.Reachable()
	require.NoError(t, down)
	before := time.Now()
	p.recordMetadataResult([]string{"t"}, io.ErrUnexpectedEOF)
	p.recordMetadataResult([]string{"t"}, io.EOF)
	since, down := p.Reachable()
	require.ErrorIs(t, down, io.EOF)
	require.WithinRange(t, since, before, time.Now())

	slot.Detach()
	_, down = p.Reachable()
	require.NoError(t, down, "without lanes, the producer does not need the target")
}

// Regression test: the lane whose Metadata request has failed moves to another worker, and the remaining lane is idle.
func TestTargetDoesNotStayUnreachableAfterTheFailedLaneHasMoved(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, nil)
	idle := r.lane(0, 0)
	idle.add(1)
	r.finish(idle)

	moved := r.unattached(1, 0)
	r.p.recordMetadataResult([]string{"t"}, io.EOF)
	moved.slot.Detach()

	testkit.AwaitTrue(t, func() bool {
		_, down := r.p.Reachable()
		return down == nil
	}, "the target is reported as reachable again")
}

func TestClassify(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		err   error
		class route.ErrorClass
	}{
		{kerr.NotLeaderForPartition, route.Moved},
		{kerr.UnknownTopicOrPartition, route.Moved},
		{kerr.OutOfOrderSequenceNumber, route.Order},
		{kerr.InvalidProducerEpoch, route.Order},
		{kerr.NotEnoughReplicas, route.Busy},
		{kerr.MessageTooLarge, route.Rejected},
		{kerr.TopicAuthorizationFailed, route.Rejected},
		{kerr.CorruptMessage, route.Corrupt},
		{kerr.RequestTimedOut, route.Ambiguous},
		{kerr.NotEnoughReplicasAfterAppend, route.Ambiguous},
		{kerr.UnknownServerError, route.Ambiguous},
		{context.DeadlineExceeded, route.Ambiguous},
		{fmt.Errorf("send: %w", &wire.LinkError{Op: "write", Err: io.EOF}), route.Ambiguous},
		{fmt.Errorf("dial: %w", &cluster.AuthenticationError{Err: errors.New("no")}), route.Unreachable},
	} {
		t.Run(row.err.Error(), func(t *testing.T) {
			t.Parallel()
			f := classify(row.err)
			require.Equal(t, row.class, f.Class)
			require.NotEmpty(t, f.Code)
			require.Equal(t, route.NoOffset, f.LogOffsets.Start)
		})
	}
	require.Nil(t, classify(nil))
	require.Nil(t, classify(kerr.DuplicateSequenceNumber))
}

func TestWindowTracksBandwidthDelayProduct(t *testing.T) {
	t.Parallel()
	var w window
	now := time.Unix(1000, 0)
	require.EqualValues(t, minInFlightBytes, w.limit())
	for range 40 { // 100 MB/s at 100 ms
		now = now.Add(50 * time.Millisecond)
		w.observe(now, 5<<20, 100*time.Millisecond, false)
	}
	require.InDelta(t, 20<<20, w.limit(), 6<<20)
	require.Equal(t, 100*time.Millisecond, w.median())
}

// On a busy connection, queueing time must not count as round-trip time. Otherwise the queue would grow without limit.
func TestQueueingDoesNotRaiseMinRoundTrip(t *testing.T) {
	t.Parallel()
	var w window
	now := time.Unix(1000, 0)
	w.observe(now, 1<<20, time.Millisecond, true)
	for range 300 { // 100 MB/s, with 40 ms of queueing per request
		now = now.Add(50 * time.Millisecond)
		w.observe(now, 5<<20, 40*time.Millisecond, false)
	}
	require.True(t, w.stale(now), "the next request must be sent alone")
	require.EqualValues(t, minInFlightBytes, w.limit())
	w.observe(now, 1<<20, 30*time.Millisecond, true)
	require.False(t, w.stale(now))
	require.Equal(t, 30*time.Millisecond, w.minTrip, "the round-trip time has increased")
}

func TestRequestLimitGrowsWithLatency(t *testing.T) {
	t.Parallel()
	var w window
	now := time.Unix(1000, 0)
	require.Equal(t, minInFlightRequests, w.maxRequests())
	for range 400 { // 4,000 requests per second at 100 ms
		now = now.Add(10 * time.Millisecond)
		for range 40 {
			w.observe(now, 8<<10, 100*time.Millisecond, false)
		}
	}
	require.InDelta(t, 1000, w.maxRequests(), 100)
}

// Thousands of small batches fit into the byte limit, but they form a long queue that delays all other partitions.
func TestCatchUpRespectsRequestLimit(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, nil)
	stalled := make(chan struct{})
	r.k.with(func() {
		r.k.before = func(int32, *kmsg.ProduceRequest) func(route.Partition) error {
			<-stalled
			return func(route.Partition) error { return nil }
		}
	})
	l := r.lane(0, 0)
	l.add(2000)
	most := func() (n int) {
		l.with(func() { n = l.maxInFlight })
		return n
	}
	testkit.AwaitTrue(t, func() bool { return most() >= minInFlightRequests }, "requests are pipelined")
	require.Never(t, func() bool { return most() > minInFlightRequests }, 200*time.Millisecond, 5*time.Millisecond)
	close(stalled)
	r.finish(l)
}

// marking is a lane whose next batch needs markers first.
type marking struct {
	ready
	due int
}

func (l *marking) Take() batch.Batch {
	if l.due > 0 {
		return nil
	}
	return l.b
}

func (l *marking) TakeMarkers() (m offsets.Markers) {
	m.Count, l.due = l.due, 0
	return m
}

func TestMarkersOfManyLanesShareARequestAndAConnection(t *testing.T) {
	t.Parallel()
	p := New(DefaultConfig(), Deps{Client: newRig(t, 1, nil).p.client, Log: hclog.NewNullLogger(), Registerer: prometheus.NewRegistry()})
	l := p.link(linkKey{})
	for i := range int32(20) {
		s := p.Slot(route.Partition{Topic: "t", Partition: i})
		s.link.Store(l)
		s.Attach(&marking{b: make([]byte, 100), due: int(i % 2)})
	}
	r := l.build(nil)
	require.Len(t, l.markers.items, 10)
	require.Len(t, r.items, 20, "a batch must follow its markers on the same connection")

	l.complete(l.markers, time.Now(), 0, nil)
	for i := range l.markers.items {
		l.markers.deliver(&l.markers.items[i], route.NoOffset, nil, true)
	}
	l.markers = nil
	r.complete(nil, errMissingEntry)
	require.Len(t, l.build(nil).items, 10)
	require.Len(t, p.link(linkKey{markers: true}).build(nil).items, 10)
}
