package producer

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

type metrics struct {
	errors    *prometheus.CounterVec
	dedicated prometheus.Counter
}

func newMetrics(reg prometheus.Registerer, route string) *metrics {
	f := promauto.With(reg)
	labels := prometheus.Labels{"route": route}
	return &metrics{
		errors: f.NewCounterVec(prometheus.CounterOpts{
			Name:        "causeway_produce_errors_total",
			Help:        "Batches that the target did not acknowledge. Absent until the first error.",
			ConstLabels: labels,
		}, []string{"error"}),
		dedicated: f.NewCounter(prometheus.CounterOpts{
			Name:        "causeway_slow_partitions_total",
			Help:        "Times a partition was moved to a dedicated connection because its Produce responses were slow.",
			ConstLabels: labels,
		}),
	}
}

// newInFlight returns a collector that sums the in-flight requests over all connections to each broker at scrape time. It
// omits brokers without a connection, because they may have left the cluster.
func newInFlight(p *Producer, route string) prometheus.CollectorFunc {
	desc := prometheus.NewDesc("causeway_in_flight_requests", "Produce requests in flight, by target broker.",
		[]string{"broker"}, prometheus.Labels{"route": route})
	return func(ch chan<- prometheus.Metric) {
		for broker, n := range p.inFlightRequests() {
			ch <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, float64(n), strconv.Itoa(int(broker)))
		}
	}
}
