package logscan

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/slab"
)

const fetchBytes = 1 << 20

// Log reads one partition from its leader. It is a snapshot: the leader and the offsets are those at the time of Open.
type Log struct {
	client    *wire.Client
	set       *Set // nil unless the log is from a Set
	partition route.Partition
	broker    int32
	isr       []int32 // set only by Open
	committed bool
	onAborted func(first route.Offset) // if set, it is called for each aborted transaction in a Fetch response
	// Start is the log start offset. End is the high watermark, or the last stable offset if the log was opened in
	// read_committed mode.
	Start, End route.Offset
	// TopicID is zero if the brokers have no topic IDs.
	TopicID route.TopicID
	// Skipped, if set, is called for each marker and each aborted batch that a scan skips.
	Skipped func(batch.Batch)
}

// IsFence reports whether a batch is the marker with which a cutover has fenced a producer ID.
func IsFence(b batch.Batch) bool { return b.Control() && b.ProducerEpoch() == wire.FenceEpoch }

// Open looks up the leader and the offsets of a partition. If committed is true, reads skip aborted and open
// transactions.
func Open(ctx context.Context, client *wire.Client, partition route.Partition, committed bool) (Log, error) {
	log := Log{client: client, partition: partition, committed: committed}
	m, err := client.Metadata(ctx, partition.Topic)
	if err != nil {
		return log, err
	}
	log.TopicID = m.Topics[partition.Topic].ID
	if log.broker, err = m.Leader(partition); err != nil {
		return log, err
	}

	for _, other := range m.Topics[partition.Topic].Partitions {
		if other.Partition == partition.Partition {
			log.isr = other.ISR
		}
	}

	listOffset := func(at int64) (route.Offset, error) {
		found, err := client.ListOffsets(ctx, map[route.Partition]int32{partition: log.broker}, at, committed)
		if err != nil {
			return 0, err
		}
		if err = found[partition].Err; err != nil {
			return 0, err
		}
		return found[partition].Offset, nil
	}
	if log.Start, err = listOffset(wire.AtStart); err != nil {
		return log, fmt.Errorf("%s: cannot list the log offsets: %w", partition, err)
	}
	if log.End, err = listOffset(wire.AtEnd); err != nil {
		return log, fmt.Errorf("%s: cannot list the log offsets: %w", partition, err)
	}
	return log, nil
}

// Leader returns the ID of the broker that led the partition at the time of Open.
func (l Log) Leader() int32 { return l.broker }

// InSyncReplicas returns the log, followed by a Log for each in-sync follower. Such a Log reads from that follower
// (KIP-392), and its Leader method returns the follower's ID.
func (l Log) InSyncReplicas() []Log {
	replicas := []Log{l}
	for _, l.broker = range l.isr {
		if l.broker != replicas[0].broker {
			replicas = append(replicas, l)
		}
	}
	return replicas
}

// Each calls visit, in order, for each batch that overlaps the offset range [from, to), until visit returns false. A
// batch is valid only during the call. Control batches are skipped, and so are aborted transactions if the log was
// opened in read_committed mode.
func (l Log) Each(ctx context.Context, from, to route.Offset, visit func(batch.Batch) (more bool, err error)) error {
	_, err := l.walk(ctx, from, to, visit)
	return err
}

// StartOfAborted returns the first offset of the oldest aborted transaction that was still open at an offset. It returns
// that offset if there is none, or if the log was not opened in read_committed mode.
func (l Log) StartOfAborted(ctx context.Context, at route.Offset) (route.Offset, error) {
	start := at
	l.onAborted = func(first route.Offset) { start = min(start, first) }
	err := l.Each(ctx, at, at+1, func(batch.Batch) (bool, error) { return false, nil })
	if errors.Is(err, errNoBatch) { // no abort marker follows
		return at, nil
	}
	return start, err
}

// walk is like Each. It also reports whether the scanned offset range is complete. A range is complete if compaction
// and retention have removed no records from it.
func (l Log) walk(
	ctx context.Context, from, to route.Offset, visit func(batch.Batch) (more bool, err error),
) (whole bool, err error) {
	at := max(from, l.Start)
	to = min(to, l.End)
	if at >= to {
		return from >= l.Start, nil
	}
	conn := l.set.take(l.broker)
	if conn == nil {
		if conn, err = l.client.Dial(ctx, l.broker); err != nil {
			return false, err
		}
	}
	defer l.set.release(l.broker, conn)

	reader := &scanner{
		log:      l,
		conn:     conn,
		pool:     slab.NewPool(slab.NewBudget(fetchBytes), fetchBytes),
		to:       to,
		visit:    visit,
		hasHoles: from < l.Start,
	}

	size := int32(fetchBytes)
	if l.set != nil {
		size = firstFetchBytes
	}
	for ; at < to && !reader.stopped; size = min(16*size, fetchBytes) {
		next, err := reader.fetch(ctx, at, size)
		if err != nil {
			return false, fmt.Errorf("cannot read %s at offset %d: %w", l.partition, at, err)
		}
		if next == at && !reader.stopped {
			return false, fmt.Errorf("cannot read %s at offset %d: the broker returned no records although the log extends to offset %d",
				l.partition, at, to) //nolint:err113 // never matched
		}
		at = next
	}
	return !reader.hasHoles, nil
}

// errNoBatch occurs if the log cleaner has removed the last batch of an idle partition, for example.
var errNoBatch = errors.New("the broker returned no records although its high watermark is higher")

// scanner holds the state of one scan of an offset range.
type scanner struct {
	log      Log
	conn     *wire.Conn
	pool     *slab.Pool
	aborted  wire.Aborted
	to       route.Offset
	visit    func(batch.Batch) (bool, error)
	stopped  bool
	hasHoles bool // records have been removed from the scanned range
}

// fetch sends one Fetch request for the given offset, visits the returned batches, and returns the next offset to
// fetch.
func (r *scanner) fetch(ctx context.Context, at route.Offset, size int32) (route.Offset, error) {
	a, s, err := r.conn.FetchOne(ctx, wire.SingleFetch{
		Partition:     r.log.partition,
		At:            at,
		ReadCommitted: r.log.committed,
		Pool:          r.pool,
		Bytes:         size,
	})
	if err != nil {
		return at, err
	}
	defer s.Release()
	if len(a.RecordBatches) == 0 && route.Offset(a.HighWatermark) >= r.to {
		return at, errNoBatch
	}
	if r.log.onAborted != nil {
		for _, transaction := range a.AbortedTransactions {
			r.log.onAborted(route.Offset(transaction.FirstOffset))
		}
	}
	r.aborted.Reset(a.AbortedTransactions, r.log.committed)
	return r.scan(a.RecordBatches, at)
}

// scan visits the batches of one response and returns the next offset.
func (r *scanner) scan(records []byte, at route.Offset) (route.Offset, error) {
	for at < r.to {
		current, rest, err := batch.Next(records)
		if errors.Is(err, io.EOF) || errors.Is(err, batch.ErrTruncated) {
			break
		}
		if err != nil {
			return at, err
		}
		if err = current.Check(); err != nil {
			return at, err
		}
		if err = current.CheckCRC(); err != nil {
			return at, err
		}

		records = rest
		keep := r.aborted.Keeps(current)
		if current.NextOffset() <= at {
			continue
		}
		r.hasHoles = r.hasHoles || current.BaseOffset() > at || !current.Control() && !current.Dense()
		switch {
		case current.BaseOffset() >= r.to:
		case !keep && r.log.Skipped != nil:
			r.log.Skipped(current)
		case keep && current.Records() > 0:
			more, err := r.visit(current)
			r.stopped = !more
			if err != nil || r.stopped {
				return at, err
			}
		}
		at = current.NextOffset()
	}
	return at, nil
}
