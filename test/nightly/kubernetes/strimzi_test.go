//go:build linux

package kubernetes_test

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

// startSecureCluster starts a broker with an authorizer. Pods can reach only its listener with the given protocol: SSL,
// which requires a client certificate, or SASL_SSL.
func startSecureCluster(t *testing.T, protocol string) *kafkatest.Cluster {
	t.Helper()
	return kafkatest.Start(t, kafkatest.Options{Secure: true, SecureIP: nodeAddress, Config: map[string]string{
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SECURE:" + protocol,
		"ssl.client.auth":                "required", // has no effect on SASL_SSL
		"authorizer.class.name":          "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users":                    "User:ANONYMOUS", // the test's own clients
		"broker.session.timeout.ms":      "18000",          // the node shares few cores with the brokers
	}})
}

// kafkaUser is the part of Strimzi's KafkaUser resource that the tutorial uses.
type kafkaUser struct {
	Metadata struct{ Name string }
	Spec     struct {
		Authentication struct{ Type string }
		Authorization  struct {
			ACLs []struct {
				Resource struct {
					Type kmsg.ACLResourceType
					Name string
				}
				Operations []kmsg.ACLOperation
			}
		}
	}
}

// reconcileStrimzi replaces Strimzi's operator. It creates the CA Secret of the named cluster, and the login, the Secret
// and the ACLs of the cluster's KafkaUser.
func (r release) reconcileStrimzi(name string, c *kafkatest.Cluster) {
	t := r.t
	t.Helper()
	secure, client := c.Secure(), c.Client(t)
	r.kubectl("create", "secret", "generic", name+"-cluster-ca-cert", "--from-file=ca.crt="+secure.CAFile)

	var user kafkaUser
	r.decode("kafkausers --selector=strimzi.io/cluster="+name, "{.items[0]}", &user)
	principal := user.Metadata.Name
	if user.Spec.Authentication.Type == "tls" {
		principal = "CN=client"
		r.kubectl("create", "secret", "generic", user.Metadata.Name, "--from-file=user.crt="+secure.CertFile, "--from-file=user.key="+secure.KeyFile)
	} else {
		login := kadm.UpsertSCRAM{User: principal, Mechanism: kadm.ScramSha512, Iterations: 4096, Password: rand.Text()}
		jaas := fmt.Sprintf("org.apache.kafka.common.security.scram.ScramLoginModule required username=%q password=%q;", login.User, login.Password)
		r.kubectl("create", "secret", "generic", user.Metadata.Name, "--from-literal=password="+login.Password, "--from-literal=sasl.jaas.config="+jaas)
		altered, err := kadm.NewClient(client).AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{login})
		require.NoError(t, err)
		require.NoError(t, altered.Error())
	}

	request := kmsg.NewPtrCreateACLsRequest()
	for _, acl := range user.Spec.Authorization.ACLs {
		for _, operation := range acl.Operations {
			request.Creations = append(request.Creations, kmsg.CreateACLsRequestCreation{
				ResourceType: acl.Resource.Type, ResourceName: cmp.Or(acl.Resource.Name, "kafka-cluster"),
				ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
				Principal:           "User:" + principal, Host: "*", Operation: operation, PermissionType: kmsg.ACLPermissionTypeAllow,
			})
		}
	}
	response, err := request.RequestWith(t.Context(), client)
	require.NoError(t, err)
	for _, result := range response.Results {
		require.NoError(t, kerr.ErrorForCode(result.ErrorCode))
	}
}
