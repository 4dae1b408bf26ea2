package route

import (
	"maps"
	"slices"
	"strings"
)

// Digests describes a configuration without its values. It maps the name of a config key to a short hash of the value.
// Keys that have their default value are omitted, so a release that adds a key agrees with the previous release.
type Digests map[string]string

// UnknownDigest is the digest of a key whose value the process does not know. It equals every digest.
const UnknownDigest = "?"

// The config keys whose digests have a special meaning. The last two are also the keys of a topic's fingerprint.
const (
	KeyInclude = "route.topics.include"
	KeyExclude = "route.topics.exclude"
	KeyRules   = "route.topics.rules"          // the settings of the rules that the next two do not cover
	KeyRenames = "route.topics.rules[].rename" // also the mapping file
	KeyFilters = "route.topics.rules[].filter" // also the transforms
)

// KeySchemaRegistry stands for the key of that name in both clusters. It has a digest only if the route syncs schemas.
const KeySchemaRegistry = "schema_registry"

// The entries of a published fingerprint that are not config keys.
const (
	// MarkLoaded is the time (RFC 3339) at which the leader loaded the configuration that the route's fingerprint
	// describes.
	MarkLoaded = "loaded"
	// MarkManual is present if the topic is mirrored although the leader's include patterns do not select it.
	MarkManual = "manual"
)

// Differences returns the sorted config keys that have different values.
func (d Digests) Differences(other Digests) []string {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(d)), maps.Keys(other))
	keys = slices.DeleteFunc(keys, func(key string) bool {
		unknown := d[key] == UnknownDigest || other[key] == UnknownDigest
		return d[key] == other[key] || unknown || key == MarkLoaded || key == MarkManual
	})
	slices.Sort(keys)
	return slices.Compact(keys)
}

// Fingerprints describes how a route copies its topics. The entry AllTopics has the keys of the whole route. A source
// topic has an entry only if it has its own target name, filter, transform or mark.
type Fingerprints map[string]Digests

// Set sets one entry of a topic's fingerprint.
func (f Fingerprints) Set(topic, key, digest string) {
	if f[topic] == nil {
		f[topic] = Digests{}
	}
	f[topic][key] = digest
}

// fingerprintPrefix cannot be part of a topic name.
const fingerprintPrefix = "fingerprint:"

// FingerprintKey returns the key of the settings that hold the leader's fingerprint of a topic. Every backend delivers
// the settings to a worker before its partitions start. The key is not the topic's own, so that nothing that clears or
// restores an operator's settings can remove a fingerprint.
func FingerprintKey(topic string) string { return fingerprintPrefix + topic }

// IsFingerprint reports whether a key of the settings holds a fingerprint.
func IsFingerprint(key string) bool { return strings.HasPrefix(key, fingerprintPrefix) }

// PublishedFingerprints returns the fingerprints in the settings of a route. The caller must not change the digests.
func PublishedFingerprints(settings map[string]TopicSettings) Fingerprints {
	all := Fingerprints{}
	for key, t := range settings {
		if topic, found := strings.CutPrefix(key, fingerprintPrefix); found && len(t.Digests) > 0 {
			all[topic] = t.Digests
		}
	}
	return all
}
