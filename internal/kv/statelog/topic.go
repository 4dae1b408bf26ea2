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
	"github.com/causeway-mirror/causeway/internal/kv"
)

// maxReplicas is the replication factor of the state topic on a cluster with at least that many brokers.
const maxReplicas = 3

const uncleanElection = "unclean.leader.election.enable"

// topicConfigs returns the configs of a new state topic. The log cleaner never compacts the active segment, so small
// segments bound the size of the topic and the time that a starting process needs to read it.
func (c Config) topicConfigs(replicas int) map[string]string {
	configs := map[string]string{
		"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0.3", "min.compaction.lag.ms": "0",
		"segment.bytes": strconv.Itoa(16 << 20), "segment.ms": "3600000",
		uncleanElection: "false", "min.insync.replicas": strconv.Itoa(max(1, replicas-1)),
		"max.message.bytes": "1048588", // Kafka's default; the broker may be configured with a lower one
	}
	maps.Copy(configs, c.TopicConfigs)
	return configs
}

// Spec describes the state topic that is created on a cluster with the given number of brokers.
func (c Config) Spec(brokers int) cluster.TopicSpec {
	replicas := cmp.Or(c.ReplicationFactor, min(brokers, maxReplicas))
	return cluster.TopicSpec{Name: c.Topic, Partitions: 1, ReplicationFactor: int16(replicas), Configs: c.topicConfigs(replicas)}
}

// errUnsafe means that the configuration of the topic does not allow it to hold state.
var errUnsafe = errors.New("the topic cannot hold state safely")

// CheckTopic returns an error if an existing topic cannot hold state safely, or if its configs cannot be read.
func CheckTopic(ctx context.Context, admin *cluster.Admin, topic string, partitions int) error {
	if partitions != 1 {
		return fmt.Errorf("%w: it has %d partitions, but must have exactly one; %s", errUnsafe, partitions, recovery)
	}
	configs, failed := admin.DescribeTopicConfigs(ctx, []string{"cleanup.policy"}, topic)
	if err := failed[topic]; err != nil {
		return err
	}
	if policy := configs[topic]["cleanup.policy"]; policy != "compact" {
		return fmt.Errorf("%w: its cleanup.policy is %q, so the broker would delete state; set cleanup.policy=compact", errUnsafe, policy)
	}
	return nil
}

// prepare creates the state topic if it is missing, and checks that it can hold state safely.
func (l *Log) prepare(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, l.cfg.Timeout)
	defer cancel()
	client := kadm.NewClient(l.client)
	metadata, err := client.Metadata(ctx, l.cfg.Topic)
	if err != nil {
		return l.explain("Describe", err)
	}
	topic := metadata.Topics[l.cfg.Topic]
	switch {
	case errors.Is(topic.Err, kerr.UnknownTopicOrPartition):
		spec := l.cfg.Spec(len(metadata.Brokers))
		l.log.Info("creating the state topic", "topic", spec.Name, "replication_factor", spec.ReplicationFactor)
		return cmp.Or(l.admin.CreateTopic(ctx, spec), errCreated)
	case topic.Err != nil:
		return l.explain("Describe", topic.Err)
	}
	if err = CheckTopic(ctx, l.admin, l.cfg.Topic, len(topic.Partitions)); err != nil {
		return err
	}
	l.topicID = topic.ID
	if err = l.pinLogStart(ctx, client); err != nil {
		return err
	}
	configs, _ := l.admin.DescribeTopicConfigs(ctx, []string{uncleanElection}, l.cfg.Topic) // an error only omits a warning
	for _, risk := range durabilityRisks(len(topic.Partitions[0].Replicas), len(metadata.Brokers), configs[l.cfg.Topic]) {
		l.log.Warn("a broker failure can lose checkpoints in the state topic", "topic", l.cfg.Topic, "problem", risk)
	}
	return nil
}

// durabilityRisks lists the settings of a usable state topic that can lose records when a broker fails. For example, a
// topic that was created while other brokers were down has too few replicas.
func durabilityRisks(replicas, brokers int, configs map[string]string) (risks []string) {
	if want := min(brokers, maxReplicas); replicas < want {
		risks = append(risks, fmt.Sprintf("its replication factor is %d; increase it to %d with kafka-reassign-partitions.sh", replicas, want))
	}
	if configs[uncleanElection] == "true" {
		risks = append(risks, uncleanElection+" is true; set it to false")
	}
	return risks
}

// errCreated makes the caller of prepare try again, because the metadata of a new topic takes a moment to spread.
var errCreated = errors.New("it is being created")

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

// inspect finds out whether the topic was deleted, recreated (KIP-516) or reconfigured. Fetch errors do not distinguish
// these cases. If the cluster does not respond, the previous result stays.
func (l *Log) inspect(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, l.cfg.Timeout)
	defer cancel()
	metadata, err := kadm.NewClient(l.client).Metadata(ctx, l.cfg.Topic)
	switch topic, ok := metadata.Topics[l.cfg.Topic]; {
	case err != nil || !ok:
	case errors.Is(topic.Err, kerr.UnknownTopicOrPartition): // not permanent, because the broker's metadata may be stale
		l.update(func() {
			l.unusable = fmt.Errorf("%w: %s no longer exists; if it was deleted, %s", kv.ErrDamaged, l, recovery)
		})
	case topic.Err != nil:
	case !l.acceptID(topic.ID):
		l.update(func() { l.damage = cmp.Or(l.damage, l.lost()) })
	default:
		if err = CheckTopic(ctx, l.admin, l.cfg.Topic, len(topic.Partitions)); errors.Is(err, errUnsafe) {
			l.update(func() { l.unusable = l.unavailable(err) })
		} else if err == nil {
			l.update(func() { l.unusable = nil })
		}
	}
}

// acceptID reports whether a topic ID can belong to the prepared topic, and remembers the first ID that is not zero.
// Brokers before Kafka 2.8 report a zero ID, and an upgrade gives the existing topic an ID.
func (l *Log) acceptID(id kadm.TopicID) bool {
	l.topicID = cmp.Or(l.topicID, id)
	return id == l.topicID || id == kadm.TopicID{}
}

// explain names the missing ACL if err is an authorization error.
func (l *Log) explain(operation string, err error) error {
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		return l.cfg.Cluster.Identity().Denied(cluster.TopicACL(operation, l.cfg.Topic), err)
	}
	return err
}
