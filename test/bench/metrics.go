package main

import (
	"fmt"
	"math"
	"slices"
	"strconv"
)

// metric is a measured quantity and its goal. Lower is better.
type metric struct {
	event, name string
	decimals    int
	goal        float64 // upper limit, or none
	observed    string  // uReplicator's result; empty if unknown
}

// none marks a metric that has no goal.
const none = -1

// Names of the metrics that are measured for several kinds of fault.
const (
	figureLost       = "records lost"
	metricDuplicates = "records duplicated or out of order"
	figureDuplicates = "duplicates"
)

// metricLog collects all values of each metric. Metrics are ordered by first use.
type metricLog struct {
	order  []metric
	values map[metric][]float64
}

func newMetricLog() *metricLog { return &metricLog{values: map[metric][]float64{}} }

func (g *metricLog) note(f metric, value float64) {
	if _, there := g.values[f]; !there {
		g.order = append(g.order, f)
	}
	g.values[f] = append(g.values[f], value)
}

// merge appends all values of other.
func (g *metricLog) merge(other *metricLog) {
	for _, f := range other.order {
		for _, value := range other.values[f] {
			g.note(f, value)
		}
	}
}

// table returns a table of each metric and its goal.
func (g *metricLog) table() table {
	t := table{head: []string{"event", "measurement", "median", "max", "goal", "goal met", "runs", "uReplicator, observed"}}
	for _, f := range g.order {
		values := g.values[f]
		goal, kept := missing, missing
		if f.goal != none {
			goal, kept = f.goalText(), f.goalMet(values)
		}
		observed := f.observed
		if observed == "" {
			observed = missing
		}
		t.add(f.event, f.name, decimal(median(values), f.decimals), decimal(slices.Max(values), f.decimals), goal, kept, strconv.Itoa(len(values)), observed)
	}
	return t
}

// ownTable is like table, for features that uReplicator does not have.
func (g *metricLog) ownTable() table {
	t := g.table()
	t.head = t.head[:len(t.head)-1]
	for i, row := range t.rows {
		t.rows[i] = row[:len(t.head)]
	}
	return t
}

// goalText formats the goal.
func (f metric) goalText() string {
	switch f.goal {
	case 0:
		return "0"
	case math.Trunc(f.goal):
		return "≤ " + decimal(f.goal, 0)
	}
	return "≤ " + decimal(f.goal, 1)
}

// goalMet returns a table cell that shows whether all runs met the goal, or how many did.
func (f metric) goalMet(values []float64) string {
	good := 0
	for _, v := range values {
		if v <= f.goal {
			good++
		}
	}
	switch good {
	case len(values):
		return "yes"
	case 0:
		return "no"
	}
	return fmt.Sprintf("%d of %d", good, len(values))
}
