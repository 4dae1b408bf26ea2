package connector

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/connector/topics"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/offsets"
)

// startReporter records why partitions have not started, and reports it in events and in the log.
type startReporter struct {
	missingTopicAfter time.Duration // see Timers.MissingTopicAfter
	on                mirror.Policies
	table             *partitionTable
	events            *events.Log
	log               hclog.Logger
}

// markWaiting records that partitions wait for a reason that is not a failure.
func (r *startReporter) markWaiting(parts []*partition, next state, reason error) {
	r.table.mu.Lock()
	defer r.table.mu.Unlock()
	for _, p := range parts {
		p.state = next
		p.reason = reason.Error()
		p.halt = nil
		r.table.updateSpillHoldLocked(p)
	}
}

// markFailed records why partitions have not started. A halt is reported with an event, and any other error with a log
// line. Each is reported only once, even if the start is retried.
func (r *startReporter) markFailed(parts []*partition, err error) {
	code, halts := status.HaltCode(err)
	if errclass.Of(err) == errclass.Authorization { // whichever step was denied, the remedy is the same
		code = status.ACLMissing
		halts = true
	}
	shutdown := errors.Is(err, context.Canceled)
	next := starting
	if halts && !shutdown {
		next = halted
	}
	var newlyHalted []*partition
	changed := false

	r.table.mu.Lock()
	for _, p := range parts {
		if next == halted && !p.haltReported {
			p.haltReported = true
			newlyHalted = append(newlyHalted, p)
		}
		if next == halted {
			p.halt = new(code.OfPartition(p.source, err.Error()))
		}
		changed = changed || p.reason != err.Error()
		p.state = next
		p.reason = err.Error()
		r.table.updateSpillHoldLocked(p)
	}
	r.table.mu.Unlock()

	_, loop := errors.AsType[*lineage.LoopError](err)
	switch {
	case len(newlyHalted) == 0:
		level := hclog.Warn
		if errors.Is(err, offsets.ErrConflict) { // normal while a partition moves between workers
			level = hclog.Info
		}
		if changed && !shutdown {
			r.log.Log(level, "failed to start partitions; retrying",
				"partitions", len(parts), "first", parts[0].source.String(), "error", err)
		}
	case loop: // one event for the whole topic
		r.events.Emit(events.Event{
			Type:     events.LoopRejected,
			Severity: events.Error,
			Topic:    parts[0].source.Topic,
			Message:  "the topic is not copied because of a replication loop",
			Reason:   err.Error(),
		})
	case code == status.ConfigConflict:
		r.events.Emit(events.Event{
			Type:     events.ConfigConflict,
			Severity: events.Warning,
			Topic:    parts[0].source.Topic,
			Message:  "the topic is not started, because the target topic would delete its records too early",
			Reason:   err.Error(),
		})
	default:
		kind := events.PartitionHalted
		if errors.Is(err, offsets.ErrMissing) {
			kind = events.CheckpointMissing
		}
		for _, p := range newlyHalted {
			r.events.Emit(events.Of(p.source, kind, events.Error, "the partition cannot start").Because(err.Error()))
		}
	}
}

// deselectionGrace is how long a topic that the file does not allow may stay assigned before it halts.
const deselectionGrace = 15 * time.Second

// markNotAllowed records that the file does not allow a topic. A worker can have a new exclusion shortly before the leader
// removes the topic from the assignment, and that needs no operator.
func (r *startReporter) markNotAllowed(parts []*partition, reason error, now time.Time) {
	overdue := false
	r.table.mu.Lock()
	for _, p := range parts {
		p.notAllowedSince = cmp.Or(p.notAllowedSince, now)
		overdue = overdue || now.Sub(p.notAllowedSince) >= deselectionGrace
	}
	r.table.mu.Unlock()

	if overdue {
		r.markFailed(parts, reason)
	} else {
		r.markWaiting(parts, starting, reason)
	}
}

// markSourceMissing records that the source returns no partitions for a topic. cause is the topic's error in the
// metadata, or nil. A deleted topic halts or stops its own partitions.
func (r *startReporter) markSourceMissing(parts []*partition, cause error, now time.Time) {
	err := fmt.Errorf("source topic %s: %w", parts[0].source.Topic, cmp.Or(cause, topics.ErrUnknown))
	deleted := false
	if cause == nil || errclass.Of(cause) == errclass.NotFound {
		r.table.mu.Lock()
		for _, p := range parts {
			p.missingSince = cmp.Or(p.missingSince, now)
			deleted = deleted || now.Sub(p.missingSince) >= r.missingTopicAfter
		}
		r.table.mu.Unlock()
	}
	switch {
	case !deleted:
		r.markFailed(parts, err)
	case r.on.Deleted != mirror.Stop:
		r.markFailed(parts, status.SourceTopicRecreated.Halt(err))
	default:
		for _, p := range parts {
			r.table.mu.Lock()
			was := p.state
			p.state = stopped
			p.reason = mirror.ReasonDeleted
			p.halt = nil
			p.haltReported = true
			r.table.mu.Unlock()
			if was != stopped {
				r.events.Emit(events.Of(p.source, events.TopicDeleted, events.Warning, mirror.ReasonDeleted).
					Because(err.Error()))
			}
		}
	}
}
