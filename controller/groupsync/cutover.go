package groupsync

import (
	"context"
	"maps"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Cutovers describes how promotions and failbacks change the sync of source topics.
type Cutovers struct {
	// Promoted holds the topics whose offsets are ignored, because their consumers have moved to the target.
	Promoted map[string]bool
	// FailedBack holds the topics that the route mirrors because of a failback, with the stranded tails by partition.
	FailedBack map[string]map[int32]Tail
}

// Tail is a range of target offsets, without To, whose records were never mirrored to the source.
type Tail struct {
	From route.Offset `json:"from"`
	To   route.Offset `json:"to"`
}

const reasonStranded = "the target has stranded records that the group has not read, so the group starts there and repeats the " +
	"records after them; `causeway groups sync GROUP --force` skips the stranded records"

// readCutovers sets r.cutovers. After an error, the round translates no offset.
func (r *round) readCutovers(ctx context.Context) {
	if r.deps.Cutovers != nil {
		r.cutovers, r.cutoversErr = r.deps.Cutovers(ctx)
	}
}

// dropPromoted removes the offsets of promoted topics.
func dropPromoted[V any](c Cutovers, all map[route.Partition]V) {
	if len(c.Promoted) > 0 {
		maps.DeleteFunc(all, func(p route.Partition, _ V) bool { return c.Promoted[p.Topic] })
	}
}

// stopAtStrandedRecords lowers a translation to the first stranded record that the group has not read. The group's
// offset on the target shows how far it has read, because the source does not have these records.
func stopAtStrandedRecords(t offsets.Translation, partition *sourcePartition, s *situation) offsets.Translation {
	next := max(partition.stranded.From, partition.targetLog.Start, s.current)
	if s.force || next >= partition.stranded.To || t.Offset <= next {
		return t
	}
	return offsets.Translation{Offset: next, Precision: offsets.Earlier, Reason: reasonStranded}
}
