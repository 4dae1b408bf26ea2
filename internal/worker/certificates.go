package worker

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
)

// Certificates is a Prometheus collector for the expiry of the client certificates. It reads the files at each scrape,
// because they may be replaced while the process runs.
type Certificates struct {
	clusters []cluster.Config
	expiry   *prometheus.Desc
}

// NewCertificates returns a collector for the client certificates of the given clusters.
func NewCertificates(routeName string, clusters ...cluster.Config) *Certificates {
	return &Certificates{clusters: clusters, expiry: prometheus.NewDesc("causeway_certificate_expiry_seconds",
		"Seconds until the client certificate for a cluster expires. Negative if it has expired.", []string{"cluster"}, prometheus.Labels{"route": routeName})}
}

// Describe implements prometheus.Collector.
func (c *Certificates) Describe(ch chan<- *prometheus.Desc) { ch <- c.expiry }

// Collect implements prometheus.Collector. It omits clusters whose client certificate is not configured or is
// unreadable.
func (c *Certificates) Collect(ch chan<- prometheus.Metric) {
	for i := range c.clusters {
		if end, err := c.clusters[i].CertificateExpiry(); err == nil && !end.IsZero() {
			ch <- prometheus.MustNewConstMetric(c.expiry, prometheus.GaugeValue, time.Until(end).Seconds(), c.clusters[i].Name)
		}
	}
}

const (
	// expiryNotice is how long before a certificate expires the warnings start. It matches the alert
	// CausewayCertificateExpires.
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
