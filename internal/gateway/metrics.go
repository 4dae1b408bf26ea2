package gateway

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/twmb/franz-go/pkg/kmsg"
)

type metrics struct {
	requests   *prometheus.CounterVec // by API name
	rejected   prometheus.Counter
	in, out    prometheus.Counter // bytes
	dialErrors prometheus.Counter
	brokers    prometheus.Gauge
}

func newMetrics(route string, reg prometheus.Registerer) *metrics {
	labels := prometheus.Labels{"route": route}
	auto := promauto.With(reg)
	bytes := auto.NewCounterVec(prometheus.CounterOpts{
		Name: "causeway_gateway_bytes_total", Help: "Bytes forwarded to brokers (in) and to clients (out).", ConstLabels: labels,
	}, []string{"direction"})
	return &metrics{
		requests: auto.NewCounterVec(prometheus.CounterOpts{
			Name: "causeway_gateway_requests_total", Help: "Requests forwarded to brokers, by API.", ConstLabels: labels,
		}, []string{"request"}),
		rejected: auto.NewCounter(prometheus.CounterOpts{
			Name: "causeway_gateway_requests_refused_total", Help: "Connections closed because of a disallowed or malformed request.",
			ConstLabels: labels,
		}),
		in: bytes.WithLabelValues("in"), out: bytes.WithLabelValues("out"),
		dialErrors: auto.NewCounter(prometheus.CounterOpts{
			Name: "causeway_gateway_dial_errors_total", Help: "Failed connection attempts to brokers.", ConstLabels: labels,
		}),
		brokers: auto.NewGauge(prometheus.GaugeOpts{
			Name: "causeway_gateway_brokers", Help: "Brokers whose address the gateway knows.", ConstLabels: labels,
		}),
	}
}

// countRequest counts a forwarded request. Only allowed API keys get here, which bounds the label's cardinality.
func (m *metrics) countRequest(key int16) { m.requests.WithLabelValues(kmsg.NameForKey(key)).Inc() }
