package topicconfig

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/causeway-mirror/causeway/internal/yamlconf"
)

// Policy holds the exceptions to the rule that a target topic has the configs of its source topic.
type Policy struct {
	// Enabled keeps the configs of the topics that the route created in step with the source. If it is false, configs
	// are copied only when a topic is created.
	Enabled bool `yaml:"enabled"`
	// ExistingTopics also changes the configs of target topics that the route did not create.
	ExistingTopics bool `yaml:"existing_topics"`
	// DeletionDelay is how long the source must keep a value that deletes records earlier, such as a shorter retention,
	// before the target topic gets it.
	DeletionDelay yamlconf.Duration `yaml:"deletion_delay" default:"24h"`
	// Include lists topic configs, such as segment.ms, that are copied in addition to the default ones.
	Include []string `yaml:"include"`
	// Exclude lists topic configs that are neither copied nor compared.
	Exclude []string `yaml:"exclude"`

	// Rules returns the configs that route.topics.rules has for a source topic. It may be nil. See For.
	Rules func(topic string) map[string]string `yaml:"-"`
	// Overrides are the configs that one target topic gets instead of the source's values. A difference from the source
	// is not reported as a conflict if the target topic has the override's value. For sets them.
	Overrides map[string]string `yaml:"-"`

	reversed        bool              // see Reverse
	sourceOverrides map[string]string // the overrides of the forward direction
}

// MayChange reports whether the workers and config sync may change the configs of a target topic, if config sync is
// enabled. created is the result of Record.Owns. otherWriter describes another writer of the topic, or is empty.
func (p Policy) MayChange(created bool, otherWriter string) bool {
	return (created || p.ExistingTopics) && otherWriter == ""
}

// For returns the policy for the target topic of the given source topics. Call it before every method that takes the
// configs of a topic. If the source topics disagree on a config, none of their values applies.
func (p Policy) For(sources ...string) Policy {
	if p.Rules == nil || len(sources) == 0 {
		return p
	}
	overrides := p.Rules(sources[0])
	for _, name := range sources[1:] {
		other := p.Rules(name)
		overrides = maps.Clone(overrides)
		maps.DeleteFunc(overrides, func(key, value string) bool { return other[key] != value })
	}

	if p.reversed {
		p.sourceOverrides = overrides
	} else {
		p.Overrides = overrides
	}
	return p
}

// InvalidOverride returns why a rule cannot set a config to a value, or "". The target broker validates the configs that
// this package does not know.
func (p Policy) InvalidOverride(key, value string) string {
	if p.excludes(key) {
		return "the config is also listed in route.sync.configs.exclude; remove one of the two entries"
	}
	return invalidValue(key, value)
}

// Validate reports all invalid entries.
func (p Policy) Validate() error {
	var errs []error
	for i, key := range p.Exclude {
		if !slices.Contains(Keys(), key) && !ownedByTarget.MatchString(key) {
			errs = append(errs, fmt.Errorf("exclude[%d] %q: unknown topic config; the copied or compared configs are %s",
				i, key, strings.Join(Keys(), ", ")))
		}
	}

	for i, key := range p.Include {
		if reason := p.invalidInclude(key); reason != "" {
			errs = append(errs, fmt.Errorf("include[%d] %q: %s", i, key, reason))
		}
	}
	return errors.Join(errs...)
}

// invalidInclude returns why a config cannot be copied from the source, or "" if it can.
func (p Policy) invalidInclude(key string) string {
	switch {
	case p.excludes(key):
		return "the config is also listed in exclude; remove one of the two entries"
	case slices.Contains(CopiedKeys(), key):
		return ""
	case neverCopied.MatchString(key):
		return "the config is never copied, because the right value depends on the target cluster; set it in route.topics.rules"
	case !ownedByTarget.MatchString(key):
		return "not a topic config of Apache Kafka (patterns are not supported); set a vendor's config in route.topics.rules"
	}
	return ""
}

// neverCopied matches the configs that depend on the target's brokers, and the configs that Desired chooses itself.
var neverCopied = regexp.MustCompile(`^(min\.insync\.replicas|unclean\.leader\.election\.enable|` +
	`(local\.retention|remote|(leader|follower)\.replication|message\.timestamp|message\.format)\.[a-z.]+)$`)

// Keys lists every config of a source topic that the policy reads.
func (p Policy) Keys() []string {
	return slices.Compact(slices.Sorted(slices.Values(append(Keys(), p.Include...))))
}

// ownedByTarget matches the Apache Kafka topic configs that are not copied by default. Excluding such a config
// is harmless.
var ownedByTarget = regexp.MustCompile(`^(min\.insync\.replicas|unclean\.leader\.election\.enable|preallocate|` +
	`min\.cleanable\.dirty\.ratio|index\.interval\.bytes|file\.delete\.delay\.ms|message\.downconversion\.enable|` +
	`(segment|flush|local\.retention|remote|compression\.\w+|(leader|follower)\.replication)\.[a-z.]+)$`)

var cleanupPolicies = regexp.MustCompile(`^(compact|delete)(, ?(compact|delete))?$`)

// invalidValue returns why a value is invalid for a key, or "" if it may be valid.
func invalidValue(key, value string) string {
	least := int64(0)
	switch key {
	case CleanupPolicy:
		if !cleanupPolicies.MatchString(value) {
			return `must be "delete", "compact" or "compact,delete"`
		}
	case TimestampType:
		if value != "CreateTime" && value != "LogAppendTime" {
			return "must be CreateTime or LogAppendTime"
		}
	case RetentionMs, RetentionBytes:
		least = -1
		fallthrough
	case DeleteRetentionMs, MinCompactionLagMs, MaxCompactionLagMs, MaxMessageBytes, SegmentBytes,
		TimestampBeforeMaxMs, TimestampAfterMaxMs, TimestampDifferenceMaxMs:
		if n, err := strconv.ParseInt(value, 10, 64); err != nil || n < least {
			return fmt.Sprintf("must be an integer of at least %d, without a unit", least)
		}
	default:
		if key == "" || value == "" {
			return "the name and the value must not be empty"
		}
	}
	return ""
}

func (p Policy) excludes(key string) bool { return slices.Contains(p.Exclude, key) }

// NeedsSource reports whether any config of the target topic is copied from the source topic. If none is copied, the
// source's configs need not be read.
func (p Policy) NeedsSource() bool {
	return slices.ContainsFunc(append(CopiedKeys(), p.Include...), func(key string) bool {
		return p.Overrides[key] == "" && !p.excludes(key)
	})
}

// DeadLetter returns the Policy and the Source that determine the configs of a dead-letter topic. A dead letter can be
// the only remaining copy of a record, so the topic has no retention limit and no compaction. Overrides are ignored for
// all configs in the Keys list, including retention and cleanup.policy.
func (p Policy) DeadLetter() (Policy, Source) {
	overrides := maps.Clone(p.Overrides)
	maps.DeleteFunc(overrides, func(key, _ string) bool { return slices.Contains(Keys(), key) })
	keepAll := map[string]string{CleanupPolicy: "delete", RetentionMs: "-1", RetentionBytes: "-1"}
	return Policy{Overrides: overrides}, Source{Partitions: 1, Configs: keepAll}
}
