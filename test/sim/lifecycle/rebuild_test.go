package lifecycle

// This file has `topics rebuild`, and the decision of a failback to rebuild a topic.

import (
	"slices"
	"strings"
	"time"
)

// mayRebuild reports whether a kind of command can delete topics.
func mayRebuild(kind string) bool { return kind == failback || kind == rebuild || kind == rebuildCopy }

// decision is what a plan does with a topic.
type decision struct {
	Topic, Action, Reason string
	Codes                 []string // the risks of continuing at the cutover offsets
}

func (d decision) rebuilds() bool { return d.Action == "rebuild" }

type decisions []decision

func (all decisions) about(t *topic) decision {
	for _, d := range all {
		if modelName(d.Topic) == t.name {
			return d
		}
	}
	return decision{}
}

// acceptRisks lets the topics of a refused failback continue instead of being rebuilt, if the operator prefers that.
func (w *world) acceptRisks(s selection, refused cutoverResult) {
	if !w.has("avoids-rebuilds") {
		return
	}
	for _, t := range w.selected(s) {
		codes := refused.decisions.about(t).Codes
		w.accepted = append(w.accepted, without(codes, "source_replaced")...)
		if slices.Contains(codes, offsetsInexact) {
			t.inexact = true
			t.recopied = time.Now()
		}
	}
}

// acceptBlockersOfContinuing accepts the blockers that appear only after acceptRisks, because they do not apply to a rebuilt
// topic. An example is log_truncated. It reports whether the operator has accepted another code.
func (w *world) acceptBlockersOfContinuing(s selection, result cutoverResult) bool {
	avoidedRebuild := w.has("avoids-rebuilds") && slices.Contains(w.accepted, topicRebuilt)
	if !avoidedRebuild || len(without(result.refusedWith, w.accepted...)) == 0 {
		return false
	}
	blockers := w.dryRun(failback, s, w.accepted).Blockers
	added := without(codesOf(blockers), w.accepted...)
	if len(added) == 0 || slices.ContainsFunc(blockers, func(b condition) bool { return !b.Acceptable }) {
		return false
	}

	w.accepted = append(w.accepted, added...)
	if w.hasAccepted(gapBlockers) {
		giveUpGaps(w.selected(s))
	}
	return true
}

// canRebuildCopy reports whether only the mirror uses the selected topics on the standby.
func (w *world) canRebuildCopy(s selection) bool {
	unsuitable := func(t *topic) bool {
		return t.phase != mirroring || t.removed || t.had("replaced", "created", "deleted-active")
	}
	return s.topic.replicated() && !slices.ContainsFunc(w.selected(s), unsuitable) && w.settled && w.transaction == nil &&
		w.clients == nil && !slices.ContainsFunc(w.members, (*member).misplaced)
}

// checkDecision checks that a failback rebuilds a topic only for a reason, and that it leaves the other topics alone.
func (w *world) checkDecision(t *topic, c *cutover) {
	before, selected := c.before[t]
	if !selected {
		return
	}

	at := flaw{topic: t, cutover: c}
	d := c.decisions.about(t)
	standby := t.active.other
	if d.rebuilds() {
		if len(d.Codes) == 0 {
			w.violateAt(10, "rebuilt-without-code", at, "%s", d.Reason)
		} else if !slices.ContainsFunc(d.Codes, func(code string) bool { return w.explains(t, code) }) {
			w.violateAt(10, "rebuilt-without-cause/"+strings.Join(d.Codes, "+"), at, "%s", d.Reason)
		}
		if !slices.Contains(w.accepted, topicRebuilt) {
			w.violateAt(10, "rebuilt-without-consent", at, "the operator has accepted only %v", w.accepted)
		}
		return
	}

	if before[standby].exists() && before[standby].id != t.on[standby].id {
		w.violateAt(10, "deletion-unannounced", at, "the failback has deleted the topic, and its decision is %+v", d)
	}
	for _, found := range w.differences(t, nil) {
		if found.cause == strandedTail && !found.optional && !slices.Contains(d.Codes, keysDiffer) {
			w.violateAt(11, "failback-hides/"+keysDiffer, at, "%s", found.detail)
		}
	}
}

// explains reports whether the history of a promoted topic can have caused a risk.
func (w *world) explains(t *topic, code string) bool {
	if t.phase == retired || t.stopped {
		return true
	}

	// A cutover without a drain can leave an aborted transaction behind, and a fence takes offsets.
	longer := t.had("stranded", "written", "marker") || t.raced || t.undone || t.undrained && t.transactional
	switch code {
	case keysDiffer:
		return w.compacted(t) && (longer || w.crashed || t.had("purged") || w.hasAny("expiring", "size-limit"))
	case offsetsDiffer:
		return w.has("same-offsets") && (longer || w.offsetsMayDiffer(t) || t.undrained && w.hasFilter())
	case "topic_recreated": // by a rebuild that was canceled
		return t.had("emptied")
	case offsetsInexact:
		return w.compacted(t) || t.had("purged")
	}
	return false
}

// noteRebuilt checks a finished rebuild, after which the mirror owes the standby every record of the active cluster.
func (w *world) noteRebuilt(t *topic, c *cutover) {
	w.checkRebuilt(t, c)
	for _, p := range t.on[t.active].partitions {
		for _, e := range p.entries {
			e.inGap = false
			e.copied = false
			e.skipped = false
			e.beforeStart = false
		}
	}
	for _, g := range t.groups { // the deletion has removed its offsets from the standby
		g.known = false
	}
	forgetPurged(t)
	w.forgetLostCopies(t)
	t.stopped = false
	t.shifted = false
	t.copiedBack = t.copiedBack || t.active == w.sites[1]
	t.note("rebuilt", t.active.other)
}

// learnResumed applies all checks to the topics of an interrupted rebuild again, once the mirror claims to be healthy.
// Copying can resume without another rebuild, for example because the state was lost with a replaced standby.
func (w *world) learnResumed(status status) {
	for _, t := range w.topics {
		if w.settled && status.healthy && t.replicated() {
			t.stopped = false
		}
	}
}

// repeatRebuild follows the advice of a rebuild that has ended early.
func (w *world) repeatRebuild(t *topic) cutoverResult {
	kind := rebuild
	if t.phase == mirroring && t.stoppedBy == rebuildCopy {
		kind = rebuildCopy
	}
	return w.cutOver(kind, t.selection(false), true)
}

// repairCopy follows a remedy that names `topics rebuild`, or one of its alternatives.
func (w *world) repairCopy(t *topic) {
	if t.replicated() && w.overwriteLargeRecords(t) { // a rebuild would skip them again
		return
	}
	if !t.replicated() || !w.cutOver(rebuildCopy, t.selection(false), true).done {
		w.acceptGaps(t.selection(false)) // the alternative for deleted records
	}
}

// rebuildCopySteps adds `topics rebuild`, often with a fault in it.
func (g *generator) rebuildCopySteps() {
	if g.chance(50) { // the standby has the only copy of some records
		g.addStep(g.pick([]string{"purge TOPIC active", "produce-wrong TOPIC"}))
	}
	if g.chance(60) {
		g.addStep(g.pick([]string{"during", "at deletion", "at deletion 1ms", "at after-delete 1ms", "at after-offsets 1ms"}))
		g.addStep(g.pick([]string{
			"kill-leader restart", "kill-leader restart", "restart", "cancel", "produce TOPIC", "produce-wrong TOPIC",
			"purge TOPIC active", "fail TOPIC", "outage TOPIC active",
		}))
	}
	g.add("rebuild-copy", g.pick([]string{g.focus, g.focus, "all"}))
	g.maybe(70, "heal")
}
