package boundary

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// CheckpointStore is the part of the route's store that the fence needs.
type CheckpointStore interface {
	Load(ctx context.Context, parts []route.Partition) (map[route.Partition]offsets.Checkpoint, error)
	BeginAll(ctx context.Context, all []offsets.BeginRequest) error
}

// Fenced is the result of Fence for one partition.
type Fenced struct {
	// Checkpoint is the sealed checkpoint. Its SourceOffset is -1 if the partition had none, or was being padded.
	Checkpoint offsets.Checkpoint
	// Unfenced names the workers that can still write to the target partition, and Reason says why.
	Unfenced []string
	Reason   string
	// Err means that the partition is not fenced yet. The caller must call Fence again.
	Err error
}

// Fence makes sure that no worker writes to some partitions any more. parts maps source partitions to target partitions.
// The function can be repeated, also by another leader.
//
// A worker can be frozen or cut off with batches in memory, and wake up after the applications have moved. Its old
// records would then follow newer ones. In a compacted topic they would replace newer values, and a failback would copy
// them to the source a second time. No timeout excludes that, so the fence has two parts:
//
//   - The seal of the checkpoint keeps any worker from starting the partition.
//   - A worker that has started does not consult the store before it sends, so the broker must reject it. A partition
//     leader keeps the latest epoch of each producer ID, and rejects a batch of an older epoch with
//     INVALID_PRODUCER_EPOCH (KIP-98). A transaction marker raises that epoch even if no transaction is open. Fence
//     therefore appends an abort marker with the worker's producer ID and the highest epoch. It uses WriteTxnMarkers,
//     like the tool that aborts hanging transactions (KIP-664). Consumers never see a marker.
//
// InitProducerId cannot fence the worker, because an idempotent producer has no transaction coordinator. A marker takes
// a target offset, so call Fence after the workers have had time to confirm their stop. Such a worker needs no marker.
func Fence(
	ctx context.Context, store CheckpointStore, target *Cluster, parts map[route.Partition]route.Partition,
) map[route.Partition]Fenced {
	results, sealedBefore := Seal(ctx, store, slices.Collect(maps.Keys(parts)))

	needed := map[wire.Marker]route.Partition{} // a source partition that needs each marker
	for p, r := range results {
		for _, owner := range ownersOf(&r.Checkpoint) {
			records, markers := fencesFor(owner, parts[p])
			if r.Err == nil && owner.ProducerID >= 0 {
				needed[records] = p
				if target.Filled {
					needed[markers] = p
				}
			}
		}
	}
	failed := target.writeFences(ctx, slices.Collect(maps.Keys(needed)), func(m wire.Marker) (route.Offset, bool) {
		c := results[needed[m]].Checkpoint
		b := c.MapBuilder()
		_, from := b.End()
		return from, sealedBefore[c.Partition]
	})

	var finished []offsets.BeginRequest
	for partition, result := range results {
		old := result.Checkpoint
		remaining := offsets.Owners{}
		for _, owner := range ownersOf(&old) {
			records, markers := fencesFor(owner, parts[partition])
			switch err := cmp.Or(failed[records], failed[markers]); {
			case owner.ProducerID < 0:
				result.Reason = "the worker has no producer ID that a broker could reject"
			case wire.MarkersRefused(err):
				result.Reason = "cannot write the abort marker that blocks the worker's producer ID: " + err.Error()
			case err != nil:
				result.Err = fmt.Errorf("fence producer ID %d in target partition %s: %w",
					owner.ProducerID, parts[partition], err)
				continue
			default:
				continue
			}
			result.Unfenced = append(result.Unfenced, owner.Worker)
			remaining = remaining.With(owner)
		}

		result.Unfenced = slices.Compact(slices.Sorted(slices.Values(result.Unfenced)))
		if result.Err == nil && remaining != old.Owners {
			result.Checkpoint.Owners = remaining
			finished = append(finished, offsets.BeginRequest{Old: &old, Next: result.Checkpoint})
		}
		results[partition] = result
	}

	if len(finished) > 0 {
		_ = store.BeginAll(ctx, finished) // if the fenced owners stay listed, the next call finds their markers in the log
	}
	return results
}

// ownersOf lists the writers that may still write for a checkpoint. A worker never confirms the end of a padding that
// it has not finished.
func ownersOf(c *offsets.Checkpoint) []offsets.Owner {
	owners := c.Owners.List()
	if c.Padding.Active() {
		owners = append(owners, offsets.Owner{
			Worker:     c.Writer,
			ProducerID: c.Padding.ProducerID,
			Partition:  c.Partition.Partition,
		})
	}
	return owners
}

// fencesFor returns the fence for an owner's records, and the fence for the markers with which the owner fills holes.
func fencesFor(owner offsets.Owner, target route.Partition) (records, markers wire.Marker) {
	target.Partition = owner.Partition
	records = wire.Marker{Partition: target, ProducerID: owner.ProducerID, ProducerEpoch: wire.FenceEpoch}
	markers = records
	markers.ProducerID = offsets.MarkerID(owner.ProducerID)
	markers.CoordinatorEpoch = math.MaxInt32
	return records, markers
}

// sealAttempts limits how often Seal retries the checkpoints that a running worker has just committed.
const sealAttempts = 10

// Seal marks checkpoints so that no worker can start their partitions. It also returns the partitions that may have
// been sealed by an earlier call.
func Seal(
	ctx context.Context, store CheckpointStore, parts []route.Partition,
) (results map[route.Partition]Fenced, before map[route.Partition]bool) {
	results = map[route.Partition]Fenced{}
	before = map[route.Partition]bool{}
	for attempt := 0; len(parts) > 0 && attempt < sealAttempts; attempt++ {
		stored, unreadable := LoadEach(ctx, store, parts)
		var requests []offsets.BeginRequest
		for _, p := range parts {
			old, exists := stored[p]
			switch err := unreadable[p]; {
			case err != nil && !errors.Is(err, offsets.ErrMissing):
				results[p] = Fenced{Err: fmt.Errorf("load the checkpoint of %s: %w", p, err)}
			case old.Sealed && !old.Foreign:
				results[p] = Fenced{Checkpoint: old}
				before[p] = true
			case exists:
				requests = append(requests, offsets.BeginRequest{Old: &old, Next: old.Seal()})
			default:
				requests = append(requests, offsets.BeginRequest{Next: offsets.NotStarted(p).Seal(), ReplacesMissing: true})
			}
		}

		parts = nil
		if len(requests) == 0 {
			break
		}

		err := store.BeginAll(ctx, requests)
		conflict, partly := errors.AsType[*offsets.ConflictError](err)
		for i := range requests {
			r := Fenced{Checkpoint: requests[i].Next}
			if err != nil && !partly {
				r = Fenced{Err: fmt.Errorf("mark the checkpoints as final: %w", err)}
			}
			results[requests[i].Next.Partition] = r
		}
		for i := 0; partly && i < len(conflict.Rejected); i++ {
			p := conflict.Rejected[i].Checkpoint.Partition
			parts = append(parts, p)
			results[p] = Fenced{Err: fmt.Errorf("mark the checkpoint of %s as final: %w: %s",
				p, offsets.ErrConflict, conflict.Rejected[i].Reason)}
		}
	}
	return results, before
}

// LoadEach loads checkpoints, and returns an error for each partition whose checkpoint cannot be read.
func LoadEach(
	ctx context.Context, store CheckpointStore, parts []route.Partition,
) (map[route.Partition]offsets.Checkpoint, map[route.Partition]error) {
	return readEach(ctx, store.Load, parts)
}

// ViewEach is like LoadEach, with offsets.View.
func ViewEach(
	ctx context.Context, store CheckpointStore, parts []route.Partition,
) (map[route.Partition]*offsets.Checkpoint, map[route.Partition]error) {
	view := func(ctx context.Context, parts []route.Partition) (map[route.Partition]*offsets.Checkpoint, error) {
		return offsets.View(ctx, store, parts)
	}
	return readEach(ctx, view, parts)
}

func readEach[T any](
	ctx context.Context, read func(context.Context, []route.Partition) (map[route.Partition]T, error), parts []route.Partition,
) (map[route.Partition]T, map[route.Partition]error) {
	stored, err := read(ctx, parts)
	if err == nil {
		return stored, nil
	}

	stored = map[route.Partition]T{}
	failed := map[route.Partition]error{}
	if len(parts) == 1 || !errors.Is(err, offsets.ErrCorrupt) {
		for _, p := range parts {
			failed[p] = err
		}
		return stored, failed
	}

	for half := range slices.Chunk(parts, (len(parts)+1)/2) { // the error does not say which checkpoint is corrupt
		some, errs := readEach(ctx, read, half)
		maps.Copy(stored, some)
		maps.Copy(failed, errs)
	}
	return stored, failed
}

// writeFences appends fence markers, and returns the error of each marker that has failed. If repeated reports that an
// earlier call may have written a marker, the log is searched for it from the returned offset on. DescribeProducers
// cannot replace that search, because it also shows a marker that is not replicated.
func (c *Cluster) writeFences(
	ctx context.Context, markers []wire.Marker, repeated func(wire.Marker) (route.Offset, bool),
) map[wire.Marker]error {
	if len(markers) == 0 {
		return nil
	}

	parts := make([]route.Partition, len(markers))
	for i, m := range markers {
		parts[i] = m.Partition
	}
	logs := logscan.OpenAll(ctx, c.Client, parts)
	defer logs.Close()

	var mu sync.Mutex
	failed := map[wire.Marker]error{}
	byLeader := map[int32][]wire.Marker{}
	Concurrently(markers, func(m wire.Marker) {
		log, err := logs.Log(m.Partition, false)
		written := false
		if from, search := repeated(m); err == nil && search {
			log.Skipped = func(b batch.Batch) { written = written || logscan.IsFence(b) && b.ProducerID() == m.ProducerID }
			// After an error, the marker is written again. A surplus marker costs only an offset.
			_ = log.Each(ctx, from, log.End, func(batch.Batch) (bool, error) { return !written, nil })
		}
		mu.Lock()
		defer mu.Unlock()
		if err != nil && !logscan.IsMissing(err) { // a partition that does not exist has no records to protect
			failed[m] = err
		} else if err == nil && !written {
			byLeader[log.Leader()] = append(byLeader[log.Leader()], m)
		}
	})

	Concurrently(slices.Collect(maps.Keys(byLeader)), func(leader int32) {
		// The fences for records come first. A batch that is appended after a fence marker would get another offset.
		slices.SortFunc(byLeader[leader], func(a, b wire.Marker) int {
			return cmp.Compare(a.CoordinatorEpoch, b.CoordinatorEpoch)
		})
		errs := c.Client.WriteMarkers(ctx, leader, byLeader[leader])
		mu.Lock()
		defer mu.Unlock()
		for _, m := range byLeader[leader] {
			failed[m] = errs[m.Partition]
		}
	})
	return failed
}
