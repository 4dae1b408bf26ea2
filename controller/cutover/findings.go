package cutover

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// effect is the severity of a finding. The constants are in ascending order.
type effect int8

const (
	warns   effect = iota // the plan reports a warning and continues
	delays                // the topics of the finding wait until it is gone, and the other topics continue
	waits                 // all topics at the step wait until the finding is gone
	refuses               // the plan does not start; a running plan waits
	fails                 // the plan does not start; a running plan ends
)

// rule is a kind of finding. Its texts are those of the catalogue, unless the cutover knows more specific ones. These may
// have the placeholders {source} and {target}, for the names of the clusters. In a remedy, `--topics TOPIC` stands for the
// topics of the finding.
type rule struct {
	code            status.Code
	effect          effect
	acceptable      bool
	summary, remedy string
}

// effectIn returns the effect of the rule in a plan.
func (r rule) effectIn(p *Plan) effect {
	if r.acceptable && slices.Contains(p.Accept, r.code) {
		return warns
	}
	return r.effect
}

// findings collects the subjects of each rule, in the order in which the rules first occur.
type findings []finding

type finding struct {
	rule
	condition status.Condition
	examples  []string
	topics    []string // of all subjects that are topics or partitions
}

// maxExamples is the number of subjects that a message names.
const maxExamples = 10

// add records a finding of the whole route. detail may be empty.
func (f *findings) add(r rule, detail string) { f.addSubject(r, status.ScopeRoute, "", detail) }

func (f *findings) addTopic(r rule, topic, detail string) {
	one := f.addSubject(r, status.ScopeTopic, topic, detail)
	one.topics = append(one.topics, topic)
}

func (f *findings) addPartition(r rule, p route.Partition, detail string) {
	one := f.addSubject(r, status.ScopePartition, p.String(), detail)
	one.topics = append(one.topics, p.Topic)
}

// addCondition records a condition that another package has found. The rule gets its code.
func (f *findings) addCondition(r rule, c *status.Condition) {
	r.code = c.Code
	f.addSubject(r, c.Scope, strings.Join(c.Subjects, ", "), c.Message)
}

func (f *findings) addSubject(r rule, scope status.Scope, subject, detail string) *finding {
	i := slices.IndexFunc(*f, func(known finding) bool { return known.rule == r })
	if i < 0 {
		i = len(*f)
		*f = append(*f, finding{rule: r, condition: r.code.OfRoute("")})
	}
	one := &(*f)[i]
	example := cmp.Or(subject, detail)
	c := &one.condition
	if subject != "" {
		c.Scope = scope
		c.Count = c.Count + 1
		if c.Count <= status.MaxSubjects {
			c.Subjects = append(c.Subjects, subject)
		}
		if detail != "" {
			example += " (" + detail + ")"
		}
	}
	if example != "" && len(one.examples) < maxExamples {
		one.examples = append(one.examples, example)
	}
	return one
}

func (f *findings) omit(codes ...status.Code) {
	*f = slices.DeleteFunc(*f, func(one finding) bool { return slices.Contains(codes, one.code) })
}

// list returns the findings whose effect in a plan is in the range from lowest to highest, inclusive.
func (f *findings) list(p *Plan, lowest, highest effect) []Finding {
	all := []Finding{}
	names := strings.NewReplacer("{source}", "cluster "+p.Source, "{target}", "cluster "+p.Target)
	for i := range *f {
		one := &(*f)[i]
		c := one.condition
		e := one.effectIn(p)
		entry := one.code.Entry()
		c.Summary = names.Replace(cmp.Or(one.summary, entry.Summary))
		c.Remedy = names.Replace(cmp.Or(one.remedy, entry.Remedy))
		if len(one.topics) > 0 {
			c.Remedy = withTopics(c.Remedy, one.topics)
		}
		if e != one.effect {
			c.Remedy = "" // the operator has accepted it
		} else if one.acceptable {
			c.Remedy += " To continue anyway, add `--accept " + string(one.code) + "`."
		}
		c.Message = names.Replace(strings.Join(one.examples, ", "))
		if c.Count > maxExamples {
			c.Message += fmt.Sprintf(" and %d more", c.Count-maxExamples)
		}
		if e >= lowest && e <= highest {
			all = appendFinding(all, Finding{c, one.acceptable})
		}
	}
	return all
}

// withTopics replaces the placeholder for the topics in a remedy.
func withTopics(remedy string, topics []string) string {
	const placeholder = "--topics TOPIC"
	names := slices.Compact(slices.Sorted(slices.Values(topics)))
	if len(names) > status.MaxSubjects && strings.Contains(remedy, placeholder) {
		remedy += fmt.Sprintf(" The command names the first %d of %d topics.", status.MaxSubjects, len(names))
	}
	return strings.ReplaceAll(remedy, placeholder, topicsFlag(names))
}

// topicsFlag returns the flag that selects exactly the given topics, or the first status.MaxSubjects of them.
func topicsFlag(topics []string) string {
	names := slices.Compact(slices.Sorted(slices.Values(topics)))
	list := strings.Join(names[:min(len(names), status.MaxSubjects)], ",")
	if pattern := regexp.QuoteMeta(list); pattern != list { // a dot would also match the names of other topics
		return "--topics '" + pattern + "'"
	}
	return "--topics " + list
}

// RebuildCommand returns the command line that rebuilds some source topics. It always names them, because a rebuild of the
// whole route would also delete the healthy topics.
func RebuildCommand(topics []string) string {
	return "causeway failback --rebuild " + topicsFlag(topics)
}

// appendFinding merges findings that have the same texts. For example, both the inventory and the clients of a gateway can
// reveal a group that is not synced, and their rules differ only in the effect on a running plan.
func appendFinding(all []Finding, f Finding) []Finding {
	at := slices.IndexFunc(all, func(k Finding) bool {
		return k.Code == f.Code && k.Scope == f.Scope && k.Summary == f.Summary && k.Remedy == f.Remedy && k.Acceptable == f.Acceptable
	})
	if at < 0 {
		return append(all, f)
	}
	known := &all[at]
	added := slices.DeleteFunc(slices.Clone(f.Subjects), func(s string) bool { return slices.Contains(known.Subjects, s) })
	known.Count += f.Count - len(f.Subjects) + len(added)
	known.Subjects = slices.Concat(known.Subjects, added[:min(len(added), status.MaxSubjects-len(known.Subjects))])
	known.Message = strings.Trim(known.Message+"; "+f.Message, "; ")
	return all
}

// blocks reports whether a finding keeps all topics at their step.
func (f *findings) blocks(p *Plan) bool {
	return slices.ContainsFunc(*f, func(one finding) bool { return one.effectIn(p) >= waits })
}

// delayed returns the topics that wait while the other topics continue.
func (f *findings) delayed(p *Plan) map[string]bool {
	topics := map[string]bool{}
	for i := range *f {
		for _, name := range (*f)[i].topics {
			if (*f)[i].effectIn(p) == delays {
				topics[name] = true
			}
		}
	}
	return topics
}

// RefusedError means that a request to start or cancel a cutover, or to read a gap, was rejected.
type RefusedError struct {
	Blockers []Finding // at least one
}

func (e *RefusedError) Error() string { return messages(e.Blockers) }

func refusal(r rule, detail string) error {
	f := findings{}
	f.add(r, detail)
	return &RefusedError{f.list(&Plan{}, warns, fails)}
}

func messages(all []Finding) string {
	texts := make([]string, len(all))
	for i := range all {
		texts[i] = all[i].String()
	}
	return strings.Join(texts, " ")
}
