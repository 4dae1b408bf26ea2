package groups

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
)

// DefaultTimeout is the request timeout of group sync. It is below the brokers' default offsets.commit.timeout.ms, so
// that a coordinator that cannot replicate commits counts as unresponsive.
const DefaultTimeout = 4 * time.Second

// Client accesses the consumer groups of one cluster. It is safe for concurrent use.
type Client struct {
	wire    *wire.Client
	timeout time.Duration
	probes  sync.WaitGroup

	mu           sync.Mutex // guards the fields below
	closed       bool
	idle         map[int32][]*wire.Conn // by broker ID: the connections that no call is using
	coordinators map[string]int32       // broker ID by group, for Describe, Fetch and Commit
	unresponsive map[int32]error        // the timeout error of each broker that is being probed
	sampled      map[string]*placement  // by topic: where the samples of the latest complete listing were described
	responsive   int32                  // a broker that responded to the latest ListGroups request; -1 if there is none
}

// NewClient returns a client that waits up to timeout for each response. It opens no connections.
func NewClient(cfg cluster.Config, timeout time.Duration, log hclog.Logger) (*Client, error) {
	return newWithLimits(cfg, wire.DefaultConfig(), timeout, log)
}

// NewUnboundClient returns a client with DefaultTimeout that accepts any cluster ID.
func NewUnboundClient(cfg cluster.Config, log hclog.Logger) (*Client, error) {
	limits := wire.DefaultConfig()
	limits.AnyCluster = true
	return newWithLimits(cfg, limits, DefaultTimeout, log)
}

func newWithLimits(cfg cluster.Config, limits wire.Config, timeout time.Duration, log hclog.Logger) (*Client, error) {
	limits.RequestTimeout = timeout
	limits.DialTimeout = timeout
	limits.ProbeTimeout = timeout / 2
	limits.RedialLimit = limits.RedialBackoff // the caller retries at its own interval
	client, err := wire.New(cfg, limits, log)
	if err != nil {
		return nil, err
	}
	return &Client{
		wire:         client,
		timeout:      timeout,
		responsive:   -1,
		idle:         map[int32][]*wire.Conn{},
		coordinators: map[string]int32{},
		unresponsive: map[int32]error{},
		sampled:      map[string]*placement{},
	}, nil
}

// Bind is wire.Client.Bind.
func (c *Client) Bind(id string) { c.wire.Bind(id) }

// Close closes the idle connections. A connection that is in use is closed when its call returns.
func (c *Client) Close() {
	c.wire.Close()
	c.mu.Lock()
	idle := c.idle
	c.closed = true
	c.idle = map[int32][]*wire.Conn{}
	c.mu.Unlock()
	c.probes.Wait()
	for _, conns := range idle {
		for _, conn := range conns {
			conn.Close()
		}
	}
}

// acquire returns a connection that no other call is using. The caller must pass it to release.
func (c *Client) acquire(ctx context.Context, broker int32) (*wire.Conn, error) {
	c.mu.Lock()
	err := c.unresponsive[broker]
	idle := c.idle[broker]
	idle = slices.DeleteFunc(idle, func(conn *wire.Conn) bool { return conn.Err() != nil })
	var conn *wire.Conn
	if last := len(idle) - 1; err == nil && last >= 0 {
		conn = idle[last]
		idle = idle[:last]
	}
	c.idle[broker] = idle
	c.mu.Unlock()
	if conn != nil || err != nil {
		return conn, err
	}
	conn, err = c.wire.Dial(ctx, broker)
	return conn, c.observe(ctx, broker, err)
}

// release keeps a connection for the next call. It closes a connection that still has the request of a canceled call
// in flight, because the next call would wait for that request. conn may be nil.
func (c *Client) release(broker int32, conn *wire.Conn) {
	if conn == nil {
		return
	}
	c.mu.Lock()
	keep := !c.closed && conn.OldestWait() == 0 && len(c.idle[broker]) < commitConnections
	if keep {
		c.idle[broker] = append(c.idle[broker], conn)
	}
	c.mu.Unlock()
	if !keep {
		conn.Close()
	}
}

// observe returns err. If err is a timeout, observe marks the broker as unresponsive until it responds to a probe. It
// also closes the broker's idle connections. After a network failure, each of them would delay one more call.
func (c *Client) observe(ctx context.Context, broker int32, err error) error {
	if !isTimeout(err) || ctx.Err() != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.unresponsive[broker] == nil && !c.closed {
		c.unresponsive[broker] = err
		for _, conn := range c.idle[broker] {
			conn.Abort()
		}
		c.probes.Go(func() { c.probe(context.WithoutCancel(ctx), broker) })
	}
	return err
}

// probe sends requests to a broker until one does not time out. Other errors are fast, so they delay no caller.
func (c *Client) probe(ctx context.Context, broker int32) {
	for {
		// ApiVersions needs no ACL and has a small response.
		req := &kmsg.ApiVersionsRequest{ClientSoftwareName: "causeway", ClientSoftwareVersion: "1"}
		if _, err := c.wire.Request(ctx, broker, req); !isTimeout(err) {
			break
		}
		backoff.Sleep(ctx, probePause)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.unresponsive, broker)
}

// probePause prevents a busy loop while the wire client returns the cached error of its last connection attempt.
const probePause = 100 * time.Millisecond

func isTimeout(err error) bool {
	timeout, ok := errors.AsType[interface {
		error
		Timeout() bool
	}](err)
	return ok && timeout.Timeout()
}

// caller is a *wire.Conn or an anyBroker.
type caller interface {
	Call(ctx context.Context, req kmsg.Request) (kmsg.Response, error)
}

// anyBroker sends a request to the first broker that responds.
type anyBroker struct{ client *wire.Client }

// Call implements caller.
func (a anyBroker) Call(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return a.client.Request(ctx, -1, req)
}

// call sends a request and returns its response.
func call[R kmsg.Response](ctx context.Context, to caller, req kmsg.Request) (R, error) {
	r, err := to.Call(ctx, req)
	resp, _ := r.(R) // the response type follows from the request type
	return resp, err
}

// metadata is like wire.Client.Metadata, but limits the time for all brokers together. Without topics, it returns
// only the brokers.
func (c *Client) metadata(ctx context.Context, topics []string) (*wire.Metadata, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*c.timeout)
	defer cancel()
	if len(topics) == 0 {
		return c.wire.Brokers(ctx)
	}
	return c.wire.Metadata(ctx, topics...)
}

// Identify returns the identity of the cluster, with the named topics.
func (c *Client) Identify(ctx context.Context, topics []string) (route.ClusterIdentity, error) {
	m, err := c.metadata(ctx, topics)
	if err != nil {
		return route.ClusterIdentity{}, err
	}
	return m.Identity(), nil
}

// Topic describes the logs of a topic.
type Topic struct {
	ID   route.TopicID
	Logs []wire.LogOffsets // by partition; without the last stable offsets
	Err  error             // set if the topic does not exist or may not be described
}

// Topics returns an entry for each of the named topics. It sends no request to an unresponsive broker.
func (c *Client) Topics(ctx context.Context, names []string) (map[string]Topic, error) {
	metadata, err := c.metadata(ctx, names)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	unresponsive := maps.Clone(c.unresponsive)
	c.mu.Unlock()
	logs := c.wire.LogRanges(ctx, metadata.Topics, func(broker int32) error { return unresponsive[broker] })

	topics := make(map[string]Topic, len(names))
	for _, name := range names {
		described := metadata.Topics[name]
		topic := Topic{ID: described.ID, Logs: logs[name], Err: described.Err}
		if topic.Err == nil && len(topic.Logs) == 0 {
			topic.Err = kerr.UnknownTopicOrPartition
		}
		for n, log := range topic.Logs {
			if leader := described.Partitions[n].Leader; log.Err != nil && unresponsive[leader] == nil {
				_ = c.observe(ctx, leader, log.Err)
			}
		}
		topics[name] = topic
	}
	return topics, ctx.Err()
}

// removeUnresponsive removes the partitions whose leader is unresponsive from leaders, and returns the errors of those
// leaders.
func (c *Client) removeUnresponsive(leaders map[route.Partition]int32) map[route.Partition]error {
	c.mu.Lock()
	defer c.mu.Unlock()
	removed := map[route.Partition]error{}
	for p, leader := range leaders {
		if err := c.unresponsive[leader]; err != nil {
			removed[p] = err
			delete(leaders, p)
		}
	}
	return removed
}

// TopicNames returns the sorted names of all topics that the principal may describe.
func (c *Client) TopicNames(ctx context.Context) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*c.timeout)
	defer cancel()
	m, err := c.wire.Metadata(ctx)
	if err != nil {
		return nil, err
	}
	return slices.Sorted(maps.Keys(m.Topics)), nil
}

// Producers returns the IDs of the idempotent producers that have recently written each topic, and the errors that a
// retry may fix. A topic has no IDs and no error if the brokers are older than Kafka 2.8, or if the principal may not
// read it.
func (c *Client) Producers(ctx context.Context, topics []string) (ids map[string][]int64, failed map[string]error) {
	ids = map[string][]int64{}
	failed = map[string]error{}
	m, err := c.metadata(ctx, topics)
	if err != nil {
		for _, topic := range topics {
			failed[topic] = err
		}
		return ids, failed
	}

	leaders := m.Leaders(topics)
	for p, err := range c.removeUnresponsive(leaders) {
		failed[p.Topic] = err
	}
	for p, producers := range c.wire.ActiveProducers(ctx, leaders) {
		err := producers.Err
		if err != nil && !errors.Is(err, wire.ErrUnsupported) && errclass.Of(err) != errclass.Authorization {
			failed[p.Topic] = err
		}
		for _, producer := range producers.Active {
			// An ID without records in these epochs belongs to a mirror's abort markers, which unrelated topics share.
			if producer.LastSequence >= 0 || producer.Epoch != 0 && producer.Epoch != wire.FenceEpoch {
				ids[p.Topic] = append(ids[p.Topic], producer.ID)
			}
		}
	}
	return ids, failed
}

// Retention returns the offsets.retention.minutes of a broker that responded to the latest List. It returns 0 if the
// principal lacks DescribeConfigs on the cluster.
func (c *Client) Retention(ctx context.Context) (time.Duration, error) {
	c.mu.Lock()
	broker := c.responsive
	c.mu.Unlock()
	conn, err := c.acquire(ctx, broker)
	if err != nil {
		return 0, err
	}
	defer c.release(broker, conn)
	minutes, err := conn.BrokerConfig(ctx, "offsets.retention.minutes")
	return time.Duration(minutes) * time.Minute, err
}
