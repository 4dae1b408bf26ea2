package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/selection"
)

// Backoff between checks when the offsets have been reached but an obstacle remains. Each check sends requests to the
// source cluster.
const (
	minRecheck = 50 * time.Millisecond
	maxRecheck = 2 * time.Second
)

// ObstacleError is an error of Mirror.WaitCaughtUp. The offsets are reached, but the remaining checks were skipped
// because of an Obstacle. The API repeats the wait, even if the obstacle has cleared in the meantime.
type ObstacleError struct{ Reason string }

func (e *ObstacleError) Error() string { return e.Reason }

// waitResult is the outcome of awaitCaughtUp.
type waitResult struct {
	lag      int64
	ok       bool
	obstacle string // why the wait failed although the offsets were reached
	warnings []string
}

// awaitCaughtUp waits until the mirror has reached the source's log end offsets and no obstacle remains.
//
// Offsets alone do not prove that the target has the data. For example, a partition that halted because the source log
// was truncated has a checkpoint past the log end offset, and so has no lag.
func (s *Server) awaitCaughtUp(ctx context.Context, topic string, lag int64) (waitResult, error) {
	var last waitResult
	for pause := minRecheck; ; pause = min(2*pause, maxRecheck) {
		remaining, ok, err := s.deps.Mirror.WaitCaughtUp(ctx, topic, lag)
		switch obstacle, blocked := errors.AsType[*ObstacleError](err); {
		case blocked:
			last = waitResult{lag: remaining, obstacle: obstacle.Reason}
		case err != nil && ctx.Err() != nil && last.obstacle != "":
			return last, nil // the timeout interrupted a repeated check
		case err != nil || !ok:
			return waitResult{lag: remaining}, err
		default:
			snapshot := s.deps.Mirror.Snapshot()
			last = waitResult{lag: remaining, obstacle: Obstacle(snapshot, topic), warnings: selectionWarnings(snapshot)}
			if last.ok = last.obstacle == ""; last.ok {
				return last, nil
			}
		}
		select {
		case <-ctx.Done():
			return last, nil
		case <-time.After(pause):
		}
	}
}

// Obstacle returns a reason why a topic ("" means all topics) must not be reported as caught up, regardless of its
// offsets. It returns "" if there is no such reason.
func Obstacle(s Snapshot, topic string) string {
	// A route can be degraded by the partitions of another topic.
	if s.State != StateMirroring && (topic == "" || s.State != StateDegraded) {
		return withReason("the route is "+s.State, s.Reason)
	}
	parts := s.Partitions
	if topic != "" {
		parts = partitionsOf(parts, topic)
	}
	if reason := selectionObstacle(s, topic); reason != "" {
		return reason
	}
	if len(parts) == 0 {
		return strings.Join(append([]string{"no partition is mirrored"}, selectionWarnings(s)...), "; ")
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

// selectionObstacle returns why a topic that the operator selected ("" means any topic) is not completely mirrored, or
// "".
func selectionObstacle(s Snapshot, topic string) string {
	for _, problem := range s.Selection {
		if problem.Blocking && (topic == "" || topic == problem.Text) {
			return problem.String()
		}
	}
	return ""
}

// unknownTopicHint suggests a correction for a topic that is neither mirrored nor known to exist, or returns "".
func unknownTopicHint(s Snapshot, topic string) string {
	var names []string
	for i := range s.Partitions {
		names = append(names, s.Partitions[i].Topic)
	}
	return selection.NameHint(topic, slices.Compact(names))
}

// obstacle returns why the partition must not be reported as caught up, regardless of its offsets, or "".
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

// heldBack returns a clause about the records that open transactions hold back, or "" if there are none.
func heldBack(parts []Partition) string {
	var total int64
	var largest *Partition
	for i := range parts {
		p := &parts[i]
		total += p.HeldBackRecords
		if largest == nil || p.HeldBackRecords > largest.HeldBackRecords {
			largest = p
		}
	}
	if total == 0 {
		return ""
	}
	return fmt.Sprintf("; %d records are held back by open transactions on the source (%d in %s, from offset %d)",
		total, largest.HeldBackRecords, largest.id(), largest.SourceLastStable)
}
