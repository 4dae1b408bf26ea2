package gateways

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// problemConditions returns the conditions of the given instances that cannot take part in a switch. An instance can
// have both codes, because accepting one risk must not accept the other.
func problemConditions(view *View, instances []*contact) (all []status.Condition) {
	add := func(code status.Code, c *contact, reasons []string) {
		if len(reasons) > 0 {
			all = append(all, code.Of(status.ScopeResource, c.ID, strings.Join(reasons, "; ")))
		}
	}
	for _, c := range view.oldestFirst(instances) {
		add(status.GatewayUnresponsive, c, view.whyUnresponsive(c))
		add(status.GatewayMisconfigured, c, view.whyMisconfigured(c))
	}
	return all
}

// withProblem lists the gateways for which problemConditions has the code of a reason.
func withProblem(view *View, problem finding.Reason) (found finding.Set) {
	usable := slices.DeleteFunc(view.instances(), view.claimsLoss)
	for _, condition := range problemConditions(view, usable) {
		if condition.Code == problem.Code {
			found.AddCondition(problem, &condition)
		}
	}
	return found
}

// checkResponsive lists the gateways that do not report, or that have not listed their clients.
func checkResponsive(view *View) finding.Set {
	reason := finding.Of(status.GatewayUnresponsive)
	found := withProblem(view, reason)
	found.AddResources(reason, view.Unsurveyed(), "it has not listed its clients")
	return found
}

// checkConfigured lists the gateways that are misconfigured. resolved is finding.Reason.Resolved.
func checkConfigured(view *View, resolved bool) finding.Set {
	reason := finding.Reason{Code: status.GatewayMisconfigured, Resolved: resolved}
	found := withProblem(view, reason)
	found.AddResources(reason, union(view.aheadOfState(true), view.where(view.claimsLoss)), lostState)
	return found
}

// CheckMissing lists the unregistered gateways that may still forward to the old cluster. The switch that ends the
// given generation does not wait for them.
func CheckMissing(view *View, generation int32) (found finding.Set) {
	var removed, replaced []string
	omitted := false
	for _, absent := range view.Missing {
		switch {
		case absent.ID == others: // no command can name it
			omitted = true
		case absent.ReplacedIn == nil:
			removed = append(removed, absent.ID)
		case *absent.ReplacedIn >= generation:
			replaced = append(replaced, absent.ID)
		}
	}
	for instance := range view.superseded() { // the next write stores them
		if r := view.Instances[instance]; r.State == "" {
			replaced = append(replaced, r.ID)
		}
	}

	reason := finding.Of(status.GatewayMissing)
	found.AddResources(reason, union(replaced, nil), "another process has taken its ID, and only its `--state` could prove a restart")
	found.AddResources(reason, union(removed, nil), "it was removed while it was unresponsive, and has not returned")
	found.AddResources(reason, view.aheadOfState(false), "it reports a client switch that the route's state lacks, without proof")
	if omitted {
		found.Add(reason, "more gateways were removed than can be listed; the ID '*' selects all of them")
	}
	if len(view.Instances) >= maxInstances {
		found.Add(reason, fmt.Sprintf("the route has %d gateways, so no further gateway can register", maxInstances))
	}
	return found
}

// CheckSwitch returns the blockers of a switch, and what the switch means for each client.
func CheckSwitch(clients *Clients) (finding.Set, []clientswitch.Move) {
	found, moves := checkSwitch(clients)
	moves, omitted := limitMoves(moves)
	for i := range moves {
		moves[i].Client = shownClient(moves[i].Client)
	}
	return append(found, omitted...), moves
}

func checkSwitch(clients *Clients) (finding.Set, []clientswitch.Move) {
	var found finding.Set
	running := clients.cutover.inRunningFailover()
	if !running { // the hold finds the gateways that do not respond
		found = checkResponsive(clients.view)
	}
	found = append(found, checkConfigured(clients.view, running)...)
	found.AddResources(finding.Of(status.GatewayUnverified), clients.view.Unverified(), "")
	found.AddResources(finding.Of(status.GatewayIDShared), clients.view.SharedIDs(), "")
	found = append(found, checkListComplete(clients.view)...)
	ofClients, moves := outcomes(clients)
	return append(found, ofClients...), moves
}

// CheckUnused checks that no client of a gateway uses the topics of a plan that does not move the clients.
func CheckUnused(view *View, observed *observe.Observation) finding.Set {
	found := checkResponsive(view)
	found = append(found, Users(finding.Of(status.TopicUsedByGateway), view, observed, Move{})...)
	found.AddResources(finding.Of(status.GatewayClientsUnknown), view.MayLackClients(), "")
	return found
}

// Users lists the clients that use the observed topics. That includes a client without a connection, which may be waiting
// for a cluster that is down.
func Users(reason finding.Reason, view *View, observed *observe.Observation, move Move) (found finding.Set) {
	for _, client := range topicNamer(observed, move)(view.Clients()) {
		for _, name := range topicsInUse(&client) {
			if observed.Selects(name) {
				found.AddTopic(reason, name, clientName(&client))
			}
		}
	}
	return found
}

// CheckBypass lists the producers and the group members that no gateway knows.
func CheckBypass(clients *Clients, writes Writes) finding.Set {
	found := bypassingProducers(clients, writes)

	var connected []clientswitch.Member
	for _, client := range clients.list {
		for _, member := range client.Members {
			if client.StillUses(member.ID) {
				member.Released = true // so that Unreleased returns only the other members
				connected = append(connected, member)
			}
		}
	}
	direct := finding.Of(status.GroupBypassesGateway)
	for _, member := range Unreleased(connected, clients.members) {
		found.AddGroup(direct, member.Group, "member "+shownMemberID(member.ID))
	}
	if clients.membersErr != nil {
		found.Add(direct, clients.membersErr.Error())
	}
	return found
}

func bypassingProducers(clients *Clients, writes Writes) (found finding.Set) {
	known := producerIDs(clients.list)
	since := clients.view.ObservedSince()
	unproven := finding.Of(status.GatewayBypassed).In(status.CaseUnproven)
	writers := slices.SortedFunc(maps.Keys(writes), func(a, b writer) int {
		return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.id, b.id))
	})
	for _, by := range writers {
		producer := fmt.Sprint("producer ID ", by.id)
		listed := known[by.id]
		if by.id < 0 {
			producer = "a producer without idempotence"
			listed = slices.ContainsFunc(clients.list, func(c clientswitch.Client) bool {
				return slices.Contains(c.ProducerIDs, -1) && slices.Contains(c.Produces, by.topic)
			})
		}
		switch latest := writes[by]; {
		case latest.at.Before(clients.view.SwitchedAt): // the cluster was active in an earlier generation
		case !listed && latest.ended:
			found.AddPartition(unproven, latest.partition, "a transaction of "+producer+" has recently ended")
		case !listed && latest.at.After(since):
			found.AddPartition(finding.Of(status.GatewayBypassed), latest.partition,
				producer+" at "+latest.at.UTC().Format(time.RFC3339))
		case !listed:
			found.AddPartition(unproven, latest.partition, producer+" wrote before a gateway started or stopped")
		case by.id < 0:
			found.AddPartition(unproven, latest.partition, "producers without idempotence cannot be distinguished")
		}
	}
	return found
}

// How long a member gets to release its partitions if the operator has accepted that it keeps them. A member learns of
// the hold with its next heartbeat. The default interval is 3 seconds in the classic protocol, and 5 seconds with KIP-848.
const (
	classicReleaseTime  = 4 * time.Second
	consumerReleaseTime = 5750 * time.Millisecond
)

// CheckReleased lists the members that have not released their partitions in a hold of the given age. described and
// err are the result of Cluster.Members.
func CheckReleased(view *View, described map[string][]groups.Member, err error, age time.Duration) (found finding.Set) {
	reported, _ := view.InHold()
	unreleased := Unreleased(reported, described)
	slowGroups := map[string]bool{}
	for _, member := range reported {
		slowGroups[member.Group] = slowGroups[member.Group] || member.Protocol == clientswitch.ProtocolConsumer
	}
	slow := slices.ContainsFunc(unreleased, func(m clientswitch.Member) bool { return slowGroups[m.Group] })

	reason := finding.Of(status.GroupKeepsPartitions)
	if age <= classicReleaseTime || slow && age <= consumerReleaseTime {
		reason.Case = status.CaseJustAsked
	}
	for _, member := range unreleased {
		found.AddGroup(reason, member.Group, "member "+shownMemberID(member.ID))
	}
	for _, id := range view.where(func(c *contact) bool { return c.MembersOmitted }) {
		claimed := reason // no coordinator confirms this claim, so a plan that distrusts its gateways does not wait for it
		if view.Hold != nil && view.Hold.MayExcludeLate {
			claimed = finding.Of(status.GroupKeepsPartitions)
		}
		found.Add(claimed, "gateway "+id+" has more members than it can report")
	}
	if err != nil {
		found.Add(reason, err.Error())
	}
	return found
}

// CheckTransactions lists the open transactions of a hold with the reason unfinished, and returns their producers,
// sorted. It combines the producers that the cluster shows in a transaction with the reports, which also cover the topics
// that are not mirrored.
func CheckTransactions(
	view *View, producers map[route.Partition][]clientswitch.Producer, unfinished finding.Reason,
) (finding.Set, []clientswitch.Producer) {
	var found finding.Set
	open := map[clientswitch.Producer]bool{}
	for _, p := range slices.SortedFunc(maps.Keys(producers), route.Partition.Compare) {
		for _, producer := range producers[p] {
			open[producer] = true
			found.AddPartition(unfinished, p, fmt.Sprintf("producer ID %d", producer.ID))
		}
	}
	_, reported := view.InHold()
	for _, transaction := range reported {
		open[transaction.Producer] = true
		found.Add(unfinished, "transactional ID "+transaction.TransactionalID)
	}
	return found, slices.SortedFunc(maps.Keys(open), func(a, b clientswitch.Producer) int {
		return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.Epoch, b.Epoch))
	})
}
