package cluster

import (
	"context"
	"fmt"

	"github.com/IBM/sarama"
)

// DescribeTopicConfigs returns the effective values of the named configs. Every topic appears in exactly one of the two
// maps, so that the error of one topic does not affect the others.
func (a *Admin) DescribeTopicConfigs(ctx context.Context, names []string, topics ...string) (
	configs map[string]map[string]string, failed map[string]error,
) {
	resources := make([]*sarama.ConfigResource, 0, len(topics))
	for _, topic := range topics {
		resources = append(resources, &sarama.ConfigResource{Type: sarama.TopicResource, Name: topic, ConfigNames: names})
	}
	results, err := do(ctx, a, "describe topic configs", func(s *session) ([]*sarama.ConfigResourceResult, error) {
		return s.admin.DescribeConfigs(resources, sarama.DescribeConfigsOptions{})
	})
	if err == nil {
		err = fmt.Errorf("describe topic configs on %s: %w", a.cfg.Label(), sarama.ErrIncompleteResponse)
	}
	configs, failed = map[string]map[string]string{}, map[string]error{}
	for _, topic := range topics {
		failed[topic] = err
	}
	for _, result := range results {
		values, err := settingsOf(result)
		if err != nil {
			failed[result.Name] = fmt.Errorf("describe topic configs on %s: %w", a.cfg.Label(),
				withKafkaNames(a.denied(TopicACL("DescribeConfigs", result.Name), err)))
			continue
		}
		configs[result.Name] = values
		delete(failed, result.Name)
	}
	return configs, failed
}
