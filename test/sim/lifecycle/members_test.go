package lifecycle

// This file has the members of the consumer groups, and the offsets that they commit in transactions.

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

const (
	// runningSession outlasts a run, so a running member needs no heartbeats. It is the brokers' default maximum.
	runningSession = 30 * time.Minute
	// crashedSession is the default session.timeout.ms, for which a coordinator keeps a member that has crashed.
	crashedSession = 45 * time.Second
)

// member is the only member of a group on one cluster. It uses the classic protocol, and reads only in the step `consume`.
type member struct {
	site       *site
	group      string
	topics     []*topic
	id         string
	generation int32
	expires    time.Time // zero while the member runs
}

func (m *member) running() bool { return m.expires.IsZero() }

// misplaced reports whether the member uses the standby of one of its topics.
func (m *member) misplaced() bool {
	return slices.ContainsFunc(m.topics, func(t *topic) bool { return t.active != m.site })
}

// memberOn returns the running or crashed member of a group, or nil.
func (w *world) memberOn(s *site, group string) *member {
	for _, m := range w.members {
		if m.site == s && m.group == group {
			return m
		}
	}
	return nil
}

// runsOn reports whether a group has a running member that reads a topic on a cluster.
func (w *world) runsOn(s *site, group string, t *topic) bool {
	m := w.memberOn(s, group)
	return m != nil && m.running() && slices.Contains(m.topics, t)
}

// newGroupClient returns a client whose requests name topics instead of their IDs.
func (w *world) newGroupClient(s *site) *kgo.Client {
	return w.newClient(s, kgo.MaxVersions(kversion.V3_7_0()))
}

// join starts the consumer of a group on a cluster. It subscribes to a topic, and to all topics that the group has read.
func (w *world) join(t *topic, s *site, group string) *member {
	if !usable(t, s) {
		return nil
	}
	m := w.memberOn(s, group)
	if m == nil {
		m = &member{site: s, group: group}
		w.members = append(w.members, m)
	}

	m.topics = slices.DeleteFunc(slices.Clone(w.topics), func(other *topic) bool {
		return other != t && (!other.groups[group].started || other.active != t.active)
	})
	for _, other := range w.topics {
		if other.active != s {
			g := other.groups[group]
			g.joinedStandby = cmp.Or(g.joinedStandby, time.Now())
		}
	}
	m.expires = time.Time{}
	w.rebalance(m, runningSession)
	return m
}

// rebalance lets a member join its group, and assigns it all partitions of its topics.
func (w *world) rebalance(m *member, session time.Duration) {
	var subscription kmsg.ConsumerMemberMetadata
	var assignment kmsg.ConsumerMemberAssignment
	for _, t := range m.topics {
		assigned := kmsg.ConsumerMemberAssignmentTopic{Topic: w.nameOn(m.site, t)}
		for i := range t.on[m.site].partitions {
			assigned.Partitions = append(assigned.Partitions, int32(i))
		}
		subscription.Topics = append(subscription.Topics, assigned.Topic)
		assignment.Topics = append(assignment.Topics, assigned)
	}
	subscription.UserData = []byte(session.String()) // a coordinator may ignore a JoinGroup with unchanged metadata

	client := w.newGroupClient(m.site)
	defer client.Close()
	w.retry(func(ctx context.Context) error {
		if err := m.joinGroup(ctx, client, subscription.AppendTo(nil), session); err != nil {
			return err
		}
		request := &kmsg.SyncGroupRequest{
			Group: m.group, Generation: m.generation, MemberID: m.id, ProtocolType: new("consumer"), Protocol: new("range"),
			GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: m.id, MemberAssignment: assignment.AppendTo(nil)}},
		}
		response, err := request.RequestWith(ctx, client)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(response.ErrorCode)
	})
}

func (m *member) joinGroup(ctx context.Context, client *kgo.Client, subscription []byte, session time.Duration) error {
	request := &kmsg.JoinGroupRequest{
		Group: m.group, MemberID: m.id, SessionTimeoutMillis: int32(session.Milliseconds()), RebalanceTimeoutMillis: 5000,
		ProtocolType: "consumer", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription}},
	}
	response, err := request.RequestWith(ctx, client)
	if err != nil {
		return err
	}

	err = kerr.ErrorForCode(response.ErrorCode)
	switch {
	case errors.Is(err, kerr.MemberIDRequired): // KIP-394
		m.id = response.MemberID
	case errors.Is(err, kerr.UnknownMemberID) && m.id != "": // the session has expired
		m.id = ""
	default:
		m.generation = response.Generation
		return err
	}
	return m.joinGroup(ctx, client, subscription, session)
}

// crash stops a member without a LeaveGroup request.
func (w *world) crash(m *member) {
	if m != nil && m.running() {
		w.rebalance(m, crashedSession)
		m.expires = time.Now().Add(crashedSession)
	}
}

// crashMembers stops the consumers of a site. A broker that starts again gives each member a whole new session.
func (w *world) crashMembers(s *site) {
	for _, group := range groups {
		w.crash(w.memberOn(s, group))
	}
}

// stopMembers lets some running members leave their groups. It reports whether there were any.
func (w *world) stopMembers(selected func(*member) bool) (stopped bool) {
	for _, m := range slices.Clone(w.members) {
		if !m.running() || m.site.down || !selected(m) {
			continue
		}
		w.logf("%s stops on %s", m.group, m.site.name)
		request := &kmsg.LeaveGroupRequest{Group: m.group, MemberID: m.id, Members: []kmsg.LeaveGroupRequestMember{{MemberID: m.id}}}
		w.retry(func(ctx context.Context) error {
			response, err := request.RequestWith(ctx, m.site.client)
			if err != nil {
				return err
			}
			return kerr.ErrorForCode(response.ErrorCode)
		})
		w.members = slices.DeleteFunc(w.members, func(other *member) bool { return other == m })
		stopped = true
	}
	return stopped
}

// stopConsumers stops the consumers of the active cluster before a cutover moves them, as the guides say.
func (w *world) stopConsumers(kind string, s selection) {
	moves := promotes(kind) || kind == undo
	if moves && w.stopMembers(func(m *member) bool { return m.site == s.topic.active }) {
		w.steady = false
	}
}

// forgetExpiredMembers drops the crashed members whose expiry the mirror had the time to see.
func (w *world) forgetExpiredMembers() {
	w.members = slices.DeleteFunc(w.members, func(m *member) bool { return !m.running() && time.Since(m.expires) > statusAge })
}

// awaitExpiry waits until no group has a crashed member.
func (w *world) awaitExpiry() {
	for _, m := range w.members {
		time.Sleep(time.Until(m.expires))
	}
}

// committer returns the member that commits for a group, or nil if the consumer commits without joining. While the topics
// are split between the clusters, the consumers are batch jobs that do not stay in their groups.
func (w *world) committer(t *topic, s *site, group string) *member {
	together := !slices.ContainsFunc(w.topics, func(other *topic) bool { return other.active != s && other.on[other.active].exists() })
	switch m := w.memberOn(s, group); {
	case w.runsOn(s, group, t):
		return m
	case m != nil || w.has("members") && together && !w.racing:
		return w.join(t, s, group)
	}
	return nil
}

func (w *world) commitAsMember(m *member, t *topic, partition int, offset int64) {
	request := kmsg.NewPtrOffsetCommitRequest()
	request.Group = m.group
	request.MemberID = m.id
	request.Generation = m.generation
	request.Topics = []kmsg.OffsetCommitRequestTopic{{
		Topic: w.nameOn(m.site, t), TopicID: t.on[m.site].id,
		Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: int32(partition), Offset: offset, LeaderEpoch: -1}},
	}}
	w.retry(func(ctx context.Context) error {
		response, err := request.RequestWith(ctx, m.site.client)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode)
	})
}

// offsetsTransaction is the transactional ID of the application that commits offsets in transactions.
const offsetsTransaction = "offsets"

// pendingOffsets is an open transaction that has offsets of the partition 0, and no record in a mirrored topic (KIP-447).
type pendingOffsets struct {
	topic    *topic
	site     *site
	group    string
	before   *partition // the group has read all of its entries
	events   int        // the length of the topic's history at that time
	producer int64
	epoch    int16
}

// consumeInTransaction lets a group read the rest of the partition 0. The next heal commits the transaction.
func (w *world) consumeInTransaction(t *topic, group string) {
	read := t.on[t.active].partition(0)
	position, committed := read.commits[group]
	unread := slices.ContainsFunc(read.entries, func(e entry) bool { return e.offset >= position })
	if w.offsets != nil || !usable(t, t.active) || !t.groups[group].started || !committed || !unread {
		return
	}

	w.offsets = &pendingOffsets{topic: t, site: t.active, group: group, before: read, events: len(t.history)}
	client := w.newGroupClient(t.active)
	defer client.Close()
	w.retry(func(ctx context.Context) error { return w.offsets.begin(ctx, client) })

	request := kmsg.NewPtrTxnOffsetCommitRequest()
	request.TransactionalID = offsetsTransaction
	request.Group = group
	request.ProducerID = w.offsets.producer
	request.ProducerEpoch = w.offsets.epoch
	request.Topics = []kmsg.TxnOffsetCommitRequestTopic{{
		Topic:      w.nameOn(t.active, t),
		Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: read.stable, LeaderEpoch: -1}},
	}}
	if m := w.committer(t, t.active, group); m != nil {
		request.MemberID = m.id
		request.Generation = m.generation
	}
	response, err := request.RequestWith(w.t.Context(), client)
	require.NoError(w.t, err)
	require.NoError(w.t, kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode))
}

func (p *pendingOffsets) begin(ctx context.Context, client *kgo.Client) error {
	initialize := kmsg.NewPtrInitProducerIDRequest()
	initialize.TransactionalID = new(offsetsTransaction)
	initialize.TransactionTimeoutMillis = int32((15 * time.Minute).Milliseconds())
	producer, err := initialize.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	if err = kerr.ErrorForCode(producer.ErrorCode); err != nil {
		return err
	}

	p.producer = producer.ProducerID
	p.epoch = producer.ProducerEpoch
	add := &kmsg.AddOffsetsToTxnRequest{TransactionalID: offsetsTransaction, ProducerID: p.producer, ProducerEpoch: p.epoch, Group: p.group}
	added, err := add.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(added.ErrorCode)
}

// endPendingOffsets commits the transaction, unless the group or its topic has changed since.
func (w *world) endPendingOffsets() {
	pending := w.offsets
	if pending == nil {
		return
	}
	w.offsets = nil
	t := pending.topic
	unchanged := len(t.history) == pending.events && maps.Equal(pending.before.commits, t.on[pending.site].partition(0).commits)
	commit := unchanged && t.active == pending.site && !t.moving

	client := w.newGroupClient(pending.site)
	defer client.Close()
	request := &kmsg.EndTxnRequest{TransactionalID: offsetsTransaction, ProducerID: pending.producer, ProducerEpoch: pending.epoch, Commit: commit}
	w.retry(func(ctx context.Context) error {
		response, err := request.RequestWith(ctx, client)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(response.ErrorCode)
	})
	if !commit {
		return
	}

	for _, e := range pending.before.entries {
		t.groups[pending.group].unread[e.record] = false
	}
	w.await(t, pending.site, func(r *replica) bool { return r.partition(0).commits[pending.group] == pending.before.stable })
	w.read(true)
}

// checkPendingOffsets checks that a planned promote does not overlook the offsets of an open transaction.
func (w *world) checkPendingOffsets(t *topic, c *cutover) {
	pending := w.offsets
	if pending == nil || pending.topic != t || pending.site != t.active || c.kind == failover {
		return
	}
	overwritten := pending.before.commits[pending.group] != t.on[t.active].partition(0).commits[pending.group]
	_, exact := c.exact[pending.group][partitionID{t.name, 0}]
	if !overwritten && (exact || len(w.accepted) == 0) {
		w.violateAt(3, "pending-offsets-overlooked", flaw{topic: t, cutover: c},
			"a transaction has offsets of %s; reported as exact: %t", pending.group, exact)
	}
}

// usedStandby reports whether a consumer may have kept the mirror from committing a group's offsets on the standby.
func (w *world) usedStandby(t *topic, group string) bool {
	return t.had("consumed") || w.memberOn(t.active.other, group) != nil
}

// readAfterApparentMove reports whether a group has read a record on the standby in a trial that the mirror cannot tell
// from an application that has moved. Such an application has processed the record, and does not skip it.
func (w *world) readAfterApparentMove(t *topic, name string, r *record) bool {
	g := t.groups[name]
	readAt, read := g.readOnStandby[r]
	// Copies that no stored checkpoint has look like records of the standby's producers.
	checkpointMayLag := w.crashed || w.commitsBlocked || len(t.active.other.unreadable) > 0
	mayPassCopies := t.had("written") || checkpointMayLag
	if !read || g.joinedStandby.IsZero() && !mayPassCopies { // a commit alone could be a reset
		return false
	}

	// A broken link looks like an outage, until other processes report that they reach the cluster.
	onlyLeader := len(w.processes) > 1 && slices.Equal(w.faults, []string{"leader-link"})
	lasts := func(fault *period) bool { return fault.end.IsZero() && time.Since(fault.start) > 2*statusAge }
	if onlyLeader && slices.ContainsFunc(t.active.unreadable, lasts) {
		return false
	}

	// The mirror knows the order of a commit and a fault only if a round of group sync is between them.
	inOutage := slices.ContainsFunc(t.active.unreadable, func(fault *period) bool { return fault.near(readAt) })
	leftActive := t.active.down || !w.runsOn(t.active, name, t)
	staysOnStandby := w.runsOn(t.active.other, name, t) && time.Since(g.joinedStandby) > time.Minute
	return inOutage || leftActive && staysOnStandby
}

// onBothClusters returns the groups that read a topic on both clusters.
func (w *world) onBothClusters(t *topic) []string {
	return slices.DeleteFunc(slices.Clone(groups), func(group string) bool {
		return !w.runsOn(w.sites[0], group, t) || !w.runsOn(w.sites[1], group, t) || !t.groups[group].started
	})
}

// awaitIdleMembers waits if a group runs on both clusters. A member that does not commit looks like one that has crashed,
// so it counts as running only after a minute.
func (w *world) awaitIdleMembers() {
	if len(w.faults) == 0 && slices.ContainsFunc(w.topics, func(t *topic) bool { return len(w.onBothClusters(t)) > 0 }) {
		time.Sleep(time.Minute)
		// A new leader starts the minute again. If processes are killed during a rebalance, its election takes several
		// session timeouts, which settleTime does not cover.
		time.Sleep(time.Until(w.lastElection().Add(time.Minute + statusAge)))
	}
}

// checkMembersReported checks that the status reports a group that processes each record on both clusters.
func (w *world) checkMembersReported(t *topic, route *routeStatus) {
	if twice := w.onBothClusters(t); len(twice) > 0 && w.settled && !slices.Contains(route.limits, groupOnBothClusters) {
		w.violate(4, "group-on-both-clusters-not-reported", t, "%v run on both clusters, and the route is %s", twice, route.failover)
	}
}

// checkMembersAtFailback checks that a failback does not feed the consumers that have started again with their old site.
func (w *world) checkMembersAtFailback(t *topic, c *cutover) {
	twice := w.onBothClusters(t)
	if len(twice) > 0 && !slices.Contains(w.accepted, groupOnBothClusters) {
		w.violateAt(3, "failback-despite-group-on-both-clusters", flaw{topic: t, cutover: c},
			"%v now process each record on both clusters", twice)
	}
}

// checkMovedGroups checks that a group that already runs on the standby does not block a failover.
func (w *world) checkMovedGroups(s selection, result cutoverResult) {
	if !s.topic.active.down || result.disturbed {
		return
	}
	for _, blocker := range result.blockers {
		for _, group := range blocker.Subjects {
			stays := func(t *topic) bool { return t.groups[group].started && !w.runsOn(t.active.other, group, t) }
			moved := w.runsOn(s.topic.active.other, group, s.topic) && !slices.ContainsFunc(w.selected(s), stays)
			if moved && groupBlockers.MatchString(blocker.Code) {
				w.violate(5, "moved-group-blocks-failover/"+blocker.Code, s.topic, "%s", result.output)
			}
		}
	}
}
