package coordination

import (
	"regexp"

	"github.com/causeway-mirror/causeway/internal/route"
)

// legalTopic matches the topic names that Kafka accepts.
var legalTopic = regexp.MustCompile(`^[a-zA-Z0-9._-]{1,249}$`)

// ValidateTopic returns *route.InvalidError unless a topic with this name and partition count can be stored.
func ValidateTopic(topic string, partitions int32) error {
	if !legalTopic.MatchString(topic) || topic == "." || topic == ".." {
		return &route.InvalidError{Key: "topic", Value: topic, Reason: "is not a valid topic name"}
	}
	if partitions < 0 || partitions > MaxPartitions {
		return &route.InvalidError{Key: "partitions", Value: partitions, Reason: "must be between 0 and 100000"}
	}
	return nil
}
