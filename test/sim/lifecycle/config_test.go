package lifecycle

// This file turns the options of a scenario into the configuration file.

import (
	"encoding/json"
	"os"
	"strings"

	"github.com/stretchr/testify/require"
)

// section is a part of the configuration file.
type section map[string]any

// set sets a key such as route.on.oversized.
func (s section) set(key string, value any) {
	name, rest, nested := strings.Cut(key, ".")
	if !nested {
		s[name] = value
		return
	}

	inner, exists := s[name].(section)
	if !exists {
		inner = section{}
		s[name] = inner
	}
	inner.set(rest, value)
}

// nameRoute replaces the section `route`, which has no name, by the sections `clusters` and `routes`.
func (s section) nameRoute(name string) {
	route := s["route"].(section)
	for _, role := range []string{"source", "target"} {
		settings := route[role].(section)
		route[role] = settings["name"]
		delete(settings, "name")
		s.set("clusters."+route[role].(string), settings)
	}
	route["name"] = name
	s["routes"] = []section{route}
	delete(s, "route")
}

// configKey is a key that an option sets. Every scenario has the empty option.
type configKey struct {
	option, key string
	value       any
}

// configKeys returns the keys of all options. A later entry replaces an earlier one.
func (w *world) configKeys(patterns []string) []configKey {
	return []configKey{
		{"", "route.source", section{"name": "a", "bootstrap": w.sites[0].bootstrap()}},
		{"", "route.target", section{"name": "b", "bootstrap": w.sites[1].bootstrap()}},
		{"", "route.topics.include", append(w.includePatterns(), patterns...)},
		{"", "route.topics.exclude", w.excludePatterns()},
		{"", "route.topics.rules", w.reloadedRules(patterns)},
		{"", "route.topics.shared", w.sharesTarget()},
		{"", "route.topics.discover_interval", w.discoverInterval().String()},
		{"", "route.sync.groups.include", []string{"g.*"}},
		{"", "route.sync.configs.include", []string{"segment.ms"}},
		{"", "route.sync.configs.exclude", w.excludedConfigs()},
		{"", "worker", section{"memory": "2GiB", "streams": 1, "fetchers": 1}},
		{"", "controller.rebalance.settle_time", "1s"},
		{"", "coordination", section{"backend": "kafka", "session_timeout": mirrorSession.String()}},

		{"rename", "route.topics.rename", "copy.{topic}"},
		{"rename-matching", "route.topics.rename", "to-{target}.{topic}"},
		{"modulo", "route.topics.partition_mismatch", "modulo"},
		{"no-create", "route.topics.create", false},
		{"standby-replicas", "route.topics.replication_factor", w.sites[1].cluster.replicas(standbyReplicas)},

		{"schemas", "route.source.schema_registry.url", "http://" + w.sites[0].registryAddress()},
		{"schemas", "route.target.schema_registry.url", "http://" + w.sites[1].registryAddress()},

		{"acls", "route.sync.acls.enabled", true},
		{"sync-existing", "route.sync.configs.existing_topics", true},
		// A franz-go member stores its ID as the metadata of its offsets. With KIP-848, that ID counts as state.
		{"gateway", "route.readiness.ignore", []string{"application_state"}},
		{"processor", "route.readiness.ignore", []string{"application_state"}},
		{"processor", "route.sync.groups.outputs." + processor, []string{".*t2"}},

		{"start-target", "route.start", "target"},
		{"start-time", "route.start", "24h"},
		{"start-group", "route.start", "group:" + previousMirror},
		{"start-latest", "route.start", "latest"},
		{"size-limit", "route.on.oversized", "skip"},
		{"dead-letter", "route.on.oversized", "dead-letter"},
		{"dead-letter", "route.dead_letter.topic", "dead-letters"},
		{"same-offsets", "route.preserve_offsets", true},
		{"recompress", "route.target_codecs", []string{"snappy"}},
		{"progress-group", "route.progress_group", "progress-" + w.routeName},

		{"slow-commits", "worker.commit_interval", "10m"},
		{"keep-batches", "worker.merge_batches", false},

		{"hostile-viewer", "server.auth.token_file", w.tokenFile("operator")},
		{"hostile-viewer", "server.auth.tokens", []section{
			{"name": "dashboard", "role": "viewer", "token_file": w.tokenFile("viewer")},
			{"name": "edge", "role": "gateway", "token_file": w.tokenFile("gateway")},
		}},
	}
}

// writeConfig writes the configuration file. The route also includes the given patterns.
func (w *world) writeConfig(patterns ...string) {
	file := section{}
	for _, one := range w.configKeys(patterns) {
		if one.option == "" || w.has(one.option) {
			file.set(one.key, one.value)
		}
	}
	if w.routeName != defaultRouteName {
		file.nameRoute(w.routeName)
	}

	text, err := json.MarshalIndent(file, "", "  ") // JSON is valid YAML
	require.NoError(w.t, err)
	require.NoError(w.t, os.WriteFile(w.path("causeway.yaml"), text, 0o600))
}
