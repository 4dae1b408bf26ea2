package schemasync

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

func (s *Syncer) registerMetrics() {
	labels := prometheus.Labels{"route": s.deps.Route.ID().Name}
	s.imported = promauto.With(s.deps.Registerer).NewCounter(prometheus.CounterOpts{
		Name:        "causeway_schema_versions_imported_total",
		Help:        "Schema versions that were imported into the target's registry.",
		ConstLabels: labels,
	})
	if s.deps.Registerer != nil {
		s.deps.Registerer.MustRegister(&gauges{
			syncer: s,
			subjects: prometheus.NewDesc("causeway_schema_subjects",
				"Subjects of the source's registry, by their state on the target.", []string{"state"}, labels),
			missing: prometheus.NewDesc("causeway_schema_versions_missing",
				"Versions of the synced subjects that the target's registry lacks.", nil, labels),
			compared: prometheus.NewDesc("causeway_schema_sync_last_success_timestamp_seconds",
				"When both registries were last read.", nil, labels),
		})
	}
}

// gauges describes the latest comparison. It reports nothing without one, because unknown must not look like zero.
type gauges struct {
	syncer                      *Syncer
	subjects, missing, compared *prometheus.Desc
}

// Describe implements prometheus.Collector.
func (g *gauges) Describe(to chan<- *prometheus.Desc) {
	to <- g.subjects
	to <- g.missing
	to <- g.compared
}

// Collect implements prometheus.Collector.
func (g *gauges) Collect(to chan<- prometheus.Metric) {
	report := g.syncer.Report()
	if report.ComparedAt.IsZero() {
		return
	}

	counts := map[State]int{}
	missing := 0
	for i := range report.Subjects {
		subject := &report.Subjects[i]
		counts[subject.State]++
		if subject.TargetName != "" {
			missing += subject.Versions - subject.Copied
		}
	}
	for _, state := range States() {
		to <- prometheus.MustNewConstMetric(g.subjects, prometheus.GaugeValue, float64(counts[state]), string(state))
	}
	to <- prometheus.MustNewConstMetric(g.missing, prometheus.GaugeValue, float64(missing))
	to <- prometheus.MustNewConstMetric(g.compared, prometheus.GaugeValue, float64(report.ComparedAt.Unix()))
}
