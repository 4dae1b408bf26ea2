package ownership

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/causeway-mirror/causeway/internal/format"
	"github.com/causeway-mirror/causeway/internal/kv"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// KeyPrefix starts the key of every owner record.
const KeyPrefix = "owners/"

// Store is the state that all routes into one cluster share. Each coordination backend implements it.
type Store interface {
	// Keys is like kv.Store.Keys. The prefix ends in a slash.
	Keys(ctx context.Context, prefix string) ([]string, error)
	// Update is like kv.Store.Update, but may call change concurrently.
	Update(ctx context.Context, keys []string, change kv.Change) error
	// Inspect returns the activity of another route. The result includes every write that completed before the call.
	Inspect(ctx context.Context, routeName string) (Activity, error)
	// Checkpoints opens the checkpoints of another route, which may have been removed. The caller must close them.
	Checkpoints(ctx context.Context, routeName string) (offsets.Store, error)
}

// Cluster returns the IDs of topics. A topic that does not exist is omitted.
type Cluster func(ctx context.Context, topics []string) (map[string]route.TopicID, error)

// Follow copies the rows of some topics from the store of their previous owner. targets maps source topics to target
// topics. It must be idempotent, and must not change the store from.
type Follow func(ctx context.Context, from, to offsets.DocumentStore, targets map[string]string) error

// Activity describes a route by its source topics.
type Activity struct {
	Stored   bool            // the route is in the list of the routes that were added at run time
	Assigned map[string]bool // a removed route keeps its assignment
	Running  map[string]bool // a live worker has a partition of the topic, and may still be draining it
	// The remaining fields hold the changes that operators have made. They are nil on ZooKeeper.
	Manual   map[string]int32 // the partition counts of the topics that were added by hand
	Excluded map[string]bool
	Settings map[string]route.TopicSettings
}

// Pair identifies the two topics of an owner record. Cluster IDs are not enough, because clusters that were set up from
// the same image can have the same ID. Brokers before Kafka 2.8 have no topic IDs.
type Pair struct {
	Target   string        `json:"target"`
	SourceID route.TopicID `json:"source_topic_id"`
	TargetID route.TopicID `json:"target_topic_id"`
}

// Scope selects the owner records of a route.
type Scope struct {
	Source, Target string // the cluster IDs; empty if the brokers report none
	Record         string // identifies the route record; see owner.Record
	Confirmed      bool   // false while a cluster ID has not been read yet
}

// Table is one route's access to the owner records. It is safe for concurrent use.
type Table struct {
	Route       string // the storage key of the direction, as in the records
	Store       Store
	Checkpoints offsets.Store // the checkpoints of this route; only a worker needs them
	Scope       func(context.Context) (Scope, error)
	// Source and Target look up topic IDs. Only the leader needs them.
	Source, Target Cluster
	// InFile reports whether the configuration file of this process has a route.
	InFile func(route string) bool
	// Deselected returns a function that reports whether that file has a route, and its patterns omit a topic.
	Deselected func(route string) func(topic string) bool
	// Follows lists the stored rows that follow a topic to its next owner, in addition to the checkpoints.
	Follows []Follow

	scope atomic.Pointer[Scope] // valid if it is confirmed; see ResetScope
}

// record holds the owners of one source topic: at most one for each route and target topic. It is stored under the source
// topic, so that it does not grow when many topics are merged into one target topic.
type record []owner

type owner struct {
	Pair

	Route string `json:"route"`
	// Record is Scope.Record while the topic is part of the route. During that time, the route must not change the name
	// of the target topic. An operator can end that for all topics by deleting the route record.
	Record   string `json:"route_record,omitempty"`
	Promoted bool   `json:"promoted,omitempty"`
	// Wanted is when another route began to wait for the topic. The owner clears it whenever it starts a partition, and
	// then increases Version. That cancels a handover that began while the owner looked stopped.
	Wanted    time.Time `json:"wanted,omitzero"`
	Version   int       `json:"version,omitempty"`
	Handovers int       `json:"handovers,omitempty"` // see Table.Confirm
}

// current returns the entry of the target topic to which a route copies the source topic now, or the zero value.
func (r record) current(name string) owner {
	return r.find(func(o owner) bool { return o.Route == name && o.Record != "" })
}

// rivalOf returns the entry of another route that owns a pair of topics, or the zero value.
func (r record) rivalOf(name string, p Pair) owner {
	return r.find(func(o owner) bool {
		return o.Route != name && o.Target == p.Target && !o.SourceID.Differs(p.SourceID) && !o.TargetID.Differs(p.TargetID)
	})
}

func (r record) find(match func(owner) bool) owner {
	if i := slices.IndexFunc(r, match); i >= 0 {
		return r[i]
	}
	return owner{}
}

func (s Scope) prefix() string {
	return KeyPrefix + url.PathEscape(cmp.Or(s.Target, "-")) + "/" + url.PathEscape(cmp.Or(s.Source, "-")) + "/"
}

func (t *Table) readScope(ctx context.Context) (Scope, error) {
	known := t.scope.Load()
	if known != nil && known.Confirmed {
		return *known, nil
	}
	s, err := t.Scope(ctx)
	if err == nil && s.Confirmed && s.Record != "" {
		t.scope.CompareAndSwap(known, &s) // after a concurrent ResetScope, s may be outdated
	}
	return s, err
}

// ResetScope makes the next call read the scope again, because a cluster ID in the route record may have changed.
func (t *Table) ResetScope() { t.scope.Store(&Scope{}) }

// update changes the records of source topics with compare-and-set, and returns the errors of change by topic. An
// unreadable record is an error of its topic only. The calls of change do not overlap.
func (t *Table) update(
	ctx context.Context, topics []string, change func(s Scope, topic string, r *record) error,
) (map[string]error, error) {
	failed := map[string]error{}
	if len(topics) == 0 {
		return failed, nil
	}
	scope, err := t.readScope(ctx)
	if err != nil {
		return nil, err
	}
	prefix := scope.prefix()
	keys := make([]string, len(topics))
	for i, topic := range topics {
		keys[i] = prefix + topic
	}
	var mu sync.Mutex
	err = t.Store.Update(ctx, keys, func(key string, old []byte) ([]byte, error) {
		mu.Lock()
		defer mu.Unlock()
		topic := strings.TrimPrefix(key, prefix)
		r := record{}
		delete(failed, topic)
		if old != nil {
			if err := format.Decode(old, &r); err != nil {
				failed[topic] = offsets.WrapError("read the owner record "+key, offsets.Unreadable(err))
				return old, nil
			}
		}
		if err := change(scope, topic, &r); err != nil {
			failed[topic] = err
		}
		if len(r) == 0 {
			return nil, nil
		}
		return json.Marshal(r)
	})
	if err != nil {
		return nil, fmt.Errorf("update the owner records: %w", err)
	}
	return failed, nil
}

// topics lists the source topics that have a record and that match.
func (t *Table) topics(ctx context.Context, match func(topic string) bool) ([]string, error) {
	scope, err := t.readScope(ctx)
	if err != nil {
		return nil, err
	}
	topics, err := t.Store.Keys(ctx, scope.prefix())
	if err != nil {
		return nil, fmt.Errorf("list the owner records: %w", err)
	}
	return slices.DeleteFunc(topics, func(topic string) bool { return !match(topic) }), nil
}

// checkTarget returns an error if this route copies a topic to another target topic, and must not change that.
func (t *Table) checkTarget(s Scope, topic string, r record, target string) error {
	if was := r.current(t.Route); was.Route != "" && was.Target != target && was.Record == s.Record {
		return status.RouteConflict.Halt(&RemappedError{Route: route.ParseStorageKey(t.Route), Topic: topic, Recorded: was.Target, Own: target})
	}
	return nil
}

// RemappedError means that the configuration has another target topic for a topic that the route is mirroring.
type RemappedError struct {
	Route                route.ID
	Topic, Recorded, Own string
}

// Error names both target topics and what to do.
func (e *RemappedError) Error() string {
	return fmt.Sprintf("the target of topic %s is %q in this process, but route %s copies the topic to %q; %s",
		e.Topic, e.Own, e.Route.Name, e.Recorded, route.RenameRemedy(e.Route, e.Topic, e.Recorded))
}

// CheckTargets returns the topics that Claim would reject with a *RemappedError, or because their record is unreadable.
// targets maps source topics to target topics.
func (t *Table) CheckTargets(ctx context.Context, targets map[string]string) (map[string]error, error) {
	return t.update(ctx, slices.Collect(maps.Keys(targets)), func(s Scope, topic string, r *record) error {
		return t.checkTarget(s, topic, *r, targets[topic])
	})
}

// Targets calls targetOf for each source topic that has a record, and returns the results that are not empty.
func (t *Table) Targets(ctx context.Context, targetOf func(topic string) string) (map[string]string, error) {
	topics, err := t.topics(ctx, func(topic string) bool { return targetOf(topic) != "" })
	targets := make(map[string]string, len(topics))
	for _, topic := range topics {
		targets[topic] = targetOf(topic)
	}
	return targets, err
}

// Predecessors returns the other source topics that this route has copied to target topics, sorted and by target topic.
// targets maps source topics to target topics. A target topic that was deleted since has no predecessor, unless the target
// is unreachable.
func (t *Table) Predecessors(ctx context.Context, targets map[string]string) (map[string][]string, error) {
	wanted := map[string]bool{}
	for _, target := range targets {
		wanted[target] = true
	}
	topics, err := t.topics(ctx, func(string) bool { return true })
	if err != nil {
		return nil, err
	}
	copies := map[string]map[string]route.TopicID{} // by target topic and source topic
	_, err = t.update(ctx, topics, func(_ Scope, topic string, r *record) error {
		for _, o := range *r {
			if o.Route != t.Route || !wanted[o.Target] || targets[topic] == o.Target {
				continue
			}
			if copies[o.Target] == nil {
				copies[o.Target] = map[string]route.TopicID{}
			}
			copies[o.Target][topic] = o.TargetID
		}
		return nil
	})
	if err != nil || len(copies) == 0 {
		return nil, err
	}

	ids, unreachable := t.Target(ctx, slices.Collect(maps.Keys(copies)))
	found := map[string][]string{}
	for target, sources := range copies {
		id, exists := ids[target]
		for _, source := range slices.Sorted(maps.Keys(sources)) {
			if unreachable != nil || exists && !id.Differs(sources[source]) {
				found[target] = append(found[target], source)
			}
		}
	}
	return found, nil
}

// Release records that topics are leaving this route. The route stays their owner until another route claims them. A
// promoted topic passes to another route only in a failback.
func (t *Table) Release(ctx context.Context, topics []string, promoted bool) error {
	_, err := t.update(ctx, topics, func(_ Scope, _ string, r *record) error {
		for i := range *r {
			if o := &(*r)[i]; o.Route == t.Route {
				o.Record = ""
				o.Promoted = o.Promoted || promoted
			}
		}
		return nil
	})
	return err
}

// Forget deletes this route's entries for the source topics that were deleted, unless a topic is still part of the route
// or is promoted. It keeps the entries of other routes, whose principals may see topics that this route does not see.
func (t *Table) Forget(ctx context.Context, deleted func(topic string) bool) error {
	topics, err := t.topics(ctx, deleted)
	if err != nil {
		return err
	}
	_, err = t.update(ctx, topics, func(_ Scope, _ string, r *record) error {
		*r = slices.DeleteFunc(*r, func(o owner) bool { return o.Route == t.Route && o.Record == "" && !o.Promoted })
		return nil
	})
	return err
}

// nameOf returns the name of the route with a storage key, for a message.
func nameOf(key string) string { return route.ParseStorageKey(key).Name }
