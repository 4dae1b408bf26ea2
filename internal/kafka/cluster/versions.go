package cluster

import (
	"errors"
	"fmt"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ErrUnsupported means that the brokers do not have a request, because of their Kafka version or because they are not
// Apache Kafka. For example, Kafka 0.10 has no DescribeConfigs.
var ErrUnsupported = errors.New("the broker does not support this request")

// explainUnsupported makes sarama's error for an unsupported request match ErrUnsupported.
func explainUnsupported(err error) error {
	if errors.Is(err, sarama.ErrUnsupportedVersion) {
		return fmt.Errorf("%w: %w", ErrUnsupported, err)
	}
	return err
}

// newestVersion returns the newest version of a request that a broker supports, or -1 if it supports none.
func newestVersion(broker *sarama.Broker, key kmsg.Key) (int16, error) {
	versions, err := broker.ApiVersions(&sarama.ApiVersionsRequest{})
	if err != nil {
		return -1, err
	}
	for _, api := range versions.ApiKeys {
		if api.ApiKey == key.Int16() {
			return api.MaxVersion, nil
		}
	}
	return -1, nil
}
