package controlplane

import (
	"context"
	"errors"
	"fmt"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/keys"
	"github.com/causeway-mirror/causeway/controller/mirrored"
	"github.com/causeway-mirror/causeway/controller/reports"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// keysMirror implements keys.Mirror.
type keysMirror struct {
	id      route.ID
	deps    *Deps
	topics  *mirrored.Topics
	workers *reports.Poller
}

// Topics implements keys.Mirror.
func (m keysMirror) Topics() map[string]keys.Topic {
	topics := map[string]keys.Topic{}
	for _, topic := range m.topics.Standbys() {
		topics[topic.Source] = keys.Topic{Target: topic.Target, Partitions: topic.Partitions}
	}
	return topics
}

// Filters implements keys.Mirror.
func (m keysMirror) Filters(topic, target string) (own, opposite keys.Filter) {
	forward, running := m.deps.Routes.Controller(route.ID{Name: m.id.Name, Direction: route.Forward})
	if running && m.id.Direction == route.Reverse {
		opposite = mappingOf(forward.deps.Handler, target).Records
	}
	return mappingOf(m.deps.Handler, topic).Records, opposite
}

// CommitCheckpoints implements keys.Mirror.
func (m keysMirror) CommitCheckpoints(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, reports.RequestTimeout)
	defer cancel()
	m.workers.CommitCheckpoints(ctx)
}

// Checkpoints implements keys.Mirror.
func (m keysMirror) Checkpoints(
	ctx context.Context, parts []route.Partition,
) (map[route.Partition]offsets.Checkpoint, error) {
	checkpoints, unreadable := boundary.LoadEach(ctx, m.deps.Store, parts)
	for _, err := range unreadable {
		if !errors.Is(err, offsets.ErrCorrupt) {
			return nil, fmt.Errorf("read the checkpoints: %w", err)
		}
	}
	return checkpoints, nil
}
