package selection

import "context"

// HiddenTopics returns an authorization error for each of the named topics that the principal may not describe.
type HiddenTopics func(ctx context.Context, topics ...string) (map[string]error, error)

// ExplainHidden checks whether configured topics only appear to be missing, and corrects the reported reason if so.
// Brokers omit a topic from their topic list if the principal lacks the Describe ACL. If the ACL check fails, the
// problems stay unchanged.
func ExplainHidden(ctx context.Context, problems []Problem, hidden HiddenTopics) {
	var missing []string
	for _, p := range problems {
		if p.Reason == ReasonMissing {
			missing = append(missing, p.Text)
		}
	}
	if len(missing) == 0 {
		return
	}
	denied, _ := hidden(ctx, missing...) // after an error, the next topic discovery retries
	for i := range problems {
		if p := &problems[i]; p.Reason == ReasonMissing && denied[p.Text] != nil {
			p.Reason, p.Hint = "cannot be described: "+denied[p.Text].Error(), ""
		}
	}
}
