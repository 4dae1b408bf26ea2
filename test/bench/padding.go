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

	"github.com/causeway-mirror/causeway/test/kafkatest"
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
			job:  job{from: l.source.Bootstrap(), to: l.target.Bootstrap(), topic: topic},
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
	var mirror *kafkatest.Program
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
