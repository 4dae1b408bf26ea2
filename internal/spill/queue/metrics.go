package queue

import "github.com/prometheus/client_golang/prometheus"

type metrics struct {
	reg        prometheus.Registerer
	collectors []prometheus.Collector

	putItems, takenItems, lost  prometheus.Counter
	putRollbacks, takeRollbacks prometheus.Counter
}

func newMetrics(routeName string, reg prometheus.Registerer, store *Store) *metrics {
	labels := prometheus.Labels{"route": routeName}
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help, ConstLabels: labels})
	}
	items := func(location string, value func(Stats) int) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name:        "causeway_spill_items",
			Help:        "Items in the spill queues, by location. An item that is both in memory and on disk counts in both.",
			ConstLabels: prometheus.Labels{"route": routeName, "place": location},
		}, func() float64 {
			n := 0
			for _, q := range store.all() {
				n += value(q.Stats())
			}
			return float64(n)
		})
	}
	rollbacks := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name:        "causeway_spill_rollbacks_total",
		Help:        "Spill queue transactions that were rolled back, by type.",
		ConstLabels: labels,
	}, []string{"transaction"})
	created := &metrics{
		reg:           reg,
		putItems:      counter("causeway_spill_put_items_total", "Items added to the spill queues, in memory or on disk."),
		takenItems:    counter("causeway_spill_taken_items_total", "Items removed from the spill queues after delivery."),
		lost:          counter("causeway_spill_lost_items_total", "Spilled items that were corrupt on disk."),
		putRollbacks:  rollbacks.WithLabelValues("put"),
		takeRollbacks: rollbacks.WithLabelValues("take"),
	}
	created.collectors = []prometheus.Collector{
		created.putItems, created.takenItems, created.lost, rollbacks,
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name:        "causeway_spill_bytes",
			Help:        "Total size of the spill files, including the corrupt or unusable files that the worker has moved to the directory set-aside.",
			ConstLabels: labels,
		}, func() float64 { return float64(store.Bytes()) }),
		items("memory", func(s Stats) int { return s.Memory }), items("disk", func(s Stats) int { return s.Overflow }),
	}
	if reg != nil {
		for _, c := range created.collectors {
			reg.MustRegister(c)
		}
	}
	return created
}

// unregister removes the metrics from the registry.
func (m *metrics) unregister() {
	if m.reg == nil {
		return
	}
	for _, c := range m.collectors {
		m.reg.Unregister(c)
	}
}
