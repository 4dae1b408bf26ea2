package writers

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/offsets"
)

const (
	// GroupPrefix is the prefix of the consumer groups that hold needs. The ACL for lineage records covers it.
	GroupPrefix = lineage.SyncPrefix + "@configs@"
	// renewAfter keeps a need well within the week after which brokers expire the offsets of an empty group by default.
	renewAfter = 12 * time.Hour
	version    = 1
)

// Registry reads the needs on a target cluster, and publishes those of one route. It is safe for concurrent use.
type Registry struct {
	route         route.Route
	sourceAddress string
	target        lineage.Store
	store         offsets.DocumentStore
	group         atomic.Pointer[string] // nil until the group is known
}

// NewRegistry returns a Registry. It does no I/O. store is the route's state; without it, the Registry can only read.
func NewRegistry(r route.Route, sourceBootstrap []string, target lineage.Store, store offsets.DocumentStore) *Registry {
	address := strings.Join(slices.Sorted(slices.Values(sourceBootstrap)), ",")
	return &Registry{route: r, sourceAddress: address, target: target, store: store}
}

// Identify returns a need with the fields that identify the route, its source topics and the target topic.
func (r *Registry) Identify(need topicconfig.Need, sources []route.TopicID, target route.TopicID) topicconfig.Need {
	// The route's name is omitted, because a topic can be handed over to another route between the same clusters.
	parts := []string{r.route.Source + "@" + r.route.Target + "@" + r.route.Instance}
	for _, id := range sources {
		parts = append(parts, cmp.Or(id.String(), r.sourceAddress)) // brokers before Kafka 2.8 have no topic IDs
	}
	slices.Sort(parts)
	digest := sha256.Sum256([]byte(strings.Join(parts, " ")))

	need.Route = r.route.ID().Name
	need.Origin = hex.EncodeToString(digest[:8])
	need.Topic = target
	return need
}

// entry is the stored form of a need.
type entry struct {
	Version int   `json:"v"`
	Renewed int64 `json:"renewed"` // in Unix milliseconds

	topicconfig.Need
}

// Published holds the needs that were read from a target cluster. The zero value has none.
type Published struct {
	own    map[string]entry   // by target topic
	others map[string][]entry // by target topic, the most recently renewed first
}

// Read returns all needs on the target. It fails unless it can read every one of them.
func (r *Registry) Read(ctx context.Context) (Published, error) {
	own, err := r.ownGroup(ctx, false)
	if err != nil {
		return Published{}, err
	}
	// Only groups that exist are read, because a FindCoordinator request can make the brokers create __consumer_offsets.
	groups, err := r.target.Groups(ctx, GroupPrefix)
	if err != nil {
		return Published{}, fmt.Errorf("list the routes that write to the target: %w", err)
	}

	found := Published{own: map[string]entry{}, others: map[string][]entry{}}
	for _, group := range groups {
		texts, err := r.target.GroupMetadata(ctx, group)
		if err != nil {
			return Published{}, fmt.Errorf("read the topic configs that a route needs: %w", err)
		}
		for topic, text := range texts {
			if group == own {
				found.own[topic] = parse(group, text)
			} else {
				found.others[topic] = append(found.others[topic], parse(group, text))
			}
		}
	}
	for _, entries := range found.others {
		slices.SortStableFunc(entries, func(a, b entry) int { return cmp.Compare(b.Renewed, a.Renewed) })
	}
	return found, nil
}

// parse decodes an entry. A text that this version cannot read still shows that another route writes the topic.
func parse(group, text string) entry {
	var e entry
	if err := json.Unmarshal([]byte(text), &e); err != nil || e.Version != version {
		e = entry{Need: topicconfig.Need{Route: "(unknown)", Origin: group, Hold: true}}
	}
	e.Group = group
	return e
}

// Own returns the need that the route has published for the target topic with the given name and ID.
func (p Published) Own(topic string, id route.TopicID) (topicconfig.Need, bool) {
	e, found := p.own[topic]
	if !found || e.Topic.Differs(id) {
		return topicconfig.Need{}, false
	}
	return e.Need, true
}

// Others returns the needs of the other routes that write a target topic. own is a result of Registry.Identify. After
// a loss of the state or a handover, the same records have a need in a new group, so only the newest need of each
// origin counts.
func (p Published) Others(topic string, own topicconfig.Need) (others []topicconfig.Need) {
	seen := map[string]bool{own.Origin: true}
	for _, e := range p.others[topic] {
		if !seen[e.Origin] && !e.Topic.Differs(own.Topic) {
			seen[e.Origin] = true
			others = append(others, e.Need)
		}
	}
	slices.SortFunc(others, func(a, b topicconfig.Need) int { return cmp.Compare(a.Group, b.Group) })
	return others
}

// SameOrigin returns the needs that Others omits because they describe the route's own source topics. Such a need is
// usually left from before a loss of the state or a handover, but it can also belong to a second deployment that is
// running.
func (p Published) SameOrigin(topic string, own topicconfig.Need) (needs []topicconfig.Need) {
	for _, e := range p.others[topic] {
		if e.Origin == own.Origin && !e.Topic.Differs(own.Topic) {
			needs = append(needs, e.Need)
		}
	}
	return needs
}

// Created reports whether any need says that a route has created the target topic with the given name and ID.
func (p Published) Created(topic string, id route.TopicID) bool {
	entries := append([]entry{p.own[topic]}, p.others[topic]...)
	return slices.ContainsFunc(entries, func(e entry) bool { return e.Created && !e.Topic.Differs(id) })
}

// Publish stores the route's needs, given by target topic. It skips the needs that are current in read.
func (r *Registry) Publish(ctx context.Context, read Published, needs map[string]topicconfig.Need) error {
	now := time.Now()
	texts := map[string]string{}
	for topic, need := range needs {
		stored := read.own[topic]
		need.Group = stored.Group
		if !reflect.DeepEqual(need, stored.Need) || now.Sub(time.UnixMilli(stored.Renewed)) >= renewAfter {
			texts[topic] = encode(entry{Version: version, Renewed: now.UnixMilli(), Need: need})
		}
	}
	if len(texts) == 0 {
		return nil
	}

	group, err := r.ownGroup(ctx, true)
	if err != nil {
		return err
	}
	if err := r.target.SaveGroupMetadata(ctx, group, texts); err != nil {
		return fmt.Errorf("publish the topic configs that the route needs: %w", err)
	}
	return nil
}

// encode returns the text of an entry. If it would exceed the brokers' limit, only the configs that protect records
// remain.
func encode(e entry) string {
	text, _ := json.Marshal(e) // encoding an entry cannot fail
	if len(text) > lineage.MaxBytes {
		e.Configs = maps.Clone(e.Configs)
		maps.DeleteFunc(e.Configs, func(key, _ string) bool { return !slices.Contains(topicconfig.Keys(), key) })
		text, _ = json.Marshal(e)
	}
	return string(text)
}

// ownGroup returns the route's consumer group. If the route has none yet, it chooses one or returns "".
func (r *Registry) ownGroup(ctx context.Context, create bool) (string, error) {
	if group := r.group.Load(); group != nil {
		return *group, nil
	}
	if r.store == nil {
		return "", nil
	}

	const key = "id"
	var id string
	table := offsets.Table[string]{Store: r.store, Name: "writer"}
	err := table.Update(ctx, []string{key}, func(_, stored string, _ bool) (string, bool) {
		id = stored
		if id == "" && create {
			id = rand.Text()
		}
		return id, id != ""
	})
	if err != nil {
		return "", fmt.Errorf("read the route's writer ID: %w", err)
	}
	if id == "" {
		return "", nil
	}
	r.group.Store(new(GroupPrefix + id))
	return GroupPrefix + id, nil
}
