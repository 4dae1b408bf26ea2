package controlplane

import (
	"context"
	"errors"

	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/controller/mirrored"
	"github.com/causeway-mirror/causeway/controller/reports"
	"github.com/causeway-mirror/causeway/controller/translate"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// groupSyncMirror implements groupsync.Mirror.
type groupSyncMirror struct {
	// Store must be the store itself. The wrapper of reports.Poller.WithAcked changes a checkpoint's source offset but
	// not its target offset.
	Store

	topics     *mirrored.Topics
	workers    *reports.Poller
	translator *translate.Translator
}

// Topics implements groupsync.Mirror.
func (m groupSyncMirror) Topics(names []string, stopped map[string]bool) map[string]groupsync.Topic {
	return m.topics.ForGroupSync(names, stopped)
}

// Selected implements groupsync.Mirror.
func (m groupSyncMirror) Selected(names []string) map[string]string {
	return m.topics.Selected(names)
}

// Copied implements groupsync.Mirror.
func (m groupSyncMirror) Copied() map[string]groupsync.Topic {
	return m.topics.CopiedByName()
}

// View implements groupsync.Mirror.
func (m groupSyncMirror) View(ctx context.Context, parts []route.Partition) (map[route.Partition]*offsets.Checkpoint, error) {
	return offsets.View(ctx, m.Store, parts)
}

// Started implements groupsync.Mirror.
func (m groupSyncMirror) Started(ctx context.Context) []route.Partition {
	stored, _ := m.Inventory(ctx) // Load reports a store that cannot be read
	return stored.Partitions
}

// CommitCheckpoints implements groupsync.Mirror.
func (m groupSyncMirror) CommitCheckpoints(ctx context.Context) {
	m.workers.CommitCheckpoints(ctx)
}

// Refine implements groupsync.Mirror.
func (m groupSyncMirror) Refine(ctx context.Context, p route.Partition, offset route.Offset) (route.Offset, error) {
	t, err := m.translator.Translate(ctx, p, offset)
	switch {
	case err != nil:
		return route.NoOffset, err
	case t.TargetOffset < 0: // the partition may be starting
		return route.NoOffset, errors.New(t.Reason)
	case !t.Exact:
		return route.NoOffset, nil
	}
	return route.Offset(t.TargetOffset), nil
}
