package connector

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror"
)

const (
	// sourceErrorAfter is how long fetches of a partition may fail before it is degraded. A leader change takes less time.
	sourceErrorAfter = 5 * time.Second
	// failedStartAfter is how long a partition may fail to start before this is treated as a problem of the whole
	// route.
	failedStartAfter = 10 * time.Second
	// slowStartAfter is how long a partition may take to start, without an error, before this is treated as a problem
	// of the whole route.
	slowStartAfter = time.Minute
	// slowTakeoverAfter is how long the worker may spend checking which records of a newly assigned partition the
	// target already has. During that check it replaces Timers.NoProgressAfter, provided that the target responds. It
	// is longer than the data loss grace period. A partition that exceeds the grace period halts and emits its own
	// event.
	slowTakeoverAfter = 90 * time.Second
)

// health is the state of the route as a whole.
type health struct {
	problem      string // the current problem, or ""
	problemSince time.Time
	unreachable  string // "source", "target" or ""
	degraded     bool   // an event has reported the problem

	degradedSince map[route.Partition]time.Time // when each degraded lane became degraded

	checked          time.Time
	records          int64 // the total number of records at the last check
	recordsPerSecond float64
}

// update records the current problem, or "". It returns an event if the route has become degraded or has recovered.
func (h *health) update(problem string, now time.Time, degradedAfter time.Duration) *events.Event {
	if h.problem == "" {
		h.problemSince = now
	}
	h.problem = problem
	switch {
	case problem == "" && h.degraded:
		h.degraded = false
		return &events.Event{Type: events.RouteRecovered, Severity: events.Info, Message: "route recovered: both clusters are reachable and requests succeed"}
	case problem != "" && !h.degraded && now.Sub(h.problemSince) >= degradedAfter:
		h.degraded = true
		return &events.Event{Type: events.RouteDegraded, Severity: events.Error, Message: "route degraded: requests keep failing; retrying", Reason: problem}
	}
	return nil
}

// checkHealth updates the route's health and its throughput.
func (c *Connector) checkHealth() {
	side, problem := c.unreachable()
	if _, err := c.producer.Reachable(); err != nil && side != "source" {
		problem = withSide("target", err)
	}
	now, records := time.Now(), c.mirror.Records()
	c.mu.Lock()
	h := &c.health
	h.unreachable = side
	if problem == "" && c.mirror.Len() < len(c.parts) {
		problem = c.startProblemLocked(now)
	}
	if seconds := now.Sub(h.checked).Seconds(); !h.checked.IsZero() && seconds > 0 {
		h.recordsPerSecond = float64(records-h.records) / seconds
	}
	h.checked, h.records = now, records
	event := h.update(cmp.Or(problem, c.progressProblemLocked(now)), now, c.cfg.Timers.DegradedAfter)
	c.mu.Unlock()
	if event != nil {
		c.deps.Events.Emit(*event)
	}
}

// startProblemLocked returns the reason why a partition has been waiting too long to start, or "". Halted partitions
// and missing source topics are ignored, because they do not degrade the route.
func (c *Connector) startProblemLocked(now time.Time) (problem string) {
	for _, p := range c.parts {
		switch waited := now.Sub(p.since); {
		case p.lane != nil || p.state == halted || !p.missingSince.IsZero():
		case p.state == awaitingPadding:
			problem = cmp.Or(c.paddingProblemLocked(p, now), problem)
		case p.reason != reasonStarting && p.reason != reasonLoopCheck:
			if waited > failedStartAfter {
				return p.reason
			}
		case waited > slowStartAfter:
			problem = fmt.Sprintf("partition %s has not started for more than %s: %s", p.source, slowStartAfter, p.reason)
		}
	}
	return problem
}

// progressProblemLocked describes the lanes that have been degraded for too long, or returns "". That can happen while
// both clusters are reachable, for example if one leader rejects every request.
func (c *Connector) progressProblemLocked(now time.Time) string {
	since := map[route.Partition]time.Time{}
	var first route.Partition
	count, firstReason := 0, ""
	for _, p := range c.activeLocked() {
		laneState, reason := p.lane.State()
		if laneState != mirror.Degraded {
			continue
		}
		since[p.source] = cmp.Or(c.health.degradedSince[p.source], now)
		if d := now.Sub(since[p.source]); d < c.cfg.Timers.NoProgressAfter || d < slowTakeoverAfter && !p.lane.Failing() {
			continue
		}
		if count++; count == 1 || p.source.Compare(first) < 0 {
			first, firstReason = p.source, reason
		}
	}
	c.health.degradedSince = since
	switch count {
	case 0:
		return ""
	case 1:
		return fmt.Sprintf("partition %s is not making progress: %s", first, firstReason)
	}
	return fmt.Sprintf("%d partitions are not making progress, including %s: %s", count, first, firstReason)
}

// probe checks that a cluster responds. Fetch and Produce requests are not enough for that: an idle route sends nothing
// to the target, and a paused route fetches nothing from the source.
type probe struct {
	failure atomic.Pointer[error] // the error of the latest request
}

// check sends a Metadata request without topics.
func (p *probe) check(ctx context.Context, client *wire.Client) {
	request, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if _, err := client.Metadata(request, []string{}...); err == nil { // nil would list all topics
		p.failure.Store(nil)
	} else if ctx.Err() == nil {
		p.failure.Store(&err)
	}
}

// err returns why the latest request failed, or nil.
func (p *probe) err() error {
	if err := p.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// unreachable returns the cluster ("source" or "target") that cannot be reached and the reason, or empty strings.
//
// One unreachable source broker makes the source count as unreachable, because the log end offsets of that broker's
// partitions are then stale. One unreachable target broker does not make the target count as unreachable. That failure
// is visible in the state and lag of the affected partitions.
func (c *Connector) unreachable() (side, reason string) {
	if err := cmp.Or(c.fetchers.Reachable(), c.sourceProbe.err()); err != nil {
		return "source", withSide("source", err)
	}
	if err := c.targetProbe.err(); err != nil {
		return "target", withSide("target", err)
	}
	return "", ""
}

// withSide returns the message of err, prefixed with "source" or "target". Connection errors already have that prefix,
// and it is not added twice.
func withSide(side string, err error) string {
	if strings.HasPrefix(err.Error(), side) {
		return err.Error()
	}
	return side + ": " + err.Error()
}
