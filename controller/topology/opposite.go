package topology

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Rules are the topic filter and the topic mapping of a direction.
type Rules struct {
	// Selects reports whether the patterns select a source topic.
	Selects func(topic string) bool
	// Permit returns an error if the configuration does not allow copying a source topic to a target topic.
	Permit func(topic, target string) error
	// TargetName returns the name of a source topic on the target.
	TargetName func(topic string) string
}

// Opposite implements cutover.Opposite.
type Opposite struct {
	routes  *Neighbors
	resolve func(route.Spec) (Rules, error)
}

// NewOpposite returns the opposite of routes.Own. The function resolve returns the rules that a direction has or would
// have, without I/O. It is nil if the process has no configuration file.
func NewOpposite(routes *Neighbors, resolve func(route.Spec) (Rules, error)) *Opposite {
	return &Opposite{routes: routes, resolve: resolve}
}

func (o *Opposite) id() route.ID { return o.routes.Own.Name.ID().Opposite() }

func (o *Opposite) reverseID() route.ID { return route.ID{Name: o.id().Name, Direction: route.Reverse} }

// spec returns the definition of the opposite direction, and whether it exists. A new reverse direction of a route in
// the file stores no settings, because each process takes them from its own file.
func (o *Opposite) spec() (spec route.Spec, exists bool, err error) {
	e, exists := o.routes.entry(o.id())
	switch own := o.routes.Own.Name; {
	case o.resolve == nil:
		return spec, false, errors.New("a failback needs a controller with a YAML configuration file")
	case exists:
		return e.Spec, true, nil
	case own.Direction == route.Reverse:
		return spec, false, fmt.Errorf("the definition of route %s was not found; "+
			"if it was added at run time, its state is on %s", o.id(), own.Source)
	default:
		spec = *cmp.Or(o.routes.Definition(), &route.Spec{})
		spec.Name = o.id().Name
		spec.Direction = route.Reverse
		spec.Source = own.Target
		spec.Target = own.Source
		spec.OffsetsGroup = ""
		return spec, false, nil
	}
}

// rules returns the rules that the opposite direction has after a Prepare for the given topics.
func (o *Opposite) rules(topics map[string]observe.Topic) (Rules, error) {
	spec, _, err := o.spec()
	if err != nil {
		return Rules{}, err
	}
	if spec.OriginalNames, err = o.originalNames(spec, topics); err != nil {
		return Rules{}, err
	}
	return o.resolve(spec)
}

// originalNames returns the route.Spec.OriginalNames with which the opposite direction copies the given topics, and the other
// mirrored, promoted and stopped topics, back to where they came from. The rules alone may not show that. After the prefix "prod."
// was removed, "orders" can be the copy of "prod.orders" or of "orders".
func (o *Opposite) originalNames(spec route.Spec, topics map[string]observe.Topic) (map[string]string, error) {
	own := o.routes.Own
	if own.Name.Direction == route.Reverse {
		return nil, nil //nolint:nilnil // a forward direction has none
	}
	names := own.Topics.Stopped() // of two topics with one target topic, the later one counts
	for _, topic := range own.Topics.Standbys() {
		names = append(names, topic.Source)
	}
	promotions, _ := own.Cutovers.Promotions()
	for i := range promotions {
		names = append(names, promotions[i].Topic)
	}
	sources := map[string]string{}
	for _, name := range slices.AppendSeq(names, maps.Keys(topics)) {
		sources[own.Topics.TargetName(name)] = name
	}

	stored, err := o.resolve(spec)
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(sources, func(target, name string) bool {
		reversed := stored.TargetName(target)
		return reversed == name || reversed == "" // an entry cannot add a name that the rules do not reverse
	})
	if len(sources) == 0 {
		return spec.OriginalNames, nil
	}
	originals := maps.Collect(maps.All(spec.OriginalNames))
	maps.Copy(originals, sources)
	return originals, checkSize(originals)
}

// maxOriginalNamesBytes leaves a tenth of the catalog for the other fields and the other routes.
const maxOriginalNamesBytes = coordination.MaxRoutesBytes * 9 / 10

func checkSize(originals map[string]string) error {
	size := 0
	for target, source := range originals {
		size += len(target) + len(source) + len(`"":"",`)
	}
	if size <= maxOriginalNamesBytes {
		return nil
	}
	target := slices.Min(slices.Collect(maps.Keys(originals)))
	return fmt.Errorf("the reverse direction cannot store the original names of %d topics, such as %s for %s; "+
		"change route.topics.include so that it selects only the original names, and not those of the copies",
		len(originals), originals[target], target)
}

// Others implements cutover.Opposite.
func (o *Opposite) Others() cutover.Others {
	found := cutover.Others{Conflicts: map[string]error{}, ReadFromTarget: o.readFromTarget()}
	own := o.routes.Own
	entries := o.routes.Catalog.Entries()
	for i := range entries {
		id := entries[i].ID()
		other, running := o.routes.Running(id)
		if !running || id.Name == o.id().Name {
			continue
		}

		toSource := o.routes.SameCluster(other.Target, own.Source)
		toTarget := o.routes.SameCluster(other.Target, own.Target)
		if _, err := other.Term(); err != nil && (toSource || toTarget) {
			found.Unknown = fmt.Errorf("route %s may also write the topics on %s: %w", id, other.Target.Name, err)
		}
		if other.Cutovers != nil && o.routes.sharesCluster(other) {
			found.Gateways = append(found.Gateways, other.Cutovers.Gateways())
		}

		topics := other.Topics.Copied()
		if len(topics) > 0 && o.routes.SameCluster(other.Source, own.Source) {
			found.SameSource = append(found.SameSource, other.Name)
		}
		o.addConflicts(&found, id, other, topics)
	}
	found.Writers = o.otherWriters()
	return found
}

// otherWriters returns cutover.Others.Writers.
func (o *Opposite) otherWriters() map[string]route.ID {
	writers := map[string]route.ID{}
	entries := o.routes.Catalog.Entries()
	for i := range entries {
		id := entries[i].ID()
		other, running := o.routes.Running(id)
		if running && id.Name != o.id().Name && o.routes.SameCluster(other.Target, o.routes.Own.Target) {
			for _, topic := range other.Topics.Copied() {
				writers[topic.Target] = id
			}
		}
	}
	return writers
}

// addConflicts adds the topics that another route writes on one of this direction's clusters.
func (o *Opposite) addConflicts(found *cutover.Others, id route.ID, other *Direction, topics []metasync.Topic) {
	own := o.routes.Own
	toSource := o.routes.SameCluster(other.Target, own.Source)
	toTarget := o.routes.SameCluster(other.Target, own.Target)
	copyOnly := other.Topics.CopyOnly()
	for _, topic := range topics {
		conflict := func(target string) {
			command := fmt.Sprintf("promote --to %s --topics %s", other.Target.Name, topic.Source)
			if copyOnly[topic.Source] != "" {
				command = "topics remove " + topic.Source
			}
			found.Conflicts[target] = fmt.Errorf("route %s writes topic %s on %s; `causeway %s --route %s` ends that",
				id.Name, topic.Target, other.Target.Name, command, id.Name)
		}
		if toTarget { // the opposite direction would copy the records of that route to the source
			conflict(topic.Target)
		}
		if toSource && o.routes.SameCluster(other.Source, own.Target) {
			// That route copies the topic to the source already.
			conflict(topic.Source)
		}
		if toSource { // the records of that route would stay on the source, where no client reads them
			conflict(own.Topics.TargetName(topic.Target))
		}
	}
}

// readFromTarget returns cutover.Others.ReadFromTarget.
func (o *Opposite) readFromTarget() map[string]bool {
	read := map[string]bool{}
	entries := o.routes.Catalog.Entries()
	for i := range entries {
		other, running := o.routes.Running(entries[i].ID())
		if running && entries[i].Name != o.id().Name && o.routes.SameCluster(other.Source, o.routes.Own.Target) {
			for _, topic := range other.Topics.Copied() {
				read[topic.Source] = true
			}
		}
	}
	return read
}

// Allows implements cutover.Opposite. The topics come from stored state, so they must not make Causeway write to a
// topic of the source that the file does not connect with the route.
func (o *Opposite) Allows(topics map[string]observe.Topic) error {
	rules, err := o.rules(topics)
	if err != nil {
		return err
	}

	// A direction finds its state by the name of its target, and --to could not name the way back.
	if own := o.routes.Own.Name; own.Source == own.Target {
		return fmt.Errorf("the source and the target are both named %q, but a failback needs two names", own.Source)
	}

	others := o.Others()
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		target := topics[name].Target
		if err := o.routes.Own.Topics.CheckMapping(name, target); err != nil {
			return err
		}
		if rules.TargetName(target) != name || o.routes.Own.Topics.IsCopyOnlyTarget(target) {
			return fmt.Errorf("topic %s is not the only source of its target topic %s", name, target)
		}
		if err := rules.Permit(target, name); err != nil {
			return err
		}
		if err := others.Conflicts[target]; err != nil {
			return err
		}
	}
	return nil
}

// Check implements cutover.Opposite.
func (o *Opposite) Check(ctx context.Context, topics map[string]observe.Topic) error {
	if err := o.Allows(topics); err != nil {
		return err
	}
	if spec, exists, _ := o.spec(); !exists && !o.Reverse().Stored {
		return o.routes.Catalog.Check(ctx, spec)
	}
	return nil
}

// Select implements cutover.Opposite.
func (o *Opposite) Select(targets []string) (map[string]string, error) {
	rules, err := o.rules(nil)
	if err != nil {
		return nil, err
	}

	own := o.routes.Own.Topics
	conflicts := o.Others().Conflicts
	sources := map[string]string{}
	for _, target := range targets {
		name := rules.TargetName(target)
		if name == "" || !rules.Selects(target) || conflicts[target] != nil {
			continue
		}
		copyOnly := own.IsCopyOnlyTarget(target) || own.CopyOnlyByConfig(name) != ""
		if !copyOnly && rules.Permit(target, name) == nil && own.CheckMapping(name, target) == nil {
			sources[target] = name
		}
	}
	return sources, nil
}

// Unselected implements cutover.Opposite.
func (o *Opposite) Unselected(topics map[string]observe.Topic) []string {
	if o.id().Direction == route.Forward {
		return nil
	}
	rules, err := o.rules(topics)
	return slices.DeleteFunc(observe.TargetsOf(topics), func(target string) bool { return err == nil && rules.Selects(target) })
}

// Prepare implements cutover.Opposite.
func (o *Opposite) Prepare(ctx context.Context, topics map[string]observe.Topic) error {
	if _, exists := o.Manager(); !exists && o.id().Direction == route.Reverse { // it has no topics yet
		if err := o.SetUses(ctx, route.Uses{Reverse: route.Unlisted}); err != nil {
			return err
		}
	}
	spec, exists, err := o.spec()
	if err != nil {
		return err
	}
	originals, err := o.originalNames(spec, topics)
	if err != nil {
		return err
	}

	switch running, _ := o.Manager(); {
	case !exists:
		spec.OriginalNames = originals
		return o.routes.Catalog.Add(ctx, spec)
	case !maps.Equal(originals, spec.OriginalNames):
		return o.routes.Catalog.SetOriginalNames(ctx, spec.ID(), originals)
	case running == nil:
		return o.routes.Catalog.CreateState(ctx, spec.Target)
	}
	return nil
}

// Manager implements cutover.Opposite.
func (o *Opposite) Manager() (m *cutover.Manager, exists bool) {
	_, exists = o.routes.entry(o.id())
	if exists {
		if other, running := o.routes.Running(o.id()); running {
			m = other.Cutovers
		}
	}
	return m, exists
}

// SetUses implements cutover.Opposite. Only the forward direction may call it.
func (o *Opposite) SetUses(ctx context.Context, next route.Uses) error {
	own := o.routes.Own.Name
	now := o.Reverse().Uses
	// The use of the forward direction is stored on the source, and has no effect unless the reverse direction is listed.
	if next.Reverse == route.Listed && next.Forward != now.Forward {
		if err := o.routes.Catalog.SetUse(ctx, own.ID(), own.Source, next.Forward); err != nil {
			return err
		}
	}
	if next.Reverse == now.Reverse {
		return nil
	}
	return o.routes.Catalog.SetUse(ctx, o.reverseID(), own.Target, next.Reverse)
}

// RemoveReverse implements cutover.Opposite.
func (o *Opposite) RemoveReverse(ctx context.Context) error {
	return o.routes.Catalog.Remove(ctx, o.reverseID())
}

// Reverse implements cutover.Opposite.
func (o *Opposite) Reverse() route.ReverseState { return o.routes.Catalog.Reverse(o.id().Name) }

// ForwardDocuments gives a reverse direction read-only access to the documents of the forward direction.
func (o *Opposite) ForwardDocuments() offsets.DocumentStore {
	return forwardDocuments{id: o.id(), running: o.routes.Running}
}

// forwardDocuments looks up the forward direction for each read, because that direction may restart at any time.
type forwardDocuments struct {
	id      route.ID
	running func(id route.ID) (*Direction, bool)
}

// LoadDocuments implements offsets.DocumentStore.
func (d forwardDocuments) LoadDocuments(ctx context.Context, names ...string) (offsets.Documents, error) {
	if forward, running := d.running(d.id); running {
		return forward.Documents.LoadDocuments(ctx, names...)
	}
	return nil, fmt.Errorf("%w: the forward direction of route %s is not running", offsets.ErrUnavailable, d.id)
}

// SwapDocument implements offsets.DocumentStore.
func (forwardDocuments) SwapDocument(context.Context, string, []byte, []byte) error {
	return errors.ErrUnsupported
}
