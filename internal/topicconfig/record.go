package topicconfig

import (
	"context"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Record is what a route stores about one target topic. docs/development/formats.md describes the format.
//
// A worker stores Creating before it sends CreateTopics, so a crash cannot leave a created topic without a record. The
// request may still fail, and an operator may then create the topic. The topic therefore counts as created by the route
// only if it has an explicit value for every config in Creating. The controller then replaces Creating with Created.
type Record struct {
	// Creating lists the configs of the CreateTopics request. It stays set if the target has no topic IDs.
	Creating []string `json:"creating,omitempty"`
	// Created is the ID of the target topic that the route created. A recreated topic has another ID.
	Created route.TopicID `json:"created,omitzero"`
	// Sources are the IDs of the source topics whose configs the target topic follows, by name.
	Sources map[string]route.TopicID `json:"sources,omitempty"`
	// Withheld has the values of Policy.Remaining that the target topic lacks, so that a failover needs no source.
	Withheld map[string]string `json:"withheld,omitempty"`
	// Lifted has the timestamp limits that a topic had before a failback or an undo lifted them, and the timestamp type
	// that it had before a rebuild. It is set only for a topic that config sync does not change otherwise.
	Lifted map[string]string `json:"lifted,omitempty"`
	// Original describes the source topic for the reverse direction. Only a forward direction sets it.
	Original Original `json:"original,omitzero"`
}

// Records returns the table of a route's records. Its keys are the names of target topics.
func Records(store offsets.DocumentStore) offsets.Table[Record] {
	return offsets.Table[Record]{Store: store, Name: "target-topics"}
}

// FollowRecords is the ownership.Follow of the records.
func FollowRecords(ctx context.Context, from, to offsets.DocumentStore, targets map[string]string) error {
	return Records(from).CopyTo(ctx, to, slices.Collect(maps.Values(targets)))
}

// BeforeCreate returns the record to store before a CreateTopics request with the given configs. Several workers may
// send different requests for one topic, so only the configs that all of the requests set are kept.
func (r Record) BeforeCreate(keys []string) Record {
	if len(r.Creating) > 0 {
		keys = slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return !slices.Contains(r.Creating, key) })
	}
	r.Creating = keys
	return r
}

// AfterCreate returns the record to store after the target has confirmed that the route's request created the topic. A target
// may ignore configs of the request, and Owns would then take the topic for somebody else's. id is zero and overrides is nil
// if they are unknown.
func (r Record) AfterCreate(id route.TopicID, overrides map[string]string) Record {
	r.Created = id
	if overrides != nil {
		r.Creating = slices.Sorted(maps.Keys(overrides))
	}
	return r
}

// Owns reports whether the route created the topic that has the given ID and topic-level configs.
func (r Record) Owns(id route.TopicID, overrides map[string]string) bool {
	if id != (route.TopicID{}) && id == r.Created {
		return true
	}
	return len(r.Creating) > 0 && !slices.ContainsFunc(r.Creating, func(key string) bool { return overrides[key] == "" })
}

// MayOwn is like Owns, for a caller that does not know the topic-level configs. It assumes that they match.
func (r Record) MayOwn(id route.TopicID) bool { return len(r.Creating) > 0 || r.Owns(id, nil) }

// SuggestsOtherCreator reports whether another route may have created a topic that this route does not own. set has the
// topic-level configs. Every route creates its topics without timestamp limits. A failback also removes those limits.
func (r Record) SuggestsOtherCreator(set map[string]string) bool {
	withoutLimits := IsUnlimited(TimestampBeforeMaxMs, set[TimestampBeforeMaxMs]) ||
		IsUnlimited(TimestampDifferenceMaxMs, set[TimestampDifferenceMaxMs])
	return withoutLimits && len(r.Lifted) == 0
}
