package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
)

// errAwaitRestore rejects a topic discovery, a new topic or a backup with Config.AwaitRestore.
var errAwaitRestore = errors.New("the route has no stored state and waits for `causeway restore FILE`; " +
	"to start it without a backup, restart the processes without --await-restore (controller.await_restore)")

// requireRestored returns errAwaitRestore while the route waits for a backup. Any other error means that this is unknown.
func (t *Term) requireRestored(ctx context.Context) error {
	if !t.cfg.AwaitRestore || t.discovery.restored.Load() {
		return nil
	}
	switch found, err := t.hasState(ctx); {
	case err != nil:
		return fmt.Errorf("check whether the route waits for a restore: %w", err)
	case !found:
		return errAwaitRestore
	}
	t.discovery.restored.Store(true) // the state cannot go back during a term
	return nil
}

// hasState reports whether the route has run with the stored state. A route without topic patterns never stores a first
// discovery, so its topics and promotions decide. Exclusions are no evidence, because checkLineage adds them to an empty state.
func (t *Term) hasState(ctx context.Context) (bool, error) {
	if t.discovers() && t.deps.Checkpoints != nil {
		r, err := t.deps.Checkpoints.Route(ctx)
		return r.Discovered, err
	}
	s := t.cluster.State()
	promoted, err := t.promoted(ctx, slices.Collect(maps.Keys(s.Excluded)))
	return len(s.Topics)+len(promoted) > 0, err
}
