package failover

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
)

// effect is the severity of a finding. The constants are in ascending order.
type effect int8

const (
	warns   effect = iota // the plan reports a warning and continues
	waits                 // the plan waits until the finding is gone
	refuses               // the plan does not start; a running plan waits
	fails                 // the plan does not start; a running plan ends
)

// rule is a kind of finding. Its message has the form "problem: examples; advice".
type rule struct {
	code            Code
	effect          effect
	forceable       bool
	problem, advice string
}

// findings collects the subjects of each rule.
type findings struct {
	rules    []rule // in the order of their first occurrence
	subjects map[rule][]string
	examples map[rule][]string
}

// maxExamples is the number of subjects that a message names.
const maxExamples = 10

// add records a subject, and a detail about it. Both may be empty.
func (f *findings) add(r rule, subject, detail string) {
	if f.subjects == nil {
		f.subjects, f.examples = map[rule][]string{}, map[rule][]string{}
	}
	if !slices.Contains(f.rules, r) {
		f.rules = append(f.rules, r)
	}
	example := cmp.Or(subject, detail)
	if subject != "" {
		f.subjects[r] = append(f.subjects[r], subject)
		if detail != "" {
			example += " (" + detail + ")"
		}
	}
	if example != "" && len(f.examples[r]) < maxExamples {
		f.examples[r] = append(f.examples[r], example)
	}
}

// list returns the findings whose effect is in the range from lowest to highest, inclusive. With force, a forceable
// finding has the effect warns.
func (f *findings) list(lowest, highest effect, force bool) []Finding {
	all := []Finding{}
	for _, r := range f.rules {
		e := r.effect
		if force && r.forceable {
			e = warns
		}
		if e < lowest || e > highest {
			continue
		}
		subjects, message := f.subjects[r], r.problem
		if len(f.examples[r]) > 0 {
			message += ": " + strings.Join(f.examples[r], ", ")
		}
		if len(subjects) > maxExamples {
			message += fmt.Sprintf(" and %d more", len(subjects)-maxExamples)
		}
		if r.advice != "" && e == r.effect {
			message += "; " + r.advice
		}
		all = append(all, Finding{Code: r.code, Message: message, Subjects: subjects[:min(len(subjects), MaxSubjects)], Forceable: r.forceable})
	}
	return all
}

// checkTarget checks that the target is reachable, and that it is the cluster to which the route has written.
func (f *findings) checkTarget(o *observation) bool {
	unreachable := rule{TargetUnreachable, refuses, false, "the target cluster is unreachable", ""}
	switch {
	case o.target.err != nil:
		f.add(unreachable, "", o.target.err.Error())
	case o.route.TargetCluster != "" && o.route.TargetCluster != o.target.clusterID:
		f.add(unreachable, "", "its address leads to cluster "+o.target.clusterID+", but the route has written to cluster "+o.route.TargetCluster)
	default:
		return true
	}
	return false
}

// checkSource is like checkTarget, for the source.
func (f *findings) checkSource(o *observation, advice string) bool {
	switch {
	case o.source.err != nil:
		f.add(rule{SourceUnreachable, refuses, false, "the source cluster is unreachable", advice}, "", o.source.err.Error())
	case o.route.SourceCluster != "" && o.route.SourceCluster != o.source.clusterID:
		f.add(rule{TopicRecreated, fails, false, "the source cluster was replaced, so the recorded offsets are invalid", ""}, "",
			"its cluster ID is "+o.source.clusterID+", and the checkpoints have "+o.route.SourceCluster)
	default:
		return true
	}
	return false
}

// checkPromote checks that the target has every record of the source.
func checkPromote(o *observation) *findings {
	f := &findings{}
	if source, target := f.checkSource(o, "if it is lost, use `causeway failover`"), f.checkTarget(o); !source || !target {
		return f
	}
	for _, name := range slices.Sorted(maps.Keys(o.topics)) {
		if n, mirrored := len(o.source.topics[name].Partitions), o.topics[name].Partitions; n > int(mirrored) {
			f.add(rule{NotStarted, waits, false, "topics have partitions that are not mirrored yet", ""}, name, fmt.Sprintf("%d of %d are mirrored", mirrored, n))
		}
	}
	for _, p := range o.parts {
		if r, detail := promoteObstacle(o, p); r.code != "" {
			f.add(r, p.String(), detail)
		}
	}
	return f
}

func promoteObstacle(o *observation, p route.Partition) (rule, string) {
	status, log := o.status[p], o.source.of(p)
	c, started := o.started(p)
	switch changed, detail := logChange(o, p); {
	case status.Halted:
		return rule{PartitionHalted, fails, false, "partitions are halted", "resolve the cause, and promote again"}, status.Reason
	case changed.code != "":
		return changed, detail
	case log.Err != nil || o.target.of(o.targetOf(p)).Err != nil && started:
		return rule{Lagging, waits, false, "the log end offsets are unknown", ""}, cmp.Or(log.Err, o.target.of(o.targetOf(p)).Err).Error()
	case status.Paused && (!started || c.SourceOffset < log.End):
		return rule{PartitionPaused, refuses, false, "paused partitions have records that are not mirrored", "resume them first"}, ""
	case !started || !status.Running && !status.Paused:
		return rule{NotStarted, waits, false, "partitions are not being mirrored", ""}, status.Reason
	case c.SourceOffset < log.End:
		return rule{Lagging, waits, false, "partitions are lagging", ""}, fmt.Sprintf("%d records", log.End-c.SourceOffset)
	case status.Risk != "":
		return rule{RecordsMissing, waits, true, "the target may lack records", "resolve the cause, or add --force"}, status.Risk
	}
	return rule{}, ""
}

// logChange compares the checkpoint of a partition with both logs. The worker of an idle partition may not have noticed
// a change yet.
func logChange(o *observation, p route.Partition) (rule, string) {
	c, started := o.started(p)
	to := o.targetOf(p)
	source, target := o.source.of(p), o.target.of(to)
	recreated := rule{TopicRecreated, fails, false, "topics were deleted or recreated after their last checkpoint", ""}
	truncated := rule{LogTruncated, fails, false, "logs end before their checkpoints", ""}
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

// checkStandby warns about the partitions for which the target may lack more records than the lag shows.
func (f *findings) checkStandby(o *observation) {
	for _, p := range o.parts {
		_, started := o.started(p)
		switch changed, detail := logChange(o, p); {
		case o.status[p].Halted:
			f.add(rule{PartitionHalted, warns, false, "partitions are halted", ""}, p.String(), o.status[p].Reason)
		case changed.code != "":
			changed.effect = warns
			f.add(changed, p.String(), detail)
		case o.status[p].Paused:
			f.add(rule{PartitionPaused, warns, false, "partitions are paused", ""}, p.String(), "")
		case o.status[p].Risk != "":
			f.add(rule{RecordsMissing, warns, false, "the target may lack records", ""}, p.String(), o.status[p].Risk)
		case !started:
			f.add(rule{NotStarted, warns, false, "partitions have no checkpoint, so their records may all be missing", ""}, p.String(), "")
		}
	}
}

// checkFailover checks that the source is unreachable and that the target is reachable.
func checkFailover(o *observation) *findings {
	f := &findings{}
	if o.source.err == nil {
		f.add(rule{
			SourceReachable, refuses, true, "the source cluster is reachable",
			"use `causeway promote`, which leaves no record on the source, or add --force",
		}, "", "")
	}
	f.checkTarget(o)
	for _, name := range slices.Sorted(maps.Keys(o.topics)) {
		if o.topics[name].Target == "" {
			f.add(rule{NotStarted, refuses, false, "the target topics are unknown", "give the controller the topic mapping file"}, name, "")
		}
	}
	f.checkStandby(o)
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
			f.add(rule{
				TargetWritten, warns, false, "the target has records of other producers or duplicates before the cutover, which a failback does not copy",
				"copy the records of other producers yourself before you give up the target",
			}, p.String(), fmt.Sprintf("at least %d offsets", n))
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
			f.add(rule{SourceStillWritten, waits, forceable, "producers are still writing to the source", "stop them first"}, p.String(), "")
		}
		if log.LastStable < log.End {
			f.add(openTransaction(waits, forceable), p.String(), fmt.Sprintf("from offset %d", log.LastStable))
		}
	}
	return now.Sub(a.since) >= quiet
}

func openTransaction(e effect, forceable bool) rule {
	return rule{
		OpenTransaction, e, forceable, "source partitions have an open transaction",
		"let its producer commit or abort it, or wait for transaction.timeout.ms",
	}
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
func (f *findings) checkGroups(status *groupsync.Status, o *observation, kind Kind) {
	if status == nil {
		f.add(rule{GroupSyncOff, warns, false, "consumer group sync is off, so no group gets offsets on the target", "set route.sync.groups.include (--groups)"}, "", "")
		return
	}
	failed := rule{GroupNotSynced, waits, true, "consumer groups cannot be synced", "resolve the cause, or add --force"}
	inexact := rule{GroupNotSynced, warns, false, "consumer groups do not resume exactly", ""}
	if status.Error != "" && kind == Promote {
		f.add(failed, "", status.Error)
	}
	for _, pattern := range status.Unmatched {
		f.add(rule{GroupNotSynced, warns, false, "a group pattern has no effect", ""}, "", pattern)
	}
	for i := range status.Groups {
		g := &status.Groups[i]
		worst, relevant := worstResult(g, o.topics, kind == Promote)
		retriable := worst.Problem == groupsync.TargetUnavailable || worst.Problem == groupsync.CheckpointsUnavailable
		switch {
		case !relevant:
		case worst.State == groupsync.Failed && (kind == Promote || retriable):
			f.add(failed, g.Group, worst.Reason)
		case kind == Promote && g.ActiveOnSource && hasUnread(g, o):
			f.add(rule{
				GroupActive, waits, true, "consumer groups are still reading the source",
				"stop them or let them catch up, or add --force to let them repeat records on the target",
			}, g.Group, "")
		case worst.State != groupsync.Exact:
			f.add(inexact, g.Group, worst.Reason)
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
	if source, target := f.checkSource(o, "a failback writes to it, so wait until it is back"), f.checkTarget(o); !source || !target {
		return f
	}
	f.checkEarlyWrites(o)
	f.checkLateCopies(o)
	recreated := rule{
		TopicRecreated, fails, false, "topics were deleted or recreated after the cutover, so the cutover offsets are invalid",
		"copy such a topic completely, with a new route (`causeway routes add`)",
	}
	for _, name := range slices.Sorted(maps.Keys(promoted)) {
		switch one := promoted[name]; {
		case o.source.missing(route.Partition{Topic: name}) || one.SourceID.Differs(o.source.topics[name].ID):
			f.add(recreated, name, "on the source")
		case o.target.missing(route.Partition{Topic: one.Target}) || one.TargetID.Differs(o.target.topics[one.Target].ID):
			f.add(recreated, name, "on the target")
		default:
			if n := len(o.source.topics[name].Partitions); n > len(one.Partitions) {
				f.add(rule{StrandedRecords, warns, false, "topics have partitions on the source that were never mirrored", "the report and the export omit them"},
					name, fmt.Sprintf("from partition %d on", len(one.Partitions)))
			}
			for n, c := range one.Partitions {
				p := route.Partition{Topic: name, Partition: int32(n)}
				if r, detail := failbackObstacle(c, p.Partition, o.source.of(p), o.target.of(route.Partition{Topic: one.Target, Partition: p.Partition})); r.code != "" {
					f.add(r, p.String(), detail)
				}
			}
		}
	}
	return f
}

func failbackObstacle(c cutover, n int32, source, target wire.LogOffsets) (rule, string) {
	switch {
	case c.TargetPartition != n:
		return rule{RouteConflict, fails, false, "partitions were mirrored to a partition with another number, which cannot be reversed", ""}, ""
	case source.Err != nil || target.Err != nil:
		return rule{NotStarted, waits, false, "the log end offsets are unknown", ""}, cmp.Or(source.Err, target.Err).Error()
	case target.End < c.Target:
		return rule{LogTruncated, fails, false, "the target has lost records from before the cutover", ""},
			fmt.Sprintf("it ends at offset %d, and the cutover is at %d", target.End, c.Target)
	case source.End < c.mirrored():
		return rule{
			LogTruncated, fails, true, "the source has lost records that had been mirrored, or its topic was recreated",
			"add --force to copy the records after its log end offset back",
		}, fmt.Sprintf("it ends at offset %d, and the cutover is at %d", source.End, c.mirrored())
	case target.Start > c.Target:
		return rule{LogTruncated, fails, true, "the target has deleted records that were written after the cutover", "add --force to continue without them"},
			fmt.Sprintf("offsets %d to %d", c.Target, target.Start-1)
	case source.End > c.mirrored():
		return rule{
			StrandedRecords, warns, false, "the source has records after the cutover that the target lacks",
			"they stay on the source, and a consumer group that moves back starts at the first one that it has not read; --export-stranded saves them",
		}, fmt.Sprintf("offsets %d to %d", c.mirrored(), source.End-1)
	}
	return rule{}, ""
}

// merge adds the findings of other rules.
func (f *findings) merge(other *findings) {
	for _, r := range other.rules {
		f.add(r, "", "")
		f.subjects[r], f.examples[r] = other.subjects[r], other.examples[r]
	}
}
