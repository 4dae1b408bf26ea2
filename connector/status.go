package connector

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/connector/padding"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/spill"
	"github.com/causeway-mirror/causeway/mirror"
)

// Status is the route as this worker sees it.
type Status struct {
	State, Reason                    string // mirroring, or degraded with the reason
	Partitions                       []PartitionStatus
	RecordsTotal, BytesTotal         int64
	RecordsPerSecond, BytesPerSecond float64
	Uptime                           time.Duration

	// Unreachable is "source" or "target" while the route is degraded because that cluster cannot be reached.
	Unreachable string
	// Delivery is route.ExactlyOnce or route.AtLeastOnce.
	Delivery string
}

// PartitionStatus is the status of one partition. Unknown offsets are route.NoOffset. LagRecords and LagBytes are -1 if
// they are unknown.
type PartitionStatus struct {
	Source, Target                               route.Partition
	State, Reason                                string
	LogOffsets                                   route.LogOffsets
	Position, Acked, Committed, TargetEnd        route.Offset
	LagRecords, LagBytes                         int64
	LagSeconds, RecordsPerSecond, BytesPerSecond float64
	Path, LastError                              string
	RecordsTotal, BytesTotal                     int64
	SpilledBytes                                 int64 // on disk, waiting for the target

	// OldestQueued is the timestamp of the first fetched record that the target has not acknowledged, or zero.
	OldestQueued time.Time
	// Risk is the reason why records may be missing from the target even though the partition is running, or "".
	Risk string
	// Throttled names a broker whose quota slows down the route, if this partition lags. Otherwise it is "".
	Throttled string
	// HeldBack is the number of records that open transactions on the source hold back. They are not part of the lag.
	HeldBack int64
	// SourceTopicID is the ID of the source topic that is being read. If the partition is not running, it is the topic
	// ID that the latest start attempt found.
	SourceTopicID route.TopicID
	// Offsets states whether records have the same offsets on the target as on the source.
	Offsets OffsetsStatus
	// Padding is nil unless the target partition is being padded.
	Padding *padding.Progress
}

// Status returns the status of the route, and of its partitions sorted by topic and partition.
func (c *Connector) Status() Status {
	s := Status{State: "mirroring", Uptime: time.Since(c.created), Delivery: route.ExactlyOnce}
	if c.cfg.AtLeastOnce {
		s.Delivery = route.AtLeastOnce
	}
	c.mu.Lock()
	parts := slices.Collect(maps.Values(c.parts))
	c.mu.Unlock()
	slices.SortFunc(parts, compareSources) // sort the partitions first, because sorting the larger status values is slower
	s.Partitions = make([]PartitionStatus, len(parts))
	c.mu.Lock()
	if c.health.degraded {
		s.State, s.Reason, s.Unreachable = "degraded", c.health.problem, c.health.unreachable
	}
	s.RecordsPerSecond = c.health.recordsPerSecond
	for i, p := range parts {
		if p.lane == nil {
			s.Partitions[i] = waitingStatus(p, c.waitingStateLocked(p))
			c.addPaddingLocked(&s.Partitions[i], p)
		} else {
			s.Partitions[i] = laneStatus(p.lane.Status())
			s.Partitions[i].Offsets = c.offsetsLocked(p)
		}
	}
	disk := c.spill
	c.mu.Unlock()
	throttled := c.throttleReason()
	for i := range s.Partitions {
		p := &s.Partitions[i]
		if disk != nil {
			addSpill(p, disk, c.spillOf(parts[i]))
		}
		c.addSourceError(p)
		if c.cfg.readCommitted() {
			c.transactions.apply(p)
		}
		addThrottling(p, throttled)
		addRisks(p, c.risksOf(p.Source))
		s.RecordsTotal += p.RecordsTotal
		s.BytesTotal += p.BytesTotal
		s.BytesPerSecond += p.BytesPerSecond
	}
	return s
}

// addSpill adds the state of a partition's spill files to its status. The spill.Partition may be nil. Files that are
// not open yet count too, because the controller must not move a partition that has spilled data.
func addSpill(s *PartitionStatus, disk *spill.Manager, open *spill.Partition) {
	s.SpilledBytes = disk.ClosedBytes(s.Source)
	if open == nil {
		return
	}
	spilled := open.Spilled()
	s.SpilledBytes, s.Position = max(s.SpilledBytes, spilled.Bytes), max(s.Position, spilled.Next)
	if problem := open.LastError(); problem != "" {
		s.LastError = "spill: " + problem
	}
}

// addSourceError adds a fetch error to the status of a partition that otherwise appears to be mirroring.
func (c *Connector) addSourceError(s *PartitionStatus) {
	failure := c.fetchers.RetryStatus(s.Source)
	if failure == nil || s.State != string(mirror.Mirroring) {
		return
	}
	if slices.Contains([]string{"INCONSISTENT_TOPIC_ID", "UNKNOWN_TOPIC_ID", "UNKNOWN_TOPIC_OR_PARTITION"}, failure.Code) {
		s.LagRecords, s.LagBytes = -1, -1 // the known end offset may belong to a deleted topic
	}
	if time.Since(failure.Since) > sourceErrorAfter {
		s.State, s.Reason = string(mirror.Degraded), "source: fetch requests fail with "+failure.Code
	}
}

// countWaiting counts the assigned partitions that have not started, by state.
func (c *Connector) countWaiting() map[mirror.State]int {
	c.mu.Lock()
	defer c.mu.Unlock()
	counts := map[mirror.State]int{}
	for _, p := range c.parts {
		if p.lane == nil {
			counts[c.waitingStateLocked(p)]++
		}
	}
	return counts
}

func waitingStatus(p *partition, shown mirror.State) PartitionStatus {
	s := PartitionStatus{
		Source: p.source, Target: p.target, SourceTopicID: p.sourceID, State: string(shown), Reason: p.reason, Path: "raw",
		LogOffsets: route.LogOffsets{Start: -1, LastStable: -1, End: -1}, Position: -1, Acked: -1, Committed: -1, TargetEnd: -1,
		LagRecords: -1, LagBytes: -1,
	}
	if shown != mirror.Stopped {
		s.LastError = p.reason
	}
	return s
}

func laneStatus(l mirror.Status) PartitionStatus {
	s := PartitionStatus{
		Source: l.Source, Target: l.Target, State: string(l.State), Reason: l.Reason, LogOffsets: l.Extent,
		Position: l.Position, Acked: l.Acked, Committed: l.Committed, TargetEnd: l.TargetEnd,
		LagRecords: l.LagRecords, LagBytes: l.LagBytes, LagSeconds: l.LagSeconds, BytesPerSecond: l.BytesPerSecond,
		Path: "rewrite", LastError: l.LastError, RecordsTotal: l.Records, BytesTotal: l.Bytes, SourceTopicID: l.SourceTopicID,
		OldestQueued: l.OldestQueued,
	}
	if l.TargetSuspect {
		s.Risk = "the target appears to have lost records: " + l.LastError
	}
	if l.Raw {
		s.Path = "raw"
	}
	if l.Bytes > 0 {
		s.RecordsPerSecond = l.BytesPerSecond * float64(l.Records) / float64(l.Bytes)
	}
	return s
}

// CommitCheckpoints commits the changed checkpoints now; see mirror.Mirror.CommitCheckpoints.
func (c *Connector) CommitCheckpoints(ctx context.Context) { c.mirror.CommitCheckpoints(ctx) }

// LoopingTopics returns the topics that are not copied because of a replication loop, each with the reason.
func (c *Connector) LoopingTopics() map[string]string {
	reasons := map[string]string{}
	for topic, err := range c.loops.Rejected() {
		reasons[topic] = err.Error()
	}
	return reasons
}

// risk is a reason why a running partition's records may be missing from the target, such as a hanging source
// transaction or a shorter retention on the target.
//
// A partition keeps copying while it has a risk, that is, while records may be missing from the target. Its status is
// degraded, with the risk as the reason. The API does not report the partition as caught up, and the readiness check
// treats it like a halted partition.
type risk struct {
	kind   string // the label of causeway_partitions_at_risk
	reason string
}

// risksOf returns the current risks of a partition. The caller may hold mu.
func (c *Connector) risksOf(p route.Partition) []risk {
	return slices.DeleteFunc([]risk{
		{"open_transaction", c.transactions.all()[p].risk},
		{"config_conflict", c.conflicts.Risk(p.Topic)},
	}, func(r risk) bool { return r.reason == "" })
}

// addRisks appends risks to a partition's status, after any risk that the lane has already reported. The risks replace
// the status reason only if the partition's state is mirroring.
func addRisks(s *PartitionStatus, risks []risk) {
	for _, r := range risks {
		s.Risk = strings.TrimPrefix(s.Risk+"; "+r.reason, "; ")
	}
	if len(risks) > 0 && s.State == string(mirror.Mirroring) {
		s.State, s.Reason = string(mirror.Degraded), s.Risk
	}
}

// throttleReason names a broker that has recently throttled the route, or returns "".
func (c *Connector) throttleReason() string {
	return cmp.Or(c.source.ThrottleReason(), c.target.ThrottleReason())
}

// addThrottling explains the lag of a partition that has no other problem. A quota is not a failure, so the state does
// not change.
func addThrottling(s *PartitionStatus, reason string) {
	running := s.State == string(mirror.Mirroring) || s.State == string(mirror.Starting)
	if running && s.LagRecords != 0 {
		s.Throttled, s.Reason = reason, cmp.Or(s.Reason, reason)
	}
}
