package keys

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// tracker follows one compacted partition during a term of leadership.
type tracker struct {
	checkpoint offsets.Checkpoint
	risk       keyRisk
	gaps       []offsets.Gap // of the topic
	target     string        // the name of the target topic
	sourceEnd  route.Offset  // the latest that was listed
	size       route.Offset  // the number of source offsets
	lag        lagWindow

	// compareFrom is the end of the source when the risk last grew in a harmful way. Until the checkpoint has reached
	// it, a worker may still hold a value whose tombstone it has missed.
	compareFrom route.Offset
	running     *comparison
	cancel      context.CancelFunc // of running
	last        attempt
}

// attempt describes the latest comparison of a partition.
type attempt struct {
	ended     time.Time
	took      time.Duration
	sourceEnd route.Offset
	err       error
}

// explains reports whether a risk exceeds the tracked one at most by compacted ranges without a removed tombstone.
func (t *tracker) explains(risk keyRisk, now time.Time, tombstoneRetention time.Duration) bool {
	if t.lag.within(now, tombstoneRetention) {
		risk.CompactedMs = 0
	}
	return resultFor(t.risk, difference{}).covers(risk)
}

func (t *tracker) caughtUp() bool { return t.checkpoint.SourceOffset >= t.compareFrom }

// precedes orders the comparisons: first those that have waited longest since their last attempt, and then by size.
func (t *tracker) precedes(other *tracker) bool {
	return cmp.Or(t.last.ended.Compare(other.last.ended), cmp.Compare(t.size, other.size)) < 0
}

// stop cancels a running comparison, and makes sure that its result is ignored.
func (t *tracker) stop() {
	if t.running != nil {
		t.cancel()
		t.running = nil
	}
}

// progress describes the comparison of a suspect partition. The tracker may be nil.
func (t *tracker) progress() string {
	switch {
	case t == nil:
	case t.running != nil:
		return t.running.progress.String()
	case !t.caughtUp():
		return fmt.Sprintf("the comparison starts when the mirror has reached offset %d", t.compareFrom)
	case t.last.err != nil:
		return "the comparison failed and will be repeated: " + t.last.err.Error()
	}
	return notStarted
}

// lagWindow proves that a mirror lags by less than delete.retention.ms. The log cleaner cannot have processed an offset
// before the source's last stable offset had passed it. Record timestamps prove nothing, because producers choose them.
//
// The window is not stored. While no leader reads the config, an operator can lower it and raise it again, which is the
// usual way to purge tombstones.
type lagWindow struct {
	updated time.Time
	reached sample   // the newest sample that the checkpoint has reached; zero if there is none
	ahead   []sample // oldest first
}

// sample is the end of the source at a time.
type sample struct {
	end       route.Offset
	at        time.Time
	retention time.Duration // the lowest delete.retention.ms since then
}

const (
	// samplesPerRetention limits the length of lagWindow.ahead.
	samplesPerRetention = 16
	// maxUnobserved is how long the window stays valid without a read of the config.
	maxUnobserved = 4 * roundInterval
)

func (w *lagWindow) within(now time.Time, retention time.Duration) bool {
	return now.Sub(w.updated) <= maxUnobserved && now.Sub(w.reached.at) < min(retention, w.reached.retention)
}

func (w *lagWindow) add(latest sample, checkpoint route.Offset) {
	if latest.at.Sub(w.updated) > maxUnobserved {
		*w = lagWindow{}
	}
	w.updated = latest.at
	w.reached.retention = min(w.reached.retention, latest.retention)
	w.ahead = append(w.ahead, latest)
	for i := range w.ahead {
		w.ahead[i].retention = min(w.ahead[i].retention, latest.retention)
		if w.ahead[i].end <= checkpoint {
			w.reached = w.ahead[i]
		}
	}

	w.ahead = slices.DeleteFunc(w.ahead, func(s sample) bool {
		return s.end <= checkpoint || latest.at.Sub(s.at) >= s.retention
	})
	if n := len(w.ahead); n > 1 && latest.at.Sub(w.ahead[n-2].at) < latest.retention/samplesPerRetention {
		w.ahead = w.ahead[:n-1]
	}
}
