package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"unique"

	"github.com/IBM/sarama"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
)

// TopicConfigs returns the effective configs of the topics, including broker defaults. Sensitive configs are omitted.
// If some topics fail, it returns the other topics together with the error.
func (c *Client) TopicConfigs(ctx context.Context, topics ...string) (map[string]map[string]string, error) {
	configs, failed := c.DescribeTopicConfigs(ctx, nil, topics...)
	var errs []error
	for _, topic := range topics {
		errs = append(errs, failed[topic])
	}
	// A failed request produces the same error for every topic, so duplicates are removed.
	return configs, errors.Join(slices.Compact(errs)...)
}

// DescribeTopicConfigs returns the effective values of the named configs, or of all configs if names is nil. Every
// topic appears in exactly one of the two maps, so that the error of one topic does not affect the others.
func (c *Client) DescribeTopicConfigs(ctx context.Context, names []string, topics ...string) (
	configs map[string]map[string]string, failed map[string]error,
) {
	settings, failed := c.DescribeTopicSettings(ctx, names, topics...)
	configs = make(map[string]map[string]string, len(settings))
	for topic, s := range settings {
		configs[topic] = s.Effective
	}
	return configs, failed
}

// DescribeTopicSettings is like DescribeTopicConfigs, but also returns which configs are set on the topics themselves.
func (c *Client) DescribeTopicSettings(ctx context.Context, names []string, topics ...string) (
	configs map[string]TopicSettings, failed map[string]error,
) {
	result := newDescriptions()
	for chunk := range slices.Chunk(topics, maxTopicsPerDescribe) {
		since, shared := ctx.Value(sinceKey{}).(Moment)
		if shared && ctx.Err() == nil { // a shared request would be sent even after ctx has ended
			c.describeShared(ctx, since, names, chunk, result)
		} else {
			c.describeTopicSettings(ctx, names, chunk, result)
		}
	}
	return result.configs, result.failed
}

// CurrentTopicSettings is like DescribeTopicSettings for all configs, but never uses a shared request.
func (c *Client) CurrentTopicSettings(ctx context.Context, topics ...string) (map[string]TopicSettings, map[string]error) {
	return c.DescribeTopicSettings(context.WithValue(ctx, sinceKey{}, nil), nil, topics...)
}

// descriptions has either the configs of a topic, or the error of its description.
type descriptions struct {
	configs map[string]TopicSettings
	failed  map[string]error
}

func newDescriptions() descriptions {
	return descriptions{configs: map[string]TopicSettings{}, failed: map[string]error{}}
}

// maxTopicsPerDescribe limits the size of a DescribeConfigs response.
const maxTopicsPerDescribe = 500

// describeTopicSettings sends one request, and adds each topic to into.
func (c *Client) describeTopicSettings(ctx context.Context, names, topics []string, into descriptions) {
	resources := make([]*sarama.ConfigResource, 0, len(topics))
	for _, topic := range topics {
		resources = append(resources, &sarama.ConfigResource{Type: sarama.TopicResource, Name: topic, ConfigNames: names})
	}
	results, err := do(ctx, c, "describe topic configs", func(s *session) ([]*sarama.ConfigResourceResult, error) {
		return s.admin.DescribeConfigs(resources, sarama.DescribeConfigsOptions{})
	})
	if err == nil {
		err = fmt.Errorf("describe topic configs on %s: %w", c.cfg.Label(), sarama.ErrIncompleteResponse)
	}

	for _, topic := range topics {
		into.failed[topic] = err
	}
	for _, result := range results {
		values, err := settingsOf(result)
		if err != nil {
			into.failed[result.Name] = fmt.Errorf("describe topic configs on %s: %w", c.cfg.Label(),
				withKafkaNames(c.denied(cluster.TopicACL("DescribeConfigs", result.Name), err)))
			continue
		}
		into.configs[result.Name] = values
		delete(into.failed, result.Name)
	}
}

// TopicSettings are the configs of one topic, without the sensitive configs.
type TopicSettings struct {
	Effective map[string]string // including broker defaults
	Overrides map[string]string // the configs that are set on the topic itself
	// HiddenOverride names a sensitive config that is set on the topic. Brokers do not return its value.
	HiddenOverride string
}

// settingsOf converts a DescribeConfigs result.
func settingsOf(result *sarama.ConfigResourceResult) (TopicSettings, error) {
	if result.ErrorCode != sarama.ErrNoError {
		return TopicSettings{}, fmt.Errorf("describe %s: %w", result.Name, result.ErrorCode)
	}
	s := TopicSettings{Effective: make(map[string]string, len(result.Configs)), Overrides: map[string]string{}}
	for _, entry := range result.Configs {
		// Thousands of topics have the same names, and mostly the same values.
		entry.Name = unique.Make(entry.Name).Value()
		entry.Value = unique.Make(entry.Value).Value()
		if !entry.Sensitive {
			s.Effective[entry.Name] = entry.Value
		}
		// Version 0 of DescribeConfigs has no source. It marks every value that is not set on the topic as a default.
		switch {
		case entry.Source != sarama.SourceTopic && entry.Source != sarama.SourceUnknown:
		case entry.Sensitive:
			s.HiddenOverride = entry.Name
		default:
			s.Overrides[entry.Name] = entry.Value
		}
	}
	return s, nil
}

// Inherit is a value for AlterTopicConfigs. It deletes the config of the topic, so that the broker's default applies.
const Inherit = "\x00inherit"

// AlterTopicConfigs sets configs, given by topic and key, and leaves all other configs unchanged. It returns the errors
// by topic. The broker applies either all changes of a topic or none. With validateOnly, nothing is changed.
func (c *Client) AlterTopicConfigs(
	ctx context.Context, changes map[string]map[string]string, validateOnly bool,
) map[string]error {
	failed := map[string]error{}
	for topics := range slices.Chunk(slices.Sorted(maps.Keys(changes)), maxTopicsPerRequest) {
		results, err := do(ctx, c, "alter topic configs", func(s *session) (map[string]error, error) {
			return s.alterTopicConfigs(topics, changes, validateOnly)
		})
		c.shared.forget(nil, topics)
		for _, topic := range topics {
			switch {
			case err != nil:
				failed[topic] = err
			case results[topic] != nil:
				failed[topic] = fmt.Errorf("alter the configs of topic %s on %s: %w", topic, c.cfg.Label(),
					withKafkaNames(c.denied(cluster.TopicACL("AlterConfigs", topic), results[topic])))
			}
		}
	}
	return failed
}

// alterTopicConfigs sends one IncrementalAlterConfigs request (KIP-339). It bypasses sarama's ClusterAdmin, which can
// alter only one topic per request.
func (s *session) alterTopicConfigs(
	topics []string, changes map[string]map[string]string, validateOnly bool,
) (map[string]error, error) {
	broker, err := s.client.Controller()
	if err != nil {
		return nil, err
	}
	request := &sarama.IncrementalAlterConfigsRequest{Version: 1, ValidateOnly: validateOnly}
	failed := map[string]error{}
	for _, topic := range topics {
		entries := map[string]sarama.IncrementalAlterConfigsEntry{}
		for key, value := range changes[topic] {
			entries[key] = sarama.IncrementalAlterConfigsEntry{
				Operation: sarama.IncrementalAlterConfigsOperationSet,
				Value:     &value,
			}
			if value == Inherit {
				entries[key] = sarama.IncrementalAlterConfigsEntry{
					Operation: sarama.IncrementalAlterConfigsOperationDelete,
				}
			}
		}

		request.Resources = append(request.Resources, &sarama.IncrementalAlterConfigsResource{
			Type:          sarama.TopicResource,
			Name:          topic,
			ConfigEntries: entries,
		})
		failed[topic] = sarama.ErrIncompleteResponse
	}

	response, err := broker.IncrementalAlterConfigs(request)
	if errors.Is(err, sarama.ErrUnsupportedVersion) {
		for _, topic := range topics {
			failed[topic] = s.replaceTopicConfigs(topic, changes[topic], validateOnly)
			if stale(failed[topic]) {
				return nil, failed[topic]
			}
		}
		return failed, nil
	}
	if err != nil {
		return nil, err
	}

	for _, r := range response.Resources {
		failed[r.Name] = nil
		if r.ErrorCode != 0 {
			failed[r.Name] = &sarama.AlterConfigError{Err: sarama.KError(r.ErrorCode), ErrMsg: r.ErrorMsg}
		}
	}
	return failed, nil
}

// replaceTopicConfigs changes configs on a broker before Kafka 2.3. Its AlterConfigs request resets every config that
// the request omits, so the request must repeat the topic's other overrides. They are read immediately before the
// write, because a change that another client makes in between is lost.
func (s *session) replaceTopicConfigs(topic string, changes map[string]string, validateOnly bool) error {
	current, err := s.describeConfigs(sarama.TopicResource, topic)
	if err != nil {
		return err
	}
	if current.HiddenOverride != "" {
		return fmt.Errorf("a broker before Kafka 2.3 would reset the sensitive config %s; change the topic manually: %w",
			current.HiddenOverride, sarama.ErrUnsupportedVersion)
	}
	maps.Copy(current.Overrides, changes)
	maps.DeleteFunc(current.Overrides, func(_, value string) bool { return value == Inherit })
	entries := make(map[string]*string, len(current.Overrides))
	for key, value := range current.Overrides {
		entries[key] = &value
	}
	return explainUnsupported(s.admin.AlterConfig(sarama.TopicResource, topic, entries, validateOnly))
}

// SetTopicConfig sets one topic config and leaves the others unchanged.
func (c *Client) SetTopicConfig(ctx context.Context, topic, key, value string) error {
	return c.AlterTopicConfigs(ctx, map[string]map[string]string{topic: {key: value}}, false)[topic]
}

// BrokerConfig returns the configs of the first broker that responds, such as min.insync.replicas and
// message.max.bytes. Sensitive configs are omitted.
func (c *Client) BrokerConfig(ctx context.Context) (map[string]string, error) {
	return do(ctx, c, "describe broker configs", func(s *session) (map[string]string, error) {
		brokers, _, err := s.admin.DescribeCluster()
		if err != nil {
			return nil, err
		}
		err = sarama.ErrOutOfBrokers
		for _, broker := range brokers {
			var settings map[string]string
			settings, err = s.brokerSettings(broker.ID())
			if err == nil || errclass.Of(err) == errclass.Authorization { // all brokers have the same ACLs
				return settings, c.denied(cluster.ACLOnCluster("DescribeConfigs"), err)
			}
		}
		return nil, err
	})
}

// describeConfigs reads all configs of one topic or broker.
func (s *session) describeConfigs(kind sarama.ConfigResourceType, name string) (TopicSettings, error) {
	results, err := s.admin.DescribeConfigs([]*sarama.ConfigResource{{Type: kind, Name: name}},
		sarama.DescribeConfigsOptions{})
	if err != nil {
		return TopicSettings{}, err
	}
	if len(results) != 1 {
		return TopicSettings{}, sarama.ErrIncompleteResponse
	}
	return settingsOf(results[0])
}

// brokerSettings reads the effective configs of one broker.
func (s *session) brokerSettings(id int32) (map[string]string, error) {
	settings, err := s.describeConfigs(sarama.BrokerResource, strconv.Itoa(int(id)))
	return settings.Effective, err
}
