package api

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
)

// Problem returns why the route is not healthy, or "" if it is. The command `causeway status` and the metric
// causeway_route_healthy use this rule, and the web UI has the same one. Lag is not a problem by itself.
func (r *Route) Problem() string {
	if r.Paused && r.State == StatePaused {
		return "paused by an operator"
	}
	if r.State != StateMirroring && r.State != StatePromoted {
		return withReason(r.State, r.Reason)
	}
	var problems []string
	for _, state := range []string{StateHalted, StateDegraded, StateUnassigned, StateSuspended, StateStopped, StateStarting, StatePaused} {
		if n := r.Partitions[state]; n > 0 {
			problems = append(problems, fmt.Sprintf("%d %s", n, state))
		}
	}
	switch {
	case len(problems) > 0:
		return "partitions: " + strings.Join(problems, ", ")
	case len(r.Warnings) > 0:
		return "warning: " + r.Warnings[0]
	}
	return ""
}

// Problem is like Route.Problem, but also covers a route whose status is unavailable.
func (r *RouteInfo) Problem() string {
	if r.Status == nil {
		return withReason(r.State, r.Reason)
	}
	return r.Status.Route.Problem()
}

// summaryMetrics describe the health of a whole route. Only the leader exports them.
type summaryMetrics struct{ healthy, paused, halted *prometheus.Desc }

func newSummaryMetrics(labels prometheus.Labels) summaryMetrics {
	return summaryMetrics{
		healthy: prometheus.NewDesc("causeway_route_healthy", "1 if the route has no warning and no partition that needs attention.", nil, labels),
		paused:  prometheus.NewDesc("causeway_route_paused", "1 while an operator has paused the route.", nil, labels),
		halted:  prometheus.NewDesc("causeway_halted_partitions", "Halted partitions of a topic.", []string{"topic"}, labels),
	}
}

func (m summaryMetrics) collect(out chan<- prometheus.Metric, totals *Route, parts []Partition) {
	gauge := map[bool]float64{true: 1}
	out <- prometheus.MustNewConstMetric(m.healthy, prometheus.GaugeValue, gauge[totals.Problem() == ""])
	out <- prometheus.MustNewConstMetric(m.paused, prometheus.GaugeValue, gauge[totals.Paused])
	halted := map[string]float64{}
	for i := range parts {
		if parts[i].State == StateHalted {
			halted[parts[i].Topic]++
		}
	}
	for topic, n := range halted {
		out <- prometheus.MustNewConstMetric(m.halted, prometheus.GaugeValue, n, topic)
	}
}

// worseRecoveryPoint returns the higher of two recovery points in seconds, or -1 if one of them is unknown. The highest
// known value would understate the possible loss.
func worseRecoveryPoint(a, b float64) float64 {
	if a < 0 || b < 0 {
		return -1
	}
	return max(a, b)
}

// compareRecoveryPoints sorts an unknown recovery point after all others.
func compareRecoveryPoints(a, b float64) int {
	rank := func(seconds float64) float64 {
		if seconds < 0 {
			return math.Inf(1)
		}
		return seconds
	}
	return cmp.Compare(rank(a), rank(b))
}

// recoveryPointMetrics describes the gauges that the leading controller exports.
type recoveryPointMetrics struct{ age, unknown *prometheus.Desc }

func newRecoveryPointMetrics(labels prometheus.Labels) recoveryPointMetrics {
	return recoveryPointMetrics{
		age: prometheus.NewDesc("causeway_recovery_point_seconds",
			"Age of the oldest source record that is not yet on the target, or 0 if there is none. Absent if it is unknown.",
			[]string{"topic", "partition"}, labels),
		unknown: prometheus.NewDesc("causeway_recovery_point_unknown_partitions", "Partitions whose recovery point is unknown.", nil, labels),
	}
}

func (m recoveryPointMetrics) collect(out chan<- prometheus.Metric, parts []Partition) {
	unknown := 0
	for i := range parts {
		if p := &parts[i]; p.RecoveryPointSeconds < 0 {
			unknown++
		} else {
			out <- prometheus.MustNewConstMetric(m.age, prometheus.GaugeValue, p.RecoveryPointSeconds, p.Topic, strconv.Itoa(int(p.Partition)))
		}
	}
	out <- prometheus.MustNewConstMetric(m.unknown, prometheus.GaugeValue, float64(unknown))
}
