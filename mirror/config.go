package mirror

import (
	"time"

	"github.com/causeway-mirror/causeway/mirror/takeover"
)

// Config is how lanes and streams behave.
type Config struct {
	// MaxBatchBytes is the size above which batches are split, whatever their target topic accepts; 0 = unlimited.
	MaxBatchBytes int
	// Streams is the number of mirror loops; partitions hash onto them.
	Streams int
	// LaneBytes is the most that one lane may hold, however long its round trips are.
	LaneBytes int64
	// LaneBatches is the most batches that one lane may hold; 0 = as many as fit LaneBytes.
	LaneBatches int
	// AckWindow is the number of batches of which only the last is sent with acks=all; 1 = each.
	AckWindow int
	// CommitInterval is the time between two commits of changed checkpoints.
	CommitInterval time.Duration
	// HoldFor is how long a lane keeps its data while its target can't be asked, before its memory goes to other lanes.
	HoldFor time.Duration
	// RetryInterval is the time after which a halted partition is tried again.
	RetryInterval time.Duration
	// DataLossGracePeriod is how long the target must appear to have lost records before the target_lost policy applies.
	DataLossGracePeriod time.Duration
	// LateWriteWindow is how long the target may still append a batch that was sent on a connection that is now closed.
	LateWriteWindow time.Duration
	// ReadUncommitted says that records of open transactions are copied too, and lack while they are not.
	ReadUncommitted bool
}

// DefaultConfig is what is right without a reason to change it.
func DefaultConfig() Config {
	return Config{
		Streams: 4, LaneBytes: 32 << 20, AckWindow: 1, CommitInterval: 5 * time.Second, HoldFor: 2 * time.Second,
		RetryInterval: 10 * time.Second, DataLossGracePeriod: takeover.StaleViewTimeout, LateWriteWindow: 5 * time.Second,
	}
}

// longestPause is how long positions may stay unstored for the store's sake, where the commit interval is not longer.
const longestPause = 10 * time.Second

// commitPause is the time until the next commit after one that took so long. A store that needs long gets longer intervals, so that committing never
// becomes the load; but a commit may also have waited for a store that was away, which is no reason to come late for the next one.
func (c Config) commitPause(took time.Duration) time.Duration {
	return min(max(c.CommitInterval, 10*took), max(c.CommitInterval, longestPause))
}
