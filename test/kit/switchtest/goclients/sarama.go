package main

import (
	"context"
	"fmt"
	"time"

	"github.com/IBM/sarama"
	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"
)

func logSarama() { sarama.Logger = hclog.New(nil).StandardLogger(nil) }

func runSarama(ctx context.Context, c client) error {
	config, bootstrap := sarama.NewConfig(), []string{c["bootstrap"]}
	config.ClientID = c["name"]
	if c["ca"] != "" {
		config.Net.TLS.Enable = true
		config.Net.TLS.Config = c.tls()
	}
	if c["mechanism"] != "" {
		config.Net.SASL.Enable = true
		config.Net.SASL.Mechanism = sarama.SASLMechanism(c["mechanism"])
		config.Net.SASL.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &scramClient{} }
		config.Net.SASL.User = c["user"]
		config.Net.SASL.Password = c["password"]
	}
	switch c["kind"] {
	case "default":
	case "idempotent", "transactional":
		config.Producer.Idempotent = true
		config.Producer.RequiredAcks = sarama.WaitForAll
		config.Net.MaxOpenRequests = 1
	default:
		return consumeSarama(ctx, c, config)
	}
	config.Producer.Partitioner, config.Producer.Return.Successes = sarama.NewManualPartitioner, true
	open := func() (*transactor, error) {
		producer, err := sarama.NewSyncProducer(bootstrap, config)
		if err != nil {
			return nil, err
		}
		return &transactor{
			begin: producer.BeginTxn, commit: producer.CommitTxn, abort: producer.AbortTxn, close: func() { _ = producer.Close() },
			send: func(p int32, value []byte) error {
				_, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: c["topics"], Partition: p, Value: sarama.ByteEncoder(value)})
				return err
			},
		}, nil
	}
	if c["kind"] == "transactional" {
		config.Producer.Transaction.ID = c["name"]
		return c.transact(ctx, open)
	}
	producer, err := open()
	if err != nil {
		return err
	}
	defer producer.close()
	c.produce(ctx, func(p int32, value []byte) { c.report(p, value, producer.send(p, value)) })
	return nil
}

func consumeSarama(ctx context.Context, c client, config *sarama.Config) error {
	config.Consumer.Offsets.Initial, config.Consumer.IsolationLevel = sarama.OffsetOldest, sarama.ReadCommitted
	config.Consumer.Fetch.Min = c.number("fetch_min_bytes")
	config.Consumer.Group.Session.Timeout = 45 * time.Second // as in the other libraries; 10 s expire on a busy machine
	switch c["kind"] {
	case "manual":
		return consumePartitions(ctx, c, config)
	case "static":
		config.Consumer.Group.InstanceId = c["name"]
	case "cooperative":
		config.Consumer.Group.Rebalance.GroupStrategies = []sarama.BalanceStrategy{sarama.NewBalanceStrategyCooperativeSticky()}
	}
	group, err := sarama.NewConsumerGroup([]string{c["bootstrap"]}, c["group"], config)
	if err != nil {
		return err
	}
	for ctx.Err() == nil { // sarama requires this loop
		if err := group.Consume(ctx, c.topics(), c); err != nil {
			c.emit("error", err)
			time.Sleep(100 * time.Millisecond)
		}
	}
	return group.Close()
}

func consumePartitions(ctx context.Context, c client, config *sarama.Config) error {
	consumer, err := sarama.NewConsumer([]string{c["bootstrap"]}, config)
	if err != nil {
		return err
	}
	defer consumer.Close()
	readers, ctx := errgroup.WithContext(ctx)
	for _, topic := range c.topics() {
		for p := range c.number("partitions") {
			readers.Go(func() error {
				reader, err := consumer.ConsumePartition(topic, p, sarama.OffsetOldest)
				if err != nil {
					return err
				}
				context.AfterFunc(ctx, reader.AsyncClose)
				for message := range reader.Messages() {
					c.report(p, message.Value, nil)
				}
				if ctx.Err() == nil {
					return fmt.Errorf("sarama has closed the consumer of %s-%d", topic, p)
				}
				return nil
			})
		}
	}
	return readers.Wait()
}

// Setup implements sarama.ConsumerGroupHandler.
func (client) Setup(sarama.ConsumerGroupSession) error { return nil }

// Cleanup implements sarama.ConsumerGroupHandler. sarama commits the marked offsets afterwards.
func (client) Cleanup(sarama.ConsumerGroupSession) error { return nil }

// ConsumeClaim implements sarama.ConsumerGroupHandler.
func (c client) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for {
		select {
		case <-session.Context().Done():
			return nil
		case message, open := <-claim.Messages():
			if !open {
				return nil
			}
			c.report(message.Partition, message.Value, nil)
			session.MarkMessage(message, "")
		}
	}
}
