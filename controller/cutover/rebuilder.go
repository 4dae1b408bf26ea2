package cutover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/cutover/check"
	"github.com/causeway-mirror/causeway/controller/cutover/copyscan"
	"github.com/causeway-mirror/causeway/controller/cutover/plan"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/lag"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// rebuilder deletes topics on the standby and creates them again, during one attempt of a rebuild, an undo or a
// failback. It deletes only the records that the active cluster has or has compacted, and those that the plan lists
// (docs/adr/043-irreversible-changes.md).
type rebuilder struct {
	*check.Rebuild
	*rebuildTools

	try     *attempt
	owner   rebuildOwner
	copying direction // it mirrors to the standby; the dry run of a failback has none
}

// rebuildOwner is the part of a rebuild that depends on whether its topics are mirrored or promoted.
type rebuildOwner interface {
	// stop returns nil when no worker writes to the topics on the standby.
	stop(ctx context.Context, rebuild *check.Rebuild) error
	// withDefinitions returns the change that stores check.RebuiltTopic.Saved.
	withDefinitions(state *topicstate.Table, definitions map[string]*topicstate.Definition) (topicstate.Change, error)
	// mirrored describes the mirrored records, apart from the known gaps, by partition of the standby.
	mirrored(ctx context.Context, rebuild *check.Rebuild) (map[route.Partition]copyscan.Mirrored, error)
}

// adminCluster is a cluster with its admin client.
type adminCluster struct {
	*boundary.Cluster

	admin   TopicAdmin
	timeout time.Duration
}

// rebuildTools has what every rebuilder needs to compare, delete and create topics.
type rebuildTools struct {
	readTimeout   time.Duration
	createsTopics bool
	syncsConfigs  bool
	source        *boundary.Cluster
	target        *boundary.Cluster
	sourceAdmin   TopicAdmin
	targetAdmin   TopicAdmin
	own           direction
	addedHeaders  func(topic, target string) []batch.Header
	records       *topicstate.Store
	scanner       *copyscan.Scanner
	pair          *directionPair
}

// rebuildClusters returns the clusters of a rebuild. onTarget is check.Rebuild.OnTarget.
func (t *rebuildTools) rebuildClusters(onTarget bool) (standby, active adminCluster) {
	source := adminCluster{t.source, t.sourceAdmin, t.readTimeout}
	target := adminCluster{t.target, t.targetAdmin, t.readTimeout}
	if onTarget {
		return target, source
	}
	return source, target
}

func (c adminCluster) logs(ctx context.Context, topics ...string) *logscan.Snapshot {
	return logscan.Describe(ctx, c.Client, topics, c.timeout)
}

func (c adminCluster) settings(ctx context.Context, topics []string) (map[string]admin.TopicSettings, map[string]error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	return c.admin.DescribeTopicSettings(ctx, nil, topics...)
}

// readers returns the members of the groups that may read some topics. It covers the groups that the principal may describe.
func (c adminCluster) readers(ctx context.Context, topics []string) (members map[string][]groups.Member, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	listing, err := c.Groups.List(ctx)
	if err == nil {
		members, err = c.Groups.Readers(ctx, listing, topics)
	}
	if err != nil {
		return nil, fmt.Errorf("describe the consumer groups on %s: %w", c.Name, err)
	}
	return members, nil
}

// groupsAbsentFrom returns the consumer groups that have committed offsets in some topics, and that another cluster lacks,
// sorted and by topic. With an error, the result is incomplete.
func (c adminCluster) groupsAbsentFrom(ctx context.Context, other adminCluster, topics []string) (map[string][]string, error) {
	if len(topics) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	own, ownErr := c.Groups.List(ctx)
	onOther, otherErr := other.Groups.List(ctx)
	err := cmp.Or(ownErr, own.Err, otherErr, onOther.Err)
	if err != nil {
		return nil, err
	}

	var names []string
	for name, listed := range own.Groups {
		if _, onBoth := onOther.Groups[name]; !onBoth && listed.Consumes() && !selection.OwnGroup(name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	fetched := c.Groups.Fetch(ctx, names)
	found := map[string][]string{}
	for _, name := range names {
		err = cmp.Or(err, fetched[name].Err)
		for p, committed := range fetched[name].Offsets {
			reads := slices.Contains(topics, p.Topic) && !lag.IsTag(committed.Metadata) // a progress group is no consumer
			if reads && !slices.Contains(found[p.Topic], name) {
				found[p.Topic] = append(found[p.Topic], name)
			}
		}
	}
	return found, err
}

// unknownGroups warns that a list of groups may be incomplete. The inventory reports a missing ACL.
func unknownGroups(reason finding.Reason, err error) (found finding.Set) {
	if err != nil && !errclass.DeniedOrUnsupported(err) {
		reason.Remedy = reason.Case
		found.Add(reason.In(status.CaseUnreadable), "it is unknown which groups are affected: "+err.Error())
	}
	return found
}

// omitDelayed leaves out the topics that the findings so far delay.
func (r *rebuilder) omitDelayed() { r.Rebuild = r.Without(r.try.delayed()) }

// checkStandby checks that the topics can be replaced, and that no group reads them on the standby.
func (r *rebuilder) checkStandby(ctx context.Context) {
	r.try.add(check.Replaceable(r.Rebuild, r.createsTopics))
	standby, _ := r.rebuildClusters(r.OnTarget)
	if len(r.ToDelete()) == 0 {
		return
	}
	members, err := standby.readers(ctx, r.StandbyNames(r.ToDelete()))
	if err != nil {
		r.try.found.Add(finding.Of(status.StandbyInUse).In(status.CaseUnreadable), "unknown: "+err.Error())
	}
	r.try.add(check.NoConsumers(r.Rebuild, members))
}

// preview checks that the topics can return with their settings and their records, and lists the records that the
// rebuild would lose.
func (r *rebuilder) preview(ctx context.Context) {
	try := r.try
	definitions, found := try.memory.replacer.definitions(ctx, r.Rebuild)
	try.add(found)
	try.add(try.memory.replacer.previewFinish(ctx, r.Rebuild))
	_, active := r.rebuildClusters(r.OnTarget)
	settings, failed := active.settings(ctx, r.ActiveNames(r.ToDelete()))

	expiredBefore := map[string]int64{}
	deleted := map[string]string{}
	for _, name := range r.ToDelete() {
		deleted[name] = r.Topics[name].OnStandby
		if !r.syncsConfigs && definitions[name].ChangesTimestamps() {
			try.notes.AddTopic(finding.Of(status.TimestampsNotKept), name, "")
		}
		onActive := r.Topics[name].OnActive
		if failed[onActive] != nil {
			detail := "its configs cannot be read: " + failed[onActive].Error()
			try.notes.AddTopic(finding.Of(status.CopiesMayExpire).In(status.CaseUnreadable), name, detail)
			continue
		}
		own := definitions[name].EffectiveConfigs()
		try.note(check.RebuiltConfigs(name, own, settings[onActive].Effective))
		expiredBefore[name] = check.ExpiredBefore(own, settings[onActive].Effective, time.Now())
	}
	r.listUniqueRecords(ctx, expiredBefore)
	try.note(r.lostOffsets(ctx, r.OnTarget, deleted))
}

// lostOffsets names the groups that only the standby has, and whose offsets go with the deleted topics. Those offsets have
// no other copy, so the operator must accept the loss even in a requested rebuild. deleted maps the names in the plan to
// those on the standby. The plan says in any case that offsets are deleted, so a failed request is only a warning.
func (t *rebuildTools) lostOffsets(ctx context.Context, onTarget bool, deleted map[string]string) (found finding.Set) {
	standby, active := t.rebuildClusters(onTarget)
	byTopic, err := standby.groupsAbsentFrom(ctx, active, slices.Collect(maps.Values(deleted)))
	reason := finding.Of(status.TopicRebuilt).In(status.CaseOffsetsLost)
	for _, name := range slices.Sorted(maps.Keys(deleted)) {
		if names := byTopic[deleted[name]]; len(names) > 0 {
			found.AddTopic(reason, name, "groups that run only on {standby} lose their offsets: "+human.FirstNames(names))
		}
	}
	return append(found, unknownGroups(reason, err)...)
}

// listUniqueRecords adds the records that only the standby has to a new plan.
func (r *rebuilder) listUniqueRecords(ctx context.Context, expiredBefore map[string]int64) {
	try := r.try
	purpose := copyscan.ForDeletion
	if try.request.ByViewer {
		purpose = copyscan.ForViewer
	} else if try.request.DryRun {
		purpose = copyscan.ForDryRun
	}
	discard := try.request.Discard
	if discard != nil { // more copies expire every moment, so the listing would never match the export
		expiredBefore = nil
	}
	results, err := r.scan(ctx, purpose, expiredBefore)
	if plan.IsProgress(err) {
		try.found.Add(finding.Of(status.ComparingRecords), err.Error())
	} else if err != nil {
		try.found.Add(finding.Of(status.LogsNotCompared), err.Error())
	}
	delayed := try.delayed()
	try.data.Compared = err == nil && len(delayed) == 0

	var ranges []copyscan.UniqueRange
	for i := range results {
		if !delayed[results[i].Source().Topic] {
			ranges = append(ranges, results[i].Unique...)
			try.note(check.CompactedRecords(&results[i]))
		}
	}
	// The same offsets on the other cluster are other records, and old brokers have no topic IDs that would show it.
	discard = slices.DeleteFunc(slices.Clone(discard), func(listed copyscan.UniqueRange) bool {
		return !try.Plan.Active(listed.Topic) || listed.OnTarget != r.OnTarget
	})
	allowed := r.stillDiscarded(ctx, discard)
	if discard != nil {
		try.note(check.UnlistedRecords(ranges, allowed))
		ranges = discard
		allowed = check.NewDiscarded(discard, r.Rebuild)
	}
	try.data.UniqueRecords = ranges
	try.note(check.UniqueRecords(ranges, allowed))
}

// stillDiscarded is like check.NewDiscarded, but omits the offsets that a leader election has truncated since a range or an
// accepted gap was listed. The operator has not seen their present records. If that is unknown, the topic gets a finding
// that delays it.
func (r *rebuilder) stillDiscarded(ctx context.Context, listed []copyscan.UniqueRange) check.Discarded {
	standby, _ := r.rebuildClusters(r.OnTarget)
	ctx, cancel := context.WithTimeout(ctx, standby.timeout)
	defer cancel()
	onStandby := func(p route.Partition) route.Partition {
		return route.Partition{Topic: r.Topics[p.Topic].OnStandby, Partition: p.Partition}
	}

	// A request has one leader epoch for each partition, so the partitions are grouped by the next epoch of their ranges.
	allowed := check.NewDiscarded(listed, r.Rebuild)
	elected := map[int32]map[route.Partition]offsets.Checkpoint{}
	for p, ranges := range allowed {
		for _, one := range ranges {
			next := one.NextLeaderEpoch
			if !r.Deletes(p.Topic) || one.SeenIn(r.Standby.LeaderEpoch(onStandby(p))) {
				continue
			}
			if elected[next] == nil {
				elected[next] = map[route.Partition]offsets.Checkpoint{}
			}
			elected[next][onStandby(p)] = offsets.Checkpoint{Partition: p, SourceOffset: math.MaxInt64, LeaderEpoch: max(1, next) - 1}
		}
	}

	for _, next := range slices.Sorted(maps.Keys(elected)) {
		intact, failed := standby.IntactUntil(ctx, elected[next])
		for _, p := range slices.SortedFunc(maps.Keys(failed), route.Partition.Compare) {
			r.try.found.AddPartition(finding.Of(status.LogsNotCompared), elected[next][p].Partition, failed[p].Error())
		}
		for p, end := range intact {
			ranges := allowed[elected[next][p].Partition]
			for i := range ranges {
				if ranges[i].NextLeaderEpoch == next {
					ranges[i].To = min(ranges[i].To, end)
				}
			}
		}
	}
	return allowed
}

// scan compares the topics to delete with the active cluster. It returns a plan.ProgressError if that takes longer than
// Config.ReadTimeout, and the next call continues the scan. A topic that cannot be read gets a finding that delays it.
// expiredBefore holds the results of check.ExpiredBefore by topic, and may be nil.
func (r *rebuilder) scan(ctx context.Context, purpose string, expiredBefore map[string]int64) ([]copyscan.Result, error) {
	if len(r.ToDelete()) == 0 {
		return nil, nil
	}
	mirrored, err := r.owner.mirrored(ctx, r.compacted(ctx))
	if err != nil {
		return nil, err
	}

	var inputs []copyscan.Input
	for _, name := range r.ToDelete() {
		for _, p := range r.Standby.Partitions(r.Topics[name].OnStandby) {
			input := r.inputFor(name, p, mirrored[p])
			input.ExpiredBefore = expiredBefore[name]
			inputs = append(inputs, input)
		}
	}

	ctx, cancel := context.WithTimeout(ctx, r.readTimeout)
	defer cancel()
	results, err := r.scanner.Poll(ctx, purpose, inputs)
	for i := range results {
		if cause := results[i].Err; cause != nil {
			r.try.found.AddPartition(finding.Of(status.LogsNotCompared), results[i].Source(), cause.Error())
		}
	}
	return results, err
}

// compacted returns the topics to delete that both clusters are known to compact.
func (r *rebuilder) compacted(ctx context.Context) *check.Rebuild {
	standby, active := r.rebuildClusters(r.OnTarget)
	own, _ := standby.settings(ctx, r.StandbyNames(r.ToDelete())) // without the configs, more records are listed
	other, _ := active.settings(ctx, r.ActiveNames(r.ToDelete()))

	omitted := map[string]bool{}
	for name, topic := range r.Topics {
		onStandby := own[topic.OnStandby].Effective
		onActive := other[topic.OnActive].Effective
		omitted[name] = !check.CompactedAlike(onStandby, onActive)
	}
	return r.Without(omitted)
}

// inputFor describes a partition of the standby for the scanner.
func (r *rebuilder) inputFor(name string, p route.Partition, mirrored copyscan.Mirrored) copyscan.Input {
	elsewhere := func(g offsets.Gap) bool { return g.Partition != p.Partition }
	mirrored.Except = slices.DeleteFunc(slices.Concat(mirrored.Except, r.GapsOnStandby(name)), elsewhere)
	input := copyscan.Input{
		Standby:      p,
		Active:       route.Partition{Topic: r.Topics[name].OnActive, Partition: p.Partition},
		OnTarget:     r.OnTarget,
		Stranded:     slices.DeleteFunc(r.Stranded(name), elsewhere),
		Mirrored:     mirrored,
		AddedHeaders: r.addedHeaders(name, r.try.data.Topics[name].Target),
	}
	input.StandbyEpoch = r.Standby.LeaderEpoch(input.Standby)
	input.ActiveEpoch = r.Active.LeaderEpoch(input.Active)

	fromStandby := r.own
	if r.OnTarget {
		input.Transform, _ = r.own.recordHandler(name)
		fromStandby, _ = r.pair.opposite()
	}
	var fingerprint string
	if fromStandby != nil {
		input.Mirrored.Filter, fingerprint = fromStandby.recordHandler(p.Topic)
	}
	if mirrored.FilteredBy != "" && mirrored.FilteredBy != fingerprint { // the earlier filter may have dropped any record
		input.Mirrored = copyscan.Mirrored{}
	}
	return input
}

var (
	errReplacing = errors.New("waiting until the topics are deleted and created again")
	errChanged   = errors.New("comparing the topics again, because one of them has changed during the comparison")
)

// replace deletes the topics on the standby, and creates them again. A topic advances when it is empty and has its own
// settings.
func (r *rebuilder) replace(ctx context.Context) error {
	try := r.try
	definitions, found := try.memory.replacer.definitions(ctx, r.Rebuild)
	try.add(found)
	r.omitDelayed()
	if try.blocked() || len(r.Topics) == 0 {
		return nil
	}

	if err := r.stopWorkers(ctx); err != nil {
		return err
	}
	// If the plan ends early, the next plan must distinguish the new topics from those that someone else has created.
	if err := r.storeDefinitions(ctx, try.memory.replacer.newlyCreated(ctx, r.Rebuild)); err != nil {
		return err
	}
	found, err := try.memory.replacer.finish(ctx, r.Rebuild, r.copying.topicRecords())
	try.add(found)
	if err != nil {
		return err
	}

	for _, name := range r.Names() { // the plan keeps the warnings of the attempt in which a topic advances
		for _, p := range r.Standby.Partitions(r.Topics[name].OnStandby) {
			try.add(try.memory.compacted[route.Partition{Topic: name, Partition: p.Partition}])
		}
	}

	// The empty topics advance first, because a blocker of another topic would end the plan for them too.
	r.omitDelayed()
	if remaining := r.ToDelete(); len(remaining) < len(r.Topics) {
		postpone(try, remaining)
		return nil
	}
	return r.deleteCompared(ctx, definitions)
}

// postpone lets the other topics advance before some topics are compared.
func postpone(try *attempt, names []string) {
	for _, name := range names {
		try.found.AddTopic(finding.Of(status.ComparingRecords), name, "")
	}
}

// stopWorkers keeps the standby from growing during the comparison.
func (r *rebuilder) stopWorkers(ctx context.Context) error {
	if err := r.owner.stop(ctx, r.Rebuild); err != nil {
		return err
	}
	standby, _ := r.rebuildClusters(r.OnTarget)
	topics := r.StandbyNames(r.Names())
	stopped := standby.logs(ctx, topics...)
	for _, topic := range topics {
		if stopped.Empty(topic) != r.Standby.Empty(topic) { // a worker has written its first records before it stopped
			return errChanged
		}
	}
	return nil
}

// deleteCompared compares the topics that have records, and deletes them. No other function deletes such a topic.
func (r *rebuilder) deleteCompared(ctx context.Context, definitions map[string]*topicstate.Definition) error {
	try := r.try
	results, err := r.scan(ctx, copyscan.ForDeletion, nil)
	if err != nil {
		return err
	}
	allowed := r.stillDiscarded(ctx, try.data.UniqueRecords)
	byTopic := map[string][]copyscan.Result{}
	for i := range results {
		try.add(check.UnlistedRecords(results[i].Unique, allowed))
		if !try.data.Compared {
			try.memory.compacted[results[i].Source()] = check.CompactedRecords(&results[i])
		}
		name := results[i].Source().Topic
		byTopic[name] = append(byTopic[name], results[i])
	}
	r.omitDelayed()
	if try.blocked() || len(r.ToDelete()) == 0 {
		return nil
	}

	if err = r.saveDefinitions(ctx, definitions, byTopic); err != nil {
		return err
	}
	unfinished := errReplacing // the next attempt checks the result
	for _, name := range r.ToDelete() {
		if r.unchangedSince(ctx, r.Topics[name], byTopic[name]) {
			try.add(try.memory.replacer.replace(ctx, name, r.Topics[name].OnStandby, definitions[name]))
		} else {
			unfinished = errChanged
		}
	}
	return unfinished
}

// unchangedSince reads the offsets of a topic on both clusters, and reports whether the results of its partitions are
// still valid.
func (r *rebuilder) unchangedSince(ctx context.Context, topic check.RebuiltTopic, results []copyscan.Result) bool {
	standby, active := r.rebuildClusters(r.OnTarget)
	onActive := active.logs(ctx, topic.OnActive)
	onStandby := standby.logs(ctx, topic.OnStandby)
	for i := range results {
		if !results[i].StillValid(onStandby, onActive) {
			return false
		}
	}
	return len(results) > 0 && len(onStandby.Partitions(topic.OnStandby)) == len(results)
}

// saveDefinitions stores the definitions of the topics to delete.
func (r *rebuilder) saveDefinitions(
	ctx context.Context, definitions map[string]*topicstate.Definition, results map[string][]copyscan.Result,
) error {
	records, err := r.copying.topicRecords().Get(ctx, r.StandbyNames(r.ToDelete()))
	if err != nil {
		return fmt.Errorf("read which topics the route has created on the standby: %w", err)
	}

	all := map[string]*topicstate.Definition{}
	for _, name := range r.ToDelete() {
		saved := *definitions[name]
		if !saved.Deleted() { // otherwise it describes the topic that was deleted earlier
			saved.Record = records[r.Topics[name].OnStandby]
			for i := range results[name] {
				saved.Copies = append(saved.Copies, results[name][i].Copies)
			}
		}
		all[name] = &saved
	}
	return r.storeDefinitions(ctx, all)
}

func (r *rebuilder) storeDefinitions(ctx context.Context, all map[string]*topicstate.Definition) error {
	return r.records.Update(ctx, func(state *topicstate.Table) (topicstate.Change, error) {
		return r.owner.withDefinitions(state, all)
	})
}

// checkEmpty fails the plan if a producer has written to one of the new topics.
func (r *rebuilder) checkEmpty() {
	r.omitDelayed()
	for _, name := range r.ToDelete() {
		r.try.found.AddTopic(finding.Of(status.WrittenDuringRebuild), name, "")
	}
}

// fullCopySeeds returns the checkpoints with which a topic of the active cluster is copied from its log start offsets.
// They also replace the checkpoints of the known partitions that the topic no longer has.
func fullCopySeeds(active *logscan.Snapshot, topic string, knownPartitions int) (seeds []offsets.Checkpoint) {
	for n := range int32(max(knownPartitions, len(active.Partitions(topic)))) {
		seeds = append(seeds, boundary.FullCopySeed(route.Partition{Topic: topic, Partition: n}))
	}
	return seeds
}

// replacedTargets has the old IDs of the topics that a rebuild has deleted and created again on the present standby, by
// their names on the active cluster. The other topics that are missing or empty there have the zero ID.
type replacedTargets map[string]route.TopicID

func replacedTargetsOf(rebuild *check.Rebuild) replacedTargets {
	replaced := replacedTargets{}
	for _, topic := range rebuild.Topics {
		present := rebuild.Standby.Topics[topic.OnStandby].ID
		if topic.Saved.Deleted() && !present.IsZero() && topic.Saved.Created == present {
			replaced[topic.OnActive] = topic.Saved.ID
		} else if rebuild.Standby.Empty(topic.OnStandby) {
			replaced[topic.OnActive] = route.TopicID{}
		}
	}
	return replaced
}

// covers reports whether a checkpoint describes one of the deleted topics, or is the seed of an earlier attempt. The
// producer ID of any other checkpoint may come from a cluster that was replaced, and may now belong to an application.
func (r replacedTargets) covers(c *offsets.Checkpoint) bool {
	deleted := r[c.Partition.Topic]
	return !deleted.IsZero() && (c.TargetTopicID == deleted || c.IsSeed() && c.SourceOffset < 0)
}

// progressOf returns the state of a new copy that has to reach the present end of a topic of the active cluster.
func progressOf(active *logscan.Snapshot, onActive, onStandby string) *topicstate.Rebuild {
	progress := &topicstate.Rebuild{Target: onStandby}
	for _, p := range active.Partitions(onActive) {
		end := active.Of(p).LastStable
		if active.Of(p).Err != nil { // the copy is then complete when it has no lag
			end = math.MaxInt64
		}
		progress.Ends = append(progress.Ends, end)
	}
	return progress
}
