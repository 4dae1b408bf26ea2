package check

import (
	"errors"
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
	unreachable := finding.Of(status.TargetUnreachable)
	if err := observed.Target.Err; errclass.Rejected(err) {
		found.Add(finding.Of(status.TargetAuthenticationFailed), err.Error())
	} else if err != nil {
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
	if rejection := sourceRejection(observed); rejection != "" {
		found.Add(finding.Of(status.SourceAuthenticationFailed), rejection)
	} else if err := observed.Source.Err; err != nil {
		found.Add(finding.Of(status.SourceUnreachable), err.Error())
	}
	return append(found, Target(observed)...)
}

// sourceRejection returns the error with which the source rejects the mirror, or "". The probes count too, because a read can
// time out at the brokers that hang before it gets to the one that responds.
func sourceRejection(observed *observe.Observation) string {
	switch err := observed.Source.Err; {
	case errclass.Rejected(err):
		return err.Error()
	case err == nil || errors.Is(err, observe.ErrNotRead):
		return ""
	}
	return observed.Status.SourceRejection
}

// SameClusters is like Reachable, but has a separate finding for another cluster at the source's address.
func SameClusters(observed *observe.Observation) finding.Set {
	if observed.Replacement == nil {
		return Reachable(observed)
	}
	replaced := finding.Fact{
		Reason: finding.Of(status.SourceReplaced),
		Detail: observed.Source.Err.Error(),
		Topics: observed.Names(),
	}
	return append(finding.Set{replaced}, Target(observed)...)
}

// Unreachable reports whether a check has found that a cluster which it needs cannot be read.
func Unreachable(found finding.Set) bool {
	return found.Has(status.SourceUnreachable, status.SourceAuthenticationFailed, status.SourceReplaced,
		status.TargetUnreachable, status.TargetAuthenticationFailed)
}

// Leaders lists the partitions without a leader on either cluster.
func Leaders(observed *observe.Observation) (found finding.Set) {
	for _, p := range observed.Partitions {
		if err := observed.Source.Offline(p); err != nil {
			found.AddPartition(unavailable(status.SourcePartitionOffline, err), p, err.Error())
		} else if err := observed.Target.Offline(observed.TargetOf(p)); err != nil {
			found.AddPartition(unavailable(status.TargetPartitionOffline, err), p, err.Error())
		}
	}
	return found
}

// unavailable returns the reason for a partition whose offsets cannot be read.
func unavailable(code status.Code, err error) finding.Reason {
	if errclass.Rejected(err) {
		return finding.Of(code).In(status.CaseRejected)
	}
	return finding.Of(code)
}

// belowMinISR lists the topics that, according to the status, reject writes on either cluster.
func belowMinISR(observed *observe.Observation) finding.Set {
	limits := slices.DeleteFunc(slices.Clone(observed.Status.Limits), func(c status.Condition) bool {
		return !isBelowMinISR(c.Code)
	})
	return Limits(observed, limits, false)
}

func isBelowMinISR(code status.Code) bool {
	return code == status.SourceBelowMinISR || code == status.TargetBelowMinISR
}

// TargetLeaders is like Leaders for the target alone.
func TargetLeaders(observed *observe.Observation) (found finding.Set) {
	for _, p := range observed.Partitions {
		if err := observed.Target.Offline(observed.TargetOf(p)); err != nil {
			found.AddPartition(unavailable(status.TargetPartitionOffline, err), p, err.Error())
		}
	}
	return found
}

// Quiet lists the source partitions that are growing, or that have an open transaction.
func Quiet(observed *observe.Observation, growing map[route.Partition]bool) finding.Set {
	open := OpenTransactions(observed.OpenTransactions(), finding.Of(status.OpenTransaction))
	return append(stillWritten(observed, growing), open...)
}

func stillWritten(observed *observe.Observation, growing map[route.Partition]bool) (found finding.Set) {
	for _, p := range observed.Partitions {
		if growing[p] {
			found.AddPartition(finding.Of(status.SourceStillWritten), p, "")
		}
	}
	return found
}

// OpenTransactions lists partitions with their last stable offsets. reason is a case of open_transaction.
func OpenTransactions(open map[route.Partition]route.Offset, reason finding.Reason) (found finding.Set) {
	for _, p := range slices.SortedFunc(maps.Keys(open), route.Partition.Compare) {
		found.AddPartition(reason, p, fmt.Sprintf("from offset %d", open[p]))
	}
	return found
}

// Gaps lists the known gaps that are not accepted.
func Gaps(observed *observe.Observation) finding.Set {
	return slices.DeleteFunc(allGaps(observed), func(fact finding.Fact) bool { return fact.Resolved })
}

// GapsLeftBehind is like Gaps, for the report of a cutover. It lists the records that the target has deleted even if they
// are accepted, because they are the history that an operator gives up with the source.
func GapsLeftBehind(observed *observe.Observation) finding.Set {
	return slices.DeleteFunc(allGaps(observed), func(fact finding.Fact) bool {
		return fact.Resolved && fact.Code != status.TargetDeletedRecords
	})
}

// allGaps has a separate case for original records that only the target has. A cutover leaves none of them behind, and
// accepting their gap would make the groups skip them. Groups reports a group that repeats records in order to read them.
func allGaps(observed *observe.Observation) (found finding.Set) {
	for _, name := range observed.Names() {
		for _, gap := range observed.Gaps[name] {
			reason := finding.Reason{Code: gaps.CodeOf(&gap), Resolved: !gap.Accepted.IsZero()}
			if gaps.HasOriginalsOnTarget(&gap) {
				reason.Case = status.CaseOriginals
			}

			detail := gaps.Describe(&gap, "{source}", "{target}")
			if reason.Code == status.KnownGaps { // route.readiness.ignore names the topic, as the status does
				found.AddTopic(reason, name, fmt.Sprintf("partition %d, %s", gap.Partition, detail))
			} else {
				found.AddPartition(reason, route.Partition{Topic: name, Partition: gap.Partition}, detail)
			}
		}
	}
	return found
}

// LogStarts lists the partitions for which it is unknown whether the records that only the source still has had expired on
// the target. If they had not, they are a known gap.
func LogStarts(observed *observe.Observation) (found finding.Set) {
	for _, p := range observed.Partitions {
		if err := observed.StartsNotCompared[p]; err != nil {
			found.AddPartition(AfterError(status.LogStartsNotCompared, err), p, err.Error())
		}
	}
	return found
}

// AfterError returns the reason for a check whose request has failed.
func AfterError(code status.Code, err error) finding.Reason {
	if errclass.DeniedOrUnsupported(err) {
		return finding.Of(code).In(status.CaseDenied)
	}
	return finding.Of(code)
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
