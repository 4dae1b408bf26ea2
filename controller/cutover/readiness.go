package cutover

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Readiness describes what a failover of the topics that match the patterns would leave behind. It changes nothing, apart
// from running discovery and the inventory early, so that the verdict is current. It returns
// *route.InvalidError for a pattern that is invalid or matches no topic.
func (m *Manager) Readiness(ctx context.Context, patterns []string) (Readiness, error) {
	t, err := m.leading(ctx)
	if err != nil {
		return Readiness{}, err
	}
	selected, err := t.selectBy(ctx, patterns, Promote)
	if err != nil {
		return Readiness{}, err
	}
	topics := map[string]Topic{}
	for _, name := range selected.names {
		if selected.state.promoted[name] == nil {
			topics[name] = selected.mirrored[name]
		}
	}
	r := Readiness{PromotedTopics: len(selected.names) - len(topics), Totals: Totals{Topics: len(topics)}}
	var checks sync.WaitGroup
	defer checks.Wait()
	limited, cancel := context.WithTimeout(ctx, t.cfg.ReadTimeout)
	defer cancel()
	checks.Go(func() { _ = t.discover(ctx) })
	checks.Go(func() { t.checkTargetID(ctx) })
	checks.Go(func() { t.checkClientBlockers(limited) })
	if t.deps.Inventory != nil && len(topics) > 0 {
		checks.Go(func() {
			_ = t.deps.Inventory.Refresh(limited) // the verdict reports a failure
			r.InventoryReadAt = t.deps.Inventory.ReadAt().UTC()
		})
	}
	if t.deps.Configs != nil && len(topics) > 0 {
		checks.Go(func() { r.Differences = differences(t.deps.Configs.Plan(limited), topics) })
	}
	o, err := t.observe(ctx, topics, len(topics) > 0)
	if err != nil {
		return Readiness{}, err
	}
	var synced *groupsync.Status
	if t.deps.Groups != nil {
		if synced, err = t.deps.Groups.Status(); err != nil {
			return Readiness{}, err
		}
	}
	checks.Wait()
	verdict, err := t.deps.Mirror.Status(ctx)
	if err != nil {
		return Readiness{}, err
	}
	r.At = time.Now().UTC()
	r.setVerdict(&verdict.Route)
	r.setForecast(o, synced)
	return r, nil
}

func (r *Readiness) setVerdict(verdict *status.Route) {
	r.Failover = verdict.Failover
	r.Ready = verdict.Failover == status.Ready
	r.FailoverPossible = verdict.FailoverPossible
	r.Problems = slices.DeleteFunc(slices.Clone(verdict.Conditions), func(c status.Condition) bool { return c.Code.Entry().Failover == "" })
}

// setForecast sets what a failover of the observed topics would leave behind. synced is nil if group sync is off.
func (r *Readiness) setForecast(o *observation, synced *groupsync.Status) {
	promoted := o.promotions(&Plan{})
	reported := make([]status.Partition, len(o.parts))
	for i, p := range o.parts {
		reported[i] = *o.reported(p)
		if o.targetLost(p) {
			reported[i].RecoveryPointSeconds = -1
		}
		if c := &promoted[p.Topic].Partitions[p.Partition]; sending(&reported[i]) { // the stored checkpoint is a few seconds old
			c.Source = max(c.Source, reported[i].Acked)
		}
	}
	r.Totals.setPartitions(partitionsOf(promoted))
	r.RecoveryPointRecords = r.Totals.Missing
	r.RecoveryPointSeconds = status.Sum(reported).RecoveryPointSeconds
	r.SourceReachable = o.source.Err == nil || o.status.SourceReachedBy != ""
	r.GroupSync = synced != nil
	r.Groups = []Group{}
	var forecast Report
	forecast.addGroups(groupsIn(synced, o.selects, o.source.Err == nil))
	r.Totals.setGroups(forecast.Groups)
	for _, g := range forecast.Groups {
		g.Partitions = nil
		if g.State != string(groupsync.Exact) {
			r.Groups = append(r.Groups, g)
		}
	}
}

// differences lists the changes of a sync plan that concern the topics. It returns nil if the plan is incomplete.
func differences(plan metasync.Plan, topics map[string]Topic) []Difference {
	if plan.Configs.Error != "" || plan.ACLs.Enabled && plan.ACLs.Error != "" {
		return nil
	}
	targets := map[string]bool{"": true} // an ACL has no topic
	for _, topic := range topics {
		targets[topic.Target] = true
	}
	all := []Difference{}
	for i := range plan.Changes {
		c := plan.Changes[i]
		// The plan of a disabled sync is only a preview, and no cutover applies it.
		if c.Kind == metasync.ACLs && !plan.ACLs.Enabled || c.Kind == metasync.Configs && !plan.Configs.Enabled {
			c.Status = metasync.Skipped
			c.Reason = "route.sync." + string(c.Kind) + ".enabled is false"
		}
		if targets[c.Topic] && !c.DirectionTag {
			all = append(all, differenceOf(&c))
		}
	}
	return all
}
