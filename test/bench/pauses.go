package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/causeway-mirror/causeway/internal/selection"
)

const (
	// pausesSession is the lowest session timeout that brokers accept by default.
	pausesSession = 6 * time.Second
	// movePauseGoal is how long a planned move may pause a partition, in seconds.
	movePauseGoal = 1
	// recoveryGoal is how long after the session timeout the partitions of a killed process must advance, in seconds.
	recoveryGoal = 3
)

// pauses measures how long partitions pause when processes of `causeway run` start and stop.
func (l *testEnv) pauses(ctx context.Context) (*report, error) {
	size := l.testSize()
	size.calm = time.Second
	test := faultTest{deployment: l.newDeployment(nil, "pauses", pausesSession), metrics: newMetricLog(), size: size}
	err := l.faultTest(ctx, test, func(ctx context.Context, d *faultTest) error {
		if err := d.settle(ctx); err != nil {
			return err
		}
		for round := range size.rounds {
			l.logf("pauses: round %d", round+1)
			for _, e := range []exit{{kill: true}, {kill: true, leader: true}, {}, {leader: true}} {
				if err := d.replaceProcess(ctx, e); err != nil {
					return fmt.Errorf("%s: %w", e, err)
				}
			}
		}
		return nil
	})
	about := fmt.Sprintf("Three processes of `causeway run` with the default settings and a session timeout of %v. The state topic is on the target. "+
		"One route carries %d records/s in %d partitions. After each exit, a process with a new ID joins.", pausesSession, size.rate, size.partitions)
	return &report{about: about, results: test.metrics.ownTable()}, errors.Join(err, l.target.clean(ctx, selection.StatePrefix+test.deployment.name))
}

// exit is one way in which a process ends.
type exit struct{ kill, leader bool }

// String returns the name of the event in the results table.
func (e exit) String() string {
	name := "other process"
	if e.leader {
		name = "leader"
	}
	if e.kill {
		return name + " killed -9"
	}
	return name + " terminated"
}

// replaceProcess ends one process and then starts another, and measures both events.
func (d *faultTest) replaceProcess(ctx context.Context, e exit) error {
	leader, victim, err := d.deployment.leader(ctx)
	if err != nil {
		return err
	}
	if e.leader {
		victim = leader
	}
	end, lasts := victim.program.Stop, time.Second
	if e.kill {
		end, lasts = victim.program.Kill, d.deployment.session
	}
	owners, err := d.deployment.owners(ctx, d.probe.topic)
	if err != nil {
		return err
	}
	t, err := d.runIncident(ctx, lasts, end, gone(victim.id))
	if err != nil {
		return err
	}
	if e.kill {
		d.metrics.note(metric{event: e.String(), name: "until all its partitions advance again, s", decimals: 1, goal: lasts.Seconds() + recoveryGoal}, t.resumed)
	} else {
		d.metrics.note(metric{event: e.String(), name: "longest pause of its partitions, s", decimals: 2, goal: movePauseGoal}, t.paused)
	}
	d.noteOthers(e.String(), t, t.moved-owned(owners, victim.id))
	return d.addProcess(ctx)
}

// addProcess starts a process with a new ID and measures the pauses until it has partitions.
func (d *faultTest) addProcess(ctx context.Context) error {
	const event = "process joins"
	id := fmt.Sprint("new_", d.deployment.starts)
	start := func() error { return d.deployment.start(kindRun, id, defaultMemory) }
	var owners map[int]string
	t, err := d.runIncident(ctx, time.Second, start, func(now map[int]string) bool { owners = now; return owned(now, id) > 0 })
	if err != nil {
		return fmt.Errorf("%s: %w", event, err)
	}
	d.metrics.note(metric{event: event, name: "longest pause of partitions that move, s", decimals: 2, goal: movePauseGoal}, t.paused)
	d.noteOthers(event, t, t.moved-owned(owners, id))
	return nil
}
