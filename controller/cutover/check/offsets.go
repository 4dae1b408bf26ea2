package check

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// Boundaries checks that the cutover offsets of the observed partitions are proven.
func Boundaries(measured *gaps.Measurement) (found finding.Set) {
	for _, p := range measured.Partitions {
		switch at, compared := measured.Boundaries[p]; {
		case !compared:
			cause := cmp.Or(measured.Failed[p], boundary.ErrSourceReplaced)
			found.AddPartition(finding.Of(status.LogsNotCompared), p, cause.Error())
		case at.Inexact:
			found.AddPartition(finding.Of(status.CutoverInexact), p, at.Reason)
		case at.Reason != "":
			found.AddPartition(finding.Of(status.CutoverRewound), p,
				fmt.Sprintf("offset %d on {source}, and %d on {target}", at.Checkpoint.SourceOffset, at.Checkpoint.TargetOffset))
		}
	}
	return found
}

// UnknownTails lists the promoted partitions whose source could not be read. With onlyIfLagging, it omits those
// whose last known log end offset was mirrored.
func UnknownTails(promoted map[string]*topicstate.Promotion, onlyIfLagging bool) (found finding.Set) {
	for p, cut := range topicstate.Partitions(promoted) {
		if cut.Missing() < 0 && (!onlyIfLagging || cut.SourceEnd() > cut.Source) {
			found.AddPartition(finding.Of(status.StrandedUnknown), p, fmt.Sprintf("from offset %d", cut.Source))
		}
	}
	return found
}

// IdenticalOffsets lists the promoted partitions for which an offset that an application has stored outside Kafka
// refers to another record on the target. It finds nothing without route.preserve_offsets.
func IdenticalOffsets(measured *gaps.Measurement) (found finding.Set) {
	if !measured.Filled {
		return nil
	}
	for p := range topicstate.Partitions(measured.Promoted) {
		checkpoint := finalCheckpoint(measured, p)
		shorter := checkpoint.TargetOffset < checkpoint.SourceOffset
		if shifts := boundary.Shifts(&checkpoint, measured.Source.Of(p).Start, shorter); shifts != "" {
			found.AddPartition(finding.Of(status.OffsetsDiffer), p, shifts)
		}
	}
	return found
}

// StoredOffsets lists the promoted partitions for which an offset that an application has stored outside Kafka may
// be after the mirrored records. It finds nothing without route.preserve_offsets.
func StoredOffsets(measured *gaps.Measurement) (found finding.Set) {
	if !measured.Filled {
		return nil
	}
	for p, cut := range topicstate.Partitions(measured.Promoted) {
		if cut.Missing() != 0 { // only the source can prove the offsets of the copies after the checkpoint
			valid := max(0, min(finalCheckpoint(measured, p).SourceOffset, cut.Source))
			found.AddPartition(finding.Of(status.StoredOffsetsAhead), p, fmt.Sprintf("offset %d", valid))
		}
	}
	return found
}

// finalCheckpoint returns the checkpoint at the boundary if the logs were compared, and otherwise the stored one.
func finalCheckpoint(measured *gaps.Measurement, p route.Partition) offsets.Checkpoint {
	if at, compared := measured.Boundaries[p]; compared {
		return at.Checkpoint
	}
	return measured.CheckpointOf(p)
}

// seedShifts is Shifts for mirroring that continues from a seed. A worker fills a log that is too short, but it cannot
// shorten a log. start is the log start offset of the partition that is copied.
func seedShifts(seed *offsets.Checkpoint, start route.Offset) string {
	missing := seed.SourceOffset - seed.TargetOffset
	return boundary.Shifts(seed, start, missing < 0 || missing > offsets.MaxMarkers)
}

// SwitchBack lists the partitions whose offsets would prevent a switch back to the source after a failback.
func SwitchBack(reversal *Reversal) (found finding.Set) {
	reason := finding.Of(status.OffsetsDiffer).In(status.CaseLaterSwitch)
	for _, p := range reversal.Partitions {
		seed, exists := reversal.SeedOf(p)
		if !exists || seed.Partition.Topic != p.Topic {
			continue
		}
		start := reversal.Target.Of(seed.Partition).Start
		shifts := boundary.Shifts(&seed, start, seed.SourceOffset != seed.TargetOffset)
		if reversal.Filled {
			shifts = seedShifts(&seed, start)
		}
		if shifts != "" {
			found.AddPartition(reason, p, shifts)
		}
	}

	for _, name := range slices.Sorted(maps.Keys(reversal.InFull)) {
		if !reversal.Filled && reversal.InFull[name].Target == name {
			found.AddTopic(reason, name, "if its log has holes or expired records, because it is copied in full")
		}
	}
	return found
}
