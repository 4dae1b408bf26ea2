package groupsync

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
)

// MarkerGroup returns the name of the group that holds the markers of a synced group. The name does not depend on the
// route, so that other routes, also of other deployments, recognize a synced offset.
func MarkerGroup(group string) string { return lineage.SyncPrefix + group }

// marker is the state that group sync stores for each offset that it commits. It is the metadata string of an offset in
// the MarkerGroup, because applications parse the metadata of their own offsets. docs/development/formats.md describes the encoding.
type marker struct {
	offset route.Offset // the committed target offset
	id     string       // the identity of that commit
	// previous is the identity of the commit that this one replaces, if group sync wrote that too. The marker is committed
	// first, so the group still has the previous commit if the round fails in between.
	previous string
	exact    bool      // the offset was the exact translation, and the target had all records that the group had not read
	reversed bool      // the source topic is a copy of the target topic; see copies.go
	streams  bool      // the group is a Kafka Streams application, so a leader without the source must not advance the offset
	dropped  bool      // the source offset has metadata that the commit lacks
	at       time.Time // when the offset was committed
	cluster  string    // digest of the source cluster's ID
	origin   string    // digest of the topic on which a consumer committed the offset; see originOf
	sources  []sourceOffset

	// outdated is true if the group has the previous commit, and that is too high for the sources. It is not stored.
	outdated bool
}

// markers holds the markers of one group, by target partition.
type markers map[route.Partition]*marker

// sourceOffset is a committed source offset from which a target offset was translated.
type sourceOffset struct {
	partition route.Partition
	offset    route.Offset // route.NoOffset if the group has no commit in the partition
	topicID   string       // digest of the source topic's ID; empty if the cluster has no topic IDs
}

const (
	markerVersion = "1"
	markerFields  = 10 // the number of fields before the sources
	sourceFields  = 4
)

// identity identifies a commit by its offset and its metadata.
func identity(c groups.Committed) string {
	id := strconv.FormatInt(int64(c.Offset), 10)
	if c.Metadata != "" {
		id += "/" + digest(c.Metadata)
	}
	return id
}

// String encodes the marker. If the sources do not fit, it omits all of them.
func (m *marker) String() string {
	fields := append(make([]string, 0, markerFields+sourceFields), markerVersion, m.id, m.previous, strconv.FormatBool(m.exact),
		strconv.FormatBool(m.reversed), strconv.FormatBool(m.streams), strconv.FormatBool(m.dropped),
		strconv.FormatInt(m.at.Unix(), 10), m.cluster, m.origin)
	for _, s := range m.sources {
		fields = append(fields, s.partition.Topic, s.topicID, strconv.Itoa(int(s.partition.Partition)), strconv.FormatInt(int64(s.offset), 10))
	}
	if text := strings.Join(fields, ","); len(text) <= lineage.MaxBytes {
		return text
	}
	return strings.Join(fields[:markerFields], ",")
}

// parseMarker decodes an offset of a MarkerGroup. It returns nil if the offset is not a marker.
func parseMarker(c groups.Committed) *marker {
	fields := strings.Split(c.Metadata, ",")
	if len(fields) < markerFields || (len(fields)-markerFields)%sourceFields != 0 || fields[0] != markerVersion {
		return nil
	}
	valid := true
	number := func(field string, bits int, lowest int64) int64 {
		n, err := strconv.ParseInt(field, 10, bits)
		valid = valid && err == nil && n >= lowest
		return n
	}
	m := &marker{
		offset:   c.Offset,
		id:       fields[1],
		previous: fields[2],
		exact:    fields[3] == "true",
		reversed: fields[4] == "true",
		streams:  fields[5] == "true",
		dropped:  fields[6] == "true",
		at:       time.Unix(number(fields[7], 64, 0), 0),
		cluster:  fields[8],
		origin:   fields[9],
	}
	for f := range slices.Chunk(fields[markerFields:], sourceFields) {
		p := route.Partition{Topic: f[0], Partition: int32(number(f[2], 32, 0))}
		m.sources = append(m.sources, sourceOffset{
			partition: p,
			topicID:   f[1],
			offset:    route.Offset(number(f[3], 64, int64(route.NoOffset))),
		})
	}
	if !valid {
		return nil
	}
	return m
}

// of returns the marker as it applies to the group's commit, or nil if group sync did not write that commit. seen is the
// latest marker that this leader knows to have applied, or nil.
func (m *marker) of(c groups.Committed, seen *marker) *marker {
	switch id := identity(c); {
	case m == nil || id == m.id:
		return m
	case id != m.previous || seen != nil && seen.id == m.id: // in the second case, an operator has restored the previous offset
		return nil
	}
	incomplete := *m // without a time, so that the commit is repeated
	incomplete.offset = c.Offset
	incomplete.id = m.previous
	incomplete.exact = false
	incomplete.at = time.Time{}
	incomplete.outdated = c.Offset > m.offset
	return &incomplete
}

// fetchMarkers sets s.markers. Call it after fetch: a marker is committed before its offset, so it must be read after the
// offset. It does not read the markers of a group whose offsets all match the markers that seen returns.
func (s *side) fetchMarkers(ctx context.Context, c Cluster, seen func(group string) markers) {
	s.markers = make(map[string]markers, len(s.offsets))
	var names []string
	for name, fetched := range s.offsets {
		known := seen(name)
		s.markers[name] = make(markers, len(fetched.Offsets))
		for p, committed := range fetched.Offsets {
			if known[p] == nil || known[p].id != identity(committed) {
				names = append(names, MarkerGroup(name))
				break
			}
			s.markers[name][p] = known[p]
		}
	}
	if len(names) == 0 {
		return
	}
	for markerGroup, stored := range c.Fetch(ctx, names) {
		name := strings.TrimPrefix(markerGroup, lineage.SyncPrefix)
		own := s.offsets[name]
		for p, committed := range own.Offsets {
			s.markers[name][p] = parseMarker(stored.Offsets[p]).of(committed, seen(name)[p])
			if s.markers[name][p] == nil {
				delete(s.markers[name], p)
			}
		}
		// The workers report that they cannot read the source's markers, and tolerateDenial reports the target.
		if errclass.Of(stored.Err) != errclass.Authorization {
			s.offsets[name] = groups.Fetched{Offsets: own.Offsets, Err: cmp.Or(own.Err, stored.Err)}
		}
	}
}

// commit commits the markers and then the offsets of all plans, and returns the failures by group. An offset whose marker
// has failed is not committed, because it would look like a consumer's.
func (r *round) commit(ctx context.Context, plans map[string]*plan) map[string]groups.Failures {
	unmarked := r.commitMarkers(ctx, plans, func(*plan, route.Partition, *marker) bool { return true })
	commits := map[string]groups.Offsets{}
	for name, p := range plans {
		r.tolerateDenial(p, unmarked[MarkerGroup(name)])
		marked := maps.Clone(p.commits)
		maps.DeleteFunc(marked, func(target route.Partition, _ groups.Committed) bool {
			return unmarked[MarkerGroup(name)][target] != nil
		})
		if len(marked) > 0 {
			commits[name] = marked
		}
	}
	failures := r.deps.Target.Commit(ctx, commits)
	for markerGroup, failed := range unmarked {
		name := strings.TrimPrefix(markerGroup, lineage.SyncPrefix)
		maps.Copy(failed, failures[name])
		failures[name] = failed
	}
	// After a rewind, a consumer on the target is likely to reach the previous offset, so the marker must no longer name it.
	r.commitMarkers(ctx, plans, func(p *plan, target route.Partition, m *marker) bool {
		rewound := failures[p.name][target] == nil && m.previous != "" && m.offset < p.onTarget[target].Offset
		m.previous = ""
		return rewound
	})
	return failures
}

// tolerateDenial removes the failures that a missing ACL has caused, because an offset without a marker is better than none.
// The leader still remembers such a marker, and retries it in every round.
func (r *round) tolerateDenial(p *plan, unmarked groups.Failures) {
	for target, err := range unmarked {
		if errclass.Of(err) == errclass.Authorization {
			r.markersDenied = err
			p.markers[target].at = time.Time{}
			delete(unmarked, target)
		}
	}
}

// commitMarkers commits the markers for which wanted returns true, and returns the failures by MarkerGroup.
func (r *round) commitMarkers(ctx context.Context, plans map[string]*plan, wanted func(*plan, route.Partition, *marker) bool) map[string]groups.Failures {
	commits := map[string]groups.Offsets{}
	for name, p := range plans {
		stored := make(groups.Offsets, len(p.markers))
		for target, m := range p.markers {
			if wanted(p, target, m) {
				stored[target] = groups.Committed{Offset: m.offset, Metadata: m.String()}
			}
		}
		if len(stored) > 0 {
			commits[MarkerGroup(name)] = stored
		}
	}
	return r.deps.Target.Commit(ctx, commits)
}

// digest returns a short hash of text.
func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:6])
}

// topicDigest returns the digest of a topic ID, or "" for an unknown ID.
func topicDigest(id route.TopicID) string {
	if id.IsZero() {
		return ""
	}
	return digest(id.String())
}

// originOf identifies a topic across clusters. A route passes on the origin of an offset that another route wrote, so
// an offset that returns to its origin is recognized in a ring of any length.
func originOf(clusterID, topic string, id route.TopicID) string {
	return digest(clusterID + "/" + topic + "/" + id.String())
}
