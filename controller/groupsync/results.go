package groupsync

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// A commit can depend on records that are not before its offset. An application commits after it has written its outputs,
// and metadata of an unknown format may list later offsets as done. These records are all below the log end offsets that
// are read after the commit. The commit is safe when the route has mirrored the logs up to those offsets.

// snapshot holds the commits of a group in one round.
type snapshot map[route.Partition]commit

// has reports whether the snapshot has all the given commits. A nil snapshot has none.
func (s snapshot) has(read groups.Offsets) bool {
	for p, c := range read {
		if known, found := s[p]; !found || known.offset != c.Offset || known.metadata != c.Metadata {
			return false
		}
	}
	return s != nil
}

// follow lowers the snapshot when the group is rewound, so that the target skips no record.
func (s snapshot) follow(now snapshot) {
	for p, old := range s {
		if c, found := now[p]; !found || c.topicID != old.topicID {
			delete(s, p)
		} else if c.offset < old.offset {
			s[p] = c
		}
	}
}

// logEnd is the log end offset of a source partition.
type logEnd struct {
	offset route.Offset
	id     route.TopicID
}

// results tracks which commits of a group are safe.
type results struct {
	safe snapshot // the latest commits whose results are on the target; nil if this leader knows none
	// waiting is the oldest later snapshot, and ends is how far the route must mirror for it. The latest snapshot must not
	// replace it, or a mirror that always lags a little would never make a commit safe.
	waiting  snapshot
	ends     map[route.Partition]logEnd
	advanced time.Time // when commits last became safe, or the group was first seen
	held     string    // why the latest commits are not safe; empty if they are
}

// dependencies returns the source topics that must be mirrored before the given commits of a group are safe.
// The topics that the group writes come first.
func (m *memory) dependencies(read groups.Offsets) []string {
	topics := slices.Concat(m.outputs, m.suspected)
	for p, c := range read {
		if c.Metadata != "" && !isStreamsMetadata(c.Metadata) && !slices.Contains(topics, p.Topic) {
			topics = append(topics, p.Topic)
		}
	}
	return topics
}

// readLogEnds sets r.dependencies. Call it after reading the commits.
func (r *round) readLogEnds(ctx context.Context) {
	var topics []string
	for _, name := range r.names {
		m := r.term.groups[name]
		read := r.source.offsets[name].Offsets
		if !m.results.safe.has(read) {
			topics = append(topics, m.dependencies(read)...)
		}
	}
	r.dependencies.err = r.source.err
	r.dependencies.describe(ctx, r.deps.Source, slices.Compact(slices.Sorted(slices.Values(topics))))
}

// logEnds returns the log end offsets that the current commits of a group depend on.
func (r *round) logEnds(name string) (map[route.Partition]logEnd, error) {
	m := r.term.groups[name]
	ends := map[route.Partition]logEnd{}
	read, err := r.source.group(name)
	if m.stateful() {
		err = cmp.Or(err, r.applicationsErr)
	}
	for i, topic := range m.dependencies(read) {
		described, found := r.dependencies.topics[topic]
		_, mirrored := r.topics[topic]
		if !found {
			described.Err = cmp.Or(r.dependencies.topicsErr, fmt.Errorf("topic %s has not been described yet", topic))
		} else if errclass.Of(described.Err) == errclass.NotFound || !mirrored && i >= len(m.outputs)+len(m.suspected) {
			continue // an output that is not mirrored yet will be, but an input may never be
		}
		err = cmp.Or(err, described.Err)
		for n, log := range described.Logs {
			ends[route.Partition{Topic: topic, Partition: int32(n)}] = logEnd{log.End, described.ID}
			err = cmp.Or(err, log.Err)
		}
	}
	return ends, err
}

// updateResults updates the safe commits of a group. Call it after remember.
func (r *round) updateResults(name string) {
	m := r.term.groups[name]
	res := &m.results
	now := snapshot(m.commits)
	res.safe.follow(now)
	res.waiting.follow(now)
	read, err := r.source.group(name)
	if err == nil && res.safe.has(read) {
		res.waiting = nil
		res.ends = nil
		res.held = ""
		res.advanced = r.start
		return
	}

	ends, err := r.logEnds(name)
	if res.waiting != nil {
		res.held = r.firstMissing(res.waiting, res.ends)
		if res.held == "" {
			res.safe = res.waiting
			res.advanced = r.start
		}
		if res.held == "" || err == nil && r.obsolete(res, ends) {
			res.waiting = nil
			res.ends = nil
		}
	}
	switch {
	case maps.Equal(res.safe, now) && res.safe != nil:
		res.held = ""
	case err != nil:
		res.held = cmp.Or(res.held, "its outputs cannot be read: "+err.Error())
	default:
		res.held = r.firstMissing(now, ends)
		if res.held == "" {
			res.safe = maps.Clone(now)
			res.waiting = nil
			res.ends = nil
			res.advanced = r.start
		} else if res.waiting == nil {
			res.waiting = maps.Clone(now)
			res.ends = ends
		}
	}
}

// obsolete reports whether the waiting commits can never become safe, because one of their logs has changed or was purged.
func (r *round) obsolete(res *results, ends map[route.Partition]logEnd) bool {
	for p, end := range res.ends {
		if now, exists := ends[p]; !exists || now.id != end.id || now.offset < end.offset || r.passedUnread(res.waiting, p) {
			return true
		}
	}
	return false
}

// passedUnread reports whether the source has purged records of p that were not mirrored, and that these commits have not
// read. Only a later commit includes the results of those records.
func (r *round) passedUnread(commits snapshot, p route.Partition) bool {
	c, reads := commits[p]
	start := r.term.sourceStarts[p]
	return reads && c.offset >= 0 && slices.ContainsFunc(r.partition(p).unmapped, func(span offsets.Span) bool {
		return span.Target == span.TargetEnd && c.offset < min(span.SourceEnd, start)
	})
}

// firstMissing describes the first partition that the route has not mirrored up to its log end offset, or returns "".
func (r *round) firstMissing(commits snapshot, ends map[route.Partition]logEnd) string {
	for _, p := range slices.SortedFunc(maps.Keys(ends), route.Partition.Compare) {
		s := r.partition(p)
		end := ends[p]
		switch {
		case end.offset == 0 || r.cutovers.Settled[p.Topic]:
		case s.obstacle.State != "":
			return fmt.Sprintf("%s is not mirrored now: %s", p, s.obstacle.Reason)
		case s.checkpoint.SourceOffset < end.offset && r.cutovers.Promoted[p.Topic]:
			return fmt.Sprintf("%s was promoted with records left on the source; "+
				"fail over the group's other topics too, or fail it back", p)
		case s.checkpoint.SourceOffset < end.offset || s.checkpoint.SourceTopicID.Differs(end.id) || r.passedUnread(commits, p):
			return fmt.Sprintf("%s is not mirrored up to offset %d yet", p, end.offset)
		}
	}
	return ""
}

// stopAtResults lowers a translation to that of the safe commits. Without them, the offset does not advance.
func (p *plan) stopAtResults(translation offsets.Translation, source route.Partition, s *situation) offsets.Translation {
	res := &p.memory.results
	if !p.memory.stateful() || res.held == "" {
		return translation
	}
	limit := translation.Offset
	if safe, found := res.safe[source]; !found || safe.offset != p.memory.commits[source].offset {
		limit = min(limit, p.partition(source).checkpoint.Translate(max(0, safe.offset)).Offset)
	}

	if !s.force || res.safe == nil {
		limit = max(limit, s.current)
	}
	if limit >= translation.Offset {
		return translation
	}

	translation = offsets.Translation{
		Offset:    limit,
		Precision: offsets.Earlier,
		Reason:    "the latest commit of the group is held back, because " + res.held,
	}
	if p.start.Sub(res.advanced) < p.cfg.Grace { // a short delay is normal under load, and Clamped suppresses group_repeats_records
		translation.Precision = offsets.Clamped
	}
	return translation
}

// metadataFor returns the metadata string for a target offset, and reports whether the application loses its metadata.
func (p *plan) metadataFor(source route.Partition, offset route.Offset) (metadata string, dropped bool) {
	latest := p.memory.commits[source]
	current := p.onTarget[p.partition(source).target]
	safe, found := p.memory.results.safe[source]
	switch {
	case current == groups.Committed{Offset: offset, Metadata: latest.metadata} && (offset == latest.offset || isStreamsMetadata(latest.metadata)):
		return latest.metadata, false
	case isStreamsMetadata(latest.metadata) && !found && current.Offset == offset: // the commit is held back
		return current.Metadata, false
	case isStreamsMetadata(latest.metadata),
		latest.metadata != "" && found && safe.offset == offset && p.partition(source).checkpoint.Identical():
		return safe.metadata, false
	}
	return "", latest.metadata != "" && !memberID.MatchString(latest.metadata)
}

// memberID matches the member ID that franz-go commits as metadata by default, and never reads. In a classic group, it is the
// client ID or instance ID, and a UUID. In a KIP-848 group, it is 16 bytes in padded URL-safe base64. Other libraries store
// their state in base64, so no other length may match.
var memberID = regexp.MustCompile(`^([\w.-]*-[0-9a-f]{8}(-?[0-9a-f]{4}){3}-?[0-9a-f]{12}|[\w-]{21}[AQgw]==)$`)
