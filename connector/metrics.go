package connector

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
)

func (c *Connector) registerMetrics() {
	labels := prometheus.Labels{"route": c.deps.Route.Key()}
	buffers := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name:        "causeway_buffer_bytes",
		Help:        "Bytes reserved for batches in memory.",
		ConstLabels: labels,
	}, func() float64 { return float64(c.pool.Budget().Used()) })
	bufferLimit := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name:        "causeway_buffer_limit_bytes",
		Help:        "Bytes that the route may reserve for batches, given what other routes use.",
		ConstLabels: labels,
	}, func() float64 { return float64(c.pool.Budget().Max()) })
	c.deps.Registerer.MustRegister(buffers, bufferLimit)
	for role, client := range map[string]*wire.Client{cluster.RoleSource: c.source, cluster.RoleTarget: c.target} {
		c.deps.Registerer.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name:        "causeway_throttle_seconds_total",
			Help:        "Sum of the throttle times that brokers reported because of a quota.",
			ConstLabels: prometheus.Labels{"route": c.deps.Route.Key(), "side": role},
		}, func() float64 { return client.ThrottleTime().Seconds() }))
	}
}
