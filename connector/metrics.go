package connector

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
)

func (c *Connector) registerMetrics() {
	labels := prometheus.Labels{"route": c.deps.Route.Key()}
	buffers := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "causeway_buffer_bytes", Help: "Bytes reserved for batches in memory.", ConstLabels: labels,
	}, func() float64 { return float64(c.pool.Budget().Used()) })
	bufferLimit := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "causeway_buffer_limit_bytes", Help: "Bytes that the route may reserve for batches, given what other routes use.", ConstLabels: labels,
	}, func() float64 { return float64(c.pool.Budget().Max()) })
	atRisk := scrapedGauge{values: c.countRisks, desc: prometheus.NewDesc("causeway_partitions_at_risk",
		"Partitions whose data is not safe on the target, by the kind of risk.", []string{"topic", "kind"}, labels)}
	heldBack := scrapedGauge{values: c.transactions.countHeldBack, desc: prometheus.NewDesc("causeway_held_back_records",
		"Source records held back by open transactions: the log end offset minus the last stable offset.",
		[]string{"topic", "partition"}, labels)}
	aligned := scrapedGauge{values: c.countAlignments, desc: prometheus.NewDesc("causeway_preserved_offsets_partitions",
		"Partitions by whether their records have identical offsets on the target, with route.preserve_offsets.",
		[]string{"topic", "offsets"}, labels)}
	fillers := scrapedGauge{values: c.countRemainingFillers, desc: prometheus.NewDesc("causeway_padding_remaining_offsets",
		"Offsets that are still to be padded on the target before the partition is copied.", []string{"topic", "partition"}, labels)}
	c.deps.Registerer.MustRegister(buffers, bufferLimit, atRisk, heldBack, aligned, fillers)
	for role, client := range map[string]*wire.Client{cluster.RoleSource: c.source, cluster.RoleTarget: c.target} {
		c.deps.Registerer.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "causeway_throttle_seconds_total", Help: "Sum of the throttle times that brokers reported because of a quota.",
			ConstLabels: prometheus.Labels{"route": c.deps.Route.Key(), "side": role},
		}, func() float64 { return client.ThrottleTime().Seconds() }))
	}
}

// scrapedGauge is a gauge with two labels that is computed at each scrape, so that a series disappears when its problem
// is solved.
type scrapedGauge struct {
	desc   *prometheus.Desc
	values func() map[[2]string]int64
}

// Describe implements prometheus.Collector.
func (g scrapedGauge) Describe(ch chan<- *prometheus.Desc) { ch <- g.desc }

// Collect implements prometheus.Collector.
func (g scrapedGauge) Collect(ch chan<- prometheus.Metric) {
	for labels, n := range g.values() {
		ch <- prometheus.MustNewConstMetric(g.desc, prometheus.GaugeValue, float64(n), labels[:]...)
	}
}

// countRisks counts this worker's partitions by topic and kind of risk.
func (c *Connector) countRisks() map[[2]string]int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	counts := map[[2]string]int64{}
	for p := range c.parts {
		for _, r := range c.risksOf(p) {
			counts[[2]string{p.Topic, r.kind}]++
		}
	}
	return counts
}
