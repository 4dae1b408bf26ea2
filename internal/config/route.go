package config

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// Route is the resolved configuration of one direction of one route. It is the same for a route of the section `route`,
// an entry of `routes` and a route that was added at run time. File.ForRoute returns it. Its YAML form is a file that has
// only this route.
type Route struct {
	RouteSection `yaml:"route"`

	// These sections have the values of the file, except for the keys that locate the state (see separateState).
	RuntimeRoutes RuntimeRoutes `yaml:"runtime_routes,omitempty"`
	Worker        Worker        `yaml:"worker"`
	Coordination  Coordination  `yaml:"coordination"`
	Offsets       Offsets       `yaml:"offsets"`
	Controller    Controller    `yaml:"controller"`
	Server        Server        `yaml:"server"`
	Log           Log           `yaml:"log"`
	Compat        Compat        `yaml:"-"`

	id           route.ID       // the zero value for the forward direction of the default route
	stateCluster cluster.Config // may be neither the source nor the target
	restricted   bool           // the route was added at run time, and may copy only the topics that granted covers
	granted      []AllowedRoute
	mapping      map[string]string // route.Spec.Mapping of a route that was added at run time
}

// RouteName returns the route's identity, as used in metrics and logs.
func (r *Route) RouteName() route.Route {
	return route.Route{
		Name:      r.id.Name,
		Direction: r.id.Direction,
		Source:    r.Source.Name,
		Target:    r.Target.Name,
		Instance:  r.ID,
	}
}

// AtLeastOnce reports whether the route writes without an idempotent producer.
func (r *Route) AtLeastOnce() bool { return r.Delivery == route.AtLeastOnce }

// Copying returns the facts that decide whether a source topic is copy-only. The zero value of counts stands for unknown
// partition counts.
func (r *Route) Copying(mapping *handler.Handler, name string, counts route.PartitionCounts) route.Copying {
	facts := r.CopyingWithoutRules(r.Topics.Shared)
	topic, err := mapping.Topic(name)
	if err != nil {
		return facts
	}

	facts.Shared = topic.Shared
	facts.Irreversible = topic.Irreversible != ""
	facts.Merged = counts.Target > 0 && counts.MergesAny()
	// A single entry of the mapping file also sets topic.Merged, because a source topic with the target's name may exist.
	// Only the caller knows whether it does.
	if topic.Merged {
		listed, _ := mapping.Sources(topic.Target)
		facts.Merged = facts.Merged || len(listed) > 1
	}
	return facts
}

// CopyingWithoutRules returns the facts about a topic that no rule matches. shared is the current route.topics.shared.
func (r *Route) CopyingWithoutRules(shared bool) route.Copying {
	return route.Copying{Shared: shared, AtLeastOnce: r.AtLeastOnce(), DropsLoops: r.Loops == LoopsDrop}
}

// Codecs parses route.target_codecs.
func (r *Route) Codecs() ([]batch.Codec, error) {
	known := []batch.Codec{batch.None, batch.Gzip, batch.Snappy, batch.Lz4, batch.Zstd}
	var codecs []batch.Codec
	for i, name := range r.TargetCodecs {
		at := slices.IndexFunc(known, func(c batch.Codec) bool { return c.String() == name })
		if at < 0 {
			return nil, InvalidValue(fmt.Sprintf("route.target_codecs[%d]", i), name, "must be none, gzip, snappy, lz4 or zstd")
		}
		codecs = append(codecs, known[at])
	}
	return codecs, nil
}

// UniformRenamePattern returns the template for target topic names, with {topic} as the only placeholder. It returns ""
// if no single template applies to all topics, for example because a rule has a rename.
func (r *Route) UniformRenamePattern() string {
	t := &r.Topics
	if t.RulesRename() || t.MappingFile != "" || t.Reversed() && r.RenamePattern() != "{topic}" {
		return ""
	}
	return r.RenamePattern()
}

// RenamePattern returns route.topics.rename with the cluster names filled in.
func (r *Route) RenamePattern() string {
	names := strings.NewReplacer("{source}", r.Source.Name, "{target}", r.Target.Name)
	return names.Replace(cmp.Or(r.Topics.Rename, "{topic}"))
}

// Handler compiles the route's topic rules. It reads the mapping file. The result is nil
// with Compat.MappingUnknown.
func (r *Route) Handler() (*handler.Handler, error) {
	if r.Compat.MappingUnknown {
		return nil, nil //nolint:nilnil // nil means that the mapping is unknown
	}
	h, err := handler.New(r.Topics.Config, r.Source.Name, r.Target.Name)
	return h, TopicErrors(err)
}

// HandlerWithoutFile is like Handler, but ignores the mapping file, and is never nil. It has no rules if the route is invalid.
func (r *Route) HandlerWithoutFile() *handler.Handler {
	cfg := r.Topics.Config
	cfg.MappingFile = ""
	rules, err := handler.New(cfg, r.Source.Name, r.Target.Name)
	if err != nil {
		rules, _ = handler.New(handler.DefaultConfig(), r.Source.Name, r.Target.Name)
	}
	return rules
}

// ConfigPolicy returns route.sync.configs together with the topic configs of the rules. rules is usually
// handler.Handler.Configs.
func (r *Route) ConfigPolicy(rules func(topic string) map[string]string) topicconfig.Policy {
	policy := r.Sync.Configs
	policy.Rules = rules
	return policy
}

// Restricted reports whether the route was added at run time, so that the Authority of the file limits its topics.
func (r *Route) Restricted() bool { return r.restricted }

// NeedsPromotion reports whether r is a reverse direction that only the default allows. It may then copy only the topics
// that the file lets the forward direction copy, however they were selected, and that this direction has promoted.
func (r *Route) NeedsPromotion() bool {
	return r.Topics.Reversed() && r.RuntimeRoutes.Allow == nil && !r.Compat.Unrestricted
}

func (r *Route) copiesNothing() bool {
	hasTopics := len(r.Topics.Include) > 0 || len(r.mapping) > 0 || r.Topics.Reversed()
	syncsMore := len(r.Sync.Groups.Include) > 0 || len(r.Sync.Schemas.Include) > 0 || r.Sync.ACLs.Enabled
	return !hasTopics && !syncsMore
}

// Group returns the consumer group name under which checkpoints are stored.
func (r *Route) Group() string {
	return cmp.Or(r.Offsets.Group, "causeway-"+r.Source.Name+"-"+r.Target.Name)
}

// OffsetsZooKeeper returns the connection string of the ZooKeeper ensemble that stores checkpoints. It is empty
// with Compat.NoCheckpoints.
func (r *Route) OffsetsZooKeeper() string { return r.offsetsZooKeeperOf(r.Source.Name) }

// offsetsZooKeeperOf is OffsetsZooKeeper for the direction that reads from the named cluster.
func (r *Route) offsetsZooKeeperOf(source string) string {
	if r.Compat.NoCheckpoints {
		return ""
	}
	return cmp.Or(r.Offsets.BySource[source], r.Offsets.ZooKeeper, r.Coordination.ZooKeeper)
}

// SpillDir returns worker.spill.dir, or by default a subdirectory of the state directory. It returns "" if there is
// neither.
func (r *Route) SpillDir() string {
	if r.Worker.Spill.Dir == "" && r.Coordination.OnDisk() {
		return filepath.Join(routeDir(r.Offsets.Dir, r.id.StorageKey()), "spill")
	}
	return r.Worker.Spill.Dir
}

// StateCluster returns the cluster that holds the state of the route with the Kafka backend.
func (r *Route) StateCluster() cluster.Config { return r.stateCluster }

// separateState gives a named route its own directories, Helix cluster and offsets group. These names are part of the
// stored format.
func (r *Route) separateState(id route.ID) {
	r.id = id
	key := id.StorageKey()
	r.Coordination.Cluster = RouteCluster(r.Coordination.Cluster, key)
	r.Offsets.Group = r.Group() + "-" + key
	r.Worker.Spill.Dir = routeDir(r.Worker.Spill.Dir, key)
	r.Controller.Backup.Dir = routeDir(r.Controller.Backup.Dir, key)
}

// routeDir returns the subdirectory of a named route. The default route, whose name is empty, uses dir itself.
func routeDir(dir, name string) string {
	if dir == "" || name == "" {
		return dir
	}
	return filepath.Join(dir, "routes", name)
}

// Keys returns all keys of the route, with the names that they have in a file with the section `route`.
func (r *Route) Keys() []Key { return keysOf("", r) }

// NonDefaultKeys returns the keys whose values differ from those of Default.
func (r *Route) NonDefaultKeys() []Key {
	defaults := Default()
	return changedKeys(defaults.SectionRoute().Keys(), r.Keys())
}

// RestartKeys returns the changed keys that need a restart to take effect.
func (r *Route) RestartKeys(next *Route) []string { return restartKeys(r.Keys(), next.Keys()) }
