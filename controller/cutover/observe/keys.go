package observe

import (
	"context"

	"github.com/causeway-mirror/causeway/controller/keys"
)

// readKeys sets the verdicts on the keys in a new observation. It compares no key.
func (o *Observer) readKeys(ctx context.Context, observed *Observation) {
	if o.deps.Keys == nil {
		return
	}
	if withSource := observed.Source.Err == nil; withSource || observed.Target.Err == nil {
		o.deps.Keys.Refresh(ctx, keyFacts(observed), withSource)
	}
	o.assessKeys(observed)
}

// assessKeys is like readKeys, but does no I/O.
func (o *Observer) assessKeys(observed *Observation) {
	if o.deps.Keys != nil {
		facts := keyFacts(observed)
		observed.Keys, observed.UnprovenKeys = o.deps.Keys.Assess(facts)
		observed.Compacted = o.deps.Keys.Compacted(facts)
	}
}

func keyFacts(observed *Observation) *keys.Facts {
	facts := &keys.Facts{
		Targets:     make(map[string]string, len(observed.Topics)),
		Checkpoints: observed.Checkpoints,
		Gaps:        observed.Gaps,
		Source:      observed.Source,
		Target:      observed.Target,
	}
	for name, topic := range observed.Topics {
		facts.Targets[name] = topic.Target
	}
	return facts
}
