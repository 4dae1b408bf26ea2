package gaps

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/revision"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// ForeignWatcher finds the records on the target that are not the one copy of a source record. They come from a
// producer that has missed a cutover, from a second deployment, or from a worker that could not avoid duplicates. It is
// safe for concurrent use.
//
// A worker notices another producer only when it writes to the same partition, which it never does if all producers have
// missed the cutover.
type ForeignWatcher struct {
	deps     Deps
	progress *progressTable

	mu       revision.Mutex                // Search depends only on the field failures
	examined map[route.Partition]candidate // what was read already
	failures map[route.Partition]searchFailure
	// unfinished has the partitions whose search had not ended at their latest observation.
	unfinished map[route.Partition]bool
	// started has the source partitions that CheckStarted has searched.
	started map[route.Partition]bool
}

// failureTolerance is how long the periodic search of a partition may fail before the status shows it. A single failure is
// normal during a rolling restart.
const failureTolerance = 30 * time.Second

// searchFailure describes the consecutive failures of the search of a partition.
type searchFailure struct {
	err      error
	since    time.Time
	reported bool
}

// candidate is a target partition that has other offsets between or after the copies.
type candidate struct {
	topic  route.TopicID
	ranges []offsets.ForeignRange
}

func (c candidate) equal(other candidate) bool {
	return c.topic == other.topic && slices.Equal(c.ranges, other.ranges)
}

// Check stores the gaps that it finds. It reads only the partitions whose offsets show that there may be one. Unless all is
// set, it omits a topic that has foreign records already, because that topic may keep growing.
//
// It never omits a compacted partition whose keys count as equal. route.readiness.ignore can hide the gap, and only a longer
// gap causes another comparison. A suspect partition is omitted, or a busy producer would keep restarting its comparison.
func (w *ForeignWatcher) Check(ctx context.Context, all bool) error {
	observed, err := w.searchTarget(ctx, all)
	if observed == nil || all { // a list of the gaps is correct without stored progress
		return err
	}

	// The progress has only completed searches, so it is stored even if another search has failed.
	saveErr := w.saveProgress(ctx, observed)
	return errors.Join(err, saveErr)
}

// searchTarget is Check without storing the progress. It returns its observation, or nil if it has made none.
func (w *ForeignWatcher) searchTarget(ctx context.Context, all bool) (observed *observe.Observation, err error) {
	finder := w.deps.Finder
	before := finder.Promotions.Table()
	mirrored, _ := w.deps.Observer.LastTopics()
	written := map[string]bool{}
	for name, known := range finder.Table.Known() {
		written[name] = !all && hasForeign(known, before.Returned[name])
	}
	for _, p := range w.incompletePartitions() { // only another search clears their condition
		written[p.Topic] = false
	}
	equal := w.deps.EqualKeys()
	topics := maps.Clone(mirrored)
	maps.DeleteFunc(topics, func(name string, topic observe.Topic) bool {
		isStandby := topic.Target != "" && before.Promoted[name] == nil && !w.deps.Busy(name)
		return !isStandby || written[name] && len(equal[name]) == 0
	})
	if len(topics) == 0 {
		return observed, nil
	}

	observed, err = w.deps.Observer.Logs(ctx, topics, observe.TargetOnly)
	if err != nil {
		return nil, err
	}
	return observed, w.examineExcept(ctx, observed, failureTolerance, func(p route.Partition) bool {
		return written[p.Topic] && !slices.Contains(equal[p.Topic], p.Partition)
	})
}

// CheckStarted searches the target if a verdict on an observation cannot wait for the periodic search. The partitions
// concerned have no valid earlier result, so Search reports their failures at once. Only the periodic search retries.
func (w *ForeignWatcher) CheckStarted(ctx context.Context, observed *observe.Observation) error {
	due := w.dueBeforeVerdict(observed)
	if len(due) == 0 {
		return nil
	}
	searched, err := w.searchTarget(ctx, false)
	if errors.Is(ctx.Err(), context.Canceled) {
		return ctx.Err()
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	failed := map[route.Partition]error{}
	for _, p := range due {
		target := observed.TargetOf(p)
		w.started[p] = true
		cause := cmp.Or(w.failures[p].err, err)
		if searched != nil && searched.Selects(p.Topic) { // the search skips a partition without offsets
			cause = cmp.Or(cause, searched.Target.Err, searched.Target.Offline(target))
		}
		if cause != nil {
			failed[p] = cause
		}
	}
	w.addFailuresLocked(failed, 0)
	return err
}

// dueBeforeVerdict returns the partitions that are mirroring for the first time in this term, because the target may have
// changed while no leader was running.
func (w *ForeignWatcher) dueBeforeVerdict(observed *observe.Observation) (due []route.Partition) {
	w.mu.LockKeepingRevision()
	defer w.mu.Unlock()
	for _, p := range observed.Partitions {
		target := observed.TargetOf(p)
		if observed.Reported(p).State != status.StateMirroring || observed.Target.Of(target).Err != nil {
			continue
		}
		if !w.started[p] {
			due = append(due, p)
		}
	}
	return due
}

// LoadProgress reads how far the earlier leaders have searched.
func (w *ForeignWatcher) LoadProgress(ctx context.Context) error { return w.progress.load(ctx) }

func (w *ForeignWatcher) saveProgress(ctx context.Context, observed *observe.Observation) error {
	mirrored, _ := w.deps.Observer.LastTopics()
	if err := w.progress.prune(ctx, mirrored); err != nil {
		return err
	}

	parts := func(yield func(boundary.CutPartition) bool) {
		for _, p := range observed.Partitions {
			if describesTarget(observed, p) && !yield(observed.Cut(p)) {
				return
			}
		}
	}
	return w.progress.save(ctx, parts, func(target route.Partition) route.Offset { return observed.Target.Of(target).Start })
}

// Examine is like Check, for the topics of an observation that has just been made. Search reports its failures at once.
func (w *ForeignWatcher) Examine(ctx context.Context, observed *observe.Observation) error {
	return w.examineExcept(ctx, observed, 0, func(route.Partition) bool { return false })
}

func (w *ForeignWatcher) examineExcept(
	ctx context.Context, observed *observe.Observation, tolerance time.Duration, omitted func(route.Partition) bool,
) error {
	// The workers are read after the logs, so that they have seen the acknowledgements of their own records.
	verdict, err := w.deps.Observer.Workers(ctx)
	if err != nil {
		return err
	}
	observed = observed.WithStatus(verdict, time.Now())

	candidates := candidatesOf(observed)
	maps.DeleteFunc(candidates, func(p route.Partition, _ candidate) bool { return omitted(p) })
	searched := slices.Collect(maps.Keys(candidates))
	unread, err := w.findForeign(ctx, observed, candidates)
	failed := map[route.Partition]error{}
	if tolerance > 0 && err == nil { // a promote tolerates no failure, and does not wait for long ranges
		searched = slices.DeleteFunc(searched, func(p route.Partition) bool { return unread[p] != nil })
		maps.Copy(failed, w.searchLongRanges(ctx, observed, searched))
	}
	maps.Copy(failed, unread)
	if err != nil {
		for p := range candidates {
			failed[p] = err
		}
	}

	if errors.Is(ctx.Err(), context.Canceled) { // a canceled command shows nothing about the target
		return ctx.Err()
	}
	w.setFailures(observed, failed, tolerance)
	return err
}

// searchLongRanges continues the search of partitions whose short ranges findForeign has covered. It returns the errors by
// source partition.
func (w *ForeignWatcher) searchLongRanges(
	ctx context.Context, observed *observe.Observation, partitions []route.Partition,
) map[route.Partition]error {
	var due []boundary.CutPartition
	from := map[route.Partition]boundary.Searched{}
	for _, p := range partitions {
		if !describesTarget(observed, p) {
			continue
		}
		part := observed.Cut(p)
		end := part.SearchEnd(observed.Target)
		from[p] = w.progress.of(&part.Checkpoint).Searched
		if len(part.Unsearched(observed.Target.Of(part.Target).Start, from[p])) > 0 {
			due = append(due, part)
			continue
		}
		// When the offset map joins these entries later, the resulting range needs no search.
		w.progress.change(&part.Checkpoint, func(row *progress) { row.Searched = end })
	}
	if len(due) == 0 {
		return nil
	}

	steps, failed := w.deps.Finder.Target.ContinueSearch(ctx, due, observed.Target, from)
	for i := range due {
		p := due[i].Checkpoint.Partition
		if failed[p] != nil {
			continue
		}
		stored, err := w.storeStep(ctx, observed, steps[p], p.Topic)
		if err != nil {
			failed[p] = err
		} else if stored {
			w.progress.change(&due[i].Checkpoint, func(row *progress) { row.Searched = steps[p].Searched })
		}
	}
	return failed
}

// storeStep stores the gaps of a step. stored is false if store has omitted the topic. The progress must then not advance,
// or no search would find those gaps again.
func (w *ForeignWatcher) storeStep(
	ctx context.Context, observed *observe.Observation, step boundary.SearchStep, topic string,
) (stored bool, err error) {
	if len(step.Gaps) == 0 {
		return true, nil
	}
	found := map[string][]offsets.Gap{topic: step.Gaps}
	omitted, err := w.store(ctx, observed, found)
	return err == nil && len(omitted) == 0, err
}

// remaining describes the work that later checks must do for a partition, or returns "".
func (w *ForeignWatcher) remaining(observed *observe.Observation, p route.Partition) string {
	if !describesTarget(observed, p) {
		return ""
	}
	part := observed.Cut(p)
	searched := w.progress.of(&part.Checkpoint).Searched
	var count route.Offset
	for _, r := range part.Unsearched(observed.Target.Of(part.Target).Start, searched) {
		count += r.To - r.From
	}
	if count > 0 {
		return fmt.Sprintf("the search for records of other producers is incomplete (offsets left: %d)", count)
	}
	return ""
}

func (w *ForeignWatcher) incompletePartitions() []route.Partition {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.AppendSeq(slices.Collect(maps.Keys(w.failures)), maps.Keys(w.unfinished))
}

// setFailures replaces the failures of the observed topics.
func (w *ForeignWatcher) setFailures(observed *observe.Observation, failed map[route.Partition]error, tolerance time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if observed.Status.Route.CutOffFrom() == "" { // during an outage, the search skips the partitions
		maps.DeleteFunc(w.failures, func(p route.Partition, _ searchFailure) bool {
			return observed.Selects(p.Topic) && failed[p] == nil
		})
	}
	w.addFailuresLocked(failed, tolerance)
}

func (w *ForeignWatcher) addFailuresLocked(failed map[route.Partition]error, tolerance time.Duration) {
	for p, err := range failed {
		failure, repeated := w.failures[p]
		if !repeated {
			failure.since = time.Now()
		}
		failure.err = err
		failure.reported = failure.reported || time.Since(failure.since) >= tolerance
		w.failures[p] = failure
	}
}

// Search returns the parts of an observation that the searches have not covered. It does no I/O.
func (w *ForeignWatcher) Search(observed *observe.Observation) observe.Search {
	search := observe.Search{}
	for _, p := range observed.Partitions {
		if text := w.remaining(observed, p); text != "" {
			search[p] = text
		}
	}

	w.mu.LockKeepingRevision()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.unfinished, func(p route.Partition, _ bool) bool { return observed.Selects(p.Topic) })
	for p := range search {
		w.unfinished[p] = true
	}
	for p, failure := range w.failures {
		if failure.reported {
			search[p] = failure.err.Error()
		}
	}
	return search
}

// SearchRevision returns a number that grows whenever Search may have another result for the same observation.
func (w *ForeignWatcher) SearchRevision() uint64 {
	return w.mu.Revision() + w.progress.mu.Revision()
}

// store adds gaps, by source topic. The observation is from before their records were read. It omits the topics whose
// applications a cutover may have moved since then.
func (w *ForeignWatcher) store(
	ctx context.Context, observed *observe.Observation, found map[string][]offsets.Gap,
) (omitted map[string]bool, err error) {
	SetLeaderEpochs(observed, found)
	before := observed.Promotions
	finder := w.deps.Finder
	omitted = map[string]bool{}
	err = finder.Promotions.Update(ctx, func(now *topicstate.Table) (topicstate.Change, error) {
		for name := range found {
			if cmp.Or(before.Promoted[name], now.Promoted[name]) != nil || now.Returned[name] != before.Returned[name] {
				omitted[name] = true
				delete(found, name)
			}
		}
		return topicstate.Change{}, finder.Table.Add(ctx, found)
	})
	return omitted, err
}

// findForeign stores the gaps of the candidates, and returns the errors of single partitions.
func (w *ForeignWatcher) findForeign(
	ctx context.Context, observed *observe.Observation, candidates map[route.Partition]candidate,
) (map[route.Partition]error, error) {
	finder := w.deps.Finder
	unread := w.toRead(observed, candidates)
	if len(unread) == 0 {
		return map[route.Partition]error{}, nil
	}
	found, failed, err := finder.FindForeign(ctx, finder.Target, observed.Target, unread)
	if err != nil {
		return nil, err
	}

	omitted, err := w.store(ctx, observed, found)
	if err != nil {
		return nil, err
	}

	maps.DeleteFunc(candidates, func(p route.Partition, _ candidate) bool { // a later check must read these
		log := observed.Target.Of(observed.TargetOf(p))
		return failed[p] != nil || omitted[p.Topic] || log.LastStable < log.End
	})
	w.mu.Lock()
	defer w.mu.Unlock()
	w.examined = candidates
	return failed, nil
}

// toRead returns the target partitions of the candidates that have changed.
func (w *ForeignWatcher) toRead(
	observed *observe.Observation, candidates map[route.Partition]candidate,
) map[route.Partition]route.Partition {
	w.mu.Lock()
	defer w.mu.Unlock()
	unread := map[route.Partition]route.Partition{}
	for p, now := range candidates {
		if !w.examined[p].equal(now) {
			unread[p] = observed.TargetOf(p)
		}
	}
	return unread
}

// describesTarget reports whether the checkpoint of a partition describes the observed target log.
func describesTarget(observed *observe.Observation, p route.Partition) bool {
	_, started := observed.Started(p)
	return started && !observed.TargetLost(p) && observed.Target.Of(observed.TargetOf(p)).Err == nil
}

func candidatesOf(observed *observe.Observation) map[route.Partition]candidate {
	candidates := map[route.Partition]candidate{}
	for _, p := range observed.Partitions {
		part := observed.Cut(p)
		log := observed.Target.Of(part.Target)
		if !describesTarget(observed, p) || !part.Checkpoint.HasProducerID() {
			continue
		}
		end, searchable := endOfCopies(observed, &part)
		if !searchable {
			continue
		}

		ranges := part.ForeignRanges(log.Start)
		if end >= 0 && log.End > end {
			ranges = append(ranges, offsets.ForeignRange{From: end, To: log.End})
		}
		if len(ranges) > 0 {
			candidates[p] = candidate{topic: part.Checkpoint.TargetTopicID, ranges: ranges}
		}
		if p.Partition == 0 {
			maps.Copy(candidates, additionalPartitions(observed, p.Topic))
		}
	}
	return candidates
}

// additionalPartitions returns the candidates among the partitions that only the target topic has. No worker writes to
// them, and route.readiness.ignore can hide that they exist.
func additionalPartitions(observed *observe.Observation, name string) map[route.Partition]candidate {
	topic := observed.Topics[name]
	mirrored := max(topic.Partitions, int32(len(observed.Status.Of(name)))) // the topic may just have grown
	candidates := map[route.Partition]candidate{}
	for _, p := range observed.Target.Partitions(topic.Target) {
		log := observed.Target.Of(p)
		if p.Partition >= mirrored && log.Err == nil && log.Start < log.End {
			candidates[route.Partition{Topic: name, Partition: p.Partition}] = candidate{
				topic:  observed.Target.Topics[topic.Target].ID,
				ranges: []offsets.ForeignRange{{From: log.Start, To: log.End}},
			}
		}
	}
	return candidates
}

// endOfCopies returns the target offset after the last known copy, and whether later records count as foreign now.
//
// During an outage of the source, the applications may move before the failover, and a failback copies their records.
// The search therefore needs evidence that the source is up: a worker fetches the partition, or a promote has read its
// offsets. A paused or halted partition has only the probes of the cluster.
func endOfCopies(observed *observe.Observation, part *boundary.CutPartition) (end route.Offset, searchable bool) {
	p := part.Checkpoint.Partition
	reported := observed.Reported(p)
	halted := haltedBySource(reported)
	probed := (halted || reported.State == status.StatePaused) && observed.Status.Route.CutOffFrom() == ""
	sourceUp := reported.State == status.StateMirroring || observed.Source.Of(p).Err == nil || probed
	if observe.Sending(reported) {
		return reported.TargetEnd, sourceUp || part.Returned != nil
	}
	current := (halted || reported.Halt() == nil) && !part.Checkpoint.Padding.Active()
	return part.Checkpoint.TargetOffset, sourceUp && current
}

// haltedBySource reports whether the source log or one of its records has halted a partition. The checkpoint then still
// describes the target. The search must not wait for the reset, which can remove the earlier copies from the offset map.
func haltedBySource(reported *status.Partition) bool {
	halt := reported.Halt()
	return halt != nil && slices.Contains([]status.Code{
		status.SourceTruncated, status.SourceDiverged, status.SourceTopicRecreated,
		status.RecordTooLarge, status.RecordRejected, status.BatchCorrupt,
	}, halt.Code)
}

// hasForeign reports whether other producers have written to the target since the direction has started, and whether
// that is not accepted. since may be nil.
func hasForeign(known []offsets.Gap, since *boundary.Returned) bool {
	return slices.ContainsFunc(known, func(g offsets.Gap) bool {
		return g.OnTarget && g.Kind == offsets.GapForeign && g.Accepted.IsZero() && g.To > since.Start(g.TopicID, g.Partition)
	})
}
