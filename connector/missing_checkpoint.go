package connector

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// A partition without a checkpoint is new, or its checkpoint was lost. Starting a lost one as if it were new would copy
// the whole partition again, or skip records with `start: latest`. The evidence for a loss is read from the target at
// every start, so a restart does not lift the halt (docs/adr/019).

// noCheckpoint stands in for the checkpoint of a partition in pair.missing. It is never stored.
func noCheckpoint(p route.Partition) offsets.Checkpoint {
	return offsets.Checkpoint{
		Partition: p, SourceOffset: route.NoOffset, TargetOffset: route.NoOffset, ProducerID: -1, ProducerEpoch: -1, LeaderEpoch: -1, Clean: true,
	}
}

// markMissing records that a partition must not start as a new one, and why.
func (t *pair) markMissing(known map[route.Partition]offsets.Checkpoint, p route.Partition, why error) {
	if t.missing == nil {
		t.missing = map[route.Partition]error{}
	}
	t.missing[p], known[p] = why, noCheckpoint(p)
}

// missingCheckpointError halts a partition whose checkpoint is missing, and lists the ways out.
func missingCheckpointError(p route.Partition, why error) error {
	return &haltError{fmt.Errorf("%w. Restore the state directory or the ZooKeeper nodes, or start with `--start target` to resume after "+
		"the target's last record, or run `causeway partitions reset --topic %s --partition %d --to target|earliest|latest|OFFSET`",
		why, p.Topic, p.Partition)}
}

// targetHasCopyError is the reason why a partition without a checkpoint is not new. It matches offsets.ErrMissing.
type targetHasCopyError struct{ text string }

func (e *targetHasCopyError) Error() string { return e.text }

// Is makes errors.Is(err, offsets.ErrMissing) true.
func (*targetHasCopyError) Is(target error) bool { return target == offsets.ErrMissing }

// newPartition is a partition without a checkpoint.
type newPartition struct {
	*partition

	written bool // records were written to its target partition
	skips   bool // route.start would skip records of its source partition
}

// findLostCheckpoints marks those partitions as missing that have no checkpoint but are not new. It returns errSearching
// until all searches have finished.
func (c *Connector) findLostCheckpoints(ctx context.Context, t *pair, parts []newPartition, known map[route.Partition]offsets.Checkpoint) error {
	lost := func(p newPartition, evidence string) {
		t.markMissing(known, p.source, &targetHasCopyError{fmt.Sprintf("%s has no checkpoint, but %s", p.source, evidence)})
	}
	var searched []newPartition
	for _, p := range parts {
		switch {
		case p.written && c.cfg.Start == StartTarget:
			lost(p, "its target partition was written to")
		case p.written: // all searches run at the same time
			searched = append(searched, p)
			c.startSearch(ctx, t, p.partition, searchEvidence, func(ctx context.Context, s *targetSearcher) (searchResult, error) {
				return s.evidence(ctx, !p.skips) // an operator who skips records may be taking over from another mirror
			})
		}
	}
	var unfinished error
	for _, p := range searched {
		result, err := awaitSearch(ctx, t, p.partition, searchEvidence)
		if err != nil {
			unfinished = err
		} else if result.evidence != "" {
			lost(p, result.evidence)
		}
	}
	// A partition that was idle has left no records on the target, but it would skip those that arrived after the loss.
	for _, p := range parts {
		if !p.skips || t.missing[p.source] != nil {
			continue
		}
		producers, err := c.topicProducers(ctx, t)
		if err != nil {
			return err
		}
		if producers.predatesStore {
			lost(p, "the route's marker on the target shows that the topic was mirrored before, and route.start would skip records")
		}
	}
	return unfinished
}

// topicProducers loads the topic's producer IDs once for each attempt to start the topic.
func (c *Connector) topicProducers(ctx context.Context, t *pair) (knownProducers, error) {
	t.searches.once.Do(func() { t.searches.producers, t.searches.err = c.loadProducers(ctx, t) })
	return t.searches.producers, t.searches.err
}

// resume returns the checkpoint from which a partition starts if no reset is waiting.
func (c *Connector) resume(ctx context.Context, t *pair, p *partition, at offsets.Checkpoint) (offsets.Checkpoint, error) {
	why := t.missing[p.source]
	switch {
	case why == nil:
		return c.continueFrom(ctx, t, at, p.anew)
	case c.cfg.Start != StartTarget:
		return at, missingCheckpointError(p.source, why)
	}
	next, err := c.afterTarget(ctx, t, p, at)
	if unmatched, ok := errors.AsType[*NoMatchError](err); ok {
		return at, &haltError{fmt.Errorf("%w, and `--start target` failed: %w", why, unmatched)}
	}
	if err == nil {
		next, err = c.overrideEpoch(ctx, t, at, next)
	}
	if err != nil {
		return at, err
	}
	c.deps.Events.Emit(events.Of(p.source, events.CheckpointOverridden, events.Info, "resumed after the last record of the target partition").
		Range(next.SourceOffset, next.SourceOffset).Because("the partition had no checkpoint and route.start is target"))
	return next, nil
}

// afterTarget returns a checkpoint, without its new epoch yet, that resumes after the last record of the target partition.
// It returns errSearching while the logs are being read, and a *NoMatchError if the source has no single matching record.
func (c *Connector) afterTarget(ctx context.Context, t *pair, p *partition, at offsets.Checkpoint) (offsets.Checkpoint, error) {
	c.startResumeSearch(ctx, t, p, at)
	result, err := awaitSearch(ctx, t, p, searchResume)
	if err != nil {
		return at, err
	}
	p.searches[searchResume] = nil // the target may change, so a position is used only once
	next := c.repositioned(t, at, result.resume, result.targetEnd)
	if _, shared := t.align.Target(p.source.Partition); at.ProducerID < 0 && result.ours && !shared {
		// A newer epoch of the lost checkpoint's producer ID fences every worker and every backup that still has that checkpoint.
		next.ProducerID, next.ProducerEpoch = result.tail.ProducerID, result.tail.ProducerEpoch
		seen, _, err := c.targetEpoch(ctx, t, next)
		if err != nil {
			return at, fmt.Errorf("target: %w", err)
		}
		next.ProducerEpoch = max(next.ProducerEpoch, seen)
	}
	return next, nil
}

// startResumeSearches lets the searches of `start: target` run at the same time for all partitions of a topic.
func (c *Connector) startResumeSearches(ctx context.Context, t *pair) {
	for _, p := range t.parts {
		if c.cfg.Start == StartTarget && t.missing[p.source] != nil {
			c.startResumeSearch(ctx, t, p, noCheckpoint(p.source))
		}
	}
}

func (c *Connector) startResumeSearch(ctx context.Context, t *pair, p *partition, at offsets.Checkpoint) {
	c.startSearch(ctx, t, p, searchResume, func(ctx context.Context, s *targetSearcher) (searchResult, error) {
		if at.ProducerID >= 0 {
			s.ours[at.ProducerID] = true
		}
		return s.resumePosition(ctx)
	})
}

// NoMatchError reports that the last record of a target partition does not identify one position in the source.
type NoMatchError struct {
	Source, Target route.Partition
	Reason         string
}

// Error names both partitions, the reason and what to do.
func (e *NoMatchError) Error() string {
	return fmt.Sprintf("cannot find the last record of target partition %s in source partition %s: %s. Restore the state, or choose "+
		"an offset with `causeway partitions reset --topic %s --partition %d --to OFFSET`", e.Target, e.Source, e.Reason, e.Source.Topic, e.Source.Partition)
}

// Limits of the searches for evidence, in bytes. They run at the first start of every partition whose target is not empty.
const (
	producerSearchBytes  = 64 << 20
	timestampSearchBytes = 4 << 20 // the search starts at the record's timestamp
	contentSearchBytes   = 64 << 20
)

// targetSearcher compares the end of one target partition with its source partition.
type targetSearcher struct {
	from, to route.Partition
	source   logscan.Source
	// target includes the records after an open transaction. committed ends at the last stable offset and omits aborted
	// records; it is searched for the records of another mirror, which may have used transactions.
	target, committed logscan.Log
	// ours are the producer IDs with which this route may have written the source partition's records, and others those with
	// which it writes other source partitions into the same target partition.
	ours, others map[int64]bool
	// stateLost is set if the route's marker on the target has a producer ID that the store does not know.
	stateLost bool
	// twoWay is set if another route copies the target's records to the source (loops: drop). Equal records then prove nothing.
	twoWay bool
}

// searchResult is what a targetSearcher has found.
type searchResult struct {
	tail      logscan.Tail
	ours      bool   // the tail has a producer ID of this route
	evidence  string // why the target already has a copy of the source partition; empty if it has none
	resume    route.Offset
	targetEnd route.Offset
}

// newSearcher opens both logs and collects the route's producer IDs. It may run concurrently with the control loop, so it
// reads only the fields of t that do not change after the partitions are aligned.
func (c *Connector) newSearcher(ctx context.Context, t *pair, p route.Partition) (*targetSearcher, error) {
	s := &targetSearcher{from: p, to: t.targetOf(p), ours: map[int64]bool{}, others: map[int64]bool{}, twoWay: c.cfg.DropLoops}
	producers, err := c.topicProducers(ctx, t)
	marked, stored := producers.marked, producers.stored
	if err != nil {
		return nil, err
	}
	_, shared := t.align.Target(p.Partition)
	if shared {
		s.others = stored
	} else {
		maps.Copy(s.ours, stored)
	}
	for _, id := range marked {
		if !stored[id] {
			s.ours[id], s.stateLost = true, true
		}
	}
	s.source.Records = t.topic.Records
	if s.source.Log, err = logscan.Open(ctx, c.source, p, c.cfg.Isolation == ReadCommitted); err != nil {
		return nil, fmt.Errorf("source: %w", err)
	}
	if s.committed, err = logscan.Open(ctx, c.target, s.to, true); err == nil {
		s.target, err = logscan.Open(ctx, c.target, s.to, false)
	}
	if err != nil {
		return nil, fmt.Errorf("target: %w", err)
	}
	return s, nil
}

// knownProducers are the producer IDs with which a route writes one topic.
type knownProducers struct {
	marked []int64        // according to the route's loop marker on the target
	stored map[int64]bool // according to the store: the route's own ID and those of the topic's checkpoints
	// predatesStore is set if the marker has a producer ID that was not taken with the present state. A checkpoint that
	// was recovered adopts such an ID, but never in epoch 0.
	predatesStore bool
}

func (c *Connector) loadProducers(ctx context.Context, t *pair) (knownProducers, error) {
	// A producer ID is stored in a checkpoint before it is added to the marker, so the marker must be read first. Markers are
	// optional. Loop detection has read them before a new partition starts, or has reported why it could not.
	marked := c.admin.loops.Producers(t.topic.Source)
	r, err := c.deps.Store.Route(ctx)
	if err != nil {
		return knownProducers{}, fmt.Errorf("load route: %w", err)
	}
	checkpoints, err := c.deps.Store.Load(ctx, t.sourcePartitions())
	if err != nil && !errors.Is(err, offsets.ErrCorrupt) { // a corrupt or missing checkpoint is reported by its own partition
		return knownProducers{}, fmt.Errorf("load checkpoints: %w", err)
	}
	stored, taken := map[int64]bool{r.ProducerID: true}, map[int64]bool{r.ProducerID: true}
	for _, at := range checkpoints {
		stored[at.ProducerID] = true
		taken[at.ProducerID] = taken[at.ProducerID] || at.ProducerEpoch == 0
	}
	delete(stored, -1)
	predatesStore := slices.ContainsFunc(marked, func(id int64) bool { return !taken[id] })
	return knownProducers{marked: marked, stored: stored, predatesStore: predatesStore}, nil
}

// last finds the last record that this route wrote or, if there is none, the last record of any other writer.
func (s *targetSearcher) last(ctx context.Context) (result searchResult, err error) {
	result.targetEnd = s.target.End
	if len(s.ours) > 0 {
		limit := int64(producerSearchBytes)
		if s.stateLost {
			limit = logscan.Unlimited
		}
		result.tail, err = s.target.Tail(ctx, func(id int64) bool { return s.ours[id] }, limit)
		result.ours = result.tail.Found
	}
	if err == nil && !result.ours && !s.twoWay {
		result.tail, err = s.committed.Tail(ctx, func(id int64) bool { return !s.others[id] }, producerSearchBytes)
	}
	if err != nil {
		return result, fmt.Errorf("target: %w", err)
	}
	return result, nil
}

// evidence looks for records that this route wrote. The marker that names its producer IDs can expire or be unreadable, and
// the route may have been renamed. With byContent, a last record that is also in the source therefore counts too.
func (s *targetSearcher) evidence(ctx context.Context, byContent bool) (searchResult, error) {
	result, err := s.last(ctx)
	if err != nil || !result.tail.Found {
		return result, err
	}
	if result.ours {
		result.evidence = fmt.Sprintf("target partition %s has records that this route wrote, up to offset %d (producer ID %d)",
			s.to, result.tail.Offset, result.tail.ProducerID)
		return result, nil
	}
	if !byContent {
		return result, nil
	}
	limit := int64(timestampSearchBytes)
	if !result.tail.IdentifiedByTimestamp() {
		limit = contentSearchBytes
	}
	match, err := s.source.Locate(ctx, result.tail, limit)
	if err != nil {
		return result, fmt.Errorf("source: %w", err)
	}
	if match.Confirmed {
		result.evidence = fmt.Sprintf("target partition %s already has a copy of its records: target offset %d equals source offset %d",
			s.to, result.tail.Offset, match.After-1)
	}
	return result, nil
}

// resumePosition finds the source offset after the target's last record.
func (s *targetSearcher) resumePosition(ctx context.Context) (searchResult, error) {
	result, err := s.last(ctx)
	if err != nil {
		return result, err
	}
	noMatch := func(format string, args ...any) error {
		return &NoMatchError{Source: s.from, Target: s.to, Reason: fmt.Sprintf(format, args...)}
	}
	if s.target.End == 0 {
		result.resume = s.source.Start
		return result, nil
	}
	if !result.tail.Found {
		return result, noMatch("the target partition, which ends at offset %d, has no record that could be a copy", s.target.End)
	}
	match, err := s.source.Locate(ctx, result.tail, logscan.Unlimited)
	switch {
	case err != nil:
		return result, fmt.Errorf("source: %w", err)
	case match.Count == 0:
		return result, noMatch("no source record equals target offset %d; the source may have deleted it, or another producer wrote it", result.tail.Offset)
	case match.Count > 1:
		return result, noMatch("the match is ambiguous, because several source records equal target offset %d; the first is at offset %d",
			result.tail.Offset, match.After-1)
	case !match.Confirmed:
		return result, noMatch("the match is ambiguous, because source offset %d equals target offset %d but the records before them differ",
			match.After-1, result.tail.Offset)
	}
	result.resume = match.After
	return result, nil
}
