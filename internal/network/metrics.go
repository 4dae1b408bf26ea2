package network

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// Metrics are the connection metrics of one listener.
type Metrics struct {
	connections       prometheus.Gauge
	rejected, evicted prometheus.Counter
}

// NewMetrics registers the metrics of a listener. name is the value of the listener label.
func NewMetrics(name, route string, reg prometheus.Registerer) *Metrics {
	labels := prometheus.Labels{"route": route, "listener": name}
	auto := promauto.With(reg)
	return &Metrics{
		connections: auto.NewGauge(prometheus.GaugeOpts{
			Name: "causeway_network_connections", Help: "Open connections.", ConstLabels: labels,
		}),
		rejected: auto.NewCounter(prometheus.CounterOpts{
			Name: "causeway_network_connections_refused_total", Help: "Connections rejected because the per-address or total quota was reached.",
			ConstLabels: labels,
		}),
		evicted: auto.NewCounter(prometheus.CounterOpts{
			Name: "causeway_network_connections_evicted_total", Help: "Idle connections closed to admit new connections.", ConstLabels: labels,
		}),
	}
}

// NewPool returns a pool that allows the given number of concurrent requests. name is the value of the pool label in
// its metrics.
func NewPool(slots int, name, route string, reg prometheus.Registerer) *Pool {
	labels := prometheus.Labels{"route": route, "pool": name}
	auto := promauto.With(reg)
	p := &Pool{slots: make(chan struct{}, slots), rejected: auto.NewCounter(prometheus.CounterOpts{
		Name: "causeway_network_requests_refused_total", Help: "Requests rejected because the limit on concurrent requests was reached.", ConstLabels: labels,
	})}
	auto.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "causeway_network_idle_ratio", Help: "Unused fraction of the limit on concurrent requests.", ConstLabels: labels,
	}, p.idle)
	return p
}
