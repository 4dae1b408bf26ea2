package connector

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/fetcher"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// Partitions returns the facts and the conditions of the assigned partitions, sorted by topic and partition. It does no I/O.
func (c *Connector) Partitions() []status.Partition {
	c.mu.Lock()
	parts := slices.Collect(maps.Values(c.parts))
	c.mu.Unlock()
	slices.SortFunc(parts, compareSources) // sort the partitions first, because sorting the larger status values is slower
	all := make([]status.Partition, len(parts))
	c.mu.Lock()
	for i, p := range parts {
		all[i] = c.statusLocked(p)
	}
	c.mu.Unlock()
	sourceDown := status.Has(c.deps.Source.Status().Conditions, status.SourceUnreachable)
	throttled := cmp.Or(c.source.ThrottleReason(), c.target.ThrottleReason())
	stateThrottled, _ := status.Find(offsets.Conditions(c.deps.Store), status.Throttled)
	throttled = cmp.Or(throttled, stateThrottled.Message)
	for i := range all {
		s := &all[i]
		// An at-least-once lane waits for its commits, which a quota delays. The worker reports a store that fails.
		if stateThrottled.Code != "" && status.Has(s.Conditions, status.StateUnavailable) {
			s.Conditions = slices.DeleteFunc(s.Conditions, func(one status.Condition) bool { return one.Code == status.StateUnavailable })
			s.Copying = true
		}
		c.addSpill(s, parts[i])
		// The outage of the whole source is one condition, not one for each partition.
		if (s.Copying || status.Has(s.Conditions, status.PartitionNotStarted)) && !sourceDown {
			c.addFetchError(s)
		}
		if c.cfg.readCommitted() {
			c.transactions.apply(s)
		}
		if risk := c.conflicts.Risk(s.Topic); risk != "" {
			s.Add(status.ConfigConflict, risk)
		}
		if throttled != "" && s.LagRecords != 0 && (s.Copying || status.Has(s.Conditions, status.PartitionNotStarted)) {
			s.Add(status.Throttled, throttled)
		}
	}
	return all
}

// BrokerConditions returns the conditions of the brokers that the data path needs. Its cost does not depend on the number
// of partitions. The client sets report the outage of a whole cluster.
func (c *Connector) BrokerConditions() (all []status.Condition) {
	if e, down := errors.AsType[*fetcher.UnreachableError](c.fetchers.Reachable()); down && c.lasting(e.Since) {
		all = append(all, status.SourceBrokerUnreachable.OfRoute(e.Error()).From(e.Since))
	}
	if since, err := c.producer.Reachable(); err != nil && c.lasting(since) {
		all = append(all, status.TargetBrokerUnreachable.OfRoute(err.Error()).From(since))
	}
	return all
}

// lasting reports whether a failure has lasted long enough to be a condition.
func (c *Connector) lasting(since time.Time) bool {
	return time.Since(since) >= c.cfg.Timers.FailingAfter
}

// statusLocked returns the status of a partition's lane, or the reason why the partition has no lane.
func (c *Connector) statusLocked(p *partition) (s status.Partition) {
	paused := c.pausedLocked(p.source)
	if p.lane != nil {
		s = p.lane.Status()
		c.addOffsetsLocked(&s, p)
		if check := &p.targetCheck; check.code != "" && check.targetEnd == s.TargetEnd {
			s.Add(check.code, check.message)
		}
	} else {
		s = status.UnknownPartition(p.source)
		s.TargetTopic = p.target.Topic
		s.TargetPartition = p.target.Partition
		s.SourceTopicID = p.sourceID
		s.LastError = p.reason
		switch {
		case len(p.mismatch) > 0:
			s.LastError = ""
			s.Add(status.FingerprintMismatch, "process "+c.deps.Worker+" has another value of "+strings.Join(p.mismatch, ", "))
		case p.state == stopped:
			s.LastError = ""
			s.Add(status.SourceTopicDeleted, p.reason)
		case p.halt != nil:
			s.Conditions = append(s.Conditions, *p.halt)
		case p.state == awaitingPadding:
			c.addPadding(&s, paused)
		case !paused:
			s.Add(status.PartitionNotStarted, p.reason)
		}
	}
	if paused {
		s.Add(status.PartitionPaused, "by an operator")
	}
	s.Worker = c.deps.Worker
	s.Delivery = route.ExactlyOnce
	if c.cfg.AtLeastOnce {
		s.Delivery = route.AtLeastOnce
	}
	return s
}

// addSpill adds the state of a partition's spill files to its status. Files that are not open yet count too, because the
// controller must not move a partition that has spilled data.
func (c *Connector) addSpill(s *status.Partition, p *partition) {
	if !c.cfg.spills() {
		return
	}
	c.mu.Lock()
	disk := c.spill
	open := p.spill
	c.mu.Unlock()
	if disk != nil {
		s.SpilledBytes = disk.ClosedBytes(p.source)
	}
	if open == nil {
		return
	}
	spilled := open.Spilled()
	s.SpilledBytes = max(s.SpilledBytes, spilled.Bytes)
	s.Position = max(s.Position, spilled.Next)
	if problem := open.LastError(); problem != "" {
		s.LastError = "spill: " + problem
		s.Add(status.SpillFailed, problem)
	}
}

// addFetchError adds the error that the fetcher is retrying for a partition. The lane does not see such errors, and its
// log end offset is out of date.
func (c *Connector) addFetchError(s *status.Partition) {
	failure := c.fetchers.RetryStatus(s.Source())
	if failure == nil {
		return
	}
	if slices.Contains([]string{"INCONSISTENT_TOPIC_ID", "UNKNOWN_TOPIC_ID", "UNKNOWN_TOPIC_OR_PARTITION"}, failure.Code) {
		s.LagRecords, s.LagBytes = -1, -1 // the known end offset may belong to a deleted topic
	}
	if !c.lasting(failure.Since) {
		return
	}
	s.Copying = false
	switch {
	case failure.Err != nil:
		s.Add(status.SourceFailing, failure.Err.Error())
	case failure.Code == kerr.LeaderNotAvailable.Message:
		s.Add(status.SourcePartitionOffline, "")
	default:
		s.Add(status.SourceFailing, "source: fetch requests fail with "+failure.Code)
	}
}

// Excluded lists the assigned topics that are not copied because they would form a replication loop.
func (c *Connector) Excluded() []status.Excluded {
	looping := c.loops.Rejected()
	all := []status.Excluded{}
	for _, topic := range slices.Sorted(maps.Keys(looping)) {
		all = append(all, status.Excluded{Topic: topic, Reason: looping[topic].Error()})
	}
	return all
}

// CommitCheckpoints commits the changed checkpoints now; see mirror.Mirror.CommitCheckpoints.
func (c *Connector) CommitCheckpoints(ctx context.Context) { c.mirror.CommitCheckpoints(ctx) }
