package handler

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/selection"
)

// Handler determines the target topic and the settings of each topic of one direction of a route. It is safe for
// concurrent use.
type Handler struct{ current atomic.Pointer[resolver] }

// Topic describes how a route copies one source topic. The caller must not change its maps and slices.
type Topic struct {
	Source, Target string
	// Merged is true if the configuration asks for copying other source topics into the same target topic. Those topics
	// need not exist.
	Merged bool
	// Shared is true if the configuration declares that other routes or producers write to the target topic.
	Shared bool
	// Irreversible is set if the rename drops a variable part of the name, and then says which. The topic then counts as
	// Merged, because other topics may get the same name. Handler.Sources cannot list them.
	Irreversible string
	// Mapped identifies the target topic, and whether it is merged. It is empty if Config.Rename alone decides both.
	Mapped string

	// Records filters and transforms one record. It is nil if the topic has no filter or transform, in which case
	// batches are forwarded raw.
	Records func(*batch.Record) (batch.Verdict, error)
	// AddedHeaders are the headers that Records appends.
	AddedHeaders []batch.Header
	// Fingerprint is a hash of the filter and transform configuration. The same configuration has the same fingerprint
	// in every process and release. It is empty if batches are forwarded raw.
	Fingerprint string

	// Configs are the topic configs for the route's target cluster. In a reverse direction, that is the source.
	Configs map[string]string
	// ReplicationFactor is 0 if no rule has one.
	ReplicationFactor int16
	Limits            Limits

	// Rules has the index of the rule that each setting comes from, by the name of the setting. A topic config has the
	// prefix "configs.".
	Rules map[string]int
}

// New returns the handler of a direction between the named clusters. It reads the mapping file, and reports all
// configuration errors at once, as *ConfigError or *MappingError.
func New(cfg Config, source, target string) (*Handler, error) {
	if cfg.Reverse != nil { // {source} and {target} always name the clusters of the forward direction
		source, target = target, source
	}
	clusters := strings.NewReplacer("{source}", source, "{target}", target)
	rules, rulesErr := compileRules(cfg.Rules, clusters)
	names, namesErr := newMapping(cfg, rules, clusters)
	if err := errors.Join(namesErr, validatePartitionMismatch(cfg.PartitionMismatch), rulesErr); err != nil {
		return nil, err
	}

	compiled := &resolver{
		names:  names,
		modulo: cfg.PartitionMismatch == Modulo,
		shared: cfg.Shared,
		cache:  map[string]*resolved{},
	}
	if cfg.Reverse != nil {
		compiled.reversal = newReversal(names, cfg.Reverse)
	}
	h := &Handler{}
	h.current.Store(compiled)
	if err := h.validateMerged(); err != nil {
		return nil, err
	}
	return h, nil
}

// validateMerged rejects rules that ask for different settings on one target topic. A shorter retention for one source
// topic would also delete the records of the others.
func (h *Handler) validateMerged() error {
	var errs []error
	named := h.current.Load().names.named
	for _, target := range slices.Sorted(maps.Keys(named)) {
		first, _ := h.Topic(named[target][0])
		for _, name := range named[target][1:] {
			other, _ := h.Topic(name)
			same := maps.Equal(first.Configs, other.Configs) && first.ReplicationFactor == other.ReplicationFactor
			if !same && first.Merged {
				errs = append(errs, &ConfigError{Key: "rules", Reason: fmt.Sprintf(
					"topics %s and %s are merged into topic %s, so they need the same configs and replication_factor",
					first.Source, name, target,
				)})
			}
		}
	}
	return errors.Join(errs...)
}

// Replace switches this handler to the configuration of the handler "next". Running partitions keep their target topic,
// filter and transform. The caller must therefore first check that those of the running topics do not change.
func (h *Handler) Replace(next *Handler) { h.current.Store(next.current.Load()) }

// Topic returns the target topic and the settings of a source topic. It returns a *MappingError if the target name is
// invalid. Every way of adding a topic to a route ends here, so this also keeps the internal topics from being read or
// written.
func (h *Handler) Topic(topic string) (Topic, error) {
	found := h.current.Load().lookup(topic)
	return found.topic, found.err
}

// TargetName returns the name of a topic on the target, or "" if the topic cannot be mapped.
func (h *Handler) TargetName(topic string) string { return h.current.Load().lookup(topic).topic.Target }

// Configs returns Topic.Configs, or nil if the topic cannot be mapped.
func (h *Handler) Configs(topic string) map[string]string {
	return h.current.Load().lookup(topic).topic.Configs
}

// Merged reports whether the configuration asks for copying two source topics into one target topic.
func (h *Handler) Merged(topic, other string) bool {
	first, _ := h.Topic(topic)
	second, _ := h.Topic(other)
	return first.Merged && second.Merged && first.Target == second.Target
}

// Sources returns the source topic names that map to a target topic, whether or not those topics exist or are mirrored.
// The first result lists the topics for which the configuration has the target name literally. The second lists those
// that get it from a template. A reverse direction has at most one source topic, in the second result.
func (h *Handler) Sources(target string) (named, derived []string) {
	r := h.current.Load()
	if r.reversal == nil {
		return slices.Clone(r.names.named[target]), slices.Collect(r.names.derived(target))
	}
	if source := r.names.nameOf(target).name; h.TargetName(source) == target {
		return nil, []string{source}
	}
	return nil, nil
}

// Listed returns the sorted source topics that a rule or the mapping file lists by name, or that are merged with such a
// topic. They need not exist. For a reverse direction, it returns the fixed names that those topics get.
func (h *Handler) Listed() []string {
	r := h.current.Load()
	if r.reversal != nil {
		return slices.Sorted(maps.Keys(r.names.named))
	}
	listed := r.names.listedTopics()
	for target, inFile := range r.names.inFile {
		if inFile {
			listed = slices.AppendSeq(listed, r.names.derived(target))
		}
	}
	slices.Sort(listed)
	return slices.Compact(listed)
}

// RenamesByPattern reports whether a rule renames topics that it does not list.
func (h *Handler) RenamesByPattern() bool { return len(h.current.Load().names.renamings) > 1 }

// Reversible reports whether every rename of the rules keeps all variable parts of the name.
func (h *Handler) Reversible() bool {
	return !slices.ContainsFunc(h.current.Load().names.renamings, func(r *renaming) bool { return r.irreversible != "" })
}

// MappingFile returns the entries of the mapping file. The caller must not change them.
func (h *Handler) MappingFile() map[string]string { return h.current.Load().names.file }

// resolver is a compiled Config.
type resolver struct {
	names    *mapping
	reversal *reversal // nil in a forward direction
	modulo   bool
	shared   bool // Config.Shared

	// The controller asks for all topics several times a second, and each answer may need every pattern.
	mu    sync.RWMutex
	cache map[string]*resolved
}

// resolved is the result of Handler.Topic.
type resolved struct {
	topic Topic
	err   error
}

// maxCached limits resolver.cache, because the clients of a cluster can create any number of topic names over time.
const maxCached = 100_000

func (r *resolver) lookup(topic string) *resolved {
	r.mu.RLock()
	found := r.cache[topic]
	r.mu.RUnlock()
	if found != nil {
		return found
	}

	found = r.resolve(topic)
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.cache) >= maxCached {
		clear(r.cache)
	}
	r.cache[topic] = found
	return found
}

func (r *resolver) resolve(source string) *resolved {
	topic := Topic{Source: source, Shared: r.shared}
	original := source // the name on the route's source
	if r.reversal != nil {
		original = r.reversal.originalOf(source)
	}
	rules := r.names.rules.matching(original)
	given := r.names.nameBy(rules, original)
	onTarget := given.name // the name on the route's target
	topic.Target = onTarget
	if r.reversal != nil {
		topic.Target = original
	}

	reason := invalidTargetReason(topic.Target)
	if selection.Internal(source) { // a stored assignment can name any topic
		reason = cmp.Or(reason, "would be a copy of an internal topic")
	}
	if reason != "" {
		return &resolved{err: &MappingError{Topic: source, Key: given.key, Value: topic.Target, Reason: reason}}
	}

	if topic.from("rename", given.rule) && !given.fixed {
		topic.Irreversible = given.rule.renaming.irreversible
	}
	topic.Merged = r.reversal == nil && (topic.Irreversible != "" || r.names.merges(source, onTarget))
	if topic.Merged {
		topic.Mapped = topic.Target + " (shared)"
	} else if onTarget != r.names.fallback.apply(original) {
		topic.Mapped = topic.Target
	}
	topic.setTopicSettings(rules)
	if source != original { // a reverse direction may have inherited the filters of a route that reads its source
		rules = r.names.rules.matching(source)
	}
	topic.setRecordSettings(rules)
	return &resolved{topic: topic}
}

// from records that a setting comes from a rule. It returns false if the rule is nil.
func (t *Topic) from(setting string, r *rule) bool {
	if r == nil {
		return false
	}
	if t.Rules == nil {
		t.Rules = map[string]int{}
	}
	t.Rules[setting] = r.index
	return true
}

// setTopicSettings applies the settings for the topic on the route's target.
func (t *Topic) setTopicSettings(rules []*rule) {
	for _, r := range slices.Backward(rules) {
		for key, value := range r.Configs {
			if t.Configs == nil {
				t.Configs = map[string]string{}
			}
			t.Configs[key] = value
			t.from("configs."+key, r)
		}
	}

	sharing := firstWith(rules, func(r *rule) bool { return r.Shared != nil })
	if t.from("shared", sharing) {
		t.Shared = *sharing.Shared
	}

	replicas := firstWith(rules, func(r *rule) bool { return r.ReplicationFactor != 0 })
	if t.from("replication_factor", replicas) {
		t.ReplicationFactor = int16(replicas.ReplicationFactor)
	}
}

// setRecordSettings applies the settings for reading and changing records.
func (t *Topic) setRecordSettings(rules []*rule) {
	limits := firstWith(rules, func(r *rule) bool { return r.Limits != nil })
	if t.from("limits", limits) {
		t.Limits = *limits.Limits
	}

	var settings recordSettings
	keep := &filter{}
	filtering := firstWith(rules, func(r *rule) bool { return r.Filter != nil })
	if t.from("filter", filtering) {
		settings.Filter = filtering.Filter
		keep = filtering.filter
	}
	transforming := firstWith(rules, func(r *rule) bool { return r.Transform != nil })
	if t.from("transform", transforming) {
		settings.Transform = transforming.Transform
	}

	if settings != (recordSettings{}) {
		t.AddedHeaders = settings.Transform.headers()
		t.Records = newTransform(keep, t.AddedHeaders)
		t.Fingerprint = settings.fingerprint()
	}
}

// recordSettings are the settings that decide which records of a topic are copied, and in which form.
type recordSettings struct {
	Filter    *FilterConfig
	Transform *TransformConfig
}

// fingerprintVersion must be incremented when a release changes the meaning of an existing configuration.
const fingerprintVersion = "1:"

// fingerprint hashes the settings. The hash is stable because encoding/json sorts map keys. Defaults are filled in first,
// so that writing a default explicitly does not change the hash.
func (s recordSettings) fingerprint() string {
	if s.Filter != nil && s.Filter.Tombstones == "" {
		explicit := *s.Filter
		explicit.Tombstones = KeepTombstones
		s.Filter = &explicit
	}
	text, _ := json.Marshal(s) // it has only strings
	sum := sha256.Sum256(text)
	return fingerprintVersion + hex.EncodeToString(sum[:16])
}
