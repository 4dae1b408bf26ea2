package deadletter

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
)

// The headers that are appended to a record's own headers when it becomes a dead letter. Numbers are in decimal.
const (
	headerCluster   = "causeway.source.cluster"
	headerTopic     = "causeway.source.topic"
	headerPartition = "causeway.source.partition"
	headerOffset    = "causeway.source.offset"
	// headerTimestamp is the original timestamp in Unix milliseconds. The dead letter itself has the time at which it
	// was written, because the original timestamp may be the reason for the rejection.
	headerTimestamp = "causeway.source.timestamp"
	headerTarget    = "causeway.target.topic"
	headerNumber    = "causeway.target.partition"
	headerReason    = "causeway.reason"
)

// isDeadLetterHeader reports whether Make adds a header with this key.
func isDeadLetterHeader(key string) bool {
	switch key {
	case headerCluster, headerTopic, headerPartition, headerOffset, headerTimestamp, headerTarget, headerNumber, headerReason:
		return true
	}
	return false
}

// placeholder is replaced with the source topic in the name of a dead-letter topic.
const placeholder = "{topic}"

// Topic returns the dead-letter topic of a source topic, given the route's name pattern.
func Topic(pattern, source string) string { return strings.ReplaceAll(pattern, placeholder, source) }

// Origin describes where a dead letter came from and why it was rejected.
type Origin struct {
	Cluster string // the name of the source cluster
	Source  route.Partition
	Offset  route.Offset
	Target  route.Partition // the partition that rejected the record
	Reason  string
}

// Make returns a new batch with the dead letter for a record. The input batch must contain exactly one record.
func Make(record batch.Batch, from Origin) (batch.Batch, error) {
	return rewriteSingle(record, func(r *batch.Record) {
		r.Headers = append(slices.Clip(r.Headers),
			batch.Header{Key: headerCluster, Value: []byte(from.Cluster)},
			batch.Header{Key: headerTopic, Value: []byte(from.Source.Topic)},
			batch.Header{Key: headerPartition, Value: decimal(int64(from.Source.Partition))},
			batch.Header{Key: headerOffset, Value: decimal(int64(from.Offset))},
			batch.Header{Key: headerTimestamp, Value: decimal(r.Timestamp)},
			batch.Header{Key: headerTarget, Value: []byte(from.Target.Topic)},
			batch.Header{Key: headerNumber, Value: decimal(int64(from.Target.Partition))},
			batch.Header{Key: headerReason, Value: []byte(from.Reason)},
		)
		r.Timestamp = time.Now().UnixMilli()
	})
}

func decimal(n int64) []byte { return strconv.AppendInt(nil, n, 10) }

// rewriteSingle returns a modified copy of a batch that has one record.
func rewriteSingle(b batch.Batch, change func(*batch.Record)) (batch.Batch, error) {
	var w batch.Rewriter
	pieces, err := w.Rewrite([]batch.Batch{b}, batch.Options{Map: func(r *batch.Record) (batch.Verdict, error) {
		change(r)
		return batch.Changed, nil
	}})
	if err != nil {
		return nil, fmt.Errorf("rewrite a record: %w", err)
	}
	if len(pieces) != 1 {
		return nil, fmt.Errorf("rewriting one record produced %d batches, expected 1", len(pieces)) //nolint:err113 // only displayed
	}
	return pieces[0].Batch, nil
}

// letter holds the parsed headers of a dead letter.
type letter struct {
	source     string
	partition  int32        // the source partition
	offset     route.Offset // the source offset
	reason     string
	target     route.Partition
	timestamp  int64 // the original timestamp, in Unix milliseconds
	ownHeaders int   // the number of original headers
}

// parseLetter parses a record's headers. It returns false if the record is not a dead letter.
func parseLetter(r *batch.Record) (parsed letter, ok bool) {
	headers := map[string][]byte{}
	parsed.ownHeaders = len(r.Headers)
	for parsed.ownHeaders > 0 && isDeadLetterHeader(r.Headers[parsed.ownHeaders-1].Key) {
		h := r.Headers[parsed.ownHeaders-1]
		if _, again := headers[h.Key]; again { // the original record was itself a dead letter
			break
		}
		headers[h.Key] = h.Value
		parsed.ownHeaders--
	}

	valid := true
	number := func(key string, bits int) int64 {
		n, err := strconv.ParseInt(string(headers[key]), 10, bits)
		valid = valid && err == nil
		return n
	}

	parsed.source = string(headers[headerTopic])
	parsed.reason = string(headers[headerReason])
	parsed.timestamp = number(headerTimestamp, 64)
	parsed.partition = int32(number(headerPartition, 32))
	parsed.offset = route.Offset(number(headerOffset, 64))
	parsed.target = route.Partition{Topic: string(headers[headerTarget]), Partition: int32(number(headerNumber, 32))}
	return parsed, valid && parsed.target.Partition >= 0 && parsed.source != "" && parsed.target.Topic != ""
}

// Letter is a record that the target rejected. It has not been replayed yet. A field that holds an offset or a
// partition is -1 if the value is unknown.
type Letter struct {
	DeadLetterTopic     string    `json:"dead_letter_topic"`
	DeadLetterPartition int32     `json:"dead_letter_partition"`
	DeadLetterOffset    int64     `json:"dead_letter_offset"`
	Topic               string    `json:"topic"` // Topic, Partition and Offset refer to the source
	Partition           int32     `json:"partition"`
	Offset              int64     `json:"offset"`
	TargetTopic         string    `json:"target_topic"` // the topic that rejected the record
	TargetPartition     int32     `json:"target_partition"`
	Reason              string    `json:"reason"`
	Time                time.Time `json:"time"`      // when the dead letter was written
	Timestamp           time.Time `json:"timestamp"` // timestamp of the original record
	Bytes               int       `json:"bytes"`     // size of the key and value
}

// maxLetters limits the number of dead letters that List returns, because the result is held in memory.
const maxLetters = 100_000

// maxListText limits the bytes that List copies from record headers. Any producer of the dead-letter topic can write
// arbitrarily large headers.
const maxListText = 24 << 20

// List returns the dead letters of a source topic that have not been replayed, in offset order for each partition. It
// reads all of them and does not change the replay progress. It returns ErrNoTopic, a broker error, or an error if the
// list is too large.
func (q *Queue) List(ctx context.Context, source, topic string) (all []Letter, err error) {
	pass, err := q.newPass(ctx, source, topic)
	if err != nil {
		return nil, err
	}
	pass.readOnly = true
	text := 0
	pass.handle = func(_ context.Context, partition route.Partition, record batch.Piece) error {
		return batch.Each(record.Batch, func(decoded *batch.Record) error {
			parsed, ok := parseLetter(decoded)
			if !ok || parsed.source != source {
				return nil
			}
			if len(all) == maxLetters {
				return fmt.Errorf("cannot list more than %d dead letters", maxLetters) //nolint:err113 // only displayed
			}
			text += len(parsed.reason) + len(parsed.target.Topic)
			if text > maxListText {
				return fmt.Errorf("cannot list the dead letters: the total size of their rejection reasons exceeds %d bytes", maxListText) //nolint:err113 // only displayed
			}
			all = append(all, Letter{
				DeadLetterTopic:     partition.Topic,
				DeadLetterPartition: partition.Partition,
				DeadLetterOffset:    int64(record.First),
				Topic:               source,
				Partition:           parsed.partition,
				Offset:              int64(parsed.offset),
				TargetTopic:         parsed.target.Topic,
				TargetPartition:     parsed.target.Partition,
				Reason:              parsed.reason,
				Time:                time.UnixMilli(decoded.Timestamp).UTC(),
				Timestamp:           time.UnixMilli(parsed.timestamp).UTC(),
				Bytes:               len(decoded.Key) + len(decoded.Value),
			})
			return nil
		})
	}
	return all, pass.run(ctx)
}
