package schemasync

import (
	"context"
	"errors"
	"time"
)

// workSlice limits the writes of one round. A long first copy then reports its progress, and the comparison does not expire.
const workSlice = 15 * time.Second

// modeKey is the key in failures for putting an empty target into IMPORT mode.
type modeKey struct{}

// round is one comparison of the registries, with the writes that it calls for.
type round struct {
	*pair

	roles *roleKeeper
	now   *situation

	comparison *comparison // nil if a registry has never been read
	deadline   time.Time
	imported   int
	// unfinished is true if the round has left work to the next one, which must start at once.
	unfinished bool
}

// run leaves the errors of the registries in the pair, and returns any other error.
func (r *round) run(ctx context.Context) error {
	r.read(ctx)
	r.deadline = time.Now().Add(workSlice)
	if err := r.storeHighestID(ctx); err != nil {
		return err
	}
	if r.target.responds() {
		if err := r.prepareTarget(ctx); err != nil {
			return r.noteError(err)
		}
	}

	r.comparison = r.compare(&r.now.usage)
	if r.comparison == nil || !r.target.responds() {
		return nil
	}
	r.settings.forgetMissing(r.comparison.target)
	if err := r.importVersions(ctx); err != nil {
		return r.noteError(err)
	}
	if err := r.storeExpectedID(ctx); err != nil {
		return err
	}
	return r.noteError(r.syncSettings(ctx))
}

// storeExpectedID lets a cutover notice that the standby has lost its data since this round; see activeWatch.
func (r *round) storeExpectedID(ctx context.Context) error {
	highest := r.comparison.target.highestID
	if r.unfinished || r.now.stored.Role != standby || highest == r.now.stored.ExpectedID {
		return nil
	}
	return r.roles.updateIfUnchanged(ctx, r.now, func(stored *storedState) { stored.ExpectedID = highest })
}

// storeHighestID keeps what a failover needs to know about the source, also after a change of the leader.
func (r *round) storeHighestID(ctx context.Context) error {
	source := r.source.content
	known := r.now.stored.HighestSourceID
	if source == nil || known != nil && *known >= source.highestID {
		return nil
	}
	return r.roles.update(ctx, func(stored *storedState) { stored.HighestSourceID = new(source.highestID) })
}

// prepareTarget puts an empty target into IMPORT mode. A registry with schemas may have clients, whose registrations would
// fail in that mode.
func (r *round) prepareTarget(ctx context.Context) error {
	target := r.target.content
	if target.mode == modeImport {
		return r.adoptStandby(ctx)
	}
	if len(target.versions) > 0 || r.targetMayBeActive() || !r.failures.due(modeKey{}) {
		return nil
	}

	if err := r.adoptStandby(ctx); err != nil {
		return err
	}
	err := r.roles.ifUnchanged(ctx, r.now, func() error { return r.roles.enterImportMode(ctx) })
	if err == nil {
		target.mode = modeImport
	}
	if errors.Is(err, errUnsuitable) {
		r.failures.add(modeKey{}, Failed, err.Error())
		return nil
	}
	return r.failures.note(modeKey{}, err)
}

// targetMayBeActive reports whether an empty target may be the registry that another direction copies from. Two directions
// must not put both registries into IMPORT mode.
func (r *round) targetMayBeActive() bool {
	source := r.source.content
	if source != nil && len(source.versions) > 0 {
		return false
	}
	usedByOthers := r.now.usage.OnTarget.Any() && !r.now.usage.HasPromoted
	return usedByOthers || source != nil && source.mode == modeImport
}

// adoptStandby stores that the target is a standby, also if an operator has set its mode. The next cutover must make it
// writable again.
func (r *round) adoptStandby(ctx context.Context) error {
	if r.now.stored.Role != active {
		return nil
	}
	return r.roles.updateIfUnchanged(ctx, r.now, func(stored *storedState) { stored.Role = standby })
}

// proceed reports whether the round may start more work.
func (r *round) proceed() bool { return time.Now().Before(r.deadline) && r.roles.unchanged(r.now) }

// misplaced returns the version that stops all imports, or nil.
func (r *round) misplaced() *misplacedVersion {
	stored := r.now.stored.Misplaced
	if stored == nil || r.comparison.target.find(stored.Subject, stored.ID) == nil {
		return nil
	}
	return stored
}

func (r *round) importVersions(ctx context.Context) error {
	if r.comparison.target.mode != modeImport || r.misplaced() != nil {
		return nil
	}
	imports := &importer{comparison: r.comparison, client: r.target.client, failures: &r.failures, mayWrite: r.proceed}
	err := imports.run(ctx)
	r.imported = imports.imported
	r.unfinished = !r.proceed()
	if imports.misplaced == nil {
		return err
	}

	r.unfinished = true // the next round finds that version, and reports it
	return r.roles.update(ctx, func(stored *storedState) { stored.Misplaced = imports.misplaced })
}

func (r *round) syncSettings(ctx context.Context) error {
	if !r.source.responds() || r.comparison.syncedBackwards() {
		return nil
	}
	err := r.settings.run(ctx, r.comparison, r.comparison.target.mode == modeImport, r.proceed)
	r.unfinished = r.unfinished || !r.proceed()
	return err
}

// summarize returns the state of each subject after the round.
func (r *round) summarize(ctx context.Context) (*summary, error) {
	result := &summary{comparison: r.comparison, failures: &r.failures, mirrored: r.now.usage.Mirrored}
	result.misplaced = r.misplaced()
	if r.comparison.target.mode != modeImport {
		result.modeProblem = "its mode is " + r.comparison.target.mode
		if last, failed := r.failures.get(modeKey{}); failed {
			result.modeProblem = last.reason
		}
		if r.comparison.targetIsActive() {
			result.modeProblem = "a cutover has made it writable, so applications probably register schemas there"
		}
	}
	if !r.comparison.syncedBackwards() {
		result.settings = &r.settings
	}
	err := result.build(ctx)
	return result, err
}
