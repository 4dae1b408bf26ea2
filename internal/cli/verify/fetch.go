package verify

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/route"
)

const (
	// noEnd is the end offset for reading a partition that may still grow.
	noEnd = math.MaxInt64
	// readTimeout limits the wait for records that are known to exist. side.idle limits the wait for records that the
	// mirror may not have written yet.
	readTimeout = time.Minute

	fetchByName  = 12 // the last version of the Fetch request that identifies topics by name (KIP-516)
	fetchBytes   = 4 << 20
	fetchWait    = 500 * time.Millisecond
	fetchBackoff = 250 * time.Millisecond
	// maxDecompressed limits the bytes that are decompressed from one fetch response. The remaining batches are fetched
	// again by the next request.
	maxDecompressed = 64 << 20
	// emptyFetches is the maximum number of empty fetch responses from a compacted log. After that many, the reader
	// assumes that the log cleaner has removed the remaining records.
	emptyFetches = 3
)

var (
	// errIdle means that no record arrived before the timeout.
	errIdle      = errors.New("timed out waiting for records")
	errFetchFull = errors.New("fetch response is too large to decompress at once")
)

// partitionReader reads one partition in order.
//
// The reader sends its own Fetch requests and uses kgo only to decode the responses. The kgo consumer does not expose
// three things that a comparison needs: the fetch position after batches without visible records, the holes that
// compaction leaves, and the timestamp of a compressed message in message format 1.
type partitionReader struct {
	side      *side
	at        route.Partition
	compacted bool
	gaps      []gap // the known gaps that the reader has not passed

	leader *kgo.Broker // nil until the leader has been looked up
	next   int64       // the offset of the next fetch
	end    int64       // the end offset in the last response
	buffer []*kgo.Record

	cleaned bool  // the log cleaner has removed records from the range that was read
	bytes   int64 // the size on disk of the offset range that was read
}

func (s *side) read(p route.Partition, from int64, gaps ...gap) *partitionReader {
	return &partitionReader{side: s, at: p, next: from, gaps: gaps}
}

// peek returns the next data record without consuming it. It returns io.EOF at the given end offset, and errIdle if no
// record arrives in time. Without an end offset (noEnd), it waits for the cluster's idle timeout.
func (r *partitionReader) peek(ctx context.Context, end int64) (*kgo.Record, error) {
	for len(r.buffer) == 0 && r.next < end {
		timeout := readTimeout
		if end == noEnd {
			timeout = r.side.idle
		}
		if err := r.poll(ctx, timeout); err != nil {
			return nil, err
		}
	}
	if len(r.buffer) == 0 || r.buffer[0].Offset >= end {
		return nil, io.EOF
	}
	return r.buffer[0], nil
}

// skip consumes the record that peek has returned.
func (r *partitionReader) skip() { r.buffer = r.buffer[1:] }

// record is like peek, but consumes the record.
func (r *partitionReader) record(ctx context.Context, end int64) (*kgo.Record, error) {
	rec, err := r.peek(ctx, end)
	if err == nil {
		r.skip()
	}
	return rec, err
}

// each calls the visit function for every remaining record before the given end offset. The log must already have
// reached that offset.
func (r *partitionReader) each(ctx context.Context, end int64, visit func(*kgo.Record) error) error {
	for {
		rec, err := r.record(ctx, end)
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case errors.Is(err, errIdle):
			return r.stalled(end)
		case err != nil:
			return err
		}
		if err = visit(rec); err != nil {
			return err
		}
	}
}

func (r *partitionReader) stalled(end int64) error {
	return fmt.Errorf("timed out reading %s on the %s: received no records from offset %d, although the log ends at %d",
		r.at, r.side.name, r.next, end)
}

// poll fetches until the position advances. It retries retriable errors, so that a slow cluster is not mistaken for a
// missing record.
func (r *partitionReader) poll(ctx context.Context, timeout time.Duration) error {
	limited, cancel := context.WithTimeout(ctx, timeout+readTimeout)
	defer cancel()
	start := time.Now()
	from := r.next
	empty := 0
	for {
		fetched, err := r.fetch(limited)
		if err != nil {
			if !retriableFetch(err) || limited.Err() != nil {
				return r.explain(err)
			}
			r.leader = nil
			if !backoff.Sleep(limited, fetchBackoff) {
				return r.explain(err)
			}
			continue
		}
		if err = r.decode(fetched); err != nil {
			return r.explain(err)
		}

		waited := time.Since(start)
		switch {
		case r.next > from:
			return nil
		case r.end <= r.next && waited >= timeout, waited >= max(timeout, readTimeout):
			return errIdle
		case r.end > r.next && r.compacted && len(fetched.RecordBatches) == 0:
			// Old brokers do not keep an empty batch when the log cleaner removes all records of an offset range, even
			// at the end of the log.
			empty++
			if empty == emptyFetches {
				r.next = r.end
				return nil
			}
		}
	}
}

// retriableFetch reports whether err is a retriable Kafka error or a connection error.
func retriableFetch(err error) bool {
	if code, ok := errors.AsType[*kerr.Error](err); ok {
		return code.Retriable
	}
	return true
}

// errOutOfRange means that a log has lost records since its offsets were listed.
var errOutOfRange = errors.New("OFFSET_OUT_OF_RANGE")

func (r *partitionReader) explain(err error) error {
	if errors.Is(err, kerr.OffsetOutOfRange) {
		return fmt.Errorf("%s on the %s no longer has offset %d (%w): retention deleted it during the comparison, "+
			"or the log was truncated. "+
			"This does not mean that the copy is wrong. Run verify again with --from earliest; "+
			"if the error recurs, compare fewer --topics at once or temporarily increase the retention",
			r.at, r.side.name, r.next, errOutOfRange)
	}
	// The cause is not wrapped, because callers would mistake the io.EOF of a closed connection for the end of the
	// partition.
	return fmt.Errorf("failed to read %s on the %s at offset %d: %s", r.at, r.side.name, r.next, err.Error())
}

// fetch sends one Fetch request to the leader.
func (r *partitionReader) fetch(ctx context.Context) (*kmsg.FetchResponseTopicPartition, error) {
	if r.leader == nil {
		m, err := r.side.admin.Metadata(ctx, r.at.Topic)
		if err != nil {
			return nil, err
		}
		p, ok := m.Topics[r.at.Topic].Partitions[r.at.Partition]
		if !ok || p.Leader < 0 {
			return nil, errors.Join(m.Topics[r.at.Topic].Err, kerr.LeaderNotAvailable)
		}
		r.leader = r.side.client.Broker(int(p.Leader))
	}

	req := kmsg.NewPtrFetchRequest()
	part := kmsg.NewFetchRequestTopicPartition()
	req.MaxWaitMillis = int32(min(fetchWait, r.side.idle).Milliseconds())
	req.MinBytes = 1
	req.MaxBytes = fetchBytes
	if r.side.committed {
		req.IsolationLevel = 1
	}

	part.Partition = r.at.Partition
	part.FetchOffset = r.next
	part.PartitionMaxBytes = fetchBytes
	req.Topics = []kmsg.FetchRequestTopic{{Topic: r.at.Topic, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	resp, err := req.RequestWith(ctx, r.leader)
	if err != nil {
		return nil, err
	}
	if err = kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return nil, err
	}

	// A broker that enforces a quota sends an empty response (KIP-219).
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, kerr.ThrottlingQuotaExceeded
	}
	p := &resp.Topics[0].Partitions[0]
	return p, kerr.ErrorForCode(p.ErrorCode)
}

// decode fills the buffer from a response and advances the position.
func (r *partitionReader) decode(fetched *kmsg.FetchResponseTopicPartition) error {
	opts := kgo.ProcessFetchPartitionOpts{
		Offset:         r.next,
		Topic:          r.at.Topic,
		Partition:      r.at.Partition,
		IsolationLevel: kgo.ReadUncommitted(),
	}

	r.end = fetched.HighWatermark
	if r.side.committed && fetched.LastStableOffset >= 0 { // Kafka 0.10 has no last stable offset
		r.end = fetched.LastStableOffset
		opts.IsolationLevel = kgo.ReadCommitted()
	}
	decoded, next := kgo.ProcessFetchPartition(opts, fetched, &fetchDecompressor{codecs: r.side.codecs}, nil)
	if decoded.Err != nil && !errors.Is(decoded.Err, errFetchFull) {
		return decoded.Err
	}
	r.buffer = decoded.Records
	r.inspect(fetched.RecordBatches, next)
	r.next = next
	return nil
}

// inspect reads the headers of the batches that end before the given end offset. It detects holes left by the log
// cleaner, and sets the timestamps of format 0 and 1 records to the values that a Java consumer reports.
func (r *partitionReader) inspect(data []byte, end int64) {
	records := r.buffer
	from := r.next
	for {
		header, ok := readBatchHeader(data)
		if !ok || header.last >= end {
			return
		}
		data = data[header.size:]
		if header.last < from {
			continue
		}

		n := 0
		for ; n < len(records) && records[n].Offset <= header.last; n++ {
			if header.overridesTime {
				records[n].Timestamp = time.UnixMilli(header.timestamp)
			}
		}

		if header.legacy {
			header.first = from
			header.count = int64(n)
		}
		r.cleaned = r.cleaned || header.first > from || header.count <= header.last-header.first
		r.bytes += int64(header.size)
		records = records[n:]
		from = header.last + 1
	}
}

// batchHeader describes a record batch, or a message of format 0 or 1.
type batchHeader struct {
	size               int
	first, last, count int64 // for a message of format 0 or 1, only the last offset is known
	legacy             bool
	// overridesTime means that timestamp applies to all records: format 0 has no timestamp (-1), and a message of
	// format 1 with LogAppendTime overrides the timestamps of the messages compressed inside it (KIP-32).
	overridesTime bool
	timestamp     int64
}

// readBatchHeader returns false if data does not start with a complete batch.
func readBatchHeader(data []byte) (header batchHeader, ok bool) {
	const lengthAt, prefix, magicAt, logAppendTime = 8, 12, 16, 0x08
	if len(data) <= magicAt {
		return header, false
	}
	header.size = prefix + int(binary.BigEndian.Uint32(data[lengthAt:]))
	if header.size > len(data) {
		return header, false
	}

	switch data[magicAt] {
	case 0:
		var m kmsg.MessageV0
		err := m.ReadFrom(data[:header.size])
		return batchHeader{
			size:          header.size,
			last:          m.Offset,
			legacy:        true,
			overridesTime: true,
			timestamp:     -1,
		}, err == nil
	case 1:
		var m kmsg.MessageV1
		err := m.ReadFrom(data[:header.size])
		return batchHeader{
			size:          header.size,
			last:          m.Offset,
			legacy:        true,
			overridesTime: m.Attributes&logAppendTime != 0,
			timestamp:     m.Timestamp,
		}, err == nil
	default:
		var b kmsg.RecordBatch
		err := b.ReadFrom(data[:header.size])
		return batchHeader{
			size:  header.size,
			first: b.FirstOffset,
			last:  b.FirstOffset + int64(b.LastOffsetDelta),
			count: int64(b.NumRecords),
		}, err == nil
	}
}

// fetchDecompressor decompresses the batches of one fetch response, up to about maxDecompressed bytes.
type fetchDecompressor struct {
	codecs kgo.Decompressor
	total  int
}

// Decompress implements kgo.Decompressor.
func (d *fetchDecompressor) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if d.total > maxDecompressed {
		return nil, errFetchFull
	}
	if codec == kgo.CodecLz4 {
		src = repairLz4Header(src)
	}
	out, err := d.codecs.Decompress(src, codec)
	d.total += len(out)
	return out, err
}

// repairLz4Header corrects the header checksum of an lz4 frame. Message format 0 computes that byte incorrectly
// (KAFKA-3160). Ignoring the checksum is safe, because the message's CRC also covers the frame.
func repairLz4Header(frame []byte) []byte {
	const flagsAt, contentSizeFlag = 4, 0x08
	at := flagsAt + 2
	if len(frame) > flagsAt && frame[flagsAt]&contentSizeFlag != 0 {
		at += 8
	}
	if valid, _ := lz4.ValidFrameHeader(frame); valid || len(frame) <= at {
		return frame
	}
	repaired := bytes.Clone(frame)
	for checksum := range 256 {
		repaired[at] = byte(checksum)
		if valid, _ := lz4.ValidFrameHeader(repaired); valid {
			return repaired
		}
	}
	return frame
}
