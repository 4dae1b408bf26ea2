package lifecycle

// This file models the topics that the route gets after its start: the topic t3, which applications create, and the topic t2
// with the option `waves`. docs/adr/039-one-route-with-a-history.md has the rules.

import (
	"math/rand/v2"
	"slices"
	"time"
)

// reverseMirrors reports whether the reverse direction must discover new topics on b.
func (w *world) reverseMirrors() bool {
	return slices.ContainsFunc(w.topics[:2], func(t *topic) bool {
		return t.route == backward && (t.replicated() || t.phase == promoted && !t.planned)
	})
}

// hasMoved reports whether a new topic on b counts as created after the move.
func (w *world) hasMoved() bool {
	return w.reverseMirrors() || slices.ContainsFunc(w.topics[:2], func(t *topic) bool { return t.active == w.sites[1] })
}

// placeNewTopic decides what it means that applications create t3 on a cluster. It returns false if they must not, because
// only an operator could tell the active cluster.
func (w *world) placeNewTopic(s *site) bool {
	future, a := w.topics[2], w.sites[0]
	switch {
	case future.known:
		return true
	case w.moving():
		return false
	case future.on[s.other].exists():
		return future.active == a && !w.hasMoved()
	case s != a && w.racing && slices.Contains([]string{promote, reverse, failover}, w.pending.requested) && !w.hasMoved():
		// The move begins when the command lists the topics of b. The topic is mirrored back if that listing has missed it.
		future.place(s, forward, retired)
	case s == a || !w.hasMoved():
		future.place(a, forward, mirroring)
		future.known = s != a
		future.foreign = s != a && !w.sharesTarget()
	default:
		future.place(s, forward, retired)
		future.afterMove = true
	}
	return true
}

// checkForeignTopic checks that the mirror reports the topic of another team on b, and appends nothing to it. The operator then
// follows the remedy for an unused topic, and deletes it.
func (w *world) checkForeignTopic(t *topic) {
	b := w.sites[1]
	time.Sleep(settleTime)
	w.observe()
	for _, p := range t.on[b].partitions {
		if slices.ContainsFunc(p.entries, func(e entry) bool { return e.origin != b }) {
			w.violate(2, "foreign-topic-written", t, "b has %v", p.entries)
		}
	}
	if route := w.status().routes[forward]; route != nil && len(w.faults) == 0 && w.discoverInterval() < settleTime {
		reported := slices.ContainsFunc(route.conditions, func(c condition) bool { return c.Code == "topic_on_both_clusters" })
		if !reported || route.failover != notReady {
			w.violate(4, "foreign-topic-not-reported", t, "the route is %s: %+v", route.failover, route.conditions)
		}
	}

	w.deleteTopic(t, b)
}

func (t *topic) place(active *site, route string, phase phase) {
	t.active = active
	t.route = route
	t.phase = phase
}

// followNewTopic updates t3 until the mirror has copied it. On b, it has the phase retired while no direction must mirror it.
func (w *world) followNewTopic() {
	future, a, b := w.topics[2], w.sites[0], w.sites[1]
	if future.known || w.moving() {
		return
	}
	inEffect := func(t *topic) bool { return t.active == b && t.phase != retired }
	future.afterMove = future.afterMove && (w.reverseMirrors() || slices.ContainsFunc(w.topics[:2], inEffect))

	switch onA, onB := future.on[a].exists(), future.on[b].exists(); {
	case !onA && !onB && w.topics[0].active == b && w.topics[1].active == b:
		future.place(b, w.topics[0].route, mirroring)
	case !onA && !onB:
		future.place(a, forward, mirroring)
	case future.active == a:
		future.known = onB
	case onA || future.afterMove && w.reverseMirrors():
		future.place(b, backward, mirroring)
		future.known = onA
	default:
		future.place(b, forward, retired)
	}
}

// selectWave adds the topic t2 to the file, and sends SIGHUP. If an application has written to t2 on b before, the mirror
// must take it for the topic of another team.
func (w *world) selectWave() {
	second, b := w.topics[1], w.sites[1]
	if !second.unselected || w.moving() {
		return
	}
	foreign := slices.ContainsFunc(second.on[b].partitions, func(p *partition) bool {
		return slices.ContainsFunc(p.entries, func(e entry) bool { return e.origin == b })
	})
	if foreign && !usable(second, b) { // the operator could not follow the remedy
		return
	}
	second.unselected = false
	w.reload()
	time.Sleep(time.Second)
	if foreign {
		w.checkForeignTopic(second)
	}
	second.removed = false
}

// followFirstCopy marks the records of a later wave that were deleted before its copy has started. That copy starts at
// the log start offset.
func (w *world) followFirstCopy(t *topic) {
	if !t.awaitsFirstCopy {
		return
	}
	for _, r := range w.records {
		if r.topic == t.name && r.purged && !r.copied {
			r.beforeStart = true
		}
	}
	t.awaitsFirstCopy = t.unselected || !t.copyHasStarted()
}

// withWaves lets a route start without t2 in some scenarios. The operator selects it at some point after the first cutover.
// It has its own random numbers, so it does not change the other steps of a seed.
func withWaves(s scenario, seed uint64) scenario {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 11)), scenario: s}
	first := s.firstMove()
	if first < 0 || s.hasAny("gateway", "processor") || s.sharesTarget() || seed%3 != 1 || !g.chance(50) {
		return s
	}

	at := g.positionAfter(first)
	g.options = append(slices.Clone(s.options), "waves")
	g.steps = append(slices.Clone(s.steps[:at]), step{"select-wave"})
	g.maybe(50, "settle")
	g.maybe(50, g.pick([]string{"promote", "reverse"}), "t2", "accept")
	g.steps = append(g.steps, s.steps[at:]...)
	return g.scenario
}

// withDeletion lets the applications delete a topic on its active cluster in some journeys, and often create it again. It has its
// own random numbers, so it does not change the other steps of a seed.
func withDeletion(s scenario, seed uint64) scenario {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 12)), scenario: s}
	if !s.hasAny("journey") || s.hasAny("gateway", "processor") || s.sharesTarget() || !g.chance(25) {
		return s
	}

	at := 1 + g.IntN(len(s.steps))
	for at < len(s.steps) && slices.ContainsFunc(s.steps[max(0, at-2):at], step.postpones) {
		at++
	}
	topic := g.pick([]string{"t1", "t2"})
	g.steps = append(slices.Clone(s.steps[:at]), step{"delete", topic, "active"})
	g.maybe(70, "settle")
	if g.chance(60) {
		g.add("create", topic, "active")
		g.add("produce", topic, "active")
		g.maybe(50, "settle")
	}
	g.steps = append(g.steps, s.steps[at:]...)
	return g.scenario
}
