package cutover

import (
	"context"
	"slices"

	"github.com/causeway-mirror/causeway/controller/cutover/check"
	"github.com/causeway-mirror/causeway/controller/cutover/plan"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/status"
)

// procedureFor returns the procedure for a route without gateways. It has no steps for an unknown kind.
func (s *steps) procedureFor(options Options) *procedure {
	switch options.Kind {
	case Promote:
		if options.Reverse {
			return s.promoteAndReverse()
		}
		return s.promote()
	case Failover:
		return s.failover()
	case Failback:
		if options.Rebuild {
			return s.forcedFailback()
		}
		return s.failback()
	case Rebuild:
		return s.rebuild()
	case Undo:
		if options.MayRebuild() {
			return s.undoAndDiscard()
		}
		return s.undo()
	case Retire:
		return s.retire()
	}
	return &procedure{}
}

// procedureOf returns the procedure of a plan. It has no steps if this release does not know it.
func (s *steps) procedureOf(data *planData) *procedure {
	plain := s.procedureFor(data.Options)
	switch {
	case !data.movesClients():
		return plain
	case plain.WithGateways != nil:
		return plain.WithGateways()
	}
	return &procedure{}
}

// procedure describes one kind of cutover.
type procedure struct {
	Steps []step

	// Select decides which topics a request applies to. The variants for gateways do not need it.
	Select selector
	// Observe reads the clusters for the dry run. The checks of all steps then get that observation.
	Observe observeFunc
	// Preflight lists the checks of the request as a whole. The dry run runs them after those of the steps.
	Preflight []stepFunc
	// CheckRoutes checks the configuration and the other routes. It runs last, even if a cluster is unreachable.
	CheckRoutes func(context.Context, *attempt)
	// KeepsForecast is true if the result of the dry run is the report, because no step repeats the checks.
	KeepsForecast bool

	// Move describes how the applications move. It is zero if they stay on their cluster.
	Move gateways.Move
	// WithGateways returns the variant that moves the clients of gateways.
	WithGateways func() *procedure
	// AfterCommit runs in place of a step whose switch is committed, but whose result was not stored.
	AfterCommit stepFunc

	// Reverses is true if the opposite direction mirrors the topics afterwards.
	Reverses bool
	// Texts selects the catalogue's texts for the findings.
	Texts []status.Procedure
	// Next returns what the operator should do after the plan (Plan.Next).
	Next func(*advice) string
}

// step is one idempotent step. An attempt observes, checks and acts. Each of its functions is optional.
type step struct {
	// Name is stored in plans, so it must never change.
	Name string
	// Description and IfStopped may have the placeholders {source} and {target}. IfStopped says what has changed if the
	// plan ends at this step. It is required unless the plan cannot end there.
	Description, IfStopped string
	// Commits is true for a step that is retried until it is done. It cannot time out, and cannot be canceled unless
	// CancelWhenOverdue is set. The step that commits a switch does not have it, because the registry decides there.
	Commits, CancelWhenOverdue bool
	// BeforeSwitch is true if the plan moves the clients of gateways, and that switch can still be aborted.
	BeforeSwitch bool
	// Texts replaces procedure.Texts.
	Texts []status.Procedure
	// Effects replaces the kind of the plan as the column of the table of effects.
	Effects status.Procedure

	// Observe reads what the checks need.
	Observe observeFunc
	// Rechecks run before Checks. The dry run omits them, because they repeat the checks of an earlier step, or need
	// its changes.
	Rechecks []stepFunc
	// Checks run in each attempt and in the dry run. They change no topic, but they may read the clusters and store
	// what they measure.
	Checks []stepFunc
	// Do acts, unless a finding blocks the step. It must leave out the topics that a finding delays.
	Do stepFunc
	// Preview runs in the dry run, in place of Do, and reports what Do would do.
	Preview stepFunc
}

type (
	observeFunc func(context.Context, *attempt) (*observe.Observation, error)
	stepFunc    func(context.Context, *attempt) error
)

// NothingChanged is the part of Plan.Reason for a plan that has stopped before the first step that commits.
const NothingChanged = "nothing was changed"

// step returns the step with a name, or the zero value.
func (p *procedure) step(name string) step {
	if i := slices.IndexFunc(p.Steps, func(s step) bool { return s.Name == name }); i >= 0 {
		return p.Steps[i]
	}
	return step{}
}

// run makes one attempt at the step.
func (s step) run(ctx context.Context, try *attempt) (err error) {
	if s.Observe != nil {
		if try.observed, err = s.Observe(ctx, try); err != nil {
			return err
		}
	}
	for _, next := range slices.Concat(s.Rechecks, s.Checks) {
		if err = next(ctx, try); err != nil || check.Unreachable(try.found) {
			return err
		}
	}
	if s.Do == nil || try.blocked() {
		return nil
	}
	return s.Do(ctx, try)
}

// dryRun runs the checks and the previews of all steps on one observation. It also precedes the start of each plan.
func (p *procedure) dryRun(ctx context.Context, try *attempt) (err error) {
	defer try.background.Wait()
	if try.observed, err = p.Observe(ctx, try); err != nil {
		return err
	}

	var all []stepFunc
	for _, s := range p.Steps {
		all = append(all, s.Checks...)
		if s.Preview != nil {
			all = append(all, s.Preview)
		}
	}
	for _, next := range append(all, p.Preflight...) {
		if err = next(ctx, try); err != nil && !plan.IsProgress(err) {
			return err
		}
		if check.Unreachable(try.found) { // the other findings would only be consequences
			break
		}
	}
	return ctx.Err()
}

// pure returns a check that applies a function to the observation of the topics that are not delayed.
func pure(decide func(*observe.Observation) finding.Set) stepFunc {
	return func(_ context.Context, try *attempt) error {
		try.add(decide(try.undelayed()))
		return nil
	}
}
