package cutover

import (
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/controller/cutover/companion"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Sides says on which cluster the applications of a direction's topics are. The maps lead from source to target topics.
type Sides struct {
	Mirrored map[string]string // the standbys, on the source
	Promoted map[string]string // on the target, because the opposite direction has not moved them back
	// Unsettled lists the target topics of those promoted topics that are neither failed back nor retired.
	Unsettled []string

	copyOnly   map[string]string // see onSource
	failedOver bool              // the source may be lost
	// permit returns an error if the direction's configuration does not allow a topic, which then only stored state claims.
	permit func(topic, target string) error
}

func newSides(of *snapshot) *Sides {
	found := &Sides{
		Mirrored: map[string]string{},
		Promoted: map[string]string{},
		copyOnly: map[string]string{},
		permit:   of.permit,
	}
	for _, record := range of.Promoted {
		found.failedOver = found.failedOver || record.Kind == string(Failover)
	}
	return found
}

// onSource returns the topics whose applications use the source. Copy-only topics do not count once a failover has
// moved all others: no cutover can move them, so they would keep the companion on the lost cluster.
func (s *Sides) onSource() map[string]string {
	topics := maps.Clone(s.Mirrored)
	if len(topics) > 0 || !s.failedOver {
		maps.Copy(topics, s.copyOnly)
	}
	return topics
}

// Neighbor is another direction that shares the system of Deps.Companion.
type Neighbor struct {
	Route   string
	Opposed bool   // it leads from the target to the source
	Sides   *Sides // nil unless this process leads the direction, and has listed its topics
}

// sides returns the Sides of the own direction, or nil if its topics have not been listed.
func (d directions) sides() *Sides {
	if !d.own.mirroredKnown {
		return nil
	}
	found := newSides(d.own)
	for name, topic := range d.own.mirrored {
		if d.own.Promoted[name] == nil {
			found.Mirrored[name] = topic.Target
		}
	}
	for name := range d.own.copyOnly {
		found.copyOnly[name] = d.own.targetName(name)
	}
	for name, record := range d.own.Promoted {
		if !d.movedBack(name) {
			found.Promoted[name] = record.Target
		}
		if !record.Settled() {
			found.Unsettled = append(found.Unsettled, record.Target)
		}
	}
	return found
}

// ownUsage is what a direction itself contributes to a companion.Usage.
type ownUsage struct {
	*Sides

	// promotions has all promoted topics, also those that have moved back.
	promotions map[string]string
	discovers  bool // the direction may still add topics of the source
}

func ownUsageOf(both directions) *ownUsage {
	own := &ownUsage{Sides: both.sides(), promotions: map[string]string{}, discovers: !both.own.ended()}
	if own.Sides == nil {
		own.Sides = newSides(both.own)
		own.discovers = true
	}
	for name, record := range both.own.Promoted {
		own.promotions[name] = record.Target
	}
	return own
}

// usageReporter tells the companion which cluster the topics use.
type usageReporter struct {
	route     route.Route
	neighbors func() []Neighbor
	pair      *directionPair
}

// currentUsage returns the usage as of the latest listing of the topics.
func (u *usageReporter) currentUsage() companion.Usage {
	both := u.pair.directions()
	return u.combineUsage(both, ownUsageOf(both))
}

// usageAfter returns the usage that a plan would leave.
func (u *usageReporter) usageAfter(data *planData) companion.Usage {
	both := u.pair.directions()
	own := ownUsageOf(both)
	move := data.procedure().Move
	for name, topic := range data.Topics {
		if move.Back {
			own.Mirrored[name] = topic.Target
			delete(own.Promoted, name)
			delete(own.promotions, name)
		} else {
			delete(own.Mirrored, name)
			own.Promoted[name] = topic.Target
			own.promotions[name] = topic.Target
		}
	}
	own.discovers = own.discovers && len(own.Mirrored) > 0
	own.failedOver = own.failedOver || move.Forced
	return u.combineUsage(both, own)
}

func (u *usageReporter) combineUsage(both directions, own *ownUsage) companion.Usage {
	onSource := own.onSource()
	usage := companion.Usage{
		Mirrored:    own.permittedOnly(onSource),
		Moved:       own.permittedOnly(own.promotions),
		HasPromoted: len(own.promotions) > 0,
		OnSource:    companion.Users{Topics: slices.Collect(maps.Keys(onSource))},
		OnTarget:    companion.Users{Topics: slices.Collect(maps.Values(own.Promoted))},
	}
	if own.discovers {
		usage.OnSource.Routes = append(usage.OnSource.Routes, u.route.ID().Name)
	}

	for _, other := range u.neighborsOf(both) {
		if other.Opposed {
			addOpposed(&usage, other, own.failedOver)
		} else {
			addParallel(&usage, other)
		}
	}
	return usage
}

// permittedOnly returns a copy of topics without the target names that only stored state claims.
func (s *Sides) permittedOnly(topics map[string]string) map[string]string {
	permitted := maps.Clone(topics)
	for name, target := range topics {
		if s.permit(name, target) != nil {
			permitted[name] = ""
		}
	}
	return permitted
}

// neighborsOf returns the directions of the other routes, and the opposite direction.
func (u *usageReporter) neighborsOf(both directions) (all []Neighbor) {
	if u.neighbors != nil {
		all = u.neighbors()
	}
	if !both.oppositeExists {
		return all
	}
	opposite := Neighbor{Route: u.route.ID().Name, Opposed: true}
	if both.opposite != nil {
		opposite.Sides = both.swapped().sides()
	}
	return append(all, opposite)
}

func addParallel(usage *companion.Usage, other Neighbor) {
	if other.Sides == nil {
		usage.OnSource.Routes = append(usage.OnSource.Routes, other.Route)
		usage.OnTarget.Routes = append(usage.OnTarget.Routes, other.Route)
		return
	}
	usage.OnSource.Topics = slices.AppendSeq(usage.OnSource.Topics, maps.Keys(other.Sides.onSource()))
	for name, target := range other.Sides.Promoted {
		usage.OnTarget.Topics = append(usage.OnTarget.Topics, target)
		if other.Sides.permit(name, target) == nil {
			addMoved(usage, name, target)
		}
	}
}

// addOpposed adds a direction whose target is the source. After a failover, its topics there do not count. They have no
// copy, so no cutover could move them, and the state of that direction is lost with the source.
func addOpposed(usage *companion.Usage, other Neighbor, failedOver bool) {
	var onSource companion.Users
	if other.Sides == nil {
		onSource.Routes = []string{other.Route}
		usage.OnTarget.Routes = append(usage.OnTarget.Routes, other.Route)
	} else {
		onSource.Topics = other.Sides.Unsettled
		for target, name := range other.Sides.onSource() {
			usage.OnTarget.Topics = append(usage.OnTarget.Topics, target)
			if other.Sides.permit(target, name) == nil {
				addMoved(usage, name, target)
			}
		}
	}

	if !failedOver {
		usage.OnSource.Topics = append(usage.OnSource.Topics, onSource.Topics...)
		usage.OnSource.Routes = append(usage.OnSource.Routes, onSource.Routes...)
	}
}

// addMoved adds a topic that another direction has on the target, unless the own direction has promoted it too.
func addMoved(usage *companion.Usage, name, target string) {
	if _, own := usage.Moved[name]; !own {
		usage.Moved[name] = target
	}
}
