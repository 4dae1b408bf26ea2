package finding

import (
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Set is the result of checks, in the order in which they have found the items. Sets are combined with append.
type Set []Item

// Item is one subject of a finding.
type Item struct {
	Rule

	Scope   status.Scope
	Subject string   // empty if the item concerns the whole route
	Detail  string   // may be empty, and may have the placeholders {source} and {target}
	Topics  []string // the topics that the item delays, and that the commands of its remedy name
}

// Add records a finding of the whole route.
func (s *Set) Add(r Rule, detail string) { s.AddSubject(r, status.ScopeRoute, "", detail) }

// AddTopic records a finding of a topic.
func (s *Set) AddTopic(r Rule, topic, detail string) {
	*s = append(*s, Item{r, status.ScopeTopic, topic, detail, []string{topic}})
}

// AddPartition records a finding of a partition.
func (s *Set) AddPartition(r Rule, p route.Partition, detail string) {
	*s = append(*s, Item{r, status.ScopePartition, p.String(), detail, []string{p.Topic}})
}

// AddGroup records a finding of a consumer group.
func (s *Set) AddGroup(r Rule, group, detail string) {
	s.AddSubject(r, status.ScopeGroup, group, detail)
}

// AddResources records a finding for each of some other things, such as gateways.
func (s *Set) AddResources(r Rule, names []string, detail string) {
	for _, name := range names {
		s.AddSubject(r, status.ScopeResource, name, detail)
	}
}

// AddCondition records the subjects and the message of a condition that another package has found.
func (s *Set) AddCondition(r Rule, c *status.Condition) {
	s.AddSubject(r, c.Scope, strings.Join(c.Subjects, ", "), c.Message)
}

// AddSubject records a finding that delays no single topic.
func (s *Set) AddSubject(r Rule, scope status.Scope, subject, detail string) {
	*s = append(*s, Item{Rule: r, Scope: scope, Subject: subject, Detail: detail})
}

// Has reports whether an item has one of the codes.
func (s Set) Has(codes ...status.Code) bool {
	return slices.ContainsFunc(s, func(item Item) bool { return slices.Contains(codes, item.Code) })
}

// Without returns the items that have other codes.
func (s Set) Without(codes ...status.Code) Set {
	return slices.DeleteFunc(slices.Clone(s), func(item Item) bool { return slices.Contains(codes, item.Code) })
}

// UnlessAccepted returns the items as acceptable ones.
func (s Set) UnlessAccepted() Set {
	next := slices.Clone(s)
	for i := range next {
		next[i].Acceptable = true
	}
	return next
}

// Blocks reports whether a finding keeps all topics at their step.
func (s Set) Blocks(accepted []status.Code) bool {
	return slices.ContainsFunc(s, func(item Item) bool { return item.EffectWith(accepted).AtLeast(Waits) })
}

// Delayed returns the topics that wait while the other topics continue.
func (s Set) Delayed(accepted []status.Code) map[string]bool {
	topics := map[string]bool{}
	for _, item := range s {
		if item.EffectWith(accepted) != Delays {
			continue
		}
		for _, name := range item.Topics {
			topics[name] = true
		}
	}
	return topics
}

// List returns the findings whose effect in a plan is in the range from weakest to strongest, inclusive.
func (s Set) List(in Context, weakest, strongest Effect) []Finding {
	var rules []Rule
	items := map[Rule][]Item{}
	for _, item := range s {
		if items[item.Rule] == nil {
			rules = append(rules, item.Rule)
		}
		items[item.Rule] = append(items[item.Rule], item)
	}

	all := []Finding{}
	for _, rule := range rules {
		if effect := rule.EffectWith(in.Accepted); effect.AtLeast(weakest) && strongest.AtLeast(effect) {
			all = merge(all, in.describe(rule, items[rule]))
		}
	}
	return all
}

// AsWarnings returns the items with the effect Warns.
func (s Set) AsWarnings() Set {
	next := slices.Clone(s)
	for i := range next {
		next[i].Effect = Warns
		next[i].Acceptable = false
	}
	return next
}
