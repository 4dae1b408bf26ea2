package mirror

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/slab"
	"github.com/causeway-mirror/causeway/mirror/takeover"
	"github.com/causeway-mirror/causeway/offsets"
)

// variant selects a deliberate bug, which the model test must detect, or an additional scenario.
type variant struct {
	leaderOnly       bool // bug: batches are sent with acks=1
	openAtOnce       bool // bug: batches are pipelined before the first one is acknowledged
	trustUnopened    bool // bug: the checkpoint says that a batch of the producer epoch was acknowledged, although none was
	trustStaleResult bool // bug: a single query result that suggests data loss is trusted
	countOffsets     bool // bug: the sequence is derived from the source offset, even if offsets were not forwarded
	freshID          bool // bug: each start uses a new producer ID
	// ignoreExpiry is a bug: the lane is not informed that the broker has forgotten the producer ID.
	ignoreExpiry     bool
	ignoreLateWrites bool // bug: the lane does not wait for late writes from closed connections
	rejections       bool // scenario: the target rejects some records, and they are skipped
	truncates        bool // scenario: the source deletes old records, even unread ones
	compacts         bool // scenario: the source is compacted, and late batches arrive at any time
	sameEpoch        bool // bug: there is no epoch bump after skipped or deleted records
	merges           bool // scenario: most workers merge batches, each at different boundaries
	restores         bool // scenario: the checkpoint is restored from old backups (see restoreModel)
	aligned          bool // scenario: markers fill the holes
	oneOwner         bool // scenario: an owner starts only after the previous one was killed
	soleWriter       bool // scenario: there is no unrelated producer
	markerFaults     bool // scenario: the broker refuses markers, or appends another number of them
	hideDuplicates   bool // scenario: responses do not show that a batch was a duplicate
	from             uint64
}

// bumpsEpoch reports whether partitions are restarted in new epochs. A checkpoint's leader epoch may then be unknown.
func (v variant) bumpsEpoch() bool { return v.rejections || v.truncates || v.restores || v.compacts }

// conn is a simulated worker's connection to a broker. The broker processes the connection's requests in order, even
// after the worker has closed it.
type conn struct {
	owner     *owner
	to        *replica
	pending   []*request
	busy      bool
	alive     bool
	died      time.Time // when the worker closed the connection
	responses []response
}

type response struct {
	base      route.Offset
	f         *route.PartitionError
	duplicate bool
}

// flight is a batch in flight. Its memory must not change before the response.
type flight struct {
	handed batch.Batch
	copied []byte
}

// fetch is a fetch response in transit.
type fetch struct {
	generation uint32
	segments   []segment
}

// segment is a batch of the source log, or a range of offsets without records.
type segment struct {
	epoch       int32
	first, next route.Offset
	batchSpec   batchSpec
	compacted   bool // the log cleaner has removed records
}

// owner is one simulated worker that copies the partition.
type owner struct {
	t      testing.TB
	rng    *rand.Rand
	v      variant
	mirror *Mirror
	stream *Stream
	lane   *Lane
	pool   *slab.Pool
	events *events.Log

	unreadRanges *int // points to world.unreadRanges

	paused   bool
	broker   *replica
	conn     *conn
	inFlight []flight
	fetched  *fetch
	query    *offsets.Query
	movedTo  route.Offset // the checkpoint's offset at the last call of Deps.Moved
}

func newOwner(w *world, cfg Config, plan Plan, at offsets.Checkpoint) *owner {
	now := func() time.Time { return w.clock }
	o := &owner{t: w.t, rng: w.rng, v: w.variant, movedTo: at.SourceOffset, pool: slab.NewPool(slab.NewBudget(1<<30), 1<<20).Poison()}
	o.unreadRanges = &w.unreadRanges
	reg := prometheus.NewRegistry()
	log := hclog.NewNullLogger()
	r := route.Route{Source: "a", Target: "b", Instance: "1"}
	o.events = events.NewLog(r, "w", 1000, log, reg)
	if w.variant.ignoreLateWrites {
		cfg.LateWriteWindow = 0
	}
	if w.variant.trustStaleResult {
		cfg.DataLossGracePeriod = 0
	}
	o.mirror = New(cfg, Deps{
		Saver: w.store, Events: o.events, Pool: o.pool, Log: log, Registerer: reg, Route: r.String(), Worker: "w", Now: now,
		Jitter: func(most time.Duration) time.Duration { return time.Duration(w.rng.Int64N(int64(most))) },
		Moved:  func(route.Partition) { o.movedTo = o.lane.pos.checkpoint.SourceOffset },
	})
	if w.variant.trustUnopened && !at.Opened {
		at.Opened, at.AckedAt = true, now()
	}
	if w.variant.countOffsets && at.ProducerEpoch == 0 {
		at.Sequence = offsets.Plus(w.store.history[0].Sequence, int32(at.SourceOffset))
	}
	w.starts++
	if w.variant.freshID {
		at.ProducerID = foreignID + w.starts
		at.Sequence = 0
		at.Opened = false
		w.store.now = at
	}
	if int(at.ProducerEpoch) < w.epochs { // as the connector does, the earlier owners have listed themselves in the checkpoint
		at.Owners = at.Owners.With(offsets.Owner{Run: "earlier", ProducerID: at.ProducerID, ProducerEpoch: at.ProducerEpoch})
	}
	w.epochs = max(w.epochs, int(at.ProducerEpoch)+1)
	o.lane = o.mirror.Add(plan, at, Wakers{Source: func() {}, Sink: func() {}})
	o.stream = o.lane.stream
	return o
}

// handle prepares all fetched batches for sending.
func (o *owner) handle() {
	for len(o.stream.pending) > 0 {
		lanes := o.stream.pending
		o.stream.pending = nil
		for _, l := range lanes {
			l.handle(&o.stream.preparer)
		}
	}
}

// fetch starts a fetch at the lane's position.
func (o *owner) fetch(source []segment) {
	at, generation, capacity := o.lane.Want()
	if capacity == 0 || o.fetched != nil {
		return
	}
	if want := epochAt(source, at.Offset); at.LeaderEpoch != want && at.Offset > 0 && (!o.v.bumpsEpoch() || at.LeaderEpoch >= 0) {
		broken("fetch at offset %d with leader epoch %d, but the source has epoch %d there", at.Offset, at.LeaderEpoch, want)
	}
	f := &fetch{generation: generation}
	most := 1 + o.rng.IntN(12)
	for _, s := range source {
		if s.next > at.Offset && len(f.segments) < most {
			f.segments = append(f.segments, s)
		}
	}
	if len(f.segments) > 0 {
		o.fetched = f
	}
}

// epochAt returns the leader epoch of the record before an offset.
func epochAt(source []segment, at route.Offset) int32 {
	for _, s := range source {
		if s.first < at && at <= s.next {
			return s.epoch
		}
	}
	return -1
}

// receive passes the fetch response to the lane.
func (o *owner) receive() {
	f := o.fetched
	o.fetched = nil
	size := 0
	for _, s := range f.segments {
		if s.batchSpec.numbers != nil {
			size += len(s.batchSpec.bytes())
		}
	}
	buffer := o.pool.Get(size, 0)
	rest := buffer.Bytes()
	var batches []batch.Batch
	for _, s := range f.segments {
		if s.batchSpec.numbers != nil {
			n := copy(rest, s.batchSpec.bytes())
			batches = append(batches, batch.Batch(rest[:n:n]))
			rest = rest[n:]
		}
	}
	last := f.segments[len(f.segments)-1]
	next := last.next
	extent := route.LogOffsets{Start: 0, LastStable: next, End: next}
	extent.Compacted = slices.ContainsFunc(f.segments, func(s segment) bool { return s.compacted })
	o.lane.Append(f.generation, buffer, batches, route.Position{Offset: next, LeaderEpoch: last.epoch}, extent)
	buffer.Release()
}

// take sends the lane's next batch, or saves its next query for the target's last sequence.
func (o *owner) take() *conn {
	n := o.lane.Next()
	if n < 0 && o.query == nil {
		if q, _ := o.lane.NextQuery(); q.Kind != offsets.NoQuery {
			o.query = &q
		}
	}
	if n <= 0 {
		return nil
	}
	b := o.lane.Take()
	var opened *conn
	if o.conn == nil {
		opened = &conn{owner: o, to: o.broker, alive: true}
		o.conn = opened
	}
	if b == nil {
		markers := o.lane.TakeMarkers()
		require.Positive(o.t, markers.Count)
		o.inFlight = append(o.inFlight, flight{})
		o.conn.pending = append(o.conn.pending, &request{conn: o.conn, all: true, markers: markers})
		return opened
	}
	require.Len(o.t, b, n)
	require.Equal(o.t, route.Offset(0), b.BaseOffset())
	o.inFlight = append(o.inFlight, flight{b, bytes.Clone(b)})
	o.conn.pending = append(o.conn.pending, &request{
		conn: o.conn, all: !o.v.leaderOnly,
		id: b.ProducerID(), epoch: b.ProducerEpoch(), seq: b.BaseSequence(), numbers: numbersOf(o.t, b), later: b.BaseTimestamp() - 1000,
	})
	return opened
}

// deliver passes the oldest response to the lane.
func (o *owner) deliver() {
	if o.conn == nil || len(o.conn.responses) == 0 {
		return
	}
	a := o.conn.responses[0]
	o.conn.responses = o.conn.responses[1:]
	o.handleResponse(a)
}

func (o *owner) handleResponse(a response) {
	f := o.inFlight[0]
	o.inFlight = o.inFlight[1:]
	require.Equal(o.t, f.copied, []byte(f.handed), "a batch in flight was overwritten")
	if f.handed == nil {
		o.lane.HandleMarkers(a.base, a.f)
		return
	}
	if a.duplicate && a.f == nil && !o.v.hideDuplicates {
		o.lane.HandleTimestamp(f.handed.MaxTimestamp())
	}
	o.lane.HandleResponse(a.base, a.f)
	// After maxLogReads, a lane leaves surplus markers to the connector, which reads them and finds no record.
	if unexpected, found := o.lane.Unexpected(); found {
		onlyMarkers := o.v.soleWriter && o.v.markerFaults
		unexpected.Resolve(!onlyMarkers)
		*o.unreadRanges++
	}
}

// disconnect loses the connection and fails all batches in flight. The broker still processes the requests that it has
// received.
func (o *owner) disconnect() {
	if o.conn == nil {
		return
	}
	for o.rng.IntN(2) == 0 && len(o.conn.responses) > 0 {
		o.deliver()
	}
	o.conn.alive, o.conn.died = false, o.stream.now()
	o.conn = nil
	for len(o.inFlight) > 0 {
		o.handleResponse(response{base: route.NoOffset, f: partitionError(route.Ambiguous, "NETWORK_EXCEPTION")})
	}
}

// respondToQuery passes a query result to the lane. Later batches are sent to the given replica.
func (o *owner) respondToQuery(h offsets.QueryResult, f *route.PartitionError, to *replica) {
	o.query = nil
	if o.broker != to {
		o.disconnect()
		o.broker = to
	}
	h.FromLogOnly = h.FromLogOnly && !o.v.ignoreExpiry
	o.lane.HandleQueryResult(h, f)
	m := &o.lane.out.takeover
	halted := m.State() == takeover.Halted && !o.lane.pos.bumpRequested()
	if halted && m.Err() != nil && m.Err().Code == takeover.CodeTargetLost {
		broken("data loss was reported although all elections were clean: %v", m.Err())
	}
	if l := o.lane; o.v.openAtOnce && l.out.takeover.State() == takeover.Confirming {
		l.out.takeover.Acknowledged(o.stream.now(), o.stream.now().UnixMilli())
	}
}

// kill terminates the simulated worker. Brokers may still process the requests that it has already sent.
func (o *owner) kill() {
	o.lane.close()
	o.disconnect()
	o.mirror.Remove(o.lane)
	for _, e := range o.events.Since(0) {
		if e.Type == events.TargetChanged && e.Message == messageTargetLost || o.v.soleWriter && e.Type == events.ForeignWriter {
			broken("%s: %s", e.Message, e.Reason)
		}
	}
	require.Zero(o.t, o.pool.Budget().Used(), "memory was leaked")
}

// store is the checkpoint store that all simulated workers share. It checks the delivery guarantees at every commit.
type store struct {
	now     offsets.Checkpoint
	history []offsets.Checkpoint
	check   func(offsets.Checkpoint)
	fails   func() bool
}

// Save applies the same rules as the real stores.
func (s *store) Save(_ context.Context, cs []offsets.Checkpoint) error {
	if s.fails() {
		return errors.New("disk on fire")
	}
	for _, c := range cs {
		s.check(c)
		next, err := offsets.Advance(&s.now, c)
		if err != nil {
			return &offsets.ConflictError{Rejected: []offsets.Rejection{{Checkpoint: c, Reason: err.Error()}}}
		}
		s.now = next
		s.history = append(s.history, next)
	}
	return nil
}

// waits reports whether the worker must wait for a new source record before it can verify the target's last sequence
// number. Normally the worker verifies that number by resending a batch. It cannot resend if the target has expired the
// producer ID, or if the start of the target's last batch is unknown.
func (o *owner) waits() bool {
	m := &o.lane.out.takeover
	return m.State() == takeover.Reconciling && !m.CanResend() && m.LastBatchStart() < 0
}
