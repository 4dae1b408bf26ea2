package handler

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/magiconair/properties"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
)

// maxTopicName is Kafka's limit on the length of a topic name.
const maxTopicName = 249

// MappingError means that a source topic is mapped to an invalid target topic name.
type MappingError struct {
	Topic  string // the source topic
	Key    string // the config key that produced the name
	Value  string // the invalid name
	Reason string
}

// Error reports the config key, both topic names and the reason.
func (e *MappingError) Error() string {
	return fmt.Sprintf("%s: topic %q maps to %q, which %s", e.Key, e.Topic, e.Value, e.Reason)
}

// invalidNameReason returns why Kafka would reject a topic name, or "" if the name is valid.
func invalidNameReason(name string) string {
	switch {
	case name == "":
		return "is empty"
	case name == "." || name == "..":
		return "is a reserved name"
	case len(name) > maxTopicName:
		return fmt.Sprintf("has %d characters, but the maximum is %d", len(name), maxTopicName)
	}
	for _, c := range name {
		switch {
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9', c == '.', c == '_', c == '-':
		default:
			return fmt.Sprintf("contains the character %q; only letters, digits and ._- are allowed", c)
		}
	}
	return ""
}

// invalidTargetReason is like invalidNameReason, for the name of a target topic.
func invalidTargetReason(name string) string {
	if selection.InternalTarget(name) {
		return selection.ReasonInternalTarget
	}
	return invalidNameReason(name)
}

// mapping resolves the target topic of every source topic.
type mapping struct {
	table   map[string]string   // source → target, from Mapping and MappingFile
	origin  map[string]string   // source topic → the config key of its entry
	rename  string              // the rename pattern with the cluster names substituted
	prefix  string              // the part of rename before the first {topic}
	sources map[string][]string // for each target topic, the source topics that are explicitly mapped to it
	// reversed is true if the rename pattern applies backwards. A topic that is no copy then has an empty target.
	reversed bool
}

func newMapping(cfg Config, source, target string) (*mapping, error) {
	pattern := cmp.Or(cfg.Rename, "{topic}")
	if cfg.Reversed {
		source, target = target, source
	}
	result := &mapping{
		table:   map[string]string{},
		origin:  map[string]string{},
		sources: map[string][]string{},
		rename:  strings.NewReplacer("{source}", source, "{target}", target).Replace(pattern),
	}
	result.prefix, _, _ = strings.Cut(result.rename, "{topic}")
	var errs []error
	if reason := invalidTargetReason(result.renamed("x")); reason != "" && validateRename(pattern) == nil {
		// The pattern is valid, so a cluster name is invalid.
		reason = fmt.Sprintf("expands to %q, which cannot produce a valid topic name: the result %s", result.rename, reason)
		errs = append(errs, &ConfigError{Key: "rename", Value: pattern, Reason: reason})
	}
	if cfg.MappingFile != "" {
		table, err := readMapping(cfg.MappingFile)
		errs = append(errs, err)
		result.add("mapping_file "+cfg.MappingFile, table)
	}
	result.add("mapping", cfg.Mapping)
	if cfg.Reversed {
		result.reverse()
	}
	for _, s := range slices.Sorted(maps.Keys(result.table)) {
		result.sources[result.table[s]] = append(result.sources[result.table[s]], s)
	}
	return result, errors.Join(errs...)
}

func (m *mapping) add(origin string, table map[string]string) {
	for source, target := range table {
		m.table[source] = target
		m.origin[source] = origin + "." + source
	}
}

// reverse exchanges the source topics and the target topics.
func (m *mapping) reverse() {
	forward := m.table
	origin := m.origin
	m.table = map[string]string{}
	m.origin = map[string]string{}
	for source := range forward { // the pattern does not apply to a mapped topic, so this name is no copy of it
		m.table[m.renamed(source)] = ""
	}
	for source, target := range forward {
		m.table[target] = source
		if m.origin[target] != "" { // the records of several topics cannot be separated again
			m.table[target] = ""
		}
		m.origin[target] = origin[source]
	}
	m.reversed = true
}

// readMapping reads a mapping file in uReplicator's format: Java properties in ISO 8859-1, without ${…} expansion. If a
// key is repeated, the last value is used.
func readMapping(path string) (map[string]string, error) {
	l := properties.Loader{Encoding: properties.ISO_8859_1, DisableExpansion: true}
	p, err := l.LoadFile(path)
	if err != nil {
		return nil, &ConfigError{Key: "mapping_file", Value: path, Reason: "cannot be read", Err: withoutPath(err)}
	}
	table := map[string]string{}
	for source, target := range p.Map() {
		target = strings.TrimSpace(target)
		if target != "" {
			table[source] = target
		}
	}
	return table, validateMapping("mapping_file "+path, table)
}

// withoutPath removes the path from a file error, because the ConfigError already includes it.
func withoutPath(err error) error {
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		return e.Err
	}
	return err
}

// target returns the target topic of a source topic, or a *MappingError. Every way of adding a topic to a route
// ends here, so this check keeps the internal topics from being read or written.
func (m *mapping) target(topic string) (string, error) {
	key := m.origin[topic]
	target, ok := m.table[topic]
	if !ok {
		key = "rename"
		target = m.renamed(topic)
	}
	reason := invalidTargetReason(target)
	if selection.Internal(topic) { // a stored assignment can name any topic
		reason = cmp.Or(reason, "would be a copy of an internal topic")
	}
	if reason != "" {
		return "", &MappingError{Topic: topic, Key: key, Value: target, Reason: reason}
	}
	return target, nil
}

func (m *mapping) renamed(topic string) string {
	if m.reversed {
		return m.strip(topic)
	}
	return m.expand(topic)
}

// shared reports whether any other source topic name maps to the same target topic. It ignores whether that other topic
// exists. All workers must get the same result, even if some have not discovered the other topic yet.
func (m *mapping) shared(topic, target string) bool {
	for _, other := range m.sources[target] {
		if other != topic {
			return true
		}
	}
	other, ok := m.reverseRename(target)
	_, mapped := m.table[other]
	return ok && other != topic && !mapped
}

// reverseRename returns the source topic that the rename pattern maps to target, if there is one.
func (m *mapping) reverseRename(target string) (string, bool) {
	if m.reversed {
		return m.expand(target), true
	}
	topic := m.strip(target)
	return topic, topic != ""
}

func (m *mapping) expand(topic string) string { return strings.ReplaceAll(m.rename, "{topic}", topic) }

// strip is the inverse of expand. It returns "" for a name that the rename pattern cannot produce.
func (m *mapping) strip(name string) string {
	n := strings.Count(m.rename, "{topic}")
	length := len(name) - (len(m.rename) - n*len("{topic}"))
	if length <= 0 || length%n != 0 || !strings.HasPrefix(name, m.prefix) {
		return ""
	}
	if topic := name[len(m.prefix):][:length/n]; m.expand(topic) == name && invalidNameReason(topic) == "" {
		return topic
	}
	return ""
}

// MappingFileTopics returns the source topics of the mapping file, sorted. It returns an empty list if the file cannot
// be read; ValidateNames reports that error.
func (c Config) MappingFileTopics() []string {
	if c.MappingFile == "" {
		return nil
	}
	table, _ := readMapping(c.MappingFile)
	return slices.Sorted(maps.Keys(table))
}

// AlignmentError means that a target topic has fewer partitions than its source topic.
type AlignmentError struct {
	Topic, Target    string // source topic, target topic
	SourcePartitions int32
	TargetPartitions int32
}

// Error reports both partition counts and how to fix the mismatch.
func (e *AlignmentError) Error() string {
	return fmt.Sprintf("topic %s has %d partitions, target topic %s has %d: add partitions to %s until it has %d, "+
		"or set partition_mismatch: %s",
		e.Topic, e.SourcePartitions, e.Target, e.TargetPartitions, e.Target, e.SourcePartitions, Modulo)
}

// Alignment maps the partitions of one source topic to those of its target topic.
type Alignment struct {
	Counts      route.PartitionCounts
	topicShared bool // another source topic is mapped to the same target topic
}

// Target returns the target partition of source partition p, which must exist in the source topic.
//
// The result "shared" is true if other source partitions may write to the same target partition. Partition p then needs
// its own producer ID, because a broker tracks one sequence per producer ID and partition. The check is conservative:
// it uses only the configuration and the partition counts. Call Align again after partitions are added to either topic,
// because both results can change.
func (a Alignment) Target(p int32) (target int32, shared bool) {
	return p % a.Counts.Target, a.topicShared || a.Counts.Merges(p)
}

// Align maps source partition i to target partition i. The target topic may have more partitions than the source topic.
// If it has fewer, Align returns an *AlignmentError, unless PartitionMismatch is Modulo.
func (h *Handler) Align(topic string, sourcePartitions, targetPartitions int32) (Alignment, error) {
	r := h.rules.Load()
	target, err := r.mapping.target(topic)
	if err != nil {
		return Alignment{}, err
	}
	counts := route.PartitionCounts{Source: sourcePartitions, Target: targetPartitions}
	if sourcePartitions <= 0 || targetPartitions <= 0 || (counts.MergesAny() && !r.modulo) {
		return Alignment{}, &AlignmentError{
			Topic:            topic,
			Target:           target,
			SourcePartitions: sourcePartitions,
			TargetPartitions: targetPartitions,
		}
	}
	return Alignment{Counts: counts, topicShared: r.mapping.shared(topic, target)}, nil
}
