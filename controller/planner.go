package controller

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/controller/assign"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
)

// planner chooses the workers for partitions. It collects the input of package assign, which makes the decisions. It does
// no I/O.
type planner struct {
	cfg       Rebalance
	catchUp   time.Duration // see assign.Options
	liveness  Liveness
	pool      *Pool
	share     *share
	schedule  *schedule
	meter     *loadMeter
	agreement *agreement
}

// rebalance returns the moves that the state needs. The caller must hold the write lock.
func (pl *planner) rebalance(state *coordination.State, cause trigger) assign.Plan {
	immediate := cause == byOperator
	spilled := pl.spilled(state)
	workers, options := pl.workers(state, immediate)
	parts := pl.meter.weightedPartitions(state)
	if !immediate {
		parts = pl.held(state, parts)
		options.NoBalance = pl.schedule.paused(time.Now())
	}
	for i, p := range parts {
		parts[i].Held = p.Held || spilled[p.Owner][p.Partition]
	}

	return pl.pool.plan(pl.share, parts, func(others [][]assign.Partition) assign.Plan {
		options.Others = others
		options.OnlyExcess = len(others) > 0 && cause == byWorkers
		return assign.Decide(workers, parts, options)
	})
}

// place assigns the unassigned partitions of new or expanded topics. The given topics override the entries in state.
// The caller must hold the write lock.
func (pl *planner) place(state *coordination.State, topics []coordination.Topic) []coordination.Topic {
	now := make(map[string]coordination.Topic, len(topics))
	for _, topic := range topics {
		now[topic.Name] = topic.Clone()
	}
	merged := &coordination.State{
		Topics:  make(map[string]coordination.Topic, len(state.Topics)+len(now)),
		Workers: state.Workers,
		Pins:    state.Pins,
	}
	maps.Copy(merged.Topics, state.Topics)
	maps.Copy(merged.Topics, now)

	workers, options := pl.workers(merged, true)
	parts := pl.meter.weightedPartitions(merged)
	plan := pl.pool.plan(pl.share, parts, func(others [][]assign.Partition) assign.Plan {
		options.Others = others
		return assign.Place(workers, parts, options)
	})
	for _, m := range plan.Moves {
		if topic, ok := now[m.Partition.Topic]; ok && m.To != "" {
			topic.Assigned[m.Partition.Partition] = map[string]string{m.To: coordination.Online}
		}
	}

	out := make([]coordination.Topic, 0, len(topics))
	for _, topic := range topics {
		out = append(out, now[topic.Name])
	}
	return out
}

// workers returns the workers and options for package assign. Unless immediate is true, it omits new workers. A worker
// is new if it owns no partitions and joined less than Rebalance.Delay ago.
func (pl *planner) workers(state *coordination.State, immediate bool) ([]assign.Worker, assign.Options) {
	owners := sync.OnceValue(func() map[string]bool { return ownersOf(state) })
	now := time.Now()
	silent := pl.silent()
	draining := pl.pool.draining()

	var out []assign.Worker
	usable := 0
	for _, id := range slices.Sorted(maps.Keys(state.Workers)) {
		w := state.Workers[id]
		if !immediate && pl.schedule.delayed(id, now) && !owners()[id] {
			continue
		}
		w.Draining = w.Draining || draining[id]
		if w.Usable() {
			usable++
		}
		_, quiet := silent[id]
		out = append(out, assign.Worker{ID: id, Live: w.Live, Enabled: !w.Disabled, Draining: w.Draining, Silent: quiet})
	}

	avoided := pl.agreement.avoided(out)
	for i := range out {
		out[i].Silent = out[i].Silent || avoided[out[i].ID]
	}

	o := assign.Options{
		Threshold: pl.cfg.Threshold,
		CatchUp:   pl.catchUp,
		MaxActive: pl.cfg.MaxActive,
	}
	if pl.cfg.Spares > 0 && o.MaxActive == 0 {
		o.MaxActive = max(1, usable-pl.cfg.Spares)
	}
	return out, o
}

// silent returns the workers that have stopped responding, each with the time of its last response. It omits a worker
// that has joined again since then, because the failed request may have been sent while that worker was restarting.
func (pl *planner) silent() map[string]time.Time {
	if pl.liveness == nil {
		return nil
	}
	silent := maps.Clone(pl.liveness.Silent())
	maps.DeleteFunc(silent, pl.schedule.joinedAfter)
	return silent
}

// held marks the partitions whose owner has been down for less than Rebalance.Delay, so that they do not move yet.
func (pl *planner) held(state *coordination.State, parts []assign.Partition) []assign.Partition {
	now := time.Now()
	for i := range parts {
		owner := parts[i].Owner
		parts[i].Held = owner != "" && !state.Workers[owner].Live && pl.schedule.delayed(owner, now)
	}
	return parts
}

// spilled returns, for each live worker, the partitions that have spilled records on its disk. The worker keeps these
// partitions even while it drains. The source may have deleted the records, so the worker's disk may hold the only
// copy. If a worker is down, its partitions move even if it has spilled records.
func (pl *planner) spilled(state *coordination.State) map[string]map[route.Partition]bool {
	if pl.liveness == nil {
		return nil
	}
	all := map[string]map[route.Partition]bool{}
	for worker, of := range pl.liveness.Spilled() {
		if !state.Workers[worker].Live {
			continue
		}
		all[worker] = make(map[route.Partition]bool, len(of))
		for _, p := range of {
			all[worker][p] = true
		}
	}
	return all
}

// hasSpilled reports whether the worker had spilled records of the partition at the latest poll.
func (pl *planner) hasSpilled(worker string, p route.Partition) bool {
	return pl.liveness != nil && slices.Contains(pl.liveness.Spilled()[worker], p)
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

// applied returns the topics that the moves change, with the moves applied.
func applied(s *coordination.State, moves []assign.Move) []coordination.Topic {
	changed := map[string]coordination.Topic{}
	for _, move := range moves {
		topic, ok := changed[move.Partition.Topic]
		if !ok {
			topic = s.Topics[move.Partition.Topic]
			// Entries are replaced, so they need no deep copy.
			assigned := make(coordination.Assignment, len(topic.Assigned))
			maps.Copy(assigned, topic.Assigned)
			topic.Assigned = assigned
			changed[topic.Name] = topic
		}

		p := move.Partition.Partition
		state := coordination.Online
		if topic.Blacklisted(p) {
			state = coordination.Offline
		}
		if move.To != "" {
			topic.Assigned[p] = map[string]string{move.To: state}
		}
	}

	out := make([]coordination.Topic, 0, len(changed))
	for _, name := range slices.Sorted(maps.Keys(changed)) {
		out = append(out, changed[name])
	}
	return out
}
