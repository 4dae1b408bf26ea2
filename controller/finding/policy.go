package finding

import (
	"slices"

	"github.com/causeway-mirror/causeway/internal/status"
)

// Effect states what a finding does to a plan.
type Effect = status.Effect

// The effects that a finding can have, from the weakest to the strongest.
const (
	Warns   = status.Warns   // the plan reports a warning and continues
	Delays  = status.Delays  // the topics of the finding wait until it is gone, and the other topics continue
	Waits   = status.Waits   // all topics at the step wait until the finding is gone
	Refuses = status.Refuses // the plan does not start; a running plan waits
	Fails   = status.Fails   // the plan does not start; a running plan ends
)

// Policy is everything apart from a fact that its effect depends on. With the zero value, every fact refuses.
type Policy struct {
	Procedure status.Procedure // a column of the table of effects
	Stages    []status.Case    // such as status.StageRunning
	Accepted  status.Accepted
	// Ignored has the entries of route.readiness.ignore. They apply only to a promote and a failover, because a rebuild
	// must not delete records whose gap is ignored.
	Ignored []status.Ignore
}

// ruling is the result of Policy.rule.
type ruling struct {
	effect     Effect
	acceptable bool // accepting the risk of the fact turns, or has turned, a stronger effect into a warning
	accepted   bool
}

// EffectOf returns what a fact does to a plan.
func (p Policy) EffectOf(fact *Fact) Effect { return p.rule(fact).effect }

// rule is the only function that decides the effect of a fact.
func (p Policy) rule(fact *Fact) ruling {
	if fact.Resolved {
		return ruling{effect: Warns}
	}

	cases := append(slices.Clip(p.Stages), fact.Case)
	if fact.OfStatus {
		cases = append(cases, status.CaseStatus)
	}
	effect, acceptable := fact.Code.EffectIn(p.Procedure, cases...)
	if effect == Delays && len(fact.Topics) == 0 {
		effect = Waits
	}

	switch {
	case acceptable && p.ignores(fact):
		return ruling{effect: Warns}
	case acceptable && p.Accepted.Covers(fact.Code):
		return ruling{effect: Warns, acceptable: true, accepted: true}
	}
	return ruling{effect: effect, acceptable: acceptable}
}

func (p Policy) ignores(fact *Fact) bool {
	movesClients := p.Procedure == status.InPromote || p.Procedure == status.InFailover
	return movesClients && len(p.Ignored) > 0 && status.Ignored(p.Ignored, fact.condition())
}

// atLeast orders two rulings by their effects. An accepted blocker is more important than a plain warning.
func (r ruling) atLeast(other ruling) bool {
	if r.effect == other.effect {
		return r.accepted || !other.accepted
	}
	return r.effect.AtLeast(other.effect)
}

// Blocks reports whether a fact keeps all topics at their step.
func (s Set) Blocks(p Policy) bool {
	return slices.ContainsFunc(s, func(fact Fact) bool { return p.EffectOf(&fact).AtLeast(Waits) })
}

// Delayed returns the topics that wait while the other topics continue.
func (s Set) Delayed(p Policy) map[string]bool {
	topics := map[string]bool{}
	for i := range s {
		if p.EffectOf(&s[i]) != Delays {
			continue
		}
		for _, name := range s[i].Topics {
			topics[name] = true
		}
	}
	return topics
}

// Obstacles returns the facts that delay or stop a plan, or that would do so if their risk were not accepted.
func (s Set) Obstacles(p Policy) Set {
	p.Accepted = nil
	return slices.DeleteFunc(slices.Clone(s), func(fact Fact) bool { return !p.EffectOf(&fact).AtLeast(Delays) })
}
