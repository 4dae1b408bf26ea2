package offsets

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/causeway-mirror/causeway/internal/format"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Store persists checkpoints, the route state and events. Its methods are safe for concurrent use.
//
// A method returns the context's error if the context is done before the write starts. After any other error except a
// conflict, the write may or may not have been applied, and the caller must load the state again.
type Store interface {
	DocumentStore
	EventReader

	// Load reads the checkpoints of the given partitions. Partitions without a checkpoint are absent from the map.
	Load(ctx context.Context, parts []route.Partition) (map[route.Partition]Checkpoint, error)
	// Save advances checkpoints according to [Advance]. It returns a *ConflictError that lists the rejected
	// checkpoints, and still stores the others. A partition whose first checkpoint was not stored with Begin is
	// rejected.
	Save(ctx context.Context, checkpoints []Checkpoint) error
	// Begin stores the first checkpoint of a partition (old is nil), or the checkpoint after a producer epoch bump or
	// an offset reset. It is a compare-and-set: it returns ErrConflict if the stored checkpoint no longer equals old.
	// See [Replace].
	Begin(ctx context.Context, old *Checkpoint, next Checkpoint) error
	// BeginAll does the same as Begin for many partitions, in few round trips. A request conflicts if the stored
	// checkpoint differs from the expected checkpoint (Old). BeginAll lists the conflicting requests in a
	// *ConflictError, and still stores the others.
	BeginAll(ctx context.Context, all []BeginRequest) error
	// Route reads the route state. It returns NoRoute before the first SaveRoute.
	Route(ctx context.Context) (Route, error)
	// SaveRoute stores the route state and increments its version. It returns ErrConflict if r.Version is no longer the
	// stored version. See [ReplaceRoute].
	SaveRoute(ctx context.Context, r Route) error
	// SaveEvent appends an event, which must be one JSON object. The event is durable when the call returns. Only the
	// latest MaxEvents events are kept.
	SaveEvent(ctx context.Context, event []byte) error
	// Close releases the store's resources and keeps its data. It may be called more than once.
	Close() error
}

// BeginRequest holds the arguments of one [Store.Begin] call.
type BeginRequest struct {
	Old  *Checkpoint // nil if no checkpoint is stored yet
	Next Checkpoint
	// ReplacesMissing allows the new checkpoint to be stored even if the store reports the partition's previous
	// checkpoint as lost (ErrMissing). The field Old must then be nil.
	ReplacesMissing bool
}

// Inventory lists the contents of a store, so that they can be copied to another store.
type Inventory struct {
	Partitions []route.Partition // the partitions that have a checkpoint
	Documents  []string
}

// EventReader is the part of a Store that returns the stored events, oldest first.
type EventReader interface {
	Events(ctx context.Context) ([][]byte, error)
}

// MaxEvents is the number of events that a store keeps.
const MaxEvents = 1000

// ErrConflict means that another writer has changed the stored state. The caller must load it again before retrying.
var ErrConflict = errors.New("stored state was changed by another writer")

// ErrSealed means that a cutover has sealed the partition's checkpoint.
var ErrSealed = errors.New("the topic is promoted, so its checkpoint is final")

// ErrCorrupt means that the stored state cannot be read. Callers must never treat it as "nothing stored".
var ErrCorrupt = errors.New("stored state is corrupt")

// Unreadable returns the error for a value of one partition or topic that cannot be decoded. It matches ErrCorrupt, so
// the other topics continue. A value of a newer release is not called corrupt, because that would invite a reset.
func Unreadable(cause error) error {
	if format.IsNewer(cause) {
		return newerValueError{cause}
	}
	return fmt.Errorf("%w: %w", ErrCorrupt, cause)
}

type newerValueError struct{ error }

func (e newerValueError) Unwrap() []error { return []error{ErrCorrupt, e.error} }

// ErrMissing means that a previously stored checkpoint no longer exists. The partition must not restart as if it had
// never been mirrored. ErrMissing matches ErrCorrupt.
var ErrMissing = fmt.Errorf("%w: a previously stored checkpoint is missing", ErrCorrupt)

// ErrUnavailable means that the store is temporarily unreachable. The stored state is intact, but a write may or may
// not have been applied. The caller should retry later.
var ErrUnavailable = errors.New("checkpoint store is unavailable")

// ErrRejected means that the store cannot hold one value, for example because it is too large. The store stays usable, and
// reports the rejection as a condition of the route.
var ErrRejected = errors.New("cannot store the value")

// Conditions returns the problems that leave a store usable, if the store reports such problems. It does no I/O.
func Conditions(store any) []status.Condition {
	if reporter, ok := store.(interface{ Conditions() []status.Condition }); ok {
		return reporter.Conditions()
	}
	return nil
}

// WrapError wraps an error of the store. Only an unavailable store is retriable; other errors halt the partition.
func WrapError(operation string, err error) error {
	err = fmt.Errorf("%s: %w", operation, err)
	if errors.Is(err, ErrUnavailable) {
		return err
	}
	if errors.Is(err, ErrMissing) {
		return status.CheckpointMissing.Halt(err)
	}
	return status.CheckpointUnusable.Halt(err)
}

// Rejection is a checkpoint that Save or BeginAll did not store, and the reason.
type Rejection struct {
	Checkpoint Checkpoint
	Reason     string
}

// ConflictError lists the checkpoints that Save or BeginAll rejected. All other checkpoints of the call were stored. It
// matches ErrConflict.
type ConflictError struct {
	Rejected []Rejection
}

// Error lists every rejected partition with its reason.
func (e *ConflictError) Error() string {
	parts := make([]string, len(e.Rejected))
	for i, r := range e.Rejected {
		parts[i] = r.Checkpoint.Partition.String() + ": " + r.Reason
	}
	return "save checkpoints: " + strings.Join(parts, "; ")
}

// Is makes errors.Is(err, ErrConflict) true.
func (*ConflictError) Is(target error) bool { return target == ErrConflict }

// StorageError means that the underlying storage has failed, for example because it is full, read-only, corrupt or
// locked by another process. The process cannot continue and shuts down cleanly.
type StorageError struct {
	Op   string // the failed operation, such as "save checkpoints"
	Path string // file, directory or ZooKeeper address
	Err  error
}

// Error returns the operation, the path and the cause.
func (e *StorageError) Error() string { return fmt.Sprintf("%s in %s: %v", e.Op, e.Path, e.Err) }

// Unwrap returns the cause, so that errors.Is matches errors such as syscall.ENOSPC.
func (e *StorageError) Unwrap() error { return e.Err }

// Advance decides whether the checkpoint next may be saved over the stored checkpoint old, which is nil if nothing is
// stored. It returns the checkpoint to store, or the reason for the rejection.
//
// While a partition moves between workers, both workers may save checkpoints. These rules keep the result correct:
//   - The producer ID, the epoch and the padding must not change, and the source offset must not decrease.
//   - A sealed checkpoint does not change.
//   - An owner stays listed until it confirms its own stop, or until the target has stored a newer producer epoch.
//   - After a compacted range, a new owner must have seen the other owners, because it may not share their epoch.
//   - The Opened flag and LostOffsets stay once they are set.
//   - AckedAt keeps the later of the two times.
//   - Continuity keeps the compacted ranges that either worker has fetched.
//   - The Clean flag changes from false to true only if the same worker wrote both checkpoints.
func Advance(old *Checkpoint, next Checkpoint) (Checkpoint, error) {
	switch {
	case old == nil:
		return Checkpoint{}, errors.New("the partition has no stored checkpoint")
	case old.Sealed || next.Sealed:
		return Checkpoint{}, ErrSealed
	case old.Foreign:
		return Checkpoint{}, fmt.Errorf("source offset %d was stored by another program", old.SourceOffset)
	case old.ProducerID != next.ProducerID || old.ProducerEpoch != next.ProducerEpoch:
		return Checkpoint{}, fmt.Errorf(
			"stored checkpoint has producer ID %d and epoch %d (writer %q), but the new one has producer ID %d and epoch %d",
			old.ProducerID, old.ProducerEpoch, old.Writer, next.ProducerID, next.ProducerEpoch,
		)
	case old.Padding != next.Padding:
		return Checkpoint{}, errors.New("the padding of the stored checkpoint has begun, changed or ended")
	case old.Continuity.CompactedMs > 0 && addsOwner(old, &next) && next.Owners != old.Owners:
		return Checkpoint{}, fmt.Errorf("worker %q has started or stopped the partition in the meantime", old.Writer)
	case next.SourceOffset < old.SourceOffset:
		return Checkpoint{}, fmt.Errorf("stored source offset %d (writer %q) is greater than the new offset %d",
			old.SourceOffset, old.Writer, next.SourceOffset)
	}

	next.Opened = next.Opened || old.Opened
	next.LostOffsets = max(next.LostOffsets, old.LostOffsets)
	next.Continuity = old.Continuity.Merge(next.Continuity)
	next.Owners = ownersAfter(old, &next)
	next.Run = ""
	next.Stopped = false
	// Only the worker that wrote the previous checkpoint knows whether it still has records in flight.
	next.Clean = next.Clean && (old.Clean || old.Writer == next.Writer)
	if next.AckedAt.Before(old.AckedAt) {
		next.AckedAt = old.AckedAt
	}
	return next, nil
}

// Replace returns nil if Begin may store the new checkpoint (next), and ErrConflict otherwise. The write is allowed if
// the stored checkpoint (now) equals the checkpoint that the caller expects (old). It is also allowed if the stored
// checkpoint already equals the new checkpoint, which happens when the caller retries a write whose response was lost.
// Only a seed can remove a seal.
func Replace(now, old *Checkpoint, next Checkpoint) error {
	switch {
	case now != nil && now.Equal(next):
		return nil
	case now == nil && old == nil:
		return nil
	case now == nil || old == nil || !now.Equal(*old), now.Sealed && !next.Sealed && !next.IsSeed():
		return ErrConflict
	}
	return nil
}

// ReplaceRoute decides whether the new route state (next) may replace the stored state (now). It returns the state to
// store, or ErrConflict. If the stored state already has the new content and its version is higher by one, the caller
// is retrying a write whose response was lost. ReplaceRoute then returns the stored state.
func ReplaceRoute(now, next Route) (Route, error) {
	if now.Version == next.Version+1 && now.sameContent(next) {
		return now, nil
	}
	if now.Version != next.Version {
		return Route{}, ErrConflict
	}
	next.Version++
	return next, nil
}
