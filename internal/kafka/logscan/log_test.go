package logscan

import (
	"slices"
	"strconv"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/slab"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
)

var part = route.Partition{Topic: "t"}

// broker is a cluster with one partition.
type broker struct {
	t      *testing.T
	kc     *kfake.Cluster
	client *wire.Client
}

func newBroker(t *testing.T) *broker {
	t.Helper()
	kc := kfaketest.NewCluster(t, kfake.SeedTopics(1, part.Topic))
	w, err := wire.NewClient(cluster.Config{Name: "c", Bootstrap: kc.ListenAddrs()}, hclog.NewNullLogger())
	require.NoError(t, err)
	t.Cleanup(w.Close)
	return &broker{t, kc, w}
}

// writer returns a client with its own producer ID.
func (b *broker) writer() *kgo.Client {
	b.t.Helper()
	cl := kfaketest.NewClient(b.t, b.kc, kgo.DefaultProduceTopic(part.Topic))
	return cl
}

// write produces the numbers in [first, last) as one batch.
func (b *broker) write(cl *kgo.Client, first, last int) {
	b.t.Helper()
	var all []*kgo.Record
	for i := first; i < last; i++ {
		all = append(all, kgo.StringRecord(strconv.Itoa(i)))
	}
	require.NoError(b.t, cl.ProduceSync(b.t.Context(), all...).FirstErr())
}

func (b *broker) open() Log {
	b.t.Helper()
	l, err := Open(b.t.Context(), b.client, part, true)
	require.NoError(b.t, err)
	return l
}

func digestOf(n int) uint64 { return (&batch.Record{Value: []byte(strconv.Itoa(n))}).Digest() }

// odd is a filter that keeps odd numbers.
func odd(r *batch.Record) (batch.Verdict, error) {
	if n, err := strconv.Atoi(string(r.Value)); err != nil || n%2 == 0 {
		return batch.Drop, err
	}
	return batch.Keep, nil
}

// Source.Back must count mirrored records backward from an offset, regardless of batch boundaries.
func TestRecordsAreCountedBack(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	cl := b.writer()
	for i := range 10 {
		b.write(cl, 10*i, 10*i+10)
	}
	for name, row := range map[string]struct {
		handler func(*batch.Record) (batch.Verdict, error)
		end     route.Offset
		n       int64
		want    Back
	}{
		"nothing":                           {nil, 50, 0, Back{First: 50, Before: digestOf(49)}},
		"one":                               {nil, 50, 1, Back{First: 49, Before: digestOf(48)}},
		"middle of a batch":                 {nil, 57, 30, Back{First: 27, Before: digestOf(26)}},
		"start of a batch":                  {nil, 100, 70, Back{First: 30, Before: digestOf(29)}},
		"all":                               {nil, 100, 100, Back{First: 0}},
		"more than the log contains":        {nil, 100, 103, Back{First: 0}},
		"some are dropped":                  {odd, 60, 10, Back{First: 41, Before: digestOf(39)}},
		"the last record is dropped":        {odd, 59, 1, Back{First: 57, Before: digestOf(55)}},
		"no forwarded record precedes them": {odd, 60, 30, Back{First: 0}},
	} {
		s := Source{Log: b.open(), Records: row.handler}
		got, err := s.Back(t.Context(), row.end, row.n)
		require.NoError(t, err, name)
		require.Equal(t, row.want, got, name)
	}
	s := Source{Log: b.open(), Records: odd}
	_, err := s.Back(t.Context(), 101, 1)
	require.Regexp(t, `t-0\D+100\D+101`, err, "the partition, its log end offset and the expected offset")
	n, err := s.Count(t.Context(), 15, 95)
	require.NoError(t, err)
	require.EqualValues(t, 40, n)
	at, digest, err := s.First(t.Context(), 20, 100)
	require.NoError(t, err)
	require.Equal(t, []any{route.Offset(21), digestOf(21)}, []any{at, digest})
	at, _, err = s.First(t.Context(), 100, 200)
	require.NoError(t, err)
	require.Equal(t, route.NoOffset, at)
}

// Records are found by producer ID, epoch and sequence, even between the records of other producers.
func TestRecordsOfAProducerAreFound(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	ours, other := b.writer(), b.writer()
	id, epoch, err := ours.ProducerID(t.Context())
	require.NoError(t, err)
	isOurs := func(producerID int64) bool { return producerID == id }
	last, err := b.open().Tail(t.Context(), isOurs, Unlimited)
	require.NoError(t, err)
	require.False(t, last.Found)
	b.write(ours, 0, 10)
	b.write(other, 100, 120)
	b.write(ours, 10, 20) // at offset 30
	b.write(other, 120, 220)
	l := b.open()
	last, err = l.Tail(t.Context(), isOurs, Unlimited)
	require.NoError(t, err)
	require.Equal(t, []any{epoch, int32(19), route.Offset(39)}, []any{last.ProducerEpoch, last.Sequence, last.Offset})

	for sequence, want := range map[int32]route.Offset{0: 0, 9: 9, 10: 30, 15: 35, 19: 39, 20: route.NoOffset} {
		at, digest, err := l.Find(t.Context(), Sent{id, epoch, sequence}, l.End)
		require.NoError(t, err)
		require.Equal(t, want, at, sequence)
		if at >= 0 {
			require.Equal(t, digestOf(int(sequence)), digest)
		}
	}
	at, _, err := l.Find(t.Context(), Sent{id, epoch, 15}, 20)
	require.NoError(t, err)
	require.Equal(t, route.NoOffset, at, "the record is after the maximum offset")
	at, _, err = l.Find(t.Context(), Sent{id, epoch + 1, 5}, l.End)
	require.NoError(t, err)
	require.Equal(t, route.NoOffset, at)
}

// MatchDigests must find no match after records have been deleted from the scanned range. Otherwise it could mistake a
// later, identical record for a deleted record.
func TestMatchDigestsNeedsCompleteLog(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	cl := b.writer()
	for range 3 { // the same records three times
		b.write(cl, 0, 10)
	}
	const maxUnmatched = 1 << 20
	left := []uint64{digestOf(1), digestOf(3)}
	from := route.Position{}
	after, found, err := b.open().MatchDigests(t.Context(), from, left, maxUnmatched)
	require.NoError(t, err)
	require.True(t, found)
	require.Equal(t, route.Offset(4), after.Offset)
	_, found, err = b.open().MatchDigests(t.Context(), from, append(left, digestOf(50)), maxUnmatched)
	require.NoError(t, err)
	require.False(t, found)
	_, found, err = b.open().MatchDigests(t.Context(), from, []uint64{digestOf(50)}, 1)
	require.NoError(t, err)
	require.False(t, found)

	var upTo kadm.Offsets
	upTo.AddOffset(part.Topic, part.Partition, 2, -1)
	_, err = kadm.NewClient(cl).DeleteRecords(t.Context(), upTo)
	require.NoError(t, err)
	require.Equal(t, route.Offset(2), b.open().Start)
	_, found, err = b.open().MatchDigests(t.Context(), from, left, maxUnmatched)
	require.NoError(t, err)
	require.False(t, found, "a deleted record was matched with its later duplicate")
}

// Holes that compaction leaves between batches must be detected. A Fetch response that merely ends early must not
// count as a hole.
func TestLogHolesAreDetected(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	cl := b.writer()
	for i := range 3 {
		b.write(cl, 10*i, 10*i+10)
	}
	conn, err := b.client.Dial(t.Context(), b.open().broker)
	require.NoError(t, err)
	defer conn.Close()
	pool := slab.NewPool(slab.NewBudget(fetchBytes), fetchBytes)
	a, s, err := conn.FetchOne(t.Context(), wire.SingleFetch{Partition: part, Pool: pool, Bytes: fetchBytes})
	require.NoError(t, err)
	defer s.Release()
	first, rest, err := batch.Next(a.RecordBatches)
	require.NoError(t, err)
	_, third, err := batch.Next(rest)
	require.NoError(t, err)
	for name, row := range map[string]struct {
		records  []byte
		hasHoles bool
	}{
		"all":                         {a.RecordBatches, false},
		"the second batch is removed": {slices.Concat(first, third), true},
		"the first batch is removed":  {rest, true},
		"the response ends before the last batch": {a.RecordBatches[:len(a.RecordBatches)-len(third)], false},
	} {
		r := &scanner{to: 30, visit: func(batch.Batch) (bool, error) { return true, nil }}
		_, err := r.scan(row.records, 0)
		require.NoError(t, err)
		require.Equal(t, row.hasHoles, r.hasHoles, name)
	}
}

// DigestsAfter must read to the end of the log, even if the log has more records than the caller expects.
func TestDigestsAfterReadsToLogEnd(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	cl := b.writer()
	id, epoch, err := cl.ProducerID(t.Context())
	require.NoError(t, err)
	b.write(cl, 0, 10)
	b.write(b.writer(), 100, 120)
	b.write(cl, 10, 20) // at offset 30
	at := offsets.Checkpoint{ProducerID: id, ProducerEpoch: epoch, Sequence: 5, TargetOffset: 5}
	for n, known := range []int64{0, 15} {
		digests, whole, err := b.open().DigestsAfter(t.Context(), at, known)
		require.NoError(t, err)
		require.True(t, whole, n)
		require.Len(t, digests, 15)
		require.Equal(t, []uint64{digestOf(5), digestOf(19)}, []uint64{digests[0], digests[14]})
	}
}
