package engine

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
)

// Certificates tells when our own certificates end. They are read when that is asked, since files are replaced under us.
type Certificates struct {
	clusters []cluster.Config
	ends     *prometheus.Desc
}

// NewCertificates watches the certificates of clusters.
func NewCertificates(routeName string, clusters ...cluster.Config) *Certificates {
	return &Certificates{clusters: clusters, ends: prometheus.NewDesc("causeway_certificate_expiry_seconds",
		"Seconds until our own certificate for a cluster ends; negative once it has.", []string{"cluster"}, prometheus.Labels{"route": routeName})}
}

// Describe names the gauge.
func (c *Certificates) Describe(ch chan<- *prometheus.Desc) { ch <- c.ends }

// Collect leaves out clusters without a certificate of ours, and those whose files can't be read just now.
func (c *Certificates) Collect(ch chan<- prometheus.Metric) {
	for i := range c.clusters {
		if end, err := c.clusters[i].CertificateExpiry(); err == nil && !end.IsZero() {
			ch <- prometheus.MustNewConstMetric(c.ends, prometheus.GaugeValue, time.Until(end).Seconds(), c.clusters[i].Name)
		}
	}
}

const (
	// expiryNotice is how long before its end a certificate is told of, as by the alert CausewayCertificateExpires.
	expiryNotice = 14 * 24 * time.Hour
	// expiryTick is how often it is looked at, and told again.
	expiryTick = 24 * time.Hour
)

// warnOfExpiry tells of certificates that end soon, at once and then daily, until ctx ends. Files that can't be read are told by who connects.
func warnOfExpiry(ctx context.Context, log *events.Log, clusters []cluster.Config) {
	backoff.Every(ctx, expiryTick, func() {
		for i := range clusters {
			if end, err := clusters[i].CertificateExpiry(); err == nil && !end.IsZero() && time.Until(end) < expiryNotice {
				log.Emit(events.Event{
					Type: events.CertificateExpiring, Severity: events.Warning, Message: "our certificate for a cluster must be renewed",
					Reason: "cluster " + clusters[i].Name + ": valid until " + end.UTC().Format(time.RFC3339),
				})
			}
		}
	})
}
