package boundary

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

var noProducer = batch.Producer{ID: -1, Epoch: -1, Sequence: -1}

// numbers returns the offset of each record of a partition, by the record's number.
func (l *testLogs) numbers(p route.Partition) map[int]route.Offset {
	log, err := l.Open(l.t.Context(), p, true)
	require.NoError(l.t, err)
	found := map[int]route.Offset{}
	_, err = (&logscan.Source{Log: log}).EachRecord(l.t.Context(), log.Start, log.End, func(r *batch.Record) bool {
		n, _ := strconv.Atoi(string(r.Value))
		found[n] = r.Offset
		return true
	})
	require.NoError(l.t, err)
	return found
}

func filtered(number int) bool { return number%7 == 0 }

func testFilter(string) func(*batch.Record) (batch.Verdict, error) {
	return func(r *batch.Record) (batch.Verdict, error) {
		if n, _ := strconv.Atoi(string(r.Value)); filtered(n) {
			return batch.Drop, nil
		}
		return batch.Keep, nil
	}
}

// outage is the generated history of one partition. The source is written in its final state, so a record that the
// source has lost exists only on the target, under the same leader epoch as after a restored disk.
type outage struct {
	CutPartition

	random       *rand.Rand
	written      int
	copied, kept int // the source offsets that were mirrored, and those of them that the source has not lost
	mirrored     map[int]bool
	lost         map[int]bool
	compactsTo   int // the target's applications use keys below this one; 0 if they use unique keys
	intact       bool
}

func (o *outage) record(keys int) testRecord {
	o.written++
	if keys == 0 {
		return testRecord{1000 + o.written, o.written}
	}
	return testRecord{o.random.IntN(keys), o.written}
}

func newOutage(seed int, source, target *testLogs) *outage {
	t := source.t
	p := numbered(seed)
	random := rand.New(rand.NewPCG(uint64(seed), 1))
	o := &outage{random: random, mirrored: map[int]bool{}, lost: map[int]bool{}, Target: p}
	keys := []int{0, 0, 5, 30}[random.IntN(4)]
	committed := 1 + random.IntN(20)
	copied := committed + random.IntN(2)*random.IntN(20)
	kept := []int{copied, copied, random.IntN(copied)}[random.IntN(3)]
	o.copied, o.kept = copied, kept
	producer := batch.Producer{ID: int64(seed)}
	o.intact, o.compactsTo = keys == 0, keys*random.IntN(2)
	c := offsets.Checkpoint{Partition: p, ProducerID: producer.ID, Opened: true, Sealed: true}
	var built offsets.MapBuilder
	var targetEnd route.Offset
	for i := range copied {
		before := targetEnd
		switch r, marker := o.record(keys), random.IntN(8) == 0; {
		case marker && i < kept:
			require.NoError(t, source.mark(p, 1<<40))
		case !marker:
			o.lost[r.number] = i >= kept
			if i < kept {
				require.NoError(t, source.send(p, noProducer, r))
			}
			if !filtered(r.number) {
				require.NoError(t, target.send(p, producer, r))
				o.mirrored[r.number] = true
				producer.Sequence++
				targetEnd++
				if i < committed {
					built.Add(route.Offset(i), targetEnd-1, 1)
					c.Sequence, c.TargetOffset = c.Sequence+1, targetEnd
				}
			}
		}
		if target.Filled && targetEnd == before {
			require.NoError(t, target.mark(p, producer.ID))
			targetEnd++
			if i < committed {
				built.Add(route.Offset(i), before, 1)
				c.TargetOffset = targetEnd
			}
		}
		if i >= committed && random.IntN(10) == 0 { // an application has moved early
			require.NoError(t, target.send(p, batch.Producer{ID: int64(1000*seed + 1000 + i)}, o.record(0)))
			targetEnd++
		}
	}
	c.SourceOffset = route.Offset(committed)
	built.Add(c.SourceOffset, c.TargetOffset, 0)
	o.Checkpoint = c.WithMap(&built)
	for range random.IntN(2) * random.IntN(40) {
		require.NoError(t, source.send(p, noProducer, o.record(keys)))
	}
	return o
}

func TestBoundaryNeverOmitsARecord(t *testing.T) {
	t.Parallel()
	checkBoundaries(t, false)
}

func TestBoundaryNeverOmitsARecordBetweenFilledOffsets(t *testing.T) {
	t.Parallel()
	checkBoundaries(t, true)
}

func checkBoundaries(t *testing.T, filled bool) {
	t.Helper()
	seeds := 150
	if testing.Short() {
		seeds = 30
	}
	source, target := embeddedLogs(t, int32(seeds)), embeddedLogs(t, int32(seeds))
	source.Records, target.Filled = testFilter, filled
	var outages []*outage
	var parts []CutPartition
	for seed := range seeds {
		outages = append(outages, newOutage(seed, source, target))
		parts = append(parts, outages[seed].CutPartition)
	}
	endings, failed := FindEndings(t.Context(), target.Cluster, parts)
	require.Empty(t, failed)
	for seed, o := range outages {
		p := numbered(seed)
		parts[seed].Ending = endings[p]
		for range o.random.IntN(20) {
			require.NoError(t, target.send(p, noProducer, o.record(o.compactsTo)))
		}
		l := []*testLogs{source, target}[o.random.IntN(2)]
		if o.random.IntN(5) == 0 {
			o.intact = false
			require.NoError(t, l.fake.DeleteRecords("t", p.Partition, o.random.Int64N(int64(l.end(p))+1)))
		}
	}
	source.fake.Compact()
	target.fake.Compact()
	boundaries, failed := FindBoundaries(t.Context(), source.Cluster, target.Cluster, parts)
	require.Empty(t, failed)
	inexact := 0
	for seed, o := range outages {
		p := numbered(seed)
		b := boundaries[p]
		onSource := source.numbers(p)
		onTarget := target.numbers(p)
		c, about := b.Checkpoint, []any{"seed %d: %+v, %+v\n%v\n%v", seed, b, endings[p], onSource, onTarget}
		if b.Inexact {
			inexact++
		}
		// Compaction also removes markers. A record that has replaced a lost one may then seem to have had a copy.
		o.intact = o.intact && (!filled || !b.Inexact || o.kept == o.copied)
		require.False(t, b.Inexact && o.intact && c.SourceOffset > 0, about...)
		for n, offset := range onSource {
			if stranded := offset >= c.SourceOffset; !filtered(n) && (!b.Inexact || !stranded) {
				require.Equal(t, !o.mirrored[n], stranded, about...)
			}
			if copied, found := onTarget[n]; found && offset < c.SourceOffset {
				require.LessOrEqual(t, c.Translate(offset).Offset, copied, about...)
				require.True(t, !o.intact || c.Translate(offset+1).Offset > copied, about...)
			}
		}
		for n, offset := range onTarget {
			foreign := slices.ContainsFunc(endings[p].Foreign, func(r route.Range) bool { return r.From <= offset && offset < r.To })
			if _, found := onSource[n]; found && !b.Inexact {
				require.Less(t, offset, c.TargetOffset, about...)
			} else if !o.mirrored[n] && !foreign || o.lost[n] && o.intact {
				require.GreaterOrEqual(t, offset, c.TargetOffset, about...)
			}
		}
		require.NoError(t, b.UndoSeed(target.end(p)).Validate())
		reverse := b.ReverseSeed(p, 0, source.end(p))
		if filled && o.intact && len(endings[p].Foreign) == 0 {
			require.Empty(t, reverse.Shifted(0), about...)
		}
		require.Equal(t, source.end(p), reverse.Translate(c.TargetOffset).Offset, about...)
	}
	require.Less(t, inexact, map[bool]int{false: seeds / 4, true: seeds / 3}[filled])
}

// mirroredLogs returns two clusters that have the same 10 records, and their checkpoint.
func mirroredLogs(t *testing.T) (source, target *testLogs, parts []CutPartition) {
	t.Helper()
	source, target = embeddedLogs(t, 1), embeddedLogs(t, 1)
	for i := range 10 {
		require.NoError(t, source.send(numbered(0), noProducer, testRecord{i, i}))
		require.NoError(t, target.send(numbered(0), batch.Producer{ID: 7, Sequence: int32(i)}, testRecord{i, i}))
	}
	c := offsets.Checkpoint{Partition: numbered(0), SourceOffset: 10, TargetOffset: 10, Sequence: 10, ProducerID: 7, Opened: true}
	parts = []CutPartition{{Checkpoint: c, Target: numbered(0)}}
	endings, failed := FindEndings(t.Context(), target.Cluster, parts)
	require.Empty(t, failed)
	parts[0].Ending = endings[numbered(0)]
	return source, target, parts
}

func TestCleanBoundaryCostsOneFetchFromEachCluster(t *testing.T) {
	t.Parallel()
	source, target, parts := mirroredLogs(t)
	fetches := kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Observe: true, Count: -1}
	fromSource, fromTarget := source.fake.Fault(fetches), target.fake.Fault(fetches)
	found, failed := FindBoundaries(t.Context(), source.Cluster, target.Cluster, parts)
	require.Empty(t, failed)
	require.True(t, found[numbered(0)].Checkpoint.Identical())
	require.EqualValues(t, 10, found[numbered(0)].Checkpoint.SourceOffset)
	require.Equal(t, []int{1, 1}, []int{fromSource.Hits(), fromTarget.Hits()})
}

func TestLeaderEpochOverridesEqualRecords(t *testing.T) {
	t.Parallel()
	source, target, parts := mirroredLogs(t)
	source.fake.ControlKey(int16(kmsg.OffsetForLeaderEpoch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		return &kmsg.OffsetForLeaderEpochResponse{Version: req.GetVersion(), Topics: []kmsg.OffsetForLeaderEpochResponseTopic{{
			Topic: "t", Partitions: []kmsg.OffsetForLeaderEpochResponseTopicPartition{{EndOffset: 6}},
		}}}, nil, true
	})
	found, failed := FindBoundaries(t.Context(), source.Cluster, target.Cluster, parts)
	require.Empty(t, failed)
	c := found[numbered(0)].Checkpoint
	require.Equal(t, []route.Offset{6, 6}, []route.Offset{c.SourceOffset, c.TargetOffset})

	parts[0].Checkpoint.SourceTopicID = route.TopicID{1}
	_, failed = FindBoundaries(t.Context(), source.Cluster, target.Cluster, parts)
	require.ErrorIs(t, failed[numbered(0)], ErrSourceReplaced)
}

// A failback would copy the late record to the source, which has it already.
func TestBoundaryIsInexactAfterAWriteOfAnUnfencedWorker(t *testing.T) {
	t.Parallel()
	source := embeddedLogs(t, 1)
	target := embeddedLogs(t, 1)
	p := numbered(0)
	stranded := testRecord{1, 1}
	require.NoError(t, source.send(p, noProducer, stranded))
	parts := []CutPartition{{Target: p, Checkpoint: offsets.Checkpoint{
		Partition: p, ProducerID: 7, Sealed: true, Owners: offsets.Owners{}.With(offsets.Owner{Worker: "w1", ProducerID: 7}),
	}}}
	inexact := func() bool {
		found, failed := FindBoundaries(t.Context(), source.Cluster, target.Cluster, parts)
		require.Empty(t, failed)
		return found[p].Inexact
	}
	require.NoError(t, target.send(p, noProducer, testRecord{2, 2}))
	require.False(t, inexact(), "only an application has written to the target")
	require.NoError(t, target.send(p, batch.Producer{ID: 7}, stranded))
	require.True(t, inexact())
}

func TestOnlyRangesWithRecordsBecomeKnownGaps(t *testing.T) {
	t.Parallel()
	l, p := embeddedLogs(t, 1), numbered(0)
	var built offsets.MapBuilder
	for i := range 3 {
		built.Add(route.Offset(i), l.end(p), 1)
		require.NoError(t, l.send(p, batch.Producer{ID: 7, Sequence: int32(i)}, testRecord{i, i}))
		if i == 1 {
			require.NoError(t, l.send(p, noProducer, testRecord{9, 9}))
		} else {
			require.NoError(t, l.mark(p, 7))
		}
	}
	built.Add(3, 5, 1)
	c := offsets.Checkpoint{Partition: p, SourceOffset: 4, TargetOffset: 6, Sequence: 3, ProducerID: 7, Opened: true}
	l.Filled = true
	endings, failed := FindEndings(t.Context(), l.Cluster, []CutPartition{{Checkpoint: c.WithMap(&built), Target: p}})
	require.Empty(t, failed)
	require.Equal(t, []offsets.Gap{{Kind: offsets.GapForeign, OnTarget: true, From: 3, To: 4}}, endings[p].Gaps)
	require.EqualValues(t, 4, endings[p].Last.Offset, "the last record precedes a marker")
}

func TestFillersBetweenRecordsAreFoundUntilTheyAreRemoved(t *testing.T) {
	t.Parallel()
	l, p := embeddedLogs(t, 1), numbered(0)
	require.NoError(t, l.send(p, batch.Producer{ID: 7}, testRecord{-1, 1}))
	require.NoError(t, l.send(p, batch.Producer{ID: 7, Sequence: 1}, testRecord{2, 2}))
	part := CutPartition{Checkpoint: offsets.NotStarted(p), Target: p}
	part.Checkpoint.Padding = offsets.Padding{ProducerID: 7, CopyTo: 2}
	for _, readable := range []bool{true, false} {
		listed := logscan.Describe(t.Context(), l.Client, []string{"t"}, time.Minute)
		require.Equal(t, readable, FindFillers(t.Context(), l.Cluster, listed, []CutPartition{part})[p] != nil)

		endings, failed := FindEndings(t.Context(), l.Cluster, []CutPartition{part})
		require.Empty(t, failed)
		part.Ending = endings[p]
		require.Equal(t, readable, l.DeleteFillers(t.Context(), &part, func(_, _ string) error { return nil }) != nil)
		require.Contains(t, l.numbers(p), 2, "only the operator deletes records")
		require.NoError(t, l.fake.DeleteRecords("t", 0, 1))
	}
	boundaries, failed := FindBoundaries(t.Context(), l.Cluster, l.Cluster, []CutPartition{part})
	require.Empty(t, failed)
	require.True(t, boundaries[p].Inexact, "the stranded tail has a copied record")
	require.EqualValues(t, 2, boundaries[p].Checkpoint.TargetOffset, "a failback does not copy that record back")
}

func TestSeedShowsATruncationBeforeTheFirstStart(t *testing.T) {
	t.Parallel()
	_, target, parts := mirroredLogs(t)
	cut := Boundary{Checkpoint: parts[0].Checkpoint}
	p := parts[0].Target
	seeds := []offsets.Checkpoint{cut.ReverseSeed(p, 0, cut.Checkpoint.SourceOffset)}
	target.SetLeaderEpochs(t.Context(), seeds)

	target.fake.ControlKey(int16(kmsg.OffsetForLeaderEpoch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		return &kmsg.OffsetForLeaderEpochResponse{Version: req.GetVersion(), Topics: []kmsg.OffsetForLeaderEpochResponseTopic{{
			Topic: p.Topic, Partitions: []kmsg.OffsetForLeaderEpochResponseTopicPartition{{EndOffset: 6}},
		}}}, nil, true
	})
	intact, failed := target.IntactUntil(t.Context(), map[route.Partition]offsets.Checkpoint{p: seeds[0]})
	require.Empty(t, failed)
	require.EqualValues(t, 6, intact[p])
}
