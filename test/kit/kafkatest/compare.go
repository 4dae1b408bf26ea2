package kafkatest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// Diff is the result of Compare. The copy is exact if every field except Records is zero.
type Diff struct {
	Records    int64  // number of source records
	Lost       int64  // source records missing from the target
	Extra      int64  // target records not in the source, such as duplicates
	Disordered int64  // target records that are out of source order
	First      string // description of the first difference, or empty
}

// Equal reports whether every target partition has the same records in the same order as the source partition.
func (d Diff) Equal() bool { return d.First == "" && d.Lost == 0 && d.Extra == 0 && d.Disordered == 0 }

// String returns a one-line summary.
func (d Diff) String() string {
	return fmt.Sprintf("records=%d lost=%d extra=%d disordered=%d %s", d.Records, d.Lost, d.Extra, d.Disordered, d.First)
}

// Compare reads a topic from both clusters with read_committed, up to the current last stable offsets. It compares
// keys, values, headers, timestamps and order in each partition. If toTopic is empty, the target topic has the source
// topic's name. A read error fails the test. Differences are only returned, because some tests expect them.
func Compare(t testing.TB, src, dst []string, topic, toTopic string) Diff {
	t.Helper()
	d, err := CompareTopics(t.Context(), Comparison{Source: src, Target: dst, Topic: topic, ToTopic: toTopic})
	if err != nil {
		t.Fatalf("compare topic %s: %v", topic, err)
	}
	return d
}

// RequireCopy requires that toTopic on the target has each record of the topic once and in order. It also requires a
// minimum number of records, so that an empty topic cannot pass.
func (c *Cluster) RequireCopy(t testing.TB, target *Cluster, topic, toTopic string, least int64) {
	t.Helper()
	d := Compare(t, c.Bootstrap(), target.Bootstrap(), topic, toTopic)
	require.True(t, d.Equal(), "topic %s: %s", topic, d)
	require.GreaterOrEqual(t, d.Records, least, "topic %s has fewer records than expected", topic)
}

// Comparison holds the arguments of CompareTopics.
type Comparison struct {
	Source, Target   []string // bootstrap addresses
	Topic            string
	ToTopic          string // the topic on the target; empty means Topic
	IgnoreTimestamps bool   // set this if the target topic uses LogAppendTime
	// Foreign is a header key. Target records with this header come from another producer and are skipped.
	Foreign string
	// Shifted, if set, is called with the source offset of each record that has a different offset on the target. The
	// calls are complete only if the Diff is equal.
	Shifted func(partition int32, offset int64)
}

// CompareTopics is Compare for use outside a test. It uses 16 bytes of memory per source and target record.
func CompareTopics(ctx context.Context, c Comparison) (Diff, error) {
	if c.ToTopic == "" {
		c.ToTopic = c.Topic
	}
	var src, dst map[int32][]recordHash
	var errSrc, errDst error
	var wg sync.WaitGroup
	wg.Go(func() { src, errSrc = fingerprints(ctx, c.Source, c.Topic, "", !c.IgnoreTimestamps) })
	wg.Go(func() { dst, errDst = fingerprints(ctx, c.Target, c.ToTopic, c.Foreign, !c.IgnoreTimestamps) })
	wg.Wait()
	if err := errors.Join(errSrc, errDst); err != nil {
		return Diff{}, err
	}
	var d Diff
	if len(src) != len(dst) {
		d.note("source has %d partitions, target %d", len(src), len(dst))
	}
	for p := range int32(max(len(src), len(dst))) {
		d.partition(p, src[p], dst[p])
		for i := range min(len(src[p]), len(dst[p])) {
			if c.Shifted != nil && src[p][i].offset != dst[p][i].offset {
				c.Shifted(p, src[p][i].offset)
			}
		}
	}
	return d, nil
}

// recordHash is the fingerprint and offset of a record.
type recordHash struct {
	sum    uint64
	offset int64
}

// partition adds the differences of one partition to d. It allocates only if the source and target differ.
func (d *Diff) partition(p int32, src, dst []recordHash) {
	d.Records += int64(len(src))
	same := 0
	for same < len(src) && same < len(dst) && src[same].sum == dst[same].sum {
		same++
	}
	src, dst = src[same:], dst[same:]
	switch {
	case len(src) == 0 && len(dst) == 0:
		return
	case len(dst) == 0:
		d.note("partition %d: records from source offset %d onward are missing", p, src[0].offset)
	case len(src) == 0:
		d.note("partition %d: unexpected records from target offset %d onward", p, dst[0].offset)
	default:
		d.note("partition %d: record at target offset %d differs from source offset %d", p, dst[0].offset, src[0].offset)
	}
	// Maps each record hash to the indexes of the source records with that hash, in ascending order. An index is
	// removed when its record is found on the target.
	unmatched := make(map[uint64][]int, len(src))
	for i, r := range src {
		unmatched[r.sum] = append(unmatched[r.sum], i)
	}
	last := -1
	for _, r := range dst {
		at := unmatched[r.sum]
		if len(at) == 0 {
			d.Extra++
			continue
		}
		unmatched[r.sum] = at[1:]
		if at[0] < last {
			d.Disordered++
		}
		last = max(last, at[0])
	}
	for _, at := range unmatched {
		d.Lost += int64(len(at))
	}
}

func (d *Diff) note(format string, args ...any) {
	if d.First == "" {
		d.First = fmt.Sprintf(format, args...)
	}
}
