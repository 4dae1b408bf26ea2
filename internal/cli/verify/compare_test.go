package verify

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestVerifyFindsEveryDifference(t *testing.T) {
	t.Parallel()
	source := embedded(t, "orders")
	fill(t, source, "orders", sampleRecords()...)
	change := func(i int, f func(*kgo.Record)) func() []kgo.Record {
		return func() []kgo.Record {
			all := sampleRecords()
			f(&all[i])
			return all
		}
	}
	tr := testkit.NewTranscript(t)
	for _, row := range []struct {
		name    string
		records func() []kgo.Record
	}{
		{"equal", sampleRecords},
		{"value", change(0, func(r *kgo.Record) { r.Value = []byte("2") })},
		{"key", change(3, func(r *kgo.Record) { r.Key = nil })},
		{"null became empty", change(1, func(r *kgo.Record) { r.Value = []byte{} })},
		{"empty became null", change(2, func(r *kgo.Record) { r.Value = nil })},
		{"timestamp", change(1, func(r *kgo.Record) { r.Timestamp = r.Timestamp.Add(time.Millisecond) })},
		{"header order", change(3, func(r *kgo.Record) { r.Headers[0], r.Headers[1] = r.Headers[1], r.Headers[0] })},
		{"header lost", change(3, func(r *kgo.Record) { r.Headers = r.Headers[:1] })},
		{"record lost", func() []kgo.Record { return sampleRecords()[:4] }},
		{"record twice", func() []kgo.Record { all := sampleRecords(); return append(all, all[4]) }},
		{"order", func() []kgo.Record { all := sampleRecords(); all[0], all[1] = all[1], all[0]; return all }},
		{"older on the target", func() []kgo.Record { return append([]kgo.Record{{Key: []byte("old")}}, sampleRecords()...) }},
	} {
		target := embedded(t, "a.orders")
		fill(t, target, "a.orders", row.records()...)
		found := mustRun(t, source, target, "orders", `topics: {rename: "{source}.{topic}"}`)
		require.Equal(t, row.name == "equal", found.Equal, found)
		tr.Add(row.name, found.String())
	}
}

// Regression test: verify must report the records in a target partition that has no corresponding source partition.
func TestVerifyDetectsRecordsInExtraTargetPartitions(t *testing.T) {
	t.Parallel()
	source, target := embedded(t, "orders"), embedded(t)
	require.NoError(t, target.CreateTopic("orders", 4, nil))
	fill(t, source, "orders", sampleRecords()...)
	fill(t, target, "orders", sampleRecords()...)
	require.True(t, mustRun(t, source, target, "orders", "").Equal)
	fill(t, target, "orders", kgo.Record{Key: []byte("stray"), Partition: 3})
	require.Contains(t, mustRun(t, source, target, "orders", "").Difference, "orders-3")
}

func TestVerifySkipsRecordsDeletedOnTheSource(t *testing.T) {
	t.Parallel()
	source, target := embedded(t, "orders"), embedded(t, "orders")
	fill(t, source, "orders", sampleRecords()...)
	fill(t, target, "orders", sampleRecords()...)
	require.NoError(t, source.DeleteRecords("orders", 0, 2))
	found := mustRun(t, source, target, "orders", "")
	require.True(t, found.Equal, found)
	require.EqualValues(t, 3, found.Records)
	require.EqualValues(t, 2, found.Older)
}

func TestVerifyCannotCompare(t *testing.T) {
	t.Parallel()
	source, target := embedded(t, "orders"), embedded(t)
	for _, topics := range []string{"nothing", "none.*"} {
		_, err := run(t, source, target, topics, "")
		require.Error(t, err, topics)
	}
	require.Contains(t, mustRun(t, source, target, "orders", "").Difference, "orders", "a missing target topic is a difference")
}

// A topic that cannot be compared must not be reported as equal, and the result for the other topics must still be
// shown.
func TestVerifyContinuesAfterAnIncomparableTopic(t *testing.T) {
	t.Parallel()
	source, target := embedded(t, "orders", "a", "b", "lost"), embedded(t, "orders", "both")
	fill(t, source, "orders", sampleRecords()...)
	fill(t, target, "orders", sampleRecords()...)
	const merged = "topics: {rules: [{match: 'a|b', rename: both}]}"
	check := func(topics string, different bool, notCompared int) Result {
		found := mustRun(t, source, target, topics, merged)
		require.False(t, found.Equal, topics)
		require.Equal(t, different, found.Difference != "", found)
		require.Len(t, found.NotCompared, notCompared, found)
		return found
	}
	require.EqualValues(t, 5, check("orders,nothing", false, 1).Records)
	require.EqualValues(t, 5, check("orders,lost", true, 0).Records)
	require.EqualValues(t, 5, check("orders,a,b", false, 1).Records)
	_, err := run(t, source, target, "a,b", merged)
	require.Error(t, err, "no topic can be compared")
	fill(t, source, "orders", sampleRecords()[:1]...)
	check("orders,nothing", true, 1)
}

// Regression test: if retention deletes records during a comparison, the error must explain that, instead of showing
// only OFFSET_OUT_OF_RANGE.
func TestVerifyExplainsOffsetOutOfRange(t *testing.T) {
	t.Parallel()
	c := embedded(t, "orders")
	fill(t, c, "orders", sampleRecords()...)
	s, err := openSide(t.Context(), "source", cluster.Config{Bootstrap: c.ListenAddrs()}, true, testkit.Timeout)
	require.NoError(t, err)
	defer s.close()
	require.NoError(t, c.DeleteRecords("orders", 0, 2))
	_, err = s.read(route.Partition{Topic: "orders"}, 0).record(t.Context(), 4)
	testkit.NewTranscript(t).Add("read offset 0", testkit.ErrorText(err))
}

// The mirror purges the copy of a repartition topic at any time.
func TestVerifyRestartsIfRecordsAreDeletedAfterItListedTheOffsets(t *testing.T) {
	t.Parallel()
	for deleted, equal := range map[int64]bool{2: true, 3: false} {
		source, target := embedded(t, "orders"), embedded(t, "orders")
		records := sampleRecords()[:4] // one partition
		for i := range records {
			records[i].Timestamp = time.Now() // the source must still retain them
		}
		fill(t, source, "orders", records...)
		fill(t, target, "orders", records...)
		require.NoError(t, source.DeleteRecords("orders", 0, 2))
		deletion := make(chan error, 1)
		source.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
			source.DropControl()
			deletion <- target.DeleteRecords("orders", 0, deleted)
			return nil, nil, false
		})
		found := mustRun(t, source, target, "orders", "")
		require.NoError(t, <-deletion)
		require.Equal(t, equal, found.Equal, found)
	}
}
