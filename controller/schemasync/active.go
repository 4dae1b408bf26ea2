package schemasync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/causeway-mirror/causeway/internal/status"
)

// activeWatch checks that the active registry is still the one that the cutover has prepared. The stored role does not
// prove that: the registry can lose its data, and its URL can be changed. It would then assign the IDs from 1 again.
//
// An activeWatch reads only the target. It is safe for concurrent use.
type activeWatch struct {
	roles   *roleKeeper
	target  *client
	problem atomic.Pointer[status.Condition]
}

// check reports a target that lacks the schemas from before the cutover, and replaces a lost reservation. If the target does
// not respond, the earlier result stays: the mirror no longer needs that registry, so its outage is no condition.
func (w *activeWatch) check(ctx context.Context, now *situation) error {
	if now.wanted != active {
		w.problem.Store(nil)
		return nil
	}
	if now.stored.Role != active || now.stored.ReservedID == 0 {
		return nil
	}

	err := w.compare(ctx, now)
	if _, ofRequest := errors.AsType[*requestError](err); ofRequest {
		return nil
	}
	return err
}

func (w *activeWatch) compare(ctx context.Context, now *situation) error {
	reservedID := now.stored.ReservedID
	hasPlaceholder, err := w.target.hasID(ctx, reservedID)
	if err != nil {
		return err
	}
	problem, err := w.findProblem(ctx, &now.stored, hasPlaceholder)
	if err != nil {
		return err
	}
	w.problem.Store(problem)

	switch {
	case !hasPlaceholder:
		return w.reserveAgain(ctx, now)
	case problem == nil && now.stored.ExpectedID != reservedID: // applications may delete their own schemas from now on
		return w.roles.updateIfUnchanged(ctx, now, func(stored *storedState) { stored.ExpectedID = reservedID })
	}
	return nil
}

// findProblem returns why the target may lack schemas, or nil.
func (w *activeWatch) findProblem(ctx context.Context, stored *storedState, hasPlaceholder bool) (problem *status.Condition, err error) {
	expected := cmp.Or(stored.ExpectedID, stored.ReservedID)
	found := hasPlaceholder
	if expected != stored.ReservedID {
		if found, err = w.target.hasID(ctx, expected); err != nil {
			return nil, err
		}
	}

	registry := fmt.Sprintf("the registry of cluster %s (%s)", w.target.Cluster, w.target.URL)
	switch {
	case !found:
		message := fmt.Sprintf("%s no longer has ID %d, so it has lost its data or is another registry", registry, expected)
		problem = new(status.RegistryLacksSchemas.OfRoute(message))
	case stored.ExpectedID == 0 && stored.HighestSourceID == nil:
		problem = new(status.SchemasNeverSynced.OfRoute(registry))
	}
	return problem, nil
}

// reserveAgain repeats the activation. It leaves a target in any other mode than READWRITE alone, because that assigns no
// IDs, and an operator may be importing the lost schemas.
func (w *activeWatch) reserveAgain(ctx context.Context, now *situation) error {
	mode, err := w.target.mode(ctx)
	if err != nil || mode != modeReadWrite {
		return err
	}
	err = w.roles.updateIfUnchanged(ctx, now, func(stored *storedState) {
		stored.ExpectedID = cmp.Or(stored.ExpectedID, stored.ReservedID) // the new placeholder must not hide the loss
		stored.beginChange(active)
	})
	if err != nil {
		return err
	}
	_, err = w.roles.follow(ctx)
	return err
}
