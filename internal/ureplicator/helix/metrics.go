package helix

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

type participantMetrics struct {
	transitions *prometheus.CounterVec // labels: from, to, result
	messages    *prometheus.CounterVec // label: action
	commits     prometheus.Counter
	joins       prometheus.Counter
	suspended   prometheus.Gauge
}

func newParticipantMetrics(reg prometheus.Registerer) *participantMetrics {
	factory := promauto.With(reg)
	return &participantMetrics{
		transitions: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "causeway_helix_transitions_total",
			Help: "Finished state transitions by result: ok, error, or forgotten (interrupted by shutdown or session loss).",
		}, []string{"from", "to", "result"}),
		messages: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "causeway_helix_messages_total",
			Help: "Helix messages read: run, discarded, or left in the queue.",
		}, []string{"verdict"}),
		commits: factory.NewCounter(prometheus.CounterOpts{
			Name: "causeway_helix_commits_total",
			Help: "ZooKeeper transactions in which this instance wrote the current states of its partitions.",
		}),
		joins: factory.NewCounter(prometheus.CounterOpts{
			Name: "causeway_helix_joins_total",
			Help: "Times that the instance joined its cluster. Each join uses a new ZooKeeper session.",
		}),
		suspended: factory.NewGauge(prometheus.GaugeOpts{
			Name: "causeway_helix_suspended",
			Help: "1 while partitions are suspended because ZooKeeper is not responding, otherwise 0.",
		}),
	}
}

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
		leader: with.NewGauge(prometheus.GaugeOpts{
			Name: "causeway_controller_leader",
			Help: "1 on the leader, otherwise 0.",
		}),
		reads: counter("causeway_helix_reads_total",
			"Znodes read to keep the controller's snapshot of the cluster up to date."),
		sent: counter("causeway_helix_messages_sent_total", "Helix messages written to the queues of instances."),
		transitions: counter("causeway_helix_transitions_sent_total",
			"Partition state transitions requested by the controller."),
		views: counter("causeway_helix_views_written_total", "External views written or deleted."),
		stale: counter("causeway_helix_stale_messages_total",
			"Helix messages deleted because they could no longer be executed."),
		malformed: counter("causeway_helix_malformed_total",
			"Znodes skipped because they could not be read as Helix records."),
	}
}
