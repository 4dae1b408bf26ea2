package mirror

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// atLeastOnceWorld runs the model with workers that have no producer ID. A new worker starts while the former owner is
// killed, paused or still running.
type atLeastOnceWorld struct {
	*world

	sentAt map[*conn]time.Time // when the connection's pending request was first seen
}

func newAtLeastOnceWorld(t testing.TB, seed uint64, v variant) *atLeastOnceWorld {
	t.Helper()
	w := &atLeastOnceWorld{world: newWorld(t, seed, v), sentAt: map[*conn]time.Time{}}
	for len(w.owners) > 0 {
		w.kill(0)
	}
	if v.sameEpoch {
		w.foreignWrites++ // the workers take each other for foreign writers, which is not the violation to detect
	}
	w.store.now.ProducerID, w.store.check = -1, w.checkCommit
	w.takeOver()
	return w
}

// takeOver starts a worker as the connector does: in a new epoch, at the stored checkpoint.
func (w *atLeastOnceWorld) takeOver() {
	if !w.variant.sameEpoch {
		w.store.now.ProducerEpoch++
	}
	w.start(w.store.now)
}

// checkCommit verifies that a commit covers only replicated records.
func (w *atLeastOnceWorld) checkCommit(c offsets.Checkpoint) {
	got := w.target.forwarded(foreignID)
	for _, s := range w.source {
		for i, n := range s.batchSpec.numbers {
			if s.batchSpec.base+route.Offset(i) < c.SourceOffset && w.forwards(n) && !slices.Contains(got, n) {
				broken("offset %d is committed, but record %d is not replicated: %v", c.SourceOffset, n, got)
			}
		}
	}
}

// checkOrder verifies that the target may jump back in the source log, but never forward. A forward jump is a lost
// record, or an old batch that was appended after newer ones.
func (w *atLeastOnceWorld) checkOrder() {
	got, next := w.target.forwarded(foreignID), 0
	for _, n := range got {
		at := slices.Index(w.want, n)
		if at < 0 || at > next {
			broken("record %d is stored too early: %v", n, got)
		}
		next = at + 1
	}
	if next != len(w.want) {
		broken("the target does not end with the source's last record: %v", got)
	}
}

// checkTranslations verifies that a consumer that moves to the target finds every record that it has not read.
func (w *atLeastOnceWorld) checkTranslations() {
	lastCopy := map[int]route.Offset{}
	for _, s := range w.target.leader.log {
		for i, n := range s.numbers {
			lastCopy[n] = s.base + route.Offset(i)
		}
	}
	for _, s := range w.source {
		for i, n := range s.batchSpec.numbers {
			// The last copies are in source order, so the later records follow this one.
			if to := w.store.now.Translate(s.batchSpec.base + route.Offset(i)); w.forwards(n) && (to.Offset < 0 || to.Offset > lastCopy[n]) {
				broken("record %d is translated to %+v, but its last copy is at offset %d", n, to, lastCopy[n])
			}
		}
	}
}

// expireRequests enforces the assumption that a broker appends a request within lateWriteWindow or not at all.
func (w *atLeastOnceWorld) expireRequests() {
	for _, c := range w.conns {
		switch {
		case len(c.pending) == 0:
			delete(w.sentAt, c)
		case len(c.pending) > 1:
			broken("%d batches are in flight", len(c.pending))
		case w.sentAt[c].IsZero():
			w.sentAt[c] = w.clock
		case w.clock.Sub(w.sentAt[c]) >= lateWriteWindow:
			c.pending = nil
			if c.alive {
				c.owner.disconnect()
			}
		}
	}
}

func (w *atLeastOnceWorld) step() {
	w.expireRequests()
	w.clock = w.clock.Add(time.Duration(w.rng.IntN(40)) * time.Millisecond)
	w.expireRequests()
	i := w.rng.IntN(len(w.owners))
	o := w.owners[i]
	if o.lane.PendingEpochBump().Cause != 0 { // the store has rejected the worker's commit
		w.kill(i)
		if len(w.owners) == 0 {
			w.takeOver()
		}
		return
	}
	if !o.paused || w.faultFree || w.rng.IntN(200) == 0 {
		o.paused = false
		w.work(o)
	}
	for _, c := range w.conns { // a broker is slow to notice the request of a closed connection
		if !c.busy && len(c.pending) > 0 && (c.alive || w.rng.IntN(60) == 0) {
			w.serveOne(c)
		}
	}
	w.target.replicate(w.target.replicas[w.rng.IntN(3)], 100)
	if w.rng.IntN(10) == 0 && w.visible < len(w.source) {
		w.visible++
	}
	if !w.faultFree && w.rng.IntN(60) == 0 {
		w.injectFault(i)
	}
}

func (w *atLeastOnceWorld) injectFault(i int) {
	switch r := w.target.replicas[w.rng.IntN(3)]; w.rng.IntN(14) {
	case 0:
		w.kill(i)
		w.takeOver()
	case 1:
		w.owners[i].paused = w.rng.IntN(2) == 0
		w.takeOver()
	case 2, 3, 4:
		w.send(w.owners[i])
		w.owners[i].disconnect()
	case 5, 6:
		w.target.elect()
	case 7:
		w.disconnect(r)
		w.target.restart(r)
	case 8, 9:
		w.target.timeout(r)
	case 10:
		w.foreign()
	case 11:
		rejectPending(w.owners[i])
	default:
		w.owners[i].lane.Pause(w.rng.IntN(4) == 0)
	}
}

func (w *atLeastOnceWorld) simulate() {
	for range 2000 + w.rng.IntN(3000) {
		w.step()
	}
	w.faultFree = true
	end := w.source[len(w.source)-1].next
	for _, o := range w.owners {
		o.lane.Pause(false)
	}
	for i := 0; w.store.now.SourceOffset < end || i < 1000; i++ {
		w.step()
		if i > 100_000 {
			broken("%w: %+v", errStuck, w.owners[0].lane.Status())
		}
	}
	w.target.stabilize()
	w.checkOrder()
	w.checkTranslations()
	for len(w.owners) > 0 {
		w.kill(0)
	}
}

func TestAtLeastOnceKeepsOrderAndLosesNothing(t *testing.T) {
	t.Parallel()
	for seed := range seedCount(30, 10_000) {
		require.NoError(t, catchViolation(newAtLeastOnceWorld(t, seed, variant{}).simulate), "seed %d", seed)
	}
}

func TestAtLeastOnceModelDetectsInjectedBugs(t *testing.T) {
	t.Parallel()
	for name, v := range map[string]variant{
		"resend while the first copy may still arrive": {ignoreLateWrites: true},
		"former owner not fenced":                      {sameEpoch: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for seed := range uint64(2000) {
				if err := catchViolation(newAtLeastOnceWorld(t, seed, v).simulate); err != nil && !errors.Is(err, errStuck) {
					t.Logf("seed %d: %v", seed, err)
					return
				}
			}
			require.Fail(t, "the bug was not detected")
		})
	}
}
