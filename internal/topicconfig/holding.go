package topicconfig

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Holding is what a route stores about one target topic in order to decide on its held changes. Without a row, every such
// change stays held. docs/development/formats.md describes the format.
type Holding struct {
	// TopicID is the target topic that the row describes. It is zero if the target has no topic IDs.
	TopicID route.TopicID `json:"topic_id,omitzero"`
	// Set has the values that the mirror has set last, for the configs of CanDelete. An empty value means that the value on
	// the topic is not the mirror's.
	Set map[string]string `json:"set,omitempty"`
	// Held has the held changes.
	Held map[string]string `json:"held,omitempty"`
	// Since is the start of the deletion delay. SeenAt is a recent time at which the changes were still wanted.
	Since  time.Time `json:"since,omitzero"`
	SeenAt time.Time `json:"seen_at,omitzero"`
}

const (
	// seenInterval is how often SeenAt is stored.
	seenInterval = 10 * time.Minute
	// maxUnseen is the longest time without a look at the source that counts towards the delay. Two purges with an outage of
	// the mirror between them would otherwise look like one lasting change.
	maxUnseen = time.Hour
)

// Holdings returns the table of a route's holdings. Its keys are the names of target topics.
func Holdings(store offsets.DocumentStore) offsets.Table[Holding] {
	return offsets.Table[Holding]{Store: store, Name: "held-configs"}
}

// FollowHoldings is the ownership.Follow of the holdings.
func FollowHoldings(ctx context.Context, from, to offsets.DocumentStore, targets map[string]string) error {
	return Holdings(from).CopyTo(ctx, to, slices.Collect(maps.Values(targets)))
}

// Of returns the holding if it describes the target topic with the given ID, and otherwise an empty one for that topic.
func (h Holding) Of(id route.TopicID) Holding {
	if h.TopicID != id {
		return Holding{TopicID: id}
	}
	return h
}

// HasSet reports whether the mirror has set the given value of a config.
func (h Holding) HasSet(key, value string) bool {
	return h.Set[key] != "" && SameValue(key, h.Set[key], value)
}

// AfterWrite returns the holding after the mirror has applied changes to a topic that had the configs before. desired is the
// result of Policy.Desired. A value that only stands in during a hold counts as the mirror's if the replaced value did.
func (h Holding) AfterWrite(before, applied, desired map[string]string) Holding {
	for key, value := range applied {
		if !SameValue(key, value, desired[key]) && !h.HasSet(key, before[key]) {
			value = ""
		}
		h = h.withSet(key, value)
	}
	return h
}

// Adopt returns the holding of a topic that the route has created, with the configs that it does not list yet. Version 0.1.0
// stored no values, so a value counts as the mirror's if it is the desired one when it is first seen.
func (h Holding) Adopt(current, desired map[string]string) Holding {
	for key, value := range desired {
		if _, listed := h.Set[key]; listed {
			continue
		}
		if !SameValue(key, value, current[key]) {
			value = ""
		}
		h = h.withSet(key, value)
	}
	return h
}

func (h Holding) withSet(key, value string) Holding {
	if CanDelete(key) {
		h.Set = With(h.Set, map[string]string{key: value})
	}
	return h
}

// Seen returns the holding after a round has found the given held changes. A new value restarts the delay.
func (h Holding) Seen(held map[string]string, now time.Time) Holding {
	if len(held) == 0 {
		return Holding{TopicID: h.TopicID, Set: h.Set}
	}

	now = now.UTC().Round(0)
	isNew := func(key string) bool { return !SameValue(key, held[key], h.Held[key]) }
	switch unseen := now.Sub(h.SeenAt); {
	case slices.ContainsFunc(slices.Collect(maps.Keys(held)), isNew):
		h.Since = now
		h.SeenAt = now
	case unseen > maxUnseen:
		h.Since = h.Since.Add(unseen)
		h.SeenAt = now
	case unseen >= seenInterval:
		h.SeenAt = now
	}
	h.Held = held
	return h
}
