package lifecycle

// This file has what applications and log cleaners do with compacted topics.

import (
	"fmt"
	"slices"
	"time"
)

const (
	deleteRetentionMs = "delete.retention.ms"
	// deleteRetention applies with the option "expiring". Many outages are longer, and so is the time before a failback.
	deleteRetention = 10 * time.Second
	// segmentTime is the segment.ms of a compacted topic.
	segmentTime = time.Second
	// rollKey is the key of the records that only start a new segment. It passes the filters.
	rollKey = "k_"
)

// nextKey returns the key of a new record. With four keys, the next few records overwrite each difference between the clusters.
func (w *world) nextKey() string {
	if w.has("many-keys") {
		return fmt.Sprint("k", w.serial%10)
	}
	return fmt.Sprint("k", w.serial%4)
}

// table returns the latest value of each key, as a consumer finds it that reads the whole partition.
func (p *partition) table() map[string]*record {
	table := map[string]*record{}
	for _, e := range p.entries {
		if e.tombstone {
			delete(table, e.key)
		} else {
			table[e.key] = e.record
		}
	}
	return table
}

// recordsOfKey returns all records that applications have written with the key of a record, on either cluster.
func (m *model) recordsOfKey(r *record) (all []*record) {
	for _, other := range m.records {
		if other.topic == r.topic && other.partition == r.partition && other.key == r.key {
			all = append(all, other)
		}
	}
	return all
}

// noteTombstone notes that a tombstone deletes itself and the earlier records of its key.
func (m *model) noteTombstone(tombstone *record) {
	for _, r := range m.recordsOfKey(tombstone) {
		if r.deleted.IsZero() {
			r.deleted = time.Now()
		}
	}
}

// mayHaveExpired reports whether a log cleaner may have removed a record together with its tombstone.
func (w *world) mayHaveExpired(t *topic, r *record) bool {
	return w.has("expiring") && w.compacted(t) && !r.deleted.IsZero() && time.Since(r.deleted) >= deleteRetention
}

// noteErasedKeys notes the records that the log cleaner of a cluster had removed because of a newer record, which the
// cluster has now lost before it was mirrored. The key is then absent without a tombstone, and no offset shows that the
// newer record has existed. See "What the offsets cannot show" in limits.md.
func (w *world) noteErasedKeys(t *topic, s *site, before *replica) {
	for _, newer := range w.records {
		if newer.topic != t.name || newer.origin != s || newer.copied || newer.aborted {
			continue
		}
		log := t.on[s].partition(newer.partition)
		truncated := log.end <= newer.firstOffset && newer.firstOffset < before.partition(newer.partition).end
		if !truncated || slices.ContainsFunc(log.entries, func(e entry) bool { return e.key == newer.key }) {
			continue
		}
		for _, older := range w.recordsOfKey(newer) {
			if slices.Contains(older.compactedOn, s) {
				t.erased[copyID{older, before.id}] = true
			}
		}
	}
}

// isErased reports whether noteErasedKeys has noted a record for the present topic of a cluster.
func (t *topic) isErased(r *record, s *site) bool { return t.erased[copyID{r, t.on[s].id}] }

// deleteKeys writes tombstones for the keys of each partition that were written last.
func (w *world) deleteKeys(t *topic, count int) {
	deleted := map[*record]bool{}
	w.produceAs(t, t.active, count, func(r *record) {
		r.tombstone = true
		p := t.on[t.active].partition(r.partition)
		table := p.table()
		for _, e := range slices.Backward(p.entries) {
			if table[e.key] == e.record && e.key != rollKey && !deleted[e.record] {
				r.key = e.key
				deleted[e.record] = true
				return
			}
		}
	})
}

// overwriteLargeRecords writes the keys again whose latest records are too large for the standby. It reports whether
// there were any.
func (w *world) overwriteLargeRecords(t *topic) bool {
	if !w.compacted(t) {
		return false
	}

	var keys []string
	for _, p := range t.on[t.active].partitions {
		for at, e := range p.entries {
			if e.large && !w.compactable(t, p.entries[at:]) {
				keys = append(keys, e.key)
			}
		}
	}
	for _, key := range keys {
		w.produceAs(t, t.active, 1, func(r *record) { r.key = key })
		w.read(true)
	}
	return len(keys) > 0
}

// expire lets the log cleaner of a cluster remove the tombstones of a topic, which takes two passes. A real log cleaner
// skips the active segment and needs new records, so an application writes a record before each pass.
func (w *world) expire(t *topic, s *site) {
	if !w.has("expiring") || !t.on[s].hasPolicy("compact") {
		return
	}
	for _, pause := range []time.Duration{segmentTime, deleteRetention} {
		time.Sleep(pause + stepPause)
		w.observe()
		w.produceAs(t, t.active, 1, func(r *record) {
			r.key = rollKey
			r.tombstone = false
			r.private = false
		})
		w.read(true)
		s.cluster.compact(w.nameOn(s, t))
	}
}

// runCleaners compacts all topics on the embedded clusters after a step. A real log cleaner runs by itself.
func (w *world) runCleaners() {
	if !w.has("busy-cleaner") {
		return
	}
	for _, s := range w.sites {
		cluster, simulated := s.cluster.(*embedded)
		for _, t := range w.topics {
			if simulated && !t.offline[s] && t.on[s].hasPolicy("compact") {
				cluster.compact(w.nameOn(s, t))
			}
		}
	}
	w.read(false)
}
