package cutover

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/boundary"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// checkTarget checks that the target is reachable, and that it is the cluster to which the route has written.
func (f *findings) checkTarget(o *observation) bool {
	unreachable := rule{code: status.TargetUnreachable, effect: refuses, summary: "{target} is unreachable"}
	switch {
	case o.target.Err != nil:
		f.add(unreachable, o.target.Err.Error())
	case targetMismatch(o.route, o.target.ClusterID) != "":
		f.add(unreachable, targetMismatch(o.route, o.target.ClusterID))
	default:
		return true
	}
	return false
}

// targetMismatch explains why the cluster at the target's address is not the route's target, or returns "".
func targetMismatch(stored offsets.Route, id string) string {
	if stored.TargetCluster == "" || stored.TargetCluster == id {
		return ""
	}
	return "the target's address leads to cluster " + id + ", but the route has written to cluster " + stored.TargetCluster
}

// checkClusters checks that both clusters are reachable. remedy is that of an unreachable source.
func (f *findings) checkClusters(o *observation, remedy string) bool {
	if o.source.Err != nil {
		f.add(rule{
			code:    status.SourceUnreachable,
			effect:  refuses,
			summary: "{source} is unreachable",
			remedy:  remedy,
		}, o.source.Err.Error())
	}
	return f.checkTarget(o) && o.source.Err == nil
}

// delayOffline delays the topics that have a partition without a leader, and removes them from the observation. Their other
// findings would only be consequences, and would keep all topics waiting.
func (f *findings) delayOffline(o *observation, plan *Plan) {
	onSource := rule{code: status.SourcePartitionOffline, effect: delays, summary: "partitions have no leader on {source}"}
	onTarget := rule{code: status.TargetPartitionOffline, effect: delays, summary: "partitions have no leader on {target}"}
	onTarget.acceptable = plan.Kind == Failover
	if !plan.Kind.promotes() {
		onSource.remedy, onTarget.remedy = "Repair {source}.", "Repair {target}."
	}
	for _, p := range o.parts {
		if err := o.source.Offline(p); err != nil && plan.Kind != Failover {
			f.addPartition(onSource, p, err.Error())
		} else if err := o.target.Offline(o.targetOf(p)); err != nil {
			f.addPartition(onTarget, p, err.Error())
		}
	}
	o.omit(f.delayed(plan))
}

// checkPromote checks that the target has every record of the source.
func checkPromote(o *observation, plan *Plan) *findings {
	f := &findings{}
	if !f.checkClusters(o, "") {
		return f
	}
	f.delayOffline(o, plan)
	f.delayPadding(o, plan)
	for _, name := range slices.Sorted(maps.Keys(o.topics)) {
		n := len(o.source.Topics[name].Partitions)
		mirrored := o.topics[name].Partitions
		if n > int(mirrored) {
			f.addTopic(rule{code: status.PartitionNotStarted, effect: waits}, name, fmt.Sprintf("%d of %d partitions are mirrored", mirrored, n))
		}
	}
	for _, p := range o.parts {
		if r, detail := promoteObstacle(o, p); r.code != "" {
			f.addPartition(r, p, detail)
		}
	}
	f.checkGaps(o, fails)
	return f
}

// checkGaps lists the gaps that are not accepted. The stranded records of the source have the given effect.
func (f *findings) checkGaps(o *observation, stranded effect) {
	for _, name := range slices.Sorted(maps.Keys(o.topics)) {
		for _, g := range o.gaps[name] {
			r := rule{code: codeOf(&g)}
			p := route.Partition{Topic: name, Partition: g.Partition}
			if r.code == status.StrandedRecords {
				r.effect = stranded
				r.acceptable = stranded > warns
				r.summary = "{source} has records that {target} lacks"
			}
			if g.Accepted.IsZero() {
				f.addPartition(r, p, describeGap(&g, "{source}", "{target}"))
			}
		}
	}
}

func promoteObstacle(o *observation, p route.Partition) (rule, string) {
	s := o.reported(p)
	log := o.source.Of(p)
	paused := s.State == status.StatePaused
	risk := riskOf(s)
	c, started := o.started(p)
	switch changed, detail := logChange(o, p); {
	case s.Halt() != nil:
		return rule{code: status.PartitionHalted, effect: fails, summary: "partitions are halted"}, s.Reason
	case changed.code != "":
		return changed, detail
	case paused && (!started || c.SourceOffset < log.End):
		r := rule{
			code:    status.PartitionPaused,
			effect:  refuses,
			summary: "paused partitions have records that are not mirrored",
		}
		if o.status.Route.Paused {
			r.remedy = status.RoutePaused.Entry().Remedy
		}
		return r, ""
	case !started || !sending(s) && !paused:
		return rule{code: status.PartitionNotStarted, effect: waits}, s.Reason
	case c.SourceOffset < log.End:
		return rule{code: status.Lagging, effect: waits}, fmt.Sprintf("%d records", log.End-c.SourceOffset)
	case c.TargetOffset < c.SourceOffset && s.Offsets != "" && s.Offsets != status.AlignmentDifferent && !paused: // markers are filling a gap
		return rule{code: status.Lagging, effect: waits}, fmt.Sprintf("%d offsets without records", c.SourceOffset-c.TargetOffset)
	case risk != "":
		return rule{code: status.RecordsMissing, effect: waits, acceptable: true}, risk
	}
	return rule{}, ""
}

// logChange compares the checkpoint of a partition with both logs. The worker of an idle partition may not have noticed
// a change yet.
func logChange(o *observation, p route.Partition) (rule, string) {
	c, started := o.started(p)
	to := o.targetOf(p)
	source := o.source.StateOf(p)
	target := o.target.StateOf(to)
	fit := c.Fit(source, target)
	recreated := rule{code: status.TopicRecreated, effect: fails}
	truncated := rule{code: status.LogTruncated, effect: fails}
	switch {
	case !started:
	case fit.Source == offsets.LogReplaced:
		return recreated, "on {source}"
	case fit.Target == offsets.LogReplaced:
		return recreated, "on {target}"
	case fit.Source == offsets.LogTruncated:
		return truncated, fmt.Sprintf("{source} ends at offset %d, and the checkpoint is at %d", source.End, c.SourceOffset)
	case fit.Target == offsets.LogTruncated:
		return truncated, fmt.Sprintf("{target} ends at offset %d, and the checkpoint is at %d", target.End, c.TargetOffset)
	}
	return rule{}, ""
}

// warnAboutMissingRecords adds the partitions for which the target may lack more records than the lag shows.
func (f *findings) warnAboutMissingRecords(o *observation) {
	for _, p := range o.parts {
		_, started := o.started(p)
		s := o.reported(p)
		switch changed, detail := logChange(o, p); {
		case s.Halt() != nil:
			f.addPartition(rule{code: status.PartitionHalted, effect: warns, summary: "partitions are halted"}, p, s.Reason)
		case changed.code != "":
			changed.effect = warns
			f.addPartition(changed, p, detail)
		case s.State == status.StatePaused:
			f.addPartition(rule{code: status.PartitionPaused, effect: warns}, p, "")
		case sending(s) && riskOf(s) != "":
			f.addPartition(rule{code: status.RecordsMissing, effect: warns}, p, riskOf(s))
		case o.checkpointOf(p).Padding.Copies():
			f.addPartition(rule{code: status.RecordsMissing, effect: warns}, p,
				"the first copy is incomplete; the failover reads all of it, and delays the topic if it has filler records")
		case !started:
			f.addPartition(rule{code: status.PartitionNotStarted, effect: warns}, p, "no checkpoint, so all its records may be missing")
		}
	}
}

// checkFailover checks that the source is unreachable and that the target is reachable.
func checkFailover(o *observation, plan *Plan) *findings {
	f := &findings{}
	reachable := (rule{code: status.SourceReachable, effect: refuses, acceptable: true})
	if o.source.Err == nil {
		f.add(reachable, "")
	} else if worker := o.status.SourceReachedBy; worker != "" && !errors.Is(o.source.Err, errNotRead) {
		reachable.remedy = "Repair the leader's connection to the source, or stop the leader so that another process leads."
		f.add(reachable, "worker "+worker+" reaches it, but the leader does not")
	}
	f.checkTarget(o)
	for _, name := range slices.Sorted(maps.Keys(o.topics)) {
		if o.topics[name].Target == "" {
			f.addTopic(rule{
				code:    status.FailoverBlocked,
				effect:  refuses,
				summary: "the target topics are unknown",
				remedy:  "Give the controller the topic mapping file.",
			}, name, "")
		}
	}
	f.delayOffline(o, plan)
	f.delayPadding(o, plan)
	f.warnAboutMissingRecords(o)
	f.checkGaps(o, warns)
	return f
}

// activity tracks the growth of the source logs.
type activity struct {
	since time.Time // of the first observation
	ends  map[route.Partition]route.Offset
	grew  map[route.Partition]time.Time
}

// check adds the partitions that have an open transaction or have grown within the quiet period. It returns false until
// the logs have been observed for that long.
func (a *activity) check(f *findings, o *observation, now time.Time, quiet time.Duration, acceptable bool) bool {
	if a.ends == nil {
		a.since = now
		a.ends = map[route.Partition]route.Offset{}
		a.grew = map[route.Partition]time.Time{}
	}
	written := rule{
		code:       status.SourceStillWritten,
		effect:     waits,
		acceptable: acceptable,
		summary:    "producers still write to {source}",
	}
	for _, p := range o.parts {
		log := o.source.Of(p)
		if log.Err != nil {
			continue
		}
		if end, seen := a.ends[p]; seen && end != log.End {
			a.grew[p] = now
		} else if !seen {
			a.since = now
		}
		a.ends[p] = log.End
		if now.Sub(a.grew[p]) < quiet {
			f.addPartition(written, p, "")
		}
		if log.LastStable < log.End {
			f.addPartition(rule{
				code:       status.OpenTransaction,
				effect:     waits,
				acceptable: acceptable,
			}, p, fmt.Sprintf("from offset %d", log.LastStable))
		}
	}
	return now.Sub(a.since) >= quiet
}

// openTransactions returns the last stable offsets of the partitions that have an open transaction.
func openTransactions(o *observation) map[route.Partition]route.Offset {
	open := map[route.Partition]route.Offset{}
	for _, p := range o.parts {
		if log := o.source.Of(p); log.Err == nil && log.LastStable < log.End {
			open[p] = log.LastStable
		}
	}
	return open
}

// checkGroups checks that the groups skip no record on the target. After a promotion their offsets are no longer synced,
// so a promote also waits for a group that could still make progress on the source. synced is nil if group sync is off.
func (f *findings) checkGroups(synced *groupsync.Status, o *observation, kind Kind, ends map[route.Partition]boundary.Ending) {
	if synced == nil {
		f.add(rule{code: status.GroupSyncOff, effect: warns}, "")
		return
	}
	f.checkLocalState(synced, o, kind)
	failed := rule{
		code:       status.GroupNotSynced,
		effect:     waits,
		acceptable: true,
		summary:    "consumer groups cannot be synced",
		remedy:     "`causeway groups describe GROUP` shows the cause.",
	}
	if synced.Error != "" && kind == Promote {
		f.add(failed, synced.Error)
	}
	for _, pattern := range synced.Unmatched {
		f.add(rule{code: status.GroupPatternUnmatched, effect: warns}, pattern)
	}
	groups := groupsIn(synced, o.selects, kind == Promote)
	for i := range groups {
		g := &groups[i]
		detail := strings.TrimPrefix(g.Describe()+"; "+g.Reason, "; ")
		retriable := g.Problem == groupsync.TargetUnavailable || g.Problem == groupsync.CheckpointsUnavailable
		// A promote waits until the partitions have started and have caught up, which may resolve the other causes.
		resolvable := kind == Promote && (g.Problem == "" || g.Problem == groupsync.NotMirroring || g.Problem == groupsync.CopyOfTarget || g.Stale)
		skips := rule{code: status.GroupSkipsRecords, effect: fails, acceptable: true}
		if retriable || resolvable {
			skips.effect = waits
		}
		switch {
		case g.Skips != 0:
			f.addSubject(skips, status.ScopeGroup, g.Group, detail)
		case g.State == groupsync.Failed && (kind == Promote || retriable):
			f.addSubject(failed, status.ScopeGroup, g.Group, detail)
		case kind == Promote && g.Held != "":
			f.addSubject(rule{
				code:       status.GroupRepeatsRecords,
				effect:     waits,
				acceptable: true,
			}, status.ScopeGroup, g.Group, g.Held)
		case g.State != groupsync.Exact:
			f.addSubject(rule{code: status.GroupRepeatsRecords, effect: warns}, status.ScopeGroup, g.Group, detail)
		}
		if kind == Promote && g.ActiveOnSource && hasUnread(g, o, ends) {
			f.addSubject(rule{code: status.GroupActive, effect: waits, acceptable: true}, status.ScopeGroup, g.Group, "")
		}
	}
}

// checkLocalState lists the Kafka Streams applications that must delete their state directories. All topics of the cutover
// must have identical offsets to avoid that, because the topics of an application's global tables are not known.
func (f *findings) checkLocalState(synced *groupsync.Status, o *observation, kind Kind) {
	identical := kind == Promote && !slices.ContainsFunc(o.parts, func(p route.Partition) bool {
		c, started := o.started(p)
		return !started || !c.Identical()
	})
	for i := range synced.Groups {
		g := &synced.Groups[i]
		if slices.ContainsFunc(topicsOf(g), o.selects) && g.LosesLocalState(func(topic string) bool { return identical && o.selects(topic) }) {
			f.addSubject(rule{code: status.StreamsStateInvalid}, status.ScopeGroup, g.Group, "")
		}
	}
}

// checkApplications reports what a cutover means for the applications, apart from the effect of their offsets. An application
// uses one cluster, so its inputs and its outputs must move together.
func (d *draft) checkApplications(synced *groupsync.Status, o *observation) {
	for i := 0; synced != nil && i < len(synced.Groups); i++ {
		g := &synced.Groups[i]
		topics := topicsOf(g)
		if !slices.ContainsFunc(topics, d.plan.active) { // the observation lacks the delayed topics
			continue
		}
		found := g.ApplicationConditions()
		topics = slices.DeleteFunc(topics, func(name string) bool {
			return d.plan.active(name) || o.state.promoted[name] != nil || len(o.status.Of(name)) == 0
		})
		if len(g.Outputs) > 0 && len(topics) > 0 {
			found = append(found, status.ApplicationSplit.Of(status.ScopeGroup, g.Group, "it also uses "+strings.Join(topics, ", ")))
		}
		d.notes.addUncovered(slices.DeleteFunc(found, func(c status.Condition) bool { return status.Ignored(d.deps.Ignored(), c) }), d.plan.Kind)
	}
}

// delayApplications makes the topics of an application wait in a promote while one of them is delayed, and omits them from
// the observation. The application could run on neither cluster if the promote then timed out.
func (a *attempt) delayApplications(synced *groupsync.Status, o *observation) {
	r := rule{
		code:       status.ApplicationSplit,
		effect:     delays,
		acceptable: true,
		summary:    "topics wait for another topic of their application",
		remedy:     "Resolve the finding about that topic.",
	}
	delayed := func(name string) bool {
		at, included := a.Progress[name]
		return included && at.Step <= a.position && !o.selects(name)
	}
	for before := 0; a.Kind == Promote && synced != nil && before != len(o.topics); { // applications can share topics
		before = len(o.topics)
		for i := range synced.Groups {
			g := &synced.Groups[i]
			topics := topicsOf(g)
			cause := slices.IndexFunc(topics, delayed)
			if cause < 0 || len(g.Outputs) == 0 {
				continue
			}
			for _, name := range topics {
				if o.selects(name) {
					a.addTopic(r, name, g.Group+" also uses "+topics[cause])
				}
			}
			o.omit(a.delayed(&a.Plan))
		}
	}
}

// topicsOf returns the inputs and outputs of an application, sorted.
func topicsOf(g *groupsync.Group) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(g.Topics, g.Outputs))))
}

// addUncovered reports items that a cutover does not cover. Those that make a route not ready refuse a promote. A failover
// cannot change what the source has, so it only warns.
func (f *findings) addUncovered(items []status.Condition, kind Kind) {
	for i := range items {
		r := rule{effect: warns}
		if kind == Promote && items[i].Code.Entry().Failover != status.ReadyWithLimits {
			r = rule{effect: refuses, acceptable: true}
		}
		f.addCondition(r, &items[i])
	}
}

// hasUnread reports whether a group's offsets on the source are before the last mirrored record of a partition. ends is
// the result of recordEnds.
func hasUnread(g *groupsync.Group, o *observation, ends map[route.Partition]boundary.Ending) bool {
	return slices.ContainsFunc(g.Partitions, func(row groupsync.Partition) bool {
		c, selected := o.started(route.Partition{Topic: row.Topic, Partition: row.Partition})
		end := c.TargetOffset
		if e, read := ends[c.Partition]; read {
			end = e.End
		}
		return selected && row.SourceOffset < c.SourceOffset && c.Translate(row.SourceOffset).Offset < end
	})
}

func notCompared() rule {
	return rule{
		code:    status.StrandedUnknown,
		effect:  delays,
		summary: "the logs of {source} and {target} cannot be compared",
		remedy:  "Resolve the error.",
	}
}

// checkBoundaries checks that the cutover offsets of the observed partitions are proven.
func (f *findings) checkBoundaries(m *measurement, plan *Plan) {
	for _, p := range m.parts {
		switch b, found := m.boundaries[p]; {
		case !found:
			f.addPartition(notCompared(), p, cmp.Or(m.failed[p], boundary.ErrSourceReplaced).Error())
		case b.Inexact:
			f.addPartition(rule{code: status.CutoverInexact, effect: fails, acceptable: true}, p, b.Reason)
		case b.Reason != "":
			f.addPartition(rule{
				code:    status.LogTruncated,
				effect:  warns,
				summary: "a cluster has lost mirrored records, so the cutover offsets are earlier than recorded",
				remedy:  "None. The records after these offsets are copied, or are listed by `causeway gaps list`.",
			}, p, fmt.Sprintf("offset %d on {source}, and %d on {target}", b.Checkpoint.SourceOffset, b.Checkpoint.TargetOffset))
		}
	}
	m.omit(f.delayed(plan))
}
