package worker

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/selection"
)

// Monitor warns about client certificates that expire soon, and about errors in the topic mapping file, until ctx ends.
func (w *Worker) Monitor(ctx context.Context) {
	var jobs sync.WaitGroup
	defer jobs.Wait()
	r := &w.file.Load().Route
	jobs.Go(func() { warnOfExpiry(ctx, w.deps.Events, []cluster.Config{r.Source, r.Target}) })
	for running := true; running; running = backoff.Sleep(ctx, r.Topics.DiscoverInterval.Duration()) {
		w.checkMappingFile(ctx)
	}
}

// checkMappingFile reports the source topics in the topic mapping file that do not exist. The worker does this check
// because the controller may not have the file.
func (w *Worker) checkMappingFile(ctx context.Context) {
	lists := w.mapped.Load()
	if len(lists.Settings) == 0 {
		w.mappings.Update(w.deps.Events, nil)
	} else if found, err := w.deps.Source.Control.Metadata(ctx); err == nil { // the data path reports an unreachable source
		w.mappings.Update(w.deps.Events, lists.Check(selection.Source{
			Topics: slices.Sorted(maps.Keys(found.Topics)), SkipReason: func(string) string { return "" },
		}))
	}
}

// readMappingFile reads the source topics that checkMappingFile looks for.
func (w *Worker) readMappingFile(f *config.File) {
	topics := &f.Route.Topics
	w.mapped.Store(&selection.Lists{Settings: selection.Entries("mapping file "+topics.MappingFile, topics.MappingFileTopics()...)})
}

// certificates is a Prometheus collector for the expiry of the client certificates. It reads the files at each scrape,
// because they may be replaced while the process runs.
type certificates struct {
	clusters []cluster.Config
	expiry   *prometheus.Desc
}

// newCertificates returns a collector for the client certificates of the given clusters.
func newCertificates(routeName string, clusters ...cluster.Config) *certificates {
	return &certificates{clusters: clusters, expiry: prometheus.NewDesc("causeway_certificate_expiry_seconds",
		"Seconds until the client certificate for a cluster expires. Negative if it has expired.", []string{"cluster"}, prometheus.Labels{"route": routeName})}
}

// Describe implements prometheus.Collector.
func (c *certificates) Describe(ch chan<- *prometheus.Desc) { ch <- c.expiry }

// Collect implements prometheus.Collector. It omits clusters whose client certificate is not configured or is
// unreadable.
func (c *certificates) Collect(ch chan<- prometheus.Metric) {
	for i := range c.clusters {
		if end, err := c.clusters[i].CertificateExpiry(); err == nil && !end.IsZero() {
			ch <- prometheus.MustNewConstMetric(c.expiry, prometheus.GaugeValue, time.Until(end).Seconds(), c.clusters[i].Name)
		}
	}
}

const (
	// expiryNotice is how long before a certificate expires the warnings start. The alert for the API's
	// certificate uses the same period.
	expiryNotice = 14 * 24 * time.Hour
	// expiryTick is the interval between checks of certificate expiry, and between repeated warnings.
	expiryTick = 24 * time.Hour
)

// warnOfExpiry warns about client certificates that expire soon. It checks them at startup and then daily, until ctx
// ends. It ignores unreadable files, because those are reported when a connection is opened.
func warnOfExpiry(ctx context.Context, log *events.Log, clusters []cluster.Config) {
	backoff.Every(ctx, expiryTick, func() {
		for i := range clusters {
			if end, err := clusters[i].CertificateExpiry(); err == nil && !end.IsZero() && time.Until(end) < expiryNotice {
				log.Emit(events.Event{
					Type: events.CertificateExpiring, Severity: events.Warning, Message: "a client certificate has expired or expires soon; renew it",
					Reason: "cluster " + clusters[i].Name + ": valid until " + end.UTC().Format(time.RFC3339),
				})
			}
		}
	})
}

// disk is a Prometheus collector for the free space in the state directory. It measures the space at each scrape.
type disk struct {
	dir  string
	free *prometheus.Desc
}

// newDisk returns a collector for the file system that contains dir.
func newDisk(routeName, dir string) *disk {
	return &disk{dir: dir, free: prometheus.NewDesc("causeway_state_free_bytes",
		"Free bytes on the file system of the state directory, which holds the checkpoints.", nil, prometheus.Labels{"route": routeName})}
}

// Describe implements prometheus.Collector.
func (d *disk) Describe(ch chan<- *prometheus.Desc) { ch <- d.free }

// Collect implements prometheus.Collector. It omits the metric if the free space cannot be determined.
func (d *disk) Collect(ch chan<- prometheus.Metric) {
	if free, err := FreeBytes(d.dir); err == nil {
		ch <- prometheus.MustNewConstMetric(d.free, prometheus.GaugeValue, free)
	}
}
