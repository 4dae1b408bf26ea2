package controller

import (
	"context"
	"sync/atomic"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/state/backup"
)

// newBackups connects package backup to a term.
func newBackups(ctrl *Controller, term *Term) *backup.Service {
	leader := &backupLeader{
		config:        &ctrl.discovery,
		promoted:      ctrl.deps.Promoted,
		schedule:      term.schedule,
		writer:        term.writer,
		planner:       term.planner,
		assigner:      term.assigner,
		restore:       term.restore,
		guard:         term.Promotions,
		selection:     term.Selection,
		wakeDiscovery: term.wakeDiscovery,
	}

	return backup.New(backup.Deps{
		Features:            ctrl.deps.Backup,
		Route:               ctrl.deps.Route,
		Events:              ctrl.deps.Events,
		Leader:              leader,
		Cluster:             term.cluster,
		LostPromotionReason: term.Promotions.reasonOnlyInLineage(),
		Owners:              ctrl.deps.Owners,
		Checkpoints:         ctrl.deps.Checkpoints,
		Target:              ctrl.deps.Target,
	})
}

// backupLeader gives backups and restores their access to the topics of a term.
type backupLeader struct {
	config        *atomic.Pointer[Discovery]
	promoted      promotedLookup
	schedule      *schedule
	writer        *writer
	planner       *planner
	assigner      *assigner
	restore       *restoreGate
	guard         *PromotionGuard
	selection     *Selection
	wakeDiscovery chan struct{}
}

// RequireRestored implements backup.Leader.
func (l *backupLeader) RequireRestored(ctx context.Context) error {
	return l.restore.requireRestored(ctx)
}

// SetRestored implements backup.Leader.
func (l *backupLeader) SetRestored() {
	l.schedule.wake()
	l.restore.open()
	if l.config.Load().First == 0 { // uReplicator's options can delay the first discovery
		backoff.Wake(l.wakeDiscovery)
	}
}

// Discovered implements backup.Leader.
func (l *backupLeader) Discovered() bool {
	return l.selection.Discovered()
}

// ExcludedByConfig implements backup.Leader.
func (l *backupLeader) ExcludedByConfig(topic string) bool {
	exclusion := l.config.Load().Exclusion
	return exclusion != nil && exclusion(topic) != ""
}

// TargetName implements backup.Leader.
func (l *backupLeader) TargetName(topic string) string {
	if targetName := l.config.Load().TargetName; targetName != nil {
		return targetName(topic)
	}
	return ""
}

// Promoted implements backup.Leader.
func (l *backupLeader) Promoted(ctx context.Context, topics []string) (map[string]bool, error) {
	return l.promoted.among(ctx, topics)
}

// StopLostPromotions implements backup.Leader.
func (l *backupLeader) StopLostPromotions(ctx context.Context) error {
	return l.guard.checkLineage(ctx)
}

// SkipReason implements backup.Leader.
func (l *backupLeader) SkipReason(topic, origin string, promoted bool) string {
	switch {
	case promoted:
		return l.guard.reasonPromoted()
	case l.guard.onlyInLineage(topic):
		return l.guard.reasonOnlyInLineage()
	}
	return l.config.Load().stopReason(topic, origin)
}

// StopTopics implements backup.Leader.
func (l *backupLeader) StopTopics(ctx context.Context, promoted bool, topics []string) error {
	return l.assigner.stop(ctx, promoted, topics)
}

// Change implements backup.Leader.
func (l *backupLeader) Change(ctx context.Context, do func(*coordination.State) error) error {
	return l.writer.change(ctx, do)
}

// Place implements backup.Leader.
func (l *backupLeader) Place(current *coordination.State, topic coordination.Topic) coordination.Topic {
	return l.planner.place(current, []coordination.Topic{topic})[0]
}
