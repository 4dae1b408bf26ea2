package assign

import (
	"cmp"
	"math"
	"slices"
)

// gainShare is how much a partition move must improve the balance, as a fraction of the tolerated imbalance. It
// prevents moves that have almost no benefit.
const gainShare = 0.1

// band is the allowed range of a worker's load per unit of capacity. The field gain is the minimum amount by which a
// partition move must improve the balance.
type band struct{ low, high, gain float64 }

// outside returns how far a load is outside the allowed range, or 0 if the load is within the range.
func (b band) outside(load float64) float64 { return max(0, b.low-load, load-b.high) }

// minGain is the fraction of the mean load below which an improvement is treated as a rounding error.
const minGain = 1e-9

// balance moves partitions from the most loaded worker to the least loaded worker, one at a time. It stops when the
// loads of all workers are within the allowed range, or when no single move improves the balance. Each move lowers the
// higher of the two workers' loads, so the loop always terminates.
func (p *pool) balance() {
	for _, w := range p.active {
		p.measure(w)
	}
	for {
		b := p.band()
		order := slices.Clone(p.active)
		slices.SortStableFunc(order, func(x, y *worker) int { return cmp.Compare(y.relativeLoad(0), x.relativeLoad(0)) })
		low := order[len(order)-1]
		if b.outside(order[0].relativeLoad(0)) == 0 && b.outside(low.relativeLoad(0)) == 0 {
			return
		}
		if !p.moveOneTo(order, low, b) {
			return
		}
	}
}

// moveOneTo moves one partition to the worker low. It takes the partition from the most loaded worker for which a move
// improves the balance. It reports whether it moved a partition.
func (p *pool) moveOneTo(order []*worker, low *worker, b band) bool {
	for _, from := range order[:len(order)-1] {
		if b.outside(from.relativeLoad(0)) == 0 && b.outside(low.relativeLoad(0)) == 0 {
			return false
		}
		i := p.pick(from, low, b)
		if i < 0 {
			continue
		}
		p.take(i)
		p.put(i, low)
		p.measure(from)
		p.measure(low)
		if p.parts[i].reason == "" {
			p.parts[i].reason = Balance
		}
		return true
	}
	return false
}

// measure recomputes the part of the worker's load that cannot be split among workers (w.indivisible).
func (p *pool) measure(w *worker) {
	fixed, largest := 0.0, 0.0
	for _, i := range w.holds {
		if p.parts[i].fixed {
			fixed += p.parts[i].weight
		}
		largest = max(largest, p.parts[i].weight)
	}
	w.indivisible = max(fixed, largest)
}

// band returns the allowed range around the mean load. Some load cannot be moved or split: pinned partitions, or one
// large partition. If that load alone puts a worker above the mean, the worker cannot be balanced. The worker and that
// load are then excluded from the mean.
func (p *pool) band() band {
	total, capacity := 0.0, 0.0
	byIndivisible := slices.Clone(p.active)
	for _, w := range p.active {
		total += w.load
		capacity += w.Capacity
	}
	slices.SortStableFunc(byIndivisible, func(a, b *worker) int { return cmp.Compare(b.indivisible/b.Capacity, a.indivisible/a.Capacity) })
	for _, w := range byIndivisible[:len(byIndivisible)-1] {
		if w.indivisible/w.Capacity <= total/capacity {
			break
		}
		total -= w.indivisible
		capacity -= w.Capacity
	}
	level := total / capacity
	if p.even {
		return band{level, level, level * minGain}
	}
	return band{level / p.Threshold, level * p.Threshold, level * max(minGain, (p.Threshold-1)*gainShare)}
}

// pick chooses a partition to move between two workers, and returns its index. The best move brings both loads closest
// to the allowed range. pick returns -1 if no move improves the balance. In a tie, it picks the move that spreads a
// topic most evenly across workers, and then the partition with the lowest load.
func (p *pool) pick(from, to *worker, b band) int {
	const none = -1
	best, least := none, math.Inf(1)
	before := from.relativeLoad(0)
	for _, i := range from.holds {
		part := &p.parts[i]
		if part.fixed || part.Blacklisted {
			continue
		}
		left, right := from.relativeLoad(-part.weight), to.relativeLoad(part.weight)
		if gain := before - max(left, right); gain <= 0 || gain < b.gain {
			continue
		}
		outside := b.outside(left) + b.outside(right)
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
