package finding

import (
	"cmp"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/cmdline"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Finding is a blocker or a warning of a plan. Its message names the first subjects, with their details.
type Finding struct {
	status.Condition

	// Effect is what the finding does to its plan. An accepted blocker warns.
	Effect Effect `json:"effect"`
	// Acceptable is true if accepting Risk turns this blocker into a warning. Risk is empty otherwise.
	Acceptable bool        `json:"acceptable"`
	Risk       status.Risk `json:"risk,omitempty"`
	// Accepted is true if the finding only warns because the operator has accepted Risk.
	Accepted bool `json:"accepted,omitempty"`
	// Commands lists the command lines that the remedy names. They can be alternatives, and can have placeholders such as
	// FILE.
	Commands []string `json:"commands,omitempty"`
}

// Exported returns the warning that replaces a finding if the client first saves its records to a file. The server does
// not know of that export.
func Exported(found Finding, file string) Finding {
	warning := Finding{Condition: found.Condition, Effect: Warns, Acceptable: found.Acceptable, Risk: found.Risk}
	warning.Remedy = strings.ReplaceAll(found.Code.Entry().Cases[status.CaseExported], "{file}", file)
	return warning
}

// String returns the summary, the message and the remedy.
func (f Finding) String() string { return strings.TrimSpace(f.Condition.String() + ". " + f.Remedy) }

// Messages returns the texts of findings as one line.
func Messages(all []Finding) string {
	texts := make([]string, len(all))
	for i := range all {
		texts[i] = all[i].String()
	}
	return strings.Join(texts, " ")
}

// Context is what the effects and the texts of findings depend on.
type Context struct {
	Policy

	Route          string   // the name of the route, for commands whose scope names no other
	Source, Target string   // the names of the clusters
	Reverses       bool     // the source becomes the standby
	Forecast       bool     // the plan has not started; see status.Entry.Forecast
	Gateways       []string // the IDs of the gateways that the plan moves
	// Command is the operator's command. Its patterns limit the commands that name no topics.
	Command cmdline.Cutover
	// Procedures selects the texts of the catalogue; see status.Entry.TextIn.
	Procedures []status.Procedure
}

// Fill replaces the placeholders for the clusters in a text, and completes its commands.
func (c Context) Fill(text string, scope cmdline.Scope) string {
	scope.Route = cmp.Or(scope.Route, c.Route)
	scope.Patterns = c.Command.Patterns
	scope.Given = c.Command
	scope.Source = c.Source
	scope.Target = cmp.Or(scope.Target, c.Target)
	return scope.Complete(c.withClusters(text))
}

func (c Context) withClusters(text string) string {
	if !strings.Contains(text, "{") { // building a Replacer for each of thousands of partitions is slow
		return text
	}
	if c.Source == "" {
		return status.Text{Summary: text}.General().Summary
	}
	source := "cluster " + c.Source
	target := "cluster " + c.Target
	roles := []string{"{active}", source, "{standby}", target}
	if c.Reverses {
		roles = []string{"{active}", target, "{standby}", source}
	}
	return strings.NewReplacer(append(roles, "{source}", source, "{target}", target)...).Replace(text)
}

// Supersedes reports whether the finding of a step repeats an earlier one that has come from the status, for all its
// subjects. It is the rule of Set.Distinct for a plan that has started, which keeps findings and no facts.
func (c Context) Supersedes(found, earlier *Finding) bool {
	ofStatus := earlier.Summary == c.withClusters(earlier.Code.Entry().Text().Summary)
	sameKind := found.Code == earlier.Code && found.Effect == earlier.Effect && found.Accepted == earlier.Accepted
	if !ofStatus || !sameKind || earlier.Count == 0 || earlier.Count > found.Count {
		return false
	}
	return !slices.ContainsFunc(earlier.Subjects, func(name string) bool { return !slices.Contains(found.Subjects, name) })
}

// maxExamples is the number of subjects that a message names.
const maxExamples = 10

// describe combines the facts of one reason.
func (c Context) describe(reason Reason, ruled ruling, facts []Fact) Finding {
	found := Finding{
		Condition:  reason.Code.OfRoute(""),
		Effect:     ruled.effect,
		Acceptable: ruled.acceptable,
		Accepted:   ruled.accepted,
	}
	if found.Acceptable {
		found.Risk = reason.Code.Risk()
	}
	scope := cmdline.Scope{Route: reason.Route, Target: reason.To}
	var examples []example
	subjectBytes := 0
	for _, fact := range facts {
		scope.Topics = append(scope.Topics, fact.topicsForCommands()...)
		if fact.Subject != "" {
			found.Scope = fact.Scope
			found.Count++
			size := storedSize(fact.Subject)
			fits := len(found.Subjects) < status.MaxSubjects && subjectBytes+size <= maxSubjectBytes
			if fits || found.Count == 1 { // a condition with a count always has a subject
				subjectBytes += size
				found.Subjects = append(found.Subjects, shorten(fact.Subject, maxSubjectBytes))
			}
		}
		if fact.Subject+fact.Detail != "" && len(examples) < maxExamples {
			examples = append(examples, example{shorten(fact.Subject, maxNameBytes), shorten(fact.Detail, maxDetailBytes)})
		}
	}
	found.Message = human.AndMore(c.withClusters(joinExamples(examples)), found.Count-maxExamples)

	text := reason.Code.Entry().TextIn(c.Procedures...)
	if reason.OfStatus {
		text = reason.Code.Entry().Text()
	}
	if c.Forecast {
		text.Summary = cmp.Or(reason.Code.Entry().Forecast, text.Summary)
	}
	found.Summary = strings.ReplaceAll(c.withClusters(text.Summary), "{name}", reason.Name)
	if found.Accepted || reason.Resolved {
		return found
	}

	remedy := cmp.Or(reason.Code.Entry().Cases[cmp.Or(reason.Remedy, reason.Case)], text.Remedy)
	remedy = found.FillSubject(c.fillRemedy(remedy, scope, facts))
	if found.Scope != status.ScopeResource {
		remedy = cmdline.WithGateways(remedy, c.Gateways...)
	}
	found.Remedy = strings.NewReplacer("{to_source}", reason.ToSource, "{to_target}", reason.ToTarget).Replace(remedy)
	found.Commands = cmdline.Commands(found.Remedy)
	if flag := "--accept " + string(found.Risk); found.Acceptable && !strings.Contains(found.Remedy, flag) {
		found.Remedy += " To continue anyway, add `" + flag + "`."
	}
	return found
}

// topicsForCommands returns Topics, or else the subject if that is a topic.
func (f *Fact) topicsForCommands() []string {
	if len(f.Topics) == 0 && f.Scope == status.ScopeTopic {
		return []string{f.Subject}
	}
	return f.Topics
}

// fillRemedy is like Fill. A command takes only one group, so it gets the first group with that group's topics.
func (c Context) fillRemedy(remedy string, scope cmdline.Scope, facts []Fact) string {
	first := slices.IndexFunc(facts, func(fact Fact) bool {
		return fact.Scope == status.ScopeGroup && fact.Subject != ""
	})
	if first < 0 || !strings.Contains(remedy, " GROUP") {
		return c.Fill(remedy, scope)
	}

	if len(facts) > 1 {
		remedy += " Do the same for the other groups."
	}
	scope.Topics = facts[first].Topics
	return cmdline.WithGroup(c.Fill(remedy, scope), facts[first].Subject)
}

// merge adds a finding, or combines it with one that has the same texts. For example, both the inventory and the
// clients of a gateway can reveal a group that is not synced, and their facts differ only in the effect.
func merge(all []Finding, next Finding) []Finding {
	at := slices.IndexFunc(all, func(known Finding) bool {
		sameTexts := known.Summary == next.Summary && known.Remedy == next.Remedy
		return sameTexts && known.Code == next.Code && known.Scope == next.Scope && known.Acceptable == next.Acceptable
	})
	if at < 0 {
		return append(all, next)
	}

	known := &all[at]
	added := slices.DeleteFunc(slices.Clone(next.Subjects), func(s string) bool {
		return slices.Contains(known.Subjects, s)
	})
	known.Count += next.Count - len(next.Subjects) + len(added)
	known.Subjects = slices.Concat(known.Subjects, added[:min(len(added), status.MaxSubjects-len(known.Subjects))])
	known.Message = strings.Trim(known.Message+"; "+next.Message, "; ")
	if next.Effect.AtLeast(known.Effect) {
		known.Effect = next.Effect
	}
	return all
}

// RefusedError means that a request to start or cancel a cutover, or to read a gap, was rejected.
type RefusedError struct {
	Blockers []Finding // at least one
}

func (e *RefusedError) Error() string { return Messages(e.Blockers) }

// Refusal returns a *RefusedError with one blocker. Its texts name the clusters by their roles.
func Refusal(routeName string, code status.Code, detail string, in ...status.Procedure) error {
	var found Set
	found.Add(Of(code), detail)
	return &RefusedError{found.List(Context{Route: routeName, Procedures: in}, Refuses, Fails)}
}
