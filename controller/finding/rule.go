package finding

import (
	"slices"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Effect states what a finding does to a plan.
type Effect string

// The effects, from the weakest to the strongest.
const (
	Warns   Effect = "warns"   // the plan reports a warning and continues
	Delays  Effect = "delays"  // the topics of the finding wait until it is gone, and the other topics continue
	Waits   Effect = "waits"   // all topics at the step wait until the finding is gone
	Refuses Effect = "refuses" // the plan does not start; a running plan waits
	Fails   Effect = "fails"   // the plan does not start; a running plan ends
)

// AtLeast reports whether an effect is as strong as another one.
func (e Effect) AtLeast(other Effect) bool {
	order := []Effect{Warns, Delays, Waits, Refuses, Fails}
	return slices.Index(order, e) >= slices.Index(order, other)
}

// On returns the rule that gives a code this effect.
func (e Effect) On(code status.Code) Rule { return Rule{Code: code, Effect: e} }

// Rule is a kind of finding. The subjects with the same rule are listed as one Finding.
type Rule struct {
	Code   status.Code
	Effect Effect
	// Acceptable is true if the finding only warns when the operator accepts its code.
	Acceptable bool
	// Resolved is true if the operator has followed the remedy already, so that it is omitted.
	Resolved bool
	// OfStatus is true for a condition of the status. It keeps its texts, because those for cutovers describe what a
	// step has found.
	OfStatus bool
	// Name replaces {name} in the texts of the code, and Route is the value of --route in their commands.
	Name, Route string
	// To replaces the target of the plan as the value of --to.
	To string
	// Case selects another remedy of the code. ToSource and ToTarget replace {to_source} and {to_target} in it.
	Case               status.Case
	ToSource, ToTarget string
}

// UnlessAccepted returns the rule with Acceptable set.
func (r Rule) UnlessAccepted() Rule {
	r.Acceptable = true
	return r
}

// AboutRoute returns the rule for a finding whose texts refer to a route.
func (r Rule) AboutRoute(id route.ID) Rule {
	r.Name = id.Name
	r.Route = id.Name
	return r
}

// EffectWith returns the effect of the rule in a plan that accepts some codes.
func (r Rule) EffectWith(accepted status.Accepted) Effect {
	if r.Acceptable && accepted.Covers(r.Code) {
		return Warns
	}
	return r.Effect
}
