package topicstate

import "github.com/causeway-mirror/causeway/internal/route"

// Deletion describes a topic that the active cluster has deleted.
type Deletion struct {
	// Manual is true if an operator had added the topic. A later topic with that name then needs no pattern either. The
	// record of that topic keeps this field, because it is stored before the topic is assigned.
	Manual bool `json:"manual,omitempty"`
	// Last is true if the deletion has left the reverse direction without a topic. No cutover has returned the applications
	// then, so that direction keeps running in case they create the topic again.
	Last bool `json:"last,omitempty"`
	Copy Copy `json:"copy"` // at the time of the deletion
}

// Copy identifies the content of the topic that the standby keeps.
type Copy struct {
	ID      route.TopicID `json:"topic_id,omitzero"`
	Offsets int64         `json:"offsets"` // the sum of the log end offsets, or -1 if a partition was offline
}

// ChangedTo reports whether a topic was created or written since c described it.
func (c Copy) ChangedTo(now Copy) bool {
	return c.ID != now.ID || c.Offsets >= 0 && now.Offsets > c.Offsets
}
