package producer

import "time"

// Config is how the producer sends.
type Config struct {
	// MaxRequestBytes is the size up to which batches of different partitions share a request.
	MaxRequestBytes int
	// InFlightBytes bounds what is unanswered on one connection; 0 = measured: twice bandwidth × round trip, at most 500 ms of queue.
	InFlightBytes int64
	// RequestTimeout is the broker's time to replicate, and part of ours to wait for the answer.
	RequestTimeout time.Duration
	// Linger is how long a request that would not hold every active lane waits for the others while the pipe is busy.
	Linger time.Duration
	// Late is the least time after which an answer that holds up others is called late.
	Late time.Duration
	// UnresponsiveAfter is how long a broker may not respond, or reject connections, before Reachable reports it.
	UnresponsiveAfter time.Duration
}

// DefaultConfig is what is right without a reason to change it.
func DefaultConfig() Config {
	return Config{
		MaxRequestBytes: 1 << 20, RequestTimeout: 30 * time.Second, Linger: time.Millisecond, Late: time.Second,
		UnresponsiveAfter: 5 * time.Second,
	}
}
