package helix

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// controllerMetrics holds the metrics of a controller. The Registerer adds labels such as the route.
type controllerMetrics struct {
	leader                                            prometheus.Gauge
	reads, sent, transitions, views, stale, malformed prometheus.Counter
}

func newControllerMetrics(reg prometheus.Registerer) *controllerMetrics {
	with := promauto.With(reg)
	counter := func(name, help string) prometheus.Counter {
		return with.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	return &controllerMetrics{
		leader:      with.NewGauge(prometheus.GaugeOpts{Name: "causeway_controller_leader", Help: "1 if this process is the leader of its cluster, otherwise 0."}),
		reads:       counter("causeway_helix_reads_total", "Znodes read to keep the controller's snapshot of the cluster up to date."),
		sent:        counter("causeway_helix_messages_sent_total", "Helix messages written to the queues of instances."),
		transitions: counter("causeway_helix_transitions_sent_total", "Partition state transitions requested by the controller."),
		views:       counter("causeway_helix_views_written_total", "External views written or deleted."),
		stale:       counter("causeway_helix_stale_messages_total", "Helix messages deleted because they could no longer be executed."),
		malformed:   counter("causeway_helix_malformed_total", "Znodes skipped because they could not be read as Helix records."),
	}
}
