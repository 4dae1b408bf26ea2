package offsets

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/format"
)

// Owner is one run of a partition on a worker that has not confirmed its stop. The worker may be running, dead or frozen,
// or one of its requests may still be on its way to the target.
type Owner struct {
	Worker string `json:"worker"`
	// Run distinguishes two starts under one worker name. An owner without a Run can never confirm its stop.
	Run           string `json:"run"`
	ProducerID    int64  `json:"producer_id"` // -1 with at-least-once delivery
	ProducerEpoch int16  `json:"producer_epoch"`
	Partition     int32  `json:"target_partition"`
}

func (o Owner) sameProducer(other Owner) bool {
	return o.ProducerID == other.ProducerID && o.Partition == other.Partition
}

// Owners lists the owners that may still write to the target, oldest first. It is immutable and comparable.
type Owners struct {
	encoded string // a JSON array; empty if there are no owners
}

// maxOwners limits the owners of one producer ID, so that a crash loop does not grow the checkpoint.
const maxOwners = 4

func ownersOf(list []Owner) Owners {
	if len(list) == 0 {
		return Owners{}
	}
	text, _ := json.Marshal(list) //nolint:errchkjson // Owner has only strings and integers
	return Owners{string(text)}
}

// List returns the owners.
func (o Owners) List() (list []Owner) {
	if o.encoded != "" {
		_ = json.Unmarshal([]byte(o.encoded), &list) // ownersOf has encoded it
	}
	return list
}

// With returns the list with one more owner. Beyond the limit, the two oldest owners of the producer ID are joined into
// one that cannot confirm its stop. A name is then lost, but never the need for a fence.
func (o Owners) With(added Owner) Owners {
	list := o.List()
	if slices.Contains(list, added) {
		return o
	}
	var same []int
	for i := range list {
		if list[i].sameProducer(added) {
			same = append(same, i)
		}
	}
	if len(same) >= maxOwners {
		second := &list[same[1]]
		second.Run = ""
		second.ProducerEpoch = max(second.ProducerEpoch, list[same[0]].ProducerEpoch)
		list = slices.Delete(list, same[0], same[0]+1)
	}
	return ownersOf(append(list, added))
}

// MarshalJSON encodes the owners as an array.
func (o Owners) MarshalJSON() ([]byte, error) { return []byte(cmp.Or(o.encoded, "[]")), nil }

// UnmarshalJSON decodes the result of MarshalJSON.
func (o *Owners) UnmarshalJSON(text []byte) error {
	var list []Owner
	if err := format.Decode(text, &list); err != nil {
		return fmt.Errorf("decode owners: %w", err)
	}
	*o = ownersOf(list)
	return nil
}

// HasOtherOwner reports whether a run other than c.Run may still send batches in the checkpoint's producer epoch.
func (c Checkpoint) HasOtherOwner() bool {
	return slices.ContainsFunc(c.Owners.List(), func(o Owner) bool {
		own := c.Run != "" && o.Run == c.Run
		return !own && o.ProducerID == c.ProducerID && o.ProducerEpoch == c.ProducerEpoch
	})
}

// addsOwner reports whether saving next over old lists a new owner.
func addsOwner(old, next *Checkpoint) bool {
	return next.Run != "" && !next.Stopped && !strings.Contains(old.Owners.encoded, `"run":"`+next.Run+`"`)
}

// ownersAfter returns the owners that remain when next is saved over old.
func ownersAfter(old, next *Checkpoint) Owners {
	owners := old.Owners
	saver := Owner{next.Writer, next.Run, next.ProducerID, next.ProducerEpoch, next.TargetPartition()}
	if addsOwner(old, next) {
		owners = owners.With(saver)
	}
	// Once the target has stored a batch of this epoch, it rejects the earlier epochs of the producer ID (KIP-98).
	fences := next.HasProducerID() && next.Opened && !old.Opened
	if !next.Stopped && !fences {
		return owners
	}
	return ownersOf(slices.DeleteFunc(owners.List(), func(o Owner) bool {
		return next.Stopped && o.Run != "" && o.Run == next.Run ||
			fences && o.sameProducer(saver) && o.ProducerEpoch < next.ProducerEpoch
	}))
}
