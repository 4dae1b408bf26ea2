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
	f, labels := promauto.With(reg), prometheus.Labels{"route": route}
	return &metrics{
		errors: f.NewCounterVec(prometheus.CounterOpts{
			Name: "causeway_produce_errors_total", Help: "Batches that the target did not acknowledge, by error name.", ConstLabels: labels,
		}, []string{"error"}),
		dedicated: f.NewCounter(prometheus.CounterOpts{
			Name: "causeway_slow_partitions_total", Help: "Times a partition was moved to a dedicated connection because its Produce responses were slow.",
			ConstLabels: labels,
		}),
	}
}

// inFlight collects the number of in-flight requests at scrape time. It omits brokers without a connection, because
// they may have left the cluster.
type inFlight struct {
	p    *Producer
	desc *prometheus.Desc
}

func newInFlight(p *Producer, route string) *inFlight {
	return &inFlight{p: p, desc: prometheus.NewDesc("causeway_in_flight_requests", "Produce requests in flight, by target broker.", []string{"broker"},
		prometheus.Labels{"route": route})}
}

// Describe implements prometheus.Collector.
func (f *inFlight) Describe(ch chan<- *prometheus.Desc) { ch <- f.desc }

// Collect implements prometheus.Collector. It sums the in-flight requests over all connections to each broker.
func (f *inFlight) Collect(ch chan<- prometheus.Metric) {
	for broker, n := range f.p.inFlightRequests() {
		ch <- prometheus.MustNewConstMetric(f.desc, prometheus.GaugeValue, float64(n), strconv.Itoa(int(broker)))
	}
}
