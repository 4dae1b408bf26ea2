package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

const (
	// copySuffix is appended to a topic name to form the target topic name.
	copySuffix = ".copy"
	// numberDigits is the width of the record number at the start of each value.
	numberDigits = 12
	// probeMaxSeconds is an upper bound on how long the steady producer runs.
	probeMaxSeconds = 24 * 3600
)

// probe produces numbered records to a source topic at a steady rate. It also consumes the target topic and notes the
// arrival times for each partition. Its end method waits for both goroutines to exit.
type probe struct {
	l          *testEnv
	topic      string
	partitions int
	reader     *kgo.Client
	stopFeed   context.CancelFunc
	stopRead   context.CancelFunc
	feeding    sync.WaitGroup
	reading    sync.WaitGroup

	mu        sync.Mutex
	arrivedAt [][]time.Time // guarded by mu; arrival times by partition
	last      []int         // guarded by mu; by partition: number of the last record
	repeated  int           // guarded by mu; duplicated or out-of-order records
	errs      []error       // guarded by mu
}

// startProbe creates the topics and starts producing rate records per second.
func (l *testEnv) startProbe(ctx context.Context, topic string, partitions, rate int) (*probe, error) {
	p := &probe{l: l, topic: topic, partitions: partitions, arrivedAt: make([][]time.Time, partitions), last: make([]int, partitions)}
	for i := range p.last {
		p.last[i] = -1
	}
	if err := l.source.createTopic(ctx, topic, partitions, 1); err != nil {
		return nil, err
	}
	if err := l.target.createTopic(ctx, topic+copySuffix, partitions, 1); err != nil {
		return nil, err
	}
	var err error
	p.reader, err = kgo.NewClient(kgo.SeedBrokers(l.target.Bootstrap()...), kgo.ConsumeTopics(topic+copySuffix),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchMaxWait(time.Second))
	if err != nil {
		return nil, fmt.Errorf("create consumer: %w", err)
	}
	var feed, read context.Context
	feed, p.stopFeed = context.WithCancel(ctx)
	read, p.stopRead = context.WithCancel(ctx)
	p.feeding.Go(func() {
		_, err := kafkatest.Generate(feed, l.source.Bootstrap(), kafkatest.LoadOptions{Topic: topic, Records: probeMaxSeconds * rate, Rate: rate})
		if !errors.Is(err, context.Canceled) {
			p.fail(fmt.Errorf("write to %s: %w", topic, err))
		}
	})
	p.reading.Go(func() { p.read(read) })
	return p, nil
}

func (p *probe) read(ctx context.Context) {
	for ctx.Err() == nil {
		fetches := p.reader.PollFetches(ctx)
		now := time.Now()
		if err := fetches.Err(); err != nil && ctx.Err() == nil {
			p.fail(fmt.Errorf("read %s%s: %w", p.topic, copySuffix, err))
			return
		}
		p.mu.Lock()
		fetches.EachPartition(func(part kgo.FetchTopicPartition) { p.noteLocked(part, now) })
		p.mu.Unlock()
	}
}

func (p *probe) noteLocked(part kgo.FetchTopicPartition, now time.Time) {
	if len(part.Records) == 0 {
		return
	}
	p.arrivedAt[part.Partition] = append(p.arrivedAt[part.Partition], now)
	for _, r := range part.Records {
		number, err := strconv.Atoi(string(r.Value[:min(numberDigits, len(r.Value))]))
		if err != nil {
			p.errs = append(p.errs, fmt.Errorf("parse record number in %s: %w", p.topic, err))
			continue
		}
		if number <= p.last[part.Partition] {
			p.repeated++
		}
		p.last[part.Partition] = max(number, p.last[part.Partition])
	}
}

func (p *probe) fail(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.errs = append(p.errs, err)
}

// repeats returns the number of duplicated or out-of-order records.
func (p *probe) repeats() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.repeated
}

// advancedSince reports whether every target partition has received a record after the given time.
func (p *probe) advancedSince(at time.Time) (bool, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, arrivedAt := range p.arrivedAt {
		if len(arrivedAt) == 0 || arrivedAt[len(arrivedAt)-1].Before(at) {
			return false, errors.Join(p.errs...)
		}
	}
	return true, errors.Join(p.errs...)
}

// pause returns the longest period in which a target partition received no records, and when that period ended. Only the
// interval between the two given times is considered.
func (p *probe) pause(partition int, from, to time.Time) (longest time.Duration, end time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return longestPause(p.arrivedAt[partition], from, to)
}

// longestPause finds the longest period without an arrival. The arrival times must be in ascending order.
func longestPause(arrivedAt []time.Time, from, to time.Time) (longest time.Duration, end time.Time) {
	first, _ := slices.BinarySearchFunc(arrivedAt, from, time.Time.Compare)
	last := from
	for _, at := range append(slices.Clone(arrivedAt[first:]), to) {
		if at.After(to) {
			at = to
		}
		if d := at.Sub(last); d > longest {
			longest, end = d, at
		}
		last = at
	}
	return longest, end
}

// end stops producing, waits until all records are on the target, and compares the target with the source.
func (p *probe) end(ctx context.Context) (kafkatest.Diff, error) {
	p.stopFeed()
	p.feeding.Wait()
	err := until(ctx, topicReady, func() (bool, error) {
		written, err := p.l.source.count(ctx, p.topic)
		copied, err2 := p.l.target.count(ctx, p.topic+copySuffix)
		return copied >= written, errors.Join(err, err2)
	})
	if err != nil {
		return kafkatest.Diff{}, fmt.Errorf("wait for the rest of %s: %w", p.topic, err)
	}
	diff, err := kafkatest.CompareTopics(ctx, kafkatest.Comparison{
		Source: p.l.source.Bootstrap(), Target: p.l.target.Bootstrap(), Topic: p.topic, ToTopic: p.topic + copySuffix,
	})
	p.mu.Lock()
	defer p.mu.Unlock()
	return diff, errors.Join(append(p.errs, err)...)
}

// close stops the producer and the consumer if they are still running, and deletes the topics.
func (p *probe) close(ctx context.Context) error {
	p.stopFeed()
	p.stopRead()
	p.feeding.Wait()
	p.reading.Wait()
	p.reader.Close()
	return errors.Join(p.l.source.clean(ctx, p.topic), p.l.target.clean(ctx, p.topic))
}

// count returns the number of records in a topic that has no transactions.
func (s *kafkaCluster) count(ctx context.Context, topic string) (int64, error) {
	ends, err := s.adm.ListEndOffsets(ctx, topic)
	if err != nil {
		return 0, fmt.Errorf("list end offsets of %s: %w", topic, err)
	}
	sum := int64(0)
	ends.Each(func(end kadm.ListedOffset) { sum += end.Offset })
	return sum, ends.Error()
}
