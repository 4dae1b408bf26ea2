package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/app/process"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror"
)

// syncTimeout limits one round of config sync or ACL sync.
const syncTimeout = 5 * time.Minute

// addMetaSync adds config sync and ACL sync to the leader's jobs. uReplicator's options cannot configure them.
func (c *Controller) addMetaSync(p *process.Route, s *settings, checkpoints controller.Checkpoints, inputs *controller.Deps) error {
	store, ok := checkpoints.(metasync.Store)
	if s.file.Compat.ClustersOnly || !ok {
		return nil
	}
	log := p.Log.Named("sync")
	deps := metasync.Deps{
		Log: log, Events: p.Events, Registerer: p.Registry, Route: s.route, Store: store, TargetName: s.mapped,
		Topics: func() []metasync.Topic { return c.syncedTopics(s.handler) },
	}
	closeClients, err := connectMetaSync(s.file, &deps, log)
	if err != nil {
		return err
	}
	p.OnClose(closeClients)
	syncer := metasync.New(metaSyncConfig(s.file), deps)
	c.syncPlanner = syncer
	inputs.Jobs = append(inputs.Jobs, controller.Job{
		Name: "sync", Interval: syncer.CheckInterval(),
		Start: func(ctx context.Context, _ *controller.Term) func(context.Context) error { return syncer.Lead(ctx) },
	})
	return nil
}

func metaSyncConfig(f *config.File) metasync.Config {
	return metasync.Config{
		Configs: f.Route.Sync.Configs, ACLs: f.Route.Sync.ACLs.Enabled, Interval: f.Route.Topics.DiscoverInterval.Duration(),
		Timeout: syncTimeout, RaisesSizeLimit: mirror.PoliciesOf(f.Route.On).Oversized == mirror.Raise,
		DropLoops: f.Route.Loops == config.LoopsDrop,
	}
}

// connectMetaSync sets the clusters and the principal in deps, without any network I/O. It returns a function that
// closes the clients.
func connectMetaSync(f *config.File, deps *metasync.Deps, log hclog.Logger) (func() error, error) {
	source, target := f.Route.Source.WithRole(cluster.RoleSource), f.Route.Target.WithRole(cluster.RoleTarget)
	from, err := wire.NewClient(source, log)
	if err != nil {
		return nil, fmt.Errorf("cluster %s: %w", source.Name, err)
	}
	to, err := wire.NewClient(target, log)
	if err != nil {
		from.Close()
		return nil, fmt.Errorf("cluster %s: %w", target.Name, err)
	}
	deps.Source = metasync.Cluster{Client: from, Admin: cluster.NewAdmin(source, log)}
	deps.Target = metasync.Cluster{Client: to, Admin: cluster.NewAdmin(target, log)}
	deps.Principal = func() string { return target.Identity().Principal }
	return func() error {
		from.Close()
		to.Close()
		return errors.Join(deps.Source.Admin.Close(), deps.Target.Admin.Close())
	}, nil
}

// syncedTopics lists the mirrored topics. It omits the topics that the workers do not copy, for example because of a
// replication loop. h is nil if only the workers have the topic mapping.
func (c *Controller) syncedTopics(h *handler.Handler) (topics []metasync.Topic) {
	term, err := c.Term()
	if err != nil {
		return nil
	}
	state, reports, excluded := term.State(), c.workers.current(), c.view.Excluded()
	for _, name := range state.TopicNames() {
		t := syncedTopic(h, name, state.Topics[name].Partitions)
		t.Target = cmp.Or(t.Target, reports.partition(route.Partition{Topic: name}, "").TargetTopic)
		_, skipped := slices.BinarySearchFunc(excluded, name, func(e api.Excluded, name string) int { return cmp.Compare(e.Topic, name) })
		if t.Target != "" && !skipped {
			topics = append(topics, t)
		}
	}
	return topics
}

// syncedTopic describes a source topic. Its target is empty if h is nil or cannot map the topic.
func syncedTopic(h *handler.Handler, name string, partitions int32) metasync.Topic {
	var mapping handler.Topic
	if h != nil {
		mapping, _ = h.Topic(name)
	}
	return metasync.Topic{Source: name, Target: mapping.Target, Partitions: partitions, Rewritten: mapping.Records != nil}
}

// PlanSync returns the sync plan of a route that has not run yet. It reads both clusters but no stored state, and it
// plans for the topics that the patterns in f select. The caller must have validated f.
func PlanSync(ctx context.Context, f *config.File) (plan metasync.Plan, err error) {
	h, err := f.Handler()
	if err != nil {
		return plan, err
	}
	filter, err := f.Filter()
	if err != nil {
		return plan, err
	}
	var topics []metasync.Topic
	deps := metasync.Deps{TargetName: h.TargetName, Topics: func() []metasync.Topic { return topics }}
	closeClients, err := connectMetaSync(f, &deps, hclog.NewNullLogger())
	if err != nil {
		return plan, err
	}
	defer func() { err = errors.Join(err, closeClients()) }()
	source, err := deps.Source.Client.Metadata(ctx)
	if err != nil {
		return plan, err
	}
	for _, name := range slices.Sorted(maps.Keys(source.Topics)) {
		listed := source.Topics[name]
		if t := syncedTopic(h, name, int32(len(listed.Partitions))); t.Target != "" && filter.SkipReason(name, listed.Internal) == "" {
			topics = append(topics, t)
		}
	}
	if config.SameCluster(f.Route.Source.Bootstrap, f.Route.Target.Bootstrap) { // discovery skips the route's own target topics
		selected := slices.Clone(topics)
		topics = slices.DeleteFunc(topics, func(t metasync.Topic) bool {
			return slices.ContainsFunc(selected, func(other metasync.Topic) bool { return other.Target == t.Source })
		})
	}
	return metasync.New(metaSyncConfig(f), deps).Plan(ctx), nil
}
