package mirrormaker2

import (
	"slices"
	"strings"
	"testing"

	"github.com/magiconair/properties"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kafka/javaprops"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestMain(m *testing.M) { testkit.Main(m) }

const oneFlow = "clusters=a,b\na.bootstrap.servers=a:9092\nb.bootstrap.servers=b:9092\na->b.enabled=true\n"

// convert converts oneFlow with additional lines.
func convert(t *testing.T, lines string) (Result, []route) {
	t.Helper()
	loader := properties.Loader{Encoding: properties.ISO_8859_1, DisableExpansion: true}
	loaded, err := loader.LoadBytes([]byte(oneFlow + lines))
	require.NoError(t, err)
	result, err := Convert(loaded.Map())
	require.NoError(t, err)
	var decoded struct{ Routes []route }
	require.NoError(t, yaml.Unmarshal(result.YAML, &decoded))
	return result, decoded.Routes
}

func keys(result Result, kind Kind) (found []string) {
	for _, n := range result.Notes {
		if n.Kind == kind {
			found = append(found, n.Key)
		}
	}
	return found
}

func filter(r route) (config.Filter, error) {
	f := config.Default()
	f.Route.Topics.Include, f.Route.Topics.Exclude = r.Topics.Include, r.Topics.Exclude
	return f.SectionRoute().Filter()
}

func TestTypicalFile(t *testing.T) {
	t.Parallel()
	given, err := javaprops.Load("testdata/mm2.properties")
	require.NoError(t, err)
	result, err := Convert(given)
	require.NoError(t, err)
	testkit.Golden(t, "testdata/causeway.yaml", string(result.YAML))
}

func TestTheSameTopicsAreSelectedUnderTheSameNames(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ lines, rename, mirrored, skipped string }{
		{"", "{source}.{topic}", "orders b ab.x c.orders x.b device.heartbeats", ".x b.orders c.b.orders x.replica x-internal mm2-status.b.internal heartbeats a.heartbeats"},
		{"topics.exclude=", "{source}.{topic}", "x.replica", "x.internal b.orders"},
		{"topics.blacklist=x.*", "{source}.{topic}", "y.replica", "xy"},
		{"topics=x\na->b.topics=y , z.*,__y", "{source}.{topic}", "y z1", "x y1 __y"},
		{"topics=(x,y)[0-9]{1,2}", "{source}.{topic}", "x1 y22", "x333"},
		{"topics=(?i)x,y", "{source}.{topic}", "X Y", "z"},
		{"topics=^(?!tmp-|(x|y)$).*", "{source}.{topic}", "orders xx", "tmp-1 x"},
		{"replication.policy.separator=_", "{source}_{topic}", "b.orders", "b_orders c_b_x mm2-offset-syncs_b_internal"},
		{"replication.policy.separator=\na->b.source.cluster.alias=", "{topic}", "bills b.orders", "heartbeats"},
		{"a->b.source.cluster.alias=east", "east.{topic}", "orders", "b.orders"},
		{"replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy", "{topic}", "b.orders", "heartbeats b.checkpoints.internal"},
	} {
		result, routes := convert(t, c.lines)
		require.Empty(t, keys(result, Unconverted), c.lines)
		require.Equal(t, c.rename, routes[0].Topics.Rename, c.lines)
		f, err := filter(routes[0])
		require.NoError(t, err, c.lines)
		selected := slices.DeleteFunc(strings.Fields(c.mirrored+" "+c.skipped), func(topic string) bool { return f.SkipReason(topic, false) != "" })
		require.Equal(t, strings.Fields(c.mirrored), selected, c.lines)
	}
}

func TestAPatternThatCannotBeConvertedMakesTheFileInvalid(t *testing.T) {
	t.Parallel()
	for _, line := range []string{"topics=x,(?!y).*", "topics=.*(?<!tmp)", "topics=[a-z&&[^x]]+", "topics.exclude=[a[b]]", `topics.exclude=(.)\\1`} {
		result, routes := convert(t, line)
		key, _, _ := strings.Cut(line, "=")
		require.Equal(t, []string{key}, keys(result, Unconverted), line)
		_, err := filter(routes[0])
		require.Error(t, err, line)
	}
}

func TestSettingsThatChangeTheCopyAreNeverDroppedSilently(t *testing.T) {
	t.Parallel()
	for _, line := range []string{
		"replication.policy.class=com.example.Policy", "a->b.transforms=mask", "topic.filter.class=com.example.Filter", "replication.factor=three",
		"topics=${file:/x:topics}", "value.converter=org.apache.kafka.connect.json.JsonConverter", "a.security.protocol=TLS",
	} {
		result, _ := convert(t, line)
		key, _, _ := strings.Cut(line, "=")
		require.Contains(t, keys(result, Unconverted), key)
	}
}

func TestSecretsAreNeverPrinted(t *testing.T) {
	t.Parallel()
	const (
		plain = "a.security.protocol=SASL_SSL\na.sasl.mechanism=PLAIN\n"
		oauth = "a.security.protocol=SASL_SSL\na.sasl.mechanism=OAUTHBEARER\n"
	)
	for _, lines := range []string{
		plain + `a.sasl.jaas.config=PlainLoginModule required username="u" password="hunter2";`,
		plain + `a.sasl.jaas.config=PlainLoginModule required username="u" password="${hunter2:x}";`,
		plain + "a.sasl.jaas.config=PlainLoginModule required\nusername=\"u\"\npassword=\"hunter2\";\nhunter2",
		plain + `a.sasl.jaas.config=PlainLoginModule required username="u" password="a" hunter2";`,
		oauth + `a.sasl.jaas.config=OAuthBearerLoginModule required clientId="u" clientSecret="hunter2" extension_pool="hunter2";`,
		oauth + "a.sasl.oauthbearer.token.endpoint.url=https://login/token?key=hunter2",
		"security.protocol=SSL\nssl.keystore.key=hunter2\nssl.key.password=hunter2\nssl.truststore.password=hunter2",
		"security.protocol=SSL\nssl.keystore.certificate.chain=-----BEGIN PRIVATE KEY----- hunter2 -----END PRIVATE KEY-----",
		"a.ssl.keystore.password=hunter2\nbasic.auth.user.info=u:hunter2\nc.sasl.jaas.config=hunter2",
	} {
		result, _ := convert(t, lines)
		require.NotContains(t, string(result.YAML), "hunter2", lines)
	}
}

func TestClientsWithDifferentSettingsGetTheirOwnCluster(t *testing.T) {
	t.Parallel()
	result, routes := convert(t, "b->a.enabled=true\nb.consumer.bootstrap.servers=b-read:9092")
	require.Equal(t, []string{"a", "b", "b-2", "a"}, []string{routes[0].Source, routes[0].Target, routes[1].Source, routes[1].Target})
	require.Equal(t, "b.{topic}", routes[1].Topics.Rename)
	require.Contains(t, string(result.YAML), "b-read:9092")
}

func TestAFileWithoutAFlowIsAnError(t *testing.T) {
	t.Parallel()
	for _, given := range []map[string]string{{"source.cluster.alias": "a"}, {"clusters": "a,b", "a->c.enabled": "true"}} {
		_, err := Convert(given)
		require.Error(t, err)
	}
}

func TestGroupsOfSinkConnectorsAreNotExcludedSilently(t *testing.T) {
	t.Parallel()
	for line, excluded := range map[string]bool{"": false, "groups.exclude=connect-.*": true} {
		result, routes := convert(t, "sync.group.offsets.enabled=true\n"+line)
		require.Equal(t, excluded, slices.Contains(routes[0].Sync.Groups.Exclude, "connect-.*"), line)
		require.Contains(t, keys(result, Difference), "groups.exclude", line)
	}
}
