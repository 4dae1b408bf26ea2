package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/IBM/sarama"
)

// TopicConfigs returns the effective configs of the topics, including broker defaults. Sensitive configs are omitted.
// If some topics fail, it returns the other topics together with the error.
func (a *Admin) TopicConfigs(ctx context.Context, topics ...string) (map[string]map[string]string, error) {
	configs, failed := a.DescribeTopicConfigs(ctx, nil, topics...)
	var errs []error
	for _, topic := range topics {
		errs = append(errs, failed[topic])
	}
	// A failed request produces the same error for every topic, so duplicates are removed.
	return configs, errors.Join(slices.Compact(errs)...)
}

// DescribeTopicConfigs returns the effective values of the named configs, or of all configs if names is nil. Every
// topic appears in exactly one of the two maps, so that the error of one topic does not affect the others.
func (a *Admin) DescribeTopicConfigs(ctx context.Context, names []string, topics ...string) (
	configs map[string]map[string]string, failed map[string]error,
) {
	settings, failed := a.DescribeTopicSettings(ctx, names, topics...)
	configs = make(map[string]map[string]string, len(settings))
	for topic, s := range settings {
		configs[topic] = s.Effective
	}
	return configs, failed
}

// DescribeTopicSettings is like DescribeTopicConfigs, but also returns which configs are set on the topics themselves.
func (a *Admin) DescribeTopicSettings(ctx context.Context, names []string, topics ...string) (
	configs map[string]TopicSettings, failed map[string]error,
) {
	configs, failed = map[string]TopicSettings{}, map[string]error{}
	if len(topics) == 0 {
		return configs, failed
	}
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
