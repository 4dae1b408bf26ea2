package connector

import (
	"errors"
	"slices"
	"time"
)

// Timers are the intervals and grace periods of a Connector. They have no config keys; tests shorten them.
type Timers struct {
	// HealthInterval is the interval between health checks of the route. At the same interval, the worker restarts the
	// partitions that need a new producer epoch.
	HealthInterval time.Duration
	// PollInterval is how often log end offsets and size limits are requested for the partitions that need them.
	PollInterval time.Duration
	// RetryBackoffMax is the longest backoff between attempts to start a partition or to fetch from a broker.
	RetryBackoffMax time.Duration
	// HaltRetryInterval is how often a halted lane is retried.
	HaltRetryInterval time.Duration
	// SpillRetryInterval is how often a spilling partition retries after an error of the source or the disk.
	SpillRetryInterval time.Duration
	// MissingTopicAfter is how long the source must report a topic as unknown before the topic counts as deleted. A
	// broker that has just started knows no topics.
	MissingTopicAfter time.Duration
	// RecreatedTopicAfter is how long the source must report a different topic ID before the topic counts as recreated.
	RecreatedTopicAfter time.Duration
	// UnresponsiveAfter is how long a target broker may fail to respond or to accept connections. After that time, the
	// broker counts as unreachable.
	UnresponsiveAfter time.Duration
	// NoProgressAfter is how long the requests of a running partition may fail before this is treated as a problem of
	// the whole route.
	NoProgressAfter time.Duration
	// DegradedAfter is how long a problem must last before the route is degraded. A leader election takes less time.
	// The sum of DegradedAfter and NoProgressAfter must stay below 30 s, because a stalled route must be reported
	// within 30 s.
	DegradedAfter time.Duration
}

// DefaultTimers returns the timers for production.
func DefaultTimers() Timers {
	return Timers{
		HealthInterval: time.Second, PollInterval: 2 * time.Second, RetryBackoffMax: 5 * time.Second,
		HaltRetryInterval: 10 * time.Second, SpillRetryInterval: 3 * time.Second, MissingTopicAfter: 30 * time.Second,
		RecreatedTopicAfter: 3 * time.Second, UnresponsiveAfter: 5 * time.Second, NoProgressAfter: 15 * time.Second,
		DegradedAfter: 4 * time.Second,
	}
}

// Divided returns the timers divided by n. Their ratios stay the same.
func (t Timers) Divided(n int) Timers {
	for _, d := range t.all() {
		*d /= time.Duration(n)
	}
	return t
}

func (t *Timers) all() []*time.Duration {
	return []*time.Duration{
		&t.HealthInterval, &t.PollInterval, &t.RetryBackoffMax, &t.HaltRetryInterval, &t.SpillRetryInterval,
		&t.MissingTopicAfter, &t.RecreatedTopicAfter, &t.UnresponsiveAfter, &t.NoProgressAfter, &t.DegradedAfter,
	}
}

func (t *Timers) validate() error {
	if slices.ContainsFunc(t.all(), func(d *time.Duration) bool { return *d < time.Millisecond }) {
		return errors.New("timers: every duration must be at least 1ms")
	}
	return nil
}
