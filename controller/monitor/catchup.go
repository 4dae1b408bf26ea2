package monitor

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/reports"
	"github.com/causeway-mirror/causeway/internal/status"
)

// CatchUp finds out on the leader whether the target has the records of the source.
type CatchUp struct {
	Term      controller.CurrentTerm
	Workers   *reports.Poller
	Collector *Collector
	// Cutovers is nil if the route has none.
	Cutovers *cutover.Manager
}

// WaitCaughtUp waits until a topic ("" means all topics) lags by at most limit records. If ctx ends first, ok is false
// and present is the remaining lag. After a success, the status is at least as new as the offsets that were compared.
func (c *CatchUp) WaitCaughtUp(ctx context.Context, topic string, limit int64) (present int64, ok bool, err error) {
	term, err := c.Term()
	if err != nil {
		return 0, false, err
	}
	if promoted, err := c.onlyPromoted(ctx, term, topic); promoted || err != nil {
		return 0, err == nil, err // the status has the stranded records
	}

	waiting, endWait := context.WithCancel(ctx)
	var commits sync.WaitGroup
	commits.Go(func() { c.Workers.RequestCommits(waiting) })
	present, ok, err = term.Lag.CaughtUp(ctx, topic, limit)
	endWait()
	commits.Wait()
	if !ok {
		return present, false, err
	}

	_ = c.Workers.Refresh(ctx) // the reports show which workers do not respond
	if err = ctx.Err(); err != nil {
		return present, false, err
	}
	err = term.Lag.Measure(ctx)
	return present, err == nil, err
}

// compareTimeout limits the comparison of ConfirmTarget, which also reads the brokers of other topics.
const compareTimeout = 2 * time.Second

// ConfirmTarget checks that the target still has the records that it acknowledged for a topic ("" means all topics). It
// asks the owners of the topic's partitions. It also compares the clusters, so that the status after a wait is current.
func (c *CatchUp) ConfirmTarget(ctx context.Context, topic string) error {
	term, err := c.Term()
	if err != nil {
		return err
	}

	var comparing sync.WaitGroup
	defer comparing.Wait()
	if c.Cutovers != nil {
		comparing.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, compareTimeout)
			defer cancel()
			c.Cutovers.Compare(ctx)
		})
	}

	owners := map[string]bool{}
	for name, mirrored := range term.State().Topics {
		for p := range mirrored.Partitions {
			if topic == "" || topic == name {
				owners[mirrored.Owner(p)] = true
			}
		}
	}
	return c.Workers.ConfirmTargets(ctx, owners, topic)
}

// discoveryTimeout limits how long an old source that hangs delays onlyPromoted.
const discoveryTimeout = 2 * time.Second

// onlyPromoted reports whether a topic ("" means the whole route) has only promoted partitions. If it has any, their
// stranded tails are measured again. For the whole route, it also needs evidence that the source has no later wave.
func (c *CatchUp) onlyPromoted(ctx context.Context, term *controller.Term, topic string) (bool, error) {
	if !c.hasPromoted(func(p cutover.Promotion) bool { return !p.FailedBack && (topic == "" || p.Topic == topic) }) {
		return false, nil
	}
	var discovering sync.WaitGroup
	var discoveryErr error
	discovering.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, discoveryTimeout)
		defer cancel()
		discoveryErr = term.Discoverer.Refresh(ctx)
	})
	err := c.Cutovers.Gaps().CheckSource(ctx)
	discovering.Wait()
	if err != nil || topic != "" {
		return true, err
	}
	// After the retirement of all its topics, the old source may be switched off.
	if discoveryErr != nil && c.hasPromoted(func(p cutover.Promotion) bool { return !p.FailedBack && p.Retired.IsZero() }) {
		return false, nil
	}
	notPromoted := func(p *status.Partition) bool { return !p.Promoted() }
	return !slices.ContainsFunc(c.Collector.Status().Partitions, notPromoted), nil
}

// hasPromoted reports whether one of the promoted topics matches. It does no I/O.
func (c *CatchUp) hasPromoted(matches func(cutover.Promotion) bool) bool {
	if c.Cutovers == nil {
		return false
	}
	all, _ := c.Cutovers.Promotions()
	return slices.ContainsFunc(all, matches)
}
