package wire

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// dial connects to addr and completes the TLS handshake, version negotiation and authentication. Errors are of type
// *LinkError.
func (c *Client) dial(ctx context.Context, broker int32, addr string, timeout time.Duration) (*Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	link := func(op string, err error) error {
		return &LinkError{Op: op, Cluster: c.cluster.Label(), Broker: broker, Addr: addr, Err: err}
	}
	nc, err := c.cluster.Dial(ctx, addr)
	if err != nil {
		return nil, link(opConnect, err)
	}

	identity := c.cluster.Identity() // the client certificate may have been replaced since the last connection
	c.identity.Store(&identity)
	conn := newConn(ctx, nc, broker, addr, c)
	if err = c.setUp(ctx, conn); err != nil {
		conn.Close()
		if _, ok := errors.AsType[*LinkError](err); ok {
			return nil, err
		}
		return nil, link(opConnect, err)
	}
	if conn.watched != nil {
		conn.watched.SetOwner(conn) // not earlier, because a keepalive request would break the login
	}
	return conn, nil
}

// setUp negotiates the API versions of a new connection, logs in, and verifies the cluster ID.
func (c *Client) setUp(ctx context.Context, conn *Conn) error {
	if err := conn.negotiate(ctx); err != nil {
		return err
	}
	if err := c.authenticate(ctx, conn); err != nil {
		return err
	}
	return c.verifyCluster(ctx, conn)
}

// verifyCluster checks that the broker has the cluster ID that the client expects. An address can be
// reassigned to another cluster, which would accept batches for a topic with the same name. The check is skipped for
// brokers before Kafka 2.8, which do not support DescribeCluster.
func (c *Client) verifyCluster(ctx context.Context, conn *Conn) error {
	req := kmsg.NewPtrDescribeClusterRequest()
	c.mu.Lock()
	known := c.id != ""
	c.mu.Unlock()
	if !known || conn.MaxVersion(req.Key()) < 0 {
		return nil
	}

	r, err := conn.Call(ctx, req)
	if err != nil {
		return err
	}
	resp, ok := r.(*kmsg.DescribeClusterResponse)
	if !ok {
		panic("BUG: unexpected response type for DescribeCluster")
	}
	if resp.ErrorCode != 0 {
		return nil // a rejected request is no evidence of a different cluster
	}
	return c.checkClusterID(&resp.ClusterID)
}
