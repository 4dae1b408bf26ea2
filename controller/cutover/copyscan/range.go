package copyscan

import (
	"fmt"

	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// UniqueRange is a range of offsets on the standby that has records of which the active cluster has no copy.
type UniqueRange struct {
	Topic     string        `json:"topic"`               // the name on the source of the plan
	OnTarget  bool          `json:"on_target,omitempty"` // the standby is the target of the plan
	TopicID   route.TopicID `json:"topic_id,omitzero"`   // zero if the brokers have no topic IDs
	Partition int32         `json:"partition"`
	From      route.Offset  `json:"from"`
	To        route.Offset  `json:"to"` // the offset after the range
	// Records is the number of records without a copy. The range can also have other records.
	Records int64 `json:"records"`
	// Code is that of the blocker: stranded_records or only_copy.
	Code status.Code `json:"code"`
	// NextLeaderEpoch is the first leader epoch that can have replaced the records, or 0 if that is unknown.
	NextLeaderEpoch int32 `json:"next_leader_epoch,omitzero"`
}

// Gap returns the range in the form that gaps.Service.GapRecords takes.
func (r *UniqueRange) Gap() offsets.Gap {
	return offsets.Gap{
		Kind:      offsets.GapStranded,
		OnTarget:  r.OnTarget,
		TopicID:   r.TopicID,
		Partition: r.Partition,
		From:      r.From,
		To:        r.To,

		NextLeaderEpoch: r.NextLeaderEpoch,
	}
}

// Valid reports whether a scan can have returned the range.
func (r *UniqueRange) Valid() bool {
	return (r.Code == status.StrandedRecords || r.Code == status.OnlyCopy) && 0 <= r.From && r.From < r.To && r.Records > 0
}

// Source returns the partition of the range.
func (r *UniqueRange) Source() route.Partition {
	return route.Partition{Topic: r.Topic, Partition: r.Partition}
}

// Describe returns a text such as "2 records at offsets 3 to 4".
func (r *UniqueRange) Describe() string {
	return fmt.Sprintf("%s at offsets %d to %d", human.Plural(r.Records, "record"), r.From, r.To-1)
}
