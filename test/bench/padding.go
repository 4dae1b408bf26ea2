package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/test/kit/kafkad"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

// padding measures how fast --preserve-offsets advances an empty target partition.
func (l *testEnv) padding(ctx context.Context) (rep *report, err error) {
	const topic = "padded"
	offsets := l.records(60_000_000, 10_000_000)
	defer func() { err = errors.Join(err, l.source.clean(ctx, topic), l.target.clean(ctx, topic)) }()
	if err := l.source.createTopic(ctx, topic, 1, 1); err != nil {
		return nil, err
	}
	if err := kafkatest.AdvanceLog(ctx, l.source.Bootstrap(), topic, 0, offsets); err != nil {
		return nil, err
	}
	var floor, causeway []float64
	for run := range l.opts.pairs + 1 {
		r := jobRun{
			from: l.source.Bootstrap(), to: l.target.Bootstrap(), topic: topic,
			name: topic + strconv.Itoa(run), dir: filepath.Join(l.dir, topic+strconv.Itoa(run)),
		}
		rate, err := l.measurePadding(ctx, r.name+"-floor", offsets, func(ctx context.Context) error {
			return kafkatest.AdvanceLog(ctx, r.to, r.name+"-floor", 0, offsets)
		})
		if err != nil {
			return nil, fmt.Errorf("floor: %w", err)
		}
		floor = append(floor, rate)
		if rate, err = l.measureCausewayPadding(ctx, r, offsets); err != nil {
			return nil, fmt.Errorf("causeway: %w", err)
		}
		causeway = append(causeway, rate)
	}
	floor, causeway = floor[1:], causeway[1:] // the first runs warm up the target broker's just-in-time compiler
	rep = &report{
		about: fmt.Sprintf("One partition is padded to offset %s, with one replica. The time runs from the first filler to the last deletion.",
			thousands(float64(offsets))),
		results: table{head: []string{"program", "offsets/s", "runs"}},
		ratios:  table{head: []string{"ratio", "offsets/s"}},
	}
	rep.results.add("floor", thousands(median(floor)), strconv.Itoa(len(floor)))
	rep.results.add("causeway", thousands(median(causeway)), strconv.Itoa(len(causeway)))
	rep.ratios.add("causeway / floor", ratios(causeway, floor).String())
	return rep, nil
}

func (l *testEnv) measureCausewayPadding(ctx context.Context, r jobRun, offsets int64) (rate float64, err error) {
	if err := os.Mkdir(r.dir, 0o750); err != nil {
		return 0, fmt.Errorf("create directory: %w", err)
	}
	var mirror *kafkad.Process
	rate, err = l.measurePadding(ctx, r.targetTopic(), offsets, func(context.Context) (err error) {
		mirror, err = l.causeway("causeway", "", "--preserve-offsets").start(r)
		return err
	})
	if mirror != nil {
		err = errors.Join(err, mirror.Kill())
	}
	return rate, errors.Join(err, os.RemoveAll(r.dir))
}

// measurePadding creates a target topic, calls start, and returns the offsets per second at which the topic is padded.
func (l *testEnv) measurePadding(ctx context.Context, topic string, offsets int64, start func(context.Context) error) (rate float64, err error) {
	const pollEvery = 50 * time.Millisecond
	if err := l.target.createTopic(ctx, topic, 1, 1); err != nil {
		return 0, err
	}
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return start(ctx) })
	var first int64
	var began time.Time
	group.Go(func() error {
		return untilEvery(ctx, pollEvery, l.opts.limit, func() (bool, error) {
			if first == 0 {
				ends, err := l.target.adm.ListEndOffsets(ctx, topic)
				first, began = max(0, ends[topic][0].Offset), time.Now()
				return false, err
			}
			starts, err := l.target.adm.ListStartOffsets(ctx, topic)
			rate = float64(offsets-first) / time.Since(began).Seconds()
			return starts[topic][0].Offset == offsets, err
		})
	})
	err = group.Wait()
	l.logf("%s: %s offsets/s", topic, thousands(rate))
	return rate, err
}

// compacted measures the first copy of a compacted partition with --preserve-offsets.
func (l *testEnv) compacted(ctx context.Context) (*report, error) {
	const offsetsPerKey = 200
	offsets := l.records(20_000_000, 200_000)
	rep := &report{
		about: fmt.Sprintf("One compacted partition has %s offsets and %s live keys with 1 KB values. The time runs from the start "+
			"of the process until the last record is copied, after the log cleaner has removed the fillers. The cleaner's interval is 0.2 s.",
			thousands(float64(offsets)), thousands(float64(offsets/offsetsPerKey))),
		results: table{head: []string{"live keys", "seconds", "offsets/s"}},
	}
	for _, log := range []kafkatest.CompactedLog{
		{Topic: "scattered", Live: func(offset int64) bool { return offset%offsetsPerKey == 1 }},
		{Topic: "at-the-end", Live: func(offset int64) bool { return offset >= offsets-offsets/offsetsPerKey }},
	} {
		log.Offsets, log.ValueBytes = offsets, 1000
		took, err := l.measureCompacted(ctx, log)
		if err = errors.Join(err, l.source.clean(ctx, log.Topic), l.target.clean(ctx, log.Topic)); err != nil {
			return nil, fmt.Errorf("%s: %w", log.Topic, err)
		}
		rep.results.add(log.Topic, fmt.Sprintf("%.1f", took.Seconds()), thousands(float64(offsets)/took.Seconds()))
	}
	return rep, nil
}

func (l *testEnv) measureCompacted(ctx context.Context, log kafkatest.CompactedLog) (took time.Duration, err error) {
	r := jobRun{
		from: l.source.Bootstrap(), to: l.target.Bootstrap(), topic: log.Topic,
		name: log.Topic, dir: filepath.Join(l.dir, log.Topic),
	}
	if _, err = l.source.adm.CreateTopic(ctx, 1, 1, map[string]*string{"cleanup.policy": new("compact")}, log.Topic); err != nil {
		return 0, fmt.Errorf("create topic: %w", err)
	}
	if err = errors.Join(log.Write(ctx, r.from), os.Mkdir(r.dir, 0o750)); err != nil {
		return 0, err
	}
	began := time.Now()
	mirror, err := l.causeway("causeway", "", "--preserve-offsets").start(r)
	if err != nil {
		return 0, err
	}
	err = untilEvery(ctx, 100*time.Millisecond, l.opts.limit, func() (bool, error) {
		ends, _ := l.target.adm.ListEndOffsets(ctx, r.targetTopic()) // the topic does not exist at first
		return ends[r.targetTopic()][0].Offset == log.Offsets, nil
	})
	took = time.Since(began)
	if err = errors.Join(err, mirror.Kill()); err != nil {
		return 0, err
	}
	diff, err := kafkatest.CompareTopics(ctx, kafkatest.Comparison{Source: r.from, Target: r.to, Topic: r.topic, ToTopic: r.targetTopic()})
	if err == nil && !diff.Equal() {
		err = fmt.Errorf("the copy differs: %s", diff)
	}
	return took, err
}
