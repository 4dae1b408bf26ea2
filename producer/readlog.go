package producer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/slab"
	"github.com/causeway-mirror/causeway/offsets"
)

const (
	readLogBytes    = 1 << 20
	maxReads        = 4               // concurrent log scans per broker; they do not count toward the memory budget
	scanTimeLimit   = 5 * time.Second // time limit for one scan of a log; the next query continues the scan
	maxMarkerRanges = 1 << 16         // bounds the memory of a scan; a partition passes fewer holes between two commits
)

// logQuery is a producer state query that must be answered by scanning the target log. It also holds the partial
// result.
type logQuery struct {
	query
	result offsets.QueryResult
}

// scanState holds the progress and the findings of a scan of the target log for one producer ID. The next query
// continues where the last scan stopped. This is safe because records below the high watermark do not change while the
// leader stays the same.
type scanState struct {
	key      scanKey
	from, at route.Offset

	known       bool // a batch with the producer ID was found; the next fields describe the last such batch
	epoch       int16
	first, last int32 // the first and the last sequence number of that batch
	after       route.Offset
	timestamp   int64
	mark        offsets.RecordMark

	stored         offsets.Run // hash of this producer epoch's records, starting at the sequence number in the query
	timestampsVary bool        // the scanned records with this producer epoch have different timestamps

	replaced bool // another producer or an older epoch wrote the record at the scan's start offset
	others   bool // another producer or an older epoch wrote a later record
	markers  route.Ranges
}

// scanKey identifies a scan of the target log. The scan restarts if its key changes.
type scanKey struct {
	offsets.Query
	topic         route.TopicID
	leader, epoch int32
}

func (q query) scanKey() scanKey { return scanKey{q.Query, q.topic, q.leader, q.epoch} }

// fill adds the findings of the log scan to a query result. The producer state that the broker reported takes
// precedence, because the scan does not see records above the high watermark.
func (f *scanState) fill(h *offsets.QueryResult) {
	h.Read = true
	h.FromLogOnly = !h.Known
	h.Replaced = f.replaced
	h.OtherRecords = f.others
	for _, r := range f.markers { // the last fetch can pass the listed high watermark
		h.Markers = h.Markers.With(route.Range{From: r.From, To: min(r.To, h.End)})
	}
	if !f.known {
		return
	}
	if h.FromLogOnly {
		h.Known = true
		h.Epoch = f.epoch
		h.Last = f.last
		h.Timestamp = f.timestamp
	}
	if h.Epoch == f.epoch && h.Last == f.last {
		h.First = f.first
		h.LastRecord = f.mark
		h.After = f.after
		h.Stored = f.stored
		h.TimestampsVary = f.timestampsVary
	}
}

// readLogs scans logs on one broker concurrently, each for a limited time, and completes their queries.
func (p *Producer) readLogs(ctx context.Context, from *link, logs []logQuery, start func(route.Partition) (route.Offset, error)) {
	var wg sync.WaitGroup
	for _, r := range logs {
		wg.Go(func() {
			select {
			case from.reads <- struct{}{}:
				defer func() { <-from.reads }()
			case <-ctx.Done():
			}
			first, err := start(r.slot.target)
			if err != nil {
				r.complete(r.result, classifyScanError(err))
				return
			}
			if err := p.readLog(ctx, &r, first); err != nil {
				r.complete(r.result, classifyScanError(err))
				return
			}
			r.complete(r.result, nil)
		})
	}
	wg.Wait()
}

// classifyScanError is like classify, for the error of a log scan.
func classifyScanError(err error) *route.PartitionError {
	var incomplete *incompleteScanError
	if !errors.As(err, &incomplete) {
		return classify(err)
	}
	f := &route.PartitionError{Class: route.Busy, Code: "LOG_LONG", Err: err}
	if incomplete.short {
		f.Class = route.Ambiguous
		f.Code = "LOG_SHORT"
	}
	return f
}

// incompleteScanError reports that a scan stopped before the high watermark.
type incompleteScanError struct {
	at, end route.Offset
	short   bool // the broker returned no more data
}

func (e *incompleteScanError) Error() string {
	if e.short {
		return fmt.Sprintf("the target log ends at offset %d, expected %d", e.at, e.end)
	}
	return fmt.Sprintf("still scanning the target log, at offset %d of %d", e.at, e.end)
}

// readLog searches the batch headers in the target log for this partition's producer ID. It scans from the target
// offset in the checkpoint to the high watermark. The headers still contain the producer ID and sequence number after
// the broker's producer state has expired, so there is no need to compare record contents. If the scan reaches its time
// limit, the next query continues it.
func (p *Producer) readLog(ctx context.Context, q *logQuery, start route.Offset) error {
	f := &q.slot.read
	if f.key != q.scanKey() || f.at > q.result.End {
		*f = scanState{key: q.scanKey(), from: max(q.From, start)}
		f.at = f.from
	}
	f.at = max(f.at, start) // skip records that were deleted since the last scan
	q.result.Start = start
	if f.at < q.result.End {
		if err := p.continueScan(ctx, q, f); err != nil {
			return err
		}
	}
	f.fill(&q.result)
	if len(f.markers) > 0 {
		*f = scanState{} // an idle partition must not keep the list
	}
	return nil
}

// continueScan reads until the high watermark or the time limit.
func (p *Producer) continueScan(ctx context.Context, q *logQuery, f *scanState) error {
	ends := time.Now().Add(p.scanLimit)
	conn, err := p.dial(ctx, q.leader)
	if err != nil {
		return err
	}
	defer conn.Close()
	r := &logReader{
		conn:   conn,
		target: q.slot.target,
		pool:   slab.NewPool(slab.NewBudget(readLogBytes), readLogBytes),
		state:  f,
	}
	for f.at < q.result.End {
		fetching, cancel := context.WithTimeout(ctx, p.cfg.RequestTimeout)
		next, err := r.read(fetching, f.at)
		cancel()
		if err != nil {
			return err
		}
		if next == f.at {
			return &incompleteScanError{at: f.at, end: q.result.End, short: true}
		}
		f.at = next
		if f.at < q.result.End && (q.slot.detached.Load() || time.Now().After(ends)) {
			return &incompleteScanError{at: f.at, end: q.result.End}
		}
	}
	return nil
}

type logReader struct {
	conn   *wire.Conn
	target route.Partition
	pool   *slab.Pool
	state  *scanState
}

// read fetches once from offset at, scans the batches and returns the next offset.
func (r *logReader) read(ctx context.Context, at route.Offset) (route.Offset, error) {
	a, s, err := r.conn.FetchOne(ctx, wire.SingleFetch{Partition: r.target, At: at, Pool: r.pool, Bytes: readLogBytes})
	if err != nil {
		return at, err
	}
	defer s.Release()
	return r.scan(a.RecordBatches, at)
}

func (r *logReader) scan(records []byte, at route.Offset) (route.Offset, error) {
	for {
		b, rest, err := batch.Next(records)
		if errors.Is(err, io.EOF) || errors.Is(err, batch.ErrTruncated) {
			return at, nil
		}
		if err != nil {
			return at, err
		}
		records = rest
		at = b.NextOffset()
		f := r.state
		of := &r.state.key
		switch {
		// A marker counts only in a higher epoch. It is the fence of a cutover, which outlasts the broker's producer state.
		case b.Magic() >= 2 && b.ProducerID() == of.ProducerID && (b.ProducerEpoch() > of.ProducerEpoch || b.ProducerEpoch() == of.ProducerEpoch && !b.Control()):
			r.note(b)
		case b.Control() && (of.Markers || b.ProducerID() == offsets.MarkerID(of.ProducerID)): // a checkpoint can follow a marker
			if len(f.markers) < maxMarkerRanges {
				f.markers = f.markers.With(route.Range{From: b.BaseOffset(), To: at})
			}
		case b.BaseOffset() <= of.From && of.From < at:
			f.replaced = true
		default:
			f.others = true
		}
	}
}

// note remembers a batch as the latest batch with this partition's producer ID. It also stores the digest and timestamp
// of the batch's last record in scanState.mark. Both stay zero if compaction has removed that record or the batch
// cannot be decoded.
func (r *logReader) note(ours batch.Batch) {
	f := r.state
	if !f.known || f.epoch != ours.ProducerEpoch() {
		f.stored = offsets.Run{From: f.key.Sequence}
		f.timestampsVary = false
		f.timestamp = ours.MaxTimestamp()
	}
	f.timestampsVary = f.timestampsVary || f.timestamp != ours.MaxTimestamp()
	f.known = true
	f.epoch = ours.ProducerEpoch()
	f.timestamp = ours.MaxTimestamp()
	f.mark = offsets.RecordMark{}
	f.first = ours.BaseSequence()
	f.last = offsets.Plus(ours.BaseSequence(), ours.LastOffsetDelta())
	f.after = ours.NextOffset()
	_ = batch.Each(ours, func(rec *batch.Record) error {
		digest := rec.Digest()
		f.stored.Add(offsets.Plus(f.first, int32(rec.Offset-ours.BaseOffset())), digest)
		f.timestampsVary = f.timestampsVary || rec.Timestamp != f.timestamp
		if rec.Offset == ours.NextOffset()-1 {
			f.mark = offsets.RecordMark{Digest: digest, Timestamp: rec.Timestamp}
		}
		return nil
	})
}
