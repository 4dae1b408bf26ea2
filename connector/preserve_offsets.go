package connector

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/mirror"
)

// held reports whether a partition must not be padded at the moment.
func (c *Connector) held(source route.Partition) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.suspended || c.pausedLocked(source)
}

// markWaiting records that partitions wait for a reason that is not a failure.
func (c *Connector) markWaiting(parts []*partition, next state, reason error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range parts {
		p.state, p.reason, p.halt = next, reason.Error(), nil
		c.updateSpillHoldLocked(p)
	}
}

// addPadding adds the progress of a partition that waits for its padding. LastError must hold the partition's reason.
func (c *Connector) addPadding(s *status.Partition, paused bool) {
	message := s.LastError
	s.LastError = ""
	if p, ok := c.padder.Progress(s.Source(), time.Now()); ok {
		s.Padding = &status.PaddingProgress{From: p.From, Reached: p.Reached, To: p.To, SecondsRemaining: -1}
		message = fmt.Sprintf("padded the target partition to offset %s of %s", human.Count(p.Reached), human.Count(p.To))
		if p.Remaining >= 0 {
			s.Padding.SecondsRemaining = p.Remaining.Seconds()
			message += ", about " + p.Remaining.Round(time.Second).String() + " left"
		}
		if p.Err != nil {
			s.LastError = p.Err.Error()
			if message += "; retrying: " + s.LastError; c.lasting(p.FailingSince) {
				s.Add(status.TargetFailing, message)
			}
		}
	}
	if !paused {
		s.Add(status.PartitionPadding, message)
	}
}

// addOffsetsLocked adds whether the records of a running partition have the same offsets on both clusters.
func (c *Connector) addOffsetsLocked(s *status.Partition, p *partition) {
	if !c.cfg.PreserveOffsets {
		return
	}
	alignment, _, _ := p.lane.Alignment()
	if s.Offsets = string(alignment); alignment != mirror.Identical {
		s.OffsetsReason = offsetsReasonLocked(p)
		s.Add(status.OffsetsDiffer, s.OffsetsReason)
	}
}

// offsetsReasonLocked returns why the offsets of a running partition are not known to be identical.
func offsetsReasonLocked(p *partition) string {
	alignment, source, target := p.lane.Alignment()
	if alignment != mirror.Different {
		return "the offset map does not show that all earlier records have the same offsets; `causeway verify --preserve-offsets` compares them"
	}
	cause := "the source has offsets that are not on the target: transaction markers, aborted, compacted, filtered or skipped records, " +
		"or a start offset that was not padded"
	if target > source {
		cause = "the target partition has records from another producer or another source partition, or records that were copied twice"
	}
	return fmt.Sprintf("source offset %d is target offset %d: %s", source, target, cmp.Or(p.resume.NotPadded, cause))
}

// checkOffsets emits offsets_diverged for the partitions whose offsets are no longer identical. It emits one event for
// each topic, because a transactional producer makes all partitions diverge at once.
func (c *Connector) checkOffsets(context.Context) {
	diverged := map[string][]*partition{}
	var reports []events.Event
	c.mu.Lock()
	for _, p := range c.parts {
		if p.state != running {
			continue
		}
		switch alignment, _, _ := p.lane.Alignment(); {
		case alignment == mirror.Identical:
			p.divergenceReported = false
		case alignment == mirror.Different && !p.divergenceReported:
			p.divergenceReported, diverged[p.source.Topic] = true, append(diverged[p.source.Topic], p)
		}
	}
	for _, topic := range slices.Sorted(maps.Keys(diverged)) {
		first := slices.MinFunc(diverged[topic], compareSources)
		e := events.Of(first.source, events.OffsetsDiverged, events.Warning,
			"records have different offsets on the target; consumers need translated offsets").Because(offsetsReasonLocked(first))
		if n := len(diverged[topic]); n > 1 {
			e.Partition, e.Reason = nil, fmt.Sprintf("%d partitions, such as %s: %s", n, first.source, e.Reason)
		}
		reports = append(reports, e)
	}
	c.mu.Unlock()
	for _, e := range reports {
		c.deps.Events.Emit(e)
	}
}
