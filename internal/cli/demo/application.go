package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/backoff"
)

const (
	// produceInterval is the time between two batches or transactions of a producer.
	produceInterval = 100 * time.Millisecond
	// abortEvery makes every tenth transaction an aborted one.
	abortEvery = 10
	// clientTimeout is the session timeout of the consumers and the transaction timeout. A failback waits until both have
	// expired on the old source. The brokers accept no shorter session.
	clientTimeout = 6 * time.Second
	// stopTimeout limits the wait for an application to finish its batch and to commit its offsets.
	stopTimeout = 30 * time.Second
)

// workload describes an application: one producer, its topic, and one consumer group.
type workload struct {
	producer, topic, group string
	transactional          bool
}

// endpoint is a cluster or a gateway.
type endpoint struct {
	name    string
	options []kgo.Opt
}

// connect returns a client that stops working when ctx ends. The caller must close it.
func (e endpoint) connect(ctx context.Context, options ...kgo.Opt) (*kgo.Client, error) {
	common := []kgo.Opt{
		kgo.WithContext(ctx),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.FetchMaxWait(produceInterval),
		kgo.MetadataMinAge(produceInterval),
	}
	client, err := kgo.NewClient(slices.Concat(common, e.options, options)...)
	if err != nil {
		return nil, fmt.Errorf("failed to create a client for %s: %w", e.name, err)
	}
	return client, nil
}

// payload is the JSON value of a record.
type payload struct {
	Run    int64 `json:"run"` // distinguishes the demos that have used one directory; 0 in an aborted transaction
	Number int   `json:"number"`
}

// application runs the clients of a workload, and counts their records.
type application struct {
	workload

	run    int64   // see payload.Run
	rate   float64 // records per second
	ledger ledger
}

// instance is an application that has been started.
type instance struct {
	finish, kill context.CancelFunc
	clients      sync.WaitGroup
}

// start runs the producer and the consumer until ctx ends or the instance is stopped. If a client fails, start
// passes its error to failed, and restarts it.
func (a *application) start(ctx context.Context, at endpoint, failed func(error)) *instance {
	alive, kill := context.WithCancel(ctx)
	working, finish := context.WithCancel(alive)
	started := &instance{finish: finish, kill: kill}
	for _, client := range []func(alive, working context.Context, at endpoint) error{a.produce, a.consume} {
		started.clients.Go(func() {
			for working.Err() == nil {
				if err := client(alive, working, at); err != nil && alive.Err() == nil {
					failed(fmt.Errorf("a client of topic %s: %w", a.topic, err))
				}
				backoff.Sleep(working, produceInterval)
			}
		})
	}
	return started
}

// stop lets the producer finish its batch and the consumer commit, and kills them after the timeout.
func (i *instance) stop(timeout time.Duration) {
	i.finish()
	timer := time.AfterFunc(timeout, i.kill)
	i.clients.Wait()
	timer.Stop()
	i.kill()
}

// produce writes records until working ends. The end of alive also abandons the current batch.
func (a *application) produce(alive, working context.Context, at endpoint) error {
	options := []kgo.Opt{
		kgo.ClientID(a.producer), kgo.DefaultProduceTopic(a.topic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
	}
	if a.transactional {
		options = append(options, kgo.TransactionalID(a.producer), kgo.TransactionTimeout(clientTimeout))
	}
	client, err := at.connect(alive, options...)
	if err != nil {
		return err
	}
	defer client.Close()
	unregister := context.AfterFunc(alive, client.Close) // fails the records in flight, which would be retried for ever
	defer unregister()

	due := 0.0
	last := time.Now()
	for round := 1; backoff.Sleep(working, produceInterval); round++ {
		due += min(time.Since(last), time.Second).Seconds() * a.rate // an outage is not followed by a burst
		last = time.Now()
		n := int(due)
		if n == 0 {
			continue
		}
		if a.transactional && round%abortEvery == 0 {
			if err = a.send(alive, client, records(0, 0, n), kgo.TryAbort); err != nil {
				return err
			}
		}

		first := a.ledger.reserve(n)
		if err = a.send(alive, client, records(a.run, first, n), kgo.TryCommit); err != nil {
			return err
		}
		a.ledger.acknowledged(first, n)
		due -= float64(n)
	}
	return nil
}

// records returns n records, starting with the number first.
func records(run int64, first, n int) (batch []*kgo.Record) {
	for number := first; number < first+n; number++ {
		value := fmt.Appendf(nil, `{"run":%d,"number":%d}`, run, number)
		batch = append(batch, &kgo.Record{Partition: int32(number % partitions), Value: value})
	}
	return batch
}

// numberOf returns the number of a record, or false if this demo has not written the record.
func (a *application) numberOf(record *kgo.Record) (int, bool) {
	var value payload
	err := json.Unmarshal(record.Value, &value)
	return value.Number, err == nil && value.Run == a.run && a.ledger.isReserved(value.Number)
}

// send writes a batch. If the application is transactional, the batch is one transaction with the given end.
func (a *application) send(
	ctx context.Context, client *kgo.Client, batch []*kgo.Record, end kgo.TransactionEndTry,
) error {
	if a.transactional {
		if err := client.BeginTransaction(); err != nil {
			return fmt.Errorf("failed to begin a transaction: %w", err)
		}
	}
	if err := client.ProduceSync(ctx, batch...).FirstErr(); err != nil {
		return fmt.Errorf("failed to produce: %w", err)
	}
	if a.transactional {
		if err := client.EndTransaction(ctx, end); err != nil {
			return fmt.Errorf("failed to end a transaction: %w", err)
		}
	}
	return nil
}

// consume reads as a member of the group until working ends. It then commits, unless alive has ended too.
func (a *application) consume(alive, working context.Context, at endpoint) error {
	client, err := at.connect(alive,
		kgo.ClientID(a.group),
		kgo.ConsumerGroup(a.group),
		kgo.ConsumeTopics(a.topic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.AutoCommitInterval(500*time.Millisecond),
		kgo.HeartbeatInterval(500*time.Millisecond),
		kgo.SessionTimeout(clientTimeout),
	)
	if err != nil {
		return err
	}
	defer client.Close()

	for working.Err() == nil {
		// The client recovers from fetch errors by itself. A long failure shows as a stalled application.
		for record := range client.PollFetches(working).RecordsAll() {
			if number, own := a.numberOf(record); own {
				a.ledger.consumed(number)
			}
		}
	}
	if err = client.CommitUncommittedOffsets(alive); err != nil {
		return fmt.Errorf("failed to commit the offsets of group %s: %w", a.group, err)
	}
	return nil
}

// audit reads the whole topic on a cluster, and tells the ledger which of the written records are there.
func (a *application) audit(ctx context.Context, at endpoint) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	copies := make([]int, a.ledger.writtenEnd()) // before the end offsets are read, because the producer may be running
	// With control records, the last offset of a partition always has a record.
	client, err := at.connect(ctx, kgo.ConsumeTopics(a.topic), kgo.KeepControlRecords())
	if err != nil {
		return err
	}
	defer client.Close()
	starts, startErr := kadm.NewClient(client).ListStartOffsets(ctx, a.topic)
	ends, endErr := kadm.NewClient(client).ListCommittedOffsets(ctx, a.topic)
	if err = errors.Join(startErr, endErr, starts.Error(), ends.Error()); err != nil {
		return fmt.Errorf("failed to list the offsets of topic %s on %s: %w", a.topic, at.name, err)
	}

	var trimmed [partitions]bool
	unread := map[int32]bool{}
	for partition := range int32(partitions) {
		start := starts[a.topic][partition].Offset
		trimmed[partition] = start > 0
		if start < ends[a.topic][partition].Offset {
			unread[partition] = true
		}
	}
	for len(unread) > 0 {
		fetches := client.PollFetches(ctx)
		if err = fetches.Err(); err != nil {
			return fmt.Errorf("failed to read topic %s on %s: %w", a.topic, at.name, err)
		}
		for record := range fetches.RecordsAll() {
			if number, own := a.numberOf(record); own && number < len(copies) {
				copies[number]++
			}
			if record.Offset+1 >= ends[a.topic][record.Partition].Offset {
				delete(unread, record.Partition)
			}
		}
	}
	a.ledger.audited(copies, trimmed)
	return nil
}
