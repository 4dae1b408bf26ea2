package controlplane

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// newCutovers builds promote, failover and failback. Call it after the other features have been built.
func (c *Controller) newCutovers() *cutover.Manager {
	cfg := cutover.DefaultConfig()
	cfg.AtLeastOnce = c.file.AtLeastOnce()
	cfg.Spills = c.file.Worker.Spill.MaxBytes > 0
	cfg.ReadOnly = c.file.Server.ReadOnly
	cfg.CreatesTopics = c.file.Topics.Create
	cfg.AddsPartitions = c.file.Topics.AddsPartitions()
	cfg.SyncsConfigs = c.file.Sync.Configs.Enabled
	records := func(topic string) func(*batch.Record) (batch.Verdict, error) {
		return mappingOf(c.deps.Handler, topic).Records
	}
	name := c.file.RouteName()
	deps := cutover.Deps{
		Log:        c.deps.Log.Named("cutover"),
		Registerer: c.deps.Registry,
		Events:     c.deps.Events,
		Route:      name,
		Store:      c.deps.Store,
		Source: &cutover.Cluster{
			Name:          name.Source,
			Client:        c.deps.Source.Unbound,
			ReadCommitted: c.readCommitted(),
			Records:       records,
		},
		Target: &cutover.Cluster{
			Name:          name.Target,
			Client:        c.deps.Target.Control,
			ReadCommitted: c.readCommitted(),
			Filled:        c.file.PreserveOffsets,
		},
		Inventory:      c.inventory,
		Mirror:         &cutoverMirror{c},
		Opposite:       opposite{c},
		Ignored:        func() []status.Ignore { return *c.ignored.Load() },
		TargetName:     c.targetName,
		PurgedOnTarget: c.deps.Target.Groups.Purged,
		SourceAdmin:    c.deps.Source.Admin,
		TargetAdmin:    c.deps.Target.Admin,
		AddedHeaders:   func(topic string) []batch.Header { return mappingOf(c.deps.Handler, topic).AddedHeaders },
	}
	deps.Source.Groups, deps.Target.Groups = c.deps.Source.GroupSync, c.deps.Target.GroupSync
	deps.SyncsGroup = new(c.file.Sync.Groups.Selection()).Selects
	if c.groups != nil {
		deps.Groups = c.groups
	}
	if c.configs != nil {
		deps.Configs = c.configs
	}
	return cutover.New(cfg, deps)
}

// Cutovers returns the manager of the cutovers, or nil if the controller has none.
func (c *Controller) Cutovers() *cutover.Manager { return c.cutovers }

// failedBack implements backup.Features.FailedBack.
func (c *Controller) failedBack(ctx context.Context) ([]string, error) {
	rules, err := c.cutovers.GroupRules(ctx)
	return slices.Collect(maps.Keys(rules.FailedBack)), err
}

// discovers implements controller.Deps.Discovers.
func (c *Controller) discovers(ctx context.Context) (discovers, idle bool, err error) {
	a, err := c.cutovers.Activity(ctx)
	return a.Discovers, a.Idle, err
}

// uncompacted implements backup.Store.Uncompacted.
func (c *Controller) uncompacted(ctx context.Context, topics []string) map[string]bool {
	configs, _ := c.deps.Source.Admin.DescribeTopicConfigs(ctx, []string{"cleanup.policy"}, topics...) // a topic with an error is omitted
	found := map[string]bool{}
	for name, values := range configs {
		found[name] = values["cleanup.policy"] == "delete"
	}
	return found
}

// cutoverMirror implements cutover.Mirror.
type cutoverMirror struct{ controller *Controller }

// Permit implements cutover.Mirror.
func (m *cutoverMirror) Permit(topic, target string) error {
	return errors.Join(m.controller.checkMapping(topic, target), m.controller.Permit(topic, target))
}

// Discover implements cutover.Mirror.
func (m *cutoverMirror) Discover(ctx context.Context) error {
	term, err := m.controller.Term()
	if err != nil {
		return err
	}
	return term.RefreshTopics(ctx)
}

// Topics implements cutover.Mirror.
func (m *cutoverMirror) Topics(ctx context.Context) (map[string]cutover.Topic, error) {
	term, err := m.controller.Term()
	if err != nil {
		return nil, err
	}
	discovered := term.Discovered()
	counts := map[string]int32{}
	for name, topic := range term.State().Topics {
		counts[name] = topic.Partitions
	}
	if !discovered { // without the source, the assignment may lack topics that have checkpoints
		stored, err := m.controller.deps.Store.Inventory(ctx)
		if err != nil {
			return nil, fmt.Errorf("list the checkpoints: %w", err)
		}
		for _, p := range stored.Partitions {
			if term.WouldMirror(p.Topic) {
				counts[p.Topic] = max(counts[p.Topic], p.Partition+1)
			}
		}
	}
	reports := m.controller.workers.last.Load()
	topics := make(map[string]cutover.Topic, len(counts))
	for name, n := range counts {
		target := cmp.Or(reports.targetName(name), m.controller.targetName(name))
		topics[name] = cutover.Topic{Target: target, Partitions: n}
	}
	return topics, nil
}

// Unmirrored implements cutover.Mirror.
func (m *cutoverMirror) Unmirrored() []string {
	if term, err := m.controller.Term(); err == nil {
		return term.Unmirrored()
	}
	return nil
}

// Excluded implements cutover.Mirror.
func (m *cutoverMirror) Excluded(topic string) bool {
	term, err := m.controller.Term()
	return err != nil || term.State().Excluded[topic]
}

// Paused implements cutover.Mirror.
func (m *cutoverMirror) Paused() bool {
	term, err := m.controller.Term()
	return err == nil && term.State().Paused(route.AllTopics)
}

// Patterns implements cutover.Mirror.
func (m *cutoverMirror) Patterns() []string { return m.controller.topicKeys.Load().Include }

// Rebind implements cutover.Mirror.
func (m *cutoverMirror) Rebind(ctx context.Context) error { return m.controller.Rebind(ctx) }

// OnlyMarked implements cutover.Mirror.
func (m *cutoverMirror) OnlyMarked(ctx context.Context) (map[string]cutover.Topic, error) {
	topics := map[string]cutover.Topic{}
	term, err := m.controller.Term()
	if err != nil || len(term.OnlyInLineage()) == 0 {
		return topics, err
	}
	stored, err := m.controller.deps.Store.Inventory(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the checkpoints: %w", err)
	}
	// A failback would copy a partition without a checkpoint back in full. The count therefore ends before that partition.
	for _, p := range slices.SortedFunc(slices.Values(stored.Partitions), route.Partition.Compare) {
		if term.OnlyInLineage()[p.Topic] && p.Partition == topics[p.Topic].Partitions {
			topics[p.Topic] = cutover.Topic{Target: m.controller.targetName(p.Topic), Partitions: p.Partition + 1}
		}
	}
	return topics, nil
}

// poll queries the workers. A worker that does not respond is not an error, because the reports show that.
func (m *cutoverMirror) poll(ctx context.Context) (*controller.Term, error) {
	_ = m.controller.workers.poll(ctx)
	if ctx.Err() != nil {
		return nil, fmt.Errorf("query the workers: %w", ctx.Err())
	}
	return m.controller.Term()
}

// Status implements cutover.Mirror.
func (m *cutoverMirror) Status(ctx context.Context) (*status.Status, error) {
	if _, err := m.poll(ctx); err != nil {
		return nil, err
	}
	return m.controller.Status(), nil
}

// CommitCheckpoints implements cutover.Mirror.
func (m *cutoverMirror) CommitCheckpoints(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, workerTimeout)
	defer cancel()
	m.controller.workers.commitCheckpoints(ctx)
}

// Stop implements cutover.Mirror.
func (m *cutoverMirror) Stop(ctx context.Context, topics []string) error {
	term, err := m.controller.Term()
	if err != nil {
		return err
	}
	return term.StopTopics(ctx, topics)
}

// Stopped implements cutover.Mirror.
func (m *cutoverMirror) Stopped(ctx context.Context, topics []string) error {
	term, err := m.poll(ctx)
	if err != nil {
		return err
	}
	state := term.State()
	stopped := map[string]bool{}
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
		if r.failed { // the coordination backend removes the worker when its session expires
			return fmt.Errorf("worker %s does not respond, so it may still be writing", id)
		}
		if i := slices.IndexFunc(r.Partitions, func(p status.Partition) bool { return stopped[p.Topic] }); i >= 0 {
			return fmt.Errorf("worker %s has not stopped topic %s yet", id, r.Partitions[i].Topic)
		}
	}
	return nil
}

// Resume implements cutover.Mirror.
func (m *cutoverMirror) Resume(ctx context.Context, topics map[string]int32) error {
	term, err := m.controller.Term()
	if err != nil {
		return err
	}
	if err = m.controller.endPromotions(ctx, topics); err != nil {
		return fmt.Errorf("remove the promotions from the route's lineage records on the target: %w", err)
	}
	return term.ResumeTopics(ctx, topics)
}
