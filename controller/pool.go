package controller

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/causeway-mirror/causeway/controller/assign"
	"github.com/causeway-mirror/causeway/internal/coordination"
)

const (
	// electionPause is how long balancing pauses in all routes after the term of one route has begun or ended. A
	// process gains and loses its terms one after another, and meanwhile the pool has only a part of the load.
	electionPause = 2 * time.Second
	// maxShareAge is how long the measured loads in a share are reused. After a change of workers, each route needs the
	// shares of all other routes within a short time.
	maxShareAge = time.Second
)

// Pool lets the routes that one process leads balance their total load over the workers. Each route still assigns only
// its own partitions, and only to the workers that take part in it. The routes compute their plans one at a time, and
// each plan includes the loads and the latest plans of the other routes. No lock is held during I/O, so a route whose
// writes are stalled does not delay the others. A Pool is safe for concurrent use, and its zero value is empty.
type Pool struct {
	running atomic.Int32 // the number of running controllers, including those that do not lead

	mu     sync.Mutex
	shares []*share // one for each current term
}

// share is the load that one route puts on the workers.
type share struct {
	cluster  coordination.Cluster
	schedule *schedule
	meter    *loadMeter
	liveness Liveness

	// Pool.mu guards the remaining fields.
	parts   []assign.Partition
	state   *coordination.State // the snapshot from which parts was computed, or nil
	at      time.Time           // when parts was computed
	planned bool                // parts is a plan that the route is still writing
}

func (p *Pool) enter(own *share) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.shares = append(p.shares, own)
	if p.running.Load() > 1 {
		p.pauseLocked()
	}
}

func (p *Pool) leave(own *share) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.shares = slices.DeleteFunc(p.shares, func(s *share) bool { return s == own })
	p.pauseLocked()
}

func (p *Pool) pauseLocked() {
	for _, s := range p.shares {
		s.schedule.pause(time.Now().Add(electionPause))
		s.schedule.wake()
	}
}

// plan calls decide with the partitions of the other routes. The other routes then see the partitions in parts on their
// planned owners, until the caller calls written.
func (p *Pool) plan(
	own *share, parts []assign.Partition, decide func(others [][]assign.Partition) assign.Plan,
) assign.Plan {
	p.mu.Lock()
	defer p.mu.Unlock()
	var others [][]assign.Partition
	entered := false // false before and after the term
	for _, s := range p.shares {
		if s == own {
			entered = true
		} else if of := s.partitions(); len(of) > 0 {
			others = append(others, of)
		}
	}
	plan := decide(others)
	if entered && len(plan.Moves) > 0 {
		own.parts = slices.Clone(parts)
		own.state = nil
		own.planned = true
		for i := range own.parts {
			own.parts[i].Owner = plan.Owners[own.parts[i].Partition]
		}
	}
	return plan
}

// written makes the other routes see the route's stored assignment again, instead of its plan. It must be called after
// a failed write too.
func (p *Pool) written(own *share) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, s := range p.shares {
		if s == own && s.planned {
			s.parts = nil
			s.planned = false
		}
	}
}

// partitions returns the route's partitions for assign.Options.Others. The caller must hold the pool's lock.
func (s *share) partitions() []assign.Partition {
	now := time.Now()
	state := s.cluster.State()
	if s.planned || state == s.state && now.Sub(s.at) < maxShareAge {
		return s.parts
	}
	s.parts = s.meter.weightedPartitions(state)
	s.state = state
	s.at = now
	outage := false
	if s.liveness != nil {
		outage, _ = s.liveness.Degraded()
	}
	for i := range s.parts {
		// During an outage, a route keeps the load that was measured before. Its growing lag must not count, because
		// the route cannot catch up yet, and would push the other routes off its workers.
		s.parts[i].Held = outage || !state.MovesAllowed()
		if outage {
			s.parts[i].Lag = 0
		}
	}
	return s.parts
}

// others returns the shares of the other routes.
func (p *Pool) others(own *share) (others []*share) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, s := range p.shares {
		if s != own {
			others = append(others, s)
		}
	}
	return others
}

// draining returns the workers that are draining in any route. A route that was added after the drain has not stored
// the flag, and must avoid the worker too.
func (p *Pool) draining() map[string]bool {
	draining := map[string]bool{}
	for _, s := range p.others(nil) {
		for id, w := range s.cluster.State().Workers {
			draining[id] = draining[id] || w.Draining
		}
	}
	return draining
}

// owners returns the workers that own partitions of other routes.
func (p *Pool) owners(own *share) map[string]bool {
	owners := map[string]bool{}
	for _, other := range p.others(own) {
		maps.Copy(owners, ownersOf(other.cluster.State()))
	}
	return owners
}
