package agreement

import (
	"crypto/sha256"
	"encoding/hex"
	"reflect"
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
	return append(recordKeys(), route.KeyInclude, route.KeyExclude, route.KeyMapping, route.KeyOverrides, config.AllowKey)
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

// topicDigests returns the fingerprint of one topic. It is empty unless the topic has its own mapping, filter or transform.
func topicDigests(t handler.Topic) route.Digests {
	d := route.Digests{}
	if t.Mapped != "" {
		d[route.KeyMapping] = digest(t.Mapped)
	}
	if t.Fingerprint != "" {
		d[route.KeyOverrides] = t.Fingerprint
	}
	return d
}

// Fingerprints describes a validated route. mapping is nil if the process lacks the mapping file. The result is nil
// if only the workers know how the topics are copied.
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

	mappingKnown := mapping != nil
	if !mappingKnown {
		mapping, _ = handler.New(handler.Config{Overrides: cfg.Topics.Overrides}, "", "") // the overrides have been validated
	}
	// The handler has the effective values of these keys. For example, a mapping may be in the file or in the mapping file.
	all := route.Fingerprints{route.AllTopics: own}
	mappings := map[string]string{}
	filters := map[string]string{}
	for _, t := range mapping.Special() {
		all[t.Source] = topicDigests(t)
		if t.Mapped != "" {
			mappings[t.Source] = t.Mapped
		}
		if t.Fingerprint != "" {
			filters[t.Source] = t.Fingerprint
		}
	}
	effective := map[string]any{
		route.KeyMapping:                 mappings,
		route.KeyOverrides:               filters,
		route.KeyOverrides + ".*.limits": mapping.Limits(),
	}
	for key, value := range effective {
		own[key] = digest(value)
		if reflect.ValueOf(value).Len() == 0 {
			delete(own, key)
		}
	}
	if !mappingKnown {
		own[route.KeyMapping] = route.UnknownDigest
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
			return cfg.Compat.NoCatalog && key != route.KeyOverrides || key == route.KeyMapping && ofRoute[key] == route.UnknownDigest
		})
	}
}
