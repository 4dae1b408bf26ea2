package schemasync

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/causeway-mirror/causeway/controller/cutover/companion"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/status"
)

// This file implements companion.Companion.

// ChangeKind is companion.Outcome.Kind.
const ChangeKind = "schemas"

// CatchUp samples the newest records of some topics, and then waits for a new round. A thorough one reads the settings of all
// subjects, and repeats the writes that the target has rejected.
func (s *Syncer) CatchUp(ctx context.Context, topics []string, thorough bool) []status.Condition {
	refreshSamples(ctx, s.deps.Sampler, topics, thorough)

	s.mu.Lock()
	asked := s.next
	asked.thorough = asked.thorough || thorough
	s.mu.Unlock()
	backoff.Wake(s.wake)

	finished := false
	select {
	case <-asked.done:
		finished = true
	case <-ctx.Done():
	}

	last := s.result()
	conditions := slices.Clone(last.report.Conditions)
	if !finished || !last.complete || last.unfinished {
		conditions = append(conditions, status.SchemasNotCompared.OfRoute(""))
	}
	return conditions
}

// Follow ends the writes of the current round, and reserves IDs in a target that has none yet. After an error, the rounds
// retry.
func (s *Syncer) Follow(ctx context.Context, promoted bool) companion.Outcome {
	defer backoff.Wake(s.wake)
	s.moves.Add(1)
	outcome := companion.Outcome{Kind: ChangeKind, Advice: useRegistry(s.source)}
	if !promoted {
		return outcome
	}

	outcome.Advice = useRegistry(s.target)
	s.active.retries.retryNow()
	reservedID, err := s.prepareTarget(ctx, companion.Usage{HasPromoted: true})
	if reservedID != 0 {
		change := fmt.Sprintf("reserve the IDs up to %s in the schema registry of %s", human.Count(reservedID), s.target.Cluster)
		outcome.Changes = append(outcome.Changes, change)
	}
	outcome.Warnings = s.Problems()
	if err != nil && len(outcome.Warnings) == 0 {
		outcome.Warnings = append(outcome.Warnings, notReserved(s.target, err.Error()))
	}
	return outcome
}

func useRegistry(registry *client) string {
	return "The clients of these topics must use the schema registry " + registry.URL + "."
}

// Problems returns what the target lacks for the promoted topics.
func (s *Syncer) Problems() (all []status.Condition) {
	for _, problem := range []*status.Condition{s.active.problem.Load(), s.stuckMode.Load()} {
		if problem != nil {
			all = append(all, *problem)
		}
	}
	return all
}

// Preview says what a cutover means for the registries and their clients.
func (s *Syncer) Preview(ctx context.Context, move companion.Move) companion.Outcome {
	outcome := companion.Outcome{Kind: ChangeKind}
	if move.Switches {
		next := s.target
		if move.Back {
			next = s.source
		}
		outcome.Warnings = append(outcome.Warnings, status.RegistryClientsNotMoved.OfRoute("they must use "+next.URL))
	}
	if !move.Reverses {
		return outcome
	}

	outcome.Changes = append(outcome.Changes, fmt.Sprintf(
		"copy new schemas of these topics to the schema registry of %s, which then continues with higher IDs", s.source.Cluster,
	))
	outcome.Warnings = slices.Concat(outcome.Warnings, s.lostSchemas(ctx, move.Topics), s.unsafeSchemas(ctx, move.Topics))
	return outcome
}

// inspect compares two registries without any write. It selects the subjects only by their names.
func inspect(ctx context.Context, cfg Config, source, target *client, topics map[string]string) Report {
	registries := newContextPairs(cfg, source, target)
	_, _ = registries.sync(ctx, &companion.Usage{Mirrored: topics}, nil, nil) // only requests can fail
	return registries.report()
}

// lostSchemas lists the versions that a failover has left on the source. It omits the topics that are still mirrored, because
// a promote waits for their schemas.
func (s *Syncer) lostSchemas(ctx context.Context, topics map[string]string) (warnings []status.Condition) {
	promoted := map[string]string{}
	for name, target := range topics {
		if _, mirrored := s.result().topics[name]; !mirrored {
			promoted[name] = target
		}
	}
	if len(promoted) == 0 {
		return nil
	}

	report := inspect(ctx, s.cfg, s.source, s.target, promoted)
	for _, condition := range report.Conditions {
		if condition.Code == status.SourceRegistryUnreachable || condition.Code == status.TargetRegistryUnreachable {
			warnings = append(warnings, condition)
		}
	}
	for _, subject := range report.Subjects {
		if missing := subject.Versions - subject.Copied; missing > 0 && subject.TargetName != "" {
			warnings = append(warnings, status.SchemasOnlyOnSource.Of(status.ScopeResource, subject.Name, human.Plural(missing, "version")))
		}
	}
	return warnings
}

// unsafeSchemas lists the subjects that the opposite direction will not copy, because the source uses their IDs for other
// schemas.
func (s *Syncer) unsafeSchemas(ctx context.Context, topics map[string]string) (warnings []status.Condition) {
	cfg := s.cfg
	cfg.Reverse = !cfg.Reverse
	reversed := map[string]string{}
	for name, target := range topics {
		reversed[target] = name
	}

	report := inspect(ctx, cfg, s.target, s.source, reversed)
	if problem := cmp.Or(report.Source.Error, report.Target.Error); problem != "" {
		return []status.Condition{status.SchemasNotCompared.OfRoute("for the reverse sync: " + problem)}
	}
	for _, subject := range report.Subjects {
		if subject.State == Conflict {
			warnings = append(warnings, status.SchemasNotCopiedBack.Of(status.ScopeResource, subject.Name, ""))
		}
	}
	return warnings
}
