package recoverypoint

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
)

const (
	// MaxInterval is the longest allowed time between two measurements.
	MaxInterval = 10 * time.Second
	// minInterval is the time after which a failed measurement is repeated, and a new partition is measured.
	minInterval = time.Second
	listTimeout = 10 * time.Second
	// readTimeout limits the time that one measurement spends on Fetch requests. The remaining partitions are read by
	// later measurements.
	readTimeout = 5 * time.Second
)

// Source reads the source cluster. Both methods return the results of the partitions that succeeded, even with an
// error.
type Source interface {
	// LogEnds returns the log end offsets, which include the records of open transactions.
	LogEnds(ctx context.Context, parts []route.Partition) (map[route.Partition]route.Offset, error)
	// FirstRecords returns the first record of each range; see logscan.FirstRecords.
	FirstRecords(ctx context.Context, ranges map[route.Partition]logscan.Range) (map[route.Partition]logscan.First, error)
}

// NewSource returns the Source that reads a real cluster.
func NewSource(client *wire.Client) Source { return kafkaSource{client} }

type kafkaSource struct{ client *wire.Client }

// LogEnds implements Source.
func (s kafkaSource) LogEnds(ctx context.Context, parts []route.Partition) (map[route.Partition]route.Offset, error) {
	ends, _, err := s.client.EndOffsets(ctx, parts, false)
	return ends, err
}

// FirstRecords implements Source.
func (s kafkaSource) FirstRecords(ctx context.Context, ranges map[route.Partition]logscan.Range) (map[route.Partition]logscan.First, error) {
	return logscan.FirstRecords(ctx, s.client, ranges)
}

// Route reports the progress of the mirrored partitions. It has no partitions while this controller is not the leader.
type Route interface {
	// PartitionCount returns the number of partitions. It does no I/O.
	PartitionCount() int
	// Progress returns the progress of every partition.
	Progress(ctx context.Context) []Progress
}

// Monitor measures the recovery points of one route. Its methods are safe for concurrent use. The zero value makes no
// measurements, and knows only what the workers report.
type Monitor struct {
	mu        sync.Mutex
	histories map[route.Partition]*history
}

// Age returns the age of the partition's oldest source record that is not on the target, at the time p.At. It returns 0
// if there is no such record, and Unknown if that cannot be determined. It does no I/O.
func (m *Monitor) Age(p Progress) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if h := m.histories[p.Partition]; h != nil {
		return h.age(p)
	}
	return newHistory().age(p)
}

// Run measures the route at the given interval, which must not exceed MaxInterval, until ctx ends.
func (m *Monitor) Run(ctx context.Context, interval time.Duration, r Route, source Source, log hclog.Logger) {
	var due time.Time
	measured, warned := 0, false
	backoff.Every(ctx, min(interval, minInterval), func() {
		start, count := time.Now(), r.PartitionCount()
		if count == measured && start.Before(due) {
			return
		}
		ranges, err := m.listEnds(ctx, r.Progress(ctx), source)
		if err != nil { // the lag measurement and the workers already report an unreachable source
			log.Debug("failed to list the log end offsets of the source; retrying", "error", err)
			due = start
		} else {
			measured, due = count, start.Add(interval-minInterval/2) // without the margin, jitter would skip a tick
		}
		err = m.readRecords(ctx, ranges, source)
		if err != nil && !warned && ctx.Err() == nil {
			log.Warn("failed to read record timestamps from the source; the recovery point may be unknown or too high", "error", err)
		}
		warned = err != nil
	})
}

// listEnds adds the current log end offsets to the histories. It returns the ranges whose first record must be read.
func (m *Monitor) listEnds(ctx context.Context, progress []Progress, source Source) (map[route.Partition]logscan.Range, error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	parts := make([]route.Partition, len(progress))
	for i := range progress {
		parts[i] = progress[i].Partition
	}
	now := time.Now() // a record that the response does not include was appended after this time
	ends, err := source.LogEnds(ctx, parts)

	m.mu.Lock()
	defer m.mu.Unlock()
	histories, ranges := make(map[route.Partition]*history, len(parts)), map[route.Partition]logscan.Range{}
	for _, p := range progress {
		h := m.histories[p.Partition]
		if h == nil {
			h = newHistory()
		}
		histories[p.Partition] = h
		end, listed := ends[p.Partition]
		if !listed {
			end = route.NoOffset
		}
		if h.observe(p, end, now) {
			ranges[p.Partition] = logscan.Range{From: h.offset, To: end, SkipDeleted: p.NeverStarted}
		}
	}
	m.histories = histories
	return ranges, err
}

func (m *Monitor) readRecords(ctx context.Context, ranges map[route.Partition]logscan.Range, source Source) error {
	if len(ranges) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	records, err := source.FirstRecords(ctx, ranges)
	m.mu.Lock()
	defer m.mu.Unlock()
	for p, record := range records {
		m.histories[p].setRecord(ranges[p].From, record)
	}
	if ctx.Err() != nil && len(records) > 0 {
		return nil // there were too many partitions for one measurement
	}
	return err
}
