package connector

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/causeway-mirror/causeway/connector/padding"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror"
)

// OffsetsStatus states whether the records of a partition have the same offsets on the source and on the target. It is
// zero unless Config.PreserveOffsets is set and the partition is running.
type OffsetsStatus struct {
	Alignment mirror.Alignment
	Reason    string // empty if the offsets are identical
}

// held reports whether a partition must not be padded at the moment.
func (c *Connector) held(source route.Partition) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.suspended || c.pausedLocked(source)
}

// markPadding records that a partition waits for its padding.
func (c *Connector) markPadding(parts []*partition, reason error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range parts {
		p.state, p.reason = awaitingPadding, reason.Error()
		c.updateSpillHoldLocked(p)
	}
}

// addPaddingLocked adds the progress of a partition's padding to its status.
func (c *Connector) addPaddingLocked(s *PartitionStatus, p *partition) {
	if p.state != awaitingPadding {
		return
	}
	s.LastError = ""
	progress, ok := c.padder.Progress(p.source, time.Now())
	if !ok {
		return
	}
	s.Padding, s.Reason = &progress, describeProgress(progress)
	if progress.Err != nil {
		s.LastError = progress.Err.Error()
		s.Reason += "; retrying: " + s.LastError
	}
}

func describeProgress(p padding.Progress) string {
	text := fmt.Sprintf("padded the target partition to offset %s of %s", human.Count(p.Reached), human.Count(p.To))
	if p.Remaining >= 0 {
		text += ", about " + p.Remaining.Round(time.Second).String() + " left"
	}
	return text
}

// paddingProblemLocked describes a padding that keeps failing, or returns "".
func (c *Connector) paddingProblemLocked(p *partition, now time.Time) string {
	if progress, _ := c.padder.Progress(p.source, now); progress.Err != nil && now.Sub(progress.FailingSince) > c.cfg.Timers.NoProgressAfter {
		return fmt.Sprintf("the padding of partition %s is not making progress: %v", p.source, progress.Err)
	}
	return ""
}

// offsetsLocked returns whether the offsets of a partition are identical.
func (c *Connector) offsetsLocked(p *partition) OffsetsStatus {
	if !c.cfg.PreserveOffsets || p.lane == nil {
		return OffsetsStatus{}
	}
	alignment, source, target := p.lane.Alignment()
	s := OffsetsStatus{Alignment: alignment}
	switch {
	case alignment == mirror.Identical:
	case alignment == mirror.Unproven:
		s.Reason = "the offset map does not show that all earlier records have the same offsets; `causeway verify --preserve-offsets` compares them"
	case target > source:
		s.Reason = "the target partition has records from another producer or another source partition, or records that were copied twice"
	default:
		s.Reason = "the source has offsets that are not on the target: transaction markers, aborted, compacted, filtered or skipped records, " +
			"or a start offset that was not padded"
	}
	if alignment == mirror.Different {
		s.Reason = fmt.Sprintf("source offset %d is target offset %d: %s", source, target, cmp.Or(p.resume.NotPadded, s.Reason))
	}
	return s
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
			"records have different offsets on the target; consumers need translated offsets").Because(c.offsetsLocked(first).Reason)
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

// countAlignments counts the running partitions by topic and alignment.
func (c *Connector) countAlignments() map[[2]string]int64 {
	if !c.cfg.PreserveOffsets {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	counts := map[[2]string]int64{}
	for source, p := range c.parts {
		if p.lane != nil {
			alignment, _, _ := p.lane.Alignment()
			counts[[2]string{source.Topic, string(alignment)}]++
		}
	}
	return counts
}

// countRemainingFillers returns the number of offsets that are still to be padded, by topic and partition.
func (c *Connector) countRemainingFillers() map[[2]string]int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	counts, now := map[[2]string]int64{}, time.Now()
	for source, p := range c.parts {
		if p.state != awaitingPadding {
			continue
		}
		if progress, ok := c.padder.Progress(source, now); ok {
			counts[[2]string{source.Topic, strconv.Itoa(int(source.Partition))}] = int64(progress.To - progress.Reached)
		}
	}
	return counts
}
