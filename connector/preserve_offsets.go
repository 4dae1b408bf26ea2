package connector

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/mirror"
)

// held reports whether a partition must not be padded at the moment.
func (c *Connector) held(source route.Partition) bool {
	looping := c.loops.Rejected()[source.Topic] != nil
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.parts[source]
	return c.suspended || c.pausedLocked(source) || looping || p != nil && len(p.mismatch) > 0
}

// markWaiting records that partitions wait for a reason that is not a failure.
func (c *Connector) markWaiting(parts []*partition, next state, reason error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range parts {
		p.state = next
		p.reason = reason.Error()
		p.halt = nil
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
		switch {
		case p.Surveying:
			message = "estimating the offset gaps of the compacted source partition"
		case p.Postponed:
			message += "; the filler records are removed when the topic's other partitions have copied their old records, " +
				"because a lower max.compaction.lag.ms would make those partitions roll too many segments"
		case p.Cleaning:
			message += "; waiting for the target's log cleaner to remove the filler records"
		case p.Remaining >= 0:
			s.Padding.SecondsRemaining = p.Remaining.Seconds()
			message += ", about " + p.Remaining.Round(time.Second).String() + " left"
		}
		if p.Err != nil {
			s.LastError = p.Err.Error()
			message += "; retrying: " + s.LastError
			if c.lasting(p.FailingSince) {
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
	a := p.lane.Alignment()
	s.ShiftedOffsets = a.Shifted
	s.Offsets, s.OffsetsReason = judgeOffsets(a, p.resume.NotPadded)
	if s.Offsets != status.AlignmentIdentical {
		s.Add(status.OffsetsDiffer, s.OffsetsReason)
	}
}

// judgeOffsets returns whether the offsets of a running partition are identical, and the reason if they are not.
func judgeOffsets(a mirror.Alignment, notPadded string) (verdict, reason string) {
	switch {
	case a.Target >= 0 && a.Target != a.Source && !a.Filling:
		cause := cmp.Or(notPadded, "the target partition has a surplus marker, records from another producer or source partition, or records that were copied twice")
		if a.Refusal != "" && a.Target < a.Source {
			cause = strings.TrimPrefix(notPadded+"; "+a.Refusal, "; ")
		}
		return status.AlignmentDifferent, fmt.Sprintf("source offset %d is target offset %d: %s", a.Source, a.Target, cause)
	case slices.ContainsFunc(a.Shifted, func(s route.Shift) bool { return !s.Inexact }):
		return status.AlignmentDifferent, route.DescribeShifts(a.Shifted)
	case len(a.Shifted) > 0:
		return status.AlignmentUnknown, route.DescribeShifts(a.Shifted) + "; `causeway verify --preserve-offsets` compares them"
	case a.Target != a.Source:
		return status.AlignmentUnknown, fmt.Sprintf("the target is not known to have reached offset %d yet", a.Source)
	}
	return status.AlignmentIdentical, ""
}

// checkOffsets emits offsets_diverged for the partitions that have new records with other offsets. It emits one event for
// each topic, because a missing ACL makes all partitions diverge at once.
func (c *Connector) checkOffsets(context.Context) {
	diverged := map[string][]*partition{}
	reasons := map[*partition]string{}
	var reports []events.Event
	c.mu.Lock()
	for _, p := range c.parts {
		if p.state != running {
			continue
		}
		// While the checkpoint's offsets differ, the last range keeps growing. It is reported again when it has ended.
		a := p.lane.Alignment()
		end := route.NoOffset
		if n := len(a.Shifted); n > 0 && a.Source == a.Target {
			end = a.Shifted[n-1].To
		}
		switch verdict, reason := judgeOffsets(a, p.resume.NotPadded); {
		case verdict == status.AlignmentIdentical:
			p.reportedShift = 0
		case verdict == status.AlignmentDifferent && end != p.reportedShift:
			p.reportedShift, reasons[p], diverged[p.source.Topic] = end, reason, append(diverged[p.source.Topic], p)
		}
	}
	for _, topic := range slices.Sorted(maps.Keys(diverged)) {
		first := slices.MinFunc(diverged[topic], compareSources)
		e := events.Of(first.source, events.OffsetsDiverged, events.Warning,
			"records have different offsets on the target; consumers need translated offsets").Because(reasons[first])
		if n := len(diverged[topic]); n > 1 {
			e.Partition = nil
			e.Reason = fmt.Sprintf("%d partitions, such as %s: %s", n, first.source, e.Reason)
		}
		reports = append(reports, e)
	}
	c.mu.Unlock()
	for _, e := range reports {
		c.deps.Events.Emit(e)
	}
}
