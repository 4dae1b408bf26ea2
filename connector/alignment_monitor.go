package connector

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/mirror"
)

// alignmentMonitor reports records that have other offsets on the target, although Config.PreserveOffsets is set.
type alignmentMonitor struct {
	table  *partitionTable
	events *events.Log
}

// check emits offsets_diverged for the partitions that have new records with other offsets. It emits one event for
// each topic, because a missing ACL makes all partitions diverge at once.
func (m *alignmentMonitor) check(context.Context) {
	diverged := map[string][]*partition{}
	reasons := map[*partition]string{}
	var reports []events.Event
	m.table.mu.Lock()
	for _, part := range m.table.parts {
		if part.state != running {
			continue
		}
		// While the checkpoint's offsets differ, the last range keeps growing. It is reported again when it has ended.
		a := part.lane.Alignment()
		end := route.NoOffset
		if n := len(a.Shifted); n > 0 && a.Source == a.Target {
			end = a.Shifted[n-1].To
		}
		switch verdict, reason := judgeOffsets(a, part.resume.NotPadded); {
		case verdict == status.AlignmentIdentical && !a.Unverified:
			part.reportedShift = 0
		case verdict == status.AlignmentDifferent && end != part.reportedShift:
			part.reportedShift = end
			reasons[part] = reason
			diverged[part.source.Topic] = append(diverged[part.source.Topic], part)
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
	m.table.mu.Unlock()
	for _, e := range reports {
		m.events.Emit(e)
	}
}

// judgeOffsets returns whether the offsets that a running partition has seen are identical, and the reason if they are
// not. The result does not cover the copies that a takeover has yet to verify (Alignment.Unverified).
func judgeOffsets(a mirror.Alignment, notPadded string) (verdict, reason string) {
	switch {
	case a.Target >= 0 && a.Target != a.Source && !a.Filling:
		cause := cmp.Or(notPadded, "the target partition has a surplus marker, "+
			"records from another producer or source partition, or records that were copied twice")
		if a.Refusal != "" && a.Target < a.Source {
			cause = strings.TrimPrefix(notPadded+"; "+a.Refusal, "; ")
		}
		return status.AlignmentDifferent, fmt.Sprintf("source offset %d is target offset %d: %s", a.Source, a.Target, cause)
	case slices.ContainsFunc(a.Shifted, func(s route.Shift) bool { return !s.Inexact }):
		return status.AlignmentDifferent, route.DescribeShifts(a.Shifted)
	case a.Displaced:
		return status.AlignmentDifferent, fmt.Sprintf("the target has stored the records from source offset %d on at other "+
			"offsets: it has lost records, or has a surplus marker or records from another producer", a.Source)
	case len(a.Shifted) > 0:
		return status.AlignmentUnknown, route.DescribeShifts(a.Shifted) + "; `causeway verify --preserve-offsets` compares them"
	case a.Target != a.Source:
		return status.AlignmentUnknown, fmt.Sprintf("the target is not known to have reached offset %d yet", a.Source)
	}
	return status.AlignmentIdentical, ""
}
