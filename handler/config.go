package handler

import (
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/yamlconf"
)

// The values of Config.PartitionMismatch.
const (
	// Halt rejects a target topic that has fewer partitions than the source topic.
	Halt = "halt"
	// Modulo copies source partition p to target partition p % n, where n is the target's partition count. uReplicator
	// does the same. Records of several source partitions are then interleaved in one target partition, but each source
	// partition keeps its order.
	Modulo = "modulo"
)

// Config is the part of route.topics that gives each topic its target name and its settings. Package config
// describes the struct tags.
type Config struct {
	// Rename is the template for the names of target topics that get none from a rule or from the mapping file. It must
	// contain {topic}, and may contain the cluster names {source} and {target}. Empty means "{topic}".
	Rename string `yaml:"rename" fingerprint:"true" flag:"rename TEMPLATE" help:"TEMPLATE for target topic names; can contain {source}, {target} and {topic}"`
	// MappingFile is a Java properties file with source=target lines, in uReplicator's format. Blank targets are
	// ignored. The file is read at startup and on SIGHUP. A rule with a rename takes precedence.
	MappingFile string `yaml:"mapping_file" reload:"route worker controller"`
	// PartitionMismatch is the policy for a target topic with fewer partitions than its source. With "halt" (also when
	// empty), the mirror adds the missing partitions if create is true, and otherwise halts the topic. With "modulo", it
	// never adds partitions, and copies partition p to p modulo the target's partition count.
	PartitionMismatch string `yaml:"partition_mismatch" fingerprint:"true"`
	// Shared declares that other routes or producers also write to the target topics. Such topics are
	// [copy-only](../concepts/how-it-works.md#copy-only-topics). A rule can set it for single topics.
	Shared bool `yaml:"shared" reload:"route worker controller" flag:"shared-topics" help:"other routes or producers also write to the target topics, so they are only copied and have no cutover"`
	// Rules is an ordered list of [topic rules](../guides/routes.md#topic-rules). For each setting, the first matching rule that
	// has it applies.
	Rules []Rule `yaml:"rules" reload:"route worker controller"`

	// Reverse is set for the reverse direction of a route.
	Reverse *Reverse `yaml:"-"`
}

// Reverse makes a Handler map names from the route's target to its source. The renames and the configs of the rules then
// still refer to the names on the route's source.
//
// Several source names can lead to one target name: a rule that removes the prefix "prod." turns both "prod.orders" and
// "orders" into "orders". The fields decide between them.
type Reverse struct {
	// OriginalNames maps topics of the route's target to the source topics that they were copied from. An entry has no effect
	// unless the configuration maps that source topic to that target topic.
	OriginalNames map[string]string
	// Include and Exclude are the patterns that select the route's source topics. They decide for the other topics.
	Include, Exclude []string
}

// Limits are the rate limits of one topic on one worker.
type Limits struct {
	// RecordsPerSecond is the maximum number of records fetched per second; 0 = no limit.
	RecordsPerSecond float64 `yaml:"records_per_second"`
	// BytesPerSecond is the maximum number of compressed bytes fetched per second; 0 = no limit.
	BytesPerSecond yamlconf.Bytes `yaml:"bytes_per_second"`
}

// FilterConfig keeps the records that match all of its conditions and drops the others.
type FilterConfig struct {
	// Header matches when any header of that name has a value that matches.
	Header *HeaderMatch `yaml:"header"`
	// Key matches the key's bytes. A null key never matches.
	Key *KeyMatch `yaml:"key"`
	// Tombstones is "keep" (also when empty) or "drop".
	Tombstones string `yaml:"tombstones"`
}

// The values of FilterConfig.Tombstones.
const (
	// KeepTombstones applies only the key condition to tombstones (records with a null value). Tombstones rarely have
	// headers, and dropping them would leave deleted keys on a compacted target topic forever.
	KeepTombstones = "keep"
	// DropTombstones drops every record with a null value.
	DropTombstones = "drop"
)

// HeaderMatch is a condition on a header. Matches is an RE2 expression that may match anywhere in the value; use ^ and
// $ to match the whole value.
type HeaderMatch struct {
	Name    string `yaml:"name"`    // the header's name
	Matches string `yaml:"matches"` // RE2, anywhere in its value
}

// KeyMatch is a condition on the record key. Matches has the same syntax as in HeaderMatch.
type KeyMatch struct {
	Matches string `yaml:"matches"` // RE2, anywhere in the key
}

// TransformConfig changes records.
type TransformConfig struct {
	// AddHeaders lists headers to append to each record, in order of their names. Existing headers are kept.
	AddHeaders map[string]string `yaml:"add_headers"`
}

// DefaultConfig keeps topic names unchanged and rejects a target topic with too few partitions.
func DefaultConfig() Config {
	return Config{Rename: "{topic}", PartitionMismatch: Halt}
}

// RulesRename reports whether a rule has a rename.
func (c Config) RulesRename() bool {
	return slices.ContainsFunc(c.Rules, func(r Rule) bool { return r.Rename != "" })
}

// ConfigError describes one invalid config value.
type ConfigError struct {
	Key    string // relative to route.topics
	Value  string // empty if there is none
	Reason string
	Err    error // the underlying error, or nil
}

// Error returns the key, the value and the reason on one line.
func (e *ConfigError) Error() string {
	text := e.Key
	if e.Value != "" {
		text += " " + strconv.Quote(e.Value)
	}
	text += ": " + e.Reason
	if e.Err != nil {
		text += ": " + e.Err.Error()
	}
	return text
}

// Unwrap returns the cause.
func (e *ConfigError) Unwrap() error { return e.Err }

// Validate reports all errors at once, as *ConfigError or *MappingError. It does not read MappingFile or check the
// cluster names; New does that.
func (c Config) Validate() error {
	c.MappingFile = ""
	_, err := New(c, "source", "target")
	return err
}

func validatePartitionMismatch(value string) error {
	if value == "" || value == Halt || value == Modulo {
		return nil
	}
	return &ConfigError{Key: "partition_mismatch", Value: value, Reason: "must be " + Halt + " or " + Modulo}
}

// validateRename rejects a pattern that cannot produce a valid topic name.
func validateRename(pattern string) error {
	if pattern == "" {
		return nil
	}
	invalid := func(reason string) error { return &ConfigError{Key: "rename", Value: pattern, Reason: reason} }
	if !strings.Contains(pattern, "{topic}") {
		return invalid("must contain {topic}; otherwise all topics would be copied to the same target topic; " +
			"only the rename of a rule can change a part of a name")
	}
	const shortest = "x" // the shortest possible name
	name := strings.NewReplacer("{topic}", shortest, "{source}", shortest, "{target}", shortest).Replace(pattern)
	if strings.ContainsAny(name, "{}$") {
		return invalid("has a placeholder other than {source}, {target} and {topic}")
	}
	if reason := invalidTargetReason(name); reason != "" {
		return invalid("cannot produce a valid topic name: the result " + reason)
	}
	return nil
}

// validateMapping checks the source and target names of a mapping. configKey identifies the mapping in errors.
func validateMapping(configKey string, table map[string]string) error {
	var errs []error
	for _, source := range slices.Sorted(maps.Keys(table)) {
		if reason := invalidNameReason(source); reason != "" {
			errs = append(errs, &ConfigError{
				Key:    configKey,
				Value:  source,
				Reason: "is not a valid source topic name: the name " + reason,
			})
		}
		// A mapping file of uReplicator may list all topics of a cluster. The entry of an internal topic is never used.
		if reason := invalidTargetReason(table[source]); reason != "" && !selection.Internal(source) {
			errs = append(errs, &MappingError{
				Topic:  source,
				Key:    configKey + "." + source,
				Value:  table[source],
				Reason: reason,
			})
		}
	}
	return errors.Join(errs...)
}
