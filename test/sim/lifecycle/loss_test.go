package lifecycle

// This file has property 10: Causeway never destroys the only copy of a record or of a topic's settings.

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// raceWindow is the time between a comparison of the clusters and the deletion that it allows. Kafka cannot do both in one
// request, so Causeway cannot protect a record that becomes the only copy within that time.
const raceWindow = 50 * time.Millisecond

// possessions is what the clusters hold of one topic.
type possessions struct {
	holdings     map[string]holding // by the ID of a record or of a message
	definitions  map[*site]*definition
	chosen       map[setting]bool // the configs that the applications have given the topic on either cluster
	deletions    map[copyID]deletion
	erased       map[copyID]bool   // see noteErasedKeys
	compactedIDs map[[16]byte]bool // the topics that were compacted when they were last read
	// removedOn is the cluster from which the scenario itself has removed records since the last read, or nil.
	removedOn *site
}

func newPossessions() possessions {
	return possessions{
		holdings:     map[string]holding{},
		definitions:  map[*site]*definition{},
		chosen:       map[setting]bool{},
		deletions:    map[copyID]deletion{},
		erased:       map[copyID]bool{},
		compactedIDs: map[[16]byte]bool{},
	}
}

// holding has all stored copies of a record.
type holding struct {
	copies []storedCopy
	since  time.Time // when the record was written, or when the scenario last removed a copy
}

// hasOriginal reports whether a copy has the record's first timestamp.
func (h holding) hasOriginal() bool {
	return slices.ContainsFunc(h.copies, func(c storedCopy) bool { return !c.restamped })
}

func (h holding) isOn(s *site) bool {
	return slices.ContainsFunc(h.copies, func(c storedCopy) bool { return c.site == s })
}

// storedCopy is the place of a record.
type storedCopy struct {
	site      *site
	topicID   [16]byte
	partition int
	offset    int64
	restamped bool // the broker has replaced the timestamp (LogAppendTime)
}

// definition has the settings that a topic must keep on one cluster.
type definition struct {
	partitions, replicas int
	configs              map[string]string // the topic-level configs; nil if the mirror has created the topic
}

type setting struct{ key, value string }

// noteWritten adds records before the oracle has read them, because an open transaction can hide them for a long time.
func (t *topic) noteWritten(s *site, written []*record) {
	for _, r := range written {
		place := storedCopy{site: s, topicID: t.on[s].id, partition: r.partition, offset: r.firstOffset}
		t.holdings[r.id] = holding{copies: []storedCopy{place}, since: time.Now()}
	}
}

// noteDeleted forgets a topic that the scenario has deleted on a cluster.
func (t *topic) noteDeleted(s *site) {
	t.removedOn = s
	delete(t.definitions, s)
}

// readCopies returns the places of the records and messages that the oracle has just read.
func readCopies(t *topic) map[string][]storedCopy {
	copies := map[string][]storedCopy{}
	for s, r := range t.on {
		for i, p := range r.partitions {
			for _, e := range p.entries {
				copies[e.id] = append(copies[e.id], storedCopy{s, r.id, i, e.offset, p.restamped(e)})
			}
			for _, m := range p.messages {
				id := m.String()
				copies[id] = append(copies[id], storedCopy{s, r.id, i, m.offset, false})
			}
		}
	}
	return copies
}

// checkLosses checks that each record that the clusters had at the previous read is still there, or was given up.
func (w *world) checkLosses(t *topic) {
	current := readCopies(t)
	for id, copies := range current {
		if _, known := t.holdings[id]; !known {
			t.holdings[id] = holding{copies: copies, since: time.Now()}
		}
	}

	for id, before := range t.holdings {
		if w.records[id] == nil && w.clients == nil { // the oracle reads no messages after the running clients have ended
			continue
		}
		now := holding{copies: current[id], since: before.since}
		var destroyed holding
		for _, c := range before.copies {
			switch {
			case slices.Contains(now.copies, c):
			case w.wasCompacted(t, id, c):
				w.records[id].compactedOn = append(w.records[id].compactedOn, c.site)
				now.since = time.Now()
			case c.site == t.removedOn:
				now.since = time.Now()
			case w.isSuperseded(t, id, c):
			case isHidden(t, c):
				now.copies = append(now.copies, c)
			default:
				destroyed.copies = append(destroyed.copies, c)
			}
		}

		if r := w.records[id]; r != nil { // a cluster may still have a duplicate, or may have a new copy
			r.compactedOn = slices.DeleteFunc(r.compactedOn, now.isOn)
		}
		t.holdings[id] = now
		at := flaw{topic: t, subject: id, during: period{before.since, time.Now()}}
		switch {
		case len(destroyed.copies) == 0:
		case len(now.copies) == 0:
			w.checkGivenUp(at, destroyed.copies, "record-destroyed/"+w.whyUnique(t, id, destroyed.copies[0]))
		case destroyed.hasOriginal() && !now.hasOriginal():
			w.checkGivenUp(at, destroyed.copies, "timestamp-destroyed")
		}
	}
	t.removedOn = nil
}

// isHidden reports whether a copy follows the start of an open transaction, so that the oracle cannot read it.
func isHidden(t *topic, c storedCopy) bool {
	p := t.on[c.site].partition(c.partition)
	return t.on[c.site].id == c.topicID && p.stable <= c.offset && c.offset < p.end
}

// wasCompacted reports whether the log cleaner may have removed a copy, under a policy that a user has chosen.
func (w *world) wasCompacted(t *topic, id string, c storedCopy) bool {
	r := t.on[c.site]
	if w.records[id] == nil || r.id != c.topicID || !r.hasPolicy("compact") || !w.isIntended(t, c.site, cleanupPolicy) {
		return false
	}
	return w.mayHaveExpired(t, w.records[id]) || slices.ContainsFunc(r.partition(c.partition).entries, func(later entry) bool {
		return later.offset > c.offset && later.key == w.records[id].key
	})
}

// isSuperseded reports whether a rebuild has deleted a mirrored record that the log cleaner of the active cluster had removed
// already. That is no loss if both topics are compacted.
func (w *world) isSuperseded(t *topic, id string, c storedCopy) bool {
	r := w.records[id]
	compacted := r != nil && r.copied && slices.Contains(r.compactedOn, c.site.other)
	return compacted && t.on[c.site].id != c.topicID && t.compactedIDs[c.topicID]
}

// isIntended reports whether a user has chosen the current value of a config, on a topic or in the route's configuration.
func (w *world) isIntended(t *topic, s *site, key string) bool {
	value := t.on[s].configs[key]
	overridden := s == w.sites[1] && w.overridesOf(t)[key] == value
	return overridden || t.chosen[setting{key, value}] || slices.Contains(w.excludedConfigs(), key)
}

// checkGivenUp checks that the operator has accepted the loss of a record, or has it in a file. The subject of the
// flaw is the ID of the record.
func (w *world) checkGivenUp(at flaw, destroyed []storedCopy, class string) {
	t, id := at.topic, at.subject
	accepted := slices.Concat(w.givenUp, w.abandoned)
	for _, c := range destroyed {
		if slices.ContainsFunc(accepted, func(listed uniqueRange) bool { return listed.has(t, c) }) {
			return
		}
	}

	files, _ := filepath.Glob(w.path("export*")) // the pattern is valid
	if slices.ContainsFunc(files, func(file string) bool { return readExport(file).has(id) }) {
		return
	}

	last := destroyed[0]
	w.violateAt(10, class, at, "%s was at offset %d of partition %d on %s, and is in no export; the operator has accepted %+v",
		id, last.offset, last.partition, last.site.name, accepted)
}

// whyUnique names the likely reason why only one cluster had a record. It only tells the classes of violations apart.
func (w *world) whyUnique(t *topic, id string, c storedCopy) string {
	r := w.records[id]
	switch {
	case t.on[c.site].id == c.topicID:
		return "from-the-log"
	case r == nil || r.stray:
		return "stranded"
	case r.beforeStart:
		return "start"
	case w.filters(r) && c.site == w.sites[0]:
		return "filter"
	case r.purged:
		return "retention"
	case r.copied && w.compacted(t):
		return "compaction"
	case r.copied:
		return "lost-copy"
	case r.large || r.skipped:
		return "skipped"
	}
	return "stranded"
}

// checkListed checks that a rebuild is not blocked by a range in which every record has a copy. Aborted records and added
// headers are no loss. An operator who sees false blockers learns to accept the true ones too.
func (w *world) checkListed(listed []uniqueRange) {
	for _, one := range listed {
		t := w.topicNamed(modelName(one.Topic))
		unreadable := func(s *site) bool {
			p := t.on[s].partition(one.Partition)
			return t.offline[s] || p.stable < p.end
		}
		unique := func(h holding) bool { return h.isUniqueIn(t, one) }
		if w.usedByClients(t) || slices.ContainsFunc(w.sites[:], unreadable) ||
			slices.ContainsFunc(slices.Collect(maps.Values(t.holdings)), unique) {
			continue
		}

		// The log cleaner may remove a copy before the deletion, so a rebuild lists all records of an inexact stranded gap.
		at := flaw{topic: t, partition: one.Partition}
		if one.Code != strandedRecords || !w.compacted(t) || !w.exempt("listed-in-compacted-gap", at) {
			w.violateAt(10, "listed-although-copied/"+one.Code, at, "both clusters have all records of %+v", one)
		}
	}
}

// isUniqueIn reports whether a range has the record, and the other cluster has no lasting copy with the same timestamp.
// A record that is stored twice needs two copies; see checkExport.
func (h holding) isUniqueIn(t *topic, listed uniqueRange) bool {
	i := slices.IndexFunc(h.copies, func(c storedCopy) bool { return listed.has(t, c) })
	if i < 0 {
		return false
	}

	surplus := 0
	for _, c := range h.copies {
		identical := !c.restamped && !h.copies[i].restamped
		if c.site == h.copies[i].site {
			surplus++
		} else if identical && !t.on[c.site].expiresSoon(c.partition, c.offset) {
			surplus--
		}
	}
	return surplus > 0
}

// checkDefinition checks that a topic has kept its settings on a cluster, also if Causeway has deleted it in between.
func (w *world) checkDefinition(t *topic, s *site) {
	now := t.on[s]
	if !now.exists() {
		return
	}
	if t.definitions[s] == nil {
		t.definitions[s] = &definition{partitions: now.partitionCount, replicas: now.replicas}
		w.checkCopyReplicas(t, s)
	}

	t.compactedIDs[now.id] = now.hasPolicy("compact")

	own := t.definitions[s]
	inUse := s == t.active && !t.moving && !w.racing
	if now.partitionCount < own.partitions || now.partitionCount > own.partitions && (inUse || w.has("modulo")) {
		w.violate(10, "partitions-changed", t, "%s had %d partitions, and has %d", s.name, own.partitions, now.partitionCount)
	}
	own.partitions = now.partitionCount // a standby grows with its source; see checkAddedPartitions

	if now.replicas != own.replicas {
		w.violate(10, "replication-factor-changed", t, "%s had %d replicas, and has %d", s.name, own.replicas, now.replicas)
	}
	if own.configs != nil {
		w.checkOwnConfigs(t, s, inUse)
	}
	if s == w.sites[0] {
		w.checkNoOverride(t)
	}
	if now.configs[retentionMs] == secondRetention {
		w.violate(10, "retention-of-second-source", t, "%s deletes records earlier than the topic's first source", s.name)
	}
}

// checkOwnConfigs checks the configs of a topic that an application has created.
func (w *world) checkOwnConfigs(t *topic, s *site, inUse bool) {
	own := t.definitions[s].configs
	now := t.on[s]
	for key, value := range now.configs {
		// A standby must accept mirrored records of any age and keep their timestamps. Padding needs an early compaction.
		lifted := strings.HasPrefix(key, "message.timestamp.") || key == "max.compaction.lag.ms"
		// With route.sync.configs.existing_topics, the topic follows the choices that were made for the other cluster.
		// It keeps everything if the other topic is compacted, and it is not.
		follows := t.chosen[setting{key, value}] || value == "-1" && w.compacted(t)
		synced := w.has("sync-existing") && follows || w.hasAny("sync-existing", "second-deployment") && s == w.sites[1]
		// A config that was lifted returns as a topic-level config, even if it had the broker's default.
		restored := lifted && own[key] == "" && t.chosen[setting{key, value}]
		if now.topicConfigs[key] != own[key] && !synced && !restored && (inUse || !lifted) {
			w.violate(10, "configs-changed", t, "%s had the topic-level configs %v, and has %v", s.name, own, now.topicConfigs)
		}
	}
}

// checkNoOverride checks that the route's settings for the cluster b have not reached the cluster a.
func (w *world) checkNoOverride(t *topic) {
	now := t.on[w.sites[0]]
	for key, value := range w.overrides() {
		if now.configs[key] == value && !t.chosen[setting{key, value}] {
			w.violate(10, "override-on-source/"+key, t, "a has the value %s", value)
		}
	}
	if now.replicas == standbyReplicas {
		w.violate(10, "override-on-source/replication-factor", t, "a has %d replicas", now.replicas)
	}
}

// checkRebuilt checks that the new copy has started in an empty topic, and that the rebuild has announced the deletion of
// a topic that had records.
func (w *world) checkRebuilt(t *topic, c *cutover) {
	before, selected := c.before[t]
	standby := t.active.other
	forbidsForeign := c.beforeCopy && t.on[t.active].exists() // a rebuild keeps a topic that the active cluster lacks
	for _, p := range t.on[standby].partitions {
		for _, e := range p.entries {
			if forbidsForeign && e.origin == standby && e.at.After(c.started) {
				w.violate(4, "rebuilt-with-foreign-record", t, "the rebuild has succeeded, but only %s has %v", standby.name, e)
			}
		}
	}
	if !selected {
		return
	}

	hadRecords := slices.ContainsFunc(before[standby].partitions, func(p *partition) bool { return len(p.entries) > 0 })
	if hadRecords && before[standby].id != t.on[standby].id && !c.warnsOf("topic_rebuilt", t) {
		w.violateAt(10, "deletion-unannounced", flaw{topic: t, cutover: c},
			"the rebuild does not say that it deletes the topic on %s", standby.name)
	}
}

// checkAddedPartitions checks that a cutover that reverses the direction says so if the new standby is going to grow.
func (w *world) checkAddedPartitions(t *topic, c *cutover) {
	before, selected := c.before[t]
	if !selected {
		return
	}

	standby := before[t.active.other]
	grows := standby.exists() && len(standby.partitions) < len(before[t.active].partitions)
	if grows && !c.warnsOf("partitions_added", t) {
		w.violateAt(10, "partitions-added-unannounced", flaw{topic: t, cutover: c},
			"the %s does not say that %s gets more than %d partitions", c.kind, t.active.other.name, len(standby.partitions))
	}
}
