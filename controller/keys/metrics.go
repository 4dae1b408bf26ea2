package keys

import "github.com/prometheus/client_golang/prometheus"

func newRecordCounter(routeName string) prometheus.Counter {
	labels := prometheus.Labels{"route": routeName}
	return prometheus.NewCounter(prometheus.CounterOpts{
		Name:        "causeway_keys_scanned_records_total",
		Help:        "Records that key comparisons have read from both clusters.",
		ConstLabels: labels,
	})
}

// newCollector computes the metrics when they are scraped. Only the leader exports them.
func newCollector(job *Job) prometheus.CollectorFunc {
	labels := prometheus.Labels{"route": job.deps.Route.ID().Name}
	topic := []string{"topic"}
	suspect := prometheus.NewDesc("causeway_keys_suspect_partitions",
		"Partitions of a compacted topic whose keys need a comparison.", topic, labels)
	differing := prometheus.NewDesc("causeway_keys_differing",
		"Keys of a compacted topic whose latest values differ. Absent while that is unknown.", topic, labels)
	remaining := prometheus.NewDesc("causeway_keys_scan_remaining_offsets",
		"Offsets of both clusters that the running scans of a compacted topic have yet to read.", topic, labels)

	return func(out chan<- prometheus.Metric) {
		current := job.current.Load()
		if current == nil {
			return
		}
		out <- job.records
		for name, sum := range current.partitions.totalsByTopic() {
			out <- prometheus.MustNewConstMetric(suspect, prometheus.GaugeValue, float64(sum.suspect), name)
			out <- prometheus.MustNewConstMetric(remaining, prometheus.GaugeValue, float64(sum.remaining), name)
			if sum.suspect == 0 || sum.differing > 0 {
				out <- prometheus.MustNewConstMetric(differing, prometheus.GaugeValue, float64(sum.differing), name)
			}
		}
	}
}
