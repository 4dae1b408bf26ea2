package connector

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/connector/padding"
	"github.com/causeway-mirror/causeway/connector/topics"
	"github.com/causeway-mirror/causeway/fetcher"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/producer"
)

// Status reports the facts and the conditions of this worker's partitions. It changes nothing, and does no I/O.
type Status struct {
	cfg    Config
	worker string
	table  *partitionTable

	// The components that contribute conditions.
	source, target *clients.Set
	store          offsets.Store
	fetchers       *fetcher.Fetchers
	producer       *producer.Producer
	spiller        *spiller
	padder         *padding.Padder
	transactions   *transactionMonitor
	conflicts      *topics.ConflictMonitor
	loops          *lineage.Watch
}

// Partitions returns the facts and the conditions of the assigned partitions, sorted by topic and partition. It does no
// I/O.
func (r *Status) Partitions() []status.Partition {
	r.table.mu.Lock()
	parts := slices.Collect(maps.Values(r.table.parts))
	r.table.mu.Unlock()
	slices.SortFunc(parts, compareSources) // sort the partitions first, because sorting the larger status values is slower
	all := make([]status.Partition, len(parts))

	r.table.mu.Lock()
	for i, p := range parts {
		all[i] = r.statusLocked(p)
	}
	r.table.mu.Unlock()
	sourceDown := status.Has(r.source.Status().Conditions, status.SourceUnreachable)
	throttled := cmp.Or(r.source.Data.ThrottleReason(), r.target.Data.ThrottleReason())
	stateThrottled, _ := status.Find(offsets.Conditions(r.store), status.Throttled)
	throttled = cmp.Or(throttled, stateThrottled.Message)
	for i := range all {
		report := &all[i]
		// An at-least-once lane waits for its commits, which a quota delays. The worker reports a store that fails.
		if stateThrottled.Code != "" && status.Has(report.Conditions, status.StateUnavailable) {
			report.Conditions = slices.DeleteFunc(report.Conditions, func(one status.Condition) bool {
				return one.Code == status.StateUnavailable
			})
			report.Copying = true
		}
		r.addSpill(report, parts[i])
		// The outage of the whole source is one condition, not one for each partition.
		if (report.Copying || status.Has(report.Conditions, status.PartitionNotStarted)) && !sourceDown {
			r.addFetchError(report)
		}
		if r.cfg.readCommitted() {
			r.transactions.apply(report)
		}
		if risk := r.conflicts.Risk(report.Topic); risk != "" {
			report.Add(status.ConfigConflict, risk)
		}
		active := report.Copying || status.Has(report.Conditions, status.PartitionNotStarted)
		if throttled != "" && report.LagRecords != 0 && active {
			report.Add(status.Throttled, throttled)
		}
	}
	return all
}

// BrokerConditions returns the conditions of the brokers that the data path needs. Its cost does not depend on the number
// of partitions. The client sets report the outage of a whole cluster.
func (r *Status) BrokerConditions() (all []status.Condition) {
	if e, down := errors.AsType[*fetcher.UnreachableError](r.fetchers.Reachable()); down && r.lasting(e.Since) {
		all = append(all, status.SourceBrokerUnreachable.OfRoute(e.Error()).From(e.Since))
	}
	if since, err := r.producer.Reachable(); err != nil && r.lasting(since) {
		all = append(all, status.TargetBrokerUnreachable.OfRoute(err.Error()).From(since))
	}
	return all
}

// Excluded lists the assigned topics that are not copied because they would form a replication loop.
func (r *Status) Excluded() []status.Excluded {
	looping := r.loops.Rejected()
	all := []status.Excluded{}
	for _, topic := range slices.Sorted(maps.Keys(looping)) {
		all = append(all, status.Excluded{Topic: topic, Reason: looping[topic].Error()})
	}
	return all
}

// lasting reports whether a failure has lasted long enough to be a condition.
func (r *Status) lasting(since time.Time) bool {
	return time.Since(since) >= r.cfg.Timers.FailingAfter
}

// inactiveReasonLocked returns why a halted or stopped partition is not mirrored, or "" for any other partition.
func (r *Status) inactiveReasonLocked(p *partition) string {
	s := r.statusLocked(p)
	if halt := s.Halt(); halt != nil {
		return "the partition is not being mirrored: " + halt.Message
	}
	return ""
}

// statusLocked returns the status of a partition's lane, or the reason why the partition has no lane.
func (r *Status) statusLocked(part *partition) (report status.Partition) {
	paused := r.table.pausedLocked(part.source)
	if part.lane != nil {
		report = part.lane.Status()
		r.addOffsetsLocked(&report, part)
		if check := &part.targetCheck; check.code != "" && check.targetEnd == report.TargetEnd {
			report.Add(check.code, check.message)
		}
	} else {
		report = status.UnknownPartition(part.source)
		report.TargetTopic = part.target.Topic
		report.TargetPartition = part.target.Partition
		report.SourceTopicID = part.sourceID
		report.LastError = part.reason
		switch {
		case len(part.mismatch) > 0:
			report.LastError = ""
			report.Add(status.FingerprintMismatch,
				"process "+r.worker+" has another value of "+strings.Join(part.mismatch, ", "))
		case part.state == stopped:
			report.LastError = ""
			report.Add(status.SourceTopicDeleted, part.reason)
		case part.halt != nil:
			report.Conditions = append(report.Conditions, *part.halt)
		case part.state == awaitingPadding:
			r.addPadding(&report, paused)
		case !paused:
			report.Add(status.PartitionNotStarted, part.reason)
		}
	}
	if paused {
		report.Add(status.PartitionPaused, "by an operator")
	}
	report.Worker = r.worker
	report.Delivery = route.ExactlyOnce
	if r.cfg.AtLeastOnce {
		report.Delivery = route.AtLeastOnce
	}
	return report
}

// addPadding adds the progress of a partition that waits for its padding. LastError must hold the partition's reason.
func (r *Status) addPadding(report *status.Partition, paused bool) {
	message := report.LastError
	report.LastError = ""
	if progress, ok := r.padder.Progress(report.Source(), time.Now()); ok {
		report.Padding = &status.PaddingProgress{
			From:             progress.From,
			Reached:          progress.Reached,
			To:               progress.To,
			SecondsRemaining: -1,
		}
		message = fmt.Sprintf("padded the target partition to offset %s of %s",
			human.Count(progress.Reached), human.Count(progress.To))
		switch {
		case progress.Surveying:
			message = "estimating the holes in the offsets of the compacted source partition"
		case progress.Postponed:
			message += "; the filler records are removed when the topic's other partitions have copied their old records, " +
				"because a lower max.compaction.lag.ms would make those partitions roll too many segments"
		case progress.Cleaning:
			message += "; waiting for the target's log cleaner to remove the filler records"
		case progress.Remaining >= 0:
			report.Padding.SecondsRemaining = progress.Remaining.Seconds()
			message += ", about " + progress.Remaining.Round(time.Second).String() + " left"
		}
		if progress.Err != nil {
			report.LastError = progress.Err.Error()
			message += "; retrying: " + report.LastError
			if r.lasting(progress.FailingSince) {
				report.Add(status.TargetFailing, message)
			}
		}
	}
	if !paused {
		report.Add(status.PartitionPadding, message)
	}
}

// addOffsetsLocked adds whether the records of a running partition have the same offsets on both clusters.
func (r *Status) addOffsetsLocked(s *status.Partition, p *partition) {
	if !r.cfg.PreserveOffsets {
		return
	}
	a := p.lane.Alignment()
	s.ShiftedOffsets = a.Shifted
	s.Offsets, s.OffsetsReason = judgeOffsets(a, p.resume.NotPadded)
	switch {
	case s.Offsets != status.AlignmentIdentical:
		s.Add(status.OffsetsDiffer, s.OffsetsReason)
	// A takeover is no sign of a difference. If it does not finish, the lane reports the cause.
	case a.Unverified:
		s.Offsets = status.AlignmentUnknown
		s.OffsetsReason = "the target may have records after the checkpoint, and their offsets are not verified yet"
	}
}

// addSpill adds the state of a partition's spill files to its status. Files that are not open yet count too, because the
// controller must not move a partition that has spilled data.
func (r *Status) addSpill(report *status.Partition, p *partition) {
	if !r.cfg.spills() {
		return
	}
	r.table.mu.Lock()
	disk := r.spiller.manager
	open := p.spill
	r.table.mu.Unlock()
	if disk != nil {
		report.SpilledBytes = disk.ClosedBytes(p.source)
	}
	if open == nil {
		return
	}
	spilled := open.Spilled()
	report.SpilledBytes = max(report.SpilledBytes, spilled.Bytes)
	report.Position = max(report.Position, spilled.Next)
	if problem := open.LastError(); problem != "" {
		report.LastError = "spill: " + problem
		report.Add(status.SpillFailed, problem)
	}
}

// addFetchError adds the error that the fetcher is retrying for a partition. The lane does not see such errors, and its
// log end offset is out of date.
func (r *Status) addFetchError(report *status.Partition) {
	failure := r.fetchers.RetryStatus(report.Source())
	if failure == nil {
		return
	}
	if slices.Contains([]string{"INCONSISTENT_TOPIC_ID", "UNKNOWN_TOPIC_ID", "UNKNOWN_TOPIC_OR_PARTITION"}, failure.Code) {
		report.LagRecords = -1 // the known end offset may belong to a deleted topic
		report.LagBytes = -1
	}
	if !r.lasting(failure.Since) {
		return
	}
	report.Copying = false
	switch {
	case failure.Err != nil:
		report.Add(status.SourceFailing, failure.Err.Error())
	case failure.Code == kerr.LeaderNotAvailable.Message:
		report.Add(status.SourcePartitionOffline, "")
	default:
		report.Add(status.SourceFailing, "source: fetch requests fail with "+failure.Code)
	}
}
