package faults_test

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// securedCluster is a single broker that authenticates the mirror with mutual TLS and enforces ACLs. The test itself
// connects to a plaintext listener as a super user. The broker default of min.insync.replicas is 2, although every
// topic has only one replica.
type securedCluster struct {
	*kafkatest.Cluster

	dir       string
	old, next *testkit.Authority // the broker trusts both of these CAs
	untrusted *testkit.Authority // a CA that is never trusted
	admin     *kadm.Client
}

// reader and writer are the mirror's principals on the source and on the target.
const (
	reader = "reader"
	writer = "writer"
)

func newSecuredCluster(t *testing.T) *securedCluster {
	t.Helper()
	g := &securedCluster{dir: t.TempDir(), old: testkit.NewAuthority(t), next: testkit.NewAuthority(t), untrusted: testkit.NewAuthority(t)}
	for name, ca := range map[string]*testkit.Authority{"old": g.old, "next": g.next, "stranger": g.untrusted} {
		ca.Issue(t, "broker", g.path("crt"), g.path("key"))
		g.replace(t, g.path(name), g.path("key"), g.path("crt")) // Kafka's PEM key store is a single file
	}
	g.replace(t, g.path("trusted"), g.old.File, g.next.File)
	g.Cluster = kafkatest.Start(t, kafkatest.Options{Proxy: true, LongSessions: true, Heap: "256m", Config: map[string]string{
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,PROXIED:SSL,CONTROLLER:PLAINTEXT", "ssl.client.auth": "required",
		"ssl.keystore.type": "PEM", "ssl.keystore.location": g.path("old"), "ssl.truststore.type": "PEM", "ssl.truststore.location": g.path("trusted"),
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS", "min.insync.replicas": "2",
		"num.network.threads": "1", // each thread gets a changed certificate at its own time
	}})
	g.admin = kadm.NewClient(g.Client(t))
	g.allow(t, kadm.NewACLs().Topics("*").Allow(principal(reader)).Operations(kadm.OpRead, kadm.OpDescribe, kadm.OpDescribeConfigs))
	g.allow(t, kadm.NewACLs().Topics("*").Allow(principal(writer)).
		Operations(kadm.OpWrite, kadm.OpRead, kadm.OpDescribe, kadm.OpDescribeConfigs, kadm.OpCreate, kadm.OpAlter))
	g.allow(t, kadm.NewACLs().Clusters().Allow(principal(writer)).Operations(kadm.OpDescribeConfigs))
	return g
}

func principal(name string) string { return "User:CN=" + name }

func (g *securedCluster) path(name string) string { return filepath.Join(g.dir, name) }

// replace atomically replaces file with the concatenation of the given files.
func (*securedCluster) replace(t *testing.T, file string, of ...string) {
	t.Helper()
	var all []byte
	for _, name := range of {
		text, err := os.ReadFile(name)
		require.NoError(t, err)
		all = append(all, text...)
	}
	require.NoError(t, os.WriteFile(file+".new", all, 0o600))
	require.NoError(t, os.Rename(file+".new", file))
}

// issueClientCerts issues new certificates for both principals and returns the expiry time of each.
func (g *securedCluster) issueClientCerts(t *testing.T, ca *testkit.Authority, life time.Duration) map[string]time.Time {
	t.Helper()
	ends := map[string]time.Time{}
	for _, name := range []string{reader, writer} {
		ends[name] = ca.IssueFor(t, life, name, g.path("crt"), g.path("key")).NotAfter
		g.replace(t, g.path(name+".key"), g.path("key"))
		g.replace(t, g.path(name+".crt"), g.path("crt"))
	}
	return ends
}

// switchBrokerCert changes the broker's certificate and closes all connections, so that clients see the new
// certificate.
func (g *securedCluster) switchBrokerCert(t *testing.T, name string) {
	t.Helper()
	path, before := g.path(name), g.servedCert(t)
	changed, err := g.admin.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: "listener.name.proxied.ssl.keystore.location", Value: &path}}, 0)
	require.NoError(t, err)
	require.NoError(t, changed[0].Err, changed[0].ErrMessage)
	// The broker applies the change after its response. A connection that is opened before keeps the old certificate.
	testkit.AwaitTrue(t, func() bool { return !bytes.Equal(before, g.servedCert(t)) }, "the certificate has not changed")
	g.Broker(0).Proxy().Cut()
}

// servedCert returns the certificate that the broker presents to a new connection.
func (g *securedCluster) servedCert(t *testing.T) (der []byte) {
	t.Helper()
	dialer := tls.Dialer{Config: &tls.Config{
		InsecureSkipVerify: true, // the certificate is only read
		VerifyConnection: func(s tls.ConnectionState) error {
			der = s.PeerCertificates[0].Raw
			return errors.New("the rest of the handshake is not needed")
		},
	}}
	_, err := dialer.DialContext(t.Context(), "tcp", g.Broker(0).Proxy().Addr())
	require.NotEmpty(t, der, err)
	return der
}

func (g *securedCluster) allow(t *testing.T, b *kadm.ACLBuilder) {
	t.Helper()
	made, err := g.admin.CreateACLs(t.Context(), b.ResourcePatternType(kadm.ACLPatternLiteral))
	require.NoError(t, err)
	for _, m := range made {
		require.NoError(t, m.Err, m.ErrMessage)
	}
}

// denied returns an ACL that denies a principal one operation on one topic.
func denied(name, topic string, op kadm.ACLOperation) *kadm.ACLBuilder {
	return kadm.NewACLs().Topics(topic).ResourcePatternType(kadm.ACLPatternLiteral).Deny(principal(name)).DenyHosts().Operations(op)
}

func (g *securedCluster) deny(t *testing.T, name, topic string, op kadm.ACLOperation) {
	t.Helper()
	g.allow(t, kadm.NewACLs().Topics(topic).Deny(principal(name)).Operations(op))
}

func (g *securedCluster) grant(t *testing.T, name, topic string, op kadm.ACLOperation) {
	t.Helper()
	gone, err := g.admin.DeleteACLs(t.Context(), denied(name, topic, op))
	require.NoError(t, err)
	require.NoError(t, gone[0].Err, gone[0].ErrMessage)
	require.Len(t, gone[0].Deleted, 1)
}

// config writes the mirror's configuration file and returns its path.
func (g *securedCluster) config(t *testing.T, topics string) string {
	t.Helper()
	end := func(name string) string {
		return fmt.Sprintf("{name: %s, bootstrap: [%s], tls: {ca_file: %s, cert_file: %s, key_file: %s}}",
			name, g.ProxyBootstrap()[0], g.path("ca"), g.path(name+".crt"), g.path(name+".key"))
	}
	path := g.path("causeway.yaml")
	text := fmt.Sprintf("route:\n  source: %s\n  target: %s\n  topics: {include: [%s], rename: \"copy.{topic}\"}\n", end(reader), end(writer), topics)
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// TestMutualTLSAndACLChanges changes certificates and ACLs while records are being mirrored. The mirror must recover
// from each change without a restart or an operator action.
func TestMutualTLSAndACLChanges(t *testing.T) { //nolint:tparallel // its subtests share one mirror
	testkit.Integration(t)
	t.Parallel()
	g := newSecuredCluster(t)
	g.replace(t, g.path("ca"), g.old.File)
	g.issueClientCerts(t, g.old, time.Hour)
	t.Run("AtLeastOnceWithoutRead", func(t *testing.T) { atLeastOnceWithoutRead(t, g) })

	topics := []string{"orders", "payments", "clicks"}
	feeds := map[string]*harness.Feed{}
	for _, topic := range topics {
		g.CreateTopic(t, topic, 2, nil)
		feeds[topic] = harness.StartFeed(t, g.Cluster, func(step int) kafkatest.LoadOptions {
			return kafkatest.LoadOptions{Topic: topic, First: step * 50, Records: 50, Rate: 100, Linger: 50 * time.Millisecond}
		})
	}
	m := newMirror(t, "mirror", "--config", g.config(t, strings.Join(topics, ", ")), "--commit-interval", "300ms")
	m.Args[0] = testkit.ShortTimers
	m.Start()
	for _, topic := range topics {
		m.API().AwaitCaughtUp(topic)
	}

	t.Run("C20 read-only source ACLs suffice and target topics are usable", func(t *testing.T) {
		all, err := g.admin.ListTopics(t.Context(), "copy.orders", "copy.payments", "copy.clicks")
		require.NoError(t, err)
		for _, topic := range all {
			require.NoError(t, topic.Err)
			require.Len(t, topic.Partitions, 2)
			require.Len(t, topic.Partitions[0].Replicas, 1)
		}
		require.NotRegexp(t, deniedWrite(reader), g.Broker(0).Log())
	})
	t.Run("group sync needs exactly the documented ACLs", func(t *testing.T) { groupSyncACLs(t, g) })
	t.Run("C26 certificates are replaced and expire", func(t *testing.T) {
		// reconnect requires that a record that is produced after all connections were closed reaches the target.
		reconnect := func() {
			g.Broker(0).Proxy().Cut()
			produced := g.RecordCount(t, "orders")
			testkit.AwaitTrue(t, func() bool { return g.RecordCount(t, "copy.orders") > produced })
		}
		// These certificates may expire at any step. The metric is then negative, and the mirror retries its connections.
		expiring := g.issueClientCerts(t, g.old, 4*time.Second)
		g.Broker(0).Proxy().Cut()
		awaitCertificates(t, m, expiring)
		fresh := g.issueClientCerts(t, g.next, time.Hour)
		reconnect()
		awaitCertificates(t, m, fresh)
		g.replace(t, g.path("ca"), g.old.File, g.next.File)
		g.switchBrokerCert(t, "next")
		reconnect()
		g.replace(t, g.path("ca"), g.next.File)
		testkit.Sleep(t.Context(), time.Until(expiring[writer])) // it was issued last
		reconnect()
	})
	t.Run("C8 C28 ACLs are revoked and granted again", func(t *testing.T) {
		g.deny(t, writer, "copy.payments", kadm.OpWrite)
		g.deny(t, reader, "orders", kadm.OpRead)
		awaitCondition(t, m, status.ACLMissing, "orders-0", "orders-1", "payments-0", "payments-1")
		awaitReason(m, "orders", "TOPIC_AUTHORIZATION_FAILED")
		awaitReason(m, "payments", "TOPIC_AUTHORIZATION_FAILED")
		g.AwaitGrowth(t, "copy.clicks")
		require.Regexp(t, deniedWrite(writer), g.Broker(0).Log(), "the broker does not log denied writes, so the check of the source principal proves nothing")
		g.grant(t, writer, "copy.payments", kadm.OpWrite)
		g.grant(t, reader, "orders", kadm.OpRead)
		m.API().AwaitReady()
	})
	t.Run("killed without READ permission on the target topic", func(t *testing.T) {
		g.deny(t, writer, "copy.clicks", kadm.OpRead)
		m.Kill()
		m.Start()
		awaitCondition(t, m, status.ACLMissing, "clicks-0", "clicks-1")
		awaitReason(m, "clicks", "READ")
		g.AwaitGrowth(t, "copy.orders")
		g.grant(t, writer, "copy.clicks", kadm.OpRead)
		m.API().AwaitReady()
		require.Empty(t, m.API().Events("duplicates_possible"))
	})
	t.Run("C28 target with a certificate of an unknown authority", func(t *testing.T) {
		g.switchBrokerCert(t, "stranger")
		require.Contains(t, awaitCondition(t, m, status.TargetAuthenticationFailed).Message, "certificate")
		g.switchBrokerCert(t, "next")
		m.API().AwaitReady()
	})
	written := map[string]int64{}
	for topic, f := range feeds {
		written[topic] = f.End()
		m.API().AwaitCaughtUp(topic)
	}
	m.Stop()
	require.NotRegexp(t, deniedWrite(reader), g.Broker(0).Log())
	for topic, n := range written {
		g.RequireCopy(t, g.Cluster, topic, "copy."+topic, n)
	}
}

// awaitReason waits until the reasons of both partitions of a topic contain a text.
func awaitReason(m *harness.Process, topic, text string) {
	m.API().AwaitPartitions(topic, 2, func(p harness.Partition) bool { return strings.Contains(p.Reason, text) })
}

// deniedWrite matches the broker's log line for a write or other modifying operation that an ACL denied.
func deniedWrite(name string) *regexp.Regexp {
	return regexp.MustCompile("(?i)Principal = " + principal(name) + " is Denied operation = (Write|Create|Alter|Alter_?Configs|Delete|Idempotent_?Write) ")
}

// awaitCertificates waits until the mirror's metrics report the expiry time of each client certificate.
func awaitCertificates(t *testing.T, m *harness.Process, ends map[string]time.Time) {
	t.Helper()
	for name, end := range ends {
		testkit.AwaitTrue(t, func() bool {
			seconds := m.API().Metric(`causeway_certificate_expiry_seconds{cluster="` + name + `"`)
			return math.Abs(time.Until(end).Seconds()-seconds) < 2
		}, "%s: the reported certificate expiry is not %v", name, end)
	}
}
