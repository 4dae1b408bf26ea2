package gateways

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/controller/inventory"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/status"
)

// admission checks whether the standby accepts a client that connects through one gateway.
type admission struct {
	*outcome
	surveyEntry
}

func (a admission) check() {
	if len(a.gatewayProblems) > 0 {
		a.note(unknown, "It may stop until its gateway is repaired: "+a.gatewayProblems[0]+".")
	}
	if a.standby == nil {
		a.note(unknown, "Its gateway has not read the request versions of the standby.")
		return
	}
	a.checkVersions()
	if !a.checkMechanism() {
		return
	}
	a.checkCredential()

	for _, topic := range a.client.Produces {
		a.checkACL(kmsg.ACLResourceTypeTopic, topic, kmsg.ACLOperationWrite)
	}
	for _, topic := range a.client.Consumes {
		a.checkACL(kmsg.ACLResourceTypeTopic, topic, kmsg.ACLOperationRead)
	}
	for _, group := range GroupsInUse([]clientswitch.Client{a.client}, nil, nil) {
		a.checkACL(kmsg.ACLResourceTypeGroup, group, kmsg.ACLOperationRead)
	}
	for _, id := range a.client.TransactionalIDs {
		a.checkACL(kmsg.ACLResourceTypeTransactionalId, id, kmsg.ACLOperationWrite)
	}
}

// reject records that the standby would reject the client. used is the name in the client's lists that causes it.
func (a admission) reject(code status.Code, subject, used, sentence string) {
	if a.Idle() { // it may be a user without any ACL, who must not affect a cutover
		a.note(needsRestart, sentence)
		return
	}
	a.block(a.unlessClosed(ofClient(code), used), status.ScopeResource, subject, needsRestart, sentence)
}

func (a admission) checkVersions() {
	negotiates := negotiatesVersions.MatchString(a.Software)
	for _, request := range a.client.Requests {
		key := kmsg.Key(request.Key)
		versions, exists := acceptedVersions(a.standby, key)
		name := request.String()
		switch {
		case key == kmsg.ApiVersions: // a broker responds to every version
		case key == kmsg.GetTelemetrySubscriptions, key == kmsg.PushTelemetry: // only brokers with a plugin have them (KIP-714)
		case !exists && negotiates && hasFallback(key):
		case !exists:
			a.reject(status.ProtocolUnsupported, name, name, "It sends "+key.Name()+", which the standby lacks.")
		case request.Version < versions[0]:
			a.reject(status.ProtocolUnsupported, name, name, fmt.Sprintf("It sends %s, and the standby needs at least v%d.", name, versions[0]))
		case request.Version > versions[1] && !negotiates:
			a.note(needsRestart, "It sends "+name+", which is too new for the standby, and is not known to negotiate again.")
		}
	}
}

// hasFallback reports whether clients use an older API if a broker lacks this one.
func hasFallback(key kmsg.Key) bool {
	return key == kmsg.DescribeCluster || key == kmsg.DescribeTopicPartitions || key == kmsg.ConsumerGroupDescribe
}

// acceptedVersions corrects the versions that brokers advertise but reject.
func acceptedVersions(listener *clientswitch.Listener, key kmsg.Key) (versions [2]int16, exists bool) {
	versions, exists = listener.Versions[int16(key)]
	// Kafka 4 has removed the old message formats from Produce and Fetch (KIP-896). It still advertises Produce v0, because
	// librdkafka would otherwise stop compressing (KAFKA-18659).
	if key == kmsg.Produce && listener.Versions[int16(kmsg.Fetch)][0] >= 4 {
		versions[0] = max(versions[0], 3)
	}
	// Kafka 3.7 to 3.9 advertise the preview of KIP-848, which is disabled by default.
	preview := key == kmsg.ConsumerGroupHeartbeat && versions[1] == 0
	return versions, exists && !preview
}

// checkMechanism returns false if the client cannot begin a login on the standby's listener.
func (a admission) checkMechanism() bool {
	switch {
	case a.Mechanism == "" && !a.standby.SASL, slices.Contains(a.standby.Mechanisms, a.Mechanism):
	case a.standby.SASL && len(a.standby.Mechanisms) == 0:
		a.note(unknown, "The standby has not listed its SASL mechanisms.")
	case a.Mechanism == "":
		a.reject(status.ProtocolUnsupported, "no SASL", "", "It does not log in, and the standby's listener requires SASL.")
		return false
	default:
		a.reject(status.ProtocolUnsupported, a.Mechanism, "", "The standby's listener lacks the SASL mechanism "+a.Mechanism+".")
		return false
	}
	return true
}

func (a admission) checkCredential() {
	credentials := a.all.standbyAccess.Credentials
	switch {
	case a.Mechanism == "":
	case !strings.HasPrefix(a.Mechanism, "SCRAM-"):
		a.note(unknown, "Kafka does not list the users of "+a.Mechanism+", so test its login on the standby.")
	case a.User == "":
		a.reject(status.ScramUserMissing, "delegation token", "", "Its delegation token is valid only on the cluster that issued it.")
	case credentials == nil:
		a.note(unknown, "The SCRAM users of the standby could not be read.")
	case !credentials[wire.Credential{User: a.User, Mechanism: a.Mechanism}]:
		a.reject(status.ScramUserMissing, a.User, "", "User "+a.User+" has no "+a.Mechanism+" credential on the standby.")
	default:
		a.note(continues, "Its user exists on the standby. The password cannot be compared.")
	}
}

// asSeenBy sets the principal and the host with which a listener sees the client.
func (a admission) asSeenBy(listener *clientswitch.Listener, needed admin.Binding) admin.Binding {
	needed.Host = listener.GatewayHost
	if a.User != "" {
		needed.Principal = "User:" + a.User
	} else if a.Mechanism == "" && !listener.Certificate {
		needed.Principal = "User:ANONYMOUS"
	}
	return needed
}

// checkACL uses the subjects of the inventory, so that one entry in route.readiness.ignore covers both findings.
func (a admission) checkACL(kind kmsg.ACLResourceType, name string, operation kmsg.ACLOperation) {
	if kind == kmsg.ACLResourceTypeTopic && !a.all.cutover.Moves(name) { // checkTopics reports it
		return
	}
	request := admin.Binding{Resource: kind, Name: name, Operation: operation}
	needed := a.asSeenBy(a.standby, request)
	decision, denying := a.all.standbyAccess.Authorize(needed)
	if decision == inventory.Allowed {
		return
	}

	// The active cluster has allowed the request. If its ACLs do not explain that, the same cause may apply on the standby: a
	// super user, allow.everyone.if.no.acl.found, a mapping of principals, or a translated address.
	before, allowing := a.all.activeAccess.Authorize(a.asSeenBy(cmp.Or(a.active, a.standby), request))
	unexplained := before == inventory.NoACL || before == inventory.Denied || before == inventory.Undecided
	action := fmt.Sprintf("%s %s on %s %s", needed.Principal, operation, kind, name)
	switch {
	case decision == inventory.Unread:
		a.note(unknown, "The ACLs of the standby could not be read.")
	case needed.Principal == "":
		a.note(unknown, "Its principal is unknown, so its ACLs were not checked.")
	case decision == inventory.Denied && before != inventory.Denied:
		a.reject(status.AccessDeniedOnTarget, denying.String(), name, "The standby denies "+action+".")
	case decision == inventory.Undecided || unexplained:
		a.note(unknown, "No ACL allows "+action+", so it must be a super user on the standby, or the resource must be open to all.")
	default:
		subject := name
		if allowing.Principal != "" {
			subject = allowing.String()
		}
		a.reject(status.ACLNotOnTarget, subject, name, "No ACL on the standby allows "+action+".")
	}
}
