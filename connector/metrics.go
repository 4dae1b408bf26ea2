package connector

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/slab"
)

func registerMetrics(deps Deps, pool *slab.Pool) {
	labels := prometheus.Labels{"route": deps.Route.ID().Name}
	buffers := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name:        "causeway_buffer_bytes",
		Help:        "Bytes reserved for batches in memory.",
		ConstLabels: labels,
	}, func() float64 { return float64(pool.Budget().Used()) })
	bufferLimit := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name:        "causeway_buffer_limit_bytes",
		Help:        "Bytes that the route may reserve for batches, given what other routes use.",
		ConstLabels: labels,
	}, func() float64 { return float64(pool.Budget().Max()) })
	deps.Registerer.MustRegister(buffers, bufferLimit)

	sides := map[string]*wire.Client{cluster.RoleSource: deps.Source.Data, cluster.RoleTarget: deps.Target.Data}
	for role, client := range sides {
		deps.Registerer.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name:        "causeway_throttle_seconds_total",
			Help:        "Sum of the throttle times that brokers reported because of a quota.",
			ConstLabels: prometheus.Labels{"route": deps.Route.ID().Name, "side": role},
		}, func() float64 { return client.ThrottleTime().Seconds() }))
	}
}
