package finding

import (
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Reason is a kind of fact. The subjects with the same reason are listed as one Finding.
type Reason struct {
	Code status.Code
	// Case selects another effect or another remedy of the code, if the code has one for that case.
	Case status.Case
	// Remedy replaces Case in the selection of the remedy.
	Remedy status.Case
	// Resolved is true if the operator has already decided about the fact, for example by requesting it. Such a fact only
	// warns, and has no remedy.
	Resolved bool
	// OfStatus is true for a condition of the status. It keeps its texts, because those for cutovers describe what a
	// step has found.
	OfStatus bool
	// Name replaces {name} in the texts of the code, and Route is the value of --route in their commands.
	Name, Route string
	// To replaces the target of the plan as the value of --to.
	To string
	// ToSource and ToTarget replace {to_source} and {to_target} in the remedy of the case.
	ToSource, ToTarget string
}

// Of returns the reason with a code.
func Of(code status.Code) Reason { return Reason{Code: code} }

// In returns the reason in one of its cases.
func (r Reason) In(one status.Case) Reason {
	r.Case = one
	return r
}

// AboutRoute returns the reason for a fact whose texts refer to a route.
func (r Reason) AboutRoute(id route.ID) Reason {
	r.Name = id.Name
	r.Route = id.Name
	return r
}

// Fact is what a check has found about one subject.
type Fact struct {
	Reason

	Scope   status.Scope
	Subject string   // empty if the fact concerns the whole route
	Detail  string   // may be empty, and may have the placeholders {source} and {target}
	Topics  []string // the topics that the fact concerns, and that the commands of its remedy name
}

// Set is the result of checks, in the order in which they have found the facts. Sets are combined with append.
type Set []Fact

// Add records a fact of the whole route.
func (s *Set) Add(r Reason, detail string) { s.AddSubject(r, status.ScopeRoute, "", detail) }

// AddTopic records a fact of a topic.
func (s *Set) AddTopic(r Reason, topic, detail string) {
	*s = append(*s, Fact{r, status.ScopeTopic, topic, detail, []string{topic}})
}

// AddPartition records a fact of a partition.
func (s *Set) AddPartition(r Reason, p route.Partition, detail string) {
	*s = append(*s, Fact{r, status.ScopePartition, p.String(), detail, []string{p.Topic}})
}

// AddGroup records a fact of a consumer group.
func (s *Set) AddGroup(r Reason, group, detail string) {
	s.AddSubject(r, status.ScopeGroup, group, detail)
}

// AddResources records a fact for each of some other things, such as gateways.
func (s *Set) AddResources(r Reason, names []string, detail string) {
	for _, name := range names {
		s.AddSubject(r, status.ScopeResource, name, detail)
	}
}

// AddCondition records the subjects and the message of a condition that another package has found.
func (s *Set) AddCondition(r Reason, c *status.Condition) {
	s.AddSubject(r, c.Scope, strings.Join(c.Subjects, ", "), c.Message)
}

// AddSubject records a fact that concerns no single topic.
func (s *Set) AddSubject(r Reason, scope status.Scope, subject, detail string) {
	*s = append(*s, Fact{Reason: r, Scope: scope, Subject: subject, Detail: detail})
}

// Has reports whether a fact has one of the codes.
func (s Set) Has(codes ...status.Code) bool {
	return slices.ContainsFunc(s, func(fact Fact) bool { return slices.Contains(codes, fact.Code) })
}

// Topics returns the topics that the facts concern.
func (s Set) Topics() map[string]bool {
	topics := map[string]bool{}
	for i := range s {
		for _, name := range s[i].Topics {
			topics[name] = true
		}
	}
	return topics
}

// In returns the facts in one case. It is for a caller that knows a circumstance which the check does not know.
func (s Set) In(one status.Case) Set {
	next := slices.Clone(s)
	for i := range next {
		next[i].Case = one
	}
	return next
}

// Conditions returns one condition of the status for each fact.
func (s Set) Conditions(in Context) (all []status.Condition) {
	for i := range s {
		condition := s[i].condition()
		condition.Message = in.withClusters(condition.Message)
		all = append(all, condition)
	}
	return all
}

func (f *Fact) condition() status.Condition {
	if f.Subject == "" {
		return f.Code.OfRoute(f.Detail)
	}
	return f.Code.Of(f.Scope, f.Subject, f.Detail).For(f.Topics...)
}
