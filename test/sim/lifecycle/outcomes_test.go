package lifecycle

// This file has property 13: every journey can be finished, and raises no false alarm.

import (
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
)

// existingTopics returns the topics that the route is responsible for.
func (w *world) existingTopics() []*topic {
	return slices.DeleteFunc(slices.Clone(w.topics), func(t *topic) bool { return t.removed || !t.on[t.active].exists() })
}

// checkTopicsCopied checks that every matching topic of the active cluster has a copy if the route is ready.
func (w *world) checkTopicsCopied(verdict status) {
	for _, t := range w.topics {
		route := verdict.routes[t.route]
		if t.replicated() && !t.stopped && route != nil && route.failover == ready && !t.on[t.active.other].exists() {
			w.violate(13, "ready-but-topic-without-copy", t, "only %s has the topic", t.active.name)
		}
	}
}

// mustRetire reports whether the operator can give up the standby. That needs only the active cluster.
func (w *world) mustRetire(s selection) bool {
	// Without --topics, the command also selects the topics of the forward direction. Only the state on b shows whether
	// those were promoted, and thus which cluster the command gives up.
	inForward := func(t *topic) bool { return t.route == forward && t.on[t.active].exists() && !t.removed }
	movedBack := s.topic.route == backward && s.topic.phase != mirroring
	if s.whole && movedBack && len(w.faults) > 0 && slices.ContainsFunc(w.topics, inForward) {
		return false
	}

	obstacle := func(t *topic) bool {
		moved := t.phase != mirroring || t.route == backward
		return t.on[t.active].exists() && (!moved || t.active != s.topic.active) || t.removed
	}
	return s.topic.on[s.topic.active].exists() && !slices.ContainsFunc(w.selected(s), obstacle) &&
		w.steady && w.onlyFaults("outage-"+s.topic.active.other.name)
}

// checkAlarms checks that the status reports no problem that the documented path does not have.
func (w *world) checkAlarms(verdict status) {
	if w.moving() {
		return
	}
	for direction, route := range verdict.routes {
		for _, c := range route.conditions {
			switch c.Code {
			case writtenAfterCutover:
				w.checkProducerAlarm(c)
			case failedOver:
				w.checkFailoverAlarm(direction, c)
			}
		}
	}

	if alarm := neighborAlarm.FindString(w.logs.String()); alarm != "" || strings.Contains(verdict.String(), neighborTopic) {
		w.violate(13, "false-alarm/other-deployment", nil, "%s\n%s", alarm, verdict)
	}

	existing := w.existingTopics()
	needsStandby := func(t *topic) bool { return t.phase != retired || !w.onlyFaults("outage-"+t.active.other.name) }
	finished := len(existing) >= 2 && !slices.ContainsFunc(existing, needsStandby)
	if finished && !verdict.healthy && !w.activeRegistryFails() {
		w.violate(13, "retired-but-unhealthy/"+strings.Join(verdict.problems(), "+"), existing[0], "%s", verdict)
	}
}

// checkProducerAlarm checks that a producer has really written to the old source. A stranded tail is older than the cutover.
func (w *world) checkProducerAlarm(alarm condition) {
	for _, name := range topicName.FindAllString(strings.Join(alarm.Subjects, " "), -1) {
		t := w.topicNamed(name)
		if !t.had("written") && !t.raced && !w.usedByClients(t) {
			w.violate(13, "false-alarm/"+alarm.Code, t, "no producer has written to the old source: %s", alarm.Message)
		}
	}
}

// checkFailoverAlarm checks that a planned promote is not reported as a failover.
func (w *world) checkFailoverAlarm(direction string, alarm condition) {
	explains := func(t *topic) bool {
		return t.phase == promoted && !t.planned || t.removed || t.stopped || t.had("deleted", "replaced")
	}
	if w.settled && !slices.ContainsFunc(w.topics, explains) {
		w.violate(13, "false-alarm/"+alarm.Code, nil, "no topic of %s has failed over: %s", direction, alarm.Message)
	}
}

// neighborTopic belongs to another deployment, which has the same clusters and the same route name.
const neighborTopic = "neighbors-orders"

// runNeighbor lets the other deployment mirror and promote its topic, once in a run.
func (w *world) runNeighbor(reverses bool) {
	if w.hasNeighbor || len(w.faults) > 0 {
		return
	}
	w.hasNeighbor = true
	_, err := w.sites[0].admin.CreateTopic(w.t.Context(), 1, 1, nil, neighborTopic)
	require.NoError(w.t, err)

	start, commands := w.neighborCommands(reverses)
	host := w.net.Host("neighbor")
	neighbor := host.Start(&processLogs{tap: &wiretap{}}, start...)
	defer neighbor.Wait()
	defer neighbor.Terminate()

	time.Sleep(time.Second)
	for _, args := range commands {
		if result := host.Run(w.t.Context(), args...); result.Code != 0 {
			w.violate(13, "other-deployment-refused/"+args[0], nil, "%s", result.Stderr)
		}
	}
}

// grantUnsynced lets a principal write to a topic on one cluster, while ACL sync is off.
func (w *world) grantUnsynced(t *topic, s *site) {
	if w.has("acls") || s.down || t.moving {
		return
	}
	acl := kadm.NewACLs().Topics(w.nameOn(s, t)).Allow("User:unsynced").Operations(kadm.OpWrite)
	_, err := s.admin.CreateACLs(w.t.Context(), acl.ResourcePatternType(kadm.ACLPatternLiteral))
	require.NoError(w.t, err)
	t.unsynced[s] = true
}

// locksOut reports whether the standby would reject a principal that the active cluster allows.
func locksOut(t *topic) bool {
	return t.unsynced[t.active] && !t.unsynced[t.active.other] && t.on[t.active].exists()
}

// checkUnsyncedAccess checks that a planned promote names the ACLs that the standby lacks.
func (w *world) checkUnsyncedAccess(t *topic, c *cutover) {
	if locksOut(t) && c.kind != failover && c.warnings[aclNotOnTarget] == nil {
		w.violateAt(4, "unsynced-acl-overlooked", flaw{topic: t, cutover: c},
			"the %s does not report that %s lacks an ACL", c.kind, t.active.other.name)
	}
}

// correctApplications does what only the owners of the applications can do: they stop the consumers on the standby, and
// create the ACLs that the mirror does not sync.
func (w *world) correctApplications() {
	w.stopMembers(func(m *member) bool {
		return m.misplaced() || slices.ContainsFunc(w.existingTopics(), func(t *topic) bool { return t.active != m.site })
	})
	w.awaitExpiry()
	for _, t := range w.topics {
		if len(t.unsynced) == 1 {
			w.grantUnsynced(t, w.sites[0])
			w.grantUnsynced(t, w.sites[1])
		}
	}
}
