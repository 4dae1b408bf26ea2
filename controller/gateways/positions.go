package gateways

import (
	"fmt"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// checkOffsets checks that every position of a running consumer refers to the same record on both clusters. It also
// returns the topics for which that is not proven.
//
// A gateway does not translate offsets, and cannot make a consumer drop its position. Even a group member may keep it:
// kafka-python 3 does not read the committed offset of a partition that it gets again after a rebalance. An operator can
// therefore accept different offsets only in a failover, when the old cluster is not available for a rebuild.
func checkOffsets(clients *Clients) (found finding.Set, shifted map[string]bool) {
	reason := finding.Of(status.OffsetsDiffer).In(status.CaseSwitch)
	shiftsOf := shiftsAfterDrain
	if clients.cutover.Forced {
		reason.Case = status.CaseForcedSwitch
		shiftsOf = shiftsInFailover
	}

	shifted = map[string]bool{}
	for _, p := range clients.observed.Partitions {
		if clients.observed.TargetOf(p).Topic != p.Topic { // no client moves to a renamed copy
			continue
		}
		if shifts := shiftsOf(clients, p); shifts != "" {
			shifted[p.Topic] = true
			found.AddPartition(reason, p, shifts)
		}
	}
	return found, shifted
}

// shiftsAfterDrain describes how the offsets of a partition differ, or returns "". Before the hold, it omits the differences
// that the worker can still remove. In the hold, it runs after the drain, so the checkpoint is at the source's log end.
func shiftsAfterDrain(clients *Clients, p route.Partition) string {
	observed := clients.observed
	source := observed.Source.Of(p)
	target := observed.Target.Of(observed.TargetOf(p))
	checkpoint, started := observed.Started(p)
	if !started || observed.Source.Err != nil || observed.Target.Err != nil { // check.Drained blocks the plan
		return ""
	}

	held := clients.view.Hold != nil
	if checkpoint.TargetOffset < 0 { // the target has not acknowledged a record
		if !held && (observed.Filled || checkpoint.SourceOffset < source.End) {
			return ""
		}
		checkpoint.TargetOffset = target.End
	}
	// A consumer's position is after the last record if the log ends with transaction markers or filtered records, or if
	// all records have expired. On a shorter log, that consumer would skip the next records.
	filling := observed.Filled && !held && observed.Reported(p).Offsets != status.AlignmentDifferent
	longer := checkpoint.TargetOffset > checkpoint.SourceOffset
	shorter := checkpoint.TargetOffset < checkpoint.SourceOffset
	if shifts := boundary.Shifts(&checkpoint, source.Start, longer || shorter && !filling); shifts != "" {
		return shifts
	}

	if start := checkpoint.StartPosition().Source; start > source.Start {
		return fmt.Sprintf("the route has not copied the offsets %d to %d", source.Start, start-1)
	}
	return ""
}

// shiftsInFailover is like shiftsAfterDrain. A hole that the worker has not filled yet counts as lag.
func shiftsInFailover(clients *Clients, p route.Partition) string {
	observed := clients.observed
	checkpoint, started := observed.Started(p)
	if !started {
		return ""
	}
	if checkpoint.TargetOffset < 0 { // the target may have records that the checkpoint lacks
		checkpoint.TargetOffset = min(max(0, observed.Target.Of(observed.TargetOf(p)).End), checkpoint.SourceOffset)
	}
	longer := checkpoint.TargetOffset > checkpoint.SourceOffset
	shorter := checkpoint.TargetOffset < checkpoint.SourceOffset
	return boundary.Shifts(&checkpoint, observed.Source.Of(p).Start, longer || shorter && !observed.Filled)
}

// checkShifted notes what different offsets mean for a consumer, whether it is a group member or not.
func (o *outcome) checkShifted(shifted map[string]bool) {
	for _, name := range o.Consumes {
		switch {
		case !shifted[name]:
		case o.all.cutover.Forced:
			o.note(needsRestart, "The offsets of topic "+name+" differ, so it can skip records. Stop it before the failover.")
		default:
			o.note(blocks, "The offsets of topic "+name+" differ, so it could skip records.")
		}
	}
}
