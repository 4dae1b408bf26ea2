package migrate

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/app/routecheck"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/spill/queue"
	"github.com/causeway-mirror/causeway/offsets/bolt"
)

// ErrNoState means that the old side has never mirrored anything, which suggests a wrong configuration.
var ErrNoState = errors.New("no mirror has stored its state there; check the coordination and offsets sections of --from")

// ErrSpilled means that the spill directory of the old side holds records, which the source may already have deleted.
var ErrSpilled = errors.New("spilled records are not migrated; run the old mirror until it has caught up, then stop it and try again")

// Result describes a finished migration. The counts include the entries that an earlier attempt has copied.
type Result struct {
	From        string `json:"from"`
	To          string `json:"to"`
	Checkpoints int    `json:"checkpoints"`
	Settings    int    `json:"topic_settings"`
	Commands    int    `json:"pending_commands"`
}

// Run copies the state between the backends of two validated configurations. Its errors include ErrRunning, ErrNoState,
// ErrSpilled, ErrDifferentState and *coordination.RouteMismatchError.
func Run(ctx context.Context, from, to *config.File, log hclog.Logger) (result Result, err error) {
	result = Result{From: location(from), To: location(to)}
	if result.From == result.To {
		return result, errors.New("--from and --to both store their checkpoints in " + result.From)
	}
	if from.Offsets.Store == config.StoreFile { // opening the store would create it
		if _, err := os.Stat(filepath.Join(from.Offsets.Dir, bolt.FileName)); errors.Is(err, os.ErrNotExist) {
			return result, fmt.Errorf("%s: %w", result.From, ErrNoState)
		}
	}
	if err = requireNoSpill(from.Spill().Dir); err != nil {
		return result, err
	}
	err = asLeader(ctx, from, log, func(ctx context.Context, old *side, oldCluster coordination.Cluster) error {
		all, err := old.export(ctx, oldCluster)
		if err != nil {
			return fmt.Errorf("%s: %w", result.From, err)
		}
		result.Checkpoints, result.Settings, result.Commands = len(all.checkpoints), len(all.settings), len(all.commands)
		return asLeader(ctx, to, log, func(ctx context.Context, next *side, c coordination.Cluster) error {
			if err := next.add(ctx, c, all); err != nil {
				return fmt.Errorf("%s: %w", result.To, err)
			}
			return errors.Join(old.requireNoWorkers(oldCluster), next.requireNoWorkers(c)) // a worker may have started meanwhile
		})
	})
	return result, err
}

// requireNoSpill checks the spill directory on this host. The directories of other hosts cannot be checked.
func requireNoSpill(dir string) error {
	spilled, err := queue.PartitionsIn(dir)
	switch {
	case len(spilled) > 0:
		return fmt.Errorf("directory %s has spill files of partition %s: %w", dir, spilled[0], ErrSpilled)
	case err != nil && !errors.Is(err, os.ErrNotExist):
		return fmt.Errorf("read the spill directory: %w", err)
	}
	return nil
}

func asLeader(ctx context.Context, f *config.File, log hclog.Logger, do func(context.Context, *side, coordination.Cluster) error) error {
	s, err := open(ctx, f, log)
	if err == nil {
		err = s.lead(ctx, func(ctx context.Context, c coordination.Cluster) error { return do(ctx, s, c) })
	}
	return errors.Join(err, s.Close())
}

// export reads the state of the old side. Both the checkpoints and the coordination state must exist. Otherwise a typo
// in coordination.cluster would lose the settings, and would hide a running mirror.
func (s *side) export(ctx context.Context, c coordination.Cluster) (*state, error) {
	all, err := s.read(ctx, c)
	if err != nil {
		return nil, err
	}
	if len(all.checkpoints) == 0 || len(all.record.Topics)+len(all.topics) == 0 {
		return nil, ErrNoState
	}
	if err = s.merge(&all.record, s.identity()); err != nil {
		return nil, err
	}
	all.record.Group, all.record.ID = "", "" // these fields belong to the old backend
	err = all.dropForeign()
	return all, err
}

// add writes the part of the state that the new side does not have yet.
func (s *side) add(ctx context.Context, c coordination.Cluster, all *state) error {
	existing, err := s.read(ctx, c)
	if err == nil {
		err = all.without(existing)
	}
	if err != nil {
		return err
	}
	err = s.coordinator.UpdateRoute(ctx, func(record *coordination.Route) error {
		return errors.Join(s.merge(record, all.record), s.merge(record, s.identity()))
	})
	if err == nil {
		err = all.writeCluster(ctx, c)
	}
	if err == nil {
		err = all.writeStore(ctx, s.store)
	}
	return err
}

// identity returns the part of the route record that follows from the side's configuration.
func (s *side) identity() coordination.Route {
	return routecheck.New(s.coordinator, s.file, nil, s.Log).Route
}

func (*side) merge(record *coordination.Route, other coordination.Route) error {
	if differences := record.Merge(other); differences != nil {
		return &coordination.RouteMismatchError{
			Location: "the recorded one", Differences: differences, Hint: "Both files must describe the route that was mirrored",
		}
	}
	return nil
}
