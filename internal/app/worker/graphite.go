package worker

import (
	"strconv"
	"time"

	"github.com/causeway-mirror/causeway/internal/graphite"
)

// graphiteMetrics reports those Graphite metrics of uReplicator's worker that have an equivalent in Causeway.
type graphiteMetrics struct {
	worker *Worker
	meters []*graphite.Meter
}

func newGraphiteMetrics(w *Worker, now time.Time) *graphiteMetrics {
	count := func(name string, read func() int64) *graphite.Meter {
		return graphite.NewMeter(name, now, func() float64 { return float64(read()) })
	}
	return &graphiteMetrics{worker: w, meters: []*graphite.Meter{
		count("commitFailure", func() int64 { return w.engine.Load().CommitFailures }),
		count("addTopicPartitionFailure", func() int64 { return w.model.Failures().Online }),
		count("deleteTopicPartitionFailure", func() int64 { return w.model.Failures().Offline }),
	}}
}

// read returns the current samples.
func (f *graphiteMetrics) read() []graphite.Sample {
	now := time.Now()
	all := []graphite.Sample{{Name: "OwnedPartitionsCount", Value: float64(len(f.worker.engine.Status().Partitions))}}
	for i, n := range f.worker.engine.Load().Queued {
		all = append(all, graphite.Sample{Name: "TotalBlockingQueueSize." + strconv.Itoa(i), Value: float64(n)})
	}
	for _, m := range f.meters {
		all = append(all, m.Samples(now)...)
	}
	return all
}
