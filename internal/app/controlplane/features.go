package controlplane

import (
	"cmp"
	"context"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/controller/inventory"
	"github.com/causeway-mirror/causeway/controller/keys"
	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/promotioncopy"
	"github.com/causeway-mirror/causeway/controller/reports"
	"github.com/causeway-mirror/causeway/controller/topology"
	"github.com/causeway-mirror/causeway/controller/translate"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// buildFeatures builds the features that need both clusters and the checkpoint store.
func (c *Controller) buildFeatures() {
	c.lineage = c.newLineage()
	c.Rebinder = &topology.Rebinder{
		Events:  c.deps.Events,
		Route:   c.file.RouteName(),
		Term:    c.currentTerm,
		Source:  c.deps.Source,
		Target:  c.deps.Target,
		Store:   c.deps.Store,
		Binding: c.deps.Binding,
		Lineage: c.lineage,
	}

	c.groups = c.newGroupSync()
	if !c.file.Compat.ClustersOnly {
		c.configs = c.newConfigSync()
	}
	if c.file.SyncsSchemas() {
		c.schemas = c.newSchemaSync()
	}
	c.inventory = c.newInventory()
	c.keys = c.newKeys()

	c.cutovers = c.newCutovers()
	c.neighbors.Own.Cutovers = c.cutovers
}

// featureJobs returns the work that the features do on the leader.
func (c *Controller) featureJobs() controller.FeatureJobs {
	jobs := controller.FeatureJobs{
		Cutovers:  cutoverJob{c.cutovers},
		GroupSync: c.groups,
		Inventory: controller.Loop(c.inventory.Run),
		Keys:      c.keys,
		LineageRenewal: controller.Periodic{
			First:    reports.PollInterval,
			Interval: promotioncopy.RenewInterval,
			Do:       c.lineage.Renew,
		},
	}
	if c.configs != nil {
		jobs.ConfigSync = configSyncJob{c.configs, c.cutovers}
	}
	if c.schemas != nil {
		jobs.SchemaSync = c.schemas
	}
	return jobs
}

func (c *Controller) newTranslator() *translate.Translator {
	return translate.New(translate.Deps{
		Term:         c.currentTerm,
		Workers:      c.workers,
		Source:       c.deps.Source,
		TargetName:   c.topics.TargetName,
		OtherWriters: c.topics.OtherWriters,
		Promoted: func(ctx context.Context) map[string]bool {
			if c.cutovers == nil {
				return nil
			}
			rules, _ := c.cutovers.GroupRules(ctx) // it fails only if the request or the term has ended
			return rules.Promoted
		},
		LastKnown: func(ctx context.Context, group string) groups.Offsets {
			if c.groups == nil || !c.groups.Enabled() {
				return nil
			}
			known, _ := c.groups.LastKnown(ctx, group) // the caller reports the error of the source instead
			return known
		},
	})
}

func (c *Controller) newLineage() *promotioncopy.Lineage {
	return promotioncopy.NewLineage(promotioncopy.Deps{
		Route:  c.file.RouteName(),
		Source: c.deps.Source,
		Target: c.deps.Target,
		Store:  c.deps.Store,
		Topics: c.topics,
		Stored: func() []cutover.Promotion {
			all, _ := c.cutovers.Promotions()
			return all
		},
		Selects: func(topic string) bool { return c.Selects(topic) },
		Include: c.reloaded.include,
	})
}

func (c *Controller) newOpposite() *topology.Opposite {
	if c.file.Compat.ClustersOnly {
		return topology.NewOpposite(c.neighbors, nil)
	}
	return topology.NewOpposite(c.neighbors, func(spec route.Spec) (topology.Rules, error) {
		return resolveRules(c.deps.Routes, spec)
	})
}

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
		Mirror:     groupSyncMirror{c.deps.Store, c.topics, c.workers, c.translator},
		Cutovers:   func(ctx context.Context) (groupsync.Cutovers, error) { return c.cutovers.GroupRules(ctx) },

		WorkerReachesSource: func() bool { return c.Monitor.Status().SourceIsAlive() },
		PurgeCopies:         c.deps.Target.GroupSync.PurgeCopies,
	})
}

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
		TargetName:   c.topics.TargetName,
		Ambiguous:    c.topics.Ambiguous,
		Topics:       c.topics.Copied,
		MirroredBack: func(target string) bool { return c.cutovers.MirroredBack(target) },
		MayMirror:    c.neighbors.MayMirror,
		Promoted:     c.promotedTopics,
		OwnRecords: func(ctx context.Context, sources []string) (map[string]string, error) {
			return c.cutovers.OwnRecords(ctx, sources)
		},
	}
	if deps.Route.Direction == route.Reverse {
		deps.Forward = c.newOpposite().ForwardDocuments()
	}
	return metasync.New(metaSyncConfig(c.file, c.reloaded.topicConfigs), deps)
}

// newInventory builds the inventory. Call it after config sync has been built.
func (c *Controller) newInventory() *inventory.Job {
	deps := inventory.Deps{Log: c.deps.Log.Named("inventory"), Source: c.deps.Source, Target: c.deps.Target}
	deps.Topics = func() ([]metasync.Topic, bool) {
		term, err := c.Term()
		// Call this first, so that the topics include the discovered ones.
		discovered := err == nil && term.Selection.Discovered()
		return c.topics.Standbys(), discovered
	}
	deps.Copied = c.topics.Copied
	deps.Stays = c.groups.Stays
	opposite := c.newOpposite()
	deps.AllowsFailback = func(topics []metasync.Topic) error {
		named := make(map[string]observe.Topic, len(topics))
		for _, topic := range topics {
			named[topic.Source] = observe.Topic{Target: topic.Target, Partitions: topic.Partitions}
		}
		return opposite.Allows(named)
	}
	deps.TopicsChanged = func() { c.DiscoverSoon() }
	if c.configs != nil {
		deps.AfterFailover = c.configs.AfterFailover
		deps.SyncNow = c.configs.SyncNow
		deps.SetReaders = c.configs.SetReaders
	}

	return inventory.New(inventory.Config{
		Groups:        c.file.Sync.Groups.Selection(),
		Configs:       c.file.ConfigPolicy(c.reloaded.topicConfigs),
		Uncovered:     unsyncedSchemas(c.file),
		FailbackState: c.file.Coordination.TargetStateTopic(),
	}, deps)
}

// newKeys builds the comparison of the keys of compacted topics.
func (c *Controller) newKeys() *keys.Job {
	name := c.file.RouteName()
	return keys.New(keys.Deps{
		Log:           c.deps.Log.Named("keys"),
		Registerer:    c.deps.Registry,
		Route:         name,
		Source:        keys.Cluster{Name: name.Source, Client: c.deps.Source.Control, Configs: c.deps.Source.Admin},
		Target:        keys.Cluster{Name: name.Target, Client: c.deps.Target.Control, Configs: c.deps.Target.Admin},
		ReadCommitted: c.readCommitted(),
		Store:         c.deps.Store,
		Mirror:        keysMirror{name.ID(), &c.deps, c.topics, c.workers},
		Budget:        c.deps.KeyBudget,
	})
}

// intendedReplicas returns the replication factors that the operator has chosen for the copies of some source topics. A
// reverse direction has no replication_factor. Its target topics are as intended if they have the number that they had while they
// were active, because a higher number on the other cluster is a setting for that cluster.
func (c *Controller) intendedReplicas(ctx context.Context, topics []string) (map[string]int, error) {
	originals, err := topicconfig.Originals(c.deps.Store).Get(ctx, topics) // only a reverse direction has them
	if err != nil {
		return nil, err
	}
	intended := make(map[string]int, len(topics))
	for _, name := range topics {
		byRule := int(mappingOf(c.deps.Handler, name).ReplicationFactor)
		intended[name] = cmp.Or(byRule, c.file.Topics.ReplicationFactor, originals[name].Replicas)
	}
	return intended, nil
}

// newCutovers builds promote, failover and failback. Call it after the other features have been built.
func (c *Controller) newCutovers() *cutover.Manager {
	cfg := cutover.DefaultConfig()
	cfg.Spills = c.file.Worker.Spill.MaxBytes > 0
	cfg.ReadOnly = c.file.Server.ReadOnly
	cfg.CreatesTopics = c.file.Topics.Create
	cfg.AddsPartitions = c.file.Topics.AddsPartitions()
	cfg.IntendedReplicas = c.intendedReplicas
	cfg.TopicConfigs = c.file.ConfigPolicy(c.reloaded.topicConfigs)
	cfg.SyncsConfigs = c.file.Sync.Configs.Enabled
	cfg.StateOnTarget = c.file.StateLostWith(&c.file.Target, &c.file.Source)

	records := func(topic string) func(*batch.Record) (batch.Verdict, error) {
		return mappingOf(c.deps.Handler, topic).Records
	}
	name := c.file.RouteName()
	adapter := c.newCutoverMirror()
	deps := cutover.Deps{
		Log:        c.deps.Log.Named("cutover"),
		Registerer: c.deps.Registry,
		Events:     c.deps.Events,
		Route:      name,
		Store:      c.deps.Store,
		Source: &boundary.Cluster{
			Name:          name.Source,
			Client:        c.deps.Source.Unbound,
			ReadCommitted: c.readCommitted(),
			Records:       records,
			Fingerprint:   func(topic string) string { return mappingOf(c.deps.Handler, topic).Fingerprint },
		},
		Target: &boundary.Cluster{
			Name:          name.Target,
			Client:        c.deps.Target.Control,
			ReadCommitted: c.readCommitted(),
			Filled:        c.file.PreserveOffsets,
		},
		Inventory:      c.inventory,
		Keys:           c.keys,
		Mirror:         adapter,
		Selection:      adapter,
		Assignment:     adapter,
		Lineage:        adapter.lineage,
		Opposite:       c.newOpposite(),
		Ignored:        c.reloaded.ignoredItems,
		TargetName:     c.topics.TargetName,
		Foreign:        c.targetTopicCheck(),
		PurgedOnTarget: c.deps.Target.Groups.Purged,
		SourceAdmin:    c.deps.Source.Admin,
		UnboundTarget:  c.deps.Target.Unbound,
		TargetAdmin:    c.deps.Target.Admin,
		AddedHeaders:   func(topic string) []batch.Header { return mappingOf(c.deps.Handler, topic).AddedHeaders },
	}
	deps.Secret = func() (string, error) { // without tokens, every caller is an operator anyway
		return config.ReadToken("server.auth.token_file", c.file.Server.Auth.OwnTokenFile())
	}
	deps.Source.Groups = c.deps.Source.UnboundGroups
	deps.Target.Groups = c.deps.Target.GroupSync
	deps.GroupSelection = c.groups
	deps.Groups = c.groups
	if c.configs != nil {
		deps.Configs = c.configs
	}
	if c.schemas != nil {
		deps.Companion = c.schemas
	}
	return cutover.New(cfg, deps)
}

func (c *Controller) newCutoverMirror() *cutoverMirror {
	return &cutoverMirror{
		term:     c.currentTerm,
		topics:   c.topics,
		workers:  c.workers,
		lineage:  c.lineage,
		rebinder: c.Rebinder,
		permit:   func(topic, target string) error { return c.Permit(topic, target) },
		status:   func() *status.Status { return c.Monitor.Status() },
	}
}
