package statelog

import (
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A quota for the user applies to the state topic and to the data path together. While the data path uses all of it,
// the broker throttles even the smallest write, for as long as the data path has exceeded the quota.
const (
	maxThrottleWait = 5 * time.Minute  // by which throttling can extend a timeout
	throttleShown   = 15 * time.Second // after the throttle time; longer than a broker's default quota window
)

// throttleClock measures the time during which a broker throttles any connection of a Log.
type throttleClock struct {
	mu    sync.Mutex
	total time.Duration // includes the time up to until
	until time.Time
}

// OnBrokerThrottle implements kgo.HookBrokerThrottle. A broker before Kafka 2.0 has already delayed the response, but it
// will delay the next one by a similar time.
func (c *throttleClock) OnBrokerThrottle(_ kgo.BrokerMetadata, d time.Duration, _ bool) { c.add(d) }

// add records that a connection is throttled for d from now.
func (c *throttleClock) add(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if more := d - max(time.Until(c.until), 0); more > 0 {
		c.total += more
		c.until = time.Now().Add(d)
	}
}

// read returns all throttle time, and the part of it that is in the future. That part is negative after the end.
func (c *throttleClock) read() (total, left time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.total, time.Until(c.until)
}

// throttled returns an error that names the quota if a broker has throttled the process recently, and nil otherwise.
func (l *Log) throttled() error {
	if _, left := l.throttle.read(); left < -throttleShown {
		return nil
	}
	return fmt.Errorf("a quota delays the requests for %s (check the quotas for client ID %s and its user)",
		l, l.cfg.Cluster.ClientID)
}
