package mirror

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror/takeover"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const (
	oursID    = 7
	foreignID = 99
)

// world simulates a source, a target, a checkpoint store, and several workers that all copy the same partition.
type world struct {
	t             testing.TB
	rng           *rand.Rand
	clock         time.Time
	target        *cluster
	source        []segment
	visible       int // number of segments that the source has so far
	gone          int // number of leading segments that the source has deleted
	filter        func(*batch.Record) (batch.Verdict, error)
	want          []int // the records that the target must have at the end
	store         *store
	owners        []*owner
	conns         []*conn
	variant       variant
	unreadRanges  int                                   // the target ranges whose contents a lane has left to the connector; the offset map is inexact there
	faultFree     bool                                  // no more faults are injected
	foreignWrites int                                   // number of writes by an unrelated producer
	starts        int64                                 // number of owners started
	epochs        int                                   // number of producer epochs in which an owner has started
	reported      map[events.Type]map[route.Offset]bool // the source offsets that the workers have reported in events
}

// violation is the panic value for a violated delivery guarantee. It wraps errStuck if the only problem is that
// replication has stalled. In that case no record was lost, duplicated or reordered.
type violation struct{ error }

var errStuck = errors.New("the copy does not finish")

func broken(format string, args ...any) { panic(violation{fmt.Errorf(format, args...)}) }

func newWorld(t testing.TB, seed uint64, v variant) *world {
	t.Helper()
	rng := rand.New(rand.NewPCG(seed, 1))
	w := &world{t: t, rng: rng, clock: time.Unix(1_700_000_000, 0), variant: v}
	w.target = newCluster(rng, func() time.Time { return w.clock })
	w.target.broken, w.target.aged = broken, seed%3 == 1 && !v.compacts
	w.target.respond = respond
	w.target.noSpanning = true
	w.target.markerFault = func() bool { return v.markerFaults && rng.IntN(15) == 0 }
	if v.rejections {
		w.target.rejects = func(n int) bool { return n%23 == 4 || n%31 > 28 }
	}
	// Use no filter if the source deletes records. With a filter, the worker could not count how many of the deleted
	// records were already copied.
	if rng.IntN(2) == 0 && !v.truncates {
		w.filter = func(r *batch.Record) (batch.Verdict, error) {
			if numberOf(t, r)%5 == 3 {
				return batch.Drop, nil
			}
			return batch.Keep, nil
		}
	}
	w.grow(30 + rng.IntN(90))
	w.visible = rng.IntN(len(w.source))
	first := offsets.Checkpoint{Partition: route.Partition{Topic: "t"}, ProducerID: oursID, LeaderEpoch: w.source[0].epoch}
	if seed%5 == 2 {
		first.Sequence = math.MaxInt32 - int32(seed%97) // the sequence wraps around during the run
	}
	if seed%4 == 0 {
		first.LeaderEpoch = -1 // forces a comparison of all records after the checkpoint
	}
	if rng.IntN(3) == 0 {
		w.foreign()
		w.target.stabilize()
		first.TargetOffset = w.target.leader.end()
	}
	w.store = &store{now: first, history: []offsets.Checkpoint{first}, check: w.check, fails: func() bool { return !w.faultFree && rng.IntN(20) == 0 }}
	owners := 2 + rng.IntN(2)
	if w.target.aged && seed%2 == 0 || v.oneOwner {
		owners = 1 // with one owner at a time, producer IDs may expire at any moment
	}
	for range owners {
		w.start(first)
	}
	return w
}

// grow appends segments to the source's log.
func (w *world) grow(n int) {
	next, number := route.Offset(0), 0
	if len(w.source) > 0 {
		next = w.source[len(w.source)-1].next
		for _, s := range w.source {
			number += len(s.batchSpec.numbers)
		}
	}
	for range n {
		s := segment{first: next, epoch: int32(len(w.source) / 4)}
		if w.rng.IntN(6) == 0 && !w.variant.truncates {
			s.next = next + 1 + route.Offset(w.rng.IntN(3))
		} else {
			m := batchSpec{base: next, epoch: s.epoch}
			switch {
			case w.variant.compacts:
				m.later = w.clock.UnixMilli() + int64(next)
			case w.variant.aligned && !w.target.aged: // old records are not pipelined
				m.later = w.clock.UnixMilli()
			}
			if w.rng.IntN(6) == 0 && !w.variant.truncates {
				m.base += 2 // offsets removed by compaction
			}
			for range 1 + w.rng.IntN(6) {
				m.numbers = append(m.numbers, number)
				if w.forwards(number) {
					w.want = append(w.want, number)
				}
				number++
			}
			s.batchSpec, s.next = m, m.base+route.Offset(len(m.numbers))
		}
		w.source, next = append(w.source, s), s.next
	}
}

// forwards reports whether a record must be on the target at the end.
func (w *world) forwards(number int) bool {
	return (w.filter == nil || number%5 != 3) && (w.target.rejects == nil || !w.target.rejects(number))
}

// start starts a simulated worker from a checkpoint.
func (w *world) start(at offsets.Checkpoint) {
	cfg := DefaultConfig()
	cfg.Streams = 1
	plan := Plan{Source: at.Partition, Target: route.Partition{Topic: "u"}, Records: w.filter, On: &Policies{Refused: Skip}, IDExpiration: expiration, KeepAppendTime: w.target.aged}
	if plan.Align = w.variant.aligned; plan.Align && !w.target.aged {
		plan.KeepAppendTime = true // only a target with CreateTime shows duplicates
	}
	if w.variant.compacts {
		plan.KeepAppendTime = true
	}
	if w.rng.IntN(3) == 0 {
		plan.MaxBatchBytes = batch.HeaderSize + 40
	} else if w.rng.IntN(2) == 0 {
		plan.Merge, plan.Replicated = 4<<10, true
	}
	if w.variant.merges { // from no merging to about ten batches in one
		plan.Merge = []int{0, 200, 300, 500, 4 << 10}[w.rng.IntN(5)]
	}
	o := newOwner(w, cfg, plan, at)
	o.broker = w.claimedLeader()
	w.owners = append(w.owners, o)
}

// check verifies that a commit covers only replicated records.
func (w *world) check(c offsets.Checkpoint) {
	if w.variant.compacts {
		return // see checkKeys
	}
	w.checkMap(c, c.SourceOffset-2)
	if w.variant.aligned {
		w.shiftedRecords(c)
	}
	if w.variant.truncates {
		w.checkDeletedRanges(c, false)
		return
	}
	before := 0
	for _, s := range w.source {
		for i, n := range s.batchSpec.numbers {
			if s.batchSpec.base+route.Offset(i) < c.SourceOffset && w.forwards(n) {
				before++
			}
		}
	}
	if want := epochAt(w.source, c.SourceOffset); c.LeaderEpoch != want && c.SourceOffset > 0 && (!w.variant.bumpsEpoch() || c.LeaderEpoch >= 0) {
		broken("committed %d with leader epoch %d, the source has %d there", c.SourceOffset, c.LeaderEpoch, want)
	}
	if got := len(w.target.forwarded(foreignID)); got < before {
		broken("committed %d records, %d are replicated: %v, want %v", before, got, w.target.forwarded(foreignID), w.want[:before])
	}
}

// claimedLeader returns a broker that acts as the leader. Usually that is the current leader, but it can be a former
// one.
func (w *world) claimedLeader() *replica {
	for _, r := range w.target.replicas {
		if r.leads && !w.faultFree && w.rng.IntN(4) == 0 {
			return r
		}
	}
	return w.target.leader
}

// respond queues a broker's response on the request's connection.
func respond(q *request, base route.Offset, f *route.PartitionError) {
	if q.conn == nil {
		return // the unrelated producer does not wait for responses
	}
	q.conn.busy = false
	if q.markers.ListEnd && f == nil {
		base = q.against.endAt(q.against.hw)
	} else if q.markers.Count > 0 {
		base = route.NoOffset
	}
	if q.conn.alive {
		q.conn.responses = append(q.conn.responses, response{base, f, q.duplicate})
	}
}

// foreign writes a record from another producer to the partition.
func (w *world) foreign() {
	if w.variant.soleWriter {
		return
	}
	w.foreignWrites++
	w.target.produce(w.target.leader, &request{id: foreignID, seq: int32(w.rng.IntN(1 << 30)), numbers: []int{-1}})
}

// serve lets a broker process one request.
func (w *world) serve() {
	w.conns = slices.DeleteFunc(w.conns, func(c *conn) bool { return !c.alive && len(c.pending) == 0 })
	if len(w.conns) == 0 {
		return
	}
	c := w.conns[w.rng.IntN(len(w.conns))]
	stalled := w.variant.compacts && !c.alive && w.rng.IntN(100) > 0
	if !stalled && !c.busy && len(c.pending) > 0 {
		w.serveOne(c)
	}
}

func (w *world) serveOne(c *conn) {
	q := c.pending[0]
	c.pending = c.pending[1:]
	c.busy = true
	w.target.produce(c.to, q)
}

// work makes a simulated worker perform one random action, such as fetching or sending.
func (w *world) work(o *owner) {
	if o.paused {
		o.paused = !w.faultFree && w.rng.IntN(4) > 0
		return
	}
	switch w.rng.IntN(6) {
	case 0:
		if !w.failIfDeleted(o) {
			o.fetch(w.source[:w.visible])
		}
	case 1:
		if o.fetched != nil {
			o.receive()
		}
	case 2:
		o.handle()
	case 3:
		if o.query != nil {
			w.respondToQuery(o)
			return
		}
		w.send(o)
	case 4:
		for range 1 + w.rng.IntN(4) {
			o.deliver()
		}
	case 5:
		if w.rng.IntN(4) == 0 {
			_ = o.stream.commit(w.t.Context())
		}
		w.listSourceEnd(o)
	}
}

func (w *world) send(o *owner) {
	if c := o.take(); c != nil {
		w.conns = append(w.conns, c)
	}
}

// listSourceEnd passes the source's end offset to a worker that has read the source to its end. In this simulation, the
// source always has the records that the target has.
func (w *world) listSourceEnd(o *owner) {
	if w.visible > 0 && o.lane.SourceExhausted() {
		o.lane.HandleSourceEnd(w.source[w.visible-1].next, -1)
	}
	if a := o.lane.PendingEpochBump(); !w.variant.restores && (a.Cause != 0 && !w.bumpExpected(a) || w.lostSource(o)) {
		broken("the lane wrongly concluded that the source has lost stored records: %v, %v", a.Reason, o.lane.out.takeover.Err())
	}
}

// checkInactive verifies that a partition has no pending work once its periodic polling has stopped.
func (*world) checkInactive(o *owner) {
	if _, active := o.stream.active[o.lane]; active {
		return
	}
	_, _, rejected := o.lane.RejectedForSize()
	_, reload := o.lane.TakeReloadRequest()
	if o.lane.PendingEpochBump().Cause != 0 || rejected || reload || o.lane.SourceExhausted() || o.lane.pos.dirty || o.lane.in.err != nil || o.lane.out.takeover.State() == takeover.Halted {
		broken("a lane left the active set too early: %+v", o.lane.Status())
	}
}

func (*world) lostSource(o *owner) bool {
	f := o.lane.out.takeover.Err()
	return f != nil && f.Code == codeDiverged
}

func (w *world) respondToQuery(o *owner) {
	to := w.claimedLeader()
	from := to
	if !w.faultFree && w.rng.IntN(3) == 0 {
		from = w.target.replicas[w.rng.IntN(3)]
		if !w.target.aged && w.rng.IntN(3) == 0 {
			from = from.lagging(1+w.rng.IntN(4), w.clock)
		}
	}
	if !w.faultFree && w.rng.IntN(10) == 0 {
		o.respondToQuery(offsets.QueryResult{}, partitionError(route.Unreachable, "UNREACHABLE"), to)
		return
	}
	h, f := w.target.query(from, *o.query)
	o.respondToQuery(h, f, to)
}

// injectFault causes a random fault, which must not break any guarantee.
func (w *world) injectFault() {
	if w.variant.truncates && w.rng.IntN(6) == 0 {
		w.truncate()
		return
	}
	if w.variant.compacts && w.rng.IntN(6) == 0 {
		w.compact()
		return
	}
	c := w.target
	r := c.replicas[w.rng.IntN(3)]
	i := w.rng.IntN(len(w.owners))
	switch w.rng.IntN(17) {
	case 0:
		w.kill(i)
		at := w.store.now
		if w.rng.IntN(3) == 0 {
			at = w.store.history[w.rng.IntN(len(w.store.history))]
		}
		w.start(at)
	case 1:
		w.owners[i].paused = true
	case 2, 3:
		w.owners[i].disconnect()
	case 4, 5:
		c.elect()
	case 6:
		c.demote(r)
	case 7:
		w.disconnect(r)
		c.restart(r)
	case 8:
		c.timeout(r)
	case 9:
		if r != c.leader && c.leader.leads {
			r.inISR = false
			c.advance()
		}
	case 10:
		w.foreign()
	case 11:
		switch {
		case w.target.aged && len(w.owners) == 1:
			w.expireNow()
		case w.target.aged:
			w.expire()
		case !w.variant.compacts && w.rng.IntN(10) == 0:
			w.nextDay()
		}
	case 12:
		w.failLeader()
	case 13:
		w.owners[i].lane.Retry()
	case 14:
		w.clock = w.clock.Add(time.Duration(w.rng.IntN(3000)) * time.Millisecond)
	case 15:
		rejectPending(w.owners[i])
	case 16:
		w.owners[i].lane.Pause(w.rng.IntN(2) == 0)
	}
}

// failLeader lets the leader append unreplicated batches, and then elects another leader once or twice.
func (w *world) failLeader() {
	for range 20 {
		w.serve()
		w.work(w.owners[w.rng.IntN(len(w.owners))])
	}
	w.target.elect()
	if w.rng.IntN(2) == 0 {
		for _, r := range w.target.replicas {
			w.target.replicate(r, 100)
		}
	}
	if w.rng.IntN(2) == 0 {
		w.target.elect()
	}
}

// rejectPending fails all of a worker's requests that the broker has not read yet. Their batches are not stored.
func rejectPending(o *owner) {
	if o.conn == nil || o.conn.busy {
		return
	}
	for range o.conn.pending {
		o.conn.responses = append(o.conn.responses, response{base: route.NoOffset, f: partitionError(route.Busy, "NOT_ENOUGH_REPLICAS")})
	}
	o.conn.pending = nil
}

// disconnect closes all connections to a broker that goes down. Unread requests are lost.
func (w *world) disconnect(r *replica) {
	for _, c := range w.conns {
		if c.to == r {
			c.pending = nil
			if c.alive {
				c.owner.disconnect()
			}
		}
	}
}

// nextDay advances the clock until the producer IDs expire. Requests in transit are gone by then, but paused workers
// may still resume afterwards.
func (w *world) nextDay() {
	for _, r := range w.target.replicas {
		w.disconnect(r)
	}
	w.target.stabilize()
	w.clock = w.clock.Add(expiration + time.Hour)
}

// expire makes the brokers expire the producer IDs whose last records have old timestamps. This happens during a pause
// that is long enough for another worker to take over the partition.
func (w *world) expire() {
	for _, r := range w.target.replicas {
		w.disconnect(r)
	}
	w.target.stabilize()
	w.clock = w.clock.Add(takeover.ExpiryCheckAfter + time.Second)
	w.expireNow()
}

// expireNow makes the brokers expire the producer IDs whose last records have old timestamps, whatever is in flight.
func (w *world) expireNow() {
	for _, r := range w.target.replicas {
		r.expired = len(r.log)
	}
}

// dropLateWrites discards the unread requests of connections that have been closed for longer than lateWriteWindow.
func (w *world) dropLateWrites() {
	for _, c := range w.conns {
		if !c.alive && w.clock.Sub(c.died) >= lateWriteWindow && !w.variant.compacts {
			c.pending = nil
		}
	}
}

func (w *world) kill(i int) {
	w.collectEvents(w.owners[i])
	w.owners[i].kill()
	w.owners = slices.Delete(w.owners, i, i+1)
}

func (w *world) step() {
	w.clock = w.clock.Add(time.Duration(w.rng.IntN(5000)) * time.Microsecond)
	w.dropLateWrites()
	o := w.owners[w.rng.IntN(len(w.owners))]
	w.work(o)
	w.checkInactive(o)
	require.Equal(w.t, o.lane.pos.checkpoint.SourceOffset, o.movedTo, "the checkpoint moved without a call of Deps.Moved")
	if w.variant.bumpsEpoch() {
		w.restart(o)
	}
	w.serve()
	if w.rng.IntN(2) == 0 {
		w.target.replicate(w.target.replicas[w.rng.IntN(3)], w.rng.IntN(4))
	}
	if w.rng.IntN(10) == 0 && w.visible < len(w.source) {
		w.visible++
	}
	if w.faultFree {
		for _, r := range w.target.replicas {
			w.target.replicate(r, 100)
		}
	} else if w.rng.IntN(15) == 0 {
		w.injectFault()
	}
}

// drain lets every owner finish without faults, and compares the target with the source.
func (w *world) drain() {
	w.faultFree = true
	for _, o := range w.owners {
		o.lane.Pause(false)
	}
	end := route.Offset(0)
	steps := 40_000
	if w.variant.bumpsEpoch() {
		steps *= 5 // each skipped record causes a restart
	}
	for i := range steps {
		if i == 20_000 && slices.ContainsFunc(w.owners, (*owner).waits) {
			w.grow(3)
		}
		w.visible = len(w.source)
		end = w.source[len(w.source)-1].next
		w.step()
		if !slices.ContainsFunc(w.owners, func(o *owner) bool { return o.lane.Status().Acked < end }) {
			break
		}
		if w.rng.IntN(500) == 0 {
			w.clock = w.clock.Add(time.Second)
			for _, o := range w.owners {
				o.lane.Retry()
			}
		}
	}
	for _, o := range w.owners {
		if s := o.lane.Status(); s.Acked < end {
			broken("%w: %+v state %d, %d more records stored", errStuck, s, o.lane.out.takeover.State(), o.lane.out.takeover.StoredFrom(o.lane.out.ready))
		}
		if err := o.stream.commit(w.t.Context()); err != nil {
			broken("commit: %v", err)
		}
	}
	if w.variant.compacts {
		w.checkKeys()
		return
	}
	if w.variant.truncates {
		w.checkDeletedRanges(w.store.now, true)
	} else if got := w.target.forwarded(foreignID); !slices.Equal(got, w.want) {
		broken("the target has\n%v, not\n%v", got, w.want)
	}
	w.checkMap(w.store.now, 0)
	if w.store.now.SourceOffset != end {
		broken("committed %d of %d", w.store.now.SourceOffset, end)
	}
}

// catchViolation runs a scenario and returns the violated guarantee, if any.
func catchViolation(life func()) (err error) {
	defer func() {
		if r := recover(); r != nil {
			broken, ok := r.(violation)
			if !ok {
				panic(r)
			}
			err = broken.error
		}
	}()
	life()
	return nil
}

// run simulates one seed and returns the violated guarantee, if any.
func run(t testing.TB, seed uint64, v variant) error {
	t.Helper()
	return catchViolation(func() { newWorld(t, seed, v).simulate() })
}

func (w *world) simulate() {
	for range 300 + w.rng.IntN(1500) {
		w.step()
	}
	w.drain()
	if w.rng.IntN(2) == 0 && !w.variant.bumpsEpoch() && !w.variant.oneOwner {
		w.newEpoch()
	}
	for len(w.owners) > 0 {
		w.kill(0)
	}
}

// newEpoch bumps the producer epoch while nothing is in flight, as happens after a change of the filter or transform.
// Workers that start from older checkpoints must be fenced.
func (w *world) newEpoch() {
	for len(w.owners) > 0 {
		w.kill(0)
	}
	w.nextDay()
	w.clock = w.clock.Add(-expiration) // undo the clock advance, so that the producer ID does not expire
	old := w.store.history[w.rng.IntN(len(w.store.history))]
	next := w.store.now
	next.ProducerEpoch++
	next.Sequence, next.Opened = 0, false
	next = next.Continuing(w.store.now)
	w.store.now, w.store.history = next, []offsets.Checkpoint{next}
	w.grow(20)
	w.faultFree = false
	for range 2 {
		w.start(next)
	}
	for range 300 {
		w.step()
	}
	w.drain()
	w.grow(5)
	w.visible = len(w.source)
	w.start(old)
	zombie := w.owners[len(w.owners)-1]
	for range 1000 {
		w.step()
	}
	if zombie.lane.meter.records > 0 {
		broken("an owner in the old epoch was not fenced")
	}
	w.kill(len(w.owners) - 1)
	w.drain()
}

// seedCount returns the number of random seeds to try, which depends on whether short, normal or long tests are
// running.
func seedCount(normal, long uint64) uint64 {
	switch {
	case testkit.Long():
		return long
	case testing.Short():
		return normal / 3
	}
	return normal
}

func TestTargetHoldsEveryRecordOnceInOrder(t *testing.T) {
	testkit.SkipUnderRace(t)
	t.Parallel()
	seeds := seedCount(150, 20_000)
	for seed := range seeds {
		if err := run(t, seed, variant{}); err != nil {
			require.NoError(t, fmt.Errorf("seed %d: %w", seed, err))
		}
	}
}

// A passing model test is meaningful only if the model detects deliberately injected bugs.
func TestModelDetectsInjectedBugs(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	for name, v := range map[string]variant{
		"response before the batch is replicated":      {leaderOnly: true},
		"pipelining before confirmation":               {openAtOnce: true, from: 140},
		"query result trusted in an unconfirmed epoch": {trustUnopened: true, from: 5700},
		"one stale query result trusted":               {trustStaleResult: true},
		"offsets counted instead of records":           {countOffsets: true},
		"new producer ID at every start":               {freshID: true},
		"resend after the producer ID expired":         {ignoreExpiry: true, from: 200},
		"resend while the first copy may still arrive": {ignoreLateWrites: true, from: 600},
		"record skipped without an epoch bump":         {rejections: true, sameEpoch: true},
		"deleted range skipped without an epoch bump":  {truncates: true, sameEpoch: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for seed := range uint64(2000) {
				seed += v.from // start near a seed that is known to fail
				if err := run(t, seed, v); err != nil && !errors.Is(err, errStuck) {
					t.Logf("seed %d: %v", seed, err)
					return
				}
			}
			require.Fail(t, "the bug was not detected")
		})
	}
}
