package groupsync

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
)

// publish builds the status of the round, counts its failures and emits its events.
func (r *round) publish() *Status {
	term := r.term
	status := &Status{Interval: r.cfg.Interval, Round: r.start, Groups: make([]Group, 0, len(r.names))}
	status.WithoutSource = r.req.WithoutSource
	if r.cutovers.Ended {
		term.staying = nil
		term.listed = r.start
		term.unmatched = nil
	} else if r.source.err == nil && r.source.listing.Err == nil {
		term.listed = r.start
		r.checkPatterns()
	}
	for _, problem := range term.unmatched {
		status.Unmatched = append(status.Unmatched, problem.String())
	}

	for name, remembered := range term.groups {
		if _, observed := slices.BinarySearch(r.names, name); !observed { // all its topics are promoted
			remembered.moveEvidence = newMoveEvidence()
		}
	}

	status.Staying = term.staying
	status.Current = term.listed
	news := map[Problem][]Group{}
	for _, name := range r.names {
		remembered := term.groups[name]
		group, problems := r.summarize(name)
		if r.belongsToOtherRoutes(&group) {
			remembered.current = r.start
			if remembered.removed {
				status.Removed = append(status.Removed, name)
			}
			continue
		}
		if failed := cmp.Or(group.SourceFailure, group.Result); failed.State == Failed {
			r.metrics.failures.WithLabelValues(string(failed.Problem)).Inc()
		} else {
			remembered.current = r.start
		}
		if remembered.current.Before(status.Current) {
			status.Current = remembered.current
		}
		// After a switch of running clients, their former members stay on the old cluster until they expire.
		if len(r.cutovers.FailedBack) > 0 && r.start.Sub(remembered.onTargetSince) < SessionLimit {
			delete(problems, ActiveOnTarget)
		}
		for _, result := range remembered.reported.update(problems, r.start, r.cfg.Grace) {
			news[result.Problem] = append(news[result.Problem], Group{Group: name, Result: result})
		}
		status.Groups = append(status.Groups, group)
	}

	status.Error = r.reportListing(news)
	for _, problem := range slices.Sorted(maps.Keys(news)) {
		r.emit(news[problem])
	}
	r.observe(status)
	return status
}

// belongsToOtherRoutes reports whether all offsets of a group belong to other routes. During an outage of the source, the
// last known offsets decide. The group would otherwise count as never read, and block a failover.
func (r *round) belongsToOtherRoutes(group *Group) bool {
	if r.readsOnlyOtherTopics(group) {
		return true
	}
	if group.Problem != SourceUnavailable || len(group.Partitions) > 0 {
		return group.State == ""
	}
	known := r.term.groups[group.Group].commits
	for p := range known {
		if r.cutovers.Resuming[p.Topic] {
			return false
		}
	}
	return len(known) > 0
}

// readsOnlyOtherTopics reports whether a pattern such as ".*" has selected the group of another team. That group reads no
// mirrored topic, and has never been synced.
func (r *round) readsOnlyOtherTopics(group *Group) bool {
	name := group.Group
	ofRoute := func(row Partition) bool { return row.Problem != TopicNotMirrored || r.awaitsResume(&row) }
	if len(group.Partitions) == 0 || slices.ContainsFunc(group.Partitions, ofRoute) {
		return false
	}
	requested := r.selection.Named(name) || name == r.req.Force
	return !requested && len(r.target.syncRecords[name]) == 0
}

// summarize returns the status of a group, and one example for each of its problems.
func (r *round) summarize(name string) (Group, map[Problem]Result) {
	m := r.term.groups[name]
	rows := m.rows
	group := Group{
		Group:       name,
		Partitions:  rows,
		Outputs:     m.outputs,
		application: m.application,
	}
	if m.stateful() {
		group.Held = m.results.held
	}
	problems := map[Problem]Result{}
	if _, err := r.source.group(name); err != nil {
		group.SourceFailure = failure(SourceUnavailable, err)
		problems[group.SourceFailure.Problem] = group.SourceFailure
	}
	group.summarize()
	for i := range rows {
		row := &rows[i]
		normal := r.awaitsResume(row) || row.Problem == SharedPartition && row.copyOnly
		if _, seen := problems[row.Problem]; !seen && row.Problem != "" && !normal {
			problems[row.Problem] = resultOf(row.Problem, row.source().String()+": "+row.Reason)
		}
	}
	return group, problems
}

// awaitsResume reports whether a row is not synced only because its topic is in Cutovers.Resuming.
func (r *round) awaitsResume(row *Partition) bool {
	return row.Problem == TopicNotMirrored && r.cutovers.Resuming[row.Topic]
}

// reportListing returns why the groups could not all be listed. It emits an event for that failure, unless the groups
// in news report the same problem.
func (r *round) reportListing(news map[Problem][]Group) string {
	var result Result
	problems := map[Problem]Result{}
	switch {
	case r.source.err != nil:
		result = failure(SourceUnavailable, r.source.err)
	case r.source.listing.Err != nil:
		result = failure(SourceUnavailable, r.source.listing.Err)
	case r.target.err != nil:
		result = failure(TargetUnavailable, r.target.err)
	case retriable(r.target.listing.Err) != nil: // a group that runs on the target may look absent
		result = failure(TargetUnavailable, r.target.listing.Err)
	}
	if result.State != "" {
		problems[result.Problem] = result
		r.metrics.failures.WithLabelValues(string(result.Problem)).Inc()
	}
	if due := r.term.listing.update(problems, r.start, r.cfg.Grace); len(due) > 0 && news[result.Problem] == nil {
		r.deps.Events.Emit(events.Event{
			Type:     events.GroupSyncFailed,
			Severity: events.Warning,
			Message:  "failed to list the consumer groups",
			Reason:   result.Reason,
		})
	}
	return result.Reason
}

// emit emits one event for all groups that got the same problem in this round.
func (r *round) emit(affected []Group) {
	first := &affected[0]
	subject := fmt.Sprintf("consumer group %q is", first.Group)
	if len(affected) > 1 {
		subject = fmt.Sprintf("consumer group %q and %s are", first.Group, human.Plural(len(affected)-1, "other group"))
	}
	r.deps.Events.Emit(events.Event{
		Type:     events.GroupSyncFailed,
		Severity: events.Warning,
		Message:  fmt.Sprintf("%s not fully synced (%s)", subject, first.Problem),
		Reason:   first.Reason,
	})
}

// checkPatterns finds the include patterns that select no group, and emits an event for each new one. The patterns
// describe the configured source. The source of the reverse direction has only the groups that have moved so far.
func (r *round) checkPatterns() {
	if r.deps.Route.Direction == route.Reverse {
		return
	}

	names := slices.Clone(r.names)
	for name, listed := range r.source.listing.Groups {
		if listed.Consumes() || listed.Shares() { // the inventory reports a share group
			names = append(names, name)
		}
	}
	slices.Sort(names)
	problems := r.selection.Check(names)
	for _, problem := range problems {
		if !slices.ContainsFunc(r.term.unmatched, func(known selection.Problem) bool { return known.Entry == problem.Entry }) {
			r.deps.Events.Emit(events.Event{
				Type:     events.PatternMatchesNothing,
				Severity: events.Info,
				Message:  "a consumer group pattern matches nothing",
				Reason:   problem.String(),
			})
		}
	}
	r.term.unmatched = problems
}

// reported tracks the problems of a group, so that each is reported once.
type reported map[Problem]*occurrence

type occurrence struct {
	first, last time.Time
	emitted     bool
}

// update records the current problems and returns those that are now due to be reported. A problem counts as solved
// once it has been absent for the grace period. Otherwise a rebalancing group would be reported repeatedly.
func (r reported) update(problems map[Problem]Result, now time.Time, grace time.Duration) (due []Result) {
	maps.DeleteFunc(r, func(problem Problem, o *occurrence) bool {
		_, present := problems[problem]
		return !present && (!o.emitted || now.Sub(o.last) >= grace)
	})
	for problem, result := range problems {
		if r[problem] == nil {
			r[problem] = &occurrence{first: now}
		}
		o := r[problem]
		o.last = now
		if !o.emitted && !problem.Expected() && (!problem.transient() || now.Sub(o.first) >= grace) {
			o.emitted = true
			due = append(due, result)
		}
	}
	return due
}

// transient reports whether the problem is normal for a short time, during a restart or a leader election.
func (p Problem) transient() bool {
	return slices.Contains([]Problem{SourceUnavailable, TargetUnavailable, CheckpointsUnavailable, NotMirroring, LogChanged}, p)
}
