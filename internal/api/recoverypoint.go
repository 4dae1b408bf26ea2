package api

import (
	"cmp"
	"math"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
)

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
