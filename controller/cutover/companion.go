package cutover

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/check"
	"github.com/causeway-mirror/causeway/controller/cutover/companion"
	"github.com/causeway-mirror/causeway/controller/cutover/finding"
	"github.com/causeway-mirror/causeway/controller/cutover/history"
	"github.com/causeway-mirror/causeway/controller/cutover/plan"
	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/status"
)

// This file has all that the procedures do with Deps.Companion.

// noCompanion is the companion of a route that has none.
type noCompanion struct{}

func (noCompanion) CatchUp(context.Context, bool) []status.Condition { return nil }
func (noCompanion) Follow(context.Context) companion.Outcome         { return companion.Outcome{} }
func (noCompanion) Problems() []status.Condition                     { return nil }

func (noCompanion) Preview(context.Context, companion.Move) companion.Outcome {
	return companion.Outcome{}
}

// checkCompanion makes a promote wait until the companion has everything that the observed records need. It must
// follow the observation of the logs, because a producer registers a schema before it writes the record.
func checkCompanion(ctx context.Context, env *environment, try *attempt) error {
	timeout := env.cfg.ReadTimeout
	if try.started() { // a large registry may need longer, and each attempt starts again
		timeout = max(timeout, min(time.Until(try.Plan.Deadline), plan.AttemptTimeout/2))
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	conditions := slices.DeleteFunc(env.Companion.CatchUp(ctx, !try.started()), func(c status.Condition) bool {
		return status.Ignored(env.Ignored(), c)
	})
	try.add(check.Limits(try.undelayed(), conditions, try.data.WholeRoute))
	return nil
}

// flushCompanion gives the companion a last chance in a failover whose source still responds. The dry run has reported
// the limits already.
func flushCompanion(ctx context.Context, env *environment, try *attempt) error {
	if try.started() && try.data.WithSource {
		ctx, cancel := context.WithTimeout(ctx, env.cfg.ReadTimeout)
		defer cancel()
		env.Companion.CatchUp(ctx, false)
	}
	return nil
}

// previewCompanion adds to a dry run what the cutover means for the companion.
func previewCompanion(ctx context.Context, env *environment, try *attempt) {
	used := try.procedure
	if used.Move == (gateways.Move{}) && !used.Reverses { // no application and no standby changes its cluster
		return
	}
	ctx, cancel := context.WithTimeout(ctx, env.cfg.ReadTimeout)
	defer cancel()

	after := currentUsage(env)
	after.move(try.data, used.Move.Back)
	outcome := env.Companion.Preview(ctx, companion.Move{
		After:    after,
		Reverses: used.Reverses,
		Forced:   used.Move.Forced,
		Switches: try.data.movesClients(),
	})
	try.note(reportCompanion(try.data, outcome, metasync.Pending))
}

// followTopics lets the companion of a direction follow the topics that a step has just stopped or resumed.
func followTopics(ctx context.Context, in direction, try *attempt) {
	try.add(reportCompanion(try.data, in.followTopics(ctx), metasync.Applied))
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
		found.AddCondition(finding.Warns.On(warning.Code), warning)
	}
	return found
}

// usage implements companion.Usage.
type usage struct {
	env *environment
	// mirrored, promoted and ofOthers map source topics to target topics. ofOthers has the result of Deps.MovedByOthers.
	mirrored, promoted, ofOthers map[string]string
	// onTarget has the target topics that applications use.
	onTarget map[string]bool
	// discovers is true if the direction may still add topics of the source.
	discovers bool
	// oppositeUnknown is true if the opposite direction may mirror topics that onTarget lacks.
	oppositeUnknown bool
}

// currentUsage returns the usage as of the latest listing of the topics.
func currentUsage(env *environment) *usage {
	both := env.directions()
	now := &usage{
		env:             env,
		mirrored:        map[string]string{},
		promoted:        map[string]string{},
		onTarget:        map[string]bool{},
		discovers:       both.own.Patterns == history.PatternsHere || !both.own.mirroredKnown,
		oppositeUnknown: both.oppositeUnknown(),
	}
	for name, topic := range both.own.mirrored {
		if both.own.Promoted[name] == nil {
			now.mirrored[name] = now.permitted(name, topic.Target)
		}
	}
	for name, record := range both.own.Promoted {
		now.promoted[name] = now.permitted(name, record.Target)
	}
	if env.MovedByOthers != nil {
		now.ofOthers = env.MovedByOthers()
	}

	for _, moved := range []map[string]string{both.activeOnTarget(), now.ofOthers} {
		for _, target := range moved {
			now.onTarget[target] = true
		}
	}
	return now
}

// permitted returns target, or "" if only stored state claims it.
func (u *usage) permitted(name, target string) string {
	if u.env.Selection.Permit(name, target) != nil {
		return ""
	}
	return target
}

// move changes the usage to that after a plan. back is true if the plan returns its topics to the source.
func (u *usage) move(data *planData, back bool) {
	for name, topic := range data.Topics {
		if back {
			u.mirrored[name] = topic.Target
			delete(u.promoted, name)
			delete(u.onTarget, topic.Target)
		} else {
			delete(u.mirrored, name)
			u.promoted[name] = topic.Target
			u.onTarget[topic.Target] = true
		}
	}
	if len(u.mirrored) == 0 { // see endDiscoveryAfterLast
		u.discovers = false
	}
}

func (u *usage) Mirrored() map[string]string { return u.mirrored }

func (u *usage) Moved() map[string]string {
	moved := maps.Collect(maps.All(u.ofOthers))
	maps.Copy(moved, u.promoted)
	return moved
}

func (u *usage) HasPromoted() bool { return len(u.promoted) > 0 }

func (u *usage) UsingSource() string {
	if len(u.mirrored) > 0 {
		return describeTopics(slices.Sorted(maps.Keys(u.mirrored)))
	}
	if u.discovers {
		return "the topics that the route may still discover"
	}
	if parallel := u.env.Topology.Others().Parallel; len(parallel) > 0 {
		return "the topics of route " + parallel[0].ID().Name
	}
	return ""
}

func (u *usage) UsingTarget() string {
	if len(u.onTarget) > 0 {
		return describeTopics(slices.Sorted(maps.Keys(u.onTarget)))
	}
	if u.oppositeUnknown || u.env.Topology.Others().Unknown != nil {
		return "the topics of a direction that has not been read"
	}
	return ""
}

func describeTopics(names []string) string {
	if len(names) == 1 {
		return "topic " + names[0]
	}
	return "topics " + human.FirstNames(names)
}
