package cutover

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// clientFacts is everything that the outcomes for the clients of gateways depend on.
type clientFacts struct {
	*observation

	view     *gateways.View
	clients  []clientswitch.Client
	synced   *groupsync.Status // may be nil
	groups   []string          // the result of groupsInUse
	unsynced []string          // those that group sync does not select
	ignored  []status.Ignore
	deleted  map[string]bool // the topics in use that do not exist
	filled   bool            // see Cluster.Filled
	// classicOnly is true if the new cluster lacks the APIs of KIP-848.
	classicOnly bool

	// The results of Cluster.members. They are empty in a failover.
	members     map[string][]groups.Member
	rebalancing string
	membersErr  error
}

// surveyed reports whether a member ID belongs to a known client.
func (f *clientFacts) surveyed(id string) bool {
	return slices.ContainsFunc(f.clients, func(c clientswitch.Client) bool {
		return slices.ContainsFunc(c.Members, func(m clientswitch.Member) bool { return m.ID == id })
	})
}

// keepsPartitions reports whether the gateways hold the clients, and none of them has seen a member release its partitions.
func (f *clientFacts) keepsPartitions(member clientswitch.Member) bool {
	reported, _ := f.view.InHold()
	return f.view.Hold != nil && !slices.ContainsFunc(reported, func(m clientswitch.Member) bool {
		return m.Released && m.Group == member.Group && m.ID == member.ID
	})
}

// validatesPosition matches the software that is known to implement KIP-320: Java, franz-go, and librdkafka from 2.1.
var validatesPosition = regexp.MustCompile(`^(apache-kafka-java|kgo) |(rdkafka[ -]|^confluent-kafka-(go|dotnet) )v?(2\.[1-9]|[3-9]\.)`)

// lacksCommit reports whether group sync gives a group the log start offset of a partition, because it knows no position there.
func (f *clientFacts) lacksCommit(group string) bool {
	g, _ := cmp.Or(f.synced, &groupsync.Status{}).Group(group)
	return slices.ContainsFunc(g.Partitions, func(row groupsync.Partition) bool {
		log := f.source.Of(route.Partition{Topic: row.Topic, Partition: row.Partition})
		return row.SourceOffset < 0 && log.End > log.Start
	})
}

// groupsInUse returns the groups of some clients, and the synced groups that read the selected topics, sorted.
func groupsInUse(clients []clientswitch.Client, synced *groupsync.Status, selected func(topic string) bool) (names []string) {
	for i := range clients {
		names = append(names, clients[i].Commits...)
		for _, m := range clients[i].Members {
			names = append(names, m.Group)
		}
	}
	for _, g := range groupsIn(synced, selected, false) {
		names = append(names, g.Group)
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

func producerIDs(clients []clientswitch.Client) map[int64]bool {
	ids := map[int64]bool{}
	for i := range clients {
		for _, id := range clients[i].ProducerIDs {
			ids[id] = true
		}
	}
	return ids
}

// unreleased returns the members that no gateway has reported as released. The description of a group decides who is a member.
func unreleased(reported []clientswitch.Member, described map[string][]groups.Member) (all []clientswitch.Member) {
	released := map[[2]string]bool{}
	for _, m := range reported {
		_, known := described[m.Group]
		if m.Released {
			released[[2]string{m.Group, m.ID}] = true
		} else if !known {
			all = append(all, m)
		}
	}
	for _, group := range slices.Sorted(maps.Keys(described)) {
		for _, m := range described[group] {
			all = append(all, clientswitch.Member{Group: group, ID: m.ID})
		}
	}
	return slices.DeleteFunc(all, func(m clientswitch.Member) bool { return released[[2]string{m.Group, m.ID}] })
}

// withTopicNames replaces the IDs of the observed topics in the lists of some clients.
func withTopicNames(clients []clientswitch.Client, o *observation, kind Kind) []clientswitch.Client {
	names := map[string]string{}
	for _, p := range o.parts {
		target := o.topics[p.Topic].Target
		if kind == Undo {
			names[o.target.Topics[target].ID.String()] = target
		} else {
			names[cmp.Or(o.source.Topics[p.Topic].ID, o.checkpointOf(p).SourceTopicID).String()] = p.Topic
		}
	}
	named := func(topics []string) (all []string) {
		for _, topic := range topics {
			all = append(all, cmp.Or(names[topic], topic))
		}
		return slices.Compact(slices.Sorted(slices.Values(all)))
	}
	for i := range clients {
		clients[i].Produces, clients[i].Consumes = named(clients[i].Produces), named(clients[i].Consumes)
	}
	return clients
}

func topicsInUse(c *clientswitch.Client) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(c.Produces, c.Consumes))))
}

func clientName(c *clientswitch.Client) string {
	name := "client " + c.ClientID + " on " + c.Host
	if c.Connections == 0 {
		name += ", which was connected in the last 5 minutes"
	}
	return name
}

// checkGateways adds the unresponsive gateways. If the clients move, it also adds the misconfigured gateways.
func (f *findings) checkGateways(v *gateways.View, moves bool) {
	for _, c := range gatewayProblems(v.List("")) {
		if unresponsive := c.Code == status.GatewayUnresponsive; unresponsive || moves {
			f.addCondition(rule{effect: refuses, acceptable: unresponsive}, &c)
		}
	}
}

func (f *findings) checkSurveyed(v *gateways.View) {
	for _, id := range v.Unsurveyed() {
		f.addSubject(rule{
			code:    status.GatewayUnresponsive,
			effect:  refuses,
			summary: "gateways have not listed their clients",
			remedy:  "Check their logs.",
		}, status.ScopeResource, id, "")
	}
}

// checkUnused checks that no client of a gateway uses the topics of a plan that does not move the clients. A client
// without a connection may have stopped, but it may also be waiting for a cluster that is down.
func (f *findings) checkUnused(v *gateways.View, o *observation, kind Kind) {
	f.checkGateways(v, false)
	f.checkSurveyed(v)
	for _, id := range v.MayLackClients() {
		f.addSubject(rule{
			code:       status.TopicNotMoved,
			effect:     refuses,
			acceptable: true,
			summary:    "gateways may not know all their clients, because they have just started, have just switched, or have lost a connection",
			remedy:     "Omit `--topics`, retry in 15 seconds, or make sure that no client of a gateway uses the topics.",
		}, status.ScopeResource, id, "")
	}
	f.addUsers(rule{
		code:    status.TopicNotMoved,
		effect:  refuses,
		summary: "clients of gateways use the topics, and they move only with all topics",
		remedy:  "Omit `--topics`, or stop these clients. If some topics are promoted, run `causeway failback` first.",
	}, v, o, kind)
}

// addUsers adds the clients that use the observed topics. The blocker of a client without a connection is acceptable.
func (f *findings) addUsers(connected rule, v *gateways.View, o *observation, kind Kind) {
	for _, c := range withTopicNames(v.Clients(), o, kind) {
		r := connected
		r.acceptable = r.acceptable || r.effect > warns && c.Connections == 0
		for _, name := range topicsInUse(&c) {
			if o.selects(name) {
				f.addTopic(r, name, clientName(&c))
			}
		}
	}
}

// checkBypass adds the producers and the group members that no gateway knows.
func (f *findings) checkBypass(facts *clientFacts, writes map[writer]write) {
	known := producerIDs(facts.clients)
	since := facts.view.ObservedSince()
	unknown := rule{
		code:    status.GatewayBypassed,
		summary: "it is unknown whether some recent writes have used a gateway",
		remedy:  "Make sure that all producers use a gateway.",
	}
	for _, by := range slices.SortedFunc(maps.Keys(writes), func(a, b writer) int { return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.id, b.id)) }) {
		w := writes[by]
		producer := fmt.Sprint("producer ID ", by.id)
		listed := known[by.id]
		if by.id < 0 {
			producer = "a producer without idempotence"
			listed = slices.ContainsFunc(facts.clients, func(c clientswitch.Client) bool {
				return slices.Contains(c.ProducerIDs, -1) && slices.Contains(c.Produces, by.topic)
			})
		}
		switch {
		case w.at.Before(facts.view.SwitchedAt): // the cluster was active in an earlier generation
		case !listed && w.at.After(since):
			f.addPartition(rule{code: status.GatewayBypassed, effect: refuses, acceptable: true}, w.partition, producer+" at "+w.at.UTC().Format(time.RFC3339))
		case !listed:
			f.addPartition(unknown, w.partition, producer+" wrote before a gateway started or stopped")
		case by.id < 0:
			f.addPartition(unknown, w.partition, "producers without idempotence cannot be distinguished")
		}
	}
	var connected []clientswitch.Member
	for i := range facts.clients {
		for _, m := range facts.clients[i].Members {
			m.Released = true
			if facts.clients[i].Connections > 0 {
				connected = append(connected, m)
			}
		}
	}
	direct := rule{
		code:       status.GroupActive,
		effect:     waits,
		acceptable: true,
		summary:    "group members on {source} are not connected to a gateway",
		remedy:     "Connect them to a gateway, or stop them. A member that has crashed expires after its session timeout.",
	}
	for _, m := range unreleased(connected, facts.members) {
		f.addSubject(direct, status.ScopeGroup, m.Group, "member "+m.ID)
	}
	if facts.membersErr != nil {
		f.add(direct, facts.membersErr.Error())
	}
}

// checkClients adds the blockers of a switch, and sets Report.Clients.
func (a *attempt) checkClients(f *clientFacts) {
	a.checkGateways(f.view, true)
	for _, id := range f.view.Unverified() {
		a.addSubject(rule{
			code:    status.GatewayMisconfigured,
			summary: "gateways cannot read the cluster ID of the standby, because it requires SASL",
			remedy:  "Check their `--upstream` and `--target-upstream`.",
		}, status.ScopeResource, id, "")
	}
	for _, id := range f.view.SharedIDs() {
		a.addSubject(rule{
			code:    status.GatewayMisconfigured,
			summary: "several gateways have the same ID, so their restarts cannot be recognized",
			remedy:  "Give each gateway its own host name or `--listen` port.",
		}, status.ScopeResource, id, "")
	}
	a.checkMoves(f)
}

// checkMoves is the part of checkClients that concerns the clients, their groups and their topics.
func (a *attempt) checkMoves(f *clientFacts) {
	a.checkSurveyed(f.view)
	for _, g := range groupsIn(f.synced, f.selects, false) {
		if a.Kind == Promote && g.Problem == groupsync.ActiveOnTarget {
			a.addSubject(rule{
				code:       status.GroupNotSynced,
				effect:     waits,
				acceptable: true,
				summary:    "consumer groups have members on {target}",
				remedy:     "Stop those members. The members from before the previous switch expire after their session timeout.",
			}, status.ScopeGroup, g.Group, "")
		}
	}
	var shifts findings
	changed := map[string]string{} // why a topic is not the same on both clusters
	for _, p := range f.parts {
		c, started := f.started(p)
		switch to := f.targetOf(p); {
		case to.Topic != p.Topic:
			changed[p.Topic] = "is mirrored as " + to.Topic
		case to != p || len(f.target.Topics[p.Topic].Partitions) > max(int(f.topics[p.Topic].Partitions), len(f.source.Topics[p.Topic].Partitions)):
			changed[p.Topic] = "has other partitions on " + a.Target
		case started:
			shifts.addShifts(rule{
				code:       status.OffsetsDiffer,
				effect:     fails,
				acceptable: true,
				summary:    "records have different offsets on {source} and {target}",
				remedy:     "Only group members can move safely. `route.preserve_offsets` keeps the offsets identical.",
			}, p, &c, f.source.Of(p).Start, c.TargetOffset > c.SourceOffset || c.TargetOffset >= 0 && c.TargetOffset < c.SourceOffset && !f.filled)
		}
	}
	a.findings, a.Clients = append(a.findings, shifts...), nil
	for i := range f.clients {
		m := &move{a, clientswitch.Move{Client: f.clients[i], Outcome: continues}}
		m.checkTopics(f, changed, append(shifts, finding{})[0].topics)
		m.checkGroups(f)
		m.checkProducer()
		a.Clients = append(a.Clients, m.Move)
	}
}

// The values of clientswitch.Move.Outcome.
const (
	continues     = "continues"
	rejoins       = "rejoins"
	mayRepeat     = "may_repeat"
	reinitializes = "reinitializes"
	mayLose       = "may_lose"
	needsRestart  = "needs_restart"
	blocks        = "blocks"
)

// move collects the outcome for one client.
type move struct {
	plan *attempt

	clientswitch.Move
}

func (m *move) note(outcome, sentence string) {
	order := []string{continues, rejoins, mayRepeat, reinitializes, mayLose, needsRestart, blocks}
	m.Outcome = order[max(slices.Index(order, m.Outcome), slices.Index(order, outcome))]
	if !strings.Contains(m.Detail, sentence) {
		m.Detail = strings.TrimSpace(m.Detail + " " + sentence)
	}
}

// block adds a blocker. If it is accepted, or if the client has disconnected, the client gets the given outcome instead.
func (m *move) block(r rule, scope status.Scope, subject, outcome, sentence string) {
	if m.Connections == 0 && m.plan.Kind != Failover { // no client has a connection while the source is down
		r.effect = warns
		r.acceptable = false
	}
	m.plan.addSubject(r, scope, subject, clientName(&m.Client))
	if r.effectIn(&m.plan.Plan) > warns {
		outcome = blocks
	}
	m.note(outcome, sentence)
}

func (m *move) checkTopics(f *clientFacts, changed map[string]string, shifted []string) {
	for _, name := range topicsInUse(&m.Client) {
		if changed[name] != "" || !m.plan.active(name) && !f.deleted[name] {
			r := rule{code: status.TopicNotMoved, effect: refuses, acceptable: true}
			if f.view.Hold != nil {
				r.effect = fails
			}
			m.block(r, status.ScopeTopic, name, needsRestart, "Topic "+name+" "+cmp.Or(changed[name], "is not mirrored")+".")
		}
	}
	member := len(m.Members) > 0
	for _, members := range f.members { // a gateway that has just started has seen no heartbeat yet
		member = member || slices.ContainsFunc(members, func(one groups.Member) bool { return one.ClientID == m.ClientID && !f.surveyed(one.ID) })
	}
	for _, name := range m.Consumes {
		switch {
		case member && slices.Contains(shifted, name):
			m.note(rejoins, "The offsets differ, so no consumer outside a group may have the same client ID.")
		case member:
		case slices.Contains(shifted, name):
			m.block(rule{
				code:       status.OffsetsDiffer,
				effect:     fails,
				acceptable: m.plan.Kind == Failover,
				summary:    "consumers outside a group read topics with different offsets, so they would skip or repeat records",
				remedy:     "Stop them, and start them after the cutover at the offsets from `causeway offsets translate`.",
			}, status.ScopeTopic, name, needsRestart, "It reads topic "+name+" outside a group, and the offsets differ.")
		case m.plan.Kind == Failover && !validatesPosition.MatchString(m.Software):
			m.note(needsRestart, "It reads outside a group and is not known to validate its position (KIP-320), so it can skip records.")
		}
	}
}

func (m *move) checkGroups(f *clientFacts) {
	for _, member := range m.Members {
		switch {
		case member.Protocol == clientswitch.ProtocolShare || member.Protocol == clientswitch.ProtocolStreams:
			m.block(rule{
				code:       status.GroupActive,
				effect:     m.severity(),
				acceptable: true,
				summary:    "share groups and streams groups (KIP-1071) are not handed off",
				remedy:     "Stop their members during the cutover.",
			}, status.ScopeGroup, member.Group, needsRestart, "The "+member.Protocol+" group "+member.Group+" is not handed off.")
		case member.Protocol == clientswitch.ProtocolConsumer && f.classicOnly:
			m.block(rule{
				code:       status.GroupActive,
				effect:     m.severity(),
				acceptable: true,
				summary:    "the standby lacks the group protocol of KIP-848",
				remedy:     "Upgrade it to Kafka 4.0, or restart the members with `group.protocol=classic`.",
			}, status.ScopeGroup, member.Group, needsRestart, "The standby lacks the protocol of group "+member.Group+".")
		case m.plan.Kind == Promote && f.lacksCommit(member.Group):
			m.note(mayRepeat, "Group "+member.Group+" has no committed offset in a partition with records, and would read it from the start.")
		case m.plan.Kind == Promote && slices.Contains(m.plan.Accept, status.GroupActive) && f.keepsPartitions(member):
			m.note(mayRepeat, "It has not released its partitions in group "+member.Group+", so it repeats the records after its last commit.")
		case m.plan.Kind == Promote:
			m.note(rejoins, "It rejoins group "+member.Group+".")
		default:
			m.note(mayRepeat, "It rejoins group "+member.Group+" at the offsets that the other cluster has.")
		}
	}
	for _, group := range groupsInUse([]clientswitch.Client{m.Client}, nil, nil) {
		// Before the hold, a running group is ahead of its synced offsets.
		if i := slices.IndexFunc(m.plan.Groups, func(g Group) bool { return g.Group == group }); i >= 0 && f.view.Hold != nil {
			if g := &m.plan.Groups[i]; g.Skips != 0 {
				m.note(mayLose, "Group "+group+" can skip records.")
			} else if g.Repeats != 0 {
				m.note(mayRepeat, "Group "+group+" can repeat records.")
			}
		}
		if m.plan.Kind != Undo && len(m.Consumes)+len(m.Commits) > 0 && slices.Contains(f.unsynced, group) {
			r := rule{code: status.GroupNotSelected, effect: m.severity(), acceptable: true}
			if status.Ignored(f.ignored, r.code.Of(status.ScopeGroup, group, "")) { // the outcome for the client is the same
				r.effect = warns
				r.acceptable = false
			}
			m.block(r, status.ScopeGroup, group, mayRepeat,
				"Group "+group+" is not synced, so its auto.offset.reset decides whether it repeats or skips records.")
		}
	}
}

// severity returns the effect of a problem that an operator cannot resolve without the source.
func (m *move) severity() effect {
	if m.plan.Kind == Failover {
		return warns
	}
	return fails
}

func (m *move) checkProducer() {
	switch {
	case len(m.TransactionalIDs) > 0:
		m.note(reinitializes, "Its next transaction fails, and the application must create a new producer. With librdkafka, an abort is enough.")
	case len(m.Produces) > 0 && m.plan.Kind == Failover:
		m.note(mayRepeat, "A batch that it retries can be stored twice.")
	case slices.Contains(m.ProducerIDs, -1):
		m.note(mayRepeat, "It is not idempotent, so a batch that it retries can be stored twice.")
	}
	if m.NoAcks {
		m.block(rule{
			code:    status.RecordsMissing,
			summary: "producers with acks=0 lose the records that they send during the hold",
			remedy:  "Stop them, or set acks=all.",
		}, status.ScopeResource, m.Host, mayLose, "It uses acks=0, so it loses the records that it sends during the hold.")
	}
	if m.SASL {
		m.note(continues, "Its SASL credentials must be valid on both clusters, which was not checked.")
	}
}
