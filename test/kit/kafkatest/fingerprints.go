package kafkatest

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/kafkad"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// idleTimeout is how long a reader waits for a record before it checks whether any records remain.
const idleTimeout = 3 * time.Second

// fingerprints reads a topic up to its current last stable offsets and returns the record hashes of each partition in
// order. If foreign is not empty, records with that header key are skipped.
func fingerprints(ctx context.Context, bootstrap []string, topic, foreign string, timestamps bool) (map[int32][]recordHash, error) {
	out := map[int32][]recordHash{}
	partitions, err := visit(ctx, bootstrap, topic, func(r *kgo.Record) {
		if !hasHeader(r, foreign) {
			out[r.Partition] = append(out[r.Partition], recordHash{fingerprint(r, timestamps), r.Offset})
		}
	})
	for p := range int32(partitions) {
		if _, ok := out[p]; !ok {
			out[p] = nil
		}
	}
	return out, err
}

// Records returns the committed records of a topic up to its current last stable offsets, indexed by partition and in
// order. Empty partitions are included. A read error fails the test.
func Records(t testing.TB, bootstrap []string, topic string) [][]*kgo.Record {
	t.Helper()
	found := map[int32][]*kgo.Record{}
	partitions, err := visit(t.Context(), bootstrap, topic, func(r *kgo.Record) { found[r.Partition] = append(found[r.Partition], r) })
	if err != nil {
		t.Fatalf("read topic %s: %v", topic, err)
	}
	out := make([][]*kgo.Record, partitions)
	for p := range out {
		out[p] = found[int32(p)]
	}
	return out
}

// visit calls fn for each committed record up to the current last stable offsets, and returns the number of partitions.
func visit(ctx context.Context, bootstrap []string, topic string, fn func(*kgo.Record), opts ...kgo.Opt) (int, error) {
	cl, err := newClient(bootstrap, append([]kgo.Opt{
		kgo.AlwaysRetryEOF(), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(), kgo.FetchMaxWait(200 * time.Millisecond),
	}, opts...)...)
	if err != nil {
		return 0, fmt.Errorf("create consumer: %w", err)
	}
	defer cl.Close()
	partitions, ends, err := stableOffsets(ctx, cl, topic)
	if err != nil {
		return 0, err
	}
	connect := func(more ...kgo.Opt) (*kgo.Client, error) { return newClient(bootstrap, append(more, opts...)...) }
	next := map[int32]int64{} // offset after the last record read
	for len(ends) > 0 {
		poll, cancel := context.WithTimeout(ctx, idleTimeout)
		fetches := cl.PollFetches(poll)
		cancel()
		if ctx.Err() != nil {
			return 0, fmt.Errorf("read %s: %w", topic, ctx.Err())
		}
		if fetches.NumRecords() == 0 && poll.Err() != nil {
			if err := dropEmpty(ctx, connect, topic, next, ends); err != nil {
				return 0, err
			}
		}
		if err := fatal(fetches); err != nil {
			return 0, fmt.Errorf("read %s: %w", topic, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			next[r.Partition] = r.Offset + 1
			end, ok := ends[r.Partition]
			if ok && r.Offset < end && !r.Attrs.IsControl() {
				fn(r)
			}
			if r.Offset >= end-1 {
				delete(ends, r.Partition)
			}
		})
	}
	return partitions, nil
}

// hasHeader reports whether a record has a header with the key. It returns false for an empty key.
func hasHeader(r *kgo.Record, key string) bool {
	return key != "" && slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == key })
}

// stableOffsets returns the number of partitions and the last stable offset of each non-empty partition. It waits for
// a leader election, because a broker on a busy machine can lose its session at any time.
func stableOffsets(ctx context.Context, cl *kgo.Client, topic string) (partitions int, ends map[int32]int64, err error) {
	_ = kafkad.Poll(ctx, kafkad.ReadyWithin, func(ctx context.Context) error { // err holds the result of the last attempt
		partitions, ends, err = listStableOffsets(ctx, cl, topic)
		if errors.Is(err, kerr.LeaderNotAvailable) || errors.Is(err, kerr.NotLeaderForPartition) || errors.Is(err, kerr.OffsetNotAvailable) {
			return err
		}
		return nil
	})
	return partitions, ends, err
}

func listStableOffsets(ctx context.Context, cl *kgo.Client, topic string) (partitions int, ends map[int32]int64, err error) {
	adm := kadm.NewClient(cl)
	stable, err := adm.ListCommittedOffsets(ctx, topic)
	if err != nil {
		return 0, nil, fmt.Errorf("list last stable offsets of %s: %w", topic, err)
	}
	starts, err := adm.ListStartOffsets(ctx, topic)
	if err != nil {
		return 0, nil, fmt.Errorf("list log start offsets of %s: %w", topic, err)
	}
	if err := errors.Join(stable.Error(), starts.Error()); err != nil {
		return 0, nil, fmt.Errorf("list offsets of %s: %w", topic, err)
	}
	ends = map[int32]int64{}
	stable.Each(func(o kadm.ListedOffset) {
		partitions++
		if start, ok := starts.Lookup(topic, o.Partition); ok && start.Offset < o.Offset {
			ends[o.Partition] = o.Offset
		}
	})
	if partitions == 0 {
		return 0, nil, fmt.Errorf("topic %s has no partitions", topic)
	}
	return partitions, ends, nil
}

// fatal returns the first fetch error other than the poll timeout.
func fatal(fetches kgo.Fetches) error {
	for _, e := range fetches.Errors() {
		if !errors.Is(e.Err, context.DeadlineExceeded) {
			return fmt.Errorf("partition %d: %w", e.Partition, e.Err)
		}
	}
	return nil
}

// fingerprint hashes the record fields that replication must preserve. It includes lengths, and distinguishes null from
// empty.
func fingerprint(r *kgo.Record, timestamps bool) uint64 {
	h := fnv.New64a()
	number := func(n int64) {
		_, _ = h.Write(binary.BigEndian.AppendUint64(nil, uint64(n))) // a hash does not fail
	}
	put := func(b []byte) {
		if b == nil {
			number(-1)
			return
		}
		number(int64(len(b)))
		_, _ = h.Write(b) // a hash does not fail
	}
	put(r.Key)
	put(r.Value)
	number(int64(len(r.Headers)))
	for _, x := range r.Headers {
		put([]byte(x.Key))
		put(x.Value)
	}
	if timestamps {
		number(r.Timestamp.UnixMilli())
	}
	return h.Sum64()
}

// AwaitRecords waits until the topic's last stable offsets add up to at least records. Transaction markers and aborted
// records count too.
func AwaitRecords(t testing.TB, bootstrap []string, topic string, records int64) {
	t.Helper()
	cl, err := newClient(bootstrap)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	adm := kadm.NewClient(cl)
	testkit.Await(t, func() error {
		ends, err := adm.ListCommittedOffsets(t.Context(), topic)
		if err := errors.Join(err, ends.Error()); err != nil {
			return err
		}
		var sum int64
		ends.Each(func(o kadm.ListedOffset) { sum += o.Offset })
		if sum < records {
			return fmt.Errorf("%s has %d of %d records", topic, sum, records)
		}
		return nil
	})
}
