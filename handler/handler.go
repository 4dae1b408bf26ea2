package handler

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
)

// Handler determines the target topic, the filter and the transform for each topic of one route. It is safe for
// concurrent use.
type Handler struct{ rules atomic.Pointer[rules] }

// rules are a compiled Config. They are immutable.
type rules struct {
	mapping *mapping
	modulo  bool
	topics  map[string]processing
	limits  map[string]Limits
}

// processing is the compiled filter and transform of one topic.
type processing struct {
	records     transform
	headers     []batch.Header
	fingerprint string
}

// Topic describes how a route copies one source topic.
type Topic struct {
	Source, Target string
	// Records filters and transforms one record. It is nil if the topic has no filter or transform, in which case
	// batches are forwarded raw.
	Records func(*batch.Record) (batch.Verdict, error)
	// AddedHeaders are the headers that Records appends. The caller must not change them.
	AddedHeaders []batch.Header
	// Fingerprint is a hash of the filter and transform configuration. The same configuration has the same fingerprint
	// in every process and release. It is empty if batches are forwarded raw.
	Fingerprint string
	// Mapped identifies the target topic, and whether other source topics share it. It is empty if the rename pattern
	// alone decides both.
	Mapped string
}

// New returns the handler of a route between the named clusters. It reads the mapping file, and reports all
// configuration errors at once.
func New(cfg Config, source, target string) (*Handler, error) {
	m, err := newMapping(cfg, source, target)
	if err = errors.Join(cfg.Validate(), err); err != nil {
		return nil, err
	}
	compiled := &rules{
		mapping: m,
		modulo:  cfg.PartitionMismatch == Modulo,
		topics:  map[string]processing{},
		limits:  map[string]Limits{},
	}
	for topic, tc := range cfg.Overrides {
		if tc.Limits != (Limits{}) {
			compiled.limits[topic] = tc.Limits
		}
		records, err := compile("overrides."+topic, tc)
		if err != nil {
			return nil, err
		}
		if records == nil {
			continue
		}
		hash, err := fingerprint(tc)
		if err != nil {
			return nil, fmt.Errorf("fingerprint topic %s: %w", topic, err)
		}
		compiled.topics[topic] = processing{records: records, headers: tc.Transform.headers(), fingerprint: hash}
	}
	h := &Handler{}
	h.rules.Store(compiled)
	return h, nil
}

// Replace switches this handler to the configuration of the handler "next". Running partitions keep their old topic and
// partition mapping. The caller must therefore first use ChangedKey to check that no running topic is affected.
func (h *Handler) Replace(next *Handler) { h.rules.Store(next.rules.Load()) }

// ChangedKey compares a topic's settings in the current handler and in the handler "next". If the target topic, the
// filter or the transform differs, it returns the config key that differs, relative to route.topics. It returns "" if
// there is no difference, or if the current handler cannot map the topic.
func (h *Handler) ChangedKey(next *Handler, topic string) string {
	before, err := h.Topic(topic)
	after, _ := next.Topic(topic) // the zero value if next cannot map the topic
	switch {
	case err != nil:
	case after.Target != before.Target, after.Mapped != before.Mapped:
		return "mapping"
	case after.Fingerprint != before.Fingerprint:
		return "overrides." + topic
	}
	return ""
}

// Topic returns the target topic, the filter and the transform of a source topic. It returns a *MappingError if the
// target name is invalid.
func (h *Handler) Topic(topic string) (Topic, error) {
	r := h.rules.Load()
	target, err := r.mapping.target(topic)
	if err != nil {
		return Topic{}, err
	}
	w := r.topics[topic]
	t := Topic{Source: topic, Target: target, Records: w.records, AddedHeaders: w.headers, Fingerprint: w.fingerprint}
	if r.mapping.shared(topic, target) {
		t.Mapped = target + " (shared)"
	} else if target != r.mapping.renamed(topic) {
		t.Mapped = target
	}
	return t, nil
}

// Special returns the topics that have their own mapping, filter or transform, whether or not they exist.
func (h *Handler) Special() (all []Topic) {
	r := h.rules.Load()
	names := slices.Collect(maps.Keys(r.topics))
	for target := range r.mapping.sources {
		mapped, renamed := h.Sources(target)
		names = append(append(names, mapped...), renamed...)
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if t, _ := h.Topic(name); t.Mapped != "" || t.Fingerprint != "" {
			all = append(all, t)
		}
	}
	return all
}

// TargetName returns the name of a topic on the target, or "" if the topic cannot be mapped.
func (h *Handler) TargetName(topic string) string {
	target, _ := h.rules.Load().mapping.target(topic)
	return target
}

// Sources returns the source topic names that map to a target topic, whether or not those topics exist or are mirrored.
// The first result lists the names from explicit mappings. The second result is the name that the rename pattern would
// turn into the target topic, if there is such a name.
func (h *Handler) Sources(target string) (mapped, renamed []string) {
	m := h.rules.Load().mapping
	if source, ok := m.reverseRename(target); ok && m.table[source] == "" {
		renamed = []string{source}
	}
	return slices.Clone(m.sources[target]), renamed
}

// Limits returns the configured rate limits by source topic. The caller must not modify the map.
func (h *Handler) Limits() map[string]Limits { return h.rules.Load().limits }

// fingerprintVersion must be incremented when a release changes the meaning of an existing configuration.
const fingerprintVersion = "1:"

// fingerprint hashes the filter and transform settings of a topic. The hash is stable because encoding/json sorts map
// keys. Defaults are filled in first, so that writing a default explicitly does not change the hash.
func fingerprint(cfg TopicConfig) (string, error) {
	if f := cfg.Filter; f != nil && f.Tombstones == "" {
		explicit := *f
		explicit.Tombstones = KeepTombstones
		cfg.Filter = &explicit
	}
	text, err := json.Marshal(cfg)
	if err != nil {
		return "", err
	}
	sum := sha256.Sum256(text)
	return fingerprintVersion + hex.EncodeToString(sum[:16]), nil
}
