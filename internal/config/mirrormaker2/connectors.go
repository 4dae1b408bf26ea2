package mirrormaker2

import (
	"cmp"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/causeway-mirror/causeway/internal/kafka/javaprops"
)

// The classes of the connectors, without the suffix Connector, which Kafka Connect does not require.
const (
	sourceClass     = "MirrorSource"
	checkpointClass = "MirrorCheckpoint"
	heartbeatClass  = "MirrorHeartbeat"
)

// connector is a connector in Kafka Connect.
type connector struct {
	path, class string
	// mirror identifies the item of spec.mirrors that defines the connector in Strimzi. It is 0 for other connectors.
	mirror int
	config connectorConfig
}

// connectorConfig holds properties. The key of each setting is its path in the file.
type connectorConfig map[string]setting

// set adds a property, unless its element does not exist.
func (c connectorConfig) set(name string, e element) {
	if e.exists() {
		c[name] = setting{e.path, e.text(), true}
	}
}

// setAll adds the fields of an object as properties.
func (c connectorConfig) setAll(prefix string, object element) {
	for _, name := range object.keys() {
		c.set(prefix+name, object.get(name))
	}
}

// aliases returns the names of the source and the target. An empty alias is a common way to keep the topic names.
func (c connectorConfig) aliases() (from, to string) {
	return cmp.Or(c["source.cluster.alias"].value, "source"), cmp.Or(c["target.cluster.alias"].value, "target")
}

// findConnectors collects the connectors in a document. The responses of Connect's REST API and the lists of Kubernetes
// nest them in different ways, so every level is searched. name is the name that an enclosing object has given.
func (s *source) findConnectors(value any, name string) {
	entry := newElement(value, name)
	name = cmp.Or(entry.get("name").text(), entry.get("metadata", "name").text(), entry.get("info", "name").text(), name)
	entry = newElement(value, cmp.Or(name, javaprops.SimpleName(entry.get("connector.class").text())))
	switch kind := entry.get("kind").text(); {
	case kind == "KafkaMirrorMaker2":
		s.addResource(entry)
	case kind == "KafkaConnector":
		s.addConnector(entry.get("spec", "class"), entry.get("spec", "config"))
		s.noteState(entry.get("spec", "state"), entry.get("spec", "pause"))
	case entry.get("connector.class").exists():
		s.addConnector(entry.get("connector.class"), entry)
	case kind == "" || strings.HasSuffix(kind, "List"):
		s.noteState(entry.get("initial_state"), entry.get("status", "connector", "state"))
		for _, item := range entry.items() {
			s.findConnectors(item.value, "")
		}
		for _, key := range entry.keys() {
			s.findConnectors(entry.get(key).value, name)
		}
	}
}

// addConnector adds a connector that is not part of a KafkaMirrorMaker2 resource.
func (s *source) addConnector(class, config element) {
	c := connector{
		path:   class.path,
		class:  strings.TrimSuffix(javaprops.SimpleName(class.text()), "Connector"),
		config: connectorConfig{},
	}
	if !slices.Contains([]string{sourceClass, checkpointClass, heartbeatClass}, c.class) {
		s.add(Note{Unneeded, c.path, "is not a connector of MirrorMaker 2"})
		return
	}
	c.config.setAll("", config)
	delete(c.config, "connector.class")
	s.connectors = append(s.connectors, c)
	if c.class == sourceClass {
		s.add(Note{Difference, c.path, "the file lacks the configuration of the Connect workers; check that their bootstrap.servers " +
			"is the target cluster, and that the connector used ByteArrayConverter"})
	}
}

// noteState adds a note for each element that says that a connector does not run.
func (s *source) noteState(states ...element) {
	for _, state := range states {
		if slices.Contains([]string{"paused", "stopped", "true"}, strings.ToLower(state.text())) {
			s.add(Note{Difference, state.path, "the connector is paused or stopped, but a converted route runs"})
		}
	}
}

// connectorFlows translates the connectors to the properties of a dedicated cluster, with one flow for each
// MirrorSourceConnector. Every property gets the prefix of its flow, because connectors share no properties.
func (s *source) connectorFlows() (flows []flow, err error) {
	var aliases []string
	for _, c := range s.connectors {
		from, to := c.config.aliases()
		aliases = append(aliases, from, to)
	}
	slices.Sort(aliases)
	aliases = slices.Compact(aliases)
	merged := map[int]bool{}
	pairs := map[[2]string]int{}
	for _, c := range s.connectors {
		if c.class != sourceClass {
			continue
		}
		f := flow{source: s, aliases: aliases}
		f.from, f.to = c.config.aliases()
		pair := [2]string{f.from, f.to}
		pairs[pair]++
		if pairs[pair] > 1 {
			f.suffix = "-" + strconv.Itoa(pairs[pair])
		}
		for name, value := range s.merge(c, merged) {
			s.properties[f.prefix()+name], s.origins[f.prefix()+name] = value.value, value.key
		}
		if f.get("true", "enabled").isTrue() && f.get(".*", "topics").value != "" {
			flows = append(flows, f)
		} else {
			s.disabled = append(s.disabled, f.prefix())
		}
	}
	for i, c := range s.connectors {
		if c.class == heartbeatClass && !merged[i] {
			s.add(Note{Difference, c.path, noHeartbeats})
		} else if c.class == checkpointClass && !merged[i] {
			s.add(Note{Unconverted, c.path, "has no MirrorSourceConnector with the same aliases; a route syncs only the offsets of the topics that it mirrors"})
		}
	}
	if len(flows) == 0 {
		return nil, errors.New("the file has no enabled MirrorSourceConnector; expected a KafkaMirrorMaker2 resource with " +
			"spec.mirrors[].sourceConnector, or the response of Kafka Connect to GET /connectors?expand=info")
	}
	return flows, nil
}

var (
	checkpointKey = regexp.MustCompile(`^(groups($|\.)|group\.filter\.|(sync\.group|refresh\.groups|emit\.checkpoints)\.)`)
	heartbeatKey  = regexp.MustCompile(`^emit\.heartbeats\.`)
)

// classOf returns the class of the connector whose value of a property applies to the route.
func classOf(name string) string {
	switch {
	case checkpointKey.MatchString(name):
		return checkpointClass
	case heartbeatKey.MatchString(name):
		return heartbeatClass
	}
	return sourceClass
}

// merge returns the properties of a MirrorSourceConnector and of the other connectors of its flow. It adds the indexes of
// these connectors to merged.
func (s *source) merge(main connector, merged map[int]bool) connectorConfig {
	from, to := main.config.aliases()
	members := []connector{main}
	for i, c := range s.connectors {
		if f, t := c.config.aliases(); c.class != sourceClass && c.mirror == main.mirror && f == from && t == to {
			members = append(members, c)
			merged[i] = true
		}
	}
	config := connectorConfig{}
	for class, name := range map[string]string{checkpointClass: "emit.checkpoints.enabled", heartbeatClass: "emit.heartbeats.enabled"} {
		config[name] = setting{value: "false"}
		if i := slices.IndexFunc(members, func(c connector) bool { return c.class == class }); i >= 0 {
			config[name] = setting{key: members[i].path, value: "true"}
		}
	}
	for _, c := range members {
		for name, value := range c.config {
			if classOf(name) == c.class && !config[name].set {
				config[name] = value
			}
		}
	}
	for _, c := range members {
		s.noteOmitted(c, config)
	}
	return config
}

// noteOmitted adds a note for each property of a connector that has another value in the merged properties.
func (s *source) noteOmitted(c connector, merged connectorConfig) {
	for _, name := range slices.Sorted(maps.Keys(c.config)) {
		value := c.config[name]
		class := classOf(name)
		switch {
		case merged[name].set && merged[name].value == value.value:
		case unneeded.MatchString(name):
			s.add(Note{Unneeded, value.key, ""})
		case class == c.class:
			s.add(Note{Unconverted, value.key, "differs from " + merged[name].key + ", which the route uses"})
		default:
			s.add(Note{Difference, value.key, "is ignored; the route takes this property only from the " + class + "Connector"})
		}
	}
}
