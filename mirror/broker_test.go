package mirror

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// This file simulates one target partition with three replicas. The simulated brokers follow Kafka's rules for
// accepting or rejecting the batches of an idempotent producer. They also replicate batches, elect leaders, truncate
// unreplicated batches, and expire producer IDs.

const (
	cachedBatches = 5 // batches per producer ID that a leader recognizes as duplicates (KIP-98)
	expiration    = 24 * time.Hour
)

// stored is one batch in a log. Replicas share the pointer, so a common prefix can be found by pointer equality.
type stored struct {
	id      int64
	epoch   int16
	seq     int32
	numbers []int
	base    route.Offset
	at      time.Time
	markers offsets.Markers // if it is set, a log entry is one of these markers
	later   int64           // the records have timestamp 1000 plus this value, in ms
}

func (s *stored) last() int32       { return offsets.Plus(s.seq, int32(len(s.numbers))-1) }
func (s *stored) end() route.Offset { return s.base + route.Offset(max(len(s.numbers), 1)) }

// replica is one simulated broker's copy of the partition.
type replica struct {
	log      []*stored
	leads    bool // the replica acts as the leader, even if another one has been elected
	aligned  int  // leader epoch in which the log was last truncated to match the leader's
	hw       int  // high watermark, in batches
	memory   int  // index of the first batch in the duplicate cache; after a restart the cache has only the last batch
	expired  int  // the producer IDs of this many leading batches have expired because their records are old
	inISR    bool
	awaiting []*request
}

// request is a Produce request that is in transit or waiting for replication.
type request struct {
	stored
	all       bool
	conn      *conn
	needs     int // number of batches that must be replicated before the response is sent
	against   *replica
	result    route.Offset
	duplicate bool
}

// cluster simulates a target partition with three replicas, and records which replica is the current leader.
type cluster struct {
	rng      *rand.Rand
	now      func() time.Time
	replicas [3]*replica
	leader   *replica
	epoch    int
	// aged is true if the records are older than producer.id.expiration.ms. With several owners, the simulation expires
	// their producer IDs only while no batch is being sent. A real broker also expires the IDs when it restarts. It may then accept a
	// duplicate batch from a second, previously idle worker (ADR 10).
	aged bool
	// appendTime is true if the topic has message.timestamp.type=LogAppendTime.
	appendTime bool
	// noSpanning is true if a batch that spans the wraparound of sequence numbers fails the test. Kafka accepts such a
	// batch, but other implementations do not.
	noSpanning bool
	// start is the log start offset. Retention has deleted the batches before it, but not the producer state.
	start route.Offset
	// committed counts the batches that every member of the ISR has. No election may lose any of them.
	committed   int
	respond     func(r *request, base route.Offset, f *route.PartitionError)
	broken      func(format string, args ...any)
	rejects     func(number int) bool // selects the records that every broker rejects; may be nil
	markerFault func() bool
}

func newCluster(rng *rand.Rand, now func() time.Time) *cluster {
	c := &cluster{rng: rng, now: now, epoch: 1}
	for i := range c.replicas {
		c.replicas[i] = &replica{inISR: true, aligned: 1}
	}
	c.leader = c.replicas[0]
	c.leader.leads = true
	return c
}

func partitionError(class route.ErrorClass, code string) *route.PartitionError {
	return &route.PartitionError{Class: class, Code: code}
}

// known returns the batches of a producer ID in a replica's duplicate cache, newest first.
func (r *replica) known(id int64, now time.Time) (batches []*stored) {
	if id < 0 {
		return nil // the broker keeps no state for batches without a producer ID
	}
	until := now
	for i := len(r.log) - 1; i >= 0 && len(batches) < cachedBatches; i-- {
		s := r.log[i]
		if s.id != id {
			continue
		}
		if i < r.expired || until.Sub(s.at) > expiration || i < r.memory && len(batches) > 0 {
			break
		}
		if len(batches) > 0 && s.epoch != batches[0].epoch {
			break
		}
		batches, until = append(batches, s), s.at
	}
	return batches
}

// produce handles a Produce request as a broker does.
func (c *cluster) produce(r *replica, q *request) {
	if !r.leads {
		c.respond(q, route.NoOffset, partitionError(route.Moved, "NOT_LEADER_OR_FOLLOWER"))
		return
	}
	if q.markers.Count > 0 {
		c.writeMarkers(r, q)
		return
	}
	if c.noSpanning && q.last() < q.seq {
		c.broken("a batch has the sequences %d to %d, which span the wraparound", q.seq, q.last())
	}
	if c.rejects != nil && slices.ContainsFunc(q.numbers, c.rejects) { // records are validated before the sequence is checked
		c.respond(q, route.NoOffset, partitionError(route.Rejected, "INVALID_TIMESTAMP"))
		return
	}
	known := r.known(q.id, c.now())
	if len(known) > 0 {
		newest := known[0]
		switch {
		case q.epoch < newest.epoch:
			c.respond(q, route.NoOffset, partitionError(route.Order, "INVALID_PRODUCER_EPOCH"))
			return
		case q.epoch > newest.epoch && q.seq != 0, q.epoch == newest.epoch && q.seq != offsets.Plus(newest.last(), 1):
			for _, s := range known {
				if s.epoch == q.epoch && s.seq == q.seq && s.last() == q.last() {
					q.duplicate = true
					c.wait(r, q, s)
					return
				}
			}
			c.respond(q, route.NoOffset, partitionError(route.Order, "OUT_OF_ORDER_SEQUENCE_NUMBER"))
			return
		}
	}
	s := q.stored
	s.at, s.base = c.now(), r.end()
	if c.appendTime {
		s.later = s.at.UnixMilli() - 1000
	}
	r.log = append(r.log, &s)
	c.wait(r, q, &s)
	c.advance()
}

func (r *replica) end() route.Offset {
	if len(r.log) == 0 {
		return 0
	}
	return r.log[len(r.log)-1].end()
}

// lagging returns a follower that has left the ISR and lacks up to n of the replica's last batches. The follower's lag
// is always shorter than producer.id.expiration.ms.
func (r *replica) lagging(n int, now time.Time) *replica {
	has := len(r.log)
	for has > max(0, len(r.log)-n) && now.Sub(r.log[has-1].at) < expiration {
		has--
	}
	return &replica{log: r.log[:has], hw: min(r.hw, has)}
}

func (r *replica) endAt(batches int) route.Offset {
	if batches == 0 {
		return 0
	}
	return r.log[batches-1].end()
}

// wait responds to an acks=1 request immediately, and to an acks=all request when its batch is replicated.
func (c *cluster) wait(r *replica, q *request, s *stored) {
	q.result = s.base
	if !q.all {
		c.respond(q, s.base, nil)
		return
	}
	for i := range r.log {
		if r.log[i] == s {
			q.needs = i + 1
		}
	}
	q.against = r
	r.awaiting = append(r.awaiting, q)
	c.advance()
}

// advance moves the high watermark of the actual leader and responds to the requests that were waiting for it.
func (c *cluster) advance() {
	least := len(c.leader.log)
	for _, r := range c.replicas {
		switch {
		case !r.inISR || r == c.leader:
		case r.aligned < c.epoch:
			return // the follower has not fetched from this leader yet
		default:
			least = min(least, len(r.log))
		}
	}
	c.committed = max(c.committed, least)
	c.leader.hw = c.committed
	waiting := c.leader.awaiting
	c.leader.awaiting = nil
	for _, q := range waiting {
		if q.needs <= c.committed {
			c.respond(q, q.result, nil)
		} else {
			c.leader.awaiting = append(c.leader.awaiting, q)
		}
	}
}

// replicate lets a follower fetch at most n batches from the leader.
func (c *cluster) replicate(r *replica, n int) {
	if r == c.leader {
		return
	}
	if r.leads {
		c.demote(r)
	}
	if r.aligned < c.epoch {
		same := 0
		for same < len(r.log) && same < len(c.leader.log) && r.log[same] == c.leader.log[same] {
			same++
		}
		if same < len(r.log) {
			r.log = r.log[:same:same]
			r.expired = min(r.expired, same)
			r.memory = max(0, same-1-c.rng.IntN(2)*4) // the producer state is reloaded from a snapshot
		}
		r.hw = min(r.hw, same)
		r.aligned = c.epoch
	}
	for ; n > 0 && len(r.log) < len(c.leader.log); n-- {
		r.log = append(r.log, c.leader.log[len(r.log)])
	}
	if !r.inISR && len(r.log) == len(c.leader.log) {
		r.inISR = true
	}
	c.advance()
	r.hw = min(len(r.log), c.committed)
}

// demote informs a former leader that it is no longer the leader.
func (c *cluster) demote(r *replica) {
	if r == c.leader {
		return
	}
	r.leads = false
	waiting := r.awaiting
	r.awaiting = nil
	for _, q := range waiting {
		c.respond(q, route.NoOffset, partitionError(route.Moved, "NOT_LEADER_OR_FOLLOWER"))
	}
}

// elect makes another member of the ISR the leader. The former leader may keep acting as the leader for a while.
func (c *cluster) elect() {
	var candidates []*replica
	for _, r := range c.replicas {
		if r.inISR && r != c.leader {
			candidates = append(candidates, r)
		}
	}
	if len(candidates) == 0 {
		return
	}
	r := candidates[c.rng.IntN(len(candidates))]
	if len(r.log) < c.committed {
		c.broken("model: a clean election loses %d of %d committed batches", c.committed-len(r.log), c.committed)
	}
	c.epoch++
	c.leader = r
	r.leads = true
	r.aligned = c.epoch
	c.advance()
}

// restart restarts a broker. Afterwards its duplicate cache has only the last batch of each producer ID.
func (c *cluster) restart(r *replica) {
	if r == c.leader {
		c.elect()
		if r == c.leader {
			return // no other replica is electable
		}
	}
	c.demote(r)
	r.memory = len(r.log)
}

// timeout fails the requests that are waiting for replication. Their batches may still be stored.
func (c *cluster) timeout(r *replica) {
	waiting := r.awaiting
	r.awaiting = nil
	for _, q := range waiting {
		c.respond(q, route.NoOffset, partitionError(route.Ambiguous, "REQUEST_TIMED_OUT"))
	}
}

// query answers a request for a producer's last sequence from the log of one replica, which need not be the leader.
func (c *cluster) query(r *replica, q offsets.Query) (offsets.QueryResult, *route.PartitionError) {
	h := offsets.QueryResult{Start: route.NoOffset, End: r.endAt(r.hw), Timestamp: -1, First: -1}
	if known := r.known(q.ProducerID, c.now()); len(known) > 0 {
		h.Known, h.Epoch, h.Last, h.Timestamp = true, known[0].epoch, known[0].last(), 1000+known[0].later
	}
	if q.Markers {
		h.LogEnd, h.CoordinatorEpoch = r.end(), r.coordinatorEpoch()
	}
	if q.Kind != offsets.QueryLog && (r.leads || !q.Markers) { // only a leader lists its high watermark
		return h, nil
	}
	if !r.leads {
		return h, partitionError(route.Moved, "NOT_LEADER_OR_FOLLOWER")
	}
	h.Start = c.start
	h.Read = true
	h.FromLogOnly = !h.Known
	var previous *stored
	for _, s := range r.log[:r.hw] {
		if s.base < c.start {
			continue
		}
		if s.markers.Count > 0 && s.base >= q.From {
			h.Markers = h.Markers.With(route.Range{From: s.base, To: s.end()})
			continue
		}
		h.OtherRecords = h.OtherRecords || q.Markers && s.base > q.From && s.id != q.ProducerID
		if s.base <= q.From && q.From < s.end() && s.id != q.ProducerID {
			h.Replaced = true
		}
		if s.end() <= q.From || s.id != q.ProducerID || s.epoch < q.ProducerEpoch {
			continue
		}
		if h.FromLogOnly {
			h.Known, h.Epoch, h.Last, h.Timestamp = true, s.epoch, s.last(), 1000+s.later
		}
		if previous == nil || previous.epoch != s.epoch {
			h.Stored = offsets.Run{From: q.Sequence}
			h.TimestampsVary = false
			previous = s
		}
		h.TimestampsVary = h.TimestampsVary || s.later != previous.later
		for i, n := range s.numbers {
			h.Stored.Add(offsets.Plus(s.seq, int32(i)), markOf(n).Digest)
		}
		h.First = -1
		h.LastRecord = (offsets.RecordMark{})
		h.After = 0
		if h.Epoch == s.epoch && h.Last == s.last() {
			h.First, h.LastRecord, h.After = s.seq, markOf(s.numbers[len(s.numbers)-1]), s.end()
			h.LastRecord.Timestamp += s.later
		}
	}
	return h, nil
}

// stabilize ends all temporary conditions: former leaders are demoted and followers catch up.
func (c *cluster) stabilize() {
	for range 2 { // followers receive the new high watermark only in their second fetch
		for _, r := range c.replicas {
			c.replicate(r, len(c.leader.log))
		}
		c.advance()
	}
}

// forwarded returns the replicated records that the mirroring workers have written, without those of the unrelated
// producer.
func (c *cluster) forwarded(foreign int64) (numbers []int) {
	for _, s := range c.leader.log[:c.committed] {
		if s.id != foreign {
			numbers = append(numbers, s.numbers...)
		}
	}
	return numbers
}
