package cutover

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Readiness describes what a failover would leave behind if the source were lost now.
type Readiness struct {
	// The fields up to Problems are copied from status.Route. They always cover the whole route.
	Failover         status.Readiness `json:"failover"`
	Ready            bool             `json:"ready"` // Failover is status.Ready
	FailoverPossible bool             `json:"failover_possible"`
	FailoverBlockers []status.Code    `json:"failover_blockers"`
	// Problems lists the conditions that limit Failover. Lag alone is not a problem.
	Problems []status.Condition `json:"problems"`

	At              time.Time `json:"at"`
	SourceReachable bool      `json:"source_reachable"`
	// InventoryReadAt is when the inventory was last read. It is zero if this leader has never read it.
	InventoryReadAt time.Time `json:"inventory_read_at,omitzero"`
	// RecoveryPoints is like Report.RecoveryPoints.
	RecoveryPoints map[string]time.Time `json:"recovery_points,omitempty"`

	Totals         Totals `json:"totals"` // of the topics that are not promoted
	PromotedTopics int    `json:"promoted_topics"`
	GroupSync      bool   `json:"group_sync"` // whether group sync is on
	// Groups lists the groups that would not resume exactly, without their partitions.
	Groups []Group `json:"groups"`
	// Differences lists the topic configs and ACLs that differ. It is nil if they could not be compared.
	Differences []Difference `json:"differences"`

	Summary *status.Summary `json:"summary,omitempty"` // set by the API
}

// readiness implements Manager.Readiness.
func readiness(ctx context.Context, current *leader, patterns []string) (Readiness, error) {
	selected, err := current.steps.selector.matchTopics(ctx, patterns, selector{Mirrored: true})
	if err != nil {
		return Readiness{}, err
	}
	topics := map[string]observe.Topic{}
	for _, name := range selected.names {
		if selected.both.own.Promoted[name] == nil {
			topics[name] = selected.mirrored[name]
		}
	}
	result := Readiness{PromotedTopics: len(selected.names) - len(topics), Totals: Totals{Topics: len(topics)}}

	var checks sync.WaitGroup
	defer checks.Wait()
	limited, cancel := context.WithTimeout(ctx, current.cfg.ReadTimeout)
	defer cancel()
	checks.Go(func() { _ = current.observer.Discover(ctx) })
	checks.Go(func() { current.registry.AwaitSurvey(limited) })
	if current.inventory != nil && len(topics) > 0 {
		checks.Go(func() {
			_ = current.inventory.Refresh(limited) // the verdict reports a failure
			result.InventoryReadAt = current.inventory.ReadAt().UTC()
		})
	}
	if current.configs != nil && len(topics) > 0 {
		checks.Go(func() { result.Differences = differences(current.configs.Plan(limited), topics) })
	}

	source := &sourceBudget{remaining: current.cfg.ReadTimeout} // it runs at the same time as that of the checks
	clusters := source.limit
	if len(topics) == 0 {
		clusters = observe.TargetOnly
	}
	observed, err := current.observer.All(ctx, topics, clusters)
	if err != nil {
		return Readiness{}, err
	}
	current.comparer.Record(current.observer.WithFillers(ctx, observed))
	var synced *groupsync.Status
	if current.groups.enabled() {
		if synced, err = current.groups.Status(); err != nil {
			return Readiness{}, err
		}
	}

	checks.Wait()
	mirrored, err := current.observer.Topics(ctx)
	if err != nil {
		return Readiness{}, err
	}
	// The verdict also covers the other topics, and those that were just discovered.
	if len(mirrored) > len(topics) && !source.usedUp() {
		current.comparer.Refresh(ctx)
	}
	verdict, err := current.mirror.Status(ctx)
	if err != nil {
		return Readiness{}, err
	}
	result.At = time.Now().UTC()
	result.setVerdict(&verdict.Route)
	result.setForecast(observed, synced)
	if len(patterns) == 0 {
		result.Totals.RecoveryPoint = status.Earliest(result.Totals.RecoveryPoint, verdict.AllTopicsUntil())
	}
	return result, nil
}

// failoverConflicts returns the running plans because of which start would refuse a failover of all topics.
func failoverConflicts(both directions) finding.Set {
	if len(both.own.plans.Running()) == 0 {
		return nil
	}
	names := slices.AppendSeq(slices.Collect(maps.Keys(both.own.mirrored)), maps.Keys(both.own.Promoted))
	chosen := &selected{names: names, mirrored: both.own.mirrored, both: both}
	req := &Request{Kind: Failover}
	by := outlines.failover().Select
	chosen.classify(by)
	if chosen.repeated(req, by) != nil {
		return nil
	}
	_, conflicts := chosen.overlapping(req, by)
	return conflicts
}

func (r *Readiness) setVerdict(verdict *status.Route) {
	r.Failover = verdict.Failover
	r.Ready = verdict.Failover == status.Ready
	r.FailoverPossible = verdict.FailoverPossible
	r.FailoverBlockers = verdict.FailoverBlockers
	r.Problems = slices.DeleteFunc(slices.Clone(verdict.Conditions), func(c status.Condition) bool {
		return c.Failover == ""
	})
}

// setForecast sets what a failover of the observed topics would leave behind. synced is nil if group sync is off.
func (r *Readiness) setForecast(observed *observe.Observation, synced *groupsync.Status) {
	promoted := observed.IfPromoted()
	for _, p := range observed.Partitions {
		if reported := observed.Reported(p); observe.Sending(reported) { // the stored checkpoint is a few seconds old
			cut := &promoted[p.Topic].Partitions[p.Partition]
			cut.Source = max(cut.Source, reported.Acked)
		}
	}
	r.Totals.setPartitions(withDifferences(partitionsOf(promoted), observed))
	for i := range r.Problems {
		r.Totals.noteFinding(r.Problems[i].Code)
	}
	var forecast Report
	forecast.setRecoveryPoints(promoted)
	r.RecoveryPoints = forecast.RecoveryPoints
	r.Totals.RecoveryPoint = forecast.recoveryPointOf(observed.Topics)
	r.SourceReachable = observed.SourceResponds()

	r.GroupSync = synced != nil
	r.Groups = []Group{}
	forecast.addGroups(observe.GroupsIn(synced, observed.Selects))
	r.Totals.setGroups(forecast.Groups)
	for _, g := range forecast.Groups {
		g.Partitions = nil
		if g.State != string(groupsync.Exact) {
			r.Groups = append(r.Groups, g)
		}
	}
}

// differences lists the changes of a sync plan that concern the topics. It returns nil if the plan is incomplete.
func differences(planned metasync.Plan, topics map[string]observe.Topic) []Difference {
	if planned.Configs.Error != "" || planned.ACLs.Enabled && planned.ACLs.Error != "" {
		return nil
	}
	targets := map[string]bool{"": true} // an ACL has no topic
	for _, topic := range topics {
		targets[topic.Target] = true
	}
	all := []Difference{}
	for i := range planned.Changes {
		c := planned.Changes[i]
		// The plan of a disabled sync is only a preview, and no cutover applies it.
		if c.Kind == metasync.ACLs && !planned.ACLs.Enabled || c.Kind == metasync.Configs && !planned.Configs.Enabled {
			c.Status = metasync.Skipped
			c.Reason = "route.sync." + string(c.Kind) + ".enabled is false"
		}
		if targets[c.Topic] && !c.DirectionTag {
			all = append(all, differenceOf(&c))
		}
	}
	return all
}
