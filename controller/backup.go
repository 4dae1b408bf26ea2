package controller

import (
	"context"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/state/backup"
)

// newBackups connects package backup to a term.
func newBackups(t *Term) *backup.Service {
	return backup.New(backup.Deps{
		Features:            t.deps.Backup,
		Route:               t.deps.Route,
		Events:              t.deps.Events,
		Leader:              backupLeader{t},
		Cluster:             t.cluster,
		LostPromotionReason: reasonOnlyInLineage,
		Owners:              t.deps.Owners,
		Checkpoints:         t.deps.Checkpoints,
		Target:              t.deps.Target,
	})
}

// backupLeader gives backups and restores their access to the topics of a term.
type backupLeader struct{ term *Term }

// RequireRestored implements backup.Leader.
func (l backupLeader) RequireRestored(ctx context.Context) error {
	return l.term.requireRestored(ctx)
}

// SetRestored implements backup.Leader.
func (l backupLeader) SetRestored() {
	l.term.wake()
	l.term.discovery.restored.Store(true)
	if l.term.discovery.config.Load().First == 0 { // uReplicator's options can delay the first discovery
		backoff.Wake(l.term.discovery.wake)
	}
}

// Discovered implements backup.Leader.
func (l backupLeader) Discovered() bool {
	return l.term.Discovered()
}

// ExcludedByConfig implements backup.Leader.
func (l backupLeader) ExcludedByConfig(topic string) bool {
	exclusion := l.term.discovery.config.Load().Exclusion
	return exclusion != nil && exclusion(topic) != ""
}

// TargetName implements backup.Leader.
func (l backupLeader) TargetName(topic string) string {
	if targetName := l.term.discovery.config.Load().TargetName; targetName != nil {
		return targetName(topic)
	}
	return ""
}

// Promoted implements backup.Leader.
func (l backupLeader) Promoted(ctx context.Context, topics []string) (map[string]bool, error) {
	return l.term.promoted(ctx, topics)
}

// StopLostPromotions implements backup.Leader.
func (l backupLeader) StopLostPromotions(ctx context.Context) error {
	return l.term.checkLineage(ctx)
}

// SkipReason implements backup.Leader.
func (l backupLeader) SkipReason(topic, origin string, promoted bool) string {
	switch {
	case promoted:
		return ReasonPromoted
	case l.term.lineage.onlyInLineage(topic):
		return reasonOnlyInLineage
	}
	return l.term.discovery.config.Load().stopReason(topic, origin)
}

// StopTopics implements backup.Leader.
func (l backupLeader) StopTopics(ctx context.Context, promoted bool, topics []string) error {
	return l.term.stopTopics(ctx, promoted, topics)
}

// Change implements backup.Leader.
func (l backupLeader) Change(ctx context.Context, do func(*coordination.State) error) error {
	return l.term.change(ctx, do)
}

// Place implements backup.Leader.
func (l backupLeader) Place(current *coordination.State, topic coordination.Topic) coordination.Topic {
	return l.term.place(current, []coordination.Topic{topic})[0]
}
