package mirror

import (
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/mirror/takeover"
)

// A broker processes the requests of one connection one at a time, including the wait for replication. A connection to
// a replicated topic therefore completes a few hundred to two thousand requests per second, however small they are.
// Without replication it completes a few thousand, and the cost per request still dominates for very small batches.
//
// Many lanes can fill a request together, but one or two lanes with small batches cannot, and they fall behind. Such a
// lane merges its batches by rewriting them. It forwards raw batches again as soon as it has caught up.
const (
	mergeLanes     = 4    // if more lanes have a backlog, they fill the requests without merging
	mergeBacklog   = 64   // queued or in-flight batches that count as a backlog; fewer are normal pipelining
	mergeAhead     = 4    // number of merged batches that a merging lane may buffer
	mergeBatchRate = 2500 // batches per second below which replication latency is the bottleneck, not bandwidth
	mergeBatchSize = 128 << 10
	mergeTinyRate  = 10000 // the same threshold without replication, for batches smaller than mergeTinySize
	mergeTinySize  = 16 << 10
	// mergeMinLatency is the acknowledgement latency from which batches are merged even without replication. With lower
	// latency they stay raw, which needs a third of the CPU time.
	mergeMinLatency = 20 * time.Millisecond
)

// requestBound reports whether a lane with a backlog is limited by its number of batches rather than by their bytes.
// first is one of the waiting batches.
func (m *meter) requestBound(replicated bool, first batch.Batch) bool {
	if m.batchRate == 0 {
		return false
	}
	size := m.rate / m.batchRate
	if replicated && m.batchRate < mergeBatchRate && size < mergeBatchSize {
		return true
	}
	slow := len(first) > 0 && first.Codec() == batch.Gzip // recompressing gzip takes longer than sending the batch
	return m.minAck >= mergeMinLatency && m.batchRate < mergeTinyRate && size < mergeTinySize && !slow
}

// mergeSizeLocked returns the size in bytes up to which batches are merged now; 0 = no merging.
func (l *Lane) mergeSizeLocked() int {
	if l.plan.Merge == 0 {
		return 0
	}
	waiting := l.out.queue.len() + len(l.in.entries)
	l.setBacklogLocked(l.takeover.State() == takeover.Replicating && (waiting >= mergeBacklog || l.meter.merging && l.in.held >= int64(l.plan.Merge)))
	var first batch.Batch
	if len(l.in.entries) > 0 {
		first = l.in.entries[0].batch
	}
	l.meter.merging = l.backlog && l.stream.backlogs.Load() <= mergeLanes &&
		(l.meter.merging || l.meter.requestBound(l.plan.Replicated, first))
	if !l.meter.merging {
		return 0
	}
	return l.plan.Merge
}

// setBacklogLocked adds the lane to, or removes it from, the count of lanes with a backlog.
func (l *Lane) setBacklogLocked(now bool) {
	if now == l.backlog {
		return
	}
	l.backlog = now
	if now {
		l.stream.backlogs.Add(1)
	} else {
		l.stream.backlogs.Add(-1)
	}
}
