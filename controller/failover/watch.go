package failover

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// watch holds the latest measurements of the old source.
type watch struct {
	wake chan struct{} // signals the end of a plan
	// mirrored is the latest result of Mirror.Topics, or nil. It lets the status be computed without I/O.
	mirrored atomic.Pointer[map[string]Topic]
	// wrongTarget is the latest result of targetMismatch, or nil.
	wrongTarget atomic.Pointer[string]

	mu     sync.Mutex
	topics map[string]*watched
}

// watched is the measurement of one promoted topic.
type watched struct {
	plan string                 // identifies the promotion
	ends map[int32]route.Offset // the last known log end offsets
	read map[int32]bool         // the partitions that the latest check could read
	late map[int32]int64        // see findLateCopies; an entry outlasts the target's producer state
	// written is the number of source offsets that the report of the cutover does not list.
	written  int64
	reported time.Time
	pending  bool // written has grown since the last event
}

// reportInterval is the minimum time between two source_written_after_cutover events of a topic.
const reportInterval = 10 * time.Minute

// CheckOldSource measures the stranded tails now. If the source is unreachable, their size becomes unknown.
func (m *Manager) CheckOldSource(ctx context.Context) error {
	t, err := m.leading(ctx)
	if err == nil {
		t.checkOldSource(ctx)
	}
	return err
}

// topics calls Mirror.Topics, and keeps the result for the status. The caller must not change the result.
func (t *term) topics(ctx context.Context) (map[string]Topic, error) {
	mirrored, err := t.deps.Mirror.Topics(ctx)
	if err == nil {
		t.watch.mirrored.Store(&mirrored)
	}
	return mirrored, err
}

// checkTargetID keeps the result of targetMismatch for the status. After an error, which the status reports with
// another condition, the previous result stays.
func (t *term) checkTargetID(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, t.cfg.ReadTimeout)
	defer cancel()
	if stored, err := t.deps.Store.Route(ctx); err == nil {
		if m, err := t.deps.Target.Client.Brokers(ctx); err == nil {
			t.watch.wrongTarget.Store(new(targetMismatch(stored, m.ClusterID)))
		}
	}
}

// watchOldSource calls checkOldSource at each interval and after each plan, until ctx ends.
func (t *term) watchOldSource(ctx context.Context) {
	for t.checkOldSource(ctx); backoff.SleepOrWake(ctx, t.cfg.WatchInterval, t.watch.wake); t.checkOldSource(ctx) {
		if _, err := t.topics(ctx); err != nil {
			t.deps.Log.Debug("failed to list the mirrored topics; retrying", "error", err)
		}
	}
}

// checkOldSource reports producers that still write to the source of a promoted topic. It skips the topics that were
// failed back, because the reverse route writes to them and detects other producers itself.
func (t *term) checkOldSource(ctx context.Context) {
	names := slices.Collect(maps.Keys(t.state.Load().watched()))
	if len(names) == 0 {
		return
	}
	source := t.deps.Source.describe(ctx, names, t.cfg.ReadTimeout)
	if err := t.confirm(ctx, names, source); err != nil {
		t.deps.Log.Debug("failed to find the start of a stranded tail; retrying", "error", err)
	}
	late := t.watchLateCopies(ctx, source)
	t.watch.mu.Lock()
	defer t.watch.mu.Unlock()
	before, now := t.watch.topics, time.Now()
	t.watch.topics = map[string]*watched{}
	for name, one := range t.state.Load().watched() { // read again, because a failback may have started
		w := before[name]
		if w == nil || w.plan != one.Plan {
			w = &watched{plan: one.Plan, ends: map[int32]route.Offset{}, late: map[int32]int64{}}
		}
		t.watch.topics[name] = w
		for n := range int32(len(one.Partitions)) {
			if copies := late[route.Partition{Topic: name, Partition: n}]; copies > 0 {
				w.late[n] = copies
			}
		}
		if example := w.measure(name, one, source); w.pending && example != "" && now.Sub(w.reported) >= reportInterval {
			w.reported, w.pending = now, false
			t.deps.Events.Emit(events.Event{
				Type: events.SourceWrittenAfterCutover, Severity: events.Error, Topic: name, Reason: example,
				Message: fmt.Sprintf("promoted topic %s has grown by %d offsets on the old source %s; these records are not mirrored, "+
					"so move their producers to %s", name, w.written, t.deps.Route.Source, t.deps.Route.Target),
			})
		}
	}
}

// watched returns the topics that are promoted, and neither failed back nor retired.
func (s *state) watched() map[string]*promotion {
	all := maps.Clone(s.promoted)
	maps.DeleteFunc(all, func(_ string, p *promotion) bool { return !p.Recorded || p.settled() })
	return all
}

// measure updates the measurement, and describes one partition that has grown.
func (w *watched) measure(name string, p *promotion, source *logs) (example string) {
	w.read = map[int32]bool{}
	for _, partition := range source.topics[name].Partitions {
		if log := source.of(route.Partition{Topic: name, Partition: partition.Partition}); log.Err == nil {
			w.ends[partition.Partition], w.read[partition.Partition] = log.End, true
		}
	}
	if source.topics[name].Partitions == nil {
		return ""
	}
	var written int64
	for _, n := range slices.Sorted(maps.Keys(w.ends)) {
		known := route.Offset(0) // every record of a new partition or of a recreated topic is new
		if int(n) < len(p.Partitions) && !p.SourceID.Differs(source.topics[name].ID) {
			known = max(p.Partitions[n].End, p.Partitions[n].mirrored()+route.Offset(w.late[n]))
		}
		if w.ends[n] > known && example == "" {
			example = fmt.Sprintf("partition %d ends at offset %d, and ended at offset %d at the cutover", n, w.ends[n], known)
		}
		written += int64(max(0, w.ends[n]-known))
	}
	w.written, w.pending = written, w.pending || written > w.written
	return example
}

// Promotions lists the promoted topics, sorted. It does no I/O, and returns false until the leader has read them.
func (m *Manager) Promotions() ([]Promotion, bool) {
	t := m.active()
	if t == nil || t.state.Load() == nil {
		return nil, false
	}
	return t.promotions(t.state.Load()), true
}

func (t *term) promotions(s *state) []Promotion {
	all := make([]Promotion, 0, len(s.promoted))
	for _, name := range slices.Sorted(maps.Keys(s.promoted)) {
		one, written := t.watch.latest(name, s.promoted[name])
		parts, totals := partitionsOf(map[string]*promotion{name: one}), Totals{}
		totals.setPartitions(parts)
		all = append(all, Promotion{
			Topic: name, TargetTopic: one.Target, Kind: one.Kind, Plan: one.Plan, At: one.At, ReverseRoute: one.ReverseRoute,
			Retired: one.Retired, Stranded: totals.Missing, Partitions: parts, written: written, late: t.watch.lateCopies(name, one.Plan),
		})
	}
	return all
}

// latest returns a copy of a promotion with the log end offsets of the latest check, and watched.written.
func (w *watch) latest(name string, stored *promotion) (current *promotion, written int64) {
	current = stored.clone()
	if stored.settled() {
		return current, 0
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	checked := w.topics[name]
	if checked == nil || checked.plan != stored.Plan {
		checked = &watched{}
	}
	for n := range current.Partitions {
		c := &current.Partitions[n]
		if end, known := checked.ends[int32(n)]; known {
			c.End = end
		}
		c.Measured = checked.read[int32(n)]
	}
	return current, checked.written
}

// lateCopies returns a copy of watched.late.
func (w *watch) lateCopies(name, plan string) map[int32]int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	if checked := w.topics[name]; checked != nil && checked.plan == plan {
		return maps.Clone(checked.late)
	}
	return nil
}

// Stranded returns a page of the stranded tail of a partition, from an offset on. Errors: *control.NotFoundError and
// *RefusedError.
func (m *Manager) Stranded(ctx context.Context, p route.Partition, from route.Offset) (StrandedPage, error) {
	t, err := m.leading(ctx)
	if err != nil {
		return StrandedPage{}, err
	}
	one := t.state.Load().promoted[p.Topic]
	if one == nil || !one.Recorded || p.Partition < 0 || int(p.Partition) >= len(one.Partitions) {
		return StrandedPage{}, &control.NotFoundError{What: "promoted partition", Name: p.String()}
	}
	source := t.deps.Source.describe(ctx, []string{p.Topic}, t.cfg.ReadTimeout)
	log := source.of(p)
	if log.Err != nil && !source.missing(p) {
		return StrandedPage{}, refusal(rule{code: status.SourceUnreachable, remedy: "Only the old source has the stranded records, so wait until it is back."},
			fmt.Sprintf("cannot read source partition %s: %v", p, log.Err))
	}
	if err = t.confirm(ctx, []string{p.Topic}, source); err != nil {
		return StrandedPage{}, err
	}
	if confirmed := t.state.Load().promoted[p.Topic]; confirmed != nil && confirmed.Plan == one.Plan {
		one = confirmed
	}
	c := one.Partitions[p.Partition]
	if one.ReverseRoute == "" {
		c.End = log.End
	}
	return t.deps.Source.read(ctx, p, one.SourceID, max(from, c.mirrored()), c.End)
}

// activeProducers returns the producer state of the partitions for which it is available. Brokers before Kafka 2.8 do
// not report it, and a broker deletes it after producer.id.expiration.ms.
func (c *Cluster) activeProducers(ctx context.Context, l *logs, wanted map[route.Partition]bool) map[route.Partition]wire.Producers {
	byLeader, all := map[int32][]route.Partition{}, map[route.Partition]wire.Producers{}
	for name := range l.topics {
		for _, one := range l.topics[name].Partitions {
			if p := (route.Partition{Topic: name, Partition: one.Partition}); wanted[p] {
				byLeader[one.Leader] = append(byLeader[one.Leader], p)
			}
		}
	}
	for leader, parts := range byLeader {
		found, _ := c.Client.DescribeProducers(ctx, leader, parts)
		maps.Copy(all, found)
	}
	return all
}

// findLateCopies returns, by source partition, the number of records that a worker has mirrored after the cutover. A
// worker that was frozen or cut off during a failover can do that, because the target cannot fence its producer ID.
func (t *term) findLateCopies(ctx context.Context, o *observation, promoted map[string]*promotion) map[route.Partition]int64 {
	ctx, cancel := context.WithTimeout(ctx, t.cfg.ReadTimeout)
	defer cancel()
	sequences, targets := map[route.Partition]int32{}, map[route.Partition]bool{}
	for name, one := range promoted {
		for n, c := range one.Partitions {
			if p := (route.Partition{Topic: name, Partition: int32(n)}); c.End > c.mirrored() && c.Sequence >= 0 {
				sequences[p], targets[o.targetOf(p)] = c.Sequence, true
			}
		}
	}
	producers, late := t.deps.Target.activeProducers(ctx, o.target, targets), map[route.Partition]int64{}
	for p, sequence := range sequences {
		at, started := o.started(p)
		for _, active := range producers[o.targetOf(p)].Active {
			if n := offsets.Ahead(sequence, offsets.Plus(active.LastSequence, 1)); started && active.ID == at.ProducerID && active.Epoch == at.ProducerEpoch && n > 0 {
				late[p] = n
			}
		}
	}
	return late
}

// watchLateCopies calls findLateCopies for the watched partitions that have a stranded tail. After an error it finds
// nothing, and the next check retries.
func (t *term) watchLateCopies(ctx context.Context, source *logs) map[route.Partition]int64 {
	ctx, cancel := context.WithTimeout(ctx, t.cfg.ReadTimeout)
	defer cancel()
	o, promoted, targets := &observation{topics: map[string]Topic{}}, map[string]*promotion{}, map[string]bool{}
	for name, stored := range t.state.Load().watched() {
		one := stored.clone()
		for n := range one.Partitions {
			p, c := route.Partition{Topic: name, Partition: int32(n)}, &one.Partitions[n]
			if c.measure(source.of(p)); c.End > c.mirrored() {
				o.parts, o.topics[name], promoted[name], targets[one.Target] = append(o.parts, p), Topic{Target: one.Target}, one, true
			}
		}
	}
	if len(o.parts) == 0 {
		return nil
	}
	o.checkpoints, _ = t.deps.Store.Load(ctx, o.parts)
	o.target = t.deps.Target.describe(ctx, slices.Collect(maps.Keys(targets)), t.cfg.ReadTimeout)
	return t.findLateCopies(ctx, o, promoted)
}

// checkLateCopies stops a failback that would duplicate records on the source.
func (f *findings) checkLateCopies(o *observation) {
	for _, p := range slices.SortedFunc(maps.Keys(o.late), route.Partition.Compare) {
		f.addPartition(rule{code: status.MirroredAfterCutover, effect: fails, forceable: true}, p, fmt.Sprintf("%d records", o.late[p]))
	}
}
