package coordination

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/kv"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets/kvstore"
)

// Describe sets the digests of the routes in the node's file, by route name. The other nodes read them in the node's
// record. The caller must not change the map afterwards.
func (n *Node) Describe(routes map[string]route.Digests) {
	n.routes.Store(&routes)
	backoff.Wake(n.altered)
}

// RoutesOfOthers returns the names of the routes in the files of the other candidates. A name may be repeated.
func (n *Node) RoutesOfOthers() (names []string) {
	s, _ := n.snapshot()
	for _, p := range s.roster.Nodes {
		if p.Session != n.session && p.Candidate {
			names = slices.AppendSeq(names, maps.Keys(p.Routes))
		}
	}
	return names
}

// Differences returns the config keys of a route whose values differ from those of this node, by the ID of each other
// live process that has such keys. It does no I/O.
func (r *RouteClient) Differences() map[string][]string {
	s, _ := r.node.snapshot()
	routes := *r.node.routes.Load()
	all := map[string][]string{}
	own, inFile := routes[r.name]
	if self, listed := s.roster.find(r.node.session); listed {
		routes = self.Routes // includes the routes of the process's other nodes in this group
	}
	for _, p := range s.roster.Nodes {
		if p.Session == r.node.session || !inFile {
			continue
		}
		var keys []string
		if theirs, has := p.Routes[r.name]; has {
			keys = slices.DeleteFunc(own.Differences(theirs), func(key string) bool {
				return !p.Candidate && unusedByWorker(key, theirs)
			})
		}
		if p.Candidate { // a route has no controller while a process without that route leads
			keys = slices.Concat(keys, missingRoutes(routes, p.Routes), missingRoutes(p.Routes, routes))
		}
		if len(keys) > 0 {
			all[p.ID] = append(all[p.ID], keys...)
		}
	}
	return all
}

// missingRoutes returns the sorted config keys of the routes that are in all but not in some.
func missingRoutes(all, some map[string]route.Digests) (keys []string) {
	for name := range all {
		if _, has := some[name]; !has {
			keys = append(keys, "routes["+name+"]")
		}
	}
	slices.Sort(keys)
	return keys
}

// unusedByWorker reports whether a key is absent from the file of a worker, and only a controller needs it.
func unusedByWorker(key string, worker route.Digests) bool {
	return worker[key] == "" && slices.ContainsFunc([]string{
		"controller.", route.KeyInclude, route.KeyExclude,
		"route.sync.groups.", "route.sync.acls.", "route.readiness.", "route.progress_group",
		"route.sync.schemas.", route.KeySchemaRegistry,
	}, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
}

// State returns the latest snapshot of the route. It does no I/O.
func (r *RouteClient) State() *State {
	s, _ := r.snapshot()
	return &s.State
}

// StoredSelection is what the stored state shows about the topic patterns of a route.
type StoredSelection struct {
	Include string   // the digest of the last leader's include patterns; empty unless they came from its file
	Topics  []string // the topics that are mirrored, or that an operator has removed or promoted
	Source  []string // the bootstrap addresses of the source in the route record
}

// Selections returns the stored selection of each route that has had a leader, by route name. It writes no record.
func (n *Node) Selections(ctx context.Context) (map[string]StoredSelection, error) {
	return Selections(ctx, n.state)
}

// Selections is like Node.Selections, for a caller that does not join the deployment.
func Selections(ctx context.Context, state kv.Store) (map[string]StoredSelection, error) {
	const prefix = "routes/"
	keys, err := state.Keys(ctx, prefix)
	if err != nil {
		return nil, err
	}
	all := map[string]StoredSelection{}
	excluded := map[string][]string{}
	for _, key := range keys {
		name, rest, _ := strings.Cut(key, "/")
		stored := all[name]
		switch kind, topic, _ := strings.Cut(rest, "/"); {
		case kind+"/" == keyTopic:
			stored.Topics = append(stored.Topics, topic)
		case kind+"/" == keyExcluded:
			excluded[name] = append(excluded[name], topic)
		case rest == keyRoute:
			entries, err := state.Peek(ctx, prefix+key)
			if err != nil {
				return nil, err
			}
			var recorded Route
			_ = json.Unmarshal(entries[prefix+key].Value, &recorded) // the route check reports an unreadable record
			stored.Source = strings.Split(recorded.SourceBootstrap, ",")
		case rest == keySettings+route.FingerprintKey(route.AllTopics):
			entries, err := state.Peek(ctx, prefix+key)
			if err != nil {
				return nil, err
			}
			var published route.TopicSettings
			// An unreadable record is no reason to refuse a process.
			_ = json.Unmarshal(entries[prefix+key].Value, &published)
			stored.Include = published.Digests[route.KeyInclude]
		default:
			continue
		}
		all[name] = stored
	}

	for name, topics := range excluded {
		own, err := onceMirrored(ctx, kvstore.New(state, name), topics)
		if err != nil {
			return nil, err
		}
		stored := all[name]
		stored.Topics = append(stored.Topics, own...)
		all[name] = stored
	}
	return all, nil
}

// onceMirrored removes the excluded topics that a route has never mirrored. A route also excludes the topics that another
// deployment has promoted under the same route name. If the store has no checkpoints, they may be in another backend.
func onceMirrored(ctx context.Context, store *kvstore.Store, excluded []string) ([]string, error) {
	stored, err := store.Inventory(ctx)
	if err != nil || len(stored.Partitions) == 0 {
		return excluded, err
	}
	started := map[string]bool{}
	for _, p := range stored.Partitions {
		started[p.Topic] = true
	}
	return slices.DeleteFunc(excluded, func(topic string) bool { return !started[topic] }), nil
}
