package statelog

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/format"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/kv"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/slab"
)

// The reader holds one compressed response and decodes one record at a time. The consumer of franz-go would decode a
// whole response at once, which takes more than ten times its size.
const (
	fetchBytes = 2 << 20
	// throttledFetchBytes is the size of a fetch that follows a throttled one. A broker returns no records if the
	// response would exceed the consumer quota, of which the data path may leave little.
	throttledFetchBytes = 64 << 10
	maxDecodedBytes     = 16 << 20 // of one batch; the batches that this package writes have at most 1 MB
	maxForeign          = 1000     // keys of foreign records that are remembered
)

// progressInterval is how often a long first read logs its position.
const progressInterval = 10 * time.Second

// read prepares the topic, and then applies its records until ctx ends or the topic has lost records.
func (l *Log) read(ctx context.Context) {
	for retry := backoff.New(50*time.Millisecond, 5*time.Second); ; {
		err := l.prepare(ctx)
		if !errors.Is(err, errCreated) { // creating the topic is part of a normal first start
			l.update(func() {
				l.prepared = err == nil
				l.problem = err
			})
		}
		if err == nil {
			break
		}
		if retry.Wait(ctx) != nil {
			return
		}
	}
	l.running.Go(func() { backoff.Every(ctx, l.cfg.InspectInterval, func() { l.inspect(ctx) }) })
	follower := &reader{
		Log:     l,
		pool:    slab.NewPool(slab.NewBudget(fetchBytes), 0),
		retry:   backoff.New(20*time.Millisecond, time.Second),
		epoch:   -1,
		fetched: time.Now(),
		logged:  time.Now(),
	}
	for {
		err := follower.follow(ctx)
		if errors.Is(err, kv.ErrDamaged) {
			l.update(func() { l.damage = cmp.Or(l.damage, err) })
			return
		}
		// A short failure is normal while the partition gets a new leader.
		if errors.Is(err, kerr.TopicAuthorizationFailed) || time.Since(follower.fetched) > l.cfg.Timeout {
			l.update(func() { l.problem = err })
		}
		if follower.retry.Wait(ctx) != nil {
			return
		}
	}
}

// reader is the state of the goroutine that reads the topic. Only that goroutine changes Log.position, so it can read
// the position without the lock.
type reader struct {
	*Log

	pool    *slab.Pool
	retry   *backoff.Backoff
	epoch   int32     // the leader epoch of the latest batch, or -1
	fetched time.Time // when the latest fetch succeeded
	cleaner cleanerCheck

	caughtUp bool      // the first read has reached the high watermark
	logged   time.Time // when the first read has started, or has last logged its progress
}

// follow connects to the leader of the partition, and applies its records until there is an error.
func (r *reader) follow(ctx context.Context) error {
	fetch := wire.SingleFetch{Partition: route.Partition{Topic: r.topic()}, Pool: r.pool, Bytes: fetchBytes}
	leader, err := r.findLeader(ctx, fetch.Partition)
	if err != nil {
		return err
	}
	conn, err := r.wire.Dial(ctx, leader.Leader)
	if err != nil {
		return err
	}
	defer conn.Close()
	conn.ReplaceIfSilent(func() bool { return true }) // a Fetch request is always safe to repeat
	r.conn.Store(conn)
	fetch.LeaderEpoch = &leader.LeaderEpoch // a later leader rejects the fetch, so every new log is validated
	for ; err == nil; err = r.checkCleaner(ctx, conn, fetch) {
		fetch.At = route.Offset(r.position)
		if err = r.fetch(ctx, conn, fetch); err != nil {
			break
		}
		r.retry.Reset()
		r.fetched = time.Now()
		fetch.Bytes = fetchBytes
		if throttle := conn.Throttled(); throttle > 0 {
			r.throttle.add(throttle)
			fetch.Bytes = throttledFetchBytes
		}
	}
	return err
}

// findLeader returns the leader of the partition, if it still has the records that the process has read (KIP-320).
func (r *reader) findLeader(ctx context.Context, partition route.Partition) (leader wire.PartitionMetadata, err error) {
	metadata, err := r.wire.Metadata(ctx, partition.Topic)
	if err != nil {
		return leader, err
	}
	if _, err = metadata.Leader(partition); err != nil {
		return leader, err
	}
	topic := metadata.Topics[partition.Topic]
	if !r.acceptID(topic.ID) {
		return leader, r.lost(wasRecreated)
	}
	leader = topic.Partitions[0]
	if r.epoch < 0 {
		return leader, nil
	}
	query := wire.EpochQuery{Partition: partition, CurrentLeaderEpoch: leader.LeaderEpoch, LeaderEpoch: r.epoch}
	ends, err := r.wire.OffsetsForLeaderEpoch(ctx, leader.Leader, []wire.EpochQuery{query})
	end, found := ends[partition]
	err = cmp.Or(err, end.Err)
	switch {
	case errors.Is(err, wire.ErrUnsupported), errors.Is(err, kerr.ClusterAuthorizationFailed): // before Kafka 2.3
		return leader, nil
	case err == nil && found && end.End >= 0 && int64(end.End) < r.position:
		return leader, r.truncated()
	}
	return leader, err
}

// fetch applies the batches of one response.
func (r *reader) fetch(ctx context.Context, conn *wire.Conn, fetch wire.SingleFetch) error {
	fetched, buffer, err := conn.FetchOne(ctx, fetch)
	switch outOfRange := errors.Is(err, kerr.OffsetOutOfRange); {
	case outOfRange && fetch.At == 0:
		return r.lost(lacksFirstRecords)
	case outOfRange:
		return r.truncated()
	case err != nil:
		return unlessThrottled(err)
	}
	defer buffer.Release()
	if fetched.LogStartOffset > 0 {
		return r.lost(lacksFirstRecords)
	}
	defer r.publish(ctx, int64(fetch.At), fetched.HighWatermark)
	var decoder batch.Reader // not kept, because a large foreign record leaves large buffers
	for rest := fetched.RecordBatches; ; {
		var b batch.Batch
		if b, rest, err = batch.Next(rest); errors.Is(err, io.EOF) || errors.Is(err, batch.ErrTruncated) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := b.CheckCRC(); err != nil {
			return err
		}
		if err := r.apply(&decoder, b, fetched.HighWatermark); err != nil {
			return err
		}
	}
}

// publish wakes the waiting calls and the watches after a fetch that has started at the offset from.
func (r *reader) publish(ctx context.Context, from, highWatermark int64) {
	starting := !r.caughtUp && r.position > from
	r.caughtUp = r.caughtUp || r.position >= highWatermark
	r.update(func() {
		if starting {
			r.advanced = time.Now()
		}
		for w := range r.watches {
			w.notifyLocked()
		}
	})
	if !starting {
		return
	}

	kv.ReportProgress(ctx)
	if time.Since(r.logged) >= progressInterval {
		r.logged = time.Now()
		r.log.Info("reading the state topic", "topic", r.topic(), "offset", r.position, "high_watermark", highWatermark)
	}
}

// unlessThrottled returns nil for the empty response to a throttled fetch. The connection then delays the next fetch.
func unlessThrottled(err error) error {
	if errors.Is(err, kerr.ThrottlingQuotaExceeded) {
		return nil
	}
	return err
}

// eachRecord calls visit for the records of a batch. A record is valid only during the call.
func eachRecord(decoder *batch.Reader, b batch.Batch, visit func(*batch.Record)) error {
	decoder.MaxDecoded = maxDecodedBytes
	err := decoder.Reset(b)
	for err == nil && !b.Control() {
		var k *batch.Record
		if k, err = decoder.Next(); err == nil {
			visit(k)
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func (r *reader) apply(decoder *batch.Reader, fetched batch.Batch, highWatermark int64) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	err := eachRecord(decoder, fetched, func(k *batch.Record) {
		if offset := int64(k.Offset); offset >= r.position {
			r.skipToLocked(offset)
			r.position++
			r.applyRecordLocked(k)
		}
	})
	if _, foreign := errors.AsType[*batch.TooLargeError](err); foreign {
		remember(r.foreign, fmt.Sprint("batch ", fetched.BaseOffset()),
			fmt.Errorf("%s: the batch at offset %d is too large to be "+
				"Causeway's, and is ignored; produce tombstones for its keys, and restart after the log cleaner has run",
				r, fetched.BaseOffset()))
	} else if err != nil {
		return err
	}
	r.skipToLocked(int64(fetched.NextOffset()))
	r.epoch = fetched.LeaderEpoch()
	r.complete = r.complete || r.position >= highWatermark
	r.cleaner.appended += int64(fetched.Len())
	return nil
}

// skipToLocked records that the topic has no record between the position and an offset.
func (r *reader) skipToLocked(offset int64) {
	if offset > r.position {
		r.position = offset
		r.complete = false
		r.holes++
	}
}

func (r *reader) applyRecordLocked(k *batch.Record) {
	next, err := decode(k)
	name := string(k.Key[:min(len(k.Key), kv.MaxKeyBytes+len(slotSeparator)+slotLength)])
	delete(r.foreign, name)
	delete(r.unreadable, name)
	if err != nil {
		err = fmt.Errorf("%s: the record at offset %d with the key %.300q cannot be read: %w; "+
			"if it is not Causeway's, produce a tombstone for that key", r, k.Offset, name, err)
		// Compaction removes the earlier record with this key. If that may be a versioned key, or if a newer release has
		// stored state here, continuing could undo a promotion, for example.
		if !errors.Is(err, errForeign) || len(next.slot) == slotLength {
			r.noteUnreadableLocked(name, err)
			return
		}
		remember(r.foreign, name, err)
		next.value = nil // all processes then agree with a process that starts after the compaction
	}
	if old, exists := r.table.current[next.key]; exists && old.slot == next.slot {
		r.cleaner.noteReplaced(old.offset)
	}
	next.value = bytes.Clone(next.value)
	if !r.table.apply(next) {
		return
	}
	if _, waiting := r.pending[proposal{next.slot, next.version}]; waiting {
		r.pending[proposal{next.slot, next.version}] = true
	}
	for w := range r.watches {
		if strings.HasPrefix(next.key, w.prefix) {
			w.changed[next.key] = true
		}
	}
}

// noteUnreadableLocked makes the store unusable until the record with a Kafka key is replaced.
func (r *reader) noteUnreadableLocked(key string, cause error) {
	class := kv.ErrDamaged
	if format.IsNewer(cause) {
		class = kv.ErrUnavailable
	}
	err := fmt.Errorf("%w: %w", class, cause)
	if !remember(r.unreadable, key, err) {
		r.damage = cmp.Or(r.damage, err)
	}
}

// remember adds an error to a map, unless the map is full.
func remember(errs map[string]error, name string, err error) (added bool) {
	added = len(errs) < maxForeign
	if added {
		errs[name] = err
	}
	return added
}
