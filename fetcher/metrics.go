package fetcher

import "github.com/prometheus/client_golang/prometheus"

// linkLabel is the error label for connection failures, as Kafka's clients name them.
const linkLabel = "NETWORK_EXCEPTION"

type metrics struct {
	reg    prometheus.Registerer
	errors *prometheus.CounterVec
}

// newMetrics registers the package's metrics; reg may be nil.
func newMetrics(reg prometheus.Registerer, routeName string) *metrics {
	m := &metrics{
		reg: reg,
		errors: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "causeway_fetch_errors_total",
			Help: "Fetch errors by Kafka error name. NETWORK_EXCEPTION is a connection failure. " +
				"Absent until the first error.",
			ConstLabels: prometheus.Labels{"route": routeName},
		}, []string{"error"}),
	}
	if reg != nil {
		reg.MustRegister(m.errors)
	}
	return m
}

// close unregisters the metrics.
func (m *metrics) close() {
	if m.reg != nil {
		m.reg.Unregister(m.errors)
	}
}
