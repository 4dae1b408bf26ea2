package controller

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/controller/assign"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
)

// retryRebalance is the backoff after a failed rebalance.
const retryRebalance = time.Second

// trigger is the cause of a rebalance.
type trigger int

const (
	byWorkers  trigger = iota // a worker has joined, left or begun to drain, or a pause has ended; this affects all routes
	byPeriod                  // the periodic check of the load
	byOperator                // ignores delays and pauses
)

// Rebalancer moves partitions when workers join or leave, when the load is uneven, and at the request of an operator.
type Rebalancer struct {
	minInterval time.Duration // see Rebalance.MinInterval
	localWorker string        // see Config.LocalWorker
	start       time.Time     // the start of the term

	log           hclog.Logger
	events        *events.Log
	metrics       *metrics
	cluster       coordination.Cluster
	liveness      Liveness
	differences   func() map[string][]string
	schedule      *schedule
	meter         *loadMeter
	writer        *writer
	planner       *planner
	wakeDiscovery chan struct{}

	lastRun atomic.Int64 // time of the last load-based rebalance, in Unix nanoseconds
}

// watch reassigns partitions when workers join, leave or drain, until ctx ends.
func (r *Rebalancer) watch(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	differences := r.differences()
	for {
		changed := r.cluster.Changed()
		now := time.Now()
		state := r.cluster.State()
		joined, left := r.schedule.observe(state, now)
		if len(joined)+len(left) > 0 {
			r.meter.loads.distort(now.Add(warmUpTime))
		}
		r.reportMembership(joined, left)

		if next := r.differences(); !maps.EqualFunc(next, differences, slices.Equal) {
			differences = next
			backoff.Wake(r.wakeDiscovery) // the fingerprints and the choice of workers depend on the differences
			r.schedule.request(now)
		}
		if r.schedule.due(now) {
			if _, err := r.rebalance(ctx, byWorkers); err != nil {
				r.log.Warn("rebalance failed; retrying", "error", err)
				r.schedule.request(now.Add(retryRebalance))
			}
		}

		timer.Reset(r.schedule.untilNext(time.Now()))
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-timer.C:
		case <-r.schedule.woken:
		}
	}
}

// reportMembership emits events for the workers that joined or left, and updates the worker count.
func (r *Rebalancer) reportMembership(joined, lost []string) {
	for _, id := range joined {
		r.events.Emit(events.Event{
			Type:     events.WorkerJoined,
			Severity: events.Info,
			Message:  "worker " + id + " joined",
		})
	}
	for _, id := range lost {
		if id != r.localWorker {
			r.events.Emit(events.Event{
				Type:     events.WorkerLost,
				Severity: events.Warning,
				Message:  "worker " + id + " left or was lost",
			})
		}
	}

	live := 0
	for _, w := range r.cluster.State().Workers {
		if w.Live {
			live++
		}
	}
	r.metrics.workers.Set(float64(live))
}

// balanceLoad is the periodic job that balances the load and moves stuck partitions.
func (r *Rebalancer) balanceLoad(ctx context.Context) error {
	last := time.Unix(0, r.lastRun.Load())
	if time.Since(last) < r.minInterval {
		return nil
	}

	r.pollWorkers(ctx)
	moved, err := r.rebalance(ctx, byPeriod)
	if moved > 0 {
		r.lastRun.Store(time.Now().UnixNano())
	}
	return err
}

// Rebalance reassigns partitions now, ignoring all delays, and returns the number of partitions that moved.
func (r *Rebalancer) Rebalance(ctx context.Context) (int, error) {
	r.pollWorkers(ctx)
	return r.rebalance(ctx, byOperator)
}

// Balancing reports whether partitions may move.
func (r *Rebalancer) Balancing() bool { return r.cluster.State().MovesAllowed() }

// SetBalancing enables or disables partition moves. Enabling them also assigns the partitions that lost their owner in
// the meantime.
func (r *Rebalancer) SetBalancing(ctx context.Context, on bool) error {
	if err := r.cluster.SetBalancing(ctx, on); err != nil {
		return err
	}
	if on {
		r.schedule.request(r.start) // a time in the past, so the rebalance is due immediately
		r.schedule.wake()
	}
	return nil
}

// pollWorkers checks which workers respond. It runs before any partition move that is not urgent. A worker that was
// just killed appears live until its session times out, and it must not receive partitions in that time.
func (r *Rebalancer) pollWorkers(ctx context.Context) {
	if r.liveness == nil {
		return
	}
	if err := r.liveness.Poll(ctx); err != nil && ctx.Err() == nil {
		r.log.Warn("failed to poll the workers before a rebalance", "error", err)
	}
}

// rebalance computes a new assignment and writes the topics that changed. It does nothing while balancing is disabled.
func (r *Rebalancer) rebalance(ctx context.Context, cause trigger) (int, error) {
	moved := 0
	start := time.Now()
	r.meter.checkOutage(start)

	err := r.writer.change(ctx, func(state *coordination.State) error {
		if !state.MovesAllowed() {
			return nil
		}
		plan := r.planner.rebalance(state, cause)
		if len(plan.Moves) == 0 {
			return nil
		}

		r.events.Emit(events.Event{
			Type:     events.RebalanceStarted,
			Severity: events.Info,
			Message:  "reassigning " + human.Plural(len(plan.Moves), "partition"),
			Reason:   summary(plan.Moves),
		})
		if err := r.cluster.Write(ctx, applied(state, plan.Moves)); err != nil {
			return err
		}
		moved = len(plan.Moves)
		r.recordMoves(plan.Moves)
		return nil
	})
	if err != nil {
		return 0, fmt.Errorf("rebalance: %w", err)
	}

	if moved > 0 {
		r.metrics.rebalanceSeconds.Observe(time.Since(start).Seconds())
		r.events.Emit(events.Event{
			Type:     events.RebalanceFinished,
			Severity: events.Info,
			Message:  human.Plural(moved, "partition") + " reassigned",
		})
	}
	return moved, nil
}

// recordMoves logs and counts moves, and records the moves of stuck partitions.
func (r *Rebalancer) recordMoves(moves []assign.Move) {
	now := time.Now()
	r.meter.loads.distort(now.Add(warmUpTime))
	for _, m := range moves {
		r.metrics.moves.WithLabelValues(string(m.Reason)).Inc()
		r.log.Info("partition reassigned", "partition", m.Partition, "from", m.From, "to", m.To, "reason", m.Reason)
		if m.Reason == assign.Stuck {
			r.meter.lags.RecordMove(m.Partition, now)
		}
	}
}

// maxSummaryGroups limits how many groups of partition moves a summary lists.
const maxSummaryGroups = 10

// summary describes moves in one line. It groups them by old owner, new owner and reason, with the largest group first.
// A group with a single partition names that partition.
func summary(moves []assign.Move) string {
	kinds := map[assign.Move][]route.Partition{} // the key is a Move whose partition field is not set
	for _, m := range moves {
		kind := assign.Move{From: cmp.Or(m.From, "none"), To: cmp.Or(m.To, "none"), Reason: m.Reason}
		kinds[kind] = append(kinds[kind], m.Partition)
	}
	order := slices.SortedFunc(maps.Keys(kinds), func(a, b assign.Move) int {
		return cmp.Or(
			len(kinds[b])-len(kinds[a]),
			cmp.Compare(a.From, b.From),
			cmp.Compare(a.To, b.To),
			cmp.Compare(a.Reason, b.Reason),
		)
	})

	var parts []string
	for i, kind := range order {
		if i == maxSummaryGroups {
			parts = append(parts, fmt.Sprintf("and %d more groups of partition moves", len(order)-i))
			break
		}
		what := strconv.Itoa(len(kinds[kind]))
		if len(kinds[kind]) == 1 {
			what = kinds[kind][0].String()
		}
		parts = append(parts, fmt.Sprintf("%s from %s to %s (%s)", what, kind.From, kind.To, kind.Reason))
	}
	return strings.Join(parts, "; ")
}
