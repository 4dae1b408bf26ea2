package mirror

import (
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/causeway-mirror/causeway/internal/events"
)

// metrics holds the Prometheus metrics that all lanes of a route share.
type metrics struct {
	records, bytes *prometheus.CounterVec
	batches        *prometheus.CounterVec
	skipped        *prometheus.CounterVec
	returned       *prometheus.CounterVec
	avoided        prometheus.Counter
	latency        prometheus.Histogram

	mu     sync.Mutex // locked before Stream.mu
	topics map[string]*counts
}

// counts caches the counters of one topic. A lookup by label for each batch would cost more than forwarding the batch.
type counts struct {
	records, bytes, raw, rewritten prometheus.Counter
	truncated                      prometheus.Counter // records that were skipped because the source had deleted them
	// returned creates its series at the first call, because most routes never have such records.
	returned func() prometheus.Counter
	avoided  prometheus.Counter // shared by all topics
	latency  prometheus.Histogram

	// metrics.mu guards these two fields.
	lanes   map[*Lane]bool
	reasons map[string]bool // the values of the label reason
}

func newMetrics(reg prometheus.Registerer, route string, lanes func() []*Lane) *metrics {
	factory := promauto.With(reg)
	labels := prometheus.Labels{"route": route}
	counter := func(name, help string, names ...string) *prometheus.CounterVec {
		return factory.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help, ConstLabels: labels}, names)
	}

	factory.NewGaugeFunc(prometheus.GaugeOpts{
		Name:        "causeway_commit_age_seconds",
		Help:        "Age of the oldest acknowledged offset that is not yet in a stored checkpoint.",
		ConstLabels: labels,
	}, func() float64 { return oldestUncommitted(lanes()).Seconds() })
	return &metrics{
		records: counter("causeway_records_total", "Records acknowledged by the target.", "topic"),
		bytes: counter("causeway_bytes_total", "Bytes of record batches acknowledged by the target, after compression.",
			"topic"),
		batches: counter("causeway_batches_total",
			"Batches acknowledged by the target, by path: raw (records unchanged) or rewrite (records re-encoded).",
			"topic", "path"),
		skipped: counter("causeway_skipped_records_total",
			"Source offsets that were not copied: source_truncated, oversized or refused.", "topic", "reason"),
		returned: counter("causeway_returned_records_total",
			"Records that loops: drop has not copied, because they came from the target. Absent until the first one.", "topic"),
		avoided: factory.NewCounter(prometheus.CounterOpts{
			Name:        "causeway_duplicates_avoided_total",
			ConstLabels: labels,
			Help:        "Records that were not stored again, because a starting partition found them on the target.",
		}),
		latency: factory.NewHistogram(prometheus.HistogramOpts{
			Name:        "causeway_replication_latency_seconds",
			Help:        "Time from the fetch response to the target's acknowledgement of a batch.",
			ConstLabels: labels,
			Buckets:     []float64{.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30},
		}),
		topics: map[string]*counts{},
	}
}

// register passes the counters of a topic to the callback add, which must register the lane with its stream. The
// metrics lock is held during the callback. Otherwise a concurrent removal of the topic could delete the counters
// before the lane is registered.
func (m *metrics) register(topic string, add func(*counts)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	add(m.countsLocked(topic))
}

func (m *metrics) countsLocked(topic string) *counts {
	topicCounts := m.topics[topic]
	if topicCounts == nil {
		topicCounts = &counts{
			records:   m.records.WithLabelValues(topic),
			bytes:     m.bytes.WithLabelValues(topic),
			raw:       m.batches.WithLabelValues(topic, "raw"),
			rewritten: m.batches.WithLabelValues(topic, "rewrite"),
			truncated: m.skipped.WithLabelValues(topic, string(events.SourceTruncated)),
			returned:  sync.OnceValue(func() prometheus.Counter { return m.returned.WithLabelValues(topic) }),
			avoided:   m.avoided,
			latency:   m.latency,
			lanes:     map[*Lane]bool{},
			reasons:   map[string]bool{string(events.SourceTruncated): true},
		}
		m.topics[topic] = topicCounts
	}
	return topicCounts
}

// forget removes the series of a lane's topic if the topic has no other lane. It names each series, because
// DeletePartialMatch reads the series of all topics, and stopping a route would then take quadratic time.
func (m *metrics) forget(l *Lane) {
	m.mu.Lock()
	defer m.mu.Unlock()
	topic := l.plan.Source.Topic
	c := m.topics[topic]
	if c == nil {
		return
	}
	delete(c.lanes, l)
	if len(c.lanes) > 0 {
		return
	}
	delete(m.topics, topic)
	m.records.DeleteLabelValues(topic)
	m.bytes.DeleteLabelValues(topic)
	m.batches.DeleteLabelValues(topic, "raw")
	m.batches.DeleteLabelValues(topic, "rewrite")
	m.returned.DeleteLabelValues(topic)
	for reason := range c.reasons {
		m.skipped.DeleteLabelValues(topic, reason)
	}
}

func (c *counts) acked(now time.Time, e *entry) {
	c.records.Add(float64(e.records))
	c.bytes.Add(float64(len(e.batch)))
	if e.raw {
		c.raw.Inc()
	} else {
		c.rewritten.Inc()
	}
	c.latency.Observe(now.Sub(e.fetched).Seconds())
}

// stored counts records that were already on the target, past the checkpoint, when the worker started or resumed the
// partition.
func (c *counts) stored(records int64) {
	c.avoided.Add(float64(max(0, records)))
}

func oldestUncommitted(lanes []*Lane) (oldest time.Duration) {
	for _, l := range lanes {
		oldest = max(oldest, l.uncommittedFor())
	}
	return oldest
}
