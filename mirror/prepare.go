package mirror

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/slab"
	"github.com/causeway-mirror/causeway/mirror/takeover"
	"github.com/causeway-mirror/causeway/offsets"
)

// preparer holds the scratch buffers and settings that are used to prepare a partition's batches for sending. A stream
// reuses one preparer for all its partitions.
type preparer struct {
	in, out  []entry
	batches  []batch.Batch
	rewriter batch.Rewriter
	output   outputBudget

	plan      *Plan
	maxBytes  int  // larger batches are split; 0 = unlimited
	keepHoles bool // see mergeRule
	rejected  rejectedRange
	stats     *rewriteStats
	from      route.Offset // source offset at which the input batches start
	producer  batch.Producer
	queued    int64 // bytes used by the partition's prepared batches, including the output so far
	compacted bool  // see detectCompaction
	returned  int64 // see countReturned
}

// freeEntries is the number of fetch queue entries that a lane may use without charging them to the memory budget. One
// fetch can bring thousands of tiny batches.
const freeEntries = 64

// scheduleLocked adds the lane to its stream's work queue if fetched batches are waiting to be prepared for sending.
func (l *Lane) scheduleLocked() {
	switch in := &l.in; {
	case in.prepare == prepareScheduled:
	case len(in.entries) == 0:
		in.prepare = prepareIdle
	case l.awaitsMergeLocked():
		in.prepare = prepareAwaitingMerge
	default:
		in.prepare = prepareScheduled
		l.stream.notify(l)
	}
}

// handle prepares the lane's fetched batches and appends them to its send queue. It does the expensive work without the
// lane's lock. The order is preserved because only one goroutine handles a lane, and it takes all fetched batches at
// once.
func (l *Lane) handle(prep *preparer) {
	l.lock()
	merge := l.mergeRuleLocked()
	prep.in = l.in.take(prep.in)
	generation := l.in.generation
	prep.plan = &l.plan
	prep.stats = &l.rewrites
	prep.from = l.in.handled
	prep.rejected = l.in.rejected
	prep.maxBytes = smallerLimit(smallerLimit(l.plan.MaxBatchBytes, l.stream.cfg.MaxBatchBytes), l.out.splitBytes)
	prep.producer = l.pos.producer(l.out.ready)
	held := l.mem.held + int64(l.out.queue.len())*batch.PieceOverhead
	l.mu.Unlock()

	before := total(prep.in)
	prep.queued = held - before
	defer prep.clearBatches()
	rest, decodeErr := prep.run(merge)

	l.mu.Lock()
	defer l.mu.Unlock()
	l.in.preparing = time.Time{}
	l.mem.held += total(prep.out) + total(rest) - before
	if generation != l.in.generation {
		// The fetch position moved back while the lock was not held, so these records will be fetched again. Queueing
		// them too would give each record two sequences.
		l.mem.releaseAll(rest)
		l.mem.releaseAll(prep.out)
		return
	}
	if prep.compacted {
		l.pos.fetchedCompacted(l.stream.now())
	}
	if prep.returned > 0 {
		l.counts.returned().Add(float64(prep.returned))
	}
	if l.out.slow() {
		detach(prep.out)
	}
	for i := range prep.out {
		l.out.queue.push(prep.out[i])
		l.in.handled = prep.out[i].next
		l.in.handledEpoch = prep.out[i].epoch
	}

	l.out.ready = prep.producer.Sequence
	if len(rest) > 0 { // these batches wait for memory, before any batches that were fetched in the meantime
		detach(rest)
		l.in.entries = slices.Insert(l.in.entries, 0, rest...)
		l.activateLocked()
		l.stream.postponed.Store(true)
		l.stream.startTicking()
	}
	if decodeErr != nil { // the earlier batches are still sent, and the next retry fetches this batch again
		l.in.reread()
		l.haltFetchingLocked(haltCode(decodeErr), decodeErr)
	}
	l.preparedLocked()
}

// preparedLocked runs after entries were added to the send queue.
func (l *Lane) preparedLocked() {
	if l.out.state() == takeover.Reconciling {
		l.reconcileLocked()
	}
	l.skipUnsentLocked()
	if l.out.takeover.Producing() || l.out.state() == takeover.Querying {
		l.wake.Sink()
	}
	l.wakeFetcherLocked(l.stream.now())
}

// clearBatches drops the preparer's references to batches that are now in the partition's send queue. A leftover
// reference would keep a whole fetch response, often many megabytes, from being garbage collected.
func (h *preparer) clearBatches() {
	clear(h.in)
	clear(h.out)
	clear(h.batches)
}

func total(es []entry) (bytes int64) {
	for i := range es {
		bytes += int64(len(es[i].batch))
	}
	return bytes
}

// run prepares the batches in h.in for sending: it sets their producer ID, epoch and sequence, and appends them to
// h.out. It stops at the first batch that cannot be decoded. It returns the entries that must wait until memory is
// free.
func (h *preparer) run(merge mergeRule) ([]entry, *route.PartitionError) {
	h.out = h.out[:0]
	h.compacted = false
	h.returned = 0
	h.keepHoles = merge.keepHoles
	for i := 0; i < len(h.in); {
		count := merge.group(h.in[i:], &h.rejected)
		h.rewriter.MaxDecoded = merge.maxDecoded(count)
		err := h.step(h.in[i : i+count])
		if errors.Is(err, errPostponed) {
			for len(h.in[i].batch) == 0 { // skip the batches that a partly finished merge has already consumed
				i++
			}
			return h.in[i:], nil
		}
		if err != nil && count > 1 { // prepare these batches one by one, which may need no decoding
			merge.from = h.in[i+count-1].next
			continue
		}
		if err != nil {
			at := h.in[i].first
			for ; i < len(h.in); i++ {
				release(&h.in[i], h.output.rewritten)
			}
			return nil, decodeError(fmt.Errorf("cannot process the batch at source offset %d: %w", at, err))
		}
		h.from = h.in[i+count-1].next
		i += count
	}
	return nil, nil
}

// step forwards one batch unchanged or re-encodes it. Several batches are always re-encoded into one merged batch. In
// the switch below, a case with an empty body means that the batch is re-encoded.
//
// These checks are needed for correctness. For example, some brokers assign wrong offsets to a batch from which
// compaction has removed records, so such a batch must not be forwarded unchanged.
func (h *preparer) step(es []entry) error {
	item := &es[0]
	current := item.batch
	options := batch.Options{
		From:         h.from,
		MaxBytes:     cmp.Or(h.maxBytes, math.MaxInt32),
		Map:          h.plan.Records,
		SplitAtHoles: h.keepHoles,
		SplitAfter:   offsets.UntilWraparound(h.producer.Sequence),
	}
	switch {
	case len(current) == 0:
		h.skip(item.first, item)
		return nil
	case h.rejected.affects(item):
		h.rejected.configureRewrite(item, &options)
	case len(es) > 1, current.Magic() < 2, current.BaseOffset() < h.from, !current.Dense():
	case current.AppendTime() && h.plan.KeepAppendTime:
	case !h.plan.Codecs.accepts(current.Codec()):
	case h.maxBytes > 0 && len(current) > h.maxBytes:
	case int64(current.Records()) > options.SplitAfter:
	case h.plan.Records != nil && h.stats.skipScan():
	case h.plan.Records != nil:
		changed, _, err := h.rewriter.Scan(current, h.plan.Records)
		if err != nil {
			return err
		}
		h.stats.record(changed)
		if !changed {
			h.raw(item)
			return nil
		}
	default:
		h.raw(item)
		return nil
	}
	options.AppendTime = h.plan.KeepAppendTime
	options.Codec = h.plan.Codecs.substitute(es)
	return h.rewrite(es, options)
}

// rewriteStats tracks whether a partition's filter or transform changes nearly every batch. Normally a batch is first
// scanned to see whether it would change. If nearly every batch changes, that scan is skipped, so that batches are not
// decoded twice.
type rewriteStats struct{ changed, passed int }

const (
	skipScanAfter = 8  // the scan is skipped after this many consecutive changed batches
	rescanEvery   = 64 // while scans for changes are skipped, every 64th batch is still scanned
)

// skipScan reports whether the next batch should be rewritten without a scan.
func (h *rewriteStats) skipScan() bool {
	if h.changed < skipScanAfter {
		return false
	}
	h.passed++
	return h.passed%rescanEvery != 0
}

func (h *rewriteStats) record(changed bool) {
	if !changed {
		h.changed = 0
		return
	}
	h.changed++
}

// raw forwards a batch without decoding it. Only its header changes.
func (h *preparer) raw(e *entry) {
	e.raw = true
	h.ready(*e)
}

func (h *preparer) ready(e entry) {
	e.records = e.batch.Records()
	e.sourceRecords = e.records
	e.single = e.records == 1
	e.seq = h.producer.Sequence
	e.batch.Patch(onWire(h.producer))
	h.producer.Sequence = offsets.Plus(e.seq, e.records)
	h.out = append(h.out, e)
}

// skip queues a placeholder for a range of source offsets that has no records to send. The range starts at the given
// offset and extends to the end of the given entry.
func (h *preparer) skip(first route.Offset, last *entry) {
	if n := len(h.out); n > 0 && h.out[n-1].records == 0 {
		h.out[n-1].next = last.next
		h.out[n-1].epoch = last.epoch
		return
	}
	h.out = append(h.out, entry{first: first, next: last.next, epoch: last.epoch, seq: h.producer.Sequence})
}

// detectCompaction makes a rewrite set h.compacted if a source offset has no record. The fetcher cannot see such an offset
// in a compressed legacy message. The legacy formats have no transactions, so only the log cleaner leaves holes.
func (h *preparer) detectCompaction(o *batch.Options) {
	expected := o.From
	keep := o.Map
	o.Map = func(r *batch.Record) (batch.Verdict, error) {
		h.compacted = h.compacted || r.Offset > expected
		expected = r.Offset + 1
		if keep == nil {
			return batch.Keep, nil
		}
		return keep(r)
	}
}

// countReturned makes a rewrite add the records for which Plan.Returned is true to h.returned. A scan does not count them,
// because it is always followed by a rewrite if a record is dropped.
func (h *preparer) countReturned(o *batch.Options) {
	keep := o.Map
	o.Map = func(r *batch.Record) (batch.Verdict, error) {
		verdict, err := keep(r)
		if verdict == batch.Drop && h.plan.Returned(r) {
			h.returned++
		}
		return verdict, err
	}
}

func (h *preparer) rewrite(es []entry, o batch.Options) error {
	o.MaxOutput = h.output.allowance(h.queued)
	if o.MaxOutput == 0 {
		return errPostponed
	}
	h.batches = h.batches[:0]
	for i := range es {
		h.batches = append(h.batches, es[i].batch)
	}
	if slices.ContainsFunc(h.batches, batch.Batch.HidesOffsets) {
		h.detectCompaction(&o)
	}
	if h.plan.Returned != nil {
		h.countReturned(&o)
	}

	pieces, err := h.rewriter.Rewrite(h.batches, o)
	if err != nil {
		return err
	}
	last := &es[len(es)-1]
	fetched := es[0].fetched
	from := 0
	if len(pieces) == 0 {
		h.skip(es[0].first, last)
	}
	done := last.next // all records before this source offset have been re-encoded
	if len(pieces) > 0 {
		done = min(done, pieces[len(pieces)-1].Next)
	}
	for i, piece := range pieces {
		for es[from].next <= piece.Last() && from < len(es)-1 {
			from++ // the last record of this output batch comes from a later source batch
		}
		item := entry{
			batch:   piece.Batch,
			first:   piece.First,
			next:    piece.Next,
			epoch:   es[from].epoch,
			fetched: fetched,
			charged: int64(piece.Size()),
			runs:    piece.Runs,
		}
		item.next = min(item.next, es[from].next) // the leader epoch of the offsets between two source batches is unknown
		if h.keepHoles {
			// The checkpoint must not pass a hole with the acknowledgement of the batch before it.
			item.next = piece.Last() + 1
		} else if i == len(pieces)-1 && done == last.next {
			item.next = last.next
			item.epoch = last.epoch
		}
		item.merged = len(es) > 1
		h.output.rewritten.Force(item.charged)
		h.queued += item.charged
		h.ready(item)
	}

	if next := h.out[len(h.out)-1].next; next < done && done == last.next {
		h.skip(next, last)
	}
	for i := range es {
		if es[i].next > done {
			es[i].first = max(es[i].first, done)
			return errPostponed
		}
		release(&es[i], h.output.rewritten)
	}
	return nil
}

// A re-encoded batch can be hundreds of times larger than its input: the target may need another codec, a transform may
// add headers, and a split batch compresses less well. The fetcher has reserved memory for the input only. A lane
// therefore stops re-encoding, in the middle of a batch if necessary, while too much of its output is unacknowledged.
// The stream's periodic timer resumes the work later.

const (
	laneOutputDivisor = 4 // one partition's prepared batches may use 1/N of the memory budget
	overdraftDivisor  = 8 // re-encoded batches may exceed the memory budget by 1/N
)

// outputBudget tracks the memory of the re-encoded batches of all partitions. That memory is also charged to the
// route's memory budget, so fetching pauses while those batches fill it.
type outputBudget struct {
	buffers, rewritten *slab.Budget
	streams            int64
}

func newOutputBudget(buffers *slab.Budget, streams int) outputBudget {
	return outputBudget{buffers: buffers, rewritten: buffers.Part(), streams: int64(streams)}
}

// allowance returns how many bytes of output may be re-encoded next for a partition whose prepared batches use
// laneBytes. Zero means that the partition must wait.
//
// To avoid a deadlock, a partition waits only for the memory of prepared batches, which is freed when the target
// acknowledges them. It never waits for the memory of fetched input, because only re-encoding frees that input.
func (o outputBudget) allowance(laneBytes int64) int {
	size := o.buffers.Max()
	overdraft := size / overdraftDivisor
	if laneBytes >= size/laneOutputDivisor || o.rewritten.Used() > overdraft && o.buffers.Used() > size+overdraft {
		return 0
	}
	// Each stream gets an equal share of the memory, because all streams may be re-encoding at the same time.
	return int(max(overdraft/o.streams, 1))
}

// errPostponed means that re-encoding stopped for lack of memory before all fetched batches were processed.
var errPostponed = errors.New("waiting for the target to acknowledge earlier rewritten batches before rewriting more")

// resumeRewrite schedules the batches whose re-encoding was postponed for lack of memory.
func (l *Lane) resumeRewrite() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.closingLocked() {
		l.scheduleLocked()
	}
}

// decodeError returns the error with which the lane halts at a batch that cannot be decoded.
func decodeError(err error) *route.PartitionError {
	if tooLarge := new(batch.TooLargeError); errors.As(err, &tooLarge) {
		return &route.PartitionError{Class: route.Corrupt, Code: "MEMORY_LIMIT", Err: err}
	}
	return &route.PartitionError{Class: route.Corrupt, Code: "CORRUPT_MESSAGE", Err: err}
}

// Codecs lists the compression codecs that a target accepts. Other batches are recompressed with the first codec. An
// empty list accepts all codecs.
type Codecs []batch.Codec

func (c Codecs) accepts(codec batch.Codec) bool { return len(c) == 0 || slices.Contains(c, codec) }

// substitute returns the codec for re-encoding batches, or nil if the target accepts the codec of each of them.
func (c Codecs) substitute(es []entry) *batch.Codec {
	for i := range es {
		if !c.accepts(es[i].batch.Codec()) {
			return &c[0]
		}
	}
	return nil
}

// WithoutZstd returns the codecs for a target whose Produce version does not support zstd (KIP-110).
func (c Codecs) WithoutZstd() Codecs {
	rest := slices.DeleteFunc(slices.Clone(c), func(codec batch.Codec) bool { return codec == batch.Zstd })
	if len(rest) == 0 {
		return Codecs{batch.Lz4, batch.None, batch.Gzip, batch.Snappy}
	}
	return rest
}
