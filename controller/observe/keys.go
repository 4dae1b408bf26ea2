package observe

import (
	"context"
	"maps"

	"github.com/causeway-mirror/causeway/controller/keys"
)

// readKeys sets the verdicts on the keys in a new observation. It compares no key. source is the context of Clusters.
func (o *Observer) readKeys(ctx, source context.Context, observed *Observation) {
	if o.deps.Keys == nil {
		return
	}
	switch {
	case observed.Source.Err == nil && source.Err() == nil:
		o.deps.Keys.Refresh(source, keyFacts(observed), true)
	case observed.Target.Err == nil:
		o.deps.Keys.Refresh(ctx, keyFacts(observed), false)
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

// sameKeys reports whether assessKeys has set the same values in two observations.
func sameKeys(a, b *Observation) bool {
	return maps.Equal(a.Keys, b.Keys) && maps.Equal(a.UnprovenKeys, b.UnprovenKeys) && maps.Equal(a.Compacted, b.Compacted)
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
