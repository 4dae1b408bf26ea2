package demo

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"syscall"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/kafka/embedded"
)

// The applications start on sjc1, and dca1 starts as the standby.
const sjc1, dca1 = "sjc1", "dca1"

const (
	brokers    = 3
	partitions = 3 // of each topic
)

// errSharedEpoch is the reason why the demo rejects offset resets on embedded clusters. A reset bumps the producer
// epoch of one partition. kfake tracks one epoch per producer, so it would then reject the batches for all other
// partitions. Kafka brokers track the epoch per partition.
var errSharedEpoch = errors.New("offsets cannot be reset in this demo: " +
	"the embedded clusters track one epoch per producer, so a reset would halt all other partitions; " +
	"try resets with real Kafka clusters")

// cluster is a Kafka cluster in this process. To its clients, it can stop and start again. In between, it keeps its data
// and its ports, and resets every connection.
type cluster struct {
	name      string
	kafka     *kfake.Cluster
	bootstrap []string

	mu       sync.Mutex
	stopped  bool
	accepted map[*acceptedConn]bool
	ofMirror map[string]bool // the client addresses of the mirror's connections
}

// startCluster starts a cluster that stores its data in dir, or in memory if dir is empty. The caller must close it.
func startCluster(ctx context.Context, name, dir string) (*cluster, error) {
	c := &cluster{name: name, accepted: map[*acceptedConn]bool{}, ofMirror: map[string]bool{}}
	listen := func(network, address string) (net.Listener, error) {
		listener, err := new(net.ListenConfig).Listen(ctx, network, address)
		return brokerListener{Listener: listener, cluster: c}, err
	}
	options := []kfake.Opt{kfake.NumBrokers(brokers), kfake.ClusterID("demo-" + name), kfake.ListenFn(listen)}
	if dir != "" {
		options = append(options, kfake.DataDir(filepath.Join(dir, name)))
	}

	var err error
	c.kafka, err = embedded.NewCluster(ctx, options...)
	if err != nil {
		return nil, fmt.Errorf("failed to start cluster %s: %w", name, err)
	}
	c.bootstrap = c.kafka.ListenAddrs()
	return c, nil
}

func (c *cluster) close() { c.kafka.Close() }

func (c *cluster) createTopic(name string, configs map[string]string) error {
	if c.kafka.TopicInfo(name) != nil {
		return nil // an earlier demo in the same directory has created it
	}
	if err := c.kafka.CreateTopic(name, partitions, configs); err != nil {
		return fmt.Errorf("failed to create topic %s on %s: %w", name, c.name, err)
	}
	return nil
}

// endpoint returns how the demo's own clients reach the cluster.
func (c *cluster) endpoint() endpoint {
	return endpoint{name: c.name, options: []kgo.Opt{kgo.SeedBrokers(c.bootstrap...)}}
}

// dialForMirror opens a connection of the mirror to any address. If the cluster is stopped, it refuses the connection, as
// the host of a dead broker does. The mirror would report a reset connection as a possible TLS mismatch.
func (c *cluster) dialForMirror(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if !slices.Contains(c.bootstrap, address) {
		return conn, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stopped {
		if err == nil {
			reset(conn)
		}
		return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.ECONNREFUSED}
	}
	if err == nil {
		c.ofMirror[conn.LocalAddr().String()] = true
	}
	return conn, err
}

func (c *cluster) isRunning() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.stopped
}

// disconnectMirror accepts no more connections, and closes those of the mirror.
func (c *cluster) disconnectMirror() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopped = true
	for conn := range c.accepted {
		if c.ofMirror[conn.RemoteAddr().String()] {
			reset(conn.Conn)
		}
	}
}

// stop accepts no more connections, and closes all.
func (c *cluster) stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopped = true
	for conn := range c.accepted {
		reset(conn.Conn)
	}
}

func (c *cluster) start() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopped = false
}

// admit registers a new connection. It returns false if the cluster is stopped.
func (c *cluster) admit(conn *acceptedConn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.stopped {
		c.accepted[conn] = true
	}
	return !c.stopped
}

func (c *cluster) forget(conn *acceptedConn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.accepted, conn)
	delete(c.ofMirror, conn.RemoteAddr().String())
}

// reset closes a connection with a TCP reset.
func reset(conn net.Conn) {
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0) // fails only if the connection is closed
	}
	_ = conn.Close()
}

// brokerListener is the port of one broker. It stays open while the cluster is stopped, because another program could
// take a free port.
type brokerListener struct {
	net.Listener

	cluster *cluster
}

// Accept implements net.Listener.
func (l brokerListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		accepted := &acceptedConn{Conn: conn, cluster: l.cluster}
		if l.cluster.admit(accepted) {
			return accepted, nil
		}
		reset(conn)
	}
}

// acceptedConn is a broker's end of a connection.
type acceptedConn struct {
	net.Conn

	cluster *cluster
}

// Close implements net.Conn.
func (c *acceptedConn) Close() error {
	c.cluster.forget(c)
	return c.Conn.Close()
}
