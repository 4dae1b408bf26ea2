package controller

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Sample is one measurement of a partition's lag.
type Sample struct {
	At        time.Time    // time of the measurement
	End       route.Offset // end of the readable source log (see Kafka.Ends); NoOffset if unknown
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
	endSamples   []endSample // distinct end offsets after the committed offset, oldest first
	stalledSince time.Time   // start of the current stall; zero if the partition is not stalled
	rate         float64     // smoothed rate at which the source partition grows, in records per second
	moves        int         // how often the partition was moved to another worker since it last made progress
	moved        time.Time
	loadedAt     time.Time // when the checkpoint was last read
}

// lagTable holds the lag history of all partitions during one term of leadership.
type lagTable struct {
	cfg      Lag
	stuckCfg Stuck // when to move a stalled partition to another worker

	mu        sync.Mutex
	histories map[route.Partition]*lagHistory
	ran       time.Time // when the last lag measurement finished
	outage    time.Time // the last time when no worker could reach Kafka
}

func newLagTable(cfg Config) *lagTable {
	return &lagTable{cfg: cfg.Lag, stuckCfg: cfg.Stuck, histories: map[route.Partition]*lagHistory{}}
}

// measure is the periodic job that measures the lag of every partition, including paused and unassigned partitions.
func (t *Term) measure(ctx context.Context) error {
	err := t.measureLags(ctx)
	if err != nil {
		t.lag.expire(time.Now(), t.metrics)
	}
	return err
}

func (t *Term) measureLags(ctx context.Context) error {
	state := t.cluster.State()
	parts := state.Partitions()
	// List the log end offsets before the last stable offsets. In the opposite order, records produced between the two
	// requests would appear to belong to open transactions.
	logEnds, err := t.deps.Source.LogEnds(ctx, parts)
	if err != nil {
		return fmt.Errorf("list the log end offsets of the source: %w", err)
	}
	ends, err := t.deps.Source.Ends(ctx, parts)
	if err != nil {
		return fmt.Errorf("list the end offsets of the source: %w", err)
	}
	toRead, committed := t.lag.checkpointsToRead(parts, ends, time.Now())
	stored, err := t.deps.Checkpoints.Load(ctx, toRead)
	if err != nil && len(stored) == 0 {
		return fmt.Errorf("read checkpoints: %w", err)
	}
	if err != nil { // only some checkpoints failed, so the lag of the other partitions is still measured
		t.deps.Log.Warn("failed to read some checkpoints; the lag of their partitions is unknown", "error", err)
	}
	for p, c := range stored {
		committed[p] = c.SourceOffset
	}
	now := time.Now()
	t.record(parts, ends, committed, now)
	t.lag.setHeldBack(logEnds)
	if slices.ContainsFunc(parts, func(p route.Partition) bool { return !state.Paused(p.Topic) && t.lag.stuck(p, now) }) {
		t.schedule.request(now)
		t.wake()
	}
	return nil
}

// MeasureLag measures the lag of all partitions now. Deps.Source and Deps.Checkpoints must be set.
func (t *Term) MeasureLag(ctx context.Context) error { return t.measureLags(ctx) }

// setHeldBack sets HeldBack in the latest sample of each partition: the number of records between the sample's End and
// the log end offset.
func (l *lagTable) setHeldBack(logEnds map[route.Partition]route.Offset) {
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
func (l *lagTable) checkpointsToRead(parts []route.Partition, ends map[route.Partition]route.Offset, now time.Time) ([]route.Partition, map[route.Partition]route.Offset) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var toLoad []route.Partition
	committed := make(map[route.Partition]route.Offset, len(parts))
	for _, p := range parts {
		tr := l.histories[p]
		if end, ok := ends[p]; ok && tr != nil && tr.last.Records == 0 && tr.last.End == end && now.Sub(tr.loadedAt) < idleReloadInterval {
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

// record stores one measurement of all partitions and updates the metrics.
func (t *Term) record(parts []route.Partition, ends, stored map[route.Partition]route.Offset, now time.Time) {
	t.lag.mu.Lock()
	defer t.lag.mu.Unlock()
	for _, p := range parts {
		end, ok := ends[p]
		if !ok {
			end = route.NoOffset
		}
		committed, ok := stored[p]
		if !ok {
			committed = route.NoOffset
		}
		if s := t.lag.addSampleLocked(p, end, committed, now); s.Records >= 0 {
			t.lag.histories[p].known = now
			t.metrics.lagRecords.WithLabelValues(p.Topic, partitionName(p.Partition)).Set(float64(s.Records))
		}
	}
	t.lag.pruneLocked(parts, t.metrics)
	t.lag.expireLocked(now, t.metrics)
	t.lag.ran = now
}

// addSampleLocked adds a measurement of one partition.
func (l *lagTable) addSampleLocked(p route.Partition, end, committed route.Offset, now time.Time) Sample {
	tr := l.histories[p]
	if tr == nil {
		tr = &lagHistory{last: Sample{End: route.NoOffset, Committed: route.NoOffset, Records: -1}}
		l.histories[p] = tr
	}
	was := tr.last
	s := Sample{At: now, End: end, Committed: committed, Records: -1}
	if end >= 0 && committed >= 0 {
		s.Records = max(0, int64(end-committed))
	}
	if dt := now.Sub(was.At).Seconds(); was.End >= 0 && end >= was.End && dt > 0 {
		tr.rate += 0.3 * (float64(end-was.End)/dt - tr.rate)
	}
	tr.remember(end, committed, now)
	if s.Records > 0 && len(tr.endSamples) > 0 {
		s.Time = now.Sub(tr.endSamples[0].at)
	}
	switch {
	case s.Records <= 0 || committed != was.Committed:
		tr.stalledSince = time.Time{}
		if s.Records == 0 || s.Records > 0 && was.Committed >= 0 { // the partition has no lag or has advanced
			tr.moves, tr.moved = 0, time.Time{}
		}
	case tr.stalledSince.IsZero():
		tr.stalledSince = was.At
	}
	if !tr.stalledSince.IsZero() {
		s.Stalled = now.Sub(tr.stalledSince)
	}
	tr.last = s
	return s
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
// single failed measurement does not expire the lag, because a gap in the metric would restart the timers of Prometheus
// alerts.
func (l *lagTable) expire(now time.Time, m *metrics) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.expireLocked(now, m)
}

func (l *lagTable) expireLocked(now time.Time, m *metrics) {
	for p, tr := range l.histories {
		if now.Sub(tr.known) > max(minLagRetention, 3*l.cfg.Interval) {
			m.lagRecords.DeleteLabelValues(p.Topic, partitionName(p.Partition))
			tr.last.Records, tr.last.Time = -1, 0
		}
	}
}

// pruneLocked removes the partitions that are no longer mirrored.
func (l *lagTable) pruneLocked(parts []route.Partition, m *metrics) {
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
			m.lagRecords.DeleteLabelValues(p.Topic, partitionName(p.Partition))
		}
	}
}

// Lag returns the latest sample of a partition, or false if there is none.
func (t *Term) Lag(p route.Partition) (Sample, bool) {
	t.lag.mu.Lock()
	defer t.lag.mu.Unlock()
	if tr := t.lag.histories[p]; tr != nil {
		return tr.last, true
	}
	return Sample{}, false
}

// LagRun returns the time of the last lag measurement. The time is zero before the first measurement.
func (t *Term) LagRun() time.Time {
	t.lag.mu.Lock()
	defer t.lag.mu.Unlock()
	return t.lag.ran
}

// Lagging returns the latest lag sample of a partition, and whether the lag exceeds the configured limits. The sample's
// Time is the longer of two durations. The first is how long the lag has been observed. The second is the lag in
// records divided by the partition's record rate.
func (t *Term) Lagging(p route.Partition) (Sample, bool) { return t.lag.lagging(p, time.Now()) }

func (l *lagTable) lagging(p route.Partition, now time.Time) (Sample, bool) {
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
func (t *Term) Stalled() []route.Partition {
	t.lag.mu.Lock()
	defer t.lag.mu.Unlock()
	var out []route.Partition
	for p, tr := range t.lag.histories {
		if tr.last.Stalled > noProgressAfter {
			out = append(out, p)
		}
	}
	slices.SortFunc(out, route.Partition.Compare)
	return out
}

// stuck reports whether the partition should move to another worker. That requires a stall of at least Stuck.After. In
// that time the partition must not have moved, and Kafka must not have been unreachable. A partition moves at most
// Stuck.MaxMoves times.
func (l *lagTable) stuck(p route.Partition, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	tr := l.histories[p]
	return tr != nil && l.stuckCfg.After > 0 && tr.last.Stalled > l.stuckCfg.After && tr.moves < l.stuckCfg.MaxMoves && now.Sub(tr.moved) > l.stuckCfg.After &&
		now.Sub(l.outage) > l.stuckCfg.After
}

// recordOutage restarts the timer after which stuck partitions are moved. During a Kafka outage, moving a partition to
// another worker does not help.
func (l *lagTable) recordOutage(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.outage = now
}

// moved records that a stuck partition was moved to another worker.
func (l *lagTable) moved(p route.Partition, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if tr := l.histories[p]; tr != nil {
		tr.moves++
		tr.moved = now
	}
}

// waitPollInterval is how often CaughtUp reads the checkpoints.
const waitPollInterval = 500 * time.Millisecond

// CaughtUp waits until the total lag of a topic, or of all topics if topic is empty, is at most lag. The lag is
// measured against the log end offsets of the source at the time of the call. If ctx ends first, ok is false and
// present is the remaining lag.
//
// The checkpoint of a partition that has caught up is not read again. With thousands of partitions and several callers,
// those reads would be most of the load on ZooKeeper.
//
// Errors: control.ErrNoSource, control.ErrNoCheckpoints, *control.NotFoundError and *route.TruncatedError.
func (t *Term) CaughtUp(ctx context.Context, topic string, lag int64) (present int64, ok bool, err error) {
	if t.deps.Source == nil {
		return 0, false, control.ErrNoSource
	}
	if t.deps.Checkpoints == nil {
		return 0, false, control.ErrNoCheckpoints
	}
	if err = t.refreshTopics(ctx); err != nil {
		return 0, false, err
	}
	s := t.cluster.State()
	if _, existsErr := s.Topics[topic]; topic != "" && !existsErr {
		return 0, false, &control.NotFoundError{What: "topic", Name: topic}
	}
	parts := slices.DeleteFunc(s.Partitions(), func(p route.Partition) bool { return topic != "" && p.Topic != topic })
	// Read the checkpoints before the log end offsets. In this order, a checkpoint that is past the log end offset
	// proves that the source log was truncated.
	stored, err := t.deps.Checkpoints.Load(ctx, parts)
	if err != nil {
		return 0, false, fmt.Errorf("read checkpoints: %w", err)
	}
	ends, err := t.deps.Source.LogEnds(ctx, parts)
	if err != nil {
		return 0, false, fmt.Errorf("list the log end offsets of the source: %w", err)
	}
	// Read the topic IDs last, so that the ID of a deleted topic is never combined with the offsets of a recreated
	// topic.
	ids, err := t.topicIDs(ctx, parts)
	if err != nil {
		return 0, false, fmt.Errorf("read the topic IDs of the source: %w", err)
	}
	for _, p := range parts {
		switch end, listed := ends[p]; {
		case !listed:
			return 0, false, fmt.Errorf("cannot list the log end offset of %s on the source", p)
		case copiedUpTo(stored[p], ids[p.Topic]) > end:
			return 0, false, &route.TruncatedError{Partition: p, Checkpoint: stored[p].SourceOffset, End: end}
		}
	}
	ticker := time.NewTicker(waitPollInterval)
	defer ticker.Stop()
	for {
		present = 0
		parts = slices.DeleteFunc(parts, func(p route.Partition) bool {
			left := max(0, int64(ends[p]-copiedUpTo(stored[p], ids[p.Topic])))
			present += left
			return left == 0
		})
		if present <= lag {
			return present, true, nil
		}
		select {
		case <-ctx.Done():
			return present, false, nil
		case <-ticker.C:
		}
		if stored, err = t.deps.Checkpoints.Load(ctx, parts); err != nil {
			return present, false, fmt.Errorf("read checkpoints: %w", err)
		}
	}
}

// topicIDs returns the current IDs of the source topics of parts.
func (t *Term) topicIDs(ctx context.Context, parts []route.Partition) (map[string]route.TopicID, error) {
	if len(parts) == 0 { // a request without names would list all topics
		return map[string]route.TopicID{}, nil
	}
	topics := make([]string, len(parts))
	for i, p := range parts {
		topics[i] = p.Topic
	}
	slices.Sort(topics)
	return t.deps.Source.TopicIDs(ctx, slices.Compact(topics)...)
}

// copiedUpTo returns the committed source offset of a checkpoint. It returns 0 if the checkpoint's topic ID differs
// from the given ID, which means that the topic was recreated.
func copiedUpTo(c offsets.Checkpoint, id route.TopicID) route.Offset {
	if !id.IsZero() && !c.SourceTopicID.IsZero() && c.SourceTopicID != id {
		return 0
	}
	return max(0, c.SourceOffset)
}
