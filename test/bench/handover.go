package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/causeway-mirror/causeway/test/kafkatest"
)

// handoverGoal is how much longer, in milliseconds, a partition may pause when it moves to another worker. The baseline
// is the longest pause measured while no partition moves.
const handoverGoal = 50

// handover measures how long a partition pauses when it moves to another worker. In this benchmark, the old and the new
// worker may mirror the partition at the same time.
func (l *testEnv) handover(ctx context.Context) (rep *report, err error) {
	if err := l.build(ctx, "cmd/worker", "cmd/controller"); err != nil {
		return nil, err
	}
	zookeeper, err := kafkatest.OpenZooKeeper(ctx, l.dir)
	if err != nil {
		return nil, fmt.Errorf("start zookeeper: %w", err)
	}
	defer func() { err = errors.Join(err, zookeeper.Close()) }()
	size := l.testSize()
	metrics := newMetricLog()
	moves := l.newDeployment(zookeeper, "overlap", size.short)
	moves.handover = "overlap"
	deaths := l.newDeployment(zookeeper, "standby", size.short)
	deaths.replicas = 2
	err = errors.Join(
		l.faultTest(ctx, faultTest{deployment: moves, metrics: metrics, size: size}, func(ctx context.Context, d *faultTest) error {
			return errors.Join(d.warm(ctx), l.eachRound((*faultTest).swap)(ctx, d))
		}),
		l.faultTest(ctx, faultTest{deployment: deaths, metrics: metrics, size: size}, l.eachRound((*faultTest).failOver)),
	)
	return &report{about: size.aboutHandover(), results: metrics.table()}, err
}

func (e testSize) aboutHandover() string {
	return fmt.Sprintf("Two controllers, three workers, %d records/s in %d partitions, session timeout %v. A pause is the longest time for which any target partition did "+
		"not grow. The baseline is a period of equal length just before the event. In a planned move, all partitions move to other workers at once, with "+
		"`controller.rebalance.handover: overlap`. The first moves warm up the brokers and are not counted. In a failover, a worker of a topic with `replicas: 2` gets SIGKILL. The measurement ends before its session expires, so only the standby can have taken over.",
		e.rate, e.partitions, e.short)
}

// warmUp is the number of times each partition moves before measurement starts.
const warmUp = 3

// warm moves all partitions without recording results.
func (d *faultTest) warm(ctx context.Context) error {
	counted := d.metrics
	defer func() { d.metrics = counted }()
	d.metrics = newMetricLog()
	for round := range warmUp {
		if err := d.swap(ctx, round); err != nil {
			return err
		}
	}
	return nil
}

// eachRound repeats a disruption, such as a partition move, as many times as the -pairs flag specifies.
func (l *testEnv) eachRound(incident func(*faultTest, context.Context, int) error) func(context.Context, *faultTest) error {
	return func(ctx context.Context, d *faultTest) error {
		for round := range l.opts.pairs {
			l.logf("%s: round %d", d.deployment.name, round+1)
			if err := incident(d, ctx, round); err != nil {
				return err
			}
		}
		return nil
	}
}

// measurePause measures the longest pause of any partition during a disruption. It compares that pause with the longest
// pause in an equally long period before the disruption.
func (d *faultTest) measurePause(ctx context.Context, event string, lasts time.Duration, incident func() error) error {
	calm := time.Now()
	if err := pause(ctx, lasts); err != nil {
		return err
	}
	at := time.Now()
	if err := incident(); err != nil {
		return err
	}
	if err := pause(ctx, time.Until(at.Add(lasts))); err != nil {
		return err
	}
	var usual, longest time.Duration
	for p := range d.probe.partitions {
		before, _ := d.probe.gap(p, calm, at)
		after, _ := d.probe.gap(p, at, at.Add(lasts))
		usual, longest = max(usual, before), max(longest, after)
	}
	ms := func(d time.Duration) float64 { return d.Seconds() * 1000 }
	d.metrics.note(metric{event, "longest pause minus baseline, ms", 0, handoverGoal, ""}, ms(longest-usual))
	d.metrics.note(metric{event, "longest pause, ms", 0, none, ""}, ms(longest))
	d.metrics.note(metric{event, "longest pause in the baseline, ms", 0, none, ""}, ms(usual))
	return nil
}

// swap moves every partition to the next worker.
func (d *faultTest) swap(ctx context.Context, _ int) error {
	before, err := d.deployment.owners(ctx, d.probe.topic)
	if err != nil {
		return err
	}
	leads, _, err := d.deployment.leader(ctx)
	if err != nil {
		return err
	}
	next := map[string]string{}
	for i, id := range testWorkers() {
		next[id] = testWorkers()[(i+1)%len(testWorkers())]
	}
	return d.measurePause(ctx, "planned move, overlapping", d.deployment.session, func() error {
		for p, id := range before {
			path := fmt.Sprintf("/api/v1/topics/%s/partitions/%d/move", d.probe.topic, p)
			status, err := d.deployment.call(ctx, leads, request{http.MethodPost, path, fmt.Sprintf(`{"worker":%q}`, next[id])}, nil)
			if err != nil || status != http.StatusAccepted {
				return fmt.Errorf("move partition %d: status %d: %w", p, status, err)
			}
		}
		return nil
	})
}

// paired reports whether every partition is mirrored by the configured number of workers.
func (d *faultTest) paired(ctx context.Context) (bool, error) {
	n, err := d.deployment.mirroring(ctx)
	return n == d.deployment.replicas*d.probe.partitions, err
}

// failOver kills one of the workers that mirror a topic with hot standbys. It restarts the worker after other workers
// have taken over its partitions.
func (d *faultTest) failOver(ctx context.Context, round int) error {
	if err := until(ctx, settleWithin, func() (bool, error) { return d.paired(ctx) }); err != nil {
		return fmt.Errorf("wait for hot standbys: %w", err)
	}
	id := testWorkers()[round%len(testWorkers())]
	lasts := d.deployment.session * 3 / 4
	if err := d.measurePause(ctx, "failover to a hot standby", lasts, d.deployment.member(id).program.Kill); err != nil {
		return err
	}
	if err := pause(ctx, d.deployment.session); err != nil { // wait until the worker has been replaced
		return err
	}
	if err := d.deployment.start(kindWorker, id, defaultMemory); err != nil {
		return err
	}
	return pause(ctx, d.deployment.session)
}
