package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/causeway-mirror/causeway/internal/coordination"
)

// errAwaitRestore rejects a topic discovery, a new topic or a backup with Config.AwaitRestore.
var errAwaitRestore = errors.New("the route has no stored state and waits for `causeway restore FILE`; " +
	"to start it without a backup, restart the processes without --await-restore (controller.await_restore)")

// restoreGate implements Config.AwaitRestore.
type restoreGate struct {
	enabled     bool
	cluster     coordination.Cluster
	config      *atomic.Pointer[Discovery]
	checkpoints Checkpoints
	promoted    promotedLookup

	restored atomic.Bool // the route is known not to wait for a restore
}

// open ends the wait for the rest of the term.
func (g *restoreGate) open() { g.restored.Store(true) }

// requireRestored returns errAwaitRestore while the route waits for a backup. Any other error means that this is unknown.
func (g *restoreGate) requireRestored(ctx context.Context) error {
	if !g.enabled || g.restored.Load() {
		return nil
	}
	switch found, err := g.hasState(ctx); {
	case err != nil:
		return fmt.Errorf("check whether the route waits for a restore: %w", err)
	case !found:
		return errAwaitRestore
	}
	g.open() // the state cannot go back during a term
	return nil
}

// hasState reports whether the route has run with the stored state. A route without topic patterns never stores a first
// discovery, so its topics and promotions decide. Exclusions are no evidence, because checkLineage adds them to an
// empty state.
func (g *restoreGate) hasState(ctx context.Context) (bool, error) {
	if g.config.Load().usesPatterns() && g.checkpoints != nil {
		r, err := g.checkpoints.Route(ctx)
		return r.Discovered, err
	}
	state := g.cluster.State()
	promoted, err := g.promoted.among(ctx, slices.Collect(maps.Keys(state.Excluded)))
	return len(state.Topics)+len(promoted) > 0, err
}
