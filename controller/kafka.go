package controller

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
)

// kafkaTimeout limits one call of a Kafka method.
const kafkaTimeout = 30 * time.Second

// Kafka is the controller's read-only access to a Kafka cluster.
type Kafka interface {
	// Counts returns the partition counts of the named topics, or of all topics if none is named. It omits internal
	// topics and topics that do not exist.
	Counts(ctx context.Context, topics ...string) (map[string]int32, error)
	// HiddenTopics returns an authorization error for each of the named topics that the principal may not describe.
	HiddenTopics(ctx context.Context, topics ...string) (map[string]error, error)
	// TopicIDs returns the IDs of the named topics. An ID is zero if the brokers do not report one.
	TopicIDs(ctx context.Context, topics ...string) (map[string]route.TopicID, error)
	// AcceptsWrites reports whether the partitions of the topics are known to have a leader and enough in-sync replicas.
	AcceptsWrites(ctx context.Context, topics []string) bool
	// Ends returns the end of the readable log of each partition: the last stable offset under read_committed, and
	// otherwise the high watermark. It omits partitions whose offsets cannot be listed.
	Ends(ctx context.Context, parts []route.Partition) (map[route.Partition]route.Offset, error)
	// LogEnds returns the log end offsets, which include the records of open transactions. Otherwise it is like Ends.
	LogEnds(ctx context.Context, parts []route.Partition) (map[route.Partition]route.Offset, error)
}

// kafka implements Kafka.
type kafka struct {
	*clients.Set

	readCommitted bool
}

// NewKafka returns the controller's access to a cluster. It returns nil if the set is nil, which means that the cluster
// is not configured. readCommitted is true if the route does not copy the records of open transactions.
func NewKafka(set *clients.Set, readCommitted bool) Kafka {
	if set == nil {
		return nil
	}
	return kafka{set, readCommitted}
}

// explain adds the cluster to an error, unless the error already names it.
func (k kafka) explain(err error) error {
	if _, namesCluster := errors.AsType[*wire.LinkError](err); namesCluster || err == nil {
		return err
	}
	return fmt.Errorf("%s: %s: %w", k.Config.Describe(), errclass.Of(err), err)
}

func (k kafka) topics(ctx context.Context, names []string) (map[string]wire.TopicMetadata, error) {
	ctx, cancel := context.WithTimeout(ctx, kafkaTimeout)
	defer cancel()
	m, err := k.Control.Metadata(ctx, names...)
	if err != nil {
		return nil, k.explain(err)
	}
	return m.Topics, nil
}

// Counts implements Kafka.
func (k kafka) Counts(ctx context.Context, names ...string) (map[string]int32, error) {
	topics, err := k.topics(ctx, names)
	if err != nil {
		return nil, err
	}
	counts := make(map[string]int32, len(topics))
	for name, topic := range topics {
		if topic.Err == nil && !topic.Internal && len(topic.Partitions) > 0 {
			counts[name] = int32(len(topic.Partitions))
		}
	}
	return counts, nil
}

// HiddenTopics implements Kafka.
func (k kafka) HiddenTopics(ctx context.Context, names ...string) (map[string]error, error) {
	ctx, cancel := context.WithTimeout(ctx, kafkaTimeout)
	defer cancel()
	return k.Control.HiddenTopics(ctx, names...)
}

// TopicIDs implements Kafka.
func (k kafka) TopicIDs(ctx context.Context, names ...string) (map[string]route.TopicID, error) {
	topics, err := k.topics(ctx, names)
	if err != nil {
		return nil, err
	}
	ids := make(map[string]route.TopicID, len(topics))
	for name, topic := range topics {
		if topic.Err != nil {
			return nil, fmt.Errorf("cluster %s: topic %s: %w", k.Config.Name, name, topic.Err)
		}
		ids[name] = topic.ID
	}
	return ids, nil
}

// Ends implements Kafka.
func (k kafka) Ends(ctx context.Context, parts []route.Partition) (map[route.Partition]route.Offset, error) {
	return k.listEnds(ctx, parts, k.readCommitted)
}

// LogEnds implements Kafka.
func (k kafka) LogEnds(ctx context.Context, parts []route.Partition) (map[route.Partition]route.Offset, error) {
	return k.listEnds(ctx, parts, false)
}

func (k kafka) listEnds(
	ctx context.Context, parts []route.Partition, stable bool,
) (map[route.Partition]route.Offset, error) {
	ctx, cancel := context.WithTimeout(ctx, kafkaTimeout)
	defer cancel()
	ends, _, err := k.Control.EndOffsets(ctx, parts, stable)
	return ends, k.explain(err)
}
