package mirrormaker2

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// converted is a configuration file or a values file.
type converted struct {
	Clusters map[string]any
	Routes   []route
	Config   *converted
}

func tryText(t *testing.T, text string) (Result, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "input")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return ConvertFile(path)
}

func convertText(t *testing.T, text string) (Result, converted) {
	t.Helper()
	result, err := tryText(t, text)
	require.NoError(t, err, text)
	require.NotContains(t, string(result.YAML), "hunter2")
	var decoded converted
	require.NoError(t, yaml.Unmarshal(result.YAML, &decoded))
	if decoded.Config != nil {
		return result, *decoded.Config
	}
	return result, decoded
}

func testdata(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", name))
	require.NoError(t, err)
	return string(text)
}

// test/real/chart renders the golden file, and internal/cli validates the rendered configuration.
func TestStrimziResourceBecomesHelmValues(t *testing.T) {
	t.Parallel()
	result, _ := convertText(t, testdata(t, "strimzi-v1beta2.yaml"))
	require.Empty(t, keys(result, Unconverted))
	testkit.Golden(t, "testdata/strimzi-values.yaml", string(result.YAML))
}

func TestBothStrimziLayoutsGiveTheSameRoute(t *testing.T) {
	t.Parallel()
	_, old := convertText(t, testdata(t, "strimzi-v1beta2.yaml"))
	result, current := convertText(t, testdata(t, "strimzi-v1.yaml"))
	require.Empty(t, keys(result, Unconverted))
	for _, r := range []*route{&old.Routes[0], &current.Routes[0]} { // the last pattern lists all aliases of the file
		r.Topics.Exclude = r.Topics.Exclude[:len(r.Topics.Exclude)-1]
	}
	require.Equal(t, old.Routes[:1], current.Routes)
	require.Equal(t, map[string]any{"sjc1": old.Clusters["sjc1"], "dca1": old.Clusters["dca1"]}, current.Clusters)
}

// resource returns a resource in the layout of v1, with additional fields for its source, its mirror and its spec.
func resource(source, mirror, spec string) string {
	return fmt.Sprintf("---\nkind: KafkaMirrorMaker2\nmetadata: {name: m}\nspec: {target: {alias: b, bootstrapServers: 'b:9092'}, "+
		"mirrors: [{source: {alias: a, bootstrapServers: 'a:9092', %s}, %s}], %s}\n", source, mirror, spec)
}

func TestStrimziFieldsThatAreNotConvertedAreNamed(t *testing.T) {
	t.Parallel()
	const (
		plain, mirror = "sourceConnector: {}", "m/spec.mirrors[0]."
		oauth         = "authentication: {type: oauth, clientId: c, tokenEndpointUri: 'https://x', "
		directory     = "tls: {}, config: {ssl.truststore.location: /opt/kafka/external-configuration/v/ca.jks}"
	)
	env := func(secret string) string {
		return "externalConfiguration: {env: [{name: A, valueFrom: {secretKeyRef: {name: " + secret + ", key: k}}}]}"
	}
	volume := func(secret string) string {
		return "externalConfiguration: {volumes: [{name: v, secret: {secretName: " + secret + "}}]}"
	}
	for _, c := range []struct {
		text string
		kind Kind
		key  string
	}{
		{resource("", "sourceConnector: {config: {transforms: mask}}", ""), Unconverted, mirror + "sourceConnector.config.transforms"},
		{resource("", plain+", topicsPattern: 'a(?<!b)'", ""), Unconverted, mirror + "topicsPattern"},
		{resource("authentication: {type: other}", plain, ""), Unconverted, mirror + "source.authentication.type"},
		{resource(oauth+"refreshToken: {secretName: s, key: k}}", plain, ""), Unconverted, mirror + "source.authentication.refreshToken"},
		{resource(oauth+"tlsTrustedCertificates: [{secretName: s, certificate: k}]}", plain, ""), Unconverted, mirror + "source.authentication.tlsTrustedCertificates"},
		{resource("tls: {trustedCertificates: [{secretName: s, pattern: '*.pem'}]}", plain, ""), Unconverted, mirror + "source.tls.trustedCertificates[0].pattern"},
		{resource("tls: {}, config: {ssl.keystore.password: hunter2}", plain, ""), Unconverted, "A_TLS_KEYSTORE_PASSWORD"},
		{resource("", plain, "") + resource("", "checkpointConnector: {}", ""), Unconverted, mirror + "checkpointConnector"},
		{resource("", plain, "") + strings.Replace(resource("", plain, ""), "name: m", "name: n, namespace: x", 1), Unconverted, "n/metadata.namespace"},
		{resource("", plain, env("x")) + resource("", plain, env("y")), Unconverted, "m/spec.externalConfiguration.env[0]"},
		{resource(directory, plain, volume("x")) + resource(directory, plain, volume("y")), Unconverted, "m/spec.externalConfiguration.volumes[0]"},
		{strings.Replace(testdata(t, "strimzi-v1beta2.yaml"), "connectCluster: dca1", "connectCluster: sjc1", 1), Unconverted, "standby/spec.connectCluster"},
		{strings.Replace(testdata(t, "strimzi-v1beta2.yaml"), "sourceCluster: edge", "sourceCluster: x", 1), Unconverted, "standby/spec.mirrors[2].sourceCluster"},
		{strings.Replace(resource("", plain, ""), "alias: b", "alias: b, config: {value.converter: Json}", 1), Unconverted, "m/spec.target.config.value.converter"},
		{resource("", "sourceConnector: {state: stopped}", ""), Difference, mirror + "sourceConnector.state"},
		{resource("", plain+", heartbeatConnector: {}", ""), Difference, mirror + "heartbeatConnector"},
		{resource("", plain, "template: {serviceAccount: {metadata: {}}}"), Difference, "m/spec.template.serviceAccount"},
		{resource("", plain, volume("x")), Difference, "m/spec.externalConfiguration.volumes[0]"},
	} {
		result, _ := convertText(t, c.text)
		require.Contains(t, keys(result, c.kind), c.key, c.text)
	}
}

const clusterFields = `"source.cluster.alias": "a", "target.cluster.alias": "b",
	"source.cluster.bootstrap.servers": "a:9092", "target.cluster.bootstrap.servers": "b:9092"`

// connectorJSON returns the flat configuration of a connector from a to b.
func connectorJSON(class, fields string) string {
	return `{"connector.class": "org.apache.kafka.connect.mirror.Mirror` + class + `Connector", ` + clusterFields + fields + "}"
}

func TestEveryFormOfTheRESTAPIGivesTheSameFileAsTheProperties(t *testing.T) {
	t.Parallel()
	const login = `PlainLoginModule required username='u' password='hunter2';`
	_, want := convertText(t, oneFlow+"topics=x.*\nreplication.factor=3\nsync.group.offsets.enabled=true\ngroups=g\n"+
		"a.security.protocol=SASL_SSL\na.sasl.mechanism=PLAIN\na.sasl.jaas.config="+login)
	source := connectorJSON("Source", `, "topics": "x.*", "replication.factor": 3, "source.cluster.security.protocol": "SASL_SSL",
		"source.cluster.sasl.mechanism": "PLAIN", "source.cluster.sasl.jaas.config": "`+login+`"`)
	checkpoint, heartbeat := connectorJSON("Checkpoint", `, "sync.group.offsets.enabled": true, "groups": "g"`), connectorJSON("Heartbeat", "")
	other := `{"connector.class": "FileStreamSink", "password": "hunter2"}`
	for _, form := range []string{
		"%s\n%s\n%s\n%s",
		"[%s, %s, %s, %s]",
		`[{"name": "s", "config": %s, "tasks": [], "type": "source"}, {"name": "c", "config": %s}, {"name": "h", "config": %s}, {"name": "o", "config": %s}]`,
		`{"s": {"info": {"name": "s", "config": %s}, "status": {"name": "s"}}, "c": {"info": {"config": %s}}, "h": {"info": {"config": %s}}, "o": {"info": {"config": %s}}}`,
		`{"kind": "List", "items": [{"kind": "KafkaConnector", "spec": {"class": "MirrorSourceConnector", "config": %s}}, %s, %s, %s]}`,
	} {
		result, got := convertText(t, fmt.Sprintf(form, source, checkpoint, heartbeat, other))
		require.Empty(t, keys(result, Unconverted), form)
		require.Equal(t, want, got, form)
	}
}

func TestOnlyACheckpointConnectorEnablesGroupSync(t *testing.T) {
	t.Parallel()
	result, got := convertText(t, connectorJSON("Source", `, "name": "s", "sync.group.offsets.enabled": "true"`))
	require.Empty(t, got.Routes[0].Sync.Groups.Include)
	require.Contains(t, keys(result, Difference), "s/sync.group.offsets.enabled")

	result, _ = convertText(t, connectorJSON("Source", "")+connectorJSON("Checkpoint", `, "groups": "x"`)+connectorJSON("Checkpoint", `, "name": "c", "groups": "y"`))
	require.Equal(t, []string{"c/groups"}, keys(result, Unconverted))
}

func TestEachSourceConnectorBecomesARoute(t *testing.T) {
	t.Parallel()
	_, got := convertText(t, connectorJSON("Source", `, "topics": "x"`)+connectorJSON("Source", `, "enabled": "false"`)+
		connectorJSON("Source", `, "topics": "y", "producer.override.bootstrap.servers": "c:9092"`)+
		connectorJSON("Source", `, "topics": "z", "source.cluster.alias": "", "replication.policy.separator": ""`))
	var routes []string
	for _, r := range got.Routes {
		routes = append(routes, strings.Join([]string{r.Name, r.Target, r.Topics.Include[0], r.Topics.Rename}, " "))
	}
	require.Equal(t, []string{"a-b b x {source}.{topic}", "a-b-3 b-2 y {source}.{topic}", "source-b b z {topic}"}, routes)
}

func TestUnusableDocumentsAreErrorsWithoutSecrets(t *testing.T) {
	t.Parallel()
	tr := testkit.NewTranscript(t)
	tr.Define("CHECKPOINT_CONNECTOR", connectorJSON("Checkpoint", ""))
	tr.Replay(func(text string) string {
		_, err := tryText(t, text)
		require.Error(t, err, text)
		require.NotContains(t, err.Error(), "hunter2")
		return err.Error()
	})
}
