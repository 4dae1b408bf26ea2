package groupsync

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/controller/lag"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/offsets"
)

// memory is what the syncer remembers about a group between rounds.
type memory struct {
	application
	moveEvidence

	commits  map[route.Partition]commit // the last known source offsets; nil if they have never been read
	written  syncRecords                // the latest sync records that were seen, even if they no longer apply
	unsynced map[route.Partition]unsyncedRecord
	orphans  syncRecords              // of the latest round; see round.orphans
	expiring map[route.Partition]bool // the source partitions in whose copies a client may have committed; see expiry.go
	results  results
	current  time.Time   // when the group was last handled without a failure, or first seen
	assigned []string    // the topics of its members, when the group last had members on the source
	rows     []Partition // the latest result
	removed  bool        // the latest round has removed the group's last offsets
	reported reported
}

// commit is a committed offset on the source.
type commit struct {
	offset   route.Offset // route.NoOffset if the group reads the topic, but has no commit in the partition
	metadata string
	cluster  string // digest of the source cluster's ID
	topicID  string // digest of the topic's ID
	origin   string // see originOf
	synced   bool   // another route's group sync committed the offset
	beyond   bool   // the offset was beyond the log end offset when that was last known
	unsynced bool   // restoreUnsynced has recovered the offset

	deletion *deletion // nil unless the source has lost the offset; offset is then route.NoOffset
}

// side is what one round has read from one cluster.
type side struct {
	listing     groups.Listing
	err         error               // the cluster is unreachable
	assigned    map[string][]string // by group: the topics of its members
	offsets     map[string]groups.Fetched
	syncRecords map[string]syncRecords // by group: the sync records of the offsets that group sync has committed
	unsynced    map[string]syncRecords // by group: the other sync records that were read
	topics      map[string]groups.Topic
	topicsErr   error

	syncRecordsHidden bool // an ACL for the sync records is missing
}

func (s *side) list(ctx context.Context, c Cluster) {
	s.err = context.Cause(ctx)
	if s.err != nil {
		return
	}
	s.listing, s.err = c.List(ctx)
}

// readAssignments sets s.assigned. The inventory reports the errors that a retry does not fix.
func (s *side) readAssignments(ctx context.Context, c Cluster, names []string) {
	selected := groups.Listing{Groups: map[string]groups.Listed{}}
	for _, name := range names {
		if listed, exists := s.listing.Groups[name]; exists {
			selected.Groups[name] = listed
		}
	}
	if len(selected.Groups) == 0 {
		return
	}
	var err error
	s.assigned, err = c.Assigned(ctx, selected)
	s.listing.Err = cmp.Or(s.listing.Err, retriable(err))
}

func (s *side) fetch(ctx context.Context, c Cluster, names []string) {
	if s.err == nil {
		s.offsets = c.Fetch(ctx, names)
	}
}

func (s *side) describe(ctx context.Context, c Cluster, topics []string) {
	s.topicsErr = s.err
	if s.err != nil || len(topics) == 0 {
		return
	}
	s.topics, s.topicsErr = c.Topics(ctx, topics)
}

// group returns the offsets of a group.
func (s *side) group(name string) (groups.Offsets, error) {
	fetched := s.offsets[name]
	if s.err != nil {
		return fetched.Offsets, s.err
	}
	return fetched.Offsets, fetched.Err
}

// log returns the offsets of a partition's log, and false if they are unknown.
func (s *side) log(p route.Partition) (wire.LogOffsets, bool) {
	if logs := s.topics[p.Topic].Logs; int(p.Partition) < len(logs) {
		return logs[p.Partition], logs[p.Partition].Err == nil
	}
	return wire.LogOffsets{}, false
}

// round is one pass over all groups.
type round struct {
	*Syncer

	selection *selection.Groups
	req       Request
	start     time.Time

	copied            map[string]Topic // all mirrored topics
	names             []string         // the groups of this round, sorted
	source, target    side
	leaderCutOff      bool             // the source is up, but the leader cannot reach it
	topics            map[string]Topic // the mirrored topics on which the groups have offsets
	checkpoints       map[route.Partition]*offsets.Checkpoint
	loadErr           error
	dependencies      side // the topics on which new commits depend, described before the checkpoints are read
	applicationsErr   error
	syncRecordsDenied error
	originals         []string                // see consumedCopies
	sourceCounts      map[route.Partition]int // see countSources
	cutovers          Cutovers
	cutoversErr       error
	partitions        map[route.Partition]*sourcePartition // filled on demand
	latest            *sourcePartition                     // the latest result of partition
	targetTopics      map[string]bool                      // filled on demand; see isTargetTopic
	inexact           map[refinement]bool
}

// run reads both clusters, and commits the offsets that have to change.
//
// The order of the reads matters. Each log end offset is read after the committed offsets and the checkpoints, so a
// committed offset or a checkpoint beyond the log end offset is never the result of a race.
// The requests to the source use sourceCtx, which may end before ctx.
func (r *round) run(ctx, sourceCtx context.Context) {
	source := r.deps.Source
	target := r.deps.Target
	r.readCutovers(ctx)
	r.trackPromoted()
	if r.cutovers.Ended && r.req.Force == "" && len(r.req.Topics) == 0 {
		r.copied = r.deps.Mirror.Copied() // otherwise the status would wait for a round that reads these topics
		return
	}

	both(func() { r.source.list(sourceCtx, source) }, func() { r.target.list(ctx, target) })
	r.findStaying(sourceCtx)
	r.names = slices.DeleteFunc(r.candidates(), func(name string) bool { return r.term.staying[name] != nil })
	r.copied = r.deps.Mirror.Copied()
	both(func() { r.fetchSource(sourceCtx) }, func() {
		r.target.readAssignments(ctx, target, r.names)
		r.fetchTarget(ctx, r.names)
		r.readRetention(ctx)
	})
	r.names = slices.DeleteFunc(r.names, func(name string) bool { return !r.track(name) })

	r.applicationsErr = r.findApplications(sourceCtx)
	r.readLogEnds(sourceCtx)
	r.readTopics(ctx, sourceCtx)
	var sourceTopics, targetTopics []string
	for name, topic := range r.topics {
		sourceTopics = append(sourceTopics, name)
		if topic.Target != "" {
			targetTopics = append(targetTopics, topic.Target)
		}
	}

	targetTopics = slices.Compact(slices.Sorted(slices.Values(targetTopics)))
	both(
		func() { r.source.describe(sourceCtx, source, sourceTopics) },
		func() {
			r.target.describe(ctx, target, targetTopics)
			r.readTargetSources(ctx)
		},
	)
	if ctx.Err() != nil {
		return
	}

	r.leaderCutOff = r.source.topicsErr != nil && r.deps.WorkerReachesSource != nil && r.deps.WorkerReachesSource()
	r.sourceCounts = r.countSources()
	r.partitions = make(map[route.Partition]*sourcePartition, len(r.checkpoints))
	r.term.digests.limitTo(len(r.topics))
	r.inexact = map[refinement]bool{}
	plans := make(map[string]*plan, len(r.names))
	for _, name := range r.names {
		r.trackSource(name)
		r.remember(name)
		r.markDeleted(name)
		r.addUncommitted(r.term.groups[name])
		r.updateResults(name)
		plans[name] = r.plan(name)
	}

	failures := r.commit(ctx, plans)
	for name, p := range plans {
		r.metrics.commits.Add(float64(len(p.commits) - len(failures[name])))
		p.finish(failures[name])
	}
	r.commitUnsynced(ctx, plans)
	r.recordStaying(ctx)
	r.publishMaps(ctx)
	r.purgeCopies(ctx, plans)
	r.term.refiner.request(r.inexact, r.source.err == nil)
}

// fetchSource reads the groups on the source. Only the target of another route has sync records, and it also has
// lineage records.
func (r *round) fetchSource(ctx context.Context) {
	r.source.readAssignments(ctx, r.deps.Source, r.names)
	r.source.fetch(ctx, r.deps.Source, r.names)
	r.readPending(ctx)
	for name := range r.source.listing.Groups {
		if strings.HasPrefix(name, lineage.GroupPrefix) {
			r.source.fetchSyncRecords(ctx, r.deps.Source, func(string) syncRecords { return nil })
			return
		}
	}
}

func (r *round) fetchTarget(ctx context.Context, names []string) {
	r.target.fetch(ctx, r.deps.Target, names)
	r.target.fetchSyncRecords(ctx, r.deps.Target, func(group string) syncRecords {
		if m := r.term.groups[group]; m != nil {
			return m.written
		}
		return nil
	})
}

// readCutovers sets r.cutovers. After an error, the round translates no offset.
func (r *round) readCutovers(ctx context.Context) {
	if r.deps.Cutovers != nil {
		r.cutovers, r.cutoversErr = r.deps.Cutovers(ctx)
	}
}

// ignores reports whether the round leaves a topic of a group alone, because the topic is promoted.
func (r *round) ignores(group, topic string) bool {
	requested := r.req.forces(group, topic) || r.req.Force == "" && slices.Contains(r.req.Topics, topic)
	return (r.cutovers.Ended || r.cutovers.Promoted[topic]) && !requested
}

// both runs two functions concurrently.
func both(a, b func()) {
	var first sync.WaitGroup
	first.Go(a)
	b()
	first.Wait()
}

// candidates returns the groups whose offsets are read. A group that the source does not list may only have lost its
// coordinator, so the groups of earlier rounds and those on the target are included. The target may have only the sync
// records of a group.
func (r *round) candidates() []string {
	names := slices.AppendSeq(r.selection.Names(), maps.Keys(r.term.groups))
	for _, listing := range []groups.Listing{r.source.listing, r.target.listing} {
		for name, listed := range listing.Groups {
			if r.term.groups[name] == nil && listed.Consumes() && r.selection.Selects(name) {
				names = append(names, name)
			}
		}
	}
	for listed := range r.target.listing.Groups {
		if name, found := syncedGroup(listed); found && r.selection.Selects(name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// track creates or deletes the memory of a group, and reports whether the group takes part in the round.
func (r *round) track(name string) bool {
	group := r.term.groups[name]
	if group == nil {
		group = &memory{current: r.start, written: syncRecords{}, results: results{advanced: r.start}, reported: reported{}}
		group.moveEvidence = newMoveEvidence()
		group.unsynced = map[route.Partition]unsyncedRecord{}
		group.expiring = map[route.Partition]bool{}
		group.named = r.selection.Outputs(name)
		group.unknown = "its topics have not been read from the source"
	}
	read, err := r.source.group(name)
	maps.DeleteFunc(read, func(p route.Partition, c groups.Committed) bool {
		return lag.IsTag(c.Metadata) || r.ignores(name, p.Topic)
	})
	listed, exists := r.source.listing.Groups[name]
	if topics := r.source.assigned[name]; len(topics) > 0 || err == nil && !exists {
		group.assigned = slices.Compact(slices.Sorted(slices.Values(topics)))
	}
	if err != nil || name == r.req.Force {
		r.restore(name, group, err != nil && len(group.commits) == 0)
	}

	promoted, remembered := r.keptCommits(name, group, err)
	group.orphans = r.orphans(name, group)
	remembered = remembered || r.hasPendingRemoval(name, group)

	denied := r.source.err == nil && errclass.Of(err) == errclass.Authorization
	commits := len(read) > 0 || len(r.source.offsets[name].Pending) > 0
	tracked := commits || remembered || len(group.assigned) > 0 && err == nil || err != nil && (exists || denied)
	if !tracked && !promoted || exists && !listed.Consumes() {
		delete(r.term.groups, name)
		return false
	}
	r.term.groups[name] = group
	return tracked
}

// keptCommits reports whether a group has offsets in promoted topics, and whether it has offsets that the round handles
// without the source. The offsets in promoted topics stay in memory, because a repair may need them after the source is gone.
func (r *round) keptCommits(name string, group *memory, readErr error) (promoted, remembered bool) {
	for p, c := range group.commits {
		removed := c.deletion != nil && c.deletion.record.removes && len(r.target.offsets[name].Offsets) == 0
		promoted = promoted || r.cutovers.Promoted[p.Topic]
		remembered = remembered || !removed && !r.ignores(name, p.Topic) && (readErr != nil || r.cutovers.Promoted[p.Topic])
	}
	return promoted, remembered
}

// restore recovers the source offsets that the memory of a group lacks from the sync records on the target. Unless all
// is set, it recovers only those of promoted topics.
func (r *round) restore(name string, remembered *memory, all bool) {
	if !all && len(r.cutovers.Promoted) == 0 {
		return
	}
	onTarget, _ := r.target.group(name)
	wanted := func(topic string) bool { return all || r.cutovers.Promoted[topic] }
	for target, written := range r.target.syncRecords[name] {
		r.restoreRecord(remembered, written, commit{metadata: onTarget[target].Metadata}, wanted)
	}
	if all {
		r.restoreUnsynced(name, remembered)
	}
	slices.SortFunc(remembered.rows, func(a, b Partition) int { return a.source().Compare(b.source()) })
}

// restoreRecord recovers the source offset of one sync record. restored has the fields that a sync record lacks.
func (r *round) restoreRecord(remembered *memory, written *syncRecord, restored commit, wanted func(topic string) bool) {
	if r.source.err == nil && written.cluster != digest(r.source.listing.ClusterID) {
		return
	}
	remembered.streams = remembered.streams || written.streams
	restored.cluster = written.cluster
	restored.origin = written.origin
	if written.dropped {
		restored.metadata = "unknown" // it is never copied, because it has no format that is known
	}

	source := written.source
	if _, known := remembered.commits[source.partition]; known || !written.hasSource() || !wanted(source.partition.Topic) {
		return
	}
	if remembered.commits == nil {
		remembered.commits = map[route.Partition]commit{}
	}
	restored.offset = source.offset
	restored.topicID = source.topicID
	if written.removes {
		restored.deletion = &deletion{record: written}
	}
	remembered.commits[source.partition] = restored
	if written.id != "" {
		row := Partition{Topic: source.partition.Topic, Partition: source.partition.Partition, LastSync: written.at}
		remembered.rows = append(remembered.rows, row)
	}
}

// readTopics sets r.topics and r.checkpoints.
func (r *round) readTopics(ctx, sourceCtx context.Context) {
	furthest := r.furthestOffsets()
	names := map[string]bool{}
	for p := range furthest {
		names[p.Topic] = true
	}

	var onTarget map[route.Partition]route.Offset
	r.originals, onTarget = r.consumedCopies()
	for _, name := range r.originals {
		names[name] = true
	}
	r.topics = r.deps.Mirror.Topics(slices.Collect(maps.Keys(names)), r.cutovers.Promoted)
	r.countPartitions(ctx)
	for name, topic := range r.topics {
		for n := range topic.Partitions {
			p := route.Partition{Topic: name, Partition: n}
			furthest[p] = max(furthest[p], 0)
		}
	}

	parts := make([]route.Partition, 0, len(furthest))
	for p := range furthest {
		if _, mirrored := r.topics[p.Topic]; mirrored {
			parts = append(parts, p)
		}
	}
	r.loadCheckpoints(ctx, parts, func(p route.Partition, c *offsets.Checkpoint) bool {
		// A client on the target can also be ahead. With the stored checkpoint, passedCopies would take the latest copies
		// for records of the target's producers.
		target := route.Partition{Topic: r.topics[p.Topic].Target, Partition: c.TargetPartition()}
		return c.SourceOffset < furthest[p] || max(0, c.TargetOffset) < onTarget[target]
	})
	if len(r.topics) < len(names) {
		r.readLineage(sourceCtx)
		r.addCopies(sourceCtx, names)
	}
}

// furthestOffsets returns the highest offset that the round must translate or compare in each source partition.
func (r *round) furthestOffsets() map[route.Partition]route.Offset {
	count := 0
	for _, name := range r.names {
		count += len(r.source.offsets[name].Offsets)
	}
	furthest := make(map[route.Partition]route.Offset, count)
	for _, name := range r.names {
		add := func(p route.Partition, offset route.Offset) {
			if !r.ignores(name, p.Topic) {
				furthest[p] = max(furthest[p], offset)
			}
		}
		m := r.term.groups[name]
		read, err := r.source.group(name)
		for p, c := range read {
			add(p, c.Offset)
		}
		for p, c := range m.commits {
			if err != nil || r.cutovers.Promoted[p.Topic] {
				add(p, c.offset)
			}
		}
		for _, p := range r.source.offsets[name].Pending {
			add(p, 0)
		}
		for _, record := range m.orphans {
			add(record.source.partition, 0)
		}
		for _, topic := range m.assigned {
			add(route.Partition{Topic: topic}, 0)
		}
		for p, end := range m.results.ends {
			furthest[p] = max(furthest[p], end.offset)
		}
	}

	for name, topic := range r.dependencies.topics {
		for n, log := range topic.Logs {
			p := route.Partition{Topic: name, Partition: int32(n)}
			furthest[p] = max(furthest[p], log.End)
		}
	}
	return furthest
}

// countPartitions takes the partition counts that are unknown from the stored checkpoints. After an error, the round
// covers the partitions in which the groups have a known offset.
func (r *round) countPartitions(ctx context.Context) {
	if !slices.ContainsFunc(slices.Collect(maps.Values(r.topics)), func(t Topic) bool { return t.Partitions == 0 }) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, r.cfg.LoadTimeout)
	defer cancel()
	for _, p := range r.deps.Mirror.Started(ctx) {
		if topic, wanted := r.topics[p.Topic]; wanted {
			topic.Partitions = max(topic.Partitions, p.Partition+1)
			r.topics[p.Topic] = topic
		}
	}
}

// loadCheckpoints reads the checkpoints. Workers store them only every few seconds, so a consumer at the end of a
// partition is usually ahead of the stored checkpoint although the target has its records. If a checkpoint lags, the
// workers are asked to store their checkpoints first.
func (r *round) loadCheckpoints(
	ctx context.Context, parts []route.Partition, lags func(route.Partition, *offsets.Checkpoint) bool,
) {
	r.checkpoints = map[route.Partition]*offsets.Checkpoint{}
	if len(parts) == 0 {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, r.cfg.LoadTimeout)
	defer cancel()
	stored, err := r.deps.Mirror.View(ctx, parts)
	if stored != nil {
		r.checkpoints = stored
	}
	r.loadErr = err
	behind := slices.DeleteFunc(parts, func(p route.Partition) bool {
		c, found := stored[p]
		return !found || !lags(p, c)
	})
	if len(behind) == 0 {
		return
	}

	committing, stop := context.WithTimeout(ctx, r.cfg.CheckpointTimeout)
	defer stop()
	r.deps.Mirror.CommitCheckpoints(committing)
	newer, _ := r.deps.Mirror.View(ctx, behind) // after an error, the older checkpoints give earlier offsets
	maps.Copy(r.checkpoints, newer)
}

// readRetention adapts the refresh interval to the target's offset retention. If the retention cannot be read and is
// shorter than the interval, offsets can expire, and are then committed again in the next round.
func (r *round) readRetention(ctx context.Context) {
	t := r.term
	if r.target.err != nil || !t.refreshKnown.IsZero() && r.start.Sub(t.refreshKnown) < r.cfg.Refresh {
		return
	}
	retention, err := r.deps.Target.Retention(ctx)
	if ctx.Err() != nil { // the round was canceled, so the next one reads the retention
		return
	}
	t.refresh = r.cfg.Refresh
	t.refreshKnown = r.start
	if err == nil && retention > 0 {
		t.refresh = min(t.refresh, retention/3)
	} else {
		r.deps.Log.Debug("failed to read the offset retention of the target", "error", err, "refresh", t.refresh)
	}
}

// remember stores the source offsets of a group that this round has read.
func (r *round) remember(name string) {
	read, err := r.source.group(name)
	if err != nil {
		return
	}
	remembered := r.term.groups[name]
	if remembered.commits == nil {
		remembered.commits = make(map[route.Partition]commit, len(read))
	}
	maps.DeleteFunc(remembered.commits, func(p route.Partition, _ commit) bool {
		_, committed := read[p]
		return !committed && !r.cutovers.Promoted[p.Topic]
	})

	for p, committed := range read {
		c := r.partition(p).template
		c.offset = committed.Offset
		c.metadata = committed.Metadata
		if written := r.source.syncRecords[name][p]; written != nil {
			c.origin = written.origin
			c.synced = true
		}
		if log, known := r.source.log(p); known {
			c.beyond = c.offset > log.End
		} else if before, seen := remembered.commits[p]; seen && before.offset == c.offset {
			c = before
		}
		remembered.commits[p] = c
	}
}

// failure returns the result for an error of a cluster.
func failure(problem Problem, err error) Result {
	switch {
	case errors.Is(err, groups.ErrActive):
		return resultOf(ActiveOnTarget, reasonActive)
	case errclass.Of(err) == errclass.Authorization:
		problem = Unauthorized
	}
	return resultOf(problem, err.Error())
}
