package route

import (
	"fmt"
	"strings"
)

// ErrorClass determines how a partition handles an error: whether it waits, retries or halts.
type ErrorClass int8

// The error classes. The fetcher and the producer each map Kafka error codes to these classes.
const (
	// Moved means that another broker is now the partition's leader. The worker waits for new metadata, and then checks
	// again which sequence numbers the target already has (a takeover).
	Moved ErrorClass = iota + 1
	// Ambiguous means that a batch may or may not have been appended. The worker resolves this by checking which
	// sequence numbers the target already has (a takeover).
	Ambiguous
	// Order means that the target broker rejected a sequence number or a producer epoch. The worker finds the cause by
	// checking which sequence numbers the target already has (a takeover).
	Order
	// Busy means that the broker is temporarily unable to handle the request. The request is retried with backoff.
	Busy
	// Rejected means that the partition's data is invalid or an ACL is missing. The partition halts, and is retried
	// periodically and on request.
	Rejected
	// SourceChanged means that the source log no longer matches the fetch position: the log was truncated or has
	// diverged, or its topic was recreated or deleted.
	SourceChanged
	// Corrupt means that a batch fails its checksum or has an inconsistent header. Such a batch is never forwarded.
	Corrupt
	// Unreachable means that connecting or authenticating to the cluster fails. It affects the whole route.
	Unreachable
)

// PartitionError is a classified error of one partition.
type PartitionError struct {
	Class ErrorClass
	Code  string // the Kafka error name, or Causeway's own code; stable, so it can be a metric label
	Err   error
	// LogOffsets holds the offsets of the partition's log if the error included them (OFFSET_OUT_OF_RANGE). Otherwise
	// all its offsets are NoOffset.
	LogOffsets LogOffsets
	// Purged is true if an application has read the records before LogOffsets.Start, and has then deleted them.
	Purged bool
}

// Error returns the code and the cause. The code is not repeated if the cause starts with it.
func (f *PartitionError) Error() string {
	if f.Err == nil {
		return f.Code
	}
	cause := f.Err.Error()
	if cause == f.Code || strings.HasPrefix(cause, f.Code+":") {
		return cause
	}
	return f.Code + ": " + cause
}

// Unwrap returns the cause.
func (f *PartitionError) Unwrap() error { return f.Err }

// LogOffsets are the log start offset, the last stable offset and the end offset of a partition. End is exclusive. A
// read_committed consumer reads only up to LastStable.
type LogOffsets struct {
	Start, LastStable, End Offset
	// Compacted is true if the offsets accompany a fetched range from which the log cleaner has removed records.
	Compacted bool
}

// Position is the next offset to fetch from a source log, together with the leader epoch of the preceding record. The
// epoch is -1 if it is unknown. The pair is used to detect log divergence (KIP-320). The epoch must be exact or -1,
// because a wrong epoch would be mistaken for a diverged log.
type Position struct {
	Offset      Offset
	LeaderEpoch int32
}

// TruncatedError means that a checkpoint is past the log end offset of its source partition. Such a partition has no
// lag, but it is not caught up.
type TruncatedError struct {
	Partition       Partition
	Checkpoint, End Offset
}

func (e *TruncatedError) Error() string {
	return fmt.Sprintf("the checkpoint of %s (offset %d) is past the log end offset of the source (%d): "+
		"the source log was truncated or the topic was recreated", e.Partition, e.Checkpoint, e.End)
}
