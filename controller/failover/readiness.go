package failover

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/controller/metasync"
)

// Readiness describes what a failover of the topics that match the patterns would leave behind. It changes nothing. It
// returns *control.InvalidError for a pattern that is invalid or matches no topic.
func (m *Manager) Readiness(ctx context.Context, patterns []string) (Readiness, error) {
	t, err := m.leading(ctx)
	if err != nil {
		return Readiness{}, err
	}
	mirrored, err := t.deps.Mirror.Topics(ctx)
	if err != nil {
		return Readiness{}, err
	}
	promoted := t.state.Load().promoted
	names, err := match(patterns, slices.AppendSeq(slices.Collect(maps.Keys(mirrored)), maps.Keys(promoted)))
	if err != nil {
		return Readiness{}, err
	}
	topics := map[string]Topic{}
	for _, name := range names {
		if promoted[name] == nil {
			topics[name] = mirrored[name]
		}
	}
	var plan metasync.Plan
	var unmirrored []string
	var comparing sync.WaitGroup
	defer comparing.Wait()
	limited, cancel := context.WithTimeout(ctx, t.cfg.ReadTimeout)
	defer cancel()
	if t.deps.Configs != nil {
		comparing.Go(func() { plan = t.deps.Configs.Plan(limited) })
	}
	if len(patterns) == 0 {
		comparing.Go(func() { unmirrored, _ = t.deps.Mirror.Discover(limited) }) // an unreachable source is reported below
	}
	o, err := t.observe(ctx, topics, true)
	if err != nil {
		return Readiness{}, err
	}
	status, err := t.groupStatus()
	if err != nil {
		return Readiness{}, err
	}
	comparing.Wait()
	r := assess(o, status, &plan, unmirrored)
	r.At, r.PromotedTopics = time.Now().UTC(), len(names)-len(topics)
	return r, nil
}

// assess computes the readiness. status is nil if group sync is off. unmirrored describes the selected topics that are
// not mirrored.
func assess(o *observation, status *groupsync.Status, plan *metasync.Plan, unmirrored []string) Readiness {
	r := Readiness{SourceReachable: o.source.err == nil, GroupSync: status != nil, Groups: []Group{}, Totals: Totals{Topics: len(o.topics)}}
	f := &findings{}
	if len(o.topics) == 0 {
		f.add(rule{NotStarted, warns, false, "the route mirrors no topic", ""}, "", "")
	} else {
		f.checkSource(o, "")
		f.checkTarget(o)
		f.checkStandby(o)
		f.checkGroups(status, o, Failover)
	}
	for _, problem := range unmirrored {
		f.add(rule{NotStarted, warns, false, "a selected topic is not mirrored", ""}, "", problem)
	}
	if status != nil && r.SourceReachable && (status.Error != "" || status.Round.IsZero()) {
		f.add(rule{GroupNotSynced, warns, false, "group sync has not listed the consumer groups", ""}, "", status.Error)
	}
	parts := partitionsOf(o.promotions(&Plan{}))
	for i, p := range o.parts {
		s, known := o.status[p]
		if !s.Running && !s.Paused && !s.Halted { // the lag may still be 0, but it would grow without a limit
			f.add(rule{NotStarted, warns, false, "partitions are not being mirrored", ""}, p.String(), s.Reason)
		}
		if s.Running && s.Acked > parts[i].SourceOffset { // the stored checkpoint is a few seconds old
			parts[i].SourceOffset = s.Acked
			parts[i] = parts[i].withEnd(parts[i].SourceEnd)
		}
		if !known || s.RecoveryPointSeconds < 0 || r.RecoveryPointSeconds < 0 {
			r.RecoveryPointSeconds = -1
		} else {
			r.RecoveryPointSeconds = max(r.RecoveryPointSeconds, s.RecoveryPointSeconds)
		}
	}
	r.Totals.setPartitions(parts)
	r.RecoveryPointRecords = r.Totals.Missing
	if r.Totals.UnknownPartitions > 0 || !r.SourceReachable && len(parts) > 0 {
		r.RecoveryPointRecords = -1
	}
	groups := groupsOf(status, o.topics, r.SourceReachable)
	r.Totals.setGroups(groups)
	for _, g := range groups {
		g.Partitions = nil
		if g.State != string(groupsync.Exact) {
			r.Groups = append(r.Groups, g)
		}
	}
	r.Differences = f.checkConfigs(plan, o)
	r.Problems = f.list(warns, fails, false)
	r.Ready = len(r.Problems) == 0
	return r
}

// checkConfigs lists the differences in topic configs and ACLs. A difference is a problem unless a sync round or
// the cutover will remove it.
func (f *findings) checkConfigs(plan *metasync.Plan, o *observation) []Difference {
	for _, state := range []metasync.State{plan.Configs, plan.ACLs} {
		if state.Enabled && state.Error != "" && o.source.err == nil {
			f.add(rule{ConfigDiffers, warns, false, "topic configs or ACLs cannot be compared", ""}, "", state.Error)
		}
	}
	targets := map[string]bool{"": true} // an ACL has no topic
	for _, topic := range o.topics {
		targets[topic.Target] = true
	}
	enabled := map[metasync.Kind]bool{metasync.Configs: plan.Configs.Enabled, metasync.ACLs: plan.ACLs.Enabled}
	all := []Difference{}
	for i := range plan.Changes {
		c := &plan.Changes[i]
		if !targets[c.Topic] {
			continue
		}
		all = append(all, Difference{Kind: string(c.Kind), Status: string(c.Status), Description: c.String(), Reason: c.Reason})
		if c.Status == metasync.Blocked || c.Status == metasync.Skipped || !enabled[c.Kind] {
			f.add(rule{ConfigDiffers, warns, false, "topic configs or ACLs differ, and are not synced", "see `causeway sync plan`"}, c.String(), "")
		}
	}
	return all
}
