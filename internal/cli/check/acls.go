package check

import (
	"fmt"
	"strconv"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
)

// Keys of the findings about ACLs. Scripts match them in the JSON output, so they must not change.
const (
	sourceACLKey = "source rights"
	targetACLKey = "target rights"
)

// denial describes a missing ACL with the same message that a running mirror would report.
func (p *checker) denial(role string, acl cluster.ACL) string {
	cfg := p.file.Route.Source
	if role == cluster.RoleTarget {
		cfg = p.file.Route.Target
	}
	return cfg.WithRole(role).Identity().Denial(acl)
}

// onTopic returns the ACL for an operation on a topic. The ACL does not name the topic, because one entry of the report
// can list several topics.
func onTopic(operation string) cluster.ACL {
	return cluster.ACL{Operation: operation, Resource: "the topic"}
}

// checkRequestSize warns if the source topic accepts records that do not fit into a request to the target.
func (p *checker) checkRequestSize(target *clusterInfo, t *topicPair) {
	limit, err := strconv.ParseInt(target.configs[wire.MaxRequestSizeKey], 10, 64)
	if largest, known := t.source.intConfig("max.message.bytes"); err == nil && known && limit < largest {
		p.add(result{
			Warning, "target " + wire.MaxRequestSizeKey, decimal(limit),
			fmt.Sprintf("the source accepts records of up to %d bytes; a record larger than the target's request size limit halts its partition", largest),
			"increase this setting on the target brokers and restart them",
		}, t.Source)
	}
}
