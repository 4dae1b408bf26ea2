package assign

import (
	"iter"
	"math"
	"time"
)

const (
	minShare     = 0.01 // minimum partition weight as a fraction of the mean weight; an idle partition also has a cost
	maxLagFactor = 9    // lag multiplies a weight by at most 1 + maxLagFactor
)

// scale computes the effective weights of partitions. It is based on the partitions of all routes, so every route
// computes the same weight for a partition. Otherwise two routes could keep undoing each other's moves.
type scale struct {
	all     sum // the known weights
	catchUp time.Duration
	even    bool // all partitions have the same weight
}

func newScale(own []Partition, o Options) scale {
	routes := append([][]Partition{own}, o.Others...)
	result := scale{catchUp: o.CatchUp}
	for _, parts := range routes {
		of := measured(parts)
		result.all = sum{result.all.weight + of.weight, result.all.n + of.n}
	}
	first := 0.0
	for _, parts := range routes {
		for p, weight := range result.weights(parts) {
			switch {
			case p.Blacklisted:
			case first == 0:
				first = weight
			case weight != first:
				return result
			}
		}
	}
	result.even = true
	return result
}

// weights yields each partition of a route with its effective weight. The partitions of a topic must be adjacent.
func (s scale) weights(parts []Partition) iter.Seq2[*Partition, float64] {
	return func(yield func(*Partition, float64) bool) {
		var topic sum
		end := 0 // of the current topic
		for i := range parts {
			if i == end {
				for end < len(parts) && parts[end].Topic == parts[i].Topic {
					end++
				}
				topic = measured(parts[i:end])
			}
			if !yield(&parts[i], s.weight(&parts[i], topic)) {
				return
			}
		}
	}
}

// weight returns the effective weight of a partition, given the known weights of its topic. Blacklisted partitions
// have no weight.
func (s scale) weight(part *Partition, topic sum) (weight float64) {
	switch {
	case part.Blacklisted:
		return 0
	case s.even: // use whole numbers, so that sums have no rounding errors
		return 1
	case s.all.weight == 0:
		weight = 1
	case known(part.Weight):
		weight = max(part.Weight, s.all.mean()*minShare)
	case topic.n > 0:
		weight = max(topic.mean(), s.all.mean()*minShare)
	default:
		weight = s.all.mean()
	}
	if s.catchUp > 0 && part.Lag > 0 {
		weight *= 1 + min(float64(part.Lag)/float64(s.catchUp), maxLagFactor)
	}
	return weight
}

// sum is the total weight of n partitions.
type sum struct {
	weight float64
	n      int
}

func (s sum) mean() float64 { return s.weight / float64(s.n) }

// measured adds up the known weights.
func measured(parts []Partition) (all sum) {
	for i := range parts {
		if p := &parts[i]; !p.Blacklisted && known(p.Weight) {
			all = sum{all.weight + p.Weight, all.n + 1}
		}
	}
	return all
}

func known(weight float64) bool { return weight >= 0 && !math.IsInf(weight, 0) }
