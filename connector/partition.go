package connector

import (
	"crypto/rand"
	"time"

	"github.com/causeway-mirror/causeway/connector/recovery"
	"github.com/causeway-mirror/causeway/connector/topics"
	"github.com/causeway-mirror/causeway/fetcher"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/spill"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/producer"
)

// state is where a partition is in its life cycle on this worker.
//
//	starting, halted, stopped ──► running ──► draining ──► removed, or replaced by a new starting partition
//
// In the states starting, halted and stopped, the partition has no lane. In each of these states, the worker keeps
// trying to start the partition. The same holds for awaitingPadding. The result of each attempt determines the next state.
type state int8

const (
	starting        state = iota // the last start attempt, if any, failed with a retriable error
	halted                       // the partition cannot start until an operator acts
	stopped                      // the source topic was deleted, and the configured policy does not treat that as an error
	awaitingPadding              // the target partition is being padded
	running
	draining
)

// Status reasons of a partition whose start has not failed.
const (
	reasonStarting  = "reading topic metadata, topic configs and the checkpoint"
	reasonLoopCheck = "waiting for loop detection, which needs the group coordinators of the source and target clusters"
)

// partition is a source partition that is assigned to this worker. A partition struct is used for at most one lane
// (send queue), so a restart creates a new struct.
type partition struct {
	source, target route.Partition // the target topic is empty until a start attempt has found it
	sourceID       route.TopicID   // ID of the source topic at the latest start attempt
	state          state
	run            string        // identifies this value among the Owners of the checkpoint
	unassigned     bool          // Offline was called, so the partition is removed after its drain
	removed        chan struct{} // closed when the partition has left this worker

	reportedShift route.Offset // the end of the range in the last offsets_diverged event; NoOffset if it had not ended
	targetCheck   targetCheck
	idleGrowthAt  route.Offset   // see targetMonitor.grewWhileIdle
	reported      reportedStatus // guarded by Status.mu

	// These fields are used only until the partition is running.
	resume          recovery.Partition
	since           time.Time // when the partition began waiting to start
	reason          string    // why the partition has not started
	mismatch        []string  // the config keys that kept the latest attempt from starting the partition
	haltReported    bool      // a halt event was emitted, so a recovery event must follow
	missingSince    time.Time // when the source first reported the topic as unknown; zero if the topic exists
	notAllowedSince time.Time // when the file first refused the topic
	// halt is the condition of the latest halt, or nil. It outlasts attempts that end with a retriable error, because such
	// an attempt does not show that the cause of the halt is gone.
	halt *status.Condition

	// The components that move the partition's records. If the target is unreachable, spill and identity can be set
	// before lane.
	lane     *mirror.Lane
	mapping  *handler.Topic  // the mapping, filter and transform of the lane
	planned  topics.Snapshot // the target topic's metadata and configs when the lane was created
	slot     *producer.Slot
	spill    *spill.Partition     // between the fetcher and the lane; nil if spill is off
	identity *fetcher.LogIdentity // nil if the source topic has an ID
}

// runLength is the number of random characters in partition.run. Each has five bits.
const runLength = 10

func newPartition(source route.Partition, removed chan struct{}) *partition {
	return &partition{
		source:  source,
		target:  route.Partition{Partition: source.Partition},
		removed: removed,
		run:     rand.Text()[:runLength],
		resume:  recovery.Partition{Source: source, Removed: removed},
		since:   time.Now(),
		reason:  reasonStarting,
	}
}

// successor returns the new partition value that replaces p when the partition is restarted.
func (p *partition) successor() *partition {
	next := newPartition(p.source, p.removed)
	next.target = p.target
	next.reason = "restarting"
	next.haltReported = p.lane.Halted()
	next.resume.Restart = p.resume.Restart
	next.resume.HasRun = true
	next.resume.NotPadded = p.resume.NotPadded
	next.reportedShift = p.reportedShift
	next.resume.Reset.Store(p.resume.Reset.Load())
	return next
}

// position returns the acknowledged source and target offsets of a running partition.
func (p *partition) position() recovery.AckedPosition {
	return recovery.AckedPosition{
		Source:    p.source,
		Target:    p.target,
		TargetID:  p.planned.ID,
		TargetEnd: p.lane.Status().TargetEnd,
	}
}

func compareSources(a, b *partition) int { return a.source.Compare(b.source) }

func sourcesOf(parts []*partition) []route.Partition {
	sources := make([]route.Partition, len(parts))
	for i, p := range parts {
		sources[i] = p.source
	}
	return sources
}
