package connector

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/connector/padding"
	"github.com/causeway-mirror/causeway/connector/topics"
	"github.com/causeway-mirror/causeway/fetcher"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/producer"
)

// Status reports the facts and the conditions of this worker's partitions. It does no I/O.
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

	mu        sync.Mutex // allows one call of Partitions at a time, and guards the fields below and partition.reported
	lastFacts commonFacts
	tracker   status.Tracker
}

// commonFacts are the facts that can change the status of all partitions at once.
type commonFacts struct {
	outage         bool // the log end offsets are out of date, so a lag of 0 proves nothing
	sourceDown     bool
	brokerDown     bool   // a fetch loop cannot reach its broker
	fetchFailures  uint64 // see fetcher.Fetchers.Failures
	throttled      string // the reason
	stateThrottled bool
}

// reportedStatus is the latest status of a partition.
type reportedStatus struct {
	status *status.Partition // nil before the first report
	// settled is true if the partition was idle and had no problem. Its status then stays the same while the revision of
	// its lane does, unless it is paused, spills, or has a finding of a monitor; see reuse.
	settled      bool
	laneRevision uint64
}

// Partitions returns the facts and the conditions of the assigned partitions. It does no I/O, and reads only the lanes
// that may have changed. outage is true if the worker has a condition that keeps it from copying.
func (r *Status) Partitions(outage bool) status.Partitions {
	r.mu.Lock()
	defer r.mu.Unlock()
	common := r.commonFacts(outage)
	sameFacts := common == r.lastFacts && !common.brokerDown
	r.lastFacts = common

	parts := r.table.sorted()
	all := make(status.Partitions, len(parts))
	changed := r.reuse(parts, all, sameFacts)
	var conditions [][]status.Condition
	for _, i := range changed {
		all[i] = r.read(parts[i], &common)
		if len(all[i].Conditions) > 0 {
			conditions = append(conditions, all[i].Conditions)
		}
	}
	r.tracker.Stamp(time.Now(), conditions...)

	for _, i := range changed {
		last := &parts[i].reported
		if last.status == nil || !last.status.Equal(all[i]) {
			last.status = all[i]
		}
		all[i] = last.status
	}
	return all
}

func (r *Status) commonFacts(outage bool) commonFacts {
	stateThrottled, found := status.Find(offsets.Conditions(r.store), status.Throttled)
	return commonFacts{
		outage:         outage,
		sourceDown:     status.HasAny(r.source.Status().Conditions, status.Code.CutsOffSource),
		brokerDown:     r.fetchers.Reachable() != nil,
		fetchFailures:  r.fetchers.Failures(),
		throttled:      cmp.Or(r.source.Data.ThrottleReason(), r.target.Data.ThrottleReason(), stateThrottled.Message),
		stateThrottled: found,
	}
}

// reuse sets the status of each partition for which read would return the latest status again, and returns the indexes of
// the others. It must cover every component that read uses. sameFacts is true if the commonFacts have not changed.
func (r *Status) reuse(parts []*partition, all status.Partitions, sameFacts bool) (changed []int) {
	transactions := r.transactions.all()
	atRisk := r.conflicts.TopicsAtRisk()

	r.table.mu.Lock()
	for i, part := range parts {
		last := &part.reported
		if !sameFacts || !last.settled || part.lane.Revision() != last.laneRevision {
			continue
		}
		_, inTransaction := transactions[part.source]
		hasFinding := inTransaction || atRisk[part.source.Topic] || part.targetCheck.code != ""
		if !hasFinding && !r.table.pausedLocked(part.source) {
			all[i] = last.status
		}
	}
	r.table.mu.Unlock()

	for i, part := range parts {
		if all[i] == nil || r.cfg.spills() && r.spilling(part) {
			changed = append(changed, i)
		}
	}
	return changed
}

// spilling reports whether addSpill would change the latest status of a partition.
func (r *Status) spilling(part *partition) bool {
	position := part.reported.status.Position
	spill := status.Partition{Position: position}
	r.addSpill(&spill, part)
	return spill.SpilledBytes > 0 || spill.Position != position || len(spill.Conditions) > 0
}

// read returns the current status of a partition, and records whether the partition is settled.
func (r *Status) read(part *partition, common *commonFacts) *status.Partition {
	r.table.mu.Lock()
	settled := false
	if part.lane != nil {
		part.reported.laneRevision = part.lane.Revision() // read first, so that a concurrent change is seen next time
		settled = part.lane.Settled()
	}
	report := new(r.statusLocked(part))
	r.table.mu.Unlock()

	// An at-least-once lane waits for its commits, which a quota delays. The worker reports a store that fails.
	if common.stateThrottled && status.Has(report.Conditions, status.StateUnavailable) {
		report.Conditions = slices.DeleteFunc(report.Conditions, func(one status.Condition) bool {
			return one.Code == status.StateUnavailable
		})
		report.Copying = true
	}
	r.addSpill(report, part)
	failure := r.fetchers.RetryStatus(part.source)
	// The outage of the whole source is one condition, not one for each partition.
	if failure != nil && copyingOrStarting(report) && !common.sourceDown {
		r.addFetchError(report, failure)
	}
	if r.cfg.readCommitted() {
		r.transactions.apply(report)
	}
	if risk := r.conflicts.Risk(report.Topic); risk != "" {
		report.Add(status.ConfigConflict, risk)
	}
	if common.throttled != "" && report.LagRecords != 0 && copyingOrStarting(report) {
		report.Add(status.Throttled, common.throttled)
	}
	if report.Copying && report.LagRecords == 0 && !common.outage && !report.Troubled() {
		report.RecoveryPointSeconds = max(report.RecoveryPointSeconds, 0)
	}

	if report.Copying && len(report.Conditions) == 0 {
		report.State = status.StateMirroring
	}
	idle := report.LagRecords == 0 && report.HeldBackRecords == 0 && report.BytesPerSecond == 0 && report.SpilledBytes == 0
	part.reported.settled = settled && idle && failure == nil && report.State == status.StateMirroring
	return report
}

func copyingOrStarting(report *status.Partition) bool {
	return report.Copying || status.Has(report.Conditions, status.PartitionNotStarted)
}

// BrokerConditions returns the conditions of the brokers that the data path needs. Its cost does not depend on the number
// of partitions. The client sets report the outage of a whole cluster.
func (r *Status) BrokerConditions() (all []status.Condition) {
	if e, down := errors.AsType[*fetcher.UnreachableError](r.fetchers.Reachable()); down && r.lasting(e.Since) {
		code := status.SourceBrokerUnreachable
		if errclass.Rejected(e) {
			code = status.SourceBrokerAuthenticationFailed
		}
		all = append(all, code.OfRoute(e.Error()).From(e.Since))
	}
	if since, err := r.producer.Reachable(); err != nil && r.lasting(since) {
		code := status.TargetBrokerUnreachable
		if errclass.Rejected(err) {
			code = status.TargetBrokerAuthenticationFailed
		}
		all = append(all, code.OfRoute(err.Error()).From(since))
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
			if part.halt.Code == status.ConfigConflict { // that code alone describes a partition that is still copied
				report.Add(status.ConfigurationInvalid, part.halt.Message)
			}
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
	if code, problem := open.LastError(); code != "" {
		report.LastError = "spill: " + problem
		report.Add(code, problem)
	}
}

// addFetchError adds the error that the fetcher is retrying for a partition. The lane does not see such errors, and its
// log end offset is out of date.
func (r *Status) addFetchError(report *status.Partition, failure *fetcher.RetryStatus) {
	if slices.Contains([]string{"INCONSISTENT_TOPIC_ID", "UNKNOWN_TOPIC_ID", "UNKNOWN_TOPIC_OR_PARTITION"}, failure.Code) {
		report.LagRecords = -1 // the known end offset may belong to a deleted topic
		report.LagBytes = -1
		// A deletion is no failure. The fetcher or the leader confirms it within this time.
		if r.cfg.On.Deleted == mirror.Stop && time.Since(failure.Since) < r.cfg.Timers.MissingTopicAfter+r.cfg.Timers.FailingAfter {
			return
		}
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
