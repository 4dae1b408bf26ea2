package lifecycle

// This file has the properties of the gateways and their running clients.

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/test/kit/simulation"
)

// switchModel is what the operator knows about the gateways. They must forward to the active cluster of t1.
type switchModel struct {
	forwarding *site     // the cluster of the latest write that the oracle has checked
	checked    time.Time // the latest call of checkGateways
	gaps       []reportedGap
	lastBypass time.Time // the latest write of an application that uses no gateway
	// failedOver is the time of the latest switch in which the member has not left its group.
	failedOver time.Time
	released   time.Time // when a fault that can hold the requests of the running clients last ended
	memberSeen bool      // the running instances of the gateways have forwarded heartbeats since the latest switch
	// mayWait is true if a gateway may need the API to continue, because it has started or has taken part in a cutover.
	mayWait bool
	// switched is true if the running clients know leader epochs and producer IDs that a switch has changed.
	switched bool
	// uncreated holds the topics of the running clients that a failover has reported as missing on the new active cluster.
	uncreated []*topic
	// stateLost is true from the replacement of the standby until the API serves the gateways again.
	stateLost bool
	// steadySince is the time since which only faults have happened that clients must not notice. Otherwise it is zero.
	steadySince time.Time
	// A consumer may skip or repeat the messages that were sent before these times. unsettled stands for the next time at
	// which all clients make progress.
	maySkip, mayRepeat map[string]time.Time
}

var unsettled = time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)

const (
	// progressTimeout covers a request timeout, followed by the session timeout of a member that the broker still knows.
	progressTimeout = 2 * time.Minute
	// longestPause is the time within which an undisturbed record is acknowledged, also by a real broker on a busy machine.
	longestPause = 8 * time.Second
	// memberExpiry covers the session timeout of a member, followed by a round of group sync.
	memberExpiry = 55 * time.Second
	// releaseTime is the time within which the requests that a fault has held reach their broker.
	releaseTime = 2 * time.Second
)

func (w *world) openGateways() {
	w.switchModel = switchModel{forwarding: w.sites[0], maySkip: map[string]time.Time{}, mayRepeat: map[string]time.Time{}}
	for _, t := range w.topics[:2] { // equal leader epochs would hide faults
		for i := range t.on[t.active].partitions {
			t.active.cluster.setOffline(t.name, int32(i), true)
			t.active.cluster.setOffline(t.name, int32(i), false)
		}
	}
	w.addGateway(w.has("state"))
	if w.has("second-gateway") {
		w.addGateway(w.has("second-state"))
	}
	time.Sleep(time.Second)
	w.startClients()
	w.checkProgress()
}

func (w *world) usedByClients(t *topic) bool {
	return w.clients != nil && slices.Contains(w.clients.topics, t)
}

// splitsClients reports whether a cutover would leave the gateways and a topic of their clients on different clusters.
func (w *world) splitsClients(kind string, s selection) bool {
	if !promotes(kind) && kind != undo {
		return false
	}
	moved := w.selected(s)
	movesUsedTopic := slices.ContainsFunc(moved, w.usedByClients)
	return slices.ContainsFunc(w.topics, func(t *topic) bool {
		stays := !slices.Contains(moved, t) && t.active == s.topic.active && t.on[t.active].exists()
		// The gateways move with the last topic of a direction.
		return stays && (movesUsedTopic || w.usedByClients(t) && t.route != s.topic.route)
	})
}

// gatewaysUnregistered reports whether faults have left the route without a registered gateway. A gateway without --state
// ends its registration when it stops. The mirror then cannot know that clients are waiting for the gateway.
func (w *world) gatewaysUnregistered() bool {
	reports := func(g *gateway) bool { return g.stop != nil && !g.frozen && g.links["api"] == simulation.Up }
	if slices.ContainsFunc(w.gateways, reports) {
		return false
	}
	listed, _ := w.listGateways()
	return len(listed) == 0
}

func (w *world) moving() bool {
	return slices.ContainsFunc(w.topics, func(t *topic) bool { return t.moving })
}

// noteRemovedGateways reads the reason of a cutover that has ended early.
func (w *world) noteRemovedGateways(reason string) {
	for _, g := range w.gateways {
		if strings.Contains(reason, ":"+g.port()+" stays removed") {
			g.removed = true
		}
	}
}

func (w *world) hasAbandonedGateway() bool {
	return slices.ContainsFunc(w.gateways, func(g *gateway) bool { return g.abandoned })
}

// onlyFaults reports whether all current faults have one of the kinds.
func (w *world) onlyFaults(kinds ...string) bool {
	return !slices.ContainsFunc(w.faults, func(f string) bool { return !slices.Contains(kinds, f) })
}

// clientPathWorks reports whether the faults affect only the mirror and the standby.
func (w *world) clientPathWorks() bool {
	standby := w.topics[0].active.other.name
	return w.onlyFaults("kill", "freeze", "link", "forged-reports", "gateway-link-api", "outage-"+standby, "brokers-"+standby,
		"gateway-link-"+standby)
}

// disturbClients notes a fault that clients notice. The member may then lose its partitions without a commit.
func (w *world) disturbClients() {
	if w.clients != nil {
		w.steadySince, w.mayRepeat[memberClient] = time.Time{}, unsettled
	}
}

// beforeCutover raises the rate of the running clients.
func (w *world) beforeCutover(kind string) {
	if w.clients == nil {
		return
	}
	w.clients.burst()
	w.steadySince = time.Time{}
	if w.postponed != nil || !w.onlyFaults("outage-"+w.topics[0].active.name) {
		w.mayWait = true
	}
	if w.postponed != nil || len(w.faults) > 0 || kind == failover {
		w.disturbClients()
	}
}

// shiftedTopics returns the topics whose offsets have prevented a switch, if each of them has a cause for that.
func (w *world) shiftedTopics(result cutoverResult) (topics []*topic) {
	for _, b := range result.blockers {
		if w.clients == nil || b.Code != offsetsDiffer || b.Acceptable {
			continue
		}
		for _, name := range slices.Compact(topicName.FindAllString(strings.Join(b.Subjects, " "), -1)) {
			t := w.topicNamed(name)
			if w.has("same-offsets") && !w.offsetsMayDiffer(t) {
				return nil
			}
			topics = append(topics, t)
		}
	}
	return topics
}

// alignOffsets follows the remedy for a switch that is refused because a fault or a mistake has shifted the offsets.
func (w *world) alignOffsets(refused cutoverResult) (rebuilt bool) {
	topics := w.shiftedTopics(refused)
	if len(topics) == 0 || !w.has("same-offsets") || len(w.faults) > 0 {
		return false
	}
	for _, t := range topics {
		rebuilt = w.cutOver(rebuildCopy, t.selection(false), true).done || rebuilt
	}
	w.accepted = nil
	w.withoutExport = false
	if rebuilt {
		w.settle()
	}
	return rebuilt
}

// checkSwitch checks that a cutover leaves only those messages behind that its report lists. The topic has not moved yet.
func (w *world) checkSwitch(t *topic, c *cutover) {
	if !w.usedByClients(t) {
		return
	}
	for _, g := range w.gateways {
		g.abandoned = g.abandoned || g.removed || w.hasAccepted(unresponsiveBlocker) && c.leavesBehind(g)
	}
	if c.memberOutcome == "continues" && w.memberSeen && !w.mayWait {
		w.violate(4, "member-reported-as-unaffected/"+c.kind, t, "the report does not say that the member rejoins its group")
	}
	if c.kind == failover && !t.on[t.active.other].exists() && c.warnsOf("topic_not_moved", t) {
		w.uncreated = append(w.uncreated, t)
	}
	w.memberSeen = false
	w.switched = true
	w.stateLost = false
	planned := c.kind != failover && !w.hasAbandonedGateway()
	if !planned {
		w.mayRepeat[memberClient] = unsettled
		w.failedOver = time.Now()
	}
	if c.kind == failover && slices.Contains(w.accepted, offsetsDiffer) {
		w.maySkip[assignedClient], w.mayRepeat[assignedClient] = unsettled, unsettled
	}
	if w.acceptedForGroup(c, memberGroup, groupSkips, groupNotSynced) {
		w.maySkip[memberClient] = unsettled
	}
	if w.acceptedForGroup(c, memberGroup, groupRepeats, groupNotSynced, "group_keeps_partitions") {
		w.mayRepeat[memberClient] = unsettled
	}
	w.clients.mu.Lock()
	defer w.clients.mu.Unlock()
	for _, m := range w.clients.messages {
		m.unplanned = m.unplanned || !planned && (m.ended.IsZero() || !m.ended.Before(c.started))
	}
	copied := storedOn(t.active.other, t)
	for i, p := range t.on[t.active].partitions {
		gap := c.gaps[partitionID{t.name, i}]
		for _, m := range p.messages {
			// The reverse direction may have copied a message that an open transaction still hid when the new cluster was read.
			if copied[m.message] || m.stranded || c.kind != failover && !m.sent.Before(c.started) {
				continue
			}
			reported := m.offset >= gap.from && m.offset < gap.to
			const lost = "%v at offset %d of partition %d is not on the new active cluster; the reported gap is %v"
			at := flaw{topic: t, partition: i, message: m.message, cutover: c}
			switch {
			case !m.acknowledged:
			case planned && !w.hasAcceptedLoss():
				w.violateAt(8, "planned-switch-strands-message/"+c.kind, at, lost, m, m.offset, i, gap)
			case !reported:
				w.violateAt(8, "stranded-message/"+c.kind, at, lost, m, m.offset, i, gap)
			}
			m.stranded = true
		}
		// An open transaction hides the end of the log, and a request can still be on its way.
		if !planned {
			w.gaps = append(w.gaps, reportedGap{partitionID{t.name, i}, gap, t.active, time.Now()})
			t.note("stranded", t.active)
		}
	}
}

// reportedGap is a range of a cluster that a failover has reported as missing.
type reportedGap struct {
	partitionID
	offsetRange

	site *site
	at   time.Time
}

func storedOn(s *site, topics ...*topic) map[*message]bool {
	stored := map[*message]bool{}
	for _, t := range topics {
		for _, p := range t.on[s].partitions {
			for _, m := range p.messages {
				stored[m.message] = true
			}
		}
	}
	return stored
}

// checkGateways checks the properties that hold whenever the result of the latest cutover is known.
func (w *world) checkGateways() {
	if w.clients == nil || w.moving() {
		return
	}
	for _, t := range w.clients.topics {
		if t.active != w.topics[0].active {
			w.violate(7, "partial-switch", t, "the topic is active on %s, and the same clients use t1 on %s", t.active.name, t.active.other.name)
		}
	}
	w.checkForwarding()
	w.clients.mu.Lock()
	defer w.clients.mu.Unlock()
	for class, detail := range w.clients.failures {
		w.violate(8, class, nil, "%s", detail)
	}
	w.excuseMessages()
	for _, t := range w.clients.topics {
		for i := range t.on[t.active].partitions {
			w.checkOrder(t, i)
		}
	}
}

// checkForwarding checks that the writes of all gateways together change their cluster once in a switch, and never otherwise.
func (w *world) checkForwarding() {
	w.tap.mu.Lock()
	defer w.tap.mu.Unlock()
	active, switched := w.topics[0].active, w.forwarding != w.topics[0].active
	for _, write := range w.tap.writes {
		class := "write-to-standby"
		if switched {
			class = "writes-to-both-clusters"
		}
		switch {
		case write.cluster == active.name && !write.gateway.abandoned:
			w.forwarding = active
		case write.cluster != active.name && w.forwarding == active:
			w.violateAt(7, class, flaw{subject: write.gateway.id},
				"at %.3f, %s has forwarded %s to %s", write.at.Sub(w.start).Seconds(), write.gateway.id, write.key.Name(), write.cluster)
		}
	}
	w.tap.writes, w.forwarding = nil, active
}

// committedMessages includes the acknowledged messages that an open transaction hides. A rebuild can delete them before
// the oracle reads the partition again. The caller must hold the lock of the running clients.
func (p *partition) committedMessages() []storedMessage {
	all := slices.Clone(p.messages)
	for _, m := range p.hiddenMessages {
		if m.acknowledged {
			all = append(all, m)
		}
	}
	return all
}

// excuseMessages marks the messages that are in the gap of a failover, or that an abandoned gateway may have forwarded.
func (w *world) excuseMessages() {
	for _, t := range w.clients.topics {
		active := storedOn(t.active, t)
		for _, gap := range w.gaps {
			for _, m := range t.on[gap.site].partition(gap.partition).committedMessages() {
				if gap.topic == t.name && gap.site != t.active && m.offset >= gap.from && m.offset < gap.to && m.sent.Before(gap.at) && !active[m.message] {
					m.stranded = true
				}
			}
		}
		if w.hasAbandonedGateway() && !t.had("written") {
			t.note("written", t.active.other)
		}
	}
	for _, m := range w.clients.messages {
		if w.hasAbandonedGateway() && (m.ended.IsZero() || !m.ended.Before(w.checked)) {
			m.stranded, m.unplanned = true, true
		}
		// Before KIP-890, the transactions of a producer share one epoch. A broker therefore applies a delayed EndTxn request
		// to the transaction that is open when it arrives, with or without a gateway.
		open := m.sent.Before(w.released.Add(releaseTime)) && (m.ended.IsZero() || !m.ended.Before(w.released))
		m.exposed = m.exposed || open && m.producer == transactionalClient && w.has("old-clients")
	}
	w.checked = time.Now()
}

func (w *world) checkOrder(t *topic, i int) {
	seen, last := map[*message]int64{}, map[string]int{}
	for _, m := range t.on[t.active].partitions[i].messages {
		first, again := seen[m.message]
		seen[m.message] = m.offset
		at := flaw{topic: t, partition: i, message: m.message}
		if m.aborted {
			w.violateAt(8, "aborted-message-stored", at, "%v is committed at offset %d of partition %d", m, m.offset, i)
		}
		switch {
		case m.stranded:
		case again:
			w.violateAt(8, "message-stored-twice", at, "%v is at the offsets %d and %d of partition %d on %s", m, first, m.offset, i, t.active.name)
		case m.number < last[m.producer]:
			w.violateAt(8, "message-reordered", at, "%v at offset %d of partition %d follows number %d", m, m.offset, i, last[m.producer])
		case !m.unplanned:
			last[m.producer] = m.number
		}
	}
}

// stalled returns the clients that have not yet written or read a new message in each partition.
func (c *runningClients) stalled(since time.Time) (names []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, name := range slices.Concat(c.producers, c.consumers) {
		done := map[partitionID]bool{}
		for _, m := range c.messages {
			if m.sent.After(since) && (m.producer == name && m.acknowledged || m.reads[name] > 0) {
				done[m.partitionID] = true
			}
		}
		if len(done) < len(c.partitions) {
			names = append(names, name)
		}
	}
	return names
}

// checkProgress checks that all clients work, unless a fault explains why they do not. It then checks the older messages.
func (w *world) checkProgress() {
	c, since := w.clients, time.Now()
	if c == nil || w.moving() || w.transaction != nil || !w.clientPathWorks() || w.mayWait && len(w.faults) > 0 {
		return
	}
	if w.stateLost && len(w.faults) == 0 {
		listed, _ := w.listGateways()
		w.stateLost = len(listed) == 0
	}
	if w.stateLost && w.mayWait {
		return
	}

	defer c.setIdle(c.setIdle(false))
	for stalled := c.stalled(since); len(stalled) > 0; stalled = c.stalled(since) {
		time.Sleep(stepPause)
		if time.Since(since) > progressTimeout {
			listed, _ := w.listGateways()
			c.locked(func() {
				w.violate(9, "stalled/"+stalled[0], w.topics[0], "%v make no progress with the faults %v; last errors: %v; gateways: %+v", stalled, w.faults, c.lastError, listed)
			})
			return
		}
	}
	w.observe()
	w.checkMessages(since)
	w.mayWait = false
	w.steadySince = time.Now()
	w.memberSeen = true
	for _, g := range w.gateways {
		g.abandoned = false
		g.removed = g.removed && len(w.faults) > 0
	}
	for _, excuses := range []map[string]time.Time{w.maySkip, w.mayRepeat} {
		for name := range maps.Keys(excuses) {
			if excuses[name].Equal(unsettled) {
				excuses[name] = time.Now()
			}
		}
	}
}

// checkMessages checks the messages that have ended before a time. Each consumer has read a later one in each partition.
func (w *world) checkMessages(before time.Time) {
	w.clients.mu.Lock()
	defer w.clients.mu.Unlock()
	t := w.topics[0]
	stored := storedOn(t.active, w.clients.topics...)
	for _, m := range w.clients.messages {
		if m.ended.IsZero() || !m.ended.Before(before) || m.stranded {
			continue
		}
		at := flaw{topic: t, message: m}
		sent := m.sent.Sub(w.start).Seconds()
		if m.acknowledged && !stored[m] {
			w.violateAt(8, "message-lost", at, "%v, sent at %.3f, is acknowledged, but is not in %v on %s", m, sent, m.partitionID, t.active.name)
		}
		missing := func(other *message) bool { return !stored[other] && !other.stranded && !other.exposed }
		if stored[m] && slices.ContainsFunc(m.transaction, missing) {
			w.violateAt(8, "transaction-split", at, "%s has only a part of %v", t.active.name, m.transaction)
		}
		if !w.steadySince.IsZero() && m.sent.After(w.steadySince) && (m.ended.Sub(m.sent) > longestPause || !m.acknowledged && !m.aborted) {
			w.violateAt(9, "paused-outside-cutover", at, "%v, sent at %.3f, has taken %v", m, sent, m.ended.Sub(m.sent))
		}
		for _, name := range w.clients.consumers {
			at.subject = name
			switch reads := m.reads[name]; {
			case reads > 0 && m.aborted:
				w.violateAt(8, "reads-aborted/"+name, at, "%v, sent at %.3f to %v", m, sent, m.partitionID)
			case reads == 0 && m.acknowledged:
				w.violateAt(8, "skips/"+name, at, "%v, sent at %.3f to %v", m, sent, m.partitionID)
			case reads > 1:
				w.violateAt(8, "repeats/"+name, at, "%v, sent at %.3f to %v", m, sent, m.partitionID)
			}
		}
	}
}

// checkGatewayList checks `gateways list`. The mirror is healthy, and the clients have been running for settleTime.
func (w *world) checkGatewayList() {
	listed, text := w.listGateways()
	var clients []string
	for _, g := range w.gateways {
		i := slices.IndexFunc(listed, func(l listedGateway) bool { return strings.HasSuffix(l.ID, ":"+g.port()) })
		if i < 0 || len(listed) != len(w.gateways) || listed[i].State != "forwarding" || listed[i].Cluster != w.topics[0].active.name || len(listed[i].Problems) > 0 {
			w.violate(9, "gateway-list-wrong", w.topics[0], "%d gateways forward to %s, but the list is %+v\n%s", len(w.gateways), w.topics[0].active.name, listed, text)
			return
		}
		for _, client := range listed[i].Clients {
			if client.ID != hostileClient { // it is listed only if a broker has responded before it disconnected
				clients = append(clients, client.ID)
			}
		}
	}
	running := slices.Sorted(slices.Values(slices.Concat(w.clients.producers, w.clients.consumers)))
	slices.Sort(clients)
	if !slices.Equal(slices.Compact(clients), running) {
		w.violate(9, "client-list-wrong", nil, "%v are running, but the list is %+v", running, listed)
	}
}

// checkLastSwitch checks that a healthy route can move its clients. It then stops the clients and removes the gateways.
func (w *world) checkLastSwitch() {
	t := w.topics[0]
	time.Sleep(time.Until(w.lastBypass.Add(time.Minute))) // a write that bypasses the gateways is a blocker for that long
	// Until the member's old session has expired, the group has members on the standby, which is a blocker too.
	time.Sleep(time.Until(w.failedOver.Add(memberExpiry)))
	w.checkGatewayList()
	if t.replicated() {
		// alignPartitions repairs only the topics of the running clients.
		grownStandby := slices.ContainsFunc(w.selected(t.selection(true)), func(t *topic) bool {
			return t.replicated() && !w.usedByClients(t) && t.on[t.active].partitionCount < t.on[t.active.other].partitionCount
		})
		result := w.cutOver(reverse, t.selection(true), true)
		mustStay := !w.has("same-offsets") && len(w.shiftedTopics(result)) > 0
		blockers := slices.DeleteFunc(slices.Concat(w.accepted, result.codes), func(code string) bool {
			return code == partitionCountsDiffer && grownStandby || code == offsetsDiffer && mustStay
		})
		if !result.done && !mustStay || len(blockers) > 0 {
			w.violate(9, "correct-but-no-switch/"+strings.Join(slices.Compact(blockers), "+"), t, "%s", w.lastRefusal)
		}
		w.settle()
		if !w.over() {
			w.checkGatewayList()
		}
	}
	w.clients.setIdle(true)
	time.Sleep(slowInterval) // the last transaction ends
	w.clients.stop()
	w.observe()
	for _, g := range w.gateways {
		w.stopGateway(g, false)
	}
	w.faults, w.repairs = nil, nil
	w.removeGateways()
	w.clients = nil
}

// removeGateways checks that exactly the gateways with --state stay registered when they have stopped, and removes them.
func (w *world) removeGateways() {
	listed, text := w.listGateways()
	for _, g := range w.gateways {
		i := slices.IndexFunc(listed, func(l listedGateway) bool { return strings.HasSuffix(l.ID, ":"+g.port()) })
		if (i >= 0) != g.stateful {
			w.violate(9, "stopped-gateway-listed-wrong", nil, "%s has --state: %t, and the list is %+v\n%s", g.id, g.stateful, listed, text)
		}
	}
	if len(listed) > 0 {
		time.Sleep(settleTime) // until they count as unresponsive
	}
	for _, l := range listed {
		if !w.removeGateway(l.ID) {
			w.violate(5, "refused/gateways remove", nil, "%s", w.lastRefusal)
		}
	}
}
