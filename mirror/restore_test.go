package mirror

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror/takeover"
	"github.com/causeway-mirror/causeway/offsets"
)

// restoreModel simulates one worker whose checkpoint is restored from old backups. Meanwhile the source is compacted,
// and retention deletes records on the target. Records may have identical contents and timestamps, so the target's last
// record can match several source records.
//
// Invariant: every record that the source still has before the committed offset was written to the target, in order.
// Duplicates are allowed only if the worker reports them. An event, a halt and a request for a new producer epoch all
// count as a report.
type restoreModel struct {
	*world

	plan       Plan
	values     int  // number of distinct record values
	increasing bool // the timestamps of the source increase; otherwise they are constant
	compacts   bool
	reuseEpoch bool // an offset reset uses the stored producer epoch plus one, as releases before 0.1.0 did
	reported   bool
	written    int          // records appended to the source
	confirmed  route.Offset // the highest offset that was ever committed
}

func newRestoreModel(t testing.TB, seed uint64) *restoreModel {
	t.Helper()
	rng := rand.New(rand.NewPCG(seed, 2))
	w := &world{t: t, rng: rng, clock: time.Unix(1_700_000_000, 0), faultFree: true}
	w.target = newCluster(rng, func() time.Time { return w.clock })
	w.target.broken = broken
	w.target.respond = respond
	w.target.appendTime = seed&1 != 0
	m := &restoreModel{world: w, values: 1 << 30, increasing: seed&2 != 0, compacts: seed&4 != 0, reuseEpoch: seed&8 != 0}
	if seed&16 != 0 {
		m.values = 2
	}
	m.plan = Plan{Source: route.Partition{Topic: "t"}, Target: route.Partition{Topic: "u"}, KeepAppendTime: !w.target.appendTime}
	first := offsets.Checkpoint{Partition: m.plan.Source, ProducerID: oursID, LeaderEpoch: -1}
	w.store = &store{now: first, history: []offsets.Checkpoint{first}, check: m.checkCommit, fails: func() bool { return false }}
	w.variant.restores = true
	return m
}

// produce appends batches to the source. Some batches are followed by an offset without a record, which simulates a
// transaction marker.
func (m *restoreModel) produce(batches int) {
	for range batches {
		s := segment{first: m.end()}
		s.batchSpec.base = s.first
		for range 1 + m.rng.IntN(3) {
			s.batchSpec.numbers = append(s.batchSpec.numbers, m.rng.IntN(m.values))
		}
		m.written += len(s.batchSpec.numbers)
		if m.increasing {
			s.batchSpec.later = int64(m.written)
		}
		s.next = s.first + route.Offset(len(s.batchSpec.numbers)+m.rng.IntN(5)/4)
		m.source = append(m.source, s)
	}
}

func (m *restoreModel) end() route.Offset {
	if len(m.source) == 0 {
		return 0
	}
	return m.source[len(m.source)-1].next
}

// compact removes some batches from the source. Their offsets stay unused.
func (m *restoreModel) compact() {
	for i := range m.source {
		if m.rng.IntN(4) == 0 {
			m.source[i].batchSpec.numbers = nil
		}
	}
}

// sourceBefore lists the records that the source still has before an offset.
func (m *restoreModel) sourceBefore(end route.Offset) (numbers []int) {
	for _, s := range m.source {
		numbers = append(numbers, s.batchSpec.numbers[:max(0, min(len(s.batchSpec.numbers), int(end-s.first)))]...)
	}
	return numbers
}

func (m *restoreModel) checkCommit(c offsets.Checkpoint) {
	want, got := m.sourceBefore(c.SourceOffset), m.target.forwarded(foreignID)
	rest := got
	for _, n := range want {
		i := slices.Index(rest, n)
		if i < 0 {
			broken("offset %d is committed, but the target has\n%v, which lacks records of\n%v", c.SourceOffset, got, want)
		}
		rest = rest[i+1:]
	}
	m.confirmed = max(m.confirmed, c.SourceOffset)
}

// beginEpoch simulates the connector: it stores a checkpoint at the given source offset in a new producer epoch.
func (m *restoreModel) beginEpoch(at route.Offset, reuse bool) {
	next := m.store.now
	if log := m.target.leader.log; len(log) > 0 && !reuse {
		next.ProducerEpoch = max(next.ProducerEpoch, log[len(log)-1].epoch)
	}
	next.ProducerEpoch++
	next.LostOffsets = 0
	next.SourceOffset, next.TargetOffset, next.LeaderEpoch, next.Sequence, next.Opened = at, m.target.leader.end(), -1, 0, false
	m.store.now, m.store.history = next, append(m.store.history, next)
}

// runWorker starts a worker from the stored checkpoint and kills it after at most the given number of steps. It
// returns true if the worker committed the end of the source.
func (m *restoreModel) runWorker(steps int) (done bool) {
	cfg := DefaultConfig()
	cfg.Streams = 1
	o := newOwner(m.world, cfg, m.plan, m.store.now)
	o.broker, m.owners, m.visible = m.target.leader, []*owner{o}, len(m.source)
	for i := 0; i < steps && o.lane.out.takeover.State() != takeover.Halted && m.store.now.SourceOffset < m.end(); i++ {
		m.clock = m.clock.Add(100 * time.Millisecond)
		m.work(o)
		m.serve()
		m.target.stabilize()
	}
	stopped := o.lane.out.takeover.State() == takeover.Halted
	for _, e := range o.events.Since(0) {
		m.reported = m.reported || e.Type == events.DuplicatesPossible
	}
	o.lane.close()
	o.disconnect()
	o.mirror.Remove(o.lane)
	m.disconnect(m.target.leader)
	if stopped { // the stop was reported in an event, and the partition is restarted at a safe offset
		m.reported = true
		m.beginEpoch(m.confirmed, false)
	}
	return m.store.now.SourceOffset == m.end()
}

func (m *restoreModel) simulate() {
	const enough = 20_000
	for range 8 {
		m.produce(1 + m.rng.IntN(6))
		caughtUp := m.runWorker([]int{m.rng.IntN(200), enough}[m.rng.IntN(2)])
		if m.rng.IntN(2) == 0 {
			m.store.now = m.store.history[m.rng.IntN(len(m.store.history))]
		}
		if caughtUp && m.rng.IntN(3) == 0 { // an operator resets the partition to exactly the right offset
			m.beginEpoch(m.end(), m.reuseEpoch)
		}
		if m.compacts && m.rng.IntN(2) == 0 {
			m.compact()
		}
		if m.rng.IntN(6) == 0 {
			m.target.start = m.target.leader.end()
		}
	}
	m.produce(3)
	m.runWorker(enough) // the partition may halt once before it catches up
	if !m.runWorker(enough) {
		broken("%w: committed %d of %d", errStuck, m.store.now.SourceOffset, m.end())
	}
	if got, want := m.target.forwarded(foreignID), m.sourceBefore(m.end()); !m.reported && len(got) > m.written {
		broken("duplicates were not reported: the target has\n%v, the source\n%v", got, want)
	}
}

func TestRestoredCheckpointsNeverSkipARecord(t *testing.T) {
	t.Parallel()
	seeds := seedCount(320, 20_000)
	var failures []error
	for seed := range seeds {
		if err := catchViolation(newRestoreModel(t, seed).simulate); err != nil {
			failures = append(failures, fmt.Errorf("seed %d: %w", seed, err))
		}
	}
	require.NoError(t, errors.Join(failures[:min(len(failures), 3)]...), "%d of %d seeds failed", len(failures), seeds)
}
