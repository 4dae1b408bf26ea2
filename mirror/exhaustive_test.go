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
	"github.com/causeway-mirror/causeway/internal/testkit"
	"github.com/causeway-mirror/causeway/mirror/takeover"
	"github.com/causeway-mirror/causeway/offsets"
)

// space bounds a world so that each order of what can happen in it is tried, where the seeds of model_test.go sample a large one.
type space struct {
	owners, batches int
	window          int // batches of an acknowledgement window
	faults          int // lost connections, kills, elections and stale answers, all together
	variant         variant
}

// noChance is a source of random numbers that leaves each choice to the search.
type noChance struct{}

func (noChance) Uint64() uint64 { return math.MaxUint64 }

// happening is one thing that can happen next.
type happening struct {
	what  string
	who   int
	fault bool
	do    func()
}

// small is a world of a space, after some moves.
type small struct {
	*world

	space  space
	faults int
	said   map[*owner]offsets.QueryResult // answers to inquiries on their way, which grow stale meanwhile
	story  []happening
}

func newSmall(t testing.TB, in space) *small {
	t.Helper()
	w := &world{t: t, rng: rand.New(noChance{}), clock: time.Unix(1_700_000_000, 0), variant: in.variant}
	w.target = newCluster(w.rng, func() time.Time { return w.clock })
	w.target.broken, w.target.answer = broken, answered
	for n := range in.batches {
		at := route.Offset(n)
		w.source = append(w.source, segment{first: at, next: at + 1, made: made{base: at, numbers: []int{n}}})
		w.want = append(w.want, n)
	}
	w.store = &store{now: firstAt(0)}
	s := &small{world: w, space: in, said: map[*owner]offsets.QueryResult{}}
	for range in.owners {
		w.owners = append(w.owners, s.begin(w.store.now))
	}
	s.read()
	return s
}

func (s *small) begin(at offsets.Checkpoint) *owner {
	cfg := DefaultConfig()
	cfg.Streams, cfg.AckWindow = 1, s.space.window
	return newOwner(s.world, cfg, Plan{Source: at.Partition, Target: route.Partition{Topic: "u"}, IDExpiration: expiration}, at)
}

// read gives each owner all that it wants of the source: nobody else can tell when that happens.
func (s *small) read() {
	s.clock = s.clock.Add(windowQuiet)
	for _, o := range s.owners {
		if o.fetch(s.source); o.fetched != nil {
			o.receive()
			o.handle()
		}
	}
}

func (s *small) moves() (all []happening) {
	for i := range s.owners {
		all = append(all, s.movesOf(i)...)
	}
	for i, c := range s.conns {
		if !c.busy && len(c.pending) > 0 {
			all = append(all, happening{"broker reads connection", i, false, func() { s.serveOne(c) }})
		}
	}
	c := s.target
	if c.committed < len(c.leader.log) || slices.ContainsFunc(c.replicas[:], func(r *replica) bool { return r.aligned < c.epoch }) {
		all = append(all, happening{"followers catch up in epoch", c.epoch, false, c.settle})
	}
	all = append(all, happening{"election ends epoch", c.epoch, true, c.elect})
	return slices.DeleteFunc(all, func(m happening) bool { return m.fault && s.faults == s.space.faults })
}

func (s *small) movesOf(i int) (all []happening) {
	o := s.owners[i]
	add := func(what string, fault bool, do func()) { all = append(all, happening{what, i, fault, do}) }
	switch h, asked := s.said[o]; {
	case asked:
		add("hint reaches", false, func() { delete(s.said, o); o.hint(h, nil, s.target.leader) })
	case o.lane.Next() < 0:
		add("inquiry of", false, func() { s.inquire(o, s.target.leader) })
		if !o.lane.takeover.NeedsLog() {
			add("stale answer to an inquiry of", true, func() { s.inquire(o, s.target.leader.behind(1, s.clock)) })
		}
	case o.lane.Next() > 0:
		add("batch of", false, func() { s.send(o) })
	}
	if o.conn != nil && len(o.conn.answers) > 0 {
		add("answer reaches", false, o.deliver)
	}
	if len(o.flying) > 0 {
		add("connection is lost of", true, o.cut)
	}
	add("kill before any commit of", true, func() { o.kill(); s.owners[i] = s.begin(s.store.now) })
	if at := o.lane.pos.checkpoint; at.Opened {
		add("kill after a commit of", true, func() { o.kill(); s.owners[i] = s.begin(at) })
	}
	return all
}

func (s *small) inquire(o *owner, at *replica) {
	q, due := o.lane.NextQuery()
	if q.Kind == offsets.NoQuery {
		s.clock = due
		q, _ = o.lane.NextQuery()
	}
	s.said[o], _ = s.target.ask(at, q)
}

func (s *small) play(m happening) {
	s.story = append(s.story, m)
	if m.fault {
		s.faults++
	}
	m.do()
	s.read()
}

// judge holds a state against the promises. With nothing but faults left to happen, everything must be copied.
func (s *small) judge(next []happening) {
	got := s.target.forwarded(foreignID)
	if len(got) > len(s.want) || !slices.Equal(got, s.want[:len(got)]) {
		broken("the target has %v of %v", got, s.want)
	}
	over := !slices.ContainsFunc(next, func(m happening) bool { return !m.fault })
	for _, o := range s.owners {
		at := o.lane.pos.checkpoint
		if s.check(at); over && int(at.SourceOffset) < s.space.batches {
			broken("%w: %+v", errStuck, o.lane.Status())
		}
	}
}

// state is what tells two worlds apart. Times and counts of failures are no part of it, or asking in vain would never end; nor is the owners' order.
func (s *small) state() string {
	var parts []string
	for _, o := range s.owners {
		out, m, at := &o.lane.out, &o.lane.takeover, &o.lane.pos.checkpoint
		head := out.queue.head
		text := fmt.Sprintln(at.SourceOffset, at.Sequence, at.TargetOffset, at.ProducerID, at.Opened, m.State(), out.queue.len(), out.sent-head,
			max(out.confirm, head)-head, out.inFlight.len(), out.window.batches, out.incomplete, m.CanResend(), m.NeedsLog(), m.WantsQuery(), s.said[o],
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

func (s *small) stateOf(c *conn) string {
	if c == nil || !c.busy && len(c.pending)+len(c.answers) == 0 {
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
		fmt.Fprintln(&text, "unread", q.id, q.seq, q.all)
	}
	for _, a := range c.answers {
		fmt.Fprintln(&text, "answered", a.all, a.base, a.f)
	}
	return text.String()
}

// explore visits each state of a space, depth first, and returns their number, or the promise that was broken and how it came to that. A lane can't be
// copied, so a branch is reached by playing its moves again.
func explore(t testing.TB, in space) (states int, err error) {
	t.Helper()
	seen := map[string]bool{}
	var s *small
	err = kept(func() {
		for paths := [][]int{nil}; len(paths) > 0; {
			path := paths[len(paths)-1]
			paths = paths[:len(paths)-1]
			if s == nil || len(s.story) != len(path)-1 {
				s = newSmall(t, in)
			}
			for _, i := range path[len(s.story):] {
				s.play(s.moves()[i])
			}
			next, state := s.moves(), s.state()
			if seen[state] {
				continue
			}
			seen[state] = true
			s.judge(next)
			for i := range next {
				paths = append(paths, append(slices.Clip(path), i))
			}
		}
	})
	if err != nil {
		for _, m := range s.story {
			err = fmt.Errorf("%w\n  %s %d", err, m.what, m.who)
		}
	}
	return len(seen), err
}

func TestEveryInterleavingOfASmallWorld(t *testing.T) {
	t.Parallel()
	spaces := []space{{owners: 2, batches: 2, window: 1}}
	if !testing.Short() {
		spaces = append(spaces, space{owners: 2, batches: 2, window: 1, faults: 1}, space{owners: 3, batches: 1, window: 1}, space{owners: 1, batches: 3, window: 2, faults: 2})
	}
	if testkit.Long() {
		spaces = append(spaces, space{owners: 2, batches: 3, window: 2, faults: 1}, space{owners: 3, batches: 1, window: 1, faults: 1}, space{owners: 3, batches: 2, window: 1},
			space{owners: 1, batches: 2, window: 1, faults: 3})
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

func TestSmallWorldNoticesWrongWays(t *testing.T) {
	t.Parallel()
	for name, in := range map[string]space{
		"acks=1 taken for acks=all":                 {owners: 1, batches: 3, window: 2, variant: variant{countAcksOne: true}},
		"unopened id pipelined, leader A to B to A": {owners: 1, batches: 2, window: 1, faults: 3, variant: variant{openAtOnce: true}},
		"one stale hint believed":                   {owners: 1, batches: 2, window: 1, faults: 2, variant: variant{credulous: true}},
		"a fresh id at every start":                 {owners: 1, batches: 1, window: 1, faults: 1, variant: variant{freshID: true}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, err := explore(t, in)
			require.Error(t, err, "not noticed")
			require.NotErrorIs(t, err, errStuck)
			t.Log(err)
		})
	}
}
