package failover

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	plans "github.com/causeway-mirror/causeway/controller/failover"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/test/javaclient"
	"github.com/causeway-mirror/causeway/test/kafkad"
	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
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
	await(t, func() error { _, err := admin.CreateTopic(t.Context(), 1, -1, nil, value); return err })
	await(t, func() error {
		_, _, err := app.client(on, kgo.TransactionalID("app-probe")).ProducerID(t.Context())
		return err
	})
	producer := topicconfig.With(config, map[string]string{"transactional.id": "app-producer"})
	app.java.Produce(t, on.Secure().Bootstrap, producer, javaclient.Transaction{Records: []javaclient.Record{{Topic: tenantTopic, Key: value, Value: value}}})
	app.awaitMarkers(t, on)
	config["auto.offset.reset"] = "earliest"
	read := app.java.Consume(t, on.Secure().Bootstrap, javaclient.Group{ID: "app-group", Topics: []string{tenantTopic}, Config: config})
	require.NotEmpty(t, read)
	require.Equal(t, value, read[len(read)-1].Value)
}

// requireStandby waits until the application may only read on a cluster.
func (app *tenant) requireStandby(on *kafkatest.Cluster) {
	t := app.t
	await(t, func() error {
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
	await(app.t, func() error {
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

func (app *tenant) move(args ...string) plans.Plan {
	report, stderr, err := app.command(app.t, args...)
	require.NoError(app.t, err, stderr)
	return report
}

// awaitReadiness waits until the mirror has copied everything, and a failover has exactly the given limits.
func (app *tenant) awaitReadiness(want ...status.Code) {
	app.members[0].change(app.t, http.MethodGet, "/api/v1/wait?timeout=5s")
	await(app.t, func() error {
		var r plans.Readiness
		body, err := app.members[0].request(app.t, http.MethodGet, "/api/v1/readiness")
		var codes []status.Code
		if err = errors.Join(err, json.Unmarshal(body, &r)); err == nil {
			for i := range r.Problems {
				codes = append(codes, r.Problems[i].Code)
			}
		}
		if err == nil && !slices.Equal(codes, want) {
			err = fmt.Errorf("the route is %s: %+v", r.Failover, r.Problems)
		}
		return err
	})
}

func warning(report *plans.Plan, code status.Code) string {
	for i := range report.Warnings {
		if report.Warnings[i].Code == code {
			return report.Warnings[i].Message
		}
	}
	return ""
}

func TestApplicationWithPrefixedACLsKeepsItsPermissionsAndItsConfigs(t *testing.T) {
	testkit.Integration(t)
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

	ports, err := kafkad.FreePorts(1)
	require.NoError(t, err)
	m := &mirror{name: "mirror", dir: t.TempDir(), address: kafkad.Loopback(ports[0]), commitInterval: "200ms", route: fmt.Sprintf(`route:
  source: {name: a, bootstrap: [%q]}
  target: {name: b, bootstrap: [%q]}
  topics: {include: ["app-.*"], discover_interval: 1s}
  sync: {groups: {include: ["app-.*"], interval: 1s}, acls: {enabled: true}}
`, a.Bootstrap()[0], b.Bootstrap()[0])}
	m.worker, app.members = m.program(t, "causeway", "run", "--state", filepath.Join(m.dir, "state")), []*mirror{m}
	m.start(t)
	app.awaitReadiness(status.ConfigDiffers) // for app-audit
	app.requireStandby(b)
	app.awaitConfigs(b, unlimited)
	partial := app.move("promote", "--dry-run", "--topics", tenantTopic+",app-audit,app-1")
	require.Contains(t, warning(&partial, status.PrefixNotReleased), "can discover")

	planned, report := app.move("promote", "--dry-run"), app.move("promote")
	require.Equal(t, planned.Changes, report.Changes)
	require.Empty(t, warning(&report, status.PrefixNotReleased))
	require.Contains(t, warning(&report, status.ConfigDiffers), "min.insync.replicas=3 on target topic app-audit")
	app.awaitConfigs(b, configs)
	app.move("cutovers", "undo")
	app.awaitConfigs(b, unlimited)
	app.requireStandby(b)
	app.awaitReadiness(status.ConfigDiffers)
	app.move("promote")
	app.work(b)

	app.move("failback")
	app.awaitConfigs(a, unlimited)
	app.awaitReadiness()
	app.move("promote", "--reverse")
	app.awaitConfigs(a, configs)
	app.awaitConfigs(b, unlimited)
	app.requireStandby(b)

	app.awaitReadiness(status.ConfigDiffers)
	require.NoError(t, a.Broker(0).Kill())
	report = app.move("failover")
	require.Contains(t, warning(&report, status.ConfigDiffers), "min.insync.replicas=3 on target topic app-audit")
	app.awaitConfigs(b, configs)
	app.work(b)
}
