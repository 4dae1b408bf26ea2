package main

import (
	"context"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

func newFranz(c client, opts ...kgo.Opt) (*kgo.Client, error) {
	prefix := func() string { return time.Now().Format("15:04:05.000 ") + c["name"] + " " }
	if c["ca"] != "" {
		opts = append(opts, kgo.DialTLSConfig(c.tls()))
	}
	login := scram.Auth{User: c["user"], Pass: c["password"]}
	switch c["mechanism"] {
	case "SCRAM-SHA-256":
		opts = append(opts, kgo.SASL(login.AsSha256Mechanism()))
	case "SCRAM-SHA-512":
		opts = append(opts, kgo.SASL(login.AsSha512Mechanism()))
	}
	if c["uncompressed"] == "true" {
		opts = append(opts, kgo.ProducerBatchCompression(kgo.NoCompression()))
	}
	if linger := c.number("linger_ms"); linger > 0 {
		opts = append(opts, kgo.ProducerLinger(time.Duration(linger)*time.Millisecond))
	}
	return kgo.NewClient(append(opts, kgo.SeedBrokers(c["bootstrap"]), kgo.ClientID(c["name"]), kgo.DefaultProduceTopic(c["topics"]),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.WithLogger(kgo.BasicLogger(os.Stderr, kgo.LogLevelInfo, prefix)))...)
}

func runFranz(ctx context.Context, c client) error {
	requests := context.WithoutCancel(ctx)
	switch c["kind"] {
	case "idempotent":
		cl, err := newFranz(c)
		if err != nil {
			return err
		}
		defer cl.Close()
		c.produce(ctx, func(p int32, value []byte) {
			cl.Produce(requests, &kgo.Record{Partition: p, Value: value}, func(_ *kgo.Record, err error) { c.report(p, value, err) })
		})
		return cl.Flush(requests)
	case "transactional":
		return c.transact(ctx, func() (*transactor, error) {
			cl, err := newFranz(c, kgo.TransactionalID(c["name"]))
			return &transactor{
				begin: cl.BeginTransaction, close: cl.Close,
				commit: func() error { return cl.EndTransaction(requests, kgo.TryCommit) },
				abort: func() error {
					if err := cl.EndTransaction(requests, kgo.TryAbort); err != nil {
						return err
					}
					// franz-go reports a fatal error only when the next transaction begins. An empty transaction sends nothing.
					if err := cl.BeginTransaction(); err != nil {
						return err
					}
					return cl.EndTransaction(requests, kgo.TryAbort)
				},
				send: func(p int32, value []byte) error {
					return cl.ProduceSync(requests, &kgo.Record{Partition: p, Value: value}).FirstErr()
				},
			}, err
		})
	}
	return consumeFranz(ctx, c)
}

func consumeFranz(ctx context.Context, c client) error {
	opts := map[string][]kgo.Opt{
		"eager": {kgo.Balancers(kgo.RangeBalancer())}, "static": {kgo.InstanceID(c["name"])}, "kip848": {kgo.ServerSideBalancer()},
	}[c["kind"]]
	if c["kind"] != "manual" {
		opts = append(opts, kgo.ConsumerGroup(c["group"]), kgo.BlockRebalanceOnPoll(),
			kgo.OnPartitionsLost(func(context.Context, *kgo.Client, map[string][]int32) { c.emit("error", "partitions lost") }),
			kgo.OnPartitionsRevoked(func(ctx context.Context, cl *kgo.Client, _ map[string][]int32) {
				if err := cl.CommitUncommittedOffsets(ctx); err != nil {
					c.emit("error", err)
				}
			}))
	}
	cl, err := newFranz(c, append(opts, kgo.ConsumeTopics(c.topics()...), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.FetchMinBytes(c.number("fetch_min_bytes")), kgo.FetchMaxWait(time.Duration(c.number("fetch_wait_ms"))*time.Millisecond))...)
	if err != nil {
		return err
	}
	defer cl.Close()
	for ctx.Err() == nil {
		fetches := cl.PollFetches(ctx)
		if ctx.Err() == nil {
			fetches.EachError(func(_ string, _ int32, err error) { c.emit("error", err) })
		}
		fetches.EachRecord(func(r *kgo.Record) { c.report(r.Partition, r.Value, nil) })
		cl.AllowRebalance()
	}
	return nil
}
