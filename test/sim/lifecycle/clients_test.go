package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"
)

// The IDs of the clients that run through the gateways.
const (
	clientPrefix        = "running"
	fastClient          = clientPrefix + "-fast" // an idempotent producer with several batches in flight
	slowClient          = clientPrefix + "-slow" // an idempotent producer that waits for each response
	transactionalClient = clientPrefix + "-transactional"
	memberClient        = clientPrefix + "-member"
	assignedClient      = clientPrefix + "-assigned" // it runs only with identical offsets
	memberGroup         = "g-running"
)

var clientNames = []string{fastClient, slowClient, transactionalClient, memberClient, assignedClient}

// The producers write rarely, except at the start of a cutover command and of each phase. That keeps the logs short.
const (
	slowInterval = 2 * time.Second
	fastInterval = 40 * time.Millisecond
	burstTime    = time.Second
)

// message is a record of a running client.
type message struct {
	partitionID

	producer     string
	number       int // rises in the order of the calls to Produce
	sent, ended  time.Time
	acknowledged bool       // for a transaction: committed
	aborted      bool       // the producer has never tried to commit it
	transaction  []*message // all its records
	reads        map[string]int

	stranded  bool // a cutover has left it on the old cluster
	unplanned bool // it was in flight during a failover
	exposed   bool // a delayed EndTxn request of an earlier transaction may have ended its transaction
}

func (m *message) String() string { return fmt.Sprint(m.producer, "-", m.number) }

// storedMessage is a message as the oracle has read it from a cluster.
type storedMessage struct {
	*message

	offset int64
}

// runningClients use the gateways from the start of a run until its end.
type runningClients struct {
	topics               []*topic
	partitions           []partitionID
	producers, consumers []string
	cancel               map[string]context.CancelFunc
	running              sync.WaitGroup

	mu        sync.Mutex // also guards the messages
	messages  []*message
	byValue   map[string]*message
	idle      bool
	burstEnd  time.Time
	wake      chan struct{}        // closed and replaced at the start of a burst
	instances []context.CancelFunc // each ends one kgo.Client
	lastError map[string]error
	failures  map[string]string // the details of the violations that a client has seen, by class
}

func (c *runningClients) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

func (c *runningClients) fail(class, format string, args ...any) {
	c.locked(func() { c.failures[class] = fmt.Sprintf(format, args...) })
}

func (c *runningClients) find(value []byte) (m *message) {
	if c != nil {
		c.locked(func() { m = c.byValue[string(value)] })
	}
	return m
}

func (w *world) startClients() {
	c := &runningClients{
		topics: w.topics[:1], producers: []string{fastClient, slowClient}, consumers: []string{memberClient}, cancel: map[string]context.CancelFunc{},
		byValue: map[string]*message{}, wake: make(chan struct{}), lastError: map[string]error{}, failures: map[string]string{},
	}
	w.clients = c
	if w.has("both-topics") {
		c.topics = w.topics[:2]
	}
	w.tap.clients.Store(c)
	var names []string
	for _, t := range c.topics {
		names, t.transactional = append(names, t.name), w.has("transactions")
		for i := range t.on[t.active].partitions {
			c.partitions = append(c.partitions, partitionID{t.name, i})
		}
	}
	start := func(name string, run func(context.Context, string, *kgo.Client), more ...kgo.Opt) {
		ctx, cancel := context.WithCancel(context.Background())
		c.cancel[name] = cancel
		all := append(w.clientOptions(name), more...)
		c.running.Go(func() {
			for ctx.Err() == nil { // run returns early after a restart, and if the transactional producer initializes again
				client, err := kgo.NewClient(all...)
				if err != nil {
					c.fail("client-config", "%s: %v", name, err)
					return
				}
				instance, end := context.WithCancel(ctx)
				c.locked(func() { c.instances = append(c.instances, end) })
				run(instance, name, client)
				client.CloseAllowingRebalance()
			}
		})
	}
	if w.has("hostile-client") {
		w.startHostileClient()
	}
	start(fastClient, c.produce)
	start(slowClient, c.produce)
	start(memberClient, c.consume, append(w.memberOptions(), kgo.ConsumeTopics(names...))...)
	if w.has("transactions") {
		c.producers = append(c.producers, transactionalClient)
		start(transactionalClient, c.transact, kgo.TransactionalID(transactionalClient), kgo.TransactionTimeout(15*time.Second))
	}
	c.consumers = append(c.consumers, assignedClient) // it keeps its position, so it notices different offsets
	start(assignedClient, c.consume, kgo.ConsumeTopics(names...))
}

func (w *world) clientOptions(name string) []kgo.Opt {
	all := []kgo.Opt{
		kgo.SeedBrokers(net.JoinHostPort(gatewayService, bootstrapPort)), kgo.Dialer(w.clientDialer(name)), kgo.ClientID(name),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.MetadataMinAge(time.Second), kgo.DisableClientMetrics(),
	}
	if w.has("old-clients") { // no topic IDs in Produce, and transactions with AddPartitionsToTxn
		all = append(all, kgo.MaxVersions(kversion.V3_7_0()))
	}
	if *showLogs {
		all = append(all, kgo.WithLogger(kgo.BasicLogger(os.Stdout, kgo.LogLevelInfo, func() string {
			return fmt.Sprintf("%8.3f %s ", time.Since(w.start).Seconds(), name)
		})))
	}
	return all
}

func (w *world) memberOptions() []kgo.Opt {
	all := []kgo.Opt{
		kgo.ConsumerGroup(memberGroup), kgo.HeartbeatInterval(time.Second), kgo.AutoCommitMarks(), kgo.BlockRebalanceOnPoll(),
		kgo.OnPartitionsRevoked(func(ctx context.Context, client *kgo.Client, _ map[string][]int32) {
			_ = client.CommitMarkedOffsets(ctx) // the member then repeats records, which the oracle sees
		}),
		kgo.OnPartitionsLost(func(context.Context, *kgo.Client, map[string][]int32) {}),
	}
	switch {
	case w.has("kip-848") && !w.has("old-clients"):
		all = append(all, kgo.ServerSideBalancer())
	case w.has("eager"):
		all = append(all, kgo.Balancers(kgo.RangeBalancer()))
	}
	return all
}

// restart replaces each client with a new instance.
func (c *runningClients) restart() {
	c.locked(func() {
		for _, end := range c.instances {
			end()
		}
		c.instances = nil
	})
}

func (c *runningClients) stop() {
	for _, cancel := range c.cancel {
		cancel()
	}
	c.running.Wait()
}

func (c *runningClients) burst() {
	c.locked(func() {
		close(c.wake)
		c.burstEnd, c.wake = time.Now().Add(burstTime), make(chan struct{})
	})
}

func (c *runningClients) setIdle(idle bool) (before bool) {
	c.locked(func() { before, c.idle = c.idle, idle })
	return before
}

// pace waits until the next record is due. It returns false at the end of the run.
func (c *runningClients) pace(ctx context.Context) bool {
	for idle := true; idle; {
		c.mu.Lock()
		interval, wake := slowInterval, c.wake
		if time.Now().Before(c.burstEnd) {
			interval = fastInterval
		}
		c.mu.Unlock()
		select {
		case <-ctx.Done():
			return false
		case <-wake:
		case <-time.After(interval):
		}
		c.locked(func() { idle = c.idle })
	}
	return true
}

func (c *runningClients) newMessage(producer string, turn int) (*message, *kgo.Record) {
	c.mu.Lock()
	defer c.mu.Unlock()
	m := &message{
		partitionID: c.partitions[turn%len(c.partitions)], producer: producer, number: len(c.messages), sent: time.Now(),
		aborted: producer == transactionalClient, reads: map[string]int{},
	}
	c.messages, c.byValue[m.String()] = append(c.messages, m), m
	return m, &kgo.Record{Topic: m.topic, Partition: int32(m.partition), Value: []byte(m.String())}
}

func (c *runningClients) end(err error, messages ...*message) {
	c.locked(func() {
		for _, m := range messages {
			m.ended, m.acknowledged = time.Now(), err == nil && !m.aborted
			if err != nil {
				c.lastError[m.producer] = err
			}
		}
	})
}

// produce has no delivery timeout, so no fault explains an error.
func (c *runningClients) produce(ctx context.Context, name string, client *kgo.Client) {
	for turn := 0; c.pace(ctx); turn++ {
		m, r := c.newMessage(name, turn)
		client.Produce(ctx, r, func(_ *kgo.Record, err error) {
			c.end(err, m)
			if err != nil && ctx.Err() == nil {
				c.fail("producer-error", "%v has failed: %v", m, err)
			}
		})
		if name == slowClient || client.BufferedProduceRecords() > 20 {
			_ = client.Flush(ctx) // it fails only at the end of the run
		}
	}
}

// transact writes transactions of three batches, and aborts every fifth. It returns after a fatal error.
func (c *runningClients) transact(ctx context.Context, name string, client *kgo.Client) {
	for turn := 1; c.pace(ctx); turn++ {
		err := client.BeginTransaction()
		if err != nil {
			c.locked(func() { c.lastError[name] = err })
			return
		}
		var all []*message
		for i := 0; i < 3 && err == nil; i++ {
			m, r := c.newMessage(name, turn+i)
			result := make(chan error, 1)
			client.Produce(ctx, r, func(_ *kgo.Record, err error) { result <- err })
			select {
			case err = <-result:
			case <-ctx.Done(): // ProduceSync would wait for a batch that is in flight
				return
			}
			all = append(all, m)
			time.Sleep(fastInterval)
		}
		commit := err == nil && turn%5 != 0
		c.locked(func() {
			for _, m := range all {
				m.transaction, m.aborted = all, !commit
			}
		})
		endErr := client.EndTransaction(ctx, kgo.TransactionEndTry(commit))
		c.end(errors.Join(err, endErr), all...)
		if endErr != nil && client.EndTransaction(ctx, kgo.TryAbort) != nil {
			return
		}
	}
}

func (c *runningClients) consume(ctx context.Context, name string, client *kgo.Client) {
	for ctx.Err() == nil {
		fetches := client.PollFetches(ctx)
		c.locked(func() {
			fetches.EachError(func(_ string, _ int32, err error) { c.lastError[name] = err })
			for r := range fetches.RecordsAll() {
				if m := c.byValue[string(r.Value)]; m != nil {
					m.reads[name]++
				}
			}
		})
		client.MarkCommitRecords(fetches.Records()...)
		client.AllowRebalance()
		if fetches.Err() != nil {
			time.Sleep(100 * time.Millisecond)
		}
	}
}
