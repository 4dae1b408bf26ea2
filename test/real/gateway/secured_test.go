package gateway_test

import (
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	st "github.com/causeway-mirror/causeway/test/kit/switchtest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// userPassword is the SCRAM-SHA-256 password of every user of a secured site.
const userPassword = "open-the-gate"

const securedConfig = `
server:
  tls: {cert_file: %q, key_file: %q, ca_file: %q}
  auth:
    tokens:
      - {name: on-call, role: operator, token_file: %q}
      - {name: dashboard, role: viewer, token_file: %q}
      - {name: gateways, role: gateway, token_file: %q}
`

// token is a token of the mirror's API.
type token struct{ value, file string }

func newToken(t *testing.T) token {
	t.Helper()
	created := token{value: rand.Text() + rand.Text(), file: filepath.Join(t.TempDir(), "token")}
	require.NoError(t, os.WriteFile(created.file, []byte(created.value), 0o600))
	return created
}

// securedSite is a site with authentication everywhere. The source is Kafka 3.9, and the target is Kafka 4. Each has
// one broker with an authorizer. Clients reach a SASL_PLAINTEXT listener through two gateways behind the balancer. The
// mirror and the direct clients of the test are super users on other listeners. The mirror syncs ACLs, and its API has
// TLS and a token for each role. Commands use the operator's token.
type securedSite struct {
	*site

	operatorToken, viewerToken, gatewayToken token
}

// newSecuredSite starts the clusters and creates the topics. Add the users before startCauseway, so that the test need
// not wait for the mirror's second reading of users and ACLs.
func newSecuredSite(t *testing.T) *securedSite {
	t.Helper()
	source := securedOptions(kafkatest.Kafka3, "kafka.security.authorizer.AclAuthorizer")
	target := securedOptions(kafkatest.Kafka4, "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
	s := &securedSite{
		site:          openSite(t, source, target),
		operatorToken: newToken(t),
		viewerToken:   newToken(t),
		gatewayToken:  newToken(t),
	}
	s.active.CreateTopic(t, eventsTopic, partitions, nil)
	s.active.CreateTopic(t, paymentsTopic, partitions, nil)
	return s
}

func securedOptions(version, authorizer string) kafkatest.Options {
	options := clusterOptions(1)
	options.Version = version
	options.Config["authorizer.class.name"] = authorizer
	options.Config["super.users"] = "User:ANONYMOUS"
	// The balancer reads the client IDs, so the clients cannot use TLS.
	options.Config["listener.security.protocol.map"] = "PLAINTEXT:PLAINTEXT,PROXIED:PLAINTEXT,CONTROLLER:PLAINTEXT," +
		"SECURE:SASL_PLAINTEXT"
	return options
}

// startCauseway starts the mirror and the gateways. source is the mirror's bootstrap server.
func (s *securedSite) startCauseway(source string, gatewayFlags ...string) {
	authority := testkit.NewAuthority(s.t)
	cert, key := authority.Files(s.t, "mirror")
	s.APITLS = &tls.Config{RootCAs: authority.Pool()}
	s.apiFlags = []string{"--api-ca", authority.File, "--token-file", s.operatorToken.file}

	config := filepath.Join(s.t.TempDir(), "causeway.yaml")
	text := fmt.Appendf(nil, securedConfig, cert, key, authority.File,
		s.operatorToken.file, s.viewerToken.file, s.gatewayToken.file)
	require.NoError(s.t, os.WriteFile(config, text, 0o600))
	require.NoError(s.t, s.StartMirror(s.t.Context(), "--config", config,
		"--source", source, "--target", s.standby.Bootstrap()[0],
		"--topics", eventsTopic+","+paymentsTopic, "--groups", ".*", "--sync-acls"))

	var err error
	s.bootstrap, err = s.StartBalanced(s.t.Context(), append([]string{
		"--upstream", s.active.Secure().Bootstrap[0], "--target-upstream", s.standby.Secure().Bootstrap[0],
		"--api-ca", authority.File, "--token-file", s.gatewayToken.file,
	}, gatewayFlags...)...)
	require.NoError(s.t, err)
}

// start starts clients, which may have been created before the gateways had an address.
func (s *securedSite) start(clients ...*st.Client) {
	for _, c := range clients {
		c.Bootstrap = s.bootstrap
	}
	s.site.start(clients...)
}

// enroll gives each client its own user on both clusters, and minimal ACLs on the active cluster.
func (s *securedSite) enroll(clients ...*st.Client) {
	for _, c := range clients {
		s.addUser(c.Name, s.active, s.standby)
		s.authorize(c)
	}
}

// addUser creates a user without ACLs, and waits until it can log in.
func (s *securedSite) addUser(name string, clusters ...*cluster) {
	for _, c := range clusters {
		user := kadm.UpsertSCRAM{User: name, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: userPassword}
		altered, err := c.admin.AlterUserSCRAMs(s.t.Context(), nil, []kadm.UpsertSCRAM{user})
		require.NoError(s.t, errors.Join(err, altered.Error()))
	}
	for _, c := range clusters {
		login := scram.Auth{User: name, Pass: userPassword}.AsSha256Mechanism()
		client, err := kgo.NewClient(kgo.SeedBrokers(c.Secure().Bootstrap...), kgo.SASL(login))
		require.NoError(s.t, err)
		testkit.Await(s.t, func() error { return client.Ping(s.t.Context()) })
		client.Close()
	}
}

// authorize makes a client log in as the user with its name, and allows only what the client needs on the active cluster.
func (s *securedSite) authorize(c *st.Client) {
	c.User = c.Name
	c.Password = userPassword
	acls := kadm.NewACLs().Allow("User:" + c.User).Topics(c.Topics...)
	switch {
	case c.Kind == st.Transactional:
		acls.TransactionalIDs(c.Name).Operations(kadm.OpWrite)
	case c.Produces():
		acls.Operations(kadm.OpWrite)
	default:
		acls.Groups(c.Name).Operations(kadm.OpRead)
	}
	s.createACLs(s.active, acls)
}

func (s *securedSite) createACLs(c *cluster, acls *kadm.ACLBuilder) {
	s.createACLsOfType(c, acls, kadm.ACLPatternLiteral)
}

func (s *securedSite) createACLsOfType(c *cluster, acls *kadm.ACLBuilder, pattern kadm.ACLPattern) {
	results, err := c.admin.CreateACLs(s.t.Context(), acls.ResourcePatternType(pattern))
	require.NoError(s.t, err)
	for _, result := range results {
		require.NoError(s.t, result.Err)
	}
}
