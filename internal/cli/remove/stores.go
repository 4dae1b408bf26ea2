package remove

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/internal/app"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/config/agreement"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/kafka/statelog"
	"github.com/causeway-mirror/causeway/internal/kv"
	"github.com/causeway-mirror/causeway/internal/kv/bolt"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/state/convert"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zookeeper"
	"github.com/causeway-mirror/causeway/offsets/kvstore"
)

// This file reads the state from each backend. The evidence of a running process is the backend's own: a member of the
// Kafka group, the lock on the directory, or an ephemeral znode.

// readTopics reads the state topic of each cluster that has one.
func (d *deployment) readTopics(ctx context.Context) error {
	if d.hasOneStateTopic() {
		holder := d.byName[config.SharedLocation]
		if holder.err != nil { // without this state, nothing can be found on the other clusters
			return fmt.Errorf("read the state: %w", holder.err)
		}
		holder.isTarget = true
		return d.readTopic(ctx, holder)
	}

	for _, s := range d.sites {
		if s.err != nil {
			continue
		}
		s.err = d.readTopic(ctx, s)
		if errors.Is(s.err, ErrRunning) || errors.Is(s.err, ErrOtherDeployment) || errors.Is(s.err, ErrMigrated) {
			return s.err
		}
	}
	return nil
}

func (d *deployment) readTopic(ctx context.Context, s *site) error {
	defaultName := d.file.Coordination.StateName()
	name, err := app.FindStateTopic(ctx, s.Config, defaultName, d.log) // statelog.Open would create the topic
	denied := errors.Is(err, kerr.TopicAuthorizationFailed)
	if errors.Is(err, app.ErrNoState) && (!denied || !s.isTarget) { // a source normally denies access to the topic
		return nil
	}
	if err != nil {
		return err
	}

	cfg := statelog.DefaultConfig()
	cfg.Cluster = s.Config
	cfg.Topic = defaultName
	topic, err := statelog.Open(ctx, cfg, d.log)
	if err != nil {
		return err
	}
	defer topic.Close()
	stored := &store{name: "topic " + name + " on " + s.name, site: s, topic: name}
	if err = d.readStore(ctx, topic, stored); err != nil {
		return err
	}

	// Deployments between other clusters can have the same name. The state of one of them may be on this source.
	switch {
	case stored.foreign != nil && s.isTarget:
		return fmt.Errorf("%s belongs to another deployment: %w; %w", stored.name, stored.foreign, ErrOtherDeployment)
	case stored.foreign == nil:
		group, err := s.Groups.DescribeGroup(ctx, defaultName)
		if err != nil {
			return err
		}
		var hosts []string
		for _, member := range group.Members {
			hosts = append(hosts, member.Host)
		}
		if len(hosts) > 0 {
			return fmt.Errorf("group %s on %s has %s: %w", defaultName, s.name, counted(hosts, "member"), ErrRunning)
		}
	}
	d.stores = append(d.stores, stored)
	return nil
}

// readDirectory reads the state directory, and holds its lock until the deployment is closed.
func (d *deployment) readDirectory(ctx context.Context) error {
	dir := d.file.Offsets.Dir
	if !bolt.Exists(dir) {
		return fmt.Errorf("directory %s has no state, which is the only proof of what belongs to the deployment; %w",
			dir, ErrOtherDeployment)
	}
	file, err := bolt.Open(dir)
	if errors.Is(err, bolt.ErrLocked) {
		return fmt.Errorf("directory %s is locked: %w", dir, ErrRunning)
	}
	if err != nil {
		return err
	}
	d.closers = append(d.closers, func() { _ = file.Close() }) // nothing was written

	stored := &store{name: "the state directory " + dir}
	if err = d.readStore(ctx, file, stored); err != nil {
		return err
	}
	if stored.foreign != nil {
		return fmt.Errorf("%s belongs to another deployment: %w; %w", stored.name, stored.foreign, ErrOtherDeployment)
	}
	d.stores = append(d.stores, stored)
	return nil
}

// readStore adds the deployment's directions in a key-value store to into.
func (d *deployment) readStore(ctx context.Context, from kv.Store, into *store) error {
	if err := convert.InStore(from).Check(ctx); err != nil {
		return err
	}
	all, err := coordination.ReadStored(ctx, from)
	if err != nil {
		return err
	}
	catalog, err := coordination.ReadRoutes(ctx, convert.Catalog(coordination.NewCatalog(from)))
	if err != nil {
		return err
	}
	for name, keys := range catalog.OtherTargets { // so that an unreachable target does not pass for an old source
		forward := func(key string) bool { return route.ParseStorageKey(key).Direction == route.Forward }
		if other := d.byName[name]; other != nil && slices.ContainsFunc(keys, forward) {
			other.hasRoutes = true
		}
	}
	holder := into.site
	if d.hasOneStateTopic() {
		holder = nil
	}

	var own []string
	own, into.foreign = d.ownDirections(all, catalog, holder)
	if into.foreign == nil && into.site != nil {
		selections, err := coordination.Selections(ctx, from)
		if err != nil {
			return err
		}
		// `causeway run` applies the same check before it joins a deployment.
		agrees := agreement.CheckDeployment(d.file, d.file.Coordination.StateLocation(into.site.name), selections) == nil
		if !agrees {
			into.foreign = errors.New("its routes mirror other topics")
			return nil
		}
	}

	for _, key := range own {
		if err = checkCurrent(all[key].Record); err != nil {
			return err
		}
		dir := d.newDirection(route.ParseStorageKey(key), all[key], catalog, holder)
		if err = dir.load(ctx, kvstore.New(from, key)); err != nil {
			return err
		}
		into.directions = append(into.directions, dir)
	}
	return nil
}

// ownDirections returns the storage keys of the deployment's directions in a store, and why the others are not its own.
// A route that was removed from the file has no definition. It counts if the store has a route with one, and no foreign route.
func (d *deployment) ownDirections(
	all map[string]coordination.Stored, catalog coordination.StoredRoutes, holder *site,
) (own []string, foreign error) {
	var undefined []string
	for _, key := range slices.Sorted(maps.Keys(all)) {
		spec, found := d.definition(route.ParseStorageKey(key), catalog)
		if !found {
			undefined = append(undefined, key)
		} else if err := d.checkRecord(spec, all[key].Record, holder); err != nil {
			foreign = err
		} else {
			own = append(own, key)
		}
	}

	switch {
	case foreign != nil:
		return own, foreign
	case len(own) == 0 && len(undefined) > 0:
		return nil, fmt.Errorf("the configuration does not have its route %s", route.ParseStorageKey(undefined[0]))
	}
	return append(own, undefined...), nil
}

// checkRecord returns an error if a route record belongs to another route than a definition with the same name.
func (d *deployment) checkRecord(spec route.Spec, record coordination.Route, holder *site) error {
	source := d.byName[spec.Source]
	target := d.byName[spec.Target]
	differs := func(s *site, id, bootstrap string) bool {
		return s != nil && s.metadata != nil && id != "" && !s.isRecorded(id, bootstrap)
	}
	switch {
	case holder != nil && target != nil && target != holder:
		return fmt.Errorf("its route %s writes to %s, and not to %s", spec.ID(), holder.name, spec.Target)
	case differs(source, record.SourceID, record.SourceBootstrap):
		return fmt.Errorf("its route %s reads from %s (cluster ID %s)", spec.ID(), record.SourceBootstrap, record.SourceID)
	case holder == nil && differs(target, record.TargetID, record.TargetBootstrap):
		return fmt.Errorf("its route %s writes to %s (cluster ID %s)", spec.ID(), record.TargetBootstrap, record.TargetID)
	}
	return nil
}

// checkCurrent returns ErrMigrated if another store has taken over the state of a route.
func checkCurrent(record coordination.Route) error {
	if record.MigratedTo == "" {
		return nil
	}
	return fmt.Errorf("`causeway state migrate` has moved this state to %s: %w", record.MigratedTo, ErrMigrated)
}

// readZooKeeper reads the routes of the file and of the catalog. ZooKeeper does not list the routes that were removed
// from the file.
func (d *deployment) readZooKeeper(ctx context.Context) error {
	zk, err := zookeeper.NewDeployment(d.file, zookeeper.Process{ID: "state-remove", Controller: true}, d.log)
	if err != nil {
		return err
	}
	defer zk.Close()
	if err = zk.Reach(ctx); err != nil {
		return err
	}

	var catalog coordination.StoredRoutes
	if zk.Catalog != nil {
		if catalog, err = coordination.ReadRoutes(ctx, zk.Catalog); err != nil {
			return err
		}
	}

	stored := &store{name: "the state in ZooKeeper " + d.file.Coordination.ZooKeeper}
	seen := map[route.ID]bool{}
	for _, spec := range slices.Concat(d.file.RouteSpecs(), catalog.Routes, catalog.Removed) {
		if seen[spec.ID()] {
			continue
		}
		seen[spec.ID()] = true
		dir, err := d.readZooKeeperRoute(ctx, zk, spec, catalog)
		if err != nil {
			return config.PrefixEach(err, "route "+spec.ID().String()+": ")
		}
		stored.directions = append(stored.directions, dir)
	}
	d.stores = append(d.stores, stored)
	return nil
}

func (d *deployment) readZooKeeperRoute(
	ctx context.Context, zk *zookeeper.Deployment, spec route.Spec, catalog coordination.StoredRoutes,
) (*direction, error) {
	cfg, err := d.routeConfig(spec)
	if err != nil {
		return nil, err
	}
	opened, err := zk.Route(ctx, cfg, prometheus.NewRegistry(), d.log)
	if err != nil {
		return nil, err
	}
	defer opened.Close()

	if err = opened.CheckFormat(ctx); err != nil {
		return nil, err
	}
	stored, live, err := opened.Inspect(ctx, spec.ID())
	if err != nil {
		return nil, err
	}
	if len(live) > 0 {
		return nil, fmt.Errorf("ZooKeeper has a session of %s: %w", human.FirstNames(live), ErrRunning)
	}
	if err = d.checkRecord(spec, stored.Record, nil); err != nil {
		return nil, fmt.Errorf("the state in ZooKeeper belongs to another deployment: %w; %w", err, ErrOtherDeployment)
	}

	if err = checkCurrent(stored.Record); err != nil {
		return nil, err
	}

	dir := d.newDirection(spec.ID(), stored, catalog, nil)
	if opened.Store == nil {
		return dir, nil
	}
	if err = dir.load(ctx, opened.Store); err != nil {
		return nil, err
	}
	return dir, nil
}
