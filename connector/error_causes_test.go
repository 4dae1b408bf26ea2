package connector_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// TestErrorsNameTheirCause shares one broker between its subtests. The broker has an authorizer and a small
// socket.request.max.bytes. Clients of its plaintext listener are super users. Clients of its SASL_SSL listener may do
// everything on topics except for what a subtest denies, and nothing on groups or on the cluster resource.
func TestErrorsNameTheirCause(t *testing.T) { //nolint:tparallel // the subtests share one broker
	testkit.LongOnly(t)
	t.Parallel()
	k := kafkatest.Start(t, kafkatest.Options{Secure: true, Config: map[string]string{
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users":           "User:ANONYMOUS", "socket.request.max.bytes": "500000",
		"listener.name.secure.ssl.client.auth": "required",
	}})
	createACLs(t, k, kadm.NewACLs().Topics("*").Allow(securePrincipal).Operations(kadm.OpAll))
	t.Run("missing ACLs", func(t *testing.T) { testMissingACLs(t, k) })
	t.Run("request size limit from the broker config", func(t *testing.T) {
		testRequestSizeLimit(t, k, "readable", cluster.Config{Name: "dst", Bootstrap: k.Bootstrap()})
	})
	t.Run("request size limit without DescribeConfigs", func(t *testing.T) {
		testRequestSizeLimit(t, k, "unreadable", secureConfig(k, "dst"))
	})
	t.Run("wrong listener", func(t *testing.T) { testWrongListener(t, k) })
}

const securePrincipal = "User:causeway"

func secureConfig(k *kafkatest.Cluster, name string) cluster.Config {
	s := k.Secure()
	return cluster.Config{
		Name: name, Bootstrap: s.Bootstrap, TLS: cluster.TLS{CAFile: s.CAFile, CertFile: s.CertFile, KeyFile: s.KeyFile},
		SASL: cluster.SASL{Mechanism: "PLAIN", Username: s.User, Password: cluster.Secret(s.Password)},
	}
}

func createACLs(t *testing.T, k *kafkatest.Cluster, acls *kadm.ACLBuilder) {
	t.Helper()
	adminClient := kadm.NewClient(k.Client(t))
	created, err := adminClient.CreateACLs(t.Context(), acls.ResourcePatternType(kadm.ACLPatternLiteral))
	require.NoError(t, err)
	for _, acl := range created {
		require.NoError(t, acl.Err, acl.ErrMessage)
	}
}

// observedConnector is a running connector with its events and its log.
type observedConnector struct {
	*connector.Connector
	events *events.Log
	log    testkit.Buffer
}

// requireEvent waits for an event that has the given type and topic, and whose reason contains the given text.
func (o *observedConnector) requireEvent(t *testing.T, kind events.Type, topic, text string) {
	t.Helper()
	testkit.AwaitTrue(t, func() bool {
		return slices.ContainsFunc(o.events.Since(0), func(e events.Event) bool {
			return e.Type == kind && e.Topic == topic && strings.Contains(e.Reason, text)
		})
	}, "no %s event with %q", kind, text)
}

// requireHalted waits until partition 0 of a topic is halted. The given text must appear in the halt reason and in an
// event.
func (o *observedConnector) requireHalted(t *testing.T, topic, text string) {
	t.Helper()
	testkit.AwaitTrue(t, func() bool {
		s := stateOf(o.Connector, route.Partition{Topic: topic})
		return s.State == status.StateHalted && strings.Contains(s.Reason, text)
	}, "%s is not halted with %q", topic, text)
	o.requireEvent(t, events.PartitionHalted, topic, text)
}

// startObserved runs a connector that copies each topic T to T-copy until the test ends.
func startObserved(t *testing.T, source, target cluster.Config, cfg connector.Config) *observedConnector {
	t.Helper()
	o := &observedConnector{}
	store := openDir(t, t.TempDir())
	hc := handler.DefaultConfig()
	hc.Rename = "{topic}-copy"
	h, err := handler.New(hc, "src", "dst")
	require.NoError(t, err)
	log, registry := hclog.New(&hclog.LoggerOptions{Level: hclog.Debug, Output: &o.log}), prometheus.NewRegistry()
	r := route.Route{Source: "src", Target: "dst", Instance: "1"}
	o.events = events.NewLog(r, "w1", 1000, log, registry)
	o.Connector = connector.New(cfg, connector.Deps{
		Log: log, Registerer: registry, Route: r, Worker: "w1", Store: store, Events: o.events, Handler: h,
		Source: newClients(t, cluster.RoleSource, source, log), Target: newClients(t, cluster.RoleTarget, target, log),
	})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- o.Run(ctx) }()
	testkit.KeepLog(t, "connector", o.log.String)
	t.Cleanup(func() {
		cancel()
		require.NoError(t, <-done)
		require.NoError(t, store.Close())
	})
	return o
}

func testMissingACLs(t *testing.T, k *kafkatest.Cluster) {
	t.Helper()
	source := cluster.Identity{Cluster: "source cluster src", Principal: securePrincipal}.Denial
	target := cluster.Identity{Cluster: "target cluster dst", Principal: securePrincipal}.Denial
	cases := []struct {
		topic, denied string
		operation     kadm.ACLOperation
		want          string
	}{
		{"noread", "noread", kadm.OpRead, source(cluster.TopicACL("Read", "noread"))},
		{"hidden", "hidden", kadm.OpDescribe, source(cluster.TopicACL("Describe", "hidden"))},
		{"nowrite", "nowrite-copy", kadm.OpWrite, target(cluster.TopicACL("Write", "nowrite-copy"))},
		{"tohidden", "tohidden-copy", kadm.OpAll, target(cluster.TopicACL("Describe", "tohidden-copy"))},
		{"nocreate", "nocreate-copy", kadm.OpCreate, target(cluster.TopicACL("Create", "nocreate-copy"))},
		{"noalter", "noalter-copy", kadm.OpAlter, target(cluster.TopicACL("Alter", "noalter-copy"))},
		{"letter", "dlq-letter", kadm.OpWrite, target(cluster.TopicACL("Write", "dlq-letter"))},
	}
	for _, c := range cases {
		createACLs(t, k, kadm.NewACLs().Topics(c.denied).Deny(securePrincipal).Operations(c.operation))
	}
	createACLs(t, k, kadm.NewACLs().Topics("nowrite-copy").Deny(securePrincipal).Operations(kadm.OpDescribeConfigs))
	k.CreateTopic(t, "noalter-copy", 1, nil)
	k.CreateTopic(t, "letter-copy", 1, map[string]string{"cleanup.policy": "compact"}) // rejects records without a key
	client := k.Client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for _, c := range cases {
		k.CreateTopic(t, c.topic, map[bool]int{false: 1, true: 2}[c.topic == "noalter"], nil)
		produce(t, client, &kgo.Record{Topic: c.topic, Value: []byte("x")})
	}

	cfg := testConfig()
	cfg.On.Refused, cfg.DeadLetter = mirror.DeadLetter, "dlq-{topic}"
	o := startObserved(t, secureConfig(k, "src"), secureConfig(k, "dst"), cfg)
	for _, c := range cases {
		o.Assignment.Add(route.Partition{Topic: c.topic})
	}
	for _, c := range cases {
		o.requireHalted(t, c.topic, c.want)
	}
	o.requireEvent(t, events.LoopsUnseen, "", source(cluster.GroupACL("Describe", "__causeway.*")))
	o.requireEvent(t, events.LoopsUnseen, "", target(cluster.GroupACL("Read", "__causeway.@src@dst@1")))
	require.Contains(t, o.log.String(), target(cluster.ACLOnCluster("DescribeConfigs")))
	require.Contains(t, o.log.String(), target(cluster.TopicACL("DescribeConfigs", "nowrite-copy")))
	require.NotContains(t, o.log.String(), "kafka server:", "the log contains a text of the client library")
}

func testRequestSizeLimit(t *testing.T, k *kafkatest.Cluster, prefix string, target cluster.Config) {
	t.Helper()
	source := kafkatest.Shared(t, kafkatest.Kafka3)
	backlog := prefix + "-backlog"
	batches := prefix + "-batches"
	record := prefix + "-record"
	source.CreateTopic(t, backlog, 16, nil)
	source.CreateTopic(t, batches, 1, nil)
	source.CreateTopic(t, record, 1, nil)
	kafkatest.Load(t, source.Bootstrap(), kafkatest.LoadOptions{Topic: backlog, Records: 4000, ValueBytes: 1000, Codec: "none"})
	client := source.Client(t, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(100*time.Millisecond))
	random := func(topic string, size int) *kgo.Record {
		value := make([]byte, size)
		_, _ = rand.Read(value)
		return &kgo.Record{Topic: topic, Value: value}
	}
	produce(t, client, random(batches, 300_000), random(batches, 300_000), random(batches, 300_000))
	produce(t, client, random(batches, 499_000)) // the batch is just below the size limit
	produce(t, client, random(record, 10))
	produce(t, client, random(record, 900_000))

	o := startObserved(t, cluster.Config{Name: "src", Bootstrap: source.Bootstrap()}, target, testConfig())
	o.Assignment.Add(slices.Concat(parts(backlog, 16), parts(batches, 1), parts(record, 1))...)
	o.requireHalted(t, record, "socket.request.max.bytes")
	o.requireHalted(t, record, " 500000 ")
	for _, topic := range []string{backlog, batches} {
		caughtUp(t, o.Connector, topic)
		diff := kafkatest.Compare(t, source.Bootstrap(), k.Bootstrap(), topic, topic+"-copy")
		require.True(t, diff.Equal(), diff.String())
	}
	require.Empty(t, o.Status.BrokerConditions())
	for _, e := range o.events.Since(0) {
		require.False(t, e.Type == events.PartitionHalted && e.Topic != record, "another partition halted: %+v", e)
	}
}

// bannerServer returns the address of a server that responds to the first bytes of each connection with a text.
func bannerServer(t *testing.T, banner string) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	var serving sync.WaitGroup
	serving.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			serving.Go(func() {
				defer conn.Close()
				_, _ = conn.Read(make([]byte, 1))
				_, _ = io.WriteString(conn, banner)
				_, _ = io.Copy(io.Discard, conn)
			})
		}
	})
	t.Cleanup(func() {
		_ = listener.Close()
		serving.Wait()
	})
	return listener.Addr().String()
}

func testWrongListener(t *testing.T, k *kafkatest.Cluster) {
	t.Helper()
	ssh := bannerServer(t, "SSH-2.0-OpenSSH_9.6\r\n")
	for want, change := range map[cluster.DisconnectCause]func(*cluster.Config){
		cluster.CauseListenerWithoutTLS:        func(c *cluster.Config) { c.Bootstrap = k.Bootstrap() },
		cluster.CauseTLSRequired:               func(c *cluster.Config) { c.TLS = cluster.TLS{} },
		cluster.CauseClientCertificateRequired: func(c *cluster.Config) { c.TLS.CertFile, c.TLS.KeyFile = "", "" },
		cluster.CauseSASLRequired:              func(c *cluster.Config) { c.SASL = cluster.SASL{} },
		cluster.CauseNotKafka:                  func(c *cluster.Config) { c.TLS, c.Bootstrap = cluster.TLS{}, []string{ssh} },
	} {
		cfg := secureConfig(k, "dst").WithRole(cluster.RoleTarget)
		change(&cfg)
		client, err := wire.NewClient(cfg, hclog.NewNullLogger())
		require.NoError(t, err)
		adminClient := admin.New(cfg, hclog.NewNullLogger())
		_, wireErr := client.Metadata(t.Context())
		_, adminErr := adminClient.BrokerConfig(t.Context())
		client.Close()
		require.NoError(t, adminClient.Close())
		for _, err := range []error{wireErr, adminErr} {
			var disconnect *cluster.DisconnectError
			require.ErrorAs(t, err, &disconnect)
			require.Equal(t, want, disconnect.Cause, err)
			require.ErrorContains(t, err, cfg.Label())
			require.ErrorContains(t, err, cfg.Bootstrap[0])
			require.NotContains(t, fmt.Sprint(err), "EOF")
		}
	}
}
