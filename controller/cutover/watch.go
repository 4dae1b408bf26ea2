package cutover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/boundary"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// watch holds the latest results of the watcher. They let the status be computed without I/O.
type watch struct {
	wake         chan struct{} // signals the end of a plan
	firstGateway chan struct{} // signals that clientBlockers is needed
	// mirrored is the latest result of Mirror.Topics, or nil.
	mirrored atomic.Pointer[map[string]Topic]
	listing  sync.Mutex // keeps an older result from replacing a newer one
	// wrongTarget is the latest result of targetMismatch, or nil.
	wrongTarget atomic.Pointer[string]
	// clientBlockers is the latest result of checkClientBlockers, or nil.
	clientBlockers  atomic.Pointer[[]string]
	checkingClients backoff.Mutex // keeps an older result from replacing a newer one
	// gaps is the table of known gaps. It is set before the state of the term.
	gaps        atomic.Pointer[map[string][]offsets.Gap]
	readingGaps backoff.Mutex
}

// topics calls Mirror.Topics, and keeps the result for the status. The caller must not change the result.
func (t *term) topics(ctx context.Context) (map[string]Topic, error) {
	t.watch.listing.Lock()
	defer t.watch.listing.Unlock()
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
		t.gateways.SetClusterIDs(&stored)
		if m, err := t.deps.Target.Client.Brokers(ctx); err == nil {
			t.watch.wrongTarget.Store(new(targetMismatch(stored, m.ClusterID)))
		}
	}
}

// reportInterval is the minimum time between two source_written_after_cutover events of a topic.
const reportInterval = 10 * time.Minute

// runWatcher updates the watch and the stranded tails at each interval and after each plan, until ctx ends.
func (t *term) runWatcher(ctx context.Context) {
	type report struct {
		at      time.Time
		written int64
	}
	reported := map[string]report{}
	for more := true; more; more = backoff.SleepOrWake(ctx, t.cfg.WatchInterval, t.watch.wake) {
		_, err := t.topics(ctx)
		if err = errors.Join(err, t.readGaps(ctx), t.tidyDirections(ctx), t.checkSource(ctx)); err != nil {
			t.deps.Log.Debug("failed to check the promoted topics; retrying", "error", err)
		}
		for name, one := range t.state.Load().promoted {
			last := reported[one.Plan+name]
			written := one.written()
			if written > last.written && time.Since(last.at) >= reportInterval && hasStranded(t.knownGaps()[name]) {
				reported[one.Plan+name] = report{time.Now(), written}
				t.deps.Events.Emit(events.Event{
					Type:     events.SourceWrittenAfterCutover,
					Severity: events.Error,
					Topic:    name,
					Reason:   "cutover " + one.Plan,
					Message: fmt.Sprintf("promoted topic %s has grown by %d offsets on cluster %s since the cutover; these records are not mirrored, "+
						"so move their producers to %s", name, written, t.deps.Route.Source, t.deps.Route.Target),
				})
			}
		}
	}
}

// CheckSource measures the stranded tails now, and the records that applications have written to a former source.
// If the source is unreachable, their size becomes unknown.
func (m *Manager) CheckSource(ctx context.Context) error {
	t, err := m.leading(ctx)
	if err != nil {
		return err
	}
	return errors.Join(t.findUnmirrored(ctx), t.checkSource(ctx), t.checkStandby(ctx, true))
}

// rediscoveryTimeout limits the wait for discovery after an outage of the source. It exceeds the longest reconnect backoff.
const rediscoveryTimeout = 20 * time.Second

// findUnmirrored calls promoteUnmirrored with the source's current topics. If those stay unknown although the source can be
// read, it fails, because a list of the stranded records would look complete.
func (t *term) findUnmirrored(ctx context.Context) error {
	for deadline := time.Now().Add(rediscoveryTimeout); t.state.Load().patterns == patternsPromoted; {
		failure := t.discover(ctx)
		if failure == nil {
			return t.promoteUnmirrored(ctx)
		}
		if o, err := t.observeLogs(ctx, nil, true); err != nil || o.source.Err != nil { // the callers report an unreachable source
			return err
		}
		if time.Now().After(deadline) || !backoff.Sleep(ctx, t.cfg.Poll) {
			return fmt.Errorf("list the topics of %s: %w", t.deps.Route.Source, failure)
		}
	}
	return nil
}

// checkSource measures the promoted topics. It skips those that were failed back, because the opposite direction writes to
// them and runs checkStandby.
func (t *term) checkSource(ctx context.Context) error {
	if err := t.promoteUnmirrored(ctx); err != nil {
		return err
	}
	s := t.state.Load()
	topics := map[string]Topic{}
	for _, name := range s.unsettled() {
		if one := s.promoted[name]; one.Recorded {
			topics[name] = Topic{Target: one.Target, Partitions: int32(len(one.Partitions))}
		}
	}
	if len(topics) == 0 {
		return nil
	}
	o, err := t.observeLogs(ctx, topics, true)
	if err == nil {
		_, err = t.measure(ctx, o, forGrowth)
	}
	return err
}

// promoteUnmirrored adds a promotion for each source topic that a cutover of the whole route covers, but that the mirror had
// not seen. All its records are stranded.
func (t *term) promoteUnmirrored(ctx context.Context) error {
	names := t.deps.Mirror.Unmirrored()
	if len(names) == 0 {
		return nil
	}
	return t.update(ctx, func(s *state) (map[string]row, error) {
		rows := map[string]row{}
		latest := &promotion{}
		for _, name := range s.unsettled() {
			if s.promoted[name].Plan > latest.Plan {
				latest = s.promoted[name]
			}
		}
		for _, name := range names {
			if target := t.deps.TargetName(name); s.patterns == patternsPromoted && latest.Plan != "" && s.promoted[name] == nil && target != "" {
				rows[keyPromoted+name] = row{Promoted: &promotion{
					Target:     target,
					Kind:       latest.Kind,
					Plan:       latest.Plan,
					At:         latest.At,
					Recorded:   true,
					Partitions: []cutoverOffsets{{End: -1, Reported: -1}},
				}}
			}
		}
		return rows, nil
	})
}

// purpose states what measure is called for.
type purpose int8

const (
	forGrowth  purpose = iota // a boundary that is proven is not compared again
	forSeeding                // all boundaries are compared, because a log may have lost records since
	forReport                 // like forSeeding, and the log end offsets become those of the cutover's report
)

// measurement is the result of measure.
type measurement struct {
	*observation

	promoted   map[string]*promotion // of the observed topics that are not failed back
	boundaries map[route.Partition]boundary.Boundary
	failed     map[route.Partition]error
}

// sourceRecreated reports whether the source no longer has the topic to which a promotion refers.
func (m *measurement) sourceRecreated(name string) bool {
	return m.source == m.replacement || m.source.Recreated(name, m.promoted[name].SourceID)
}

// measure compares the logs of promoted topics, and stores their cutover offsets and the stranded records as known gaps. It
// is the only function that does so. It adds the source partitions that were never mirrored to the observation.
func (t *term) measure(ctx context.Context, o *observation, why purpose) (*measurement, error) {
	m := &measurement{observation: o, promoted: map[string]*promotion{}}
	var unproven []boundary.CutPartition
	for name := range o.topics {
		if one := o.state.promoted[name]; one != nil && one.Recorded && one.Failback == "" {
			m.promoted[name] = one.clone()
			unproven = append(unproven, m.prepare(name, why)...)
		}
	}
	m.failed = map[route.Partition]error{}
	if len(unproven) > 0 {
		m.boundaries, m.failed = boundary.FindBoundaries(ctx, t.deps.Source, t.deps.Target, unproven)
	}
	tails := t.findTails(ctx, m, why)
	slices.SortFunc(o.parts, route.Partition.Compare)
	err := t.update(ctx, func(s *state) (map[string]row, error) {
		rows := map[string]row{}
		for name, one := range m.promoted {
			// After a failback or an undo, the source's records are no longer stranded, so an older measurement is invalid.
			if now := s.promoted[name]; now == nil || now.Plan != one.Plan || now.Failback != "" || now.Retired != one.Retired {
				delete(tails, name)
			} else if !reflect.DeepEqual(now, one) && (now == o.state.promoted[name] || why != forGrowth) {
				rows[keyPromoted+name] = row{Promoted: one}
			}
		}
		return rows, t.addGaps(ctx, tails) // first, so that a row never has an offset whose gap is missing
	})
	o.gaps = t.knownGaps()
	return m, cmp.Or(err, ctx.Err())
}

// prepare resets the measurement of a topic, and returns the partitions whose boundaries must be compared.
func (m *measurement) prepare(name string, why purpose) (unproven []boundary.CutPartition) {
	one := m.promoted[name]
	readable := m.source.Err == nil && !m.sourceRecreated(name)
	if readable {
		one.SourceID = cmp.Or(one.SourceID, m.source.Topics[name].ID)
	}
	for n := range int32(max(len(one.Partitions), len(m.source.Partitions(name)))) {
		p := route.Partition{Topic: name, Partition: n}
		if int(n) == len(one.Partitions) && readable {
			one.Partitions = append(one.Partitions, cutoverOffsets{End: -1, Reported: -1, TargetPartition: n})
		} else if int(n) >= len(one.Partitions) {
			break
		}
		if n >= m.topics[name].Partitions {
			m.parts = append(m.parts, p)
		}
		c := &one.Partitions[n]
		log := m.source.Of(p)
		c.Measured = readable && log.Err == nil
		if !c.Measured || why == forGrowth && c.Proven && log.End >= c.End {
			continue
		}
		part := boundary.CutPartition{
			Checkpoint: m.checkpointOf(p),
			Target:     route.Partition{Topic: one.Target, Partition: c.TargetPartition},
			Ending:     c.Ending,
		}
		part.Gaps = slices.DeleteFunc(slices.Clone(m.gaps[name]), func(g offsets.Gap) bool { return g.OnTarget || g.Partition != n || !g.At.Before(one.At) })
		if end := part.Checkpoint.TargetOffset; !part.Checkpoint.Sealed && part.Checkpoint.IsSeed() && end >= 0 { // of an interrupted undo
			part.Ending = boundary.Ending{Checkpoint: end, End: end, Next: end}
		}
		unproven = append(unproven, part)
	}
	return unproven
}

// findTails applies the boundaries to the promotions, and returns the stranded tails that are new or have grown.
func (t *term) findTails(ctx context.Context, m *measurement, why purpose) map[string][]offsets.Gap {
	ranges := map[route.Partition]offsets.Gap{}
	for name, one := range m.promoted {
		for _, p := range m.source.Partitions(name) {
			log := m.source.Of(p)
			id := m.source.Topics[name].ID
			if m.sourceRecreated(name) { // only the opposite direction can have given the new topic records that the target has
				ranges[p] = offsets.Gap{TopicID: id, From: log.Start, To: log.End, Inexact: t.mirrorsBack(one.Target)}
				continue
			}
			c := &one.Partitions[p.Partition]
			b, compared := m.boundaries[p]
			c.Measured = c.Measured && m.failed[p] == nil
			if !c.Measured {
				m.failed[p] = cmp.Or(m.failed[p], log.Err)
				continue
			}
			if compared {
				c.Source = b.Checkpoint.SourceOffset
				c.Target = b.Checkpoint.TargetOffset
				c.Proven = true
			}
			if compared || c.End != log.End {
				ranges[p] = offsets.Gap{TopicID: id, From: c.Source, To: log.End, Inexact: b.Inexact}
			}
			c.End = log.End
			if why == forReport {
				c.Reported = log.End
			}
		}
	}
	maps.DeleteFunc(ranges, func(_ route.Partition, g offsets.Gap) bool { return g.From >= g.To })
	tails := map[string][]offsets.Gap{}
	parts := slices.Collect(maps.Keys(ranges))
	if len(parts) == 0 {
		return tails
	}
	logs := logscan.OpenAll(ctx, t.deps.Source.Client, parts)
	defer logs.Close()
	var mu sync.Mutex
	boundary.Concurrently(parts, func(p route.Partition) {
		g := ranges[p]
		if end, err := t.deps.Source.EndOfRecords(ctx, logs, p, g.From, g.To); err == nil { // otherwise the gap may include markers
			g.To = end
		}
		g.Kind = offsets.GapStranded
		g.Partition = p.Partition
		mu.Lock()
		defer mu.Unlock()
		tails[p.Topic] = append(tails[p.Topic], g)
	})
	return tails
}

// Promotions lists the promoted topics, sorted. It does no I/O, and returns false until the leader has read them.
func (m *Manager) Promotions() ([]Promotion, bool) {
	if t := m.loadedTerm(); t != nil {
		return t.state.Load().promotions(), true
	}
	return nil, false
}
