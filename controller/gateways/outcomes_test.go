package gateways

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/inventory"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/status"
)

// evidence begins as a SCRAM producer that both clusters accept.
type evidence struct {
	surveyEntry

	from, to    inventory.Access
	credentials map[wire.Credential]bool
}

func writeACL(change func(*admin.Binding)) admin.Binding {
	acl := admin.Binding{
		Resource: kmsg.ACLResourceTypeTopic, Name: "orders", Principal: "User:shop", Host: "*", Operation: kmsg.ACLOperationWrite,
	}
	if change != nil {
		change(&acl)
	}
	return acl
}

func withACLs(acls ...admin.Binding) inventory.Access {
	return inventory.NewAccess(acls, "User:mirror")
}

func newEvidence() *evidence {
	const scram = "SCRAM-SHA-256"
	return &evidence{
		client: clientswitch.Client{Connections: 1, Software: "kgo 1", Mechanism: scram, User: "shop", Produces: []string{"orders"}},
		standby: &clientswitch.Listener{
			Versions: map[int16][2]int16{0: {0, 11}, 1: {4, 17}, 68: {0, 0}}, SASL: true, Mechanisms: []string{"PLAIN", scram}, GatewayHost: "10.0.0.1",
		},
		from:        withACLs(writeACL(nil)),
		to:          withACLs(writeACL(nil)),
		credentials: map[wire.Credential]bool{{User: "shop", Mechanism: scram}: true},
	}
}

func (e *evidence) clients(move Move, accepted ...status.Code) *Clients {
	observed := &observe.Observation{Source: &logscan.Snapshot{}, Target: &logscan.Snapshot{}}
	clients := surveyedClients(&View{}, observed, Cutover{Move: move, Policy: policyOf(move, accepted...), Moves: func(string) bool { return true }})
	clients.list = []clientswitch.Client{e.client}
	clients.surveyEntries[e.client.Identity()] = []surveyEntry{e.surveyEntry}
	clients.activeAccess = e.from
	clients.standbyAccess = e.to
	clients.standbyAccess.Credentials = e.credentials
	return clients
}

func TestOutcomesNeedEvidence(t *testing.T) {
	t.Parallel()
	sends := func(key kmsg.Key, version int16, software string) func(*evidence) {
		return func(e *evidence) {
			e.client.Requests = []clientswitch.Request{{Key: int16(key), Version: version}}
			e.client.Software = software
		}
	}
	acl := func(change func(*admin.Binding)) func(*evidence) {
		return func(e *evidence) { e.to = withACLs(writeACL(change)) }
	}
	deny := writeACL(func(b *admin.Binding) { b.Deny = true })
	denyDescribe := deny
	denyDescribe.Operation = kmsg.ACLOperationDescribe
	onCluster := admin.Binding{Resource: kmsg.ACLResourceTypeCluster, Principal: "User:broker"}
	for name, row := range map[string]struct {
		change func(*evidence)
		want   string // an outcome, or the code of a blocker
	}{
		"removed version":        {sends(kmsg.Fetch, 3, "kgo 1"), "protocol_unsupported"},
		"advertised but removed": {sends(kmsg.Produce, 2, ""), "protocol_unsupported"},
		"preview of KIP-848":     {sends(kmsg.ConsumerGroupHeartbeat, 1, "kgo 1"), "protocol_unsupported"},
		"new and negotiated":     {sends(kmsg.Produce, 13, "apache-kafka-java 4.3.1"), continues},
		"new and fixed":          {sends(kmsg.Produce, 13, ""), needsRestart},
		"sarama 1.45":            {sends(kmsg.Produce, 13, "sarama v1.45.2"), needsRestart},
		"sarama 1.47":            {sends(kmsg.Produce, 13, "sarama v1.47.0"), continues},
		"sarama without version": {sends(kmsg.Produce, 13, "sarama dev"), needsRestart},
		"telemetry":              {sends(kmsg.PushTelemetry, 0, ""), continues},
		"versions unknown":       {func(e *evidence) { e.standby = nil }, unknown},
		"other mechanism":        {func(e *evidence) { e.client.Mechanism = "GSSAPI" }, "protocol_unsupported"},
		"no login":               {func(e *evidence) { e.client.Mechanism = "" }, "protocol_unsupported"},
		"PLAIN":                  {func(e *evidence) { e.client.Mechanism = "PLAIN" }, unknown},
		"no credential":          {func(e *evidence) { clear(e.credentials) }, "scram_user_missing"},
		"delegation token":       {func(e *evidence) { e.client.User = "" }, "scram_user_missing"},
		"credentials unknown":    {func(e *evidence) { e.credentials = nil }, unknown},
		"user without ACLs": {func(e *evidence) {
			e.client.Produces = nil
			e.client.User = "mallory"
		}, needsRestart},
		"same ACL": {acl(nil), continues},
		"prefix": {acl(func(b *admin.Binding) {
			b.Name = "ord"
			b.Prefixed = true
		}), continues},
		"wildcards": {acl(func(b *admin.Binding) {
			b.Name = "*"
			b.Principal = "User:*"
		}), continues},
		"gateway's host":   {acl(func(b *admin.Binding) { b.Host = "10.0.0.1" }), continues},
		"other host":       {acl(func(b *admin.Binding) { b.Host = "10.0.0.2" }), "acl_not_on_target"},
		"gateway's subnet": {acl(func(b *admin.Binding) { b.Host = "10.0.0.0/24" }), continues},
		"other subnet":     {acl(func(b *admin.Binding) { b.Host = "10.0.1.0/24" }), "acl_not_on_target"},
		"other operation":  {acl(func(b *admin.Binding) { b.Operation = kmsg.ACLOperationRead }), "acl_not_on_target"},
		"DENY":             {func(e *evidence) { e.to = withACLs(writeACL(nil), deny) }, "access_denied_on_target"},
		"DENY of Describe": {func(e *evidence) { e.to = withACLs(writeACL(nil), denyDescribe) }, "access_denied_on_target"},
		"no topic seen": {func(e *evidence) {
			e.client.Produces = nil
			e.client.ProducerIDs = []int64{1}
		}, unknown},
		"group": {func(e *evidence) {
			e.from = inventory.NoAuthorizer()
			e.client.Commits = []string{"g"}
		}, "acl_not_on_target"},
		"source unknown": {func(e *evidence) {
			e.from = inventory.Access{}
			e.to = withACLs()
		}, "acl_not_on_target"},
		"no authorizer": {func(e *evidence) { e.to = inventory.NoAuthorizer() }, continues},
		"ACLs unknown":  {func(e *evidence) { e.to = inventory.Access{} }, unknown},
		"possible super user": {func(e *evidence) {
			e.from = withACLs()
			e.to = withACLs()
		}, unknown},
		"proven super user": {func(e *evidence) { e.to = inventory.NewAccess([]admin.Binding{deny, onCluster}, "User:shop") }, continues},
		"closed connection": {func(e *evidence) {
			e.to = withACLs()
			e.client.Closed = e.client.Produces
		}, needsRestart},
		"size limit": {func(e *evidence) { e.client.Incomplete = true }, unknown},
	} {
		given := newEvidence()
		row.change(given)
		found, moves := CheckSwitch(given.clients(Move{Drained: true}))
		if severity(row.want) >= 0 {
			require.Equal(t, row.want, moves[0].Outcome, name)
			require.False(t, found.Blocks(policyOf(Move{})), name)
			continue
		}

		code := status.Code(row.want)
		require.Equal(t, blocks, moves[0].Outcome, name)
		require.True(t, found.Blocks(policyOf(Move{})) && !found.Blocks(policyOf(Move{}, code)), name)
		for _, clients := range []*Clients{given.clients(Move{Drained: true}, code), given.clients(Move{Forced: true})} {
			found, moves = CheckSwitch(clients)
			require.Equal(t, needsRestart, moves[0].Outcome, name)
			require.True(t, found.Has(code) && !found.Blocks(clients.cutover.Policy), name)
		}
	}
}

func TestProducerOfATopicWithTooManyProducersMayRepeat(t *testing.T) {
	t.Parallel()
	for topic, want := range map[string]string{"orders": mayRepeat, "payments": continues} {
		clients := newEvidence().clients(Move{Drained: true})
		clients.cutover.TooManyProducers = map[string]bool{topic: true}
		_, moves := outcomes(clients)
		require.Equal(t, want, moves[0].Outcome, topic)
	}
}

func TestUnwritableStateHidesNoOtherProblem(t *testing.T) {
	t.Parallel()
	view := viewWith()
	view.contacts["1"].StateError = "no space left on device"
	view.contacts["1"].Survey.Standby.Error = "connection refused"

	found := append(checkResponsive(view), checkConfigured(view, false)...)
	require.True(t, found.Has(status.GatewayUnresponsive))
	require.True(t, found.Has(status.GatewayMisconfigured))
	require.False(t, found.Blocks(policyOf(Move{}, status.GatewayUnresponsive, status.GatewayMisconfigured)))
}

func TestClientOfAGatewayThatCannotSwitchHasNoGoodOutcome(t *testing.T) {
	t.Parallel()
	given := newEvidence()
	for name, change := range map[string]func(*View){
		"unreachable standby": func(v *View) { v.contacts["1"].Survey.Standby.Error = "connection refused" },
		"wrong standby":       func(v *View) { v.clusters[1].ID = "other" },
		"full disk":           func(v *View) { v.contacts["1"].StateError = "no space left on device" },
		"no report":           func(v *View) { v.now = v.now.Add(ResponseTimeout) },
	} {
		view := viewWith(given.client)
		view.contacts["1"].Survey.Standby = clientswitch.Upstream{ClusterID: "standby", Listener: given.standby}
		predict := func() string {
			clients := given.clients(Move{Drained: true})
			clients.surveyEntries = surveyEntries(view, slices.Clone)
			_, moves := CheckSwitch(clients)
			return moves[0].Outcome
		}

		require.Equal(t, continues, predict())
		change(view)
		require.Equal(t, unknown, predict(), name)
	}
}

func TestMembershipDoesNotImproveAnOutcome(t *testing.T) {
	t.Parallel()
	given := newEvidence()
	given.to = inventory.NoAuthorizer()
	given.client.Software = ""
	given.client.Consumes = []string{"orders"}
	given.client.Members = []clientswitch.Member{{Group: "billing", ID: "1"}}
	for move, want := range map[Move]string{{Forced: true}: needsRestart, {Drained: true}: mayRepeat} {
		_, moves := CheckSwitch(given.clients(move))
		require.Equal(t, want, moves[0].Outcome)
	}
}

func TestTransactionalKafkaPythonNeedsARestartAfterAFailover(t *testing.T) {
	t.Parallel()
	given := newEvidence()
	given.to = inventory.NoAuthorizer()
	given.client.Software = "kafka-python 3.0.13"
	given.client.TransactionalIDs = []string{"checkout"}
	for move, want := range map[Move]string{{Forced: true}: needsRestart, {Drained: true}: reinitializes} {
		_, moves := CheckSwitch(given.clients(move))
		require.Equal(t, want, moves[0].Outcome)
	}
}

func TestPlanListsTwoThousandOrdinaryClients(t *testing.T) {
	t.Parallel()
	given := newEvidence()
	clients := given.clients(Move{Forced: true})
	for i := range 2000 {
		given.client.ClientID = "checkout-service-producer-" + strconv.Itoa(i)
		clients.list = append(clients.list, given.client)
	}
	found, moves := CheckSwitch(clients)
	require.False(t, found.Has(status.ClientListIncomplete))
	require.Len(t, moves, len(clients.list))
}

func TestPlanStaysSmallWhateverClientsUse(t *testing.T) {
	t.Parallel()
	given := newEvidence()
	given.from = inventory.NoAuthorizer()
	for i := range 20_000 {
		given.client.Commits = append(given.client.Commits, strconv.Itoa(i))
	}
	clients := given.clients(Move{Forced: true})
	for i := range maxMovesBytes / 128 {
		clients.list = append(clients.list, clientswitch.Client{ClientID: strconv.Itoa(i), User: "shop", Consumes: []string{"orders"}})
	}
	clients.list = append(clients.list, clientswitch.Client{User: "other", Produces: []string{"orders"}})

	found, moves := CheckSwitch(clients)
	stored, err := json.Marshal([]any{moves, found.List(finding.Context{}, finding.Warns, finding.Fails)})
	require.NoError(t, err)
	require.Less(t, len(stored), maxMovesBytes+10_000)
	require.True(t, found.Has(status.ClientListIncomplete))
	require.True(t, slices.ContainsFunc(moves, func(m clientswitch.Move) bool { return m.User == "other" }))
}

func TestFindingsStaySmallWhateverTheLengthOfNames(t *testing.T) {
	t.Parallel()
	for _, name := range []string{strings.Repeat("x", 30_000), strings.Repeat("\x01", 250)} {
		given := newEvidence()
		given.to = inventory.NoAuthorizer()
		given.client.ClientID = name
		for i := range status.MaxSubjects {
			member := clientswitch.Member{Group: name + strconv.Itoa(i), Protocol: clientswitch.ProtocolShare}
			given.client.Members = append(given.client.Members, member)
		}

		found, _ := CheckSwitch(given.clients(Move{Forced: true}))
		listed := found.List(finding.Context{}, finding.Warns, finding.Fails)
		require.Equal(t, status.GroupNotHandedOff, listed[0].Code)
		require.NotEmpty(t, listed[0].Subjects)
		stored, err := json.Marshal(listed)
		require.NoError(t, err)
		require.Less(t, len(stored), 64<<10)
	}
}
