package check

import (
	"context"
	"fmt"
	"math"
	"net"
	"strconv"
	"time"

	"github.com/causeway-mirror/causeway/internal/human"
)

// Throughput of one connection, in bytes per second.
const (
	slowLink = 10e6  // warn below this throughput, which Kafka's default buffer allows at a 10 ms round-trip time
	fastLink = 100e6 // the recommended buffer size is calculated for this throughput
)

// checkBuffer warns if the brokers' socket buffer is too small for the round-trip time. A TCP connection can transfer
// at most one socket buffer of data per round trip.
func (s *clusterInfo) checkBuffer(ctx context.Context, r *Report, host string) {
	name := "socket.receive.buffer.bytes"
	if s.role == "source" {
		name = "socket.send.buffer.bytes"
	}
	size, err := strconv.ParseInt(s.configs[name], 10, 64)
	if err != nil { // skip this check: the broker config is unreadable, and mirroring does not need it
		return
	}
	at := result{Severity: OK, Key: s.role + " " + name, Value: decimal(size)}
	switch {
	case size <= 0:
		at.Reason = "the operating system of the brokers tunes the buffer size"
	case isLoopback(ctx, host): // on loopback, a slow response means a busy host, not network latency
		at.Reason = "the brokers are on this host"
	default:
		if trip, tripErr := s.roundTrip(ctx); tripErr != nil {
			at = s.failure(at, tripErr)
		} else {
			at = evaluateBuffer(at, size, trip)
		}
	}
	r.add(at)
}

func isLoopback(ctx context.Context, host string) bool {
	found, err := net.DefaultResolver.LookupIPAddr(ctx, host)
	return err == nil && len(found) > 0 && found[0].IP.IsLoopback()
}

// roundTrip measures the round-trip time several times and returns the minimum, because load and connection setup can
// only make a measurement longer.
func (s *clusterInfo) roundTrip(ctx context.Context) (time.Duration, error) {
	const tries = 7
	shortest := requestTimeout
	for range tries {
		start := time.Now()
		if _, err := s.Control.Brokers(ctx); err != nil {
			return 0, err
		}
		shortest = min(shortest, time.Since(start))
	}
	return shortest, nil
}

func evaluateBuffer(at result, size int64, trip time.Duration) result {
	const mebibyte = 1 << 20
	carried := float64(size) / trip.Seconds()
	at.Reason = fmt.Sprintf("with a round-trip time of %s, one connection is limited to about %s", trip.Round(10*time.Microsecond), human.Throughput(carried))
	if carried < slowLink {
		at.Severity = Warning
		at.Fix = fmt.Sprintf("set the buffer size to -1 on the brokers, or to %.0f if their operating system allows that size", math.Ceil(fastLink*trip.Seconds()/mebibyte)*mebibyte)
	}
	return at
}
