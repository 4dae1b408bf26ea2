package connector

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/causeway-mirror/causeway/connector/topics"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// topicGroups maps a target topic to the source topics that this worker mirrors into it.
type topicGroups map[string][]string

// sourceSet is the source topics of one target topic, or the reason why their configs are unknown.
type sourceSet struct {
	topics []topicconfig.Source
	err    error
}

// describeSources reads the source topics of each target topic. That includes the merged topics that other workers
// mirror, because the worker that creates a target topic must create it for all of them.
func (c *Connector) describeSources(ctx context.Context, groups topicGroups) map[string]sourceSet {
	if len(groups) == 0 {
		return nil
	}
	merged, names := topicGroups{}, []string(nil)
	for target, local := range groups {
		merged[target] = c.mergedSources(target, local)
		names = append(names, merged[target]...)
	}
	sets := make(map[string]sourceSet, len(groups))
	meta, err := c.source.Metadata(ctx, names...)
	if err != nil {
		for target := range groups {
			sets[target] = sourceSet{err: fmt.Errorf("source: %w", err)}
		}
		return sets
	}
	var configs map[string]topicConfigs
	if c.cfg.TopicConfigs.NeedsSource() {
		configs = describeConfigs(ctx, c.admin.source, names)
	}
	for target, sources := range merged {
		var set sourceSet
		for _, name := range sources {
			partitions := int32(len(meta.Topics[name].Partitions))
			if partitions == 0 && !slices.Contains(groups[target], name) {
				continue // the mapping names a topic that does not exist
			}
			topic, _ := c.deps.Handler.Topic(name) // it maps to target, so there is no error
			set.err = cmp.Or(set.err, configs[name].err)
			set.topics = append(set.topics, topicconfig.Source{
				Name: name, Partitions: partitions, Configs: configs[name].values, Rewritten: topic.Records != nil,
			})
		}
		sets[target] = set
	}
	return sets
}

// mergedSources adds to the local source topics of a target topic the others that the route mirrors into it.
func (c *Connector) mergedSources(target string, local []string) []string {
	mapped, renamed := c.deps.Handler.Sources(target)
	sources := slices.Clone(local)
	for _, name := range append(mapped, renamed...) {
		// Without patterns, operators add topics by name. A topic that has a mapping is then expected to be added.
		expected := len(c.cfg.Selection.Include) == 0 && slices.Contains(mapped, name)
		if !slices.Contains(sources, name) && (expected || c.cfg.Selection.Takes(name)) {
			sources = append(sources, name)
		}
	}
	slices.Sort(sources)
	return sources
}

// topicConfigs is the result of DescribeConfigs for one topic.
type topicConfigs struct {
	values map[string]string
	err    error
}

// describeConfigs returns a result for every topic.
func describeConfigs(ctx context.Context, admin *cluster.Admin, names []string) map[string]topicConfigs {
	results := make(map[string]topicConfigs, len(names))
	for chunk := range slices.Chunk(names, topicsPerLook) {
		configs, failed := admin.DescribeTopicConfigs(ctx, topicconfig.Keys(), chunk...)
		for _, topic := range chunk {
			results[topic] = topicConfigs{values: configs[topic], err: failed[topic]}
		}
	}
	return results
}

// createTargets creates target topics with the configs of their source topics, and returns the errors by target topic.
func (c *Connector) createTargets(ctx context.Context, groups topicGroups) map[string]error {
	describing, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	failed := map[string]error{}
	var specs []topics.Topic
	for target, sources := range c.describeSources(describing, groups) {
		topic := topics.Topic{Name: target, Sources: sources.topics}
		for _, s := range sources.topics {
			topic.Partitions = max(topic.Partitions, s.Partitions)
		}
		switch {
		case sources.err != nil:
			failed[target] = fmt.Errorf("topic %s needs the configs of its source topic, or must be created manually: %w",
				target, sources.err)
		case topic.Partitions == 0:
			failed[target] = errors.New("the source topic no longer has partitions")
		default:
			specs = append(specs, topic)
		}
	}
	if len(specs) == 0 {
		return failed
	}
	var reports []events.Event
	for target, result := range c.creator(ctx, c.cfg.TopicConfigs).Create(ctx, specs) {
		if result.Err != nil {
			failed[target] = result.Err
		} else if len(result.Rejected) > 0 {
			reports = append(reports, rejectionEvent(groups[target][0], target, result.Rejected))
		}
	}
	c.reportConflicts(ctx, reports)
	return failed
}

// createDeadLetterTopic creates the dead-letter topic of a source topic.
func (c *Connector) createDeadLetterTopic(ctx context.Context, source, name string, partitions int32) error {
	policy, keepAll := c.cfg.TopicConfigs.DeadLetter()
	topic := topics.Topic{Name: name, Partitions: partitions, Sources: []topicconfig.Source{keepAll}}
	result := c.creator(ctx, policy).Create(ctx, []topics.Topic{topic})[name]
	if result.Err == nil && len(result.Rejected) > 0 {
		c.reportConflicts(ctx, []events.Event{rejectionEvent(source, name, result.Rejected)})
	}
	return result.Err
}

func (c *Connector) creator(ctx context.Context, policy topicconfig.Policy) topics.Creator {
	broker, _ := c.admin.target.BrokerConfig(ctx) // the ACL is optional; the Creator allows for unknown defaults
	return topics.Creator{
		Admin: c.admin.target, Policy: policy, ReplicationFactor: c.cfg.ReplicationFactor,
		Defaults: topicconfig.BrokerDefaults(broker),
	}
}

func rejectionEvent(source, target string, rejected []topics.Rejection) events.Event {
	return conflictEvent(source, "the target topic was created without some of its configs",
		fmt.Sprintf("target topic %s: the target rejected %s", target, topics.Describe(rejected)))
}
