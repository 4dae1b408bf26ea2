package kafkatest

import (
	"context"
	"crypto/rand"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// CompactedLog describes a partition from which the log cleaner has removed records.
type CompactedLog struct {
	Topic      string // has cleanup.policy=compact, and the defaults for all other configs
	Partition  int32
	Offsets    int64                   // the log end offset
	Live       func(offset int64) bool // whether a record has its own key; all other records, and the first, share one key
	ValueBytes int
}

// Write fills the empty partition and waits for the log cleaner. Only the first record, which the cleaner removes, is
// older than the default segment.ms. The last record therefore rolls the segment, but would not roll that of a copy.
func (l CompactedLog) Write(ctx context.Context, bootstrap []string) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(bootstrap...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MaxBufferedRecords(200_000))
	if err != nil {
		return fmt.Errorf("create client: %w", err)
	}
	defer cl.Close()
	old := time.Now().Add(-2 * 24 * time.Hour)
	shared := []byte("k")
	produced := kgo.AbortingFirstErrPromise(cl)
	oldest := &kgo.Record{Topic: l.Topic, Partition: l.Partition, Key: shared, Value: shared, Timestamp: old.Add(-6 * 24 * time.Hour)}
	if err = cl.ProduceSync(ctx, oldest).FirstErr(); err != nil {
		return fmt.Errorf("write compacted topic %s: %w", l.Topic, err)
	}
	for offset := int64(1); offset < l.Offsets-1; offset++ {
		r := &kgo.Record{Topic: l.Topic, Partition: l.Partition, Key: shared, Value: shared, Timestamp: old}
		if l.Live(offset) {
			r.Key, r.Value = strconv.AppendInt(nil, offset, 10), make([]byte, l.ValueBytes)
			r.Timestamp, r.Headers = old.Add(time.Duration(offset)*time.Millisecond), []kgo.RecordHeader{{Key: "h", Value: r.Key}}
			_, _ = rand.Read(r.Value)
			if offset%101 == 0 {
				r.Value = nil
			}
		}
		cl.Produce(ctx, r, produced.Promise())
	}
	if err = produced.Err(); err == nil {
		err = cl.ProduceSync(ctx, &kgo.Record{Topic: l.Topic, Partition: l.Partition, Key: []byte("last"), Value: shared}).FirstErr()
	}
	poll := time.NewTicker(200 * time.Millisecond)
	defer poll.Stop()
	for ; err == nil; <-poll.C {
		cl.AddConsumePartitions(map[string]map[int32]kgo.Offset{l.Topic: {l.Partition: kgo.NewOffset().AtStart()}})
		first := cl.PollRecords(ctx, 1)
		err = first.Err()
		if first.NumRecords() > 0 && first.Records()[0].Offset > 0 {
			return nil
		}
		cl.RemoveConsumePartitions(map[string][]int32{l.Topic: {l.Partition}})
	}
	return fmt.Errorf("write compacted topic %s: %w", l.Topic, err)
}
