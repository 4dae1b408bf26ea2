package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"
)

const (
	// aftermath is how long measurement continues after recovery from a fault, to catch delayed effects.
	aftermath = time.Second
	// noise is the measurement tolerance for pauses of partitions that a fault should not affect. On the test machine,
	// pauses vary by this much even without a fault.
	noise = 0.1 // seconds
	// settleWithin is the time allowed for recovery from a fault. The ZooKeeper session timeout is added to it.
	settleWithin = time.Minute
	// outcomeEvery is the interval for checking whether a controller accepts writes again.
	outcomeEvery = 20 * time.Millisecond
)

// faultTest stops and starts the processes of a Causeway cluster under load, and records the impact on replication.
type faultTest struct {
	deployment *deployment
	probe      *probe
	metrics    *metricLog
	size       testSize
	mark       string // suffix of each event name in the results table
	topicCount int    // counter for topic names
	// extraMoves holds the number of unnecessary partition moves after each injected fault. A move is unnecessary if it
	// is not needed to balance the workers.
	extraMoves []float64
}

func testControllers() []string { return []string{"c_1", "c_2"} }
func testWorkers() []string     { return []string{"w_1", "w_2", "w_3"} }

// faultTest starts a Causeway cluster and a steady producer, injects the faults, and compares the target with the
// source.
func (l *testEnv) faultTest(ctx context.Context, d faultTest, incident func(context.Context, *faultTest) error) (err error) {
	d.mark = fmt.Sprintf(", session %v", d.deployment.session)
	if d.probe, err = l.startProbe(ctx, d.deployment.topic("0"), d.size.partitions, d.size.rate); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.deployment.close(), d.probe.close(ctx)) }()
	if err := d.deployment.startAll(testControllers(), testWorkers()); err != nil {
		return err
	}
	if err := until(ctx, deploymentTimeout, func() (bool, error) {
		shares, err := d.shares(ctx)
		return len(shares) == len(testWorkers()) && slices.Max(shares)-slices.Min(shares) <= 1, err
	}); err != nil {
		return fmt.Errorf("wait for the workers: %w", err)
	}
	if err := incident(ctx, &d); err != nil {
		return err
	}
	diff, err := d.probe.end(ctx)
	if err != nil {
		return err
	}
	l.logf("%s: %v", d.deployment.name, diff)
	d.metrics.note(metric{"all events" + d.mark, figureLost, 0, 0, ""}, float64(diff.Lost))
	d.metrics.note(metric{"all events" + d.mark, metricDuplicates, 0, 0, ""}, float64(diff.Extra+diff.Disordered))
	for _, moves := range d.extraMoves {
		d.metrics.note(metric{"all events" + d.mark, "unnecessary partition moves", 0, 0, ""}, moves)
	}
	return nil
}

// shares returns the partition count of each worker that owns partitions. The result is empty unless every partition
// has an owner.
func (d *faultTest) shares(ctx context.Context) ([]int, error) {
	owners, err := d.deployment.owners(ctx, d.probe.topic)
	if err != nil || len(owners) < d.probe.partitions {
		return nil, err
	}
	count := map[string]int{}
	for _, id := range owners {
		count[id]++
	}
	var shares []int
	for _, n := range count {
		shares = append(shares, n)
	}
	return shares, nil
}

// impact is the effect of one injected fault. Times are in seconds. A pause is a period in which a target partition
// received no records.
type impact struct {
	moved    int     // partitions whose owner changed
	resumed  float64 // time until the last moved partition received records again
	paused   float64 // longest time without new records on a moved partition
	others   float64 // how much the fault lengthened the longest pause of the partitions that did not move
	repeated float64 // duplicated records
}

// runIncident injects a fault. The given duration is roughly how long its effects last. runIncident then waits until
// the partitions are assigned as expected and all target partitions receive records again.
func (d *faultTest) runIncident(ctx context.Context, lasts time.Duration, incident func() error, over func(owners map[int]string) bool) (impact, error) {
	calm := time.Now()
	if err := pause(ctx, lasts+d.size.calm); err != nil {
		return impact{}, err
	}
	before, err := d.deployment.owners(ctx, d.probe.topic)
	if err != nil {
		return impact{}, err
	}
	repeats, at := d.probe.repeats(), time.Now()
	if err := incident(); err != nil {
		return impact{}, err
	}
	var after map[int]string
	if err := until(ctx, d.deployment.session+settleWithin, func() (bool, error) {
		var err error
		after, err = d.deployment.owners(ctx, d.probe.topic)
		return len(after) == d.probe.partitions && over(after), err
	}); err != nil {
		return impact{}, fmt.Errorf("wait until partitions have moved: %w", err)
	}
	if err := d.settle(ctx); err != nil {
		return impact{}, err
	}
	if after, err = d.deployment.owners(ctx, d.probe.topic); err != nil {
		return impact{}, err
	}
	t := d.pauses(before, after, calm, at, time.Now())
	t.repeated = float64(d.probe.repeats() - repeats)
	return t, nil
}

// settle waits until all partitions advance, and again after the aftermath, because a move may not have begun yet.
func (d *faultTest) settle(ctx context.Context) error {
	for _, wait := range []time.Duration{0, aftermath} {
		if err := pause(ctx, wait); err != nil {
			return err
		}
		since := time.Now()
		if err := until(ctx, settleWithin, func() (bool, error) { return d.probe.advancedSince(since) }); err != nil {
			return fmt.Errorf("wait until all partitions advance: %w", err)
		}
	}
	return nil
}

// pauses measures how long the partitions have paused since a fault. The argument "at" is the time of the fault. The
// baseline is a fault-free period, which starts at the time "calm".
func (d *faultTest) pauses(before, after map[int]string, calm, at, now time.Time) impact {
	var t impact
	usual := 0.0
	// Compare periods of equal length, because a longer period tends to contain a longer pause.
	if equal := at.Add(at.Sub(now)); equal.After(calm) {
		calm = equal
	}
	for p := range d.probe.partitions {
		pause, _ := d.probe.pause(p, calm, at)
		usual = max(usual, pause.Seconds())
	}
	for p := range d.probe.partitions {
		pause, end := d.probe.pause(p, at, now)
		if before[p] == after[p] {
			t.others = max(t.others, pause.Seconds()-usual)
			continue
		}
		t.moved++
		t.resumed, t.paused = max(t.resumed, end.Sub(at).Seconds()), max(t.paused, pause.Seconds())
	}
	return t
}

// noteOthers records two values that should be zero after every fault: the extra pause of the partitions that did not
// move, and the number of unnecessary moves.
func (d *faultTest) noteOthers(event string, t impact, extraMoves int) {
	d.metrics.note(metric{event, "extra pause of other partitions, s", 2, noise, ""}, t.others)
	d.extraMoves = append(d.extraMoves, float64(extraMoves))
}

// gone returns a predicate that is true when the worker owns no partitions.
func gone(id string) func(map[int]string) bool {
	return func(owners map[int]string) bool {
		for _, owner := range owners {
			if owner == id {
				return false
			}
		}
		return true
	}
}

// owned counts a worker's partitions.
func owned(owners map[int]string, id string) int {
	n := 0
	for _, owner := range owners {
		if owner == id {
			n++
		}
	}
	return n
}

// kill sends SIGKILL to a worker.
func (d *faultTest) kill(ctx context.Context, id string) error {
	owners, err := d.deployment.owners(ctx, d.probe.topic)
	if err != nil {
		return err
	}
	t, err := d.runIncident(ctx, d.deployment.session, d.deployment.member(id).program.Kill, gone(id))
	if err != nil {
		return fmt.Errorf("worker killed: %w", err)
	}
	event := "worker killed -9" + d.mark
	d.metrics.note(metric{event, "until all its partitions advance again, s", 1, d.deployment.session.Seconds() + 3, "26 (session 20, delay 5)"}, t.resumed)
	d.metrics.note(metric{event, figureDuplicates, 0, 0, "26,647"}, t.repeated)
	d.noteOthers(event, t, t.moved-owned(owners, id))
	return nil
}

// terminate sends SIGTERM to a worker.
func (d *faultTest) terminate(ctx context.Context, id string) error {
	owners, err := d.deployment.owners(ctx, d.probe.topic)
	if err != nil {
		return err
	}
	t, err := d.runIncident(ctx, 0, d.deployment.member(id).program.Stop, gone(id))
	if err != nil {
		return fmt.Errorf("worker terminated: %w", err)
	}
	event := "worker terminated" + d.mark
	d.metrics.note(metric{event, "longest pause of its partitions, s", 2, 3, "5.2 (delay 5)"}, t.paused)
	d.metrics.note(metric{event, figureDuplicates, 0, 0, "0"}, t.repeated)
	d.noteOthers(event, t, t.moved-owned(owners, id))
	return nil
}

// join starts a worker and waits until it owns partitions. The number of partitions that the worker should get depends
// on their current traffic. A partition move counts as unnecessary if it is between two other workers, or if it gives
// the new worker more partitions than the others have.
func (d *faultTest) join(ctx context.Context, id string) error {
	start := func() error { return d.deployment.start(kindWorker, id, defaultMemory) }
	var owners map[int]string
	t, err := d.runIncident(ctx, 0, start, func(now map[int]string) bool { owners = now; return owned(now, id) > 0 })
	if err != nil {
		return fmt.Errorf("worker joins: %w", err)
	}
	event := "worker joins" + d.mark
	d.metrics.note(metric{event, "longest pause of partitions that move, s", 2, 3, "1.0–1.2"}, t.paused)
	d.metrics.note(metric{event, figureDuplicates, 0, 0, "17,582"}, t.repeated)
	d.noteOthers(event, t, t.moved-min(owned(owners, id), d.probe.partitions/len(testWorkers())))
	return nil
}

// killLeader kills the leader controller and sends writes to the other controller until one succeeds.
func (d *faultTest) killLeader(ctx context.Context) (err error) {
	leads, standby, err := d.deployment.leader(ctx)
	if err != nil {
		return err
	}
	d.topicCount++
	door := fmt.Sprintf("%s-door-%d", d.deployment.name, d.topicCount)
	l := d.deployment.l
	if err := errors.Join(l.source.createTopic(ctx, door, 1, 1), l.target.createTopic(ctx, door+copySuffix, 1, 1)); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.source.clean(ctx, door), l.target.clean(ctx, door)) }()
	wrote := 0.0
	t, err := d.runIncident(ctx, d.deployment.session, func() error {
		startTime := time.Now()
		if err := leads.program.Kill(); err != nil {
			return err
		}
		post := request{http.MethodPost, "/api/v1/topics", fmt.Sprintf(`{"topic":%q,"partitions":1}`, door)}
		err := untilEvery(ctx, outcomeEvery, d.deployment.session+settleWithin, func() (bool, error) {
			status, err := d.deployment.call(ctx, standby, post, nil)
			return status == http.StatusCreated || status == http.StatusConflict, err // 409 means an earlier attempt succeeded
		})
		wrote = time.Since(startTime).Seconds()
		return err
	}, func(map[int]string) bool { return true })
	if err != nil {
		return fmt.Errorf("leader killed: %w", err)
	}
	event := "leading controller killed -9" + d.mark
	d.metrics.note(metric{event, "until a REST write succeeds, s", 1, d.deployment.session.Seconds() + 2, ""}, wrote)
	d.metrics.note(metric{event, figureDuplicates, 0, 0, ""}, t.repeated)
	d.noteOthers(event, t, t.moved)
	if _, err := d.deployment.call(ctx, standby, request{method: http.MethodDelete, path: "/api/v1/topics/" + door}, nil); err != nil {
		return err
	}
	return d.deployment.start(kindController, leads.id, defaultMemory)
}
