package statelog

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kv"
)

// Config describes a state topic.
type Config struct {
	Cluster cluster.Config
	Topic   string
	// ReplicationFactor is used if the topic must be created. 0 selects three replicas, or one for each broker of a
	// smaller cluster.
	ReplicationFactor int
	// TopicConfigs override the configs with which the topic is created.
	TopicConfigs map[string]string
	// Timeout limits each round trip to the topic.
	Timeout time.Duration
	// InspectInterval is how often the identity and the configs of the topic are checked.
	InspectInterval time.Duration
}

// DefaultConfig returns a configuration without a cluster and a topic.
func DefaultConfig() Config {
	return Config{Timeout: 30 * time.Second, InspectInterval: 3 * time.Second}
}

// Log is one process's connection to a state topic. It implements kv.Store.
type Log struct {
	cfg     Config
	log     hclog.Logger
	client  *kgo.Client
	admin   *cluster.Admin
	stop    func()
	running sync.WaitGroup
	topicID kadm.TopicID // used only by prepare and then by inspect; zero before Kafka 2.8

	mu     sync.Mutex
	table  *table
	writer writer
	// pending holds the versioned writes of this process that wait to be read back, and whether they were accepted.
	pending  map[proposal]bool
	watches  map[*watch]bool
	position int64 // the offset of the next record to read
	gaps     int   // how often the reader has skipped offsets that the log cleaner had removed
	// complete is false from a gap until the reader has reached the high watermark. In between, the table may lack a
	// key, because the record that replaced the removed one is still ahead.
	complete bool
	prepared bool             // the topic exists and has safe configs
	problem  error            // the latest failure; nil after a successful round trip
	damage   error            // permanent: the topic was deleted or truncated
	unusable error            // the result of the latest inspection
	foreign  map[string]error // by Kafka record key: foreign records that have no tombstone yet
	progress chan struct{}    // closed and replaced whenever one of the fields above changes
	barrier  *barrier         // the round trip that new callers of sync share; it has not started yet
	syncing  sync.Mutex       // held during the round trip of a barrier
}

var _ kv.Store = (*Log)(nil)

// proposal identifies a versioned write.
type proposal struct {
	slot    string
	version int64
}

// Open starts to read a state topic, and creates the topic if it is missing. It does not wait for the cluster. The
// caller must call Close.
func Open(ctx context.Context, cfg Config, log hclog.Logger) (*Log, error) {
	client, err := clients.NewFranz(cfg.Cluster, "state",
		kgo.DefaultProduceTopic(cfg.Topic), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.SnappyCompression()), // each LZ4 writer would keep 8 MiB of buffers
		kgo.MaxBufferedRecords(maxBuffered),
		kgo.RecordDeliveryTimeout(max(cfg.Timeout, time.Second)), kgo.MetadataMinAge(100*time.Millisecond),
		kgo.ConsumeResetOffset(kgo.NoResetOffset()), kgo.KeepRetryableFetchErrors(), kgo.FetchMaxPartitionBytes(16<<20))
	if err != nil {
		return nil, fmt.Errorf("state topic %s: %w", cfg.Topic, err)
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	l := &Log{
		cfg: cfg, log: log, client: client, admin: cluster.NewAdmin(cfg.Cluster, log), stop: cancel, table: newTable(),
		writer:  writer{owned: map[string]record{}, newSlot: func() string { return rand.Text()[:slotLength] }},
		pending: map[proposal]bool{}, watches: map[*watch]bool{}, foreign: map[string]error{}, progress: make(chan struct{}),
	}
	l.admin.SetBootstrapTopic(cfg.Topic)
	l.running.Go(func() { l.read(ctx) })
	return l, nil
}

const (
	slotLength  = 16        // base32 characters, or 80 random bits
	maxBuffered = 1_000_000 // records that may wait for the broker
)

// Close stops reading and closes the connections. It may be called more than once.
func (l *Log) Close() error {
	l.stop()
	l.update(func() { l.damage = fmt.Errorf("%w: the connection is closed", kv.ErrUnavailable) })
	l.client.Close()
	l.running.Wait()
	_ = l.admin.Close() // nothing is buffered
	return nil
}

// String names the topic and its cluster for an operator.
func (l *Log) String() string { return "topic " + l.cfg.Topic + " on " + l.cfg.Cluster.Label() }

// Problem implements kv.Store.
func (l *Log) Problem() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.damageLocked(); err != nil || l.problem == nil {
		return err
	}
	return l.unavailable(l.problem)
}

func (l *Log) damageLocked() error {
	if l.damage == nil && l.complete {
		for _, err := range l.foreign {
			return err
		}
	}
	return cmp.Or(l.damage, l.unusable)
}

func (l *Log) unavailable(cause error) error {
	return fmt.Errorf("%w: %s: %w", kv.ErrUnavailable, l, cause)
}

// update changes the state under the lock, and wakes all waiting calls.
func (l *Log) update(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change()
	close(l.progress)
	l.progress = make(chan struct{})
}

// await waits until done returns true, for at most Config.Timeout. done is called with the lock held.
func (l *Log) await(ctx context.Context, done func() bool) error {
	timeout := time.NewTimer(l.cfg.Timeout)
	defer timeout.Stop()
	for {
		l.mu.Lock()
		err, progress, problem := l.damageLocked(), l.progress, l.problem
		finished := err != nil || done()
		l.mu.Unlock()
		if finished {
			return err
		}
		select {
		case <-progress:
		case <-ctx.Done():
			return ctx.Err()
		case <-timeout.C:
			if problem == nil {
				problem = fmt.Errorf("no response within %s", l.cfg.Timeout)
				l.update(func() { l.problem = problem })
			}
			return l.unavailable(problem)
		}
	}
}
