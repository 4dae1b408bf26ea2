package mirror

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Consecutive small batches that wait in a partition's fetch queue are merged into one batch. Large batches stay raw.
// A Produce request holds one batch per partition, and the target broker spends about as much CPU time on a batch of
// one record as on a batch of many kilobytes (ADR 25).
//
// Merging is only an optimization, so it must never halt a partition. If the batches cannot be decoded cheaply, or if
// the target rejects the merged batch, the same batches are sent unmerged.
const (
	// smallBatchBytes is the size below which a batch is small. Larger batches cost more to recompress than to send.
	smallBatchBytes = 2 << 10
	// smallRequestBytes is the size below which slow Produce requests limit the throughput. See smallBytes.
	smallRequestBytes = 32 << 10
	// smallUnpipelinedBytes replaces smallRequestBytes for the partitions that send only one batch per round trip. Such a
	// partition has a backlog once it buffers this many bytes.
	smallUnpipelinedBytes = 128 << 10
	// slowBytesPerSecond is the rate below which those partitions are clearly faster if their batches are merged.
	slowBytesPerSecond = 20 << 20
	// distantLatency is the acknowledgement latency from which requests are slow even without replication.
	distantLatency = 20 * time.Millisecond
	// maxMergeRatio limits the decoding work: a batch that decompresses to more than this many times the size limit of
	// a small batch is not merged.
	maxMergeRatio = 32
	// maxWaitingBatches is the number of small batches that are enough for one merged batch. See awaitsMergeLocked.
	maxWaitingBatches = 64
)

// smallBytes returns the size in bytes below which a batch is merged. slowBacklogs is the number of partitions that
// have a backlog and slow Produce requests, or 0 if this partition is not among them. A request is slow if it waits for
// replicas or crosses a long distance. Those partitions share the requests, so each must fill its share of a request.
func smallBytes(slowBacklogs int) int {
	if slowBacklogs == 0 {
		return smallBatchBytes
	}
	return max(smallBatchBytes, smallRequestBytes/slowBacklogs)
}

// unpipelinedSmallBytes is smallBytes for the partitions that have a backlog, and send one batch per round trip. Each must
// fill its share of the bytes in flight, which grow with the round-trip time.
func unpipelinedSmallBytes(roundTrip time.Duration, backlogs int) int {
	inFlight := max(smallUnpipelinedBytes, int(slowBytesPerSecond*roundTrip.Seconds()))
	return min(max(smallBatchBytes, inFlight/backlogs), smallUnpipelinedBytes)
}

// mergeRule selects the batches that are merged. The zero value merges nothing.
type mergeRule struct {
	small     int          // batches below this size in bytes are merged
	maxBytes  int          // maximum total size of the batches that are merged into one
	from      route.Offset // batches that start before this source offset are not merged
	keepHoles bool         // no batch may span a hole, because markers must be appended there
}

// accepts reports whether an entry may be merged with its neighbors. An uncompressed message in format 0 or 1 is
// accepted at any size, because it must be re-encoded anyway.
func (r mergeRule) accepts(e *entry) bool {
	b := e.batch
	return len(b) > 0 && len(b) < r.maxBytes && e.first >= r.from &&
		(len(b) < r.small || b.Magic() < 2 && b.Codec() == batch.None)
}

// group returns how many entries at the start of es are prepared together. The result is at least 1.
func (r mergeRule) group(es []entry, rejected *rejectedRange) int {
	n, size := 0, 0
	for n < len(es) && r.accepts(&es[n]) && !rejected.affects(&es[n]) {
		size += len(es[n].batch)
		if size > r.maxBytes || r.keepHoles && n > 0 && es[n].first != es[n-1].next {
			break
		}
		n++
	}
	return max(n, 1)
}

// merging is the state that a lane keeps for merging.
type merging struct {
	maxBytes int          // starts at Plan.Merge, and is lowered if the target rejects a merged batch as too large
	from     route.Offset // source offset after the last merged batch that the target rejected
	// rejection is the error with which the target rejected that batch.
	rejection *route.PartitionError
	backlog   bool          // the lane is counted in backlogs
	backlogs  *atomic.Int32 // see Stream.backlogs
}

// mergeRuleLocked returns the rule for the fetched batches.
func (l *Lane) mergeRuleLocked() mergeRule {
	m := &l.merging
	rule := mergeRule{small: smallBatchBytes, maxBytes: m.maxBytes, from: m.from, keepHoles: l.keepsHolesLocked()}
	first := slices.IndexFunc(l.in.entries, func(e entry) bool { return len(e.batch) > 0 })
	if first >= 0 && !l.out.pipelines(l.in.entries[first].batch) {
		m.setBacklog(m.backlog || m.maxBytes > 0 && l.mem.held >= smallUnpipelinedBytes)
		if m.backlog { // a whole fetch is prepared before the first response, so an unknown target counts as distant
			rule.small = unpipelinedSmallBytes(cmp.Or(l.meter.minAck, distantLatency), int(m.backlogs.Load()))
		}
		return rule
	}

	slow := l.plan.Replicated || l.meter.minAck >= distantLatency
	m.setBacklog(slow && m.maxBytes > 0 && l.mem.held >= int64(m.maxBytes))
	if m.backlog {
		rule.small = smallBytes(int(m.backlogs.Load()))
	}
	return rule
}

// setBacklog adds the lane to, or removes it from, the count of lanes that have a backlog and slow requests.
func (m *merging) setBacklog(now bool) {
	if now == m.backlog {
		return
	}
	m.backlog = now
	if now {
		m.backlogs.Add(1)
	} else {
		m.backlogs.Add(-1)
	}
}

// awaitsMergeLocked reports whether the fetched batches stay in the fetch queue, to be merged with the batches of later
// fetches. They stay while the producer has not taken an earlier batch, so they could not be sent yet anyway. A batch
// must also be in flight. Its response then guarantees another check, whatever state the lane is in by then.
func (l *Lane) awaitsMergeLocked() bool {
	es := l.in.entries
	if !l.out.backlogged() || len(es) >= maxWaitingBatches {
		return false
	}
	rule := l.mergeRuleLocked()
	for i := range es {
		if len(es[i].batch) > 0 && !rule.accepts(&es[i]) {
			return false
		}
	}
	return rule.maxBytes > 0
}

// resumeMergeLocked schedules the batches that wait to be merged, unless they can still wait.
func (l *Lane) resumeMergeLocked() {
	if l.in.prepare == prepareAwaitingMerge {
		l.scheduleLocked()
	}
}

// unmerge handles the failure of an entry if it is a merged batch that the target rejected for its size or its contents.
// It reports whether that is the case. The lane then fetches the source batches again and sends them unmerged, so that
// an error policy applies only to a batch that the target also rejects on its own. hasPolicy is true if there is an
// error policy for the error's code.
func (m *merging) unmerge(e *entry, f *route.PartitionError, hasPolicy bool) bool {
	// Before Kafka 2.4 (KIP-467), a broker reports an invalid record as CORRUPT_MESSAGE.
	contents := f.Class == route.Rejected && hasPolicy || f.Class == route.Corrupt
	if !contents || !e.merged {
		return false
	}
	m.from = max(m.from, e.next)
	m.rejection = f
	if f.Code == codeTooLarge || f.Code == codeBeyondSegment {
		// The target's limit is unknown or was lowered, or the broker recompresses batches.
		m.maxBytes = min(m.maxBytes, len(e.batch)) / 2
	}
	return true
}

// maxDecoded returns the Rewriter.MaxDecoded for a group of n batches.
func (r mergeRule) maxDecoded(n int) int {
	if n == 1 {
		return 0
	}
	return maxMergeRatio * r.small
}
