package groupsync

import (
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// metrics has no label for the group, because the number of groups is not bounded.
type metrics struct {
	commits      prometheus.Counter
	failures     *prometheus.CounterVec
	roundSeconds prometheus.Histogram
}

func newMetrics(reg prometheus.Registerer, route string, status func() *Status) *metrics {
	with := promauto.With(reg)
	labels := prometheus.Labels{"route": route}
	created := &metrics{
		commits: with.NewCounter(prometheus.CounterOpts{
			Name:        "causeway_group_sync_commits_total",
			Help:        "Offsets that group sync has committed on the target.",
			ConstLabels: labels,
		}),
		failures: with.NewCounterVec(prometheus.CounterOpts{
			Name:        "causeway_group_sync_failures_total",
			ConstLabels: labels,
			Help:        "Failures to sync a consumer group or to list the groups, by reason. They are counted in every round.",
		}, []string{"reason"}),
		roundSeconds: with.NewHistogram(prometheus.HistogramOpts{
			Name:        "causeway_group_sync_round_seconds",
			Help:        "Duration of a round of group sync.",
			ConstLabels: labels,
			Buckets:     prometheus.ExponentialBuckets(0.01, 2, 12),
		}),
	}
	for _, problem := range failures() {
		created.failures.WithLabelValues(string(problem))
	}
	reg.MustRegister(gauges(labels, status))
	return created
}

// gauges computes the gauges when they are scraped, so that the sync age grows even while a round is blocked. latest
// returns nil unless this controller is the leader.
func gauges(labels prometheus.Labels, latest func() *Status) prometheus.CollectorFunc {
	age := prometheus.NewDesc("causeway_group_sync_age_seconds",
		"The longest time for which a selected consumer group has not been handled without a failure.", nil, labels)
	byState := prometheus.NewDesc("causeway_group_sync_groups",
		"Selected consumer groups: exact, earlier, skipped or failed.", []string{"state"}, labels)
	targetWins := prometheus.NewDesc("causeway_group_sync_target_offset_wins_groups",
		"Groups that are not synced in a partition, because another client has committed on the target.", nil, labels)
	unmatched := prometheus.NewDesc("causeway_group_sync_unmatched_patterns",
		"Number of patterns in route.sync.groups.include that select no consumer group.", nil, labels)
	return func(out chan<- prometheus.Metric) {
		status := latest()
		if status == nil {
			return
		}
		out <- prometheus.MustNewConstMetric(age, prometheus.GaugeValue, time.Since(status.Current).Seconds())
		out <- prometheus.MustNewConstMetric(unmatched, prometheus.GaugeValue, float64(len(status.Unmatched)))
		counts := map[State]int{}
		kept := 0
		for i := range status.Groups {
			counts[status.Groups[i].State]++
			if slices.ContainsFunc(status.Groups[i].Partitions, func(p Partition) bool { return p.Problem == TargetOffsetWins }) {
				kept++
			}
		}
		out <- prometheus.MustNewConstMetric(targetWins, prometheus.GaugeValue, float64(kept))
		for _, state := range States() {
			out <- prometheus.MustNewConstMetric(byState, prometheus.GaugeValue, float64(counts[state]), string(state))
		}
	}
}
