package connector

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/causeway-mirror/causeway/internal/slab"
)

func newMetrics(reg prometheus.Registerer, route string, budget *slab.Budget) {
	promauto.With(reg).NewGaugeFunc(prometheus.GaugeOpts{
		Name: "causeway_buffer_bytes", Help: "Bytes reserved for batches in memory.", ConstLabels: prometheus.Labels{"route": route},
	}, func() float64 { return float64(budget.Used()) })
}

// riskGauge counts the partitions at risk when it is scraped, so that a partition that has left leaves no series.
type riskGauge struct {
	c    *Connector
	desc *prometheus.Desc
}

func newRiskGauge(route string, c *Connector) *riskGauge {
	return &riskGauge{c: c, desc: prometheus.NewDesc("causeway_partitions_at_risk",
		"Partitions whose data is not safe on the target, by the kind of risk.",
		[]string{"topic", "kind"}, prometheus.Labels{"route": route})}
}

// Describe implements prometheus.Collector.
func (g *riskGauge) Describe(ch chan<- *prometheus.Desc) { ch <- g.desc }

// Collect implements prometheus.Collector.
func (g *riskGauge) Collect(ch chan<- prometheus.Metric) {
	counts := map[[2]string]int{}
	g.c.mu.Lock()
	for p := range g.c.parts {
		for kind := range g.c.risks.of(p) {
			counts[[2]string{p.Topic, string(kind)}]++
		}
	}
	g.c.mu.Unlock()
	for labels, n := range counts {
		ch <- prometheus.MustNewConstMetric(g.desc, prometheus.GaugeValue, float64(n), labels[:]...)
	}
}

// heldBackGauge has a series only for the partitions that have records held back.
type heldBackGauge struct {
	transactions *openTransactions
	desc         *prometheus.Desc
}

func newHeldBackGauge(route string, transactions *openTransactions) *heldBackGauge {
	return &heldBackGauge{transactions: transactions, desc: prometheus.NewDesc("causeway_held_back_records",
		"Source records held back by open transactions: the log end offset minus the last stable offset.",
		[]string{"topic", "partition"}, prometheus.Labels{"route": route})}
}

// Describe implements prometheus.Collector.
func (g *heldBackGauge) Describe(ch chan<- *prometheus.Desc) { ch <- g.desc }

// Collect implements prometheus.Collector.
func (g *heldBackGauge) Collect(ch chan<- prometheus.Metric) {
	for p, t := range g.transactions.all() {
		ch <- prometheus.MustNewConstMetric(g.desc, prometheus.GaugeValue, float64(heldBack(t.extent)),
			p.Topic, strconv.Itoa(int(p.Partition)))
	}
}
