package finding

import (
	"slices"

	"github.com/causeway-mirror/causeway/internal/status"
)

// List returns the findings whose effect in a plan is in the range from weakest to strongest, inclusive. The facts with the
// same reason and effect become one finding. It omits the facts that only repeat another one.
func (s Set) List(in Context, weakest, strongest Effect) []Finding {
	type kind struct {
		reason Reason
		ruling ruling
	}
	var kinds []kind
	facts := map[kind][]Fact{}
	for _, fact := range s.Distinct(in.Policy, nil) {
		next := kind{fact.Reason, in.rule(&fact)}
		if facts[next] == nil {
			kinds = append(kinds, next)
		}
		facts[next] = append(facts[next], fact)
	}

	all := []Finding{}
	for _, one := range kinds {
		if effect := one.ruling.effect; effect.AtLeast(weakest) && strongest.AtLeast(effect) {
			all = merge(all, in.describe(one.reason, one.ruling, facts[one]))
		}
	}
	return all
}

// Distinct returns the facts that do not repeat another fact of the set, or one of others.
//
// Of the facts with the same code, subject and detail, the first one with the strongest effect remains. A condition of the
// status also repeats a check that has reported its code with at least the same effect, because the check is more recent.
func (s Set) Distinct(p Policy, others Set) (distinct Set) {
	all := slices.Concat(s, others)
	rulings := make([]ruling, len(all))
	strongest := make(map[factKey]int, len(all)) // the index in all
	checked := map[factKey]ruling{}
	for i := range all {
		fact := &all[i]
		rulings[i] = p.rule(fact)
		if known, found := strongest[fact.key()]; !found || !rulings[known].atLeast(rulings[i]) {
			strongest[fact.key()] = i
		}
		if !fact.OfStatus && rulings[i].atLeast(checked[fact.coarseKey()]) {
			checked[fact.coarseKey()] = rulings[i]
		}
	}

	for i := range s {
		fact := &s[i]
		byCheck, found := checked[fact.coarseKey()]
		outdated := fact.OfStatus && found && byCheck.atLeast(rulings[i])
		if !outdated && strongest[fact.key()] == i {
			distinct = append(distinct, *fact)
		}
	}
	return distinct
}

type factKey struct {
	code                  status.Code
	ofStatus              bool
	name, subject, detail string
}

func (f *Fact) key() factKey { return factKey{f.Code, f.OfStatus, f.Name, f.Subject, f.Detail} }

// coarseKey has the subject only for groups, users, ACLs and configs. One check may name a topic, and another its partitions.
func (f *Fact) coarseKey() factKey {
	ofAccess := f.Code == status.ACLNotOnTarget || f.Code == status.AccessDeniedOnTarget || f.Code == status.ScramUserMissing
	if ofAccess || f.Code == status.ConfigDiffers || f.Scope == status.ScopeGroup {
		return factKey{code: f.Code, subject: f.Subject}
	}
	return factKey{code: f.Code}
}
