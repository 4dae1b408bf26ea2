package verify

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/maphash"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
)

// appendTime is kgo's timestamp type for LogAppendTime, where the broker sets the timestamp.
const appendTime = 1

// difference describes the first difference between source record a and target record b, or returns "" if they are
// equal. Timestamps are ignored if the target uses LogAppendTime, because the target broker then replaces them.
func difference(a, b *kgo.Record) string {
	switch {
	case !same(a.Key, b.Key):
		return "key differs: source " + show(a.Key) + ", target " + show(b.Key)
	case !same(a.Value, b.Value):
		return "value differs: source " + show(a.Value) + ", target " + show(b.Value)
	case !a.Timestamp.Equal(b.Timestamp) && b.Attrs.TimestampType() != appendTime:
		return "timestamp differs: source " + stamp(a.Timestamp) + ", target " + stamp(b.Timestamp)
	case len(a.Headers) != len(b.Headers):
		return fmt.Sprintf("number of headers differs: source %d, target %d", len(a.Headers), len(b.Headers))
	}
	for i, h := range a.Headers { // header order matters, and a key can occur more than once
		if g := b.Headers[i]; h.Key != g.Key || !same(h.Value, g.Value) {
			return fmt.Sprintf("header %d differs: source %q=%s, target %q=%s",
				i, h.Key, show(h.Value), g.Key, show(g.Value))
		}
	}
	return ""
}

// same compares two fields and distinguishes null from empty, because an empty value is not a tombstone.
func same(a, b []byte) bool { return (a == nil) == (b == nil) && bytes.Equal(a, b) }

// digest returns a hash of a record's value and headers.
func digest(seed maphash.Seed, rec *kgo.Record) uint64 {
	var hash maphash.Hash
	hash.SetSeed(seed)
	field := func(b []byte) {
		size := len(b) + 1
		if b == nil {
			size = 0
		}
		_, _ = hash.Write(binary.AppendUvarint(nil, uint64(size)))
		_, _ = hash.Write(b)
	}
	field(rec.Value)
	for _, header := range rec.Headers {
		field([]byte(header.Key))
		field(header.Value)
	}
	return hash.Sum64()
}

// show quotes a field for a message, truncated to 64 bytes.
func show(b []byte) string {
	const maxBytes = 64
	switch {
	case b == nil:
		return "null"
	case len(b) > maxBytes:
		return strconv.Quote(string(b[:maxBytes])) + fmt.Sprintf("… (%d bytes)", len(b))
	default:
		return strconv.Quote(string(b))
	}
}

func stamp(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z07:00") }

// applyFilter runs the route's filter and transform on a source record. It returns the record that the target must
// have, or keep == false if the record is dropped.
func applyFilter(
	record *kgo.Record, filter func(*batch.Record) (batch.Verdict, error),
) (expected *kgo.Record, keep bool, err error) {
	if filter == nil {
		return record, true, nil
	}
	in := &batch.Record{
		Offset:    route.Offset(record.Offset),
		Timestamp: record.Timestamp.UnixMilli(),
		Key:       record.Key,
		Value:     record.Value,
	}

	for _, h := range record.Headers {
		in.Headers = append(in.Headers, batch.Header{Key: h.Key, Value: h.Value})
	}
	decision, err := filter(in)
	if err != nil || decision == batch.Drop {
		return nil, false, err
	}

	out := *record
	out.Key = in.Key
	out.Value = in.Value
	out.Headers = nil
	// Convert only a modified timestamp, because kgo cannot represent every timestamp exactly.
	if in.Timestamp != record.Timestamp.UnixMilli() {
		out.Timestamp = time.UnixMilli(in.Timestamp)
	}
	for _, h := range in.Headers {
		out.Headers = append(out.Headers, kgo.RecordHeader{Key: h.Key, Value: h.Value})
	}
	return &out, true, nil
}
