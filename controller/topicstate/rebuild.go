package topicstate

import (
	"github.com/causeway-mirror/causeway/internal/route"
)

// Rebuild is the stored state of a mirrored topic whose copy is being replaced. It exists until the new copy has caught
// up, or until the topic is promoted, retired or removed.
type Rebuild struct {
	Target string `json:"target"`
	// Stopped is true while the rebuild keeps the topic out of the assignment. The topic still counts as mirrored, so a
	// failover includes it.
	Stopped bool `json:"stopped,omitempty"`
	// Ends holds the source offsets that the copy must reach, by partition.
	Ends []route.Offset `json:"ends"`
	// Definition is like Promotion.Rebuilt, for the target topic. It is nil unless Stopped is true.
	Definition *Definition `json:"definition,omitempty"`
}

// RebuildOf returns the rebuild of a topic that is not promoted, or nil. t may be nil.
func (t *Table) RebuildOf(topic string) *Rebuild {
	if t == nil || t.Promoted[topic] != nil {
		return nil
	}
	return t.Rebuilds[topic]
}

// StoppedByRebuild returns Rebuild.Stopped for a topic that is not promoted.
func (t *Table) StoppedByRebuild(topic string) bool {
	rebuild := t.RebuildOf(topic)
	return rebuild != nil && rebuild.Stopped
}
