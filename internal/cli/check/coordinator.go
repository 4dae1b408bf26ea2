package check

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
)

// checkGroupCoordinator reports a group that has no coordinator. It sends no FindCoordinator request while
// __consumer_offsets is known to be missing, because that request would create the topic.
func (p *checker) checkGroupCoordinator(ctx context.Context, side *clusterInfo, group string) {
	const (
		topic = "__consumer_offsets"
		key   = "offsets.topic.replication.factor"
	)
	at := result{Error, "group coordinator", group, "", "repair the " + side.role + " cluster"}

	metadata, err := side.Control.Metadata(ctx, topic)
	if err == nil && errors.Is(metadata.Topics[topic].Err, kerr.UnknownTopicOrPartition) {
		if replicas, _ := strconv.Atoi(side.configs[key]); replicas > side.brokers {
			at.Reason = fmt.Sprintf("the %s cluster cannot create %s, so no leader can be elected: %s is %d, "+
				"but the number of brokers is %d",
				side.role, topic, key, replicas, side.brokers)
			at.Fix = "start more brokers, or lower " + key
			p.add(at)
		}
		return
	}

	if _, err := side.Groups.GroupOffsets(ctx, group); errors.Is(err, kerr.CoordinatorNotAvailable) {
		at.Reason = err.Error()
		p.add(at)
	}
}
