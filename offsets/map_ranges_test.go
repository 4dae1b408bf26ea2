package offsets

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
)

func TestNextForeignFindsEveryTargetHole(t *testing.T) {
	t.Parallel()
	var b MapBuilder
	b.Add(0, 0, 3)
	for i := range route.Offset(3) { // equal segments, which are stored as one series
		b.Add(3+2*i, 4+3*i, 2)
	}
	b.Add(10, 12, 2)   // a source hole only
	b.Cover(14, 17, 2) // one of three target offsets has another record
	b.Add(14, 17, 2)
	c := Checkpoint{SourceOffset: 16, TargetOffset: 19}.WithMap(&b)
	var found []route.Offset
	for from := range route.Offset(21) {
		found = append(found, c.NextForeign(from))
	}
	require.Equal(t, []route.Offset{3, 3, 3, 3, 6, 6, 6, 9, 9, 9, 14, 14, 14, 14, 14, 15, 16, 19, 19, 19, 20}, found)
}

func TestForeignRangesLieBetweenMirroredRecords(t *testing.T) {
	t.Parallel()
	var b MapBuilder
	b.Add(0, 100, 5) // the target had 100 records at the start
	b.Add(6, 105, 4) // after a transaction marker on the source
	for i := range route.Offset(3) {
		b.Add(10+i, 111+3*i, 1) // each after 2 foreign records
	}
	b.MoveTo(15, 124) // at most 2 of these 6 records were mirrored
	c := Checkpoint{SourceOffset: 15, TargetOffset: 124}.WithMap(&b)
	all := []ForeignRange{{From: 109, To: 111}, {From: 112, To: 114}, {From: 115, To: 117}, {From: 118, To: 124, Inexact: true, Copies: 2}}
	require.Equal(t, append([]ForeignRange{{From: 0, To: 100, Inexact: true}}, all...), c.ForeignRanges(0))
	require.Equal(t, all, c.ForeignRanges(100))
	require.Equal(t, append([]ForeignRange{{From: 113, To: 114}}, all[2:]...), c.ForeignRanges(113))
	require.Empty(t, c.ForeignRanges(124))
}

func TestForeignRangesOmitTheCopiesOfAnEarlierMirror(t *testing.T) {
	t.Parallel()
	var b MapBuilder
	b.Add(90, 100, 5)
	c := Checkpoint{SourceOffset: 95, TargetOffset: 105, ProducerStart: NewProducerStart(100)}.WithMap(&b)
	require.Empty(t, c.ForeignRanges(0))
}

func TestForeignRecordBeforeTheFirstCopyIsSearched(t *testing.T) {
	t.Parallel()
	for _, records := range []route.Offset{0, 5} {
		var b MapBuilder
		b.Add(90, 3, int64(records))
		c := Checkpoint{SourceOffset: 90 + records, TargetOffset: 3 + records}.WithMap(&b)
		require.Equal(t, []ForeignRange{{From: 0, To: 3, Inexact: true, Unproven: true}}, c.ForeignRanges(0))
	}
}

func TestForeignRangesIncludeWhatAnEarlierMirrorWritesAfterTheStart(t *testing.T) {
	t.Parallel()
	var b MapBuilder
	b.MoveTo(100, 100)
	b.Add(100, 120, 20)
	found := Checkpoint{SourceOffset: 120, TargetOffset: 140, ProducerStart: NewProducerStart(100)}.WithMap(&b).ForeignRanges(0)
	require.Equal(t, []ForeignRange{{From: 100, To: 120}}, found)
}

func TestForeignRangesIncludeWhatAResetPassesBeforeTheFirstCopy(t *testing.T) {
	t.Parallel()
	first := Checkpoint{SourceOffset: 100, TargetOffset: 90, ProducerStart: NewProducerStart(90)}
	require.Empty(t, first.ForeignRanges(0))

	reset := first
	reset.SourceOffset = 102
	reset.TargetOffset = 93
	require.Equal(t, []ForeignRange{{From: 90, To: 93, Inexact: true, Unproven: true}}, reset.Continuing(first).ForeignRanges(0))
}

func TestForeignRangesIncludeUnexplainedOffsetsOfInexactSegments(t *testing.T) {
	t.Parallel()
	var b MapBuilder
	b.Cover(10, 6, 5) // a filter has dropped 5 records, and the target has 1 other record
	b.Cover(20, 11, 5)
	b.MoveTo(30, 12) // a reset
	c := Checkpoint{SourceOffset: 30, TargetOffset: 12}.WithMap(&b)
	all := []ForeignRange{{From: 0, To: 6, Inexact: true, Unproven: true}, {From: 11, To: 12, Inexact: true, Unproven: true}}
	require.Equal(t, all, c.ForeignRanges(0))

	c.ProducerStart.Offset = 1
	require.Equal(t, all[1:], c.ForeignRanges(0), "the target had the other record at the start")

	c.ProducerStart.Offset = 12
	require.Empty(t, c.ForeignRanges(0))
}

func TestForeignRecordInAnInexactFirstSegmentIsSearched(t *testing.T) {
	t.Parallel()
	for _, had := range []route.Offset{0, 90} {
		var b MapBuilder
		b.MoveTo(100, had)
		b.Cover(110, had+6, 5)
		c := Checkpoint{SourceOffset: 110, TargetOffset: had + 6, ProducerStart: NewProducerStart(had)}.WithMap(&b)
		require.Equal(t, []ForeignRange{{From: had, To: had + 6, Inexact: true, Unproven: true}}, c.ForeignRanges(0))
	}
}

func TestCopiedBeforeNeverIncludesARecordThatTheTargetHas(t *testing.T) {
	t.Parallel()
	var b MapBuilder
	b.MoveTo(50, 10) // the start position, and the records that the target had
	for i := range route.Offset(3) {
		b.Add(51+3*i, 10+2*i, 2) // each after a transaction marker
	}
	b.Cover(79, 26, 8)
	c := Checkpoint{SourceOffset: 79, TargetOffset: 26}.WithMap(&b)
	require.EqualValues(t, 50, c.StartPosition().Source)
	require.Zero(t, c.CopiedBefore(10))
	for target, to := range map[route.Offset]route.Offset{11: 52, 12: 53, 13: 55, 16: 59, 18: 59, 19: 60, 26: 79, 99: 79} {
		require.Equal(t, route.Range{From: 51, To: to}, c.CopiedBefore(target), target)
	}
}

func TestCopiesFromFollowsTheRecordsOfAnEarlierCopy(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		source, target route.Offset
		copied         int32
		want           route.Offset
	}{
		"an empty target":           {source: 5, target: 5, copied: 5},
		"a later start":             {source: 105, target: 5, copied: 5},
		"an earlier mirror":         {source: 1100, target: 1100, copied: 100, want: 1000},
		"no record since that copy": {source: 1100, target: 1100, want: 1100},
		"an earlier source topic":   {source: 5, target: 55, copied: 5, want: 50},
	} {
		checkpoint := Checkpoint{SourceOffset: tc.source, TargetOffset: tc.target, Sequence: tc.copied, ProducerID: 1}
		require.Equal(t, tc.want, checkpoint.CopiesFrom(), name)
	}
}
