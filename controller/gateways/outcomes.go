package gateways

import (
	"fmt"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/status"
)

// The values of clientswitch.Move.Outcome.
const (
	continues     = "continues"
	rejoins       = "rejoins"
	mayRepeat     = "may_repeat"
	reinitializes = "reinitializes"
	unknown       = "unknown"
	mayLose       = "may_lose"
	needsRestart  = "needs_restart"
	blocks        = "blocks"
)

// severity orders the outcomes from best to worst. A client with the outcome unknown may not work at all, so that
// outcome is worse than those with which a client keeps running.
func severity(result string) int {
	return slices.Index([]string{continues, rejoins, mayRepeat, reinitializes, unknown, mayLose, needsRestart, blocks}, result)
}

// A client can use any number of topics, groups and IDs, so everything that a plan stores about them has a limit.
const (
	maxReasons  = 6    // the sentences of an outcome
	maxSubjects = 1000 // the items of a finding
	// maxMovesBytes holds about 3,000 ordinary clients. A plan is compressed and stored several times while the clients are
	// paused. With random names, this size already takes a quarter of the chunks that all finished plans may keep.
	maxMovesBytes = 1 << 20
)

// outcomes is the part of CheckSwitch that concerns the clients, their groups and their topics.
func outcomes(clients *Clients) (found finding.Set, moves []clientswitch.Move) {
	observed := clients.observed
	for _, group := range observe.GroupsIn(observed.Groups, observed.Selects) {
		if clients.cutover.Drained && group.Problem == groupsync.ActiveOnTarget {
			found.AddGroup(finding.Of(status.GroupActiveOnTarget), group.Group, "")
		}
	}

	changed := map[string]string{} // why a topic is not the same on both clusters
	for _, p := range observed.Partitions {
		count := max(int(observed.Topics[p.Topic].Partitions), len(observed.Source.Topics[p.Topic].Partitions))
		switch to := observed.TargetOf(p); {
		case to.Topic != p.Topic:
			changed[p.Topic] = "is mirrored as " + to.Topic
		case to != p || len(observed.Target.Topics[p.Topic].Partitions) > count:
			changed[p.Topic] = "has other partitions on " + clients.cutover.Target
		}
	}
	differing, shifted := checkOffsets(clients)
	found = append(found, differing...)

	facts := clients.groupFacts()
	counts := map[finding.Reason]int{}
	for _, client := range clients.list {
		one := &outcome{all: clients, groups: facts, counts: counts, Client: client, Outcome: continues}
		for _, entry := range clients.surveyEntries[client.Identity()] {
			admission{one, entry}.check()
		}
		if client.Incomplete {
			one.note(unknown, "Its gateway has not recorded everything that it uses, because of a size limit.")
		}
		if len(client.Produces)+len(client.Consumes)+len(client.Members)+len(client.Commits) == 0 {
			one.note(unknown, "Its gateway has not seen it write or read a topic, so its topics and ACLs were not checked.")
		}
		one.checkTopics(changed)
		one.checkShifted(shifted)
		one.checkPositions()
		one.checkMembers()
		one.checkCommits()
		one.checkProducer()
		found = append(found, one.found...)
		moves = append(moves, one.result())
	}
	return found, moves
}

// limitMoves keeps the worst outcomes, and warns of the omitted ones.
func limitMoves(moves []clientswitch.Move) (kept []clientswitch.Move, found finding.Set) {
	slices.SortStableFunc(moves, func(a, b clientswitch.Move) int { return severity(b.Outcome) - severity(a.Outcome) })
	kept, omitted := clientswitch.Fit(moves, maxMovesBytes, func(m *clientswitch.Move) *clientswitch.Client { return &m.Client })
	if len(omitted) > 0 {
		found.Add(finding.Of(status.ClientListIncomplete),
			fmt.Sprintf("%d more clients were checked but are not listed; their worst outcome is %s", len(omitted), omitted[0].Outcome))
	}
	return kept, found
}

// outcome collects what a switch means for one client. Several applications can share the identity of a client, so one
// application's topics or groups must never improve the outcome.
type outcome struct {
	clientswitch.Move

	all    *Clients
	groups *groupFacts
	counts map[finding.Reason]int // the items of all clients

	found     finding.Set
	reasons   []explanation // the worst first
	shortened bool
}

type explanation struct{ result, sentence string }

// note adds a sentence, and keeps the worse of two results.
func (o *outcome) note(result, sentence string) {
	if slices.Contains(o.reasons, explanation{result, sentence}) {
		return
	}
	o.reasons = append(o.reasons, explanation{result, sentence})
	slices.SortStableFunc(o.reasons, func(a, b explanation) int { return severity(b.result) - severity(a.result) })
	o.Outcome = o.reasons[0].result
	if len(o.reasons) > maxReasons {
		o.reasons = o.reasons[:maxReasons]
		o.shortened = true
	}
}

// result returns the move without the lists that only the checks need.
func (o *outcome) result() clientswitch.Move {
	var sentences []string
	for _, one := range o.reasons {
		sentences = append(sentences, one.sentence)
	}
	if o.shortened {
		sentences = append(sentences, "Further reasons are omitted.")
	}
	move := o.Move
	move.Detail = strings.Join(sentences, " ")
	move.Requests = nil
	move.Closed = nil
	return move
}

// block adds a fact, and notes that the client blocks the switch. If the fact only warns, the client gets the given result
// instead.
func (o *outcome) block(reason finding.Reason, scope status.Scope, subject, result, sentence string) {
	if scope != status.ScopeResource {
		reason = o.unlessClosed(reason, subject)
	}
	fact := finding.Fact{Reason: reason, Scope: scope, Subject: subject, Detail: clientName(&o.Client)}
	stops := o.all.cutover.Policy.EffectOf(&fact) != finding.Warns
	fact.Resolved = stops && o.all.cutover.inRunningFailover()

	listed := func(known finding.Fact) bool { return known.Subject == subject && known.Reason == fact.Reason }
	if o.counts[fact.Reason] < maxSubjects && !slices.ContainsFunc(o.found, listed) {
		o.counts[fact.Reason]++
		o.found = append(o.found, fact)
	}
	if stops && !fact.Resolved {
		result = blocks
	}
	o.note(result, sentence)
}

// unlessClosed returns the case "closed" of a reason if no open connection uses a name.
func (o *outcome) unlessClosed(reason finding.Reason, name string) finding.Reason {
	if o.StillUses(name) || o.all.cutover.Forced { // no client has a connection while the source is down
		return reason
	}
	return reason.In(status.CaseClosed)
}

// ofClient returns the reason for a problem that would stop a client on the standby.
func ofClient(code status.Code) finding.Reason { return finding.Of(code).In(status.CaseClient) }

// checkTopics checks that the standby has the topics of the client. Any client can use a topic that was never mirrored,
// so a failover only warns of that. A changed topic blocks a failover too, and so does a copy that is not part of the plan.
// Their offsets are not compared, so a consumer could skip records without an error.
func (o *outcome) checkTopics(changed map[string]string) {
	reason := finding.Of(status.TopicNotMoved)
	if o.all.view.Hold != nil {
		reason.Case = status.CaseDuringHold
	}
	for _, name := range topicsInUse(&o.Client) {
		switch {
		case changed[name] != "":
			o.block(reason, status.ScopeTopic, name, needsRestart, "Topic "+name+" "+changed[name]+".")
		case o.all.cutover.Forced && absentOnTarget(o.all.observed, name): // a promote waits until the topic is copied
			sentence := "Topic " + name + " does not exist on " + o.all.cutover.Target + "."
			o.block(reason.In(status.CaseNoCopy), status.ScopeTopic, name, needsRestart, sentence)
		case o.all.cutover.Moves(name) || o.all.deleted[name]:
		case o.all.cutover.Forced && !o.all.cutover.mayHaveOldCopy(name):
			o.block(reason.In(status.CaseNoCopy), status.ScopeTopic, name, needsRestart, "Topic "+name+" has no copy.")
		default:
			o.block(reason, status.ScopeTopic, name, needsRestart, "Topic "+name+" does not move with the cutover.")
		}
	}
}

// absentOnTarget reports whether the target of a mirrored topic was deleted, or has not been created yet.
func absentOnTarget(observed *observe.Observation, name string) bool {
	return observed.Selects(name) && logscan.IsMissing(observed.Target.Topics[name].Err)
}

// checkPositions checks a consumer in a failover, when its position can be beyond the end of the standby's log. A group
// membership proves nothing: the Fetch requests may come from another application with the same identity, and the members of
// several libraries fetch before they rejoin.
func (o *outcome) checkPositions() {
	if len(o.Consumes) > 0 && o.all.cutover.Forced && !clientswitch.ValidatesPosition(o.Software) {
		o.note(needsRestart, "It is not known to validate its position (KIP-320), so it can skip records or start from the beginning.")
	}
}

func (o *outcome) checkMembers() {
	waitsForAssignment := awaitsAssignment.MatchString(o.Software)
	readsRecords := slices.ContainsFunc(o.Consumes, func(topic string) bool { return o.groups.hasRecords[topic] })
	mayKeepPartitions := o.all.cutover.Policy.Accepted.Covers(status.GroupKeepsPartitions)
	for _, member := range o.Members {
		switch group := member.Group; {
		case member.Protocol == clientswitch.ProtocolShare || member.Protocol == clientswitch.ProtocolStreams:
			o.block(ofClient(status.GroupNotHandedOff), status.ScopeGroup, group, needsRestart,
				"The "+member.Protocol+" group "+group+" cannot be moved.")
		case !o.all.cutover.Drained:
			o.note(mayRepeat, "It rejoins group "+group+" at the offsets that the other cluster has.")
		case o.groups.lacksCommit[group], readsRecords && !o.groups.synced[group]:
			o.note(mayRepeat,
				"Group "+group+" has no committed offset in a partition with records, and would read it from the start.")
		case mayKeepPartitions && !o.groups.released[[2]string{group, member.ID}]:
			o.note(mayRepeat,
				"Unless it releases its partitions in group "+group+", it repeats the records after its last commit.")
		case !waitsForAssignment:
			o.note(mayRepeat, "Its library may fetch before it rejoins group "+group+", and then repeats some records.")
		default:
			o.note(rejoins, "It rejoins group "+group+".")
		}
	}
}

func (o *outcome) checkCommits() {
	for _, group := range GroupsInUse([]clientswitch.Client{o.Client}, nil, nil) {
		switch effect := o.all.cutover.Effects[group]; {
		case o.all.cutover.GroupsUnknown:
			o.note(mayLose, "It is unknown where group "+group+" resumes, so it may skip records.")
		case o.all.view.Hold == nil: // a running group is ahead of its synced offsets
		case effect.Skips != 0:
			o.note(mayLose, "Group "+group+" can skip records.")
		case effect.Repeats != 0:
			o.note(mayRepeat, "Group "+group+" can repeat records.")
		}

		_, unsynced := slices.BinarySearch(o.all.unsynced, group)
		if len(o.Consumes)+len(o.Commits) == 0 || !unsynced {
			continue
		}
		o.block(ofClient(status.GroupNotSelected), status.ScopeGroup, group, mayLose,
			"Group "+group+" is not synced, so its auto.offset.reset decides whether it repeats or skips records.")
	}
}

func (o *outcome) checkProducer() {
	if len(o.TransactionalIDs) > 0 {
		o.note(reinitializes, "Its next transaction fails, and the application must create a new producer. "+
			"With librdkafka, an abort is enough.")
		if o.all.cutover.Forced && dropsTransactionRequests.MatchString(o.Software) {
			o.note(needsRestart, "Its library can hang in a transaction after it has failed to connect to the coordinator.")
		}
	}
	switch {
	case slices.Contains(o.ProducerIDs, -1):
		o.note(mayRepeat, "It is not idempotent, so a batch that it retries can be stored twice. Without retries, its sends fail.")
	case len(o.Produces) > 0 && o.all.cutover.Forced:
		o.note(mayRepeat, "A batch that it retries can be stored twice.")
	case slices.ContainsFunc(o.Produces, func(topic string) bool { return o.all.cutover.TooManyProducers[topic] }):
		o.note(mayRepeat, "Its topic has too many producers, so a batch that it retries can be stored twice.")
	}
	if o.Software == "" && slices.ContainsFunc(o.ProducerIDs, func(id int64) bool { return id >= 0 }) {
		o.note(continues, "Its library is unknown. KafkaJS has a bug that is independent of the switch: "+
			"concurrent sends can lose records whenever a connection closes.")
	}
	if o.NoAcks {
		o.block(finding.Of(status.ProducerWithoutAcks), status.ScopeResource, o.Host, mayLose,
			"It uses acks=0, so it loses the records that it sends while it is paused.")
	}
}
