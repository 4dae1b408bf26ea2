package check

import (
	"fmt"

	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Drained checks that the target has every record of the source.
func Drained(observed *observe.Observation) finding.Set { return copied(observed, true) }

// Mirroring is like Drained while the producers still run. It omits the lag.
func Mirroring(observed *observe.Observation) finding.Set { return copied(observed, false) }

func copied(observed *observe.Observation, withLag bool) finding.Set {
	if found := Reachable(observed); len(found) > 0 {
		return found
	}
	// A topic below min.insync.replicas gets no other fact. Its transactions cannot end, and its new leaders may return
	// OFFSET_NOT_AVAILABLE (KIP-207), so the remedies of those facts would not help.
	found := belowMinISR(observed)
	found = append(found, Leaders(observed.Without(found.Topics()))...)
	for _, p := range observed.Without(found.Topics()).Partitions {
		if observed.CheckpointOf(p).Padding.Active() {
			found.AddPartition(finding.Of(status.PartitionPadding), p, observed.Reported(p).Reason)
		}
	}

	others := observed.Without(found.Topics())
	for _, name := range others.Names() {
		existing := len(others.Source.Topics[name].Partitions)
		if mirrored := int(others.Topics[name].Partitions); mirrored < existing {
			detail := fmt.Sprintf("%d of %d partitions are mirrored", mirrored, existing)
			found.AddTopic(finding.Of(status.PartitionNotStarted), name, detail)
		}
	}
	for _, p := range others.Partitions {
		if reason, detail := obstacle(others, p); reason.Code != "" && (withLag || reason.Code != status.Lagging) {
			found.AddPartition(reason, p, detail)
		}
	}
	return append(found, Equivalent(others)...)
}

// obstacle returns why a partition is not drained, or a reason without a code.
func obstacle(observed *observe.Observation, p route.Partition) (finding.Reason, string) {
	reported := observed.Reported(p)
	checkpoint, started := observed.Started(p)
	lag := observed.Source.Of(p).End - checkpoint.SourceOffset
	changed, detail := logChange(observed, p)
	paused := reported.State == status.StatePaused
	keepsOffsets := reported.Offsets != "" && reported.Offsets != status.AlignmentDifferent
	unfilled := checkpoint.SourceOffset - checkpoint.TargetOffset

	switch {
	case reported.Halt() != nil:
		return finding.Of(status.PartitionHalted), reported.Reason
	case changed != "":
		return finding.Of(changed), detail
	case paused && (!started || lag > 0):
		if observed.Status.Route.Paused {
			return finding.Of(status.RoutePaused), ""
		}
		return finding.Of(status.PartitionPaused), ""
	case !started || !observe.Sending(reported) && !paused:
		return finding.Of(status.PartitionNotStarted), reported.Reason
	case lag > 0:
		return finding.Of(status.Lagging), human.Plural(lag, "record")
	case unfilled > 0 && keepsOffsets && !paused: // markers are filling a hole
		return finding.Of(status.Lagging), fmt.Sprintf("%d offsets without records", unfilled)
	case riskOf(reported) != nil:
		risk := riskOf(reported)
		return finding.Of(risk.Code).In(status.CaseMayLackRecords), risk.Message
	}
	return finding.Reason{}, ""
}

// CaughtUp lists the partitions whose checkpoints have not reached the last stable offsets of the snapshot earlier. It also
// lists the transactions that were already open in the snapshot first, with the reason open.
func CaughtUp(observed *observe.Observation, earlier, first *logscan.Snapshot, open finding.Reason) (found finding.Set) {
	for _, p := range observed.Partitions {
		if log := observed.Source.Of(p); log.LastStable < min(log.End, first.Of(p).End) {
			found.AddPartition(open, p, fmt.Sprintf("from offset %d", log.LastStable))
		} else if observed.CheckpointOf(p).SourceOffset < earlier.Of(p).LastStable {
			found.AddPartition(finding.Of(status.Lagging), p, "")
		}
	}
	return found
}

// Replicated checks that the observed high watermark of a source partition is its log end offset. OpenTransactions
// reports a partition with an open transaction instead.
func Replicated(observed *observe.Observation, p route.Partition, logEnd route.Offset) (found finding.Set) {
	if log := observed.Source.Of(p); log.LastStable >= log.End && logEnd != log.End {
		found.AddPartition(finding.Of(status.Lagging), p, fmt.Sprintf("the log end offset is %d", logEnd))
	}
	return found
}

// WrittenDuringHold finds the producers that bypass the gateways. first has the first record that each source
// partition has got since the gateways hold all requests.
func WrittenDuringHold(observed *observe.Observation, first map[route.Partition]logscan.First) (found finding.Set) {
	for _, p := range observed.Partitions {
		if first[p].Found {
			detail := fmt.Sprintf("offset %d was written while the gateways paused their clients", first[p].Offset)
			found.AddPartition(finding.Of(status.GatewayBypassed).In(status.CaseDuringHold), p, detail)
		}
	}
	return found
}
