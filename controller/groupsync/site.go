package groupsync

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/lag"
	"github.com/causeway-mirror/causeway/internal/cmdline"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
)

// A group belongs to the cluster on which it has run, and an offset that group sync has written is no evidence of a
// consumer. This file applies that rule to three kinds of groups on the target:
//
//   - A group that only the target has, and that reads a copy, is a staying group. After a cutover, it looks like an
//     application that was deployed since, and such an application must be synced. The forward direction therefore
//     commits a stay record among the group's sync records, and the reverse direction skips a group with that record. The
//     reverse direction commits none, because a drill must not hide the groups of the configured source from the readiness.
//   - A group that has not run on the source since its offsets were synced to there keeps its own offsets.
//   - A group that shares only its name with a group of the source is not changed.

// examineInterval is how often a round reads a group that only the target has, unless the state of the group changes.
const examineInterval = time.Minute

// examination is the latest time at which a round has read a group that only the target has.
type examination struct {
	listed groups.Listed
	at     time.Time
}

// stayOrigin is the origin field of a stay record.
const stayOrigin = "standby"

func (m *syncRecord) isStayRecord() bool { return m.origin == stayOrigin }

// onlyStayRecords reports whether all sync records are stay records. Any other one shows that the group has run on another
// cluster.
func onlyStayRecords(records syncRecords) bool {
	for _, record := range records {
		if !record.isStayRecord() {
			return false
		}
	}
	return true
}

// mayStay reports whether a group can get a stay record. A group that the configuration names belongs to the
// route, and an excluded group needs none.
func (r *round) mayStay(name string) bool {
	chosen := r.selection
	return !selection.OwnGroup(name) && !chosen.TooLong(name) && !chosen.Excludes(name) && !chosen.Named(name)
}

// recordStaying commits the stay records, whether or not group sync selects the groups. A failure only lets a group be
// synced after a cutover, so it is not reported.
func (r *round) recordStaying(ctx context.Context) {
	listed := r.source.err == nil && r.source.listing.Err == nil && r.target.err == nil
	if r.deps.Route.Direction != route.Forward || !listed || len(r.copied) == 0 {
		return
	}
	names := r.groupsToExamine()
	if len(names) == 0 {
		return
	}
	read := side{listing: r.target.listing}
	read.readAssignments(ctx, r.deps.Target, names)
	read.fetch(ctx, r.deps.Target, names)

	standbys := map[string]bool{}
	for name, topic := range r.deps.Mirror.Topics(slices.Collect(maps.Keys(r.copied)), nil) {
		standbys[topic.Target] = !topic.CopyOnly && !r.cutovers.Promoted[name]
	}
	topics := map[string][]string{}
	maps.DeleteFunc(read.offsets, func(name string, fetched groups.Fetched) bool {
		topics[name] = slices.DeleteFunc(read.topicsOf(name), func(topic string) bool { return !standbys[topic] })
		return fetched.Err == nil && len(topics[name]) == 0
	})
	read.fetchSyncRecords(ctx, r.deps.Target, func(string) syncRecords { return nil })

	commits := map[string]groups.Offsets{}
	for name, fetched := range read.offsets {
		if fetched.Err != nil {
			delete(r.term.examined, name)
		} else if len(read.syncRecords[name]) == 0 && onlyStayRecords(read.unsynced[name]) && !read.syncRecordsHidden {
			commits[SyncRecordGroup(name)] = r.dueStayRecords(topics[name], read.unsynced[name])
		}
	}
	maps.DeleteFunc(commits, func(_ string, records groups.Offsets) bool { return len(records) == 0 })
	for name, failures := range r.deps.Target.Commit(ctx, commits) {
		if len(failures) > 0 {
			r.deps.Log.Debug("failed to record that a group stays at its site; retrying", "group", name, "backoff", examineInterval)
		}
	}
	if ctx.Err() != nil { // a cutover has restarted the round
		clear(r.term.examined)
	}
}

// groupsToExamine returns the groups that only the target has, and that are due. It records their examination.
func (r *round) groupsToExamine() (names []string) {
	examined := r.term.examined
	maps.DeleteFunc(examined, func(name string, last examination) bool {
		return last.listed != r.target.listing.Groups[name] || r.start.Sub(last.at) >= min(examineInterval, r.term.refresh)
	})
	for name, listed := range r.target.listing.Groups {
		_, onSource := r.source.listing.Groups[name]
		_, recent := examined[name]
		if !onSource && !recent && listed.Consumes() && r.term.groups[name] == nil && r.mayStay(name) {
			examined[name] = examination{listed: listed, at: r.start}
			names = append(names, name)
		}
	}
	return names
}

// topicsOf returns the topics in which a group has members or committed offsets.
func (s *side) topicsOf(group string) []string {
	topics := slices.Clone(s.assigned[group])
	for p, committed := range s.offsets[group].Offsets {
		if !lag.IsTag(committed.Metadata) { // the progress group of a route is not a consumer
			topics = append(topics, p.Topic)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(topics)))
}

// dueStayRecords returns the stay records of a group that are missing, or that must be committed again so that they do not
// expire. Partition 0 has the stay record of a topic.
func (r *round) dueStayRecords(topics []string, stored syncRecords) groups.Offsets {
	record := syncRecord{at: r.start, cluster: digest(r.source.listing.ClusterID), origin: stayOrigin}
	due := groups.Offsets{}
	for _, topic := range topics {
		p := route.Partition{Topic: topic}
		if old := stored[p]; old == nil || old.cluster != record.cluster || r.start.Sub(old.at) >= r.term.refresh {
			due[p] = groups.Committed{Metadata: record.String()}
		}
	}
	return due
}

// findStaying sets term.staying to the groups of the source that have a stay record. A group that the target
// has too is synced like any other. The previous result applies while it cannot be read.
func (r *round) findStaying(ctx context.Context) {
	if r.deps.Route.Direction != route.Reverse || r.source.err != nil || r.target.err != nil {
		return
	}
	var names []string
	for listed := range r.source.listing.Groups {
		name, found := syncedGroup(listed)
		_, onTarget := r.target.listing.Groups[name]
		_, onSource := r.source.listing.Groups[name]
		if found && onSource && !onTarget && r.mayStay(name) {
			names = append(names, listed)
		}
	}

	staying := map[string][]string{}
	if r.source.listing.Err != nil {
		maps.Copy(staying, r.term.staying)
	}
	if len(names) > 0 {
		for listed, fetched := range r.deps.Source.Fetch(ctx, names) {
			name, _ := syncedGroup(listed)
			staying[name] = r.stayingTopics(fetched.Offsets)
			if fetched.Err != nil {
				staying[name] = r.term.staying[name]
			}
		}
	}
	maps.DeleteFunc(staying, func(name string, topics []string) bool { return len(topics) == 0 || name == r.req.Force })
	maps.DeleteFunc(r.term.groups, func(name string, _ *memory) bool { return staying[name] != nil })
	r.term.staying = staying
}

// stayingTopics returns the source topics whose stay records apply to this direction. A route to a third cluster syncs the
// group despite them.
func (r *round) stayingTopics(stored groups.Offsets) (topics []string) {
	_, records := matchSyncRecords(stored, nil, nil)
	if !onlyStayRecords(records) {
		return nil
	}
	for p, record := range records {
		if record.cluster == digest(r.target.listing.ClusterID) {
			topics = append(topics, p.Topic)
		}
	}
	slices.Sort(topics)
	return topics
}

// keepsOwnOffset reports whether a synced group has run only on the target in a partition. Its source offset then is an
// outdated copy of its own offset. An offset that is missing on the target, for example after it has expired, is still synced.
func (p *plan) keepsOwnOffset(source route.Partition, facts *situation) bool {
	if facts.force || p.hasRunOnSource(source.Topic) {
		return false
	}
	target := p.partition(source).target
	if facts.current >= 0 && facts.current < p.partition(source).targetLog.Start { // the group cannot continue there
		return false
	}
	ownOffset := facts.current >= 0 && facts.written == nil
	// A member on the target that has an outdated offset of group sync reads records again, which must be reported.
	running := p.target.reads(p.name, target.Topic) && (ownOffset || facts.current < 0 || facts.current == facts.want.offset)
	return facts.current <= facts.logEnd && (running || ownOffset && facts.current != facts.want.offset)
}

// hasRunOnSource reports whether a group has members in a source topic, or an offset that did not come from the target.
func (p *plan) hasRunOnSource(topic string) bool {
	if p.ranOnSource == nil {
		p.ranOnSource = map[string]bool{}
		for source, c := range p.memory.commits {
			if c.deletion != nil {
				continue
			}
			fromTarget := (c.synced || c.unsynced) && c.origin == p.partition(source).targetOrigin
			p.ranOnSource[source.Topic] = p.ranOnSource[source.Topic] || !fromTarget
		}
	}
	return p.ranOnSource[topic] || p.source.reads(p.name, topic)
}

// otherApplication returns the obstacle for a group whose name another application uses on the target, or the zero value.
// That application reads no topic of the route, and group sync has never seen the group in its topics.
func (p *plan) otherApplication() Result {
	if len(p.onTarget) == 0 || p.req.Force == p.name || p.target.syncRecordsHidden {
		return Result{}
	}
	own := map[string]bool{}
	for source, c := range p.memory.commits {
		if c.synced && p.isCopy(source.Topic) { // the opposite direction syncs the target's group, as between two waves
			return Result{}
		}
		own[source.Topic] = true
		own[p.topics[source.Topic].Target] = true
	}
	for target := range p.onTarget {
		record := p.target.unsynced[p.name][target]
		if own[target.Topic] || p.target.syncRecords[p.name][target] != nil || record != nil && !record.isStayRecord() {
			return Result{}
		}
	}

	topics := p.target.topicsOf(p.name)
	if len(topics) == 0 || slices.ContainsFunc(topics, func(topic string) bool { return own[topic] || p.isTargetTopic(topic) }) {
		return Result{}
	}
	force := cmdline.WithGroup(route.CommandLine(p.routeName(), "groups sync GROUP --force"), p.name)
	return resultOf(OtherApplication, fmt.Sprintf("a group with this name reads only other topics on the target, such as %s; "+
		"rename or exclude the group, or run %s if it is the same application", topics[0], force))
}

// isTargetTopic reports whether a topic of the target is the copy of a mirrored or promoted topic.
func (r *round) isTargetTopic(name string) bool {
	if r.targetTopics == nil {
		r.targetTopics = map[string]bool{}
		sources := slices.AppendSeq(slices.Collect(maps.Keys(r.copied)), maps.Keys(r.cutovers.Promoted))
		for _, topic := range r.deps.Mirror.Topics(sources, r.cutovers.Promoted) {
			r.targetTopics[topic.Target] = true
		}
	}
	return r.targetTopics[name]
}
