package groupsync

import (
	"context"

	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/route"
)

// A leader that is elected while the source is down knows the groups only from their sync records. A partition therefore
// also gets a sync record while its offset cannot be synced, for example because the group has members on the target.
// Such a sync record names no commit. Without it, a failover would neither sync the group nor report it.

// unsyncedRecord is a sync record without a commit that this leader has stored.
type unsyncedRecord struct {
	*syncRecord

	targetOrigin string // see originOf; Kafka deletes the sync record with the target topic
}

// addUnsynced adds a sync record without a commit, unless the target partition has or gets a synced offset.
func (p *plan) addUnsynced(source route.Partition) {
	partition := p.partition(source)
	target := partition.target
	if p.syncRecords[target] != nil || p.target.syncRecords[p.name][target] != nil {
		delete(p.memory.unsynced, target)
		return
	}
	if _, err := p.target.group(p.name); err != nil || p.stale || p.target.syncRecordsHidden {
		return
	}

	record := &syncRecord{at: p.start, streams: p.memory.streams, reversed: p.topics[source.Topic].reversed}
	// If the offset came from the target, the group has moved, and the source offset of an earlier sync record is obsolete.
	if c := p.memory.commits[source]; !partition.cameFromTarget(c) {
		if c.beyond {
			c.offset = route.NoOffset // the next leader could not recognize that the offset is invalid
		}
		record.cluster = c.cluster
		record.origin = c.origin
		record.dropped = c.metadata != ""
		record.source = sourceOffset{partition: source, offset: c.offset, topicID: c.topicID}
	}

	targetOrigin := partition.targetOrigin
	stored, found := p.memory.unsynced[target]
	unchanged := found && stored.targetOrigin == targetOrigin && stored.streams == record.streams && stored.source == record.source
	if !unchanged || p.start.Sub(stored.at) >= p.term.refresh {
		p.unsynced[target] = unsyncedRecord{syncRecord: record, targetOrigin: targetOrigin}
	}
}

// commitUnsynced commits the sync records of addUnsynced. The next round retries those that fail.
func (r *round) commitUnsynced(ctx context.Context, plans map[string]*plan) {
	commits := map[string]groups.Offsets{}
	for name, p := range plans {
		stored := make(groups.Offsets, len(p.unsynced))
		for target, record := range p.unsynced {
			stored[target] = groups.Committed{Metadata: record.String()}
		}
		if len(stored) > 0 {
			commits[SyncRecordGroup(name)] = stored
		}
	}

	failures := r.deps.Target.Commit(ctx, commits)
	for name, p := range plans {
		for target, record := range p.unsynced {
			if err := failures[SyncRecordGroup(name)][target]; err != nil {
				r.deps.Log.Debug("failed to commit a sync record; retrying", "group", name, "partition", target, "error", err)
				if errclass.Of(err) == errclass.Authorization { // a retry does not fix a missing ACL
					r.syncRecordsDenied = err
				}
				continue
			}
			p.memory.unsynced[target] = record
		}
	}
}

// restoreUnsynced recovers the source offsets from the sync records that do not name the group's commit on the target.
func (r *round) restoreUnsynced(name string, remembered *memory) {
	mirrored := func(topic string) bool { return !r.cutovers.Promoted[topic] }
	for _, record := range r.target.unsynced[name] {
		if !record.reversed { // an offset in a copy cannot be translated without the source
			r.restoreRecord(remembered, record, commit{unsynced: true}, mirrored)
		}
	}
}
