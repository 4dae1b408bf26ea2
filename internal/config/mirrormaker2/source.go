package mirrormaker2

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/redact"
)

// Kind says what the operator has to do about a Note.
type Kind int

// The kinds of notes, in the order in which they are printed.
const (
	// Unconverted marks a setting without which the configuration would copy other data, or could not log in.
	Unconverted Kind = iota
	// Variable marks an environment variable that the configuration refers to.
	Variable
	// Difference marks a behavior of MirrorMaker 2 that Causeway does not have.
	Difference
	// Unneeded marks a property that only configures Kafka Connect or the Java clients.
	Unneeded
)

// Note is a remark about a property or an environment variable. It never contains a secret.
type Note struct {
	Kind Kind
	Key  string // the name of the property or of the variable
	Text string
}

// source holds the properties, and records which of them the conversion has used.
type source struct {
	properties map[string]string
	used       map[string]bool
	notes      []Note
	values     []string // the values that were written to the section clusters, except for secrets

	// The remaining fields are only for JSON and YAML files.
	connectors []connector
	origins    map[string]string // the path in the file from which each property was translated
	providers  map[string]string // the classes of the config providers of the Connect workers, by name
	disabled   []string          // the prefixes of the flows that copy no topics
	chart      *chartValues      // nil unless the file has a KafkaMirrorMaker2 resource
}

func newSource(properties map[string]string) *source {
	return &source{properties: properties, used: map[string]bool{}, origins: map[string]string{}}
}

// propertyName matches the keys of MirrorMaker 2. If a multi-line value lacks its trailing backslashes, each following
// line becomes a key, and such a line can be part of a secret.
var propertyName = regexp.MustCompile(`^([\w.-]+->)?[\w-]+(\.[\w-]+)*\.[a-z][a-zA-Z-]*$|^(clusters|enabled|topics|groups|transforms|predicates|listeners|name)$`)

// note adds a note about a property.
func (s *source) note(kind Kind, key, text string) {
	if origin := s.origins[key]; origin != "" {
		key = origin
	} else if !propertyName.MatchString(key) {
		key = redact.Mask
	}
	s.add(Note{Kind: kind, Key: key, Text: text})
}

func (s *source) add(n Note) {
	if !slices.Contains(s.notes, n) {
		s.notes = append(s.notes, n)
	}
}

// setting is a property. If the property is not set, key is its usual name and value is its default.
type setting struct {
	key, value string
	set        bool
}

// isTrue parses the value as Java's Boolean.parseBoolean does.
func (s setting) isTrue() bool { return strings.EqualFold(s.value, "true") }

// first returns the first of the keys that is set. The other keys are overridden, so all keys count as used.
func (s *source) first(fallback string, keys ...string) setting {
	found := setting{key: keys[len(keys)-1], value: fallback}
	for _, key := range slices.Backward(keys) {
		if value, ok := s.properties[key]; ok {
			s.used[key] = true
			found = setting{key, strings.TrimSpace(value), true}
		}
	}
	if strings.Contains(found.value, "${") {
		s.note(Unconverted, found.key,
			"the value comes from a config provider; write the value into the file and import the file again")
	}
	return found
}

// unneeded matches the end of the properties that have no effect on what is copied.
var unneeded = regexp.MustCompile(`(^|\.)(` +
	`(offset|config|status)\.storage\..*|(offset-syncs|checkpoints|heartbeats)\.topic\..*|tasks?\..*|worker\..*|` +
	`offset\.(lag\.max|flush\..*)|emit\.(offset-syncs\.enabled|\w+\.interval\.seconds)|(refresh\.groups|sync\.topic\.\w+)\.interval\.seconds|` +
	`exactly\.once\..*|dedicated\.mode\..*|listeners|rest\..*|plugin\..*|config\.providers(\..*)?|group\.id|name|` +
	`use\.incremental\.alter\.configs|replication\.policy\.internal\..*|` +
	`(producer|consumer|admin)\..*(\.ms|\.bytes|\.size|\.records|\.memory|\.connection|acks|retries|idempotence))$`)

// noteUnused adds a note for each property that the conversion has not used. disabled reports whether a key belongs to
// a flow or a cluster that is not converted.
func (s *source) noteUnused(disabled func(key string) bool) {
	for _, key := range slices.Sorted(maps.Keys(s.properties)) {
		switch {
		case s.used[key], len(s.origins) > 0 && s.origins[key] == "": // a property without an origin is not in the file
		case disabled(key):
			s.note(Unneeded, key, "belongs to no enabled flow")
		case unneeded.MatchString(key):
			s.note(Unneeded, key, "")
		case strings.HasSuffix(key, ".compression.type"):
			s.note(Difference, key, "batches keep the compression of the source; target_codecs selects other codecs")
		default:
			s.note(Difference, key, "has no equivalent, or MirrorMaker 2 ignores it too")
		}
	}
}
