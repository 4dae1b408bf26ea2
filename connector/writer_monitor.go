package connector

import (
	"context"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror"
)

// writerMonitor reads the target offsets that a lane has not written, to find out whether they hold records.
type writerMonitor struct {
	table         *partitionTable
	target        *wire.Client
	readCommitted bool
}

// check resolves the unexpected offsets of all lanes. The next call repeats a read that has no result.
func (m *writerMonitor) check(ctx context.Context) {
	var pending []mirror.Unexpected
	var targets []route.Partition
	m.table.mu.Lock()
	for _, p := range m.table.activeLocked() {
		if unexpected, found := p.lane.Unexpected(); found {
			pending = append(pending, unexpected)
			targets = append(targets, unexpected.Target)
		}
	}
	m.table.mu.Unlock()
	if len(pending) == 0 {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	logs := logscan.OpenAll(ctx, m.target, targets)
	defer logs.Close()
	for _, unexpected := range pending {
		if found, known := m.hasRecords(ctx, logs, unexpected); known {
			unexpected.Resolve(found)
		}
	}
}

// hasRecords reports whether a range has a record that the lane has not written. Offsets that can never be read count as
// such records. The result is unknown while a transaction is open in the range.
func (m *writerMonitor) hasRecords(ctx context.Context, logs *logscan.Set, in mirror.Unexpected) (found, known bool) {
	log, err := logs.Log(in.Target, m.readCommitted)
	if err != nil {
		return false, false
	}
	err = log.Each(ctx, in.From, in.To, func(b batch.Batch) (bool, error) {
		found = b.ProducerID() != in.Own.ProducerID || b.ProducerEpoch() != in.Own.Epoch || in.Own.ProducerID < 0
		return !found, nil
	})
	found = found || in.From < log.Start || errclass.Of(err) == errclass.Authorization
	return found, found || err == nil && in.To <= log.End
}
