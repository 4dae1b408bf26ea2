package wire

import (
	"time"
)

const (
	readBufferBytes = 4 << 10 // larger reads bypass this buffer and go directly into the response buffer
	keepBufferBytes = 1 << 20 // a larger request buffer is not reused
	readChunkBytes  = 1 << 20 // the read deadline is extended after each chunk of this size
)

// Config holds the timeouts and limits of a client and its connections. Tests use shorter timeouts than the defaults.
type Config struct {
	// RequestTimeout limits the wait for a response. The timer starts when the request becomes the oldest in-flight
	// request. If the request asks the broker to wait, as a Fetch does, that wait is added to the timeout.
	RequestTimeout time.Duration
	// ProduceMargin replaces RequestTimeout for Produce requests. It is added to Produce.Timeout.
	ProduceMargin time.Duration
	// DialTimeout limits connecting, including TLS, version negotiation and authentication.
	DialTimeout time.Duration
	// ProbeTimeout is the initial timeout for requests that any broker can serve. It applies to connecting and to
	// waiting for the response.
	ProbeTimeout time.Duration
	// MaxResponseDelay limits the wait for a Fetch or Produce response from a running broker before Kafka 2.0. Such a
	// broker enforces a quota by delaying the response.
	MaxResponseDelay time.Duration
	// WriteGrace limits how long the socket write of a request may continue if the broker responds before the write has
	// returned.
	WriteGrace time.Duration
	// ReauthInterval is the minimum time between authentications on a connection. Brokers allow one per second.
	ReauthInterval time.Duration
	// RedialBackoff is the initial delay between connection attempts to an address. It doubles up to RedialLimit.
	RedialBackoff time.Duration
	RedialLimit   time.Duration
	// MaxFrameBytes is the maximum size of a response.
	MaxFrameBytes int
	// AnyCluster turns off the check of the cluster ID. The caller must compare Metadata.ClusterID itself.
	AnyCluster bool
}

// DefaultConfig returns the production values.
func DefaultConfig() Config {
	return Config{
		RequestTimeout: 30 * time.Second,
		ProduceMargin:  5 * time.Second,
		DialTimeout:    10 * time.Second,
		ProbeTimeout:   3 * time.Second,
		WriteGrace:     5 * time.Second,
		ReauthInterval: 1100 * time.Millisecond,
		RedialBackoff:  200 * time.Millisecond,
		RedialLimit:    10 * time.Second,
		MaxFrameBytes:  256 << 20,

		MaxResponseDelay: 5 * time.Minute,
	}
}
