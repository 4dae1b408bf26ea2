package cli

import (
	"cmp"
	"context"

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
