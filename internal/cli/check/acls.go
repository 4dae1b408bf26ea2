package check

import (
	"fmt"
	"strconv"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
)

// denial describes a missing ACL in the same words as a running mirror.
func (p *checker) denial(role string, acl cluster.ACL) string {
	cfg := p.file.Route.Source
	if role == cluster.RoleTarget {
		cfg = p.file.Route.Target
	}
	return cfg.WithRole(role).Identity().Denial(acl)
}

// onTopic is an operation on the topics that a finding lists.
func onTopic(operation string) cluster.ACL {
	return cluster.ACL{Operation: operation, Resource: "the topic"}
}

// checkRequestSize warns if the source topic accepts records that do not fit into a request to the target.
func (p *checker) checkRequestSize(target *clusterInfo, t *topicPair) {
	limit, err := strconv.ParseInt(target.configs[wire.MaxRequestSizeKey], 10, 64)
	if largest, known := t.source.setting("max.message.bytes"); err == nil && known && limit < largest {
		p.add(result{
			Warning, "target " + wire.MaxRequestSizeKey, decimal(limit),
			fmt.Sprintf("the source accepts records of up to %d bytes; a record above this limit halts its partition", largest),
			"raise it on the target brokers and restart them",
		}, t.Source)
	}
}
