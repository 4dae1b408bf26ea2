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
	"github.com/causeway-mirror/causeway/controller/failover"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/app/process"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/loops"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// cutoverStore is a checkpoint store that supports cutovers. Every offsets.Store of a program implements it.
type cutoverStore interface {
	failover.Store
	Inventory(ctx context.Context) (offsets.Inventory, error)
}

// addCutovers adds promote, failover and failback to the leader's jobs. Call it after group sync and config sync have
// been added.
func (c *Controller) addCutovers(p *process.Route, s *settings, deps *Deps, inputs *controller.Deps) {
	store, ok := deps.Checkpoints.(cutoverStore)
	if !ok {
		return
	}
	inputs.Promoted = func(ctx context.Context, topics []string) (map[string]bool, error) {
		return failover.Promoted(ctx, store, topics)
	}
	source, hasSource := inputs.Source.(*kafka)
	target, hasTarget := inputs.Target.(*kafka)
	if !hasSource || !hasTarget {
		return
	}
	log := p.Log.Named("cutover")
	cfg := failover.DefaultConfig()
	cfg.AtLeastOnce = s.file != nil && s.file.Route.Delivery == route.AtLeastOnce
	cfg.Spills = s.file != nil && s.file.Worker.Spill.MaxBytes > 0
	records := func(topic string) func(*batch.Record) (batch.Verdict, error) {
		if s.handler == nil {
			return nil
		}
		mapping, _ := s.handler.Topic(topic) // a topic without a valid mapping has never been mirrored
		return mapping.Records
	}
	cutovers := failover.Deps{
		Log: log, Registerer: p.Registry, Events: p.Events, Route: s.route, Store: store,
		Source: &failover.Cluster{Metadata: source.metadata, ReadCommitted: s.committed, Records: records},
		Target: &failover.Cluster{Metadata: target.metadata},
		Mirror: &cutoverMirror{controller: c, settings: s, store: store, log: log},
		Groups: c.groups, Routes: reverseRoutes{routes: deps.Routes, settings: s},
	}
	cutovers.Configs, _ = c.syncPlanner.(failover.ConfigSyncer)
	c.cutovers = failover.New(cfg, cutovers)
	// The job comes first, because group sync needs its term. It runs for the whole term, so the interval has no effect.
	inputs.Jobs = slices.Insert(inputs.Jobs, 0, controller.Job{
		Name: "cutover", Interval: time.Second,
		Start: func(ctx context.Context, _ *controller.Term) func(context.Context) error { return c.cutovers.Lead(ctx) },
	})
}

// cutoverMirror implements failover.Mirror.
type cutoverMirror struct {
	controller *Controller
	settings   *settings
	store      cutoverStore
	log        hclog.Logger
}

// Discover implements failover.Mirror.
func (m *cutoverMirror) Discover(ctx context.Context) (problems []string, err error) {
	term, err := m.controller.Term()
	if err != nil {
		return nil, err
	}
	err = term.RefreshTopics(ctx)
	for _, problem := range term.SelectionProblems() {
		if problem.Blocking {
			problems = append(problems, problem.String())
		}
	}
	return problems, err
}

// Topics implements failover.Mirror.
func (m *cutoverMirror) Topics(ctx context.Context) (map[string]failover.Topic, error) {
	term, err := m.controller.Term()
	if err != nil {
		return nil, err
	}
	discovered, _ := term.DiscoveryStatus() // call this before State, so that the state includes the discovered topics
	counts := map[string]int32{}
	for name, topic := range term.State().Topics {
		counts[name] = topic.Partitions
	}
	if !discovered { // a standalone mirror that starts while the source is down knows only its checkpoints
		stored, err := m.store.Inventory(ctx)
		if err != nil {
			return nil, fmt.Errorf("list the checkpoints: %w", err)
		}
		for _, p := range stored.Partitions {
			if term.WouldMirror(p.Topic) {
				counts[p.Topic] = max(counts[p.Topic], p.Partition+1)
			}
		}
	}
	reports, topics := m.controller.workers.current(), make(map[string]failover.Topic, len(counts))
	for name, n := range counts {
		target := cmp.Or(reports.partition(route.Partition{Topic: name}, "").TargetTopic, m.settings.mapped(name))
		topics[name] = failover.Topic{Target: target, Partitions: n}
	}
	return topics, nil
}

// poll queries the workers. A worker that does not respond is not an error, because the reports show that.
func (m *cutoverMirror) poll(ctx context.Context) (*controller.Term, error) {
	if m.controller.workers.local == nil {
		_ = m.controller.workers.poll(ctx)
		if ctx.Err() != nil {
			return nil, fmt.Errorf("query the workers: %w", ctx.Err())
		}
	}
	return m.controller.Term()
}

// Status implements failover.Mirror.
func (m *cutoverMirror) Status(ctx context.Context) (map[route.Partition]failover.Status, error) {
	term, err := m.poll(ctx)
	if err != nil {
		return nil, err
	}
	parts := m.controller.view.mirrored(term).Partitions
	all := make(map[route.Partition]failover.Status, len(parts))
	for i := range parts {
		p := &parts[i]
		id := route.Partition{Topic: p.Topic, Partition: p.Partition}
		s := failover.Status{
			Reason: cmp.Or(p.Risk, p.Reason, p.State), Fetched: p.Position, Acked: p.Acked, SourceEnd: p.SourceEnd,
			RecoveryPointSeconds: p.RecoveryPointSeconds, Spilled: p.SpilledBytes > 0,
		}
		if lag, measured := term.Lag(id); measured && lag.End >= 0 {
			s.SourceEnd = max(s.SourceEnd, lag.End+route.Offset(lag.HeldBack))
		}
		s.Halted = p.State == api.StateHalted || p.State == api.StateStopped
		s.Paused = p.State == api.StatePaused
		s.Running = p.State == api.StateMirroring || p.State == api.StateDegraded && p.Acked >= 0
		s.Risk = p.Risk
		all[id] = s
	}
	return all, nil
}

// CommitCheckpoints implements failover.Mirror.
func (m *cutoverMirror) CommitCheckpoints(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, workerTimeout)
	defer cancel()
	mirroredRoute{controller: m.controller}.CommitCheckpoints(ctx)
}

// Stop implements failover.Mirror.
func (m *cutoverMirror) Stop(ctx context.Context, topics []string) error {
	term, err := m.controller.Term()
	if err != nil {
		return err
	}
	return term.StopTopics(ctx, topics)
}

// Stopped implements failover.Mirror.
func (m *cutoverMirror) Stopped(ctx context.Context, topics []string) error {
	term, err := m.poll(ctx)
	if err != nil {
		return err
	}
	state, stopped := term.State(), map[string]bool{}
	for _, name := range topics {
		stopped[name] = true
		for _, workers := range state.Views[name] {
			for id, partitionState := range workers {
				if partitionState == coordination.Online {
					return fmt.Errorf("worker %s has not stopped topic %s yet", id, name)
				}
			}
		}
	}
	for id, r := range m.controller.workers.current().byWorker {
		if r.silent { // the coordination backend removes the worker when its session expires
			return fmt.Errorf("worker %s does not respond, so it may still be writing", id)
		}
		if i := slices.IndexFunc(r.Partitions, func(p api.Partition) bool { return stopped[p.Topic] }); i >= 0 {
			return fmt.Errorf("worker %s has not stopped topic %s yet", id, r.Partitions[i].Topic)
		}
	}
	return nil
}

// Resume implements failover.Mirror.
func (m *cutoverMirror) Resume(ctx context.Context, topics map[string]int32) error {
	term, err := m.controller.Term()
	if err != nil {
		return err
	}
	return term.ResumeTopics(ctx, topics)
}

// DeleteLoopMarkers implements failover.Mirror. A principal that may not read the markers has not written any.
func (m *cutoverMirror) DeleteLoopMarkers(ctx context.Context, targets []string) (err error) {
	cfg, err := m.settings.target.config(ctx)
	if err != nil {
		return err
	}
	admin := cluster.NewAdmin(cfg.WithRole(cluster.RoleTarget), m.log)
	defer func() { err = errors.Join(err, admin.Close()) }()
	group := loops.Group(m.settings.route.String())
	markers, err := admin.GroupMetadata(ctx, group)
	maps.DeleteFunc(markers, func(topic, text string) bool { return text == "" || !slices.Contains(targets, topic) })
	for topic := range markers {
		markers[topic] = ""
	}
	if err == nil && len(markers) > 0 {
		err = admin.SaveGroupMetadata(ctx, group, markers)
	}
	if err != nil && cluster.Classify(err) != cluster.Authorization {
		return fmt.Errorf("delete the route's loop markers on the target: %w", err)
	}
	return nil
}
