package topics

import (
	"errors"
	"fmt"
	"time"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Pair is a source topic and its target topic during one attempt to start partitions. The caller sets Mapping and
// Source. Manager.Describe sets the other fields, which do not change afterwards.
type Pair struct {
	Mapping        handler.Topic
	Source, Target wire.TopicMetadata
	Alignment      handler.Alignment
	// Configs are the configs of the target topic. They are nil if the target denies DescribeConfigs.
	Configs map[string]string
	// IDExpiration is the target's producer.id.expiration.ms.
	IDExpiration time.Duration
	// NoZstd is set if the target's brokers are too old for zstd.
	NoZstd bool

	growErr error // why partitions could not be added to the target topic
}

// TargetOf returns the target partition of a source partition.
func (p *Pair) TargetOf(source route.Partition) route.Partition {
	number, _ := p.Alignment.Target(source.Partition)
	return route.Partition{Topic: p.Mapping.Target, Partition: number}
}

// SharesTarget reports whether other source partitions are copied into the same target partition.
func (p *Pair) SharesTarget(source route.Partition) bool {
	_, shared := p.Alignment.Target(source.Partition)
	return shared
}

// Groups maps a target topic to the source topics that this worker mirrors into it.
type Groups map[string][]string

// ErrUnknown means that a metadata response has neither partitions nor an error for a topic.
var ErrUnknown = errors.New("does not exist, or the principal may not describe it")

// Leader returns the leader of a partition. The error is a *route.HaltError if the topic has no such partition.
func Leader(topic wire.TopicMetadata, p route.Partition) (int32, error) {
	for i := range topic.Partitions {
		if q := &topic.Partitions[i]; q.Partition == p.Partition {
			if q.Leader < 0 {
				return 0, fmt.Errorf("%s has no leader", p)
			}
			return q.Leader, nil
		}
	}
	return 0, route.Haltf("partition %s does not exist: the topic has %d partitions", p, len(topic.Partitions))
}
