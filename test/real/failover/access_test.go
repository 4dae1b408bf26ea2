package failover

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	plans "github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/javaclient"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// tenant is an application that has only ACLs for the prefix "app-". The mirror and the test are super users.
type tenant struct {
	*trip

	t    *testing.T
	sent int
}

const tenantTopic = "app-orders"

func startWithAuthorizer(t *testing.T, brokers int) *kafkatest.Cluster {
	t.Helper()
	return kafkatest.Start(t, kafkatest.Options{Brokers: brokers, Secure: true, Heap: "256m", Config: map[string]string{
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS",
	}})
}

func (app *tenant) client(on *kafkatest.Cluster, opts ...kgo.Opt) *kgo.Client {
	s, roots := on.Secure(), x509.NewCertPool()
	ca, err := os.ReadFile(s.CAFile)
	require.NoError(app.t, err)
	require.True(app.t, roots.AppendCertsFromPEM(ca))
	cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(s.Bootstrap...), kgo.DialTLSConfig(&tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}),
		kgo.SASL(plain.Auth{User: s.User, Pass: s.Password}.AsMechanism()))...)
	require.NoError(app.t, err)
	app.t.Cleanup(cl.Close)
	return cl
}

func (*tenant) javaConfig(on *kafkatest.Cluster) map[string]string {
	s := on.Secure()
	return map[string]string{
		"security.protocol": "SASL_SSL", "sasl.mechanism": "PLAIN", "ssl.truststore.type": "PEM", "ssl.truststore.location": s.CAFile,
		"sasl.jaas.config": fmt.Sprintf("org.apache.kafka.common.security.plain.PlainLoginModule required username=%q password=%q;", s.User, s.Password),
	}
}

// work creates a topic, commits a transaction, and reads its record in a group. The brokers apply new ACLs asynchronously.
func (app *tenant) work(on *kafkatest.Cluster) {
	t, config := app.t, app.javaConfig(on)
	app.sent++
	admin, value := kadm.NewClient(app.client(on)), fmt.Sprint("app-", app.sent)
	testkit.Await(t, func() error { _, err := admin.CreateTopic(t.Context(), 1, 1, nil, value); return err })
	testkit.Await(t, func() error {
		_, _, err := app.client(on, kgo.TransactionalID("app-probe")).ProducerID(t.Context())
		return err
	})
	producer := topicconfig.With(config, map[string]string{"transactional.id": "app-producer"})
	app.java.Produce(t, on.Secure().Bootstrap, producer, javaclient.Transaction{Records: []javaclient.Record{{Topic: tenantTopic, Key: value, Value: value}}})
	on.AwaitMarkers(t, app.transactional)
	config["auto.offset.reset"] = "earliest"
	read := app.java.Consume(t, on.Secure().Bootstrap, javaclient.Group{ID: "app-group", Topics: []string{tenantTopic}, Config: config})
	require.NotEmpty(t, read)
	require.Equal(t, value, read[len(read)-1].Value)
}

// requireStandby waits until the application may only read on a cluster.
func (app *tenant) requireStandby(on *kafkatest.Cluster) {
	t := app.t
	testkit.Await(t, func() error {
		cl := app.client(on, kgo.TransactionalID("app-probe"))
		defer cl.Close()
		_, readErr := kadm.NewClient(cl).ListEndOffsets(t.Context(), tenantTopic)
		_, _, idErr := cl.ProducerID(t.Context())
		created, err := kadm.NewClient(cl).ValidateCreateTopics(t.Context(), 1, -1, nil, "app-early")
		if readErr != nil || !errors.Is(idErr, kerr.TransactionalIDAuthorizationFailed) || !errors.Is(created["app-early"].Err, kerr.TopicAuthorizationFailed) {
			return fmt.Errorf("unexpected access: %w", errors.Join(readErr, idErr, err, created["app-early"].Err))
		}
		return nil
	})
	err := app.client(on, kgo.DisableIdempotentWrite()).ProduceSync(t.Context(), &kgo.Record{Topic: tenantTopic}).FirstErr()
	require.ErrorIs(t, err, kerr.TopicAuthorizationFailed)
}

func (app *tenant) awaitConfigs(on *kafkatest.Cluster, want map[string]string) {
	admin := kadm.NewClient(on.Client(app.t))
	testkit.Await(app.t, func() error {
		described, err := admin.DescribeTopicConfigs(app.t.Context(), tenantTopic)
		if err != nil || described[0].Err != nil {
			return fmt.Errorf("describe the configs: %v: %w", described, err)
		}
		for _, c := range described[0].Configs {
			if value, named := want[c.Key]; named && c.MaybeValue() != value {
				return fmt.Errorf("%s is %s instead of %s", c.Key, c.MaybeValue(), value)
			}
		}
		return nil
	})
}

// requireWritableAudit requires that a cutover has not given the copy of app-audit a min.insync.replicas above its replicas.
func (app *tenant) requireWritableAudit(on *kafkatest.Cluster) {
	described, err := kadm.NewClient(on.Client(app.t)).DescribeTopicConfigs(app.t.Context(), "app-audit")
	require.NoError(app.t, err)
	configs := described[0].Configs
	i := slices.IndexFunc(configs, func(c kadm.Config) bool { return c.Key == topicconfig.MinInsyncReplicas })
	require.NotEqual(app.t, "3", configs[i].MaybeValue())
}

// awaitStandby waits until the mirror has copied everything, and a failover has exactly the given problems.
func (app *tenant) awaitStandby(want ...status.Code) {
	app.members[0].API().AwaitCaughtUp("")
	app.awaitReadiness(app.t, want...)
}

func warning(report *plans.Plan, code status.Code) string {
	var messages []string
	for i := range report.Warnings {
		if report.Warnings[i].Code == code {
			messages = append(messages, report.Warnings[i].Message)
		}
	}
	return strings.Join(messages, "; ")
}

func TestApplicationWithPrefixedACLsKeepsItsPermissionsAndItsConfigs(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	a, b := startWithAuthorizer(t, 1), startWithAuthorizer(t, 2)
	app := &tenant{t: t, trip: &trip{a: a, b: b, java: javaclient.Start(t, kafkatest.Kafka4), transactional: tenantTopic}}
	configs := map[string]string{
		"min.insync.replicas": "2", "segment.ms": "600000", "unclean.leader.election.enable": "true",
		topicconfig.TimestampBeforeMaxMs: "3600000", topicconfig.TimestampAfterMaxMs: "60000",
	}
	unlimited := map[string]string{topicconfig.TimestampBeforeMaxMs: topicconfig.Unlimited, topicconfig.TimestampAfterMaxMs: topicconfig.Unlimited}
	a.CreateTopic(t, tenantTopic, 1, configs)
	a.CreateTopic(t, "app-audit", 1, map[string]string{"min.insync.replicas": "3"})
	for _, acls := range []*kadm.ACLBuilder{
		kadm.NewACLs().Topics("app-").Operations(kadm.OpAll), kadm.NewACLs().Groups("app-").Operations(kadm.OpRead),
		kadm.NewACLs().TransactionalIDs("app-").Operations(kadm.OpWrite, kadm.OpDescribe),
	} {
		_, err := kadm.NewClient(a.Client(t)).CreateACLs(t.Context(), acls.Allow("User:"+a.Secure().User).ResourcePatternType(kadm.ACLPatternPrefixed))
		require.NoError(t, err)
	}
	app.work(a)

	m := harness.NewProcess(t, "mirror", "causeway", "run", "--state", "state", "--listen", "127.0.0.1:0")
	m.Configure(fmt.Sprintf(`route:
  source: {name: a, bootstrap: [%q]}
  target: {name: b, bootstrap: [%q]}
  topics: {include: ["app-.*"], discover_interval: 1s}
  sync: {groups: {include: ["app-.*"], interval: 1s}, acls: {enabled: true}}
worker: {memory: 128MiB, commit_interval: 200ms}
controller: {lag_interval: 500ms}
`, a.Bootstrap()[0], b.Bootstrap()[0]))
	m.Start()
	app.members = []*harness.Process{m}
	app.awaitStandby() // app-audit has only one replica on the source too
	app.requireStandby(b)
	app.awaitConfigs(b, unlimited)
	partial := app.command(t, "promote", "--dry-run", "--topics", tenantTopic+",app-audit")
	require.Contains(t, warning(&partial, status.PrefixNotReleased), "still mirrors")
	// A promote of the last topics ends discovery, so it covers the prefix.
	named := app.command(t, "promote", "--dry-run", "--topics", tenantTopic+",app-audit,app-1")
	require.Empty(t, warning(&named, status.PrefixNotReleased))

	planned := app.command(t, "promote", "--dry-run")
	report := app.command(t, "promote")
	for i := range planned.Changes {
		if change := &planned.Changes[i]; change.Status == string(metasync.Pending) {
			change.Status = string(metasync.Applied)
		}
	}
	require.Equal(t, planned.Changes, report.Changes)
	require.Empty(t, warning(&report, status.PrefixNotReleased))
	app.requireWritableAudit(b)
	app.awaitConfigs(b, configs)
	app.command(t, "cutovers", "undo")
	app.awaitConfigs(b, unlimited)
	app.requireStandby(b)
	app.awaitStandby(status.UncleanElectionEnabled) // the promote has copied the config
	app.command(t, "promote")
	app.work(b)

	app.command(t, "failback")
	app.awaitConfigs(a, unlimited)
	app.awaitStandby(status.UncleanElectionEnabled)
	a.SetTopicConfig(t, tenantTopic, topicconfig.UncleanElection, "false")
	app.awaitStandby()
	remedied := app.command(t, "promote", "--reverse", "--to", "a", "--dry-run") // the readiness may predate a round of config sync
	require.Empty(t, warning(&remedied, status.ConfigDiffers))
	a.SetTopicConfig(t, tenantTopic, topicconfig.UncleanElection, "true")
	app.command(t, "promote", "--reverse", "--to", "a")
	app.awaitConfigs(a, configs)
	app.awaitConfigs(b, unlimited)
	app.requireStandby(b)

	app.awaitStandby(status.UncleanElectionEnabled)
	require.NoError(t, a.Broker(0).Kill())
	app.command(t, "failover")
	app.requireWritableAudit(b)
	app.awaitConfigs(b, configs)
	app.work(b)
}
