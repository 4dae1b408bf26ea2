package statelog

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
)

// maxReplicas is the replication factor of the state topic on a cluster with at least that many brokers.
const maxReplicas = 3

// topicConfigs returns the configs of a new state topic. The log cleaner never compacts the active segment, so small
// segments bound the size of the topic and the time that a starting process needs to read it.
func (l *Log) topicConfigs(replicas int) map[string]string {
	configs := map[string]string{
		"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0.3", "min.compaction.lag.ms": "0",
		"segment.bytes": strconv.Itoa(16 << 20), "segment.ms": "3600000",
		"unclean.leader.election.enable": "false", "min.insync.replicas": strconv.Itoa(max(1, replicas-1)),
		"max.message.bytes": "1048588", // Kafka's default; the broker may be configured with a lower one
	}
	maps.Copy(configs, l.cfg.TopicConfigs)
	return configs
}

// prepare creates the state topic if it is missing, and checks that it can hold state safely.
func (l *Log) prepare(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, l.cfg.Timeout)
	defer cancel()
	admin := cluster.NewAdmin(l.cfg.Cluster, l.log)
	defer func() { _ = admin.Close() }() // nothing is buffered
	client := kadm.NewClient(l.client)
	metadata, err := client.Metadata(ctx, l.cfg.Topic)
	if err != nil {
		return l.explain("Describe", err)
	}
	topic := metadata.Topics[l.cfg.Topic]
	switch {
	case errors.Is(topic.Err, kerr.UnknownTopicOrPartition):
		return errors.Join(errCreated, l.create(ctx, admin, len(metadata.Brokers)))
	case topic.Err != nil:
		return l.explain("Describe", topic.Err)
	case len(topic.Partitions) != 1:
		return fmt.Errorf("it has %d partitions, but must have exactly one; use another topic", len(topic.Partitions))
	}
	configs, err := admin.NamedTopicConfigs(ctx, []string{"cleanup.policy"}, l.cfg.Topic)
	if err != nil {
		return err
	}
	if policy := configs[l.cfg.Topic]["cleanup.policy"]; policy != "compact" {
		return fmt.Errorf("its cleanup.policy is %q, so the broker would delete state; set cleanup.policy=compact", policy)
	}
	l.topicID = topic.ID
	return l.pinLogStart(ctx, client)
}

// errCreated makes the caller of prepare try again, because the metadata of a new topic takes a moment to spread.
var errCreated = errors.New("it does not exist yet")

func (l *Log) create(ctx context.Context, admin *cluster.Admin, brokers int) error {
	replicas := l.cfg.ReplicationFactor
	if replicas == 0 {
		replicas = min(brokers, maxReplicas)
	}
	l.log.Info("creating the state topic", "topic", l.cfg.Topic, "replication_factor", replicas)
	return admin.CreateTopic(ctx, cluster.TopicSpec{
		Name: l.cfg.Topic, Partitions: 1, ReplicationFactor: int16(replicas), Configs: l.topicConfigs(replicas),
	})
}

// pinLogStart writes a record with a unique key into an empty topic. Compaction never removes that record, so a log
// start offset above 0 always means that records were deleted.
func (l *Log) pinLogStart(ctx context.Context, client *kadm.Client) error {
	ends, err := client.ListEndOffsets(ctx, l.cfg.Topic)
	if err == nil {
		err = ends.Error()
	}
	if err != nil {
		return l.explain("Describe", err)
	}
	if end, _ := ends.Lookup(l.cfg.Topic, 0); end.Offset > 0 {
		return nil
	}
	_, err = l.produce(ctx, []record{{key: "start/" + rand.Text(), value: []byte("{}")}})
	return err
}

// checkIdentity finds out whether fetches fail because the topic was recreated (KIP-516).
func (l *Log) checkIdentity(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, l.cfg.Timeout)
	defer cancel()
	metadata, err := kadm.NewClient(l.client).Metadata(ctx, l.cfg.Topic)
	if topic, ok := metadata.Topics[l.cfg.Topic]; err == nil && ok && topic.Err == nil && topic.ID != l.topicID {
		l.update(func() { l.damage = cmp.Or(l.damage, l.lost()) })
	}
}

// explain names the missing ACL if err is an authorization error.
func (l *Log) explain(operation string, err error) error {
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		return l.cfg.Cluster.Identity().Denied(cluster.TopicACL(operation, l.cfg.Topic), err)
	}
	return err
}
