package assign

import "math"

const (
	minShare     = 0.01 // minimum partition weight as a fraction of the mean weight; an idle partition also has a cost
	maxLagFactor = 9    // lag multiplies a weight by at most 1 + maxLagFactor
)

// weigh sets the effective weight of each partition and reports whether all weights are equal. Blacklisted partitions
// have no weight.
func weigh(parts []part, o Options) (even bool) {
	all, topics := measured(parts)
	even = true
	first := 0.0
	for i := range parts {
		p := &parts[i]
		if p.Blacklisted {
			continue
		}
		switch {
		case all.weight == 0:
			p.weight = 1
		case known(p.Weight):
			p.weight = max(p.Weight, all.mean()*minShare)
		case topics[p.topic].n > 0:
			p.weight = max(topics[p.topic].mean(), all.mean()*minShare)
		default:
			p.weight = all.mean()
		}
		if o.CatchUp > 0 && p.Lag > 0 {
			p.weight *= 1 + min(float64(p.Lag)/float64(o.CatchUp), maxLagFactor)
		}
		if first == 0 {
			first = p.weight
		}
		even = even && p.weight == first
	}
	if even { // use whole numbers, so that sums have no rounding errors
		for i := range parts {
			if !parts[i].Blacklisted {
				parts[i].weight = 1
			}
		}
	}
	return even
}

// sum is the total weight of n partitions.
type sum struct {
	weight float64
	n      int
}

func (s sum) mean() float64 { return s.weight / float64(s.n) }

// measured adds up the known weights, in total and by topic.
func measured(parts []part) (all sum, topics map[int]sum) {
	topics = map[int]sum{}
	for i := range parts {
		p := &parts[i]
		if p.Blacklisted || !known(p.Weight) {
			continue
		}
		topic := topics[p.topic]
		topics[p.topic] = sum{topic.weight + p.Weight, topic.n + 1}
		all = sum{all.weight + p.Weight, all.n + 1}
	}
	return all, topics
}

func known(weight float64) bool { return weight >= 0 && !math.IsInf(weight, 0) }
