package assign

import (
	"cmp"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
)

// UnknownWeight is the Weight of a partition whose load has not been measured.
const UnknownWeight = -1

// Worker is a process that can mirror partitions. Callers must also list dead workers.
type Worker struct {
	ID       string
	Live     bool // the worker is connected to the coordination backend
	Enabled  bool // the worker may own partitions
	Draining bool // the worker's partitions move away, and it gets no new partitions
	// Silent means that the worker is still a cluster member but does not respond to the controller's requests. It
	// keeps its partitions and gets no new ones. The flag is ignored if no usable worker responds.
	Silent bool
}

// usable reports whether the worker can take partitions.
func (w Worker) usable() bool { return w.Live && w.Enabled && !w.Draining && !w.Silent }

// Partition is the current state of a partition. A Weight of 0 means idle, and UnknownWeight means not measured.
type Partition struct {
	route.Partition
	Weight float64       // bytes per second
	Lag    time.Duration // estimated lag as a duration; 0 if the partition is not lagging
	Owner  string        // empty if the partition is unassigned
	// Pin names a worker that an operator has chosen for the partition. That worker owns the partition whenever it is
	// usable. Pin is empty if the partition is not pinned.
	Pin  string
	Held bool // the partition stays with its owner, even if the owner is down or draining
	// Blacklisted partitions are not mirrored and add no load. They still have an owner, because the Helix ideal state
	// marks a partition as blacklisted in the entry of its owner.
	Blacklisted bool
	Stuck       bool // the partition makes no progress on its owner and should move to another worker
}

// Options are the parameters of one assignment.
type Options struct {
	// Threshold limits how far a worker's load may differ from its fair share. Partitions move if the load is outside
	// the range from share/Threshold to share*Threshold. If all weights are equal, Threshold is ignored and workers are
	// balanced to within one partition. A value below 1 selects DefaultThreshold.
	Threshold float64
	// MaxActive limits the number of workers that own partitions. The other workers are spares. 0 means no limit.
	MaxActive int
	// CatchUp is the time in which a lagging partition should catch up. To do so, it needs 1 + Lag/CatchUp times its
	// normal rate, so its weight is multiplied by that factor, up to 10. If CatchUp is 0, lag is ignored.
	CatchUp time.Duration
	// NoBalance moves only the partitions that cannot stay with their owner.
	NoBalance bool
	// Others holds the partitions of the other routes that use the same workers, with one slice for each route. They
	// add to the loads of their owners, but they never move and are not part of the plan. A partition that its own route
	// cannot move must be Held. The partitions of a topic must be adjacent.
	Others [][]Partition
	// OnlyExcess lets balancing take partitions only from workers that have more than their fair share. Set it if the
	// other routes are about to balance too. Otherwise the first route would fill a new worker from any worker that it
	// runs on, and the later routes would have to refill that worker.
	OnlyExcess bool
}

// DefaultThreshold is the default of Options.Threshold.
const DefaultThreshold = 1.2

// Reason is the reason why a partition moves.
type Reason string

// Values of Reason. They appear in events and as a metric label.
const (
	New       Reason = "new"        // the partition had no owner
	OwnerGone Reason = "owner_gone" // the owner is down or unknown
	Disabled  Reason = "disabled"   // the owner is disabled
	Drained   Reason = "drained"    // the owner is draining
	Surplus   Reason = "surplus"    // too many workers owned partitions, so the owner becomes a spare worker
	Pinned    Reason = "pinned"     // the partition is pinned to another worker
	Stuck     Reason = "stuck"      // the partition made no progress
	Balance   Reason = "balance"    // the old owner was overloaded, or the new owner was underloaded
)

// Move is the reassignment of one partition.
type Move struct {
	Partition route.Partition
	From, To  string // From is empty if the partition was unassigned
	Reason    Reason
}

// Plan is the result of Decide or Place.
type Plan struct {
	Owners map[route.Partition]string // the owner of every assigned partition, including blacklisted partitions
	Moves  []Move                     // the changes of owner, sorted by partition
}

// Decide returns the next assignment of all partitions. If a worker ID or a partition is listed twice, the first entry
// is used. If no worker is usable, every partition keeps its owner.
func Decide(workers []Worker, partitions []Partition, o Options) Plan {
	p := newPool(workers, partitions, o)
	if len(p.active) > 0 {
		p.evict()
		p.placeUnassigned()
		if !o.NoBalance {
			p.balance()
		}
	}
	return p.plan()
}

// Place assigns only the partitions that have no owner, such as those of a new or expanded topic. It moves no other
// partition, even if its owner is down, because the owner may come back.
func Place(workers []Worker, partitions []Partition, o Options) Plan {
	placement := newPool(workers, partitions, o)
	if len(placement.active) > 0 {
		for i := range placement.parts {
			part := &placement.parts[i]
			if part.Owner != "" {
				continue
			}
			part.reason = New
			if at := placement.pinnedWorker(part); at != nil {
				placement.put(i, at)
			} else {
				placement.unassigned = append(placement.unassigned, i)
			}
		}
		placement.placeUnassigned()
	}
	return placement.plan()
}

// plan compares the new assignment with the old assignment.
func (p *pool) plan() Plan {
	plan := Plan{Owners: make(map[route.Partition]string, len(p.parts))}
	for i := range p.parts {
		part := &p.parts[i]
		to := part.Owner
		if part.on != nil {
			to = part.on.ID
		}
		if to != "" {
			plan.Owners[part.Partition.Partition] = to
		}
		if to != part.Owner {
			plan.Moves = append(plan.Moves, Move{
				Partition: part.Partition.Partition,
				From:      part.Owner,
				To:        to,
				Reason:    part.reason,
			})
		}
	}
	return plan
}

// sorted returns the elements in order and without duplicates. It keeps the first of equal elements, and does not
// modify all.
func sorted[T any](all []T, order func(a, b T) int) []T {
	strictly := true
	for i := 1; i < len(all) && strictly; i++ {
		strictly = order(all[i-1], all[i]) < 0
	}
	if strictly {
		return all
	}
	all = slices.Clone(all)
	slices.SortStableFunc(all, order)
	return slices.CompactFunc(all, func(a, b T) bool { return order(a, b) == 0 })
}

func byID(a, b Worker) int           { return cmp.Compare(a.ID, b.ID) }
func byPartition(a, b Partition) int { return a.Partition.Compare(b.Partition) }
