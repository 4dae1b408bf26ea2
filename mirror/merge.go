package mirror

import (
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/mirror/takeover"
)

// Many partitions can fill a Produce request together, but one or two partitions with small batches cannot, and they
// fall behind. The batches of such a partition are re-encoded into larger batches. As soon as the partition has caught
// up, its batches are forwarded unchanged again.
const (
	mergeLanes     = 4    // if more partitions than this have a backlog, they fill the requests without merging
	mergeBacklog   = 64   // a partition has a backlog from this many queued or in-flight batches on
	mergeAhead     = 4    // number of merged batches that may be buffered for one partition
	mergeBatchRate = 2500 // small batches are merged below this many batches/s; latency, not bandwidth, is then the limit
	mergeBatchSize = 128 << 10
	// mergeTinyRate applies to unreplicated topics. Batches smaller than mergeTinySize are merged if fewer than this
	// many batches are sent per second.
	mergeTinyRate = 10000
	mergeTinySize = 16 << 10
	// mergeMinLatency is the acknowledgement latency above which batches are merged even for an unreplicated topic.
	// Below this latency the batches are forwarded unchanged, because merging needs three times as much CPU time.
	mergeMinLatency = 20 * time.Millisecond
)

// requestBound reports whether a lagging partition's throughput is limited by the number of batches per second rather
// than by bandwidth. first is one of the queued batches.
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
