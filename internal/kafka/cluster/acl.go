package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
)

// ACL is an operation on a resource, in the terms of kafka-acls.sh.
type ACL struct {
	Operation string // such as Read or DescribeConfigs
	Resource  string // such as "topic orders"
}

// TopicACL is an operation on a topic.
func TopicACL(operation, topic string) ACL { return ACL{operation, "topic " + topic} }

// GroupACL is an operation on a consumer group.
func GroupACL(operation, group string) ACL { return ACL{operation, "group " + group} }

// TransactionACL is an operation on a transactional ID.
func TransactionACL(operation, id string) ACL { return ACL{operation, "transactional ID " + id} }

// ACLOnCluster is an operation on the cluster resource.
func ACLOnCluster(operation string) ACL { return ACL{operation, "the cluster resource"} }

// String returns text such as "Read on topic orders".
func (a ACL) String() string { return a.Operation + " on " + a.Resource }

// Anonymous is the principal of a client that does not authenticate.
const Anonymous = "User:ANONYMOUS"

// Identity is a cluster and the principal that this process authenticates as on that cluster.
type Identity struct {
	Cluster   string // as returned by Config.Label
	Principal string
}

// Identity derives the principal from the credentials in the same way as Kafka's default principal builder. No Kafka
// request returns the principal, so a broker with ssl.principal.mapping.rules or a custom builder may use another name.
// Identity reads the client certificate from disk.
func (c Config) Identity() Identity {
	id := Identity{Cluster: c.Label(), Principal: Anonymous}
	switch {
	case c.SASL.DelegationToken:
		id.Principal = "<owner of the delegation token>"
	case strings.EqualFold(c.SASL.Mechanism, MechanismMSK):
		id.Principal = "<IAM identity " + cmp.Or(c.SASL.RoleARN, "of the AWS credentials") +
			", which needs an IAM policy instead of an ACL>"
	case strings.EqualFold(c.SASL.Mechanism, MechanismKerberos):
		// Kafka's default rule removes the host and the realm.
		name, _, _ := strings.Cut(strings.ReplaceAll(c.SASL.Principal, "/", "@"), "@")
		id.Principal = "User:" + name
	case strings.EqualFold(c.SASL.Mechanism, MechanismOAuth):
		id.Principal = "<subject of the OAUTHBEARER token>"
	case c.SASL.Mechanism != "":
		id.Principal = "User:" + c.SASL.Username
	case c.TLS.HasClientCertificate():
		id.Principal = "<subject of the client certificate>"
		if keys, err := c.clientCertificates(); err == nil && len(keys) == 1 {
			id.Principal = "User:" + keys[0].Leaf.Subject.String()
		}
	}
	return id
}

// UsesCloudIdentity reports whether the login is an identity of a cloud provider. The provider's own policies then grant
// access, instead of Kafka's ACLs or in addition to them.
func (s SASL) UsesCloudIdentity() bool {
	return strings.EqualFold(s.Mechanism, MechanismMSK) || s.Provider != ""
}

// Denied returns an *AuthorizationError if err is an authorization failure. It returns any other err, including nil,
// unchanged. Brokers do not report which ACL is missing, so the caller passes the ACL that its request needs.
func (id Identity) Denied(needed ACL, err error) error {
	if errclass.Of(err) != errclass.Authorization {
		return err
	}
	return &AuthorizationError{Identity: id, ACL: needed, Err: err}
}

// Denial describes a missing ACL, such as "source cluster sjc1 denies Read on topic orders to principal User:mirror".
func (id Identity) Denial(missing ACL) string {
	return fmt.Sprintf("%s denies %s to principal %s", id.Cluster, missing, id.Principal)
}

// AuthorizationError reports that a broker rejected a request because the principal lacks an ACL.
type AuthorizationError struct {
	Identity
	ACL ACL
	Err error // contains the Kafka error code
}

// Error names the Kafka error code, the cluster, the principal, the operation and the resource.
func (e *AuthorizationError) Error() string {
	text := e.Denial(e.ACL)
	if code, ok := errclass.Code(e.Err); ok {
		text = kerr.TypedErrorForCode(code).Message + ": " + text
	}
	if topic, ok := errors.AsType[*sarama.TopicError](e.Err); ok && topic.ErrMsg != nil {
		text += " (broker message: " + *topic.ErrMsg + ")"
	}
	return text + "; grant this ACL"
}

// Unwrap returns the broker's error.
func (e *AuthorizationError) Unwrap() error { return e.Err }
