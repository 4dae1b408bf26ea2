package lag

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Config configures how lag is measured and when a partition counts as lagging.
type Config struct {
	Interval time.Duration // 0 disables the measurement
	// A partition is lagging if its lag exceeds both MinRecords and MinTime.
	MinRecords int64
	MinTime    time.Duration
	// Valid is how long a measurement may be used for decisions before it is too old.
	Valid time.Duration
}

// StuckConfig configures when a partition that makes no progress moves to another worker.
type StuckConfig struct {
	After    time.Duration // 0 means that stuck partitions never move
	MaxMoves int           // 0 means that stuck partitions never move
}

// Sample is one measurement of a partition's lag.
type Sample struct {
	At        time.Time    // time of the measurement
	End       route.Offset // end of the readable source log (see controller.Kafka); NoOffset if unknown
	Committed route.Offset // source offset of the checkpoint; NoOffset if unknown
	Records   int64        // End - Committed, at least 0; -1 if either is unknown
	// HeldBack is the number of records after End that cannot be mirrored yet because of open transactions.
	HeldBack int64
	// Time is the lag as a duration. The controller records when it first sees each source end offset. It then finds
	// the oldest of these end offsets that the committed offset has not reached. Time is how long ago that end offset
	// was first seen.
	Time time.Duration
	// Stalled is how long the committed offset has not advanced although the source has more records. It is 0 if the
	// partition is advancing or has no lag.
	Stalled time.Duration
}

// endSample is an end offset and the time at which it was first seen.
type endSample struct {
	at  time.Time
	end route.Offset
}

// maxEndSamples limits the history of a partition. Above the limit, adjacent samples are merged, so a long lag is
// measured with lower resolution.
const maxEndSamples = 64

// lagHistory is the lag history of one partition.
type lagHistory struct {
	last         Sample
	known        time.Time   // when the lag in records was last measured successfully
	knownRecords int64       // the result of that measurement; -1 if there was none, or if it has expired
	endSamples   []endSample // distinct end offsets after the committed offset, oldest first
	stalledSince time.Time   // start of the current stall; zero if the partition is not stalled
	rate         float64     // smoothed rate at which the source partition grows, in records per second
	moves        int         // how often the partition was moved to another worker since it last made progress
	moved        time.Time
	loadedAt     time.Time // when the checkpoint was last read
}

// Ends lists the end offsets of the source. controller.Kafka implements it and documents the methods.
type Ends interface {
	Ends(ctx context.Context, parts []route.Partition) (map[route.Partition]route.Offset, error)
	LogEnds(ctx context.Context, parts []route.Partition) (map[route.Partition]route.Offset, error)
}

// Checkpoints reads the stored checkpoints. It may return some checkpoints together with an error.
type Checkpoints interface {
	Load(ctx context.Context, parts []route.Partition) (map[route.Partition]offsets.Checkpoint, error)
}

// Table holds the lag history of all partitions during one term of leadership. It is safe for concurrent use.
type Table struct {
	cfg      Config
	stuckCfg StuckConfig
	log      hclog.Logger

	mu        sync.Mutex
	histories map[route.Partition]*lagHistory
	ran       time.Time // when the last lag measurement finished
	outage    time.Time // the last time when no worker could reach Kafka
}

// NewTable returns an empty Table.
func NewTable(cfg Config, stuck StuckConfig, log hclog.Logger) *Table {
	return &Table{cfg: cfg, stuckCfg: stuck, log: log, histories: map[route.Partition]*lagHistory{}}
}

// Measure measures the lag of the given partitions, and forgets all other partitions.
func (l *Table) Measure(ctx context.Context, source Ends, checkpoints Checkpoints, parts []route.Partition) error {
	defer l.expire()
	// List the log end offsets before the last stable offsets. In the opposite order, records produced between the two
	// requests would appear to belong to open transactions.
	logEnds, err := source.LogEnds(ctx, parts)
	if err != nil {
		return fmt.Errorf("list the log end offsets of the source: %w", err)
	}
	ends, err := source.Ends(ctx, parts)
	if err != nil {
		return fmt.Errorf("list the end offsets of the source: %w", err)
	}
	toRead, committed := l.checkpointsToRead(parts, ends, time.Now())
	stored, err := checkpoints.Load(ctx, toRead)
	if err != nil && len(stored) == 0 {
		return fmt.Errorf("read checkpoints: %w", err)
	}
	if err != nil { // only some checkpoints failed, so the lag of the other partitions is still measured
		l.log.Warn("failed to read some checkpoints; the lag of their partitions is unknown", "error", err)
	}
	for p, c := range stored {
		committed[p] = c.SourceOffset
	}
	l.record(parts, ends, committed, time.Now())
	l.setHeldBack(logEnds)
	return nil
}

// setHeldBack sets HeldBack in the latest sample of each partition: the number of records between the sample's End and
// the log end offset.
func (l *Table) setHeldBack(logEnds map[route.Partition]route.Offset) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for p, logEnd := range logEnds {
		if tr := l.histories[p]; tr != nil && tr.last.End >= 0 {
			tr.last.HeldBack = max(0, int64(logEnd-tr.last.End))
		}
	}
}

// idleReloadInterval is how often the controller reads the checkpoint of a partition that is idle and has no lag. The
// read is needed because an operator may have reset the partition to an earlier offset.
const idleReloadInterval = time.Minute

// checkpointsToRead returns the partitions whose checkpoints must be read. For all other partitions, it returns the
// cached committed offset. The cache is used if a partition had no lag and its end offset has not changed. With
// thousands of idle partitions, reading every checkpoint in every run would be most of the load on ZooKeeper.
func (l *Table) checkpointsToRead(
	parts []route.Partition, ends map[route.Partition]route.Offset, now time.Time,
) ([]route.Partition, map[route.Partition]route.Offset) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var toLoad []route.Partition
	committed := make(map[route.Partition]route.Offset, len(parts))
	for _, p := range parts {
		tr := l.histories[p]
		end, listed := ends[p]
		idle := listed && tr != nil && tr.last.Records == 0 && tr.last.End == end
		if idle && now.Sub(tr.loadedAt) < idleReloadInterval {
			committed[p] = tr.last.Committed
			continue
		}
		toLoad = append(toLoad, p)
		if tr != nil {
			tr.loadedAt = now
		}
	}
	return toLoad, committed
}

// record stores one measurement of all partitions.
func (l *Table) record(parts []route.Partition, ends, stored map[route.Partition]route.Offset, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range parts {
		end, ok := ends[p]
		if !ok {
			end = route.NoOffset
		}
		committed, ok := stored[p]
		if !ok {
			committed = route.NoOffset
		}
		if s := l.addSampleLocked(p, end, committed, now); s.Records >= 0 {
			l.histories[p].known = now
			l.histories[p].knownRecords = s.Records
		}
	}
	l.pruneLocked(parts)
	l.ran = now
}

// addSampleLocked adds a measurement of one partition.
func (l *Table) addSampleLocked(p route.Partition, end, committed route.Offset, now time.Time) Sample {
	tr := l.histories[p]
	if tr == nil {
		tr = &lagHistory{last: Sample{End: route.NoOffset, Committed: route.NoOffset, Records: -1}, knownRecords: -1}
		l.histories[p] = tr
	}
	was := tr.last
	sample := Sample{At: now, End: end, Committed: committed, Records: -1}
	if end >= 0 && committed >= 0 {
		sample.Records = max(0, int64(end-committed))
	}
	if dt := now.Sub(was.At).Seconds(); was.End >= 0 && end >= was.End && dt > 0 {
		tr.rate += 0.3 * (float64(end-was.End)/dt - tr.rate)
	}
	tr.remember(end, committed, now)
	if sample.Records > 0 && len(tr.endSamples) > 0 {
		sample.Time = now.Sub(tr.endSamples[0].at)
	}
	switch {
	case sample.Records <= 0 || committed != was.Committed:
		tr.stalledSince = time.Time{}
		if sample.Records == 0 || sample.Records > 0 && was.Committed >= 0 { // the partition has no lag or has advanced
			tr.moves = 0
			tr.moved = time.Time{}
		}
	case tr.stalledSince.IsZero():
		tr.stalledSince = was.At
	}
	if !tr.stalledSince.IsZero() {
		sample.Stalled = now.Sub(tr.stalledSince)
	}
	tr.last = sample
	return sample
}

// remember stores the source end offsets that the committed offset has not reached yet. For each end offset, it keeps
// the time when it was first seen.
func (tr *lagHistory) remember(end, committed route.Offset, now time.Time) {
	tr.endSamples = slices.DeleteFunc(tr.endSamples, func(m endSample) bool { return m.end <= committed || m.end > end })
	if end > committed && (len(tr.endSamples) == 0 || tr.endSamples[len(tr.endSamples)-1].end < end) {
		tr.endSamples = append(tr.endSamples, endSample{at: now, end: end})
	}
	if len(tr.endSamples) <= maxEndSamples {
		return
	}
	// Merge adjacent samples. Each pair keeps its earlier time, so that the lag is never underestimated.
	thin := tr.endSamples[:0]
	for i := 0; i < len(tr.endSamples); i += 2 {
		m := tr.endSamples[i]
		if i+1 < len(tr.endSamples) {
			m.end = tr.endSamples[i+1].end
		}
		thin = append(thin, m)
	}
	tr.endSamples = thin
}

// minLagRetention is the minimum time for which the last known lag is still reported when measurements fail.
const minLagRetention = time.Minute

// expire marks the lag as unknown, and deletes the lag metric, for partitions that have not been measured recently. A
// single failed measurement does not expire the lag, because a missing sample would restart the timers of Prometheus
// alerts.
func (l *Table) expire() {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	for _, tr := range l.histories {
		if now.Sub(tr.known) > max(minLagRetention, 3*l.cfg.Interval) {
			tr.last.Records = -1
			tr.last.Time = 0
			tr.knownRecords = -1
		}
	}
}

// pruneLocked removes the partitions that are no longer mirrored.
func (l *Table) pruneLocked(parts []route.Partition) {
	if len(l.histories) == len(parts) {
		return
	}
	keep := make(map[route.Partition]bool, len(parts))
	for _, p := range parts {
		keep[p] = true
	}
	for p := range l.histories {
		if !keep[p] {
			delete(l.histories, p)
		}
	}
}

// Known returns the last successfully measured lag in records of each partition, unless it has expired.
func (l *Table) Known() map[route.Partition]int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	known := make(map[route.Partition]int64, len(l.histories))
	for p, tr := range l.histories {
		if tr.knownRecords >= 0 {
			known[p] = tr.knownRecords
		}
	}
	return known
}

// Latest returns the latest sample of a partition, or false if there is none.
func (l *Table) Latest(p route.Partition) (Sample, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if tr := l.histories[p]; tr != nil {
		return tr.last, true
	}
	return Sample{}, false
}

// MeasuredAt returns the time of the last lag measurement. The time is zero before the first measurement.
func (l *Table) MeasuredAt() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ran
}

// Lagging returns the latest lag sample of a partition, and whether the lag exceeds the configured limits. The sample's
// Time is the longer of two durations. The first is how long the lag has been observed. The second is the lag in
// records divided by the partition's record rate.
func (l *Table) Lagging(p route.Partition, now time.Time) (Sample, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	tr := l.histories[p]
	if tr == nil || now.Sub(tr.last.At) > l.cfg.Valid || tr.last.Records <= l.cfg.MinRecords {
		return Sample{}, false
	}
	s := tr.last
	if tr.rate > 0 {
		s.Time = max(s.Time, time.Duration(min(float64(s.Records)/tr.rate, maxLagSeconds)*float64(time.Second)))
	}
	return s, s.Time > l.cfg.MinTime
}

// maxLagSeconds is one year. It prevents an overflow of time.Duration when a lagging partition has a rate close to 0.
const maxLagSeconds = 365 * 24 * 3600

// noProgressAfter is how long a partition may be stalled before it is reported.
const noProgressAfter = 10 * time.Minute

// Stalled returns, in sorted order, the partitions that have not advanced for ten minutes although the source has more
// records.
func (l *Table) Stalled() []route.Partition {
	l.mu.Lock()
	defer l.mu.Unlock()
	var out []route.Partition
	for p, tr := range l.histories {
		if tr.last.Stalled > noProgressAfter {
			out = append(out, p)
		}
	}
	slices.SortFunc(out, route.Partition.Compare)
	return out
}

// Stuck reports whether the partition should move to another worker. That requires a stall of at least
// StuckConfig.After. In that time the partition must not have moved, and Kafka must not have been unreachable. A
// partition moves at most StuckConfig.MaxMoves times.
func (l *Table) Stuck(p route.Partition, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	tr := l.histories[p]
	after := l.stuckCfg.After
	if tr == nil || after <= 0 {
		return false
	}
	mayMove := tr.moves < l.stuckCfg.MaxMoves && now.Sub(tr.moved) > after
	return tr.last.Stalled > after && mayMove && now.Sub(l.outage) > after
}

// RecordOutage restarts the timer after which stuck partitions are moved. During a Kafka outage, moving a partition to
// another worker does not help.
func (l *Table) RecordOutage(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.outage = now
}

// RecordMove records that a stuck partition was moved to another worker.
func (l *Table) RecordMove(p route.Partition, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if tr := l.histories[p]; tr != nil {
		tr.moves++
		tr.moved = now
	}
}
