package check

import (
	"fmt"

	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Drained checks that the target has every record of the source.
func Drained(observed *observe.Observation) finding.Set {
	if found := Reachable(observed); len(found) > 0 {
		return found
	}
	found := Leaders(observed)
	for _, p := range observed.Without(found.Delayed(nil)).Partitions {
		if observed.CheckpointOf(p).Padding.Active() {
			found.AddPartition(finding.Delays.On(status.PartitionPadding), p, observed.Reported(p).Reason)
		}
	}

	others := observed.Without(found.Delayed(nil))
	for _, name := range others.Names() {
		existing := len(others.Source.Topics[name].Partitions)
		if mirrored := int(others.Topics[name].Partitions); mirrored < existing {
			detail := fmt.Sprintf("%d of %d partitions are mirrored", mirrored, existing)
			found.AddTopic(finding.Waits.On(status.PartitionNotStarted), name, detail)
		}
	}
	for _, p := range others.Partitions {
		if rule, detail := obstacle(others, p); rule.Code != "" {
			found.AddPartition(rule, p, detail)
		}
	}
	return append(found, Equivalent(others)...)
}

// obstacle returns why a partition is not drained, or a rule without a code.
func obstacle(observed *observe.Observation, p route.Partition) (finding.Rule, string) {
	reported := observed.Reported(p)
	checkpoint, started := observed.Started(p)
	lag := observed.Source.Of(p).End - checkpoint.SourceOffset
	changed, detail := logChange(observed, p)
	paused := reported.State == status.StatePaused
	keepsOffsets := reported.Offsets != "" && reported.Offsets != status.AlignmentDifferent
	unfilled := checkpoint.SourceOffset - checkpoint.TargetOffset

	switch {
	case reported.Halt() != nil:
		return finding.Fails.On(status.PartitionHalted), reported.Reason
	case changed != "":
		return finding.Fails.On(changed), detail
	case paused && (!started || lag > 0):
		if observed.Status.Route.Paused {
			return finding.Refuses.On(status.RoutePaused), ""
		}
		return finding.Refuses.On(status.PartitionPaused), ""
	case !started || !observe.Sending(reported) && !paused:
		return finding.Waits.On(status.PartitionNotStarted), reported.Reason
	case lag > 0:
		return finding.Waits.On(status.Lagging), fmt.Sprintf("%d records", lag)
	case unfilled > 0 && keepsOffsets && !paused: // markers are filling a hole
		return finding.Waits.On(status.Lagging), fmt.Sprintf("%d offsets without records", unfilled)
	case riskOf(reported) != nil:
		risk := riskOf(reported)
		return finding.Waits.On(risk.Code).UnlessAccepted(), risk.Message
	}
	return finding.Rule{}, ""
}

// CaughtUp waits until the checkpoints have reached the last stable offsets of the snapshot earlier. It also waits for
// the transactions that were already open in the snapshot first.
func CaughtUp(observed *observe.Observation, earlier, first *logscan.Snapshot) (found finding.Set) {
	for _, p := range observed.Partitions {
		if log := observed.Source.Of(p); log.LastStable < min(log.End, first.Of(p).End) {
			found.AddPartition(finding.Waits.On(status.OpenTransaction), p, fmt.Sprintf("from offset %d", log.LastStable))
		} else if observed.CheckpointOf(p).SourceOffset < earlier.Of(p).LastStable {
			found.AddPartition(finding.Waits.On(status.Lagging), p, "")
		}
	}
	return found
}

// Replicated waits until the observed high watermark of a source partition is its log end offset. OpenTransactions
// reports a partition with an open transaction instead.
func Replicated(observed *observe.Observation, p route.Partition, logEnd route.Offset) (found finding.Set) {
	if log := observed.Source.Of(p); log.LastStable >= log.End && logEnd != log.End {
		found.AddPartition(finding.Waits.On(status.Lagging), p, fmt.Sprintf("the log end offset is %d", logEnd))
	}
	return found
}

// WrittenDuringHold fails a switch if a producer bypasses the gateways. first has the first record that each source
// partition has got since the gateways hold all requests.
func WrittenDuringHold(observed *observe.Observation, first map[route.Partition]logscan.First) (found finding.Set) {
	for _, p := range observed.Partitions {
		if first[p].Found {
			detail := fmt.Sprintf("offset %d was written while the gateways paused their clients", first[p].Offset)
			found.AddPartition(finding.Fails.On(status.GatewayBypassed).UnlessAccepted(), p, detail)
		}
	}
	return found
}
