package producer

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
)

const (
	// smallestLimit is the lower bound, in bytes, of the search for a broker's request size limit.
	smallestLimit = 4 << 10
	// probeAfter is a number of consecutive disconnects. After that many, the producer sends test requests to find the
	// broker's request size limit. A disconnect counts only if a large request may have caused it.
	probeAfter = 2
	// confirmations is how many times a measured request size limit is verified on new connections before the producer
	// uses it.
	confirmations = 2
)

// sizeLimit finds the size of the largest request that one broker accepts. Only the sender goroutine uses it.
//
// A broker closes the connection when a request exceeds socket.request.max.bytes. To the client that looks the same as
// a network failure or a broker restart, so the producer does not infer a size limit from a disconnect alone. It reads
// the limit from the broker's config. If the config is not readable or a proxy has a lower limit, the producer sends
// harmless test requests of different sizes. It concludes that the limit is N bytes only if the broker repeatedly
// responds to N bytes and disconnects at N+1 bytes.
type sizeLimit struct {
	dial func(context.Context) (*wire.Conn, error)
	log  hclog.Logger

	configured int  // the broker's socket.request.max.bytes; 0 if unknown
	skipConfig bool // the last connection failed during DescribeConfigs, so the next connection skips that request
	probed     int  // the limit found with test requests; 0 if none was found
	suspicious int  // consecutive disconnects that may have been caused by a request's size
	suspect    int  // size of the largest request that was lost in the last of those disconnects
}

// connectionSizes are the largest request sizes seen on one connection.
type connectionSizes struct{ completed, lost int }

// bytes returns the limit, or math.MaxInt if none is known.
func (s *sizeLimit) bytes() int {
	limit := math.MaxInt
	for _, known := range []int{s.configured, s.probed} {
		if known > 0 {
			limit = min(limit, known)
		}
	}
	return limit
}

// disconnected records how a connection ended.
func (s *sizeLimit) disconnected(err error, sizes connectionSizes) {
	if !closedByPeer(err) || sizes.lost <= max(sizes.completed, smallestLimit) {
		s.suspicious = 0
		return
	}
	s.suspicious++
	s.suspect = sizes.lost
}

// connected updates the broker's request size limit after a reconnect, because the broker may have restarted with a
// different config.
func (s *sizeLimit) connected(ctx context.Context, conn *wire.Conn) {
	if s.skipConfig {
		s.skipConfig = false
	} else if err := s.readConfig(ctx, conn); err != nil {
		s.log.Debug("failed to read the request size limit of the target broker", "error", err)
		s.skipConfig = conn.Err() != nil
		if s.skipConfig {
			return
		}
	}
	probe := sizeProbe{dial: s.dial}
	defer probe.close()
	if s.probed > 0 && probe.accepts(ctx, s.probed+1) {
		s.probed = 0
	}
	if s.suspicious < probeAfter {
		return
	}

	s.suspicious = 0
	if limit := probe.findLimit(ctx, s.suspect); limit > 0 {
		s.probed = limit
		s.log.Warn("target broker closes the connection on large requests; sending smaller requests",
			"limit_bytes", limit, "likely_cause", wire.MaxRequestSizeKey)
	}
}

func (s *sizeLimit) readConfig(ctx context.Context, conn *wire.Conn) (err error) {
	s.configured, err = conn.MaxRequestSize(ctx)
	return err
}

func closedByPeer(err error) bool {
	_, closed := errors.AsType[*cluster.DisconnectError](err)
	return closed
}

// sizeProbe finds a broker's request size limit by sending padded test requests on separate connections.
type sizeProbe struct {
	dial func(context.Context) (*wire.Conn, error)
	conn *wire.Conn // nil until needed, and after a disconnect
	err  error      // a failure unrelated to the request size; it makes the whole search inconclusive
}

// accepts reports whether the broker responds to a request of the given size.
func (p *sizeProbe) accepts(ctx context.Context, size int) bool {
	if p.err == nil && p.conn == nil {
		p.conn, p.err = p.dial(ctx)
	}
	if p.err != nil {
		return false
	}
	err := p.conn.SendPadded(ctx, size)
	if err == nil {
		return true
	}
	p.close()
	if !closedByPeer(err) {
		p.err = err
	}
	return false
}

// findLimit searches for the size of the largest request that the broker accepts. The argument "suspect" is a size that
// seems to be too large. findLimit returns 0 if the broker accepts that size, or if the search is inconclusive.
func (p *sizeProbe) findLimit(ctx context.Context, suspect int) int {
	if p.accepts(ctx, suspect) || !p.accepts(ctx, smallestLimit) {
		return 0
	}
	accepted := smallestLimit
	rejected := suspect
	for rejected-accepted > 1 {
		if size := (accepted + rejected) / 2; p.accepts(ctx, size) {
			accepted = size
		} else {
			rejected = size
		}
	}

	// Verify the size limit, because a network failure during the search would give a wrong result. Some networks drop
	// a connection after a certain time or number of bytes. To rule that out, the broker must accept two requests on
	// the same connection.
	for range confirmations {
		for _, size := range []int{accepted, accepted, rejected} {
			if p.accepts(ctx, size) != (size == accepted) || p.err != nil {
				return 0
			}
		}
	}
	return accepted
}

func (p *sizeProbe) close() {
	if p.conn != nil {
		p.conn.Close()
		p.conn = nil
	}
}

// RequestTooLargeError means that a single batch exceeds the request size limit of the partition leader. The batch was
// not sent.
type RequestTooLargeError struct {
	Cluster    string
	Broker     int32
	Addr       string
	BatchBytes int
	Limit      int  // size of the largest request that the broker accepts
	Overhead   int  // bytes that a request needs in addition to the batch
	Probed     bool // true if the size limit was measured with test requests, not read from the config
}

// Error returns a message with the broker, the batch size, the size limit and the config to change.
func (e *RequestTooLargeError) Error() string {
	cause := "this limit is the broker's " + wire.MaxRequestSizeKey
	if e.Probed {
		cause = "the likely cause is the broker's " + wire.MaxRequestSizeKey
	}
	return fmt.Sprintf("a batch of %d bytes does not fit into a request: broker %d (%s) of %s closes the connection "+
		"on requests above %d bytes; %s; raise it to at least %d and restart the broker",
		e.BatchBytes, e.Broker, e.Addr, e.Cluster, e.Limit, cause, e.BatchBytes+e.Overhead)
}

// MaxBatchBytes is the size of the largest batch that fits. The lane splits its batches to that size.
func (e *RequestTooLargeError) MaxBatchBytes() int { return e.Limit - e.Overhead }

// rejectTooLarge fails a partition's next batch if that batch still exceeds the broker's request size limit. Results
// must be delivered in order. If earlier batches are in flight, rejectTooLarge therefore only sets a flag. The
// partition is queued again when those batches have completed.
func (l *link) rejectTooLarge(conn *wire.Conn, slot *Slot) {
	slot.waitsForResponses.Store(true)
	if slot.inFlight.Load() > 0 {
		return
	}
	slot.waitsForResponses.Store(false)
	current := slot.lane.Take()
	if current == nil {
		slot.Wake()
		return
	}

	err := &RequestTooLargeError{
		Cluster:    l.p.client.Label(),
		Broker:     l.broker,
		Addr:       conn.Addr(),
		BatchBytes: len(current),
		Limit:      l.limit.bytes(),
		Overhead:   l.p.client.ProduceOverhead() + wire.BatchOverhead(slot.target.Topic),
		Probed:     l.limit.bytes() != l.limit.configured,
	}
	f := classify(err)
	// The lane's next batch has changed since its size was checked, and now fits. Make the error retriable, so that the
	// partition does not halt.
	if len(current) <= err.MaxBatchBytes() {
		f.Class = route.Moved
	}
	l.p.metrics.errors.WithLabelValues(f.Code).Inc()
	slot.lane.HandleResponse(route.NoOffset, f)
}
