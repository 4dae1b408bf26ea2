package lifecycle

// This file checks the property 16: the recovery points, and the limit of the records that a group repeats.

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// recoveryPoints is the claim that the standby has every record from before some times. A missing time claims nothing.
type recoveryPoints struct {
	ofAll   time.Time            // of the route, or of all topics of a cutover
	byTopic map[string]time.Time // by the name in the model
}

// claimCounts shows that the property is not vacuous. It counts the checked times by their origin.
type claimCounts map[string]int

// whileBehind is appended to the origin of a time that was checked while the standby lacked a record.
const whileBehind = " while records were missing"

func (c claimCounts) String() string {
	var parts []string
	for _, origin := range slices.Sorted(maps.Keys(c)) {
		parts = append(parts, fmt.Sprint(origin, ": ", c[origin]))
	}
	return strings.Join(parts, ", ")
}

// mirroredBy reports whether the recovery point of a direction covers the topic. If a repeated failback ends early, its topic
// is failed over again.
func (t *topic) mirroredBy(direction string) bool {
	return t.route == direction && t.replicated() && (!t.stopped || t.stoppedBy == rebuildCopy)
}

// checkStatusPoints checks the recovery points of both directions. The model must be current.
func (w *world) checkStatusPoints() {
	if w.racing || w.moving() {
		return
	}
	for _, direction := range []string{forward, backward} {
		mirrored := slices.DeleteFunc(slices.Clone(w.topics), func(t *topic) bool { return !t.mirroredBy(direction) })
		if len(mirrored) == 0 {
			continue
		}
		claimed := w.statusPoints(direction)
		for _, t := range mirrored {
			w.checkPoints("status", t, claimed, nil)
		}
	}
}

// checkDryRunPoints checks the recovery points in the dry run of a promote or a failover. If the cutover is done already, the
// dry run is its report, which says nothing about a topic that the file has selected since.
func (w *world) checkDryRunPoints(s selection, dryRun *plan) {
	for _, t := range w.selected(s) {
		inReport := slices.ContainsFunc(dryRun.Topics, func(name string) bool { return modelName(name) == t.name })
		if t.mirroredBy(dryRun.Direction) && (inReport || dryRun.State != "done") {
			w.checkPoints("dry-run", t, dryRun.recoveryPoints(), nil)
		}
	}
}

// checkPoints checks the claims for a topic that has not moved in the model. c is nil unless they are from a report.
func (w *world) checkPoints(origin string, t *topic, claimed recoveryPoints, c *cutover) {
	missing := w.unprotected(t)
	for _, until := range []time.Time{claimed.byTopic[t.name], claimed.ofAll} {
		if until.IsZero() {
			w.claims[origin+" without a time"]++
			continue
		}
		w.claims[origin]++
		if len(missing) > 0 {
			w.claims[origin+whileBehind]++
		}

		early := slices.DeleteFunc(slices.Clone(missing), func(e entry) bool { return !e.at.Before(until) })
		if len(early) == 0 {
			continue
		}
		// The standby may have received a record between the latest read and the claim.
		standby := w.readReplica(t, t.active.other, w.readSettings(t.active.other))
		gaps, _ := w.listGaps(t.route)
		for _, e := range early {
			listed := slices.ContainsFunc(gaps, func(g knownGap) bool { return g.has(t, t.active, e) })
			// The gaps after a cutover include its stranded tail, which is what the time describes.
			stranded := c != nil && e.offset >= c.gaps[partitionID{t.name, e.partition}].from
			if (!listed || stranded) && !standby.partition(e.partition).has(e.record) {
				w.violateAt(16, "before-recovery-point/"+origin, flaw{topic: t, partition: e.partition, cutover: c}.of(e),
					"%s lacks %v of partition %d, which was acknowledged %v before the recovery point",
					t.active.other.name, e, e.partition, until.Sub(e.at))
			}
		}
	}
}

// unprotected returns the acknowledged records that the standby should have, and lacks. That includes those behind an open
// transaction. The mirror needs some seconds to notice that the standby has lost a copy, so such a record counts only after
// it has settled.
func (w *world) unprotected(t *topic) []entry {
	missing := w.unmirrored(t)
	if tx := w.transaction; tx != nil && tx.topic == t && tx.site == t.active {
		for _, r := range tx.hidden {
			if !w.omits(t.active, r) {
				missing = append(missing, entry{r, r.firstOffset})
			}
		}
	}
	noticed := w.settled && time.Since(t.standbyLoss) >= settleTime
	return slices.DeleteFunc(missing, func(e entry) bool {
		return e.aborted || e.origin != t.active || (e.copied || e.copyLost) && !noticed
	})
}

// maxPointAge is the highest age of the recovery point of a route that is ready and has caught up.
const maxPointAge = 3 * statusAge

// checkPointAdvances checks that a correct, quiet setup has a recent recovery point.
func (w *world) checkPointAdvances(t *topic, route *routeStatus) {
	if w.settled && route.lag == 0 && w.transaction == nil && time.Since(route.completeUntil) > maxPointAge {
		w.violate(16, "ready-without-recovery-point", t, "the recovery point is %v", route.completeUntil)
	}
}

// checkRepeatsAtMost checks the limit in a report, for a group whose amount of repeated records is unknown there.
func (w *world) checkRepeatsAtMost(at flaw, repeated []entry) {
	limit, reported := at.cutover.repeatsAtMost[at.subject][partitionID{at.topic.name, at.partition}]
	if !reported {
		return
	}
	w.claims["repeats_at_most"]++
	if int64(len(repeated)) > limit {
		w.violateAt(16, "repeats-more-than-reported", at, "%s repeats %v in partition %d, and the limit is %d",
			at.subject, repeated, at.partition, limit)
	}
}
