package cli

import (
	"cmp"
	"context"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/selection"
)

// exclusiveRound runs one discovery round after any round in progress has ended. An older topic list must not replace
// a newer one.
func (d *discovery) exclusiveRound(ctx context.Context) error {
	d.mu.Lock()
	if d.running == nil {
		d.running = make(chan struct{}, 1)
	}
	running := d.running
	d.mu.Unlock()
	select {
	case running <- struct{}{}:
		defer func() { <-running }()
		return d.round(ctx)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// explainHidden replaces "does not exist" with the missing ACL for named topics that the principal may not describe.
func (s *sifted) explainHidden(ctx context.Context, source topicSource) {
	selection.ExplainHidden(ctx, s.problems, source.HiddenTopics)
	reasons := map[string]string{}
	for _, problem := range s.problems {
		if problem.Blocking {
			reasons[problem.Text] = problem.Reason
		}
	}
	for i := range s.excluded {
		if e := &s.excluded[i]; e.Reason == missingReason {
			e.Reason = cmp.Or(reasons[e.Topic], e.Reason)
		}
	}
}

// nothingSelected returns the reason for the status of a route that has no topic.
func nothingSelected(problems []selection.Problem) string {
	if len(problems) == 0 {
		return "no topic is selected"
	}
	return "no topic is selected: " + problems[0].String()
}

// checkSelection reports the entries of topic lists that are ignored or match nothing.
func (p *preflight) checkSelection(ctx context.Context, source *checkedSide, problems []selection.Problem) {
	var missing []string
	for _, problem := range problems {
		if problem.Reason == selection.ReasonMissing {
			missing = append(missing, problem.Text)
		}
	}
	facts, err := source.facts(ctx, missing)
	if err != nil {
		p.add(source.refused(point{Key: config.IncludeKey, Value: missing[0]}, err))
	}
	for _, problem := range problems {
		at := point{warn, problem.Key, problem.Text, problem.Reason, cmp.Or(problem.Hint, "correct or remove the entry")}
		switch f := facts[problem.Text]; {
		case f != nil && cluster.Classify(f.err) == cluster.Authorization:
			p.add(point{bad, "source rights", "no Describe", p.denial("source", onTopic("Describe")), "grant Read and Describe on the topic"}, problem.Text)
			continue
		case problem.Reason == selection.ReasonMissing:
			at.Remedy = cmp.Or(problem.Hint, "create the topic or correct the name")
		case problem.Blocking:
			at.Severity = bad
		}
		p.add(at)
	}
}

// checkSelection adds the entries of topic lists that are ignored or match nothing to the verdict. A named topic that
// cannot be compared prevents the result "equal". Other problems are warnings.
func (v *verification) checkSelection(ctx context.Context, sourceCounts map[string]int32, found *verdict) {
	lists := v.topics.Lists()
	source := selection.Source{
		Topics: sortedKeys(sourceCounts), Refusal: func(topic string) string { return v.topics.Refusal(topic, false) },
	}
	problems := lists.Check(source)
	admin := cluster.NewAdmin(v.source.WithRole(cluster.RoleSource), silent()) // connects only if a topic is missing
	defer admin.Close()
	selection.ExplainHidden(ctx, problems, admin.HiddenTopics)
	for _, problem := range problems {
		if !problem.Blocking {
			found.Warnings = append(found.Warnings, problem.String())
			continue
		}
		text := "topic " + problem.Text + " " + problem.Reason
		if problem.Hint != "" {
			text += " (" + problem.Hint + ")"
		}
		found.NotCompared = append(found.NotCompared, text)
	}
}
