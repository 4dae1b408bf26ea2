package gateways

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// policyOf returns the policy of a promote or a failover that accepts the risks of some reasons.
func policyOf(move Move, accepted ...status.Code) finding.Policy {
	policy := finding.Policy{Procedure: status.InPromote, Accepted: status.RisksOf(accepted...)}
	if move.Forced {
		policy.Procedure = status.InFailover
	}
	return policy
}

func TestAcceptingOneRiskAcceptsNoOther(t *testing.T) {
	t.Parallel()
	orders := route.Partition{Topic: "orders"}
	blockers := func(move Move, accepted ...status.Code) (codes []status.Code) {
		observed := &observe.Observation{
			Topics: map[string]observe.Topic{"orders": {Target: "orders", Partitions: 1}}, Partitions: []route.Partition{orders},
			Checkpoints: map[route.Partition]*offsets.Checkpoint{orders: {Partition: orders, SourceOffset: 5, TargetOffset: 3}},
			Source:      &logscan.Snapshot{}, Target: &logscan.Snapshot{},
		}
		clients := surveyedClients(&View{}, observed, Cutover{Move: move, Policy: policyOf(move, accepted...), Moves: observed.Selects})
		clients.surveyEntries[clientswitch.Identity{ClientID: "member"}] = []surveyEntry{
			{standby: &clientswitch.Listener{}, client: clientswitch.Client{Requests: make([]clientswitch.Request, 1)}},
		}
		clients.members = map[string][]groups.Member{"direct": {{ID: "1"}}}
		clients.list = []clientswitch.Client{{ClientID: "member", Connections: 1, Members: []clientswitch.Member{
			{Group: "queue", Protocol: clientswitch.ProtocolShare}, {Group: "new", Protocol: clientswitch.ProtocolConsumer},
		}}}
		if move.Drained {
			observed.Checkpoints = nil // different offsets cannot be accepted
		} else {
			clients.list = append(clients.list, clientswitch.Client{ClientID: "assigned", Consumes: []string{"orders"}})
		}
		found, _ := CheckSwitch(clients)
		if move.Drained { // a failover does not read the source
			found = append(found, CheckBypass(clients, nil)...)
		}
		for _, blocker := range found.List(finding.Context{Policy: clients.cutover.Policy}, finding.Delays, finding.Fails) {
			codes = append(codes, blocker.Code)
		}
		return codes
	}

	for move, risks := range map[Move][]status.Code{
		{Drained: true}: {status.ProtocolUnsupported, status.GroupNotHandedOff, status.GroupBypassesGateway},
		{Forced: true}:  {status.OffsetsDiffer},
	} {
		require.Equal(t, risks, blockers(move, status.GroupActive, status.GroupKeepsPartitions))
		for i, accepted := range risks {
			require.Equal(t, slices.Concat(risks[:i], risks[i+1:]), blockers(move, accepted), accepted)
		}
	}
}

func TestFailoverDoesNotPromiseThatAClientContinuesWithoutItsTopic(t *testing.T) {
	t.Parallel()
	observed := &observe.Observation{
		Topics:     map[string]observe.Topic{"orders": {Target: "orders", Partitions: 1}},
		Partitions: []route.Partition{{Topic: "orders"}},
		Promotions: &topicstate.Table{},
		Source:     &logscan.Snapshot{},
		Target:     &logscan.Snapshot{Topics: map[string]wire.TopicMetadata{"orders": {Err: kerr.UnknownTopicOrPartition}}},
	}
	clients := surveyedClients(&View{}, observed, Cutover{Forced: true, Policy: policyOf(Move{Forced: true}), Moves: observed.Selects})
	clients.list = []clientswitch.Client{{ClientID: "producer", Produces: []string{"orders"}}}

	found, moves := outcomes(clients)
	require.Equal(t, needsRestart, moves[0].Outcome)
	require.True(t, slices.ContainsFunc(found, func(item finding.Fact) bool {
		return item.Code == status.TopicNotMoved && clients.cutover.Policy.EffectOf(&item) == finding.Warns
	}))
}

func TestTransactionalProducerWithoutGatewayIsReportedInABusyPartition(t *testing.T) {
	t.Parallel()
	const direct, throughGateway, mirror, stopped = 1, 2, 3, 4
	now := time.Now()
	writes := Writes{} // the end of the log has none of their records
	writes.addEndedTransactions(map[route.Partition][]wire.ActiveProducer{{Topic: "orders"}: {
		{ID: direct, LastTimestamp: now.UnixMilli()},
		{ID: throughGateway, LastTimestamp: now.UnixMilli()},
		{ID: mirror, LastTimestamp: now.UnixMilli()},
		{ID: stopped, LastTimestamp: now.Add(-time.Hour).UnixMilli()},
	}}, now.Add(-bypassWindow), []int64{mirror})

	found := CheckBypass(&Clients{view: &View{}, list: []clientswitch.Client{{ProducerIDs: []int64{throughGateway}}}}, writes)
	require.Len(t, found, 1)
	require.Equal(t, finding.Warns, policyOf(Move{}).EffectOf(&found[0]))
	require.Contains(t, found[0].Detail, "producer ID 1 ")
}

func TestManyProducerIDsDisplaceNoSequenceOfAnotherTopic(t *testing.T) {
	t.Parallel()
	next := &Switch{Topics: map[string]clientswitch.MovedTopic{
		"flooded": {Sequences: make([]clientswitch.Sequence, maxSequences)},
		"orders":  {Sequences: make([]clientswitch.Sequence, 10)},
	}}
	require.Len(t, LimitSequences(next), 1)
	require.Len(t, next.Topics["orders"].Sequences, 10)
	require.Len(t, next.Topics["flooded"].Sequences, maxSequences-10)
}

// viewWith returns a view of one running gateway with some clients.
func viewWith(clients ...clientswitch.Client) *View {
	survey := &clientswitch.Survey{ObservedSeconds: time.Hour.Seconds(), Clients: clients}
	return &View{
		Instances: map[string]Registration{"1": {ID: "one"}},
		contacts:  contacts{"1": {Report: clientswitch.Report{ID: "one", Instance: "1", Survey: survey}}},
		anySurvey: true,
	}
}

func TestConnectedClientCannotPreventTheFailoverOfSomeTopics(t *testing.T) {
	t.Parallel()
	view := viewWith(clientswitch.Client{Connections: 1, Consumes: []string{"orders"}})
	observed := &observe.Observation{Topics: map[string]observe.Topic{"orders": {}}}
	found := CheckUnused(view, observed)
	require.True(t, found.Blocks(policyOf(Move{Forced: true})))
	require.False(t, found.Blocks(policyOf(Move{Forced: true}, status.TopicUsedByGateway)))
}

func TestListIsIncompleteWithoutTheGatewaysThatAreExcluded(t *testing.T) {
	t.Parallel()
	view := viewWith(clientswitch.Client{Connections: 1})
	view.Hold = &clientswitch.Hold{}
	require.Empty(t, checkListComplete(view))

	view.Instances["1"] = Registration{ID: "one", Excluded: true}
	view.Excluded = []string{"one"}
	require.Empty(t, view.Clients())
	require.True(t, checkListComplete(view).Has(status.ClientListIncomplete))
}

func TestTopicsAreNotKnownToBeUnusedDuringAnOutage(t *testing.T) {
	t.Parallel()
	view := viewWith()
	view.contacts["1"].Survey.DroppedIdle = true
	require.False(t, CheckUnused(view, &observe.Observation{}).Blocks(policyOf(Move{})))

	view.contacts["1"].Survey.Outage = true
	require.True(t, CheckUnused(view, &observe.Observation{}).Has(status.GatewayClientsUnknown))
}
