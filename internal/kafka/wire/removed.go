package wire

import (
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/network"
)

const (
	// removedIdle is how long a connection to a removed broker must have received nothing before it is closed. A broker in a
	// controlled shutdown still completes its requests, and a broker that has just started may be missing from a response.
	removedIdle = 5 * time.Second
	// removedMemory is how long a client remembers a removed broker. Clients with older metadata may still connect to it.
	removedMemory = time.Minute
	// removedRefusal is how long new connections to a frozen broker fail at once. franz-go would otherwise connect again for
	// each queued request. The refusal must end by itself, because that broker may be the only one that returns.
	removedRefusal = 15 * time.Second
)

// abortRemoved fails the requests of the whole process that wait for a broker which the cluster has removed.
//
// A frozen broker accepts connections and never responds. Kafka moves its partitions and groups after its session timeout,
// but each client would look for the new leader or coordinator only after its own timeout of up to 35 seconds. All clients
// connect through one network.Monitor, so this also frees those of franz-go and sarama. clients.Set.Watch requests the brokers
// every 2 seconds.
//
// previous and current are the brokers of two consecutive Metadata responses.
func (c *Client) abortRemoved(previous, current map[int32]Broker) {
	listed := make(map[string]bool, len(current))
	for _, b := range current {
		listed[b.Addr] = true
		c.cluster.Monitor.Allow(c.cluster.Proxy.Qualify(b.Addr))
	}

	c.mu.Lock()
	for _, b := range previous {
		if !listed[b.Addr] {
			c.removed[b.Addr] = time.Now()
		}
	}
	maps.DeleteFunc(c.removed, func(addr string, at time.Time) bool { return listed[addr] || time.Since(at) > removedMemory })
	removed := slices.Collect(maps.Keys(c.removed))
	bootstrap := c.bootstrap
	c.mu.Unlock()

	for _, addr := range removed {
		idle := func(conn network.Activity) bool { return conn.Idle() >= removedIdle }
		if closed := c.cluster.Monitor.CloseIf(c.cluster.Proxy.Qualify(addr), idle); closed > 0 {
			c.cluster.Monitor.Refuse(c.cluster.Proxy.Qualify(addr), removedRefusal)
			c.log.Debug("closed the connections to a broker that has left the cluster", "addr", addr, "connections", closed)
		}
	}
	// A bootstrap address that is not listed may be a load balancer, behind which a large request is slow. The first response
	// of a connection is never slow.
	for _, addr := range bootstrap {
		if listed[addr] {
			continue
		}
		hangs := func(conn network.Activity) bool { return !conn.Responded() && conn.Idle() >= removedIdle }
		closed := c.cluster.Monitor.CloseIf(c.cluster.Proxy.Qualify(addr), hangs)
		if closed > 0 && len(bootstrap) > 1 { // a new client needs one of the addresses
			c.cluster.Monitor.Refuse(c.cluster.Proxy.Qualify(addr), removedRefusal)
		}
	}
}
