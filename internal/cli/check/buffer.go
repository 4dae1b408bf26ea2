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
	slowLink = 10e6  // warn below this; Kafka's default buffer reaches it at a round-trip time of 10 ms
	fastLink = 100e6 // the recommended buffer size is calculated for this throughput
)

// checkBuffer compares the brokers' socket buffer with the round-trip time. A connection carries at most one buffer per round trip.
func (s *clusterInfo) checkBuffer(ctx context.Context, r *Report, host string) {
	name := "socket.receive.buffer.bytes"
	if s.role == "source" {
		name = "socket.send.buffer.bytes"
	}
	size, err := strconv.ParseInt(s.configs[name], 10, 64)
	if err != nil { // the config could not be read, and the mirror does not need it
		return
	}
	at := result{Severity: OK, Key: s.role + " " + name, Value: decimal(size)}
	switch {
	case size <= 0:
		at.Reason = "the operating system of the brokers tunes the buffer size"
	case isLoopback(ctx, host): // a slow response then only means that the host is busy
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

// roundTrip returns the shortest of several round-trip times, because load and connection setup can only increase them.
func (s *clusterInfo) roundTrip(ctx context.Context) (time.Duration, error) {
	const tries = 7
	shortest := requestTimeout
	for range tries {
		start := time.Now()
		if _, err := describe(ctx, s.client, []string{}); err != nil {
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
		at.Fix = fmt.Sprintf("set it to -1 on the brokers, or to %.0f if their operating system allows that size", math.Ceil(fastLink*trip.Seconds()/mebibyte)*mebibyte)
	}
	return at
}
