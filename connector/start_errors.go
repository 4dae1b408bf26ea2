package connector

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/causeway-mirror/causeway/connector/topics"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/loops"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/offsets"
)

// markFailed records why partitions have not started. A halt is reported with an event, and any other error with a log
// line. Each is reported only once, even if the start is retried.
func (c *Connector) markFailed(parts []*partition, err error) {
	shutdown, next := errors.Is(err, context.Canceled), starting
	if !shutdown && (route.IsHalt(err) || cluster.Classify(err) == cluster.Authorization) {
		next = halted
	}
	var newlyHalted []*partition
	changed := false
	c.mu.Lock()
	for _, p := range parts {
		if next == halted && !p.haltReported {
			p.haltReported, newlyHalted = true, append(newlyHalted, p)
		}
		changed = changed || p.reason != err.Error()
		p.state, p.reason = next, err.Error()
		c.updateSpillHoldLocked(p)
	}
	c.mu.Unlock()
	_, loop := errors.AsType[*loops.LoopError](err)
	switch {
	case len(newlyHalted) == 0:
		if changed && !shutdown {
			c.deps.Log.Warn("failed to start partitions; retrying", "partitions", len(parts), "first", parts[0].source.String(), "error", err)
		}
	case loop: // one event for the whole topic
		c.deps.Events.Emit(events.Event{
			Type: events.LoopRejected, Severity: events.Error, Topic: parts[0].source.Topic,
			Message: "the topic is not copied because of a replication loop", Reason: err.Error(),
		})
	default:
		kind := events.PartitionHalted
		if errors.Is(err, offsets.ErrMissing) {
			kind = events.CheckpointMissing
		}
		for _, p := range newlyHalted {
			c.deps.Events.Emit(events.Of(p.source, kind, events.Error, "the partition cannot start").Because(err.Error()))
		}
	}
}

// markSourceMissing records that the source returns no partitions for a topic. cause is the topic's error in the
// metadata, or nil. A deleted topic halts or stops its own partitions, and does not degrade the route.
func (c *Connector) markSourceMissing(parts []*partition, cause error, now time.Time) {
	err := fmt.Errorf("source topic %s: %w", parts[0].source.Topic, cmp.Or(cause, topics.ErrUnknown))
	deleted := false
	if cause == nil || cluster.Classify(cause) == cluster.NotFound {
		c.mu.Lock()
		for _, p := range parts {
			p.missingSince = cmp.Or(p.missingSince, now)
			deleted = deleted || now.Sub(p.missingSince) >= c.cfg.Timers.MissingTopicAfter
		}
		c.mu.Unlock()
	}
	switch {
	case !deleted:
		c.markFailed(parts, err)
	case c.cfg.On.Deleted != mirror.Stop:
		c.markFailed(parts, route.Halt(err))
	default:
		for _, p := range parts {
			c.mu.Lock()
			was := p.state
			p.state, p.reason, p.haltReported = stopped, mirror.ReasonDeleted, true
			c.mu.Unlock()
			if was != stopped {
				c.deps.Events.Emit(events.Of(p.source, events.TopicDeleted, events.Warning, mirror.ReasonDeleted).Because(err.Error()))
			}
		}
	}
}
