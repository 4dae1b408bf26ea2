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

// These constants set the backoff between catch-up checks, each of which sends requests to the source cluster. A check
// is repeated if the mirror has no lag but has another problem, such as a halted partition.
const (
	minRecheck = 50 * time.Millisecond
	maxRecheck = 2 * time.Second
)

// ObstacleError means that the mirror has no lag but has another problem, such as a halted partition. It must then not
// be reported as caught up. Mirror.WaitCaughtUp returns this error without finishing its other checks. The API must
// therefore call WaitCaughtUp again, even if the problem has disappeared.
type ObstacleError struct{ Reason string }

func (e *ObstacleError) Error() string { return e.Reason }

// waitResult is the outcome of awaitCaughtUp.
type waitResult struct {
	lag      int64
	ok       bool
	obstacle string // why the mirror is not caught up although it reached the log end offsets
	warnings []string
}

// awaitCaughtUp waits until the mirror has reached the source's log end offsets and Obstacle reports no other problem.
//
// Offsets alone do not prove that the target has the data. For example, after the source log is truncated, a partition
// halts with a checkpoint past the log end offset. That partition shows no lag.
func (s *Server) awaitCaughtUp(ctx context.Context, topic string, lag int64) (waitResult, error) {
	var last waitResult
	for pause := minRecheck; ; pause = min(2*pause, maxRecheck) {
		remaining, ok, err := s.deps.Mirror.WaitCaughtUp(ctx, topic, lag)
		switch obstacle, blocked := errors.AsType[*ObstacleError](err); {
		case blocked:
			last = waitResult{lag: remaining, obstacle: obstacle.Reason}
		case err != nil && ctx.Err() != nil && last.obstacle != "":
			return last, nil // the timeout expired during a retry, so return the previous result
		case errors.Is(err, context.DeadlineExceeded): // the first check was cut short, but a problem may be known already
			if reason := Obstacle(s.deps.Mirror.Snapshot(), topic); reason != "" {
				err = fmt.Errorf("%w; %s", err, reason)
			}
			return waitResult{lag: remaining}, err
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
	// When the caller asks about one topic, a degraded route is ignored, because the cause may be a different topic.
	if s.State != StateMirroring && s.State != StatePromoted && (topic == "" || s.State != StateDegraded) {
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

// selectionObstacle explains why a configured topic is not completely mirrored. It returns "" if there is no problem.
// An empty topic name checks all topics.
func selectionObstacle(s Snapshot, topic string) string {
	for _, problem := range s.Selection {
		if problem.Blocking && (topic == "" || topic == problem.Text) {
			return problem.String()
		}
	}
	return ""
}

// unknownTopicHint returns a hint for the user who asked for an unknown topic. It returns "" if it has no suggestion.
func unknownTopicHint(s Snapshot, topic string) string {
	var names []string
	for i := range s.Partitions {
		names = append(names, s.Partitions[i].Topic)
	}
	return selection.NameHint(topic, slices.Compact(names))
}

// obstacle returns a reason why the partition must not be reported as caught up, regardless of its offsets. It returns
// "" if there is no such reason.
func (p *Partition) obstacle() string {
	switch {
	case p.State != StateMirroring && (p.State != StatePaused && p.State != StatePromoted || p.LagRecords != 0):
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

// heldBack returns message text about the records that cannot be mirrored yet because of open transactions on the
// source. It returns "" if there are no such records.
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
