package mirror

import (
	"time"

	"github.com/causeway-mirror/causeway/mirror/takeover"
)

// Config holds the settings that all lanes and streams of a route share.
type Config struct {
	// MaxBatchBytes is the maximum size of a produced batch; 0 = unlimited. Larger batches are split, even if the
	// target topic would accept them.
	MaxBatchBytes int
	// Streams is the number of goroutines that prepare batches for sending. Partitions are assigned to them by a hash.
	Streams int
	// LaneBytes is the maximum number of bytes that are buffered for one partition, regardless of network latency.
	LaneBytes int64
	// LaneBatches is the maximum number of batches that one lane buffers; 0 = only LaneBytes applies.
	LaneBatches int
	// CommitInterval is the time between two commits of changed checkpoints.
	CommitInterval time.Duration
	// KeepFor is how long a partition's batches stay in memory while its target is unavailable. After that they are
	// freed, so that other partitions can use the memory.
	KeepFor time.Duration
	// RetryInterval is the time between two automatic retries of a halted partition.
	RetryInterval time.Duration
	// FailingAfter is how long a lane may retry before its status has a condition.
	FailingAfter time.Duration
	// DataLossGracePeriod is the time to wait after the target first appears to have lost records. If the records are
	// still missing after this time, the route.on.target_lost policy is applied.
	DataLossGracePeriod time.Duration
	// LateWriteWindow is the time to allow for delayed writes after a connection is closed. During this time, the
	// target broker may still append a batch that it received on that connection.
	LateWriteWindow time.Duration
	// ReadUncommitted is true if records of open transactions are copied too. They then also count as lag.
	ReadUncommitted bool
}

// DefaultConfig returns the default settings.
func DefaultConfig() Config {
	return Config{
		Streams:             4,
		LaneBytes:           32 << 20,
		CommitInterval:      5 * time.Second,
		KeepFor:             2 * time.Second,
		RetryInterval:       10 * time.Second,
		FailingAfter:        7 * time.Second,
		DataLossGracePeriod: takeover.StaleViewTimeout,
		LateWriteWindow:     5 * time.Second,
	}
}

// maxCommitDelay limits how far a slow checkpoint store can extend the commit interval.
const maxCommitDelay = 10 * time.Second

// commitDelay returns the time until the next checkpoint commit, given the duration of the last commit. A slow
// checkpoint store gets longer intervals, so that commits do not overload it. The delay has an upper limit, because a
// single commit can be very slow during an outage of the store.
func (c Config) commitDelay(took time.Duration) time.Duration {
	return min(max(c.CommitInterval, 10*took), max(c.CommitInterval, maxCommitDelay))
}
