package lifecycle

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/test/kit/simulation"
)

func (w *world) addFault(kind string, repair func()) {
	w.faults, w.repairs = append(w.faults, kind), append(w.repairs, repair)
}

// period is the duration of a fault. Its end is zero until the next heal.
type period struct{ start, end time.Time }

// near reports whether a time is in the period, or within statusAge of it.
func (p *period) near(at time.Time) bool {
	return p.start.Sub(at) < statusAge && (p.end.IsZero() || at.Sub(p.end) < statusAge)
}

// noteUnreadable records that the leader may be unable to read the groups of a cluster until the next heal.
func (w *world) noteUnreadable(s *site) {
	fault := &period{start: time.Now()}
	s.unreadable = append(s.unreadable, fault)
	w.repairs = append(w.repairs, func() { fault.end = time.Now() })
}

// heal ends all faults, and the open transaction.
func (w *world) heal() {
	if !w.clientPathWorks() {
		w.released = time.Now()
	}
	for _, repair := range w.repairs {
		repair()
	}
	w.faults, w.repairs = nil, nil
	w.endTransaction("commit")
	w.endPendingOffsets()
}

// outage loses a cluster, which returns with its data at the next heal.
func (w *world) outage(s *site, state simulation.LinkState) {
	s.down = true
	w.noteUnreadable(s)
	w.cutOff = true
	w.net.Set(s.name, "*", state)
	w.addFault("outage-"+s.name, func() {
		s.down = false
		w.crashMembers(s)
		w.net.Set(s.name, "*", simulation.Up)
	})
}

func (w *world) breakLink(a, b string, state simulation.LinkState) {
	w.cutOff = true
	w.net.Set(a, b, state)
	w.addFault("link", func() { w.net.Set(a, b, simulation.Up) })
}

// cutLeader takes the active cluster of t1 away from the leader, but not from the other processes.
func (w *world) cutLeader(state simulation.LinkState) {
	host, source := w.leader().host, w.topics[0].active.name
	w.noteUnreadable(w.topics[0].active)
	w.net.Set(host, source, state)
	w.addFault("leader-link", func() { w.net.Set(host, source, simulation.Up) })
}

// lag keeps the new records of a topic in the memory of the workers for a while. That is no fault: a cutover must wait for them.
func (w *world) lag(t *topic, duration time.Duration) {
	standby := t.active.other
	w.lagEnd = time.Now().Add(duration)
	standby.cluster.delayWrites(w.nameOn(standby, t), w.lagEnd)
}

// failRequests lets one type of the mirror's requests fail for a few seconds.
func (w *world) failRequests(s *site, name string) {
	const duration = 4 * time.Second
	if name == "ListGroups" || name == "OffsetFetch" {
		w.noteUnreadable(s)
	}
	w.commitsBlocked = w.commitsBlocked || name == "OffsetCommit"
	s.cluster.failRequests(failingRequests[name], time.Now().Add(duration))
	w.addFault("requests", func() { s.cluster.failRequests(failingRequests[name], time.Time{}) })
}

var failingRequests = map[string]kmsg.Key{
	"Fetch": kmsg.Fetch, "ListOffsets": kmsg.ListOffsets, "ListGroups": kmsg.ListGroups, "OffsetFetch": kmsg.OffsetFetch,
	"OffsetCommit": kmsg.OffsetCommit, "WriteTxnMarkers": kmsg.WriteTxnMarkers,
}

// freeze holds all bytes from and to a process. Its timers still run, unlike those of a process that has got SIGSTOP.
func (w *world) freeze(p *process) {
	host := p.host
	if p.stop != nil {
		p.frozen = true
		w.commitsBlocked = true
		w.cutOff = true
		w.net.Set(host, "*", simulation.Hanging)
		w.addFault("freeze", func() {
			if p.host == host && p.stop != nil {
				p.frozen = false
				w.net.Set(host, "*", simulation.Up)
			}
		})
	}
}

// kill cuts a process off for good before it is stopped, so its shutdown has no effect.
func (w *world) kill(p *process, restart bool) {
	if p.stop == nil {
		return
	}
	p.Kill()
	p.stop, w.crashed = nil, true
	if restart {
		w.launch(p)
	} else {
		w.addFault("kill", func() { w.launch(p) })
	}
}

func (w *world) takeOffline(t *topic, s *site, partition int32) {
	name := w.nameOn(s, t)
	if int(partition) < len(t.on[s].partitions) && s.cluster.setOffline(name, partition, true) {
		t.offline[s] = true
		w.addFault("offline", func() {
			s.cluster.setOffline(name, partition, false)
			t.offline[s] = false
		})
	}
}

// loseNewest lets a cluster lose the newest records of a topic. If the cluster is down, it returns without them.
func (w *world) loseNewest(t *topic, s *site, batches int) {
	if t.on[s].exists() && !t.offline[s] && !t.moving {
		w.endTransaction("commit")
		s.cluster.loseNewest(w.nameOn(s, t), batches)
		w.net.Reset(s.name)
		t.removedOn = s
		t.note("lost-newest", s)
		before := t.on[s]
		w.readAfterLoss(t, s)
		w.noteErasedKeys(t, s, before)
	}
}

// readAfterLoss excuses the records that the active cluster itself has lost. A standby must get its records again.
func (w *world) readAfterLoss(t *topic, s *site) {
	if s != t.active {
		t.standbyLoss = time.Now()
	}
	before := t.on[s]
	w.read(true)
	t.noteLostFences(s, before)
	w.shortenAbandoned(t, s)
	for i, p := range before.partitions {
		for _, e := range p.entries {
			switch {
			case t.on[s].partition(i).has(e.record):
			case s == t.active:
				e.inGap = true
				for _, g := range t.groups {
					delete(g.unread, e.record)
				}
			case t.phase == mirroring:
				e.copied, e.inGap = false, e.inGap && !t.on[t.active].partition(i).has(e.record)
				e.copyLost = true
				e.needsReset = !e.stray
			}
		}
		if s != t.active && p.end > 0 && t.on[s].partition(i).end == 0 {
			t.note("cleared", s)
			for _, e := range t.on[t.active].partition(i).entries { // the log cleaner may have removed their copies earlier
				e.needsReset = e.needsReset || e.copied && t.isStandby(s)
			}
		}
	}
}

// listingDelay is the time in which a process lists the first topics of a cluster. It tries every 3 s.
const listingDelay = 4 * time.Second

// topicListing models the list of topics by which a process recognizes a replaced cluster that has its old ID. The list is
// empty at first if the state topic is the first topic of the cluster, as in a failback to a new cluster.
type topicListing struct {
	mayBeEmpty    bool
	possibleSince time.Time // zero while the cluster has no topic, or while a fault may prevent the request
}

// followListings updates the topicListing of both clusters after they were read.
func (w *world) followListings() {
	for _, s := range w.sites {
		switch {
		case !slices.ContainsFunc(w.topics, func(t *topic) bool { return t.on[s].exists() }):
			s.listing = topicListing{mayBeEmpty: true}
		case len(w.faults) > 0:
			s.listing.possibleSince = time.Time{}
		case s.listing.possibleSince.IsZero():
			s.listing.possibleSince = time.Now()
		case time.Since(s.listing.possibleSince) >= listingDelay:
			s.listing.mayBeEmpty = false
		}
	}
}

// replace loses a standby for good. An empty cluster gets its address.
func (w *world) replace(s *site) {
	// A route that has lost its state copies the old source again, so the model would need a new active cluster for a topic
	// that was deleted after its move.
	inUse := func(t *topic) bool { return t.on[s].exists() || t.had("deleted-active") && t.on[s.other].exists() }
	if slices.ContainsFunc(w.topics, func(t *topic) bool { return t.moving || t.active == s && inUse(t) }) {
		return
	}
	if w.racing && w.clients != nil && w.moveIsFinal() { // the running clients move before the model reads the report
		return
	}
	hidesMessages := func(t *topic) bool {
		return w.usedByClients(t) && slices.ContainsFunc(t.on[s].partitions, func(p *partition) bool { return p.stable < p.end })
	}
	if slices.ContainsFunc(w.topics, hidesMessages) { // the oracle has yet to see which messages are in the reported gap
		return
	}
	if s == w.sites[1] && w.hasAny("start-latest", "start-group") { // the route would lose its state and its start offsets
		return
	}
	w.endTransaction("abort")
	w.endPendingOffsets()
	w.members = slices.DeleteFunc(w.members, func(m *member) bool { return m.site == s })
	s.client.Close()
	s.cluster.close()
	w.net.Reset(s.name)
	w.startSite(s)
	for _, p := range w.processes {
		mayKnowNoTopic := s.listing.mayBeEmpty || time.Since(p.stateOpened) < statusAge
		p.missedCluster = p.missedCluster || w.has("same-cluster-id") && mayKnowNoTopic
	}
	for _, t := range w.topics {
		t.noteDeleted(s)
		t.note("replaced", s)
		t.awaitsNewCopy = true
		delete(t.unsynced, s)
		if s == w.sites[1] && w.has("start-time") {
			w.reapplyStartTime(t)
		}
	}
	w.loseGatewayState()
}

// followNewCopy excuses the records that are deleted before the copy to a replaced standby starts. The checkpoints and
// the gaps were lost with the cluster, so that copy starts at the log start offset.
func (t *topic) followNewCopy() {
	if !t.awaitsNewCopy {
		return
	}
	forgetPurged(t)
	t.awaitsNewCopy = !t.copyHasStarted()
}

// copyHasStarted reports whether the mirror has created the topic on the standby, or has written to it.
func (t *topic) copyHasStarted() bool {
	standby := t.active.other
	createdByMirror := t.definitions[standby] != nil && t.definitions[standby].configs == nil
	hasCopy := slices.ContainsFunc(t.on[standby].partitions, func(p *partition) bool {
		return slices.ContainsFunc(p.entries, func(e entry) bool { return !e.stray })
	})
	return createdByMirror || hasCopy
}

func (w *world) compact(t *topic, s *site) {
	if w.compacted(t) {
		s.cluster.compact(w.nameOn(s, t))
		t.removedOn = s
	}
}

// settleTime covers an election, the discovery of topics, and a round of each sync and measurement. An election takes
// two session timeouts if a process is lost while its JoinGroup request waits for the expiry of another member.
const settleTime = 25 * time.Second

// settle lets time pass, after which the status must be up to date.
//
// If the source has removed records that were copied after the checkpoint, a takeover waits a minute for them, because a
// lagging high watermark looks the same. See "Duplicates after a crash" in limits.md.
func (w *world) settle() status {
	status := w.settleOnce()
	if status.awaitsSourceRecords() && slices.ContainsFunc(w.topics, w.takeoverMayLackRecords) {
		time.Sleep(time.Minute)
		return w.settleOnce()
	}
	return status
}

// settleOnce waits for at least settleTime, and checks the status.
func (w *world) settleOnce() status {
	time.Sleep(max(0, time.Until(w.lagEnd)) + settleTime)
	if w.has("slow-discovery") {
		time.Sleep(10 * time.Second) // the mirror then checks the topics and the ACLs only every 30 s
	}
	w.awaitIdleMembers()
	w.checkProgress()
	w.forgetExpiredMembers()
	w.steady = true
	if w.has("slow-discovery") && len(w.faults) == 0 { // checkReadiness starts a discovery
		w.observe()
		w.checkTopicsCopied(w.status())
	}
	if w.settled = len(w.faults) == 0; w.settled {
		w.checkReadiness()
	}
	w.observe()
	status := w.status()
	w.learnResumed(status)
	w.checkTopicsCopied(status)
	w.checkStatus(status)
	w.checkAlarms(status)
	w.checkGaps(status)
	w.checkUnlistedGaps(status)
	w.checkSchemaStatus(status)
	w.aclsSynced = w.aclsSynced || w.settled
	for _, t := range w.topics {
		route := status.routes[t.route]
		t.ready = w.settled && t.replicated() && route != nil && route.failover == ready
		for _, g := range t.groups {
			g.known = g.known || g.started && w.settled
			g.rewound = g.rewound && !w.settled
		}
	}
	return status
}
