package wire

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A broker enforces a quota in one of two ways. From Kafka 2.0 (KIP-219), it responds at once with a throttle time, and
// then does not read from the connection for that long. An older broker delays the response itself, for an unlimited
// time and without notice. Closing the connection does not help: the broker charges the repeated request to the quota
// again. While an old broker delays a response, the client therefore checks on another connection that the broker is
// running, and keeps waiting.

// The first request versions with KIP-219.
const kip219Produce, kip219Fetch = 6, 8

// delaysResponse reports whether a broker enforces quotas on a request version by delaying the response.
func delaysResponse(key, version int16) bool {
	return key == keyProduce && version >= 0 && version < kip219Produce ||
		key == keyFetch && version >= 0 && version < kip219Fetch
}

// throttleMemory is how long a broker still counts as throttling after its last throttle time has ended. It is longer
// than a broker's default quota window of 11 seconds, because throttled and unthrottled responses alternate.
const throttleMemory = 15 * time.Second

// throttleLog records how the brokers of one cluster have throttled a client.
type throttleLog struct {
	mu    sync.Mutex
	total time.Duration
	until map[int32]time.Time // by broker: the end of throttleMemory
}

// record notes that a broker throttles the client. reported is the throttle time in a response, or 0 for a response
// that is being delayed.
func (t *throttleLog) record(broker int32, reported time.Duration, until time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.until == nil {
		t.until = map[int32]time.Time{}
	}
	t.total += reported
	until = until.Add(throttleMemory)
	if until.After(t.until[broker]) {
		t.until[broker] = until
	}
}

func (t *throttleLog) recent(broker int32) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return time.Now().Before(t.until[broker])
}

// ThrottleTime returns the sum of the throttle times in all responses to this client.
func (c *Client) ThrottleTime() time.Duration {
	c.throttles.mu.Lock()
	defer c.throttles.mu.Unlock()
	return c.throttles.total
}

// ThrottleReason names a broker that has recently throttled this client. It returns "" if there is none.
func (c *Client) ThrottleReason() string {
	c.throttles.mu.Lock()
	defer c.throttles.mu.Unlock()
	var lowest int32
	found := false
	now := time.Now()
	for broker, until := range c.throttles.until {
		if now.Before(until) && (!found || broker < lowest) {
			lowest = broker
			found = true
		}
	}
	if !found {
		return ""
	}
	return fmt.Sprintf("throttled by %s (check the quotas for client ID %s and its user)",
		describePeer(c.Label(), lowest, ""), c.cluster.EffectiveClientID())
}

// throttle records the throttle time of a response.
func (c *Conn) throttle(resp kmsg.Response) {
	t, ok := resp.(kmsg.ThrottleResponse)
	if !ok {
		return
	}
	ms, clientSide := t.Throttle()
	if ms <= 0 {
		return
	}

	reported := time.Duration(ms) * time.Millisecond
	until := time.Now()
	if clientSide { // otherwise the broker has already delayed the response for that long
		until = until.Add(reported)
	}
	c.client.throttles.record(c.broker, reported, until)

	c.mu.Lock()
	defer c.mu.Unlock()
	if until.After(c.throttledUntil) {
		c.throttledUntil = until
	}
}

// FetchThrottleAllowance returns how much longer than usual the next Fetch request may take because of a quota. A
// caller must add it to its own timeout.
func (c *Conn) FetchThrottleAllowance() time.Duration {
	if delaysResponse(keyFetch, c.MaxVersion(keyFetch)) {
		return c.cfg.MaxResponseDelay
	}
	return c.Throttled()
}

// awaitHeader returns the first bytes of the next response without consuming them. For a response that an old broker
// may delay, the read deadline expires every ProbeTimeout (see setDeadlineLocked).
func (c *Conn) awaitHeader() ([]byte, error) {
	const headerBytes = 8
	for {
		h, err := c.in.Peek(headerBytes)
		w := c.oldest()
		switch {
		case w == nil || !w.delayable:
			return h, err
		case err == nil: // the rest of the response is not delayed
			return h, c.nc.SetReadDeadline(time.Now().Add(w.timeout))
		case !errors.Is(err, os.ErrDeadlineExceeded) || !c.keepWaiting(w):
			return h, err
		}
		if err := c.setDeadline(); err != nil {
			return nil, err
		}
	}
}

// keepWaiting reports whether the overdue response of an old broker may still arrive. While the broker responds on
// another connection, the limit is MaxResponseDelay. Otherwise it is the request's usual timeout.
func (c *Conn) keepWaiting(w *waiter) bool {
	running := c.brokerResponds()
	c.mu.Lock()
	waited := time.Since(c.waiting.since)
	c.mu.Unlock()
	if !running || waited >= c.cfg.MaxResponseDelay {
		return waited < w.timeout
	}
	c.client.throttles.record(c.broker, 0, time.Now())
	return true
}

// brokerResponds sends a request that needs no ACL over the client's shared connection to the same broker.
func (c *Conn) brokerResponds() bool {
	ctx, cancel := context.WithTimeout(c.life, c.cfg.ProbeTimeout)
	defer cancel()
	_, err := c.client.Request(ctx, c.broker, kmsg.NewPtrApiVersionsRequest())
	return err == nil
}
