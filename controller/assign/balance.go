package assign

import (
	"cmp"
	"math"
	"slices"
)

// gainShare is how much a partition move must improve the balance, as a fraction of the tolerated imbalance. It
// prevents moves that have almost no benefit.
const gainShare = 0.1

// partitionShare caps the required improvement, as a fraction of a partition's mean load on the worker with the most
// partitions. Without the cap, no single move would be large enough if the workers had hundreds of partitions each.
const partitionShare = 0.25

// maxCandidates is roughly how many partitions of a worker are compared for one move. Comparing all of them would take
// quadratic time when a worker with many partitions is relieved.
const maxCandidates = 512

// band is the allowed range of a worker's load. The field level is the fair share. The field gain
// is the minimum amount by which a partition move must improve the balance.
type band struct{ low, level, high, gain float64 }

// outside returns how far a load is outside the allowed range, or 0 if the load is within the range.
func (b band) outside(load float64) float64 { return max(0, b.low-load, load-b.high) }

// minGain is the fraction of the mean load below which an improvement is treated as a rounding error.
const minGain = 1e-9

// balance moves partitions from the most loaded worker to the least loaded worker, one at a time. It stops when the
// loads of all workers are within the allowed range, or when no single move improves the balance. Each move lowers the
// higher of the two workers' loads, so the loop always terminates. For the same reason, routes that take turns reach an
// assignment in which no route moves a partition.
func (p *pool) balance() {
	for _, w := range p.active {
		p.measure(w)
	}
	// One move leaves both lists almost sorted.
	order := slices.Clone(p.active)
	byIndivisible := slices.Clone(p.active)
	for {
		slices.SortFunc(byIndivisible, func(x, y *worker) int {
			return descending(x, y, x.indivisible(), y.indivisible())
		})
		b := p.band(byIndivisible)
		slices.SortFunc(order, func(x, y *worker) int { return descending(x, y, x.load, y.load) })
		low := order[len(order)-1]
		if b.outside(order[0].load) == 0 && b.outside(low.load) == 0 {
			return
		}
		if !p.moveOneTo(order, low, b) {
			return
		}
	}
}

// descending orders two workers by their values, with the higher value first, and then by ID.
func descending(x, y *worker, ofX, ofY float64) int {
	if ofX != ofY {
		return cmp.Compare(ofY, ofX)
	}
	return cmp.Compare(x.ID, y.ID)
}

// moveOneTo moves one partition to the worker low. It takes the partition from the most loaded worker for which a move
// improves the balance. It reports whether it moved a partition.
func (p *pool) moveOneTo(order []*worker, low *worker, b band) bool {
	for _, from := range order[:len(order)-1] {
		if b.outside(from.load) == 0 && b.outside(low.load) == 0 {
			return false
		}
		if p.OnlyExcess && from.load <= b.level {
			return false
		}
		step := 1 + len(from.holds)/maxCandidates
		i := p.pick(from, low, b, step)
		if i < 0 && step > 1 {
			i = p.pick(from, low, b, 1)
		}
		if i < 0 {
			continue
		}
		p.take(i)
		p.put(i, low)
		low.all.add(p.parts[i].weight, false)
		if !from.all.remove(p.parts[i].weight) {
			p.measure(from)
		}
		if p.parts[i].reason == "" {
			p.parts[i].reason = Balance
		}
		return true
	}
	return false
}

// measure computes w.all.
func (p *pool) measure(w *worker) {
	w.all = w.others
	for _, i := range w.holds {
		if part := &p.parts[i]; !part.Blacklisted {
			w.all.add(part.weight, part.fixed)
		}
	}
}

// band returns the allowed range around the mean load. Some load cannot be moved or split: pinned partitions, or one
// large partition. If that load alone puts a worker above the mean, the worker cannot be balanced. The worker and that
// load are then excluded from the mean. The argument lists the active workers, with the most indivisible load first.
func (p *pool) band(byIndivisible []*worker) band {
	total := 0.0
	workers := float64(len(p.active))
	most := 1
	for _, w := range p.active {
		total += w.load
		most = max(most, w.all.n)
	}
	for _, w := range byIndivisible[:len(byIndivisible)-1] {
		if w.indivisible() <= total/workers {
			break
		}
		total -= w.indivisible()
		workers--
	}
	level := total / workers
	if p.even {
		return band{level, level, level, level * minGain}
	}
	gain := min((p.Threshold-1)*gainShare, partitionShare/float64(most))
	return band{level / p.Threshold, level, level * p.Threshold, level * max(minGain, gain)}
}

// pick chooses a partition to move between two workers, and returns its index. The best move brings both loads closest
// to the allowed range. pick returns -1 if no move improves the balance. In a tie, it picks the move that spreads a
// topic most evenly across workers, and then the partition with the lowest load. pick considers every step-th partition.
func (p *pool) pick(from, to *worker, allowed band, step int) int {
	const none = -1
	best := none
	least := math.Inf(1)
	before := from.load
	for at := len(from.holds) % step; at < len(from.holds); at += step {
		i := from.holds[at]
		part := &p.parts[i]
		if part.fixed || part.Blacklisted {
			continue
		}
		left := from.load - part.weight
		right := to.load + part.weight
		if gain := before - max(left, right); gain <= 0 || gain < allowed.gain {
			continue
		}
		outside := allowed.outside(left) + allowed.outside(right)
		if best != none && (outside > least || (outside == least && !p.spreads(part, &p.parts[best], from, to))) {
			continue
		}
		best, least = i, outside
	}
	return best
}

// spreads reports whether moving partition x spreads topics across workers more evenly than moving partition y. In a
// tie, it reports whether x has the lower load.
func (*pool) spreads(x, y *part, from, to *worker) bool {
	imbalance := func(p *part) int { return from.topics[p.topic] - to.topics[p.topic] }
	if c := cmp.Compare(imbalance(y), imbalance(x)); c != 0 {
		return c < 0
	}
	return x.weight < y.weight
}
