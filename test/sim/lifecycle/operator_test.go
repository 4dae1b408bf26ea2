package lifecycle

import (
	"encoding/base64"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
)

// The kinds of cutovers, as their commands.
const (
	promote     = "promote"
	reverse     = "promote --reverse"
	failover    = "failover"
	failback    = "failback"
	rebuild     = "failback --rebuild"
	rebuildCopy = "topics rebuild"
	undo        = "cutovers undo"
	retire      = "cutovers retire"
)

func promotes(kind string) bool { return kind == promote || kind == reverse || kind == failover }

// selection is one topic, or all topics of its direction.
type selection struct {
	topic *topic
	whole bool
	route string // the direction that the operator expects to run the command
}

func (t *topic) selection(whole bool) selection { return selection{t, whole, t.route} }

// forRebuild selects the direction that has failed the topic back, if the rebuild repeats a failback.
func (s selection) forRebuild() selection {
	if s.topic.phase == mirroring && s.topic.generation > 0 {
		s.route = opposite(s.route)
	}
	return s
}

func (w *world) selected(s selection) []*topic {
	return slices.DeleteFunc(slices.Clone(w.topics), func(t *topic) bool {
		inRoute := t.known || t.phase == mirroring && t.on[t.active].exists()
		return t != s.topic && (!s.whole || t.route != s.topic.route || !inRoute)
	})
}

// awaitFailoverDecision waits, because no operator decides on a failover at once. The status and the dry run are
// comparable only after the election of a leader, which can take longer than that decision.
func (w *world) awaitFailoverDecision() {
	delay := 15 * time.Second
	if w.has("dry-runs") && !w.steady {
		delay = settleTime
		w.steady = true
	}
	time.Sleep(delay)
	w.observe()
}

// cutOver runs a cutover. With accept, the operator repeats a refused command and accepts its blockers. It returns the
// last result.
func (w *world) cutOver(kind string, s selection, accept bool) (result cutoverResult) {
	if w.moving() {
		return result // the operator waits for the running cutover
	}
	if w.splitsClients(kind, s) && w.gatewaysUnregistered() {
		w.logf("the operator omits the %s, because no gateway can report the clients that it would split", kind)
		return result
	}
	if kind == retire && w.givesUpActiveCluster() { // docs/concepts/limits.md excludes that
		w.logf("the operator omits the retirement, because topics have moved back to a cluster that may be unreachable")
		return result
	}
	if kind == rebuild {
		s = s.forRebuild()
	}
	if kind == retire && s.topic.phase == mirroring { // its state is on the cluster that stays
		s.route = forward
	}
	synced := len(w.faults) <= 1 && w.aclsSynced
	if kind == failover && len(w.faults) > 0 {
		w.awaitFailoverDecision()
	}
	w.stopConsumers(kind, s)
	expected := w.mustSucceed(kind, s)
	source := s.topic.active
	mirrored := s.topic.phase == mirroring
	w.accepted = nil
	w.withoutExport = (kind == rebuild || kind == rebuildCopy) && w.has("no-export") || kind == failback && w.has("bare-failback")
	check := w.expectBlockers(kind, s)
	result = w.attempt(kind, s, nil, synced)
	check(result)
	w.checkRisksAreSeparate(kind, s, result)
	if kind == failover {
		w.checkMovedGroups(s, result)
	}
	if slices.ContainsFunc(result.codes, topicBlockers.MatchString) && w.alignPartitions() {
		expected = expected && !result.disturbed
		result = w.attempt(kind, s, nil, synced)
	}
	if w.alignOffsets(result) {
		expected = expected && !result.disturbed
		result = w.attempt(kind, s, nil, synced)
	}
	if accept && len(result.acceptable) > 0 && !w.waitsForBrokers(result) {
		expected = expected && !result.disturbed // the fault may still last
		w.accepted = result.acceptable
		w.acceptRisks(s, result)
		if w.hasAccepted(gapBlockers) {
			giveUpGaps(w.selected(s))
		}
		for _, t := range w.selected(s) {
			if slices.Contains(result.inexact, t.name) {
				t.inexact = true
				t.recopied = time.Now()
			}
		}
		result = w.attempt(kind, s, w.accepted, synced)
		if kind == failback && w.acceptBlockersOfContinuing(s, result) {
			expected = expected && !result.disturbed
			result = w.attempt(kind, s, w.accepted, synced)
		}
	}
	purged := func(t *topic) bool { return t.had("purged", "deleted", "replaced", "lost") }
	if result.purged {
		if !slices.ContainsFunc(w.exportedTopics(s, result), purged) { // compaction removes only what a later record replaces
			w.violate(5, "export-fails-without-deletion/"+kind, s.topic, "%s", result.output)
		}
		w.withoutExport, w.accepted = true, append(w.accepted, strandedRecords, onlyCopy, knownGaps)
		giveUpGaps(w.selected(s))
		result = w.attempt(kind, s, w.accepted, synced)
	}
	// A topic may wait for a leader on the target, but it must not hold back the other topics.
	free := slices.ContainsFunc(w.selected(s), func(t *topic) bool { return t.on[source].exists() && !t.offline[source.other] })
	otherFaults := slices.ContainsFunc(w.faults, func(f string) bool { return f != "offline" && f != "outage-"+source.name })
	mayWait := kind == rebuild || otherFaults || s.topic.had("replaced") || w.waitsForLostState(kind, source, result)
	switch {
	case result.hung && mirrored && free && !mayWait:
		w.violate(5, "hangs/"+kind+"/"+strings.Join(slices.Compact(slices.Sorted(slices.Values(w.faults))), "+"), s.topic, "%s", result.output)
	case len(w.shiftedTopics(result)) > 0: // the clients stay on their cluster
	case expected && !result.done && len(result.acceptable) == 0 && !result.disturbed && !w.cannotAlignPartitions(result):
		w.violate(5, "refused/"+kind+"/"+strings.Join(result.codes, "+"), s.topic, "%s", result.output)
	}
	return result
}

// givesUpActiveCluster reports whether a retirement may not see that topics have moved back to a.
func (w *world) givesUpActiveCluster() bool {
	movedBack := func(t *topic) bool { return t.route == backward && t.phase != mirroring }
	return !w.onlyFaults("outage-"+w.sites[1].name) && slices.ContainsFunc(w.topics, movedBack)
}

// exportedTopics returns the topics that a failed export may have read. A failback of the whole route can repeat an
// earlier failback, whose topics now belong to the other direction.
func (w *world) exportedTopics(s selection, result cutoverResult) []*topic {
	topics := w.selected(s)
	for _, t := range w.topics {
		failedBack := t.route != s.topic.route && t.phase == mirroring && t.generation > 0
		planUnknown := result.disturbed && len(result.planned) == 0 // a fault has prevented the dry run
		if s.whole && failedBack && (planUnknown || slices.Contains(result.planned, t.name)) {
			topics = append(topics, t)
		}
	}
	return topics
}

// waitsForLostState reports whether a command waits for the opposite direction, whose state is on the unreachable source.
// That direction may have selected topics or an unfinished plan, so only a failover must decide without it. The CLI prints
// the reason and retries for two minutes, which is longer than commandTimeout.
func (w *world) waitsForLostState(kind string, source *site, result cutoverResult) bool {
	hasMoved := slices.ContainsFunc(w.topics, func(t *topic) bool { return t.generation > 0 })
	return kind != failover && source.down && hasMoved && result.leaderless()
}

// expectBlockers returns a check of the first attempt at a cutover of ready topics. A promote has no blocker, and a failover
// is refused while a process reaches the source.
func (w *world) expectBlockers(kind string, s selection) func(cutoverResult) {
	topics := slices.DeleteFunc(w.selected(s), func(t *topic) bool { return !t.on[t.active].exists() })
	known := len(topics) > 0 && w.clients == nil && w.transaction == nil && w.offsets == nil && len(w.members) == 0 &&
		!slices.ContainsFunc(topics, func(t *topic) bool { return !t.ready })
	splitsApplication := w.has("processor") && !s.whole
	owesPromote := (kind == promote || kind == reverse) && len(w.faults) == 0 && !splitsApplication && !w.registryFails()
	reachesSource := len(w.faults) == 0 || w.onlyFaults("leader-link") && len(w.faults) < len(w.processes)
	source := s.topic.active

	return func(result cutoverResult) {
		// A group that starts within the command ends the readiness like an earlier one; see consume.
		endedByGroup := slices.ContainsFunc(topics, func(t *topic) bool { return !t.ready && t.active == source })
		switch {
		case !known || result.disturbed:
		case owesPromote && !result.done && !endedByGroup:
			w.violate(5, "ready-but-refused/"+kind+"/"+strings.Join(result.codes, "+"), s.topic, "%s", result.output)
		case kind == failover && reachesSource && result.done:
			w.violate(1, "failover-despite-source", s.topic, "applications can still write to the source: %s", result.output)
		}
	}
}

// rebuildAccepting runs a rebuild without an export, and accepts one code, whatever the other blockers are.
func (w *world) rebuildAccepting(s selection, code string) {
	if w.moving() {
		return
	}
	w.accepted = []string{code}
	w.withoutExport = true
	if w.attempt(rebuild, s.forRebuild(), w.accepted, false).done {
		giveUpGaps(w.selected(s))
	}
}

// review lets the operator read the dry run of a rebuild, and give up the records that it lists under the accepted codes.
func (w *world) review(kind string, s selection, accept []string) {
	listed := w.listUniqueRecords(kind, s, accept)
	w.read(false)
	if len(w.faults) == 0 && s.topic.phase != mirroring { // otherwise the logs may have changed since the dry run
		w.checkListed(listed)
	}
	w.givenUp = slices.DeleteFunc(listed, func(one uniqueRange) bool { return !slices.Contains(accept, one.Code) })
}

// giveUpAnnounced gives up the records that a command has listed under the accepted codes. The command starts with a dry
// run of its own, which can list more than the operator's review if a step has happened in between.
func (w *world) giveUpAnnounced(result cutoverResult, accept []string) {
	if !w.pending.disturbed || len(result.refusedWith) > 0 {
		return
	}
	for _, one := range result.announced {
		if !slices.Contains(accept, one.Code) {
			continue
		}
		t := w.topicNamed(modelName(one.Topic))
		standby := t.on[t.active.other]
		if before := w.pending.before[t]; before != nil && before[t.active.other].exists() {
			standby = before[t.active.other]
		}
		one.TopicID = base64.RawURLEncoding.EncodeToString(standby.id[:])
		w.givenUp = append(w.givenUp, one)
	}
}

// alignPartitions follows the remedy for a topic of the running clients that has more partitions on the standby.
func (w *world) alignPartitions() (grown bool) {
	for _, t := range w.topics {
		for w.usedByClients(t) && usable(t, t.active) && len(t.on[t.active].partitions) < len(t.on[t.active.other].partitions) {
			w.grow(t, t.active)
			w.read(true)
			grown = true
		}
	}
	if grown {
		w.settle()
	}
	return grown
}

// cannotAlignPartitions reports whether the operator gives up only because alignPartitions needs the active cluster.
func (w *world) cannotAlignPartitions(result cutoverResult) bool {
	unexplained := func(name string) bool {
		return !slices.ContainsFunc(w.topics, func(t *topic) bool {
			moreOnStandby := len(t.on[t.active].partitions) < len(t.on[t.active.other].partitions)
			return t.name == name && w.usedByClients(t) && moreOnStandby && !usable(t, t.active)
		})
	}
	found := false
	for _, b := range result.blockers {
		switch {
		case !b.Acceptable:
			return false
		case b.Code == "topic_not_moved" && !slices.ContainsFunc(b.Subjects, unexplained):
			found = true
		case topicBlockers.MatchString(b.Code):
			return false
		}
	}
	return found
}

func (w *world) hasAccepted(blockers *regexp.Regexp) bool {
	return slices.ContainsFunc(w.accepted, blockers.MatchString)
}

// hasAcceptedLoss reports whether the operator has accepted that the new active cluster may lack records.
func (w *world) hasAcceptedLoss() bool {
	return slices.ContainsFunc(w.accepted, func(code string) bool { return slices.Contains(lossCodes, code) })
}

// mustSucceed reports whether nothing stands in the way of a cutover, except blockers that the operator can accept.
func (w *world) mustSucceed(kind string, s selection) bool {
	if kind == rebuildCopy {
		return w.canRebuildCopy(s)
	}
	if kind == retire && w.mustRetire(s) {
		return true
	}
	for _, t := range w.selected(s) {
		if t.had("replaced-standby") || t.had("replaced") && kind != rebuild && !t.had("rebuilt") {
			return false
		}
		if t == s.topic && !t.on[t.active].exists() || (t.phase == mirroring) != promotes(kind) || t.active != s.topic.active ||
			t.removed || t.stopped || t.paused && (kind == promote || kind == reverse) || kind == undo && hasOwnRecords(t) || t.had("lost", "deleted", "created-standby", "created-old") {
			return false
		}
	}
	if w.clients != nil && (kind == undo || promotes(kind) && !s.whole) { // an undo cannot move the clients, and they move as a whole
		return false
	}
	if kind == failover { // it needs only the target
		source := s.topic.active
		return len(w.faults) == 1 && w.onlyFaults("outage-"+source.name, "brokers-"+source.name) && w.aclsSynced
	}
	return w.settled && w.transaction == nil
}

// attempt runs a cutover command once, with the postponed step in it.
func (w *world) attempt(kind string, s selection, accept []string, synced bool) (result cutoverResult) {
	if mayRebuild(kind) && w.postponed.changesStandbySettings() { // docs/concepts/limits.md excludes that
		w.clearPostponed()
	}
	if !w.moving() { // otherwise the previous command continues on the server
		w.givenUp = nil
	}
	if mayRebuild(kind) && len(accept) > 0 && (kind != failback || slices.Contains(accept, topicRebuilt)) {
		w.review(kind, s, accept)
	}
	w.unlistedGaps = nil
	if promotes(kind) && slices.Contains(accept, knownGaps) { // like `gaps accept` without an export
		for _, t := range w.selected(s) {
			w.skipExport(t)
		}
	}
	w.learnInexactTails(kind, s)
	abandonedBefore := len(w.abandoned)
	w.abandonAccepted(kind, s, accept)

	read := w.readForecast(kind, s, accept)
	before := map[*topic]replicas{} // a rebuild deletes the exported records
	for _, t := range w.selected(s) {
		if !t.moving { // otherwise the plan of an earlier command may have deleted the topic since
			t.beforeMove = maps.Clone(t.on)
		}
	}
	endAttacks := w.startAttacks(kind, s)
	w.pending = pendingCutover{selection: s, synced: synced, disturbed: w.postponed != nil, started: time.Now(), before: before}
	w.pending.requested = kind
	for _, t := range w.selected(s) {
		before[t] = maps.Clone(t.on)
	}
	w.repeatable = nil
	again := &repeatable{selection: s, kind: kind, flags: w.cutoverFlags(kind, s)}
	command, finished := w.cutoverCommand(kind, s, accept), make(chan struct{})
	reached := make(chan struct{})
	endOutlast := w.expectMemberToOutlast(kind)
	w.beforeCutover(kind)
	switch w.phase {
	case "":
		close(reached)
	case deletionPhase:
		w.deletion.Store(&reached)
	default:
		w.tap.trigger.Store(&trigger{startOf(w.phase), reached})
	}
	go func() {
		defer close(finished)
		defer endAttacks()
		result = command()
	}()
	select {
	case <-reached:
	case <-finished: // the step waits for a command that reaches the phase
		w.pending.disturbed = w.pending.disturbed && w.phase == ""
	}
	if w.pending.disturbed {
		w.interrupt(kind)
	}
	<-finished
	w.logf("%s", result.output)
	endOutlast(result)
	w.learnAcceptedGaps()
	if len(result.refusedWith) > 0 {
		w.abandoned = w.abandoned[:abandonedBefore]
	}
	w.giveUpAnnounced(result, accept)
	w.checkAgreement(read, result)
	w.checkCovered(kind, s, result)
	w.steady = w.steady && len(result.refusedWith) > 0
	if !result.done {
		w.lastRefusal = result.output
	}
	for _, t := range w.selected(s) {
		t.moving = true
		if result.stopped && t.phase == mirroring && kind != failback && slices.Contains(result.topics, t.name) {
			t.stopped = true
			t.stoppedBy = kind
		}
	}
	// A command can run the discovery that finds a new topic, or start the direction that does.
	if future := w.topics[2]; !future.known && future.on[future.active].exists() {
		future.moving = true
	}
	w.settled, result.disturbed = false, w.pending.disturbed
	w.aclsSynced = w.aclsSynced && !result.done
	w.checkSchemaBlockers(kind, s, result)
	if kind == failover {
		w.checkFailoverTime(s, result)
	}
	for t, on := range before {
		if kind == failback && t.phase == mirroring && !t.stopped { // it is already done, and changes and exports nothing
			continue
		}
		if result.done && !result.disturbed && slices.Contains(result.topics, t.name) && result.exported != nil {
			now := t.on
			t.on = on
			w.checkExport(t, result.exported, result.decisions.about(t).rebuilds())
			t.on = now
		}
	}
	w.observe()
	if result.done && !result.disturbed && slices.Contains(result.topics, s.topic.name) && kind != rebuildCopy {
		w.repeatable = again
	}
	if w.clients != nil && kind == reverse && w.lastBypass.IsZero() && !s.topic.had("written") && slices.Contains(result.codes, stillWritten) {
		w.violate(5, "refused/"+kind+"/"+stillWritten, s.topic, "all producers use a gateway: %s", result.output)
	}
	return result
}

// quietPeriod is how long a promote watches the source before it counts the producers as stopped.
const quietPeriod = 2 * time.Second

// interrupt performs the postponed step after its delay.
func (w *world) interrupt(kind string) {
	st := w.postponed
	planned := kind == promote || kind == reverse
	// After the drain, a promote reads the source's groups and logs once more.
	beforeLastRead := w.phase == "" && w.delay < quietPeriod || w.phase == "after-drain" && w.delay < latency
	_, simulated := w.sites[0].cluster.(*embedded) // embedded clusters use the simulated clock, so the fault takes no time
	w.pending.afterDelete = w.phase == "after-delete"
	w.pending.beforeCopy = w.pending.afterDelete && w.delay < latency && simulated
	time.Sleep(w.delay)
	w.clearPostponed()

	began := time.Now()
	w.racing = true
	w.race(kind, st)
	w.racing = false

	w.pending.changed = !planned || !slices.Contains(harmless, st[0])
	inTime := planned && w.clients == nil && beforeLastRead && time.Since(began) == 0
	if inTime && (st[0] == "produce" || st[0] == "consume") { // the promote must treat the step like an earlier one
		w.pending.disturbed = false
		w.pending.changed = false
		w.pending.started = began.Add(time.Nanosecond)
	}
}

// race performs a step within a cutover. The reads show whether a rebuild has deleted a topic before the step, within the
// raceWindow, or later.
func (w *world) race(kind string, st step) {
	if !mayRebuild(kind) {
		w.perform(st)
		return
	}
	w.read(false)
	w.perform(st)
	time.Sleep(raceWindow)
	w.read(false)
}

// pendingCutover describes the latest cutover command.
type pendingCutover struct {
	selection

	requested string // the kind of cutover
	synced    bool   // the mirror had the time to sync the ACLs
	disturbed bool   // a step has happened within the command
	changed   bool   // that step may have changed the clusters, or what the mirror can know about them
	started   time.Time
	before    map[*topic]replicas // the selected topics, when the command started

	afterDelete bool // the fault has happened after a rebuild had finished "delete" for its first topics
	beforeCopy  bool // it has also preceded the rebuild's last check of those topics
}

// learnCutovers moves the applications as the finished cutovers say. They stay stopped while a cutover is running.
func (w *world) learnCutovers() {
	finished, known := w.listCutovers(w.pending.route)
	if !known {
		return
	}
	w.read(false)
	for _, t := range w.topics {
		t.moving = false
	}
	for _, c := range finished {
		c.pendingCutover = w.pending
		if c.kind == retire { // the forward direction runs it if the state of the reverse direction is unreachable
			c.route = c.direction
		}
		skipped := func(t *topic) bool { return c.kind == reverse && c.warnsOf("already_done", t) }
		for _, t := range w.topics { // a rebuild also covers the topics that were failed back
			if slices.Contains(c.topics, t.name) && !t.known { // the mirror has found it before the model has
				t.known = true
				if t.phase == retired {
					t.place(t.active, backward, mirroring)
				}
			}
			switch {
			case slices.Contains(c.remaining, t.name) && slices.Contains(c.promoted, t.name):
				w.checkCutover(t, &c)
			case slices.Contains(c.remaining, t.name):
				if before := t.beforeMove; before != nil && before[t.active.other].id != t.on[t.active.other].id {
					t.note("emptied", t.active.other)
				}
				// The command has not printed the notice if it was interrupted, or has lost its server.
				announced := c.stopped && t.phase == mirroring && c.kind != failback
				if announced || c.afterDelete { // the topic may not be mirrored until the rebuild is repeated
					t.stopped = true
					t.stoppedBy = c.kind
				}
			case skipped(t):
			case slices.Contains(c.topics, t.name):
				w.applyCutover(t, &c)
			}
		}
	}
}

// applyCutover checks a cutover that has finished for a topic, and updates the model.
func (w *world) applyCutover(t *topic, c *cutover) {
	if promotes(c.kind) && t.phase == mirroring {
		w.checkCutover(t, c)
	}
	if c.kind == rebuild || (c.kind == failback || c.kind == reverse) && t.phase != mirroring {
		w.checkAddedPartitions(t, c)
	}
	if c.kind == failback && t.phase != mirroring {
		w.checkDecision(t, c)
	}
	if (c.kind == failback || c.kind == rebuild) && t.phase != mirroring {
		w.checkMembersAtFailback(t, c)
	}
	switch {
	case c.kind == retire && (t.phase == promoted || t.phase == mirroring && t.route == backward):
		t.route = c.route
		t.phase = retired
		giveUpGaps([]*topic{t})
	case c.kind == undo && t.phase != mirroring:
		w.checkUndo(t, c)
		t.stopped = false
	case c.kind == rebuildCopy:
		w.noteRebuilt(t, c)
	case c.kind == rebuild || c.decisions.about(t).rebuilds():
		w.noteRebuilt(t, c)
		t.phase, t.route, t.paused, t.removed = mirroring, opposite(c.route), false, false
	case (c.kind == failback || c.kind == reverse) && t.phase != mirroring:
		t.phase, t.route, t.paused, t.removed = mirroring, opposite(c.route), false, false
		t.stopped = false
	}
	w.noteLateWrite(t, c)

	// The new standby can be too long because of a stranded tail, which may be an aborted transaction, or because of a fence.
	t.undrained = t.undrained || c.kind == failover || c.disturbed
	explained := c.kind == undo || t.had("stranded") || t.undrained && t.transactional
	t.shifted = t.shifted || explained && c.warnsOf("offsets_differ", t)
}

// noteLateWrite handles a cutover that turns the active cluster directly into a standby. A write after the last read of
// the plan is a write to that standby. The report cannot warn of it, but the status does.
func (w *world) noteLateWrite(t *topic, c *cutover) {
	if c.kind != reverse && c.kind != undo {
		return
	}
	for _, r := range w.records {
		raced := r.topic == t.name && r.origin != t.active && !r.sent.Before(c.started)
		if raced && (c.kind == undo || r.firstOffset >= c.gaps[partitionID{t.name, r.partition}].from) {
			t.note("written", r.origin)
			return
		}
	}
}

// forgetPurged lets the groups skip the records that the active cluster has deleted. A rebuild starts a new copy of what that
// cluster has, like the first start of a mirror, so these records are no gap.
func forgetPurged(t *topic) {
	for _, g := range t.groups {
		maps.DeleteFunc(g.unread, func(r *record, _ bool) bool {
			return r.purged && !t.on[t.active].partition(r.partition).has(r)
		})
	}
}

// acceptGaps saves the records of the known gaps, and accepts the gaps.
func (w *world) acceptGaps(s selection) {
	all := w.selected(s)
	if slices.ContainsFunc(all, func(t *topic) bool { return t.moving }) {
		return
	}
	w.abandonStranded(s, strandedRecords, knownGaps)
	exported := w.exportAndAccept(s)
	for _, t := range all {
		if exported == nil {
			w.skipExport(t)
		} else if t.phase == promoted {
			w.checkExport(t, exported, false)
		}
	}
	for id := range exported {
		if r := w.records[id]; r != nil {
			r.saved = true
		}
	}
	giveUpGaps(all)
	w.settled = false
}

// skipExport counts the records of the accepted gaps as saved, so a later failback need not export them.
func (w *world) skipExport(t *topic) {
	w.eachGapToAccept(t.route, func(g knownGap) {
		for s, r := range t.on {
			for _, e := range r.partition(g.Partition).entries {
				e.saved = e.saved || g.has(t, s, e)
			}
		}
	})
}

// eachGapToAccept calls note for each gap of a direction. Without a leader, the gaps cannot be listed, but a cutover
// command retries and accepts them. learnAcceptedGaps then calls note.
func (w *world) eachGapToAccept(route string, note func(knownGap)) {
	gaps, known := w.listGaps(route)
	if !known {
		w.unlistedGaps = append(w.unlistedGaps, note)
	}
	for _, g := range gaps {
		note(g)
	}
}

// learnAcceptedGaps notes the gaps that the latest cutover command has accepted, if they could not be listed before it.
func (w *world) learnAcceptedGaps() {
	for _, note := range w.unlistedGaps {
		for _, route := range []string{forward, backward} { // the other direction may have inherited the gaps
			gaps, _ := w.listGaps(route)
			for _, g := range gaps {
				if !g.Accepted.Before(w.pending.started.Truncate(time.Second)) {
					note(g)
				}
			}
		}
	}
}

// learnInexactTails reads the gaps of compacted topics before a rebuild removes them, because checkExport needs them.
func (w *world) learnInexactTails(kind string, s selection) {
	for _, t := range w.selected(s) {
		if mayRebuild(kind) && len(w.faults) == 0 && t.generation > 0 && w.compacted(t) {
			t.inexact = w.hasInexactGap(t)
		}
	}
}

// abandonAccepted notes the gaps that a command accepts without an export. They stay accepted if its plan times out.
func (w *world) abandonAccepted(kind string, s selection, accept []string) {
	switch {
	case kind == rebuildCopy, mayRebuild(kind) && !w.withoutExport:
	case kind == retire && len(w.faults) > 0: // listing the gaps would wait for the source, and delay the command
	case kind == retire: // its plan lists the gaps, and the operator gives up the whole cluster
		w.abandonStranded(s, strandedRecords, knownGaps)
	default:
		w.abandonStranded(s, accept...)
	}
}

// abandonStranded notes the stranded and foreign records that the operator is about to accept. A later rebuild may delete
// them without a blocker. That is not true of an inexact or skipped range, which says less about what is lost.
func (w *world) abandonStranded(s selection, codes ...string) {
	if !slices.Contains(codes, strandedRecords) && !slices.Contains(codes, knownGaps) {
		return
	}
	w.eachGapToAccept(s.route, func(g knownGap) {
		selected := slices.Contains(w.selected(s), w.topicNamed(modelName(g.Topic)))
		if selected && slices.Contains(codes, g.Code) && (g.Kind == "stranded" || g.Kind == "foreign") && !g.Inexact {
			w.abandoned = append(w.abandoned, uniqueRange{g.Topic, strandedRecords, g.TopicID, g.Partition, g.From, g.To})
		}
	})
}

// shortenAbandoned removes the offsets that a cluster has lost. The operator has not accepted their next records.
func (w *world) shortenAbandoned(t *topic, s *site) {
	for i := range w.abandoned {
		accepted := &w.abandoned[i]
		if accepted.has(t, storedCopy{topicID: t.on[s].id, partition: accepted.Partition, offset: accepted.From}) {
			accepted.To = min(accepted.To, t.on[s].partition(accepted.Partition).end)
		}
	}
}

// giveUpGaps lets the groups skip the records that are in gaps.
func giveUpGaps(topics []*topic) {
	for _, t := range topics {
		t.acceptedGaps = true
		t.acceptDeletions()
		for _, g := range t.groups {
			maps.DeleteFunc(g.unread, func(r *record, _ bool) bool { return r.inGap || !t.on[t.active].partition(r.partition).has(r) })
		}
	}
}

func (w *world) pause(s selection, paused bool) {
	affected := w.selected(s)
	if s.whole {
		w.setRoutePaused(paused)
		affected = w.topics // of both directions
	} else {
		w.setTopicPaused(s.topic, paused)
	}
	for _, t := range affected {
		t.paused = t.paused || paused // a topic can be paused in several ways
	}
	w.settled = false
}

// removeTopic ends the oracle's expectations even if the command fails, because it may still have had its effect.
func (w *world) removeTopic(t *topic) {
	if !t.moving && !t.unselected && (t.known || t.phase == mirroring) && (t.on[t.active].exists() || t.had("deleted")) {
		t.removed, w.settled = true, false
		t.note("removed", t.active)
		w.selectTopic(t, false)
	}
}

func (w *world) addTopic(t *topic) {
	if t.unselected {
		w.selectWave()
		return
	}
	if t.moving || !t.on[t.active].exists() || !t.known && t.phase == retired {
		return
	}
	if w.selectTopic(t, true) {
		t.removed, w.settled = false, false
	}
}

// followRemedies does what the status tells the operator to do.
func (w *world) followRemedies() {
	status := w.status()
	if status.reportsDamagedState() && slices.ContainsFunc(w.processes, func(p *process) bool { return p.missedCluster }) {
		w.restart()
		return
	}
	var ofRefusals []remedy
	for _, t := range w.topics {
		if t.stopped {
			ofRefusals = append(ofRefusals, w.repeatRebuild(t).remedies...)
		}
	}

	var done []remedy
	for _, r := range status.remedies() {
		if !slices.Contains(done, r) {
			done = append(done, r)
			w.follow(r, true)
		}
	}

	for _, r := range ofRefusals { // the operator removes a deleted topic, unless another remedy has created it again
		if t := r.topic; r.intent == removeTopic && t != nil && !t.on[t.active].exists() {
			w.removeTopic(t)
		}
		if r.intent == abortOnStandby {
			w.follow(r, false)
		}
	}
	w.settled = false
}

// remedy is an instruction that the product has printed.
type remedy struct {
	intent    string
	topic     *topic // nil for a whole route
	route     string
	partition string
	position  string
	config    string
	value     string
}

// The intents of remedies, in addition to failback and rebuild. Most are the commands that the remedies name.
const (
	resumeRoute = "routes resume"
	resumeTopic = "topics resume"
	removeTopic = "topics remove"
	reset       = "partitions reset"
	acceptGaps  = "gaps accept"
	alignConfig = "align config"
	alterConfig = "kafka-configs.sh --alter"
	createTopic = "create topic"
	addTopic    = "topics add"

	abortOnSource  = "kafka-transactions.sh abort on the source"
	abortOnStandby = "kafka-transactions.sh abort on the standby"
)

// follow carries out a remedy. If a failback is refused, the operator follows the remedies of its blockers.
func (w *world) follow(r remedy, nested bool) {
	w.steady = w.steady && (r.intent == failback || r.intent == rebuild)
	if r.intent == resumeRoute {
		w.setRoutePaused(false)
	}
	for _, t := range w.topics {
		if r.topic != nil && t != r.topic || r.topic == nil && t.route != r.route && r.intent != rebuild || t.moving {
			continue
		}
		switch r.intent {
		case abortOnSource:
			w.abortHanging(t, t.source())
			w.read(false) // the records after the transaction are now readable
		case abortOnStandby:
			w.abortHanging(t, t.active.other)
			w.read(false)
		case resumeTopic:
			w.setTopicPaused(t, false)
		case removeTopic:
			w.removeTopic(t)
		case reset:
			w.resetPartition(t, r)
		case alignConfig:
			w.setRetention(t, t.active.other, t.on[t.active].configs[retentionMs])
		case alterConfig:
			w.setTopicConfig(t, t.active.other, r.config, r.value)
		case createTopic:
			w.create(t, t.active)
			if t.removed {
				w.addTopic(t)
			}
		case addTopic:
			w.addTopic(t)
		case retire:
			w.giveUp(t)
		case rebuildCopy:
			w.repairCopy(t)
		case acceptGaps:
			w.acceptGaps(t.selection(false))
		case failback, rebuild:
			known := t.on[t.active].exists() || t.had("deleted")
			known = known || r.topic == t // a remedy can also name a topic that has failed over before its copy was created
			if r.intent == failback && (t.phase != promoted || !nested) || !known ||
				t.phase == mirroring && t.route == r.route {
				continue
			}
			whole := r.topic == nil && !slices.ContainsFunc(w.selected(t.selection(true)), func(t *topic) bool { return t.phase != promoted })
			result := w.cutOver(r.intent, t.selection(whole), true)
			if whole && !result.done {
				result = w.cutOver(r.intent, t.selection(false), true)
			}
			if !nested {
				continue
			}
			for _, next := range result.remedies {
				w.follow(next, false)
			}
		}
	}
}

// resetPartition accepts what the position implies: records are copied again, or are skipped.
func (w *world) resetPartition(t *topic, r remedy) {
	if !t.on[t.active].exists() {
		w.removeTopic(t) // the alternative that the remedy names for a deleted topic
		return
	}
	t.note("reset", t.active)
	copiesAgain := w.copiedPastLoss(t)
	for i, p := range t.on[t.active].partitions { // see "Copying lost records again" in failure-policies.md
		lost := w.lacking(t, t.active, i)
		for _, e := range p.entries { // a recreated topic is also filled with the records that it need not have
			if t.had("deleted-standby") && (e.purged || e.beforeStart) && !t.on[t.active.other].partition(i).has(e.record) {
				lost = append(lost, e)
			}
		}
		for _, missing := range lost {
			copiesAgain = copiesAgain || slices.ContainsFunc(p.entries, func(e entry) bool {
				return e.offset > missing.offset && t.on[t.active.other].partition(i).has(e.record)
			})
		}
	}
	if r.position != "target" {
		copiesAgain = true
		for _, e := range w.unmirrored(t) {
			e.inGap = e.inGap || r.position != "earliest"
		}
	}

	ok, skipsLaterRecords := w.resetTo(t, r)
	if copiesAgain {
		t.recopied = time.Now()
	}
	if ok {
		w.forgetLostCopies(t)
	}
	if skipsLaterRecords {
		w.notePendingSkip(t, r)
	}
	if !ok && r.position == "target" { // the error asks the operator to choose an offset
		for i := range t.on[t.active].partitions {
			w.resetPartition(t, remedy{route: r.route, partition: strconv.Itoa(i), position: "earliest"})
		}
	}
}

// copiedPastLoss reports whether the standby has stored later copies in a partition after it had lost earlier ones. A reset
// repeats the later copies, even if the lost records are compactable, or if the source has removed them.
func (w *world) copiedPastLoss(t *topic) bool {
	for _, lost := range w.records {
		if lost.topic != t.name || !lost.needsReset {
			continue
		}
		isLaterCopy := func(e entry) bool {
			return !e.stray && (e.sent.After(lost.sent) || e.topicID == lost.topicID && e.firstOffset > lost.firstOffset)
		}
		if slices.ContainsFunc(t.on[t.active.other].partition(lost.partition).entries, isLaterCopy) {
			return true
		}
	}
	return false
}

// forgetLostCopies notes that a reset or a rebuild has handled the standby's losses, so they excuse no later duplicate.
func (w *world) forgetLostCopies(t *topic) {
	for _, r := range w.records {
		if r.topic == t.name {
			r.needsReset = false
		}
	}
}

// abortHanging aborts the transactions whose markers a log has lost. Their coordinator has completed them, so they never
// time out (KIP-664).
func (w *world) abortHanging(t *topic, s *site) {
	mayBeRunning := w.transaction != nil || w.usedByClients(t) && !t.isStandby(s)
	if mayBeRunning || !usable(t, s) || !t.had("lost") {
		return
	}

	var partitions kadm.TopicsSet
	for i := range t.on[s].partitions {
		partitions.Add(w.nameOn(s, t), int32(i))
	}
	described, err := s.admin.DescribeProducers(w.t.Context(), partitions)
	require.NoError(w.t, err)

	for _, producer := range described.SortedProducers() {
		if producer.CurrentTxnStartOffset < 0 {
			continue
		}
		w.logf("abort the hanging transaction at offset %d of %s on %s", producer.CurrentTxnStartOffset, t.name, s.name)
		marker := kadm.TxnMarkers{
			ProducerID:       producer.ProducerID,
			ProducerEpoch:    producer.ProducerEpoch,
			CoordinatorEpoch: max(0, producer.CoordinatorEpoch),
		}
		marker.Topics.Add(producer.Topic, producer.Partition)
		_, err = s.admin.WriteTxnMarkers(w.t.Context(), marker)
		require.NoError(w.t, err)
	}
}
