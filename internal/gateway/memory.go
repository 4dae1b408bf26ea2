package gateway

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/causeway-mirror/causeway/internal/gateway/budget"
	"github.com/causeway-mirror/causeway/internal/network"
)

// Config.Memory is divided into 64 shares. With the default of 512 MiB, a share has 8 MiB.
//
// The constants below add up to 58 shares. The other 6 are for garbage, and for the memory that no client can increase:
// the Go runtime, the metrics, the broker addresses and the directive.
const (
	totalShares = 64

	connectionShares      = 21 // see Config.connectionBytes
	streamShares          = 3  // large stream buffers; a stream that gets none uses the small buffer of its connection
	requestFrameShares    = 4
	decodedRequestShares  = 4
	responseFrameShares   = 6
	decodedResponseShares = 12
	stateShares           = 2
	usageShares           = 4 // the recorded usage and the surveys
	topicNameShares       = 1 // generation.topicNames
	continuedShares       = 1 // mapping.continued
)

// The allowances are the bytes that each connection has for itself. Heartbeats, and the requests of a client with a few
// partitions per broker, fit into them, and are therefore independent of all other connections.
const (
	frameAllowance   = 2 << 10
	decodedAllowance = 5 << 10
	stateAllowance   = 2 << 10
)

// The memory of the parts whose size is not computed from a message.
const (
	// baseConnectionBytes covers two goroutines, two sockets, the pipe, the session and their entries in maps.
	baseConnectionBytes = 32 << 10
	// brokerTLSBytes covers the keys, the certificates and the record buffers of a TLS connection. clientTLSBytes also
	// covers an incomplete handshake message, which a client can send at any time (see tlsMeter).
	brokerTLSBytes = 56 << 10
	clientTLSBytes = 96 << 10
	// inFlightBytes covers a pendingRequest with its ticket and its closures.
	inFlightBytes = 512
	// messageBytes covers the outermost structure of a decoded message.
	messageBytes = 384
	// mapEntryBytes covers an entry of up to 96 bytes in a map that has just doubled its size.
	mapEntryBytes = 224
)

func (c Config) shares(n int) int { return int(c.Memory/totalShares) * n }

// connectionBytes returns the memory that a connection can use without a reservation. Without TLS, that is 56 KiB.
func (c Config) connectionBytes() int {
	size := baseConnectionBytes + 2*network.SmallStreamBuffer + 2*frameAllowance + 2*decodedAllowance + stateAllowance
	if c.TLS.CertFile != "" {
		size += clientTLSBytes
	}
	if c.Upstream.TLS.On() || c.Follow.Target.TLS.On() {
		size += brokerTLSBytes
	}
	return size
}

// MaxConnections returns the number of connections that both the total quota and the memory limit allow.
func (c Config) MaxConnections() int {
	return min(c.Connections.Total, c.shares(connectionShares)/c.connectionBytes())
}

// purpose identifies a budget.
//
// A request and its response reserve from the budgets in this order, and never wait for an earlier budget. With a single
// budget, many clients could fill it with frames, and none could then get the memory to decode its frame.
type purpose int

const (
	requestFrames    purpose = iota // from the first byte of a buffered request until it is sent
	decodedRequests                 // until the response; also the entries of streamed requests
	responseFrames                  // from the first byte of a buffered response until it is sent
	decodedResponses                // never held during I/O
	connectionState                 // until the connection closes: members, transactions, sequence numbers, TLS handshake
	purposes
)

// String returns the value of the budget label.
func (p purpose) String() string {
	return [purposes]string{"request_frames", "decoded_requests", "response_frames", "decoded_responses", "connection_state"}[p]
}

// memory holds the budgets that all connections share.
type memory struct {
	pools    [purposes]*budget.Pool
	streams  *network.StreamBuffers
	rejected *prometheus.CounterVec
}

func newMemory(cfg Config, deps Deps) *memory {
	pool := func(shares, allowance int) *budget.Pool {
		return budget.NewPool(budget.Config{Capacity: cfg.shares(shares), Allowance: allowance, Timeout: cfg.FrameTimeout})
	}
	auto := promauto.With(deps.Reg)
	all := &memory{
		pools: [purposes]*budget.Pool{
			requestFrames:    pool(requestFrameShares, frameAllowance),
			decodedRequests:  pool(decodedRequestShares, decodedAllowance),
			responseFrames:   pool(responseFrameShares, frameAllowance),
			decodedResponses: pool(decodedResponseShares, decodedAllowance),
			connectionState:  pool(stateShares, stateAllowance),
		},
		streams: network.NewStreamBuffers(cfg.shares(streamShares)),
		rejected: auto.NewCounterVec(prometheus.CounterOpts{
			Name:        "causeway_gateway_memory_rejections_total",
			Help:        "Connections closed to stay within the memory limit, by budget.",
			ConstLabels: prometheus.Labels{"route": deps.Route},
		}, []string{"budget"}),
	}

	all.rejected.WithLabelValues(connectionsLabel)
	for use := range purposes {
		all.rejected.WithLabelValues(use.String())
		auto.NewGaugeFunc(prometheus.GaugeOpts{
			Name:        "causeway_gateway_memory_reserved_bytes",
			Help:        "Bytes that connections have reserved, by budget.",
			ConstLabels: prometheus.Labels{"route": deps.Route, "budget": use.String()},
		}, func() float64 { return float64(all.pools[use].Used()) })
	}
	return all
}

// connectionsLabel is the budget label for connectionShares.
const connectionsLabel = "connections"
