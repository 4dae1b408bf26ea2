package topics

import (
	"context"
	"fmt"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/events"
)

// addPartitions increases the partition count of a target topic. Several workers may send the same request at once, and
// only the worker whose request has added the partitions reports them.
func (m *Manager) addPartitions(ctx context.Context, topic handler.Topic, have, want int32) error {
	added, err := m.deps.TargetAdmin.CreatePartitions(ctx, topic.Target, want)
	if added || err != nil && !rejected(err) { // the broker may still apply a request that has timed out
		m.mu.Lock()
		m.unconfirmed[topic.Target] = have
		m.mu.Unlock()
	}
	if err != nil {
		m.deps.Log.Warn("failed to add partitions to the target topic",
			"topic", topic.Target, "partitions", want, "error", err)
		return err
	}

	m.confirmGrowth(ctx, topic, want)
	return nil
}

// confirmGrowth stores an event if a request of this worker has increased the partition count of a target topic.
func (m *Manager) confirmGrowth(ctx context.Context, topic handler.Topic, count int32) {
	m.mu.Lock()
	before, requested := m.unconfirmed[topic.Target]
	grown := requested && count > before
	if grown {
		delete(m.unconfirmed, topic.Target)
	}
	m.mu.Unlock()

	if !grown {
		return
	}

	m.deps.Events.EmitStored(events.Event{
		Type:     events.PartitionsAdded,
		Severity: events.Warning,
		Topic:    topic.Source,
		Message:  fmt.Sprintf("target topic %s was expanded from %d to %d partitions", topic.Target, before, count),
		Reason:   "the source topic has more partitions; other producers of the target topic now map keys differently",
	})

	// Flush now, because an idle topic has no checkpoint commit that would store the event.
	ctx, cancel := context.WithTimeout(ctx, m.cfg.RequestTimeout)
	defer cancel()
	if err := m.deps.Events.Flush(ctx); err != nil {
		m.deps.Log.Warn("failed to store events; retrying with the next commit", "error", err)
	}
}
