package controlplane

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/controller/inventory"
	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/offsets"
)

func (c *Controller) newGroupSync() *groupsync.Syncer {
	cfg := groupsync.DefaultConfig()
	cfg.Groups = c.file.Sync.Groups.Selection()
	cfg.Interval = c.file.Sync.Groups.Interval.Duration()
	return groupsync.New(cfg, groupsync.Deps{
		Log:        c.deps.Log.Named("groups"),
		Registerer: c.deps.Registry,
		Route:      c.file.RouteName(),
		Events:     c.deps.Events,
		Source:     c.deps.Source.GroupSync,
		Target:     c.deps.Target.GroupSync,
		Mirror:     mirroredRoute{c.deps.Store, c},
		Cutovers:   func(ctx context.Context) (groupsync.Cutovers, error) { return c.cutovers.GroupRules(ctx) },

		PurgeCopies: c.deps.Target.GroupSync.PurgeCopies,
	})
}

// mirroredRoute implements groupsync.Mirror.
type mirroredRoute struct {
	// Checkpoints must be the store itself. The wrapper of workerPool.withAcked changes a checkpoint's source offset
	// but not its target offset.
	controller.Checkpoints

	controller *Controller
}

// Topics implements groupsync.Mirror.
func (m mirroredRoute) Topics(names []string, promoted map[string]bool) map[string]groupsync.Topic {
	term, err := m.controller.Term()
	if err != nil {
		return nil
	}
	discovered := term.Discovered()
	state := term.State()
	reports := m.controller.workers.current()
	topics := make(map[string]groupsync.Topic, len(names))
	for _, name := range names {
		// Until the source has responded, the assignment may lack topics whose checkpoints are still valid.
		assigned, mirrored := state.Topics[name]
		if !mirrored && !promoted[name] && (discovered || state.Excluded[name]) {
			continue
		}
		topic := groupsync.Topic{
			Target:     cmp.Or(reports.targetName(name), m.controller.targetName(name)),
			Partitions: assigned.Partitions,
			Suspended:  map[int32]string{},
		}
		if m.controller.Permit(name, topic.Target) != nil {
			continue
		}
		for n := range assigned.Partitions {
			if p := reports.of(assigned.Owner(n), route.Partition{Topic: name, Partition: n}); p != nil && p.Halt() != nil {
				topic.Suspended[n] = p.Halt().String() // the cause may be a diverged log, for which the offset map is wrong
			}
		}
		topics[name] = topic
	}
	return topics
}

// Selected implements groupsync.Mirror.
func (m mirroredRoute) Selected(names []string) map[string]string {
	selected := map[string]string{}
	if term, err := m.controller.Term(); err == nil {
		state := term.State()
		for _, name := range names {
			if _, assigned := state.Topics[name]; assigned || term.WouldMirror(name) && term.Excluded()[name] == "" {
				selected[name] = m.controller.targetName(name)
			}
		}
		for name := range m.controller.workers.excluded() {
			delete(selected, name)
		}
	}
	return selected
}

// Originals implements groupsync.Mirror.
func (m mirroredRoute) Originals(targets map[string]bool) (names []string) {
	for _, t := range m.controller.syncedTopics() {
		if targets[t.Target] && t.Target != t.Source {
			names = append(names, t.Source)
		}
	}
	return names
}

// Started implements groupsync.Mirror.
func (m mirroredRoute) Started(ctx context.Context) []route.Partition {
	stored, _ := m.controller.deps.Store.Inventory(ctx) // Load reports a store that cannot be read
	return stored.Partitions
}

// CommitCheckpoints implements groupsync.Mirror.
func (m mirroredRoute) CommitCheckpoints(ctx context.Context) {
	m.controller.workers.commitCheckpoints(ctx)
}

// Refine implements groupsync.Mirror.
func (m mirroredRoute) Refine(ctx context.Context, p route.Partition, offset route.Offset) (route.Offset, bool) {
	t, err := m.controller.Translate(ctx, p, offset)
	return route.Offset(t.TargetOffset), err == nil && t.Exact && t.TargetOffset >= 0
}

// syncTimeout limits one round of config sync or ACL sync.
const syncTimeout = 5 * time.Minute

// newConfigSync builds config sync and ACL sync.
func (c *Controller) newConfigSync() *metasync.Syncer {
	deps := metasync.Deps{
		Log:          c.deps.Log.Named("sync"),
		Events:       c.deps.Events,
		Registerer:   c.deps.Registry,
		Route:        c.file.RouteName(),
		Source:       c.deps.Source,
		Target:       c.deps.Target,
		Store:        c.deps.Store,
		TargetName:   c.targetName,
		Topics:       c.syncedTopics,
		MirroredBack: func(target string) bool { return c.cutovers.MirroredBack(target) },
		MayMirror:    c.mayMirror,
	}
	if route.IsReverse(deps.Route.Key()) {
		deps.Forward = forwardDocuments{opposite{c}}
	}
	return metasync.New(metaSyncConfig(c.file), deps)
}

// mayMirror implements metasync.Deps.MayMirror. It assumes the worst about a route into the same target that this process does
// not lead.
func (c *Controller) mayMirror(ctx context.Context, req *metasync.Request) func(prefix string) bool {
	var names []string // of the target topics that other routes write
	var discoveries []func(prefix string) bool
	if !req.WholeRoute {
		discoveries = append(discoveries, c.mayDiscover(ctx, req.Topics))
	}
	own := &c.file.Target
	unknown := false
	if c.deps.Routes != nil {
		unknown = c.deps.Routes.CatalogProblem(own.Name) != nil
		entries := c.deps.Routes.Entries()
		for i := range entries {
			switch other, running := c.deps.Routes.Controller(entries[i].Name); {
			case !running:
				unknown = unknown || entries[i].Target == own.Name
			case other != c && sameCluster(&other.file.Target, own):
				discoveries = append(discoveries, other.mayDiscover(ctx, nil))
				for _, t := range other.syncedTopics() {
					names = append(names, t.Target)
				}
			}
		}
	}
	return func(prefix string) bool {
		return unknown || slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, prefix) }) ||
			slices.ContainsFunc(discoveries, func(may func(string) bool) bool { return may(prefix) })
	}
}

// mayDiscover returns a function that reports whether discovery may select a topic whose target topic has a prefix. The topics
// of a cutover are not discovered again.
func (c *Controller) mayDiscover(ctx context.Context, cutover []metasync.Topic) func(prefix string) bool {
	term, err := c.Term()
	activity, activityErr := c.cutovers.Activity(ctx)
	if unknown := err != nil || activityErr != nil || c.deps.Handler == nil; unknown || !activity.Discovers {
		return func(string) bool { return unknown }
	}
	topics := c.topicKeys.Load()
	rename := c.targetName
	if topics.Reversed { // the patterns match the names on the target
		rename = func(name string) string { return name }
	}
	named := map[string]bool{} // the target topics of the names in the configuration
	for _, name := range slices.Concat(selection.Literals(topics.Include), slices.Collect(maps.Keys(topics.Mapping)), topics.MappingFileTopics()) {
		mapped, renamed := c.deps.Handler.Sources(rename(name))
		named[rename(name)] = slices.ContainsFunc(append(mapped, renamed...), term.WouldMirror)
	}
	for _, t := range cutover {
		delete(named, t.Target)
	}
	return func(prefix string) bool {
		for name, selected := range named {
			if selected && strings.HasPrefix(name, prefix) {
				return true
			}
		}
		return selection.MayMatch(topics.Include, topics.Exclude, rename, prefix)
	}
}

// forwardDocuments lets a reverse direction read the documents of the forward direction, which may restart at any time.
type forwardDocuments struct{ opposite }

// Document implements offsets.DocumentStore.
func (d forwardDocuments) Document(ctx context.Context, name string) ([]byte, error) {
	if forward, running := d.deps.Routes.Controller(d.key()); running {
		return forward.deps.Store.Document(ctx, name)
	}
	return nil, fmt.Errorf("%w: the forward direction of route %s is not running", offsets.ErrUnavailable, d.key())
}

// SwapDocument implements offsets.DocumentStore.
func (forwardDocuments) SwapDocument(context.Context, string, []byte, []byte) error {
	return errors.ErrUnsupported
}

func metaSyncConfig(f *config.Route) metasync.Config {
	return metasync.Config{
		Configs:         f.Sync.Configs,
		ACLs:            f.Sync.ACLs.Enabled,
		Interval:        f.Topics.DiscoverInterval.Duration(),
		Timeout:         syncTimeout,
		RaisesSizeLimit: mirror.PoliciesOf(f.On).Oversized == mirror.Raise,
		DropLoops:       f.Loops == config.LoopsDrop,
	}
}

// newInventory builds the inventory. Call it after config sync has been built.
func (c *Controller) newInventory() *inventory.Job {
	deps := inventory.Deps{Log: c.deps.Log.Named("inventory"), Source: c.deps.Source, Target: c.deps.Target}
	deps.Topics = func() ([]metasync.Topic, bool) {
		term, err := c.Term()
		discovered := err == nil && term.Discovered() // call this first, so that the topics include the discovered ones
		return c.syncedTopics(), discovered
	}
	deps.TopicsGrew = func() { c.DiscoverSoon() } // a method value would bind the embedded controller, which is still nil
	deps.Ignored = func() []status.Ignore { return *c.ignored.Load() }
	if c.configs != nil {
		deps.AfterFailover = c.configs.AfterFailover
	}
	return inventory.New(inventory.Config{
		Groups:      c.file.Sync.Groups.Selection(),
		Configs:     c.file.Sync.Configs,
		AtLeastOnce: c.file.AtLeastOnce(),
	}, deps)
}

// observeInventory returns status.Facts.Inventory.
func (c *Controller) observeInventory(now time.Time) status.Observation {
	if c.inventory == nil {
		return status.Observed(now, status.InventoryIncomplete.OfRoute("the controller's options lack a cluster or the checkpoint store"))
	}
	o := c.inventory.Observation()
	if c.configs != nil {
		o.Conditions = append(o.Conditions, c.configs.Conditions()...)
	}
	return o
}

// syncedTopics lists the mirrored topics. It omits the topics that the workers do not copy, for example because of a
// replication loop.
func (c *Controller) syncedTopics() (topics []metasync.Topic) {
	term, err := c.Term()
	if err != nil {
		return nil
	}
	state := term.State()
	reports := c.workers.last.Load()
	excluded := c.Excluded()
	for _, name := range state.TopicNames() {
		t := syncedTopic(c.deps.Handler, name, state.Topics[name].Partitions)
		if t.Target == "" {
			t.Target = reports.targetName(name)
		}
		_, skipped := slices.BinarySearchFunc(excluded, name, func(e status.Excluded, name string) int { return cmp.Compare(e.Topic, name) })
		if t.Target != "" && !skipped && c.Permit(name, t.Target) == nil {
			topics = append(topics, t)
		}
	}
	return topics
}

// syncedTopic describes a source topic. Its target is empty if h is nil or cannot map the topic.
func syncedTopic(h *handler.Handler, name string, partitions int32) metasync.Topic {
	mapping := mappingOf(h, name)
	return metasync.Topic{Source: name, Target: mapping.Target, Partitions: partitions, Rewritten: mapping.Records != nil}
}

// mappingOf returns the mapping of a topic, or the zero value if h is nil or cannot map the topic. A topic without a
// valid mapping has never been mirrored.
func mappingOf(h *handler.Handler, topic string) (mapping handler.Topic) {
	if h != nil {
		mapping, _ = h.Topic(topic)
	}
	return mapping
}

// PlanSync returns the sync plan of a route that has not run yet. It reads both clusters but no stored state, and it
// plans for the topics that the patterns in f select. The caller must have validated f.
func PlanSync(ctx context.Context, f *config.Route) (plan metasync.Plan, err error) {
	h, err := f.Handler()
	if err != nil {
		return plan, err
	}
	filter, err := f.Filter()
	if err != nil {
		return plan, err
	}
	var topics []metasync.Topic
	deps := metasync.Deps{Route: f.RouteName(), TargetName: h.TargetName, Topics: func() []metasync.Topic { return topics }}
	if deps.Source, err = clients.New(cluster.RoleSource, f.Source, hclog.NewNullLogger()); err != nil {
		return plan, err
	}
	defer deps.Source.Close()
	if deps.Target, err = clients.New(cluster.RoleTarget, f.Target, hclog.NewNullLogger()); err != nil {
		return plan, err
	}
	defer deps.Target.Close()
	source, err := deps.Source.Control.Metadata(ctx)
	if err != nil {
		return plan, err
	}
	for _, name := range slices.Sorted(maps.Keys(source.Topics)) {
		listed := source.Topics[name]
		if t := syncedTopic(h, name, int32(len(listed.Partitions))); t.Target != "" && filter.SkipReason(name, listed.Internal) == "" {
			topics = append(topics, t)
		}
	}
	if config.SameCluster(f.Source.Bootstrap, f.Target.Bootstrap) { // discovery skips the route's own target topics
		selected := slices.Clone(topics)
		topics = slices.DeleteFunc(topics, func(t metasync.Topic) bool {
			return slices.ContainsFunc(selected, func(other metasync.Topic) bool { return other.Target == t.Source })
		})
	}
	return metasync.New(metaSyncConfig(f), deps).Plan(ctx), nil
}
