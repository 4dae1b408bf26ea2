package groups

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
)

// DefaultTimeout is the default request timeout. It is below the brokers' default offsets.commit.timeout.ms, so that a
// coordinator that cannot replicate commits counts as unresponsive.
const DefaultTimeout = 4 * time.Second

// Client accesses the consumer groups of one cluster. Its methods must not be called concurrently.
type Client struct {
	wire    *wire.Client
	timeout time.Duration
	probes  sync.WaitGroup

	mu           sync.Mutex // guards the fields below
	conns        map[connKey]*wire.Conn
	coordinators map[string]int32 // broker ID by group
	unresponsive map[int32]error  // the timeout error of each broker that is being probed
	responsive   int32            // a broker that responded to the latest List; -1 if there is none
}

// connKey identifies one of the connections to a broker.
type connKey struct {
	broker int32
	index  int
}

// NewClient returns a client that waits up to timeout for each response. It opens no connections.
func NewClient(cfg cluster.Config, timeout time.Duration, log hclog.Logger) (*Client, error) {
	limits := wire.DefaultConfig()
	limits.RequestTimeout, limits.DialTimeout, limits.ProbeTimeout = timeout, timeout, timeout/2
	limits.RedialLimit = limits.RedialBackoff // the caller retries at its own interval
	client, err := wire.New(cfg, limits, log)
	if err != nil {
		return nil, err
	}
	return &Client{
		wire: client, timeout: timeout, responsive: -1,
		conns: map[connKey]*wire.Conn{}, coordinators: map[string]int32{}, unresponsive: map[int32]error{},
	}, nil
}

// Close closes all connections.
func (c *Client) Close() {
	c.wire.Close()
	c.probes.Wait()
	for _, conn := range c.conns {
		conn.Close()
	}
}

// conn returns an open connection. Only one goroutine at a time may ask for the same key.
func (c *Client) conn(ctx context.Context, key connKey) (*wire.Conn, error) {
	c.mu.Lock()
	conn, err := c.conns[key], c.unresponsive[key.broker]
	c.mu.Unlock()
	if err != nil || conn != nil && conn.Err() == nil {
		return conn, err
	}
	if conn, err = c.wire.Dial(ctx, key.broker); err != nil {
		return nil, c.observe(ctx, key.broker, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.conns[key] = conn
	return conn, nil
}

// observe returns err. If err is a timeout, observe marks the broker as unresponsive until it responds to a probe.
func (c *Client) observe(ctx context.Context, broker int32, err error) error {
	if !isTimeout(err) || ctx.Err() != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.unresponsive[broker] == nil {
		c.unresponsive[broker] = err
		c.probes.Go(func() { c.probe(context.WithoutCancel(ctx), broker) })
	}
	return err
}

// probe sends requests to a broker until one does not time out. Other errors are fast, so they delay no caller.
func (c *Client) probe(ctx context.Context, broker int32) {
	for {
		if _, err := c.wire.Request(ctx, broker, probeRequest()); !isTimeout(err) {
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

// call sends a request and returns its response.
func call[R kmsg.Response](ctx context.Context, conn *wire.Conn, req kmsg.Request) (R, error) {
	r, err := conn.Call(ctx, req)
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

// Topic describes the logs of a topic.
type Topic struct {
	ID   route.TopicID
	Logs []Log // by partition
	Err  error // set if the topic does not exist or may not be described
}

// Log holds the log start offset and the high watermark of a partition, or the reason why they are unknown.
type Log struct {
	Start, End route.Offset
	Err        error
}

// Topics returns an entry for each of the named topics.
func (c *Client) Topics(ctx context.Context, names []string) (map[string]Topic, error) {
	m, err := c.metadata(ctx, names)
	if err != nil {
		return nil, err
	}
	topics := make(map[string]Topic, len(names))
	leaders := map[route.Partition]int32{}
	for _, name := range names {
		described := m.Topics[name]
		topic := Topic{ID: described.ID, Logs: make([]Log, len(described.Partitions)), Err: described.Err}
		if topic.Err == nil && len(topic.Logs) == 0 {
			topic.Err = kerr.UnknownTopicOrPartition
		}
		topics[name] = topic
		for _, p := range described.Partitions {
			if int(p.Partition) < len(topic.Logs) {
				leaders[route.Partition{Topic: name, Partition: p.Partition}] = p.Leader
			}
		}
	}
	// The start is listed first. In the other order, retention could move the start past the listed end.
	for p, start := range c.listOffsets(ctx, leaders, wire.AtStart) {
		topics[p.Topic].Logs[p.Partition] = Log{Start: start.Offset, Err: start.Err}
	}
	for p, end := range c.listOffsets(ctx, leaders, wire.AtEnd) {
		if log := &topics[p.Topic].Logs[p.Partition]; log.Err == nil {
			log.End, log.Err = end.Offset, end.Err
		}
	}
	return topics, ctx.Err()
}

// listOffsets returns an entry for every partition. It sends no request to an unresponsive broker.
func (c *Client) listOffsets(ctx context.Context, leaders map[route.Partition]int32, at int64) map[route.Partition]wire.ListedOffset {
	out := make(map[route.Partition]wire.ListedOffset, len(leaders))
	reachable := make(map[route.Partition]int32, len(leaders))
	c.mu.Lock()
	for p, leader := range leaders {
		if err := c.unresponsive[leader]; err != nil {
			out[p] = wire.ListedOffset{Err: err}
		} else {
			reachable[p] = leader
		}
	}
	c.mu.Unlock()
	listed, _ := c.wire.ListOffsets(ctx, reachable, at, false) // each entry has its own error
	for p, one := range listed {
		out[p] = one
		_ = c.observe(ctx, reachable[p], one.Err)
	}
	return out
}

// Retention returns the offsets.retention.minutes of a broker that responded to the latest List. The principal needs
// DescribeConfigs on the cluster.
func (c *Client) Retention(ctx context.Context) (time.Duration, error) {
	const key = "offsets.retention.minutes"
	conn, err := c.conn(ctx, connKey{broker: c.responsive})
	if err != nil {
		return 0, err
	}
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: strconv.Itoa(int(c.responsive)), ConfigNames: []string{key},
	}}
	resp, err := call[*kmsg.DescribeConfigsResponse](ctx, conn, req)
	if err != nil {
		return 0, err
	}
	for _, resource := range resp.Resources {
		for i := range resource.Configs {
			if config := &resource.Configs[i]; config.Name == key && config.Value != nil {
				minutes, err := strconv.Atoi(*config.Value)
				return time.Duration(minutes) * time.Minute, err
			}
		}
	}
	return 0, fmt.Errorf("%s does not report %s", c.wire.Label(), key)
}

// probeRequest returns a request that needs no ACL and has a small response.
func probeRequest() kmsg.Request {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{}
	return req
}
