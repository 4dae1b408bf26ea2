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

// ledger has the results and the trackers of one term of leadership. It is safe for concurrent use.
//
// A result counts before it is stored. If the leader dies in between, the partition is suspect again.
type ledger struct {
	table    offsets.Table[result]
	policies *policies

	mu       sync.Mutex
	results  map[string]result // nil until load has succeeded
	unsaved  map[string]result
	trackers map[route.Partition]*tracker
}

// load reads the stored results, unless it has done so before. Corrupt results count as absent.
func (l *ledger) load(ctx context.Context) error {
	l.mu.Lock()
	loaded := l.results != nil
	l.mu.Unlock()
	if loaded {
		return nil
	}

	stored, err := l.table.Load(ctx)
	if err != nil && !errors.Is(err, offsets.ErrCorrupt) {
		return fmt.Errorf("read the results of key comparisons: %w", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.results == nil {
		l.results = maps.Collect(maps.All(stored))
	}
	return nil
}

// save stores the results that have changed. Only one goroutine may call it.
func (l *ledger) save(ctx context.Context) error {
	l.mu.Lock()
	rows := maps.Clone(l.unsaved)
	l.mu.Unlock()

	replace := func(key string, _ result, _ bool) (result, bool) { return rows[key], true }
	if err := l.table.Update(ctx, slices.Collect(maps.Keys(rows)), replace); err != nil {
		return fmt.Errorf("store the results of key comparisons: %w", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.unsaved, func(key string, latest result) bool {
		saved, found := rows[key]
		return found && saved == latest
	})
	return nil
}

func (l *ledger) putLocked(p route.Partition, next result) {
	if old, found := l.results[p.String()]; !found || old != next {
		l.results[p.String()] = next
		l.unsaved[p.String()] = next
	}
}

// knownLocked returns what is known about the keys at an exposure. If known is false, the partition needs a comparison,
// and found is the outcome of an earlier comparison of the same copy.
func (l *ledger) knownLocked(p route.Partition, e exposure) (found difference, known bool) {
	retention := l.policies.of(p.Topic).tombstoneRetention
	if t := l.trackers[p]; t != nil && t.explains(e, time.Now(), retention) {
		e = t.exposed
	}
	stored, exists := l.results[p.String()]
	if exists && stored.BeganMs == e.BeganMs {
		found = stored.difference
	}
	return found, exists && stored.covers(e) || e.harmless(retention)
}

// judge returns the verdict on a partition, which is zero if its keys are equal. tracked is false if the latest round
// has not seen the exposure.
func (l *ledger) judge(p route.Partition, e exposure) (verdict Verdict, tracked bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.trackers[p]
	switch found, known := l.knownLocked(p, e); {
	case found.Differing > 0:
		verdict = Verdict{Differing: found.Differing, Detail: found.String()}
	case !known:
		verdict.Detail = l.results[p.String()].cause(e) + "; " + t.progress()
	}
	return verdict, t != nil && resultFor(t.exposed, difference{}).covers(e)
}

// reading is what a round has read about a compacted partition. The source was read after the checkpoint.
type reading struct {
	checkpoint offsets.Checkpoint
	exposed    exposure
	target     string
	logStart   route.Offset
	source     sample // zero if the offsets or the configs of the source could not be read
}

// update replaces the tracked partitions. It reports whether a suspect partition waits for its checkpoint.
func (l *ledger) update(readings map[route.Partition]*reading) (waiting bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for p, t := range l.trackers {
		if readings[p] == nil {
			t.stop()
			delete(l.trackers, p)
		}
	}
	for p, read := range readings {
		if !read.source.at.IsZero() {
			known := l.trackLocked(p, read)
			waiting = waiting || !known && !l.trackers[p].caughtUp()
		}
	}
	return waiting
}

// trackLocked updates the tracker of a partition, and extends its result over harmless compacted ranges.
func (l *ledger) trackLocked(p route.Partition, read *reading) (known bool) {
	found, known := l.knownLocked(p, read.exposed)
	if _, stored := l.results[p.String()]; known && (stored || !read.exposed.none()) {
		l.putLocked(p, resultFor(read.exposed, found))
	}

	t := l.trackers[p]
	if t == nil || !t.explains(read.exposed, time.Now(), read.source.retention) {
		next := &tracker{compareFrom: read.source.end}
		if t != nil {
			t.stop()
		}
		if t != nil && t.exposed.BeganMs == read.exposed.BeganMs {
			next.lag = t.lag
		}
		t = next
		l.trackers[p] = t
	}
	t.checkpoint = read.checkpoint
	t.exposed = read.exposed
	t.target = read.target
	t.sourceEnd = read.source.end
	t.size = read.source.end - read.logStart
	t.lag.add(read.source, read.checkpoint.SourceOffset)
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
func (l *ledger) dueLocked(p route.Partition, t *tracker) bool {
	if t.running != nil || !t.caughtUp() {
		return false
	}
	pause := time.Since(t.last.ended)
	switch found, known := l.knownLocked(p, t.exposed); {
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
func (l *ledger) begin(class sizeClass, cancel context.CancelFunc) *comparison {
	l.mu.Lock()
	defer l.mu.Unlock()
	var next *tracker
	for p, t := range l.trackers {
		if classOf(t.size) == class && (next == nil || t.precedes(next)) && l.dueLocked(p, t) {
			next = t
		}
	}
	if next == nil {
		return nil
	}

	next.running = &comparison{checkpoint: next.checkpoint}
	next.running.source.partition = next.checkpoint.Partition
	next.running.target.partition = route.Partition{Topic: next.target, Partition: next.checkpoint.TargetPartition()}
	next.cancel = cancel
	next.last.sourceEnd = next.sourceEnd
	return next.running
}

// finish records the end of a comparison.
func (l *ledger) finish(c *comparison, found difference, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := c.checkpoint.Partition
	t := l.trackers[p]
	if t == nil || t.running != c {
		return
	}
	t.running = nil
	t.last = attempt{ended: time.Now(), took: c.took, sourceEnd: t.last.sourceEnd, err: err}
	if err == nil {
		l.putLocked(p, resultFor(t.exposed, found))
	}
}

// totals are the metrics of a topic.
type totals struct{ suspect, differing, remaining int64 }

func (l *ledger) totalsByTopic() map[string]totals {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := map[string]totals{}
	for p, t := range l.trackers {
		sum := all[p.Topic]
		found, known := l.knownLocked(p, t.exposed)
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
