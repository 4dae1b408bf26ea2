package assign

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// deployment is a set of routes that share workers.
type deployment struct {
	workers [][]Worker // by route
	routes  [][]Partition
}

func (d *deployment) add(workers []Worker, partitions []Partition) {
	d.workers, d.routes = append(d.workers, workers), append(d.routes, partitions)
}

// setWorkers lets the same workers take part in all routes.
func (d *deployment) setWorkers(workers []Worker) {
	for i := range d.workers {
		d.workers[i] = workers
	}
}

// round lets every route decide once, in random order, and returns the number of moves.
func (d *deployment) round(t *rapid.T, o Options) (moved int) {
	order := make([]int, len(d.routes))
	for i := range order {
		order[i] = i
	}
	for _, i := range rapid.Permutation(order).Draw(t, "order") {
		o.Others = slices.Delete(slices.Clone(d.routes), i, i+1)
		plan := Decide(d.workers[i], d.routes[i], o)
		require.LessOrEqual(t, len(plan.Owners), len(d.routes[i]), "the plan includes partitions of other routes")
		for _, m := range plan.Moves {
			require.True(t, slices.ContainsFunc(d.workers[i], func(w Worker) bool { return w.ID == m.To }), "%s is not in the route", m.To)
		}
		d.routes[i], moved = after(d.routes[i], plan), moved+len(plan.Moves)
	}
	return moved
}

// settle runs rounds until no route moves a partition.
func (d *deployment) settle(t *rapid.T, o Options) {
	const maxRounds = 20
	for n := 0; d.round(t, o) > 0; n++ {
		require.Less(t, n, maxRounds, "the routes keep moving partitions")
	}
}

func (d *deployment) counts() map[string]int { return counts(slices.Concat(d.routes...)) }

func (d *deployment) requireEven(t *rapid.T, workers []Worker) {
	has, total := d.counts(), len(slices.Concat(d.routes...))
	for _, w := range workers {
		require.GreaterOrEqual(t, has[w.ID], total/len(workers), has)
		require.LessOrEqual(t, has[w.ID], (total+len(workers)-1)/len(workers), has)
	}
}

func numberedFleet(n int) (all []Worker) {
	for i := range n {
		all = append(all, fleet(fmt.Sprint("w", i))...)
	}
	return all
}

func weighted(partitions []Partition, weight float64) []Partition {
	for i := range partitions {
		partitions[i].Weight = weight
	}
	return partitions
}

func TestRoutesStopMovingPartitions(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		workers, o := drawWorkers(t), drawOptions(t)
		var d deployment
		for range rapid.IntRange(2, 5).Draw(t, "routes") {
			own := slices.DeleteFunc(slices.Clone(workers), func(Worker) bool { return rapid.IntRange(0, 4).Draw(t, "absent") == 4 })
			partitions := sorted(drawPartitions(t, len(workers)), byPartition)
			for i := range partitions {
				partitions[i].Stuck = false // a stuck partition moves at every decision
			}
			d.add(own, partitions)
		}
		d.settle(t, o)
	})
}

func TestOneRoundSpreadsSmallRoutesEvenly(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		n, size := rapid.IntRange(2, 7).Draw(t, "workers"), rapid.IntRange(1, 2).Draw(t, "largest route")
		workers, o := numberedFleet(n+1), Options{OnlyExcess: true}
		var d deployment
		for range 50 {
			d.add(workers[:n], topic("t", make([]string, rapid.IntRange(1, size).Draw(t, "partitions"))...))
		}
		total := d.round(t, o)
		d.requireEven(t, workers[:n])

		d.setWorkers(workers)
		require.LessOrEqual(t, d.round(t, o), total/(n+1)+n, "a join moves little more than the new worker's share")
		d.requireEven(t, workers)

		lost := d.counts()[workers[0].ID]
		d.setWorkers(workers[1:])
		require.Equal(t, lost, d.round(t, o), "a loss moves only the partitions of the lost worker")
		d.requireEven(t, workers[1:])
	})
}

func TestHeavyRouteGetsItsOwnWorker(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		workers := numberedFleet(rapid.IntRange(2, 5).Draw(t, "workers"))
		var d deployment
		d.add(workers, topic("heavy", ""))
		size := rapid.SampledFrom([]int{1, 3, 20}).Draw(t, "partitions")
		for range rapid.IntRange(1, 15).Draw(t, "light routes") {
			d.add(workers, topic("light", make([]string, size)...))
		}
		d.settle(t, Options{}) // the loads are not known yet
		weighted(d.routes[0], 1e8)
		for _, light := range d.routes[1:] {
			weighted(light, 4096)
		}
		d.settle(t, Options{})
		require.Equal(t, 1, d.counts()[d.routes[0][0].Owner], d.counts())
	})
}

func TestRouteBalancesAroundRoutesThatCannotMove(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		workers, held := numberedFleet(3), rapid.Bool().Draw(t, "held")
		fixed := topic("t", slices.Repeat([]string{"w0"}, 20)...)
		var d deployment
		d.add(workers[:1], fixed)
		if held { // the route has an outage
			d.workers[0] = workers
			for i := range fixed {
				fixed[i].Held = true
			}
		}
		d.add(workers, topic("t", "w0", "w0", "w1", "w1", "w1", "w1"))
		d.settle(t, Options{})
		require.Equal(t, map[string]int{"w0": 20, "w1": 3, "w2": 3}, d.counts())
	})
}

func TestAllRoutesKeepTheSameSpareWorker(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		workers := numberedFleet(4)
		var d deployment
		for range 12 {
			d.add(workers, topic("t", rapid.SampledFrom([]string{"", "w0", "w1", "w2", "w3"}).Draw(t, "owner")))
		}
		d.settle(t, Options{MaxActive: 3})
		require.Equal(t, []int{4, 4, 4}, slices.Collect(maps.Values(d.counts())))
	})
}

// Regression test: no single move was worth making if each partition had less than 2% of a worker's load.
func TestNewWorkerGetsItsShareOfManyUnevenPartitions(t *testing.T) {
	t.Parallel()
	partitions := topic("t", slices.Repeat([]string{"w0", "w1"}, 1500)...)
	for i := range partitions {
		partitions[i].Weight = float64(1000 + i%7)
	}
	has := counts(after(partitions, Decide(numberedFleet(3), partitions, Options{})))
	require.InDelta(t, 1000, has["w2"], 200)
}
