package keys

import (
	"context"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Config has the limits for all comparisons of a process. The rates count both clusters together.
type Config struct {
	MemoryBytes      int64 // for the hashes of keys
	RecordsPerSecond int64
	BytesPerSecond   int64 // after decompression
}

// DefaultConfig returns the limits for a process with the given worker.memory.
func DefaultConfig(processMemory int64) Config {
	return Config{MemoryBytes: processMemory / 12, RecordsPerSecond: 400_000, BytesPerSecond: 32 << 20}
}

// sizeClass separates small partitions from large ones, whose comparison can take hours. A process compares one partition
// of each class at a time.
type sizeClass int

const (
	small sizeClass = iota
	large
	sizeClasses
)

const maxSmallOffsets = 200_000

func classOf(size route.Offset) sizeClass {
	if size <= maxSmallOffsets {
		return small
	}
	return large
}

// Budget applies a Config. All routes of a process share it. It is safe for concurrent use.
type Budget struct {
	cfg   Config
	slots [sizeClasses]backoff.Mutex

	mu             sync.Mutex
	throttledUntil time.Time // when the rates allow the records that have been read
}

// NewBudget returns a Budget.
func NewBudget(cfg Config) *Budget { return &Budget{cfg: cfg} }

// maxKeys returns how many keys a comparison may keep in memory.
func (b *Budget) maxKeys(class sizeClass) int {
	all := int(b.cfg.MemoryBytes / bytesPerKey)
	if class == small {
		return all / 4
	}
	return all - all/4
}

// minPause keeps small batches from starting a timer each.
const minPause = 20 * time.Millisecond

// throttle counts records that have been read, and waits until the rates allow more.
func (b *Budget) throttle(ctx context.Context, records, bytes int64) {
	seconds := max(float64(records)/float64(b.cfg.RecordsPerSecond), float64(bytes)/float64(b.cfg.BytesPerSecond))
	now := time.Now()
	b.mu.Lock()
	if b.throttledUntil.Before(now) {
		b.throttledUntil = now
	}
	b.throttledUntil = b.throttledUntil.Add(time.Duration(seconds * float64(time.Second)))
	pause := b.throttledUntil.Sub(now)
	b.mu.Unlock()

	if pause >= minPause {
		backoff.Sleep(ctx, pause)
	}
}
