package controlplane

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Routes gives the controller of one route access to the other routes of its deployment. The wiring implements it.
type Routes interface {
	Entries() []route.Entry
	// CatalogProblem returns the reason why Entries may lack routes that share their state store with the routes into a
	// target, or nil. The loss of another cluster must not change the verdict on this route.
	CatalogProblem(target string) error
	// Resolve returns the configuration that a route has or would have. It does no I/O.
	Resolve(spec route.Spec) (*config.Route, error)
	// Check is like Add, but changes nothing.
	Check(ctx context.Context, spec route.Spec) error
	Add(ctx context.Context, spec route.Spec) error
	Remove(ctx context.Context, name string) error
	// SetShare changes the Share of a reverse direction.
	SetShare(ctx context.Context, reverse string, share route.Share) error
	// CreateState lets the routes into a target start again after that cluster was replaced.
	CreateState(ctx context.Context, target string) error
	// Controller returns the controller of a route that runs in this process. One process normally leads all routes,
	// but the term of each route starts separately.
	Controller(name string) (*Controller, bool)
}

// definition implements backup.Features.Definition.
func (c *Controller) definition() *route.Spec {
	if e, _ := c.entry(c.file.RouteName().Key()); e.Origin == route.OriginAPI {
		return &e.Spec
	}
	return nil
}

// checkAuthority implements controller.Deps.CheckAuthority. A run-time route gets its permissions and filters from the
// file. It may have no fingerprint of the newer file, so the other routes show whether the file is outdated.
func (c *Controller) checkAuthority() error {
	if c.definition() == nil || c.deps.State == nil {
		return nil
	}
	entries := c.deps.Routes.Entries()
	for i := range entries {
		if other, running := c.deps.Routes.Controller(entries[i].Name); running && other.Outdated(other.deps.State()) {
			return fmt.Errorf("%w: the leader %s has an older configuration than route %s, so it adds no topic to a run-time route; "+
				"give that process the new file, and reload or restart it", route.ErrInvalid, c.deps.ID, entries[i].Name)
		}
	}
	return nil
}

func (c *Controller) entry(key string) (route.Entry, bool) {
	if c.deps.Routes != nil {
		entries := c.deps.Routes.Entries()
		if i := slices.IndexFunc(entries, func(e route.Entry) bool { return e.Name == key }); i >= 0 {
			return entries[i], true
		}
	}
	return route.Entry{}, false
}

// checkMapping returns an error unless the route gives a source topic the target topic that stored state claims.
func (c *Controller) checkMapping(topic, target string) error {
	if own := c.targetName(topic); c.deps.Handler != nil && own != target {
		return fmt.Errorf("topic %s is stored with the target topic %s, but the route maps it to %q", topic, target, own)
	}
	return nil
}

// opposite implements cutover.Opposite for the direction of a controller.
type opposite struct{ *Controller }

func (o opposite) key() string { return route.Opposite(o.file.RouteName().Key()) }

func (o opposite) reverseKey() string { return route.NameOf(o.key()) + route.ReverseSuffix }

// spec returns the definition of the opposite direction, and whether it exists. A new reverse direction of a route in the file
// stores no settings, because each process takes them from its own file.
func (o opposite) spec() (spec route.Spec, exists bool, err error) {
	e, exists := o.entry(o.key())
	switch own := o.file.RouteName(); {
	case o.deps.Routes == nil || o.file.Compat.ClustersOnly:
		return spec, false, errors.New("a failback needs a controller with a YAML configuration file")
	case exists:
		return e.Spec, true, nil
	case route.IsReverse(own.Key()):
		return spec, false, fmt.Errorf("the definition of route %s was not found; if it was added at run time, its state is on %s", o.key(), own.Source)
	default:
		spec = *cmp.Or(o.definition(), &route.Spec{})
		spec.Name = o.key()
		spec.Source = own.Target
		spec.Target = own.Source
		spec.OffsetsGroup = ""
		return spec, false, nil
	}
}

// selection returns the topic filter and the topic mapping of the opposite direction.
func (o opposite) selection() (config.Filter, *handler.Handler, error) {
	spec, _, err := o.spec()
	if err != nil {
		return config.Filter{}, nil, err
	}
	f, err := o.deps.Routes.Resolve(spec)
	if err != nil {
		return config.Filter{}, nil, err
	}
	filter, filterErr := f.Filter()
	h, err := f.Handler()
	return filter, h, cmp.Or(filterErr, err)
}

func sameCluster(a, b *cluster.Config) bool {
	return a.Name == b.Name || config.SameCluster(a.Bootstrap, b.Bootstrap)
}

func (c *Controller) sharesCluster(other *Controller) bool {
	uses := func(one *cluster.Config) bool {
		return sameCluster(one, &c.file.Source) || sameCluster(one, &c.file.Target)
	}
	return uses(&other.file.Source) || uses(&other.file.Target)
}

// Others implements cutover.Opposite.
func (o opposite) Others() cutover.Others {
	found := cutover.Others{Conflicts: map[string]error{}, Writers: map[string]string{}}
	if o.deps.Routes == nil {
		return found
	}
	own := o.file
	entries := o.deps.Routes.Entries()
	for i := range entries {
		key := entries[i].Name
		c, running := o.deps.Routes.Controller(key)
		if !running || route.NameOf(key) == route.NameOf(o.key()) {
			continue
		}
		other := c.file
		toSource := sameCluster(&other.Target, &own.Source)
		toTarget := sameCluster(&other.Target, &own.Target)
		if _, err := c.Term(); err != nil && (toSource || toTarget) {
			found.Unknown = fmt.Errorf("route %s may also write the topics on %s: %w", key, other.Target.Name, err)
		}
		if c.cutovers != nil && o.sharesCluster(c) {
			found.Managers = append(found.Managers, c.cutovers)
		}
		topics := c.syncedTopics()
		if len(topics) > 0 && sameCluster(&other.Source, &own.Source) {
			found.SameSource = append(found.SameSource, key)
		}
		for _, topic := range topics {
			conflict := func(target string) {
				found.Conflicts[target] = fmt.Errorf("route %s writes topic %s on %s; `causeway promote --topics %s --route %s` ends that",
					route.NameOf(key), topic.Target, other.Target.Name, topic.Source, route.Direction(key))
			}
			if toTarget { // the opposite direction would copy the records of that route to the source
				found.Writers[topic.Target] = key
				conflict(topic.Target)
			}
			if toSource && sameCluster(&other.Source, &own.Target) { // a two-way mirror copies the topic to the source already
				conflict(topic.Source)
			} else if toSource { // the records of a chain would stay on the source, where no client reads them
				conflict(o.targetName(topic.Target))
			}
		}
	}
	return found
}

// Allows implements cutover.Opposite. The topics come from stored state, so they must not make Causeway write to a topic of
// the source that the file does not connect with the route.
func (o opposite) Allows(topics map[string]cutover.Topic) error {
	filter, h, err := o.selection()
	if err != nil {
		return err
	}
	others := o.Others()
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		target := topics[name].Target
		if err := cmp.Or(o.checkMapping(name, target), filter.Permit(target, name), others.Conflicts[target]); err != nil {
			return err
		} else if h.TargetName(target) != name {
			return fmt.Errorf("topic %s shares its target topic %s with another topic", name, target)
		}
	}
	return nil
}

// Check implements cutover.Opposite.
func (o opposite) Check(ctx context.Context, topics map[string]cutover.Topic) error {
	err := o.Allows(topics)
	if spec, exists, _ := o.spec(); err == nil && !exists {
		return o.deps.Routes.Check(ctx, spec)
	}
	return err
}

// Select implements cutover.Opposite.
func (o opposite) Select(targets []string) (map[string]string, error) {
	filter, h, err := o.selection()
	if err != nil {
		return nil, err
	}
	conflicts := o.Others().Conflicts
	sources := map[string]string{}
	for _, target := range targets {
		name := h.TargetName(target)
		if filter.SkipReason(target, false) != "" || filter.Permit(target, name) != nil || o.checkMapping(name, target) != nil {
			continue
		}
		sources[target] = name
		if conflicts[target] != nil {
			sources[target] = ""
		}
	}
	return sources, nil
}

// Prepare implements cutover.Opposite.
func (o opposite) Prepare(ctx context.Context) error {
	spec, exists, err := o.spec()
	switch m, _ := o.Manager(); {
	case err != nil || m != nil:
		return err
	case exists:
		return o.deps.Routes.CreateState(ctx, spec.Target)
	}
	return o.deps.Routes.Add(ctx, spec)
}

// Manager implements cutover.Opposite.
func (o opposite) Manager() (m *cutover.Manager, exists bool) {
	_, exists = o.entry(o.key())
	if exists {
		if c, running := o.deps.Routes.Controller(o.key()); running {
			m = c.cutovers
		}
	}
	return m, exists
}

// SetShare implements cutover.Opposite.
func (o opposite) SetShare(ctx context.Context, share route.Share) error {
	if e, _ := o.entry(o.reverseKey()); e.Share == share {
		return nil
	}
	return o.deps.Routes.SetShare(ctx, o.reverseKey(), share)
}

// RemoveReverse implements cutover.Opposite.
func (o opposite) RemoveReverse(ctx context.Context) error {
	return o.deps.Routes.Remove(ctx, o.reverseKey())
}
