package worker

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/internal/status"
)

// reportMetrics is a Prometheus collector for the gauges that follow from the worker's report. They are computed at each
// scrape, so they agree with the API, and a series disappears with its cause.
type reportMetrics struct {
	report                                     func() *status.Report
	states, atRisk, heldBack, aligned, fillers *prometheus.Desc
}

func newReportMetrics(routeName string, report func() *status.Report) *reportMetrics {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, labels, prometheus.Labels{"route": routeName})
	}
	return &reportMetrics{
		report: report,
		states: desc("causeway_partitions", "Partitions by state.", "state"),
		atRisk: desc("causeway_partitions_at_risk",
			"Partitions with an open_transaction or a config_conflict. Absent unless there are any.", "topic", "kind"),
		heldBack: desc("causeway_held_back_records",
			"Source records held back by open transactions, which the lag excludes. Absent unless there are any.", "topic"),
		aligned: desc("causeway_preserved_offsets_partitions",
			"Partitions whose offsets are identical, different or unknown. Absent unless route.preserve_offsets is set.",
			"topic", "offsets"),
		fillers: desc("causeway_padding_remaining_offsets",
			"Offsets to pad before the partition is copied. Absent unless there are any.", "topic"),
	}
}

// Describe implements prometheus.Collector.
func (m *reportMetrics) Describe(ch chan<- *prometheus.Desc) {
	for _, desc := range []*prometheus.Desc{m.states, m.atRisk, m.heldBack, m.aligned, m.fillers} {
		ch <- desc
	}
}

// Collect implements prometheus.Collector.
func (m *reportMetrics) Collect(ch chan<- prometheus.Metric) {
	type series struct {
		desc         *prometheus.Desc
		topic, label string
	}
	values := map[series]int64{}
	ofTopics := map[series]int64{} // without a second label
	states := map[status.State]int{
		status.StateStarting:  0,
		status.StatePadding:   0,
		status.StateMirroring: 0,
		status.StatePaused:    0,
		status.StateSuspended: 0,
		status.StateDraining:  0,
		status.StateHalted:    0,
		status.StateDegraded:  0,
		status.StateStopped:   0,
	}
	for _, partition := range m.report().Derived() {
		states[partition.State]++
		if status.Has(partition.Conditions, status.TransactionStalled) {
			values[series{m.atRisk, partition.Topic, "open_transaction"}]++
		}
		if status.Has(partition.Conditions, status.ConfigConflict) {
			values[series{m.atRisk, partition.Topic, "config_conflict"}]++
		}
		if partition.Offsets != "" {
			values[series{m.aligned, partition.Topic, partition.Offsets}]++
		}
		if partition.HeldBackRecords > 0 {
			ofTopics[series{desc: m.heldBack, topic: partition.Topic}] += partition.HeldBackRecords
		}
		if partition.Padding != nil {
			ofTopics[series{desc: m.fillers, topic: partition.Topic}] += int64(partition.Padding.To - partition.Padding.Reached)
		}
	}
	for state, n := range states {
		ch <- prometheus.MustNewConstMetric(m.states, prometheus.GaugeValue, float64(n), string(state))
	}
	for s, n := range values {
		ch <- prometheus.MustNewConstMetric(s.desc, prometheus.GaugeValue, float64(n), s.topic, s.label)
	}
	for s, n := range ofTopics {
		ch <- prometheus.MustNewConstMetric(s.desc, prometheus.GaugeValue, float64(n), s.topic)
	}
}
