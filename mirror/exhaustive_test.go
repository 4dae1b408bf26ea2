package mirror

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror/takeover"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// space sets the bounds of a simulation that is small enough to try every order of events. In contrast, model_test.go
// runs a large simulation with random seeds.
type space struct {
	owners, batches int
	faults          int // total number of lost connections, kills, elections and stale query results
	variant         variant
}

// noRandom is a random source that returns a constant, so that only the exhaustive search determines the order of
// events.
type noRandom struct{}

func (noRandom) Uint64() uint64 { return math.MaxUint64 }

// transition is an event that can happen next.
type transition struct {
	name           string
	index          int
	partitionError bool
	do             func()
}

// smallWorld is the state of the bounded simulation after some events.
type smallWorld struct {
	*world

	space   space
	faults  int
	results map[*owner]offsets.QueryResult // query results in transit, which can become stale
	history []transition
}

func newSmallWorld(t testing.TB, in space) *smallWorld {
	t.Helper()
	w := &world{t: t, rng: rand.New(noRandom{}), clock: time.Unix(1_700_000_000, 0), variant: in.variant}
	w.target = newCluster(w.rng, func() time.Time { return w.clock })
	w.target.broken, w.target.respond = broken, respond
	for n := range in.batches {
		at := route.Offset(n)
		w.source = append(w.source, segment{first: at, next: at + 1, batchSpec: batchSpec{base: at, numbers: []int{n}}})
		w.want = append(w.want, n)
	}
	w.store = &store{now: firstAt(0)}
	s := &smallWorld{world: w, space: in, results: map[*owner]offsets.QueryResult{}}
	for range in.owners {
		w.owners = append(w.owners, s.start(w.store.now))
	}
	s.read()
	return s
}

func (s *smallWorld) start(at offsets.Checkpoint) *owner {
	cfg := DefaultConfig()
	cfg.Streams = 1
	return newOwner(s.world, cfg, Plan{Source: at.Partition, Target: route.Partition{Topic: "u"}, IDExpiration: expiration}, at)
}

// read lets each simulated worker fetch as much as it can. The search does not vary the order of fetches, because their
// timing is not visible to the target or to other workers.
func (s *smallWorld) read() {
	s.clock = s.clock.Add(20 * time.Millisecond)
	for _, o := range s.owners {
		o.fetch(s.source)
		if o.fetched != nil {
			o.receive()
			o.handle()
		}
	}
}

func (s *smallWorld) moves() (all []transition) {
	for i := range s.owners {
		all = append(all, s.movesOf(i)...)
	}
	for i, c := range s.conns {
		if !c.busy && len(c.pending) > 0 {
			all = append(all, transition{"broker reads connection", i, false, func() { s.serveOne(c) }})
		}
	}
	c := s.target
	if c.committed < len(c.leader.log) || slices.ContainsFunc(c.replicas[:], func(r *replica) bool { return r.aligned < c.epoch }) {
		all = append(all, transition{"followers catch up in epoch", c.epoch, false, c.stabilize})
	}
	all = append(all, transition{"election ends epoch", c.epoch, true, c.elect})
	return slices.DeleteFunc(all, func(m transition) bool { return m.partitionError && s.faults == s.space.faults })
}

func (s *smallWorld) movesOf(i int) (all []transition) {
	o := s.owners[i]
	add := func(what string, partitionError bool, do func()) {
		all = append(all, transition{what, i, partitionError, do})
	}
	switch h, asked := s.results[o]; {
	case asked:
		add("query result reaches owner", false, func() { delete(s.results, o); o.respondToQuery(h, nil, s.target.leader) })
	case o.lane.Next() < 0:
		add("query from owner", false, func() { s.query(o, s.target.leader) })
		if !o.lane.out.takeover.NeedsLog() {
			add("stale result for a query from owner", true, func() { s.query(o, s.target.leader.lagging(1, s.clock)) })
		}
	case o.lane.Next() > 0:
		add("batch from owner", false, func() { s.send(o) })
	}
	if o.conn != nil && len(o.conn.responses) > 0 {
		add("response reaches owner", false, o.deliver)
	}
	if len(o.inFlight) > 0 {
		add("connection lost by owner", true, o.disconnect)
	}
	add("kill before any commit by owner", true, func() { o.kill(); s.owners[i] = s.start(s.store.now) })
	if at := o.lane.pos.checkpoint; at.Opened {
		add("kill after a commit by owner", true, func() { o.kill(); s.owners[i] = s.start(at) })
	}
	return all
}

func (s *smallWorld) query(o *owner, at *replica) {
	q, due := o.lane.NextQuery()
	if q.Kind == offsets.NoQuery {
		s.clock = due
		q, _ = o.lane.NextQuery()
	}
	s.results[o], _ = s.target.query(at, q)
}

func (s *smallWorld) play(m transition) {
	s.history = append(s.history, m)
	if m.partitionError {
		s.faults++
	}
	m.do()
	s.read()
}

// verify checks the delivery guarantees in the current state of the simulation. When the workers and brokers have
// nothing left to do, it also checks that every record has been copied.
func (s *smallWorld) verify(next []transition) {
	got := s.target.forwarded(foreignID)
	if len(got) > len(s.want) || !slices.Equal(got, s.want[:len(got)]) {
		broken("the target has %v, and the source has %v", got, s.want)
	}
	over := !slices.ContainsFunc(next, func(m transition) bool { return !m.partitionError })
	for _, o := range s.owners {
		at := o.lane.pos.checkpoint
		s.check(at)
		if over && int(at.SourceOffset) < s.space.batches {
			broken("%w: %+v", errStuck, o.lane.Status())
		}
	}
}

// state returns a key that identifies the state. It ignores the order of the owners. It also ignores times and failure
// counts, because repeated failed queries would otherwise create infinitely many states.
func (s *smallWorld) state() string {
	var parts []string
	for _, o := range s.owners {
		out := &o.lane.out
		m := &o.lane.out.takeover
		at := &o.lane.pos.checkpoint
		head := out.queue.head
		text := fmt.Sprintln(at.SourceOffset, at.Sequence, at.TargetOffset, at.ProducerID, at.Opened, m.State(), out.queue.len(), out.sent-head,
			max(out.confirm, head)-head, out.inFlight.len(), out.incomplete, m.CanResend(), m.NeedsLog(), m.WantsQuery(), s.results[o],
			slices.Index(s.target.replicas[:], o.broker), s.stateOf(o.conn))
		if m.State() != takeover.Replicating {
			text += fmt.Sprintln(m.StoredFrom(0), m.LastBatchStart())
		}
		parts = append(parts, text)
	}
	for _, c := range s.conns {
		if !c.alive && len(c.pending) > 0 {
			parts = append(parts, s.stateOf(c))
		}
	}
	slices.Sort(parts)
	for _, r := range s.target.replicas {
		parts = append(parts, fmt.Sprintln(r.leads, r.aligned, r.hw, r.memory))
		for _, b := range r.log {
			parts = append(parts, fmt.Sprintln(b.id, b.seq))
		}
	}
	return fmt.Sprintln(s.faults, s.target.committed, parts)
}

func (s *smallWorld) stateOf(c *conn) string {
	if c == nil || !c.busy && len(c.pending)+len(c.responses) == 0 {
		return ""
	}
	var text strings.Builder
	fmt.Fprintln(&text, slices.Index(s.target.replicas[:], c.to))
	for _, q := range c.to.awaiting {
		if q.conn == c {
			fmt.Fprintln(&text, "waits", q.seq, q.needs)
		}
	}
	for _, q := range c.pending {
		fmt.Fprintln(&text, "unread", q.id, q.seq)
	}
	for _, a := range c.responses {
		fmt.Fprintln(&text, "response", a.base, a.f)
	}
	return text.String()
}

// explore visits every state of a bounded simulation, depth first, and returns the number of states. If a guarantee is
// violated, the error lists the events that led to the violation. A lane cannot be copied, so each branch is reached by
// replaying its events from the start.
func explore(t testing.TB, in space) (states int, err error) {
	t.Helper()
	seen := map[string]bool{}
	var s *smallWorld
	err = catchViolation(func() {
		for paths := [][]int{nil}; len(paths) > 0; {
			path := paths[len(paths)-1]
			paths = paths[:len(paths)-1]
			if s == nil || len(s.history) != len(path)-1 {
				s = newSmallWorld(t, in)
			}
			for _, i := range path[len(s.history):] {
				s.play(s.moves()[i])
			}
			next, state := s.moves(), s.state()
			if seen[state] {
				continue
			}
			seen[state] = true
			s.verify(next)
			for i := range next {
				paths = append(paths, append(slices.Clip(path), i))
			}
		}
	})
	if err != nil {
		for _, m := range s.history {
			err = fmt.Errorf("%w\n  %s %d", err, m.name, m.index)
		}
	}
	return len(seen), err
}

func TestEveryInterleavingOfASmallWorld(t *testing.T) {
	t.Parallel()
	spaces := []space{{owners: 2, batches: 2}}
	if !testing.Short() {
		spaces = append(spaces, space{owners: 2, batches: 2, faults: 1}, space{owners: 3, batches: 1}, space{owners: 1, batches: 3, faults: 2})
	}
	if testkit.Long() {
		spaces = append(spaces, space{owners: 2, batches: 3, faults: 1}, space{owners: 3, batches: 1, faults: 1}, space{owners: 3, batches: 2},
			space{owners: 1, batches: 2, faults: 3})
	}
	for _, in := range spaces {
		t.Run(fmt.Sprintf("%d owners, %d batches, %d faults", in.owners, in.batches, in.faults), func(t *testing.T) {
			t.Parallel()
			states, err := explore(t, in)
			require.NoError(t, err)
			t.Log(states, "states")
		})
	}
}

func TestExhaustiveSearchDetectsInjectedBugs(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	for name, in := range map[string]space{
		"response before the batch is replicated":               {owners: 1, batches: 3, variant: variant{leaderOnly: true}},
		"unconfirmed producer ID pipelined, leader A to B to A": {owners: 1, batches: 2, faults: 3, variant: variant{openAtOnce: true}},
		"one stale query result trusted":                        {owners: 1, batches: 2, faults: 2, variant: variant{trustStaleResult: true}},
		"new producer ID at every start":                        {owners: 1, batches: 1, faults: 1, variant: variant{freshID: true}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, err := explore(t, in)
			require.Error(t, err, "the bug was not detected")
			require.NotErrorIs(t, err, errStuck)
			t.Log(err)
		})
	}
}
