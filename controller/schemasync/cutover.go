package schemasync

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/companion"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/status"
)

// This file implements companion.Companion.

// ChangeKind is companion.Outcome.Kind.
const ChangeKind = "schemas"

// CatchUp waits for a round that starts after the call. A thorough one reads the settings of all subjects, and repeats the
// writes that the target has rejected.
func (s *Syncer) CatchUp(ctx context.Context, thorough bool) []status.Condition {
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

// Follow changes the mode of the target registry if the topics call for that. After an error, the rounds retry.
func (s *Syncer) Follow(ctx context.Context) companion.Outcome {
	defer backoff.Wake(s.wake)
	s.roles.retries.retryNow()
	outcome := companion.Outcome{Kind: ChangeKind}

	// A round may have made the change a moment ago, so the outcome describes the result.
	now, err := s.followWhenDecided(ctx)
	switch {
	case now == nil:
		outcome.Warnings = append(outcome.Warnings, status.RegistryNotSwitched.OfRoute(err.Error()))
	case now.undecided():
		outcome.Warnings = append(outcome.Warnings, s.roles.notDecided(now))
	case now.wanted != "" && now.stored.Role != now.wanted:
		outcome.Warnings = s.Problems()
	case now.wanted == active && now.stored.ReservedID > 0:
		outcome.Changes = append(outcome.Changes, makeWritable(s.target, "the IDs up to "+human.Count(now.stored.ReservedID)))
		_ = s.active.check(ctx, now) // the next round repeats it, and reports an error
		outcome.Warnings = s.Problems()
	case now.wanted == standby && now.stored.Reclaimed:
		outcome.Changes = append(outcome.Changes, makeStandby(s.target))
	}
	if now != nil && now.wanted != "" {
		outcome.Advice = s.advice(now)
	}
	return outcome
}

// advice names the registry that the applications need.
func (s *Syncer) advice(now *situation) string {
	switch {
	case now.wanted == standby:
		return "The clients must use the schema registry " + s.source.URL + "."
	case now.stored.Role == active:
		return "The clients must use the schema registry " + s.target.URL + "."
	}
	return fmt.Sprintf("Producers must wait for the schema registry %s until the status no longer has %s.",
		s.target.URL, status.RegistryNotSwitched)
}

// followWhenDecided gives a new leader time to read the other directions.
func (s *Syncer) followWhenDecided(ctx context.Context) (*situation, error) {
	const poll = 100 * time.Millisecond
	for {
		now, err := s.roles.follow(ctx)
		if now == nil || !now.undecided() || !backoff.Sleep(ctx, poll) {
			return now, err
		}
	}
}

// Problems returns why the mode of the target registry has not followed the topics, and what the active target lacks.
func (s *Syncer) Problems() (all []status.Condition) {
	for _, problem := range []*status.Condition{s.roles.problem.Load(), s.active.problem.Load()} {
		if problem != nil {
			all = append(all, *problem)
		}
	}
	return all
}

func makeWritable(registry *client, reserved string) string {
	return fmt.Sprintf("reserve %s in the schema registry of %s, and make it writable", reserved, registry.Cluster)
}

func makeStandby(registry *client) string {
	return fmt.Sprintf("put the schema registry of %s into IMPORT mode", registry.Cluster)
}

// Preview says which registry the applications must use after a cutover.
func (s *Syncer) Preview(ctx context.Context, move companion.Move) companion.Outcome {
	outcome := companion.Outcome{Kind: ChangeKind}
	warn := func(code status.Code, message string) {
		outcome.Warnings = append(outcome.Warnings, code.OfRoute(message))
	}
	stored, err := s.roles.load(ctx)
	if err != nil {
		warn(status.SchemasNotCompared, err.Error())
		return outcome
	}

	onSource := move.After.OnSource
	onTarget := move.After.OnTarget
	writable := s.target
	switch {
	case onSource.Any() && onTarget.Any():
		warn(status.RegistryShared, fmt.Sprintf("cluster %s has %s, and cluster %s has %s; %s",
			s.source.Cluster, onSource, s.target.Cluster, onTarget, s.describeModes(ctx, move.Forced)))
		return outcome
	case onSource.Any():
		writable = s.source
		if stored.Role != standby {
			outcome.Changes = append(outcome.Changes, makeStandby(s.target))
		}
	case stored.Role != active:
		outcome.Changes = append(outcome.Changes, makeWritable(s.target, "a range of IDs"))
	}

	if move.Switches {
		warn(status.RegistryClientsNotMoved, "they must use "+writable.URL)
	}
	if move.Reverses {
		outcome.Changes = append(outcome.Changes, makeStandby(s.source))
		outcome.Warnings = append(outcome.Warnings, s.previewReversal(ctx, move)...)
	}
	return outcome
}

// describeModes says which registry accepts new schemas.
func (s *Syncer) describeModes(ctx context.Context, withoutSource bool) string {
	var modes []string
	for _, registry := range []*client{s.source, s.target} {
		if registry == s.source && withoutSource {
			continue
		}
		limited, cancel := context.WithTimeout(ctx, sourceModeTimeout)
		mode, err := registry.mode(limited)
		cancel()

		state := "stays in " + mode + " mode"
		if err != nil {
			state = "does not respond"
		} else if mode == modeReadWrite {
			state = "stays writable"
		}
		modes = append(modes, fmt.Sprintf("the registry of %s (%s) %s", registry.Cluster, registry.URL, state))
	}
	return strings.Join(modes, ", and ")
}

// previewReversal lists what the source registry has beyond the target, before it becomes the standby.
func (s *Syncer) previewReversal(ctx context.Context, move companion.Move) (warnings []status.Condition) {
	registries := newPair(s.cfg, s.source, s.target)
	found := inspect(ctx, registries, &move.After)
	if found == nil {
		return registries.conditions()
	}

	for _, name := range found.selected.others {
		warnings = append(warnings, status.RegistryHasOtherSubjects.Of(status.ScopeResource, name, ""))
	}
	if !s.result().report.Ended { // the sync is still running, and a promote waits for it
		return warnings
	}
	for _, subject := range found.subjects {
		if missing := subject.Versions - subject.Copied; missing > 0 && subject.TargetName != "" {
			warnings = append(warnings, status.SchemasOnlyOnSource.Of(status.ScopeResource, subject.Name, human.Plural(missing, "version")))
		}
	}
	return warnings
}
