package cluster

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TryTopics checks whether CreateTopics would succeed, without creating anything (KIP-4, validate only).
func (a *Admin) TryTopics(ctx context.Context, specs ...TopicSpec) map[string]error {
	return a.createTopics(ctx, "try to create topic", specs, true)
}

// RejectionReason returns the broker's error code and message for a rejected topic. It removes the text that Admin adds
// to the error. It returns any other error unchanged.
func RejectionReason(err error) error {
	if rejected, ok := errors.AsType[*sarama.TopicError](err); ok {
		return withKafkaNames(rejected)
	}
	return err
}

// adaptToBroker prepares a CreateTopics request for an old controller. Before version 4 of the request (Kafka 2.4,
// KIP-464), the replication factor -1 is rejected, so the client must look up the default.
func (s *session) adaptToBroker(controller *sarama.Broker, details map[string]*sarama.TopicDetail) error {
	version, err := newestVersion(controller, kmsg.CreateTopics)
	switch {
	case err != nil:
		return err
	case version >= 4:
		return nil
	case version < 2: // version 0 has no validate-only flag, so it would create the topic
		return fmt.Errorf("broker %d is older than Kafka 0.11; upgrade it: %w", controller.ID(), sarama.ErrUnsupportedVersion)
	}
	var factor int16
	for _, detail := range details {
		if detail.ReplicationFactor != -1 {
			continue
		}
		if factor == 0 {
			if factor, err = s.defaultReplicationFactor(controller.ID()); err != nil {
				return fmt.Errorf("a broker before Kafka 2.4 needs an explicit replication factor, and its default cannot be "+
					"read; set route.topics.replication_factor, or grant DescribeConfigs on the cluster: %w", err)
			}
		}
		detail.ReplicationFactor = factor
	}
	return nil
}

func (s *session) defaultReplicationFactor(broker int32) (int16, error) {
	configs, err := s.brokerSettings(broker)
	if err != nil {
		return 0, err
	}
	factor, err := strconv.ParseInt(configs["default.replication.factor"], 10, 16)
	if err != nil {
		return 0, fmt.Errorf("parse default.replication.factor: %w", err)
	}
	return int16(factor), nil
}
