package events

import (
	"cmp"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
)

// incidentGap is the longest time between two occurrences of an event that are counted as one incident.
const incidentGap = time.Hour

// Counted is the last occurrence of an event, with a summary of all its occurrences.
type Counted struct {
	Event

	Count int `json:"count"`
	// FirstID stays the same when the event is repeated, so a client can use it to replace the earlier entry.
	FirstID    int64     `json:"first_id"`
	FirstTime  time.Time `json:"first_time"`
	Partitions []int32   `json:"partitions,omitempty"` // sorted
	Workers    []string  `json:"workers,omitempty"`    // sorted
}

// incident holds the fields in which the occurrences of one event are equal.
type incident struct {
	kind                   Type
	severity               Severity
	topic, message, reason string

	partition   int32
	first, last route.Offset
}

func (e *Event) incident() incident {
	key := incident{
		kind:     e.Type,
		severity: e.Severity,
		topic:    e.Topic,
		message:  e.Message,
		reason:   e.Reason,
		first:    route.NoOffset,
	}
	// An event with offsets may be the only record of a loss, so each range keeps its own entry. The offset of a halt is
	// only a position, which the status of the partition shows too.
	if e.FirstOffset != nil && e.LastOffset != nil && e.Type != PartitionHalted {
		key.partition = *cmp.Or(e.Partition, new(int32(-1)))
		key.first = *e.FirstOffset
		key.last = *e.LastOffset
	}
	return key
}

// Count combines the events that differ only in their time, partition or worker. The result is sorted by ID, and is
// never nil. The log, the metrics and the store keep every occurrence; only lists are shortened.
func Count(all []Event) []Counted {
	counted := []Counted{}
	open := map[incident]int{}
	for i := range all {
		event := &all[i]
		key := all[i].incident()
		at, found := open[key]
		if !found || event.Time.Sub(counted[at].Time) > incidentGap {
			at = len(counted)
			counted = append(counted, Counted{FirstID: event.ID, FirstTime: event.Time})
			open[key] = at
		}
		c := &counted[at]
		c.Event = *event
		c.Count++
		if event.Partition != nil {
			c.Partitions = insertSorted(c.Partitions, *event.Partition)
		}
		if event.Worker != "" {
			c.Workers = insertSorted(c.Workers, event.Worker)
		}
	}
	slices.SortStableFunc(counted, func(a, b Counted) int { return cmp.Compare(a.ID, b.ID) })
	return counted
}

func insertSorted[T cmp.Ordered](set []T, value T) []T {
	if at, found := slices.BinarySearch(set, value); !found {
		return slices.Insert(set, at, value)
	}
	return set
}
