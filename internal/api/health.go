package api

import (
	"fmt"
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
