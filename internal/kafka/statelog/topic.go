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

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/provision"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/kv"
	"github.com/causeway-mirror/causeway/internal/route"
)

// maxReplicas is the replication factor of the state topic on a cluster with at least that many brokers.
const maxReplicas = 3

const (
	cleanupPolicy, uncleanElection = "cleanup.policy", "unclean.leader.election.enable"
	segmentBytes, dirtyRatio       = "segment.bytes", "min.cleanable.dirty.ratio"
	minInSync, compactionLag       = "min.insync.replicas", "min.compaction.lag.ms"
	maxMessageBytes                = "1048588" // Kafka's default; the broker may be configured with a lower one
)

// topicConfigs returns the preferred configs of a new state topic. The log cleaner never compacts the active segment, so small
// segments bound the size of the topic and the time that a starting process needs to read it.
func (c Config) topicConfigs(replicas int) map[string]string {
	configs := map[string]string{
		cleanupPolicy:       "compact",
		dirtyRatio:          "0.3",
		compactionLag:       "0",
		segmentBytes:        strconv.Itoa(16 << 20),
		"segment.ms":        "3600000",
		uncleanElection:     "false",
		minInSync:           strconv.Itoa(max(1, replicas-1)),
		"max.message.bytes": maxMessageBytes,
	}
	maps.Copy(configs, c.TopicConfigs)
	return configs
}

// create creates a topic with the name Config.Topic, or only validates the request. The topic needs compaction. Every other
// config is a preference, because hosted services choose their own segment sizes and compaction settings.
func (c Config) create(ctx context.Context, adminClient *admin.Client, validateOnly bool) provision.Result {
	replicas, err := c.fitReplicas(ctx, adminClient)
	if err != nil {
		return provision.Result{Err: err}
	}
	topic := provision.Topic{TopicSpec: c.Spec(replicas), FixedReplicas: true, Required: []string{cleanupPolicy}}
	writer := provision.Writer{Admin: adminClient, ValidateOnly: validateOnly}
	return writer.Create(ctx, []provision.Topic{topic})[c.Topic]
}

// fitReplicas returns the replication factor of a new state topic, on which its min.insync.replicas depends. A broker that
// is down does not lower the result.
func (c Config) fitReplicas(ctx context.Context, adminClient *admin.Client) (int, error) {
	if c.ReplicationFactor != 0 {
		return c.ReplicationFactor, nil
	}
	if err := adminClient.TryTopics(ctx, c.Spec(maxReplicas))[c.Topic]; errclass.Of(err) != errclass.Invalid {
		return maxReplicas, nil // the creation reports any other error
	}
	fitted, failed := adminClient.FitReplicas(ctx, map[string]int16{c.Topic: maxReplicas})
	return int(fitted[c.Topic]), failed[c.Topic]
}

// Spec describes a state topic with the given replication factor, or with the cluster's default for -1.
func (c Config) Spec(replicas int) admin.TopicSpec {
	return admin.TopicSpec{
		Name:              c.Topic,
		Partitions:        1,
		ReplicationFactor: int16(replicas),
		Configs:           c.topicConfigs(replicas),
	}
}

// ErrUnsafe means that the configuration of the topic does not allow it to hold state.
var ErrUnsafe = errors.New("the topic cannot hold state safely")

// CheckTopic returns an error if an existing topic cannot hold state safely, or if its configs cannot be read.
func CheckTopic(ctx context.Context, adminClient *admin.Client, topic string, partitions int) error {
	_, err := checkedConfigs(ctx, adminClient, topic, partitions)
	return err
}

// checkedConfigs is like CheckTopic, but also returns the configs that this package uses.
func checkedConfigs(
	ctx context.Context, adminClient *admin.Client, topic string, partitions int,
) (map[string]string, error) {
	if partitions != 1 {
		return nil, fmt.Errorf("%w: it has %d partitions, but must have exactly one; %s", ErrUnsafe, partitions, repair)
	}
	names := []string{cleanupPolicy, uncleanElection, segmentBytes, dirtyRatio, compactionLag, minInSync}
	configs, failed := adminClient.DescribeTopicConfigs(ctx, names, topic)
	if err := failed[topic]; err != nil {
		return nil, err
	}
	if policy := configs[topic][cleanupPolicy]; policy != "compact" {
		return nil, fmt.Errorf("%w: its cleanup.policy is %q, so the broker would delete state; "+
			"set cleanup.policy=compact", ErrUnsafe, policy)
	}
	return configs[topic], nil
}

// The faults that a restart does not repair, and their remedy.
const (
	wasRecreated      = "was deleted and created again"
	lacksFirstRecords = "no longer has its first records, because they were deleted"
	repair            = "stop all processes, and follow " + repairGuide
	repairGuide       = "docs/guides/operations.md#repair-the-state-topic"
)

// lost returns the error for a topic that has lost old records, and therefore any part of the state.
func (l *Log) lost(fault string) error {
	return fmt.Errorf("%w: %s %s, so checkpoints, settings and promotions are lost; %s", kv.ErrDamaged, l, fault, repair)
}

// truncated returns the error for a topic that has lost its latest records. The rest is a consistent earlier state, and
// old checkpoints create no duplicates. The process does not continue by itself, because that could undo a promotion.
func (l *Log) truncated() error {
	return fmt.Errorf("%w: %s has lost its latest records, for example in an unclean leader election; "+
		"restart all processes, and "+
		"repeat the commands that ran shortly before, such as pause; repeat a promote or a failover with "+
		"`causeway failover --to CLUSTER --accept source_reachable --topics TOPIC --route ROUTE` (see %s)",
		kv.ErrDamaged, l, repairGuide)
}

// prepare creates the state topic if it is missing, and checks that it can hold state safely.
func (l *Log) prepare(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, l.cfg.Timeout)
	defer cancel()
	l.running.Go(func() { l.refreshBrokers(ctx) })
	client := kadm.NewClient(l.client)
	var topic kadm.TopicDetail
	name, err := Find(l.cfg.Topic, func(name string) error {
		metadata, err := client.Metadata(ctx, name)
		topic = metadata.Topics[name]
		return cmp.Or(err, topic.Err)
	})
	l.found.Store(&name)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return l.create(ctx)
	}
	if err != nil {
		return l.explain("Describe", err)
	}

	if err = CheckTopic(ctx, l.admin, l.topic(), len(topic.Partitions)); err != nil {
		return err
	}
	l.acceptID(route.TopicID(topic.ID))
	return l.pinLogStart(ctx, client)
}

// create creates the state topic, and returns errCreated if that succeeds.
func (l *Log) create(ctx context.Context) error {
	name, created := l.cfg.Create(ctx, l.admin, false)
	if created.Err != nil {
		return created.Err
	}
	l.log.Info("created the state topic", "topic", name, "replication_factor", created.Replicas)
	if len(created.Differences) > 0 {
		l.log.Info("the state topic has the cluster's own values for some configs", "topic", name,
			"configs", provision.Describe(created.Differences))
	}
	return errCreated
}

// errCreated makes the caller of prepare try again, because the metadata of a new topic takes a moment to spread.
var errCreated = errors.New("it is being created")

// pinLogStart writes a record with a unique key into an empty topic. Compaction never removes that record, so a log
// start offset above 0 always means that records were deleted.
func (l *Log) pinLogStart(ctx context.Context, client *kadm.Client) error {
	ends, err := client.ListEndOffsets(ctx, l.topic())
	if err != nil {
		return l.explain("Describe", err)
	}
	if err := ends.Error(); err != nil {
		return l.explain("Describe", err)
	}
	if end, _ := ends.Lookup(l.topic(), 0); end.Offset > 0 {
		return nil
	}
	_, err = l.produce(ctx, []record{{key: "start/" + rand.Text(), value: []byte("{}")}}, false)
	return err
}

// inspect finds out whether the topic was deleted, recreated (KIP-516) or reconfigured. Fetch errors do not distinguish
// these cases. If the cluster does not respond, the previous result stays.
func (l *Log) inspect(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, l.cfg.Timeout)
	defer cancel()
	l.running.Go(func() { l.refreshBrokers(ctx) })
	metadata, err := l.wire.Metadata(ctx, l.topic())
	if _, replaced := errors.AsType[*wire.ClusterError](err); replaced {
		// This also stops the writes, because franz-go checks no cluster ID.
		l.update(func() { l.unusable = l.unavailable(err) })
		if l.cfg.OnReplaced != nil {
			l.cfg.OnReplaced()
		}
	}
	if err != nil {
		return
	}
	switch topic, ok := metadata.Topics[l.topic()]; {
	case errors.Is(topic.Err, kerr.UnknownTopicOrPartition): // not permanent, because the broker's metadata may be stale
		l.update(func() {
			l.unusable = fmt.Errorf("%w: %s no longer exists; if it was deleted, %s", kv.ErrDamaged, l, repair)
		})
		l.checkReplaced(ctx)
	case !ok || topic.Err != nil || len(topic.Partitions) == 0:
	case !l.acceptID(topic.ID):
		l.update(func() { l.damage = l.lost(wasRecreated) }) // a write may have taken it for a truncation
		l.checkReplaced(ctx)
	default:
		// A leader that hangs does not reject the pending fetch when it is replaced.
		conn := l.conn.Load()
		leader := metadata.Brokers[topic.Partitions[0].Leader]
		if conn != nil && leader.Addr != "" && leader.Addr != conn.Addr() {
			conn.Abort()
		}
		l.inspectSettings(ctx, metadata)
		if l.cfg.OnReplaced != nil {
			l.identity.remember(ctx, l.topic(), topic.ID)
		}
	}
}

// inspectSettings decides whether the existing topic is usable, and updates Log.settings.
func (l *Log) inspectSettings(ctx context.Context, metadata *wire.Metadata) {
	partitions := metadata.Topics[l.topic()].Partitions
	configs, err := checkedConfigs(ctx, l.admin, l.topic(), len(partitions))
	if errors.Is(err, ErrUnsafe) {
		l.update(func() { l.unusable = l.unavailable(err) })
	}
	if err != nil {
		return
	}

	replicas := len(partitions[0].Replicas)
	wanted := cmp.Or(l.cfg.ReplicationFactor, min(len(metadata.Brokers), maxReplicas))
	if replicas < wanted && l.cfg.ReplicationFactor == 0 {
		wanted = min(wanted, l.replicas.highest(ctx))
	}
	l.update(func() {
		l.unusable = nil
		l.settings = l.settingsOf(configs, replicas, wanted)
	})
}

// refreshBrokers requests the brokers while a check of the topic is slow, until ctx ends. The check may be waiting for a frozen
// broker, like the reader, the producer and the group member. The wire client aborts all their requests when a Metadata
// response no longer lists that broker.
func (l *Log) refreshBrokers(ctx context.Context) {
	for backoff.Sleep(ctx, l.cfg.InspectInterval) {
		_, _ = l.wire.Brokers(ctx) // the reader reports an outage
	}
}

// checkReplaced calls Config.OnReplaced if the topic was lost together with its cluster.
func (l *Log) checkReplaced(ctx context.Context) {
	if l.cfg.OnReplaced != nil && l.identity.replaced(ctx) {
		l.cfg.OnReplaced()
	}
}

// acceptID reports whether a topic ID can belong to the prepared topic, and remembers the first ID that is not zero.
// Brokers before Kafka 2.8 report a zero ID, and an upgrade gives the existing topic an ID.
func (l *Log) acceptID(id route.TopicID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.topicID = cmp.Or(l.topicID, id)
	return id == l.topicID || id == route.TopicID{}
}

// explain names the missing ACL if err is an authorization error.
func (l *Log) explain(operation string, err error) error {
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		return l.cfg.Cluster.Identity().Denied(cluster.TopicACL(operation, l.topic()), err)
	}
	return err
}
