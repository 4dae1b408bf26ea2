package check

import (
	"fmt"
	"strings"

	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Severity classifies the effect of a finding on the mirror.
type Severity string

// The severities.
const (
	OK      Severity = "ok"
	Unused  Severity = "unused"  // the target lacks a feature that the route does not need
	Warning Severity = "warning" // the mirror would run, but may skip topics, change records or fail later
	Error   Severity = "error"   // the mirror would halt a partition or lose data
)

// result is the outcome of one check. Topics with the same result are listed together in one Finding.
type result struct {
	Severity Severity `json:"severity"`
	Key      string   `json:"key"`
	Value    string   `json:"value"`
	Reason   string   `json:"reason"`
	Fix      string   `json:"remedy"` // how to fix the problem; empty if there is none
}

// Finding is the result of one check and the topics that it applies to. Topics is empty for a whole cluster.
type Finding struct {
	result

	// Code is set if the status has a condition for the same problem.
	Code   status.Code `json:"code,omitempty"`
	Topics []string    `json:"topics"`
	Route  string      `json:"route,omitempty"` // set by the caller if it has checked several routes

	title string // replaces the key in the text of a finding of the probe
}

// String returns the finding as one line.
func (f *Finding) String() string {
	const shown = 3
	text := fmt.Sprintf("%-7s  %s %q", f.Severity, f.Key, f.Value)
	separator := ": "
	if f.title != "" {
		separator = "; "
		text = fmt.Sprintf("%-7s  probe: %s: %s", f.Severity, f.title, f.Value)
	}
	switch n := len(f.Topics); {
	case n == 1:
		text += " for topic " + f.Topics[0]
	case n > shown+1:
		text += fmt.Sprintf(" for topics %s and %d others", strings.Join(f.Topics[:shown], ", "), n-shown)
	case n > 1:
		text += " for topics " + human.And(f.Topics)
	}
	if f.Reason != "" {
		text += separator + strings.ReplaceAll(f.Reason, "\n", "; ")
	}
	if f.Code != "" {
		text += " (" + string(f.Code) + ")"
	}
	if f.Fix != "" {
		text += "; " + f.Fix
	}
	return text
}

// Report holds the findings in the order in which the checks ran.
type Report struct {
	Findings []*Finding
	byResult map[result]*Finding
}

// add records a result for the given topics, or for a whole cluster if there are none.
func (r *Report) add(res result, topics ...string) {
	if r.byResult == nil {
		r.byResult = map[result]*Finding{}
	}
	f, ok := r.byResult[res]
	if !ok {
		f = &Finding{result: res, Topics: []string{}}
		r.byResult[res] = f
		r.Findings = append(r.Findings, f)
	}
	f.Topics = append(f.Topics, topics...)
}

// addWithCode is like add for a result that has a code of the catalogue.
func (r *Report) addWithCode(code status.Code, res result, topics ...string) {
	r.add(res, topics...)
	r.byResult[res].Code = code
}

// Count returns the number of findings with a severity.
func (r *Report) Count(severity Severity) (n int) {
	for _, f := range r.Findings {
		if f.Severity == severity {
			n++
		}
	}
	return n
}
