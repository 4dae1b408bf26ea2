package controller

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
)

const (
	// loadWindow is roughly the period over which a partition's rate is averaged. Workers report the last few seconds.
	loadWindow = time.Minute
	// idleWeight is the least weight of a partition, in bytes per second. Without it, a trickle in one partition would
	// outweigh any number of idle ones, and balancing would put all of those on one worker.
	idleWeight = 4 << 10
	// warmUpTime is how long a partition's rate is distorted after it starts: first it is 0, then the backlog inflates it.
	warmUpTime = 10 * time.Second
	// catchUpTime is the same after an outage. Workers reconnect at different times and have a larger backlog.
	catchUpTime = 40 * time.Second
	// outagePause is how long balancing stays paused after an outage. It leaves time for samples after catchUpTime.
	outagePause = time.Minute
)

// loadTable holds the measured load of each partition.
type loadTable struct {
	maxSamples int           // in loadWindow
	maxAge     time.Duration // of a partition's last sample

	mu             sync.Mutex
	loads          map[route.Partition]load
	distortedUntil time.Time
}

type load struct {
	latest  Rate
	at      time.Time
	mean    float64 // bytes per second; the latest rate while samples is 0
	samples int     // undistorted samples in mean
}

func newLoadTable(cfg Config) *loadTable {
	return &loadTable{maxSamples: max(1, int(loadWindow/cfg.WeighInterval)), maxAge: cfg.Lag.Valid, loads: map[route.Partition]load{}}
}

// distort keeps the samples before the given time out of the means.
func (l *loadTable) distort(until time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if until.After(l.distortedUntil) {
		l.distortedUntil = until
	}
}

// add records samples. A partition without a sample keeps its load for maxAge, because its worker may only be slow.
func (l *loadTable) add(rates map[route.Partition]Rate, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.loads, func(_ route.Partition, old load) bool { return now.Sub(old.at) > l.maxAge })
	for p, rate := range rates {
		next := l.loads[p]
		next.latest, next.at = rate, now
		if !now.Before(l.distortedUntil) {
			next.samples = min(next.samples+1, l.maxSamples)
			next.mean += (rate.Bytes - next.mean) / float64(next.samples)
		} else if next.samples == 0 {
			next.mean = rate.Bytes
		}
		l.loads[p] = next
	}
}

func (l *loadTable) get(p route.Partition) (load, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	found, ok := l.loads[p]
	return found, ok
}

// Rate returns a partition's most recent rate, or false if it has not been measured.
func (t *Term) Rate(p route.Partition) (Rate, bool) {
	found, ok := t.loads.get(p)
	return found.latest, ok
}

// weigh takes a sample of every partition's rate.
func (t *Term) weigh(ctx context.Context) error {
	rates, err := t.deps.Workload.Rates(ctx)
	now := time.Now()
	t.checkOutage(now)
	t.loads.add(rates, now)
	if err != nil {
		return fmt.Errorf("measure the load: %w", err)
	}
	return nil
}

// checkOutage pauses balancing if a worker cannot reach the source or the target, because the rates then say nothing
// about the load. Stuck partitions also stay, unless another worker can reach both clusters and might help.
func (t *Term) checkOutage(now time.Time) {
	if t.deps.Liveness == nil {
		return
	}
	some, all := t.deps.Liveness.Degraded()
	if some {
		t.loads.distort(now.Add(catchUpTime))
		t.schedule.pause(now.Add(outagePause))
		t.wake()
	}
	if all {
		t.lag.recordOutage(now)
	}
}
