package check

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
)

// checkDelivery checks that the target allows an idempotent producer, unless the route does not use one.
func (p *checker) checkDelivery(target *clusterInfo) {
	const key = "route.delivery (--delivery)"
	older := target.versions[kmsg.DescribeProducers] < 0 // the broker is older than Kafka 2.8
	switch {
	case p.file.AtLeastOnce():
		p.add(result{
			Warning, key, route.AtLeastOnce, "records can be stored twice after a lost connection or a crash",
			"use exactly-once if the target supports idempotent producers and allows Read",
		})
	case len(target.versions) == 0 || target.versions[kmsg.Produce] < 0: // other checks report these targets
	case target.versions[kmsg.InitProducerID] < 0:
		p.add(result{Error, key, route.ExactlyOnce, "a target broker does not support idempotent producers (InitProducerId)", route.AtLeastOnceHint})
	case older && target.operations.Denies(kmsg.ACLOperationIdempotentWrite):
		p.add(result{
			Error, targetACLKey, "no IdempotentWrite", target.Config.Identity().Denial(cluster.ACLOnCluster("IdempotentWrite")),
			"grant IdempotentWrite on the cluster; " + route.AtLeastOnceHint,
		})
	}
}

// checkExperimental warns about the experimental features that the route uses.
func (p *checker) checkExperimental() {
	if p.file.Route.Loops == config.LoopsDrop {
		p.add(result{
			Warning, "route.loops", config.LoopsDrop, config.LoopsDropWarning,
			"use refuse, and give the copies other names with route.topics.rename, such as {source}.{topic}",
		})
	}
}
