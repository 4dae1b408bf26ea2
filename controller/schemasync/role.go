package schemasync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/companion"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// role is what a direction has last made of its target registry.
type role string

const (
	standby role = "standby" // the default of a forward direction
	active  role = "active"  // the default of a reverse direction
	// changing is stored before a change begins. A leader that dies in the middle leaves a registry that has neither role.
	changing role = "changing"
)

// storedState is the stored state of a direction. It must be on the target, because a failover needs it.
type storedState struct {
	Role role `json:"role,omitempty"`
	// NextRole is the goal of a change. It is empty unless Role is changing.
	NextRole role `json:"next_role,omitempty"`
	// ReservedID is the ID of the latest placeholder that this direction has chosen, or 0.
	ReservedID int `json:"reserved_id,omitempty"`
	// Reserving is true until the target has become writable with that placeholder. A retry then uses up no further range.
	Reserving bool `json:"reserving,omitempty"`
	// Reclaimed is true if a failback or an undo has made the target a standby.
	Reclaimed bool `json:"reclaimed,omitempty"`
	// HighestSourceID is the highest ID that a round has seen on the source, in any subject. It is nil if no round has read
	// the source.
	HighestSourceID *int `json:"highest_source_id,omitempty"`
	// ExpectedID is an ID that shows whether the target has kept its data, or 0. It is the highest ID after the latest complete
	// round, until the active target is known to have that ID. It then becomes the ID of the placeholder.
	ExpectedID int `json:"expected_id,omitempty"`
	// Misplaced stops all imports while the target has that version.
	Misplaced *misplacedVersion `json:"misplaced,omitempty"`
}

func (s *storedState) beginChange(goal role) {
	s.Role = changing
	s.NextRole = goal
}

const stateKey = "registry"

// roleKeeper changes the mode of the target registry. It is safe for concurrent use, and never waits for a round.
type roleKeeper struct {
	reverse        bool
	source, target *client
	table          offsets.Table[storedState]
	events         *events.Log
	usage          func(context.Context) (companion.Usage, error)

	lock    backoff.Mutex // held while the mode or the role may change
	changes atomic.Int64  // counts the changes of the role that have begun
	problem atomic.Pointer[status.Condition]
	retries failures // of a change that the target has rejected, by wanted role
	// undecidedSince is when the situation became undecided, or nil.
	undecidedSince atomic.Pointer[time.Time]
}

// situation is the result of roleKeeper.follow.
type situation struct {
	usage   companion.Usage
	stored  storedState
	wanted  role  // the result of wantedRole
	changes int64 // the value of roleKeeper.changes
}

// hasMoved reports whether the applications have left the source, which then has no more influence on the target.
func (s *situation) hasMoved() bool {
	return s.wanted == active || s.stored.Role == active && len(s.usage.Mirrored) == 0
}

// awaitedRoutes returns the routes whose unknown topics are all that keeps the target from getting another role.
func (s *situation) awaitedRoutes() []string {
	allPromoted := s.usage.HasPromoted && len(s.usage.OnSource.Topics) == 0 && s.stored.Role != active
	allMirrored := len(s.usage.Mirrored) > 0 && len(s.usage.OnTarget.Topics) == 0 && s.stored.Role != standby
	switch {
	case s.wanted != "":
		return nil
	case allPromoted:
		return s.usage.OnSource.Routes
	case allMirrored:
		return s.usage.OnTarget.Routes
	}
	return nil
}

func (s *situation) undecided() bool { return len(s.awaitedRoutes()) > 0 }

// isIdle reports whether the direction has no reason to read the registries.
func (s *situation) isIdle() bool {
	hasTopics := len(s.usage.Mirrored) > 0 || s.usage.HasPromoted
	return !hasTopics || s.hasMoved()
}

// wantedRole returns the role that the target needs, or "" if it keeps the one that it has:
//
//	the direction                     and nothing uses   role
//	has promoted all its topics       the source         active
//	mirrors a topic                   the target         standby
//
// While applications use both clusters, the registries keep their roles. If both assigned IDs, an import would move the next
// ID of one into the range of the other.
func wantedRole(usage *companion.Usage) role {
	switch {
	case usage.HasPromoted && !usage.OnSource.Any():
		return active
	case len(usage.Mirrored) > 0 && !usage.OnTarget.Any():
		return standby
	}
	return ""
}

func (k *roleKeeper) load(ctx context.Context) (storedState, error) {
	rows, err := k.table.Get(ctx, []string{stateKey})
	if err != nil {
		return storedState{}, fmt.Errorf("read the state of schema sync: %w", err)
	}
	stored := rows[stateKey]
	if k.reverse {
		stored.Role = cmp.Or(stored.Role, active)
	}
	stored.Role = cmp.Or(stored.Role, standby)
	return stored, nil
}

func (k *roleKeeper) update(ctx context.Context, change func(*storedState)) error {
	err := k.table.Update(ctx, []string{stateKey}, func(_ string, stored storedState, _ bool) (storedState, bool) {
		change(&stored)
		return stored, true
	})
	if err != nil {
		return fmt.Errorf("store the state of schema sync: %w", err)
	}
	return nil
}

// follow gives the target the role that it needs. The situation is nil if it is unknown.
func (k *roleKeeper) follow(ctx context.Context) (*situation, error) {
	if err := k.lock.Lock(ctx); err != nil {
		return nil, err
	}
	defer k.lock.Unlock()
	usage, err := k.usage(ctx)
	if err != nil {
		return nil, err
	}
	stored, err := k.load(ctx)
	if err != nil {
		return nil, err
	}

	now := &situation{usage: usage, stored: stored, wanted: wantedRole(&usage)}
	if !now.undecided() {
		k.undecidedSince.Store(nil)
	}
	// A change that has begun is finished even if applications use both clusters by now, because the opposite direction has
	// already changed the other registry.
	goal := cmp.Or(now.wanted, stored.NextRole)
	switch {
	case now.undecided():
		k.noteUndecided(now)
	case goal == "" || goal == stored.Role:
		k.problem.Store(nil)
	case k.retries.due(goal):
		err = k.change(ctx, now, goal)
	}
	now.changes = k.changes.Load()
	return now, err
}

// undecidedGracePeriod is the time that a new leader gets to read the other routes.
const undecidedGracePeriod = 15 * time.Second

// noteUndecided reports a situation that stays undecided. The producers of promoted topics cannot register schemas meanwhile.
func (k *roleKeeper) noteUndecided(now *situation) {
	since := k.undecidedSince.Load()
	if since == nil {
		k.undecidedSince.Store(new(time.Now()))
		return
	}
	if time.Since(*since) >= undecidedGracePeriod {
		k.problem.Store(new(k.notDecided(now)))
	}
}

func (k *roleKeeper) notDecided(now *situation) status.Condition {
	return status.RegistryNotSwitched.OfRoute(fmt.Sprintf(
		"the registry of cluster %s keeps its mode, because route %s may have topics that have not moved; "+
			"start or remove that route if it does not run, and otherwise repeat the cutover for it",
		k.target.Cluster, now.awaitedRoutes()[0]))
}

// forgetProblem discards what an earlier term of leadership has found.
func (k *roleKeeper) forgetProblem() {
	k.problem.Store(nil)
	k.undecidedSince.Store(nil)
}

// change gives the target a role, and updates the situation.
func (k *roleKeeper) change(ctx context.Context, now *situation, goal role) (err error) {
	k.changes.Add(1)
	defer func() { k.noteResult(goal, err) }()
	if err = k.store(ctx, now, func(r *storedState) { r.beginChange(goal) }); err != nil {
		return err
	}

	if goal == active {
		err = k.activate(ctx, now)
	} else {
		err = k.enterImportMode(ctx)
	}
	if err != nil {
		return err
	}

	return k.store(ctx, now, func(r *storedState) {
		r.Role = goal
		r.NextRole = ""
		r.Reserving = false
		r.Reclaimed = goal == standby
	})
}

// store is like update, but also changes the state in a situation.
func (k *roleKeeper) store(ctx context.Context, now *situation, change func(*storedState)) error {
	if err := k.update(ctx, change); err != nil {
		return err
	}
	change(&now.stored)
	return nil
}

func (k *roleKeeper) noteResult(wanted role, err error) {
	if err == nil {
		k.problem.Store(nil)
		k.retries.forget(wanted)
		return
	}
	k.problem.Store(new(k.notSwitched(wanted, err)))
	if rejected(err) || errors.Is(err, errUnsuitable) { // any other error is retried in the next round
		k.retries.addTemporary(wanted, err.Error())
	}
}

func (k *roleKeeper) notSwitched(wanted role, err error) status.Condition {
	goal := "cannot be put into IMPORT mode"
	if wanted == active {
		goal = "has not reserved IDs and become writable"
	}
	return status.RegistryNotSwitched.OfRoute(fmt.Sprintf("the registry of cluster %s %s: %v", k.target.Cluster, goal, err))
}

// activate reserves a range of IDs, and then makes the target writable. It needs only the target.
func (k *roleKeeper) activate(ctx context.Context, now *situation) error {
	target, err := newLister(k.target, noLimit).readIDs(ctx)
	if err != nil {
		return err
	}
	id := chooseReservation(target, &now.stored, k.reverse)
	err = k.store(ctx, now, func(r *storedState) {
		r.ReservedID = id
		r.Reserving = true
		r.ExpectedID = cmp.Or(r.ExpectedID, target.highestID)
	})
	if err != nil {
		return err
	}
	if err = reserve(ctx, k.target, target, id); err != nil || target.mode == modeReadWrite {
		return err
	}

	if err = k.setMode(ctx, modeReadWrite); err != nil {
		return err
	}
	k.announce(fmt.Sprintf("%s, with IDs after %d", modeReadWrite, id))
	return nil
}

// errUnsuitable marks a change of the mode that has failed although the registry has accepted all requests.
var errUnsuitable = errors.New("the registry is unsuitable")

// enterImportMode makes the target a standby. Two URLs can lead to one registry, which must stay writable.
func (k *roleKeeper) enterImportMode(ctx context.Context) error {
	before, err := k.target.mode(ctx)
	if err != nil || before == modeImport {
		return err
	}
	ofSource := k.sourceMode(ctx)
	if err = k.setMode(ctx, modeImport); err != nil {
		return err
	}

	// One registry would have reported the same mode under both URLs.
	if ofSource == before && k.sourceMode(ctx) == modeImport {
		if err = k.setMode(ctx, before); err != nil {
			return err
		}
		if k.sourceMode(ctx) != modeImport {
			return fmt.Errorf("%w: both URLs lead to it; remove `schema_registry` from both clusters", errUnsuitable)
		}
		// Another route has just made the source its standby.
		if err = k.setMode(ctx, modeImport); err != nil {
			return err
		}
	}
	k.announce(modeImport)
	return nil
}

// sourceModeTimeout is short, because a failover may be waiting for the lock.
const sourceModeTimeout = 2 * time.Second

// sourceMode returns the mode of the source, or "" if it does not respond.
func (k *roleKeeper) sourceMode(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, sourceModeTimeout)
	defer cancel()
	mode, _ := k.source.mode(ctx)
	return mode
}

// setMode sets the mode of the target, and reads it back.
func (k *roleKeeper) setMode(ctx context.Context, mode string) error {
	if err := k.target.setMode(ctx, wholeRegistry, mode); err != nil {
		return err
	}
	actual, err := k.target.mode(ctx)
	if err == nil && actual != mode {
		return fmt.Errorf("%w: it has accepted the mode %s, but reports %s", errUnsuitable, mode, actual)
	}
	return err
}

func (k *roleKeeper) announce(mode string) {
	k.events.EmitStored(events.Event{
		Type:     events.RegistryModeChanged,
		Severity: events.Info,
		Message:  "the schema registry of cluster " + k.target.Cluster + " has a new mode",
		Reason:   mode,
	})
}

// ifUnchanged calls do with the lock held, unless the role has begun to change since a situation.
func (k *roleKeeper) ifUnchanged(ctx context.Context, since *situation, do func() error) error {
	if err := k.lock.Lock(ctx); err != nil {
		return err
	}
	defer k.lock.Unlock()
	if !k.unchanged(since) {
		return errRoleChanged
	}
	return do()
}

// updateIfUnchanged is update within ifUnchanged.
func (k *roleKeeper) updateIfUnchanged(ctx context.Context, since *situation, change func(*storedState)) error {
	return k.ifUnchanged(ctx, since, func() error { return k.update(ctx, change) })
}

var errRoleChanged = errors.New("a cutover has changed the role of the registry")

func (k *roleKeeper) unchanged(since *situation) bool { return k.changes.Load() == since.changes }
