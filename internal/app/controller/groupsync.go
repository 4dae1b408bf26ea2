package controller

import (
	"cmp"
	"context"
	"fmt"
	"net/http"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/app/process"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/route"
)

// addGroupSync adds consumer group sync to the leader's jobs, if the configuration selects groups.
func (c *Controller) addGroupSync(p *process.Route, s *settings, store controller.Checkpoints, deps *controller.Deps) error {
	if s.file == nil || len(s.file.Route.Sync.Groups.Include) == 0 {
		return nil
	}
	cfg := groupsync.DefaultConfig()
	cfg.Groups, cfg.Interval = s.file.Route.Sync.Groups.Selection(), s.file.Route.Sync.Groups.Interval.Duration()
	log := p.Log.Named("groups")
	var clients [2]*groups.Client
	for i, at := range []cluster.Config{s.source.cluster.WithRole(cluster.RoleSource), s.target.cluster.WithRole(cluster.RoleTarget)} {
		client, err := groups.NewClient(at, groups.DefaultTimeout, log)
		if err != nil {
			return fmt.Errorf("group sync: %s: %w", at.Label(), err)
		}
		clients[i] = client
		p.OnClose(func() error { client.Close(); return nil })
	}
	syncer := groupsync.New(cfg, groupsync.Deps{
		Log: log, Registerer: p.Registry, Route: s.route, Events: p.Events,
		Source: clients[0], Target: clients[1], Mirror: mirroredRoute{store, c},
		Cutovers: func(ctx context.Context) (groupsync.Cutovers, error) {
			if c.cutovers == nil {
				return groupsync.Cutovers{}, nil
			}
			return c.cutovers.GroupRules(ctx)
		},
	})
	c.groups = syncer
	// The syncer keeps its own interval, because a slow round must not make the next one start even later.
	run := func(ctx context.Context) error { syncer.Run(ctx); return ctx.Err() }
	deps.Jobs = append(deps.Jobs, controller.Job{
		Name: "groups", Interval: cfg.Interval, Start: func(context.Context, *controller.Term) func(context.Context) error { return run },
	})
	return nil
}

// mirroredRoute implements groupsync.Mirror.
type mirroredRoute struct {
	// Checkpoints must be the store itself. The wrapper of workerPool.withAcked changes a checkpoint's source offset
	// but not its target offset.
	controller.Checkpoints

	controller *Controller
}

// Topics implements groupsync.Mirror.
func (m mirroredRoute) Topics(names []string) map[string]groupsync.Topic {
	term, err := m.controller.Term()
	if err != nil {
		return nil
	}
	discovered, _ := term.DiscoveryStatus() // call this before State, so that the state includes the discovered topics
	state, reports := term.State(), m.controller.workers.current()
	topics := make(map[string]groupsync.Topic, len(names))
	for _, name := range names {
		// A standalone mirror that starts while the source is down knows no topics. Its checkpoints are still valid.
		assigned, mirrored := state.Topics[name]
		if !mirrored && (discovered || state.Excluded[name]) {
			continue
		}
		topic := groupsync.Topic{
			Target: m.controller.view.mapped(name), Partitions: assigned.Partitions, Suspended: map[int32]string{},
		}
		for n := range assigned.Partitions {
			status := reports.partition(route.Partition{Topic: name, Partition: n}, assigned.Owner(n))
			topic.Target = cmp.Or(status.TargetTopic, topic.Target) // the controller may lack the mapping file
			if status.State == api.StateHalted || status.State == api.StateStopped {
				// The cause may be a diverged log, for which the offset map is wrong.
				topic.Suspended[n] = fmt.Sprintf("the partition is %s: %s", status.State, status.Reason)
			}
		}
		topics[name] = topic
	}
	return topics
}

// CommitCheckpoints implements groupsync.Mirror. A worker that fails still commits at its own interval.
func (m mirroredRoute) CommitCheckpoints(ctx context.Context) {
	clients, _ := m.controller.workers.clients(ctx)
	_ = eachWorker(clients, func(_ string, c workerClient) error { c.CommitCheckpoints(ctx); return nil })
}

// Refine implements groupsync.Mirror.
func (m mirroredRoute) Refine(ctx context.Context, p route.Partition, offset route.Offset) (route.Offset, bool) {
	t, err := m.controller.offsets.Translate(ctx, p, offset)
	return route.Offset(t.TargetOffset), err == nil && t.Exact && t.TargetOffset >= 0
}

// CommitCheckpoints implements workerClient.
func (c httpClient) CommitCheckpoints(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, workerTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.endpoint.Address+api.CommitPath, http.NoBody)
	if err != nil {
		return
	}
	req.Header.Set(api.WorkerHeader, "true")
	if resp, err := c.client.Do(req); err == nil {
		_ = resp.Body.Close()
	}
}
