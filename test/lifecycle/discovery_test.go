package lifecycle

// This file models the table of discovery in docs/adr/039-one-route-with-a-history.md. Until the mirror knows the topic t3,
// the route of t3 is the direction that has discovery or had it last, and the phase of t3 is the state of discovery:
//
//	mirroring  The direction discovers topics.
//	promoted   Neither direction does. A new topic on the old source becomes a promoted topic.
//	retired    Neither direction does, and the old source is not checked.
//
// learnCutovers applies the promotion and the failback of a whole route to t3. This file has the other transitions.

import "slices"

// undiscovered reports whether the direction of a topic discovers topics, and does not have this one. A direction keeps a
// mirrored topic that was deleted.
func (t *topic) undiscovered() bool {
	wasMirrored := t.had("deleted-active") && t.on[t.active.other].exists()
	return t.phase == mirroring && !t.on[t.active].exists() && !t.removed && !wasMirrored
}

// partlyFailedBack reports whether a cutover has ended before it has given all its topics to the opposite direction. The
// remaining topics then decide about discovery; see followDiscovery.
func (c *cutover) partlyFailedBack() bool {
	return len(c.remaining) > 0 && (c.kind == reverse || c.kind == failback || c.kind == rebuild)
}

// followMigration lets applications create new topics on the cluster to which all other topics have moved.
func (w *world) followMigration() {
	first, future := w.topics[0], w.topics[2]
	moved := func(t *topic) bool { return t.replicated() && t.route != future.route }
	if moved(first) && moved(w.topics[1]) && future.undiscovered() {
		future.move(mirroring)
		future.route = first.route
	}
}

// followRepeatedPromotion ends discovery after a promotion of all topics that has started no plan. The direction still had
// discovery, because its last mirrored topic was removed or retired.
func (w *world) followRepeatedPromotion(s selection) {
	future := w.topics[2]
	if !w.moving() && s.topic.phase != mirroring && future.route == s.route && future.undiscovered() {
		future.move(promoted)
		future.planned = s.topic.planned
		future.onlyByPattern = true
	}
}

// followWholeRetirement ends discovery in both directions if the forward direction has retired the whole route.
func (w *world) followWholeRetirement(c *cutover) {
	future := w.topics[2]
	whole := c.kind == retire && c.route == forward && c.patterns && len(c.remaining) == 0
	switch {
	case !whole || future.removed || future.phase == retired:
	case future.route == forward && future.undiscovered():
		future.move(retired)
		future.onlyByPattern = true
	default:
		w.applyCutover(future, c)
	}
}

// followUndo resumes discovery after an undo of any topic in the direction that had it.
func (w *world) followUndo(c *cutover) {
	future := w.topics[2]
	resumes := c.kind == undo && c.route == future.route && len(c.remaining) < len(c.topics)
	switch {
	case !resumes || future.phase != promoted || future.on[future.active.other].exists():
	case !future.on[future.active].exists() || c.warnsOf("topic_created_on_target", future):
		w.resumeDiscovery(future)
	default: // the operator has not given up the topic, so its applications stay on the target
		future.onlyByPattern = false
	}
}

// followDiscovery applies the transitions that depend only on the other topics, in whichever order those have moved.
func (w *world) followDiscovery() {
	if w.moving() || w.topics[2].removed {
		return
	}
	w.followLastPromotion()
	w.followRemainingTopics()
	w.followStandbyRetirement()
}

// followLastPromotion ends the promotion of t3 together with the last other promotion of its direction.
func (w *world) followLastPromotion() {
	others, future := w.topics[:2], w.topics[2]
	staysPromoted := func(t *topic) bool { return t.phase == promoted && t.route == future.route }
	if future.phase != promoted || !future.onlyByPattern || slices.ContainsFunc(others, staysPromoted) {
		return
	}
	if future.had("created") { // it has its own promotion if the mirror has seen it on the old source in time
		stored, known := w.hasPromotion(future)
		future.onlyByPattern = !stored
		if stored || !known {
			return
		}
	}
	future.phase = retired
}

// followRemainingTopics expects a direction that mirrors a topic to discover topics, once the last promotion has ended.
func (w *world) followRemainingTopics() {
	others, future := w.topics[:2], w.topics[2]
	mirrorsFrom := func(source *site) bool {
		return slices.ContainsFunc(others, func(t *topic) bool { return t.replicated() && t.active == source })
	}
	// A fault may delay the handover. Until then, the lag and the recovery point do not cover the topic.
	delayed := len(w.faults) > 0 && future.on[future.active].exists() && !future.on[future.active.other].exists()
	switch {
	case future.phase != retired || !future.onlyByPattern:
	case mirrorsFrom(future.active.other):
		w.resumeDiscovery(future)
	case mirrorsFrom(future.active) && !delayed:
		handOverDiscovery(future)
	}
}

// followStandbyRetirement lets applications create new topics on a again, once the last topic of the reverse direction is
// retired. That direction has its state on a, so it keeps discovery while a is down.
func (w *world) followStandbyRetirement() {
	others, future := w.topics[:2], w.topics[2]
	if !future.undiscovered() || future.route != backward || future.active.other.down {
		return
	}
	givenUp := slices.ContainsFunc(others, func(t *topic) bool { return t.phase == retired && t.route == forward })
	remains := slices.ContainsFunc(others, func(t *topic) bool { return t.replicated() && t.route == forward })
	if givenUp && remains {
		future.move(mirroring)
		future.route = forward
	}
}

// resumeDiscovery returns t3 to the old source. If applications have created it on the target, it is now a topic of a standby.
func (w *world) resumeDiscovery(future *topic) {
	for _, e := range w.unmirrored(future) {
		e.stray = true
	}
	for _, e := range future.stranded { // they are mirrored now
		e.inGap = false
	}
	future.move(mirroring)
	if standby := future.active.other; future.on[standby].exists() {
		future.note("created", standby)
	}
}

// handOverDiscovery gives t3 to the opposite direction. If applications have created it on the old source, it is now a topic
// of a standby. The route leaves out a topic that they have created on both clusters.
func handOverDiscovery(future *topic) {
	future.phase = mirroring
	future.route = opposite(future.route)
	future.onlyByPattern = false

	standby := future.active.other
	written := false
	for _, p := range future.on[standby].partitions {
		for _, e := range p.entries {
			if e.origin == standby {
				e.stray = true
				e.inGap = false
				written = true
			}
		}
	}
	if written {
		future.note("created", standby)
		future.note("written", standby)
		future.removed = future.on[future.active].exists()
	}
}
