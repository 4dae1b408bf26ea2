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

// key identifies an item, whatever its effect.
type key struct {
	code    status.Code
	subject string
}

// Except returns the items whose code and subject no item of another set has.
func (s Set) Except(other Set) Set {
	known := make(map[key]bool, len(other))
	for i := range other {
		known[key{other[i].Code, other[i].Subject}] = true
	}
	return slices.DeleteFunc(slices.Clone(s), func(item Item) bool { return known[key{item.Code, item.Subject}] })
}

// Beyond returns the items that add to another set: those with a new code, the blockers of which that set only warns, and
// other groups, users and ACLs. Topics are not compared, because one check may name a topic, and another its partitions.
func (s Set) Beyond(other Set) Set {
	blocks := map[status.Code]bool{}
	subjects := map[key]bool{}
	for i := range other {
		item := &other[i]
		blocks[item.Code] = blocks[item.Code] || item.Effect != Warns
		if item.comparedBySubject() {
			subjects[key{item.Code, item.Subject}] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(s), func(item Item) bool {
		if item.comparedBySubject() && !subjects[key{item.Code, item.Subject}] {
			return false
		}
		blocking, known := blocks[item.Code]
		return blocking || known && item.Effect == Warns
	})
}

func (i *Item) comparedBySubject() bool {
	ofAccess := i.Code == status.ACLNotOnTarget || i.Code == status.AccessDeniedOnTarget || i.Code == status.ScramUserMissing
	return ofAccess || i.Scope == status.ScopeGroup
}

// Ignoring returns the items with warnings in place of the acceptable blockers that route.readiness.ignore covers.
func (s Set) Ignoring(entries []status.Ignore) Set {
	next := slices.Clone(s)
	for i := range next {
		if item := &next[i]; item.Acceptable && status.Ignored(entries, item.condition()) {
			item.Effect = Warns
			item.Acceptable = false
		}
	}
	return next
}

// Conditions returns one condition of the status for each item.
func (s Set) Conditions(in Context) (all []status.Condition) {
	for i := range s {
		condition := s[i].condition()
		condition.Message = in.withClusters(condition.Message)
		all = append(all, condition)
	}
	return all
}

func (i *Item) condition() status.Condition {
	if i.Subject == "" {
		return i.Code.OfRoute(i.Detail)
	}
	return i.Code.Of(i.Scope, i.Subject, i.Detail).For(i.Topics...)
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
func (s Set) Blocks(accepted status.Accepted) bool {
	return slices.ContainsFunc(s, func(item Item) bool { return item.EffectWith(accepted).AtLeast(Waits) })
}

// Delayed returns the topics that wait while the other topics continue.
func (s Set) Delayed(accepted status.Accepted) map[string]bool {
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
