package demo

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
)

// The clusters have these names, because each switch exchanges the source and the target.
const east, west = "east", "west"

// switchDemo is an application that uses a gateway, and never restarts its clients.
type switchDemo struct {
	failoverDemo

	gateway clientswitch.Gateway // the last state that the API has returned
	// The tallies count the records of the producer, of the group, and of a direct reader of each cluster.
	producer, group tally
	stored          map[string]*tally
}

// playSwitch starts a gateway and its clients, and runs the switches.
func (c Config) playSwitch(
	parent context.Context, kafka embeddedClusters, stateDir, apiURL string, out Console,
) (err error) {
	api := client.New(client.Config{URL: apiURL, Token: func() (string, error) { return "", nil }}, out.Log)
	defer api.Close()
	scenario := &switchDemo{
		Config: c, api: api.ForRoute(route.DefaultName), out: out,
		stored: map[string]*tally{east: {}, west: {}},
	}
	ctx, fail := context.WithCancelCause(parent)
	var jobs sync.WaitGroup
	defer func() {
		fail(err)
		jobs.Wait()
		if parent.Err() != nil && c.Duration == 0 {
			err = nil // a demo without a duration ends with an interrupt
		} else if err != nil {
			err = context.Cause(ctx)
		}
	}()

	source, target := kafka.addresses()
	jobs.Go(func() {
		fail(c.Gateway(ctx, "--upstream", strings.Join(source, ","), "--target-upstream", strings.Join(target, ","),
			"--api", apiURL, "--token-file", "", "--state", stateDir, "--listen", "127.0.0.1:0",
			"--advertise", "127.0.0.1"))
	})
	if err = await(ctx, "the gateway", func() bool { return scenario.forwards(ctx, 0) }); err != nil {
		return err
	}

	gateway := []string{scenario.gateway.Address}
	out.Printf("gateway         %s", scenario.gateway.Address)
	member := append(groupOptions(kgo.NewOffset().AtStart()), kgo.ClientID(failoverGroup),
		kgo.HeartbeatInterval(500*time.Millisecond))
	jobs.Go(func() { fail(scenario.produce(ctx, gateway, scenario.producer.acknowledged)) })
	jobs.Go(func() { fail(readValues(ctx, gateway, scenario.group.read, member...)) })
	jobs.Go(func() { fail(readValues(ctx, source, scenario.stored[east].read)) })
	jobs.Go(func() { fail(readValues(ctx, target, scenario.stored[west].read)) })
	out.Printf("1. A producer writes %s records/s through the gateway, "+
		"and the consumer group %s reads them. Neither is restarted.",
		human.Count(c.Rate), failoverGroup)
	return scenario.runSwitches(ctx, apiURL)
}

// runSwitches moves the clients to the target and back. It then reports the switches that the user starts.
func (d *switchDemo) runSwitches(ctx context.Context, apiURL string) error {
	for step, to := range []string{west, east} {
		if err := await(ctx, "group sync", func() bool { return d.groupIsSynced(ctx) }); err != nil {
			return err
		}
		d.out.Printf("%d. causeway promote --reverse --to %s --yes", step+2, to)
		request := cutover.Request{Kind: cutover.Promote, To: to, Reverse: true}
		if _, err := d.cutOver(ctx, request); err != nil {
			return fmt.Errorf("the switch failed: %w", err)
		}
		next := d.gateway.Generation + 1
		if err := await(ctx, "the gateway", func() bool { return d.forwards(ctx, next) }); err != nil {
			return err
		}
		if err := d.report(ctx); err != nil {
			return err
		}
	}

	d.out.Printf("4. The clients keep running. Move them again at %s/ui/#/gateways", strings.TrimSuffix(apiURL, "/"))
	start := time.Now()
	for d.Duration == 0 || time.Since(start) < d.Duration {
		if !backoff.Sleep(ctx, failoverPoll) {
			break
		}
		if d.forwards(ctx, d.gateway.Generation+1) {
			// The user may have chosen a failover, which can lose records.
			if err := d.report(ctx); err != nil && ctx.Err() == nil {
				d.out.Printf("   %v", err)
			}
		}
	}
	return ctx.Err()
}

// forwards reports whether the gateway forwards in the generation or in a later one. If so, it updates d.gateway.
func (d *switchDemo) forwards(ctx context.Context, generation int32) bool {
	all, err := d.api.Gateways(ctx)
	if err != nil || len(all) == 0 || all[0].State != gateways.Forwarding || all[0].Generation < generation {
		return false
	}
	d.gateway = all[0]
	return true
}

// report waits until the readers have records that were produced after a switch, and prints the counts.
func (d *switchDemo) report(ctx context.Context) error {
	acked := d.producer.snapshot().acked
	cluster := d.stored[d.gateway.Cluster]
	err := await(ctx, "new records in every partition", func() bool {
		now := d.producer.snapshot().acked
		return now > acked && d.group.snapshot().passed(acked) && cluster.snapshot().passed(acked)
	})
	if err != nil {
		return err
	}

	stored := cluster.snapshot()
	group := d.group.snapshot()
	d.out.Printf("   switch %d: the clients use %s. Longest pause: producer %s, group %s.",
		d.gateway.Generation, d.gateway.Cluster, d.producer.takePause(), d.group.takePause())
	d.out.Printf("   %s acknowledged so far: %d lost, %d stored twice; the group missed %d and repeated %d.",
		human.Plural(acked, "record"), stored.missed, stored.repeated, group.missed, group.repeated)
	if stored.missed+stored.repeated+group.missed+group.repeated > 0 {
		return errors.New("records were lost or duplicated")
	}
	return nil
}

// await polls a condition for at most catchUpTimeout.
func await(ctx context.Context, subject string, met func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	for !met() {
		if !backoff.Sleep(ctx, failoverPoll) {
			return fmt.Errorf("failed to wait for %s: %w", subject, ctx.Err())
		}
	}
	return nil
}

// counts describes the records of one client. Record n is in partition n modulo failoverPartitions, so a reader finds
// missing and repeated records without storing their values.
type counts struct {
	next                    [failoverPartitions]int // the index of the next expected record within each partition
	acked, missed, repeated int
}

// passed reports whether a reader has a record after the first n records in every partition.
func (c counts) passed(n int) bool { return slices.Min(c.next[:]) > n/failoverPartitions+1 }

// tally holds the counts of a running client, and the longest time between two of its records.
type tally struct {
	mu     sync.Mutex
	counts counts
	last   time.Time
	pause  time.Duration
}

func (t *tally) update(change func(c *counts)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.last.IsZero() {
		t.pause = max(t.pause, time.Since(t.last))
	}
	t.last = time.Now()
	change(&t.counts)
}

func (t *tally) acknowledged(total int) { t.update(func(c *counts) { c.acked = total }) }

func (t *tally) read(value string) {
	n, err := strconv.Atoi(value)
	if err != nil || n < 0 {
		return // the user's own producer has written the record
	}
	t.update(func(c *counts) {
		next := &c.next[n%failoverPartitions]
		index := n / failoverPartitions
		if index < *next {
			c.repeated++
		} else {
			c.missed += index - *next
			*next = index + 1
		}
	})
}

func (t *tally) snapshot() counts {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.counts
}

// takePause returns the longest pause since its last call.
func (t *tally) takePause() (pause time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	pause = t.pause
	t.pause = 0
	return pause.Round(10 * time.Millisecond)
}
