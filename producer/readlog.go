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
	appendTime  bool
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
func (f *scanState) fill(result *offsets.QueryResult) {
	result.Read = true
	result.FromLogOnly = !result.Known
	result.Replaced = f.replaced
	result.OtherRecords = f.others
	for _, r := range f.markers { // the last fetch can pass the listed high watermark
		result.Markers = result.Markers.With(route.Range{From: r.From, To: min(r.To, result.End)})
	}

	if !f.known {
		return
	}
	if result.FromLogOnly {
		result.Known = true
		result.Epoch = f.epoch
		result.Last = f.last
		result.Timestamp = f.timestamp
	}
	if result.Epoch == f.epoch && result.Last == f.last {
		result.First = f.first
		result.LastRecord = f.mark
		result.After = f.after
		result.Stored = f.stored
		result.TimestampsVary = f.timestampsVary
		result.LogAppendTime = f.appendTime
	}
}

// readLogs scans logs on one broker concurrently, each for a limited time, and completes their queries.
func (p *Producer) readLogs(
	ctx context.Context, from *link, logs []logQuery, start func(route.Partition) (route.Offset, error),
) {
	var wg sync.WaitGroup
	for _, query := range logs {
		wg.Go(func() {
			select {
			case from.reads <- struct{}{}:
				defer func() { <-from.reads }()
			case <-ctx.Done():
			}
			first, err := start(query.slot.target)
			if err != nil {
				query.complete(query.result, classifyScanError(err))
				return
			}
			if err := p.readLog(ctx, &query, first); err != nil {
				query.complete(query.result, classifyScanError(err))
				return
			}
			query.complete(query.result, nil)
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
	if q.slot.read == nil {
		q.slot.read = &scanState{}
	}
	f := q.slot.read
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
		q.slot.read = nil // an idle partition must not keep the list
	}
	return nil
}

// continueScan reads until the high watermark or the time limit.
func (p *Producer) continueScan(ctx context.Context, query *logQuery, scan *scanState) error {
	ends := time.Now().Add(p.scanLimit)
	conn, err := p.dial(ctx, query.leader)
	if err != nil {
		return err
	}
	defer conn.Close()
	r := &logReader{
		conn:   conn,
		target: query.slot.target,
		pool:   slab.NewPool(slab.NewBudget(readLogBytes), readLogBytes),
		state:  scan,
	}
	for scan.at < query.result.End {
		fetching, cancel := context.WithTimeout(ctx, p.cfg.RequestTimeout)
		next, err := r.read(fetching, scan.at)
		cancel()
		if err != nil {
			return err
		}
		if next == scan.at {
			return &incompleteScanError{at: scan.at, end: query.result.End, short: true}
		}
		scan.at = next
		if scan.at < query.result.End && (query.slot.detached.Load() || time.Now().After(ends)) {
			return &incompleteScanError{at: scan.at, end: query.result.End}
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
		current, rest, err := batch.Next(records)
		if errors.Is(err, io.EOF) || errors.Is(err, batch.ErrTruncated) {
			return at, nil
		}
		if err != nil {
			return at, err
		}
		records = rest
		at = current.NextOffset()
		state := r.state
		of := &r.state.key
		switch {
		// A marker counts only in a higher epoch. It is a fence, which outlasts the broker's producer state.
		case current.Magic() >= 2 && current.ProducerID() == of.ProducerID &&
			(current.ProducerEpoch() > of.ProducerEpoch || current.ProducerEpoch() == of.ProducerEpoch && !current.Control()):
			r.note(current)
		case current.Control() && (of.Markers || current.ProducerID() == offsets.MarkerID(of.ProducerID)): // a checkpoint can follow a marker
			if len(state.markers) < maxMarkerRanges {
				state.markers = state.markers.With(route.Range{From: current.BaseOffset(), To: at})
			}
		case current.BaseOffset() <= of.From && of.From < at:
			state.replaced = true
		default:
			state.others = true
		}
	}
}

// note remembers a batch as the latest batch with this partition's producer ID. It also stores the digest and timestamp
// of the batch's last record in scanState.mark. Both stay zero if compaction has removed that record or the batch
// cannot be decoded.
func (r *logReader) note(ours batch.Batch) {
	scan := r.state
	if !scan.known || scan.epoch != ours.ProducerEpoch() {
		scan.stored = offsets.Run{From: scan.key.Sequence}
		scan.timestampsVary = false
		scan.timestamp = ours.MaxTimestamp()
	}
	scan.timestampsVary = scan.timestampsVary || scan.timestamp != ours.MaxTimestamp()
	scan.known = true
	scan.epoch = ours.ProducerEpoch()
	scan.timestamp = ours.MaxTimestamp()
	scan.appendTime = ours.AppendTime()
	scan.mark = offsets.RecordMark{}
	scan.first = ours.BaseSequence()
	scan.last = offsets.Plus(ours.BaseSequence(), ours.LastOffsetDelta())
	scan.after = ours.NextOffset()
	_ = batch.Each(ours, func(rec *batch.Record) error {
		digest := rec.Digest()
		scan.stored.Add(offsets.Plus(scan.first, int32(rec.Offset-ours.BaseOffset())), digest)
		scan.timestampsVary = scan.timestampsVary || rec.Timestamp != scan.timestamp
		if rec.Offset == ours.NextOffset()-1 {
			scan.mark = offsets.RecordMark{Digest: digest, Timestamp: rec.Timestamp}
		}
		return nil
	})
}
