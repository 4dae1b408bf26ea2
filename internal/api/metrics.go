package api

import (
	"runtime"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/causeway-mirror/causeway/internal/network"
)

type metrics struct {
	requests *prometheus.CounterVec
	listener *network.Metrics
}

func newMetrics(reg prometheus.Registerer, id Identity) *metrics {
	labels := prometheus.Labels{"route": id.Route.String()}
	auto := promauto.With(reg)
	return &metrics{
		requests: auto.NewCounterVec(prometheus.CounterOpts{
			Name: "causeway_http_requests_total", Help: "Completed HTTP requests by route pattern and status code.", ConstLabels: labels,
		}, []string{"pattern", "code"}),
		listener: network.NewMetrics("api", id.Route.String(), reg),
	}
}

func exportBuildInfo(reg prometheus.Registerer, id Identity) {
	promauto.With(reg).NewGaugeVec(prometheus.GaugeOpts{
		Name: "causeway_build_info", Help: "Always 1. The labels identify the build.", ConstLabels: prometheus.Labels{"route": id.Route.String()},
	}, []string{"version", "revision", "goversion"}).WithLabelValues(id.Version, id.Revision, runtime.Version()).Set(1)
}

// watchCertificate exports the time until the server certificate expires.
func watchCertificate(reg prometheus.Registerer, id Identity, c *certificate) {
	promauto.With(reg).NewGaugeFunc(prometheus.GaugeOpts{
		Name: "causeway_server_certificate_expiry_seconds", Help: "Seconds until the API server certificate expires. Negative if it has expired.",
		ConstLabels: prometheus.Labels{"route": id.Route.String()},
	}, c.secondsLeft)
}

// healthCollector exports the route's health as /api/v1/status shows it. A standby controller exports nothing.
type healthCollector struct {
	server        *Server
	desc          *prometheus.Desc
	recoveryPoint recoveryPointMetrics
	summary       summaryMetrics
}

func newHealthCollector(s *Server) healthCollector {
	const help = "1 while the route is degraded, by reason."
	labels := prometheus.Labels{"route": s.deps.Identity.Route.String()}
	return healthCollector{s, prometheus.NewDesc("causeway_route_degraded", help, []string{"reason"}, labels), newRecoveryPointMetrics(labels), newSummaryMetrics(labels)}
}

// Describe implements prometheus.Collector.
func (c healthCollector) Describe(out chan<- *prometheus.Desc) {
	out <- c.desc
	out <- c.recoveryPoint.age
	out <- c.recoveryPoint.unknown
	out <- c.summary.healthy
	out <- c.summary.paused
	out <- c.summary.halted
}

// Collect implements prometheus.Collector.
func (c healthCollector) Collect(out chan<- prometheus.Metric) {
	if !c.server.leads() {
		return
	}
	snapshot := c.server.deps.Mirror.Snapshot()
	r := totalsOfRoute("", snapshot)
	if c.server.deps.Leadership != nil { // a worker has only a part of the information
		c.recoveryPoint.collect(out, snapshot.Partitions)
		c.summary.collect(out, &r, snapshot.Partitions)
	}
	for reason, side := range map[string]string{"source_unreachable": "source", "target_unreachable": "target", "other": ""} {
		value := 0.0
		if r.State == StateDegraded && r.Unreachable == side {
			value = 1
		}
		out <- prometheus.MustNewConstMetric(c.desc, prometheus.GaugeValue, value, reason)
	}
}

// count increments the response counter. The metric label is the URL pattern of the handler and not the request path,
// because clients control the path and could create an unlimited number of series.
func (m *metrics) count(pattern string, code int) {
	m.requests.WithLabelValues(pattern, strconv.Itoa(code)).Inc()
}
