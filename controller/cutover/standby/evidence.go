package standby

import (
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/check"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/status"
)

// evidence is what the observations of one term have shown. It is never changed.
type evidence struct {
	latest     *observe.Observation // of all mirrored topics, or nil
	validUntil time.Time            // of latest
	// comparedUntil has the time at which the latest observation of a topic on both clusters expires.
	comparedUntil map[string]time.Time
	// differences has the findings of those observations that cannot be found without the source.
	differences finding.Set
}

// with returns the evidence after an observation of some of the mirrored topics.
func (e *evidence) with(observed *observe.Observation, mirrored map[string]observe.Topic, validUntil time.Time) *evidence {
	next := *e
	next.comparedUntil = make(map[string]time.Time, len(mirrored))
	unread := observed.Unread()
	complete := true
	for name := range mirrored {
		complete = complete && observed.Selects(name)
		next.comparedUntil[name] = e.comparedUntil[name]
		if observed.Selects(name) && !unread[name] {
			next.comparedUntil[name] = validUntil
		}
	}
	if complete {
		next.latest = observed
		next.validUntil = validUntil
	}

	notCompared := func(name string) bool {
		_, isMirrored := mirrored[name]
		return unread[name] || isMirrored && !observed.Selects(name)
	}
	next.differences = slices.DeleteFunc(slices.Clone(e.differences), func(item finding.Fact) bool {
		return !slices.ContainsFunc(item.Topics, notCompared)
	})
	if observed.Source.Err == nil {
		found := except(check.Differences(observed), check.Differences(observed.WithoutSource()))
		next.differences = slices.Concat(found, except(next.differences, found))
	}
	return &next
}

// earlier returns the known differences of the topics that an observation could not read.
func (e *evidence) earlier(observed *observe.Observation) finding.Set {
	if len(e.differences) == 0 {
		return nil
	}
	unread := observed.Unread()
	return slices.DeleteFunc(slices.Clone(e.differences), func(item finding.Fact) bool {
		return !slices.ContainsFunc(item.Topics, func(name string) bool { return unread[name] })
	})
}

// except returns the facts whose code and subject no other fact has.
func except(facts, others finding.Set) finding.Set {
	type key struct {
		code    status.Code
		subject string
	}
	known := make(map[key]bool, len(others))
	for i := range others {
		known[key{others[i].Code, others[i].Subject}] = true
	}
	return slices.DeleteFunc(slices.Clone(facts), func(fact finding.Fact) bool { return known[key{fact.Code, fact.Subject}] })
}
