package lifecycle

import (
	"encoding/binary"
	"hash/crc32"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Attributes of a record batch.
const (
	codecBits        = 0x07
	appendTimeBit    = 0x08
	transactionalBit = 0x10
	controlBit       = 0x20
	deleteHorizonBit = 0x40
)

// partitionLog is a partition of an embedded cluster.
type partitionLog struct {
	batches      []kmsg.RecordBatch
	start, end   int64
	epochStarts  []int64 // the first offset of each leader epoch
	offline      bool
	delayedUntil time.Time // see cluster.delayWrites

	// These are derived from the batches, so they follow a truncation. A broker keeps the state of a producer whose
	// batches were deleted, so the log keeps the batches below its start offset.
	producers map[int64]producerState
	aborted   []abortedTransaction

	replicas        int  // only reported
	appendTime      bool // message.timestamp.type is LogAppendTime
	sizeLimit       int  // max.message.bytes, or 0 if the topic does not set it
	deleteRetention time.Duration
}

// producerState is what a partition knows about a producer (KIP-664).
type producerState = kmsg.DescribeProducersResponseTopicPartitionActiveProducer

type abortedTransaction struct{ producer, first, marker int64 }

func newPartitionLog(replicas int) *partitionLog {
	return &partitionLog{epochStarts: []int64{0}, producers: map[int64]producerState{}, replicas: replicas}
}

func nextOffset(b *kmsg.RecordBatch) int64 { return b.FirstOffset + int64(b.LastOffsetDelta) + 1 }

func (l *partitionLog) epoch() int32 { return int32(len(l.epochStarts) - 1) }

// endOfEpoch returns the offset at which a leader epoch ended (KIP-101).
func (l *partitionLog) endOfEpoch(epoch int32) int64 {
	if epoch >= l.epoch() {
		return l.end
	}
	return l.epochStarts[epoch+1]
}

// elect starts a leader epoch on a replica that lacks the given number of batches.
func (l *partitionLog) elect(lost int) {
	for ; lost > 0 && len(l.batches) > 0; lost-- {
		l.batches = l.batches[:len(l.batches)-1]
		l.end = l.start
		if len(l.batches) > 0 { // compaction may have removed the batches before the lost one
			l.end = max(l.start, nextOffset(&l.batches[len(l.batches)-1]))
		}
	}
	for i := range l.epochStarts {
		l.epochStarts[i] = min(l.epochStarts[i], l.end)
	}
	l.epochStarts = append(l.epochStarts, l.end)
	l.replay()
}

// replay derives the producers and the aborted transactions again, after batches were removed.
func (l *partitionLog) replay() {
	clear(l.producers)
	l.aborted = nil
	for i := range l.batches {
		l.track(&l.batches[i])
	}
}

// track updates the state of the producer of a batch.
func (l *partitionLog) track(b *kmsg.RecordBatch) {
	if b.ProducerID < 0 {
		return
	}
	p, known := l.producers[b.ProducerID]
	if !known {
		p = producerState{ProducerID: b.ProducerID, LastSequence: -1, CoordinatorEpoch: -1, CurrentTxnStartOffset: -1}
	}
	if p.ProducerEpoch != int32(b.ProducerEpoch) {
		p.LastSequence = -1
	}
	p.ProducerEpoch = int32(b.ProducerEpoch)
	p.LastTimestamp = b.MaxTimestamp

	if b.Attributes&controlBit != 0 {
		if p.CurrentTxnStartOffset >= 0 && isAbortMarker(b) {
			l.aborted = append(l.aborted, abortedTransaction{b.ProducerID, p.CurrentTxnStartOffset, b.FirstOffset})
		}
		p.CurrentTxnStartOffset = -1
		// The value of a marker ends with the coordinator epoch, and no header follows.
		p.CoordinatorEpoch = int32(binary.BigEndian.Uint32(b.Records[len(b.Records)-5:]))
	} else {
		p.LastSequence = b.FirstSequence + b.LastOffsetDelta
		if b.Attributes&transactionalBit != 0 && p.CurrentTxnStartOffset < 0 {
			p.CurrentTxnStartOffset = b.FirstOffset
		}
	}
	l.producers[b.ProducerID] = p
}

func (l *partitionLog) lastStable() int64 {
	stable := l.end
	for _, p := range l.producers {
		if p.CurrentTxnStartOffset >= 0 {
			stable = max(l.start, min(stable, p.CurrentTxnStartOffset))
		}
	}
	return stable
}

// abortedFrom returns the aborted transactions that end at or after an offset.
func (l *partitionLog) abortedFrom(offset int64) (all []kmsg.FetchResponseTopicPartitionAbortedTransaction) {
	for _, tx := range l.aborted {
		if tx.marker >= offset {
			all = append(all, kmsg.FetchResponseTopicPartitionAbortedTransaction{ProducerID: tx.producer, FirstOffset: tx.first})
		}
	}
	return all
}

// decompressor closes each zstd decoder itself. franz-go closes them in a finalizer, which crashes the process if the decoder
// belongs to a synctest bubble. The fillers of route.preserve_offsets use zstd.
type decompressor struct{}

func (decompressor) Decompress(compressed []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if codec != kgo.CodecZstd {
		return kgo.DefaultDecompressor().Decompress(compressed, codec)
	}
	decoder, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1))
	if err != nil {
		return nil, err
	}
	defer decoder.Close()
	return decoder.DecodeAll(compressed, nil)
}

// batchRecords returns no records for a corrupt batch.
func batchRecords(b kmsg.RecordBatch) []kmsg.Record {
	b.Records, _ = decompressor{}.Decompress(b.Records, kgo.CompressionCodecType(b.Attributes&codecBits))
	b.Attributes &^= codecBits
	records, _ := kfake.BatchRecords(b)
	return records
}

func isAbortMarker(b *kmsg.RecordBatch) bool {
	records := batchRecords(*b)
	return records[0].Key[3] == 0
}

// append checks the epoch and the sequence of a batch as a broker does, and returns its offset or an error code.
func (l *partitionLog) append(b kmsg.RecordBatch) (offset int64, code int16) {
	p, known := l.producers[b.ProducerID]
	if known && int32(b.ProducerEpoch) < p.ProducerEpoch {
		return -1, kerr.InvalidProducerEpoch.Code
	}
	if known && b.Attributes&controlBit == 0 {
		if offset, duplicate := l.findRecent(&b); duplicate {
			return offset, 0
		}
		if int32(b.ProducerEpoch) > p.ProducerEpoch {
			p.LastSequence = -1
		}
		if b.FirstSequence != p.LastSequence+1 {
			return -1, kerr.OutOfOrderSequenceNumber.Code
		}
	}
	b.FirstOffset, b.PartitionLeaderEpoch = l.end, l.epoch()
	l.batches, l.end = append(l.batches, b), nextOffset(&b)
	l.track(&b)
	return b.FirstOffset, 0
}

// findRecent looks for a batch among the last five batches of its producer.
func (l *partitionLog) findRecent(b *kmsg.RecordBatch) (offset int64, found bool) {
	for i, recent := len(l.batches)-1, 0; i >= 0 && recent < 5; i-- {
		if old := &l.batches[i]; old.ProducerID == b.ProducerID && old.ProducerEpoch == b.ProducerEpoch {
			recent++
			if old.FirstSequence == b.FirstSequence && old.LastOffsetDelta == b.LastOffsetDelta {
				return old.FirstOffset, true
			}
		}
	}
	return 0, false
}

// appendMarker ends the transaction of a producer, and fences its older epochs.
func (l *partitionLog) appendMarker(producer int64, epoch int16, coordinatorEpoch int32, commit bool) (code int16) {
	if p, known := l.producers[producer]; known && int32(epoch) >= p.ProducerEpoch && coordinatorEpoch < p.CoordinatorEpoch {
		return kerr.TransactionCoordinatorFenced.Code
	}
	marker := kmsg.Record{Key: make([]byte, 4), Value: binary.BigEndian.AppendUint32(make([]byte, 2), uint32(coordinatorEpoch))}
	if commit {
		marker.Key[3] = 1
	}
	marker.Length = int32(len(marker.AppendTo(nil)) - 1)
	now := time.Now().UnixMilli()
	_, code = l.append(withRecords(kmsg.RecordBatch{
		Magic: 2, Attributes: transactionalBit | controlBit, ProducerID: producer, ProducerEpoch: epoch, FirstSequence: -1,
		FirstTimestamp: now, MaxTimestamp: now,
	}, []kmsg.Record{marker}))
	return code
}

// withRecords returns the batch with other records, without compression.
func withRecords(b kmsg.RecordBatch, records []kmsg.Record) kmsg.RecordBatch {
	const lengthEnd, crcEnd = 12, 21
	b.Attributes &^= codecBits
	b.NumRecords = int32(len(records))
	b.Records = nil
	for _, r := range records {
		b.Records = r.AppendTo(b.Records)
	}
	raw := b.AppendTo(nil)
	b.Length, b.CRC = int32(len(raw)-lengthEnd), int32(crc32.Checksum(raw[crcEnd:], crc32.MakeTable(crc32.Castagnoli)))
	return b
}

// withAppendTime returns the batch as a topic with LogAppendTime stores it.
func withAppendTime(b kmsg.RecordBatch) kmsg.RecordBatch {
	records := batchRecords(b)
	b.Attributes |= appendTimeBit
	b.MaxTimestamp = time.Now().UnixMilli()
	return withRecords(b, records)
}

// offsetAt returns the first record that has at least the given timestamp, or -1.
func (l *partitionLog) offsetAt(timestamp int64) (offset, found int64) {
	for _, b := range l.batches {
		records := batchRecords(b)
		for _, r := range records {
			offset = b.FirstOffset + int64(r.OffsetDelta)
			found = b.FirstTimestamp + r.TimestampDelta64
			if b.Attributes&appendTimeBit != 0 {
				found = b.MaxTimestamp
			}
			if offset >= l.start && found >= timestamp {
				return offset, found
			}
		}
	}
	return -1, -1
}

// withoutLastBatches returns the length of a segment file without its last batches.
func withoutLastBatches(segment []byte, lost int) int {
	ends := []int{0}
	for at := 0; at+12 <= len(segment); ends = append(ends, at) {
		at += 12 + int(binary.BigEndian.Uint32(segment[at+8:]))
	}
	return ends[max(0, len(ends)-1-lost)]
}
