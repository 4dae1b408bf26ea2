package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

// testSize holds the size parameters of the cluster benchmark.
type testSize struct {
	partitions int // number of partitions under load
	rate       int // records per second, over all partitions
	// The constants "short" and "usual" are ZooKeeper session timeouts; "usual" is the default. Each fault is injected
	// several times with the short timeout. If the recovery time depends on the timeout, the fault is also injected
	// once with the default timeout.
	short, usual time.Duration
	rounds       int
	calm         time.Duration // extra time without faults before each fault, to measure the baseline
	rest         time.Duration // how long to wait before measuring idle partitions
	topics       int           // number of topics in the scale test
	more         int           // number of topics added one at a time
	idle         time.Duration // how long idle partitions are measured
}

func (l *testEnv) testSize() testSize {
	if l.opts.quick {
		return testSize{
			partitions: 6, rate: 200, short: 4 * time.Second, usual: 6 * time.Second, rounds: 1, calm: time.Second, rest: time.Second,
			topics: 20, more: 1, idle: 3 * time.Second,
		}
	}
	return testSize{
		partitions: 12, rate: 600, short: 6 * time.Second, usual: 30 * time.Second, rounds: min(l.opts.pairs, 3), calm: 5 * time.Second, rest: 10 * time.Second,
		topics: 1000, more: 5, idle: time.Minute,
	}
}

// scalePartitions is the number of partitions per topic in the scale test.
const scalePartitions = 10

// cluster runs the cluster benchmark. It measures the effect of starting and stopping processes under load, and how a
// cluster scales to thousands of partitions.
func (l *testEnv) cluster(ctx context.Context) (rep *report, err error) {
	if err := l.build(ctx, "cmd/worker", "cmd/controller"); err != nil {
		return nil, err
	}
	zookeeper, err := kafkatest.OpenZooKeeper(ctx, l.dir)
	if err != nil {
		return nil, fmt.Errorf("start zookeeper: %w", err)
	}
	defer func() { err = errors.Join(err, zookeeper.Close()) }()
	size := l.testSize()
	steps := []struct {
		name string
		do   func(name string, metrics *metricLog) error
	}{
		{"short", func(name string, metrics *metricLog) error {
			return l.faultTest(ctx, faultTest{deployment: l.newDeployment(zookeeper, name, size.short), metrics: metrics, size: size}, repeatedly(size.rounds))
		}},
		{"usual", func(name string, metrics *metricLog) error {
			return l.faultTest(ctx, faultTest{deployment: l.newDeployment(zookeeper, name, size.usual), metrics: metrics, size: size}, once)
		}},
		{"crowd", func(name string, metrics *metricLog) error {
			return l.runScaleTest(ctx, scaleTest{deployment: l.newDeployment(zookeeper, name, size.usual), metrics: metrics, size: size})
		}},
	}
	books, errs := make([]*metricLog, len(steps)), make([]error, len(steps))
	var running sync.WaitGroup
	for i, step := range steps {
		books[i] = newMetricLog()
		running.Go(func() {
			if err := step.do(step.name, books[i]); err != nil {
				l.logf("%s: %v", step.name, err)
				errs[i] = fmt.Errorf("%s: %w", step.name, err)
			}
		})
		if !l.opts.quick {
			running.Wait() // with -quick the timings do not matter, so the tests may run concurrently
		}
	}
	running.Wait()
	metrics := newMetricLog()
	for _, b := range books {
		metrics.merge(b)
	}
	return &report{about: size.about(), results: metrics.table()}, errors.Join(errs...)
}

func (e testSize) about() string {
	return fmt.Sprintf("Two controllers, three workers and one ZooKeeper, with default settings except for the session timeout. The failure tests run %d records/s in %d partitions, and "+
		"a consumer records when each target partition advances. A partition counts as unaffected if its longest pause is at most %.1f s longer than "+
		"the longest pause in an equal period before the event. The scale tests use %d topics with %d partitions each and one controller. uReplicator was measured on another day, on the same type of machine.",
		e.rate, e.partitions, noise, e.topics, scalePartitions)
}

// repeatedly returns a scenario that repeats four faults the given number of times: killing a worker, stopping a
// worker, restarting a worker, and killing the leader controller.
func repeatedly(rounds int) func(context.Context, *faultTest) error {
	return func(ctx context.Context, d *faultTest) error {
		for round := range rounds {
			d.deployment.l.logf("%s: round %d", d.deployment.name, round+1)
			id := testWorkers()[round%len(testWorkers())]
			for _, step := range []func() error{
				func() error { return d.kill(ctx, id) },
				func() error { return d.join(ctx, id) },
				func() error { return d.terminate(ctx, id) },
				func() error { return d.join(ctx, id) },
				func() error { return d.killLeader(ctx) },
			} {
				if err := step(); err != nil {
					return err
				}
			}
		}
		return nil
	}
}

// once kills one worker and the leader controller.
func once(ctx context.Context, d *faultTest) error {
	return errors.Join(d.kill(ctx, testWorkers()[0]), d.killLeader(ctx))
}
