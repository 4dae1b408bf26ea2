package demo

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/human"
)

// switchDemo is an application that uses a gateway, and never restarts its clients.
type switchDemo struct {
	*environment

	duration time.Duration        // see Config.Duration
	gateway  clientswitch.Gateway // the last state that the API has returned
}

// playSwitch starts a gateway and its clients, and runs the switches.
func (c Config) playSwitch(parent context.Context, env *environment, stateDir, apiURL string) (err error) {
	scenario := &switchDemo{environment: env, duration: c.Duration}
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

	source := env.clusters[sjc1].bootstrap
	target := env.clusters[dca1].bootstrap
	jobs.Go(func() {
		fail(c.Gateway(ctx, "--upstream", strings.Join(source, ","), "--target-upstream", strings.Join(target, ","),
			"--api", apiURL, "--token-file", "", "--state", stateDir, "--listen", "127.0.0.1:0",
			"--advertise", "127.0.0.1"))
	})
	if err = await(ctx, "the gateway", func() bool { return scenario.forwards(ctx, 0) }); err != nil {
		return err
	}

	env.out.Printf("gateway         %s", scenario.gateway.Address)
	application := env.applications[0]
	gateway := endpoint{name: "the gateway", options: []kgo.Opt{kgo.SeedBrokers(scenario.gateway.Address)}}
	defer application.start(ctx, gateway, fail).stop(0)
	env.out.Printf("1. A producer writes %s records/s through the gateway, "+
		"and the consumer group %s reads them. Neither is restarted.",
		human.Count(c.Rate), application.group)
	return scenario.runSwitches(ctx, apiURL)
}

// runSwitches moves the clients to the target and back. It then reports the switches that the user starts.
func (d *switchDemo) runSwitches(ctx context.Context, apiURL string) error {
	for step, to := range []string{dca1, sjc1} {
		if err := await(ctx, "group sync", func() bool { return d.groupsAreSynced(ctx) }); err != nil {
			return err
		}
		d.out.Printf("%d. causeway promote --reverse --to %s --yes", step+2, to)
		request := cutover.Request{Kind: cutover.Promote, To: to, Reverse: true}
		if err := d.cutOver(ctx, request); err != nil {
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
	for d.duration == 0 || time.Since(start) < d.duration {
		if !backoff.Sleep(ctx, pollInterval) {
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

// report waits until the group has records that were produced after a switch, and prints the counts.
func (d *switchDemo) report(ctx context.Context) error {
	if err := d.awaitNewRecords(ctx); err != nil {
		return err
	}
	application := d.applications[0]
	if err := application.audit(ctx, d.clusters[d.gateway.Cluster].endpoint()); err != nil {
		return err
	}

	const precision = 10 * time.Millisecond
	producer, group := application.ledger.takePauses()
	counts := application.ledger.counts()
	d.out.Printf("   switch %d: the clients use %s. Longest pause: producer %s, group %s.",
		d.gateway.Generation, d.gateway.Cluster, producer.Round(precision), group.Round(precision))
	d.out.Printf("   %s acknowledged so far: %d lost, %d stored twice; the group missed %d and repeated %d.",
		human.Plural(counts.Written, "record"), counts.Stranded, counts.Duplicates, counts.Missed, counts.Repeated)
	if counts.Stranded+counts.Duplicates+counts.Missed+counts.Repeated > 0 {
		return errors.New("records were lost or duplicated")
	}
	return nil
}
