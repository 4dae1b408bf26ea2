package lifecycle

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
)

// violation is a broken property; see the package documentation.
type violation struct {
	Property int
	Class    string // stays the same while the scenario is shrunk
	Detail   string
	History  []string // of the topic, which tells different faults of one class apart
}

// violate is violateAt for a flaw of a whole topic, which may be nil.
func (w *world) violate(property int, class string, t *topic, format string, args ...any) {
	w.violateAt(property, class, flaw{topic: t}, format, args...)
}

// violateAt records a violation, unless an exemption covers the flaw.
func (w *world) violateAt(property int, class string, at flaw, format string, args ...any) {
	known := slices.ContainsFunc(w.violations, func(old violation) bool { return old.Class == class })
	if w.exempt(class, at) || known {
		return
	}

	v := violation{Property: property, Class: class, Detail: fmt.Sprintf(format, args...)}
	if t := at.topic; t != nil {
		v.Detail = t.name + ": " + v.Detail
		v.History = slices.Compact(slices.Sorted(slices.Values(t.history)))
	}
	w.logf("!! property %d, %s: %s", property, class, v.Detail)
	w.violations = append(w.violations, v)
}

// observe updates the model after time has passed, and checks the properties that always hold.
func (w *world) observe() {
	w.supervise()
	w.read(false)
	w.pendingSkips = slices.DeleteFunc(w.pendingSkips, w.learnSkipped)
	if w.moving() {
		w.learnCutovers()
	}
	w.followNewTopic()
	w.createMissingTopics()
	w.checkGateways()
	w.checkRegistries()
	w.checkStatusPoints()
}

// read reads both clusters. If an application has just acted, changes of the active cluster are expected.
func (w *world) read(byApplication bool) {
	for _, s := range w.sites {
		all := w.readSettings(s)
		for _, t := range w.topics {
			before := t.on[s]
			t.on[s] = w.readReplica(t, s, all)
			w.checkLog(t, s)
			if s == t.active && !t.moving && !w.racing {
				w.checkActive(t, before, byApplication)
			}
		}
		w.checkResults(s)
	}
	for _, t := range w.topics {
		w.checkLosses(t)
		for _, s := range w.sites {
			w.checkDefinition(t, s)
		}
		t.followNewCopy()
		w.followFirstCopy(t)
	}
	w.followListings()
}

// checkResults checks that a cluster has the results of all records that are before the processor's committed offsets there.
func (w *world) checkResults(s *site) {
	input, output := w.topics[0], w.topics[1]
	if output.offline[s] || w.transaction != nil {
		return
	}
	if s == input.active.other && w.mayHaveReleasedCommits(input, output) {
		return // the first read after the report of the cutover checks these commits
	}
	// After a failback or a retirement of the output, its stranded results are never mirrored. Commits no longer wait for
	// them, and the route is not ready because of outputs_not_mirrored.
	missing := func(r *record) bool {
		expected := r.origin != s && !r.purged && !w.omits(r.origin, r)
		return expected && !r.copied && (!r.inGap || output.phase == promoted && r.generation == output.generation-1)
	}
	for i, p := range input.on[s].partitions {
		commit, committed := p.commits[processor]
		for _, e := range p.entries {
			e.unprotected = e.unprotected || !committed && s == input.active && e.origin != s
			if output.phase == retired && input.phase == mirroring { // an undo does not lower the released commits
				stranded := slices.ContainsFunc(slices.Concat(e.results...), func(r *record) bool { return r.inGap })
				e.unprotected = e.unprotected || stranded
			}
			complete := slices.ContainsFunc(e.results, func(results []*record) bool { return !slices.ContainsFunc(results, missing) })
			if e.offset < commit && len(e.results) > 0 && !complete && !e.unprotected {
				w.violateAt(3, "progress-ahead-of-results", flaw{topic: input, partition: i}.of(e),
					"%s has committed offset %d in partition %d on %s, which lacks the results of %v", processor, commit, i, s.name, e)
			}
		}
	}
}

// mayHaveReleasedCommits reports whether a command whose report the model has not read may have failed back or retired the
// processor's output, while the commits of its input are still synced.
func (w *world) mayHaveReleasedCommits(input, output *topic) bool {
	inProgress := output.moving || w.racing && w.pending.before[output] != nil
	if !inProgress || input.phase != mirroring {
		return false
	}
	switch w.pending.requested {
	case failback, rebuild, retire:
		return true
	case reverse:
		return w.pending.before[input] == nil
	}
	return false
}

// checkLog checks that a cluster stores only committed records, and each of them once.
func (w *world) checkLog(t *topic, s *site) {
	for i, p := range t.on[s].partitions {
		for _, e := range p.entries {
			e.copied = e.copied || e.origin != s
			e.needsReset = e.needsReset && !t.isStandby(s)
			e.highestOffset[s] = max(e.highestOffset[s], e.offset)
			if first, _ := p.find(e.record); first != e {
				w.violateAt(2, "duplicate", flaw{topic: t, partition: i, site: s}.of(e),
					"partition %d on %s has %v twice: %v", i, s.name, e, p.entries)
			}
			if e.aborted || e.partition != i {
				w.violate(2, "wrong-record", t, "partition %d on %s has %v, which was not committed to that partition", i, s.name, e)
			}
		}
	}
}

// checkActive checks that only applications change the active cluster.
func (w *world) checkActive(t *topic, before *replica, byApplication bool) {
	now := t.on[t.active]
	for i, p := range now.partitions {
		old := before.partition(i)
		for _, e := range p.entries {
			switch {
			case e.origin == t.active || old.has(e.record):
			case w.exempt("mirrored-to-active", flaw{topic: t, partition: i}.of(e)):
				t.inexact = true // the stranded gap may already include the record, and a failback may copy it back
				t.recopied = time.Now()
			default:
				w.violate(2, "mirrored-to-active", t, "%v of partition %d has arrived on the active cluster %s", e, i, t.active.name)
			}
		}
		if !byApplication && !maps.Equal(old.commits, p.commits) {
			w.violate(3, "commit-changed-on-active", t, "partition %d on %s: %v became %v", i, t.active.name, old.commits, p.commits)
		}
	}
	if byApplication || !before.exists() || !now.exists() {
		return
	}
	if before.configs[retentionMs] != now.configs[retentionMs] {
		w.violate(4, "config-changed-on-active", t, "retention.ms on %s: %s became %s", t.active.name,
			before.configs[retentionMs], now.configs[retentionMs])
	}
	for _, access := range w.accesses() {
		if before.access[access] && !now.access[access] {
			w.violate(4, "access-removed-on-active/"+access, t, "the access has ended on %s", t.active.name)
		} else if !before.access[access] && now.access[access] {
			w.violate(4, "access-added-on-active/"+access, t, "the access has appeared on %s", t.active.name)
		}
	}
}

// accesses lists the access to check. A group has no single active cluster while only some topics are cut over.
func (w *world) accesses() (all []string) {
	for _, principal := range principals[:3] {
		all = append(all, principal+" read", principal+" write")
	}
	if !slices.ContainsFunc(w.topics, func(t *topic) bool { return t.moving || t.generation != w.topics[0].generation }) {
		all = append(all, "group read")
	}
	return all
}

// lacking returns the records of a partition that the other cluster lacks, although it should have them.
func (w *world) lacking(t *topic, s *site, i int) (missing []entry) {
	entries, copied := t.on[s].partition(i).entries, t.on[s.other].partition(i)
	for at, e := range entries {
		cleaned := w.copyCompactable(t, entries[at:], copied.entries)
		if !copied.has(e.record) && !cleaned && !t.isErased(e.record, s.other) && !e.purged && !w.omits(s, e.record) {
			missing = append(missing, e)
		}
	}
	return missing
}

// copyCompactable reports whether compaction can explain that the copies lack the first of some entries.
func (w *world) copyCompactable(t *topic, entries, copies []entry) bool {
	first := entries[0]
	return w.compactable(t, entries) || first.copied && w.compactable(t, append([]entry{first}, copies...))
}

// compactable reports whether the log cleaner may remove the first of some entries.
func (w *world) compactable(t *topic, entries []entry) bool {
	if entries[0].copied && w.mayHaveExpired(t, entries[0].record) {
		return true
	}
	return w.compacted(t) && slices.ContainsFunc(entries[1:], func(later entry) bool { return later.key == entries[0].key })
}

// unmirrored returns the records of the active cluster that the standby lacks, and that are in no reported gap.
func (w *world) unmirrored(t *topic) (missing []entry) {
	for i := range t.on[t.active].partitions {
		missing = append(missing, w.lacking(t, t.active, i)...)
	}
	return slices.DeleteFunc(missing, func(e entry) bool { return e.inGap || e.stray })
}

// resume returns the records that a group would skip and repeat in a partition if it moved to the standby now.
func (w *world) resume(t *topic, name string, i int) (skipped, repeated []entry) {
	from := t.on[t.active].partition(i)
	to := t.on[t.active.other].partition(i)
	g := t.groups[name]
	position, committed := to.commits[name]
	if (!committed || position < to.start || position > to.end) && w.has("latest") {
		position = to.end
	} else if !committed || position > to.end {
		position = to.start
	}
	for at, e := range to.entries {
		original, onActive := from.find(e.record)
		passed := onActive && original.offset < from.commits[name]
		again := to.hasFrom(e.record, position)
		repeatsAnyway := from.hasFrom(e.record, from.commits[name]) // a duplicate on the active cluster
		compacted := e.copied && w.compacted(t)                     // the record that has replaced it may be in a gap
		absent := e.purged || !onActive && (compacted || w.omits(t.active.other, e.record))
		// Reading a record on the only cluster that has it is no trial. It is the remedy for a stranded tail.
		_, readOnStandby := g.readOnStandby[e.record]
		recovered := readOnStandby && !onActive
		unread := g.unread[e.record] && !recovered
		if e.offset < position && unread && !passed && !again && !absent && !w.compactable(t, to.entries[at:]) {
			skipped = append(skipped, e)
		} else if e.offset >= position && passed && !repeatsAnyway && !e.stray {
			repeated = append(repeated, e)
		}
	}
	return skipped, repeated
}

// checkCutover compares the report of a promote or a failover with the clusters, and moves the applications.
func (w *world) checkCutover(t *topic, c *cutover) {
	from, to := t.on[t.active], t.on[t.active.other]
	w.checkPromotedOffsets(t, c)
	w.checkCutoverEquivalence(t, c)
	w.checkSwitch(t, c)
	if t.stranded = w.unmirrored(t); len(t.stranded) > 0 {
		t.note("stranded", t.active)
	}
	w.noteLateLoss(t, c)
	w.checkPoints("report", t, c.points, c)
	w.checkFlawless(t, c)
	w.checkPendingOffsets(t, c)
	w.checkUnsyncedAccess(t, c)
	w.checkSchemaCutover(t, c)
	t.planned = c.kind != failover
	t.raced = t.raced || c.changed
	if tx := w.transaction; tx != nil && tx.topic == t && tx.site == t.active {
		for _, r := range tx.hidden { // checkGaps checks them when the transaction has ended
			r.inGap, t.stranded = true, append(t.stranded, entry{r, -1})
			t.note("stranded", t.active)
		}
	}
	if from.exists() && !to.exists() {
		w.violateAt(1, "without-topic/"+c.kind, flaw{topic: t, cutover: c}, "the new active cluster does not have the topic")
	}
	for i := range from.partitions {
		gap := c.gaps[partitionID{t.name, i}]
		for _, e := range from.partition(i).entries {
			e.beforeTail = e.inGap && e.offset < gap.from
		}
		for _, e := range w.lacking(t, t.active, i) {
			late := !e.at.Before(c.started) // the report cannot include a write that happens during the command
			mayLose := c.kind == failover || w.hasAcceptedLoss() || w.hasAccepted(gapBlockers)
			reported := mayLose && e.offset >= gap.from && e.offset < gap.to
			if !reported && !late && !e.inGap && !e.stray {
				w.violateAt(1, "lost-record/"+c.kind, flaw{topic: t, partition: i, cutover: c}.of(e),
					"%v of partition %d is not on the new active cluster; the reported gap is %v", e, i, gap)
			}
			e.inGap = true
		}
		for name, g := range t.groups {
			w.checkGroupMove(t, c, name, i)
			for _, e := range from.partition(i).entries { // after a truncation, the group may have passed records without reading them
				g.unread[e.record] = g.unread[e.record] && e.offset >= from.partition(i).commits[name]
			}
			for _, e := range to.partition(i).entries { // a skip is reported once
				if position, ok := to.partition(i).commits[name]; ok && e.offset < position || !ok && w.has("latest") {
					g.unread[e.record] = false
				}
			}
		}
	}
	w.checkAccessMove(t, c)
	t.move(promoted)
}

// checkAccessMove checks that the applications have the same access on the new active cluster.
func (w *world) checkAccessMove(t *topic, c *cutover) {
	from, to := t.on[t.active], t.on[t.active.other]
	for _, access := range w.accesses() {
		differs := from.access[access] != to.access[access]
		unrelated := !from.exists() || !to.exists() || t.ownACLs[access]
		if unrelated || differs && w.exempt("access-differs", flaw{topic: t, subject: access, cutover: c}) {
			t.ownACLs[access] = t.ownACLs[access] || differs
			continue
		}
		switch {
		case from.access[access] && !to.access[access]:
			w.violate(4, "locked-out/"+access, t, "the %s has not granted the access on %s", c.kind, t.active.other.name)
		case c.warnsOfAccess("extra_access", t, access): // the mirror deletes only the ACLs that it has created
			t.ownACLs[access] = true
		case t.revoked[access] && to.access[access] && !from.access[access]:
			w.violate(4, "revoked-access-returns/"+access, t, "%s allows the access after the %s", t.active.other.name, c.kind)
		}
	}
}

// noteLateLoss handles a destination that has lost copies after the promotion had compared the logs, but before the model
// has read the report. The topic was promoted by then, so this is a loss of the active cluster, and needs no gap.
func (w *world) noteLateLoss(t *topic, c *cutover) {
	if t.standbyLoss.Before(c.started) || !w.recordedBefore(c, t.standbyLoss.Add(raceWindow)) {
		return
	}
	for _, e := range t.stranded {
		id := partitionID{t.name, e.partition}
		if compared := c.missing[id] >= 0; !compared || e.offset >= c.gaps[id].from {
			continue
		}
		e.copied = true
		for _, g := range t.groups {
			delete(g.unread, e.record)
		}
	}
}

// checkFlawless checks the cutover of a topic that was ready, whatever the report says. Even a failover leaves no record
// behind, because the workers have fetched all records. After a promote, each group continues exactly where it has stopped.
func (w *world) checkFlawless(t *topic, c *cutover) {
	accepted := slices.ContainsFunc(w.accepted, func(code string) bool { return code != sourceReachable })
	_, simulated := t.active.cluster.(*embedded) // a real broker may need longer than the stepPause for a fetch
	fetched := c.kind != failover || simulated && w.onlyFaults("outage-"+t.active.name)
	if !t.ready || accepted || !fetched || w.transaction != nil {
		return
	}
	if len(t.stranded) > 0 {
		w.violateAt(1, "ready-but-stranded/"+c.kind, flaw{topic: t, cutover: c}, "the new active cluster lacks %v", t.stranded)
	}

	if c.kind == failover {
		return
	}
	for name := range t.groups {
		for i := range t.on[t.active].partitions {
			at := flaw{topic: t, partition: i, subject: name, cutover: c}
			_, repeated := w.resume(t, name, i)
			w.violateEach(3, "ready-but-group-repeats/"+c.kind, at, repeated)
		}
	}
}

// violateEach reports the records that a group skips or repeats.
func (w *world) violateEach(property int, class string, at flaw, records []entry) {
	for _, e := range records {
		w.violateAt(property, class, at.of(e), "%v for %s in partition %d, among %v", e, at.subject, at.partition, records)
	}
}

// move moves the applications to the other cluster.
func (t *topic) move(next phase) {
	t.active = t.active.other
	t.phase = next
	t.generation++
	t.ready = false
	for name, old := range t.groups {
		old.joinedStandby = time.Time{}
		clear(old.readOnStandby)
		if !slices.ContainsFunc(t.on[t.active].partitions, func(p *partition) bool { _, ok := p.commits[name]; return ok }) {
			t.groups[name] = newGroups()[name] // the new active cluster does not know the group
			t.groups[name].movedWithoutOffsets = old.started || old.movedWithoutOffsets
			t.groups[name].readBeforeMove = t.on[t.active.other].committedBy(name)
		}
	}
}

// committedBy returns the records before the committed offsets of a group.
func (r *replica) committedBy(name string) (read []*record) {
	for _, p := range r.partitions {
		for _, e := range p.entries {
			if e.offset < p.commits[name] {
				read = append(read, e.record)
			}
		}
	}
	return read
}

// hasOwnRecords reports whether applications have written to the active cluster since the latest cutover.
func hasOwnRecords(t *topic) bool {
	return slices.ContainsFunc(t.on[t.active].partitions, func(p *partition) bool {
		return slices.ContainsFunc(p.entries, func(e entry) bool { return e.origin == t.active && e.generation == t.generation })
	}) || t.transactional || t.had("written", "purged")
}

// checkUndo checks that an undo leaves no record behind, and moves the applications back.
func (w *world) checkUndo(t *topic, c *cutover) {
	w.checkSwitch(t, c)
	for _, e := range w.unmirrored(t) {
		if e.origin == t.active && e.generation == t.generation && e.at.Before(c.started) {
			w.violate(1, "undo-lost-record", t, "only %s has %v", t.active.name, e)
		}
		e.stray = true
	}
	for _, e := range t.stranded { // they are mirrored now
		e.inGap = false
	}
	from, to := t.on[t.active], t.on[t.active.other]
	w.noteUndoneIDs(t)
	t.move(mirroring)
	t.undone = true
	// The changes that applications have made in between are now changes of a standby.
	for _, access := range w.accesses() {
		t.ownACLs[access] = t.ownACLs[access] || from.access[access] != to.access[access]
	}
	for _, event := range t.history {
		if kind, _, _ := strings.Cut(event, "-"); kind == "grown" || kind == "configured" || kind == "created" {
			t.note(kind, t.active.other)
		}
	}
}

// unreadAndDeleted returns the records that a group could still read on the active cluster, and that the standby has purged.
func (w *world) unreadAndDeleted(t *topic, name string, i int) []entry {
	from := t.on[t.active].partition(i)
	to := t.on[t.active.other].partition(i)
	position, committed := from.commits[name]
	return slices.DeleteFunc(slices.Clone(from.entries), func(e entry) bool {
		unread := committed && e.offset >= position && t.groups[name].unread[e.record]
		deleted := e.copied && e.purged && !to.has(e.record)
		// The filter and compaction also apply to the records that an earlier topic of the standby has had and purged.
		_, wasInPresentTopic := t.deletions[copyID{e.record, t.on[t.active.other].id}]
		cleaned := w.copyCompactable(t, from.entries[slices.Index(from.entries, e):], to.entries)
		omitted := !wasInPresentTopic && (cleaned || w.omits(t.active, e.record))
		return !unread || !deleted || omitted
	})
}

// checkGroupMove checks where a group resumes in a partition after a promote or a failover.
func (w *world) checkGroupMove(t *topic, c *cutover, name string, i int) {
	at := flaw{topic: t, partition: i, subject: name, cutover: c}
	if c.kind != failover {
		w.violateEach(3, "group-skips-deleted/"+c.kind, at, w.unreadAndDeleted(t, name, i))
	}

	skipped, repeated := w.resume(t, name, i)
	w.checkRepeatsAtMost(at, repeated)
	reported, exact := c.exact[name][partitionID{t.name, i}]
	// After a failover, exact refers to the last commit that the mirror has seen.
	current := reported == t.on[t.active].partition(i).commits[name] || c.kind != failover && !c.changed
	switch {
	case exact && current:
		w.violateEach(3, "exact-group-skips/"+c.kind, at, skipped)
		w.violateEach(3, "exact-group-repeats/"+c.kind, at, repeated)
		return
	case c.kind != failover:
		w.violateEach(3, "promote-repeats", at, repeated)
	default:
		// A failover keeps the offsets that a group has left on the standby. The group has processed the records before them.
		_, committed := t.on[t.active.other].partition(i).commits[name]
		processed := func(e entry) bool { return committed && slices.Contains(t.groups[name].readBeforeMove, e.record) }
		skipped = slices.DeleteFunc(skipped, processed)
	}
	w.violateEach(3, "group-skips/"+c.kind, at, skipped)
}

// unknownToLeader reports whether the leader cannot know that a group reads a topic. The scenario has deleted the standby's
// topic with the group's offsets and sync records, and the leader has been unable to read the source since its election.
func (w *world) unknownToLeader(t *topic, name string) bool {
	hasCommit := slices.ContainsFunc(t.on[t.active.other].partitions, func(p *partition) bool {
		_, committed := p.commits[name]
		return committed
	})
	if hasCommit || !t.had("deleted-standby", "replaced-standby") {
		return false
	}
	elected := w.lastElection()
	return slices.ContainsFunc(t.active.unreadable, func(fault *period) bool {
		return fault.near(elected) && fault.near(w.pending.started)
	})
}

// checkExport checks that an export has the records that only the old source has, and no others. A rebuild joins the ranges
// of such records if there are many, so its export can have the records between them.
func (w *world) checkExport(t *topic, exported exportedRecords, rebuilds bool) {
	old := t.active.other
	// A rebuild keeps a topic that the active cluster lacks. After an earlier failback, it exports only the stored gaps that
	// are not accepted. Without the active topic, no comparison can show which of the later records are copies.
	onlyOpenGaps := !rebuilds && t.phase == mirroring && !t.on[t.active].exists()
	for i, p := range t.on[old].partitions {
		for _, e := range w.lacking(t, old, i) {
			// An earlier cutover has reported the records that are older than the last period in which the cluster was active.
			recent := e.generation == t.generation || e.generation == t.generation-1 && !e.stray
			// Of the gaps that the operator has exported and accepted, only the stranded tail is exported again.
			passedByReset := e.skipped || e.copyLost && t.had("reset")
			saved := e.saved && (t.phase != promoted || e.beforeTail || passedByReset)
			optional := onlyOpenGaps && (t.acceptedGaps || e.generation == t.generation)
			if !exported.has(e.id) && !e.copied && recent && !saved && !optional {
				w.violate(4, "export-incomplete", t, "the export lacks %v of partition %d, which only %s has", e, i, old.name)
			}
		}

		other := t.on[t.active].partition(i)
		unique := func(e entry) bool {
			copied, found := other.find(e.record)
			expiring := rebuilds && t.on[t.active].expiresSoon(i, copied.offset)
			stored := p.count(e.record)
			if exported[e.id] >= p.stable { // the mirror has copied the record again since the oracle read the partition
				stored++
			}
			// A rebuild cannot distinguish a duplicate from a second record with equal content, so each needs its own copy.
			surplus := rebuilds && stored > other.count(e.record)
			return !found || expiring || surplus || p.restamped(e) || other.restamped(copied)
		}
		for at, e := range p.entries {
			between := rebuilds && slices.ContainsFunc(p.entries[:at], unique) && slices.ContainsFunc(p.entries[at:], unique)
			if exported.has(e.id) && !unique(e) && !between {
				w.violateAt(4, "export-has-mirrored-record", flaw{topic: t, partition: i}.of(e),
					"the export has %v of partition %d, which both clusters have", e, i)
			}
		}
	}
}

func (w *world) hasInexactGap(t *topic) bool {
	for _, route := range []string{forward, backward} {
		gaps, _ := w.listGaps(route)
		t.inexact = t.inexact || slices.ContainsFunc(gaps, func(g knownGap) bool { return g.Inexact && modelName(g.Topic) == t.name })
	}
	return t.inexact
}

// checkUnlistedGaps checks that a healthy status does not omit a direction that has inherited the gaps of a missing topic.
func (w *world) checkUnlistedGaps(status status) {
	if !w.settled || !status.healthy || w.moving() {
		return
	}
	for _, t := range w.topics {
		failedBack := t.phase == mirroring && t.generation > 0 && !t.stopped && !t.had("removed")
		if !failedBack || t.on[t.active].exists() || status.routes[t.route] != nil {
			continue
		}
		gaps, _ := w.listGaps(t.route)
		for _, g := range gaps {
			if modelName(g.Topic) == t.name && g.Code == knownGaps && g.Accepted.IsZero() {
				w.violate(4, "status-omits-gap", t, "the direction %s is not listed, but has the gap %+v", t.route, g)
			}
		}
	}
}

// checkGaps checks that the known gaps include the records that a cutover has left behind, and no record that both clusters have.
func (w *world) checkGaps(status status) {
	for _, route := range []string{forward, backward} {
		if !w.settled || status.routes[route] == nil {
			continue
		}
		gaps, known := w.listGaps(route)
		for _, t := range w.topics {
			if known && t.route == route && t.phase != retired && !t.moving && !t.removed {
				t.inexact = t.inexact || slices.ContainsFunc(gaps, func(g knownGap) bool { return g.Inexact && modelName(g.Topic) == t.name })
				w.checkGapsOn(t, t.active, gaps, status)
				w.checkGapsOn(t, t.active.other, gaps, status)
				w.checkDeletedRecords(t, gaps)
				w.checkForeignGaps(t, gaps)
			}
		}
	}
}

func (w *world) checkGapsOn(t *topic, s *site, gaps []knownGap, status status) {
	route := status.routes[t.route]
	awaitsCopy := t.phase == promoted || route.lag != 0 && slices.Contains(codesOf(route.conditions), "route_paused")
	for i, p := range t.on[s].partitions {
		for _, e := range w.lacking(t, s, i) {
			// A route watches only the topics of its target that a cutover has given back to it.
			returned := t.generation > 0 && status.healthy && t.on[t.active].exists() && !t.had("created-standby", "created-old")
			// Only the next checkpoint shows the foreign records that a mirrored record follows.
			followed := slices.ContainsFunc(p.entries, func(later entry) bool { return later.copied && later.offset > e.offset })
			returned = returned && (!followed || !w.has("slow-commits"))
			missedCutover := s != t.active && e.generation == t.generation && (t.phase == promoted || returned)
			// A failback copies the records that follow the last mirrored record of the promoted cluster. While the route
			// is paused, they are part of the lag.
			pending := s == t.active && awaitsCopy && !followed
			if leftBehind := e.inGap && e.generation < t.generation && !pending || missedCutover; leftBehind && !e.copied && !slices.ContainsFunc(gaps, func(g knownGap) bool { return g.has(t, s, e) }) {
				w.violateAt(1, "gap-not-listed", flaw{topic: t, partition: i}.of(e),
					"only %s has %v of partition %d, and the gaps are %+v", s.name, e, i, gaps)
			}
		}
		for _, e := range p.entries { // the offsets of a gap refer to the log that the cluster had at that time
			exact := slices.ContainsFunc(gaps, func(g knownGap) bool { return g.has(t, s, e) && !g.Inexact && g.To >= 0 })
			if exact && t.on[s.other].partition(i).has(e.record) {
				w.violateAt(4, "gap-has-mirrored-record", flaw{topic: t, partition: i}.of(e),
					"both clusters have %v of partition %d on %s, and the gaps are %+v", e, i, s.name, gaps)
			}
		}
	}
}

// checkDeletedRecords checks that the gaps include the records that the active cluster has deleted before they were copied.
func (w *world) checkDeletedRecords(t *topic, gaps []knownGap) {
	// Only a fetch finds such a gap. The status reports a pause and an interrupted rebuild instead.
	if !t.replicated() || t.paused || t.stopped {
		return
	}
	for _, r := range w.records {
		own := r.topic == t.name && r.origin == t.active && r.generation == t.generation && !r.stray
		lost := own && r.purged && !r.copied && !r.inGap && !w.omits(t.active, r)
		if lost && !slices.ContainsFunc(gaps, func(g knownGap) bool { return g.has(t, t.active, entry{r, r.firstOffset}) }) {
			w.violateAt(1, "deleted-record-not-listed", flaw{topic: t, partition: r.partition, record: r},
				"no cluster has %s of partition %d, and the gaps are %+v", r.id, r.partition, gaps)
		}
	}
}

// checkCopied checks a claim that the standby has all records of a topic.
func (w *world) checkCopied(claim string, t *topic) {
	if missing := w.unmirrored(t); t.replicated() && len(missing) > 0 {
		w.violate(4, claim+"-but-not-copied", t, "%s lacks %v", t.active.other.name, missing)
	}
}

func (w *world) checkWait() {
	ok, failedOver := w.waitForMirror(5 * time.Second)
	if !ok {
		return
	}
	w.observe()
	for _, t := range w.topics {
		// If a repeated failback ends early, its topic is failed over again. `wait` only warns of such a topic.
		warned := failedOver && t.stopped && t.stoppedBy != rebuildCopy
		if !warned {
			w.checkCopied("caught-up", t)
		}
	}
}

// checkVerify checks the result of a comparison. If the mirror has caught up, a correct copy must compare as equal.
func (w *world) checkVerify(t *topic, caughtUp bool) {
	if t.moving || t.removed || !t.on[t.active].exists() {
		return
	}
	equal, output := w.verify(t)
	w.observe()
	complete := caughtUp && (len(w.unmirrored(t)) == 0 || t.phase == promoted) && t.phase != retired
	if equal {
		if !w.lacksOnlyIdleTombstones(t) {
			w.checkCopied("equal", t)
		}
	} else if complete {
		w.violate(4, fmt.Sprint("verify-rejects-correct-copy/", min(t.generation, 3), "-cutovers"), t, "%s", output)
	}
}

// lacksOnlyIdleTombstones reports whether the missing records would only delete keys that the standby does not have.
// `verify` compares a compacted topic by the latest value of each key.
func (w *world) lacksOnlyIdleTombstones(t *topic) bool {
	changesKey := func(e entry) bool {
		return !e.tombstone || t.on[t.active.other].partition(e.partition).table()[e.key] != nil
	}
	return w.compacted(t) && !slices.ContainsFunc(w.unmirrored(t), changesKey)
}

// checkStatus checks the good verdicts. Nothing may have changed for settleTime.
func (w *world) checkStatus(status status) {
	for name, route := range status.routes {
		want := worstReadiness(route.conditions)
		if w.sharesTarget() {
			want = notAssessed
		}
		if route.failover != "" && route.failover != want {
			w.violate(4, "readiness-contradicts-conditions", nil, "%s is %s: %s", name, route.failover, status)
		}
	}
	for _, t := range w.topics {
		if status.healthy && t.phase == promoted && !t.planned && !t.moving && !t.removed && t.on[t.active].exists() {
			w.violate(4, "healthy-but-promoted", t, "nothing copies the topic")
		}
		if status.healthy {
			w.checkCopied("healthy", t)
		}
		if route := status.routes[t.route]; t.replicated() && !t.stopped && route != nil {
			w.checkRoute(t, route)
			w.checkEquivalence(t, route)
		}
	}
}

func worstReadiness(conditions []condition) string {
	for _, readiness := range []string{notReady, readyWithLimits} {
		if slices.ContainsFunc(conditions, func(c condition) bool { return c.Failover == readiness }) {
			return readiness
		}
	}
	return ready
}

// checkReadiness also makes the mirror compare the groups and ACLs of the clusters, which it otherwise does once a minute.
func (w *world) checkReadiness() {
	for _, route := range []string{forward, backward} {
		view := w.readiness(route)
		if view.Ready && (view.Failover != ready || len(view.Problems) > 0) {
			w.violate(4, "ready-despite-problems", nil, "the readiness of %s is %+v", route, view)
		}
	}
}

// statusAge is the highest age of the measurements in the status of a running process.
const statusAge = 10 * time.Second

func (w *world) checkRoute(t *topic, route *routeStatus) {
	missing := w.unmirrored(t)
	switch {
	case route.lag < unknownLag, route.lag == 0 && len(missing) > 0 && !t.paused: // a paused partition does not read the logs
		w.violate(4, "lag-is-false", t, "the lag is %d, and %s lacks %v", route.lag, t.active.other.name, missing)
	case route.lag != unknownLag && route.lag < int64(len(missing)):
		w.violate(4, "lag-too-low", t, "the lag is %d, but %s lacks %v", route.lag, t.active.other.name, missing)
	}
	for _, e := range missing {
		if route.recoveryPoint >= 0 && time.Since(e.at) > route.recoveryPoint+statusAge && e.origin == t.active {
			w.violateAt(1, "older-than-recovery-point", flaw{topic: t, partition: e.partition}.of(e),
				"%v is not copied, but the recovery point is %v", e, route.recoveryPoint)
		}
	}
	if w.has("same-offsets") {
		w.checkOffsets(t)
	}
	w.checkMembersReported(t, route)
	exact := w.exactGroups(t)
	for name := range t.groups {
		for i, p := range t.on[t.active].partitions {
			at := flaw{topic: t, partition: i, subject: name}
			skipped, repeated := w.resume(t, name, i)
			if offset, ok := exact[name][partitionID{t.name, i}]; ok && offset == p.commits[name] {
				w.violateEach(3, "exact-status-skips", at, skipped)
				w.violateEach(3, "exact-status-repeats", at, repeated)
			}
			if (route.failover == ready || route.failover == readyWithLimits) && w.settled {
				w.violateEach(4, "ready-but-group-skips", at, skipped)
			}
		}
	}
	if route.failover != ready {
		return
	}
	w.checkCopied("ready", t)
	w.checkPointAdvances(t, route)
	if locksOut(t) && w.settled {
		w.violate(4, "ready-but-locked-out", t, "%s lacks an ACL", t.active.other.name)
	}
	for _, g := range t.groups {
		for r, unread := range g.unread {
			// After the loss of a whole log, a reset starts a new copy at the log start offset, like a rebuild.
			beforeNewCopy := r.copyLost && t.had("cleared") && t.had("reset")
			omitted := w.omits(t.active, r) || w.omits(r.origin, r) // its origin may be the standby by now
			reported := r.inGap || omitted || beforeNewCopy
			if unread && r.purged && !r.copied && !reported && !t.on[t.active].partition(r.partition).has(r) {
				w.violate(1, "ready-despite-truncation", t, "%s was deleted before it was copied or read, and the status shows no gap", r.id)
			}
		}
	}
	if shifted := w.shifted(t); len(shifted) > 0 {
		w.violate(4, "ready-but-offsets-differ", t, "%v have other offsets on the standby", shifted)
	}
}

// shifted returns the records of the active cluster that the standby has only at other offsets, if that matters.
func (w *world) shifted(t *topic) (all []entry) {
	for i, p := range t.on[t.active].partitions {
		for _, e := range p.entries {
			if other := t.on[t.active.other].partition(i); w.has("same-offsets") && other.has(e.record) && !slices.Contains(other.entries, e) {
				all = append(all, e)
			}
		}
	}
	return all
}

// checkOffsets compares the offsets of both clusters with the status of the partitions.
func (w *world) checkOffsets(t *topic) {
	shifted := w.shifted(t)
	if len(shifted) > 0 {
		w.violate(6, "offsets-differ-without-cause", t, "%v have other offsets on the standby", shifted)
	}
	for _, claim := range w.offsetClaims(t) {
		for _, e := range shifted {
			at := flaw{topic: t, partition: e.partition}.of(e)
			listed := slices.ContainsFunc(claim.Shifted, func(r struct{ From, To int64 }) bool { return r.From <= e.offset && e.offset < r.To })
			switch {
			case e.partition != claim.Partition:
			case claim.Offsets == "identical":
				w.violateAt(6, "shifted-record-called-identical", at, "%v has another offset on the standby", e)
			case !listed && e.offset < claim.Acked:
				w.violateAt(6, "shifted-record-not-listed", at, "%v has another offset on the standby, and the status is %+v", e, claim)
			}
		}
	}
}

// checkPromotedOffsets checks that the offsets of the source are valid on the target, unless the report has a warning.
func (w *world) checkPromotedOffsets(t *topic, c *cutover) {
	if !w.has("same-offsets") || c.warnsOf("offsets_differ", t) {
		return
	}
	for _, e := range w.shifted(t) {
		if e.offset < c.validUpTo(t, e.partition) {
			w.violateAt(6, "hides-shifted-record/"+c.kind, flaw{topic: t, partition: e.partition, cutover: c}.of(e),
				"%v has another offset on the new active cluster", e)
		}
	}
	for i, p := range t.on[t.active].partitions {
		gap, listed := c.gaps[partitionID{t.name, i}]
		want := min(p.end, c.validUpTo(t, i))
		if w.usedByClients(t) && c.kind == reverse { // the reverse direction can copy new messages between the reads of the clusters
			want = min(want, gap.from)
		}
		if end := t.on[t.active.other].partition(i).end; listed && end < want {
			w.violateAt(6, "leaves-shorter-log/"+c.kind, flaw{topic: t, partition: i, cutover: c},
				"partition %d ends at offset %d instead of %d", i, end, want)
		}
	}
}

// checkRecovery ends the faults and follows the remedies. The mirror must then be healthy.
func (w *world) checkRecovery() {
	w.logf("== the faults end")
	w.heal()
	if w.clients != nil {
		w.clients.setIdle(false)
	}
	w.observe()
	for _, t := range w.topics {
		for attempt := 0; attempt < 3 && t.removed; attempt++ { // a cluster that has just returned may still count as unreachable
			time.Sleep(time.Duration(attempt) * 5 * time.Second)
			w.addTopic(t)
		}
	}
	const rounds = 10 // a partition waits two minutes for the records that its target has lost
	for round := range rounds + 1 {
		if w.moving() { // the owners of the applications must first know which cluster is active
			w.settle()
		}
		w.correctApplications()
		status := w.settle()
		if round == 0 && !w.over() && !w.sharesTarget() {
			w.compareVerdicts()
		}
		allDeleted := slices.Equal(status.problems(), []string{"nothing_mirrored"}) && !slices.ContainsFunc(w.topics, (*topic).replicated)
		if w.over() || allDeleted {
			return
		} else if status.healthy && len(status.remedies()) == 0 {
			break
		}
		if round == rounds {
			w.violate(5, "no-way-out/"+strings.Join(status.problems(), "+"), w.mostEventful(), "%s\n%s", status, w.lastRefusal)
			return
		}
		w.followRemedies()
	}
	if w.clients != nil {
		w.checkLastSwitch()
	}
	if !w.over() {
		w.checkCorrectSetup()
	}
}

// checkCorrectSetup uses each topic normally, which must get good verdicts.
func (w *world) checkCorrectSetup() {
	for _, t := range w.topics {
		w.produce(t, t.active, 1)
		w.read(true)
		for name, g := range t.groups {
			if g.started || g.movedWithoutOffsets || w.runsOn(t.active, name, t) {
				w.consume(t, t.active, name, "all", 1000)
			}
		}
	}
	w.read(true)
	w.useRegistries()
	status := w.settle()
	w.checkSecondSource()
	w.checkCompared(status)
	for _, t := range w.topics {
		w.checkVerify(t, true)
	}
	if w.sharesTarget() {
		w.checkCopyOnly(status)
		return
	}
	for _, t := range w.topics {
		if route := status.routes[t.route]; t.replicated() && route != nil && route.failover != ready {
			unexplained := func(code string) bool { return !w.explainsLimit(code, t.active) }
			if len(route.limits) > 0 && !slices.ContainsFunc(route.limits, unexplained) {
				continue
			}
			w.violate(4, "correct-but-not-ready/"+strings.Join(route.limits, "+"), t, "%s", status)
		}
	}
	if w.verdictsCompared == 0 {
		w.compareVerdicts()
	}
	for _, t := range w.topics {
		if t.replicated() {
			w.checkLastCutover(t)
		}
	}
	w.useRegistries()
	w.checkLostRegistry()
}

// explainsLimit reports whether the operator's choices cause a limit of the direction with this source.
func (w *world) explainsLimit(code string, source *site) bool {
	switch code {
	case "config_differs":
		return w.keepsOwnConfigs()
	case "revoked_access_remains": // the mirror deletes only the ACLs that it has created
		return slices.ContainsFunc(w.topics, func(t *topic) bool {
			onlyOnStandby := func(access string) bool { return t.on[source.other].access[access] && !t.on[source].access[access] }
			return t.active == source && slices.ContainsFunc(w.accesses(), onlyOnStandby)
		})
	case "group_reads_other_topics": // a retired topic has no standby, so a failover would move only a part of the group's input
		return slices.ContainsFunc(groups, func(name string) bool {
			read := slices.DeleteFunc(slices.Clone(w.topics), func(t *topic) bool {
				return t.active != source || !t.groups[name].started
			})
			return slices.ContainsFunc(read, (*topic).replicated) &&
				slices.ContainsFunc(read, func(t *topic) bool { return t.phase == retired })
		})
	}
	return schemaCodes.MatchString(code) && w.explainsSchemaCode(code, source)
}

// lastCutovers has the cutovers that end a run, by topic. Each is hard in another way, and a run takes one for each topic.
// A stopping worker gets 3 s, so only a lag of 6 s shows that a cutover has not waited for a record.
var lastCutovers = map[string][]string{
	// The source rules out a failover, a group is ahead of the mirror after the quietPeriod, and one record rules out an undo.
	"t1": {"failover t1 careful; lag t1 2500ms; produce t1 active x1; consume t1 active g1 all x9; promote t1 careful; " +
		"produce t1 active x1; undo t1 careful"},
	"t2": {
		"lag t2 6s; at after-drain 1ms; produce t2 active x1; promote t2 careful",
		"during 1s; produce t2 active x1; promote t2 careful",
		"grow t2 active; produce t2 active x1; promote t2 careful",
		"rewind t2 g1; rewind t2 g2; promote t2 careful",
		"lag t2 6s; produce t2 active x1; failover t2 accept",
		"lose-newest t2 standby x1; promote t2 careful",
	},
	"t3": {"promote t3 careful"},
}

// checkLastCutover shows where the groups and the ACLs are.
func (w *world) checkLastCutover(t *topic) {
	choices := lastCutovers[t.name]
	last, err := parseScenario(";" + choices[len(w.steps)%len(choices)])
	require.NoError(w.t, err)
	for _, st := range last.steps {
		w.performOrPostpone(st, 10*latency) // the workers fetch a record within that time
	}
	w.clearPostponed()

	if t.phase == promoted {
		w.checkVerify(t, true)
		require.True(w.t, startOf("after-drain").MatchString(w.logs.String()), "no log line starts the phases after-STEP")
	}
}

// mayDiffer reports whether an application or a fault may have made the copy differ from the topic, other than by a stranded tail.
func (w *world) mayDiffer(t *topic) bool {
	if len(w.differences(t, nil)) > 0 {
		return true
	}
	return w.offsetsMayDiffer(t) || t.had("written", "lost", "deleted", "purged", "reset", "grown-standby", "grown-old",
		"configured-standby", "configured-old", "created-standby", "created-old")
}

func (w *world) mayLimitReadiness(t *topic) bool {
	return w.mayDiffer(t) || t.removed || t.had("consumed", "configured") ||
		w.repeatedByTakeover(t) ||
		w.has("processor") && (w.topics[0].route != w.topics[1].route || !w.topics[1].replicated()) ||
		slices.Contains(slices.Collect(maps.Values(t.ownACLs)), true)
}

// offsetsMayDiffer reports whether identical offsets are wanted, but a fault or a mistake may have prevented them.
func (w *world) offsetsMayDiffer(t *topic) bool {
	if !w.has("same-offsets") {
		return false
	}
	if t.shifted || t.had("written", "marker", "lost", "deleted", "reset", "created-standby", "created-old") {
		return true
	}
	return w.repeatedByTakeover(t)
}

// repeatedByTakeover reports whether a worker could not compare the records after its checkpoint, because a cluster may have
// removed them. The worker copies them again, at higher offsets, and must report that. See "Duplicates after a crash" in
// limits.md.
func (w *world) repeatedByTakeover(t *topic) bool {
	return w.takeoverMayLackRecords(t) && w.reportedUnmatchedRecords(t)
}

// takeoverMayLackRecords reports whether a cluster may have removed records that were copied after a stored checkpoint.
func (w *world) takeoverMayLackRecords(t *topic) bool {
	return (w.compacted(t) || t.had("purged")) && (w.crashed || w.cutOff || !w.lagEnd.IsZero() && w.reportedIncompleteDrain(t))
}

func (w *world) mostEventful() *topic {
	return slices.MaxFunc(w.topics, func(a, b *topic) int { return len(a.history) - len(b.history) })
}
