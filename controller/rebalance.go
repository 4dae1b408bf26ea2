package controller

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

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

// watch reassigns partitions when workers join, leave or drain, until ctx ends.
func (t *Term) watch(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	differences := t.deps.Differences()
	for {
		changed := t.cluster.Changed()
		now := time.Now()
		s := t.cluster.State()
		joined, left := t.schedule.observe(s, now)
		if len(joined)+len(left) > 0 {
			t.loads.distort(now.Add(warmUpTime))
		}
		t.reportMembership(joined, left)
		if next := t.deps.Differences(); !maps.EqualFunc(next, differences, slices.Equal) {
			differences = next
			backoff.Wake(t.discovery.wake) // the fingerprints and the choice of workers depend on the differences
			t.schedule.request(now)
		}
		if t.schedule.due(now) {
			if _, err := t.rebalance(ctx, byWorkers); err != nil {
				t.deps.Log.Warn("rebalance failed; retrying", "error", err)
				t.schedule.request(now.Add(retryRebalance))
			}
		}
		timer.Reset(t.schedule.untilNext(time.Now()))
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-timer.C:
		case <-t.kick:
		}
	}
}

// reportMembership emits events for the workers that joined or left, and updates the worker count.
func (t *Term) reportMembership(joined, lost []string) {
	for _, id := range joined {
		t.deps.Events.Emit(events.Event{
			Type:     events.WorkerJoined,
			Severity: events.Info,
			Message:  "worker " + id + " joined",
		})
	}
	for _, id := range lost {
		if id != t.cfg.LocalWorker {
			t.deps.Events.Emit(events.Event{
				Type:     events.WorkerLost,
				Severity: events.Warning,
				Message:  "worker " + id + " left or was lost",
			})
		}
	}
	live := 0
	for _, w := range t.cluster.State().Workers {
		if w.Live {
			live++
		}
	}
	t.metrics.workers.Set(float64(live))
}

// Rebalance reassigns partitions now, ignoring all delays, and returns the number of partitions that moved.
func (t *Term) Rebalance(ctx context.Context) (int, error) {
	t.pollWorkers(ctx)
	return t.rebalance(ctx, byOperator)
}

// pollWorkers checks which workers respond. It runs before any partition move that is not urgent. A worker that was
// just killed appears live until its session times out, and it must not receive partitions in that time.
func (t *Term) pollWorkers(ctx context.Context) {
	if t.deps.Liveness == nil {
		return
	}
	if err := t.deps.Liveness.Poll(ctx); err != nil && ctx.Err() == nil {
		t.deps.Log.Warn("failed to poll the workers before a rebalance", "error", err)
	}
}

// silent returns the workers that have stopped responding, each with the time of its last response. It omits a worker
// that has joined again since then, because the failed request may have been sent while that worker was restarting.
func (t *Term) silent() map[string]time.Time {
	if t.deps.Liveness == nil {
		return nil
	}
	silent := maps.Clone(t.deps.Liveness.Silent())
	maps.DeleteFunc(silent, t.schedule.joinedAfter)
	return silent
}

// rebalance computes a new assignment and writes the topics that changed. It does nothing while balancing is disabled.
func (t *Term) rebalance(ctx context.Context, cause trigger) (int, error) {
	moved := 0
	immediate := cause == byOperator
	start := time.Now()
	t.checkOutage(start)
	err := t.change(ctx, func(s *coordination.State) error {
		if !s.MovesAllowed() {
			return nil
		}
		spilled := t.spilled(s)
		workers, options := t.workers(s, immediate)
		parts := t.weightedPartitions(s)
		if !immediate {
			parts = t.held(s, parts)
			options.NoBalance = t.schedule.paused(time.Now())
		}
		for i, p := range parts {
			parts[i].Held = p.Held || spilled[p.Owner][p.Partition]
		}
		plan := t.deps.Pool.plan(t, parts, func(others [][]assign.Partition) assign.Plan {
			options.Others = others
			options.OnlyExcess = len(others) > 0 && cause == byWorkers
			return assign.Decide(workers, parts, options)
		})
		if len(plan.Moves) == 0 {
			return nil
		}
		t.deps.Events.Emit(events.Event{
			Type:     events.RebalanceStarted,
			Severity: events.Info,
			Message:  "reassigning " + human.Plural(len(plan.Moves), "partition"),
			Reason:   summary(plan.Moves),
		})
		if err := t.cluster.Write(ctx, applied(s, plan.Moves)); err != nil {
			return err
		}
		moved = len(plan.Moves)
		t.recordMoves(plan.Moves)
		return nil
	})
	if err != nil {
		return 0, fmt.Errorf("rebalance: %w", err)
	}
	if moved > 0 {
		t.metrics.rebalanceSeconds.Observe(time.Since(start).Seconds())
		t.deps.Events.Emit(events.Event{
			Type:     events.RebalanceFinished,
			Severity: events.Info,
			Message:  human.Plural(moved, "partition") + " reassigned",
		})
	}
	return moved, nil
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
		return cmp.Or(len(kinds[b])-len(kinds[a]), cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To), cmp.Compare(a.Reason, b.Reason))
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

// recordMoves logs and counts moves, and records the moves of stuck partitions.
func (t *Term) recordMoves(moves []assign.Move) {
	now := time.Now()
	t.loads.distort(now.Add(warmUpTime))
	for _, m := range moves {
		t.metrics.moves.WithLabelValues(string(m.Reason)).Inc()
		t.deps.Log.Info("partition reassigned", "partition", m.Partition, "from", m.From, "to", m.To, "reason", m.Reason)
		if m.Reason == assign.Stuck {
			t.lag.RecordMove(m.Partition, now)
		}
	}
}

// applied returns the topics that the moves change, with the moves applied.
func applied(s *coordination.State, moves []assign.Move) []coordination.Topic {
	changed := map[string]coordination.Topic{}
	for _, m := range moves {
		topic, ok := changed[m.Partition.Topic]
		if !ok {
			topic = s.Topics[m.Partition.Topic]
			assigned := make(coordination.Assignment, len(topic.Assigned)) // entries are replaced, so they need no deep copy
			maps.Copy(assigned, topic.Assigned)
			topic.Assigned = assigned
			changed[topic.Name] = topic
		}
		p := m.Partition.Partition
		state := coordination.Online
		if topic.Blacklisted(p) {
			state = coordination.Offline
		}
		if m.To != "" {
			topic.Assigned[p] = map[string]string{m.To: state}
		}
	}
	out := make([]coordination.Topic, 0, len(changed))
	for _, name := range slices.Sorted(maps.Keys(changed)) {
		out = append(out, changed[name])
	}
	return out
}

// workers returns the workers and options for package assign. Unless immediate is true, it omits new workers. A worker
// is new if it owns no partitions and joined less than Rebalance.Delay ago.
func (t *Term) workers(s *coordination.State, immediate bool) ([]assign.Worker, assign.Options) {
	owners := sync.OnceValue(func() map[string]bool { return ownersOf(s) })
	now := time.Now()
	silent := t.silent()
	draining := t.deps.Pool.draining()
	var out []assign.Worker
	usable := 0
	for _, id := range slices.Sorted(maps.Keys(s.Workers)) {
		w := s.Workers[id]
		if !immediate && t.schedule.delayed(id, now) && !owners()[id] {
			continue
		}
		w.Draining = w.Draining || draining[id]
		if w.Usable() {
			usable++
		}
		_, quiet := silent[id]
		out = append(out, assign.Worker{ID: id, Live: w.Live, Enabled: !w.Disabled, Draining: w.Draining, Silent: quiet})
	}
	avoided := t.avoided(out)
	for i := range out {
		out[i].Silent = out[i].Silent || avoided[out[i].ID]
	}
	o := assign.Options{
		Threshold: t.cfg.Rebalance.Threshold,
		CatchUp:   t.cfg.Lag.MinTime,
		MaxActive: t.cfg.Rebalance.MaxActive,
	}
	if t.cfg.Rebalance.Spares > 0 && o.MaxActive == 0 {
		o.MaxActive = max(1, usable-t.cfg.Rebalance.Spares)
	}
	return out, o
}

// ownersOf returns the workers that own partitions.
func ownersOf(s *coordination.State) map[string]bool {
	owners := map[string]bool{}
	for _, topic := range s.Topics {
		for p := range topic.Assigned {
			owners[topic.Owner(p)] = true
		}
	}
	return owners
}

// held marks the partitions whose owner has been down for less than Rebalance.Delay, so that they do not move yet.
func (t *Term) held(s *coordination.State, parts []assign.Partition) []assign.Partition {
	now := time.Now()
	for i := range parts {
		owner := parts[i].Owner
		parts[i].Held = owner != "" && !s.Workers[owner].Live && t.schedule.delayed(owner, now)
	}
	return parts
}

// spilled returns, for each live worker, the partitions that have spilled records on its disk. The worker keeps these
// partitions even while it drains. The source may have deleted the records, so the worker's disk may hold the only
// copy. If a worker is down, its partitions move even if it has spilled records.
func (t *Term) spilled(s *coordination.State) map[string]map[route.Partition]bool {
	if t.deps.Liveness == nil {
		return nil
	}
	all := map[string]map[route.Partition]bool{}
	for worker, of := range t.deps.Liveness.Spilled() {
		if !s.Workers[worker].Live {
			continue
		}
		all[worker] = make(map[route.Partition]bool, len(of))
		for _, p := range of {
			all[worker][p] = true
		}
	}
	return all
}

// weightedPartitions returns all partitions with their weights, as input for package assign.
func (t *Term) weightedPartitions(s *coordination.State) []assign.Partition {
	now := time.Now()
	parts := s.Partitions()
	out := make([]assign.Partition, 0, len(parts))
	for _, p := range parts {
		topic := s.Topics[p.Topic]
		part := assign.Partition{
			Partition:   p,
			Weight:      assign.UnknownWeight,
			Owner:       topic.Owner(p.Partition),
			Pin:         s.Pins[p],
			Blacklisted: topic.Blacklisted(p.Partition),
			Stuck:       !s.Paused(p.Topic) && t.lag.Stuck(p, now),
		}
		if known, ok := t.loads.get(p); ok {
			part.Weight = max(known.mean, idleWeight)
		}
		if lag, ok := t.lag.Lagging(p, now); ok {
			part.Lag = lag.Time
		}
		out = append(out, part)
	}
	return out
}

// balanceLoad is the periodic job that balances the load and moves stuck partitions.
func (t *Term) balanceLoad(ctx context.Context) error {
	last := time.Unix(0, t.lastRun.Load())
	if time.Since(last) < t.cfg.Rebalance.MinInterval {
		return nil
	}
	t.pollWorkers(ctx)
	moved, err := t.rebalance(ctx, byPeriod)
	if moved > 0 {
		t.lastRun.Store(time.Now().UnixNano())
	}
	return err
}
