package failover

import "github.com/prometheus/client_golang/prometheus"

// metrics computes the gauges when they are scraped. Only the leader exports them.
type metrics struct {
	manager                              *Manager
	promoted, running, stranded, written *prometheus.Desc
}

func newMetrics(m *Manager) *metrics {
	labels, topic := prometheus.Labels{"route": m.deps.Route.String()}, []string{"topic"}
	return &metrics{
		manager:  m,
		promoted: prometheus.NewDesc("causeway_promoted_topics", "Number of promoted topics, which the route no longer mirrors.", nil, labels),
		running:  prometheus.NewDesc("causeway_cutover_running", "1 while a promote, a failover or a failback is running.", nil, labels),
		stranded: prometheus.NewDesc("causeway_stranded_records",
			"Source offsets of a promoted topic that were not mirrored, as last measured.", topic, labels),
		written: prometheus.NewDesc("causeway_source_written_after_cutover_records",
			"Offsets by which a promoted topic has grown on the old source since the cutover. 0 after a failback.", topic, labels),
	}
}

// Describe implements prometheus.Collector.
func (m *metrics) Describe(out chan<- *prometheus.Desc) {
	out <- m.promoted
	out <- m.running
	out <- m.stranded
	out <- m.written
}

// Collect implements prometheus.Collector.
func (m *metrics) Collect(out chan<- prometheus.Metric) {
	t := m.manager.active()
	all, known := m.manager.Promotions()
	if t == nil || t.state.Load() == nil || !known {
		return
	}
	running := 0.0
	if t.state.Load().running() != nil {
		running = 1
	}
	out <- prometheus.MustNewConstMetric(m.running, prometheus.GaugeValue, running)
	out <- prometheus.MustNewConstMetric(m.promoted, prometheus.GaugeValue, float64(len(all)))
	for i := range all {
		out <- prometheus.MustNewConstMetric(m.stranded, prometheus.GaugeValue, float64(all[i].Stranded), all[i].Topic)
		out <- prometheus.MustNewConstMetric(m.written, prometheus.GaugeValue, float64(all[i].written), all[i].Topic)
	}
}
