package check

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// SourceLost checks that the source does not respond and that a failover is possible, and lists the missing records.
// It omits the other facts of the topics that the policy delays. See Failover for flushed.
func SourceLost(observed *observe.Observation, policy finding.Policy, flushed bool) (found finding.Set) {
	worker := observed.Status.SourceReachedBy
	if err := observed.Source.Err; err == nil {
		found = sourceReachable(observed)
	} else if rejection := sourceRejection(observed); rejection != "" {
		found.Add(finding.Of(status.SourceReachable).In(status.CaseRejected), rejection)
	} else if worker != "" && !errors.Is(err, observe.ErrNotRead) {
		found.Add(finding.Of(status.SourceReachable), "worker "+worker+" reaches it, but the leader does not")
	}
	found = append(found, Failover(observed, policy, flushed)...)

	others := observed.Without(found.Delayed(policy))
	return slices.Concat(found, missingRecords(others), Equivalent(others))
}

// sourceReachable returns the fact for a source that responds. Its remedy is a promote, unless that would wait for a
// fault of the source. The remedy of such a fault is the failover, so the operator would go in a circle.
func sourceReachable(observed *observe.Observation) (found finding.Set) {
	reachable := finding.Of(status.SourceReachable)
	for _, p := range observed.Partitions {
		if err := observed.Source.Offline(p); errclass.Rejected(err) {
			found.Add(reachable.In(status.CaseRejected), err.Error())
			return found
		}
	}

	promote := finding.Policy{Procedure: status.InPromote}
	faults := slices.Concat(Limits(observed, observed.Status.Limits, false), Leaders(observed))
	faults = slices.DeleteFunc(faults.Obstacles(promote), func(fact finding.Fact) bool { return !fact.Code.DegradesSource() })
	if len(faults) > 0 {
		// Below min.insync.replicas, the other faults are often consequences, such as OFFSET_NOT_AVAILABLE.
		cause := slices.IndexFunc(faults, func(fact finding.Fact) bool { return isBelowMinISR(fact.Code) })
		found.Add(reachable.In(status.CaseDegraded), describeFault(faults, &faults[max(0, cause)]))
		return found
	}

	for _, group := range observe.GroupsIn(observed.Groups, observed.Selects) {
		// A promote waits for such a group; see riskAfterDrain. A source with many groups may just have been too slow for the failover.
		if group.Stale() && !observed.Groups.WithoutSource {
			found.Add(reachable.In(status.CaseDegraded), "the offsets of a group cannot be read: "+group.SourceFailure.Reason)
			return found
		}
	}
	found.Add(reachable, "")
	return found
}

// describeFault returns the text of one fault, and counts the subjects that have the same one.
func describeFault(faults finding.Set, fault *finding.Fact) string {
	text := fault.Code.Entry().TextIn().Summary
	subjects := map[string]bool{}
	for i := range faults {
		if faults[i].Code == fault.Code {
			subjects[faults[i].Subject] = true
		}
	}
	if len(subjects) > 1 {
		text += " (" + human.AndMore(fault.Subject, len(subjects)-1) + ")"
	} else if fault.Subject != "" {
		text += " (" + fault.Subject + ")"
	}
	return strings.TrimSuffix(text+": "+fault.Detail, ": ")
}

// Failover reports what would refuse or delay a failover if the source were lost. The status shows the same result, so
// every such rule belongs here, or in gateways.CheckSwitch. flushed is true after the first step of a failover, which
// has waited for the spill files and has reported those that remain.
func Failover(observed *observe.Observation, policy finding.Policy, flushed bool) finding.Set {
	return WithFailoverOfGroups(FailoverOfLogs(observed, policy, flushed), observed, policy)
}

// FailoverOfLogs is the part of Failover that does not depend on Observation.Groups.
func FailoverOfLogs(observed *observe.Observation, policy finding.Policy, flushed bool) finding.Set {
	found := Target(observed)
	if len(found) > 0 {
		return found
	}
	for _, name := range observed.Names() {
		if observed.Topics[name].Target == "" {
			found.AddTopic(finding.Of(status.FailoverBlocked), name, "")
		}
	}
	found = append(found, TargetLeaders(observed)...)

	// A failover deletes the fillers before the first record itself. It never deletes those of a compacted partition,
	// because the records between them may have no other copy.
	for _, p := range observed.Without(found.Delayed(policy)).Partitions {
		if padding := observed.CheckpointOf(p).Padding; padding.Active() && observed.Fillers[p] != nil {
			end := observed.Target.Of(observed.TargetOf(p)).End
			found = append(found, ReadableFillers(p, padding, end, observed.Fillers[p])...)
		}
	}

	if !flushed {
		for _, p := range observed.Partitions { // the lag of the first step ends by itself, but a pause does not
			found = append(found, Flushed(observed.Reported(p), route.NoOffset, false)...)
		}
	}
	return found
}

// WithFailoverOfGroups adds the rest of Failover to a copy of the result of FailoverOfLogs.
func WithFailoverOfGroups(ofLogs finding.Set, observed *observe.Observation, policy finding.Policy) finding.Set {
	if Unreachable(ofLogs) {
		return slices.Clone(ofLogs)
	}
	return slices.Concat(ofLogs, LastKnownGroups(observed, ofLogs.Delayed(policy)))
}

// ReadableFillers reports a partition whose fillers before an offset the cutover cannot delete. Consumers would take the
// fillers for records.
func ReadableFillers(p route.Partition, padding offsets.Padding, end route.Offset, cause error) (found finding.Set) {
	code := status.FillersReadable
	if padding.Copies() {
		code = status.FillersBetweenRecords
	}
	found.AddPartition(finding.Of(code), p, fmt.Sprintf("offset %d: %v", end, cause))
	return found
}

// missingRecords lists the partitions for which the target may lack more records than the lag shows.
func missingRecords(observed *observe.Observation) (found finding.Set) {
	for _, partition := range observed.Partitions {
		add := func(code status.Code, detail string) { found.AddPartition(finding.Of(code), partition, detail) }
		_, started := observed.Started(partition)
		reported := observed.Reported(partition)
		switch changed, detail := logChange(observed, partition); {
		case reported.Halt() != nil:
			add(status.PartitionHalted, reported.Reason)
		case changed != "":
			add(changed, detail)
		case reported.State == status.StatePaused:
			add(status.PartitionPaused, "")
		case observed.CheckpointOf(partition).Padding.Copies():
			add(status.RecordsMissing,
				"the first copy is incomplete; the failover reads all of it, and delays the topic if it has filler records")
		case !started:
			add(status.PartitionNotStarted, "no checkpoint, so all its records may be missing")
		}
	}
	return found
}

// Flushed checks that the target has acknowledged the records that the worker of a partition has fetched before an
// offset. maySpill is true if a worker can have spill files that it does not report.
func Flushed(reported *status.Partition, fetched route.Offset, maySpill bool) (found finding.Set) {
	p := reported.Source()
	spilled := reported.SpilledBytes > 0
	paused := reported.State == status.StatePaused
	switch sending := observe.Sending(reported); {
	case sending && reported.Acked < min(reported.Position, fetched):
		found.AddPartition(finding.Of(status.Lagging), p, "")
	case sending || reported.Acked >= max(0, reported.Position):
	case paused && spilled:
		found.AddPartition(finding.Of(status.SpillNotWritten), p, "paused")
	case spilled || maySpill && !paused:
		found.AddPartition(finding.Of(status.SpillNotWritten).In(status.CaseNotRunning), p, "")
	}
	return found
}
