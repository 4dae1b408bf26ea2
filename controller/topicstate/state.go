package topicstate

import (
	"cmp"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Patterns states which direction of a route discovers the new topics that match the route's patterns.
type Patterns string

// The values of Patterns.
const (
	PatternsHere     Patterns = "here"     // the default of a forward direction
	PatternsPromoted Patterns = "promoted" // the whole route was promoted, so neither direction discovers topics
	PatternsOpposite Patterns = "opposite" // the default of a reverse direction
)

func defaultPatterns(r route.Route) Patterns {
	if r.Direction == route.Reverse {
		return PatternsOpposite
	}
	return PatternsHere
}

// State is an immutable copy of the stored rows. The maps are by source topic.
type State struct {
	Promoted map[string]*Promotion
	Returned map[string]*boundary.Returned
	Rebuilds map[string]*Rebuild
	Patterns Patterns
	// Unrelated holds the topics that the target had at the first promotion, that the route's patterns match, and that
	// are no copies. It is by target topic. TargetListed is true once they are stored.
	Unrelated    map[string]bool
	TargetListed bool
}

// Change has the rows that Store.Update replaces. A nil entry deletes its row, and empty Patterns stay as they are.
// Unrelated topics are only added.
type Change State

func (s *State) with(change Change) *State {
	unrelated := maps.Collect(maps.All(s.Unrelated))
	maps.Copy(unrelated, change.Unrelated)
	return &State{
		Promoted:     changed(s.Promoted, change.Promoted),
		Returned:     changed(s.Returned, change.Returned),
		Patterns:     cmp.Or(change.Patterns, s.Patterns),
		Unrelated:    unrelated,
		TargetListed: s.TargetListed || change.TargetListed,
		Rebuilds:     changed(s.Rebuilds, change.Rebuilds),
	}
}

func changed[V any](old, changes map[string]*V) map[string]*V {
	next := make(map[string]*V, len(old))
	maps.Copy(next, old)
	maps.Copy(next, changes)
	maps.DeleteFunc(next, func(_ string, value *V) bool { return value == nil })
	return next
}

// Unsettled returns the promoted topics that are neither failed back nor retired, sorted.
func (s *State) Unsettled() []string {
	names := slices.Sorted(maps.Keys(s.Promoted))
	return slices.DeleteFunc(names, func(name string) bool { return s.Promoted[name].Settled() })
}

// Supersedes reports whether this direction has promoted a topic after a promotion of the opposite direction.
// Applications then use the target of this direction.
func (s *State) Supersedes(opposite *Promotion) bool {
	own := s.Promoted[opposite.Target]
	if own == nil || own.Failback != "" {
		return false
	}
	// A retirement can add the row of a topic that was created on the target. Its time is not that of a move.
	return opposite.Kind == kindFailback || own.At.After(opposite.At)
}

// Select returns the promotions of some topics.
func (s *State) Select(selected func(topic string) bool) map[string]*Promotion {
	promoted := maps.Clone(s.Promoted)
	maps.DeleteFunc(promoted, func(name string, _ *Promotion) bool { return !selected(name) })
	return promoted
}

// Rebuilt returns the definition of a topic whose rebuild has begun, or nil.
func (s *State) Rebuilt(topic string) *Definition {
	return cmp.Or(s.Promoted[topic], &Promotion{}).Rebuilt
}
