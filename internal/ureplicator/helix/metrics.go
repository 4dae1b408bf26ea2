package helix

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

type participantMetrics struct {
	transitions *prometheus.CounterVec // labels: from, to, result
	messages    *prometheus.CounterVec // label: verdict
	commits     prometheus.Counter
	joins       prometheus.Counter
	suspended   prometheus.Gauge
}

func newParticipantMetrics(reg prometheus.Registerer) *participantMetrics {
	factory := promauto.With(reg)
	return &participantMetrics{
		transitions: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "causeway_helix_transitions_total", Help: "Finished state transitions by result: ok, error, or forgotten (interrupted by shutdown or session loss).",
		}, []string{"from", "to", "result"}),
		messages: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "causeway_helix_messages_total", Help: "Helix messages that this instance read. The verdict label says whether a message was run, discarded, or left in the queue.",
		}, []string{"verdict"}),
		commits: factory.NewCounter(prometheus.CounterOpts{
			Name: "causeway_helix_commits_total", Help: "ZooKeeper transactions in which this instance wrote the current states of its partitions.",
		}),
		joins: factory.NewCounter(prometheus.CounterOpts{
			Name: "causeway_helix_joins_total", Help: "Times that the instance joined its cluster. Each join uses a new ZooKeeper session.",
		}),
		suspended: factory.NewGauge(prometheus.GaugeOpts{
			Name: "causeway_helix_suspended", Help: "1 while partitions are suspended because ZooKeeper is not responding, otherwise 0.",
		}),
	}
}
