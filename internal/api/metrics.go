package api

import (
	"context"
	"net/http"
	"runtime"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/causeway-mirror/causeway/internal/network"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

func metricOperations() []operation {
	return []operation{
		{
			pattern: "GET /metrics",
			scope:   scopeProcess,
			access:  accessRead,
			hosts:   hostsOfScrape,
			pool:    poolMonitoring,
			handler: respondsItself(noInput, newExporter, exporter.scrape),
		},
	}
}

// exporter serves the metrics of the process and of its routes.
type exporter struct {
	process prometheus.Gatherer
	routes  Routes
}

func newExporter(ex *exchange) exporter {
	return exporter{process: ex.server.deps.Registry, routes: ex.server.deps.Routes}
}

func (h exporter) scrape(w http.ResponseWriter, r *http.Request, _ none) error {
	all := prometheus.Gatherers{h.process}
	for _, hosted := range Listed(h.routes.Hosted()) {
		if hosted.Server != nil {
			all = append(all, hosted.Server.deps.Registry)
		}
	}
	promhttp.HandlerFor(all, promhttp.HandlerOpts{}).ServeHTTP(w, r)
	return nil
}

// The values of the label pattern for requests that do not reach an operation.
const (
	labelUnrouted = "none"
	labelGuard    = "guard"
	labelBusy     = "busy"
)

type metrics struct {
	requests *prometheus.CounterVec
	listener *network.Metrics
}

func newMetrics(reg prometheus.Registerer, id Identity) *metrics {
	labels := prometheus.Labels{"route": id.Route.ID().Name}
	auto := promauto.With(reg)
	return &metrics{
		requests: auto.NewCounterVec(prometheus.CounterOpts{
			Name:        "causeway_http_requests_total",
			Help:        "Completed HTTP requests. Absent until the first request.",
			ConstLabels: labels,
		}, []string{"pattern", "code"}),
		listener: network.NewMetrics("api", id.Route.ID().Name, reg),
	}
}

// count increments the response counter. The metric label is the URL pattern of the handler and not the request path,
// because clients control the path and could create an unlimited number of series.
func (m *metrics) count(pattern string, code int) {
	m.requests.WithLabelValues(pattern, strconv.Itoa(code)).Inc()
}

// labelsOf returns the labels that every series of a direction has.
func labelsOf(id route.ID) prometheus.Labels {
	labels := id.Direction.Labels()
	labels["route"] = id.Name
	return labels
}

func exportBuildInfo(reg prometheus.Registerer, id Identity) {
	promauto.With(reg).NewGaugeVec(prometheus.GaugeOpts{
		Name:        "causeway_build_info",
		Help:        "Always 1. The labels identify the build.",
		ConstLabels: labelsOf(id.Route.ID()),
	}, []string{"version", "revision", "goversion"}).WithLabelValues(id.Version, id.Revision, runtime.Version()).Set(1)
}

// watchCertificate exports the time until the server certificate expires.
func watchCertificate(reg prometheus.Registerer, id Identity, c *certificate) {
	promauto.With(reg).NewGaugeFunc(prometheus.GaugeOpts{
		Name:        "causeway_server_certificate_expiry_seconds",
		Help:        "Seconds until the API's certificate expires, or negative. Absent unless one is configured.",
		ConstLabels: prometheus.Labels{"route": id.Route.ID().Name},
	}, c.secondsLeft)
}

// statusCollector exports the routes of a process with their verdicts, as GET /api/v1/routes shows them.
type statusCollector struct{ routes routeReader }

// Describe implements prometheus.Collector. The metrics are not described in advance.
func (statusCollector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c statusCollector) Collect(out chan<- prometheus.Metric) {
	list := c.routes.all(context.Background()) //nolint:forbidigo // a collector gets no context
	routeGauges{out, c.routes.identity.Route.ID()}.of("causeway_routes_incomplete",
		"1 if the process may lack routes, because it cannot read those that were added at run time.")(oneIf(list.Problem != ""))
	routes := list.Routes
	for i := range routes {
		g := routeGauges{out, routes[i].ID()}
		r := &routes[i].Status.Route
		info := g.of("causeway_route_info", "Always 1. The labels describe a route.", "name", "source", "target")
		info(1, r.Name, routes[i].Source, routes[i].Target)
		g.of("causeway_route_running",
			"0 if the route has failed to start in this process, otherwise 1.")(oneIf(r.State != status.StateFailed))
		g.conditions(r)
		// A worker sees only a part of the route. If it exported a verdict, a route without controllers would look healthy.
		if routes[i].Status.Role != "worker" {
			g.verdict(r)
			if parts := routes[i].Status.partitions; parts != nil {
				g.partitions(r, parts)
			}
		}
	}
}

// routeGauges exports the gauges of one route.
type routeGauges struct {
	out   chan<- prometheus.Metric
	route route.ID
}

// of returns a function that exports one series of a gauge.
func (g routeGauges) of(name, help string, labels ...string) func(value float64, labelValues ...string) {
	desc := prometheus.NewDesc(name, help, labels, labelsOf(g.route))
	return func(value float64, labelValues ...string) {
		g.out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value, labelValues...)
	}
}

func (g routeGauges) conditions(r *status.Route) {
	subjects := map[status.Code]int{} // a code can occur with several scopes
	for i := range r.Conditions {
		subjects[r.Conditions[i].Code] += max(r.Conditions[i].Count, 1)
	}
	condition := g.of("causeway_conditions",
		"The number of topics, partitions or groups that a condition concerns, at least 1. Absent unless it holds.",
		"code", "severity")
	for code, n := range subjects {
		condition(float64(n), string(code), string(code.Entry().Severity))
	}
	degraded := g.of("causeway_route_degraded", "1 while the route is degraded, by reason.", "reason")
	for reason, side := range map[string]string{"source_unreachable": "source", "target_unreachable": "target", "other": ""} {
		degraded(oneIf(r.State == status.StateDegraded && r.Unreachable == side), reason)
	}
}

func (g routeGauges) verdict(r *status.Route) {
	g.of("causeway_route_healthy",
		"1 if everything was checked recently, and no condition is a warning or an error.")(oneIf(r.Healthy))
	g.of("causeway_route_paused", "1 while an operator has paused the route.")(oneIf(r.Paused))
	if r.Failover != "" {
		ready := g.of("causeway_route_failover_ready",
			"1 if the failover readiness is ready, without limits. Absent if the route has ended.")
		ready(oneIf(r.Failover == status.Ready))
	}
}

func (g routeGauges) partitions(verdict *status.Route, parts []status.Partition) {
	age := g.of("causeway_recovery_point_seconds",
		"Age of the oldest source record that is not yet on the target, or 0 if there is none. Absent if it is unknown.",
		"topic", "partition")
	unknown := 0
	halted := map[string]float64{}
	for i := range parts {
		switch p := &parts[i]; {
		case p.Promoted(): // it is not mirrored, so it has no recovery point
		case p.RecoveryPointSeconds < 0:
			unknown++
		default:
			age(p.RecoveryPointSeconds, p.Topic, strconv.Itoa(int(p.Partition)))
		}
		if parts[i].State == status.StateHalted {
			halted[parts[i].Topic]++
		}
	}
	// The partitions of the other processes are in no series, so a series without a topic stands for them.
	if verdict.Partial && verdict.RecoveryPointSeconds >= 0 {
		age(verdict.RecoveryPointSeconds, "", "")
	} else if verdict.Partial && !verdict.Promoted {
		unknown = max(unknown, 1)
	}
	g.of("causeway_recovery_point_unknown_partitions", "Partitions whose recovery point is unknown.")(float64(unknown))
	ofTopic := g.of("causeway_halted_partitions", "Halted partitions of a topic. Absent unless there are any.", "topic")
	for topic, n := range halted {
		ofTopic(n, topic)
	}
}

func oneIf(holds bool) float64 {
	if holds {
		return 1
	}
	return 0
}
