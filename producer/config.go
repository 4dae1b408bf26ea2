package producer

import "time"

// Config controls how batches are sent.
type Config struct {
	// MaxRequestBytes limits the size of a Produce request that combines batches of different partitions.
	MaxRequestBytes int
	// InFlightBytes limits the bytes in flight on one connection. If it is 0, the limit is twice the measured
	// bandwidth-delay product, with at most 500 ms of queueing.
	InFlightBytes int64
	// RequestTimeout is the timeout in Produce requests, which limits the broker's wait for replication. It also limits
	// each connection attempt and each producer state query.
	RequestTimeout time.Duration
	// Linger is how long a busy connection waits for batches from more partitions before it sends a Produce request.
	Linger time.Duration
	// Gather is how long a connection that has sent all its batches waits for more partitions, before it sends the next
	// request. It applies only while the batches are small. 0 means no delay.
	Gather time.Duration
	// Late is the minimum time after which a Produce response counts as slow. If a slow response blocks other
	// partitions, the partitions in its request move to dedicated connections.
	Late time.Duration
	// UnresponsiveAfter is how long a broker may be unresponsive or refuse connections. After that time, the Reachable
	// method reports an error.
	UnresponsiveAfter time.Duration
}

// DefaultConfig returns values that suit most routes.
func DefaultConfig() Config {
	return Config{
		MaxRequestBytes:   1 << 20,
		RequestTimeout:    30 * time.Second,
		Linger:            time.Millisecond,
		Late:              time.Second,
		UnresponsiveAfter: 5 * time.Second,
	}
}
