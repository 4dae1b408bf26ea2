package connector

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/connector/recovery"
	"github.com/causeway-mirror/causeway/connector/topics"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/mirror"
)

// targetMonitor detects target topics that have changed or lost records, and restarts the affected partitions.
type targetMonitor struct {
	on             mirror.Policies
	table          *partitionTable
	drainer        *drainer
	source, target *wire.Client
	handler        *handler.Handler
	topics         *topics.Manager
	loss           recovery.LossChecker
}

// run calls checkTargets for each value of due, until ctx ends.
func (m *targetMonitor) run(ctx context.Context, due <-chan admin.Moment) {
	for {
		select {
		case since := <-due:
			m.checkTargets(admin.ConfigsSince(ctx, since))
		case <-ctx.Done():
			return
		}
	}
}

// checkTargets detects external changes to target topics, most of which are not visible in Produce responses.
func (m *targetMonitor) checkTargets(ctx context.Context) {
	byTarget := map[string][]*partition{}
	m.table.mu.Lock()
	for _, p := range m.table.parts {
		if p.target.Topic != "" {
			byTarget[p.target.Topic] = append(byTarget[p.target.Topic], p)
		}
	}
	m.table.mu.Unlock()
	for names := range slices.Chunk(slices.Sorted(maps.Keys(byTarget)), topics.MaxPerRequest) {
		target, err := m.checkTargetChanges(ctx, names, byTarget)
		if err != nil {
			return // the status reports an unreachable target
		}
		m.checkTargetLoss(ctx, target, byTarget) // this check runs last, because it waits for every partition leader
	}
}

// checkTargetChanges reports changed target topics, and restarts the partitions whose settings are now out of date.
func (m *targetMonitor) checkTargetChanges(
	ctx context.Context, names []string, byTarget map[string][]*partition,
) (*wire.Metadata, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	target, err := m.target.Metadata(ctx, names...)
	if err != nil {
		return nil, err
	}
	configs := m.topics.WatchedConfigs(ctx, names) // configs that cannot be read count as unchanged
	for _, name := range names {
		// A missing topic is handled by checkTargetLoss.
		if now := topics.NewSnapshot(target.Topics[name], configs[name]); now.Partitions > 0 {
			sources := topicsOf(slices.Values(sourcesOf(byTarget[name])))
			m.restartOutdated(ctx, byTarget[name], sources, now)
			m.topics.ReportChanges(ctx, name, sources, now)
		}
	}
	return target, nil
}

// topicsOf returns the sorted topics of partitions.
func topicsOf(parts iter.Seq[route.Partition]) []string {
	names := map[string]bool{}
	for p := range parts {
		names[p.Topic] = true
	}
	return slices.Sorted(maps.Keys(names))
}

// restartOutdated restarts the partitions that use outdated settings for the given target topic. It skips a partition
// if the restart would fail.
func (m *targetMonitor) restartOutdated(ctx context.Context, parts []*partition, sources []string, now topics.Snapshot) {
	m.table.mu.Lock()
	some := slices.ContainsFunc(parts, func(p *partition) bool { return m.outdatedLocked(p, now) })
	m.table.mu.Unlock()
	if !some {
		return
	}
	source, err := m.source.Metadata(ctx, sources...)
	if err != nil {
		return // the restart would fail too; the next check tries again
	}
	m.table.mu.Lock()
	defer m.table.mu.Unlock()
	for _, p := range parts {
		// Skip the restart in two cases. If the source topic was deleted or has more partitions than the target, a
		// restart would halt the partition. If the source topic was recreated, a restart would set aside the spill
		// files, which still have undelivered records of the old topic.
		t := source.Topics[p.source.Topic]
		_, err := m.handler.Align(p.source.Topic, int32(len(t.Partitions)), now.Partitions)
		if err == nil && !p.sourceID.Differs(t.ID) && m.outdatedLocked(p, now) {
			m.drainer.drainLocked(ctx, p)
		}
	}
}

// outdatedLocked reports whether a partition's target topic has changed, so that the partition's settings are out of
// date. It returns false for a halted partition, because a config change must not end a halt that needs an operator's
// decision.
func (m *targetMonitor) outdatedLocked(p *partition, now topics.Snapshot) bool {
	was := p.planned
	if m.table.suspended || p.state != running || was.ID.Differs(now.ID) || p.lane.Halted() {
		return false
	}
	if now.Partitions > was.Partitions && p.source.Partition%now.Partitions != p.target.Partition {
		// Move to the new target partition only if no other owner can have sent records after the checkpoint. Such
		// records would end up in both the old and the new target partition.
		return p.lane.InSyncWithTarget()
	}
	return now.Configs != nil && (now.KeepsTimestamps() != was.KeepsTimestamps() || now.BatchLimit() != was.BatchLimit())
}

// checkTargetLoss finds the partitions whose target topic was deleted, recreated or truncated.
//
// A partition whose target has a different topic ID is restarted, which applies the target_lost policy immediately. A
// missing topic or a short log can also be caused by a broker with stale metadata. In those two cases the worker checks
// again which records the target has, to find out whether records were really lost.
func (m *targetMonitor) checkTargetLoss(ctx context.Context, target *wire.Metadata, byTarget map[string][]*partition) {
	count := 0
	for name := range target.Topics {
		count += len(byTarget[name])
	}
	positions := make([]recovery.AckedPosition, 0, count)
	checked := make(map[route.Partition]*partition, count)
	m.table.mu.Lock()
	for name := range target.Topics {
		for _, p := range byTarget[name] {
			if p.state == running && !m.table.suspended {
				checked[p.source] = p
				positions = append(positions, p.position())
			}
		}
	}
	m.table.mu.Unlock()

	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for position, err := range m.loss.Compare(ctx, target, positions) {
		p := checked[position.Source]
		grewWhileIdle := m.grewWhileIdle(p, position)
		m.recordTargetCheck(p, position, err)
		if errors.Is(err, recovery.ErrTargetRecreated) {
			m.table.mu.Lock()
			m.drainer.drainLocked(ctx, p)
			m.table.mu.Unlock()
		} else if errors.Is(err, recovery.ErrTargetLost) || grewWhileIdle {
			p.lane.RecheckTarget()
		}
	}
}

// grewWhileIdle reports whether the target of an idle partition has grown. It does so once for each acknowledged
// position. A second deployment that resumes after the target's last record takes over the producer ID, so its batches
// look like the route's own. Only the producer epoch on the target shows the difference.
func (m *targetMonitor) grewWhileIdle(p *partition, at recovery.AckedPosition) bool {
	m.table.mu.Lock()
	defer m.table.mu.Unlock()
	idle := at.TargetEnd > 0 && p.targetCheck.targetEnd == at.TargetEnd
	if !idle || at.LogEnd <= at.TargetEnd || p.idleGrowthAt == at.TargetEnd {
		return false
	}
	p.idleGrowthAt = at.TargetEnd
	return true
}

// confirmNoLoss runs the periodic check for data loss now, for the given source partitions, and returns the first
// error. It omits partitions whose target partition is empty.
func (m *targetMonitor) confirmNoLoss(ctx context.Context, sources []route.Partition) error {
	var positions []recovery.AckedPosition
	checked := map[route.Partition]*partition{}
	targets := map[string]bool{}
	m.table.mu.Lock()
	for _, source := range sources {
		if p := m.table.parts[source]; p != nil && p.lane != nil {
			checked[source] = p
			positions = append(positions, p.position())
		}
	}
	m.table.mu.Unlock()

	positions = slices.DeleteFunc(positions, func(p recovery.AckedPosition) bool { return p.TargetEnd <= 0 })
	if len(positions) == 0 {
		return nil
	}
	for i := range positions {
		targets[positions[i].Target.Topic] = true
	}

	target, err := m.target.Metadata(ctx, slices.Collect(maps.Keys(targets))...)
	if err != nil {
		return fmt.Errorf("target: %w", err)
	}
	for position, err := range m.loss.Compare(ctx, target, positions) {
		m.recordTargetCheck(checked[position.Source], position, err)
		if err != nil {
			return err
		}
	}
	return nil
}

// targetCheck is the latest result of the check for data loss. It holds only until the target acknowledges another batch.
type targetCheck struct {
	targetEnd route.Offset
	code      status.Code // empty if there is no problem, or if the lane reports it
	message   string
}

// recordTargetCheck keeps a result of the check for data loss, so that the status agrees with WaitCaughtUp.
func (m *targetMonitor) recordTargetCheck(p *partition, at recovery.AckedPosition, err error) {
	result := targetCheck{targetEnd: at.TargetEnd}
	switch {
	case errclass.Of(err) == errclass.Authorization: // an idle partition sends no other request that would show this
		result.code = status.TargetFailing
		result.message = err.Error()
	case err != nil:
		return // an outage has its own condition, and does not show that an earlier problem has ended
	}
	m.table.mu.Lock()
	defer m.table.mu.Unlock()
	p.targetCheck = result
}

// checkSizeLimits handles the partitions whose target has rejected a batch as too large. If the topic's limit has
// changed, a restart splits batches to the new limit. Otherwise a single record is too large, and max.message.bytes is
// raised if the route's policy allows that.
func (m *targetMonitor) checkSizeLimits(ctx context.Context) {
	byTarget := map[string][]*partition{}
	m.table.mu.Lock()
	for _, p := range m.table.activeLocked() {
		if _, _, rejected := p.lane.RejectedForSize(); rejected {
			byTarget[p.target.Topic] = append(byTarget[p.target.Topic], p)
		}
	}
	m.table.mu.Unlock()

	if len(byTarget) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for target, configs := range m.topics.WatchedConfigs(ctx, slices.Sorted(maps.Keys(byTarget))) {
		now := topics.Snapshot{Configs: configs}
		largest := 0
		source := route.Partition{}
		m.table.mu.Lock()
		for _, p := range byTarget[target] {
			switch limit, size, rejected := p.lane.RejectedForSize(); {
			case !rejected || p.state != running:
			case now.BatchLimit() > 0 && now.BatchLimit() != limit:
				m.drainer.drainLocked(ctx, p)
			case size > largest:
				largest = size
				source = p.source
			}
		}
		m.table.mu.Unlock()
		if m.on.Oversized == mirror.Raise { // after the limit is raised, the next periodic check restarts the partitions
			m.topics.RaiseLimit(ctx, target, now, source, largest)
		}
	}
}
