package loops

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/selection"
)

// GroupPrefix is the prefix of the consumer groups that hold markers.
const GroupPrefix = "__causeway."

// Group returns the name of the consumer group that holds the markers of a route.
func Group(route string) string { return GroupPrefix + route }

// MaxBytes is the maximum size of a marker. It is the default of the broker config offset.metadata.max.bytes.
const MaxBytes = 4096

// maxDepth is the longest chain of hops that a marker records. It also ends the search in a loop whose topic names grow
// with each copy.
const maxDepth = 16

// version is the version of the marker format.
const version = 1

// ClusterTopic identifies a topic on a cluster.
type ClusterTopic struct {
	Cluster string // the cluster ID
	Topic   string
}

// Selection describes which source topics a route selects by name, and how it renames them.
type Selection struct {
	Include []string `json:"include"`           // RE2, whole name
	Exclude []string `json:"exclude,omitempty"` // RE2, whole name
	Rename  string   `json:"rename,omitempty"`  // a pattern with {topic}; empty if unknown
}

// Matches reports whether a route with this selection copies a topic. A nil selection is unknown and matches every
// topic. So does an invalid include pattern.
func (s *Selection) Matches(topic string) bool {
	if s == nil {
		return true
	}
	matches := func(pattern string) bool {
		if selection.Reserved(topic) {
			return selection.Named(pattern, topic)
		}
		re, err := regexp.Compile(`^(?:` + pattern + `)$`)
		return err != nil || re.MatchString(topic)
	}
	return slices.ContainsFunc(s.Include, matches) && !slices.ContainsFunc(s.Exclude, func(pattern string) bool {
		re, err := regexp.Compile(`^(?:` + pattern + `)$`)
		return err == nil && re.MatchString(topic)
	})
}

// renamed returns the target name of a topic, or false if the rename pattern is unknown.
func (s *Selection) renamed(topic string) (string, bool) {
	if s == nil || s.Rename == "" {
		return "", false
	}
	return strings.ReplaceAll(s.Rename, "{topic}", topic), true
}

// Hop records that one route copies one topic.
type Hop struct {
	Route   string `json:"route"`
	Cluster string `json:"cluster"` // the ID of the source cluster
	Topic   string `json:"topic"`   // the source topic
	Since   int64  `json:"since"`   // when the route started to copy it, in Unix milliseconds
	// Renewed is when the route last confirmed the hop, in Unix milliseconds. It is 0 in upstream hops.
	Renewed int64 `json:"renewed,omitempty"`
	// Producers are the known producer IDs with which the route writes or has written the topic. With Drop, the list is
	// complete.
	Producers []int64 `json:"producers,omitempty"`
	// Drop is set if the route omits the batches that another route has copied from this route's target.
	Drop bool `json:"drop,omitempty"`
	// DroppedIDs are the producer IDs whose batches the route omits. They are stored here because the other route's
	// marker can expire before its batches do.
	DroppedIDs []int64 `json:"leaves,omitempty"`
	// CannotReadSource is set if the route cannot read the markers of its source, and therefore cannot detect a loop.
	CannotReadSource bool       `json:"blind,omitempty"`
	Selection        *Selection `json:"takes,omitempty"`  // nil if unknown
	Upstream         []Hop      `json:"before,omitempty"` // the hops that copy into the source topic
}

// From returns the source of the hop.
func (h *Hop) From() ClusterTopic { return ClusterTopic{h.Cluster, h.Topic} }

// Marker lists the paths by which records are copied into one target topic.
type Marker struct {
	Version   int   `json:"v"`
	Hops      []Hop `json:"hops"`          // one for each source topic; the order has no meaning
	Truncated bool  `json:"cut,omitempty"` // upstream hops were omitted to fit the size limit
}

// ErrMarker means that a text is not a marker, or has an unsupported version.
var ErrMarker = errors.New("invalid or unsupported loop marker")

// Parse decodes a marker. It ignores unknown fields, so that later releases can add fields. Errors wrap ErrMarker.
func Parse(text string) (Marker, error) {
	var m Marker
	if err := json.Unmarshal([]byte(text), &m); err != nil {
		return Marker{}, fmt.Errorf("%w: %w", ErrMarker, err)
	}
	if m.Version != version {
		return Marker{}, fmt.Errorf("%w: version is %d, expected %d", ErrMarker, m.Version, version)
	}
	for i := range m.Hops {
		if h := &m.Hops[i]; h.Cluster == "" || h.Topic == "" || h.Route == "" {
			return Marker{}, fmt.Errorf("%w: a hop has no route, cluster or topic", ErrMarker)
		}
	}
	m.Hops = withoutCycles(m.Hops, nil, 0)
	return m, nil
}

// Format encodes hops as a marker of at most maxBytes. The text is empty if there are no hops or if nothing fits.
//
// If the marker is too long, Format first removes the selections of upstream hops, and then all selections. That is
// safe: an unknown selection matches every topic, so no loop is missed. It then removes hops, the most distant first,
// and returns truncated as true.
func Format(hops []Hop, maxBytes int) (text string, truncated bool) {
	if len(hops) == 0 {
		return "", false
	}
	for _, shorten := range []func(Hop, int) (Hop, bool){
		func(h Hop, _ int) (Hop, bool) { return h, true },
		func(h Hop, depth int) (Hop, bool) {
			if depth > 0 {
				h.Selection = nil
			}
			return h, true
		},
		func(h Hop, _ int) (Hop, bool) { h.Selection = nil; return h, true },
	} {
		if text = encode(Marker{Version: version, Hops: mapHops(hops, shorten, 0)}); len(text) <= maxBytes {
			return text, false
		}
	}
	for depthLimit := maxDepth - 1; depthLimit > 0; depthLimit-- {
		short := mapHops(hops, func(h Hop, depth int) (Hop, bool) { h.Selection = nil; return h, depth < depthLimit }, 0)
		if text = encode(Marker{Version: version, Hops: short, Truncated: true}); len(text) <= maxBytes {
			return text, true
		}
	}
	return "", true
}

func encode(m Marker) string {
	var out bytes.Buffer
	e := json.NewEncoder(&out)
	e.SetEscapeHTML(false)  // routes and patterns contain characters that would be escaped
	if e.Encode(m) != nil { // not possible for a Marker
		return ""
	}
	return strings.TrimSuffix(out.String(), "\n")
}

// mapHops returns a copy of a tree of hops with change applied to each. It omits the hops for which change returns
// false.
func mapHops(hops []Hop, change func(h Hop, depth int) (Hop, bool), depth int) []Hop {
	var out []Hop
	for _, h := range hops {
		h, keep := change(h, depth)
		if !keep {
			continue
		}
		h.Upstream = mapHops(h.Upstream, change, depth+1)
		out = append(out, h)
	}
	return out
}

// withoutCycles returns a copy of a tree of hops in which no hop is its own ancestor. In a loop that is already
// running, the markers would otherwise grow with every review.
func withoutCycles(hops, ancestors []Hop, depth int) []Hop {
	if depth == maxDepth {
		return nil
	}
	var out []Hop
	for _, h := range hops {
		if slices.ContainsFunc(ancestors, func(o Hop) bool { return o.Route == h.Route && o.From() == h.From() }) {
			continue
		}
		h.Upstream = withoutCycles(h.Upstream, slices.Concat(ancestors, []Hop{h}), depth+1)
		out = append(out, h)
	}
	return out
}
