package remove

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/statelog"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/state/convert"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// reachTimeout is how long a cluster has to respond before it counts as switched off.
const reachTimeout = 15 * time.Second

// deployment is the stored state of a stopped deployment, with the connections to its clusters.
type deployment struct {
	file *config.File
	log  hclog.Logger

	sites   []*site          // the targets of the file's routes come first
	byName  map[string]*site // two names can stand for one cluster
	stores  []*store
	closers []func()
}

// site is one Kafka cluster.
type site struct {
	*clients.Set

	name      string
	isTarget  bool           // of a route of the file, or the only place of the state
	hasRoutes bool           // the state knows a forward direction into the cluster
	metadata  *wire.Metadata // nil if the cluster is unreachable
	err       error          // why the cluster could not be inspected

	directions []*direction         // those that write to this cluster
	copies     map[string]*mirrored // by target topic
	others     otherWriters
}

// store is a place that holds the state of some directions.
type store struct {
	name       string // for messages
	site       *site  // nil unless the store is a topic
	topic      string // the name of that topic
	directions []*direction
	foreign    error // why the store also holds the state of another deployment
}

// direction is the stored state of one direction of a route.
type direction struct {
	coordination.Stored

	id     route.ID
	target *site         // nil if the configuration no longer has the cluster
	config *config.Route // of the forward direction; nil if the route no longer has a valid definition

	producers   map[int64]bool
	states      map[string]topicstate.Record  // by source topic
	records     map[string]topicconfig.Record // by target topic
	createdACLs map[admin.Binding]bool
}

// mirrored is a topic that the deployment has written.
type mirrored struct {
	by      *direction // the latest owner
	id      route.TopicID
	source  string   // a source topic of that owner
	origins []origin // the source topics of all owners
}

// origin is a source topic.
type origin struct{ clusterID, topic string }

// active reports whether a cutover has moved the applications to the topic.
func (m *mirrored) active() bool { return m.by.states[m.source].Active == topicstate.Target }

// read connects to the clusters, and reads the state. The caller must call close, also after an error.
func (d *deployment) read(ctx context.Context) error {
	if err := d.connect(ctx); err != nil {
		return err
	}

	var err error
	switch coordinated := &d.file.Coordination; {
	case coordinated.OnKafka():
		err = d.readTopics(ctx)
	case coordinated.OnDisk():
		err = d.readDirectory(ctx)
	default:
		err = d.readZooKeeper(ctx)
	}
	if err != nil {
		return err
	}

	for _, stored := range d.stores {
		for _, dir := range stored.directions {
			if dir.target != nil {
				dir.target.directions = append(dir.target.directions, dir)
				dir.target.hasRoutes = dir.target.hasRoutes || dir.id.Direction == route.Forward
			}
		}
	}
	for _, s := range d.sites {
		s.copies = copiesOf(s.directions)
	}
	return nil
}

func (d *deployment) close() {
	for _, closeOne := range d.closers {
		closeOne()
	}
}

// connect sets the sites, and asks all of them for their topics at the same time.
func (d *deployment) connect(ctx context.Context) error {
	clusters := maps.Clone(d.file.NamedClusters())
	var targets []string
	for _, spec := range d.file.RouteSpecs() {
		targets = append(targets, spec.Target)
	}
	if d.hasOneStateTopic() {
		clusters[config.SharedLocation] = d.file.StateClusterOf("")
	}

	d.byName = map[string]*site{}
	names := slices.Sorted(maps.Keys(d.file.NamedClusters()))
	for _, name := range slices.Concat(targets, names, []string{config.SharedLocation}) {
		cfg, configured := clusters[name]
		if !configured || d.byName[name] != nil {
			continue
		}
		if i := slices.IndexFunc(d.sites, func(s *site) bool { return config.SameCluster(s.Config, cfg) }); i >= 0 {
			d.byName[name] = d.sites[i]
			continue
		}
		role := cluster.RoleSource
		if slices.Contains(targets, name) {
			role = cluster.RoleTarget
		}
		set, err := clients.New(role, cfg, d.log)
		if err != nil {
			return err
		}
		d.closers = append(d.closers, set.Close)
		d.byName[name] = &site{Set: set, name: cmp.Or(cfg.Name, name), isTarget: role == cluster.RoleTarget}
		d.sites = append(d.sites, d.byName[name])
	}

	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	var requests sync.WaitGroup
	for _, s := range d.sites {
		requests.Go(func() {
			if metadata, err := s.Control.Metadata(ctx); err != nil {
				s.err = err
			} else {
				s.metadata = metadata
			}
		})
	}
	requests.Wait()
	d.mergeAliases()
	return nil
}

func (d *deployment) hasOneStateTopic() bool {
	return d.file.Coordination.OnKafka() && d.file.Coordination.Kafka.Cluster != ""
}

// mergeAliases keeps one site for a cluster that has several addresses. After a migration, the old address often leads to
// the new cluster. The ID of the state topic shows that. Cluster IDs do not, because clusters from one image can share one.
func (d *deployment) mergeAliases() {
	first := map[route.TopicID]*site{}
	d.sites = slices.DeleteFunc(d.sites, func(s *site) bool {
		if s.metadata == nil {
			return false
		}
		topic, _ := statelog.Find(d.file.Coordination.StateName(), statelog.InMetadata(s.metadata)) // a missing topic has no ID
		id, _ := s.topicID(topic)
		if id.IsZero() || first[id] == nil {
			first[id] = s
			return false
		}
		for name, named := range d.byName {
			if named == s {
				d.byName[name] = first[id]
			}
		}
		return true
	})
}

// topicID returns the ID of a topic, and whether the principal can see the topic.
func (s *site) topicID(name string) (id route.TopicID, exists bool) {
	if s.metadata == nil {
		return id, false
	}
	topic := s.metadata.Topics[name]
	return topic.ID, len(topic.Partitions) > 0
}

// isRecorded reports whether the cluster has an ID or an address of a route record.
func (s *site) isRecorded(id, bootstrap string) bool {
	sameAddress := slices.ContainsFunc(strings.Split(bootstrap, ","), func(address string) bool {
		return slices.Contains(s.Config.Bootstrap, address)
	})
	return sameAddress || s.metadata != nil && id != "" && s.metadata.ClusterID == id
}

// definition returns the definition of a direction, from the file or from the routes that were added at run time.
func (d *deployment) definition(id route.ID, catalog coordination.StoredRoutes) (spec route.Spec, found bool) {
	for _, spec := range d.file.RouteSpecs() {
		if spec.Name != id.Name {
			continue
		}
		if id.Direction == route.Reverse {
			return route.Spec{Name: spec.Name, Direction: route.Reverse, Source: spec.Target, Target: spec.Source}, true
		}
		return spec, true
	}
	for _, spec := range slices.Concat(catalog.Routes, catalog.Removed) {
		if spec.ID() == id {
			return spec, true
		}
	}
	return route.Spec{}, false
}

// routeConfig returns the configuration of a direction, also if the file no longer allows it to run.
func (d *deployment) routeConfig(spec route.Spec) (*config.Route, error) {
	unrestricted := *d.file
	unrestricted.Compat.Unrestricted = true
	return unrestricted.ForRoute(&spec)
}

// newDirection returns a direction without its tables. holder is the cluster whose state topic has only its own routes.
func (d *deployment) newDirection(
	id route.ID, stored coordination.Stored, catalog coordination.StoredRoutes, holder *site,
) *direction {
	dir := &direction{Stored: stored, id: id, target: holder}
	if spec, found := d.definition(route.ID{Name: id.Name}, catalog); found {
		if cfg, err := d.routeConfig(spec); err == nil {
			dir.config = cfg
		}
	}
	if spec, found := d.definition(id, catalog); found && dir.target == nil {
		dir.target = d.byName[spec.Target]
	}
	for _, s := range d.sites { // the route or its cluster is no longer in the file under that name
		if dir.target == nil && s.isRecorded(stored.Record.TargetID, stored.Record.TargetBootstrap) {
			dir.target = s
		}
	}
	return dir
}

// load reads the checkpoints and the tables of the direction.
func (dir *direction) load(ctx context.Context, from convert.Readable) error {
	contents, err := convert.Contents(ctx, dir.id.Direction, from)
	if err != nil {
		return fmt.Errorf("read the state of route %s: %w", dir.id, err)
	}
	dir.producers = map[int64]bool{contents.Route.ProducerID: true}
	for i := range contents.Checkpoints {
		dir.producers[contents.Checkpoints[i].ProducerID] = true
	}

	states := topicstate.NewStore(contents.Documents, func() bool { return false })
	statesErr := states.Load(ctx)
	dir.states = states.Table().Records
	var recordsErr, aclsErr error
	dir.records, recordsErr = topicconfig.Records(contents.Documents).Load(ctx)
	dir.createdACLs, aclsErr = metasync.CreatedACLs(ctx, contents.Documents)
	if err = errors.Join(statesErr, recordsErr, aclsErr); err != nil {
		return fmt.Errorf("read the state of route %s: %w", dir.id, err)
	}
	return nil
}

// copiesOf returns the topics that some directions have written, by name. A route keeps its rows after it has handed a
// topic over, so the owner records decide which rows are current. A topic has no owner once its source was deleted.
func copiesOf(directions []*direction) map[string]*mirrored {
	copies := map[string]*mirrored{}
	add := func(dir *direction, source, target string, id route.TopicID) {
		if copies[target] == nil {
			copies[target] = &mirrored{by: dir, id: id, source: source}
		}
		copies[target].origins = append(copies[target].origins, origin{dir.Record.SourceID, source})
	}

	for _, dir := range directions {
		for _, key := range slices.Sorted(maps.Keys(dir.Owned)) {
			for _, owner := range dir.Owned[key] {
				add(dir, path.Base(key), owner.Target, owner.TargetID)
			}
		}
	}
	for _, dir := range directions {
		for target, record := range dir.records {
			for _, source := range slices.Sorted(maps.Keys(record.Sources)) {
				add(dir, source, target, record.Created)
			}
		}
		for source, record := range dir.states {
			if record.Target != "" {
				add(dir, source, record.Target, dir.records[record.Target].Created)
			}
		}
	}
	return copies
}
