package gateways

import (
	"regexp"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/controller/cutover/finding"
	"github.com/causeway-mirror/causeway/controller/cutover/observe"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/status"
)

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

// validatesPosition matches the software that is known to implement KIP-320: Java, franz-go, and librdkafka from 2.1.
var validatesPosition = regexp.MustCompile(`^(apache-kafka-java|kgo) |(rdkafka[ -]|^confluent-kafka-(go|dotnet) )v?(2\.[1-9]|[3-9]\.)`)

// outcomes is the part of CheckSwitch that concerns the clients, their groups and their topics.
func outcomes(clients *Clients) (found finding.Set, moves []clientswitch.Move) {
	observed := clients.observed
	found = checkSurveyed(clients.view)
	for _, group := range observe.GroupsIn(observed.Groups, observed.Selects, false) {
		if clients.cutover.Drained && group.Problem == groupsync.ActiveOnTarget {
			found.AddGroup(finding.Waits.On(status.GroupActiveOnTarget).UnlessAccepted(), group.Group, "")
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

	for _, client := range clients.list {
		one := &outcome{all: clients, Move: clientswitch.Move{Client: client, Outcome: continues}}
		one.checkTopics(changed)
		one.checkShifted(shifted)
		one.checkPositions()
		one.checkMembers()
		one.checkCommits()
		one.checkProducer()
		found = append(found, one.found...)
		moves = append(moves, one.Move)
	}
	return found, moves
}

// outcome collects what a switch means for one client.
type outcome struct {
	clientswitch.Move

	all   *Clients
	found finding.Set
}

// note adds a sentence, and keeps the worse of two results.
func (o *outcome) note(result, sentence string) {
	order := []string{continues, rejoins, mayRepeat, reinitializes, mayLose, needsRestart, blocks}
	o.Outcome = order[max(slices.Index(order, o.Outcome), slices.Index(order, result))]
	if !strings.Contains(o.Detail, sentence) {
		o.Detail = strings.TrimSpace(o.Detail + " " + sentence)
	}
}

// block adds a blocker. If it is accepted or ignored, or if the client has disconnected, the client gets the given
// result instead.
func (o *outcome) block(rule finding.Rule, scope status.Scope, subject, result, sentence string) {
	if o.Connections == 0 && !o.all.cutover.Forced { // no client has a connection while the source is down
		rule = finding.Warns.On(rule.Code)
	}
	if rule.Acceptable && status.Ignored(o.all.ignored, rule.Code.Of(scope, subject, "")) {
		rule = finding.Warns.On(rule.Code)
	}
	o.found.AddSubject(rule, scope, subject, clientName(&o.Client))
	if rule.EffectWith(o.all.cutover.Accepted) != finding.Warns {
		result = blocks
	}
	o.note(result, sentence)
}

// needsOldCluster returns the rule for a problem that an operator cannot resolve without the old cluster.
func (o *outcome) needsOldCluster(code status.Code) finding.Rule {
	if o.all.cutover.Forced {
		return finding.Warns.On(code).UnlessAccepted()
	}
	return finding.Fails.On(code).UnlessAccepted()
}

// checkTopics checks that the standby has the topics of the client. Any client can use a topic that was never mirrored,
// so a failover only warns of that. A changed topic or an old copy blocks a failover too. Their offsets are not compared,
// so a consumer could skip records without an error.
func (o *outcome) checkTopics(changed map[string]string) {
	rule := finding.Refuses.On(status.TopicNotMoved).UnlessAccepted()
	if o.all.view.Hold != nil {
		rule.Effect = finding.Fails
	}
	for _, name := range topicsInUse(&o.Client) {
		switch {
		case changed[name] != "":
			o.block(rule, status.ScopeTopic, name, needsRestart, "Topic "+name+" "+changed[name]+".")
		case o.all.cutover.Forced && absentOnTarget(o.all.observed, name): // a promote waits until the topic is copied
			sentence := "Topic " + name + " does not exist on " + o.all.cutover.Target + "."
			o.block(finding.Warns.On(rule.Code), status.ScopeTopic, name, needsRestart, sentence)
		case o.all.cutover.Moves(name) || o.all.deleted[name]:
		case o.all.cutover.Forced && !o.all.cutover.mayHaveOldCopy(name):
			o.block(finding.Warns.On(rule.Code), status.ScopeTopic, name, needsRestart, "Topic "+name+" has no copy.")
		default:
			o.block(rule, status.ScopeTopic, name, needsRestart, "Topic "+name+" is not mirrored.")
		}
	}
}

// absentOnTarget reports whether the target of a mirrored topic was deleted, or has not been created yet. A failover
// creates only the topics that a rebuild has deleted, because it cannot read the settings of the others.
func absentOnTarget(observed *observe.Observation, name string) bool {
	if !observed.Selects(name) || !logscan.IsMissing(observed.Target.Topics[name].Err) {
		return false
	}
	return !observed.Promotions.Rebuilds[name].CanCreateTarget()
}

// checkPositions checks a consumer. A group member reads its committed offsets when it rejoins, but any other consumer
// continues at the offset that it has in memory.
func (o *outcome) checkPositions() {
	member := len(o.Members) > 0
	for _, members := range o.all.members { // a gateway that has just started has seen no heartbeat yet
		member = member || slices.ContainsFunc(members, func(m groups.Member) bool {
			return m.ClientID == o.ClientID && !o.all.surveyed(m.ID)
		})
	}

	if len(o.Consumes) > 0 && !member && o.all.cutover.Forced && !validatesPosition.MatchString(o.Software) {
		o.note(needsRestart,
			"It reads outside a group and is not known to validate its position (KIP-320), so it can skip records.")
	}
}

func (o *outcome) checkMembers() {
	for _, member := range o.Members {
		switch group := member.Group; {
		case member.Protocol == clientswitch.ProtocolShare || member.Protocol == clientswitch.ProtocolStreams:
			o.block(o.needsOldCluster(status.GroupNotHandedOff), status.ScopeGroup, group, needsRestart,
				"The "+member.Protocol+" group "+group+" is not handed off.")
		case member.Protocol == clientswitch.ProtocolConsumer && o.all.classicOnly:
			o.block(o.needsOldCluster(status.GroupProtocolUnsupported), status.ScopeGroup, group, needsRestart,
				"The standby lacks the protocol of group "+group+".")
		case !o.all.cutover.Drained:
			o.note(mayRepeat, "It rejoins group "+group+" at the offsets that the other cluster has.")
		case o.all.lacksCommit(group):
			o.note(mayRepeat,
				"Group "+group+" has no committed offset in a partition with records, and would read it from the start.")
		case slices.Contains(o.all.cutover.Accepted, status.GroupKeepsPartitions) && o.all.keepsPartitions(member):
			o.note(mayRepeat,
				"It has not released its partitions in group "+group+", so it repeats the records after its last commit.")
		default:
			o.note(rejoins, "It rejoins group "+group+".")
		}
	}
}

func (o *outcome) checkCommits() {
	for _, group := range GroupsInUse([]clientswitch.Client{o.Client}, nil, nil) {
		switch effect := o.all.cutover.Effects[group]; {
		case o.all.view.Hold == nil: // a running group is ahead of its synced offsets
		case effect.Skips != 0:
			o.note(mayLose, "Group "+group+" can skip records.")
		case effect.Repeats != 0:
			o.note(mayRepeat, "Group "+group+" can repeat records.")
		}

		if o.all.cutover.Back || len(o.Consumes)+len(o.Commits) == 0 || !slices.Contains(o.all.unsynced, group) {
			continue
		}
		o.block(o.needsOldCluster(status.GroupNotSelected), status.ScopeGroup, group, mayRepeat,
			"Group "+group+" is not synced, so its auto.offset.reset decides whether it repeats or skips records.")
	}
}

func (o *outcome) checkProducer() {
	switch {
	case len(o.TransactionalIDs) > 0:
		o.note(reinitializes, "Its next transaction fails, and the application must create a new producer. "+
			"With librdkafka, an abort is enough.")
	case len(o.Produces) > 0 && o.all.cutover.Forced:
		o.note(mayRepeat, "A batch that it retries can be stored twice.")
	case slices.Contains(o.ProducerIDs, -1):
		o.note(mayRepeat, "It is not idempotent, so a batch that it retries can be stored twice.")
	}
	if o.NoAcks {
		o.block(finding.Warns.On(status.ProducerWithoutAcks), status.ScopeResource, o.Host, mayLose,
			"It uses acks=0, so it loses the records that it sends during the hold.")
	}
	if o.SASL {
		o.note(continues, "Its SASL credentials must be valid on both clusters, which was not checked.")
	}
}
