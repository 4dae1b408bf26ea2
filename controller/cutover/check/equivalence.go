package check

import (
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Equivalent reports why applications would find other records or keys in the mirrored topics of the target than on the
// source, apart from the lag. The package comment names the checks for topics without a copy, groups, ACLs and configs.
//
// A promote (Drained), a failover (SourceLost), the status (package standby) and `causeway check` all run these rules.
func Equivalent(observed *observe.Observation) finding.Set {
	return append(Gaps(observed), Differences(observed)...)
}

// Differences is Equivalent without the known gaps.
func Differences(observed *observe.Observation) finding.Set {
	return slices.Concat(
		RebuildsComplete(observed),
		LogStarts(observed),
		incompleteSearches(observed),
		targetTransactions(observed),
		SamePartitions(observed),
		SameDurability(observed),
		Keys(observed),
	)
}

// incompleteSearches reports the partitions that may have gaps which are not known.
func incompleteSearches(observed *observe.Observation) (found finding.Set) {
	reasons := observed.Search
	for _, p := range slices.SortedFunc(maps.Keys(reasons), route.Partition.Compare) {
		if observed.Selects(p.Topic) {
			found.AddPartition(finding.Of(status.ClustersNotCompared), p, reasons[p])
		}
	}
	return found
}

// targetTransactions reports the target partitions in which read_committed consumers cannot reach the checkpoint. For
// example, a former active cluster has lost the marker of a transaction, which then never times out (KIP-664).
func targetTransactions(observed *observe.Observation) (found finding.Set) {
	reason := finding.Of(status.TargetTransactionOpen)
	for _, p := range observed.Partitions {
		checkpoint, started := observed.Started(p)
		target := observed.TargetOf(p)
		log := observed.Target.Of(target)
		// A truncated partition needs a reset first, which copies the records of a committed transaction again. An earlier
		// abort marker would take the offset of the lost commit marker, and could hide the loss from the worker.
		if !started || log.Err != nil || log.LastStable >= log.End || observed.TargetLost(p) {
			continue
		}

		// The checkpoint was read before the log, so a write between two ListOffsets requests causes no finding.
		if log.LastStable < checkpoint.TargetOffset {
			found.AddPartition(reason, p, "the transaction is open "+observed.Target.DescribeOpenTransaction(target))
		}
	}
	return found
}
