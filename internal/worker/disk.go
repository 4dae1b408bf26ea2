package worker

import "github.com/prometheus/client_golang/prometheus"

// Disk is a Prometheus collector for the free space in the state directory. It measures the space at each scrape.
type Disk struct {
	dir  string
	free *prometheus.Desc
}

// NewDisk returns a collector for the file system that contains dir.
func NewDisk(routeName, dir string) *Disk {
	return &Disk{dir: dir, free: prometheus.NewDesc("causeway_state_free_bytes",
		"Free bytes on the file system of the state directory, which holds the checkpoints.", nil, prometheus.Labels{"route": routeName})}
}

// Describe implements prometheus.Collector.
func (d *Disk) Describe(ch chan<- *prometheus.Desc) { ch <- d.free }

// Collect implements prometheus.Collector. It omits the metric if the free space cannot be determined.
func (d *Disk) Collect(ch chan<- prometheus.Metric) {
	if free, err := FreeBytes(d.dir); err == nil {
		ch <- prometheus.MustNewConstMetric(d.free, prometheus.GaugeValue, free)
	}
}
