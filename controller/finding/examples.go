package finding

import (
	"cmp"
	"strings"

	"github.com/causeway-mirror/causeway/internal/human"
)

// example is an item that a message names. One of its fields may be empty.
type example struct{ subject, detail string }

// joinExamples prints each detail once, after the subjects that have it: "a-0 and a-1 (no leader), b-0 (timed out)".
func joinExamples(examples []example) string {
	var details []string
	subjects := map[string][]string{}
	for _, e := range examples {
		if _, known := subjects[e.detail]; !known {
			details = append(details, e.detail)
			subjects[e.detail] = nil
		}
		if e.subject != "" {
			subjects[e.detail] = append(subjects[e.detail], e.subject)
		}
	}

	texts := make([]string, len(details))
	for i, detail := range details {
		if names := subjects[detail]; detail != "" && len(names) > 0 {
			texts[i] = human.And(names) + " (" + detail + ")"
		} else {
			texts[i] = cmp.Or(detail, strings.Join(names, ", "))
		}
	}
	return strings.Join(texts, ", ")
}
