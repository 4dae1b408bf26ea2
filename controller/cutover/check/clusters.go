package check

import (
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// Target checks that the target is reachable, and that it is the cluster to which the route has written.
func Target(observed *observe.Observation) (found finding.Set) {
	unreachable := finding.Refuses.On(status.TargetUnreachable)
	if err := observed.Target.Err; err != nil {
		found.Add(unreachable, err.Error())
	} else if mismatch := targetMismatch(observed.Route, observed.Target.ClusterID); mismatch != "" {
		found.Add(unreachable, mismatch)
	}
	return found
}

// targetMismatch explains why the cluster at the target's address is not the route's target, or returns "".
func targetMismatch(stored offsets.Route, id string) string {
	if stored.TargetCluster == "" || stored.TargetCluster == id {
		return ""
	}
	return "its address leads to the cluster ID " + id + ", but the route has written to " + stored.TargetCluster
}

// Reachable checks that both clusters are reachable.
func Reachable(observed *observe.Observation) (found finding.Set) {
	if err := observed.Source.Err; err != nil {
		found.Add(finding.Refuses.On(status.SourceUnreachable), err.Error())
	}
	return append(found, Target(observed)...)
}

// SameClusters is like Reachable, but has a separate finding for another cluster at the source's address.
func SameClusters(observed *observe.Observation) finding.Set {
	if observed.Replacement == nil {
		return Reachable(observed)
	}
	replaced := finding.Item{
		Rule:   finding.Refuses.On(status.SourceReplaced),
		Detail: observed.Source.Err.Error(),
		Topics: observed.Names(),
	}
	return append(finding.Set{replaced}, Target(observed)...)
}

// Unreachable reports whether a check has found that a cluster which it needs cannot be read.
func Unreachable(found finding.Set) bool {
	return found.Has(status.SourceUnreachable, status.SourceReplaced, status.TargetUnreachable)
}

// Leaders delays the topics that have a partition without a leader on either cluster.
func Leaders(observed *observe.Observation) (found finding.Set) {
	for _, p := range observed.Partitions {
		if err := observed.Source.Offline(p); err != nil {
			found.AddPartition(finding.Delays.On(status.SourcePartitionOffline), p, err.Error())
		} else if err := observed.Target.Offline(observed.TargetOf(p)); err != nil {
			found.AddPartition(finding.Delays.On(status.TargetPartitionOffline), p, err.Error())
		}
	}
	return found
}

// TargetLeaders is like Leaders for the target alone.
func TargetLeaders(observed *observe.Observation) (found finding.Set) {
	for _, p := range observed.Partitions {
		if err := observed.Target.Offline(observed.TargetOf(p)); err != nil {
			found.AddPartition(finding.Delays.On(status.TargetPartitionOffline), p, err.Error())
		}
	}
	return found
}

// Quiet waits for the source partitions that are growing, or that have an open transaction.
func Quiet(observed *observe.Observation, growing map[route.Partition]bool) (found finding.Set) {
	for _, p := range observed.Partitions {
		if growing[p] {
			found.AddPartition(finding.Waits.On(status.SourceStillWritten), p, "")
		}
	}
	return append(found, OpenTransactions(observed.OpenTransactions(), finding.Waits)...)
}

// OpenTransactions lists partitions with their last stable offsets.
func OpenTransactions(open map[route.Partition]route.Offset, effect finding.Effect) (found finding.Set) {
	for _, p := range slices.SortedFunc(maps.Keys(open), route.Partition.Compare) {
		found.AddPartition(effect.On(status.OpenTransaction), p, fmt.Sprintf("from offset %d", open[p]))
	}
	return found
}

// Gaps lists the known gaps that are not accepted, with the given effect. If that is a warning, the records that the target
// has deleted are listed even if they are accepted, because they are the history that an operator gives up with the source.
//
// Original records that only the target has are always a warning. The cutover leaves none of them behind, and accepting
// their gap would make the groups skip them. Groups reports a group that repeats records in order to read them.
func Gaps(observed *observe.Observation, effect finding.Effect) (found finding.Set) {
	for _, name := range observed.Names() {
		for _, gap := range observed.Gaps[name] {
			rule := finding.Warns.On(gaps.CodeOf(&gap))
			originalsOnTarget := gap.OnTarget && gap.Kind != offsets.GapSurplus
			if !originalsOnTarget && effect != finding.Warns {
				rule = effect.On(rule.Code).UnlessAccepted()
			}
			rule.Resolved = !gap.Accepted.IsZero()
			listed := !rule.Resolved || rule.Code == status.TargetDeletedRecords && effect == finding.Warns
			if !listed {
				continue
			}

			detail := gaps.Describe(&gap, "{source}", "{target}")
			if rule.Code == status.KnownGaps { // route.readiness.ignore names the topic, as the status does
				found.AddTopic(rule, name, fmt.Sprintf("partition %d, %s", gap.Partition, detail))
			} else {
				found.AddPartition(rule, route.Partition{Topic: name, Partition: gap.Partition}, detail)
			}
		}
	}
	return found
}

// LogStarts waits until it is known whether the records that only the source still has had expired on the target. If
// they had not, they are a known gap.
func LogStarts(observed *observe.Observation) (found finding.Set) {
	for _, p := range observed.Partitions {
		err := observed.StartsNotCompared[p]
		if err == nil {
			continue
		}
		effect := finding.Waits
		if errclass.DeniedOrUnsupported(err) { // waiting is useless
			effect = finding.Refuses
		}
		found.AddPartition(effect.On(status.LogStartsNotCompared).UnlessAccepted(), p, err.Error())
	}
	return found
}

// logChange compares the checkpoint of a partition with both logs, and returns an empty code if it fits. The worker of
// an idle partition may not have noticed a change yet.
func logChange(observed *observe.Observation, p route.Partition) (code status.Code, detail string) {
	checkpoint, started := observed.Started(p)
	source := observed.Source.StateOf(p)
	target := observed.Target.StateOf(observed.TargetOf(p))
	const ends = "%s ends at offset %d, and the checkpoint is at %d"
	switch fit := checkpoint.Fit(source, target); {
	case !started:
	case fit.Source == offsets.LogReplaced:
		return status.TopicRecreated, "on {source}"
	case fit.Target == offsets.LogReplaced:
		return status.TopicRecreated, "on {target}"
	case fit.Source == offsets.LogTruncated:
		return status.LogTruncated, fmt.Sprintf(ends, "{source}", source.End, checkpoint.SourceOffset)
	case fit.Target == offsets.LogTruncated:
		return status.LogTruncated, fmt.Sprintf(ends, "{target}", target.End, checkpoint.TargetOffset)
	}
	return "", ""
}

// riskOf explains why the target may lack records of a partition whatever its offsets show, or returns nil. A pause is no
// such reason, because a cutover compares the checkpoint with the source itself.
func riskOf(p *status.Partition) *status.Condition {
	for _, c := range p.Conditions {
		if e := c.Code.Entry(); e.Records && e.State != status.StatePaused {
			return &c
		}
	}
	return nil
}
