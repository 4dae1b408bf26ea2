package cutover

import (
	"context"
	"maps"
	"time"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// topicReader observes the topics of a step.
type topicReader struct {
	poll     time.Duration
	source   *boundary.Cluster
	target   *boundary.Cluster
	observer *observe.Observer
	records  *topicstate.Store
}

// observeWithForecast observes the topics of a new plan, and sets the cutover offsets that they would have now.
func (r *topicReader) observeWithForecast(
	ctx context.Context, try *attempt, clusters observe.Clusters,
) (*observe.Observation, error) {
	observed, err := r.observer.Committed(ctx, try.topics(), clusters)
	if err != nil {
		return nil, err
	}
	forecast := observed.IfPromoted()
	try.data.setPartitions(forecast, observed)
	try.data.setRecoveryPoints(forecast)
	try.data.AllTopicsUntil = observed.Status.AllTopicsUntil()
	return observed, nil
}

func (r *topicReader) observeCommitted(ctx context.Context, try *attempt) (*observe.Observation, error) {
	return r.observer.Committed(ctx, try.topics(), observe.BothClusters)
}

// stalledTransactions returns the transactions that stay open for a period. A producer that commits regularly
// also has open transactions, but the last stable offset of its partitions advances.
func (r *topicReader) stalledTransactions(
	ctx context.Context, observed *observe.Observation, period time.Duration,
) map[route.Partition]route.Offset {
	open := observed.OpenTransactions()
	deadline := time.Now().Add(period)
	for len(open) > 0 && time.Now().Before(deadline) && backoff.Sleep(ctx, r.poll) {
		now := r.observer.Source(ctx, observed.Names()...)
		maps.DeleteFunc(open, func(p route.Partition, stable route.Offset) bool { return now.Of(p).LastStable > stable })
	}
	return open
}

func (r *topicReader) observeTarget(ctx context.Context, try *attempt) (*observe.Observation, error) {
	return r.observer.Logs(ctx, try.topics(), observe.TargetOnly)
}

// observePromoted observes promoted topics on both clusters.
func (r *topicReader) observePromoted(ctx context.Context, try *attempt) (*observe.Observation, error) {
	promoted := r.records.Table().Promoted
	topics := try.topics()
	for name, topic := range topics {
		record := promoted[name]
		if record == nil || record.Target != topic.Target || !record.Recorded {
			return nil, finding.Refusal(try.data.Route, status.NotPromoted, name)
		}
		topics[name] = observe.TopicOf(record)
	}
	return r.observer.Logs(ctx, topics, observe.BothClusters)
}
