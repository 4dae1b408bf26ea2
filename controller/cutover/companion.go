package cutover

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/check"
	"github.com/causeway-mirror/causeway/controller/cutover/companion"
	"github.com/causeway-mirror/causeway/controller/cutover/plan"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/internal/status"
)

// This file has all that the procedures do with Deps.Companion.

// noCompanion is the companion of a route that has none.
type noCompanion struct{}

// CatchUp implements companion.Companion.
func (noCompanion) CatchUp(context.Context, []string, bool) []status.Condition { return nil }

// Follow implements companion.Companion.
func (noCompanion) Follow(context.Context, bool) companion.Outcome { return companion.Outcome{} }

// Preview implements companion.Companion.
func (noCompanion) Preview(context.Context, companion.Move) companion.Outcome {
	return companion.Outcome{}
}

// Problems implements companion.Companion.
func (noCompanion) Problems() []status.Condition { return nil }

// usage describes the own direction's topics to the companion.
func (d directions) usage() companion.Usage {
	usage := companion.Usage{Mirrored: map[string]string{}}
	add := func(name, target string) {
		if d.own.permit(name, target) != nil { // only stored state claims the topic
			target = ""
		}
		usage.Mirrored[name] = target
	}
	for name, topic := range d.own.mirrored {
		if d.own.Promoted[name] == nil {
			add(name, topic.Target)
		}
	}
	for name := range d.own.copyOnly {
		add(name, d.own.targetName(name))
	}
	for name, promotion := range d.own.Promoted {
		if !d.movedBack(name) {
			usage.HasPromoted = true
			usage.HasFailedOver = usage.HasFailedOver || Kind(promotion.Kind) == Failover
		}
	}
	return usage
}

// companionProblems includes the problems of an opposite direction that has handed over all its topics. The status omits
// that direction, but the applications depend on the system that it has made active.
func companionProblems(both directions) []status.Condition {
	problems := both.own.companionProblems()
	if both.opposite != nil && !both.swapped().hasWork() {
		problems = append(problems, both.opposite.companionProblems()...)
	}
	return problems
}

// companionChecker waits for the companion, and previews what it will do.
type companionChecker struct {
	readTimeout time.Duration
	companion   companion.Companion
	ignored     func() []status.Ignore
}

// checkCompanion makes a promote wait until the companion has everything that the observed records need. It must
// follow the observation of the logs, because a producer registers a schema before it writes the record.
func (c *companionChecker) checkCompanion(ctx context.Context, try *attempt) error {
	ctx, cancel := context.WithTimeout(ctx, c.catchUpTimeout(try))
	defer cancel()

	conditions := c.companion.CatchUp(ctx, try.Names(), !try.started())
	conditions = slices.DeleteFunc(conditions, func(found status.Condition) bool { return status.Ignored(c.ignored(), found) })
	try.add(check.Limits(try.undelayed(), conditions, try.data.WholeRoute))
	return nil
}

// shortCatchUpTimeout applies if the operator has accepted that the companion may not catch up.
const shortCatchUpTimeout = time.Second

func (c *companionChecker) catchUpTimeout(try *attempt) time.Duration {
	switch {
	case try.accepts(status.SchemasNotCompared):
		return shortCatchUpTimeout
	case !try.started() || try.held != nil: // paused clients must not wait long
		return c.readTimeout
	}
	// A large registry needs longer, and each attempt starts again. The later steps need some of the plan's time too.
	return max(c.readTimeout, min(time.Until(try.Plan.Deadline), plan.AttemptTimeout)/2)
}

// flushCompanion gives the companion a last chance in a failover whose source still responds. The dry run has reported
// the limits already.
func (c *companionChecker) flushCompanion(ctx context.Context, try *attempt) error {
	if try.started() && !try.memory.source.usedUp() {
		ctx, done := try.memory.source.limit(ctx)
		defer done()
		c.companion.CatchUp(ctx, try.Names(), false)
	}
	return nil
}

// previewCompanion adds to a dry run what the cutover means for the companion.
func (c *companionChecker) previewCompanion(ctx context.Context, try *attempt) {
	used := try.procedure
	if used.Move == (gateways.Move{}) && !used.Reverses { // no application and no standby changes its cluster
		return
	}
	ctx, cancel := context.WithTimeout(ctx, c.readTimeout)
	defer cancel()

	topics := map[string]string{}
	for name, topic := range try.data.Topics {
		topics[name] = topic.Target
	}
	outcome := c.companion.Preview(ctx, companion.Move{
		Topics:   topics,
		Back:     used.Move.Back,
		Reverses: used.Reverses,
		Switches: try.data.movesClients(),
	})
	try.note(reportCompanion(try.data, outcome, metasync.Pending))
}

// followTopics lets the companion of a direction follow the topics that a step has just promoted, or has started to mirror.
func followTopics(ctx context.Context, in direction, try *attempt, promoted bool) {
	outcome := in.followTopics(ctx, promoted)
	try.add(reportCompanion(try.data, outcome, metasync.Applied))
	try.data.CompanionAdvice = cmp.Or(try.data.CompanionAdvice, outcome.Advice)
}

// reportCompanion adds the changes of an outcome to the report, and returns its warnings.
func reportCompanion(data *planData, outcome companion.Outcome, state metasync.Status) (found finding.Set) {
	for _, description := range outcome.Changes {
		change := Difference{Kind: outcome.Kind, Status: string(state), Description: description}
		if !slices.Contains(data.Changes, change) { // a step can be repeated
			data.Changes = append(data.Changes, change)
		}
	}
	for i := range outcome.Warnings {
		warning := &outcome.Warnings[i]
		found.AddCondition(finding.Of(warning.Code).In(status.CasePreview), warning)
	}
	return found
}
