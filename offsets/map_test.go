package offsets

import (
	"encoding/json"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/causeway-mirror/causeway/internal/route"
)

// at returns a checkpoint at the end of the builder's map.
func at(b *MapBuilder) Checkpoint {
	c := example()
	c.SourceOffset, c.TargetOffset = b.End()
	c.Sequence = 0
	return c.WithMap(b)
}

func exact(offset route.Offset) Translation { return Translation{Offset: offset, Precision: Exact} }

// requireTranslation ignores the wording of the reason.
func requireTranslation(t *testing.T, got Translation, offset route.Offset, precision Precision) {
	t.Helper()
	require.Equal(t, Translation{offset, precision, got.Reason}, got)
	require.Equal(t, precision == Exact, got.Reason == "")
}

// withHoles has records at source offsets 0-9, 11-20, 22-31 and 40-44. Another producer wrote target offsets 30-36.
func withHoles() Checkpoint {
	var b MapBuilder
	b.Add(0, 0, 10)
	b.Add(11, 10, 10)
	b.Add(22, 20, 10)
	b.Add(40, 37, 5)
	b.Add(46, 42, 0)
	return at(&b)
}

func TestOffsetsInAndAroundHolesAreExact(t *testing.T) {
	t.Parallel()
	c := withHoles()
	for source, target := range map[route.Offset]route.Offset{0: 0, 9: 9, 10: 10, 11: 10, 12: 11, 21: 20, 31: 29, 32: 37, 39: 37, 41: 38, 45: 42, 46: 42} {
		require.Equal(t, exact(target), c.Translate(source), source)
	}
	for target, source := range map[route.Offset]route.Offset{0: 0, 10: 11, 29: 31, 30: 40, 37: 40, 41: 44, 42: 46} {
		require.Equal(t, exact(source), reversedOf(c).Translate(target), target)
	}
	requireTranslation(t, c.Translate(47), 42, Clamped)
	requireTranslation(t, c.Translate(-1), route.NoOffset, Unknown)
	c.SourceOffset, c.TargetOffset = 60, route.NoOffset
	requireTranslation(t, c.Translate(12), 11, Exact)
	requireTranslation(t, c.Translate(50), 42, Earlier)
	requireTranslation(t, c.Translate(61), 42, Clamped)
}

// The encoding is a stored format. Changing it requires a new format version.
func TestMapIsStored(t *testing.T) {
	t.Parallel()
	text, err := json.Marshal(withHoles())
	require.NoError(t, err)
	require.Contains(t, string(text), `"offset_map":"AAApAAooLwgHAA=="`)
	var read Checkpoint
	require.NoError(t, json.Unmarshal(text, &read))
	require.True(t, read.Equal(withHoles()))
	require.Error(t, json.Unmarshal([]byte(strings.Replace(string(text), `AAApAAooLwgHAA==`, `AAApAAooLwg=`, 1)), &read))
}

func TestIdenticalOffsetsNeedNoStoredMap(t *testing.T) {
	t.Parallel()
	var b MapBuilder
	b.Add(0, 0, 500)
	c := example()
	c.SourceOffset = 500
	c.TargetOffset = 500
	c.Sequence = 500
	c = c.WithMap(&b)
	require.Zero(t, c.Map)
	require.Equal(t, exact(123), c.Translate(123))

	next := c
	next.ProducerEpoch, next.Sequence = c.ProducerEpoch+1, 0
	require.Equal(t, exact(123), next.Continuing(c).Translate(123), "an epoch bump lost the implied map")
}

func TestCheckpointWithoutMapGivesALowerBound(t *testing.T) {
	t.Parallel()
	c := example() // the epoch has copied 1180 records, with 20 source offsets and 10 target offsets unexplained
	requireTranslation(t, c.Translate(1200), 1190, Exact)
	requireTranslation(t, c.Translate(1100), 1080, Earlier)
	requireTranslation(t, c.Translate(5), 0, Earlier)
	requireTranslation(t, c.Translate(0), 0, Exact)
	c.ProducerID = -1
	requireTranslation(t, c.Translate(1100), 0, Earlier)
	c.SourceOffset, c.TargetOffset = route.NoOffset, route.NoOffset
	requireTranslation(t, c.Translate(0), route.NoOffset, Unknown)
}

func TestIdentical(t *testing.T) {
	t.Parallel()
	padded := Checkpoint{SourceOffset: 1000, TargetOffset: 1000}
	require.True(t, padded.Identical())
	b := padded.MapBuilder()
	b.Add(1000, 1000, 10)
	require.True(t, at(&b).Identical())
	b.Add(1011, 1010, 10)
	require.False(t, at(&b).Identical())
	b.Add(1021, 1021, 10)
	require.False(t, at(&b).Identical(), "the offsets are equal again, but ten records have other offsets")
	require.False(t, Checkpoint{SourceOffset: 1000, TargetOffset: 1000, Sequence: 990}.Identical())
}

func TestResetBackwardsUsesTheFirstCopyUntilTheSecondIsComplete(t *testing.T) {
	t.Parallel()
	var b MapBuilder
	b.Add(0, 0, 100)
	b.MoveTo(40, 100)
	b.Add(40, 100, 30)
	half := at(&b)
	requireTranslation(t, half.Translate(20), 20, Exact)
	requireTranslation(t, half.Translate(50), 40, Earlier)
	requireTranslation(t, half.Translate(90), 40, Earlier)
	b.Add(70, 130, 30)
	requireTranslation(t, at(&b).Translate(50), 110, Exact)

	b = half.MapBuilder()
	b.MoveTo(100, 130) // the operator undoes the reset, so offsets 70 to 99 are only in the first copy
	requireTranslation(t, at(&b).Translate(90), 40, Earlier)
}

func TestResetAfterACrashUsesTheRecordsThatWereInFlight(t *testing.T) {
	t.Parallel()
	next := withHoles()
	next.TargetOffset += 5
	b := next.Continuing(withHoles()).MapBuilder()
	b.Add(46, 47, 2)
	requireTranslation(t, at(&b).Translate(48), 42, Earlier)
	b.Add(48, 49, 3)
	requireTranslation(t, at(&b).Translate(48), 49, Exact)
}

func TestConsumerDoesNotSkipRecordsAtTheOffsetsOfLostCopies(t *testing.T) {
	t.Parallel()
	halted := withHoles()
	halted.LostOffsets = halted.TargetOffset - 15
	for _, logEnd := range []route.Offset{18, 42, 50} {
		next := withHoles()
		next.SourceOffset = 100
		next.TargetOffset = logEnd
		next = next.Continuing(halted)
		requireTranslation(t, next.Translate(15), 14, Exact)
		requireTranslation(t, next.Translate(17), 15, Earlier)
		requireTranslation(t, next.Translate(47), 15, Earlier)
		requireTranslation(t, next.Translate(100), logEnd, Exact)
	}
}

func TestRecordsAtLostOffsetsAreUsedUntilTheyAreCopiedAgain(t *testing.T) {
	t.Parallel()
	halted := withHoles()
	halted.LostOffsets = halted.TargetOffset - 15
	next := withHoles()
	next.TargetOffset = 20 // five records after the checkpoint were stored at the lost offsets
	next = next.Continuing(halted)
	require.EqualValues(t, 15, next.Translate(next.SourceOffset+2).Offset)
}

func TestMapIsNotContinuedInAnotherLog(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*Checkpoint){
		"source topic":     func(c *Checkpoint) { c.SourceTopicID = route.TopicID{9} },
		"target topic":     func(c *Checkpoint) { c.TargetTopicID = route.TopicID{9} },
		"target partition": func(c *Checkpoint) { c.SetTargetPartition(c.Partition.Partition + 1) },
	} {
		next := withHoles()
		require.Equal(t, next, next.Continuing(withHoles()))
		change(&next)
		require.Equal(t, Translation{0, Earlier, ReasonApproximate}, next.Continuing(withHoles()).Translate(12), name)
	}
}

func TestMapSize(t *testing.T) {
	t.Parallel()
	var regular, random MapBuilder
	for i := range route.Offset(100_000) {
		regular.Add(11*i, 10*i, 10)
	}
	require.Less(t, at(&regular).Map.Size(), 16, "transactions of one size must share an entry")

	rng := rand.New(rand.NewPCG(1, 1))
	var sources, targets []route.Offset
	grow := func(holes int) Checkpoint {
		for range holes {
			source, target := random.End()
			source += 1 + route.Offset(rng.IntN(100))
			sources, targets = append(sources, source), append(targets, target)
			random.Add(source, target, 1+rng.Int64N(30))
			random.Thin(MaxMapBytes)
		}
		return at(&random)
	}
	c := grow(8000)
	require.Equal(t, exact(targets[1]), c.Translate(sources[1]))
	c = grow(100_000)
	require.LessOrEqual(t, c.Map.Size(), MaxMapBytes)
	require.Equal(t, exact(targets[len(targets)-6000]), c.Translate(sources[len(sources)-6000]))
	for i := 0; i < len(sources); i += 997 {
		lag := c.TargetOffset - targets[i]
		require.InDelta(t, float64(targets[i]-lag/64), float64(c.Translate(sources[i]).Offset), float64(lag/64), "at most 1/32 of the lag is read again")
	}
}

// copied is a mirrored record.
type copied struct{ source, target route.Offset }

// history applies random operations to a builder and to a list of all records on the target.
type history struct {
	b       MapBuilder
	records []copied
	rewound bool // some records are on the target twice
	// removed has the source offsets that a hole has covered. A record that was copied before a reset is gone there.
	removed map[route.Offset]bool
}

func (h *history) step(t *rapid.T) {
	draw := func(name string, most route.Offset) route.Offset {
		return route.Offset(rapid.Int64Range(0, int64(most)).Draw(t, name))
	}
	source, target := h.b.End()
	switch op := draw("operation", 19); {
	case op < 14:
		hole := draw("hole", 3)
		foreign := draw("foreign", 7) / 7
		n := draw("records", 4)
		for range 1 + draw("repeats", 3) {
			for i := range hole {
				h.removed[source+i] = true
			}
			for i := range n {
				delete(h.removed, source+hole+i)
				h.records = append(h.records, copied{source + hole + i, target + foreign + i})
			}
			h.b.Add(source+hole, target+foreign, int64(n))
			source, target = h.b.End()
		}
	case op < 16:
		n := draw("records", 4)
		for range n {
			source, target = source+draw("hole", 2), target+draw("foreign", 1)
			h.records = append(h.records, copied{source, target})
			source, target = source+1, target+1
		}
		h.b.Cover(source, target, int64(draw("known records", n)))
	case op == 16:
		h.b.MoveTo(draw("reset", source+10), target)
		h.rewound = true
	case op == 17 && !h.rewound:
		end := draw("truncation", target)
		for len(h.records) > 0 && h.records[len(h.records)-1].target >= end {
			h.records = h.records[:len(h.records)-1]
		}
		h.b.MoveTo(source, end)
	default:
		h.b.Thin(unencodedBytes + 48) // small enough for a short history
		text, err := json.Marshal(at(&h.b))
		require.NoError(t, err)
		var read Checkpoint
		require.NoError(t, json.Unmarshal(text, &read))
		h.b = read.MapBuilder()
	}
}

func TestTranslationNeverSkipsAndIsExactWhenItSaysSo(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		h := history{removed: map[route.Offset]bool{}}
		for range rapid.IntRange(1, 80).Draw(t, "steps") {
			h.step(t)
		}
		c, last := at(&h.b), map[route.Offset]route.Offset{}
		for _, r := range h.records {
			last[r.source] = r.target
		}
		for offset := range max(c.SourceOffset, c.TargetOffset) + 2 {
			got, back := c.Translate(offset), reversedOf(c).Translate(offset)
			for _, r := range h.records {
				skips := r.source >= offset && last[r.source] < got.Offset && !h.removed[r.source]
				repeats := r.source < offset && r.target >= got.Offset && got.Precision == Exact
				skipsBack := r.target >= offset && r.source < back.Offset
				repeatsBack := r.target < offset && r.source >= back.Offset && back.Precision == Exact
				if skips || skipsBack || !h.rewound && (repeats || repeatsBack) {
					t.Fatalf("offset %d: forward %+v, back %+v, but the target has %+v", offset, got, back, r)
				}
			}
		}
	})
}

// reversedOf returns the checkpoint from which the reverse route starts after a failback.
func reversedOf(c Checkpoint) Checkpoint {
	b := c.ReversedMap(c.SourceOffset, c.TargetOffset)
	return Checkpoint{SourceOffset: c.TargetOffset, TargetOffset: c.SourceOffset}.WithMap(&b)
}

func FuzzMap(f *testing.F) {
	f.Add([]byte(withHoles().Map.encoded), int64(12))
	f.Add([]byte{9, 0, 0xfe, 0xff, 0xff, 0xff, 0x0f, 0x28, 3, 0, 5}, int64(1<<33))
	f.Fuzz(func(t *testing.T, raw []byte, offset int64) {
		text, err := Map{string(raw)}.MarshalText()
		require.NoError(t, err)
		c := example()
		if c.Map.UnmarshalText(text) != nil {
			require.Zero(t, c.Map)
			return
		}
		require.LessOrEqual(t, c.Translate(route.Offset(offset)).Offset, c.TargetOffset)
		require.LessOrEqual(t, reversedOf(c).Translate(route.Offset(offset)).Offset, c.SourceOffset)
		b := builderOf(c.Map)
		b.Thin(MinMapBytes)
		require.True(t, b.snapshot().valid())
		require.LessOrEqual(t, b.snapshot().Size(), MinMapBytes)
	})
}
