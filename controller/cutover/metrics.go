package cutover

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/internal/route"
)

// newCollector computes the gauges when they are scraped. Only the leader exports them.
func newCollector(of route.Route, leading func() *leader) prometheus.CollectorFunc {
	labels := prometheus.Labels{"route": of.ID().Name}
	topic := []string{"topic"}
	promoted := prometheus.NewDesc("causeway_promoted_topics",
		"Number of promoted topics, which the route mirrors in neither direction.", nil, labels)
	running := prometheus.NewDesc("causeway_cutover_running", "1 while a cutover is running.", nil, labels)
	stranded := prometheus.NewDesc("causeway_stranded_records",
		"Source offsets of a promoted topic that were not mirrored. Absent if that is unknown.", topic, labels)
	written := prometheus.NewDesc("causeway_source_written_after_cutover_records",
		"Offsets by which a promoted topic has grown on the old source since the cutover.", topic, labels)
	registered := prometheus.NewDesc("causeway_gateways",
		"Number of registered gateways, by state.", []string{"state"}, labels)

	return func(out chan<- prometheus.Metric) {
		current := leading()
		if current == nil {
			return
		}
		now := current.own.snapshot()
		counts := map[string]float64{}
		if view := current.registry.View(); view.Owned() {
			for _, g := range view.List("") {
				counts[g.State]++
			}
		}
		for _, state := range gateways.States() {
			out <- prometheus.MustNewConstMetric(registered, prometheus.GaugeValue, counts[state], state)
		}

		all := slices.DeleteFunc(listPromotions(now.Table), func(p Promotion) bool { return p.FailedBack })
		out <- prometheus.MustNewConstMetric(running, prometheus.GaugeValue, float64(min(1, len(now.plans.Running()))))
		out <- prometheus.MustNewConstMetric(promoted, prometheus.GaugeValue, float64(len(all)))
		for i := range all {
			one := &all[i]
			if !one.Retired.IsZero() {
				continue
			}
			if one.Stranded >= 0 {
				out <- prometheus.MustNewConstMetric(stranded, prometheus.GaugeValue, float64(one.Stranded), one.Topic)
			}
			if one.Stranded >= 0 || one.written > 0 {
				out <- prometheus.MustNewConstMetric(written, prometheus.GaugeValue, float64(one.written), one.Topic)
			}
		}
	}
}
