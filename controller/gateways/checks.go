package gateways

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/finding"
	"github.com/causeway-mirror/causeway/controller/cutover/observe"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// problemConditions returns a condition for each gateway that cannot take part in a switch.
func problemConditions(view *View) (all []status.Condition) {
	for _, gateway := range view.List("") {
		code := status.GatewayMisconfigured
		if gateway.State == Unresponsive {
			code = status.GatewayUnresponsive
		}
		if len(gateway.Problems) > 0 {
			all = append(all, code.Of(status.ScopeResource, gateway.ID, strings.Join(slices.Compact(gateway.Problems), "; ")))
		}
	}
	return all
}

// checkUsable lists the gateways that are unresponsive or misconfigured.
func checkUsable(view *View) (found finding.Set) {
	for _, problem := range problemConditions(view) {
		rule := finding.Refuses.On(problem.Code)
		rule.Acceptable = problem.Code == status.GatewayUnresponsive
		found.AddCondition(rule, &problem)
	}
	return found
}

func checkSurveyed(view *View) (found finding.Set) {
	found.AddResources(finding.Refuses.On(status.GatewayUnresponsive), view.Unsurveyed(), "it has not listed its clients")
	return found
}

// CheckSwitch returns the blockers of a switch, and what the switch means for each client.
func CheckSwitch(clients *Clients) (finding.Set, []clientswitch.Move) {
	found := checkUsable(clients.view)
	found.AddResources(finding.Warns.On(status.GatewayUnverified), clients.view.Unverified(), "")
	found.AddResources(finding.Warns.On(status.GatewayIDShared), clients.view.SharedIDs(), "")
	ofClients, moves := outcomes(clients)
	return append(found, ofClients...), moves
}

// CheckUnused checks that no client of a gateway uses the topics of a plan that does not move the clients.
func CheckUnused(view *View, observed *observe.Observation, move Move) finding.Set {
	found := slices.Concat(checkUsable(view).Without(status.GatewayMisconfigured), checkSurveyed(view))
	found = append(found, Users(finding.Refuses.On(status.TopicUsedByGateway), view, observed, move)...)
	found.AddResources(finding.Refuses.On(status.GatewayClientsUnknown).UnlessAccepted(), view.MayLackClients(), "")
	return found
}

// Users lists the clients that use the observed topics. The blocker of a client without a connection is acceptable.
// Such a client may have stopped, but it may also be waiting for a cluster that is down.
func Users(connected finding.Rule, view *View, observed *observe.Observation, move Move) (found finding.Set) {
	for _, client := range withTopicNames(view.Clients(), observed, move) {
		rule := connected
		if client.Connections == 0 && rule.Effect != finding.Warns {
			rule.Acceptable = true
		}
		for _, name := range topicsInUse(&client) {
			if observed.Selects(name) {
				found.AddTopic(rule, name, clientName(&client))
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
			if client.Connections > 0 {
				member.Released = true // so that Unreleased returns only the other members
				connected = append(connected, member)
			}
		}
	}
	direct := finding.Waits.On(status.GroupBypassesGateway).UnlessAccepted()
	for _, member := range Unreleased(connected, clients.members) {
		found.AddGroup(direct, member.Group, "member "+member.ID)
	}
	if clients.membersErr != nil {
		found.Add(direct, clients.membersErr.Error())
	}
	return found
}

func bypassingProducers(clients *Clients, writes Writes) (found finding.Set) {
	known := producerIDs(clients.list)
	since := clients.view.ObservedSince()
	unknown := finding.Warns.On(status.GatewayBypassed)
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
			found.AddPartition(unknown, latest.partition, "a transaction of "+producer+" has recently ended")
		case !listed && latest.at.After(since):
			found.AddPartition(finding.Refuses.On(status.GatewayBypassed).UnlessAccepted(), latest.partition,
				producer+" at "+latest.at.UTC().Format(time.RFC3339))
		case !listed:
			found.AddPartition(unknown, latest.partition, producer+" wrote before a gateway started or stopped")
		case by.id < 0:
			found.AddPartition(unknown, latest.partition, "producers without idempotence cannot be distinguished")
		}
	}
	return found
}

// CheckTransactions waits for the open transactions of a hold, and returns their producers, sorted. It combines the
// producer state of the partitions with the reports, because the connections of one producer can use several gateways.
func CheckTransactions(
	view *View, producers map[route.Partition][]wire.ActiveProducer,
) (finding.Set, []clientswitch.Producer) {
	var found finding.Set
	unfinished := finding.Waits.On(status.OpenTransaction)
	open := map[clientswitch.Producer]bool{}
	for _, p := range slices.SortedFunc(maps.Keys(producers), route.Partition.Compare) {
		for _, producer := range producers[p] {
			if producer.InTransaction {
				open[clientswitch.Producer{ID: producer.ID, Epoch: producer.Epoch}] = true
				found.AddPartition(unfinished, p, fmt.Sprintf("producer ID %d", producer.ID))
			}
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
