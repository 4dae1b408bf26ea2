package controlplane

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/mirrored"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/promotioncopy"
	"github.com/causeway-mirror/causeway/controller/reports"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/controller/topology"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// cutoverJob runs the cutovers of a direction.
type cutoverJob struct{ cutovers *cutover.Manager }

// Start implements controller.Job. Discovery, group sync and config sync can query the cutovers when it has returned.
func (j cutoverJob) Start(ctx context.Context, _ func(error)) func() {
	run := j.cutovers.Lead(ctx)
	return func() { _ = run(ctx) } // it returns only the error of ctx
}

// cutoverEffects tells the controller which topics the cutovers have stopped or added.
type cutoverEffects struct {
	store    offsets.DocumentStore
	cutovers *cutover.Manager // promoted also works if it is nil
}

// promoted implements controller.Deps.Promoted.
func (e cutoverEffects) promoted(ctx context.Context, topics []string) (map[string]bool, error) {
	states, err := topicstate.Read(ctx, e.store, topics)
	if err != nil {
		return nil, err
	}
	promoted := map[string]bool{}
	for _, name := range topics { // this direction may never have had such a topic
		if states[name].Stopped() || e.cutovers.OppositeHas(name) || e.cutovers.OppositeCopiesTo(name) {
			promoted[name] = true
		}
	}
	return promoted, nil
}

// failedBack implements backup.Features.FailedBack.
func (e cutoverEffects) failedBack(ctx context.Context) ([]string, error) {
	rules, err := e.cutovers.GroupRules(ctx)
	return slices.Collect(maps.Keys(rules.FailedBack)), err
}

// uncompactedOn returns backup.Store.Uncompacted.
func uncompactedOn(source *clients.Set) func(context.Context, []string) map[string]bool {
	return func(ctx context.Context, topics []string) map[string]bool {
		// A topic with an error is omitted.
		configs, _ := source.Admin.DescribeTopicConfigs(ctx, []string{"cleanup.policy"}, topics...)
		found := map[string]bool{}
		for name, values := range configs {
			found[name] = values["cleanup.policy"] == "delete"
		}
		return found
	}
}

// cutoverMirror implements observe.Mirror, cutover.Selection and cutover.Assignment.
type cutoverMirror struct {
	term     controller.CurrentTerm
	topics   *mirrored.Topics
	workers  *reports.Poller
	lineage  *promotioncopy.Lineage
	rebinder *topology.Rebinder
	permit   func(topic, target string) error
	status   func() *status.Status
}

// Permit implements cutover.Selection.
func (m *cutoverMirror) Permit(topic, target string) error {
	// Both checks run, so that the operator sees both reasons. Neither has a side effect.
	return errors.Join(m.topics.CheckMapping(topic, target), m.permit(topic, target))
}

// Discover implements observe.Mirror.
func (m *cutoverMirror) Discover(ctx context.Context) error {
	term, err := m.term()
	if err != nil {
		return err
	}
	return term.Discoverer.Refresh(ctx)
}

// Topics implements observe.Mirror.
func (m *cutoverMirror) Topics(ctx context.Context) (map[string]observe.Topic, error) {
	return m.topics.ForCutover(ctx)
}

// CopyOnly implements cutover.Selection.
func (m *cutoverMirror) CopyOnly() map[string]route.CopyOnly { return m.topics.CopyOnly() }

// CopyOnlyByConfig implements cutover.Selection.
func (m *cutoverMirror) CopyOnlyByConfig(topic string) route.CopyOnly {
	return m.topics.CopyOnlyByConfig(topic)
}

// IsCopyOnlyTarget implements cutover.Selection.
func (m *cutoverMirror) IsCopyOnlyTarget(target string) bool {
	return m.topics.IsCopyOnlyTarget(target)
}

// Excluded implements cutover.Selection.
func (m *cutoverMirror) Excluded(topic string) bool {
	term, err := m.term()
	return err != nil || term.State().Excluded[topic]
}

// Paused implements cutover.Assignment.
func (m *cutoverMirror) Paused() bool {
	term, err := m.term()
	return err == nil && term.State().Paused(route.AllTopics)
}

// Rebind implements cutover.Assignment.
func (m *cutoverMirror) Rebind(ctx context.Context) error { return m.rebinder.Rebind(ctx) }

// poll queries the workers. A worker that does not respond is not an error, because the reports show that.
func (m *cutoverMirror) poll(ctx context.Context) error {
	_ = m.workers.Refresh(ctx)
	if ctx.Err() != nil {
		return fmt.Errorf("query the workers: %w", ctx.Err())
	}
	_, err := m.term()
	return err
}

// Status implements observe.Mirror.
func (m *cutoverMirror) Status(ctx context.Context) (*status.Status, error) {
	if err := m.poll(ctx); err != nil {
		return nil, err
	}
	return m.status(), nil
}

// LastStatus implements observe.Mirror.
func (m *cutoverMirror) LastStatus() *status.Status { return m.status() }

// CommitCheckpoints implements observe.Mirror.
func (m *cutoverMirror) CommitCheckpoints(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, reports.RequestTimeout)
	defer cancel()
	m.workers.CommitCheckpoints(ctx)
}

// Stop implements cutover.Assignment.
func (m *cutoverMirror) Stop(ctx context.Context, topics []string) error {
	term, err := m.term()
	if err != nil {
		return err
	}
	return term.Promotions.StopTopics(ctx, topics)
}

// Stopped implements cutover.Assignment.
func (m *cutoverMirror) Stopped(ctx context.Context, topics []string) error {
	if err := m.poll(ctx); err != nil {
		return err
	}
	return m.topics.CheckStopped(topics)
}

// Resume implements cutover.Assignment.
func (m *cutoverMirror) Resume(ctx context.Context, topics map[string]int32) error {
	term, err := m.term()
	if err != nil {
		return err
	}
	if err = m.lineage.End(ctx, topics); err != nil {
		return fmt.Errorf("remove the promotions from the route's group __causeway.* on the target: %w", err)
	}
	return term.Promotions.ResumeTopics(ctx, topics)
}

// LostPromotions implements cutover.Selection.
func (m *cutoverMirror) LostPromotions(ctx context.Context) (map[string]observe.Topic, error) {
	return m.topics.LostPromotions(ctx)
}
