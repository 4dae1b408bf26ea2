package lifecycle

// This file has property 12: the status, the dry run and the command agree.

import (
	"slices"
	"strings"
	"time"
)

// forecast is what the operator has read just before a cutover command.
type forecast struct {
	selection

	kind   string
	accept []string
	route  *routeStatus // nil unless the command moves exactly the topics that the status of a direction covers
	dryRun plan
	start  time.Time
	end    time.Time
}

// reassignmentTime is how long a reassigned partition may take to start and to appear in its new worker's report.
const reassignmentTime = 2 * time.Second

// mayBeChanging reports whether the clusters or the mirror may change between a dry run and its command.
func (w *world) mayBeChanging() bool {
	expiring := slices.ContainsFunc(w.members, func(m *member) bool { return !m.running() })
	return !w.steady || w.postponed != nil || w.moving() || expiring || time.Now().Before(w.lagEnd)
}

// readForecast returns nil if the verdicts cannot be compared. A dry run also refreshes what the mirror knows, so a
// command that directly follows a change must run without one.
func (w *world) readForecast(kind string, s selection, accept []string) *forecast {
	if w.exempt("verdicts-not-compared", flaw{during: period{start: time.Now()}}) {
		return nil
	}

	read := &forecast{selection: s, kind: kind, accept: accept, start: time.Now()}
	mirrored := !slices.ContainsFunc(w.selected(s), func(t *topic) bool { return t.phase != mirroring || t.stopped })
	if promotes(kind) && s.whole && mirrored && len(accept) == 0 {
		read.route = w.status().routes[s.route]
	}
	read.dryRun = w.dryRun(kind, s, accept)
	w.logf("the dry run has the blockers %v and the warnings %v", codesOf(read.dryRun.Blockers), codesOf(read.dryRun.Warnings))
	// The dry run syncs the groups and reads the inventory, which can end a limit.
	// It can also end the risk of a group. If a topic has a foreign gap, only a listing of the gaps or a promote finds
	// further foreign records, and group sync counts them as copies until its next round.
	written := slices.ContainsFunc(w.selected(s), func(t *topic) bool { return t.had("written") })
	mayHaveEnded := func(c condition) bool {
		countsCopies := c.Code == "group_skips_records" || c.Code == "group_repeats_records"
		return (c.Failover == readyWithLimits || written && countsCopies) && read.omits(c)
	}
	if read.route != nil && (len(w.faults) > 0 || slices.ContainsFunc(read.route.conditions, mayHaveEnded)) {
		read.route.conditions = withoutEnded(read.route.conditions, w.status().routes[s.route])
	}
	read.end = time.Now()
	if promotes(kind) {
		w.checkDryRunPoints(s, &read.dryRun)
	}
	return read
}

// listed returns the codes of the dry run.
func (f *forecast) listed() []string {
	return codesOf(slices.Concat(f.dryRun.Blockers, f.dryRun.Warnings))
}

// omits reports whether the dry run lacks a condition that limits the readiness. failover_blocked only repeats the
// blockers. A dry run probes the source itself, and a failover requires that the source is unreachable.
func (f *forecast) omits(c condition) bool {
	if c.Code == "transaction_stalled" && slices.ContainsFunc(slices.Concat(f.dryRun.Blockers, f.dryRun.Warnings), abortable) {
		return false
	}
	implied := c.Code == failoverBlocked || c.Code == "source_unreachable"
	return c.Failover != "" && !implied && !slices.Contains(f.listed(), c.Code)
}

// abortable reports whether a finding is the open transaction of a client switch, which replaces transaction_stalled.
func abortable(c condition) bool { return c.Code == "open_transaction" && c.Acceptable }

// withoutEnded removes the conditions that a later status no longer has. During a fault, a dry run takes several seconds,
// in which a new leader can get its first results. later may be nil.
func withoutEnded(conditions []condition, later *routeStatus) []condition {
	return slices.DeleteFunc(conditions, func(c condition) bool {
		return later != nil && !slices.Contains(codesOf(later.conditions), c.Code)
	})
}

// codesOf returns the sorted codes of some conditions.
func codesOf(conditions []condition) (codes []string) {
	for _, c := range conditions {
		codes = append(codes, c.Code)
	}
	slices.Sort(codes)
	return slices.Compact(codes)
}

// without returns the codes that are not among the others.
func without(codes []string, others ...string) []string {
	return slices.DeleteFunc(slices.Clone(codes), func(code string) bool { return slices.Contains(others, code) })
}

// disagreement names the codes that only one of two lists has. It is empty if they agree.
func disagreement(first, second []string) string {
	return strings.Join(slices.Concat(without(first, second...), without(second, first...)), "+")
}

// checkAgreement compares a forecast, which may be nil, with the result of its command.
func (w *world) checkAgreement(read *forecast, result cutoverResult) {
	if read == nil || read.dryRun.State != "planned" || result.hung {
		return
	}
	// The leader can balance the load at any time. A command runs its checks within its first second.
	during := period{read.start.Add(-reassignmentTime), read.end.Add(time.Second)}
	if w.exempt("verdicts-outdated", flaw{during: during}) {
		return
	}
	w.checkDryRun(read, result)
	if read.route == nil {
		return
	}

	// The checks end at a cluster that the command needs and cannot reach. That blocker cannot be accepted.
	unreachable := func(c condition) bool { return c.Code == "source_unreachable" || c.Code == "target_unreachable" }
	complete := len(read.dryRun.Partitions) > 0 && !slices.ContainsFunc(read.dryRun.Blockers, unreachable)
	for _, c := range read.route.conditions {
		if read.omits(c) && complete && !w.concernsMovedTopics(c, read.selection) {
			w.violate(12, "not-ready-but-not-in-plan/"+c.Code, read.topic, "the %s lists only %v: %s", read.kind, read.listed(), c.Message)
		}
	}
	if read.kind == failover {
		w.checkFailoverVerdict(read, result)
	}
}

// concernsMovedTopics reports whether a condition names only topics that are on the destination already, and that the
// opposite direction has stopped. The direction that has promoted them reports them, but its cutovers do not move them.
func (w *world) concernsMovedTopics(c condition, s selection) bool {
	names := topicName.FindAllString(strings.Join(c.Subjects, " "), -1)
	return len(names) > 0 && !slices.ContainsFunc(names, func(name string) bool {
		t := w.topicNamed(name)
		return t.route == s.route || !t.stopped && !t.removed
	})
}

// checkDryRun checks that a command is refused with exactly the blockers of its dry run. A plan that has started may
// only time out because of something that the dry run has announced.
func (w *world) checkDryRun(read *forecast, result cutoverResult) {
	blockers := codesOf(read.dryRun.Blockers)
	changed := read.confirmedLoss(result)
	if differing := disagreement(without(blockers, changed...), without(result.refusedWith, changed...)); differing != "" {
		w.violate(12, "dry-run-differs/"+read.kind+"/"+differing, read.topic, "the dry run has the blockers %v: %s", blockers, result.output)
	}

	surprises := without(result.codes, slices.Concat(codesOf(read.dryRun.Warnings), changed)...)
	if slices.Contains(codesOf(read.dryRun.Warnings), keysNotCompared) { // the plan has waited for the comparison
		surprises = without(surprises, keysDiffer)
	}
	if result.previewed { // for example after a failed export
		surprises = without(surprises, read.accept...)
	}
	if len(blockers) == 0 && !result.done && len(surprises) > 0 {
		w.violate(12, "dry-run-misses/"+read.kind+"/"+strings.Join(surprises, "+"), read.topic, "%s", result.output)
	}
}

// confirmedLoss returns the codes that have changed if the grace period of a loss on the target has ended after the dry
// run. The dry run has announced that the worker then halts the partition.
func (f *forecast) confirmedLoss(result cutoverResult) []string {
	const suspected = "target_may_lack_records"
	halted := []string{"target_lost_records", "partition_halted"}
	hasHalted := slices.ContainsFunc(halted, func(code string) bool { return slices.Contains(result.codes, code) })
	if hasHalted && slices.Contains(f.listed(), suspected) {
		return append(halted, suspected)
	}
	return nil
}

// checkFailoverVerdict checks what the status says about a failover. The status assumes that the source is lost.
func (w *world) checkFailoverVerdict(read *forecast, result cutoverResult) {
	w.verdictsCompared++
	waiting := slices.DeleteFunc(slices.Clone(read.dryRun.Warnings), func(c condition) bool { return c.Effect == "warns" })
	obstacles := without(codesOf(slices.Concat(read.dryRun.Blockers, waiting)), sourceReachable)

	// The status accepts no risk. The command may accept one even at its first attempt, and then lists the blocker as a warning.
	flags := w.cutoverFlags(read.kind, read.selection)
	accepted := slices.DeleteFunc(slices.Clone(read.route.blockers), func(code string) bool {
		return !slices.Contains(flags, riskOf(code)) || !slices.Contains(codesOf(read.dryRun.Warnings), code)
	})
	obstacles = append(obstacles, accepted...)

	differing := disagreement(read.route.blockers, obstacles)
	if !slices.ContainsFunc(w.selected(read.selection), (*topic).replicated) && bothFindNoTopic(read.route.blockers, obstacles) {
		differing = ""
	}
	switch {
	case differing != "" || read.route.possible != (len(obstacles) == 0):
		w.violate(12, "status-differs/"+differing, read.topic, "the status has the blockers %v, and the dry run has %v: %s",
			read.route.blockers, obstacles, result.output)
	case !read.route.possible && result.done && len(accepted) == 0:
		w.violate(12, "impossible-but-done", read.topic, "the status had %v: %s", read.route.limits, result.output)
	}
}

// bothFindNoTopic reports whether the status and the dry run both say only that a direction has no topic to fail over. The
// status names the outcome of that direction. The command also reads the opposite direction, and says where the topics are.
func bothFindNoTopic(ofStatus, ofDryRun []string) bool {
	only := func(codes []string, allowed ...string) bool {
		return len(codes) > 0 && len(without(codes, allowed...)) == 0
	}
	return only(ofStatus, "nothing_mirrored", "failed_back", "failed_over", "retired") &&
		only(ofDryRun, "nothing_mirrored", "active_cluster_unknown", "not_mirrored_back")
}

// mayEndWithoutStandby reports whether nothing may be left to fail over when the faults end.
func (s scenario) mayEndWithoutStandby() bool {
	return slices.ContainsFunc(s.steps, func(st step) bool { return st[0] == "retire" || st[0] == "delete" })
}

// compareVerdicts compares the verdicts of each direction. It repeats that once if a partition was being reassigned.
func (w *world) compareVerdicts() {
	start := time.Now()
	w.tryFailovers()
	if !w.over() && w.balancedBetween(start.Add(-reassignmentTime), time.Now()) {
		time.Sleep(reassignmentTime)
		w.tryFailovers()
	}
}

// tryFailovers tries a failover of each direction that mirrors all its topics. No fault is left, so the command is
// refused, and changes nothing.
func (w *world) tryFailovers() {
	for _, direction := range []string{forward, backward} {
		i := slices.IndexFunc(w.topics, func(t *topic) bool { return t.route == direction && t.replicated() })
		if i < 0 || !w.steady {
			continue
		}
		s := w.topics[i].selection(true)
		if !slices.ContainsFunc(w.selected(s), func(t *topic) bool { return t.phase != mirroring }) {
			w.accepted = nil
			w.attempt(failover, s, nil, w.aclsSynced)
		}
	}
}
