package brokers

import (
	"cmp"
	"context"
	"hash/crc32"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/test/kit/simulation"
)

const (
	// Count is the number of brokers. Their IDs start at 0.
	Count = 3
	// SessionTimeout is the time for which a lost broker stays registered. It is the default of zookeeper.session.timeout.ms.
	SessionTimeout = 18 * time.Second
	// LoadTime is the time that a new coordinator needs to load its groups and transactions.
	LoadTime = 2 * time.Second
)

// Config describes a cluster.
type Config struct {
	Network   *simulation.Network
	Host      string        // the host of all brokers, so that a fault of its links affects the whole cluster
	Addresses [Count]string // by broker ID

	// Dial connects to the backend, whose only broker has the ID 0. No fault may affect that connection.
	Dial func() (net.Conn, error)
	// Elected starts a new leader epoch in the backend, as kfake's MoveTopicPartition to the broker 0 does. If it is nil, the
	// epoch stays the same. It must not call the Cluster.
	Elected func(topic string, partition int32)

	DefaultReplicas   int // default.replication.factor; 0 means 3
	MinInsyncReplicas int // the brokers' min.insync.replicas; 0 means 2
	// CombinedQuorum makes the brokers the KRaft controllers too. While two of them are down, no broker is unregistered, so
	// Metadata stays stale, and requests that change the metadata get no response.
	CombinedQuorum bool
}

// Cluster is three brokers in front of one backend. Its methods are safe for concurrent use.
type Cluster struct {
	config    Config
	listeners []net.Listener
	ctx       context.Context //nolint:containedctx // ends the requests that wait, when the cluster is closed
	cancel    context.CancelFunc

	mu        sync.Mutex
	view      view
	changed   chan struct{}      // closed and replaced when the view changes
	expiries  [Count]*time.Timer // end the sessions of lost brokers
	topics    map[string]*topic
	names     map[[16]byte]string
	requested map[string]placement              // by the latest successful CreateTopics request for a name
	members   map[string]*kmsg.HeartbeatRequest // by member ID
}

// view is the state of the brokers at one time. All leaders and coordinators follow from it.
type view struct {
	down         [Count]bool // the broker does not respond
	unregistered [Count]bool // the broker is missing from Metadata

	previous  [Count]bool // unregistered, before its latest change
	changedAt time.Time
}

// placement decides the replicas of a topic.
type placement struct {
	brokers  []int32 // the brokers that could get a replica when the topic was created
	replicas int
}

// topic is what Metadata responses have shown about a topic.
type topic struct {
	placement

	name       string
	id         [16]byte
	partitions int32
}

var allBrokers = []int32{0, 1, 2}

// Start listens on the addresses of the brokers. The caller must call Close before it closes the backend.
func Start(config Config) *Cluster {
	config.DefaultReplicas = cmp.Or(config.DefaultReplicas, Count)
	config.MinInsyncReplicas = cmp.Or(config.MinInsyncReplicas, 2)
	c := &Cluster{
		config:    config,
		changed:   make(chan struct{}),
		topics:    map[string]*topic{},
		names:     map[[16]byte]string{},
		requested: map[string]placement{},
		members:   map[string]*kmsg.HeartbeatRequest{},
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())

	for id, address := range config.Addresses {
		config.Network.SetAddress(address, simulation.Up)
		listener := config.Network.Listen(config.Host, address)
		c.listeners = append(c.listeners, listener)
		go simulation.Serve(listener, func(client net.Conn) { c.serve(int32(id), client) })
	}
	go c.keepMembers()
	return c
}

// Close stops the brokers, and closes their connections.
func (c *Cluster) Close() {
	c.cancel()
	for _, listener := range c.listeners {
		listener.Close()
	}
}

// Kill makes a broker reset and refuse connections, as after SIGKILL.
func (c *Cluster) Kill(broker int32) { c.lose(broker, simulation.Refused, SessionTimeout) }

// Freeze makes a broker accept connections without responding, as after SIGSTOP. It reads the requests when it is restored.
func (c *Cluster) Freeze(broker int32) { c.lose(broker, simulation.Hanging, SessionTimeout) }

// Stop is a controlled shutdown: the other brokers take over at once.
func (c *Cluster) Stop(broker int32) { c.lose(broker, simulation.Refused, 0) }

// Restore ends the fault of a broker, if it has one.
func (c *Cluster) Restore(broker int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.expiries[broker] != nil {
		c.expiries[broker].Stop()
		c.expiries[broker] = nil
	}
	c.view.down[broker] = false
	c.registerLocked(broker, true)
	c.config.Network.SetAddress(c.config.Addresses[broker], simulation.Up)
}

// Coordinator returns the broker that coordinates a group or a transactional ID, or -1 if no broker is registered.
func (c *Cluster) Coordinator(key string) int32 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.view.coordinator(key)
}

// Leader returns the leader of a partition. It returns -1 if there is none, or if no client has got the topic's metadata.
func (c *Cluster) Leader(topic string, partition int32) int32 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.topics[topic] == nil {
		return -1
	}
	return c.view.leader(c.topics[topic].replicasOf(partition))
}

func (c *Cluster) lose(broker int32, state simulation.LinkState, session time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if session == 0 && c.hasQuorum(c.view) {
		c.registerLocked(broker, false)
	}
	if !c.view.down[broker] {
		c.view.down[broker] = true
		c.expireLocked(broker)
		c.notifyLocked()
	}
	c.config.Network.SetAddress(c.config.Addresses[broker], state)
}

// expireLocked unregisters a broker after its session timeout. That needs a controller.
func (c *Cluster) expireLocked(broker int32) {
	var timer *time.Timer
	timer = time.AfterFunc(SessionTimeout, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		switch {
		case c.expiries[broker] != timer || c.ctx.Err() != nil:
		case c.hasQuorum(c.view):
			c.registerLocked(broker, false)
		default:
			c.expireLocked(broker)
		}
	})
	c.expiries[broker] = timer
}

func (c *Cluster) registerLocked(broker int32, registered bool) {
	defer c.notifyLocked()
	before := c.view
	c.view.unregistered[broker] = !registered
	if c.view.unregistered == before.unregistered {
		return
	}
	if time.Since(before.changedAt) > 0 { // brokers that are lost together are one change
		c.view.previous = before.unregistered
	}
	c.view.changedAt = time.Now()

	if c.config.Elected == nil {
		return
	}
	for _, t := range c.topics {
		for partition := range t.partitions {
			replicas := t.replicasOf(partition)
			if before.leader(replicas) != c.view.leader(replicas) {
				c.config.Elected(t.name, partition)
			}
		}
	}
}

func (c *Cluster) notifyLocked() {
	close(c.changed)
	c.changed = make(chan struct{})
}

func (c *Cluster) hasQuorum(v view) bool {
	running := slices.DeleteFunc(slices.Clone(allBrokers), func(broker int32) bool { return v.down[broker] })
	return !c.config.CombinedQuorum || len(running) > Count/2
}

// rotate returns the brokers in an order that depends on a name and a number.
func rotate(brokers []int32, name string, number int32) []int32 {
	first := (int(crc32.ChecksumIEEE([]byte(name))%Count) + int(number)) % len(brokers)
	return slices.Concat(brokers[first:], brokers[:first])
}

func (t *topic) replicasOf(partition int32) []int32 {
	return rotate(t.brokers, t.name, partition)[:t.replicas]
}

// registered returns those of the brokers that are in Metadata. For the replicas of a partition, that is the ISR.
func (v view) registered(brokers []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(brokers), func(broker int32) bool { return v.unregistered[broker] })
}

func (v view) leader(replicas []int32) int32 {
	for _, broker := range replicas {
		if !v.unregistered[broker] {
			return broker
		}
	}
	return -1
}

// stalls reports whether a write with acks=all must wait, because a member of the ISR does not fetch.
func (v view) stalls(replicas []int32) bool {
	return slices.ContainsFunc(replicas, func(broker int32) bool { return v.down[broker] && !v.unregistered[broker] })
}

func (v view) coordinator(key string) int32 { return v.leader(rotate(allBrokers, key, 0)) }

// loading reports whether the coordinator of a key has changed within LoadTime.
func (v view) loading(key string) bool {
	return time.Since(v.changedAt) < LoadTime && v.coordinator(key) != view{unregistered: v.previous}.coordinator(key)
}
