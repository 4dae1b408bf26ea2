package api

import (
	"context"
	"fmt"
	"time"
)

// recheckInterval is the pause between two checks of a wait whose offsets are reached while an obstacle remains.
const recheckInterval = 250 * time.Millisecond

// waitResult is the outcome of awaitCaughtUp.
type waitResult struct {
	lag      int64
	ok       bool
	obstacle string // why the wait failed although the offsets were reached
}

// awaitCaughtUp waits until the mirror has reached the source's log end offsets and no obstacle remains.
//
// Offsets alone do not prove that the target has the data. For example, a partition that halted because the source log
// was truncated has a checkpoint past the log end offset, and so has no lag.
func (s *Server) awaitCaughtUp(ctx context.Context, topic string, lag int64) (waitResult, error) {
	var last waitResult
	for {
		present, ok, err := s.deps.Mirror.WaitCaughtUp(ctx, topic, lag)
		if err != nil && ctx.Err() != nil && last.obstacle != "" {
			return last, nil // the timeout interrupted a repeated check
		}
		if err != nil || !ok {
			return waitResult{lag: present}, err
		}
		last = waitResult{lag: present, obstacle: obstacle(s.deps.Mirror.Snapshot(), topic)}
		if last.ok = last.obstacle == ""; last.ok {
			return last, nil
		}
		select {
		case <-ctx.Done():
			return last, nil
		case <-time.After(recheckInterval):
		}
	}
}

// obstacle returns why a topic ("" means all topics) is not caught up, whatever its offsets are. It returns "" if there
// is no such reason.
func obstacle(s Snapshot, topic string) string {
	// A route can be degraded by the partitions of another topic.
	if s.State != StateMirroring && (topic == "" || s.State != StateDegraded) {
		return withReason("the route is "+s.State, s.Reason)
	}
	parts := s.Partitions
	if topic != "" {
		parts = partitionsOf(parts, topic)
	}
	first, count := "", 0
	for i := range parts {
		if reason := parts[i].obstacle(); reason != "" {
			if count++; count == 1 {
				first = parts[i].id().String() + " " + reason
			}
		}
	}
	if count > 1 {
		return fmt.Sprintf("%s (%d of %d partitions are affected)", first, count, len(parts))
	}
	return first
}

// obstacle returns why the partition is not caught up, whatever its offsets are, or "".
func (p *Partition) obstacle() string {
	switch {
	case p.State != StateMirroring && (p.State != StatePaused || p.LagRecords != 0):
		return withReason("is "+p.State, p.Reason)
	case p.Risk != "":
		return "is at risk: " + p.Risk
	case p.LagRecords < 0:
		return "has an unknown lag"
	}
	return ""
}

func withReason(text, reason string) string {
	if reason == "" {
		return text
	}
	return text + ": " + reason
}
