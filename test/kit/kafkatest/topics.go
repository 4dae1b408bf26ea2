package kafkatest

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/test/kit/kafkad"
)

// CreateTopic creates a topic and waits until every partition leader serves requests. A broker can appear as leader in
// the metadata before it has created the log. A producer would then get errors, and gives up after a few of them.
// Automatic topic creation is disabled on these brokers.
func (c *Cluster) CreateTopic(t testing.TB, topic string, partitions int, configs map[string]string) {
	t.Helper()
	adm := kadm.NewClient(c.Client(t))
	defer adm.Close()
	adm.SetTimeoutMillis(int32(kafkad.ReadyWithin.Milliseconds())) // a shared broker may be creating hundreds of partitions
	values := map[string]*string{}
	for k, v := range configs {
		values[k] = &v
	}
	if _, err := adm.CreateTopic(t.Context(), int32(partitions), int16(c.replicas()), values, topic); err != nil {
		t.Fatalf("create topic %s: %v", topic, err)
	}
	err := kafkad.Poll(t.Context(), kafkad.ReadyWithin, func(ctx context.Context) error {
		topics, err := adm.ListTopics(ctx, topic)
		if err != nil {
			return err
		}
		if err := checkLeaders(topics[topic], partitions); err != nil {
			return err
		}
		ends, err := adm.ListEndOffsets(ctx, topic)
		return errors.Join(err, ends.Error())
	})
	if err != nil {
		t.Fatalf("wait for leaders of topic %s: %v", topic, err)
	}
}

// RecreateTopic deletes and recreates a topic, and returns when every broker reports the new topic ID.
func (c *Cluster) RecreateTopic(t testing.TB, topic string, partitions int) {
	t.Helper()
	if err := c.RecreateTopicWithRetry(t.Context(), c.Client(t), topic, partitions, kafkad.ReadyWithin); err != nil {
		t.Fatal(err)
	}
}

// RecreateTopicWithRetry is like RecreateTopic but tolerates broker failures. It retries until the timeout (within) expires.
func (c *Cluster) RecreateTopicWithRetry(ctx context.Context, cl *kgo.Client, topic string, partitions int, within time.Duration) error {
	adm := kadm.NewClient(cl)
	var oldID kadm.TopicID
	return kafkad.Poll(ctx, within, func(ctx context.Context) error {
		topics, err := adm.ListTopics(ctx, topic)
		if err != nil {
			return fmt.Errorf("recreate topic %s: %w", topic, err)
		}
		id := topics[topic].ID
		if oldID == (kadm.TopicID{}) {
			oldID = id
		}
		switch id {
		case oldID:
			if err := remove(ctx, cl, oldID); !errors.Is(err, kerr.UnknownTopicID) {
				return errors.Join(fmt.Errorf("topic %s is being deleted", topic), err)
			}
			fallthrough // the topic is already deleted; the broker's metadata was stale
		case kadm.TopicID{}:
			_, err := adm.CreateTopic(ctx, int32(partitions), int16(c.replicas()), nil, topic) // rejected until deletion completes
			return errors.Join(fmt.Errorf("topic %s is being recreated", topic), err)
		default:
			return c.checkTopicID(ctx, cl, topic, id)
		}
	})
}

// remove deletes a topic by ID, so that a retried request cannot delete a newer topic with the same name.
func remove(ctx context.Context, cl *kgo.Client, id kadm.TopicID) error {
	req, reqTopic := kmsg.NewPtrDeleteTopicsRequest(), kmsg.NewDeleteTopicsRequestTopic()
	reqTopic.TopicID = id
	req.Topics = append(req.Topics, reqTopic)
	response, err := req.RequestWith(ctx, cl)
	if err != nil {
		return fmt.Errorf("delete topic %s: %w", id, err)
	}
	for _, t := range response.Topics {
		err = errors.Join(err, kerr.ErrorForCode(t.ErrorCode))
	}
	return err
}

// checkTopicID returns an error unless every broker reports the given ID for the topic. If a broker still returned the
// old topic ID, a producer would later fail all its buffered records.
func (c *Cluster) checkTopicID(ctx context.Context, cl *kgo.Client, topic string, id kadm.TopicID) error {
	for _, b := range c.brokers {
		req := kmsg.NewPtrMetadataRequest()
		reqTopic := kmsg.NewMetadataRequestTopic()
		reqTopic.Topic = &topic
		req.Topics = append(req.Topics, reqTopic)
		response, err := cl.Broker(b.id).Request(ctx, req)
		if err != nil {
			return fmt.Errorf("request metadata from broker %d for topic %s: %w", b.id, topic, err)
		}
		topics := response.(*kmsg.MetadataResponse).Topics //nolint:errcheck,forcetypeassert // the response type matches the request
		if len(topics) != 1 || topics[0].TopicID != id {
			return fmt.Errorf("broker %d does not yet report topic %s with ID %s", b.id, topic, id)
		}
	}
	return nil
}

// AwaitInSync waits until every replica of the topic is in sync. Call it before stopping another broker.
func (c *Cluster) AwaitInSync(t testing.TB, topic string) {
	t.Helper()
	adm := kadm.NewClient(c.Client(t))
	defer adm.Close()
	err := kafkad.Poll(t.Context(), kafkad.ReadyWithin, func(ctx context.Context) error {
		topics, err := adm.ListTopics(ctx, topic)
		if err != nil {
			return err
		}
		for _, p := range topics[topic].Partitions {
			if len(p.ISR) < len(p.Replicas) {
				return fmt.Errorf("partition %d: ISR is %v, replicas are %v", p.Partition, p.ISR, p.Replicas)
			}
		}
		return checkLeaders(topics[topic], len(topics[topic].Partitions))
	})
	if err != nil {
		t.Fatalf("wait for replicas of topic %s: %v", topic, err)
	}
}

// checkLeaders returns an error unless the topic has the given number of partitions and each has a leader.
func checkLeaders(topic kadm.TopicDetail, partitions int) error {
	if topic.Err != nil {
		return topic.Err
	}
	if len(topic.Partitions) != partitions {
		return fmt.Errorf("topic has %d partitions", len(topic.Partitions))
	}
	for _, p := range topic.Partitions {
		if p.Err != nil {
			return fmt.Errorf("partition %d: %w", p.Partition, p.Err)
		}
		if p.Leader < 0 {
			return fmt.Errorf("partition %d has no leader", p.Partition)
		}
	}
	return nil
}

// DeleteTopic deletes a topic by name and waits until it can be created again. Unlike RecreateTopic, it
// works on brokers without topic IDs.
func (c *Cluster) DeleteTopic(t testing.TB, topic string) {
	t.Helper()
	adm := kadm.NewClient(c.Client(t))
	defer adm.Close()
	if _, err := adm.DeleteTopic(t.Context(), topic); err != nil {
		t.Fatalf("delete topic %s: %v", topic, err)
	}
	err := kafkad.Poll(t.Context(), kafkad.ReadyWithin, func(ctx context.Context) error {
		created, err := adm.ValidateCreateTopics(ctx, 1, 1, nil, topic)
		return errors.Join(err, created.Error())
	})
	if err != nil {
		t.Fatalf("wait for deletion of topic %s: %v", topic, err)
	}
}
