package statelog

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kv"
)

// barrier is one round trip through the topic, which concurrent callers of sync share.
type barrier struct {
	done chan struct{}
	err  error // valid after done is closed
}

// sync waits until this process has read every write that completed before the call.
//
// It appends a record and waits to read it back. Asking for the log end offset would not work: a broker that has lost
// its leadership can still respond with an old offset, and the last offsets of a compacted topic may have no record.
func (l *Log) sync(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	l.mu.Lock()
	if l.damage != nil {
		defer l.mu.Unlock()
		return l.damage
	}
	if l.barrier == nil {
		next := &barrier{done: make(chan struct{})}
		l.barrier = next
		l.running.Go(func() { l.pass(context.WithoutCancel(ctx), next) }) // Close ends the round trip
	}
	b := l.barrier
	l.mu.Unlock()
	select {
	case <-b.done:
		return b.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (l *Log) pass(ctx context.Context, b *barrier) {
	defer close(b.done)
	l.syncing.Lock()
	defer l.syncing.Unlock()
	l.mu.Lock()
	l.barrier = nil // a later caller may depend on a write that completes after this barrier's record
	l.mu.Unlock()
	b.err = l.roundTrip(ctx, []record{{key: "sync", value: []byte("{}")}})
	if errors.Is(b.err, kv.ErrRejected) { // no caller can use a topic that rejects this record
		// Not wrapped, because it is retriable.
		problem := fmt.Errorf("the state topic rejects even the smallest record: %s", b.err.Error())
		l.update(func() { l.problem = problem })
		b.err = l.unavailable(problem)
	}
}

// roundTrip appends records and waits until this process has read them back.
func (l *Log) roundTrip(ctx context.Context, records []record) error {
	var position int64
	if err := l.await(ctx, func() bool {
		position = l.position
		return l.prepared
	}); err != nil {
		return err
	}
	last, err := l.produce(ctx, records, false)
	if err != nil {
		return err
	}
	if last < position {
		l.update(func() { l.damage = cmp.Or(l.damage, l.truncated()) })
	}
	return l.await(ctx, func() bool {
		if !l.complete || l.position <= last {
			return false
		}
		l.problem = nil
		return true
	})
}

// produce appends records with acks=all and returns the highest offset. If alone is true, no other write is in flight
// at the same time.
//
// A broker rejects a whole batch, and franz-go then fails all buffered records, also those of other callers. None of
// them was appended. Each caller therefore sends its records again, alone and in halves, until one record is rejected
// by itself.
func (l *Log) produce(ctx context.Context, records []record, alone bool) (last int64, err error) {
	sent, err := l.send(ctx, records, alone)
	if err != nil || len(sent.failed) == 0 {
		return sent.last, err
	}
	rejected := errors.Is(sent.cause, kerr.MessageTooLarge) || errors.Is(sent.cause, kerr.RecordListTooLarge) ||
		errors.Is(sent.cause, kerr.InvalidRecord)
	switch {
	case rejected && alone && len(records) == 1:
		return 0, l.rejections.Reject(records[0].key, fmt.Errorf("%s does not accept its value of %d bytes "+
			"(max.message.bytes should be at least %s): %w", l, len(records[0].value), maxMessageBytes, sent.cause))
	case rejected:
		alone = true
		l.update(func() { l.isolating++ })
		defer l.update(func() { l.isolating-- })
	case errors.Is(sent.cause, kgo.ErrRecordTimeout) && sent.throttled: // the timeout of franz-go includes throttle time
		last, err = l.produce(ctx, sent.failed, alone)
		return max(last, sent.last), err
	default:
		l.update(func() { l.problem = sent.cause })
		return 0, l.unavailable(sent.cause)
	}
	for half := range slices.Chunk(sent.failed, (len(sent.failed)+1)/2) {
		if last, err = l.produce(ctx, half, alone); err != nil {
			return 0, err
		}
		sent.last = max(sent.last, last)
	}
	return sent.last, nil
}

// maxBuffered is the size of the buffered records at which further writes wait. A record stays buffered after its caller
// has given up, so the retries during an outage would otherwise add up.
const maxBuffered = 2 << 20

// outcome is the result of Log.send.
type outcome struct {
	last      int64    // the highest offset of the appended records
	failed    []record // in their original order
	cause     error    // of the first failure
	throttled bool     // a quota has delayed the records
}

// send passes records to franz-go, and waits for the result of each.
func (l *Log) send(ctx context.Context, records []record, alone bool) (outcome, error) {
	size := 0
	for i := range records {
		size += len(records[i].key) + len(records[i].value) + 2*recordOverhead
	}
	var client *kgo.Client
	err := l.await(ctx, func() bool {
		free := alone && l.buffered == 0 || !alone && l.isolating == 0 && l.buffered < maxBuffered
		if free {
			l.renewClientLocked(ctx)
			l.produced += int64(len(records))
			l.buffered += size
			client = l.client
		}
		return free
	})
	if err != nil {
		return outcome{}, err
	}
	var result outcome // guarded by l.mu until left is 0
	left := len(records)
	started := time.Now()
	for _, r := range records {
		// When the context of one record ends, franz-go fails all buffered records, also those of other callers.
		client.TryProduce(context.WithoutCancel(ctx), r.encode(l.topic()), func(k *kgo.Record, err error) {
			l.mu.Lock()
			defer l.mu.Unlock()
			result.last = max(result.last, k.Offset)
			if err != nil {
				result.failed = append(result.failed, r)
				err = clients.ExplainFranzDisconnect(l.cfg.Cluster, err) // prepare has used the same settings
				result.cause = cmp.Or(result.cause, l.explain("Write", err))
			}
			left--
			if left == 0 {
				l.buffered -= size
				l.wakeLocked()
			}
		})
	}
	if err := l.await(ctx, func() bool { return left == 0 }); err != nil {
		return outcome{}, err
	}
	_, untilEnd := l.throttle.read()
	result.throttled = untilEnd > -time.Since(started)
	return result, nil
}

// maxProduced is the number of records after which the producer is replaced. franz-go lets a batch span the wraparound of
// sequence numbers (see offsets.UntilWraparound), which a process with 10,000 busy partitions would reach in twelve days.
const maxProduced = 1 << 30

// renewClientLocked replaces a producer that has sent maxProduced records. The new one starts at sequence 0 of another producer
// ID. No record may be buffered, because the two producers would not keep the order.
func (l *Log) renewClientLocked(ctx context.Context) {
	if l.produced < maxProduced || l.buffered > 0 {
		return
	}
	next, err := l.newClient(ctx)
	if err != nil {
		return // the next write tries again, and the old producer has another 2³⁰ sequence numbers
	}
	l.running.Go(l.client.Close)
	l.client = next
	l.produced = 0
}

// Put implements kv.Store. It returns when this process has read the keys back.
func (l *Log) Put(ctx context.Context, values map[string][]byte) error {
	records := make([]record, 0, len(values))
	for key, value := range values {
		if err := l.rejections.Check(key, value); err != nil {
			return err
		}
		records = append(records, record{key: key, value: value})
	}
	if err := ctx.Err(); err != nil || len(records) == 0 {
		return err
	}
	return l.roundTrip(ctx, records)
}

// Update implements kv.Store.
func (l *Log) Update(ctx context.Context, keys []string, change kv.Change) error {
	open := make(map[string]bool, len(keys))
	for _, key := range keys {
		open[key] = true
	}
	if err := l.sync(ctx); err != nil {
		return err
	}
	for len(open) > 0 {
		if err := l.attempt(ctx, open, change); err != nil {
			return err
		}
	}
	return nil
}

// errOutcomeUnknown is reported when the log cleaner has removed records before this process read them. One of those
// records may have been the write that won the compare-and-set.
var errOutcomeUnknown = errors.New("the process fell behind the log cleaner, so the outcome of its write is unknown")

// attempt makes one compare-and-set on each open key, and removes the keys that need no further attempt.
func (l *Log) attempt(ctx context.Context, open map[string]bool, change kv.Change) error {
	before := make(map[string]record, len(open))
	err := l.await(ctx, func() bool {
		for key := range open {
			before[key] = record{version: l.table.current[key].version, value: l.table.value(key)}
		}
		return l.complete
	})
	if err != nil {
		return err
	}
	values := map[string][]byte{}
	for key, old := range before {
		if values[key], err = change(key, old.value); err != nil {
			return err
		}
		if bytes.Equal(values[key], old.value) {
			delete(values, key)
			delete(open, key)
		} else if err = l.rejections.Check(key, values[key]); err != nil {
			return err
		}
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	proposed, records, holes := l.propose(before, values)
	if len(records) > 0 {
		err = l.roundTrip(ctx, records)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil && l.holes != holes {
		err = l.unavailable(errOutcomeUnknown)
	}
	for id, r := range proposed {
		if l.pending[id] && err == nil {
			l.table.setOwned(r, true)
			delete(open, r.key)
		}
		delete(l.pending, id)
	}
	return err
}

// propose prepares the writes of the keys that still have the version on which their new value is based.
func (l *Log) propose(
	before map[string]record, values map[string][]byte,
) (proposed map[proposal]record, records []record, holes int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(values, func(key string, _ []byte) bool {
		return !l.complete || l.table.current[key].version != before[key].version
	})
	proposed = make(map[proposal]record, len(values))
	for key, value := range values {
		next := l.writer.propose(l.table, key, value)
		id := proposal{next[0].slot, next[0].version}
		proposed[id] = next[0]
		l.pending[id] = false
		records = append(records, next...)
	}
	return proposed, records, l.holes
}
