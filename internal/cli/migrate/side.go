package migrate

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/config/agreement"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/ownership"
	"github.com/causeway-mirror/causeway/internal/state"
	"github.com/causeway-mirror/causeway/offsets"
)

// leaderPollInterval is how often a side is checked for another leader.
const leaderPollInterval = 50 * time.Millisecond

// ErrRunning means that a process of the mirror is still running.
var ErrRunning = errors.New("the mirror is running; stop all of its processes, " +
	"and wait for the session timeout of any that were killed")

// side is the coordination state and the checkpoint store of one route in one backend.
type side struct {
	id          string // of this process
	file        *config.Route
	location    string // for messages
	store       state.Store
	coordinator coordination.Coordinator
	shared      ownership.Store
	problem     func() error // why the backend is unusable at the moment
	close       func() error
	openFormat  func(context.Context) error // see app.RouteBackend
}

// routeState is the state of a route, with the route record that identifies its clusters and its topic mapping.
type routeState struct {
	*state.Snapshot

	record coordination.Route
}

// backend returns the stored state of the side. The cluster IDs of the route record select the owner records.
func (s *side) backend(cluster coordination.Cluster, record *coordination.Route) state.Backend {
	scope := ownership.Scope{Source: record.SourceID, Target: record.TargetID}
	owners := &ownership.Table{
		Route: s.file.RouteName().ID().StorageKey(),
		Store: s.shared,
		Scope: func(context.Context) (ownership.Scope, error) { return scope, nil },
	}
	return state.Backend{Cluster: cluster, Store: s.store, Owners: owners}
}

// errReadOnly ends a call of UpdateRoute without a write.
var errReadOnly = errors.New("read only")

func (s *side) read(ctx context.Context, cluster coordination.Cluster) (*routeState, error) {
	var record coordination.Route
	err := s.coordinator.UpdateRoute(ctx, func(stored *coordination.Route) error {
		record = *stored
		return errReadOnly
	})
	if !errors.Is(err, errReadOnly) {
		return nil, err
	}

	snapshot, err := state.Export(ctx, s.backend(cluster, &record), cluster.State(), state.ForMigration)
	if err != nil {
		return nil, err
	}
	return &routeState{Snapshot: snapshot, record: record}, nil
}

// export reads the state of the old side. Unless mayBeUnused is set, both the checkpoints and the coordination state
// must exist. Otherwise a typo in coordination.cluster would lose the settings, and would hide a running mirror.
func (s *side) export(ctx context.Context, cluster coordination.Cluster, mayBeUnused bool) (*routeState, error) {
	all, err := s.read(ctx, cluster)
	if err != nil {
		return nil, err
	}
	noCheckpoints := len(all.Store.Checkpoints) == 0
	noCoordination := all.record == coordination.Route{} && len(all.Topics) == 0
	if !mayBeUnused && (noCheckpoints || noCoordination) {
		return nil, ErrNoState
	}

	if err := mergeRecord(&all.record, s.identity()); err != nil {
		return nil, err
	}
	// These fields belong to the old backend.
	all.record.Group = ""
	all.record.ID = ""

	if err := dropForeign(all.Snapshot); err != nil {
		return nil, err
	}
	return all, nil
}

// dropForeign removes the offsets that another program has stored in ZooKeeper, which are not complete checkpoints. It
// fails if this mirror or its configuration has used the topic of such an offset.
func dropForeign(snapshot *state.Snapshot) error {
	mirrored := map[string]bool{}
	for _, topic := range snapshot.Topics {
		mirrored[topic.Topic] = true
	}

	var own []offsets.Checkpoint
	for _, checkpoint := range snapshot.Store.Checkpoints {
		switch {
		case !checkpoint.Foreign:
			own = append(own, checkpoint)
		case mirrored[checkpoint.Partition.Topic], checkpoint.HasProducerID():
			return fmt.Errorf("the offset of %s was written by another program, such as uReplicator; "+
				"mirror that partition once with Causeway, and try again", checkpoint.Partition)
		}
	}
	snapshot.Store.Checkpoints = own
	return nil
}

// add writes the part of the state that the new side does not have yet. It writes nothing if the side has other state.
func (s *side) add(ctx context.Context, cluster coordination.Cluster, all *routeState) error {
	existing, err := s.read(ctx, cluster)
	if err != nil {
		return err
	}
	missing, err := all.Without(existing.Snapshot)
	if err != nil {
		return err
	}

	err = s.coordinator.UpdateRoute(ctx, func(record *coordination.Route) error {
		// Both merges run, so that the error lists all differences.
		return errors.Join(mergeRecord(record, all.record), mergeRecord(record, s.identity()))
	})
	if err != nil {
		return err
	}
	return state.Import(ctx, s.backend(cluster, &all.record), missing)
}

// identity returns the part of the route record that follows from the side's configuration.
func (s *side) identity() coordination.Route {
	return agreement.RouteCheck(s.file, nil).Route
}

func mergeRecord(record *coordination.Route, other coordination.Route) error {
	if differences := record.Merge(other); differences != nil {
		return &coordination.RouteMismatchError{
			Location:    "the recorded one",
			Differences: differences,
			Hint:        "Both files must describe the route that was mirrored",
		}
	}
	return nil
}

// lead calls do once, as the leader of the side. It returns ErrRunning if the side has another leader or a live worker.
func (s *side) lead(ctx context.Context, do func(context.Context, coordination.Cluster) error) error {
	ctx, cancel := context.WithCancel(ctx)
	var running, unreachable, result error
	var watching sync.WaitGroup
	watching.Go(func() {
		for backoff.Sleep(ctx, leaderPollInterval) {
			leader, err := s.coordinator.Leader(ctx)
			if leader.ID != "" && leader.ID != s.id {
				running = fmt.Errorf("%s: %s is the leader: %w", s.location, leader.ID, ErrRunning)
				cancel()
			} else if ctx.Err() == nil {
				unreachable = err
				if problem := s.problem(); problem != nil {
					unreachable = problem
				}
			}
		}
	})
	led := false
	err := s.coordinator.Campaign(ctx, func(term context.Context, c coordination.Cluster) error {
		defer cancel()
		led = true
		result = s.requireNoWorkers(c)
		if result == nil {
			result = do(term, c)
		}
		return nil
	})
	cancel()
	watching.Wait()
	switch {
	case running != nil:
		return running
	case led:
		return result
	case unreachable != nil:
		err = unreachable
	case err == nil:
		err = context.Cause(ctx)
	}
	return fmt.Errorf("%s: cannot become the leader: %w", s.location, err)
}

func (s *side) requireNoWorkers(c coordination.Cluster) error {
	for _, w := range c.State().Workers {
		if w.Live {
			return fmt.Errorf("%s: worker %s is live: %w", s.location, w.ID, ErrRunning)
		}
	}
	return nil
}
