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

// Bytes a second over one connection.
const (
	slowLink = 10e6  // less is warned of; Kafka's default gives this at 10 ms
	fastLink = 100e6 // what the advice is good for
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
		at.Reason = "the brokers' system fits it to the distance"
	case isLoopback(ctx, host): // a slow response then only means that the host is busy
		at.Reason = "the brokers are on this host"
	default:
		if trip, tripErr := s.roundTrip(ctx); tripErr != nil {
			at = s.failure(at, tripErr)
		} else {
			at = judgeBuffer(at, size, trip)
		}
	}
	r.add(at)
}

func isLoopback(ctx context.Context, host string) bool {
	found, err := net.DefaultResolver.LookupIPAddr(ctx, host)
	return err == nil && len(found) > 0 && found[0].IP.IsLoopback()
}

// roundTrip is the shortest of a few, since load and new connections only add to it.
func (s *clusterInfo) roundTrip(ctx context.Context) (time.Duration, error) {
	const tries = 7
	shortest := requestTimeout
	for range tries {
		began := time.Now()
		if _, err := describe(ctx, s.client, []string{}); err != nil {
			return 0, err
		}
		shortest = min(shortest, time.Since(began))
	}
	return shortest, nil
}

func judgeBuffer(at result, size int64, trip time.Duration) result {
	const mebibyte = 1 << 20
	carried := float64(size) / trip.Seconds()
	at.Reason = fmt.Sprintf("at a round trip of %s a connection carries about %s", trip.Round(10*time.Microsecond), human.Throughput(carried))
	if carried < slowLink {
		at.Severity = Warning
		at.Remedy = fmt.Sprintf("set it to -1 on the brokers, or to %.0f if their system allows that much", math.Ceil(fastLink*trip.Seconds()/mebibyte)*mebibyte)
	}
	return at
}
