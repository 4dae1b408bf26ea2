package controller

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/controller/assign"
	"github.com/causeway-mirror/causeway/controller/lag"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
)

const (
	// loadWindow is roughly the period over which a partition's rate is averaged. Workers report the last few seconds.
	loadWindow = time.Minute
	// idleWeight is the minimum load that a partition counts as, in bytes per second. Without a minimum, idle
	// partitions would count as no load at all. Balancing could then put all of them on one worker.
	idleWeight = 4 << 10
	// warmUpTime is how long a partition's measured rate is misleading after the partition starts on a worker. The rate
	// is 0 at first, and then too high while the worker copies the backlog.
	warmUpTime = 10 * time.Second
	// catchUpTime is how long measured rates are misleading after a Kafka outage. It is longer than warmUpTime, because
	// workers reconnect at different times and have a larger backlog.
	catchUpTime = 40 * time.Second
	// outagePause is how long balancing stays paused after a Kafka outage. It is longer than catchUpTime, so that
	// normal rates can be measured before balancing resumes.
	outagePause = time.Minute
)

// loadMeter measures the load of the partitions, and converts it to the weights that balancing uses.
type loadMeter struct {
	workload Workload
	liveness Liveness
	schedule *schedule
	loads    *loadTable
	lags     *lag.Table
}

// weigh takes a sample of every partition's rate.
func (m *loadMeter) weigh(ctx context.Context) error {
	rates, err := m.workload.Rates(ctx)
	now := time.Now()
	m.checkOutage(now)
	m.loads.add(rates, now)
	if err != nil {
		return fmt.Errorf("measure the load: %w", err)
	}
	return nil
}

// checkOutage pauses balancing if a worker cannot reach the source or the target cluster. The measured rates do not
// reflect the real load during such an outage. Stuck partitions then move only if another worker can reach both
// clusters.
func (m *loadMeter) checkOutage(now time.Time) {
	if m.liveness == nil {
		return
	}
	some, all := m.liveness.Degraded()
	if some {
		m.loads.distort(now.Add(catchUpTime))
		m.schedule.pause(now.Add(outagePause))
		m.schedule.wake()
	}
	if all {
		m.lags.RecordOutage(now)
	}
}

// weightedPartitions returns all partitions with their weights, as input for package assign.
func (m *loadMeter) weightedPartitions(state *coordination.State) []assign.Partition {
	now := time.Now()
	parts := state.Partitions()
	out := make([]assign.Partition, 0, len(parts))
	for _, p := range parts {
		topic := state.Topics[p.Topic]
		part := assign.Partition{
			Partition:   p,
			Weight:      assign.UnknownWeight,
			Owner:       topic.Owner(p.Partition),
			Pin:         state.Pins[p],
			Blacklisted: topic.Blacklisted(p.Partition),
			Stuck:       !state.Paused(p.Topic) && m.lags.Stuck(p, now),
		}
		if known, ok := m.loads.get(p); ok {
			part.Weight = max(known.mean, idleWeight)
		}
		if sample, ok := m.lags.Lagging(p, now); ok {
			part.Lag = sample.Time
		}
		out = append(out, part)
	}
	return out
}

// loadTable holds the measured load of each partition.
type loadTable struct {
	maxSamples int           // number of samples that are taken during loadWindow
	maxAge     time.Duration // a partition's load is forgotten if its last sample is older than this

	mu             sync.Mutex
	loads          map[route.Partition]load
	distortedUntil time.Time
}

type load struct {
	latest  Rate
	at      time.Time
	mean    float64 // mean rate in bytes per second; if samples is 0, the latest rate
	samples int     // number of samples that the mean is based on
}

func newLoadTable(cfg Config) *loadTable {
	return &loadTable{
		maxSamples: max(1, int(loadWindow/cfg.WeighInterval)),
		maxAge:     cfg.Lag.Valid,
		loads:      map[route.Partition]load{},
	}
}

// distort marks the rates that are measured before the given time as unreliable. They are not included in the mean
// loads.
func (l *loadTable) distort(until time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if until.After(l.distortedUntil) {
		l.distortedUntil = until
	}
}

// add records the measured rates. A partition that is missing from rates keeps its previous load for maxAge, because
// its worker may only be slow to respond.
func (l *loadTable) add(rates map[route.Partition]Rate, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.loads, func(_ route.Partition, old load) bool { return now.Sub(old.at) > l.maxAge })
	for p, rate := range rates {
		next := l.loads[p]
		next.latest = rate
		next.at = now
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
