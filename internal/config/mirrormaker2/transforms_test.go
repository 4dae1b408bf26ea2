package mirrormaker2

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/config"
)

const identityPolicy = "replication.policy.class=IdentityReplicationPolicy"

// chain returns the properties of a connector. routers has a regex and a replacement for each RegexRouter, and more has
// further properties as KEY=VALUE. Both are separated by spaces.
func chain(routers, more string) map[string]string {
	properties := map[string]string{}
	var aliases []string
	fields := strings.Fields(routers)
	for i := 0; i < len(fields); i += 2 {
		alias := fmt.Sprint("r", i/2)
		aliases = append(aliases, alias)
		properties["transforms."+alias+".type"] = transformsPackage + "RegexRouter"
		properties["transforms."+alias+".regex"] = fields[i]
		properties["transforms."+alias+".replacement"] = fields[i+1]
	}
	properties["transforms"] = strings.Join(aliases, ", ")
	for property := range strings.FieldsSeq(more) {
		key, value, _ := strings.Cut(property, "=")
		properties[key] = value
	}
	return properties
}

// when returns the properties that give the first router a TopicNameMatches predicate.
func when(pattern string) string {
	return "predicates=p transforms.r0.predicate=p predicates.p.type=" + predicatesPackage + "TopicNameMatches predicates.p.pattern=" + pattern
}

// convertFlow converts a dedicated cluster whose flow has the given properties.
func convertFlow(t *testing.T, connector map[string]string) Result {
	t.Helper()
	properties := map[string]string{"clusters": "a,b", "a.bootstrap.servers": "a:9092", "b.bootstrap.servers": "b:9092", "a->b.enabled": "true"}
	for key, value := range connector {
		properties["a->b."+key] = value
	}
	result, err := Convert(properties)
	require.NoError(t, err)
	return result
}

// load reads and validates a converted file as Causeway does, and returns its first route.
func load(t *testing.T, result Result) (*config.Route, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "causeway.yaml")
	require.NoError(t, os.WriteFile(path, result.YAML, 0o600))
	file := config.DefaultForRun()
	if err := file.Load(path); err != nil {
		return nil, err
	}
	if err := file.ValidateRoute(); err != nil {
		return nil, err
	}
	return file.ForRoute(&file.RouteSpecs()[0])
}

// routerCases has the names that Kafka's RegexRouter and TopicNameMatches have produced for the source alias "a".
var routerCases = []struct {
	routers, more string
	names         string // as SOURCE=TARGET
	rename        string
	rules         int
}{
	{`a\.(.*) $1`, "", "orders=orders a.x=a.x", "{topic}", 0},
	{`a.(.*) $1`, "", "orders=orders x.y=x.y", "{topic}", 0},
	{`^a[.](.+)$ $1`, "", "orders=orders", "{topic}", 0},
	{`[^.]+\.(.*) $1`, "", "orders=orders x.y=x.y", "{topic}", 0},
	{`.*?\.(.*) $1`, "", "orders=orders x.y=x.y", "{topic}", 0},
	{`^a\.(.*?)$ $1`, "", "orders=orders", "{topic}", 0},
	{`(?i)(?:A\.)?([\w.-]+) $1`, "", "orders=orders a.x=a.x", "{topic}", 0},
	{`a\.(.*)|b\.(.*) $1$2`, "", "orders=orders", "{topic}", 0},
	{`a_(.*) $1`, "replication.policy.separator=_", "orders=orders", "{topic}", 0},
	{`(\w+)\.(?<name>.*) ${name}\.$1`, "", "orders=orders.a x.y=x.y.a", "{topic}.a", 0},
	{`(.*) $1`, "", "orders=a.orders", "{source}.{topic}", 0},
	{`(.*) copy-$10`, "", "orders=copy-a.orders0", "copy-a.{topic}0", 0},
	{`.* $0-copy`, identityPolicy, "orders=orders-copy", "{topic}-copy", 0},
	{`prod\.(.*) $1`, "", "prod.x=a.prod.x", "{source}.{topic}", 0},
	{`a\\.(.*) $1`, "", "orders=a.orders", "{source}.{topic}", 0},

	{`a\.prod\.(.*) $1`, "", "prod.x=x prod-x=a.prod-x x=a.x", "{source}.{topic}", 1},
	{`^prod\.(.*) live.$1`, identityPolicy, "prod.x=live.x x.prod.y=x.prod.y", "{topic}", 1},
	{`a\.(\w+) $1`, "", "orders=orders x-y=a.x-y", "{source}.{topic}", 1},
	{`a\.(.*)-v1 $1`, "", "x-v1-v1=x-v1 x-v1y=a.x-v1y", "{source}.{topic}", 1},
	{`a\.(eu|us)-(\d{2}) $2.$1`, "", "eu-12=12.eu eu-123=a.eu-123", "{source}.{topic}", 1},
	{`(.*)\.(.*) $1_$2`, "", "x=a_x x.y.z=a.x.y_z", "a_{topic}", 1},
	{`a\.(east|west) sales`, "", "east=sales west=sales north=a.north", "{source}.{topic}", 1},
	{`a\.x\.y z`, "", "x.y=z x-y=a.x-y", "{source}.{topic}", 1},

	{`a\.(.*) $1 (.*) dr.$1`, "", "x=dr.x", "dr.{topic}", 0},
	{`a\.(.*) $1 prod\.(.*) $1`, "", "prod.x=x x=x", "{topic}", 1},
	{`a\.x-(.*) y-$1 a\.u-(.*) v-$1 y-1(.*) z$1`, "", "x-2=y-2 x-12=z2 u-1=v-1 w=a.w", "{source}.{topic}", 3},
	{`a\.(.*)-v1 $1 (.*) dr.$1`, "", "x-v1=dr.x x=dr.a.x", "dr.a.{topic}", 1},

	{`a\.(.*) $1`, when(`a\.prod\..*`), "prod.x=prod.x x=a.x", "{source}.{topic}", 1},
	{`a\.(.*) $1`, when(`.*-v1`), "x-v1=x-v1 x=a.x", "{source}.{topic}", 1},
	{`a\.(.*) $1`, when(`a\.audit`) + " transforms.r0.negate=true", "audit=a.audit x=x", "{topic}", 1},
	{`a\.(.*) $1`, when(`audit`), "audit=a.audit", "{source}.{topic}", 0},

	// These routers can be converted only for the selected topics.
	{`.*\.(.*) $1`, "topics=orders,users", "orders=orders users=users", "{topic}", 0},
	{`.*\.(.*) $1`, "topics=x.y|orders", "x.y=y orders=orders", "{topic}", 1},
	{`a.prod.(.*) $1`, `topics=prod\..*`, "prod.x=x prod.x.y=x.y", "{source}.{topic}", 1},
	{`a\.(.*?) x$1-`, "topics=orders", "orders=x-orders", "x-{topic}", 0},
	{`.* all`, "topics=east,west", "east=all west=all", "{source}.{topic}", 2},
}

func TestRegexRouterGivesTheSameNames(t *testing.T) {
	t.Parallel()
	for _, c := range routerCases {
		t.Run(c.routers, func(t *testing.T) {
			t.Parallel()
			result := convertFlow(t, chain(c.routers, c.more))
			require.Empty(t, keys(result, Unconverted), string(result.YAML))
			loaded, err := load(t, result)
			require.NoError(t, err, string(result.YAML))
			names, err := handler.New(loaded.Topics.Config, "a", "b")
			require.NoError(t, err)

			for pair := range strings.FieldsSeq(c.names) {
				source, target, _ := strings.Cut(pair, "=")
				require.Equal(t, target, names.TargetName(source), "topic %s with %+v", source, loaded.Topics.Rules)
			}
			require.Equal(t, c.rename, loaded.Topics.Rename)
			require.Len(t, loaded.Topics.Rules, c.rules)
		})
	}
}

func TestListedNamesWithADotSelectNoTopicThatLacksARule(t *testing.T) {
	t.Parallel()
	loaded, err := load(t, convertFlow(t, chain(`.*\.(.*) $1`, "topics=x.y")))
	require.NoError(t, err)
	selected, err := loaded.Filter()
	require.NoError(t, err)
	require.Empty(t, selected.SkipReason("x.y", false))
	require.NotEmpty(t, selected.SkipReason("x-y", false))
}

func TestRouterThatDropsAPartOfTheNameGivesCopyOnlyTopics(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ routers, source, target string }{
		{`.*\.(.*) $1`, "x.y", "y"},
		{`a.prod.(.*) $1`, "prod-y", "y"},
		{`a\.(dev|prod)\.(.*) $2`, "dev.y", "y"},
		{`.* all`, "y", "all"},
		{`a\.x.y z`, "x-y", "z"},
	} {
		result := convertFlow(t, chain(c.routers, ""))
		require.Empty(t, keys(result, Unconverted), c.routers)
		loaded, err := load(t, result)
		require.NoError(t, err, c.routers)
		names, err := handler.New(loaded.Topics.Config, "a", "b")
		require.NoError(t, err)

		topic, err := names.Topic(c.source)
		require.NoError(t, err)
		require.Equal(t, c.target, topic.Target, c.routers)
		require.NotEmpty(t, topic.Irreversible, c.routers)
	}
}

func TestWhatCannotBeConvertedExactlyIsReportedAndMakesTheFileInvalid(t *testing.T) {
	t.Parallel()
	const strip = `a\.(.*) $1`
	for _, c := range []struct{ routers, more, key string }{
		{`a\.(.*?) $1`, "", "transforms.r0.regex"},
		{`a\.(x|xy) $1z`, "", "transforms.r0.regex"},
		{`(\w+\.)+(.*) $1$2`, "", "transforms.r0.regex"},
		{`a\.(?!x)(.*) $1`, "", "transforms.r0.regex"},
		{`a\.([a-z&&[^x]]+) $1`, "", "transforms.r0.regex"},
		{`(a*)*\.(.*) $2`, "", "transforms.r0.regex"},
		{`a\.(.*)-v1 $1 x(.*) y$1`, "", "transforms.r1.regex"},
		{`a\.(.*) $2`, "", "transforms.r0.replacement"},
		{`a\.(.*) ${topic}`, "", "transforms.r0.replacement"},
		{`a\.(.*) \$1`, "", "transforms.r0.replacement"},
		{`a\.(.*) {source}$1`, "", "transforms.r0.replacement"},
		{`a\.(.*) ${env:PREFIX}$1`, "", "transforms.r0.replacement"},
		{strip, "transforms.r0.predicate=p predicates.p.type=RecordIsTombstone", "transforms.r0.predicate"},
		{strip, "transforms.r0.type=com.example.RegexRouter", "transforms.r0.type"},
		{strip, "transforms=r0,t transforms.t.type=" + transformsPackage + "TimestampRouter", "transforms.t.type"},
		{strip, "transforms=r0,missing", "transforms"},
		{strip, "replication.policy.class=com.example.Policy", "replication.policy.class"},

		{"", "replication.policy.separator=/", "replication.policy.separator"},
		{"", "replication.policy.separator=,", "replication.policy.separator"},
		{"", `topics="orders"`, "topics"},
		{"", "topics=orders;users", "topics"},
		{"", "topics=,", "topics"},
		{"", "topics=(?!x/y).*", "topics"},
		{"", "topics.exclude=x,(y,z/)", "topics.exclude"},
		{"", "sync.group.offsets.enabled=true groups=x^y", "groups"},
	} {
		result := convertFlow(t, chain(c.routers, c.more))
		require.Equal(t, []string{"a->b." + c.key}, keys(result, Unconverted), "%+v", c)
		_, err := load(t, result)
		require.Error(t, err, "%+v", c)
	}
}

func TestUnusualListsAndSeparatorsGiveAValidFile(t *testing.T) {
	t.Parallel()
	for _, more := range []string{
		"topics=x,,y, topics.exclude=,", "topics=(?i)x,y,", "topics=[x,y]z", "topics=__consumer_offsets,x", "target.cluster.alias=b/c",
		"replication.policy.separator=/ " + identityPolicy, "replication.policy.separator=__", "replication.policy.separator=",
	} {
		result := convertFlow(t, chain("", more))
		require.Empty(t, keys(result, Unconverted), more)
		_, err := load(t, result)
		require.NoError(t, err, more)
	}
}

func TestARouterIsConvertedBesideATransformationThatKeepsTheTopic(t *testing.T) {
	t.Parallel()
	result := convertFlow(t, chain(`a\.(.*) $1`, "transforms=mask,r0 transforms.mask.type="+transformsPackage+"MaskField$Value"))
	require.Equal(t, []string{"a->b.transforms.mask.type"}, keys(result, Unconverted))
	loaded, err := load(t, result)
	require.NoError(t, err)
	require.Equal(t, "{topic}", loaded.Topics.Rename)
}

func TestARouterWithoutThePrefixOfItsFlowIsReported(t *testing.T) {
	t.Parallel()
	result, routes := convert(t, "transforms=r\ntransforms.r.type=RegexRouter\ntransforms.r.regex=a.(.*)\ntransforms.r.replacement=$1")
	require.Equal(t, []string{"transforms"}, keys(result, Unconverted))
	require.Equal(t, rewriteTag, routes[0].Topics.Rename)
}

func TestRegexRouterIsConvertedInConnectorsAndStrimziResources(t *testing.T) {
	t.Parallel()
	routers := chain(`a\.prod\.(?<rest>.*) ${rest}`, "")
	inResource, err := json.Marshal(routers)
	require.NoError(t, err)
	maps.Copy(routers, map[string]string{
		"connector.class": "MirrorSourceConnector", "source.cluster.alias": "a", "target.cluster.alias": "b",
		"source.cluster.bootstrap.servers": "a:9092", "target.cluster.bootstrap.servers": "b:9092",
	})
	asConnector, err := json.Marshal(routers)
	require.NoError(t, err)

	for _, text := range []string{string(asConnector), resource("", "sourceConnector: {config: "+string(inResource)+"}", "")} {
		result, file := convertText(t, text)
		require.Empty(t, keys(result, Unconverted))
		require.Equal(t, []handler.Rule{{Match: `prod\.(.*)`, Rename: "$1"}}, file.Routes[0].Topics.Rules)
	}
}
