package connector

import (
	"time"

	"github.com/causeway-mirror/causeway/connector/recovery"
	"github.com/causeway-mirror/causeway/connector/topics"
	"github.com/causeway-mirror/causeway/fetcher"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/spill"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/producer"
)

// state is where a partition is in its life cycle on this worker.
//
//	starting, halted, stopped ──► running ──► draining ──► removed, or replaced by a new starting partition
//
// The first three states have no lane. The start is retried in each of them, and its result selects the next state.
type state int8

const (
	starting state = iota // the last start attempt, if any, failed with a retriable error
	halted                // the start needs an operator
	stopped               // the source topic was deleted, which the policy does not treat as an error
	running
	draining
)

// Status reasons of a partition whose start has not failed.
const (
	reasonStarting  = "reading topic metadata, topic configs and the checkpoint"
	reasonLoopCheck = "waiting for loop detection, which needs the group coordinators of the source and target clusters"
)

// partition is a source partition that is assigned to this worker. It has at most one lane in its life.
type partition struct {
	source, target route.Partition // the target topic is empty until a start attempt has found it
	sourceID       route.TopicID   // of the source topic at the latest start attempt
	state          state
	unassigned     bool          // Offline was called, so the partition is removed after its drain
	removed        chan struct{} // closed when the partition has left this worker

	// Used until the partition runs.
	resume       recovery.Partition
	since        time.Time // when it started to wait
	reason       string    // why it has not started
	haltReported bool      // a halt event was emitted, so a recovery event must follow
	missingSince time.Time // since when the source reports its topic as unknown; otherwise zero

	// The data path. A spilling partition can have a spill and a log identity before it has a lane.
	lane     *mirror.Lane
	planned  topics.Snapshot // the target topic as it was when the lane was planned
	slot     *producer.Slot
	spill    *spill.Partition     // between the fetcher and the lane; nil if spill is off
	identity *fetcher.LogIdentity // nil if the source topic has an ID
}

func newPartition(source route.Partition, removed chan struct{}) *partition {
	return &partition{
		source: source, target: route.Partition{Partition: source.Partition}, removed: removed,
		resume: recovery.Partition{Source: source, Removed: removed}, since: time.Now(), reason: reasonStarting,
	}
}

// successor returns the partition that replaces a drained one for a restart.
func (p *partition) successor() *partition {
	next := newPartition(p.source, p.removed)
	next.target, next.reason, next.haltReported = p.target, "restarting", p.lane.Halted()
	next.resume.Restart, next.resume.HasRun = p.resume.Restart, true
	next.resume.Reset.Store(p.resume.Reset.Load())
	return next
}

// waitingStateLocked returns the public state of a partition that has no lane.
func (c *Connector) waitingStateLocked(p *partition) mirror.State {
	switch {
	case c.pausedLocked(p.source):
		return mirror.Paused
	case p.state == halted:
		return mirror.Halted
	case p.state == stopped:
		return mirror.Stopped
	}
	return mirror.Starting
}

// activeLocked lists the running partitions whose lanes are not idle. Frequent checks use it, so that their cost does
// not grow with the number of idle partitions.
func (c *Connector) activeLocked() (parts []*partition) {
	for _, lane := range c.mirror.ActiveLanes() {
		if p := c.parts[lane.Source()]; p != nil && p.lane == lane && p.state == running {
			parts = append(parts, p)
		}
	}
	return parts
}
