package worker

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/cmdline"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Monitor checks the client certificates and the topic mapping file, and emits the events of outages, until ctx ends.
func (w *Worker) Monitor(ctx context.Context) {
	var jobs sync.WaitGroup
	defer jobs.Wait()
	jobs.Go(func() { backoff.Every(ctx, expiryTick, func() { w.expiry.check(time.Now()) }) })
	jobs.Go(func() {
		usable := func() bool {
			accepted := w.clustersAcceptWrites(ctx)
			if !accepted {
				backoff.Sleep(ctx, writesRetry)
			}
			return accepted
		}
		// The checks of all routes tick at the same instants, so that an idle process rarely wakes up.
		for degraded := false; backoff.Sleep(ctx, outageTick-time.Duration(time.Now().UnixNano())%outageTick); {
			conditions := w.conditions(time.Now())
			// A worker without partitions reads nothing, and the source of a retired route may be switched off. The leader's
			// topic discovery reports an outage that matters. An outage that was announced lasts until the source is back.
			if !degraded && w.data.Assignment.Empty() {
				conditions = slices.DeleteFunc(conditions, func(c status.Condition) bool { return c.Code.HindersSource() })
			}
			degraded = announce(w.deps.Events, degraded, conditions, usable)
		}
	})
	interval := w.settings.Load().Topics.CheckInterval()
	for running := true; running; running = backoff.Sleep(ctx, interval) {
		w.checkMappingFile(ctx)
	}
}

const (
	// outageTick is how often the worker looks for the beginning and the end of an outage.
	outageTick = time.Second
	// writesRetry is the pause after a cluster was found to reject writes. That check sends requests, unlike the others.
	writesRetry = 4 * time.Second
)

// announce emits route_degraded when the first condition that degrades the worker begins, and route_recovered when the
// last one has ended and usable returns true. It returns whether the worker is degraded now.
func announce(log *events.Log, wasDegraded bool, conditions []status.Condition, usable func() bool) (degraded bool) {
	outages := slices.DeleteFunc(conditions, func(c status.Condition) bool {
		return c.Code.Entry().State != status.StateDegraded
	})
	degraded = len(outages) > 0 || wasDegraded && !usable()
	switch {
	case degraded && !wasDegraded:
		cause := status.Group(outages, cmdline.Scope{}, time.Time{})[0]
		severity := events.Error
		if cause.Code.Entry().Grace { // Kafka may still repair it, so the status also begins with a warning
			severity = events.Warning
		}
		log.Emit(events.Event{
			Type:     events.RouteDegraded,
			Severity: severity,
			Message:  "route degraded: " + cause.Summary,
			Reason:   cause.Message,
		})
	case wasDegraded && !degraded:
		log.Emit(events.Event{
			Type:     events.RouteRecovered,
			Severity: events.Info,
			Message:  "route recovered: both clusters and the stored state are reachable",
		})
	}
	return degraded
}

// clustersAcceptWrites reports whether both clusters accept writes to the topics of the worker. The conditions of the worker
// do not show that: they end as soon as the remaining brokers have become the leaders, however few those brokers are.
func (w *Worker) clustersAcceptWrites(ctx context.Context) bool {
	sources := map[string]bool{}
	targets := map[string]bool{}
	for _, p := range w.Report().Partitions {
		sources[p.Topic] = true
		targets[p.TargetTopic] = true
	}
	delete(targets, "") // the partition has not started
	return w.deps.Source.AcceptsWrites(ctx, slices.Collect(maps.Keys(sources))) &&
		w.deps.Target.AcceptsWrites(ctx, slices.Collect(maps.Keys(targets)))
}

// checkMappingFile reports the source topics in the topic mapping file that do not exist. The worker does this check
// because the controller may not have the file.
func (w *Worker) checkMappingFile(ctx context.Context) {
	lists := w.mapped.Load()
	if len(lists.Settings) == 0 {
		w.mappings.Update(w.deps.Events, nil)
	} else if found, err := w.deps.Source.Control.Metadata(ctx); err == nil { // the data path reports an unreachable source
		w.mappings.Update(w.deps.Events, lists.Check(selection.Source{
			Topics:     slices.Sorted(maps.Keys(found.Topics)),
			SkipReason: func(string) string { return "" },
		}))
	}
}

// readMappingFile reads the source topics that checkMappingFile looks for.
func (w *Worker) readMappingFile(f *config.Route) {
	topics := &f.Topics
	w.mapped.Store(&selection.Lists{Settings: selection.Entries("mapping file "+topics.MappingFile, topics.MappingFileTopics()...)})
}

// newCertificates returns a collector for the expiry of the client certificates. It reads the files at each scrape,
// because they may be replaced while the process runs. It omits clusters whose client certificate is not configured or is
// unreadable.
func newCertificates(routeName string, clusters ...cluster.Config) prometheus.CollectorFunc {
	expiry := prometheus.NewDesc("causeway_certificate_expiry_seconds",
		"Seconds until the client certificate expires, or negative. Absent unless one is configured.", []string{"cluster"}, prometheus.Labels{"route": routeName})
	return func(ch chan<- prometheus.Metric) {
		for i := range clusters {
			if end, err := clusters[i].CertificateExpiry(); err == nil && !end.IsZero() {
				ch <- prometheus.MustNewConstMetric(expiry, prometheus.GaugeValue, time.Until(end).Seconds(), clusters[i].Name)
			}
		}
	}
}

const (
	// expiryNotice is how long before a certificate expires the warnings start. The alert for the API's
	// certificate uses the same period.
	expiryNotice = 14 * 24 * time.Hour
	// expiryTick is the interval between checks of the certificates, so that the condition ends soon after a renewal.
	expiryTick = 10 * time.Second
	// expiryReminder is the interval between repeated events.
	expiryReminder = 24 * time.Hour
)

// expiryMonitor reports the client certificates that have expired or expire soon.
type expiryMonitor struct {
	log      *events.Log
	clusters []cluster.Config
	emitted  time.Time // when the latest events were emitted; used only by check
	found    atomic.Pointer[[]status.Condition]
}

// check reads the certificates. Calls must not overlap.
func (m *expiryMonitor) check(now time.Time) {
	var found []status.Condition
	for i := range m.clusters {
		if end, expiring := m.clusters[i].ExpiringCertificate(now, expiryNotice); expiring {
			found = append(found, status.CertificateExpiring.OfRoute("cluster "+m.clusters[i].Name+": valid until "+end.UTC().Format(time.RFC3339)))
		}
	}
	m.found.Store(&found)
	if len(found) == 0 || now.Sub(m.emitted) < expiryReminder {
		return
	}
	m.emitted = now
	for i := range found {
		m.log.Emit(events.Event{
			Type:     events.CertificateExpiring,
			Severity: events.Warning,
			Message:  "a client certificate has expired or expires soon; renew it",
			Reason:   found[i].Message,
		})
	}
}

// conditions returns the result of the latest check.
func (m *expiryMonitor) conditions() []status.Condition {
	if found := m.found.Load(); found != nil {
		return *found
	}
	return nil
}

// newDisk returns a collector for the free space on the file system that contains dir. It measures the space at each
// scrape, and omits the metric if the space cannot be determined.
func newDisk(routeName, dir string) prometheus.CollectorFunc {
	desc := prometheus.NewDesc("causeway_state_free_bytes",
		"Free bytes on the file system of the state directory. Absent unless there is one.", nil, prometheus.Labels{"route": routeName})
	return func(ch chan<- prometheus.Metric) {
		if free, err := FreeBytes(dir); err == nil {
			ch <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, free)
		}
	}
}
