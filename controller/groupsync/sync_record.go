package groupsync

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
)

// SyncRecordGroup returns the name of the group that holds the sync records of a synced group. The name does not depend
// on the route, so that other routes, also of other deployments, recognize a synced offset.
func SyncRecordGroup(group string) string { return lineage.SyncPrefix + group }

// syncedGroup is the inverse of SyncRecordGroup. The mirror's other groups with that prefix continue with "@".
func syncedGroup(syncRecordGroup string) (name string, found bool) {
	name, found = strings.CutPrefix(syncRecordGroup, lineage.SyncPrefix)
	return name, found && !strings.HasPrefix(name, "@")
}

// syncRecord is the state that group sync stores for each offset that it commits. It is the metadata string of an
// offset in the SyncRecordGroup, because applications parse the metadata of their own offsets.
// docs/development/formats.md describes the encoding.
type syncRecord struct {
	offset route.Offset // the committed target offset
	id     string       // the identity of that commit; empty if there is none (unsynced.go)
	// previous is the identity of the commit that this one replaces, if group sync wrote that too. The sync record is
	// committed first, so the group still has the previous commit if the round fails in between.
	previous string
	exact    bool         // the offset was the exact translation, and the target had all records that the group had not read
	reversed bool         // the source topic is a copy of the target topic; see copies.go
	streams  bool         // the group is a Kafka Streams application, so a leader without the source must not advance the offset
	dropped  bool         // the source offset has metadata that the commit lacks
	at       time.Time    // when the offset was committed
	cluster  string       // digest of the source cluster's ID
	origin   string       // digest of the topic on which a consumer committed the offset; see originOf
	source   sourceOffset // the zero value if no source offset applies

	// removes is true if the commit is route.NoOffset, because the source offset was deleted (deleted.go).
	removes bool
	// outdated is true if the group's commit on the target may be too high for the source offset. It is not stored.
	outdated bool
}

func (m *syncRecord) hasSource() bool { return m.source.partition.Topic != "" }

// syncRecords holds the sync records of one group, by target partition.
type syncRecords map[route.Partition]*syncRecord

// sourceOffset is a committed source offset from which a target offset was translated.
type sourceOffset struct {
	partition route.Partition
	offset    route.Offset // route.NoOffset if the group has no commit in the partition
	topicID   string       // digest of the source topic's ID; empty if the cluster has no topic IDs
}

const (
	syncRecordVersion = "1"
	syncRecordFields  = 14
)

// identity identifies a commit by its offset and its metadata.
func identity(c groups.Committed) string {
	id := strconv.FormatInt(int64(c.Offset), 10)
	if c.Metadata != "" {
		id += "/" + digest(c.Metadata)
	}
	return id
}

// String encodes the sync record.
func (m *syncRecord) String() string {
	source := m.source
	return strings.Join([]string{
		syncRecordVersion, m.id, m.previous,
		strconv.FormatBool(m.exact), strconv.FormatBool(m.reversed), strconv.FormatBool(m.streams),
		strconv.FormatBool(m.dropped), strconv.FormatInt(m.at.Unix(), 10), m.cluster, m.origin,
		source.partition.Topic, source.topicID, strconv.Itoa(int(source.partition.Partition)),
		strconv.FormatInt(int64(source.offset), 10),
	}, ",")
}

// parseSyncRecord decodes an offset of a SyncRecordGroup. It returns nil if the offset is not a sync record.
func parseSyncRecord(c groups.Committed) *syncRecord {
	fields := strings.Split(c.Metadata, ",")
	if len(fields) != syncRecordFields || fields[0] != syncRecordVersion {
		return nil
	}
	valid := true
	number := func(field string, bits int, lowest int64) int64 {
		n, err := strconv.ParseInt(field, 10, bits)
		valid = valid && err == nil && n >= lowest
		return n
	}

	record := &syncRecord{
		offset:   c.Offset,
		id:       fields[1],
		previous: fields[2],
		removes:  fields[1] == identity(groups.Committed{Offset: route.NoOffset}),
		exact:    fields[3] == "true",
		reversed: fields[4] == "true",
		streams:  fields[5] == "true",
		dropped:  fields[6] == "true",
		at:       time.Unix(number(fields[7], 64, 0), 0),
		cluster:  fields[8],
		origin:   fields[9],
		source: sourceOffset{
			partition: route.Partition{Topic: fields[10], Partition: int32(number(fields[12], 32, 0))},
			topicID:   fields[11],
			offset:    route.Offset(number(fields[13], 64, int64(route.NoOffset))),
		},
	}
	if !valid {
		return nil
	}
	return record
}

// TranslatedFrom reports whether an offset of a SyncRecordGroup is a sync record of a route from a cluster.
func TranslatedFrom(c groups.Committed, sourceID string) bool {
	record := parseSyncRecord(c)
	return record != nil && record.cluster == digest(sourceID)
}

// of returns the sync record as it applies to the group's commit, or nil if group sync did not write that commit. seen
// is the latest sync record that this leader knows to have applied, or nil.
func (m *syncRecord) of(c groups.Committed, seen *syncRecord) *syncRecord {
	switch id := identity(c); {
	case m == nil || id == m.id:
		return m
	case id != m.previous || seen != nil && seen.id == m.id:
		// In the second case, an operator has restored the previous offset.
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

// fetchSyncRecords sets s.syncRecords. Call it after fetch: a sync record is committed before its offset, so it must be
// read after the offset. It does not read the sync records of a group whose offsets all match the sync records that
// seen returns.
func (s *side) fetchSyncRecords(ctx context.Context, client Cluster, seen func(group string) syncRecords) {
	s.syncRecords = make(map[string]syncRecords, len(s.offsets))
	s.unsynced = map[string]syncRecords{}
	var names []string
	for name, fetched := range s.offsets {
		known := seen(name)
		s.syncRecords[name] = make(syncRecords, len(fetched.Offsets))
		if _, listed := s.listing.Groups[SyncRecordGroup(name)]; listed && len(fetched.Offsets) == 0 {
			names = append(names, SyncRecordGroup(name))
		}
		for p, committed := range fetched.Offsets {
			if known[p] == nil || known[p].id != identity(committed) {
				names = append(names, SyncRecordGroup(name))
				break
			}
			s.syncRecords[name][p] = known[p]
		}
	}

	if len(names) == 0 {
		return
	}
	for syncRecordGroup, stored := range client.Fetch(ctx, names) {
		name := strings.TrimPrefix(syncRecordGroup, lineage.SyncPrefix)
		own := s.offsets[name]
		if own.Err == nil {
			s.syncRecords[name], s.unsynced[name] = matchSyncRecords(stored.Offsets, own.Offsets, seen(name))
		}
		// The workers report that they cannot read the mirror's groups on the source, and tolerateDenial reports the
		// target.
		if errclass.Of(stored.Err) == errclass.Authorization {
			s.syncRecordsHidden = true
		} else {
			own.Err = cmp.Or(own.Err, stored.Err)
			s.offsets[name] = own
		}
	}
}

// matchSyncRecords divides the stored sync records of a group into those that name its commits, and the others.
func matchSyncRecords(stored, own groups.Offsets, seen syncRecords) (synced, unsynced syncRecords) {
	synced = syncRecords{}
	unsynced = syncRecords{}
	for p, encoded := range stored {
		record := parseSyncRecord(encoded)
		committed, exists := own[p]
		if applied := record.of(committed, seen[p]); exists && applied != nil {
			synced[p] = applied
		} else if record != nil {
			unsynced[p] = record
		}
	}
	return synced, unsynced
}

// commit commits the sync records and then the offsets of all plans, and returns the failures by group. An offset whose
// sync record has failed is not committed, because it would look like a consumer's.
func (r *round) commit(ctx context.Context, plans map[string]*plan) map[string]groups.Failures {
	unrecorded := r.commitSyncRecords(ctx, plans, func(*plan, route.Partition, *syncRecord) bool { return true })
	commits := map[string]groups.Offsets{}
	for name, p := range plans {
		r.tolerateDenial(p, unrecorded[SyncRecordGroup(name)])
		recorded := maps.Clone(p.commits)
		maps.DeleteFunc(recorded, func(target route.Partition, _ groups.Committed) bool {
			return unrecorded[SyncRecordGroup(name)][target] != nil
		})
		if len(recorded) > 0 {
			commits[name] = recorded
		}
	}

	failures := r.deps.Target.CommitLasting(ctx, commits)
	for syncRecordGroup, failed := range unrecorded {
		name := strings.TrimPrefix(syncRecordGroup, lineage.SyncPrefix)
		maps.Copy(failed, failures[name])
		failures[name] = failed
	}

	// After a rewind, a consumer on the target is likely to reach the previous offset, so the sync record must no
	// longer name it.
	r.commitSyncRecords(ctx, plans, func(p *plan, target route.Partition, m *syncRecord) bool {
		if m.removes { // commitUnsynced replaces the sync record
			return false
		}
		rewound := failures[p.name][target] == nil && m.previous != "" && m.offset < p.onTarget[target].Offset
		m.previous = ""
		return rewound
	})
	return failures
}

// tolerateDenial removes the failures that a missing ACL has caused, because an offset without a sync record is better
// than none. The leader still remembers such a sync record, and retries it in every round.
func (r *round) tolerateDenial(p *plan, unrecorded groups.Failures) {
	for target, err := range unrecorded {
		if errclass.Of(err) == errclass.Authorization {
			r.syncRecordsDenied = err
			p.syncRecords[target].at = time.Time{}
			delete(unrecorded, target)
		}
	}
}

// commitSyncRecords commits the sync records for which wanted returns true, and returns the failures by SyncRecordGroup.
// They last as long as their offsets, which would otherwise look like a consumer's after a long stop of the mirror.
func (r *round) commitSyncRecords(
	ctx context.Context, plans map[string]*plan, wanted func(*plan, route.Partition, *syncRecord) bool,
) map[string]groups.Failures {
	commits := map[string]groups.Offsets{}
	for name, p := range plans {
		stored := make(groups.Offsets, len(p.syncRecords))
		for target, m := range p.syncRecords {
			if wanted(p, target, m) {
				stored[target] = groups.Committed{Offset: max(0, m.offset), Metadata: m.String()}
			}
		}
		if len(stored) > 0 {
			commits[SyncRecordGroup(name)] = stored
		}
	}
	return r.deps.Target.CommitLasting(ctx, commits)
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

// topicDigests are the digests that the sync records of a topic have.
type topicDigests struct{ cluster, topicID, origin string }

// digestCache computes the digests of a topic only once.
type digestCache map[topicIdentity]topicDigests

type topicIdentity struct {
	clusterID, name string
	id              route.TopicID
}

// limitTo forgets the digests if most of them belong to topics that were deleted or recreated.
func (c digestCache) limitTo(topics int) {
	if len(c) > 4*topics { // a topic has an entry for each cluster
		clear(c)
	}
}

func (c digestCache) of(clusterID, topic string, id route.TopicID) topicDigests {
	key := topicIdentity{clusterID, topic, id}
	digests, known := c[key]
	if !known {
		digests = topicDigests{cluster: digest(clusterID), topicID: topicDigest(id), origin: originOf(clusterID, topic, id)}
		c[key] = digests
	}
	return digests
}
