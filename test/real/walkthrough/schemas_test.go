package walkthrough_test

import (
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/registrytest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const (
	schemaGuide = "guides/schema-registry.md"
	// topicCopyPrefix starts the tags of the guide's section about the topic _schemas, which has its own test.
	topicCopyPrefix = "topic-"
	registrySecret  = "registry-secret"
)

// guideRegistry is a fake registry with TLS and authentication.
type guideRegistry struct {
	*registrytest.Registry

	secure *httptest.Server
	// cutOff makes the registry unavailable only for the mirror.
	cutOff atomic.Bool
}

func newGuideRegistry(t *testing.T, authenticated func(*http.Request) bool) *guideRegistry {
	t.Helper()
	r := &guideRegistry{Registry: registrytest.New(registrytest.Confluent)}
	r.secure = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		switch {
		case r.cutOff.Load():
			w.WriteHeader(http.StatusServiceUnavailable)
		case !authenticated(request):
			w.WriteHeader(http.StatusUnauthorized)
		default:
			r.ServeHTTP(w, request)
		}
	}))
	t.Cleanup(r.secure.Close)
	return r
}

// add registers an Avro record, and returns its ID.
func (r *guideRegistry) add(t *testing.T, subject, record string) int {
	t.Helper()
	id, err := r.Register(subject, registrytest.Avro(record, "f"))
	require.NoError(t, err)
	return id
}

func (r *guideRegistry) has(id int) bool {
	_, found := r.SchemaByID(id)
	return found
}

// newRegistrySites returns the sites of the guide, with the registries of sjc1 and dca1.
func newRegistrySites(t *testing.T) (s *twoSites, source, target *guideRegistry) {
	t.Helper()
	source = newGuideRegistry(t, func(request *http.Request) bool {
		user, password, _ := request.BasicAuth()
		return user == "causeway" && password == registrySecret
	})
	target = newGuideRegistry(t, func(request *http.Request) bool {
		return request.Header.Get("Authorization") == "Bearer "+registrySecret
	})

	s = newTwoSites(t, schemaGuide, "orders",
		"https://registry-a:8443", source.secure.URL, "https://registry-b:8443", target.secure.URL)
	s.WriteFile("causeway.yaml", s.Files["causeway.yaml"]+`  sync: {schemas: {include: ['com\.example\..*']}}`)
	s.Replace("/etc/causeway", s.Dir)
	s.WriteFile("password", registrySecret)
	s.WriteFile("jwt", registrySecret)
	// All servers of package httptest have the same certificate.
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: source.secure.Certificate().Raw})
	require.NoError(t, os.WriteFile(filepath.Join(s.Dir, "ca.pem"), certificate, 0o600))
	s.Env = append(s.Env, "SSL_CERT_FILE="+filepath.Join(s.Dir, "ca.pem")) // the source's registry uses the system's CAs
	return s, source, target
}

// TestSchemaRegistryGuide runs real brokers and fake registries. It continues with a failover and the move back.
func TestSchemaRegistryGuide(t *testing.T) {
	t.Parallel()
	s, source, target := newRegistrySites(t)
	subject := s.topic + "-value"
	s.sjc1.CreateTopic(t, s.topic, 1, nil)
	s.produce(t, s.sjc1, 10)
	first := source.add(t, subject, "Order")
	included := source.add(t, "com.example.Refund", "Refund")

	start := s.Block("start")
	check := start[0].With(ownDeployment)
	s.Run(check)
	s.Run(check.With("--target-registry https://registry-b:8443/contexts/.dr"))
	s.start("mirror", start[1].With(ownDeployment))
	s.awaitAPI("/api/v1/schemas", `"state":"synced"`)
	require.Contains(t, s.Run(command("causeway schemas list")), subject)
	require.True(t, target.has(first))
	require.True(t, target.has(included))

	// The failover loses a schema, and cannot reach the standby registry.
	source.cutOff.Store(true)
	target.cutOff.Store(true)
	lost := source.add(t, subject, "Payment")
	s.Run(command("causeway wait"))
	s.Run(command("causeway failover --to dca1 --accept source_reachable --yes"))
	reserved := target.add(t, subject, "User")
	require.Greater(t, reserved, 1_000_000)
	require.False(t, target.has(lost))

	source.cutOff.Store(false)
	target.cutOff.Store(false)
	s.Run(command("causeway failback --export-stranded stranded.jsonl --accept stranded_records,topic_rebuilt --yes"))
	testkit.AwaitTrue(t, func() bool { return source.has(reserved) })
	require.True(t, source.has(lost))

	s.Run(command("causeway promote --reverse --to sjc1 --yes"))
	atHome := source.add(t, subject, "Invoice")
	require.Greater(t, atHome, reserved+100_000)
	testkit.AwaitTrue(t, func() bool { return target.has(lost) && target.has(atHome) })
	require.Empty(t, slices.DeleteFunc(s.Unused(), isTopicCopy), "commands that no test runs")
}

func isTopicCopy(tag string) bool { return strings.HasPrefix(tag, topicCopyPrefix) }

// TestSchemasTopicGuide runs no registry. It writes the kinds of records that a registry writes.
func TestSchemasTopicGuide(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	s := newTwoSites(t, schemaGuide, "_schemas")
	s.sjc1.CreateTopic(t, s.topic, 1, map[string]string{"cleanup.policy": "compact"})
	write := func(on *kafkatest.Cluster, key string, value []byte) {
		require.NoError(t, on.Client(t).ProduceSync(t.Context(), &kgo.Record{Topic: s.topic, Key: []byte(key), Value: value}).FirstErr())
	}
	const noop = `{"keytype":"NOOP","magic":0}`
	register := func(id int) {
		write(s.sjc1, fmt.Sprintf(`{"keytype":"SCHEMA","subject":"orders-value","version":%d,"magic":1}`, id), fmt.Appendf(nil, `{"id":%d}`, id))
	}
	write(s.sjc1, noop, nil)
	register(1)
	s.start("mirror", s.Block("topic-start")[0].With(localState))
	s.api.AwaitCaughtUp(s.topic)
	s.Run(command("causeway verify --source kafka-a:9092 --target kafka-b:9092 --topics _schemas"))
	require.Equal(t, "compact", s.dca1.TopicConfig(t, s.topic, "cleanup.policy"))

	write(s.dca1, noop, nil) // the standby registry starts
	register(2)
	s.step("topic-promote")
	s.Replace("kafka-console-producer.sh", consoleProducer(t))
	s.step("topic-reserve")

	var ids []int
	for _, r := range kafkatest.Records(t, s.dca1.Bootstrap(), s.topic)[0] {
		require.True(t, json.Valid(r.Key), "key %s", r.Key)
		if r.Value != nil {
			var schema struct{ ID int }
			require.NoError(t, json.Unmarshal(r.Value, &schema))
			ids = append(ids, schema.ID)
		}
	}
	require.Equal(t, []int{1, 2, 1_000_000}, ids)
	require.False(t, slices.ContainsFunc(s.Unused(), isTopicCopy), "commands that no test runs: %v", s.Unused())
}

// consoleProducer returns the shell command for which Kafka's script kafka-console-producer.sh stands.
func consoleProducer(t *testing.T) string {
	t.Helper()
	java, err := kafkatest.JDK("java")
	require.NoError(t, err)
	libs, err := kafkatest.Libs(kafkatest.Kafka4)
	require.NoError(t, err)
	return fmt.Sprintf("'%s' -Xmx128m -XX:TieredStopAtLevel=1 -cp '%s/*' org.apache.kafka.tools.ConsoleProducer", java, libs)
}
