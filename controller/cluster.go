package controller

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Kafka is what the controller asks a Kafka cluster.
type Kafka interface {
	// String names the cluster in messages: its role, name and addresses.
	String() string
	// Counts gives the partitions of each topic, internal ones left out: of those named, or of all. A topic that is not there is not in the answer.
	Counts(ctx context.Context, topics ...string) (map[string]int32, error)
	// HiddenTopics returns an authorization error for each of the named topics that the principal may not describe.
	HiddenTopics(ctx context.Context, topics ...string) (map[string]error, error)
	// TopicIDs returns the IDs of the named topics. An ID is zero if the brokers do not report one.
	TopicIDs(ctx context.Context, topics ...string) (map[string]route.TopicID, error)
	// Ends gives the offset that a mirror can reach at the moment: the last stable one under read_committed, else the high watermark.
	// Partitions that can't be asked are left out.
	Ends(ctx context.Context, parts []route.Partition) (map[route.Partition]route.Offset, error)
	// LogEnds returns the log end offsets, which include the records of open transactions. Otherwise it is like Ends.
	LogEnds(ctx context.Context, parts []route.Partition) (map[route.Partition]route.Offset, error)
}

// Positions are the committed positions; an offsets.Store has them.
type Positions interface {
	offsets.RouteStore
	Load(ctx context.Context, parts []route.Partition) (map[route.Partition]offsets.Checkpoint, error)
}

// Rate is how much goes through a partition or a topic.
type Rate struct {
	Bytes    float64 // a second
	Messages float64 // a second
}

// Workload measures partitions.
type Workload interface {
	// Rates gives what has been measured lately, by the workers or another source. A partition that is not in it is unknown.
	Rates(ctx context.Context) (map[route.Partition]Rate, error)
}

// Pulse knows which workers answer.
type Pulse interface {
	// Take asks all workers now. It takes seconds at most, and an error says that nothing is known of any.
	Take(ctx context.Context) error
	// Silent gives the workers that have answered before and did not when they were asked last, each with when it answered last. No IO.
	Silent() map[string]time.Time
	// Spilled gives the partitions of which workers have records on their disks that the target has not, by worker, as they said last. No IO.
	Spilled() map[string][]route.Partition
	// Degraded reports whether some workers could not reach the source or the target at the latest poll, and whether that
	// holds for all workers that have partitions. No I/O.
	Degraded() (some, all bool)
}

// partitionName formats a partition number for a metric label.
func partitionName(p int32) string { return strconv.Itoa(int(p)) }

// sortedKeys gives a map's keys in order.
func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
