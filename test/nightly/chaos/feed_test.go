package chaos_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// entry is a record that the source has acknowledged.
type entry struct {
	offset      int64
	number      int
	incarnation int // how many times the topic had been recreated
}

// feed produces keyed, numbered records to a topic until end is called.
type feed struct {
	topic     string
	bootstrap []string
	rate      int  // records per second
	txn       bool // use transactions and abort every fourth
	tiny      bool // write one or two records per batch, so that the workers merge batches

	stop  context.CancelFunc
	ended chan struct{}

	mu sync.Mutex
	// ledger lists the acknowledged records of each partition, in order. It stays empty if the producer uses
	// transactions. It is guarded by mu.
	ledger      map[int32][]entry
	next        int   // guarded by mu; number of the next record
	incarnation int   // guarded by mu
	err         error // guarded by mu; the first produce error
	// storedAt has, for each partition, the time at which each record was acknowledged or its commit marker was seen.
	// open has the offsets of the acknowledged records of the current transaction. Both are guarded by mu.
	storedAt [partitions][]time.Time
	open     [partitions][]int64
}

// storedBefore returns the number of records that each source partition is known to have had at the given time.
func (f *feed) storedBefore(at time.Time) (counts [partitions]int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for p, times := range f.storedAt {
		n, _ := slices.BinarySearchFunc(times, at, time.Time.Compare)
		counts[p] = int64(n)
	}
	return counts
}

// start starts producing. It may be called again after the end method.
func (f *feed) start(ctx context.Context) {
	ctx, f.stop = context.WithCancel(context.WithoutCancel(ctx))
	f.ended = make(chan struct{})
	go func() { // the end method waits for this goroutine
		defer close(f.ended)
		for ctx.Err() == nil {
			if err := f.run(ctx); err != nil && !f.txn {
				f.fail(err)
				return
			} // if the coordinator fails, the next client with the same transactional ID aborts the open transaction
		}
	}()
}

func (f *feed) fail(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.err == nil {
		f.err = fmt.Errorf("write to %s: %w", f.topic, err)
	}
}

// end stops producing and waits until all records are acknowledged.
func (f *feed) end() error {
	f.stop()
	<-f.ended
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.err
}

const (
	stepInterval   = 200 * time.Millisecond
	tinyBatchBytes = 600 // enough for the largest record
	markerTimeout  = 2 * time.Second
)

// run produces groups of records with one client, until ctx is canceled or a group fails.
func (f *feed) run(ctx context.Context) error {
	options := []kgo.Opt{
		kgo.SeedBrokers(f.bootstrap...), kgo.DefaultProduceTopic(f.topic), kgo.AlwaysRetryEOF(), kgo.ProducerLinger(20 * time.Millisecond),
		kgo.ProducerBatchCompression([]kgo.CompressionCodec{kgo.Lz4Compression(), kgo.NoCompression(), kgo.ZstdCompression()}[f.number()%3]),
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.UnknownTopicRetries(-1),
		// A retry waits for new metadata. With the default of 5 s, a transaction on three brokers would often take that long.
		kgo.MetadataMinAge(100 * time.Millisecond),
	}
	if f.tiny {
		options = append(options, kgo.ProducerBatchMaxBytes(tinyBatchBytes), kgo.ProducerLinger(0))
	}
	if f.txn {
		options = append(options, kgo.TransactionalID("chaos-"+f.topic), kgo.TransactionTimeout(20*time.Second))
	}
	cl, err := kgo.NewClient(options...)
	if err != nil {
		return fmt.Errorf("create producer: %w", err)
	}
	defer cl.Close()
	// Always finish the current group of records. Otherwise a record could reach the source but be missing from the
	// list of expected records.
	whole := context.WithoutCancel(ctx)
	for n := 0; ctx.Err() == nil; n++ {
		started := time.Now()
		if err := f.produceStep(whole, cl, n); err != nil {
			return err
		}
		testkit.Sleep(ctx, stepInterval-time.Since(started))
	}
	return flush(whole, cl)
}

// flush waits until all records are acknowledged. It times out if the cluster no longer accepts writes.
func flush(ctx context.Context, cl *kgo.Client) error {
	ctx, cancel := context.WithTimeout(ctx, 2*testkit.Timeout)
	defer cancel()
	if err := cl.Flush(ctx); err != nil {
		return fmt.Errorf("%d records are not acknowledged: %w", cl.BufferedProduceRecords(), err)
	}
	return nil
}

func (f *feed) produceStep(ctx context.Context, cl *kgo.Client, n int) error {
	if !f.txn {
		f.write(ctx, cl)
		if n%10 != 9 {
			return nil
		}
		return flush(ctx, cl)
	}
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	if err := cl.BeginTransaction(); err != nil {
		return fmt.Errorf("begin transaction: %w", err)
	}
	f.write(ctx, cl)
	commit := n%4 != 3
	err := errors.Join(cl.Flush(ctx), cl.EndTransaction(ctx, kgo.TransactionEndTry(commit)))
	var stable kadm.ListedOffsets
	if err == nil && commit {
		// A successful commit does not prove that consumers will see the records. A restarted broker can omit the markers
		// (see kafkatest.Cluster.AbortHangingTransactions), and the records then commit or abort with the next transaction.
		// So only the records below the last stable offset count as stored.
		ctx, cancel := context.WithTimeout(ctx, markerTimeout)
		defer cancel()
		stable, _ = kafkatest.AwaitMarkers(ctx, cl, f.topic)
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	for p, offsets := range f.open {
		for _, offset := range offsets {
			if offset < stable[f.topic][int32(p)].Offset {
				f.storedAt[p] = append(f.storedAt[p], time.Now())
			}
		}
	}
	f.open = [partitions][]int64{}
	return err
}

// write produces one group of records asynchronously.
func (f *feed) write(ctx context.Context, cl *kgo.Client) {
	f.mu.Lock()
	first, incarnation := f.next, f.incarnation
	count := max(1, f.rate*int(stepInterval/time.Millisecond)/1000)
	f.next += count
	f.mu.Unlock()
	for i := range count {
		number := first + i
		value := make([]byte, 12+rand.IntN(400))
		copy(value, fmt.Sprintf("%012d", number))
		cl.Produce(ctx, &kgo.Record{Key: strconv.AppendInt([]byte("key-"), int64(number%97), 10), Value: value}, func(r *kgo.Record, err error) {
			switch {
			case f.txn:
				f.mu.Lock()
				if err == nil && ctx.Err() == nil { // a late acknowledgement must not count for the next transaction
					f.open[r.Partition] = append(f.open[r.Partition], r.Offset)
				}
				f.mu.Unlock()
			case err != nil:
				f.fail(err)
			default:
				f.mu.Lock()
				f.storedAt[r.Partition] = append(f.storedAt[r.Partition], time.Now())
				f.ledger[r.Partition] = append(f.ledger[r.Partition], entry{r.Offset, number, incarnation})
				f.mu.Unlock()
			}
		})
	}
}

func (f *feed) number() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.next
}
