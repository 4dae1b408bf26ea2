package assign

import (
	"cmp"
	"slices"
)

// worker is a Worker with the partitions that are currently assigned to it.
type worker struct {
	Worker
	active bool
	holds  []int // indices into pool.parts, ascending
	load   float64
	topics []int // number of mirrored partitions, indexed by part.topic
	stuck  int   // number of stuck partitions that the worker owned before or has been assigned since
	pinned bool  // at least one partition is pinned to this worker
	others tally // the mirrored partitions of other routes
	all    tally // the mirrored partitions of all routes; valid only during balancing
}

// tally summarizes the mirrored partitions on a worker.
type tally struct {
	n       int
	fixed   float64 // total weight of the partitions that must not move
	largest float64 // weight of the heaviest partition
	ties    int     // number of partitions that have the weight largest
}

func (t *tally) add(weight float64, fixed bool) {
	t.n++
	if fixed {
		t.fixed += weight
	}
	if weight > t.largest {
		t.largest = weight
		t.ties = 0
	}
	if weight == t.largest {
		t.ties++
	}
}

// remove subtracts a partition that may move. It returns false if the tally must be computed again.
func (t *tally) remove(weight float64) bool {
	t.n--
	if weight == t.largest {
		t.ties--
	}
	return t.ties > 0
}

// indivisible returns the load that cannot be split among workers: the total load of the partitions that must not move,
// or the load of the largest partition.
func (w *worker) indivisible() float64 { return max(w.all.fixed, w.all.largest) }

// occupied reports whether the worker owns a partition of any route.
func (w *worker) occupied() bool { return len(w.holds) > 0 || w.others.n > 0 }

// keeps reports whether the worker does not respond but is otherwise usable. Such a worker keeps its partitions.
func (w *worker) keeps() bool { return w.Silent && w.Live && w.Enabled && !w.Draining }

// part is a Partition together with the worker that it is newly assigned to.
type part struct {
	Partition
	topic  int // index of the partition's topic
	weight float64
	on     *worker // nil if the partition is unassigned or its owner is not in the list of workers
	fixed  bool    // load balancing must not move this partition
	reason Reason  // reason for the partition's last move
}

// pool is the working state of one assignment. Workers are sorted by ID, and parts by topic and partition.
type pool struct {
	Options
	even       bool // all partitions have the same weight
	workers    []*worker
	byID       map[string]*worker
	active     []*worker // workers that may receive partitions
	parts      []part
	unassigned []int // indices of the partitions that need an owner
}

func newPool(workers []Worker, partitions []Partition, options Options) *pool {
	if !(options.Threshold >= 1) { // the negated comparison is also true for NaN
		options.Threshold = DefaultThreshold
	}
	placement := &pool{Options: options, byID: map[string]*worker{}}
	topics := 0
	partitions = sorted(partitions, byPartition)
	scale := newScale(partitions, options)
	placement.parts = make([]part, 0, len(partitions))
	placement.even = scale.even
	for partition, weight := range scale.weights(partitions) {
		if n := len(placement.parts); n > 0 && placement.parts[n-1].Topic != partition.Topic {
			topics++
		}
		placement.parts = append(placement.parts, part{Partition: *partition, topic: topics, weight: weight})
	}
	for _, w := range sorted(workers, byID) {
		at := &worker{Worker: w, topics: make([]int, topics+1)}
		placement.workers = append(placement.workers, at)
		placement.byID[w.ID] = at
	}
	for i := range placement.parts {
		part := &placement.parts[i]
		if at := placement.byID[part.Pin]; at != nil {
			at.pinned = true
		}
		if at := placement.byID[part.Owner]; at != nil {
			placement.put(i, at)
			if part.Stuck {
				at.stuck++
			}
		}
	}
	for _, other := range options.Others {
		for partition, weight := range scale.weights(other) {
			placement.addOther(partition, weight)
		}
	}
	placement.choose()
	return placement
}

// addOther adds the load of another route's partition to its owner.
func (p *pool) addOther(part *Partition, weight float64) {
	if at := p.byID[part.Pin]; at != nil {
		at.pinned = true
	}
	if at := p.byID[part.Owner]; at != nil && !part.Blacklisted {
		at.load += weight
		at.others.add(weight, part.Held || part.Pin == part.Owner)
	}
}

// choose selects the workers that may own partitions. It selects workers with pinned partitions first, then workers
// that already own partitions.
func (p *pool) choose() {
	if !slices.ContainsFunc(p.workers, func(w *worker) bool { return w.usable() }) {
		for _, w := range p.workers { // if no worker responds, the problem is probably on the controller's side
			w.Silent = false
		}
	}
	silent := 0
	for _, w := range p.workers {
		if w.usable() {
			p.active = append(p.active, w)
		}
		if w.keeps() && (w.others.n > 0 || slices.ContainsFunc(w.holds, func(i int) bool { return p.pinnedWorker(&p.parts[i]) == nil })) {
			silent++
		}
	}
	limit := p.MaxActive
	if limit <= 0 {
		limit = len(p.workers)
	}
	// A spare worker does not replace an unresponsive worker until that worker's session expires.
	limit = max(min(limit, 1), limit-silent)
	if limit == 0 || limit > len(p.active) {
		limit = len(p.active)
	}
	slices.SortFunc(p.active, func(a, b *worker) int {
		if a.pinned && b.pinned { // the partition counts change when the pinned partitions move
			return cmp.Compare(a.ID, b.ID)
		}
		fewestMoves := cmp.Compare(len(b.holds), len(a.holds))
		if len(p.Others) > 0 { // all routes must choose the same spare workers
			fewestMoves = 0
		}
		return cmp.Or(
			trueFirst(a.pinned, b.pinned),
			trueFirst(a.occupied(), b.occupied()),
			fewestMoves,
			cmp.Compare(a.ID, b.ID),
		)
	})
	p.active = p.active[:limit]
	slices.SortFunc(p.active, func(a, b *worker) int { return cmp.Compare(a.ID, b.ID) })
	for _, w := range p.active {
		w.active = true
	}
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// put assigns a partition to a worker.
func (p *pool) put(i int, to *worker) {
	part := &p.parts[i]
	part.on = to
	at, _ := slices.BinarySearch(to.holds, i)
	to.holds = slices.Insert(to.holds, at, i)
	if !part.Blacklisted {
		to.load += part.weight
		to.topics[part.topic]++
	}
}

// take removes a partition from its worker.
func (p *pool) take(i int) {
	part := &p.parts[i]
	from := part.on
	if from == nil {
		return
	}
	part.on = nil
	at, _ := slices.BinarySearch(from.holds, i)
	from.holds = slices.Delete(from.holds, at, at+1)
	if !part.Blacklisted {
		from.load -= part.weight
		from.topics[part.topic]--
	}
}

// evict unassigns the partitions that cannot stay with their owners, and moves pinned partitions to their workers.
func (p *pool) evict() {
	for i := range p.parts {
		part := &p.parts[i]
		at := p.pinnedWorker(part)
		switch {
		case part.Held:
			part.fixed = true
		case at != nil:
			part.fixed = true
			if at != part.on {
				p.take(i)
				p.put(i, at)
				part.reason = Pinned
			}
		default:
			part.reason = p.mustMove(part)
			if part.reason != "" {
				p.take(i)
				p.unassigned = append(p.unassigned, i)
			}
		}
	}
}

// pinnedWorker returns the worker that a partition is pinned to, or nil if there is no pin or the worker is unusable.
func (p *pool) pinnedWorker(part *part) *worker {
	if at := p.byID[part.Pin]; at != nil && at.usable() {
		return at
	}
	return nil
}

// mustMove returns the reason why a partition cannot stay with its owner, or "" if it can stay.
func (p *pool) mustMove(part *part) Reason {
	switch at := part.on; {
	case part.Owner == "":
		return New
	case at == nil || !at.Live:
		return OwnerGone
	case !at.Enabled:
		return Disabled
	case at.Draining:
		return Drained
	case !at.active && !at.keeps():
		return Surplus
	case part.Stuck && !part.Blacklisted && len(p.active) > 1:
		return Stuck
	}
	return ""
}

// placeUnassigned assigns each unassigned partition to the least loaded worker, starting with the heaviest partition.
func (p *pool) placeUnassigned() {
	slices.SortStableFunc(p.unassigned, func(a, b int) int { return cmp.Compare(p.parts[b].weight, p.parts[a].weight) })
	for _, i := range p.unassigned {
		part := &p.parts[i]
		to := p.leastLoaded(part)
		p.put(i, to)
		if part.reason == Stuck {
			part.fixed = true
			to.stuck++
		}
	}
	p.unassigned = nil
}

// leastLoaded returns the worker that would have the lowest relative load after it receives the partition. Ties go to
// the worker with the fewest partitions of the topic, then with the fewest partitions in total, then with the lowest
// ID. For a stuck partition, leastLoaded never returns the current owner, and it considers workers without stuck
// partitions first.
func (p *pool) leastLoaded(part *part) *worker {
	stuck := part.reason == Stuck
	var best *worker
	for _, w := range p.active {
		if stuck && w.ID == part.Owner {
			continue
		}
		if best == nil || p.lessLoaded(part, w, best, stuck) {
			best = w
		}
	}
	return best
}

func (*pool) lessLoaded(part *part, a, b *worker, stuck bool) bool {
	if stuck && (a.stuck == 0) != (b.stuck == 0) {
		return a.stuck == 0
	}
	x := a.load + part.weight
	y := b.load + part.weight
	if x != y {
		return x < y
	}
	return cmp.Or(cmp.Compare(a.topics[part.topic], b.topics[part.topic]), cmp.Compare(len(a.holds)+a.others.n, len(b.holds)+b.others.n)) < 0
}
