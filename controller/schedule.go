package controller

import (
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/coordination"
)

const (
	// debounce is the wait before a reassignment, because workers often join and leave together.
	debounce = 100 * time.Millisecond
	// maxRollout limits how long one rolling restart pauses balancing, so that a worker in a crash loop cannot prevent
	// balancing forever.
	maxRollout = 5 * time.Minute
)

// schedule decides when partitions are reassigned. It tracks the workers that join and leave.
//
// When a worker leaves, a rolling restart may have begun. The worker's partitions move after Rebalance.Delay, but load
// balancing pauses until no worker has joined or left for Rebalance.SettleTime. The restarted worker therefore has no
// partitions when the next worker stops. It then receives exactly the partitions of that next worker.
type schedule struct {
	cfg   Rebalance
	woken chan struct{} // see wake

	mu          sync.Mutex
	members     map[string]member // nil before the first call of observe
	next        time.Time         // time of the next reassignment; zero if none is scheduled
	rolloutEnd  time.Time         // a worker that joins or leaves before this time counts as part of a rolling restart
	pausedUntil time.Time
}

type member struct {
	live, usable bool
	// The assignment ignores the worker's latest join or departure until this time.
	delayedUntil time.Time
	joinedAt     time.Time // zero if the worker has been live since the term began
}

// observe returns the workers that joined and left since the last call. In the first call, live workers can receive
// partitions immediately. For workers that are down, Rebalance.Delay starts at the first call, because it is unknown
// when they left.
func (c *schedule) observe(state *coordination.State, now time.Time) (joined, left []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	first := c.members == nil
	members := make(map[string]member, len(state.Workers))
	for id, w := range state.Workers {
		was, known := c.members[id]
		is := member{live: w.Live, usable: w.Usable(), delayedUntil: was.delayedUntil, joinedAt: was.joinedAt}
		switch {
		case !known && !w.Live && !first: // The worker has registered and has not joined yet.
		case first && w.Live, was.live == is.live && was.usable && !is.usable:
			// Draining a worker takes effect without a delay.
			c.requestLocked(now.Add(debounce))
		case !known || was.live != is.live || was.usable != is.usable:
			delay := c.cfg.Delay
			if !is.live {
				delay = max(delay, c.cfg.DownDelay)
			}
			is.delayedUntil = now.Add(delay)
			c.requestLocked(now.Add(max(delay, debounce)))
		}
		if !first && is.live && !was.live {
			joined = append(joined, id)
			is.joinedAt = now
		} else if was.live && !is.live {
			left = append(left, id)
		}
		members[id] = is
	}
	for id := range c.members {
		if _, ok := members[id]; !ok {
			c.requestLocked(now.Add(debounce))
		}
	}
	c.members = members
	// A new leader of a running route pauses balancing. It cannot know whether a rolling restart is in progress, and it
	// has not measured any load yet.
	c.followRolloutLocked(now, len(left) > 0 || first && len(ownersOf(state)) > 0, len(joined) > 0)
	return joined, left
}

func (c *schedule) followRolloutLocked(now time.Time, left, joined bool) {
	if left && !now.Before(c.rolloutEnd) {
		c.rolloutEnd = now.Add(maxRollout)
	}
	if (left || joined) && now.Before(c.rolloutEnd) {
		c.pauseLocked(now.Add(min(c.cfg.SettleTime, c.rolloutEnd.Sub(now))))
	}
}

// wake makes Rebalancer.watch check the state and the schedule again.
func (c *schedule) wake() { backoff.Wake(c.woken) }

// pause suspends load balancing until the given time, and schedules a reassignment for that time.
func (c *schedule) pause(until time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pauseLocked(until)
}

func (c *schedule) pauseLocked(until time.Time) {
	if until.After(c.pausedUntil) {
		c.pausedUntil = until
		c.requestLocked(until.Add(debounce))
	}
}

// paused reports whether load balancing is suspended.
func (c *schedule) paused(now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return now.Before(c.pausedUntil)
}

// delayed reports whether the worker joined or left so recently that the assignment must not change yet.
func (c *schedule) delayed(id string, now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return now.Before(c.members[id].delayedUntil)
}

// joinedAfter reports whether the worker's latest join was after a time.
func (c *schedule) joinedAfter(id string, at time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.members[id].joinedAt.After(at)
}

// request schedules a reassignment for the given time, unless an earlier reassignment is already scheduled.
func (c *schedule) request(at time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.requestLocked(at)
}

func (c *schedule) requestLocked(at time.Time) {
	if c.next.IsZero() || at.Before(c.next) {
		c.next = at
	}
}

// due reports whether the caller must reassign partitions now. If so, it also schedules the next reassignment. That is
// due when a worker's Rebalance.Delay expires or when load balancing resumes.
func (c *schedule) due(now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.next.IsZero() || now.Before(c.next) {
		return false
	}
	c.next = time.Time{}
	for _, m := range c.members {
		if m.delayedUntil.After(now) {
			c.requestLocked(m.delayedUntil)
		}
	}
	if c.pausedUntil.After(now) {
		c.requestLocked(c.pausedUntil)
	}
	return true
}

// untilNext returns the time until the next reassignment.
func (c *schedule) untilNext(now time.Time) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.next.IsZero() {
		return time.Hour
	}
	return max(0, c.next.Sub(now))
}
