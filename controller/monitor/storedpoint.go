package monitor

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/controller/lag"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// A leader proves a recovery point with responses of the source. A leader that is elected during an outage of the source has
// none, and a leader that starts with a backlog has none until it has caught up. Each leader therefore stores the recovery
// point of the route, and the next one uses it until it has proven a later one.

const storedPointKey = "route"

// storedPoint is the only row of its table. docs/development/formats.md describes it.
type storedPoint struct {
	At         time.Time `json:"at,omitzero"`     // zero if the recovery point is unknown
	Assignment uint32    `json:"assignment"`      // the digest of the topics to which At applies
	Latest     time.Time `json:"latest,omitzero"` // the latest value that At has ever had
}

// pointKeeper passes the recovery point from one term to the next. It does no I/O, and is safe for concurrent use.
type pointKeeper struct {
	mu        sync.Mutex
	term      *controller.Term    // the term that has loaded the row; the other fields belong to it
	row       storedPoint         // follows the verdicts
	inherited time.Time           // from the loaded row, for as long as it applies
	covered   *coordination.State // the assignment of row; nil until the term has one
}

func (k *pointKeeper) begin(term *controller.Term, loaded storedPoint) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.term = term
	k.row = loaded
	k.inherited = loaded.At
	k.covered = nil
}

// follow returns status.Facts.ProvenEarlier for an assignment. The stored time does not cover a topic that was added later,
// for example by a change of the configuration between two runs.
func (k *pointKeeper) follow(term *controller.Term, assigned *coordination.State, listing *controller.Listing) time.Time {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.term != term {
		return time.Time{}
	}
	if listing.Widened {
		k.inherited = time.Time{}
	}
	// Without a stored assignment, a term has no topics until the source responds.
	awaitsDiscovery := k.covered == nil && len(assigned.Topics) == 0 && listing.Topics.IsZero()
	if awaitsDiscovery || assigned == k.covered {
		return k.inherited
	}

	digest := digestOf(assigned)
	if digest != k.row.Assignment && (k.covered == nil || !includes(k.covered, assigned)) {
		k.inherited = time.Time{}
		k.row.At = time.Time{}
	}
	k.row.Assignment = digest
	k.covered = assigned
	return k.inherited
}

// record notes the recovery point of the verdict that has followed the latest call of follow. The inherited time ends with
// the first verdict that has another one, so that it cannot return after a loss on the target.
func (k *pointKeeper) record(term *controller.Term, point time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.term != term {
		return
	}
	if !point.Equal(k.inherited) {
		k.inherited = time.Time{}
	}
	k.row.At = point
	k.row.Latest = status.Latest(k.row.Latest, point)
}

// current returns the row, and whether the term has loaded it.
func (k *pointKeeper) current(term *controller.Term) (storedPoint, bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.row, k.term == term
}

func digestOf(assigned *coordination.State) uint32 {
	digest := crc32.NewIEEE()
	for _, name := range assigned.TopicNames() {
		fmt.Fprintln(digest, name, assigned.Topics[name].Partitions)
	}
	return digest.Sum32()
}

// includes reports whether an assignment has all partitions of another one.
func includes(all, part *coordination.State) bool {
	for name, topic := range part.Topics {
		if all.Topics[name].Partitions < topic.Partitions {
			return false
		}
	}
	return true
}

// pointCheckInterval is the time within which a new leader loads the row, and within which a row that has become invalid is
// replaced.
const pointCheckInterval = 250 * time.Millisecond

// keepPoint loads and stores the recovery point of each term, until ctx ends.
func (c *Collector) keepPoint(ctx context.Context) {
	table := offsets.Table[storedPoint]{Store: c.deps.Documents, Name: "recovery-point"}
	var stored storedPoint
	var due time.Time
	backoff.Every(ctx, pointCheckInterval, func() {
		term, err := c.deps.Term()
		if err != nil {
			return
		}
		ctx, cancel := context.WithTimeout(ctx, lag.MaxInterval)
		defer cancel()

		row, loaded := c.point.current(term)
		if !loaded {
			rows, err := table.Get(ctx, []string{storedPointKey})
			if err == nil || errors.Is(err, offsets.ErrCorrupt) { // the status reports a failing store
				stored = rows[storedPointKey]
				c.begin(term, stored)
			}
			return
		}
		invalid := row.At.IsZero() != stored.At.IsZero() || row.Assignment != stored.Assignment
		if !invalid && time.Now().Before(due) {
			return
		}

		due = time.Now().Add(lag.MaxInterval)
		c.Status()
		if row, _ = c.point.current(term); row == stored {
			return
		}
		replace := func(string, storedPoint, bool) (storedPoint, bool) { return row, true }
		if table.Update(ctx, []string{storedPointKey}, replace) == nil {
			stored = row
		} else {
			backoff.Sleep(ctx, lag.MaxInterval)
		}
	})
}

// begin passes a loaded row to the keeper between two evaluations.
func (c *Collector) begin(term *controller.Term, loaded storedPoint) {
	c.evaluating.Lock()
	defer c.evaluating.Unlock()
	c.point.begin(term, loaded)
}
