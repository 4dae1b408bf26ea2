package keys

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// partitionStates has the results and the trackers of one term of leadership. It is safe for concurrent use.
//
// A result counts before it is stored. If the leader dies in between, the partition is suspect again.
type partitionStates struct {
	table    offsets.Table[result]
	policies *policies

	mu       sync.Mutex
	results  map[string]result // nil until load has succeeded
	loadErr  error             // the latest error of load, while results is nil
	corrupt  bool              // load has found a corrupt document, so the evidence of earlier leaders is lost
	unsaved  map[string]result
	trackers map[route.Partition]*tracker
}

// load reads the stored results, unless it has done so before. If they are corrupt, each compacted partition is
// suspect until this leader has compared it, because the lost evidence may have been its only risk.
func (s *partitionStates) load(ctx context.Context) error {
	s.mu.Lock()
	loaded := s.results != nil
	s.mu.Unlock()
	if loaded {
		return nil
	}

	stored, err := s.table.Load(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.results != nil: // a concurrent call has succeeded
	case err != nil && !errors.Is(err, offsets.ErrCorrupt):
		s.loadErr = fmt.Errorf("failed to read the results of key comparisons: %w", err)
	default:
		s.results = maps.Collect(maps.All(stored))
		s.loadErr = nil
		s.corrupt = err != nil
	}
	return s.loadErr
}

// save stores the results that have changed. Only one goroutine may call it.
func (s *partitionStates) save(ctx context.Context) error {
	s.mu.Lock()
	rows := maps.Clone(s.unsaved)
	s.mu.Unlock()

	replace := func(key string, _ result, _ bool) (result, bool) { return rows[key], true }
	if err := s.table.Update(ctx, slices.Collect(maps.Keys(rows)), replace); err != nil {
		return fmt.Errorf("store the results of key comparisons: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.unsaved, func(key string, latest result) bool {
		saved, found := rows[key]
		return found && saved == latest
	})
	return nil
}

func (s *partitionStates) putLocked(p route.Partition, next result) {
	next.Evidence = s.results[p.String()].Evidence
	if old, found := s.results[p.String()]; !found || old != next {
		s.results[p.String()] = next
		s.unsaved[p.String()] = next
	}
}

func (s *partitionStates) evidenceLocked(p route.Partition, beganMs int64) evidence {
	if stored := s.results[p.String()].Evidence; stored.BeganMs == beganMs {
		return stored
	}
	return evidence{BeganMs: beganMs}
}

func (s *partitionStates) putEvidenceLocked(p route.Partition, next evidence) {
	if row := s.results[p.String()]; row.Evidence != next {
		row.Evidence = next
		s.results[p.String()] = row
		s.unsaved[p.String()] = row
	}
}

// noteDeletion adds a deletion of unexpired records to the risk of a partition.
func (s *partitionStates) noteDeletion(ctx context.Context, early deletion) error {
	if err := s.load(ctx); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	seen := s.evidenceLocked(early.source, early.beganMs)
	seen.DeletedTo = max(seen.DeletedTo, early.sourceStart)
	s.putEvidenceLocked(early.source, seen)
	return nil
}

// withDeletions completes a risk with the deletions that noteDeletion has added.
func (s *partitionStates) withDeletions(p route.Partition, risk keyRisk) keyRisk {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.withDeletionsLocked(p, risk)
}

func (s *partitionStates) withDeletionsLocked(p route.Partition, risk keyRisk) keyRisk {
	risk.deletedTo = s.evidenceLocked(p, risk.BeganMs).DeletedTo
	risk.unreadable = s.loadErr != nil || s.corrupt
	return risk
}

// knownLocked returns what is known about the keys at a risk. If known is false, the partition needs a comparison,
// and found is the outcome of an earlier comparison of the same copy.
func (s *partitionStates) knownLocked(p route.Partition, risk keyRisk) (found difference, known bool) {
	retention := s.policies.of(p.Topic).tombstoneRetention
	t := s.trackers[p]
	if t != nil && t.explains(risk, time.Now(), retention) {
		risk = t.risk
	}
	retention = s.evidenceLocked(p, risk.BeganMs).lowestRetention(retention)
	stored, exists := s.results[p.String()]
	if exists && stored.BeganMs == risk.BeganMs {
		found = stored.difference
	}
	return found, exists && stored.covers(risk) || risk.harmless(retention)
}

// verdictOf returns the verdict on a partition, which is zero if its keys are equal. tracked is false if the latest round
// has not seen the risk.
func (s *partitionStates) verdictOf(p route.Partition, risk keyRisk) (verdict Verdict, tracked bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.trackers[p]
	switch found, known := s.knownLocked(p, risk); {
	case s.loadErr != nil && !known:
		verdict.Detail = s.loadErr.Error()
	case found.Differing > 0:
		verdict = Verdict{Differing: found.Differing, Detail: found.String()}
	case !known:
		verdict.Detail = s.results[p.String()].cause(risk) + "; " + t.progress()
	}
	return verdict, t != nil && resultFor(t.risk, difference{}).covers(risk)
}

// reading is what a round has read about a compacted partition. The source was read after the checkpoint.
type reading struct {
	checkpoint offsets.Checkpoint
	risk       keyRisk
	gaps       []offsets.Gap // of the topic
	target     string
	logStart   route.Offset
	source     sample // zero if the offsets or the configs of the source could not be read
}

// update replaces the tracked partitions. It reports whether a suspect partition waits for its checkpoint.
func (s *partitionStates) update(readings map[route.Partition]*reading) (waiting bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for p, t := range s.trackers {
		if readings[p] == nil {
			t.stop()
			delete(s.trackers, p)
		}
	}
	for p, read := range readings {
		if !read.source.at.IsZero() {
			known := s.trackLocked(p, read)
			waiting = waiting || !known && !s.trackers[p].caughtUp()
		}
	}
	return waiting
}

// trackLocked updates the tracker of a partition, and extends its result over harmless compacted ranges.
func (s *partitionStates) trackLocked(p route.Partition, read *reading) (known bool) {
	found, known := s.knownLocked(p, read.risk)
	if _, stored := s.results[p.String()]; known && (stored || !read.risk.none()) {
		s.putLocked(p, resultFor(read.risk, found))
	}

	t := s.trackers[p]
	if t == nil || !t.explains(read.risk, time.Now(), read.source.retention) {
		next := &tracker{compareFrom: read.source.end}
		if t != nil {
			t.stop()
		}
		if t != nil && t.risk.BeganMs == read.risk.BeganMs {
			next.lag = t.lag
		}
		t = next
		s.trackers[p] = t
	}
	t.checkpoint = read.checkpoint
	t.risk = read.risk
	t.gaps = read.gaps
	t.target = read.target
	t.sourceEnd = read.source.end
	t.size = read.source.end - read.logStart
	t.lag.add(read.source, read.checkpoint.SourceOffset)

	// Only the compacted ranges of a first copy depend on the lowest value.
	if read.risk.Equal && (read.risk.CaughtUpMs == 0 || read.risk.CompactedMs > 0) {
		seen := s.evidenceLocked(p, read.risk.BeganMs)
		seen.LowestRetentionMs = max(1, seen.lowestRetention(read.source.retention).Milliseconds())
		s.putEvidenceLocked(p, seen)
	}
	return known
}

const (
	// recheckPause is the minimum pause before differing keys are compared again, which applications may have rewritten.
	// idleRecheckPause applies if the source has not grown.
	recheckPause     = 15 * time.Second
	idleRecheckPause = time.Hour
	// recheckFactor is the minimum ratio of such a pause to the duration of the comparison.
	recheckFactor = 20
)

// dueLocked reports whether a comparison of a partition should start now.
func (s *partitionStates) dueLocked(p route.Partition, t *tracker) bool {
	if t.running != nil || !t.caughtUp() {
		return false
	}
	pause := time.Since(t.last.ended)
	switch found, known := s.knownLocked(p, t.risk); {
	case !known:
		return pause >= max(roundInterval, min(t.last.took, time.Minute))
	case found.Differing == 0, pause < recheckFactor*t.last.took:
		return false
	case t.sourceEnd == t.last.sourceEnd && t.last.err == nil:
		return pause >= idleRecheckPause
	}
	return pause >= recheckPause
}

// begin returns the next comparison of a size class, or nil. cancel is called if the comparison becomes useless.
func (s *partitionStates) begin(class sizeClass, cancel context.CancelFunc) *comparison {
	s.mu.Lock()
	defer s.mu.Unlock()
	var next *tracker
	for p, t := range s.trackers {
		if classOf(t.size) == class && (next == nil || t.precedes(next)) && s.dueLocked(p, t) {
			next = t
		}
	}
	if next == nil {
		return nil
	}

	next.running = &comparison{checkpoint: next.checkpoint, gaps: next.gaps, deletedEarly: next.risk.deletedTo > 0}
	next.running.source.partition = next.checkpoint.Partition
	next.running.target.partition = route.Partition{Topic: next.target, Partition: next.checkpoint.Partition.Partition}
	next.cancel = cancel
	next.last.sourceEnd = next.sourceEnd
	return next.running
}

// finish records the end of a comparison.
func (s *partitionStates) finish(c *comparison, found difference, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := c.checkpoint.Partition
	t := s.trackers[p]
	if t == nil || t.running != c {
		return
	}
	t.running = nil
	t.last = attempt{ended: time.Now(), took: c.took, sourceEnd: t.last.sourceEnd, err: err}
	if err == nil {
		s.putLocked(p, resultFor(t.risk, found))
	}
}

func (s *partitionStates) equalByTopic() map[string][]int32 {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := map[string][]int32{}
	for p, t := range s.trackers {
		if found, known := s.knownLocked(p, t.risk); known && found.Differing == 0 {
			all[p.Topic] = append(all[p.Topic], p.Partition)
		}
	}
	return all
}

// totals are the metrics of a topic.
type totals struct{ suspect, differing, remaining int64 }

func (s *partitionStates) totalsByTopic() map[string]totals {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := map[string]totals{}
	for p, t := range s.trackers {
		sum := all[p.Topic]
		found, known := s.knownLocked(p, t.risk)
		sum.differing += found.Differing
		if !known {
			sum.suspect++
		}
		if t.running != nil {
			sum.remaining += t.running.progress.remaining.Load()
		}
		all[p.Topic] = sum
	}
	return all
}
