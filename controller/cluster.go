package controller

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Kafka is the controller's read-only access to a Kafka cluster.
type Kafka interface {
	// String describes the cluster for messages: its role (source or target), name and addresses.
	String() string
	// Counts returns the partition counts of the named topics, or of all topics if none is named. It omits internal
	// topics and topics that do not exist.
	Counts(ctx context.Context, topics ...string) (map[string]int32, error)
	// HiddenTopics returns an authorization error for each of the named topics that the principal may not describe.
	HiddenTopics(ctx context.Context, topics ...string) (map[string]error, error)
	// TopicIDs returns the IDs of the named topics. An ID is zero if the brokers do not report one.
	TopicIDs(ctx context.Context, topics ...string) (map[string]route.TopicID, error)
	// Ends returns the end of the readable log of each partition: the last stable offset under read_committed, and
	// otherwise the high watermark. It omits partitions whose offsets cannot be listed.
	Ends(ctx context.Context, parts []route.Partition) (map[route.Partition]route.Offset, error)
	// LogEnds returns the log end offsets, which include the records of open transactions. Otherwise it is like Ends.
	LogEnds(ctx context.Context, parts []route.Partition) (map[route.Partition]route.Offset, error)
}

// Checkpoints reads the stored checkpoints, and reads and writes the route's metadata in the same store. offsets.Store
// implements it.
type Checkpoints interface {
	offsets.RouteStore
	Load(ctx context.Context, parts []route.Partition) (map[route.Partition]offsets.Checkpoint, error)
}

// Rate is the throughput of a partition or a topic.
type Rate struct {
	Bytes    float64 // per second
	Messages float64 // per second
}

// Workload measures the throughput of partitions.
type Workload interface {
	// Rates returns the recent rates, as measured by the workers or by another source. It omits partitions whose rate
	// is unknown.
	Rates(ctx context.Context) (map[route.Partition]Rate, error)
}

// Liveness polls the workers and reports which of them respond.
type Liveness interface {
	// Poll queries all workers now and returns within a few seconds. An error means that no worker could be queried.
	Poll(ctx context.Context) error
	// Silent returns the workers that have stopped responding, each with the time of its last response. These workers
	// responded to an earlier poll but not to the latest poll. It does no I/O.
	Silent() map[string]time.Time
	// Spilled returns, by worker, the partitions that had spilled records at the latest poll. These records are on the
	// worker's disk and not yet on the target. It does no I/O.
	Spilled() map[string][]route.Partition
	// Degraded reports two results of the latest poll. The first is whether any worker could not reach the source or
	// the target cluster. The second is whether all workers with partitions had that problem. It does no I/O.
	Degraded() (some, all bool)
}

// sortedKeys returns the keys of a map in sorted order.
func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
