package agreement

import (
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/route"
)

// perProcess reports whether the processes of a route may have different values of a key. All other keys are compared,
// including keys that are added later. Every secret is in one of these sections, so no digest of a secret is stored.
func perProcess(key string) bool {
	return key != "server.read_only" && slices.ContainsFunc([]string{ // a read-only process runs no run-time route
		"worker", "server", "log", "coordination", "offsets", "clusters", "routes", "route.source", "route.target",
		"route.topics.mapping_file", "controller.id", "controller.backup", "controller.await_restore",
	}, func(section string) bool { return key == section || strings.HasPrefix(key, section+".") })
}

// recordKeys returns the keys that decide, for all topics of a route, which records are copied and how.
func recordKeys() (names []string) {
	for _, k := range new(config.Route).Keys() {
		if k.DecidesRecords() {
			names = append(names, k.Name)
		}
	}
	return names
}

// DecisiveKeys returns the keys that decide which topics and records a route copies, and how.
func DecisiveKeys() []string {
	return append(recordKeys(), route.KeyInclude, route.KeyExclude, route.KeyRenames, route.KeyFilters, config.AllowKey,
		route.KeySchemaRegistry) // a leader without schema sync would mirror config.RegistryTopic
}

// digest hashes the YAML form of a value, in which the keys of maps are sorted. The order of a list of strings does not
// matter.
func digest(value any) string {
	if list, ok := value.([]string); ok {
		value = slices.Sorted(slices.Values(list))
	}
	text, _ := yaml.Marshal(value) // every value of a file has a YAML form
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:8])
}

// topicDigests returns the fingerprint of one topic. It is empty unless the topic has its own target name, filter or
// transform.
func topicDigests(t handler.Topic) route.Digests {
	d := route.Digests{}
	if t.Mapped != "" {
		sum := sha256.Sum256([]byte(t.Mapped))
		d[route.KeyRenames] = hex.EncodeToString(sum[:8])
	}
	if t.Fingerprint != "" {
		d[route.KeyFilters] = t.Fingerprint
	}
	return d
}

// TopicFingerprints returns the function that computes the fingerprint of any topic of a route.
func TopicFingerprints(mapping *handler.Handler) func(topic string) route.Digests {
	return func(name string) route.Digests {
		topic, _ := mapping.Topic(name) // the worker halts a topic that cannot be mapped
		return topicDigests(topic)
	}
}

// ruleDigests returns the digests of the rules. Renames and filters have their own keys, because they decide which
// records a worker may copy. It omits a key without any rule.
func ruleDigests(topics *config.Topics, mappingFile map[string]string) route.Digests {
	parts := map[string][]any{}
	for key, rules := range topics.RulesByKey() {
		for i := range rules {
			parts[key] = append(parts[key], rules[i])
		}
	}
	if len(mappingFile) > 0 {
		parts[route.KeyRenames] = append(parts[route.KeyRenames], mappingFile)
	}

	digests := route.Digests{}
	for key, part := range parts {
		digests[key] = digest(part)
	}
	return digests
}

// Fingerprints describes a validated route. mapping is nil if the process lacks the mapping file. The result is nil
// if only the workers know how the topics are copied. It has the topics that the configuration lists by name; use
// TopicFingerprints for those that a pattern matches.
func Fingerprints(cfg *config.Route, mapping *handler.Handler) route.Fingerprints {
	if cfg.Compat.MappingUnknown {
		return nil
	}
	own := route.Digests{}
	for _, k := range cfg.NonDefaultKeys() {
		if !perProcess(k.Name) {
			own[k.Name] = digest(k.Value())
		}
	}
	if cfg.RuntimeRoutes.Allow != nil { // an empty list is not the default
		own[config.AllowKey] = digest(cfg.RuntimeRoutes.Allow)
	}
	// Like the brokers, the registries can have other addresses and credentials in each process. But a leader without
	// them would stop schema sync, and its failover would reserve no schema IDs.
	if cfg.SyncsSchemas() {
		own[route.KeySchemaRegistry] = digest(true)
	}

	known := mapping
	if known == nil {
		known = cfg.HandlerWithoutFile()
	}
	delete(own, route.KeyRules)
	maps.Copy(own, ruleDigests(&cfg.Topics, known.MappingFile()))
	if mapping == nil {
		own[route.KeyRenames] = route.UnknownDigest
	}

	all := route.Fingerprints{route.AllTopics: own}
	ofTopic := TopicFingerprints(known)
	for _, name := range known.Listed() {
		if digests := ofTopic(name); len(digests) > 0 {
			all[name] = digests
		}
	}
	if cfg.Restricted() { // all processes get the patterns from the catalog, and they show nothing about a process's file
		delete(own, route.KeyInclude)
	}
	return all
}

// Disagreement returns the check of a worker that has the configuration cfg. The check returns the keys that keep the
// worker from copying a topic, because their values differ from those that the leader has published.
func Disagreement(cfg *config.Route, h *handler.Handler, leader route.Fingerprints) func(handler.Topic) []string {
	own := Fingerprints(cfg, h)[route.AllTopics]
	ofRoute := leader[route.AllTopics]
	differences := own.Differences(ofRoute)
	decisive := recordKeys()
	filter, _ := cfg.Filter() // ValidateRoute has already reported any error
	return func(t handler.Topic) []string {
		if ofRoute == nil { // a controller with uReplicator's options does not know the workers' settings
			return nil
		}
		keys := slices.DeleteFunc(slices.Clone(differences), func(key string) bool {
			switch key {
			case route.KeyExclude:
				return filter.Exclusion(t.Source) == ""
			case route.KeyInclude: // a worker needs no patterns
				addedByHand := leader[t.Source][route.MarkManual] != ""
				return own[key] == "" || ofRoute[key] == "" || addedByHand || filter.SkipReason(t.Source, false) == ""
			}
			return !slices.Contains(decisive, key)
		})
		return slices.DeleteFunc(append(keys, topicDigests(t).Differences(leader[t.Source])...), func(key string) bool {
			// uReplicator's options imply other defaults than a file has. Such a worker only must not bypass a filter.
			return cfg.Compat.NoCatalog && key != route.KeyFilters || key == route.KeyRenames && ofRoute[key] == route.UnknownDigest
		})
	}
}
