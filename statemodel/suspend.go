package statemodel

import (
	"time"

	"github.com/causeway-mirror/causeway/internal/events"
)

// Suspend stops all partitions from mirroring. It is called when the coordinator is not responding, because the
// partitions may soon be assigned to another worker. It does not change their states and does not block.
func (m *Model) Suspend() {
	m.mu.Lock()
	first := m.suspended.IsZero()
	if first {
		m.suspended = m.deps.Now()
	}
	m.mu.Unlock()
	if !first {
		return
	}
	m.deps.Partitions.Suspend() // suspend first, because that is more urgent than publishing the event
	m.deps.Events.Emit(events.Event{
		Type: events.LeaseLost, Severity: events.Warning,
		Message: "the coordinator is not responding; partitions are suspended until their ownership is confirmed",
	})
}

// Resume undoes Suspend. The caller must have verified that the partitions are still assigned to this worker.
func (m *Model) Resume() {
	m.mu.Lock()
	since := m.suspended
	m.suspended = time.Time{}
	m.mu.Unlock()
	if since.IsZero() {
		return
	}
	m.deps.Log.Info("resuming suspended partitions", "suspended", m.deps.Now().Sub(since).String())
	m.deps.Partitions.Resume()
}

// Suspended returns the time at which the partitions were suspended. ok is false if they are not suspended.
func (m *Model) Suspended() (since time.Time, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.suspended, !m.suspended.IsZero()
}
