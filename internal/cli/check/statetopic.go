package check

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kv/statelog"
)

// stateTopicKey is the key of the findings about the state topic and the group of the Kafka backend.
const stateTopicKey = "state topic"

// checkStateTopic checks that the Kafka backend can use its topic and its group.
func (p *checker) checkStateTopic(ctx context.Context, source, target *clusterInfo) {
	c, name := target, p.file.StateName()
	if p.file.StateOnSource() {
		c = source
	}
	if !c.reachable {
		return
	}
	denied := func(acl cluster.ACL) {
		p.add(result{Error, stateTopicKey, name, p.denial(c.role, acl) + ": nothing can be mirrored", "grant " + acl.String()})
	}
	if len(c.unreadableGroups(ctx, []string{name})) > 0 {
		denied(cluster.GroupACL("Read", name))
	}
	p.checkGroupCoordinator(ctx, c, name)
	at := result{OK, stateTopicKey, name, "exists on the " + c.role + "; the mirror will resume from the checkpoints in it", ""}
	found, err := c.describeTopics(ctx, []string{name})
	topic := found[name]
	switch {
	case err != nil:
		p.add(c.failure(at, err))
		return
	case topic == nil || errors.Is(topic.err, kerr.UnknownTopicOrPartition):
		p.checkNewStateTopic(ctx, c, at)
		return
	case errors.Is(topic.err, kerr.TopicAuthorizationFailed):
		denied(cluster.TopicACL("Describe", name))
		return
	}
	for operation, op := range map[string]kmsg.ACLOperation{"Read": kmsg.ACLOperationRead, "Write": kmsg.ACLOperationWrite} {
		if topic.operations.Denies(op) {
			denied(cluster.TopicACL(operation, name))
		}
	}
	if err = topic.err; err == nil {
		err = statelog.CheckTopic(ctx, c.Admin, name, int(topic.partitions))
	}
	if err != nil {
		at.Severity, at.Reason, at.Fix = Error, err.Error(), "see docs/run.md"
	}
	p.add(at)
}

// checkNewStateTopic asks the brokers whether they would create the state topic.
func (p *checker) checkNewStateTopic(ctx context.Context, c *clusterInfo, at result) {
	cfg := statelog.Config{Topic: at.Value, ReplicationFactor: p.file.Coordination.Kafka.ReplicationFactor}
	at.Reason = fmt.Sprintf("does not exist yet; the mirror will create it on the %s, and then needs Read, Write and DescribeConfigs on it", c.role)
	if err := c.Admin.TryTopics(ctx, cfg.Spec(c.brokers))[at.Value]; err != nil {
		at.Severity, at.Reason = Error, "does not exist and cannot be created: "+err.Error()
		at.Fix = "correct that, or create the topic with one partition and cleanup.policy=compact"
	}
	p.add(at)
}
