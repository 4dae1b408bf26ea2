package check

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/statelog"
)

// stateTopicKey is the key of the findings about the state topic and the group of the Kafka backend.
const stateTopicKey = "state topic"

// checkState checks the cluster that will hold the state of the route. That may be a third cluster.
func (p *checker) checkState(ctx context.Context, source, target *clusterInfo) error {
	cfg := p.file.StateCluster()
	side := target
	switch {
	case p.file.StateLostWith(&p.file.Source, &p.file.Target) != "":
		side = source
	case !config.SameCluster(cfg, target.Config):
		var err error
		if side, err = newClusterInfo(roleState, cfg); err != nil {
			return err
		}
		defer side.Close()
		side.connect(ctx, &p.Report)
	}

	p.checkStateTopic(ctx, side)
	if side.reachable {
		requestCheck{&p.Report, side}.checkStateClient(ctx)
		p.checkGroupCoordinator(ctx, side, p.file.Coordination.StateName())
	}
	return nil
}

// checkStateTopic checks that the Kafka backend can use its topic and its group on a cluster.
func (p *checker) checkStateTopic(ctx context.Context, side *clusterInfo) {
	if !side.reachable {
		return
	}
	defaultName := p.file.Coordination.StateName()
	var topic *topicInfo
	var requestErr error
	name, err := statelog.Find(defaultName, func(name string) error {
		var found map[string]*topicInfo
		found, requestErr = side.describeTopics(ctx, []string{name})
		topic = found[name]
		if topic == nil {
			return cmp.Or[error](requestErr, kerr.UnknownTopicOrPartition)
		}
		return topic.err
	})

	denied := func(acl cluster.ACL) {
		p.add(result{
			Severity: Error,
			Key:      stateTopicKey,
			Value:    name,
			Reason:   side.Config.WithRole(side.role).Identity().Denial(acl) + ": nothing can be mirrored",
			Fix:      "grant " + acl.String(),
		})
	}
	if len(side.unreadableGroups(ctx, []string{defaultName})) > 0 {
		denied(cluster.GroupACL("Read", defaultName))
	}

	at := result{
		Severity: OK,
		Key:      stateTopicKey,
		Value:    name,
		Reason:   "exists on the " + side.role + " cluster; the mirror will resume from the checkpoints in it",
	}

	switch {
	case requestErr != nil:
		p.add(side.failure(at, requestErr))
		return
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		p.checkNewStateTopic(ctx, side, at)
		return
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		denied(cluster.TopicACL("Describe", name))
		return
	}

	if topic.operations.Denies(kmsg.ACLOperationRead) {
		denied(cluster.TopicACL("Read", name))
	}
	if topic.operations.Denies(kmsg.ACLOperationWrite) {
		denied(cluster.TopicACL("Write", name))
	}

	if err := stateTopicError(ctx, side, name, topic); err != nil {
		at.Severity = Error
		at.Reason = err.Error()
		at.Fix = "see docs/guides/operations.md#repair-the-state-topic"
	}
	p.add(at)
}

// stateTopicError returns why an existing topic cannot hold the state, or nil.
func stateTopicError(ctx context.Context, side *clusterInfo, name string, topic *topicInfo) error {
	if topic.err != nil {
		return topic.err
	}
	return statelog.CheckTopic(ctx, side.Admin, name, int(topic.partitions))
}

// checkNewStateTopic asks the brokers whether they would create the state topic.
func (p *checker) checkNewStateTopic(ctx context.Context, c *clusterInfo, at result) {
	cfg := statelog.Config{Topic: at.Value, ReplicationFactor: p.file.Coordination.Kafka.ReplicationFactor}
	at.Reason = fmt.Sprintf("does not exist yet; the mirror will create it on the %s cluster, and then needs Read, "+
		"Write and DescribeConfigs on it", c.role)
	name, created := cfg.Create(ctx, c.Admin, true)
	at.Value = name
	if created.Err != nil {
		at.Severity = Error
		at.Reason = "does not exist and cannot be created: " + created.Err.Error()
		at.Fix = "correct that, or create the topic with one partition and cleanup.policy=compact"
	}
	p.add(at)
}
