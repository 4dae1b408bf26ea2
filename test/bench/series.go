package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

// benchCase is one benchmark case, in which the compared mirrors run the same copy job one after another.
type benchCase struct {
	name       string
	job        job
	batch      int           // uncompressed size of a source batch, in bytes
	value      int           // size of a record's value, in bytes; 0 means valueSize
	age        time.Duration // of the records, when they are written
	pairs      int
	candidates []candidate
	compare    [][2]string // pairs of mirror names whose result ratios are reported
	target     *kafkaCluster
	write      func(job) error // if set, fills the source topic instead of the default producer
	fromLaunch bool            // the measurement includes the start of the process
}

// series holds the results of a benchCase.
type series struct {
	name    string
	order   []string
	results map[string][]result // by mirror name, with one result per repetition
	compare [][2]string
}

// runCase fills the source topic, has every compared mirror copy it several times, and deletes the topic. The order of
// the mirrors rotates with each repetition. The very first copy only warms up the brokers. A mirror's failure is
// recorded in its result; the returned error is for failures of the test environment.
func (l *testEnv) runCase(ctx context.Context, c benchCase) (*series, error) {
	l.cases++
	c.job.topic = fmt.Sprintf("%s-%d", c.job.topic, l.cases) // unique name, because topic deletion is slow
	s := &series{name: c.name, results: map[string][]result{}, compare: c.compare}
	for _, e := range c.candidates {
		s.order = append(s.order, e.name)
	}
	if err := l.diskFree(); err != nil {
		return s, err
	}
	l.logf("%s: writing %d records to the source", c.name, c.job.records)
	if err := l.fill(ctx, c); err != nil {
		return s, err
	}
	for i, e := range c.candidates {
		if i > 0 && !e.identical { // markers use other code of the broker, which needs its own warm-up
			continue
		}
		if warm := l.attempt(ctx, c, e); warm.note != "" {
			l.logf("%s: warming up: %s", c.name, warm.note)
		}
	}
	for round := range c.pairs {
		for i := range c.candidates {
			e := c.candidates[(round+i)%len(c.candidates)]
			r := l.attempt(ctx, c, e)
			l.logf("%s: round %d, %s: %s records/s, %s records per CPU s, %s MB %s", c.name, round+1, e.name, thousands(r.rate), thousands(r.perCPU), thousands(r.resident), r.note)
			s.results[e.name] = append(s.results[e.name], r)
			if ctx.Err() != nil {
				return s, ctx.Err()
			}
		}
	}
	return s, l.source.clean(ctx, c.job.topic)
}

// fill creates the source topic and writes the records.
func (l *testEnv) fill(ctx context.Context, c benchCase) error {
	if err := l.source.createTopic(ctx, c.job.topic, c.job.partitions, 1); err != nil {
		return err
	}
	if c.write != nil {
		return c.write(c.job)
	}
	_, err := kafkatest.Generate(ctx, l.source.Bootstrap(), kafkatest.LoadOptions{
		Topic: c.job.topic, Records: int(c.job.records), ValueBytes: cmp.Or(c.value, valueSize), Codec: c.job.codec, BatchBytes: c.batch,
		Age: c.age,
	})
	if err != nil {
		return fmt.Errorf("fill topic %s: %w", c.job.topic, err)
	}
	return nil
}

// attempt runs one mirror against an empty target topic and cleans up afterwards.
func (l *testEnv) attempt(ctx context.Context, c benchCase, e candidate) result {
	if err := l.diskFree(); err != nil {
		return failed(err)
	}
	r, err := l.newJobRun(c.job)
	if err != nil {
		return failed(err)
	}
	if err := c.target.createTopic(ctx, r.targetTopic(), r.partitions, r.replicas); err != nil {
		return failed(err)
	}
	syscall.Sync() // flush the previous run's writes so they do not slow this run
	res := l.measure(ctx, c, r, e)
	err = errors.Join(c.target.clean(ctx, r.targetTopic(), "mm2-", selection.StatePrefix+r.name), l.source.clean(ctx, "mm2-"), os.RemoveAll(r.dir))
	if err != nil && res.note == "" {
		res.note = "cleanup failed: " + err.Error()
	}
	return res
}

func (l *testEnv) newJobRun(j job) (jobRun, error) {
	l.runs++
	r := jobRun{job: j, name: fmt.Sprintf("run%d", l.runs)}
	r.dir = filepath.Join(l.dir, r.name)
	if err := os.Mkdir(r.dir, 0o750); err != nil {
		return r, fmt.Errorf("create directory of the run: %w", err)
	}
	return r, nil
}

func (l *testEnv) measure(ctx context.Context, c benchCase, r jobRun, e candidate) result {
	limits := runLimits{records: r.records, limit: l.opts.limit}
	if e.identical {
		var err error
		if limits.offsets, err = l.source.sumOfEnds(ctx, r.topic); err != nil {
			return failed(err)
		}
	}
	if c.fromLaunch {
		limits.from = sample{at: time.Now(), sourceCPU: l.source.cpuSeconds(), targetCPU: c.target.cpuSeconds()}
	}
	mirror, err := e.start(r)
	if err != nil {
		return failed(err)
	}
	res := watch(ctx, processes{mirror: mirror, source: l.source, target: c.target}, r.targetTopic(), limits)
	if err := mirror.Kill(); err != nil && res.note == "" {
		res.note = err.Error()
	}
	if e.identical {
		if err := l.checkOffsets(ctx, r); err != nil {
			return failed(fmt.Errorf("%w %s", err, res.note))
		}
	}
	return res
}
