package api

import (
	"bufio"
	"fmt"
	"maps"
	"math"
	"net/http"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"

	"github.com/causeway-mirror/causeway/internal/network"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

func metricOperations() []operation {
	return []operation{
		{
			pattern: "GET /metrics",
			scope:   scopeProcess,
			access:  accessMetrics,
			hosts:   hostsOfScrape,
			pool:    poolMonitoring,
			handler: respondsItself(noInput, newExporter, exporter.scrape),
		},
	}
}

// exporter serves the metrics of the process and of its routes.
type exporter struct {
	process  prometheus.Gatherer
	routes   routeReader
	detailed bool // see Config.PartitionMetrics
}

func newExporter(ex *exchange) exporter {
	return exporter{process: ex.server.deps.Registry, routes: ex.server.routes, detailed: ex.server.cfg.PartitionMetrics}
}

// scrape always responds in the text format, because the gauges of the partitions bypass the client library.
func (h exporter) scrape(w http.ResponseWriter, r *http.Request, _ none) error {
	list := h.routes.all(r.Context())
	verdicts := prometheus.NewRegistry()
	verdicts.MustRegister(statusCollector{h.routes.identity.Route.ID(), list})
	registries := []prometheus.Gatherer{h.process, verdicts}
	servers := map[route.ID]*RouteServer{}
	for _, hosted := range h.routes.routes.Hosted() {
		switch {
		case hosted.Server == nil:
		case hosted.Listed:
			registries = append(registries, hosted.Server.deps.Registry)
			servers[hosted.ID()] = hosted.Server
		default:
			registries = append(registries, pastEvents{hosted.Server.deps.Registry})
		}
	}
	families, err := gather(registries)
	if err != nil {
		return fmt.Errorf("gather the metrics: %w", err)
	}

	var routes []partitionValues
	for i := range list.Routes {
		info := &list.Routes[i]
		routes = append(routes, partitionValuesOf(info, servers[info.ID()], h.detailed))
	}

	w.Header().Set("Content-Type", string(expfmt.NewFormat(expfmt.TypeTextPlain)))
	body, finish := compressed(w, r)
	defer finish()
	for _, family := range families {
		if _, err := expfmt.MetricFamilyToText(body, family); err != nil {
			return nil // the connection is closed, and the status code was sent
		}
	}
	writePartitionGauges(body, routes)
	return nil
}

// pastEvents has the metrics of a direction without topics: the event counters that are above 0. If these series ended
// and later returned, Prometheus could take their values for new events.
type pastEvents struct{ all prometheus.Gatherer }

// Gather implements prometheus.Gatherer.
func (p pastEvents) Gather() ([]*dto.MetricFamily, error) {
	families, err := p.all.Gather()
	var counted []*dto.MetricFamily
	for _, family := range families {
		family.Metric = slices.DeleteFunc(family.GetMetric(), func(m *dto.Metric) bool { return m.GetCounter().GetValue() == 0 })
		if strings.HasSuffix(family.GetName(), "_events_total") && len(family.GetMetric()) > 0 {
			counted = append(counted, family)
		}
	}
	return counted, err
}

// gather combines the metrics of registries, sorted by name. Unlike prometheus.Gatherers, it does not check and sort all
// series a second time.
func gather(registries []prometheus.Gatherer) ([]*dto.MetricFamily, error) {
	byName := map[string]*dto.MetricFamily{}
	for _, registry := range registries {
		families, err := registry.Gather()
		if err != nil {
			return nil, err
		}
		for _, family := range families {
			if known := byName[family.GetName()]; known != nil {
				known.Metric = append(known.Metric, family.GetMetric()...)
			} else {
				byName[family.GetName()] = family
			}
		}
	}
	return slices.SortedFunc(maps.Values(byName), func(a, b *dto.MetricFamily) int {
		return strings.Compare(a.GetName(), b.GetName())
	}), nil
}

// compressed returns a buffered writer for the body of a response, which uses gzip if the client accepts that. The caller
// must call finish.
func compressed(w http.ResponseWriter, r *http.Request) (body *bufio.Writer, finish func()) {
	const bufferBytes = 64 << 10
	w.Header().Add("Vary", "Accept-Encoding")
	codings := strings.Split(strings.ReplaceAll(r.Header.Get("Accept-Encoding"), " ", ""), ",")
	if !slices.Contains(codings, "gzip") { // with a weight, such as gzip;q=0, the body is not compressed
		body = bufio.NewWriterSize(w, bufferBytes)
		return body, func() { _ = body.Flush() }
	}

	w.Header().Set("Content-Encoding", "gzip")
	zipped, _ := gzip.NewWriterLevel(w, gzip.BestSpeed) // only an invalid level is an error
	body = bufio.NewWriterSize(zipped, bufferBytes)
	return body, func() {
		_ = body.Flush()
		_ = zipped.Close()
	}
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
type statusCollector struct {
	process route.ID // labels the series that belong to no route
	list    RouteList
}

// Describe implements prometheus.Collector. The metrics are not described in advance.
func (statusCollector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c statusCollector) Collect(out chan<- prometheus.Metric) {
	routeGauges{out, c.process}.of("causeway_routes_incomplete",
		"1 if the process may lack routes, because it cannot read those that were added at run time.")(oneIf(c.list.Problem != ""))
	routes := c.list.Routes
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
			if own := routes[i].Status.own; own != nil {
				g.halted(own.Partitions)
			}
		}
	}

	for name, until := range protectedUntil(routes) {
		age := routeGauges{out, route.ID{Name: name}}.of("causeway_route_recovery_point_seconds",
			"Time since the proven recovery point of all topics that should have a copy, in both directions. "+
				"It grows from a cutover until the failback has caught up. Absent unless it is known.")
		age(max(0, time.Since(until).Round(time.Millisecond).Seconds()))
	}
}

// protectedUntil combines status.Status.ProtectedUntil of both directions, by the name of the route. It omits a route for
// which the time is unknown, for which another process has the verdict, or whose topics need no copy.
func protectedUntil(routes []RouteInfo) map[string]time.Time {
	earliest := map[string]time.Time{}
	for i := range routes {
		until, needed := time.Time{}, true
		if current := &routes[i].Status; current.Role != "worker" && current.own != nil {
			until, needed = current.own.ProtectedUntil()
		}
		name := routes[i].ID().Name
		if other, found := earliest[name]; needed && (!found || until.Before(other)) {
			earliest[name] = until
		}
	}
	maps.DeleteFunc(earliest, func(_ string, until time.Time) bool { return until.IsZero() })
	return earliest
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
	type series struct {
		code     status.Code
		severity status.Severity
		failover status.Readiness
	}
	subjects := map[series]int{} // a reason can occur with several scopes
	for i := range r.Conditions {
		c := &r.Conditions[i]
		subjects[series{c.Code, c.Severity, c.Failover}] += max(c.Count, 1)
	}
	condition := g.of("causeway_conditions",
		"The number of topics, partitions or groups that a condition concerns, at least 1. Absent unless it holds.",
		"condition", "code", "severity", "failover")
	for s, n := range subjects {
		condition(float64(n), string(s.code.Type()), string(s.code), string(s.severity), string(s.failover))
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
			"1 if the failover readiness is ready, without limits. NaN if it is not assessed. Absent if the route has ended.")
		value := oneIf(r.Failover == status.Ready)
		if r.Failover == status.NotAssessed { // the alerts on the recovery point need the series
			value = math.NaN()
		}
		ready(value)
	}
}

func (g routeGauges) halted(parts status.Partitions) {
	halted := map[string]float64{}
	for _, p := range parts {
		if p.State == status.StateHalted {
			halted[p.Topic]++
		}
	}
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
