package handler

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/magiconair/properties"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
)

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
	case len(name) > selection.MaxTopicName:
		return fmt.Sprintf("has %d characters, but the maximum is %d", len(name), selection.MaxTopicName)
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

// mapping gives each topic of the route's source its name on the route's target, and finds the topics that have a given
// name there.
type mapping struct {
	rules    *ruleList
	file     map[string]string // the mapping file
	fileKey  string
	fallback *renaming // Config.Rename

	// named lists the source topics to which a rule or the mapping file gives a fixed name, by that name and sorted.
	named map[string][]string
	// inFile holds the names in named that come from the mapping file.
	inFile map[string]bool
	// renamings holds the fallback, and then the renamings of the rules.
	renamings []*renaming
}

func newMapping(cfg Config, rules *ruleList, clusters *strings.Replacer) (*mapping, error) {
	m := &mapping{rules: rules, named: map[string][]string{}, inFile: map[string]bool{}}
	var fileErr error
	if cfg.MappingFile != "" {
		m.file, fileErr = readMapping(cfg.MappingFile)
		m.fileKey = "mapping_file " + cfg.MappingFile
	}
	var renameErr error
	m.fallback, renameErr = newFallback(cmp.Or(cfg.Rename, "{topic}"), clusters)
	if renameErr != nil {
		return nil, errors.Join(renameErr, fileErr)
	}

	m.renamings = []*renaming{m.fallback}
	for _, r := range rules.all {
		if r.renaming != nil {
			m.renamings = append(m.renamings, r.renaming)
		}
	}

	for _, source := range m.listedTopics() {
		if given := m.nameOf(source); given.fixed {
			m.named[given.name] = append(m.named[given.name], source)
			m.inFile[given.name] = m.inFile[given.name] || given.rule == nil
		}
	}
	return m, fileErr
}

func newFallback(pattern string, clusters *strings.Replacer) (*renaming, error) {
	if err := validateRename(pattern); err != nil {
		return nil, err
	}
	filled := clusters.Replace(pattern)
	target := parseTemplate(filled)
	reason := invalidTargetReason(target.example())
	if slices.Max(target.groups()) > wholeName {
		reason = `contains the character '$'`
	}
	if reason != "" { // the pattern is valid, so a cluster name is invalid
		reason = fmt.Sprintf("expands to %q, which cannot produce a valid topic name: the result %s", filled, reason)
		return nil, &ConfigError{Key: "rename", Value: pattern, Reason: reason}
	}
	return newRenaming("rename", nil, target), nil
}

// listedTopics returns the sorted source topics that a rule or the mapping file lists by name.
func (m *mapping) listedTopics() []string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(m.file)), maps.Keys(m.rules.byName))
	slices.Sort(names)
	return slices.Compact(names)
}

// givenName is the name of a target topic, with its origin.
type givenName struct {
	name  string
	key   string // the config key, relative to route.topics
	rule  *rule  // nil unless a rule has given the name
	fixed bool   // the configuration has the name literally
}

// nameOf returns the name of a source topic on the target. The name may be invalid.
func (m *mapping) nameOf(topic string) givenName { return m.nameBy(m.rules.matching(topic), topic) }

// nameBy is like nameOf, for a caller that has the matching rules.
func (m *mapping) nameBy(rules []*rule, topic string) givenName {
	first := firstWith(rules, func(r *rule) bool { return r.Rename != "" })
	switch {
	case first != nil && first.renaming != nil:
		return givenName{name: first.renaming.apply(topic), key: first.renaming.key, rule: first}
	case first != nil:
		return givenName{name: first.fixedName, key: first.key("rename"), rule: first, fixed: true}
	case m.file[topic] != "":
		return givenName{name: m.file[topic], key: m.fileKey + "." + topic, fixed: true}
	}
	return givenName{name: m.fallback.apply(topic), key: m.fallback.key}
}

// derived returns the source topics that get a target name from a template. The result of Config.Rename comes first.
func (m *mapping) derived(target string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, r := range m.renamings {
			for _, source := range r.reverse(target) {
				if m.nameOf(source).key == r.key && !yield(source) { // an earlier rule may give the topic another name
					return
				}
			}
		}
	}
}

// merges reports whether the configuration asks for copying a source topic into a target topic together with other
// topics. That is so if it lists several topics for the target topic. As in uReplicator, an entry of the mapping file also
// merges its topic with a topic that has the same target name anyway.
//
// The result does not depend on which topics exist. All workers must get the same one, even if some have not discovered
// the other topic yet.
func (m *mapping) merges(topic, target string) bool {
	named := m.named[target]
	if len(named) > 1 && slices.Contains(named, topic) {
		return true
	}
	return m.inFile[target] && len(slices.Collect(m.derived(target))) > 0
}

// reversal maps the topics of the route's target back to its source.
type reversal struct {
	*mapping

	originals        map[string]string // see Reverse
	include, exclude selection.Patterns
}

func newReversal(m *mapping, cfg *Reverse) *reversal {
	return &reversal{
		mapping:   m,
		originals: cfg.OriginalNames,
		include:   selection.CompileAll(cfg.Include),
		exclude:   selection.CompileAll(cfg.Exclude),
	}
}

// originalOf returns the source topic of a target topic. It returns "" if the route gives that name to no topic, or to
// several. The records of merged topics cannot be separated again.
func (r *reversal) originalOf(target string) string {
	named := r.named[target]
	original := r.originals[target]
	switch {
	case len(named) > 1:
		return ""
	case original != "" && !r.inFile[target] && r.nameOf(original).name == target:
		return original
	case len(named) == 1:
		return named[0]
	}

	var first, included string
	for source := range r.derived(target) {
		first = cmp.Or(first, source)
		if !r.include.Match(source) {
			continue
		}
		// The target topic may be an old copy of an excluded topic, which must not return under another name.
		if len(r.exclude) == 0 || r.exclude.Match(source) {
			return source
		}
		included = cmp.Or(included, source)
	}
	return cmp.Or(included, first)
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

// MappingFileTopics returns the source topics of the mapping file, sorted. It returns an empty list if the file cannot
// be read; New reports that error.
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
	topicMerged bool // another source topic is mapped to the same target topic
}

// Target returns the target partition of source partition p, which must exist in the source topic.
//
// The result "merged" is true if other source partitions may write to the same target partition. Partition p then needs
// its own producer ID, because a broker tracks one sequence per producer ID and partition. The check is conservative:
// it uses only the configuration and the partition counts. Call Align again after partitions are added to either topic,
// because both results can change.
func (a Alignment) Target(p int32) (target int32, merged bool) {
	return p % a.Counts.Target, a.topicMerged || a.Counts.Merges(p)
}

// Align maps source partition i to target partition i. The target topic may have more partitions than the source topic.
// If it has fewer, Align returns an *AlignmentError, unless PartitionMismatch is Modulo.
func (h *Handler) Align(topic string, sourcePartitions, targetPartitions int32) (Alignment, error) {
	mapped, err := h.Topic(topic)
	if err != nil {
		return Alignment{}, err
	}
	counts := route.PartitionCounts{Source: sourcePartitions, Target: targetPartitions}
	if sourcePartitions <= 0 || targetPartitions <= 0 || (counts.MergesAny() && !h.current.Load().modulo) {
		return Alignment{}, &AlignmentError{
			Topic:            topic,
			Target:           mapped.Target,
			SourcePartitions: sourcePartitions,
			TargetPartitions: targetPartitions,
		}
	}
	return Alignment{Counts: counts, topicMerged: mapped.Merged}, nil
}
