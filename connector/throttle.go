package connector

import (
	"cmp"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/mirror"
)

func (c *Connector) registerThrottleMetrics() {
	for role, client := range map[string]*wire.Client{cluster.RoleSource: c.source, cluster.RoleTarget: c.target} {
		c.deps.Registerer.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "causeway_throttle_seconds_total", Help: "Sum of the throttle times that brokers reported because of a quota.",
			ConstLabels: prometheus.Labels{"route": c.deps.Route.String(), "side": role},
		}, func() float64 { return client.ThrottleTime().Seconds() }))
	}
}

// throttleReason names a broker that has recently throttled the route, or returns "".
func (c *Connector) throttleReason() string {
	return cmp.Or(c.source.ThrottleReason(), c.target.ThrottleReason())
}

// addThrottling explains the lag of a partition that has no other problem. A quota is not a failure, so the state does
// not change.
func addThrottling(s *PartitionStatus, reason string) {
	running := s.State == string(mirror.Mirroring) || s.State == string(mirror.Starting)
	if running && s.LagRecords != 0 {
		s.Throttled, s.Reason = reason, cmp.Or(s.Reason, reason)
	}
}
