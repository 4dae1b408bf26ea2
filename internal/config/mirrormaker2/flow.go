package mirrormaker2

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/kafka/javaprops"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// route has the keys of one item of routes that the conversion sets.
type route struct {
	Name      string `yaml:"name"`
	Source    string `yaml:"source"`
	Target    string `yaml:"target"`
	Start     string `yaml:"start"`
	Isolation string `yaml:"isolation"`
	Topics    topics `yaml:"topics"`
	Sync      struct {
		Configs configSync `yaml:"configs,flow"`
		ACLs    struct {
			Enabled bool `yaml:"enabled"`
		} `yaml:"acls,flow"`
		Groups groupSync `yaml:"groups,omitempty"`
	} `yaml:"sync"`
}

type topics struct {
	patterns `yaml:",inline"`

	Rename            string         `yaml:"rename"`
	Rules             []handler.Rule `yaml:"rules,omitempty"`
	ReplicationFactor int            `yaml:"replication_factor"`
	DiscoverInterval  string         `yaml:"discover_interval,omitempty"`
}

type configSync struct {
	Enabled        bool     `yaml:"enabled"`
	ExistingTopics bool     `yaml:"existing_topics,omitempty"`
	Exclude        []string `yaml:"exclude,omitempty"`
}

type groupSync struct {
	Include  []string `yaml:"include"`
	Exclude  []string `yaml:"exclude,omitempty"`
	Interval string   `yaml:"interval,omitempty"`
}

// flow is a replication flow between two cluster aliases.
type flow struct {
	*source

	from, to string
	aliases  []string // all aliases of the file
	suffix   string   // distinguishes further connectors between the same two aliases
}

func (f flow) prefix() string { return f.from + "->" + f.to + f.suffix + "." }

// get returns a connector property. The flow's own property overrides the global one. Further names are
// deprecated synonyms.
func (f flow) get(fallback string, names ...string) setting {
	var keys []string
	for _, name := range names {
		keys = append(keys, f.prefix()+name, name)
	}
	s := f.first(fallback, keys...)
	if !s.set {
		s.key = names[0]
	}
	return s
}

// consumerPrefixes returns the prefixes of the properties of the source consumer, with the highest precedence first.
func (f flow) consumerPrefixes() []string {
	return []string{f.prefix() + "source.consumer.", f.from + ".consumer.", f.prefix() + "consumer.", f.prefix() + "source.cluster.", f.from + ".", ""}
}

// producerPrefixes is like consumerPrefixes, for the target producer.
func (f flow) producerPrefixes() []string {
	return []string{
		f.prefix() + "producer.override.", f.prefix() + "target.producer.", f.to + ".producer.", f.prefix() + "producer.",
		f.prefix() + "target.cluster.", f.to + ".", "",
	}
}

// consumer returns a property of the source consumer that is not a connection setting. MirrorMaker 2 reads such a
// property only if its key contains "consumer.".
func (f flow) consumer(fallback, name string) setting {
	return f.first(fallback, f.prefix()+"source.consumer."+name, f.from+".consumer."+name, f.prefix()+"consumer."+name)
}

// number returns a property that must be an integer, or false if it has no valid value.
func (f flow) number(name string) (int, bool) {
	s := f.get("", name)
	n, err := strconv.Atoi(s.value)
	if s.set && err != nil {
		f.note(Unconverted, s.key, "is not an integer")
	}
	return n, err == nil
}

// interval returns an interval in seconds as a duration. It returns "" for Causeway's default, which is shorter than
// the default of MirrorMaker 2.
func (f flow) interval(name string) string {
	seconds, ok := f.number(name)
	if ok && seconds <= 0 {
		f.note(Difference, f.get("", name).key,
			"the task cannot be disabled with an interval, so it runs at Causeway's default interval")
	}
	if seconds <= 0 {
		return ""
	}
	return strconv.Itoa(seconds) + "s"
}

// route converts the flow. source and target are the names of the two clusters in the new file.
func (f flow) route(source, target string) route {
	converted := route{
		Name:   f.from + "-" + f.to + f.suffix,
		Source: source,
		Target: target,
		Start:  "target",
		Topics: f.topics(source),
	}
	isolation := f.consumer("read_committed", "isolation.level")
	converted.Isolation = strings.ToLower(isolation.value)
	if !isolation.set {
		f.note(Difference, "isolation.level", "aborted transactions are no longer copied; "+
			"set isolation to read_uncommitted for the default of MirrorMaker 2")
	}
	if reset := f.consumer("earliest", "auto.offset.reset"); !strings.EqualFold(reset.value, "earliest") {
		f.note(Difference, reset.key, "a partition whose target has never received a record is copied from its log start offset; "+
			"verify the copy with `--from mirror-start`")
	}
	converted.Sync.Configs = f.configSync()
	converted.Sync.Groups = f.groupSync()
	converted.Sync.ACLs.Enabled = f.get("true", "sync.topic.acls.enabled").isTrue()
	if converted.Sync.ACLs.Enabled {
		f.note(Difference, "sync.topic.acls.enabled", "is on, and Causeway also copies the ACLs of consumer groups; "+
			"set sync.acls.enabled to false if a cluster has no authorizer")
	}
	f.checkClasses()
	return converted
}

func (f flow) topics(source string) topics {
	section := topics{ReplicationFactor: 2, DiscoverInterval: f.interval("refresh.topics.interval.seconds")}
	if n, ok := f.number("replication.factor"); ok {
		section.ReplicationFactor = max(n, 0) // -1 selects the broker's default, and Causeway's 0 gives at least that
	}
	if refresh := f.get("true", "refresh.topics.enabled"); !refresh.isTrue() {
		f.note(Difference, refresh.key, "Causeway always discovers new topics and partitions")
	}
	var implied []string
	section.Rename, implied = f.policy(source)
	section.patterns = f.patterns(selection.TopicNames, f.get(".*", "topics"),
		f.get(internalSuffix+`, .*\.replica, __.*`, "topics.exclude", "topics.blacklist"))
	section.addExcludes(implied)
	f.convertRouters(&section, strings.TrimSuffix(strings.ReplaceAll(section.Rename, "{source}", source), wholeName))
	if slices.Contains(section.Exclude, internalSuffix) {
		f.note(Difference, "topics.exclude", "topics that end with -internal or .internal are excluded, as in Kafka 3; "+
			`if you run MirrorMaker 2 of Kafka 4, replace that pattern with mm2.*\.internal and .*\.checkpoints\.internal`)
	}
	include := selection.CompileAll(section.Include)
	exclude := selection.CompileAll(section.Exclude)
	onlyByPattern := func(topic string) bool {
		return include.Match(topic) && !exclude.Match(topic) && !slices.Contains(selection.Literals(section.Include), topic)
	}
	if slices.ContainsFunc([]string{"_schemas", "_confluent-command", "connect-offsets"}, onlyByPattern) {
		f.note(Difference, "topics", "patterns skip the topics of the platform, such as _schemas and connect-offsets; "+
			"to mirror one, add its name to route.topics.include")
	}
	return section
}

// internalSuffix matches the topics that MirrorMaker 2 treats as internal up to Kafka 3.9 (KIP-1074).
const internalSuffix = `.*[\-\.]internal`

const noHeartbeats = "Causeway neither writes nor mirrors heartbeats; monitor the recovery point instead"

// policy converts the replication policy. It returns the template of the target topic names, and the patterns of the
// topics that the policy excludes regardless of topics.exclude.
func (f flow) policy(source string) (rename string, exclude []string) {
	separator := f.get(".", "replication.policy.separator").value
	quoted := regexp.QuoteMeta(separator)
	var aliases []string
	for _, alias := range f.aliases {
		aliases = append(aliases, regexp.QuoteMeta(alias))
	}
	exclude = []string{internalSuffix, `__.*`, `\..*`, `((` + strings.Join(aliases, "|") + `)` + quoted + `)*heartbeats`}
	if !slices.Contains([]string{"", ".", "-"}, separator) {
		exclude = append(exclude, `.*`+quoted+`internal`)
	}
	if heartbeats := f.get("true", "emit.heartbeats.enabled"); heartbeats.isTrue() {
		f.note(Difference, heartbeats.key, noHeartbeats)
	}

	from := f.get(f.from, "source.cluster.alias").value
	to := f.get(f.to, "target.cluster.alias").value
	switch class := f.get("DefaultReplicationPolicy", "replication.policy.class"); javaprops.SimpleName(class.value) {
	case "DefaultReplicationPolicy":
		if separator != "" { // a name with the target's alias as a prefix, also after other prefixes, has come from the target
			exclude = append(exclude, `(.*`+quoted+`)?`+regexp.QuoteMeta(to)+quoted+`.+`)
		}
		if err := (naming{rename: from + separator + wholeName}).validate(); err != nil {
			f.note(Unconverted, f.get(".", "replication.policy.separator").key, "the source alias and the separator give "+err.Error())
		}
		if from == source {
			from = "{source}"
		}
		return from + separator + "{topic}", exclude
	case "IdentityReplicationPolicy":
		f.note(Difference, class.key, "MirrorMaker 2 still adds the source alias to topics whose names end with heartbeats; "+
			"if your applications have such a topic, give it that name in topics.rules")
		return "{topic}", exclude
	default:
		f.note(Unconverted, class.key,
			"Java classes cannot be loaded; set topics.rename or topics.rules to the names that the class produces")
		return rewriteTag, exclude
	}
}

func (f flow) configSync() configSync {
	enabled := f.get("true", "sync.topic.configs.enabled").isTrue()
	c := configSync{Enabled: enabled, ExistingTopics: enabled} // MirrorMaker 2 created the target topics, not the route
	excluded := f.expressions(f.get("", "config.properties.exclude", "config.properties.blacklist"))
	for _, key := range topicconfig.CopiedKeys() {
		if slices.ContainsFunc(excluded, func(pattern string) bool { return matches(pattern, key) }) {
			c.Exclude = append(c.Exclude, key)
		}
	}
	if enabled {
		f.note(Difference, "sync.topic.configs.enabled",
			"is on, and Causeway syncs retention, compaction, compression and max.message.bytes; "+
				"list other configs in sync.configs.include; a value that would make an existing copy delete records "+
				"earlier is held until you run `causeway sync apply`")
	}
	return c
}

func (f flow) groupSync() groupSync {
	checkpoints := f.get("true", "emit.checkpoints.enabled")
	sync := f.get("false", "sync.group.offsets.enabled")
	include := f.get(".*", "groups")
	// The default of MirrorMaker 2 also has connect-.*, which would hide that sink connectors have no offsets on the target.
	exclude := f.get(`console-consumer-.*, __.*`, "groups.exclude", "groups.blacklist")
	interval := f.interval("sync.group.offsets.interval.seconds")
	if !checkpoints.isTrue() || include.value == "" {
		return groupSync{}
	}
	text := "Causeway writes no checkpoints topic, so RemoteClusterUtils no longer translates offsets"
	if !sync.isTrue() {
		f.note(Difference, checkpoints.key, text+"; set sync.groups.include if consumers must be able to fail over")
		return groupSync{}
	}
	f.note(Difference, checkpoints.key, text)
	p := f.patterns(selection.GroupNames, include, exclude)
	selectsSinks := func(pattern string) bool {
		return strings.Contains(pattern, "connect") || matches(pattern, "connect-sink")
	}
	if exclude.set && exclude.value != "" {
		f.note(Difference, exclude.key, "excluded groups get no offsets on the target, and neither the status nor a cutover "+
			"reports them; do not exclude a group that must fail over, such as that of a sink connector")
	} else if !exclude.set && slices.ContainsFunc(p.Include, selectsSinks) {
		f.note(Difference, exclude.key, "the groups of sink connectors are synced too; "+
			"if they stay at their site, add connect-.* to sync.groups.exclude")
	}
	return groupSync{Include: p.Include, Exclude: p.Exclude, Interval: interval}
}

// checkClasses reports the plugins that change which records are copied, or their content.
func (f flow) checkClasses() {
	for _, known := range [][2]string{
		{"topic.filter.class", "DefaultTopicFilter"},
		{"group.filter.class", "DefaultGroupFilter"},
		{"config.property.filter.class", "DefaultConfigPropertyFilter"},
		{"key.converter", "ByteArrayConverter"},
		{"value.converter", "ByteArrayConverter"},
		{"header.converter", "ByteArrayConverter"},
	} {
		if class := f.get(known[1], known[0]); javaprops.SimpleName(class.value) != known[1] {
			f.note(Unconverted, class.key, "Java classes cannot be loaded; the route behaves as with "+known[1])
		}
	}
}
