package failover

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// effect is the severity of a finding. The constants are in ascending order.
type effect int8

const (
	warns   effect = iota // the plan reports a warning and continues
	waits                 // the plan waits until the finding is gone
	refuses               // the plan does not start; a running plan waits
	fails                 // the plan does not start; a running plan ends
)

// rule is a kind of finding. Its texts are those of the catalogue, unless the cutover knows more specific ones.
type rule struct {
	code            status.Code
	effect          effect
	forceable       bool
	summary, remedy string
}

// findings collects the subjects of each rule, in the order in which the rules first occur.
type findings []finding

type finding struct {
	rule
	condition status.Condition
	examples  []string
}

// maxExamples is the number of subjects that a message names.
const maxExamples = 10

// add records a finding of the whole route. detail may be empty.
func (f *findings) add(r rule, detail string) { f.addSubject(r, status.ScopeRoute, "", detail) }

func (f *findings) addTopic(r rule, topic, detail string) {
	f.addSubject(r, status.ScopeTopic, topic, detail)
}

func (f *findings) addPartition(r rule, p route.Partition, detail string) {
	f.addSubject(r, status.ScopePartition, p.String(), detail)
}

func (f *findings) addSubject(r rule, scope status.Scope, subject, detail string) {
	i := slices.IndexFunc(*f, func(known finding) bool { return known.rule == r })
	if i < 0 {
		i, *f = len(*f), append(*f, finding{rule: r, condition: r.code.OfRoute("")})
	}
	one, example := &(*f)[i], cmp.Or(subject, detail)
	if c := &one.condition; subject != "" {
		if c.Scope, c.Count = scope, c.Count+1; c.Count <= status.MaxSubjects {
			c.Subjects = append(c.Subjects, subject)
		}
		if detail != "" {
			example += " (" + detail + ")"
		}
	}
	if example != "" && len(one.examples) < maxExamples {
		one.examples = append(one.examples, example)
	}
}

// list returns the findings whose effect is in the range from lowest to highest, inclusive. With force, a forceable
// finding has the effect warns, and no remedy.
func (f *findings) list(lowest, highest effect, force bool) []Finding {
	all := []Finding{}
	for _, one := range *f {
		c, e, entry := one.condition, one.effect, one.code.Entry()
		c.Summary, c.Remedy = cmp.Or(one.summary, entry.Summary), cmp.Or(one.remedy, entry.Remedy)
		if force && one.forceable {
			e, c.Remedy = warns, ""
		}
		if c.Message = strings.Join(one.examples, ", "); c.Count > maxExamples {
			c.Message += fmt.Sprintf(" and %d more", c.Count-maxExamples)
		}
		if e >= lowest && e <= highest {
			all = append(all, Finding{c, one.forceable})
		}
	}
	return all
}

// checkTarget checks that the target is reachable, and that it is the cluster to which the route has written.
func (f *findings) checkTarget(o *observation) bool {
	unreachable := rule{code: status.TargetUnreachable, effect: refuses}
	switch {
	case o.target.err != nil:
		f.add(unreachable, o.target.err.Error())
	case targetMismatch(o.route, o.target.clusterID) != "":
		f.add(unreachable, targetMismatch(o.route, o.target.clusterID))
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

// checkSource is like checkTarget, for the source.
func (f *findings) checkSource(o *observation, remedy string) bool {
	switch {
	case o.source.err != nil:
		f.add(rule{code: status.SourceUnreachable, effect: refuses, remedy: remedy}, o.source.err.Error())
	case o.route.SourceCluster != "" && o.route.SourceCluster != o.source.clusterID:
		f.add(rule{
			code: status.TopicRecreated, effect: fails, summary: "the source cluster was replaced, so the recorded offsets are invalid",
			remedy: "Correct the address of the source, or copy the topics in full with a new route " +
				"(`causeway routes add NAME --source CLUSTER --target CLUSTER --topics TOPIC`).",
		}, "its cluster ID is "+o.source.clusterID+", and the checkpoints have "+o.route.SourceCluster)
	default:
		return true
	}
	return false
}

// checkPromote checks that the target has every record of the source.
func checkPromote(o *observation) *findings {
	f := &findings{}
	if source, target := f.checkSource(o, ""), f.checkTarget(o); !source || !target {
		return f
	}
	for _, name := range slices.Sorted(maps.Keys(o.topics)) {
		if n, mirrored := len(o.source.topics[name].Partitions), o.topics[name].Partitions; n > int(mirrored) {
			f.addTopic(rule{code: status.PartitionNotStarted, effect: waits}, name, fmt.Sprintf("%d of %d partitions are mirrored", mirrored, n))
		}
	}
	for _, p := range o.parts {
		if r, detail := promoteObstacle(o, p); r.code != "" {
			f.addPartition(r, p, detail)
		}
	}
	return f
}

func promoteObstacle(o *observation, p route.Partition) (rule, string) {
	s, log, target := o.reported(p), o.source.of(p), o.target.of(o.targetOf(p))
	paused, risk := s.State == status.StatePaused, riskOf(s)
	c, started := o.started(p)
	switch changed, detail := logChange(o, p); {
	case s.Halt() != nil:
		return rule{code: status.PartitionHalted, effect: fails, summary: "partitions are halted"}, s.Reason
	case changed.code != "":
		return changed, detail
	case log.Err != nil:
		return rule{code: status.SourcePartitionOffline, effect: waits}, log.Err.Error()
	case target.Err != nil && started:
		return rule{code: status.TargetPartitionOffline, effect: waits}, target.Err.Error()
	case paused && (!started || c.SourceOffset < log.End):
		return rule{code: status.PartitionPaused, effect: refuses, summary: "paused partitions have records that are not mirrored"}, ""
	case !started || !sending(s) && !paused:
		return rule{code: status.PartitionNotStarted, effect: waits}, s.Reason
	case c.SourceOffset < log.End:
		return rule{code: status.Lagging, effect: waits}, fmt.Sprintf("%d records", log.End-c.SourceOffset)
	case risk != "":
		return rule{code: status.RecordsMissing, effect: waits, forceable: true}, risk
	}
	return rule{}, ""
}

// logChange compares the checkpoint of a partition with both logs. The worker of an idle partition may not have noticed
// a change yet.
func logChange(o *observation, p route.Partition) (rule, string) {
	c, started := o.started(p)
	to := o.targetOf(p)
	source, target := o.source.of(p), o.target.of(to)
	recreated := rule{code: status.TopicRecreated, effect: fails}
	truncated := rule{code: status.LogTruncated, effect: fails}
	switch {
	case !started:
	case o.source.missing(p) || c.SourceTopicID.Differs(o.source.topics[p.Topic].ID):
		return recreated, "on the source"
	case o.target.missing(to) || c.TargetTopicID.Differs(o.target.topics[to.Topic].ID):
		return recreated, "on the target"
	case source.Err == nil && source.End < c.SourceOffset:
		return truncated, fmt.Sprintf("the source ends at offset %d, and the checkpoint is at %d", source.End, c.SourceOffset)
	case target.Err == nil && target.End < c.TargetOffset:
		return truncated, fmt.Sprintf("the target ends at offset %d, and the checkpoint is at %d", target.End, c.TargetOffset)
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
		case !started:
			f.addPartition(rule{code: status.PartitionNotStarted, effect: warns}, p, "no checkpoint, so all its records may be missing")
		}
	}
}

// checkFailover checks that the source is unreachable and that the target is reachable.
func checkFailover(o *observation) *findings {
	f := &findings{}
	if reachable := (rule{code: status.SourceReachable, effect: refuses, forceable: true}); o.source.err == nil {
		f.add(reachable, "")
	} else if worker := o.status.SourceReachedBy; worker != "" && !errors.Is(o.source.err, errNotRead) {
		reachable.remedy = "Repair the leader's connection to the source, or stop the leader so that another process leads. " +
			"To leave the source anyway, run `causeway failover --force`."
		f.add(reachable, "worker "+worker+" reaches it, but the leader does not")
	}
	f.checkTarget(o)
	for _, name := range slices.Sorted(maps.Keys(o.topics)) {
		if o.topics[name].Target == "" {
			f.addTopic(rule{
				code: status.FailoverBlocked, effect: refuses, summary: "the target topics are unknown",
				remedy: "Give the controller the topic mapping file.",
			}, name, "")
		}
	}
	for _, p := range o.parts { // the step "record" would wait for these partitions, and cannot be canceled
		_, started := o.started(p)
		if to := o.targetOf(p); started && o.target.err == nil && !o.target.missing(to) && o.target.of(to).Err != nil {
			f.addPartition(rule{code: status.TargetPartitionOffline, effect: waits, forceable: true}, p, o.target.of(to).Err.Error())
		}
	}
	f.warnAboutMissingRecords(o)
	return f
}

// checkEarlyWrites warns about the records that applications have written to the target between mirrored records. The
// reverse route starts after them, so the source never gets them.
func (f *findings) checkEarlyWrites(o *observation) {
	for _, p := range o.parts {
		c, started := o.started(p)
		if !started || c.TwoWay() { // the opposite route copies the records of a two-way route
			continue
		}
		from := o.target.of(o.targetOf(p)).Start
		if r := o.returned[p.Topic]; r != nil { // the earlier gaps are transaction markers and stranded tails
			from = max(from, r.Starts[p.Partition])
		}
		if n := c.ForeignOffsets(from); n > 0 {
			f.addPartition(rule{code: status.TargetWritten, effect: warns}, p, fmt.Sprintf("at least %d offsets", n))
		}
	}
}

// activity tracks the growth of the source logs.
type activity struct {
	since time.Time // of the first observation
	ends  map[route.Partition]route.Offset
	grew  map[route.Partition]time.Time
}

// check adds the partitions that have an open transaction or have grown within the quiet period. It returns false until
// the logs have been observed for that long.
func (a *activity) check(f *findings, o *observation, now time.Time, quiet time.Duration, forceable bool) bool {
	if a.ends == nil {
		a.since, a.ends, a.grew = now, map[route.Partition]route.Offset{}, map[route.Partition]time.Time{}
	}
	for _, p := range o.parts {
		log := o.source.of(p)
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
			f.addPartition(rule{code: status.SourceStillWritten, effect: waits, forceable: forceable}, p, "")
		}
		if log.LastStable < log.End {
			f.addPartition(rule{code: status.OpenTransaction, effect: waits, forceable: forceable}, p, fmt.Sprintf("from offset %d", log.LastStable))
		}
	}
	return now.Sub(a.since) >= quiet
}

// openTransactions returns the last stable offsets of the partitions that have an open transaction.
func openTransactions(o *observation) map[route.Partition]route.Offset {
	open := map[route.Partition]route.Offset{}
	for _, p := range o.parts {
		if log := o.source.of(p); log.Err == nil && log.LastStable < log.End {
			open[p] = log.LastStable
		}
	}
	return open
}

// checkGroups checks that the groups can continue on the target. After a promotion their offsets are no longer synced,
// so a promote waits for a group that could still make progress on the source.
func (f *findings) checkGroups(synced *groupsync.Status, o *observation, kind Kind) {
	if synced == nil {
		f.add(rule{code: status.GroupSyncOff, effect: warns}, "")
		return
	}
	failed := rule{
		code: status.GroupNotSynced, effect: waits, forceable: true, summary: "consumer groups cannot be synced",
		remedy: "`causeway groups describe GROUP` shows the cause. Resolve it, or add `--force`.",
	}
	inexact := rule{code: status.GroupNotSynced, effect: warns, summary: "consumer groups do not resume exactly"}
	if synced.Error != "" && kind == Promote {
		f.add(failed, synced.Error)
	}
	for _, pattern := range synced.Unmatched {
		f.add(rule{code: status.GroupPatternUnmatched, effect: warns}, pattern)
	}
	for i := range synced.Groups {
		g := &synced.Groups[i]
		worst, relevant := worstResult(g, o.topics, kind == Promote)
		retriable := worst.Problem == groupsync.TargetUnavailable || worst.Problem == groupsync.CheckpointsUnavailable
		switch {
		case !relevant:
		case worst.State == groupsync.Failed && (kind == Promote || retriable):
			f.addSubject(failed, status.ScopeGroup, g.Group, worst.Reason)
		case kind == Promote && g.ActiveOnSource && hasUnread(g, o):
			f.addSubject(rule{code: status.GroupActive, effect: waits, forceable: true}, status.ScopeGroup, g.Group, "")
		case worst.State != groupsync.Exact:
			f.addSubject(inexact, status.ScopeGroup, g.Group, worst.Reason)
		}
	}
}

// hasUnread reports whether a group's offsets on the source are before the last mirrored record of a partition.
func hasUnread(g *groupsync.Group, o *observation) bool {
	return slices.ContainsFunc(g.Partitions, func(row groupsync.Partition) bool {
		c, selected := o.started(route.Partition{Topic: row.Topic, Partition: row.Partition})
		return selected && row.SourceOffset < c.SourceOffset && c.Translate(row.SourceOffset).Offset < c.TargetOffset
	})
}

// checkFailback checks that both logs still contain the cutover offsets.
func checkFailback(o *observation, promoted map[string]*promotion) *findings {
	f := &findings{}
	if source, target := f.checkSource(o, "A failback writes to the old source, so wait until it is back."), f.checkTarget(o); !source || !target {
		return f
	}
	f.checkEarlyWrites(o)
	f.checkLateCopies(o)
	recreated := rule{code: status.TopicRecreated, effect: fails}
	for _, name := range slices.Sorted(maps.Keys(promoted)) {
		switch one := promoted[name]; {
		case o.source.missing(route.Partition{Topic: name}) || one.SourceID.Differs(o.source.topics[name].ID):
			f.addTopic(recreated, name, "on the old source")
		case o.target.missing(route.Partition{Topic: one.Target}) || one.TargetID.Differs(o.target.topics[one.Target].ID):
			f.addTopic(recreated, name, "on the old target")
		default:
			if n := len(o.source.topics[name].Partitions); n > len(one.Partitions) {
				f.addTopic(rule{
					code: status.StrandedRecords, effect: warns, summary: "topics have partitions on the old source that were never mirrored",
					remedy: "The report and the export omit them. Read them with a consumer.",
				}, name, fmt.Sprintf("from partition %d on", len(one.Partitions)))
			}
			for n, c := range one.Partitions {
				p := route.Partition{Topic: name, Partition: int32(n)}
				if r, detail := failbackObstacle(c, p.Partition, o.source.of(p), o.target.of(route.Partition{Topic: one.Target, Partition: p.Partition})); r.code != "" {
					f.addPartition(r, p, detail)
				}
			}
		}
	}
	return f
}

func failbackObstacle(c cutover, n int32, source, target wire.LogOffsets) (rule, string) {
	switch {
	case c.TargetPartition != n:
		return rule{code: status.FailbackImpossible, effect: fails, summary: "partitions were mirrored to a partition with another number"}, ""
	case source.Err != nil:
		return rule{
			code: status.SourcePartitionOffline, effect: waits, summary: "partitions of the old source have no leader",
			remedy: "A failback writes to the old source, so repair it first.",
		}, source.Err.Error()
	case target.Err != nil:
		return rule{code: status.TargetPartitionOffline, effect: waits, summary: "partitions of the old target have no leader"}, target.Err.Error()
	case target.End < c.Target:
		return rule{code: status.LogTruncated, effect: fails, summary: "the old target has lost records from before the cutover"},
			fmt.Sprintf("it ends at offset %d, and the cutover is at %d", target.End, c.Target)
	case source.End < c.mirrored():
		return rule{
			code: status.LogTruncated, effect: fails, forceable: true,
			summary: "the old source has lost records that had been mirrored, or its topic was recreated",
			remedy:  "Add `--force` to copy the records after its log end offset back.",
		}, fmt.Sprintf("it ends at offset %d, and the cutover is at %d", source.End, c.mirrored())
	case target.Start > c.Target:
		return rule{
			code: status.LogTruncated, effect: fails, forceable: true,
			summary: "the old target has deleted records that were written after the cutover", remedy: "Add `--force` to continue without them.",
		}, fmt.Sprintf("offsets %d to %d", c.Target, target.Start-1)
	case source.End > c.mirrored():
		return rule{code: status.StrandedRecords, effect: warns}, fmt.Sprintf("offsets %d to %d", c.mirrored(), source.End-1)
	}
	return rule{}, ""
}
