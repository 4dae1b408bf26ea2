//go:build linux

package kubernetes_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

const (
	partitions       = 12
	recordsPerSecond = 20 * partitions
)

// traffic writes to every partition of a source topic at a steady rate, and watches the records arrive on the target.
type traffic struct {
	t              *testing.T
	source, target []string // bootstrap addresses
	topic          string
	stop           func() // returns when the producer and the consumer have stopped

	mu      sync.Mutex
	arrived [partitions]time.Time // when the last record of each partition arrived
	longest time.Duration         // the longest time between two records of a partition since the last measurement began
	ended   time.Time             // when that pause ended
}

func startTraffic(t *testing.T, source, target *kafkatest.Cluster, topic string) *traffic {
	t.Helper()
	source.CreateTopic(t, topic, partitions, nil)
	target.CreateTopic(t, topic, partitions, nil)
	consumer := target.Client(t, kgo.ConsumeTopics(topic), kgo.FetchMaxWait(100*time.Millisecond))
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	var produceErr error
	f := &traffic{t: t, source: source.Bootstrap(), target: target.Bootstrap(), topic: topic}
	f.stop = func() {
		cancel()
		wg.Wait()
		require.ErrorIs(t, produceErr, context.Canceled, "the producer must run until it is stopped")
	}
	t.Cleanup(f.stop)
	wg.Go(func() {
		_, produceErr = kafkatest.Generate(ctx, f.source, kafkatest.LoadOptions{Topic: topic, Records: 1 << 30, Rate: recordsPerSecond})
	})
	wg.Go(func() {
		for ctx.Err() == nil {
			consumer.PollFetches(ctx).EachRecord(f.record)
		}
	})
	return f
}

func (f *traffic) record(r *kgo.Record) {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	if last := f.arrived[r.Partition]; !last.IsZero() && now.Sub(last) > f.longest {
		f.longest, f.ended = now.Sub(last), now
	}
	f.arrived[r.Partition] = now
}

// awaitFlow waits until another record of every partition has arrived.
func (f *traffic) awaitFlow() {
	f.t.Helper()
	since := time.Now()
	eventually(f.t, func() error {
		f.mu.Lock()
		defer f.mu.Unlock()
		for partition, last := range f.arrived {
			if last.Before(since) {
				return fmt.Errorf("no record of partition %d has arrived since %s", partition, last)
			}
		}
		return nil
	})
}

// pauseDuring returns and logs the longest time in which a partition got no record while action ran.
func (f *traffic) pauseDuring(name string, action func()) time.Duration {
	f.t.Helper()
	f.awaitFlow()
	f.mu.Lock()
	f.longest = 0
	f.mu.Unlock()
	began := time.Now()
	action()
	f.awaitFlow()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.t.Logf("%s took %s; longest pause of a partition: %s, until %s",
		name, time.Since(began).Round(time.Second), f.longest.Round(time.Millisecond), f.ended.UTC().Format("15:04:05.000"))
	return f.longest
}

// requireExactCopy stops the producer, and requires that the target has every record once and in order.
func (f *traffic) requireExactCopy() {
	f.t.Helper()
	f.awaitFlow()
	f.stop()
	eventually(f.t, func() error {
		d := kafkatest.Compare(f.t, f.source, f.target, f.topic, f.topic)
		if !d.Equal() {
			return errors.New(d.String())
		}
		f.t.Log(d)
		return nil
	})
}
