package coordination

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/kv"
	"github.com/causeway-mirror/causeway/internal/ownership"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets/kvstore"
)

// This file moves the state of a renamed route to its new name. That happens before a term of leadership begins, so no
// component of the controller ever sees the route without its state, and neither cluster needs to be reachable.
//
// The move has three steps, and the next leader repeats an interrupted one:
//
//  1. The forward direction recognizes the former route, and stores the rename in StoredRoutes.Renamed.
//  2. Each direction copies the state of its former name. The assignment comes last, because it starts the workers.
//  3. It marks its former name as moved, so that nothing is copied twice, and deletes the assignment of that name.
//
// The rest of the former state stays. Workers of that name may still be draining, and a process with the old file may
// lead again. Without the exclusions, its discovery would add the topics that an operator has removed.

// Successor is what the configuration says about a direction that may have had another name.
type Successor struct {
	// InFile reports whether the configuration file has a route.
	InFile func(name string) bool

	// Include is the digest of the include patterns of a forward direction.
	Include string
	// Selects reports whether those patterns select a topic.
	Selects func(topic string) bool
	// TargetName returns the name of a source topic on the target.
	TargetName func(topic string) string

	// Renamed is StoredRoutes.Renamed of the forward direction's catalog. Only a reverse direction needs it.
	Renamed map[string]string
}

// formerRoute is the stored state of a forward direction that no longer has a definition.
type formerRoute struct {
	name    string
	record  Route
	include string
	topics  map[string]Topic
	owned   map[string]ownership.Owned
}

// continuedBy reports whether a route without topics is the former route under another name. own is its route record.
// The route must have the same patterns, or select all topics that the former route has discovered or promoted. A route
// that selects only some of them gets these one at a time (see package ownership).
func (f formerRoute) continuedBy(s Successor, own Route) bool {
	sameSource := sameCluster(own.SourceID, f.record.SourceID, own.SourceBootstrap, f.record.SourceBootstrap)
	sameTarget := sameCluster(own.TargetID, f.record.TargetID, own.TargetBootstrap, f.record.TargetBootstrap)
	if !sameSource || !sameTarget || own.Merge(f.record) != nil {
		return false
	}

	var topics []string
	for name, topic := range f.topics {
		if topic.Origin != OriginManual || s.Selects(name) {
			topics = append(topics, name)
		}
	}
	for name, owned := range f.owned {
		if s.Selects(name) && s.TargetName(name) != owned.Target {
			return false
		}
		if owned.Promoted {
			topics = append(topics, name)
		}
	}
	return s.Covers(f.include, topics)
}

// Covers reports whether the route has the include patterns of a former route, or selects all of the given topics of it.
func (s Successor) Covers(include string, topics []string) bool {
	samePatterns := s.Include != "" && s.Include == include
	selectsAll := len(topics) > 0 && !slices.ContainsFunc(topics, func(name string) bool { return !s.Selects(name) })
	return samePatterns || selectsAll
}

// sameCluster compares two clusters by their IDs, or by their bootstrap addresses while an ID is unknown.
func sameCluster(id, otherID, addresses, otherAddresses string) bool {
	if id != "" && otherID != "" {
		return id == otherID
	}
	others := strings.Split(otherAddresses, ",")
	return slices.ContainsFunc(strings.Split(addresses, ","), func(a string) bool { return a != "" && slices.Contains(others, a) })
}

// errFormerRunning means that a reload has renamed the route, and that the former one is still stopping.
var errFormerRunning = errors.New("the route is still running under its former name")

// FollowRename moves the state that the direction has under a former name, and returns that name, or "" if there is none.
// Only the leader may call it, before it uses the state. Every error is retriable.
func (r *RouteClient) FollowRename(ctx context.Context, s Successor) (former string, err error) {
	id := route.ParseStorageKey(r.name)
	renamed := s.Renamed
	if id.Direction == route.Forward {
		if renamed, err = r.recognizeRename(ctx, s); err != nil {
			return "", err
		}
	}

	for _, name := range slices.Sorted(maps.Keys(renamed)) {
		if renamed[name] != id.Name || s.InFile(name) {
			continue
		}
		moved, err := r.moveFrom(ctx, route.ID{Name: name, Direction: id.Direction})
		if err != nil {
			return "", fmt.Errorf("move the state of route %s: %w", name, err)
		}
		if moved {
			former = name
		}
	}

	if r.refresh().moved { // a former name is in use again, and continues no other route
		return former, r.deleteKeys(ctx, r.prefix, keyMoved)
	}
	return former, nil
}

// recognizeRename is step 1. It returns StoredRoutes.Renamed.
func (r *RouteClient) recognizeRename(ctx context.Context, s Successor) (map[string]string, error) {
	catalog := &storedCatalog{state: r.node.state}
	entries, err := r.node.state.Get(ctx, KeyCatalog)
	if err != nil {
		return nil, err
	}
	stored, err := decodeRoutes(entries[KeyCatalog].Value)
	if err != nil {
		return nil, nil //nolint:nilerr,nilnil // the status reports an unreadable catalog, and the file's routes must run
	}

	former := ""
	if !r.refresh().hasTopics() {
		if former, err = r.findFormer(ctx, s, stored); err != nil {
			return nil, err
		}
	}
	if former == "" && stored.Renamed[r.name] == "" {
		return stored.Renamed, nil
	}

	err = UpdateRoutes(ctx, catalog, func(next *StoredRoutes) error {
		delete(next.Renamed, r.name)                    // the name is in use again
		if former != "" && next.Renamed[former] == "" { // another new route may have been faster
			next.rename(former, r.name)
		}
		stored = *next
		return nil
	})
	return stored.Renamed, err
}

// findFormer returns the name of the route that this one continues, or "".
func (r *RouteClient) findFormer(ctx context.Context, s Successor, catalog StoredRoutes) (string, error) {
	selections, err := r.node.Selections(ctx)
	if err != nil {
		return "", err
	}
	maps.DeleteFunc(selections, func(key string, stored StoredSelection) bool {
		id := route.ParseStorageKey(key)
		defined := s.InFile(id.Name) || catalog.Has(id) || catalog.Renamed[id.Name] != ""
		return defined || id.Direction == route.Reverse || len(stored.Topics) == 0
	})
	if len(selections) == 0 {
		return "", nil
	}

	owners, err := ownership.ByRoute(ctx, r.Shared())
	if err != nil {
		return "", err
	}
	own, err := r.node.routeRecord(ctx, r.name)
	if err != nil {
		return "", err
	}

	var best formerRoute
	for _, name := range slices.Sorted(maps.Keys(selections)) {
		state, err := r.node.stateOf(ctx, name)
		if err != nil {
			return "", err
		}
		former := formerRoute{name: name, include: selections[name].Include, topics: state.Topics, owned: owners[name]}
		if former.record, err = r.node.routeRecord(ctx, name); err != nil {
			return "", err
		}
		// A route that was removed long ago still has its assignment, but other routes own its topics.
		if former.continuedBy(s, own) && (best.name == "" || len(former.owned) > len(best.owned)) {
			best = former
		}
	}
	return best.name, nil
}

// moveFrom is steps 2 and 3. It reports whether it has copied topics.
func (r *RouteClient) moveFrom(ctx context.Context, former route.ID) (copied bool, err error) {
	key := former.StorageKey()
	if _, running := r.node.campaigns.Load(key); running {
		return false, errFormerRunning
	}
	state, err := r.node.stateOf(ctx, key)
	if err != nil {
		return false, err
	}
	defer r.refresh()

	prefix := routePrefix(key)
	if !state.moved {
		if err = r.takeState(ctx, former, state); err != nil {
			return false, err
		}
		mark := func(string, []byte) ([]byte, error) { return encode(true), nil }
		if err = r.node.state.Update(ctx, []string{prefix + keyMoved}, mark); err != nil {
			return false, err
		}
	}
	return state.hasTopics(), r.deleteKeys(ctx, prefix, state.assignmentKeys()...)
}

// takeState is step 2. state is the state of the former direction.
func (r *RouteClient) takeState(ctx context.Context, former route.ID, state *snapshot) error {
	if own := r.refresh(); own.moved { // the route returns to an earlier name, whose topics are outdated
		if err := r.deleteKeys(ctx, r.prefix, slices.Concat(own.assignmentKeys(), own.exclusionKeys())...); err != nil {
			return err
		}
		if err := r.deleteKeys(ctx, r.prefix, keyMoved); err != nil {
			return err
		}
	}
	if !state.hasTopics() {
		return nil
	}

	if !r.refresh().hasTopics() { // otherwise an earlier leader has completed the copy, and workers may have started
		if err := r.copyFrom(ctx, former); err != nil {
			return err
		}
	}
	return kv.Copy(ctx, r.node.state, routePrefix(former.StorageKey()), r.prefix, state.assigns)
}

// deleteKeys deletes versioned keys of the route that has the given prefix.
func (r *RouteClient) deleteKeys(ctx context.Context, prefix string, keys ...string) error {
	defer r.refresh()
	return r.node.state.Update(ctx, prefixed(prefix, keys), func(string, []byte) ([]byte, error) { return nil, nil })
}

// copyFrom copies everything but the assignment. It replaces what is left from an earlier use of the route's name.
func (r *RouteClient) copyFrom(ctx context.Context, former route.ID) error {
	key := former.StorageKey()
	record, err := r.node.routeRecord(ctx, key)
	if err != nil {
		return err
	}
	err = r.UpdateRoute(ctx, func(own *Route) error { // a cluster that is down now has been identified before
		own.SourceID = cmp.Or(record.SourceID, own.SourceID)
		own.TargetID = cmp.Or(record.TargetID, own.TargetID)
		own.SourceBootstrap = cmp.Or(own.SourceBootstrap, record.SourceBootstrap)
		own.TargetBootstrap = cmp.Or(own.TargetBootstrap, record.TargetBootstrap)
		return nil
	})
	if err != nil {
		return err
	}

	byOperators := func(key string) bool {
		prefixes := []string{keyFrozen, keySettings, keyPins, keyDraining, keyCommand}
		return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
	}
	if err = kv.Copy(ctx, r.node.state, routePrefix(key), r.prefix, byOperators); err != nil {
		return err
	}

	owners, err := ownership.ByRoute(ctx, r.Shared())
	if err != nil {
		return err
	}
	hasLatest := func(topic string) bool { return owners[r.name][topic].Target != "" }
	if err = kvstore.New(r.node.state, r.name).CopyFrom(ctx, key, hasLatest); err != nil {
		return err
	}
	if err = ownership.RenamePromotions(ctx, r.Shared(), key, r.name); err != nil {
		return err
	}

	if former.Direction == route.Forward {
		return nil
	}
	// The reverse direction must also start while the catalog of the forward direction is unreachable.
	return UpdateRoutes(ctx, &storedCatalog{state: r.node.state}, func(stored *StoredRoutes) error {
		*stored = stored.WithNames(map[string]string{former.Name: route.ParseStorageKey(r.name).Name})
		return nil
	})
}

// hasTopics reports whether the route mirrors a topic, or has stopped one. What is left after a move does not count.
func (s *snapshot) hasTopics() bool {
	return !s.moved && len(s.Topics)+len(s.Excluded)+len(s.Unreadable) > 0
}

func (s *snapshot) assignmentKeys() []string {
	return prefixed(keyTopic, slices.AppendSeq(s.TopicNames(), maps.Keys(s.Unreadable)))
}

func (s *snapshot) exclusionKeys() []string {
	return prefixed(keyExcluded, slices.Collect(maps.Keys(s.Excluded)))
}

// assigns reports whether a key of the route holds the assignment or the exclusion of one of its topics.
func (s *snapshot) assigns(key string) bool {
	if topic, found := strings.CutPrefix(key, keyTopic); found {
		_, assigned := s.Topics[topic]
		return assigned || s.Unreadable[topic]
	}
	topic, found := strings.CutPrefix(key, keyExcluded)
	return found && s.Excluded[topic]
}

// stateOf returns the current state of any route.
func (n *Node) stateOf(ctx context.Context, name string) (*snapshot, error) {
	other := n.Route(name)
	defer other.Close()
	return other.sync(ctx)
}

// routeRecord returns the route record of any route. It is empty if it is missing or unreadable.
func (n *Node) routeRecord(ctx context.Context, name string) (record Route, _ error) {
	key := routePrefix(name) + keyRoute
	entries, err := n.state.Get(ctx, key)
	_ = json.Unmarshal(entries[key].Value, &record) // the route check reports an unreadable record
	return record, err
}

// rename records that a route has a new name.
func (s *StoredRoutes) rename(former, name string) {
	renamed := map[string]string{former: name}
	for earlier, later := range s.Renamed {
		if later == former {
			later = name
		}
		renamed[earlier] = later
	}
	*s = s.WithNames(renamed)
	s.Renamed = renamed
}

// WithNames returns a copy in which everything that refers to a renamed route has its new name. renamed maps former
// names to current names. A forward direction keeps its name, because its entry defines the route.
func (s StoredRoutes) WithNames(renamed map[string]string) StoredRoutes {
	if len(renamed) == 0 {
		return s
	}
	current := func(key string) string {
		id := route.ParseStorageKey(key)
		id.Name = cmp.Or(renamed[id.Name], id.Name)
		return id.StorageKey()
	}

	next := s
	next.Routes = nil
	for _, spec := range s.Routes {
		spec.Like = cmp.Or(renamed[spec.Like], spec.Like)
		if name := renamed[spec.Name]; name != "" && spec.Direction == route.Reverse {
			spec.Name = name
			if s.Has(spec.ID()) {
				continue
			}
		}
		next.Routes = append(next.Routes, spec)
	}

	next.Uses = map[string]route.Use{}
	for key, use := range s.Uses {
		next.Uses[current(key)] = cmp.Or(s.Uses[current(key)], use)
	}
	next.OtherTargets = map[string][]string{}
	for location, keys := range s.OtherTargets {
		for _, key := range keys {
			next.OtherTargets[location] = append(next.OtherTargets[location], current(key))
		}
	}
	return next
}
