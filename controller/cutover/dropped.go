package cutover

import (
	"context"
	"maps"
	"sync"

	"github.com/causeway-mirror/causeway/controller/cutover/plan"
	"github.com/causeway-mirror/causeway/controller/topicstate"
)

// droppedTopics applies directions.dropped to the stored state of the opposite direction, while another process leads
// that direction.
type droppedTopics struct {
	env      *environment
	opposite Opposite

	mu     sync.Mutex
	latest map[string]*topicstate.Promotion
}

// refresh does no I/O unless the opposite direction excludes a topic that was failed back. After an error, the previous
// result stays.
func (d *droppedTopics) refresh(ctx context.Context) error {
	both := d.env.directions()
	follower, _ := d.opposite.Manager()
	dropped := both.own.Select(func(name string) bool {
		record := both.own.Promoted[name]
		return both.opposite == nil && follower != nil && record.Failback != "" && follower.deps.KnownExcluded(record.Target)
	})
	if len(dropped) > 0 {
		ctx, cancel := context.WithTimeout(ctx, d.env.cfg.ReadTimeout)
		defer cancel()
		stored, err := readSnapshot(ctx, &follower.deps)
		if err != nil {
			return err
		}
		both.opposite = stored
		maps.DeleteFunc(dropped, func(name string, _ *topicstate.Promotion) bool { return !both.dropped(name) })
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	d.latest = dropped
	return nil
}

// readSnapshot reads the parts of a snapshot that directions.dropped needs, in the same order as leader.load.
func readSnapshot(ctx context.Context, deps *Deps) (*snapshot, error) {
	plans := plan.NewStore[planData](deps.Store, deps.Log, func() bool { return false })
	if err := plans.Load(ctx); err != nil {
		return nil, err
	}
	state, err := topicstate.Read(ctx, deps.Store, deps.Route)
	if err != nil {
		return nil, err
	}
	return &snapshot{State: state, plans: plans.List(), excluded: deps.KnownExcluded}, nil
}

// has is like directions.dropped, for the status. It does no I/O. The state of this direction shows a rebuild that has
// ended early, also while the state of the opposite direction cannot be read.
func (d *droppedTopics) has(both directions, name string) bool {
	if !both.oppositeExists || both.opposite != nil {
		return both.dropped(name)
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	return (d.latest[name] != nil || both.own.Promoted[name].Rebuilding()) && !both.own.plans.Busy(name)
}
