package lineage

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
)

// GroupPrefix is the prefix of the consumer groups that hold lineage records.
const GroupPrefix = "__causeway."

// Group returns the name of the consumer group that holds the lineage records of a route.
func Group(routeName string) string { return GroupPrefix + routeName }

// SyncPrefix is the prefix of the groups in which group sync stores its state. They share GroupPrefix, so that one ACL
// covers all groups of the mirror. "@@" cannot occur in a route name, whose parts are never empty.
const SyncPrefix = GroupPrefix + "@@"

// HoldsRecords reports whether a consumer group holds the lineage records of a route.
func HoldsRecords(group string) bool {
	return strings.HasPrefix(group, GroupPrefix) && !strings.HasPrefix(group, SyncPrefix)
}

// MaxBytes is the maximum size of a lineage record. It is the default of the broker config offset.metadata.max.bytes.
const MaxBytes = 4096

// maxDepth is the length of the longest chain of routes that a lineage record lists. It also stops loop detection from
// running forever when each copy makes the topic name longer.
const maxDepth = 16

// version is the version of the lineage record format.
const version = 1

// ClusterTopic identifies a topic on a cluster.
type ClusterTopic struct {
	Cluster string // the cluster ID
	Topic   string
}

// Selection describes which source topics a route selects by name, and how it renames them.
type Selection struct {
	Include []string `json:"include"`           // RE2 expressions that must match the whole topic name
	Exclude []string `json:"exclude,omitempty"` // RE2 expressions that must match the whole topic name
	Rename  string   `json:"rename,omitempty"`  // a pattern with {topic}; empty if unknown
}

// Matches reports whether a route with this selection copies a topic. If the selection is nil (unknown) or its include
// pattern is invalid, every topic matches.
func (s *Selection) Matches(topic string) bool {
	if s == nil {
		return true
	}
	matches := func(pattern string) bool {
		if selection.IsPlatformTopic(topic) {
			return selection.Named(pattern, topic)
		}
		re, err := selection.Compile(pattern)
		return err != nil || re.MatchString(topic)
	}
	return slices.ContainsFunc(s.Include, matches) && !slices.ContainsFunc(s.Exclude, func(pattern string) bool {
		re, err := selection.Compile(pattern)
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

// Hop is an entry in a lineage record. It records that one route copies one topic.
type Hop struct {
	Route   string `json:"route"`
	Cluster string `json:"cluster"` // the ID of the source cluster
	Topic   string `json:"topic"`   // the source topic
	SourceIdentity

	Since int64 `json:"since"` // when the route started to copy the topic, in Unix milliseconds
	// Renewed is when the route last renewed this entry, in Unix milliseconds. It is 0 in the nested entries of
	// upstream routes.
	Renewed int64 `json:"renewed,omitempty"`
	// Producers lists the known producer IDs that the route has used to write the topic. They show that a checkpoint
	// was lost. The list can be incomplete, because the workers of a route can overwrite each other.
	Producers []int64 `json:"producers,omitempty"`
	// Drop is set if the route uses `loops: drop`, and so drops the records that came from its target.
	Drop bool `json:"drop,omitempty"`
	// CannotReadSource is set if the route cannot read the lineage records on its source, and therefore cannot detect a
	// loop.
	CannotReadSource bool       `json:"blind,omitempty"`
	Selection        *Selection `json:"takes,omitempty"`  // nil if unknown
	Upstream         []Hop      `json:"before,omitempty"` // the routes that copy into the source topic
}

// From returns the cluster and the topic that the route copies from.
func (h *Hop) From() ClusterTopic { return ClusterTopic{h.Cluster, h.Topic} }

// Stale reports whether the entry has not been renewed for so long that its route is assumed to be gone.
func (h *Hop) Stale() bool { return h.Renewed < time.Now().Add(-staleAfter).UnixMilli() }

// Record is a lineage record. It belongs to one target topic, and lists the chains of routes that copy records into that
// topic.
type Record struct {
	Version   int   `json:"v"`
	Hops      []Hop `json:"hops"`          // one for each source topic; the order has no meaning
	Truncated bool  `json:"cut,omitempty"` // upstream routes were omitted to fit the size limit
	// Promoted lists the latest promotion of each source topic. Only the leader changes it; workers keep it.
	Promoted []Promotion `json:"promoted,omitempty"`
}

// CopiesFrom reports whether the route still copies a topic of a source cluster; see Hop.MayComeFrom. A promoted topic
// keeps its hop, but is no longer copied.
func (m *Record) CopiesFrom(cluster *route.ClusterIdentity) bool {
	return slices.ContainsFunc(m.Hops, func(h Hop) bool {
		promoted := slices.ContainsFunc(m.Promoted, func(p Promotion) bool {
			return p.Topic == h.Topic && p.From(cluster.ID) && !p.Ended
		})
		return h.MayComeFrom(cluster) && !promoted
	})
}

// Promotion is an entry in a lineage record. It records that the route has promoted a source topic.
type Promotion struct {
	Cluster string `json:"cluster"` // the ID of the source cluster; empty if unknown
	Topic   string `json:"topic"`
	Plan    string `json:"plan"` // the ID of the cutover
	// Generation is that of the topic's record (see package topicstate).
	Generation int64 `json:"generation"`
	Ended      bool  `json:"ended,omitempty"` // a failback has let the route mirror the topic again
}

// From reports whether the topic may be on a source cluster. Deployments with different sources can have routes of the
// same name, and then share their lineage records. An unknown ID matches, so that a promoted topic is never mirrored.
func (p Promotion) From(cluster string) bool {
	return p.Cluster == cluster || p.Cluster == "" || cluster == ""
}

// ErrInvalidRecord means that a text is not a lineage record, or has an unsupported version.
var ErrInvalidRecord = errors.New("invalid or unsupported offset metadata in a group __causeway.*")

// Parse decodes a lineage record. It ignores unknown fields, because other deployments can run any release. Errors wrap
// ErrInvalidRecord.
func Parse(text string) (Record, error) {
	var m Record
	if err := json.Unmarshal([]byte(text), &m); err != nil {
		return Record{}, fmt.Errorf("%w: %w", ErrInvalidRecord, err)
	}
	if m.Version != version {
		return Record{}, fmt.Errorf("%w: version is %d, expected %d", ErrInvalidRecord, m.Version, version)
	}
	for i := range m.Hops {
		if h := &m.Hops[i]; h.Cluster == "" || h.Topic == "" || h.Route == "" {
			return Record{}, fmt.Errorf("%w: an entry in the list of hops lacks its route, cluster or topic",
				ErrInvalidRecord)
		}
	}
	m.Hops = withoutCycles(m.Hops, nil, 0)
	return m, nil
}

// Format encodes entries as a lineage record of at most maxBytes. The text is empty if there are no entries or if none
// fits.
//
// If the lineage record is too long, Format first removes the topic patterns (Selection) of upstream routes, and then
// those of all routes. That is safe: a route without patterns is assumed to mirror every topic, so no loop is missed.
// Next it removes the source identities, which is safe too, because the cluster ID alone then identifies a cluster. If the
// lineage record is still too long, Format removes the entries of the most distant routes first, and returns true for
// truncated.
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
		func(h Hop, _ int) (Hop, bool) {
			h.Selection = nil
			return h, true
		},
		func(h Hop, _ int) (Hop, bool) { return h.shortest(), true },
	} {
		text = encode(Record{Version: version, Hops: mapHops(hops, shorten, 0)})
		if len(text) <= maxBytes {
			return text, false
		}
	}

	for depthLimit := maxDepth - 1; depthLimit > 0; depthLimit-- {
		short := mapHops(hops, func(h Hop, depth int) (Hop, bool) {
			return h.shortest(), depth < depthLimit
		}, 0)
		text = encode(Record{Version: version, Hops: short, Truncated: true})
		if len(text) <= maxBytes {
			return text, true
		}
	}
	return "", true
}

// shortest returns a copy of the entry without the fields that loop detection can do without.
func (h *Hop) shortest() Hop {
	short := *h
	short.Selection = nil
	short.SourceIdentity = SourceIdentity{}
	return short
}

// Promoted returns Record.Promoted of a lineage record. The result is empty if the text is not a lineage record.
func Promoted(text string) []Promotion {
	m, _ := Parse(text)
	return m.Promoted
}

// WithPromoted returns a lineage record whose field Promoted is replaced. The text of the lineage record may be empty.
func WithPromoted(text string, promoted []Promotion) string {
	m, _ := Parse(text) // an invalid lineage record is replaced
	m.Version = version
	m.Promoted = promoted
	if len(m.Hops)+len(m.Promoted) == 0 {
		return ""
	}
	if excess := len(encode(m)) - MaxBytes; excess > 0 {
		shorter, _ := Format(m.Hops, len(encode(Record{Version: version, Hops: m.Hops}))-excess-len(`,"cut":true`))
		short, _ := Parse(shorter)
		m.Hops = short.Hops
		m.Truncated = m.Truncated || short.Truncated
	}
	return encode(m)
}

func encode(m Record) string {
	var out bytes.Buffer
	e := json.NewEncoder(&out)
	e.SetEscapeHTML(false)  // routes and patterns contain characters that would be escaped
	if e.Encode(m) != nil { // encoding a Record cannot fail
		return ""
	}
	return strings.TrimSuffix(out.String(), "\n")
}

// mapHops copies a tree of lineage record entries and calls the function "change" on each entry. If the function returns
// false, the entry is omitted from the copy.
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

// withoutCycles copies a tree of lineage record entries, and omits any entry that is nested inside itself. If a
// replication loop is already running, the lineage records would otherwise grow each time they are updated.
func withoutCycles(hops, ancestors []Hop, depth int) []Hop {
	if depth == maxDepth {
		return nil
	}
	var out []Hop
	for _, h := range hops {
		if slices.ContainsFunc(ancestors, func(o Hop) bool { return o.Route == h.Route && o.SameSource(&h) }) {
			continue
		}
		h.Upstream = withoutCycles(h.Upstream, slices.Concat(ancestors, []Hop{h}), depth+1)
		out = append(out, h)
	}
	return out
}
